//! `ferrymq xa`: the XA branches of a queue manager.

use ferrymq_client::BranchAction;
use ferrymq_client::admin_wire::XaBranch;
use serde_json::json;

use super::dlq::span;
use crate::cli::xa::XaCommand;
use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};

pub(crate) async fn run(invocation: &mut Invocation, command: XaCommand) -> Result<(), Failure> {
    let (args, action, done) = match command {
        XaCommand::List => return list(invocation).await,
        XaCommand::Commit(args) => (args, BranchAction::Commit, "committed"),
        XaCommand::Rollback(args) => (args, BranchAction::Rollback, "rolled back"),
        XaCommand::Forget(args) => (args, BranchAction::Forget, "forgotten"),
    };
    let xid = args.xid;
    if !invocation.options.yes {
        return Err(Failure::Usage(format!(
            "branch {xid} would be {done}, whatever the other resources of its transaction did; check them, and confirm with --yes"
        )));
    }
    let connected = invocation.connect(Retry::Yes).await?;
    let admin = connected.client.admin();
    admin
        .force_xa_branch(
            &connected.queue_manager(),
            &xid,
            args.owner.as_deref(),
            action,
        )
        .await?;
    invocation.output.answer(
        &format!("branch {xid} is {done}"),
        &json!({"xid": xid, "result": done}),
    )
}

async fn list(invocation: &mut Invocation) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    let all = connected
        .client
        .admin()
        .xa_branches(&connected.queue_manager())
        .await?;
    if !invocation.output.is_text() {
        let document = |it: &XaBranch| {
            json!({
                "xid": it.xid, "state": it.state, "age_ms": it.age_ms, "puts": it.puts, "gets": it.gets,
                "user": it.user, "application": it.application,
            })
        };
        return invocation
            .output
            .document(&Vec::from_iter(all.iter().map(document)));
    }
    let row = |it: XaBranch| {
        vec![
            span(it.age_ms / 1000),
            it.state,
            it.puts.to_string(),
            it.gets.to_string(),
            it.user,
            it.application,
            it.xid,
        ]
    };
    let heading = ["AGE", "STATE", "PUTS", "GETS", "USER", "APPLICATION", "XID"];
    invocation
        .output
        .table(&heading, &Vec::from_iter(all.into_iter().map(row)))
}
