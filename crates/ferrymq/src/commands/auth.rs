//! `ferrymq auth`: users, roles and access decisions.

pub(super) mod audit;
mod decision;
mod users;

use ferrymq_client::admin_wire::{DisplayedObject, ListUsersRequest};
use ferrymq_mqsc::Command;
use ferrymq_operations::Transport as _;

use crate::cli::{AuthCommand, ExplainArgs};
use crate::commands::sugar::display;
use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};
use crate::layout::document;

pub(crate) async fn run(invocation: &mut Invocation, command: AuthCommand) -> Result<(), Failure> {
    match command {
        AuthCommand::User(command) => Box::pin(users::user(invocation, command)).await,
        AuthCommand::Role(command) => Box::pin(users::role(invocation, command)).await,
        AuthCommand::Whoami => users::who_am_i(invocation).await,
        AuthCommand::Explain(args) if args.via.is_some() || !args.need.is_empty() => {
            decision::run(invocation, args).await
        }
        AuthCommand::Explain(args) => explain(invocation, args).await,
    }
}

fn values(shown: &[DisplayedObject], keyword: &str) -> Vec<String> {
    let attributes = shown.iter().flat_map(|object| &object.attributes);
    let attributes = attributes.filter(|a| a.keyword == keyword);
    attributes.filter_map(|a| a.value.clone()).collect()
}

async fn explain(invocation: &mut Invocation, args: ExplainArgs) -> Result<(), Failure> {
    if let Some(name) = &args.object
        && (name.find('@').is_some_and(|at| at > 0) || name.contains("://"))
    {
        return Err(Failure::Usage(format!(
            "the records that apply to {name} depend on the call; name it, as in --need put"
        )));
    }
    let connected = invocation.connect(Retry::Yes).await?;
    let kind = args.kind.to_ascii_uppercase();
    let command = Command::starting("DISPLAY ENTAUTH");
    let (command, object) = match &args.object {
        Some(name) => (
            command.set("OBJTYPE", &kind).set("OBJNAME", name),
            format!("{kind} {name}"),
        ),
        None => (command.set("OBJTYPE", "QMGR"), "QMGR".to_owned()),
    };
    // Callers without a role may not list the users.
    let users = connected.admin().call(ListUsersRequest {}).await;
    let mut users = users.unwrap_or_default().users.into_iter();
    let account = users
        .find(|user| user.name == args.principal)
        .unwrap_or_default();
    let groups: std::collections::BTreeSet<&String> =
        args.group.iter().chain(&account.groups).collect();
    let command = command.set("PRINCIPAL", &args.principal);
    let command = groups.into_iter().fold(command, |c, g| c.set("GROUP", g));
    let shown = display(&connected, &object, command, 0).await?;
    let command = Command::starting("DISPLAY QMGR AUTHREC");
    let queue_manager = display(&connected, "QMGR", command, 0).await?;
    let (user, lists) = (args.principal, values(&shown, "AUTHLIST"));
    let authorities = Vec::from_iter(lists.iter().flat_map(|list| list.split(',')));
    let records = values(&shown, "FROM");
    let records_decide = values(&queue_manager, "AUTHREC") == ["ENABLED"];
    let output = &mut invocation.output;
    if !output.is_text() {
        return output.document(&document! { user, object, authorities, records, records_decide });
    }
    output.line(&format!("{user} for {object}: {}", authorities.join(", ")))?;
    output.lines(records.iter().map(|record| format!("  {record}")))?;
    if !account.roles.is_empty() {
        output.line(&format!(
            "  in addition, the roles: {}",
            account.roles.join(", ")
        ))?;
    }
    if account.disabled {
        output.line("  but the user is disabled, and cannot connect")?;
    }
    output.remark("add --via CHANNEL to check the certificate, CHLAUTH and CONNAUTH too");
    if !records_decide {
        output.remark("AUTHREC of the queue manager is not ENABLED: every admitted client has full application access");
    }
    Ok(())
}
