//! Messages that failed, and moves: which messages, and how.

use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use clap::{Args, Subcommand, ValueEnum};
use ferrymq_operations::{TraceId, parse_assignment, parse_id};
use ferrymq_types::{MessageId, ObjectName, Property, QueueName, ReasonCode};

use crate::parse;

#[derive(Debug, Subcommand)]
pub(crate) enum DlqCommand {
    /// List the queues that hold dead letters
    List,
    /// Count dead letters by queue, origin, reason and cause
    Groups {
        /// Only those on this queue
        #[arg(value_name = "QUEUE", value_parser = parse::queue)]
        queue: Option<QueueName>,
    },
    /// List the messages of a queue with their state and the cause of their failure
    Browse {
        /// Source queue [default with --trace: every queue that has dead letters]
        #[arg(value_parser = parse::queue, required_unless_present = "trace")]
        queue: Option<QueueName>,
        #[command(flatten)]
        filter: MessageFilter,
        /// Show at most N messages
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
        limit: Option<u64>,
    },
    /// Write messages as ndjson for `dlq import`, without removing them
    Export {
        /// Source queue
        #[arg(value_parser = parse::queue)]
        queue: QueueName,
        #[command(flatten)]
        filter: MessageFilter,
    },
    /// Put exported messages back, with their ids, properties and history; those already on the queue are skipped
    Import {
        /// A file written by `dlq export`; - is stdin
        file: PathBuf,
        /// Target queue [default: the queue from which each message was exported]
        #[arg(long, value_name = "QUEUE", value_parser = parse::queue)]
        to: Option<QueueName>,
    },
    /// Show one failed message and its history
    Show {
        /// Message id: up to 48 hexadecimal digits, or a JMSMessageID
        #[arg(value_name = "ID", value_parser = parse::message_id)]
        id: MessageId,
    },
    /// Return dead letters to their origin queues, or deliver delayed messages now
    Retry {
        /// Source queue [default: all dead-letter and backout queues]
        #[arg(value_parser = parse::queue)]
        queue: Option<QueueName>,
        #[command(flatten)]
        filter: MessageFilter,
        #[command(flatten)]
        options: MoveOptions,
    },
    /// Move messages to another queue
    Move {
        /// Source queue
        #[arg(value_parser = parse::queue)]
        queue: QueueName,
        /// Target queue
        #[arg(value_name = "TO", value_parser = parse::queue)]
        target: QueueName,
        #[command(flatten)]
        filter: MessageFilter,
        #[command(flatten)]
        options: MoveOptions,
    },
    /// Remove messages; `dlq undo` restores them
    Purge(PurgeArgs),
    /// Edit a dead letter and retry it; the original is removed
    Edit(Box<EditArgs>),
    /// Process dead letters with a runmqdlq rules table
    Run(HandlerArgs),
    /// List active alerts
    Alerts {
        /// Exit with status 0 if there are no alerts, and 1 if there are
        #[arg(long)]
        check: bool,
    },
    /// Undo a purge, retry or move, or restore removed messages that match a filter
    Undo {
        /// The operation id that the purge, retry or move printed
        #[arg(id = "undone", value_name = "OPERATION", value_parser = operation, conflicts_with = "operation")]
        operation: Option<String>,
        #[command(flatten)]
        filter: MessageFilter,
        #[command(flatten)]
        options: MoveOptions,
    },
    /// The same as `ferrymq log messages`
    #[command(hide = true)]
    Log(AccountArgs),
    /// Retry dead letters in the background, with canary batches [default: list]
    Jobs {
        #[command(subcommand)]
        command: Option<JobCommand>,
    },
    /// Rules that handle dead letters automatically [default: list]
    Rules {
        #[command(subcommand)]
        command: Option<RuleCommand>,
    },
    /// Redelivery policies: attempts, delays and dead-letter queues [default: list]
    Policy {
        #[command(subcommand)]
        command: Option<PolicyCommand>,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum RuleCommand {
    /// List the rules in evaluation order
    List,
    /// Create a rule
    Add {
        /// Rule name
        #[arg(value_parser = parse::name::<ObjectName>)]
        name: ObjectName,
        /// MQSC attributes: "CAUSE('*locked*')" "DLQACT(RETRY)"
        #[arg(value_name = "ATTRIBUTE")]
        settings: Vec<String>,
    },
    /// Create or replace a rule
    Set {
        /// Rule name
        #[arg(value_parser = parse::name::<ObjectName>)]
        name: ObjectName,
        /// MQSC attributes; those not given take their defaults
        #[arg(value_name = "ATTRIBUTE")]
        settings: Vec<String>,
    },
    /// Show which rule matches the messages of a queue, and its next action
    Test {
        /// Source queue
        #[arg(value_parser = parse::queue)]
        queue: QueueName,
        #[command(flatten)]
        filter: Box<MessageFilter>,
    },
    /// Delete a rule
    Remove {
        /// Rule name
        #[arg(value_parser = parse::name::<ObjectName>)]
        name: ObjectName,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum PolicyCommand {
    /// List the policies
    List,
    /// Create or replace the redelivery policy for a queue name pattern
    Set {
        /// Dot-separated words; * matches one word, a final > any number
        pattern: String,
        /// MQSC attributes: "MAXFAIL(5)" "INITDELAY(1000)"; the rest comes from wider patterns
        #[arg(value_name = "ATTRIBUTE")]
        settings: Vec<String>,
    },
    /// Show the effective settings of a queue and the source of each
    Test {
        /// The queue
        #[arg(value_parser = parse::queue)]
        queue: QueueName,
    },
    /// Delete a policy
    Remove {
        /// Queue name pattern
        pattern: String,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum JobCommand {
    /// List the jobs
    List,
    /// Preview and create a job without starting it
    Plan(Box<JobArgs>),
    /// Show the progress of a job
    Show {
        /// Job number
        id: u32,
    },
    /// Start or resume a job
    Start {
        /// Job number
        id: u32,
    },
    /// Pause a job
    Pause {
        /// Job number
        id: u32,
    },
    /// End a job; unsent messages stay on the source queue
    Cancel {
        /// Job number
        id: u32,
    },
    /// End a job and take back its unconsumed messages
    Undo {
        /// Job number
        id: u32,
    },
}

#[derive(Debug, Args)]
pub(crate) struct JobArgs {
    /// Source queue
    #[arg(value_parser = parse::queue)]
    pub(crate) queue: QueueName,
    /// Target queue [default: each message's origin queue]
    #[arg(long, value_name = "QUEUE", value_parser = parse::queue)]
    pub(crate) to: Option<QueueName>,
    #[command(flatten)]
    pub(crate) filter: MessageFilter,
    /// At most N messages
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) first: Option<u64>,
    /// At most N messages per second: 50 or 50/s
    #[arg(long, value_name = "N", value_parser = rate)]
    pub(crate) rate: Option<u32>,
    /// Canary batch sizes, such as 1,5,25. Each batch waits for the results of the previous one; later batches grow up to 100
    #[arg(long, value_name = "N,N,...", value_delimiter = ',', value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) canary: Vec<u32>,
    /// Stop if more than this percentage of a batch is dead-lettered again
    #[arg(long, value_name = "PERCENT", default_value_t = 20, value_parser = clap::value_parser!(u32).range(0..=100))]
    pub(crate) gate: u32,
    /// Expiry of retried messages
    #[arg(long, value_enum, default_value_t, value_name = "WHAT")]
    pub(crate) expiry: ExpiryChoice,
    /// Keep the retry cycle count [default: reset it to 0]
    #[arg(long)]
    pub(crate) keep_cycles: bool,
    /// A comment that is stored with the job
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub(crate) why: String,
}

#[derive(Debug, Subcommand)]
pub(crate) enum PoisonCommand {
    /// Count poison messages by queue, reason and cause
    List,
    /// Return poison messages to their origin queue
    Retry {
        /// Origin queue
        #[arg(value_parser = parse::queue)]
        queue: QueueName,
        #[command(flatten)]
        filter: MessageFilter,
        #[command(flatten)]
        options: MoveOptions,
    },
    /// Remove messages; `dlq undo` restores them
    Kill(PurgeArgs),
    /// Show the message log of a poison queue
    Log(PoisonLogArgs),
}

#[derive(Debug, Args)]
pub(crate) struct PoisonLogArgs {
    /// Origin queue; the same as --queue
    #[arg(value_name = "QUEUE", value_parser = parse::queue, conflicts_with = "queue")]
    pub(crate) origin: Option<QueueName>,
    #[command(flatten)]
    pub(crate) entries: AccountArgs,
}

#[derive(Debug, Args)]
pub(crate) struct EditArgs {
    /// Message id: up to 48 hexadecimal digits, or a JMSMessageID
    #[arg(value_name = "ID", value_parser = parse::message_id)]
    pub(crate) id: MessageId,
    /// New body: text, @FILE, or - for stdin [default: open $EDITOR]
    #[arg(long, value_name = "TEXT|@FILE|-")]
    pub(crate) body: Option<String>,
    /// Set a property: name=value, or name=value:type; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_assignment)]
    pub(crate) property: Vec<Property>,
    /// Show the difference without changing anything
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Target queue [default: the origin queue]
    #[arg(long, value_name = "QUEUE", value_parser = parse::queue)]
    pub(crate) to: Option<QueueName>,
    #[command(flatten)]
    pub(crate) undo: Undo,
}

/// Messages by a rules table.
#[derive(Debug, Args)]
pub(crate) struct HandlerArgs {
    /// Source queue [default: INPUTQ of the table, or the dead-letter queue of the queue manager]
    #[arg(value_parser = parse::queue)]
    pub(crate) queue: Option<QueueName>,
    /// The rules table; - is stdin
    #[arg(short, long, value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// Show what the rules would do with the present messages, and exit
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) undo: Undo,
}

/// Which entries of the account.
#[derive(Debug, Args)]
pub(crate) struct AccountArgs {
    /// Only entries from this time on: 2026-12-01T00:00:00Z, or 10m for the last ten minutes
    #[arg(long, value_name = "TIME", value_parser = parse::Since::parse)]
    pub(crate) since: Option<parse::Since>,
    /// Only entries of the message with this id or JMSMessageID
    #[arg(long, value_name = "HEX", value_parser = parse_id)]
    pub(crate) id: Option<Bytes>,
    /// Only entries with this cause: its complete text, its hash, or part of a cause that `dlq groups` lists
    #[arg(long, value_name = "TEXT|HASH", value_parser = cause)]
    pub(crate) cause: Option<String>,
    /// Only entries with this source or target queue
    #[arg(long, value_name = "QUEUE", value_parser = parse::queue)]
    pub(crate) queue: Option<QueueName>,
}

#[derive(Debug, Args)]
pub(crate) struct MoveArgs {
    /// Source queue
    #[arg(value_name = "FROM", value_parser = parse::queue)]
    pub(crate) queue: QueueName,
    /// Target queue
    #[arg(value_name = "TO", value_parser = parse::queue)]
    pub(crate) target: QueueName,
    #[command(flatten)]
    pub(crate) filter: MessageFilter,
    #[command(flatten)]
    pub(crate) options: MoveOptions,
}

#[derive(Debug, Args)]
pub(crate) struct PurgeArgs {
    /// The queue
    #[arg(value_parser = parse::queue)]
    pub(crate) queue: QueueName,
    #[command(flatten)]
    pub(crate) filter: MessageFilter,
    #[command(flatten)]
    pub(crate) options: MoveOptions,
    #[command(flatten)]
    pub(crate) undo: Undo,
}

/// How long a removal can be undone.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct Undo {
    /// How long `dlq undo` can restore the messages; 0 deletes them permanently
    #[arg(long, value_name = "DURATION", default_value = "1d", value_parser = parse::duration)]
    undo_for: Duration,
}

impl Undo {
    pub(crate) fn seconds(self) -> u32 {
        u32::try_from(self.undo_for.as_secs()).unwrap_or(u32::MAX)
    }
}

/// Which messages.
#[derive(Debug, Args)]
pub(crate) struct MessageFilter {
    /// Only the message with this id or JMSMessageID
    #[arg(long, value_name = "HEX", value_parser = parse_id)]
    pub(crate) id: Option<Bytes>,
    /// Only messages with this correlation id
    #[arg(long, value_name = "HEX", value_parser = parse_id)]
    pub(crate) correl: Option<Bytes>,
    /// Only messages of this trace: its id of 32 hexadecimal digits, or a traceparent
    #[arg(long, value_name = "ID")]
    pub(crate) trace: Option<TraceId>,
    /// Only messages that failed on this queue, or on "topic TOPIC" or "subscription NAME"
    #[arg(long, value_name = "QUEUE", value_parser = parse::origin)]
    pub(crate) origin: Option<parse::Origin>,
    /// Only messages that failed for this reason: 2362, MQRC_Q_FULL
    #[arg(long, value_name = "CODE|NAME", value_parser = parse::reason)]
    pub(crate) reason: Option<ReasonCode>,
    /// Only messages whose cause contains this text, or has the hash that `dlq groups` shows
    #[arg(long, value_name = "TEXT|HASH", value_parser = cause)]
    pub(crate) cause: Option<String>,
    /// Only messages that this operation removed or moved
    #[arg(long, value_name = "ID", value_parser = operation)]
    pub(crate) operation: Option<String>,
    /// Only messages dead-lettered (for undo: removed) since this time: 2026-12-01T00:00:00Z, or 10m for the last ten minutes
    #[arg(long, value_name = "TIME", value_parser = parse::Since::parse)]
    pub(crate) since: Option<parse::Since>,
    /// Only messages dead-lettered (for undo: removed) before this time
    #[arg(long, value_name = "TIME", value_parser = parse::Since::parse)]
    pub(crate) until: Option<parse::Since>,
    /// Only messages that satisfy this selector: "colour = 'red' AND Root.MQMD.Priority > 4"
    #[arg(long = "where", value_name = "SELECTOR", value_parser = parse::selector)]
    pub(crate) selector: Option<String>,
    /// Only messages whose data contains this text; reads every candidate in full
    #[arg(long, value_name = "TEXT", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) contains: Option<String>,
}

/// How messages are moved.
#[derive(Debug, Args)]
pub(crate) struct MoveOptions {
    /// Select all messages
    #[arg(long)]
    pub(crate) all: bool,
    /// Act on every member of the uniform cluster, with one preview and one undo [default: one queue manager]
    #[arg(long)]
    pub(crate) cluster: bool,
    /// At most N messages
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) first: Option<u64>,
    /// At most N messages per second: 50 or 50/s
    #[arg(long, value_name = "N", value_parser = rate)]
    pub(crate) rate: Option<u32>,
    /// Do nothing unless exactly N messages match
    #[arg(long, value_name = "N", conflicts_with = "dry_run")]
    pub(crate) expect: Option<u64>,
    /// Preview the result without changing anything
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Expiry of retried messages
    #[arg(long, value_enum, default_value_t, value_name = "WHAT")]
    pub(crate) expiry: ExpiryChoice,
    /// Keep the retry cycle count [default: reset it to 0]
    #[arg(long)]
    pub(crate) keep_cycles: bool,
    /// With --id: wait this long for a message that a channel or a consumer has locked
    #[arg(long, value_name = "DURATION", value_parser = parse::duration, requires = "id", conflicts_with = "expect")]
    pub(crate) wait: Option<Duration>,
}

/// What becomes of an expiry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub(crate) enum ExpiryChoice {
    /// The time that remained when the message failed.
    #[default]
    Remaining,
    /// The original expiry time.
    Original,
    /// No expiry.
    Never,
}

fn rate(text: &str) -> Result<u32, String> {
    let number = text.strip_suffix("/s").unwrap_or(text).parse().ok();
    number
        .filter(|rate| *rate > 0)
        .ok_or_else(|| "expected messages per second, at least 1, such as 50 or 50/s".to_owned())
}

fn operation(text: &str) -> Result<String, String> {
    let is_id = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_id.then(|| text.to_owned()).ok_or_else(|| "expected an operation id of 16 hexadecimal digits, as `dlq log` shows; a message id goes after --id".to_owned())
}

/// A blank text, as from an unset shell variable, would match every message.
fn cause(text: &str) -> Result<String, String> {
    (!text.trim().is_empty())
        .then(|| text.to_owned())
        .ok_or_else(|| "expected a text or a cause hash".to_owned())
}
