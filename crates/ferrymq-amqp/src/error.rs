//! Errors as AMQP carries them, and the faults of a peer that end its connection.

use fe2o3_amqp_types::definitions::{self, ErrorCondition, Fields};
use serde_amqp::Value;
use serde_amqp::primitives::{Binary, Symbol};

use ferrymq_types::ReasonCode;

use crate::Endpoint;
use crate::wire::Item;

/// Bytes of a description that are sent. With them a frame still fits the smallest frame size, 512 bytes.
const DESCRIPTION_LENGTH_MAX: usize = 400;

/// Bytes of the `info` that holds a delivery tag, without the tag.
const TAG_INFO_LENGTH: usize = 24;

/// Refusals that concern one moment, so that the same message may be accepted later. CONFORMANCE.md and docs/reference/amqp.md list them.
const PASSING: [ReasonCode; 10] = [
    ReasonCode::LIMIT_EXCEEDED,
    ReasonCode::PUBLICATION_FAILURE,
    ReasonCode::PUT_INHIBITED,
    ReasonCode::CLUSTER_PUT_INHIBITED,
    ReasonCode::Q_FULL,
    ReasonCode::Q_SPACE_NOT_AVAILABLE,
    ReasonCode::RESOURCE_PROBLEM,
    ReasonCode::STORAGE_MEDIUM_FULL,
    ReasonCode::STORAGE_NOT_AVAILABLE,
    ReasonCode::SYNCPOINT_LIMIT_REACHED,
];

pub(crate) const FORCED: &str = "amqp:connection:forced";
pub(crate) const ROLLBACK: &str = "amqp:transaction:rollback";

/// An error that is sent to the peer, or came from it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{condition}: {description}")]
pub struct Error {
    condition: String,
    description: String,
    info: Option<Box<Fields>>,
    is_passing: bool,
}

impl Error {
    /// An error with any condition, such as `amqp:not-allowed`.
    #[must_use]
    pub fn new(condition: &str, description: impl Into<String>) -> Self {
        Self {
            condition: condition.to_owned(),
            description: description.into(),
            info: None,
            is_passing: false,
        }
    }

    /// The error for a reason code. Its description begins with the code.
    #[must_use]
    pub fn from_reason(reason: ReasonCode, detail: &str) -> Self {
        let condition = match reason {
            ReasonCode::UNKNOWN_OBJECT_NAME | ReasonCode::NO_SUBSCRIPTION => "amqp:not-found",
            ReasonCode::NOT_AUTHORIZED => "amqp:unauthorized-access",
            ReasonCode::Q_FULL
            | ReasonCode::Q_SPACE_NOT_AVAILABLE
            | ReasonCode::STORAGE_NOT_AVAILABLE
            | ReasonCode::HANDLE_NOT_AVAILABLE
            | ReasonCode::SYNCPOINT_LIMIT_REACHED
            | ReasonCode::PROPERTIES_TOO_BIG => "amqp:resource-limit-exceeded",
            ReasonCode::DATA_LENGTH_ERROR
            | ReasonCode::MSG_TOO_BIG_FOR_Q
            | ReasonCode::MSG_TOO_BIG_FOR_Q_MGR
            | ReasonCode::MSG_TOO_BIG_FOR_CHANNEL => "amqp:link:message-size-exceeded",
            ReasonCode::OBJECT_IN_USE | ReasonCode::SUBSCRIPTION_IN_USE => "amqp:resource-locked",
            ReasonCode::Q_DELETED => "amqp:resource-deleted",
            ReasonCode::SELECTOR_SYNTAX_ERROR | ReasonCode::PROPERTY_NAME_ERROR => {
                "amqp:invalid-field"
            }
            ReasonCode::FORMAT_ERROR => "amqp:decode-error",
            ReasonCode::BACKED_OUT => ROLLBACK,
            ReasonCode::Q_MGR_QUIESCING | ReasonCode::Q_MGR_STOPPING => FORCED,
            _ => "amqp:precondition-failed",
        };
        let (number, name) = (reason.get(), reason.name().unwrap_or("unknown reason"));
        Self {
            is_passing: PASSING.contains(&reason),
            ..Self::new(condition, format!("{number} {name}: {detail}"))
        }
    }

    /// Closes a connection and tells the peer where to connect instead.
    #[must_use]
    pub fn redirect(to: &Endpoint, description: impl Into<String>) -> Self {
        Self::new("amqp:connection:redirect", description).with_endpoint(to)
    }

    /// Names another listener in the fields of a redirect.
    #[must_use]
    pub fn with_endpoint(self, to: &Endpoint) -> Self {
        Self {
            info: Some(Box::new(to.fields().collect())),
            ..self
        }
    }

    /// Refuses a connection whose container id is in use. JMS reports an `InvalidClientIDException`.
    #[must_use]
    pub fn container_id_in_use(description: impl Into<String>) -> Self {
        let field = Value::Symbol("container-id".into());
        let info = [(Symbol::from("invalid-field"), field)];
        Self {
            info: Some(Box::new(info.into_iter().collect())),
            ..Self::new("amqp:invalid-field", description)
        }
    }

    /// The symbol that classifies it.
    #[must_use]
    pub fn condition(&self) -> &str {
        &self.condition
    }

    /// What happened, in words; may be empty.
    #[must_use]
    pub fn description(&self) -> &str {
        &self.description
    }

    pub(crate) const fn is_passing(&self) -> bool {
        self.is_passing
    }

    /// Names the message that failed. The description makes room for that.
    pub(crate) fn add_delivery_tag(&mut self, tag: &[u8]) {
        let room = DESCRIPTION_LENGTH_MAX.saturating_sub(TAG_INFO_LENGTH.saturating_add(tag.len()));
        self.description
            .truncate(self.description.floor_char_boundary(room));
        let info = self.info.get_or_insert_with(|| Box::new(Fields::new()));
        info.insert("delivery-tag".into(), Value::Binary(Binary::from(tag)));
    }

    pub(crate) fn from_wire(error: definitions::Error) -> Self {
        // The codec gives the symbol of a standard condition only by encoding it.
        let encoded = serde_amqp::to_vec(&error.condition).unwrap_or_default();
        let condition = Item::read(&mut &*encoded).and_then(Item::text);
        Self::new(
            condition.unwrap_or_default(),
            error.description.unwrap_or_default(),
        )
    }

    pub(crate) fn into_wire(mut self) -> definitions::Error {
        let length = self.description.floor_char_boundary(DESCRIPTION_LENGTH_MAX);
        self.description.truncate(length);
        definitions::Error {
            condition: ErrorCondition::Custom(self.condition.into()),
            description: Some(self.description),
            info: self.info,
        }
    }
}

/// What a peer speaks in place of AMQP 1.0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Protocol {
    /// The protocol of most RabbitMQ clients, or one of its relatives.
    #[error("AMQP 0-9-1 or another version before 1.0; use an AMQP 1.0 client")]
    OldAmqp,
    /// HTTP, which includes gRPC and WebSocket.
    #[error("HTTP; this port serves AMQP 1.0")]
    Http,
    /// A TLS handshake.
    #[error("TLS on a port without it; use amqp:// or the TLS port")]
    Tls,
    /// Anything else; its first bytes.
    #[error("an unknown protocol that begins with {0:02x?}")]
    Unknown([u8; 8]),
}

/// What a peer did that ended its connection.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The protocol header is not that of AMQP 1.0.
    #[error("the peer speaks {0}")]
    WrongProtocol(Protocol),
    /// A frame's size, offset, channel or handle is impossible or beyond the limit.
    #[error("invalid frame: {0}")]
    Framing(String),
    /// A frame's body is no valid performative.
    #[error("invalid encoding: {0}")]
    Malformed(String),
    /// A valid frame that the protocol forbids at this point.
    #[error("protocol violation: {0}")]
    Violation(&'static str),
    /// One of the [`Limits`](crate::Limits), or the peer's own frame size.
    #[error("limit exceeded: {0}")]
    Limit(&'static str),
    /// The connection was not open in time.
    #[error("the handshake was not completed in time")]
    HandshakeTimeout,
    /// The peer sent nothing, or read nothing, for the idle timeout.
    #[error("the peer was idle for too long")]
    IdleTimeout,
    /// An `attach` has the handle of another link.
    #[error("protocol violation: an attach uses the handle of another link")]
    HandleInUse,
}

impl Fault {
    pub(crate) fn to_error(&self) -> Error {
        let condition = match self {
            Self::WrongProtocol(_) | Self::Framing(_) => "amqp:connection:framing-error",
            Self::Malformed(_) => "amqp:decode-error",
            Self::HandleInUse => "amqp:session:handle-in-use",
            Self::Violation(_) => "amqp:not-allowed",
            Self::Limit(_) | Self::HandshakeTimeout | Self::IdleTimeout => {
                "amqp:resource-limit-exceeded"
            }
        };
        Error::new(condition, self.to_string())
    }
}
