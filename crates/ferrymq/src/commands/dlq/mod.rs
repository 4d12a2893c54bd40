//! `ferrymq dlq`: dead messages by group, one by one and in full, and back to where they failed, elsewhere, or away.

mod edit;
mod handler;
mod import;
mod jobs;
mod messages;
mod reach;
mod relocate;
mod rules;

use std::fs::File;
use std::path::Path;

use ferrymq_client::admin_wire::{
    DeadGroup, ToBack, ToNowhere, ToOrigin, move_messages_request::To,
};
use ferrymq_conversion::text_file::{self, Syntax};
use ferrymq_deadletter::Alert;
use ferrymq_operations::{Operations as _, origin_text};
use ferrymq_types::{QueueName, ReasonCode, Timestamp};
use serde::Serialize;

use crate::cli::{DlqCommand, JobCommand, PoisonCommand, PolicyCommand, PurgeArgs, RuleCommand};
use crate::commands::account;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation, Retry, now};
use crate::message::Decoding;
use messages::{browse, show};
pub(crate) use reach::mention_other_members;
pub(crate) use relocate::relocate;

pub(crate) async fn run(invocation: &mut Invocation, command: DlqCommand) -> Result<(), Failure> {
    let (queue, to, filter, options) = match command {
        DlqCommand::List => return list(invocation).await,
        DlqCommand::Groups { queue } => {
            return groups(invocation, |q| {
                queue.as_ref().is_none_or(|queue| queue == q)
            })
            .await;
        }
        DlqCommand::Browse {
            queue,
            filter,
            limit,
        } => return browse(invocation, queue, &filter, limit, Decoding::Readable).await,
        DlqCommand::Export { queue, filter } => {
            return browse(invocation, Some(queue), &filter, None, Decoding::Exact).await;
        }
        DlqCommand::Import { file, to } => {
            return import::run(invocation, &file, to.as_ref()).await;
        }
        DlqCommand::Show { id } => return show(invocation, id).await,
        DlqCommand::Retry {
            queue,
            filter,
            options,
        } => (queue, To::Origin(ToOrigin {}), filter, options),
        DlqCommand::Move {
            queue,
            target,
            filter,
            options,
        } => (Some(queue), To::Target(target.to_string()), filter, options),
        DlqCommand::Purge(args) => return purge(invocation, &args.queue, &args).await,
        DlqCommand::Undo {
            operation,
            mut filter,
            options,
        } => {
            filter.operation = filter.operation.or(operation);
            (None, To::Back(ToBack {}), filter, options)
        }
        DlqCommand::Edit(args) => return edit::run(invocation, &args).await,
        DlqCommand::Run(args) => return handler::run(invocation, &args).await,
        DlqCommand::Alerts { check } => return alerts(invocation, check).await,
        DlqCommand::Log(args) => return account::run(invocation, &args).await,
        DlqCommand::Rules { command } => {
            return rules::rules(invocation, command.unwrap_or(RuleCommand::List)).await;
        }
        DlqCommand::Policy { command } => {
            return rules::policies(invocation, command.unwrap_or(PolicyCommand::List)).await;
        }
        DlqCommand::Jobs { command } => {
            return jobs::run(invocation, command.unwrap_or(JobCommand::List)).await;
        }
    };
    relocate(invocation, queue.as_ref(), to, &filter, &options).await
}

/// ` on QM2`, if a queue manager was named.
fn on_queue_manager(connected: &Connected) -> String {
    connected
        .queue_manager_if_said()
        .map(|name| format!(" on {name}"))
        .unwrap_or_default()
}

/// ` -m QM2`, so that a suggested command reaches the same queue manager.
fn queue_manager_option(connected: &Connected) -> String {
    connected
        .queue_manager_if_said()
        .map(|name| format!(" -m {name}"))
        .unwrap_or_default()
}

/// Reads a text file; `-` is stdin.
async fn read_text(path: &Path, syntax: Syntax, length_max: u64) -> Result<String, Failure> {
    let file = path.to_owned();
    let (sender, receiver) = tokio::sync::oneshot::channel();
    // A thread of its own does not keep the process alive after an interrupt.
    std::thread::spawn(move || {
        sender.send(if file.as_os_str() == "-" {
            text_file::read(std::io::stdin(), syntax, length_max)
        } else {
            File::open(file).and_then(|file| text_file::read(file, syntax, length_max))
        })
    });
    let read = receiver
        .await
        .map_err(|error| Failure::System(error.to_string()))?;
    read.map_err(|error| Failure::Usage(format!("{}: {error}", path.display())))
}

/// Removes messages of a queue.
pub(crate) async fn purge(
    invocation: &mut Invocation,
    queue: &QueueName,
    args: &PurgeArgs,
) -> Result<(), Failure> {
    let undo_s = u32::try_from(args.undo.undo_for.as_secs()).unwrap_or(u32::MAX);
    let to = To::Nowhere(ToNowhere { undo_s });
    relocate(invocation, Some(queue), to, &args.filter, &args.options).await
}

/// An alert as JSON.
#[derive(Debug, Serialize)]
struct AlertDocument<'a> {
    queue: &'a str,
    alert: &'a str,
    since: String,
}

async fn alerts(invocation: &mut Invocation, check: bool) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    mention_other_members(invocation, &connected).await;
    let raised = connected
        .client
        .admin()
        .alerts(&connected.queue_manager())
        .await?;
    let documents: Vec<AlertDocument<'_>> = raised
        .iter()
        .map(|raised| AlertDocument {
            queue: &raised.queue,
            alert: &raised.alert,
            since: time(raised.since_ms),
        })
        .collect();
    let output = &mut invocation.output;
    let row = |d: &AlertDocument<'_>| {
        let known = Alert::ALL.iter().find(|(_, word)| *word == d.alert);
        [
            d.queue,
            d.alert,
            &d.since,
            known.map_or("", |(alert, _)| alert.meaning()),
        ]
        .map(str::to_owned)
        .into()
    };
    let rows: Vec<Vec<String>> = documents.iter().map(row).collect();
    match (output.is_text(), rows.is_empty()) {
        (false, _) => output.document(&documents)?,
        (true, false) => output.table(&["QUEUE", "ALERT", "SINCE", "MEANING"], &rows)?,
        (true, true) if check => output.line("No alerts.")?,
        (true, true) => {
            return Err(Failure::NothingThere(
                "no alerts (with --check the exit status is 0)".to_owned(),
            ));
        }
    }
    if check && !rows.is_empty() {
        return Err(Failure::System(format!("{} alerts are active", rows.len())));
    }
    Ok(())
}

/// What is done with messages that used up their cycles.
pub(crate) async fn poison(
    invocation: &mut Invocation,
    command: PoisonCommand,
) -> Result<(), Failure> {
    match command {
        PoisonCommand::List => groups(invocation, |queue| queue.is_poison_queue()).await,
        PoisonCommand::Retry {
            queue,
            filter,
            options,
        } => {
            let (queue, to) = (queue.poison_queue(), To::Origin(ToOrigin {}));
            relocate(invocation, Some(&queue), to, &filter, &options).await
        }
        PoisonCommand::Kill(args) => purge(invocation, &args.queue.poison_queue(), &args).await,
        PoisonCommand::Log(mut args) => {
            args.entries.queue = args
                .origin
                .or(args.entries.queue)
                .map(|queue| queue.poison_queue());
            account::run(invocation, &args.entries).await
        }
    }
}

/// A queue with dead messages, as JSON.
#[derive(Debug, Serialize)]
struct QueueDocument<'a> {
    queue: &'a str,
    messages: u64,
    groups: u64,
    oldest: String,
    newest: String,
}

/// Dead messages that are alike, as JSON.
#[derive(Debug, Serialize)]
struct GroupDocument<'a> {
    queue: &'a str,
    origin_queue: &'a str,
    origin_qmgr: &'a str,
    origin_topic: Option<&'a str>,
    origin_subscription: Option<&'a str>,
    reason: Option<&'static str>,
    mqrc: u32,
    /// The cause of one of the messages.
    cause: &'a str,
    /// The cause with `<number>` for the parts that may differ within the group.
    label: String,
    /// Null if the causes are several.
    cause_hash: Option<String>,
    count: u64,
    oldest: String,
    newest: String,
}

fn time(millis: u64) -> String {
    Timestamp::from_millis(millis).to_string()
}

/// How long ago, as `3m12s`.
fn age(millis: u64) -> String {
    span(now().since(Timestamp::from_millis(millis)).as_secs())
}

pub(super) fn span(seconds: u64) -> String {
    let parts = [(86_400, "d"), (3_600, "h"), (60, "m"), (1, "s")];
    let first = parts.iter().position(|(unit, _)| seconds >= *unit);
    let Some(first) = first else {
        return "0s".to_owned();
    };
    let two = parts
        .iter()
        .skip(first)
        .take(2)
        .scan(seconds, |left, (unit, name)| {
            let count = *left / unit;
            *left %= unit;
            Some(format!("{count}{name}"))
        });
    two.collect()
}

pub(super) async fn all_groups(connected: &Connected) -> Result<Vec<DeadGroup>, Failure> {
    let queue_manager = connected.queue_manager();
    Ok(connected.client.admin().groups(&queue_manager).await?)
}

async fn list(invocation: &mut Invocation) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    mention_other_members(invocation, &connected).await;
    let groups = all_groups(&connected).await?;
    let mut queues: Vec<QueueDocument<'_>> = Vec::new();
    for group in &groups {
        let (oldest, newest) = (time(group.oldest_ms), time(group.newest_ms));
        match queues.last_mut().filter(|q| q.queue == group.queue) {
            Some(q) => {
                q.messages = q.messages.saturating_add(group.count);
                q.groups = q.groups.saturating_add(1);
                q.oldest = q.oldest.clone().min(oldest);
                q.newest = q.newest.clone().max(newest);
            }
            None => queues.push(QueueDocument {
                queue: &group.queue,
                messages: group.count,
                groups: 1,
                oldest,
                newest,
            }),
        }
    }
    let output = &mut invocation.output;
    if !output.is_text() {
        return output.document(&queues);
    }
    let rows: Vec<Vec<String>> = queues
        .iter()
        .map(|q| {
            vec![
                q.queue.to_owned(),
                q.messages.to_string(),
                q.groups.to_string(),
                q.oldest.clone(),
                q.newest.clone(),
            ]
        })
        .collect();
    if rows.is_empty() {
        return Err(Failure::NothingThere(format!(
            "there are no dead letters{}",
            on_queue_manager(&connected)
        )));
    }
    output.table(&["QUEUE", "MESSAGES", "GROUPS", "OLDEST", "NEWEST"], &rows)
}

async fn groups(
    invocation: &mut Invocation,
    is_wanted: impl Fn(&QueueName) -> bool,
) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    mention_other_members(invocation, &connected).await;
    let mut groups = all_groups(&connected).await?;
    groups.retain(|g| QueueName::new(&g.queue).is_ok_and(|queue| is_wanted(&queue)));
    let documents: Vec<GroupDocument<'_>> = groups
        .iter()
        .map(|g| GroupDocument {
            queue: &g.queue,
            origin_queue: &g.origin_queue,
            origin_qmgr: &g.origin_queue_manager,
            origin_topic: Some(g.origin_topic.as_str()).filter(|it| !it.is_empty()),
            origin_subscription: Some(g.origin_subscription.as_str()).filter(|it| !it.is_empty()),
            reason: ReasonCode::new(g.reason).name(),
            mqrc: g.reason,
            cause: &g.cause,
            label: match g.count {
                1 => g.cause.clone(),
                _ => ferrymq_deadletter::cause_label(&g.cause),
            },
            cause_hash: g.cause_hash.map(|hash| format!("{hash:016x}")),
            count: g.count,
            oldest: time(g.oldest_ms),
            newest: time(g.newest_ms),
        })
        .collect();
    let output = &mut invocation.output;
    if !output.is_text() {
        return output.document(&documents);
    }
    if documents.is_empty() {
        return Err(Failure::NothingThere(format!(
            "no dead letters match{}",
            on_queue_manager(&connected)
        )));
    }
    let ages = groups.iter().map(|g| age(g.oldest_ms));
    let rows: Vec<Vec<String>> = documents
        .iter()
        .zip(ages)
        .map(|(g, age)| {
            vec![
                g.queue.to_owned(),
                origin(
                    (g.origin_queue, g.origin_qmgr),
                    g.origin_topic,
                    g.origin_subscription,
                ),
                g.count.to_string(),
                age,
                reason(g.mqrc),
                g.cause_hash.clone().unwrap_or_else(|| "-".to_owned()),
                match g.cause_hash {
                    Some(_) => g.label.clone(),
                    None => "several causes".to_owned(),
                },
            ]
        })
        .collect();
    let heading = [
        "QUEUE",
        "ORIGIN",
        "COUNT",
        "OLDEST",
        "REASON",
        "CAUSE HASH",
        "CAUSE",
    ];
    output.table(&heading, &rows)
}

fn origin(
    (queue, queue_manager): (&str, &str),
    topic: Option<&str>,
    subscription: Option<&str>,
) -> String {
    if queue.is_empty() && queue_manager.is_empty() {
        "-".to_owned()
    } else {
        origin_text(&format!("{queue}@{queue_manager}"), topic, subscription)
    }
}

fn reason(code: u32) -> String {
    let name = ReasonCode::new(code).name().filter(|_| code != 0);
    name.map_or_else(|| code.to_string(), str::to_owned)
}
