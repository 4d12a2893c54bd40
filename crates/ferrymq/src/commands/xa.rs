//! `ferrymq xa`: the XA branches of a queue manager.

use ferrymq_client::admin_wire::{ForceBranchRequest, ListBranchesRequest, XaBranch};
use ferrymq_operations::Transport as _;
use serde_json::json;

use super::dlq::span;
use crate::cli::xa::XaCommand;
use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};
use crate::layout::table;

pub(crate) async fn run(invocation: &mut Invocation, command: XaCommand) -> Result<(), Failure> {
    let (args, action, done) = match command {
        XaCommand::List => return list(invocation).await,
        XaCommand::Commit(args) => (args, "commit", "committed"),
        XaCommand::Rollback(args) => (args, "rollback", "rolled back"),
        XaCommand::Forget(args) => (args, "forget", "forgotten"),
    };
    let xid = args.xid;
    if !invocation.options.yes {
        return Err(Failure::Usage(format!(
            "branch {xid} would be {done}, whatever the other resources of its transaction did; check them, and confirm with --yes"
        )));
    }
    let connected = invocation.connect(Retry::Yes).await?;
    let request = ForceBranchRequest {
        queue_manager: connected.queue_manager(),
        xid: xid.clone(),
        user: args.owner,
        action: action.to_owned(),
    };
    connected.admin().call(request).await?;
    invocation.output.answer(
        &format!("branch {xid} is {done}"),
        &json!({"xid": xid, "result": done}),
    )
}

async fn list(invocation: &mut Invocation) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    let queue_manager = connected.queue_manager();
    let request = ListBranchesRequest { queue_manager };
    let all = connected.admin().call(request).await?.branches;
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
    let table = table!(all, |it| {
        "AGE" => span(it.age_ms / 1000),
        "STATE" => it.state,
        "PUTS" => it.puts,
        "GETS" => it.gets,
        "USER" => it.user,
        "APPLICATION" => it.application,
        "XID" => it.xid,
    });
    table.print(&mut invocation.output)
}
