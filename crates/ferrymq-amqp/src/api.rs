//! What a connection tells its owner, and what the owner tells it.

use bytes::Bytes;
use fe2o3_amqp_types::messaging as codec;
use serde_amqp::Value;
use serde_amqp::primitives::Symbol;

use crate::{AttachRequest, Credentials, Endpoint, Error, Fault, OpenRequest, Terminus, Verdict};

/// What happened on a connection. Handle events in order; answers may come later and in any order.
#[derive(Debug, PartialEq, Eq)]
pub enum Event {
    /// The peer said who it is. Input pauses until [`Command::Authenticate`].
    AuthenticationRequested(Credentials),
    /// The peer wants to open the connection. Input pauses until [`Command::Open`] or [`Command::Close`].
    OpenRequested(Box<OpenRequest>),
    /// The peer wants a link. Answer with [`Command::Attach`], or refuse with [`Command::Detach`].
    AttachRequested(Box<AttachRequest>),
    /// A producer sent a whole message. Answer with [`Command::Settle`], even if the producer waits for no answer.
    Received {
        /// The producer.
        link: LinkId,
        /// The encoded sections, unchecked; see [`message::to_native`](crate::message::to_native).
        payload: Bytes,
        /// The open transaction that the put belongs to.
        transaction: Option<TransactionId>,
        /// For the answer.
        receipt: Receipt,
    },
    /// A consumer's credit was set, or can be used again after back pressure.
    CreditChanged {
        /// The consumer.
        link: LinkId,
        /// Messages that may be sent now. It replaces any earlier number.
        credit: u32,
        /// The consumer does not want to wait: send what there is and the credit allows, then [`Command::Drained`].
        drain: bool,
    },
    /// A consumer decided on a delivery. Reported at most once for each.
    Settled {
        /// The consumer.
        link: LinkId,
        /// As given to [`Command::Send`].
        tag: u64,
        /// The decision.
        outcome: Outcome,
        /// The open transaction with which the decision takes effect.
        transaction: Option<TransactionId>,
        /// Present if the consumer waits for confirmation: [`Command::Settle`] it with the same outcome once that is durable.
        receipt: Option<Receipt>,
    },
    /// A link ended, other than by [`Command::Detach`] or with its connection. No outcome follows for its unsettled deliveries.
    Detached {
        /// The link.
        link: LinkId,
        /// How it ended.
        ending: LinkEnding,
    },
    /// The peer begins a transaction. Accept or reject it with [`Command::Settle`].
    Declared {
        /// Its id from now on.
        transaction: TransactionId,
        /// For the answer.
        receipt: Receipt,
    },
    /// The peer ends a transaction, all of whose work has been reported.
    ///
    /// Accept it with [`Command::Settle`] once the result is durable. Reject a commit that backed out, which it must if a put
    /// of the transaction is refused after this event. If the result is unknown, close the connection.
    Discharged {
        /// The transaction.
        transaction: TransactionId,
        /// Commit, or else back out.
        commit: bool,
        /// For the answer.
        receipt: Receipt,
    },
    /// Back out a transaction, without an answer: its coordinator link ended, or it was to commit after some of its work failed.
    Abandoned(TransactionId),
    /// The peer closes the connection. Answer with [`Command::Close`] once its earlier work is durable.
    CloseRequested(Option<Error>),
    /// The last event. Every link and transaction has ended. Write the remaining output, then close the socket.
    Closed(Ending),
    /// A presettled, non-durable message was refused for a passing reason. Its link goes on, and its producer is not told.
    Discarded(Error),
}

impl Event {
    /// The channel of the session on which a message, an outcome, a declare or a discharge arrived. The peer orders its work only
    /// within a session.
    #[must_use]
    pub const fn session(&self) -> Option<u16> {
        if let Self::Received { link, .. } | Self::Settled { link, .. } = self {
            Some(link.channel)
        } else if let Self::Declared { receipt, .. } | Self::Discharged { receipt, .. } = self {
            Some(receipt.link.channel)
        } else {
            None
        }
    }
}

/// What the owner has decided.
#[derive(Debug, PartialEq, Eq)]
pub enum Command {
    /// Answers [`Event::AuthenticationRequested`].
    Authenticate(Verdict),
    /// Accepts [`Event::OpenRequested`].
    Open {
        /// Our name.
        container_id: String,
        /// Where the peer may connect if this connection fails. Qpid JMS replaces its own list with it, but tries this
        /// server first, which must then refuse or redirect it.
        failover: Vec<Endpoint>,
    },
    /// Accepts [`Event::AttachRequested`].
    Attach {
        /// The link.
        link: LinkId,
        /// What was requested, with the address of a dynamic node, and without filters that are not applied.
        /// For a lookup, the subscription that was found.
        terminus: Terminus,
        /// Bytes of the longest encoded message that a producer may send; a longer one is rejected. Unused for a consumer.
        message_size_max: u32,
    },
    /// Sends a message to a consumer, for one credit.
    Send {
        /// The consumer.
        link: LinkId,
        /// Identifies it in [`Event::Settled`]; unique among the link's unsettled deliveries.
        tag: u64,
        /// The encoded sections.
        payload: Payload,
    },
    /// No message is left for a consumer that drains: its credit is used up. Ignored if it no longer drains.
    /// Under back pressure it fails with [`CommandError::NoCredit`], and the drain is reported again later.
    Drained(LinkId),
    /// Answers the event that had this receipt. A rejection that the producer cannot hear leads to [`Event::Detached`] or
    /// [`Event::Discarded`].
    Settle {
        /// From the event.
        receipt: Receipt,
        /// The answer.
        outcome: Outcome,
    },
    /// Refuses a link, ends it, or answers [`LinkEnding::Detached`] and [`LinkEnding::Closed`].
    Detach {
        /// The link.
        link: LinkId,
        /// Why, or what went wrong.
        error: Option<Error>,
    },
    /// Refuses the connection, ends it, or answers [`Event::CloseRequested`].
    Close(Option<Error>),
    /// Sends a message that expired long ago. A client that checks expiry settles it, unseen by the
    /// application, when it reaches it in its buffer. It uses one credit, and is sent even if there is none.
    Probe {
        /// The consumer.
        link: LinkId,
        /// As for [`Command::Send`].
        tag: u64,
        /// Made with [`Delivery::probe_priority`](crate::message::Delivery::probe_priority). `None` sends an empty message.
        payload: Option<Payload>,
    },
}

/// Why a command had no effect. Each can result from a race with the peer; the connection goes on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// The link or the connection has ended, or does not expect this command.
    #[error("the link or connection has ended or does not expect this command")]
    Unexpected,
    /// The consumer has no credit, or there is back pressure. Keep or release the message; [`Event::CreditChanged`] says when to go on.
    #[error("the consumer has no credit")]
    NoCredit,
    /// The message was not sent, because the consumer accepts none of this size.
    #[error("the message is longer than the consumer's limit")]
    MessageTooLong,
}

/// How a connection ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ending {
    /// By [`Command::Close`].
    Closed,
    /// By a [`Verdict`] against the peer.
    NotAuthenticated,
    /// The input ended without a close.
    Lost,
    /// By the peer's fault.
    Fault(Fault),
}

/// How a link ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LinkEnding {
    /// The peer detached it, which keeps a durable subscription. Answer with [`Command::Detach`].
    Detached(Option<Error>),
    /// The peer closed it, which deletes a durable subscription. Answer with [`Command::Detach`].
    Closed(Option<Error>),
    /// The peer ended its session. Qpid JMS closes the consumers of a session in this way.
    SessionEnded,
    /// We detached it with this error, because of what the peer sent.
    Failed(Error),
}

/// A link. An id is never reused within its connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId {
    pub(crate) channel: u16,
    pub(crate) serial: u64,
}

impl LinkId {
    /// Its session, as in [`Event::session`].
    #[must_use]
    pub const fn session(self) -> u16 {
        self.channel
    }
}

/// A transaction. An id is never reused within its connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TransactionId(pub(crate) u64);

impl TransactionId {
    /// The peer knows it as this number in eight bytes, the highest first.
    #[must_use]
    pub const fn number(self) -> u64 {
        self.0
    }
}

/// The right and the duty to answer one event. Until it is returned, its message counts against the peer's credit and limits.
#[derive(Debug, PartialEq, Eq)]
#[must_use = "return it with Command::Settle"]
pub struct Receipt {
    pub(crate) link: LinkId,
    /// `None` if the peer has settled the delivery and expects no answer.
    pub(crate) delivery_id: Option<u32>,
    /// The delivery tag, if the producer is anonymous. Its errors must name it.
    pub(crate) tag: Option<Box<[u8]>>,
    /// The message is presettled and not durable, so its producer allows for its loss.
    pub(crate) is_best_effort: bool,
    pub(crate) size: usize,
    pub(crate) subject: Subject,
}

impl Receipt {
    /// Whether the peer has settled the delivery, and so does not hear the answer.
    #[must_use]
    pub const fn is_presettled(&self) -> bool {
        self.delivery_id.is_none()
    }
}

/// What a receipt is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Subject {
    Put(Option<TransactionId>),
    Declare(TransactionId),
    Discharge,
    Confirmation,
}

/// What becomes of a delivery (3.4).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// It was processed.
    Accepted,
    /// It cannot be processed.
    Rejected(Option<Error>),
    /// It was not processed, and no attempt is to be counted.
    Released,
    /// It was not processed.
    Modified {
        /// An attempt is to be counted.
        failed: bool,
        /// It is not to be sent on this link again.
        undeliverable_here: bool,
    },
    /// It was a question to the owner, and this is the answer. The peer gets `modified` with the annotation `x-opt-answer`.
    Answered(String),
}

impl Outcome {
    pub(crate) fn from_wire(outcome: codec::Outcome) -> Option<Self> {
        Some(match outcome {
            codec::Outcome::Accepted(_) => Self::Accepted,
            codec::Outcome::Rejected(it) => Self::Rejected(it.error.map(Error::from_wire)),
            codec::Outcome::Released(_) => Self::Released,
            codec::Outcome::Modified(it) => Self::Modified {
                failed: it.delivery_failed == Some(true),
                undeliverable_here: it.undeliverable_here == Some(true),
            },
            codec::Outcome::Declared(_) => return None,
        })
    }

    pub(crate) fn into_wire(self) -> codec::Outcome {
        match self {
            Self::Accepted => codec::Outcome::Accepted(codec::Accepted {}),
            Self::Rejected(error) => codec::Outcome::Rejected(codec::Rejected {
                error: error.map(Error::into_wire),
            }),
            Self::Released => codec::Outcome::Released(codec::Released {}),
            Self::Modified {
                failed,
                undeliverable_here,
            } => codec::Outcome::Modified(codec::Modified {
                delivery_failed: Some(failed),
                undeliverable_here: Some(undeliverable_here),
                message_annotations: None,
            }),
            Self::Answered(text) => codec::Outcome::Modified(codec::Modified {
                delivery_failed: None,
                undeliverable_here: None,
                message_annotations: Some(
                    [(Symbol::from("x-opt-answer"), Value::String(text))]
                        .into_iter()
                        .collect(),
                ),
            }),
        }
    }
}

/// An encoded message, in pieces so that its body need not be copied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Payload(pub(crate) [Bytes; 3]);

impl Payload {
    /// Its bytes in all.
    #[must_use]
    pub fn size(&self) -> usize {
        self.0.iter().map(Bytes::len).sum()
    }

    /// A copy in one piece.
    #[must_use]
    pub fn to_bytes(&self) -> Bytes {
        self.0.concat().into()
    }
}

impl From<Bytes> for Payload {
    fn from(sections: Bytes) -> Self {
        Self([sections, Bytes::new(), Bytes::new()])
    }
}
