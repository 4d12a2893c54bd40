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
    /// Get and acknowledge the messages of an earlier `bench put`, with a push consumer
    Get(BenchArgs),
    /// Put and get at the same time
    Putget(BenchArgs),
    /// Request and reply: requests to QUEUE, replies to QUEUE.REPLY.1 and so on
    Roundtrip(BenchArgs),
    /// Measure channels against their targets, between two temporary local nodes over mutual TLS
    Channel(ChannelBenchArgs),
    /// Compare the cost of failed and successful deliveries, on a temporary local node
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
    /// Run a baseline server for network and disk speed: it appends each request to a file, syncs and replies; mutual TLS with --cert, --key and --ca
    Floor(FloorArgs),
}

#[derive(Debug, Clone, Args)]
pub(crate) struct BenchArgs {
    /// Queue, or with --queues the prefix of QUEUE.1, QUEUE.2 and so on. put, putget and roundtrip define missing BENCH queues; other queues must exist
    #[arg(long, value_name = "QUEUE", default_value = BenchArgs::DEFAULT_QUEUE, value_parser = parse::name::<QueueName>)]
    pub(crate) queue: QueueName,
    /// Number of producer connections, and of consumer connections
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) clients: u32,
    /// Number of queues, divided among the clients
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub(crate) queues: u32,
    /// Message size in bytes, at least 32: 1024, 64KiB, 1MiB
    #[arg(long, value_name = "BYTES", default_value = "1024", value_parser = parse::message_length)]
    pub(crate) size: usize,
    /// Messages per client
    #[arg(
        long,
        value_name = "N",
        default_value_t = 10_000,
        conflicts_with = "duration"
    )]
    pub(crate) messages: u64,
    /// Put for this long instead of a fixed number of messages
    #[arg(long, value_name = "DURATION", value_parser = parse::duration)]
    pub(crate) duration: Option<Duration>,
    /// Total messages per second [default: unlimited]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rate: Option<u32>,
    /// Maximum messages in flight per client
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) window: u32,
    /// Use persistent messages (the default)
    #[arg(long, conflicts_with = "nonpersistent")]
    pub(crate) persistent: bool,
    /// Use non-persistent messages
    #[arg(long)]
    pub(crate) nonpersistent: bool,
    /// Puts per unit of work [default: no syncpoint]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) syncpoint: Option<u32>,
    /// Number of JMSXGroupID values that put and putget give their messages in turn [default: none]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) keys: Option<u32>,
    /// After the last put, stop when no message arrives for this long
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse::duration)]
    pub(crate) idle: Duration,
    /// Check that every message arrives once and intact; exits with status 1 if not
    #[arg(long)]
    pub(crate) verify: bool,
    /// Print the result as CSV with a header row
    #[arg(long)]
    pub(crate) csv: bool,
}

impl BenchArgs {
    pub(crate) const DEFAULT_QUEUE: &str = "BENCH";

    /// The default options, for one client of one queue.
    pub(crate) fn of(queue: &str, size: usize, messages: u64) -> Self {
        Self {
            queue: QueueName::new(queue).expect("the benchmarks have valid names"),
            clients: 1,
            queues: 1,
            size,
            messages,
            duration: None,
            rate: None,
            window: 64,
            persistent: true,
            nonpersistent: false,
            syncpoint: None,
            keys: None,
            idle: Duration::from_secs(10),
            verify: false,
            csv: false,
        }
    }
}

#[derive(Debug, Args)]
pub(crate) struct FloorArgs {
    /// Port on 127.0.0.1; 0 picks a free port and prints it
    #[arg(long, value_name = "PORT", default_value_t = 0)]
    pub(crate) port: u16,
    /// File to write
    #[arg(long, value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// File size in bytes; writes wrap around at the end
    #[arg(long, value_name = "BYTES", default_value = "64MiB", value_parser = parse::byte_count)]
    pub(crate) length: usize,
    /// Bytes to keep on a queue that has no consumer; older messages are discarded [default: unlimited]
    #[arg(long, value_name = "BYTES", value_parser = parse::byte_count)]
    pub(crate) backlog: Option<usize>,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct DeadBenchArgs {
    /// Message size in bytes
    #[arg(long, value_name = "BYTES", default_value = "1024", value_parser = parse::message_length)]
    pub(crate) size: usize,
    /// Number of messages that fail, and of messages that expire
    #[arg(long, value_name = "N", default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) messages: u64,
    /// Parent of the node's temporary directory, on the disk to measure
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
    /// Persistent throughput of one channel, relative to local put and get
    Persistent,
    /// CPU per message of the network threads at both ends, while a channel drains its transmission queue with no application running
    Cpu,
    /// Throughput with a 200 ms round trip and enough batches in flight to cover it, relative to no delay
    Distance,
    /// Fast non-persistent throughput, relative to persistent
    Fast,
    /// CPU of both nodes, in percent of one core, for 100 channels with one message per second each, including put and get
    Quiet,
    /// Seconds until the first message arrives when a link recovers just after a failed retry
    Reconnect,
    /// Throughput with BATCHSZ(1) BATCHWND(1), relative to sequential puts
    Single,
    /// Throughput with a 50 ms round trip and default attributes, relative to no delay
    Wan,
    /// Time for one message of 1 MB over 128 kbit/s, relative to the link's own time of about a minute
    Slow,
}

#[derive(Debug, Clone, Args)]
pub(crate) struct ChannelBenchArgs {
    /// Measurements to run [default: all]
    #[arg(value_name = "ROW")]
    pub(crate) rows: Vec<ChannelRow>,
    /// Interleaved runs of each measurement; the median is reported
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=99))]
    pub(crate) runs: u32,
    /// Message size in bytes, at least 32: 1024, 64KiB, 1MiB
    #[arg(long, value_name = "BYTES", default_value = "1024", value_parser = parse::message_length)]
    pub(crate) size: usize,
    /// Messages per run; sequential workloads use a twentieth
    #[arg(long, value_name = "N", default_value_t = 50_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) messages: u64,
    /// Maximum unacknowledged puts
    #[arg(long, value_name = "N", default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) window: u32,
    /// Parent of the nodes' temporary directory, on the disk to measure
    #[arg(long, value_name = "DIR", default_value = ".")]
    pub(crate) dir: PathBuf,
    /// After the last put, stop when no message arrives for this long
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = parse::duration)]
    pub(crate) idle: Duration,
}
