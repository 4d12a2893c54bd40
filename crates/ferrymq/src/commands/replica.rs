//! `ferrymq replica`: status and control of replicated queue managers.

pub(super) mod report;

use std::time::Duration;

use ferrymq_client::Client;
use ferrymq_client::admin_wire::ReplicaSet;
use ferrymq_types::QueueManagerName;
use serde_json::{Value, json};

use crate::cli::ReplicaCommand;
use crate::commands::TIMEOUT_DEFAULT;
use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) async fn run(
    invocation: &mut Invocation,
    command: ReplicaCommand,
) -> Result<(), Failure> {
    let client = invocation
        .connect(Retry::Yes, TIMEOUT_DEFAULT)
        .await?
        .client;
    let flag = invocation.options.queue_manager.as_ref();
    let only = flag.map(ToString::to_string).unwrap_or_default();
    match command {
        ReplicaCommand::Status {
            queue_manager,
            wait,
        } => {
            let only = queue_manager.map_or(only, |name| name.to_string());
            status(invocation, &client, &only, wait).await
        }
        ReplicaCommand::Switch { queue_manager, to } => {
            let (name, to) = (queue_manager.as_str(), to.unwrap_or_default());
            let node = client.replication().switch(name, &to).await?.active_node;
            say(
                invocation,
                &format!("{name} is active on {node}"),
                &json!({"qmgr": name, "active": node}),
            )
        }
        ReplicaCommand::Replace { node, with } => {
            replace(invocation, &client, &only, &node, &with).await
        }
        ReplicaCommand::Recover {
            queue_manager,
            from,
        } => recover(invocation, &client, &queue_manager, &from).await,
    }
}

fn say(invocation: &mut Invocation, text: &str, document: &Value) -> Result<(), Failure> {
    let output = &mut invocation.output;
    if output.is_text() {
        output.line(text)
    } else {
        output.document(document)
    }
}

async fn status(
    invocation: &mut Invocation,
    client: &Client,
    only: &str,
    wait: bool,
) -> Result<(), Failure> {
    let sets = loop {
        let sets = client.replication().list(only).await?;
        let problems = report::problems(&sets);
        if !wait || problems.is_empty() {
            break sets;
        }
        invocation.done = Some(problems.join("; "));
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    if sets.is_empty() {
        let subject = match only {
            "" => "no queue manager is".to_owned(),
            name => format!("{name} is not"),
        };
        return Err(Failure::NothingThere(format!(
            "{subject} replicated; use ALTER QMGR REPLICAS to convert a queue manager"
        )));
    }
    let output = &mut invocation.output;
    if output.is_text() {
        return report::print(output, &sets);
    }
    output.document(&json!({"qmgrs": sets.iter().map(report::document).collect::<Vec<_>>()}))
}

async fn replace(
    invocation: &mut Invocation,
    client: &Client,
    only: &str,
    old: &str,
    new: &str,
) -> Result<(), Failure> {
    let uses = |set: &ReplicaSet, node: &str| set.configured_nodes.iter().any(|name| name == node);
    let mut sets = client.replication().list(only).await?;
    sets.retain(|set| uses(set, old));
    if sets.is_empty() {
        return Err(Failure::NothingThere(format!(
            "node {old} has no replica to replace; `ferrymq replica status` lists them"
        )));
    }
    if let Some(set) = sets.iter().find(|set| uses(set, new)) {
        return Err(Failure::Usage(format!(
            "{} already has a replica on {new}, so nothing was changed; choose another node, or one queue manager with -m",
            set.queue_manager
        )));
    }
    let mut changed = Vec::new();
    for set in &sets {
        let name = set.queue_manager.as_str();
        let nodes = set
            .configured_nodes
            .iter()
            .map(|node| if node == old { new } else { node });
        let quoted: Vec<_> = nodes
            .map(|node| format!("'{}'", node.replace('\'', "''")))
            .collect();
        let command = format!("ALTER QMGR REPLICAS({})", quoted.join(","));
        let answer = Box::pin(client.admin().run_mqsc(name, &command)).await?;
        if answer.completion_code != 0 {
            return Err(Failure::System(format!(
                "{name}: {}",
                answer.lines.join(" ")
            )));
        }
        invocation.output.remark(&format!("{name}: {command}"));
        changed.push(name);
    }
    let text = format!(
        "{new} is replacing {old}; `ferrymq replica status --wait` returns when the copy is complete"
    );
    say(
        invocation,
        &text,
        &json!({"qmgrs": changed, "node": old, "with": new}),
    )
}

async fn recover(
    invocation: &mut Invocation,
    client: &Client,
    name: &QueueManagerName,
    node: &str,
) -> Result<(), Failure> {
    if !invocation.options.yes {
        return Err(Failure::Usage(format!(
            "{name} would restart from the copy on {node} alone: acknowledged messages may be missing, and consumed ones may return. Make sure that its other nodes are off, then confirm with --yes"
        )));
    }
    client
        .replication()
        .force_recovery(name.as_str(), node)
        .await?;
    let text = format!(
        "{name} continues from the copy on {node}; check its latest messages against your applications' records"
    );
    say(
        invocation,
        &text,
        &json!({"qmgr": name.as_str(), "active": node}),
    )
}
