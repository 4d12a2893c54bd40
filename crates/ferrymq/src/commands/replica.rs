//! `ferrymq replica`: status and control of replicated queue managers.

pub(super) mod copies;
pub(super) mod report;

use std::time::{Duration, Instant};

use ferrymq_client::Client;
use ferrymq_client::admin_wire::{RecoverFromCopyRequest, ReplicaSet};
use ferrymq_mqsc::Command;
use ferrymq_operations::{Copies, definitions_problem, latest_index, replica_problems};
use ferrymq_operations::{Operations as _, Transport as _};
use ferrymq_types::{QueueManagerName, ReasonCode};
use serde_json::json;

use crate::cli::ReplicaCommand;
use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long `--wait` waits for a replicated queue manager to appear. A new cluster answers before its first node has set `REPLICAS`.
const FIRST_REPLICAS_WAIT: Duration = Duration::from_secs(10);

pub(crate) async fn run(
    invocation: &mut Invocation,
    command: ReplicaCommand,
) -> Result<(), Failure> {
    let client = invocation.connect(Retry::Yes).await?.client;
    let only = invocation.options.queue_manager_name().unwrap_or_default();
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
            let node = client.admin().switch_active(name, &to).await?.active_node;
            invocation.output.answer(
                &format!("{name} is active on {node}"),
                &json!({"qmgr": name, "active": node}),
            )
        }
        ReplicaCommand::Replace { node, with } => {
            replace(invocation, &client, &only, &node, &with).await
        }
        ReplicaCommand::Recover {
            queue_manager: name,
            from,
            discard_later_data,
        } => recover(invocation, &client, &name, &from, discard_later_data).await,
    }
}

/// The replica sets of `only`, or of all if that is empty. Waits at most [`FIRST_REPLICAS_WAIT`] for there to be one.
async fn first_sets(
    invocation: &mut Invocation,
    client: &Client,
    only: &str,
) -> Result<Vec<ReplicaSet>, Failure> {
    let deadline = Instant::now() + FIRST_REPLICAS_WAIT;
    loop {
        let sets = client.admin().replica_sets(only).await;
        let has_none = match &sets {
            Ok(sets) => sets.is_empty(),
            // A node that is joining may not know the name yet.
            Err(error) => error.reason() == ReasonCode::Q_MGR_NAME_ERROR,
        };
        if !has_none || Instant::now() >= deadline {
            return Ok(sets?);
        }
        invocation.done = Some(not_replicated(only));
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn not_replicated(only: &str) -> String {
    let subject = match only {
        "" => "no queue manager is".to_owned(),
        name => format!("{name} is not"),
    };
    format!("{subject} replicated; use ALTER QMGR REPLICAS to convert a queue manager")
}

/// Waits until every replica is in sync, and its node has the definitions that the cluster had by then.
async fn wait_in_sync(
    invocation: &mut Invocation,
    client: &Client,
    only: &str,
) -> Result<Vec<ReplicaSet>, Failure> {
    let mut needed = None;
    let mut sets = first_sets(invocation, client, only).await?;
    loop {
        let mut problems = replica_problems(&sets, &Copies::default());
        if problems.is_empty() && !sets.is_empty() {
            let mut members = client.admin().members().await?.members;
            let needed = *needed.get_or_insert_with(|| latest_index(&members));
            members.retain(|m| {
                sets.iter()
                    .any(|set| set.configured_nodes.contains(&m.name))
            });
            problems.extend(
                members
                    .iter()
                    .filter_map(|m| definitions_problem(m, needed)),
            );
        }
        if problems.is_empty() {
            return Ok(sets);
        }
        invocation.done = Some(Vec::from_iter(problems.iter().map(ToString::to_string)).join("; "));
        tokio::time::sleep(POLL_INTERVAL).await;
        sets = client.admin().replica_sets(only).await?;
    }
}

async fn status(
    invocation: &mut Invocation,
    client: &Client,
    only: &str,
    wait: bool,
) -> Result<(), Failure> {
    let mut sets = if wait {
        wait_in_sync(invocation, client, only).await?
    } else {
        client.admin().replica_sets(only).await?
    };
    if sets.is_empty() {
        return Err(Failure::NothingThere(not_replicated(only)));
    }
    let copies = Copies::ask(&client.admin(), &sets).await?;
    copies::correct_roles(&copies, &mut sets);
    let output = &mut invocation.output;
    if output.is_text() {
        report::print(output, &sets, &replica_problems(&sets, &copies))?;
        return copies::print(&copies, output);
    }
    let document = |set| {
        let mut document = report::document(set);
        document["copies"] = copies.of(set).iter().map(copies::document).collect();
        document
    };
    output.document(&json!({"qmgrs": sets.iter().map(document).collect::<Vec<_>>()}))
}

async fn replace(
    invocation: &mut Invocation,
    client: &Client,
    only: &str,
    old: &str,
    new: &str,
) -> Result<(), Failure> {
    let uses = |set: &ReplicaSet, node: &str| set.configured_nodes.iter().any(|name| name == node);
    let mut sets = client.admin().replica_sets(only).await?;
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
        let command = Command::starting("ALTER QMGR").set_list("REPLICAS", nodes);
        let command = command.text();
        let answer = Box::pin(client.admin().run_mqsc(name, command)).await?;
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
    invocation
        .output
        .answer(&text, &json!({"qmgrs": changed, "node": old, "with": new}))
}

async fn recover(
    invocation: &mut Invocation,
    client: &Client,
    name: &QueueManagerName,
    node: &str,
    discard_later_data: bool,
) -> Result<(), Failure> {
    if !invocation.options.yes {
        return Err(Failure::Usage(format!(
            "{name} would restart from the copy on {node} alone: acknowledged messages may be missing, and consumed ones may return. Make sure that its other nodes are off, then confirm with --yes"
        )));
    }
    let request = RecoverFromCopyRequest {
        queue_manager: name.to_string(),
        node: node.to_owned(),
        discard_later_data,
    };
    let recovered = client.admin().call(request).await?;
    let source = &recovered.source.unwrap_or_default();
    let others = recovered.others.iter();
    for warning in others.filter_map(|other| copies::warning(source, other)) {
        invocation.output.remark(&format!("warning: {warning}"));
    }
    let end = copies::end(source).map(|end| format!(" at {end}"));
    let text = format!(
        "{name} continues from the copy on {node}{}; check its latest messages against your applications' records",
        end.unwrap_or_default()
    );
    let others = Vec::from_iter(recovered.others.iter().map(copies::document));
    invocation.output.answer(
        &text,
        &json!({"qmgr": name.as_str(), "active": node, "source": copies::document(source), "others": others}),
    )
}
