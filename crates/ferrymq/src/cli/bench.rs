//! What `ferrymq bench` takes.

use std::num::NonZero;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand, ValueEnum};
use ferrymq_types::QueueName;

use crate::parse;

#[derive(Debug, Subcommand)]
pub(crate) enum BenchCommand {
    /// Put messages
    Put(BenchArgs),
    /// Get messages that are there, pushed and settled
    Get(BenchArgs),
    /// Put and get at the same time
    Putget(BenchArgs),
    /// Request and reply: requests to QUEUE, replies to QUEUE.REPLY.1 and so on
    Roundtrip(BenchArgs),
    /// What channels do between two nodes of its own on this machine, over mutual TLS, beside what is wanted of them
    Channel(ChannelBenchArgs),
    /// What messages that fail cost, beside messages that do not: a node of its own on this machine
    Dead(DeadBenchArgs),
    /// Measure client failover through a CCDT: starts four nodes on this machine, then freezes and kills two
    Failover(FailoverBenchArgs),
    /// Measure how refused connections affect another client's latency and the node's memory, on a temporary local node
    Refusals {
        /// Refused connections a minute
        #[arg(long, value_name = "N", default_value = "10000")]
        per_minute: NonZero<u32>,
        /// Time with refusals; the same time is measured without them
        #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = parse::duration)]
        duration: Duration,
        /// Parent of the node's temporary directory
        #[arg(long, value_name = "DIR", default_value = ".")]
        dir: PathBuf,
    },
    /// What wire and disk allow: a server that appends what comes to a file, syncs it, and answers; with --cert, --key and --ca over mutual TLS
    Floor(FloorArgs),
}

#[derive(Debug, Clone, Args)]
pub(crate) struct BenchArgs {
    /// Queue, or with --queues the beginning of QUEUE.1, QUEUE.2 and so on; they must exist
    #[arg(long, value_name = "QUEUE", default_value = "BENCH", value_parser = parse::name::<QueueName>)]
    pub(crate) queue: QueueName,
    /// Connections that put, and as many that get
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) clients: u32,
    /// Queues, shared out among the clients
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) queues: u32,
    /// Length of a message in bytes, at least 32: 1024, 64KiB, 1MiB
    #[arg(long, value_name = "BYTES", default_value = "1024", value_parser = parse::message_length)]
    pub(crate) size: usize,
    /// Messages of each client
    #[arg(
        long,
        value_name = "N",
        default_value_t = 10_000,
        conflicts_with = "duration"
    )]
    pub(crate) messages: u64,
    /// Put for so long instead
    #[arg(long, value_name = "DURATION", value_parser = parse::duration)]
    pub(crate) duration: Option<Duration>,
    /// Messages a second of all clients together [default: as many as go]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rate: Option<u32>,
    /// Messages of a client that may be under way
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) window: u32,
    /// Messages survive a restart; this is the default
    #[arg(long, conflicts_with = "nonpersistent")]
    pub(crate) persistent: bool,
    /// Messages do not survive a restart
    #[arg(long)]
    pub(crate) nonpersistent: bool,
    /// Puts of a unit of work; without it each put is one by itself
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) syncpoint: Option<u32>,
    /// Wait no longer for messages when none came for so long after the last put
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse::duration)]
    pub(crate) idle: Duration,
    /// Check that every message arrives once and whole; ends with 1 if not
    #[arg(long)]
    pub(crate) verify: bool,
    /// Print the result as comma-separated values with a heading
    #[arg(long)]
    pub(crate) csv: bool,
}

#[derive(Debug, Args)]
pub(crate) struct FloorArgs {
    /// Port on 127.0.0.1; 0 takes a free one and prints it
    #[arg(long, value_name = "PORT", default_value_t = 0)]
    pub(crate) port: u16,
    /// The file that is written
    #[arg(long, value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// Length of the file in bytes: it is written round and round
    #[arg(long, value_name = "BYTES", default_value = "64MiB", value_parser = parse::byte_count)]
    pub(crate) length: usize,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct DeadBenchArgs {
    /// Length of a message in bytes
    #[arg(long, value_name = "BYTES", default_value = "1024", value_parser = parse::message_length)]
    pub(crate) size: usize,
    /// Messages that fail, and as many that expire
    #[arg(long, value_name = "N", default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) messages: u64,
    /// Where the node keeps its data meanwhile, in a directory of its own: the disk is what is measured
    #[arg(long, value_name = "DIR", default_value = ".")]
    pub(crate) dir: PathBuf,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct FailoverBenchArgs {
    /// Clients that lose their node together
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) clients: u32,
    /// Parent of the nodes' temporary directory
    #[arg(long, value_name = "DIR", default_value = ".")]
    pub(crate) dir: PathBuf,
}

/// What there is to know of a channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum ChannelRow {
    /// Persistent messages through one channel, beside put and get in one queue manager
    Persistent,
    /// CPU that both ends of a channel take for a message: that of the threads that talk to the network, while a channel empties its
    /// transmission queue and no application is there
    Cpu,
    /// Through a link of 200 ms round trip beside one of none, with batches that cover it
    Distance,
    /// Fast non-persistent messages beside persistent ones
    Fast,
    /// 100 channels with one message a second each: CPU of both nodes, put and get too, in percent of one core
    Quiet,
    /// A link that is healed when a try has just failed: seconds until a message is there
    Reconnect,
    /// BATCHSZ(1) BATCHWND(1) beside putting one by one
    Single,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct ChannelBenchArgs {
    /// What to measure [default: everything]
    #[arg(value_name = "ROW")]
    pub(crate) rows: Vec<ChannelRow>,
    /// Runs of each, in turn; the middle one counts
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=99))]
    pub(crate) runs: u32,
    /// Length of a message in bytes, at least 32: 1024, 64KiB, 1MiB
    #[arg(long, value_name = "BYTES", default_value = "1024", value_parser = parse::message_length)]
    pub(crate) size: usize,
    /// Messages of a load; where they go one by one, a twentieth
    #[arg(long, value_name = "N", default_value_t = 50_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) messages: u64,
    /// Messages that may be put and not answered
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) window: u32,
    /// Where the nodes keep their data meanwhile, in a directory of its own: the disk is what is measured
    #[arg(long, value_name = "DIR", default_value = ".")]
    pub(crate) dir: PathBuf,
    /// Wait no longer for messages when none came for so long after the last put
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse::duration)]
    pub(crate) idle: Duration,
}
