//! Why a node or a queue manager does not start.

use std::path::PathBuf;

use ferrymq_proto::status::CallError;
use ferrymq_store::StoreError;
use ferrymq_transport::ListenError;
use ferrymq_types::QueueManagerName;
use ferrymq_types::ReasonCode;

use crate::text::with_causes;

/// Why a node does not run, or ended.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The configuration does not fit what is there.
    #[error("{0}")]
    Config(String),
    /// A certificate, key or list cannot be used.
    #[error("{}", with_causes(.0))]
    Tls(#[from] ferrymq_tls::TlsError),
    /// An address cannot be listened on.
    #[error("{key}: {}", with_causes(source))]
    Listen {
        /// The configuration key.
        key: &'static str,
        /// The address and why.
        source: ListenError,
    },
    /// The data directory cannot be used.
    #[error("cannot use data directory {}: {source}", path.display())]
    DataDirectory {
        /// The directory.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// The definitions cannot be opened or changed.
    #[error("definitions: {0}")]
    Metadata(String),
    /// A queue manager does not start.
    #[error(transparent)]
    QueueManager(#[from] StartError),
    /// A queue manager failed while it ran: recovery at the next start decides what is in doubt.
    #[error("the node stopped: {0}")]
    Failed(String),
    /// The node was asked to end before it was up.
    #[error("the start was cancelled")]
    Cancelled,
}

impl RunError {
    pub fn metadata(error: &dyn std::error::Error) -> Self {
        Self::Metadata(with_causes(error))
    }
}

/// Why a queue manager does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// Its directory cannot be made.
    #[error("cannot create directory {}: {source}", path.display())]
    Directory {
        /// The directory.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// Its store does not open: the error names the file and what to do.
    #[error("queue manager {name}: {}", with_causes(source))]
    Store {
        /// The queue manager.
        name: QueueManagerName,
        /// What is wrong.
        source: StoreError,
    },
    /// No thread for it.
    #[error("cannot start a thread for queue manager {name}: {source}")]
    Thread {
        /// The queue manager.
        name: QueueManagerName,
        /// Why.
        source: std::io::Error,
    },
}

/// An error for a caller, with a sentence of its own in place of the reason code's.
pub fn call_error_with(reason: ReasonCode, text: impl Into<String>) -> CallError {
    CallError {
        text: text.into(),
        ..CallError::new(reason, None, None)
    }
}
