//! `ferrymq log audit`.

use ferrymq_client::admin_wire as pb;
use ferrymq_operations::Transport as _;
use serde_json::{Value, json};

use crate::cli::auth::AuditArgs;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation, Retry, since_ms};
use crate::layout::{Table, given, or_dash, table, time};
use crate::output::plural;

pub(crate) async fn run(invocation: &mut Invocation, args: AuditArgs) -> Result<(), Failure> {
    let since_ms = since_ms(args.since)?.unwrap_or(0);
    let connected = invocation.connect(Retry::Yes).await?;
    if args.verify {
        return verify(invocation, &connected).await;
    }
    let mut request = pb::ListAuditRequest {
        queue_manager: connected.queue_manager(),
        after: args.after,
        since_ms,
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
            table(&entries).print(output)?;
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
    let client = invocation.client_for_one(connected);
    let log = client.admin().call(request).await?;
    let problem = given(&log.problem);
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

fn table(entries: &[pb::AuditEntry]) -> Table {
    let cell = |text: &str| or_dash(given(text));
    table!(entries, |entry| {
        "SEQ" => entry.sequence,
        "TIME" => time(entry.time_ms),
        "USER" => cell(&entry.user),
        "ADDRESS" => cell(&entry.address),
        "VIA" => cell(&entry.interface),
        "ACTION" => cell(&entry.action),
        "RESULT" => cell(&entry.result),
        "QMGR" => cell(&entry.queue_manager),
        "OBJECT" => cell(&entry.object),
        "DETAIL" => cell(&entry.detail),
    })
}

fn document(entry: &pb::AuditEntry) -> Value {
    json!({
        "sequence": entry.sequence,
        "time": time(entry.time_ms),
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
