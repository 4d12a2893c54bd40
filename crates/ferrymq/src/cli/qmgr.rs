//! Arguments of `qmgr`.

use clap::{ArgGroup, Args, Subcommand};
use ferrymq_types::{ClusterName, QueueManagerName};

use crate::parse;

#[derive(Debug, Subcommand)]
pub(crate) enum QmgrCommand {
    /// List the queue managers with their nodes, and the nodes with their zones
    List,
    /// Create a queue manager on running nodes, and wait until it serves
    Create(CreateArgs),
    /// Move a queue manager with its messages to other nodes, and wait until it serves there
    Move(MoveArgs),
    /// Delete a queue manager with its definitions and data. Unless it is empty and unused, this needs --hand-over or --yes
    Delete {
        /// Queue manager to delete
        #[arg(id = "of", value_name = "QMGR", value_parser = parse::name::<QueueManagerName>)]
        queue_manager: QueueManagerName,
        /// First pass its messages and applications to the other members of its uniform cluster. It fails rather than discard a backlog, even with --yes
        #[arg(long)]
        hand_over: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    /// Name of the new queue manager
    #[arg(id = "of", value_name = "QMGR", value_parser = parse::name::<QueueManagerName>)]
    pub(crate) queue_manager: QueueManagerName,
    /// Node on which it starts [default: the one with the fewest active queue managers]
    #[arg(long, value_name = "NODE")]
    pub(crate) node: Option<String>,
    /// Number of copies: 1, 3 or 5, spread over nodes and zones [default: as most members of its uniform cluster have; otherwise 3 if any queue manager has replicas, or 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) replicas: Option<u32>,
    /// Uniform cluster to join [default: the only one, if there is one]
    #[arg(long, value_name = "CLUSTER", value_parser = parse::name::<ClusterName>)]
    pub(crate) uniform: Option<ClusterName>,
    /// Join no uniform cluster
    #[arg(long, conflicts_with = "uniform")]
    pub(crate) standalone: bool,
}

#[derive(Debug, Args)]
#[group(skip)]
#[command(group = ArgGroup::new("destination").args(["to", "from", "replicas"]).required(true).multiple(true))]
pub(crate) struct MoveArgs {
    /// Queue manager to move
    #[arg(id = "of", value_name = "QMGR", value_parser = parse::name::<QueueManagerName>)]
    pub(crate) queue_manager: QueueManagerName,
    /// All its nodes afterwards: 1, 3 or 5. With --from, the node that takes that one's place
    #[arg(long, value_name = "NODE,...", value_delimiter = ',')]
    pub(crate) to: Vec<String>,
    /// Node that it leaves. Without --to, another is chosen
    #[arg(long, value_name = "NODE")]
    pub(crate) from: Option<String>,
    /// Change the number of copies to 1, 3 or 5; the nodes are chosen
    #[arg(long, value_name = "N", conflicts_with_all = ["to", "from"], value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) replicas: Option<u32>,
}
