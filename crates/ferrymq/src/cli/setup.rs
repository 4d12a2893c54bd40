//! Arguments of `init` and `status`.

use std::path::PathBuf;

use clap::Args;
use ferrymq_types::QueueManagerName;

use crate::parse;

/// Most nodes of a generated cluster: at most seven vote. More can join with a token.
pub(crate) const NODES_MAX: u8 = 7;

#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// Directory to write; it must be empty or not exist
    #[arg(value_name = "DIR")]
    pub(crate) directory: PathBuf,
    /// Number of nodes, 1 to 7 [default: the number of hosts, names or replicas]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=i64::from(NODES_MAX)))]
    pub(crate) nodes: Option<u8>,
    /// Name of each node's queue manager, separated by commas, or one name for one queue manager with a replica on every node. Clusters that exchange messages need different names [default: QM1,QM2,...]
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = parse::name::<QueueManagerName>)]
    pub(crate) qmgrs: Vec<QueueManagerName>,
    /// Keep each queue manager on this many of the nodes: 1, 3 or 5 [default: 3 if --hosts names three or more machines, or with three or more nodes and a recovery site; otherwise 1]
    #[arg(long, value_name = "N")]
    pub(crate) replicas: Option<u8>,
    /// Make the queue managers one uniform cluster, whose queues of one name act as one queue [default name: UNIFORM]
    #[arg(long, value_name = "NAME", num_args = 0..=1, require_equals = true, default_missing_value = "UNIFORM", value_parser = parse::name::<ferrymq_types::ClusterName>)]
    pub(crate) uniform: Option<ferrymq_types::ClusterName>,
    /// DNS name or IP address of each node, separated by commas [default: 127.0.0.1 for all]
    #[arg(long, value_name = "HOSTS", value_delimiter = ',')]
    pub(crate) hosts: Vec<String>,
    /// Add a recovery site with this many nodes, at most as many as the main site has [default: the number of recovery hosts]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=i64::from(NODES_MAX)))]
    pub(crate) recovery_nodes: Option<u8>,
    /// DNS name or IP address of each node of the recovery site, separated by commas
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', requires = "hosts")]
    pub(crate) recovery_hosts: Vec<String>,
    /// Let applications use only ORDERS and reply queues until you grant more, as with `ferrymq team add` [default with --hosts]
    #[arg(long, conflicts_with = "open")]
    pub(crate) closed: bool,
    /// Let every application use every ordinary queue and topic [default without --hosts]
    #[arg(long)]
    pub(crate) open: bool,
    /// Encrypt stored messages from the first one, with a new key
    #[arg(long)]
    pub(crate) encrypt: bool,
    /// Client port of the first node. All other ports shift with it; 0 picks free ports [default: 1414]
    #[arg(long, value_name = "PORT")]
    pub(crate) port: Option<u16>,
}

#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    /// Show only this queue manager [default: all in the cluster]
    #[arg(id = "only", value_name = "QMGR", value_parser = parse::name::<QueueManagerName>)]
    pub(crate) queue_manager: Option<QueueManagerName>,
}
