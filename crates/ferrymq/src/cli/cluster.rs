//! The cluster: who is part of it.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use crate::parse;

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// List the cluster's nodes, as seen by the connected node
    Members,
    /// List all problems with their causes and remedies; exits with status 1 if one is critical
    Health {
        /// Ignore queues and channels, as when checking whether a node may restart
        #[arg(long)]
        skip_channels: bool,
    },
    /// Show a node's log level, or set it until the node restarts or receives SIGHUP
    LogLevel {
        /// The new level
        #[arg(value_parser = ferrymq_runtime::logging::LEVELS)]
        level: Option<String>,
        /// Name or id of the node [default: the connected one]
        #[arg(long, value_name = "NODE", value_parser = clap::builder::NonEmptyStringValueParser::new())]
        node: Option<String>,
    },
    /// Reset and start the channels between members of a uniform cluster whose sequence numbers disagree, as after a restore
    Repair {
        /// Repair them, at the risk of repeated messages [default: list them, and exit with status 2 if there are any]
        #[arg(long)]
        yes: bool,
    },
    /// Show whether an upgrade can still be taken back, or confirm it
    Upgrade {
        /// Enable the new release's features; no older release can run afterwards
        #[arg(long)]
        confirm: bool,
    },
    /// Create a single-use join token, valid at the issuing node until that node stops
    Token {
        /// Token lifetime, at most 7d
        #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = parse::duration)]
        valid: Duration,
        /// Name or id of the node to replace after the loss of its disk or machine
        #[arg(long, value_name = "NODE")]
        replace: Option<String>,
        /// Write the token to a new file with mode 0600 [default: stdout]
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
    /// Initialise this machine as the first node of a new cluster; then start it and join the others
    Init {
        #[command(flatten)]
        node: NodeArgs,
        /// Peer address to advertise to other nodes [default: listen.peer]
        #[arg(long, value_name = "HOST:PORT")]
        address: Option<String>,
    },
    /// Join this machine to a cluster with a token; then start it
    Join {
        #[command(flatten)]
        node: NodeArgs,
        /// Token file, or - for stdin. The token is secret, so it cannot be an argument
        #[arg(long, value_name = "FILE", default_value = "-")]
        token_file: PathBuf,
        /// Peer address to advertise to other nodes [default: its entry in cluster.peers, or listen.peer]
        #[arg(long, value_name = "HOST:PORT")]
        address: Option<String>,
        /// Join as a non-voting member
        #[arg(long)]
        learner: bool,
        /// For every start of a container: do nothing if the node has data or is in cluster.peers. Without the token file, get a token with the connection options
        #[arg(long)]
        unattended: bool,
    },
    /// Spread the active roles evenly over the nodes; exits with status 3 if a queue manager was left out
    Balance {
        /// Also move replicas, to even out the nodes and to use more zones
        #[arg(long)]
        replicas: bool,
        /// Print the steps and change nothing
        #[arg(long)]
        dry_run: bool,
    },
    /// Move every queue manager and replica off a node, and place no new ones on it; exits with status 3 if some are left
    Drain {
        /// Node name or id
        #[arg(value_name = "NODE")]
        node: String,
        /// Print the moves and change nothing
        #[arg(long)]
        dry_run: bool,
        /// Let the node take queue managers again
        #[arg(long, conflicts_with = "dry_run")]
        cancel: bool,
    },
    /// Remove a node from the cluster; the other nodes keep running
    Leave {
        /// Node name or id
        #[arg(value_name = "NODE")]
        node: String,
    },
    /// Make this stopped node the only voter after a majority of the nodes is lost for good; the others must join again
    Recover {
        #[command(flatten)]
        node: NodeArgs,
        /// Continue even if a reachable node has later definitions
        #[arg(long)]
        discard_later_data: bool,
        /// Force a switch to this node's site: keep its other nodes, and continue each queue manager from its latest copy there
        #[arg(long, value_name = "SITE")]
        site: Option<String>,
    },
    /// Manage the leader, which coordinates definition changes
    #[command(subcommand)]
    Leader(LeaderCommand),
    /// Take a snapshot of the definitions on the connected node
    Snapshot,
}

/// The machine that is to be a node.
#[derive(Debug, Args)]
pub(crate) struct NodeArgs {
    /// Node configuration file
    #[arg(
        long,
        value_name = "FILE",
        env = "FERRYMQ_CONFIG",
        default_value = "/etc/ferrymq/ferrymq.toml"
    )]
    pub(crate) config: PathBuf,
}

#[derive(Debug, Subcommand)]
pub(crate) enum LeaderCommand {
    /// Transfer leadership to another node
    Transfer {
        /// Node name or id [default: any other voter]
        #[arg(value_name = "NODE")]
        node: Option<String>,
    },
}
