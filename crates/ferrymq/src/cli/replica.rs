//! Arguments of `replica`.

use clap::Subcommand;
use ferrymq_types::QueueManagerName;

use crate::parse;

#[derive(Debug, Subcommand)]
pub(crate) enum ReplicaCommand {
    /// Show the role and lag of each replica, and the quorum; without a majority, also the copy on each node
    Status {
        /// Show only this queue manager [default: all replicated ones]
        #[arg(id = "of", value_name = "QMGR", value_parser = parse::name::<QueueManagerName>)]
        queue_manager: Option<QueueManagerName>,
        /// First wait until every replica is in sync and could take over; --timeout sets a limit
        #[arg(long)]
        wait: bool,
    },
    /// Make another replica the active one, and wait until it serves
    Switch {
        /// Queue manager to switch
        #[arg(id = "of", value_name = "QMGR", value_parser = parse::name::<QueueManagerName>)]
        queue_manager: QueueManagerName,
        /// Node that takes over [default: any other that is in sync]
        #[arg(long, value_name = "NODE")]
        to: Option<String>,
    },
    /// Move all replicas of a node, which may be down, to another node; -m limits it to one queue manager
    Replace {
        /// Name of the node that gives up its replicas
        #[arg(value_name = "NODE")]
        node: String,
        /// Name of the node that gets them
        #[arg(long, value_name = "NODE")]
        with: String,
    },
    /// Restart a queue manager from one replica after its majority is lost for good. Messages may be lost or repeated
    Recover {
        /// Queue manager to recover
        #[arg(id = "of", value_name = "QMGR", value_parser = parse::name::<QueueManagerName>)]
        queue_manager: QueueManagerName,
        /// Node whose replica survived
        #[arg(long, value_name = "NODE")]
        from: String,
        /// Continue even if another reachable node has later data. That node sets its copy aside
        #[arg(long)]
        discard_later_data: bool,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum SiteCommand {
    /// Make a site the active one without losing a message, and wait until it serves. Repeat it after an interruption
    Switch {
        /// Site that takes over; `ferrymq replica status` shows the sites
        #[arg(value_name = "SITE")]
        site: String,
    },
}
