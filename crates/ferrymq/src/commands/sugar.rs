//! What commands share that are sugar over MQSC.

use std::collections::BTreeMap;

use ferrymq_client::admin_wire::{DisplayedObject, RunMqscResponse};
use ferrymq_client::{CallError, Client, ClientError};
use ferrymq_mqsc::Command;
use ferrymq_operations::Operations as _;
use ferrymq_types::ReasonCode;

use crate::failure::Failure;
use crate::invocation::Connected;
use crate::layout::document;
use crate::output::Output;

/// Runs a command that changes an object, and writes what the queue manager says of it. In JSON the object's name has `key`.
pub(super) async fn change(
    output: &mut Output,
    connected: &Connected,
    (key, object): (&str, &str),
    mqsc: &str,
) -> Result<(), Failure> {
    let message = &run(connected, object, mqsc, 0).await?.lines.join(" ");
    let name = BTreeMap::from([(key, object)]);
    output.answer(message, &document! { #[serde(flatten)] name, message })
}

/// Runs a command that displays objects; none if it is refused with `none_found`.
pub(super) async fn display(
    connected: &Connected,
    object: &str,
    command: Command,
    none_found: u32,
) -> Result<Vec<DisplayedObject>, Failure> {
    Ok(run(connected, object, command.text(), none_found)
        .await?
        .objects)
}

/// Runs a `DISPLAY` at any queue manager of the cluster. Finding no object is not an error.
pub(super) async fn display_at(
    client: &Client,
    queue_manager: &str,
    mqsc: &str,
) -> Result<Vec<DisplayedObject>, Failure> {
    let answer = Box::pin(client.admin().run_mqsc(queue_manager, mqsc)).await?;
    Ok(checked(answer, "*", ReasonCode::UNKNOWN_OBJECT_NAME.get())?.objects)
}

/// The name of the queue manager that answers. Empty if the caller may not display it.
pub(super) async fn queue_manager_name(connected: &Connected) -> Result<String, Failure> {
    let (admin, name) = (connected.admin(), connected.queue_manager());
    let shown = admin.run_mqsc(&name, "DISPLAY QMGR QMNAME").await?.objects;
    Ok(shown.iter().map(|it| value(it, "QMNAME")).collect())
}

/// The names of the queues that an export lacks: permanent dynamic ones, and those of the queue manager's clusters.
pub(super) async fn unexported_queues(
    client: &Client,
    queue_manager: &str,
) -> Result<Vec<String>, Failure> {
    let mut names = Vec::new();
    for mqsc in [
        "DISPLAY QLOCAL(*) WHERE(DEFTYPE EQ PERMDYN)",
        "DISPLAY QCLUSTER(*)",
    ] {
        let found = display_at(client, queue_manager, mqsc).await?;
        names.extend(found.iter().map(|it| value(it, "QUEUE")));
    }
    Ok(names)
}

/// Whether a member of the queue manager's clusters defines a cluster topic. One that does not answer has none.
pub(super) async fn has_cluster_topics(connected: &Connected) -> bool {
    let (client, own) = (&connected.client, connected.queue_manager());
    let members = display_at(client, &own, "DISPLAY CLUSQMGR(*)").await;
    for member in members.unwrap_or_default() {
        let name = value(&member, "CLUSQMGR");
        let topics = display_at(client, &name, "DISPLAY TOPIC(*) CLUSTER").await;
        let cluster = value(&member, "CLUSTER");
        if topics.is_ok_and(|all| all.iter().any(|it| value(it, "CLUSTER") == cluster)) {
            return true;
        }
    }
    false
}

/// Displays every object of a kind with all its attributes.
pub(super) fn all(noun: &'static str) -> Command {
    Command::new("DISPLAY", noun, "*").flag("ALL")
}

/// The answer to a command, unless it is refused for another reason than `tolerated`.
async fn run(
    connected: &Connected,
    object: &str,
    mqsc: &str,
    tolerated: u32,
) -> Result<RunMqscResponse, Failure> {
    let admin = connected.admin();
    let answer = admin.run_mqsc(&connected.queue_manager(), mqsc).await?;
    checked(answer, object, tolerated)
}

fn checked(
    answer: RunMqscResponse,
    object: &str,
    tolerated: u32,
) -> Result<RunMqscResponse, Failure> {
    if succeeded(&answer) || answer.reason == tolerated {
        return Ok(answer);
    }
    Err(Failure::Call(ClientError::Refused(CallError {
        reason: ReasonCode::new(answer.reason),
        object: Some(object.to_owned()),
        queue_manager: None,
        text: answer.lines.join(" "),
        message_length: None,
    })))
}

pub(super) const fn succeeded(answer: &RunMqscResponse) -> bool {
    answer.reason == 0 && !answer.syntax_error
}

/// The value of an attribute, without the blanks around it.
pub(super) fn attribute<'a>(object: &'a DisplayedObject, keyword: &str) -> Option<&'a str> {
    let found = object.attributes.iter().find(|a| a.keyword == keyword)?;
    found.value.as_deref().map(str::trim)
}

/// As [`attribute`]; empty if there is none.
pub(super) fn value(object: &DisplayedObject, keyword: &str) -> String {
    attribute(object, keyword).unwrap_or_default().to_owned()
}
