//! `ferrymq log audit`.

use ferrymq_client::admin_wire as pb;
use ferrymq_operations::Transport as _;
use ferrymq_types::Timestamp;
use serde_json::{Value, json};

use crate::cli::auth::AuditArgs;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation, Retry, now};
use crate::output::plural;

const HEADING: &[&str] = &[
    "SEQ", "TIME", "USER", "ADDRESS", "VIA", "ACTION", "RESULT", "QMGR", "OBJECT", "DETAIL",
];

pub(crate) async fn run(invocation: &mut Invocation, args: AuditArgs) -> Result<(), Failure> {
    let since = args
        .since
        .map_or(Ok(Timestamp::ZERO), |since| since.at(now()))
        .map_err(Failure::Usage)?;
    let connected = invocation.connect(Retry::Yes).await?;
    if args.verify {
        return verify(invocation, &connected).await;
    }
    let mut request = pb::ListAuditRequest {
        queue_manager: connected.queue_manager(),
        after: args.after,
        since_ms: since.as_millis(),
        user: args.by.unwrap_or_default(),
        contains: args.contains.unwrap_or_default(),
        ..pb::ListAuditRequest::default()
    };
    loop {
        let client = invocation.client_for_one(&connected);
        let entries = client.admin().call(request.clone()).await?.entries;
        let Some(last) = entries.last() else {
            return Ok(());
        };
        request.after = last.sequence;
        let output = &mut invocation.output;
        if output.is_text() {
            output.table(HEADING, &entries.into_iter().map(row).collect::<Vec<_>>())?;
        } else {
            entries
                .iter()
                .try_for_each(|entry| output.record(&document(entry)))?;
        }
    }
}

async fn verify(invocation: &mut Invocation, connected: &Connected) -> Result<(), Failure> {
    let request = pb::VerifyAuditRequest {
        queue_manager: connected.queue_manager(),
    };
    let log = invocation
        .client_for_one(connected)
        .admin()
        .call(request)
        .await?;
    let problem = Some(log.problem).filter(|problem| !problem.is_empty());
    let output = &mut invocation.output;
    if !output.is_text() {
        output.document(&json!({
            "node": log.node,
            "intact": problem.is_none(),
            "problem": problem,
            "entries": log.entries,
            "last_sequence": log.last_sequence,
            "last_hash": log.last_hash,
        }))?;
    } else if problem.is_none() {
        output.line(&format!(
            "The audit log of node {} is intact: {}.",
            log.node,
            plural(log.entries, "entry")
        ))?;
        if log.entries > 0 {
            output.line(&format!(
                "Entry {} has hash {}.",
                log.last_sequence, log.last_hash
            ))?;
        }
    }
    match problem {
        Some(problem) => Err(Failure::System(format!(
            "the audit log of node {} was altered or damaged: {problem}",
            log.node
        ))),
        None => Ok(()),
    }
}

fn row(entry: pb::AuditEntry) -> Vec<String> {
    let time = Timestamp::from_millis(entry.time_ms).to_string();
    let cells = [
        entry.sequence.to_string(),
        time,
        entry.user,
        entry.address,
        entry.interface,
        entry.action,
        entry.result,
        entry.queue_manager,
        entry.object,
        entry.detail,
    ];
    cells
        .map(|cell| {
            if cell.is_empty() {
                "-".to_owned()
            } else {
                cell
            }
        })
        .into()
}

fn document(entry: &pb::AuditEntry) -> Value {
    json!({
        "sequence": entry.sequence,
        "time": Timestamp::from_millis(entry.time_ms).to_string(),
        "user": entry.user,
        "address": entry.address,
        "interface": entry.interface,
        "action": entry.action,
        "qmgr": entry.queue_manager,
        "object": entry.object,
        "detail": entry.detail,
        "result": entry.result,
        "hash": entry.hash,
    })
}
