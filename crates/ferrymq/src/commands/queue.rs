//! `ferrymq queue`: shortcuts for MQSC that keep the case of a name.

use std::collections::BTreeMap;

use ferrymq_client::ClientError;
use ferrymq_client::admin_wire::{Attribute, DisplayedObject};
use ferrymq_mqsc::Command;
use ferrymq_operations::attribute_pair;
use ferrymq_types::ReasonCode;
use serde_json::Value;

use crate::cli::queue::{CreateQueueArgs, QueueCommand};
use crate::commands::sugar::{attribute, change, display, value};
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation, Retry};
use crate::layout::{or_dash, table};
use crate::output::Output;

pub(crate) async fn run(invocation: &mut Invocation, command: QueueCommand) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    let output = &mut invocation.output;
    match command {
        QueueCommand::List { prefix } => {
            list(output, &connected, &prefix.unwrap_or_default()).await
        }
        QueueCommand::Show { name } => show(output, &connected, name.as_str()).await,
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

async fn show(output: &mut Output, connected: &Connected, name: &str) -> Result<(), Failure> {
    let command = Command::new("DISPLAY", "QUEUE", name).flag("ALL");
    let queue = display(connected, name, command, 0)
        .await?
        .pop()
        .ok_or(ClientError::UnexpectedAnswer)?;
    if !output.is_text() {
        return output.document(&document(&queue));
    }
    let pairs = queue.attributes.iter().map(attribute_pair);
    table!(pairs, |(keyword, value)| { "ATTRIBUTE" => keyword, "VALUE" => value }).print(output)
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
