//! `ferrymq queue`: shortcuts for MQSC that keep the case of a name.

use std::collections::BTreeMap;

use ferrymq_client::ClientError;
use ferrymq_client::admin_wire::{Attribute, DisplayedObject};
use ferrymq_mqsc::Command;
use ferrymq_operations::attribute_pair;
use ferrymq_types::ReasonCode;
use serde_json::Value;

use crate::cli::queue::{CreateQueueArgs, QueueCommand};
use crate::commands::dlq::span;
use crate::commands::sugar::{attribute, change, display, value};
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation, Retry};
use crate::layout::{given, or_dash, table};
use crate::output::Output;

/// What `show` always prints, in this order.
const FIRST: [&str; 9] = [
    "QUEUE", "TYPE", "CURDEPTH", "MAXDEPTH", "MSGAGE", "UNCOM", "IPPROCS", "OPPROCS", "DEFPSIST",
];
const TIMES: [&str; 4] = ["ALTDATE", "ALTTIME", "CRDATE", "CRTIME"];

pub(crate) async fn run(invocation: &mut Invocation, command: QueueCommand) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    let output = &mut invocation.output;
    match command {
        QueueCommand::List { prefix } => {
            list(output, &connected, &prefix.unwrap_or_default()).await
        }
        QueueCommand::Show { name, all } => show(output, &connected, name.as_str(), all).await,
        QueueCommand::Delete { name } => delete(output, &connected, name.as_str()).await,
        QueueCommand::Create(args) => create(output, &connected, &args).await,
    }
}

async fn list(output: &mut Output, connected: &Connected, prefix: &str) -> Result<(), Failure> {
    let pattern = format!("{}*", prefix.trim_end_matches('*'));
    let command =
        Command::new("DISPLAY", "QUEUE", &pattern).flag("CURDEPTH MAXDEPTH IPPROCS DEFPSIST");
    let none = ReasonCode::UNKNOWN_OBJECT_NAME.get();
    let mut queues = display(connected, &pattern, command, none).await?;
    queues.retain(|it| prefix.starts_with("SYSTEM") || !value(it, "QUEUE").starts_with("SYSTEM."));
    if queues.is_empty() {
        return Err(Failure::NothingThere(format!(
            "no queue matches {pattern}; names are case-sensitive"
        )));
    }
    if !output.is_text() {
        return output.document(&queues.iter().map(document).collect::<Vec<_>>());
    }
    let table = table!(&queues, |queue| {
        "QUEUE" => value(queue, "QUEUE"),
        "TYPE" => value(queue, "TYPE"),
        "DEPTH" => or_dash(attribute(queue, "CURDEPTH")),
        "MAX DEPTH" => or_dash(attribute(queue, "MAXDEPTH")),
        "CONSUMERS" => or_dash(attribute(queue, "IPPROCS")),
        "PERSISTENT" => or_dash(attribute(queue, "DEFPSIST")),
    });
    table.print(output)
}

async fn definition(connected: &Connected, name: &str) -> Result<DisplayedObject, Failure> {
    let command = Command::new("DISPLAY", "QUEUE", name).flag("ALL");
    let found = display(connected, name, command, 0).await?.pop();
    Ok(found.ok_or(ClientError::UnexpectedAnswer)?)
}

/// The status of a local queue and of its consumers; nothing for other types, or without the authority.
async fn status(connected: &Connected, name: &str) -> (Vec<DisplayedObject>, Vec<DisplayedObject>) {
    let ask = |kind| {
        display(
            connected,
            name,
            Command::new("DISPLAY", "QSTATUS", name)
                .set("TYPE", kind)
                .flag("ALL"),
            0,
        )
    };
    let (status, handles) = tokio::join!(ask("QUEUE"), ask("HANDLE"));
    let mut handles = handles.unwrap_or_default();
    handles.retain(|it| attribute(it, "GETS").is_some());
    (status.unwrap_or_default(), handles)
}

async fn show(
    output: &mut Output,
    connected: &Connected,
    name: &str,
    all: bool,
) -> Result<(), Failure> {
    let queue = definition(connected, name).await?;
    let (status, consumers) = status(connected, name).await;
    if !output.is_text() {
        let mut whole = document(&queue);
        whole.insert(
            "consumers".to_owned(),
            consumers
                .iter()
                .map(|it| Value::from_iter(document(it)))
                .collect(),
        );
        return output.document(&whole);
    }
    let default = format!(
        "SYSTEM.DEFAULT.{}.QUEUE",
        value(&queue, "TYPE").trim_start_matches('Q')
    );
    let default = definition(connected, &default).await.unwrap_or_default();
    let of_status = status.iter().flat_map(|it| &it.attributes);
    let of_status = of_status.filter(|it| ["MSGAGE", "UNCOM"].contains(&it.keyword.as_str()));
    let mut shown = Vec::from_iter(queue.attributes.iter().chain(of_status).filter(|it| {
        let is_changed = !default.attributes.contains(it) && !TIMES.contains(&it.keyword.as_str());
        all || is_changed || FIRST.contains(&it.keyword.as_str())
    }));
    shown.sort_by_key(|it| {
        FIRST
            .iter()
            .position(|first| *first == it.keyword)
            .unwrap_or(FIRST.len())
    });
    let pairs = shown.into_iter().map(attribute_pair);
    table!(pairs, |(keyword, value)| { "ATTRIBUTE" => keyword, "VALUE" => value }).print(output)?;
    if consumers.is_empty() {
        return Ok(());
    }
    output.line("")?;
    let table = table!(&consumers, |it| {
        "CONSUMER" => or_dash(given(&value(it, "APPLTAG"))),
        "USER" => or_dash(given(&value(it, "USERID"))),
        "CONN" => value(it, "CONN"),
        "GETS/MIN" => value(it, "GETRATE"),
        "GETS" => value(it, "GETS"),
        "BACKOUTS" => value(it, "BACKOUTS"),
        "UNSETTLED" => value(it, "UNSETTLED"),
        "OLDEST" => or_dash((value(it, "UNSETTLED") != "0").then(|| span(value(it, "UNSETAGE").parse().unwrap_or(0)))),
        "LAST GET" => or_dash(given(&value(it, "LGETTIME").replace('.', ":")).map(|time| format!("{}T{time}Z", value(it, "LGETDATE")))),
    });
    table.print(output)
}

async fn delete(output: &mut Output, connected: &Connected, name: &str) -> Result<(), Failure> {
    let kind = value(&definition(connected, name).await?, "TYPE");
    let command = Command::checked("DELETE", &kind, Some(name))
        .map_err(|why| Failure::Usage(why.to_string()))?;
    change(output, connected, ("queue", name), command.text()).await
}

async fn create(
    output: &mut Output,
    connected: &Connected,
    args: &CreateQueueArgs,
) -> Result<(), Failure> {
    let name = args.name.as_str();
    let persistent = if args.non_persistent { "NO" } else { "YES" };
    let mut command = Command::new("DEFINE", "QLOCAL", name).set("DEFPSIST", persistent);
    if let Some(depth) = args.max_depth {
        command = command.set("MAXDEPTH", &depth.to_string());
    }
    change(output, connected, ("queue", name), command.text()).await
}

fn document(queue: &DisplayedObject) -> BTreeMap<String, Value> {
    let entry = |attribute: &Attribute| {
        let (keyword, text) = attribute_pair(attribute);
        let number = text.parse::<i64>().ok().filter(|_| attribute.number);
        (
            keyword.to_ascii_lowercase(),
            number.map_or_else(|| text.into(), Value::from),
        )
    };
    queue.attributes.iter().map(entry).collect()
}
