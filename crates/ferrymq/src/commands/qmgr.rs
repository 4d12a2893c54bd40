//! `ferrymq qmgr`: creates, moves, deletes and lists queue managers.

use ferrymq_client::Client;
use ferrymq_client::admin_wire::{
    AddQueueManagerRequest, DeleteQueueManagerRequest, ListPlacementRequest,
    MoveQueueManagerRequest, PlacedQueueManager, PlacementNode,
};
use ferrymq_operations::Transport as _;
use serde_json::{Value, json};

use crate::cli::qmgr::{CreateArgs, QmgrCommand};
use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};
use crate::layout::{given, or_dash, table};

pub(super) const REPEAT: &str = "no message is lost; repeat the command to complete it";

pub(crate) async fn run(invocation: &mut Invocation, command: QmgrCommand) -> Result<(), Failure> {
    let client = invocation.connect(Retry::Yes).await?.client;
    match command {
        QmgrCommand::List => list(invocation, &client).await,
        QmgrCommand::Create(args) => create(invocation, &client, args).await,
        QmgrCommand::Move(args) => {
            let request = MoveQueueManagerRequest {
                queue_manager: args.queue_manager.to_string(),
                to_nodes: args.to,
                from_node: args.from.unwrap_or_default(),
                replicas: args.replicas.unwrap_or(0),
                ignore_peer_names: invocation.options.yes,
            };
            let placed = relocate(invocation, &client, request).await?;
            let text = format!("{} {}", placed.name, whereabouts(&placed));
            invocation.output.answer(&text, &document(&placed))
        }
        QmgrCommand::Delete {
            queue_manager,
            hand_over,
        } => {
            let request = DeleteQueueManagerRequest {
                queue_manager: queue_manager.to_string(),
                discard: invocation.options.yes,
                hand_over,
            };
            invocation.done = Some(format!(
                "{queue_manager} may be suspended or deleted; check `ferrymq qmgr list`, and repeat the command to complete it"
            ));
            let warnings = client.admin().call(request).await?.warnings;
            for warning in &warnings {
                invocation.output.remark(&format!("warning: {warning}"));
            }
            invocation.output.answer(
                &format!("{queue_manager} is deleted"),
                &json!({"qmgr": queue_manager.as_str(), "warnings": warnings}),
            )
        }
    }
}

async fn create(
    invocation: &mut Invocation,
    client: &Client,
    args: CreateArgs,
) -> Result<(), Failure> {
    let none = args.standalone.then(String::new);
    let request = AddQueueManagerRequest {
        queue_manager: args.queue_manager.to_string(),
        node: args.node.unwrap_or_default(),
        replicas: args.replicas.unwrap_or(0),
        uniform_cluster: args.uniform.map(|name| name.to_string()).or(none),
    };
    invocation.done = Some(REPEAT.to_owned());
    let created = client.admin().call(request).await?;
    let placed = created.queue_manager.unwrap_or_default();
    let name = &placed.name;
    let text = match placed.uniform_cluster.as_str() {
        "" => {
            invocation.output.remark(&format!(
                "warning: {name} has no DEADQ and no authority records; define them, then run `ferrymq config check -m {name}`"
            ));
            format!("{name} {}", whereabouts(&placed))
        }
        cluster => format!(
            "{name} has joined uniform cluster {cluster}, and {}",
            whereabouts(&placed)
        ),
    };
    invocation.output.answer(&text, &document(&placed))
}

/// Moves a queue manager, and reports what became of the channels that lead to it.
pub(super) async fn relocate(
    invocation: &mut Invocation,
    client: &Client,
    request: MoveQueueManagerRequest,
) -> Result<PlacedQueueManager, Failure> {
    invocation.done = Some(REPEAT.to_owned());
    let name = request.queue_manager.clone();
    let moved = client.admin().call(request).await?;
    if !moved.changed_channels.is_empty() {
        let channels = moved.changed_channels.join(", ");
        let text = format!("updated CONNAME of {channels}; export CCDT files again");
        invocation.output.remark(&text);
    }
    if !moved.unchanged_channels.is_empty() {
        let channels = moved.unchanged_channels.join(", ");
        invocation.output.remark(&format!(
            "warning: CONNAME of {channels} has no address of the nodes of {name}; check that it still leads there"
        ));
    }
    if !moved.refusing_channels.is_empty() {
        let channels = moved.refusing_channels.join(", ");
        invocation.output.remark(&format!(
            "warning: SSLPEER of {channels} refuses a new node of {name}; alter it to match all its nodes"
        ));
    }
    Ok(moved.queue_manager.unwrap_or_default())
}

fn whereabouts(placed: &PlacedQueueManager) -> String {
    match placed.nodes.as_slice() {
        [only] => format!("runs on {only}"),
        nodes => format!(
            "is active on {}, with replicas on {}",
            placed.active_node,
            nodes.join(", ")
        ),
    }
}

fn document(placed: &PlacedQueueManager) -> Value {
    json!({
        "qmgr": placed.name,
        "state": placed.state,
        "active": given(&placed.active_node),
        "nodes": placed.nodes,
        "uniform_cluster": given(&placed.uniform_cluster),
    })
}

async fn list(invocation: &mut Invocation, client: &Client) -> Result<(), Failure> {
    let found = client.admin().call(ListPlacementRequest {}).await?;
    let all = &found.queue_managers;
    let active = |node: &PlacementNode| all.iter().filter(|q| q.active_node == node.name).count();
    let copies = |node: &PlacementNode| all.iter().filter(|q| q.nodes.contains(&node.name)).count();
    let state = |node: &PlacementNode| match (node.reachable, node.draining, copies(node)) {
        (false, ..) => "unreachable",
        (true, true, 0) => "drained",
        (true, true, _) => "draining",
        (true, false, _) => "up",
    };
    let output = &mut invocation.output;
    if !output.is_text() {
        let nodes = found.nodes.iter().map(|node| {
            json!({"node": node.name, "state": state(node), "zone": given(&node.zone), "active": active(node), "copies": copies(node)})
        });
        let qmgrs = Vec::from_iter(all.iter().map(document));
        return output.document(&json!({"qmgrs": qmgrs, "nodes": Vec::from_iter(nodes)}));
    }
    let cell = |text: &str| or_dash(given(text));
    let queue_managers = table!(all, |it| {
        "QMGR" => it.name,
        "STATE" => cell(&it.state),
        "ACTIVE" => cell(&it.active_node),
        "NODES" => cell(&it.nodes.join(",")),
        "UNIFORM CLUSTER" => cell(&it.uniform_cluster),
    });
    let nodes = table!(&found.nodes, |node| {
        "NODE" => node.name,
        "STATE" => state(node),
        "ZONE" => cell(&node.zone),
        "ACTIVE" => active(node),
        "COPIES" => copies(node),
    });
    queue_managers.print(output)?;
    output.line("")?;
    nodes.print(output)
}
