//! `ferrymq queue`: shortcuts for MQSC that keep the case of a name.

use std::collections::BTreeMap;

use ferrymq_client::ClientError;
use ferrymq_client::admin_wire::{Attribute, DisplayedObject};
use ferrymq_mqsc::Command;
use ferrymq_objects::flag_switched_off;
use ferrymq_types::ReasonCode;
use serde_json::Value;

use crate::cli::queue::{CreateQueueArgs, QueueCommand};
use crate::commands::sugar::{attribute, change, display, value};
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation, Retry};
use crate::output::Output;

/// The heading and the keyword of each column of the list.
const COLUMNS: [(&str, &str); 6] = [
    ("QUEUE", "QUEUE"),
    ("TYPE", "TYPE"),
    ("DEPTH", "CURDEPTH"),
    ("MAX DEPTH", "MAXDEPTH"),
    ("CONSUMERS", "IPPROCS"),
    ("PERSISTENT", "DEFPSIST"),
];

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
    let mut queues = display(
        connected,
        &pattern,
        command,
        ReasonCode::UNKNOWN_OBJECT_NAME.get(),
    )
    .await?;
    queues.retain(|it| prefix.starts_with("SYSTEM") || !value(it, "QUEUE").starts_with("SYSTEM."));
    if queues.is_empty() {
        return Err(Failure::NothingThere(format!(
            "no queue matches {pattern}; names are case-sensitive"
        )));
    }
    if !output.is_text() {
        return output.document(&queues.iter().map(document).collect::<Vec<_>>());
    }
    let row = |queue| {
        COLUMNS
            .map(|(_, keyword)| attribute(queue, keyword).unwrap_or("-").to_owned())
            .to_vec()
    };
    output.table(
        &COLUMNS.map(|(heading, _)| heading),
        &queues.iter().map(row).collect::<Vec<_>>(),
    )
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
    let rows = queue
        .attributes
        .iter()
        .map(|it| pair(it).map(str::to_owned).to_vec());
    output.table(&["ATTRIBUTE", "VALUE"], &rows.collect::<Vec<_>>())
}

async fn create(
    output: &mut Output,
    connected: &Connected,
    args: &CreateQueueArgs,
) -> Result<(), Failure> {
    let (name, persistent) = (
        args.name.as_str(),
        if args.non_persistent { "NO" } else { "YES" },
    );
    let mut command = Command::new("DEFINE", "QLOCAL", name).set("DEFPSIST", persistent);
    if let Some(depth) = args.max_depth {
        command = command.set("MAXDEPTH", &depth.to_string());
    }
    change(output, connected, ("queue", name), command.text()).await
}

/// The keyword and the value. `NOSHARE` is `SHARE` with the value `NO`.
fn pair(attribute: &Attribute) -> [&str; 2] {
    match (&attribute.value, flag_switched_off(&attribute.keyword)) {
        (Some(value), _) => [&attribute.keyword, value.trim_end()],
        (None, Some(flag)) => [flag, "NO"],
        (None, None) => [&attribute.keyword, "YES"],
    }
}

fn document(queue: &DisplayedObject) -> BTreeMap<String, Value> {
    let entry = |attribute: &Attribute| {
        let [keyword, text] = pair(attribute);
        let number = text.parse::<i64>().ok().filter(|_| attribute.number);
        (
            keyword.to_ascii_lowercase(),
            number.map_or_else(|| text.into(), Value::from),
        )
    };
    queue.attributes.iter().map(entry).collect()
}
