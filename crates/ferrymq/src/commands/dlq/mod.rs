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
use ferrymq_operations::{
    Operations as _, REMOVED_QUEUE, cause_hash_text, group_label, origin_text,
};
use ferrymq_types::{QueueName, ReasonCode, Timestamp};
use serde::Serialize;

use crate::cli::{DlqCommand, JobCommand, PoisonCommand, PolicyCommand, PurgeArgs, RuleCommand};
use crate::commands::account;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation, now};
use crate::layout::{document, given, or_dash, table, time};
use crate::message::Decoding;
use messages::{browse, show};
pub(crate) use reach::connect;
pub(crate) use relocate::relocate;

pub(crate) async fn run(invocation: &mut Invocation, command: DlqCommand) -> Result<(), Failure> {
    let (queue, to, filter, options) = match command {
        DlqCommand::List => return list(invocation).await,
        DlqCommand::Groups { queue } => {
            let is_wanted = |it: &QueueName| match &queue {
                Some(queue) => queue == it,
                None => it.as_str() != REMOVED_QUEUE,
            };
            return groups(invocation, is_wanted).await;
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
    let undo_s = args.undo.seconds();
    let to = To::Nowhere(ToNowhere { undo_s });
    relocate(invocation, Some(queue), to, &args.filter, &args.options).await
}

async fn alerts(invocation: &mut Invocation, check: bool) -> Result<(), Failure> {
    let connected = connect(invocation).await?;
    let alerts = connected.admin().alerts(&connected.queue_manager()).await?;
    let documents = alerts
        .iter()
        .map(|it| document! { queue: &it.queue, alert: &it.alert, since: time(it.since_ms) });
    let meaning = |word: &str| {
        let known = Alert::ALL.iter().find(|(_, known)| *known == word);
        known.map_or("", |(alert, _)| alert.meaning())
    };
    let table = table!(&alerts, |it| {
        "QUEUE" => it.queue,
        "ALERT" => it.alert,
        "SINCE" => time(it.since_ms),
        "MEANING" => meaning(&it.alert),
    });
    let output = &mut invocation.output;
    match (output.is_text(), alerts.is_empty()) {
        (false, _) => output.document(&Vec::from_iter(documents))?,
        (true, false) => table.print(output)?,
        (true, true) if check => output.line("No alerts.")?,
        (true, true) => {
            return Err(Failure::NothingThere(
                "no alerts (with --check the exit status is 0)".to_owned(),
            ));
        }
    }
    if check && !alerts.is_empty() {
        let text = format!("{} alerts are active", alerts.len());
        return Err(Failure::System(text));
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

/// How long ago, as `3m12s`.
pub(super) fn age(millis: u64) -> String {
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
    Ok(connected.admin().groups(&queue_manager).await?)
}

async fn list(invocation: &mut Invocation) -> Result<(), Failure> {
    let connected = connect(invocation).await?;
    let mut groups = all_groups(&connected).await?;
    groups.retain(|group| group.queue != REMOVED_QUEUE);
    let queues = groups.chunk_by(|a, b| a.queue == b.queue).map(|groups| {
        let each = groups.iter();
        document! {
            queue: &groups[0].queue,
            messages: each.clone().map(|it| it.count).sum::<u64>(),
            groups: groups.len(),
            oldest: time(each.clone().map(|it| it.oldest_ms).min().unwrap_or(0)),
            newest: time(each.map(|it| it.newest_ms).max().unwrap_or(0)),
        }
    });
    let output = &mut invocation.output;
    if !output.is_text() {
        return output.document(&Vec::from_iter(queues));
    }
    if groups.is_empty() {
        let text = format!("there are no dead letters{}", on_queue_manager(&connected));
        return Err(Failure::NothingThere(text));
    }
    let table = table!(queues, |it| {
        "QUEUE" => it.queue,
        "MESSAGES" => it.messages,
        "GROUPS" => it.groups,
        "OLDEST" => it.oldest,
        "NEWEST" => it.newest,
    });
    table.print(output)
}

fn group_document(group: &DeadGroup) -> impl Serialize {
    document! {
        queue: &group.queue,
        origin_queue: &group.origin_queue,
        origin_qmgr: &group.origin_queue_manager,
        origin_topic: given(&group.origin_topic),
        origin_subscription: given(&group.origin_subscription),
        reason: ReasonCode::new(group.reason).name(),
        mqrc: group.reason,
        cause: &group.cause,
        label: group_label(group),
        cause_hash: cause_hash_text(group),
        count: group.count,
        oldest: time(group.oldest_ms),
        newest: time(group.newest_ms),
    }
}

async fn groups(
    invocation: &mut Invocation,
    is_wanted: impl Fn(&QueueName) -> bool,
) -> Result<(), Failure> {
    let connected = connect(invocation).await?;
    let mut groups = all_groups(&connected).await?;
    groups.retain(|g| QueueName::new(&g.queue).is_ok_and(|queue| is_wanted(&queue)));
    let output = &mut invocation.output;
    if !output.is_text() {
        return output.document(&Vec::from_iter(groups.iter().map(group_document)));
    }
    if groups.is_empty() {
        let text = format!("no dead letters match{}", on_queue_manager(&connected));
        return Err(Failure::NothingThere(text));
    }
    let table = table!(&groups, |group| {
        "QUEUE" => group.queue,
        "ORIGIN" => origin(
            (&group.origin_queue, &group.origin_queue_manager),
            Some(&group.origin_topic),
            Some(&group.origin_subscription),
        ),
        "COUNT" => group.count,
        "OLDEST" => age(group.oldest_ms),
        "REASON" => reason(group.reason),
        "CAUSE HASH" => or_dash(cause_hash_text(group)),
        "CAUSE" => group.cause_hash.map_or("several causes".to_owned(), |_| group_label(group)),
    });
    table.print(output)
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
