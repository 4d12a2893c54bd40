//! Errors of connecting, and of calls on a reconnecting connection.

use std::fmt;
use std::time::Duration;

use ferrymq_transport::{ConnectError, TlsFault};
use ferrymq_types::ReasonCode;

use crate::ccdt::CcdtError;
use crate::{CallError, ClientError, InDoubt};

/// Why connecting or a call failed. Only [`InDoubt`](Self::InDoubt) leaves the outcome of a put or commit unknown.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum ConnectionError {
    /// The queue manager refused the call, or the connection is lost and reconnect is off (2009).
    #[error(transparent)]
    Call(#[from] ClientError),
    /// A setting cannot be used (2278).
    #[error("{0}")]
    Configuration(String),
    /// The CCDT cannot be loaded or has no matching entry.
    #[error("CCDT {location}: {error}")]
    Ccdt {
        /// Its path or URL.
        location: String,
        /// The cause.
        error: CcdtError,
    },
    /// No address led to a queue manager that admits the client.
    #[error("{0}")]
    Unavailable(Attempts),
    /// The connection was lost, so the transaction was backed out (2003). Repeat it.
    #[error("the connection to {queue_manager} was lost, and the unit of work was backed out")]
    BackedOut {
        /// The queue manager of the transaction.
        queue_manager: String,
    },
    /// The answer to a put or commit was lost, and its queue manager cannot tell the outcome (9002).
    #[error("{0}")]
    InDoubt(Box<InDoubt>),
    /// No queue manager was found within the reconnect timeout (2556). The connection is closed.
    #[error("not reconnected within {after:?}: {last}")]
    ReconnectTimedOut {
        /// The timeout.
        after: Duration,
        /// The failure of the last round of attempts.
        last: Box<ConnectionError>,
    },
}

impl ConnectionError {
    /// The reason code.
    #[must_use]
    pub fn reason(&self) -> ReasonCode {
        match self {
            Self::Call(error) => error.reason(),
            Self::Configuration(_) => ReasonCode::CLIENT_CONN_ERROR,
            Self::Ccdt { error, .. } => error.reason(),
            Self::Unavailable(attempts) => attempts
                .main_cause()
                .map_or(ReasonCode::HOST_NOT_AVAILABLE, ClientError::reason),
            Self::BackedOut { .. } => ReasonCode::BACKED_OUT,
            Self::InDoubt(_) => ReasonCode::IN_DOUBT,
            Self::ReconnectTimedOut { .. } => ReasonCode::RECONNECT_TIMED_OUT,
        }
    }
}

/// A refusal by the client library itself.
pub(crate) fn refusal(reason: ReasonCode, text: impl fmt::Display) -> ClientError {
    ClientError::Refused(CallError {
        text: text.to_string(),
        ..CallError::new(reason, None, None)
    })
}

/// A failed attempt to connect.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Attempt {
    /// The URL that was tried.
    pub address: String,
    /// Why it failed.
    pub error: ClientError,
}

impl fmt::Display for Attempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The transport's errors name the address themselves.
        if !matches!(self.error, ClientError::Connect(_)) {
            write!(f, "{}: ", self.address)?;
        }
        f.write_str(&self.error.with_causes())
    }
}

/// The attempts of one round, in the order in which they failed.
#[derive(Debug, Clone)]
pub struct Attempts(pub(super) Vec<Attempt>);

impl Attempts {
    /// Every attempt.
    #[must_use]
    pub fn all(&self) -> &[Attempt] {
        &self.0
    }

    /// The most informative failure: a refusal, else an unreachable address, else a queue manager with another name.
    #[must_use]
    pub fn main_cause(&self) -> Option<&ClientError> {
        self.0
            .iter()
            .map(|attempt| &attempt.error)
            .max_by_key(|error| match error.reason() {
                ReasonCode::Q_MGR_NAME_ERROR => 0,
                ReasonCode::HOST_NOT_AVAILABLE | ReasonCode::CONNECTION_BROKEN => 1,
                _ => 2,
            })
    }

    /// Whether every eligible queue manager answered and one side rejected the other's identity, so that retrying is useless.
    pub(crate) fn are_final(&self) -> bool {
        let errors = self.0.iter().map(|attempt| &attempt.error);
        let mut eligible = errors
            .filter(|error| error.reason() != ReasonCode::Q_MGR_NAME_ERROR)
            .peekable();
        eligible.peek().is_some()
            && eligible.all(|error| match error {
                ClientError::Connect(error) => {
                    matches!(
                        **error,
                        ConnectError::PeerRefused { .. }
                            | ConnectError::Tls {
                                source: TlsFault::Protocol(_),
                                ..
                            }
                    )
                }
                other => matches!(
                    other.reason(),
                    ReasonCode::NOT_AUTHORIZED | ReasonCode::RECONNECT_QMID_MISMATCH
                ),
            })
    }
}

impl fmt::Display for Attempts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SHOWN_MAX: usize = 32;
        let shown: Vec<String> = self
            .0
            .iter()
            .take(SHOWN_MAX)
            .map(Attempt::to_string)
            .collect();
        f.write_str(&shown.join("; "))?;
        match self.0.len() - shown.len() {
            0 => Ok(()),
            more => write!(f, "; and {more} more"),
        }
    }
}
