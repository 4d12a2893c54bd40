//! `ferrymq dlq rules` and `ferrymq dlq policy`: sugar over MQSC, and what rules would do.

use std::collections::BTreeMap;

use ferrymq_client::admin_wire::{BrowseMessagesRequest, DisplayedObject};
use ferrymq_mqsc::Command;
use ferrymq_operations::Operations as _;
use ferrymq_types::{MessageId, QueueName, ReasonCode};
use serde_json::{Map, Value};

use crate::cli::{MessageFilter, PolicyCommand, RuleCommand};
use crate::commands::sugar::{all, change, display, value};
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation, Retry};
use crate::layout::{Table, document, given, or_dash, table, time};

/// What a rule does, rather than which messages it is for.
const TERMS: &[&str] = &[
    "DLQRULE",
    "SEQ",
    "DLQACT",
    "MAXCYCLES",
    "CYCLEDELAY",
    "FWDQ",
    "FWDQM",
    "HEADER",
    "POISONACT",
    "PSNACT",
    "MAXPOISONCYCLES",
    "PSNDELAY",
    "UNDOWINDOW",
    "ALERT",
    "OBSERVE",
];

/// What every object has.
const COMMON: &[&str] = &["REDELIVERY", "DESCR", "ALTDATE", "ALTTIME"];

pub(super) async fn rules(
    invocation: &mut Invocation,
    command: RuleCommand,
) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    match command {
        RuleCommand::List => {
            let found = list(&connected, "DLQRULE").await?;
            let mut rules = Vec::from_iter(&found);
            rules.sort_by_key(|rule| value(rule, "SEQ").parse::<u64>().ok());
            let table = table!(rules, |rule| {
                "SEQ" => value(rule, "SEQ"),
                "RULE" => value(rule, "DLQRULE"),
                "DLQACT" => value(rule, "DLQACT"),
                "POISONACT" => value(rule, "POISONACT"),
                "OBSERVE" => value(rule, "OBSERVE"),
                "FOR" => settings(rule, TERMS),
            });
            show(invocation, &found, &table)
        }
        RuleCommand::Add { name, settings } => {
            let command = Command::new("DEFINE", "DLQRULE", name.as_str());
            say(invocation, &connected, name.as_str(), command, &settings).await
        }
        RuleCommand::Set { name, settings } => {
            let command = Command::new("DEFINE", "DLQRULE", name.as_str()).flag("REPLACE");
            say(invocation, &connected, name.as_str(), command, &settings).await
        }
        RuleCommand::Remove { name } => {
            let command = Command::new("DELETE", "DLQRULE", name.as_str());
            say(invocation, &connected, name.as_str(), command, &[]).await
        }
        RuleCommand::Test { queue, filter } => test(invocation, &connected, &queue, &filter).await,
    }
}

pub(super) async fn policies(
    invocation: &mut Invocation,
    command: PolicyCommand,
) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    match command {
        PolicyCommand::List => {
            let found = list(&connected, "REDELIVERY").await?;
            let table = table!(&found, |policy| {
                "PATTERN" => value(policy, "REDELIVERY"),
                "SETTINGS" => settings(policy, &[]),
            });
            show(invocation, &found, &table)
        }
        PolicyCommand::Set { pattern, settings } => {
            let command = Command::new("DEFINE", "REDELIVERY", &pattern).flag("REPLACE");
            say(invocation, &connected, &pattern, command, &settings).await
        }
        PolicyCommand::Remove { pattern } => {
            let command = Command::new("DELETE", "REDELIVERY", &pattern);
            say(invocation, &connected, &pattern, command, &[]).await
        }
        PolicyCommand::Test { queue } => {
            let command =
                Command::new("DISPLAY", "REDELIVERY", "*").set("EFFECTIVE", queue.as_str());
            let found = display(&connected, queue.as_str(), command, 0).await?;
            let output = &mut invocation.output;
            if !output.is_text() {
                return output.document(&documents(&found));
            }
            // Behind each setting stands the pattern that it comes from.
            let mut rows: Vec<Vec<String>> = Vec::new();
            for attribute in found.iter().flat_map(|object| &object.attributes) {
                let value = attribute.value.clone().unwrap_or_default();
                match rows.last_mut().and_then(|row| row.last_mut()) {
                    Some(from) if attribute.keyword == "FROM" => *from = value,
                    Some(_) | None => rows.push(vec![attribute.keyword.clone(), value, "-".into()]),
                }
            }
            output.table(&["SETTING", "VALUE", "FROM"], &rows)
        }
    }
}

async fn list(connected: &Connected, kind: &'static str) -> Result<Vec<DisplayedObject>, Failure> {
    let none = ReasonCode::UNKNOWN_OBJECT_NAME.get();
    display(connected, kind, all(kind), none).await
}

/// Runs a command with `settings`, which the user typed as MQSC.
async fn say(
    invocation: &mut Invocation,
    connected: &Connected,
    name: &str,
    command: Command,
    settings: &[String],
) -> Result<(), Failure> {
    let mqsc = [&[command.text().to_owned()], settings].concat().join(" ");
    change(&mut invocation.output, connected, ("object", name), &mqsc).await
}

fn show(
    invocation: &mut Invocation,
    found: &[DisplayedObject],
    table: &Table,
) -> Result<(), Failure> {
    let output = &mut invocation.output;
    if !output.is_text() {
        return output.document(&documents(found));
    }
    if found.is_empty() {
        return Err(Failure::NothingThere("none is defined".to_owned()));
    }
    table.print(output)
}

/// The attributes that say something, but for those that are said elsewhere.
fn settings(object: &DisplayedObject, elsewhere: &[&str]) -> String {
    let attributes = object.attributes.iter().filter_map(|a| {
        let value = a.value.as_deref()?.trim();
        let says = !value.is_empty() && value != "*";
        let is_here =
            !elsewhere.contains(&a.keyword.as_str()) && !COMMON.contains(&a.keyword.as_str());
        (says && is_here).then(|| format!("{}({value})", a.keyword))
    });
    attributes.collect::<Vec<_>>().join(" ")
}

fn documents(found: &[DisplayedObject]) -> Vec<Map<String, Value>> {
    let document = |object: &DisplayedObject| {
        let attributes = object.attributes.iter().map(|a| {
            let value = a.value.as_deref().unwrap_or_default().trim();
            let value = match value.parse::<u64>() {
                Ok(number) if a.number => Value::from(number),
                Ok(_) | Err(_) => Value::from(value),
            };
            (a.keyword.to_lowercase(), value)
        });
        attributes.collect()
    };
    found.iter().map(document).collect()
}

/// Says what rules do with the messages that are on a queue; does nothing.
async fn test(
    invocation: &mut Invocation,
    connected: &Connected,
    queue: &QueueName,
    filter: &MessageFilter,
) -> Result<(), Failure> {
    let request = BrowseMessagesRequest {
        queue_manager: connected.queue_manager(),
        queue: queue.to_string(),
        filter: Some(filter.to_wire()?),
        ..BrowseMessagesRequest::default()
    };
    let mut found = connected.admin().stream(request).await?;
    let mut seen = 0_u64;
    // By rule and by what it does: how many, when first, and one of them.
    let mut rulings: BTreeMap<(String, String), (u64, u64, MessageId)> = BTreeMap::new();
    while let Some(answer) = found.next().await? {
        let Some(found) = answer.found else { continue };
        seen = seen.saturating_add(1);
        let Some(ruling) = found.ruling else { continue };
        let descriptor = found.message.unwrap_or_default().descriptor;
        let id = MessageId::from_slice(&descriptor.unwrap_or_default().message_id);
        let (count, due, _) = rulings.entry((ruling.rule, ruling.next)).or_insert((
            0,
            u64::MAX,
            id.unwrap_or_default(),
        ));
        *count = count.saturating_add(1);
        *due = ruling.due_ms.min(*due);
    }
    if seen == 0 {
        return Err(super::relocate::no_match(connected));
    }
    if rulings.is_empty() {
        let text = format!("no rules apply to {queue}");
        return Err(Failure::NothingThere(text));
    }
    let documents = rulings.iter().map(|((rule, next), (count, due, id))| {
        document! {
            rule: given(rule),
            next: given(next),
            count,
            due: given(next).map(|_| time(*due)),
            message_id: id.to_string(),
        }
    });
    let output = &mut invocation.output;
    if !output.is_text() {
        return output.document(&Vec::from_iter(documents));
    }
    let table = table!(documents, |it| {
        "RULE" => or_dash(it.rule),
        "NEXT" => it.next.unwrap_or("stays"),
        "MESSAGES" => it.count,
        "FIRST" => or_dash(it.due),
        "EXAMPLE" => it.message_id,
    });
    table.print(output)
}
