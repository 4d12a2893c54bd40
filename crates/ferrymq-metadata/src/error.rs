//! What can go wrong.

use std::io;

use ferrymq_objects::CommandError;
use ferrymq_store::StoreError;
use ferrymq_types::{ReasonCode, mqrccf};

use crate::config::ConfigError;

/// The metadata cannot be opened. Nothing was changed but unfinished files removed.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The configuration contradicts itself.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A file cannot be read or written.
    #[error("{operation} {file}")]
    Io {
        /// What was tried, in the present tense.
        operation: &'static str,
        /// The file or directory.
        file: String,
        /// What the operating system said.
        source: io::Error,
    },
    /// The log or the row store does not open, or what is in them makes no sense.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The data directory belongs to another node or another cluster (invariant R4).
    #[error(
        "{file} belongs to node {found_node} of cluster {found_cluster:?}, but the \
         configuration is for node {node} of cluster {cluster:?}; use the matching \
         configuration, or an empty directory and a node id that was never used"
    )]
    ForeignDirectory {
        /// The identity file.
        file: String,
        /// Whose it is.
        found_node: u64,
        /// Which cluster's it is.
        found_cluster: String,
        /// What the configuration says.
        node: u64,
        /// What the configuration says.
        cluster: String,
    },
    /// Definitions or log entries are there, but not the file that says whose they are.
    #[error(
        "{file} is missing, but its log is not empty: restore the file, or empty the whole directory and start the node under an id \
         that was never used"
    )]
    IdentityMissing {
        /// The identity file.
        file: String,
    },
    /// Raft does not start.
    #[error("start Raft: {0}")]
    Raft(String),
}

/// The cluster cannot be made.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InitializeError {
    /// A peer is part of a cluster and knows this node with another data directory: it was emptied or replaced (invariant R4).
    #[error(
        "node {peer} is part of this cluster and knows node {node} with another data directory: restore that directory, or rejoin under \
         an id that was never used: delete the `metadata` directory that this start created, run \
         `ferrymq cluster token --replace {node}` at another node and `ferrymq cluster join` here (\"A disk is lost\" in docs/operate/recover.md)"
    )]
    DirectoryLost {
        /// This node.
        node: u64,
        /// Who says so.
        peer: u64,
    },
    /// A peer is part of a cluster already: this node has to join it.
    #[error("node {peer} already belongs to a cluster; join this node to that cluster")]
    ClusterExists {
        /// Who says so.
        peer: u64,
    },
    /// This node was taken out of the cluster: another may host its queue managers, and their messages would be delivered twice.
    #[error(
        "node {node} was removed from this cluster and no longer serves its queue managers; \
         move their directories to another node to run them there. To rejoin, use an empty \
         data directory"
    )]
    Removed {
        /// This node.
        node: u64,
    },
    /// Raft has stopped.
    #[error("Raft has stopped: {0}")]
    Stopped(String),
}

/// A command was not applied.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// It was applied in order and refused: nothing changed.
    #[error(transparent)]
    Refused(#[from] CommandError),
    /// No majority of the cluster can be reached, or it has no leader. The command was surely not taken.
    #[error("definitions cannot change: {0}")]
    NoQuorum(String),
    /// The command was taken, and it is not known whether it took or will take effect. Proposing it again under the same request id is
    /// safe.
    #[error("it is not known whether the definition change took effect: {0}")]
    InDoubt(String),
    /// The command is too large.
    #[error("the command has {bytes} bytes; the limit is {max}")]
    TooLarge {
        /// Its bytes.
        bytes: usize,
        /// Bytes allowed.
        max: usize,
    },
    /// The command makes no sense to this release, or its answer does not.
    #[error("invalid command: {0}")]
    Format(String),
    /// Raft has stopped on this node: after a failed write, or at shutdown. The command was surely not taken.
    #[error("Raft has stopped on this node: {0}")]
    Stopped(String),
}

impl ProposeError {
    /// The reason code for programs: 9001 without a majority, 9002 in doubt, 9004 if too large, 9007 when this node stops, 2195 for what
    /// makes no sense; that of the refusal otherwise.
    #[must_use]
    pub fn reason(&self) -> ReasonCode {
        match self {
            Self::Refused(error) => error.reason(),
            Self::NoQuorum(_) => ReasonCode::NO_QUORUM,
            Self::InDoubt(_) => ReasonCode::IN_DOUBT,
            Self::TooLarge { .. } => ReasonCode::LIMIT_EXCEEDED,
            Self::Format(_) => ReasonCode::UNEXPECTED_ERROR,
            Self::Stopped(_) => ReasonCode::STOPPING,
        }
    }
}

/// The definitions did not come as far as was asked, within the time allowed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// Time ran out: this node lags behind or is cut off.
    #[error("definitions are at index {applied}, waited for {wanted}")]
    Lagging {
        /// How far they are.
        applied: u64,
        /// How far they should be.
        wanted: u64,
    },
    /// No leader could prove that it is one. What this node has may still be read, but may be old.
    #[error("cannot confirm that definitions are current: {0}")]
    NoQuorum(String),
    /// Raft has stopped on this node.
    #[error("Raft has stopped on this node: {0}")]
    Stopped(String),
}

impl ReadError {
    /// The reason code for programs: 9001, or 9007 when this node stops.
    #[must_use]
    pub const fn reason(&self) -> ReasonCode {
        match self {
            Self::Lagging { .. } | Self::NoQuorum(_) => ReasonCode::NO_QUORUM,
            Self::Stopped(_) => ReasonCode::STOPPING,
        }
    }
}

/// A change of who is part of the cluster did not happen, or is not known to have happened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// It must not be made.
    #[error("{0}")]
    Refused(String),
    /// No majority of the cluster can be reached, or it has no leader. Surely nothing changed.
    #[error("cannot change the cluster: {0}")]
    NoQuorum(String),
    /// It may or may not take effect: look at the members. Asking again is safe.
    #[error("it is not known whether the cluster has changed: {0}")]
    InDoubt(String),
}

impl MembershipError {
    /// The reason code for programs: 9001 without a majority, 9002 in doubt, 3008 (MQRCCF_COMMAND_FAILED) for what is refused.
    #[must_use]
    pub const fn reason(&self) -> ReasonCode {
        match self {
            Self::Refused(_) => mqrccf::COMMAND_FAILED,
            Self::NoQuorum(_) => ReasonCode::NO_QUORUM,
            Self::InDoubt(_) => ReasonCode::IN_DOUBT,
        }
    }
}

/// A machine did not join a cluster.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// The data directory is a node's.
    #[error(
        "{0} belongs to a node already: join with an empty data directory; if a refused start after a disk loss created it, delete it"
    )]
    IsNode(String),
    /// The cluster refused it. Nothing changed.
    #[error("the cluster refused it: {0}")]
    Refused(String),
    /// There was no answer that can be used: the cluster may count the machine as a node already.
    #[error("no response; check `ferrymq cluster members` before retrying: {0}")]
    Lost(String),
    /// The directory cannot be written.
    #[error(transparent)]
    Open(#[from] OpenError),
}

pub(crate) fn io_error(
    operation: &'static str,
    file: &std::path::Path,
    source: io::Error,
) -> OpenError {
    OpenError::Io {
        operation,
        file: file.display().to_string(),
        source,
    }
}
