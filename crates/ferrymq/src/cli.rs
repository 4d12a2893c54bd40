//! What can be typed: commands, their arguments, the options that all of them have.

pub(crate) mod auth;
mod bench;
mod cluster;
mod config;
mod connection;
mod dlq;
mod key;
pub(crate) mod qmgr;
pub(crate) mod queue;
mod replica;
mod setup;
pub(crate) mod team;
mod topics;
pub(crate) mod traffic;
pub(crate) mod xa;

use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use clap::{ArgAction, Args, Parser, Subcommand, ValueEnum};
use ferrymq_client::QueueManagerSelector;
use ferrymq_operations::{parse_assignment, parse_id, parse_wanted_id};
use ferrymq_types::{ChannelName, Property, QueueManagerName, QueueName};

use crate::parse;
pub(crate) use auth::{AuthCommand, ExplainArgs};
pub(crate) use bench::{
    BenchArgs, BenchCommand, ChannelBenchArgs, ChannelRow, DeadBenchArgs, FailoverBenchArgs,
    FloorArgs,
};
pub(crate) use cluster::{ClusterCommand, LeaderCommand, NodeArgs};
pub(crate) use config::{ConfigCommand, Origin, PlanArgs};
pub(crate) use connection::{CcdtCommand, ContextCommand, ReconnectChoice};
pub(crate) use dlq::{
    AccountArgs, DlqCommand, EditArgs, ExpiryChoice, HandlerArgs, JobArgs, JobCommand,
    MessageFilter, MoveArgs, MoveOptions, PoisonCommand, PolicyCommand, PurgeArgs, RuleCommand,
};
pub(crate) use key::KeyCommand;
pub(crate) use replica::{ReplicaCommand, SiteCommand};
pub(crate) use setup::{InitArgs, NODES_MAX, StatusArgs};
pub(crate) use topics::{PublishArgs, SubscribeArgs};

/// Run and administer FerryMQ queue managers, and send and receive messages.
#[derive(Debug, Parser)]
#[command(
    name = "ferrymq",
    version,
    max_term_width = 100,
    propagate_version = false
)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: GlobalOptions,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Options of every command. Order: flag, environment, context file, built-in.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct GlobalOptions {
    /// Queue manager, or '*GROUP' of a CCDT [env: FERRYMQ_QMGR; default: the context's, or the only one]
    #[arg(short = 'm', long = "qmgr", global = true, value_name = "NAME", value_parser = parse::name::<QueueManagerSelector>)]
    pub(crate) queue_manager: Option<QueueManagerSelector>,
    /// Named connection [env: FERRYMQ_CONTEXT]
    #[arg(long, global = true, value_name = "NAME")]
    pub(crate) context: Option<String>,
    /// http://127.0.0.1:1414 (plain text, this machine only), https://host:port[,host:port...] or unix:PATH [env: FERRYMQ_URL]
    #[arg(long, global = true)]
    pub(crate) url: Option<String>,
    /// Client channel definition table, JSON or binary [env: MQCCDTURL, or MQCHLLIB and MQCHLTAB]
    #[arg(long, global = true, value_name = "FILE|URL")]
    pub(crate) ccdt: Option<String>,
    /// Certificate authorities to trust, PEM [env: FERRYMQ_CA]
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) ca: Option<PathBuf>,
    /// Client certificate, PEM [env: FERRYMQ_CERT]
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) cert: Option<PathBuf>,
    /// Private key of the certificate, not world-readable [env: FERRYMQ_KEY]
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) key: Option<PathBuf>,
    /// Password of an encrypted key or PKCS#12 file [env: FERRYMQ_KEY_PASSWORD_FILE]
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) key_password_file: Option<PathBuf>,
    /// User to sign in as [env: FERRYMQ_USER]
    #[arg(long = "user", global = true, value_name = "NAME")]
    pub(crate) login_user: Option<String>,
    /// The user's password [env: FERRYMQ_PASSWORD_FILE; default: prompt on a terminal]
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
    /// JSON Web Token to sign in with [env: FERRYMQ_TOKEN_FILE]
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
    /// Whether put, get, request, reply, pub and sub reconnect [default: as the CCDT says, otherwise yes]
    #[arg(long, value_enum, global = true, value_name = "WHERE")]
    pub(crate) reconnect: Option<ReconnectChoice>,
    /// How long to try to reconnect [default: 30m]
    #[arg(long, hide_short_help = true, global = true, value_name = "DURATION", value_parser = parse::duration)]
    pub(crate) reconnect_timeout: Option<Duration>,
    /// How long a put whose answer was lost waits for its queue manager to return [default: 20s]
    #[arg(long, hide_short_help = true, global = true, value_name = "DURATION", value_parser = parse::duration)]
    pub(crate) in_doubt_timeout: Option<Duration>,
    /// How long a node may be silent before message commands leave it [default: 2s in a group, otherwise 20s]
    #[arg(long, hide_short_help = true, global = true, value_name = "DURATION", value_parser = parse::duration)]
    pub(crate) heartbeat_timeout: Option<Duration>,
    /// Server-connection channel [env: FERRYMQ_CHANNEL; default: that of the CCDT entry]
    #[arg(long, global = true, value_name = "NAME", value_parser = parse::name::<ChannelName>)]
    pub(crate) channel: Option<ChannelName>,
    /// Format of output and errors
    #[arg(
        short,
        long,
        global = true,
        value_enum,
        default_value_t,
        value_name = "FORMAT"
    )]
    pub(crate) output: Format,
    /// Suppress warnings and progress
    #[arg(short, long, global = true)]
    pub(crate) quiet: bool,
    /// Print details on stderr; for mqsc: check the commands without running them
    #[arg(short, long, global = true)]
    pub(crate) verbose: bool,
    /// Time limit for the whole command; 0 is unlimited [default: 30s, plus the wait time of get, and longer while a message is transferred; mqsc: 30s per command; put --lines, dump, top, tail, log, store, backup, qmgr create, move and delete, cluster balance and drain, site switch: none]
    #[arg(long, global = true, value_name = "DURATION", value_parser = parse::duration)]
    pub(crate) timeout: Option<Duration>,
    /// Skip confirmation prompts
    #[arg(long, global = true)]
    pub(crate) yes: bool,
    /// When to use colour
    #[arg(long, global = true, value_enum, default_value_t, value_name = "WHEN")]
    pub(crate) color: Color,
}

impl GlobalOptions {
    /// What `-m` says.
    pub(crate) fn queue_manager_name(&self) -> Option<String> {
        self.queue_manager.as_ref().map(ToString::to_string)
    }
}

/// The form of an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub(crate) enum Format {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON document, or one per line for streamed results.
    Json,
    /// JSON, one object per line.
    Ndjson,
}

/// When to use colours.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub(crate) enum Color {
    /// On a terminal, unless NO_COLOR is set.
    #[default]
    Auto,
    /// Always.
    Always,
    /// Never.
    Never,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Write the configuration, certificates and definitions of a new TLS cluster
    Init(InitArgs),
    /// Run a node
    Serve(ServeArgs),
    /// Try FerryMQ on this machine: QM1 with DEV.* objects, or a TLS cluster with --nodes
    Dev(DevArgs),
    /// Show the state of every queue manager in the cluster
    Status(StatusArgs),
    /// Run MQSC commands: from a file, from -e, from stdin, or in a shell
    Mqsc(MqscArgs),
    /// Put messages and print their ids
    Put(Box<PutArgs>),
    /// Get messages, removing each after it is printed
    Get(GetArgs),
    /// Show messages and leave them on the queue
    Browse(BrowseArgs),
    /// Put a request, wait for its reply and print it
    Request(Box<RequestArgs>),
    /// Get requests and put a reply to each, in one unit of work
    Reply(ReplyArgs),
    /// Publish messages on a topic and print their ids
    Pub(Box<PublishArgs>),
    /// Subscribe to topics and print the publications
    Sub(Box<SubscribeArgs>),
    /// Say where a message is and what has happened to it, on all queue managers; exits with status 4 if nothing is known, and 3 if the search is incomplete
    Find(traffic::FindArgs),
    /// Watch the depth, rates, age and consumers of queues, on all queue managers or that of -m
    Top(traffic::TopArgs),
    /// Watch the puts, gets and failures of a queue with MSGLOG(YES)
    Tail(traffic::TailArgs),
    /// Inspect, retry and purge dead letters, and manage redelivery
    #[command(subcommand)]
    Dlq(DlqCommand),
    /// Manage poison messages, which have exhausted their retry cycles
    #[command(subcommand)]
    Poison(PoisonCommand),
    /// Move messages from one queue to another
    Move(MoveArgs),
    /// Remove messages from a queue and record each in the message log
    Purge(PurgeArgs),
    /// List, show, create and delete queues (shortcuts for MQSC)
    #[command(subcommand)]
    Queue(queue::QueueCommand),
    /// List, start and stop channels (shortcuts for MQSC)
    #[command(subcommand)]
    Channel(ChannelCommand),
    /// List XA branches, and end those whose transaction manager is lost
    #[command(subcommand)]
    Xa(xa::XaCommand),
    /// Export, convert, check and test client channel definition tables
    #[command(subcommand)]
    Ccdt(CcdtCommand),
    /// Save connection settings under a name
    #[command(subcommand)]
    Context(ContextCommand),
    /// Export, check, compare, apply and import object definitions
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Manage users and roles, and explain access decisions
    #[command(subcommand)]
    Auth(AuthCommand),
    /// Separate the teams that share a cluster
    #[command(subcommand)]
    Team(team::TeamCommand),
    /// Show cluster health, manage members and leadership, and balance or drain nodes
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Create, move, delete and list queue managers while the cluster runs
    #[command(subcommand)]
    Qmgr(qmgr::QmgrCommand),
    /// Show, switch, replace and recover the replicas of queue managers
    #[command(subcommand)]
    Replica(ReplicaCommand),
    /// Switch between the active site and the recovery site
    #[command(subcommand)]
    Site(SiteCommand),
    /// Inspect certificates, or create them for try-outs and small installations
    #[command(subcommand)]
    Cert(CertCommand),
    /// Explain a reason code: 2053, MQRC_Q_FULL, AMQ8147E
    Rc(RcArgs),
    /// Print every message of a queue, or of all queues, as ndjson, without removing any
    Dump(DumpArgs),
    /// Show the message log or the audit log
    #[command(subcommand)]
    Log(LogCommand),
    /// Encrypt stored messages, and rotate their keys
    #[command(subcommand)]
    Key(KeyCommand),
    /// Create or check a node's data on disk
    #[command(subcommand)]
    Store(StoreCommand),
    /// Create, verify and restore online backups of a node
    #[command(subcommand)]
    Backup(BackupCommand),
    /// Measure throughput and latency, and check for lost or duplicated messages
    #[command(subcommand)]
    Bench(BenchCommand),
    /// Print a completion script for bash, zsh, fish, elvish or powershell
    Completion {
        /// The shell
        #[arg(value_enum)]
        shell: clap_complete::Shell,
    },
    /// Write the man pages of all commands
    Man {
        /// Output directory, such as /usr/local/share/man/man1; created if it is missing
        #[arg(value_name = "DIR")]
        directory: PathBuf,
    },
    /// Install IBM MQ command names as links to this program
    #[command(subcommand)]
    Aliases(AliasesCommand),
    /// Print the version
    Version,
}

#[derive(Debug, Subcommand)]
pub(crate) enum AliasesCommand {
    /// Link runmqsc, dmpmqcfg, runmqdlq, amqsput, amqsget, amqsbcg and mqrc to this program; they accept IBM MQ's arguments
    Install {
        /// Directory for the links, such as one in PATH
        #[arg(value_name = "DIR")]
        directory: PathBuf,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum StoreCommand {
    /// Create the data directory of a new node, and allow its first start. `init` does this for nodeN/data
    Create(NodeArgs),
    /// Check every file, record, row and checksum of a stopped node. Read-only; exits with status 1 if the node would refuse to start
    Check {
        /// Data directory of the node, or of one queue manager
        #[arg(value_name = "DIR")]
        directory: PathBuf,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Back up a running node: its definitions and a consistent snapshot of each queue manager; exits with status 3 if the backup may lack messages
    Create {
        /// New directory on the node's machine
        #[arg(value_name = "DIR")]
        directory: PathBuf,
        /// Back up the queue managers of all nodes at one consistent cut. Each node writes DIR/NODE on its own machine
        #[arg(long)]
        cluster: bool,
    },
    /// List the backups in a directory from their manifests, oldest first; exits with status 4 if there are none
    List {
        /// A backup, or a directory of backups
        #[arg(value_name = "DIR")]
        directory: PathBuf,
    },
    /// Check a backup's files and stores against its manifest; exits with status 1 if it is damaged, and 3 if it may lack messages
    Verify {
        /// Directory of the backup, or of the parts of a cluster backup
        #[arg(value_name = "DIR")]
        directory: PathBuf,
    },
    /// Verify a backup and restore it into an empty data directory
    Restore {
        /// Directory of the backup
        #[arg(value_name = "DIR")]
        directory: PathBuf,
        /// The node's data directory (data_dir); it must be empty or not exist
        #[arg(value_name = "DATA_DIR")]
        data_dir: PathBuf,
        /// Also restore the definitions of a node in a multi-node cluster. Unless every node gets its part of a cluster backup, run `cluster recover` next
        #[arg(long)]
        definitions: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct ServeArgs {
    /// Stop when the parent process exits; used by `dev --nodes`
    #[arg(long, hide = true)]
    pub(crate) stop_with_parent: bool,
    /// Serve a development console on this loopback port; used by `dev --nodes`
    #[arg(long, hide = true, value_name = "PORT")]
    pub(crate) dev_console: Option<u16>,
    /// Node configuration file
    #[arg(
        long,
        value_name = "FILE",
        env = "FERRYMQ_CONFIG",
        default_value = "/etc/ferrymq/ferrymq.toml"
    )]
    pub(crate) config: PathBuf,
    /// Check the configuration, its files and its ports, then exit; writes nothing
    #[arg(long)]
    pub(crate) check: bool,
    /// If this file exists and the data directory is empty, first join the cluster with the token in it
    #[arg(long, value_name = "FILE", conflicts_with = "check")]
    pub(crate) join_token_file: Option<PathBuf>,
    /// Run replicas although the other site does not answer. Use it only if you know that no forced switch was made there
    #[arg(long, conflicts_with = "check")]
    pub(crate) without_other_site: bool,
}

#[derive(Debug, Args)]
pub(crate) struct DevArgs {
    /// Create and run a TLS cluster of this many nodes, as `ferrymq init` writes it
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=i64::from(NODES_MAX)))]
    pub(crate) nodes: Option<u8>,
    /// Keep each queue manager on this many of the nodes: 1, 3 or 5 [default: 1]
    #[arg(long, value_name = "N", requires = "nodes")]
    pub(crate) replicas: Option<u8>,
    /// Make the queue managers one uniform cluster, whose queues of one name act as one queue [default name: UNIFORM]
    #[arg(long, value_name = "NAME", num_args = 0..=1, require_equals = true, default_missing_value = "UNIFORM", requires = "nodes", value_parser = parse::name::<ferrymq_types::ClusterName>)]
    pub(crate) uniform: Option<ferrymq_types::ClusterName>,
    /// Data directory
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: Option<PathBuf>,
    /// Port on 127.0.0.1; 0 picks a free port [default: 1414]
    #[arg(long, value_name = "PORT")]
    pub(crate) port: Option<u16>,
    /// Loopback address for AMQP 1.0 and JMS [default: 127.0.0.1:5672, or a free port if that is in use]
    #[arg(long, value_name = "ADDRESS", conflicts_with = "nodes")]
    pub(crate) amqp: Option<std::net::SocketAddr>,
    /// Keep the data in a temporary directory and remove it at the end
    #[arg(long, conflicts_with = "dir")]
    pub(crate) ephemeral: bool,
}

#[derive(Debug, Args)]
pub(crate) struct MqscArgs {
    /// Queue manager; the same as -m
    // An id of its own: under that of -m it would take its place.
    #[arg(id = "of", value_name = "QMGR", value_parser = parse::name::<QueueManagerName>)]
    pub(crate) queue_manager: Option<QueueManagerName>,
    /// MQSC script to run
    #[arg(short, long, value_name = "FILE", conflicts_with = "execute")]
    pub(crate) file: Option<PathBuf>,
    /// One command; may be repeated
    #[arg(short, long, value_name = "COMMAND", action = ArgAction::Append)]
    pub(crate) execute: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct PutArgs {
    /// Queue, or QUEUE@QMGR for a queue of another queue manager
    #[arg(value_parser = parse::QueueAt::parse)]
    pub(crate) queue: parse::QueueAt,
    #[command(flatten)]
    pub(crate) data: DataArgs,
    /// Reply-to queue
    #[arg(long, value_name = "QUEUE[@QMGR]", value_parser = parse::QueueAt::parse)]
    pub(crate) reply_to: Option<parse::QueueAt>,
    #[command(flatten)]
    pub(crate) message: MessageOptions,
}

/// What is put.
#[derive(Debug, Args)]
pub(crate) struct DataArgs {
    /// Message body: text, @FILE, or - for stdin [default: stdin; on a terminal: one message per line until a blank line]
    #[arg(value_name = "TEXT|@FILE|-")]
    pub(crate) body: Option<String>,
    /// Number of copies to put
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) count: u64,
    /// Put each line as a message
    #[arg(long, conflicts_with = "count")]
    pub(crate) lines: bool,
    /// Delivery delay: no get or browse sees the message until it has passed
    #[arg(long, value_name = "DURATION", value_parser = parse::duration)]
    delay: Option<Duration>,
}

impl DataArgs {
    pub(crate) fn delay_ms(&self) -> u64 {
        u64::try_from(self.delay.unwrap_or_default().as_millis()).unwrap_or(u64::MAX)
    }
}

/// What a message that is put is like.
#[derive(Debug, Args)]
pub(crate) struct MessageOptions {
    /// Priority, 0 to 9 [default: the queue's DEFPRTY]
    #[arg(long, value_name = "0-9", value_parser = clap::value_parser!(u32).range(0..=9))]
    pub(crate) priority: Option<u32>,
    /// Expire the message if it is not consumed within this time [default: never]
    #[arg(long, value_name = "DURATION", value_parser = parse::expiry)]
    pub(crate) expiry: Option<u32>,
    /// Make the message persistent, so that it survives a restart [default: the queue's DEFPSIST]
    #[arg(long, conflicts_with = "nonpersistent")]
    pub(crate) persistent: bool,
    /// Make the message non-persistent
    #[arg(long)]
    pub(crate) nonpersistent: bool,
    /// Correlation id, up to 48 hexadecimal digits
    #[arg(long, value_name = "HEX", value_parser = parse_id)]
    pub(crate) correl: Option<Bytes>,
    /// Message id, up to 48 hexadecimal digits [default: generated]
    #[arg(long, value_name = "HEX", value_parser = parse_id)]
    pub(crate) msgid: Option<Bytes>,
    /// Message property; may be repeated. TYPE is string (the default), boolean, int8 to int64, float32, float64, bytes (hex digits) or null
    #[arg(long = "property", value_name = "NAME=VALUE[:TYPE]", value_parser = parse_assignment)]
    pub(crate) properties: Vec<Property>,
    /// Format name, up to 8 characters [default: MQSTR for text and lines, none for bytes]
    #[arg(long, value_name = "NAME", value_parser = parse::format_name)]
    pub(crate) format: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct RequestArgs {
    /// Queue, or QUEUE@QMGR for a queue of another queue manager
    #[arg(value_parser = parse::QueueAt::parse)]
    pub(crate) queue: parse::QueueAt,
    /// Message body: text, @FILE, or - for stdin [default: stdin]
    #[arg(value_name = "TEXT|@FILE|-")]
    pub(crate) body: Option<String>,
    /// How long to wait for the reply
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse::duration)]
    pub(crate) wait: Duration,
    /// Model queue for the dynamic reply queue
    #[arg(long, value_name = "QUEUE", default_value = "SYSTEM.DEFAULT.MODEL.QUEUE", conflicts_with = "reply_queue", value_parser = parse::queue)]
    pub(crate) model: QueueName,
    /// Existing reply queue; it may be shared with other requesters
    #[arg(long, value_name = "QUEUE", value_parser = parse::queue)]
    pub(crate) reply_queue: Option<QueueName>,
    /// Ask for the request's message id on the reply (MQRO_PASS_MSG_ID) instead of a new id
    #[arg(long)]
    pub(crate) pass_msgid: bool,
    /// Ask for the request's correlation id on the reply (MQRO_PASS_CORREL_ID) instead of its message id
    #[arg(long)]
    pub(crate) pass_correl: bool,
    /// Do not convert the reply to UTF-8
    #[arg(long)]
    pub(crate) no_convert: bool,
    #[command(flatten)]
    pub(crate) message: MessageOptions,
}

#[derive(Debug, Args)]
pub(crate) struct ReplyArgs {
    /// Queue name
    #[arg(value_parser = parse::queue)]
    pub(crate) queue: QueueName,
    #[command(flatten)]
    pub(crate) with: ReplyWith,
    /// Number of requests to answer, or all
    #[arg(long, value_name = "N|all", default_value = "all", value_parser = parse::Count::parse)]
    pub(crate) count: parse::Count,
    /// Exit after this long without a request [default: wait forever]
    #[arg(long, value_name = "DURATION", value_parser = parse::duration)]
    pub(crate) wait: Option<Duration>,
    /// Only messages that satisfy this selector: "colour = 'red' AND Root.MQMD.Priority > 4"
    #[arg(long = "where", value_name = "SELECTOR", value_parser = parse::selector)]
    pub(crate) selector: Option<String>,
}

/// What replies say.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct ReplyWith {
    /// Reply with the data and properties of the request
    #[arg(long)]
    pub(crate) echo: bool,
    /// Reply with this text
    #[arg(long, value_name = "TEXT")]
    pub(crate) text: Option<String>,
    /// Run this shell command with the request on stdin and reply with its stdout. If it fails, the request is backed out
    #[arg(long, value_name = "COMMAND")]
    pub(crate) exec: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct GetArgs {
    /// Queue name
    #[arg(value_parser = parse::queue)]
    pub(crate) queue: QueueName,
    /// Number of messages, or all. In a pipe or file nothing separates their bodies, unless you use --lines or -o ndjson
    #[arg(long, value_name = "N|all", default_value = "1", value_parser = parse::Count::parse)]
    pub(crate) count: parse::Count,
    /// How long to wait for each message
    #[arg(long, value_name = "DURATION", default_value = "0", value_parser = parse::duration)]
    pub(crate) wait: Duration,
    /// Only the message with this id or JMSMessageID
    #[arg(long, value_name = "HEX", value_parser = parse_wanted_id)]
    pub(crate) id: Option<Bytes>,
    /// Only messages with this correlation id
    #[arg(long, value_name = "HEX", value_parser = parse_wanted_id)]
    pub(crate) correl: Option<Bytes>,
    /// Only messages that satisfy this selector: "colour = 'red' AND Root.MQMD.Priority > 4"
    #[arg(long = "where", value_name = "SELECTOR", value_parser = parse::selector)]
    pub(crate) selector: Option<String>,
    /// Do not convert the body to UTF-8
    #[arg(long)]
    pub(crate) no_convert: bool,
    /// Write each body as one line. A newline inside a body is written as \n, with a warning
    #[arg(long, conflicts_with = "out")]
    pub(crate) lines: bool,
    /// Write each message to a separate file, named after its id
    #[arg(long, value_name = "DIR")]
    pub(crate) out: Option<PathBuf>,
    /// Back out each message after printing it, like a failing application
    #[arg(long)]
    pub(crate) rollback: bool,
    /// Failure cause to record with the message
    #[arg(long, value_name = "TEXT", requires = "rollback", default_value = "")]
    pub(crate) cause: String,
}

#[derive(Debug, Args)]
pub(crate) struct BrowseArgs {
    /// Queue name
    #[arg(value_parser = parse::queue)]
    pub(crate) queue: QueueName,
    /// Maximum number of messages to show
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) limit: Option<u32>,
    /// How long to wait for another message at the end of the queue
    #[arg(long, value_name = "DURATION", default_value = "0", value_parser = parse::duration)]
    pub(crate) wait: Duration,
    /// Show descriptor and data in full, the data in hexadecimal
    #[arg(long)]
    pub(crate) hex: bool,
    /// Write each body as one line. A newline inside a body is written as \n, with a warning
    #[arg(long, conflicts_with = "hex")]
    pub(crate) lines: bool,
    /// Only the message with this id or JMSMessageID
    #[arg(long, value_name = "HEX", value_parser = parse_wanted_id)]
    pub(crate) id: Option<Bytes>,
    /// Only messages with this correlation id
    #[arg(long, value_name = "HEX", value_parser = parse_wanted_id)]
    pub(crate) correl: Option<Bytes>,
    /// Only messages that satisfy this selector: "colour = 'red' AND Root.MQMD.Priority > 4"
    #[arg(long = "where", value_name = "SELECTOR", value_parser = parse::selector)]
    pub(crate) selector: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ChannelCommand {
    /// List channels and their status (DISPLAY CHANNEL, DISPLAY CHSTATUS)
    List,
    /// Start a channel (START CHANNEL)
    Start {
        /// Channel name
        #[arg(value_parser = parse::name::<ChannelName>)]
        name: ChannelName,
    },
    /// Stop a channel (STOP CHANNEL)
    Stop {
        /// Channel name
        #[arg(value_parser = parse::name::<ChannelName>)]
        name: ChannelName,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum CertCommand {
    /// Show the certificates and revocation lists in a PEM, DER or PKCS#12 file
    Inspect {
        /// The file [default: the file of --cert]
        file: Option<PathBuf>,
    },
    /// Check whether the certificate of --cert matches an SSLPEER pattern; exits with status 1 if not
    MatchPeer {
        /// The pattern, such as "CN=app*,O=Example"
        #[arg(long, value_name = "DN")]
        peer: String,
    },
    /// Create a certificate authority: DIR/ca.crt and DIR/ca.key
    Ca {
        /// Distinguished name, such as "CN=FerryMQ authority,O=Example"
        dn: String,
        /// Output directory
        #[arg(long, value_name = "DIR", default_value = ".")]
        dir: PathBuf,
    },
    /// Create the certificate of a node
    Server {
        #[command(flatten)]
        leaf: LeafArgs,
        /// Host name or IP address that the certificate is for; may be repeated
        #[arg(long, value_name = "HOST", action = ArgAction::Append, required = true)]
        san: Vec<String>,
    },
    /// Create the certificate of an application or a person
    Client {
        #[command(flatten)]
        leaf: LeafArgs,
    },
    /// Replace a certificate with one that has the same subject, hosts and key, and is valid from now on
    Renew {
        /// The certificate
        file: PathBuf,
        /// Directory of the CA that issued it, with ca.crt and ca.key
        #[arg(long, value_name = "DIR", default_value = ".")]
        dir: PathBuf,
    },
    /// Add a certificate to the revocation list of its CA, DIR/ca.crl
    Revoke {
        /// The certificate
        file: PathBuf,
        /// Directory of the CA that issued it, with ca.crt and ca.key
        #[arg(long, value_name = "DIR", default_value = ".")]
        dir: PathBuf,
    },
}

#[derive(Debug, Args)]
pub(crate) struct LeafArgs {
    /// Distinguished name, such as CN=QM1,O=Example
    pub(crate) dn: String,
    /// Directory of the signing CA, with ca.crt and ca.key
    #[arg(long, value_name = "DIR", default_value = ".")]
    pub(crate) dir: PathBuf,
    /// Write OUT.crt and OUT.key [default: DIR/server or DIR/client]
    #[arg(long, value_name = "OUT")]
    pub(crate) out: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct RcArgs {
    /// Number, name with or without MQRC_, or message id
    #[cfg_attr(
        feature = "crash-points",
        arg(required_unless_present = "crash_points")
    )]
    #[cfg_attr(not(feature = "crash-points"), arg(required = true))]
    pub(crate) code: Option<String>,
    /// List the crash points for FERRYMQ_CRASH_AT
    #[cfg(feature = "crash-points")]
    #[arg(long)]
    pub(crate) crash_points: bool,
}

#[derive(Debug, Args)]
pub(crate) struct DumpArgs {
    /// Queue name [default: all queues, including system queues]
    #[arg(value_parser = parse::queue)]
    pub(crate) queue: Option<QueueName>,
    /// All queues, which is the default
    #[arg(long, conflicts_with = "queue")]
    pub(crate) all: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum LogCommand {
    /// The message log: dead letters, expiry, the actions of rules and operators, and the traffic of queues with MSGLOG(YES)
    #[command(name = "messages", alias = "account")]
    Account(AccountArgs),
    /// The audit log of a node: administrative actions, sign-ins, refusals and operators' reads of messages
    Audit(auth::AuditArgs),
}
