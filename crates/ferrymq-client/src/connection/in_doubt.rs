//! Settling a put or commit whose answer was lost, at the queue manager that it was sent to.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use futures::FutureExt as _;
use tokio::sync::Mutex;

use ferrymq_proto::v1::{
    HandshakeResponse, Location, Message, Persistence, PutRequest, ResolveUnitOfWorkRequest,
    UnitOfWorkState,
};
use ferrymq_types::{ReasonCode, UnitOfWorkId};

use super::backoff::Backoff;
use super::{Connection, QueueHandle};
use crate::{Candidate, Client, ClientError, ConnectionError, Connector};

/// The default wait when the application could go on: enough to ask a node that is still up.
const TIMEOUT_SHORT: Duration = Duration::from_millis(500);

const DELAY_MAX: Duration = Duration::from_secs(1);

/// The queue manager of a link, and how to reach it again.
#[derive(Debug)]
pub(super) struct Origin {
    connector: Connector,
    candidate: Candidate,
    identity: HandshakeResponse,
    /// The latest report of a replicated queue manager.
    location: parking_lot::Mutex<Option<Location>>,
    /// Whether the node itself has ended the session, as for a move. The queue manager is then expected back.
    stop_was_announced: AtomicBool,
    /// Shared by all lost calls of the link, so that they need one connection and one backoff.
    resolver: Mutex<Resolver>,
}

#[derive(Debug)]
struct Resolver {
    client: Option<Client>,
    backoff: Backoff,
}

impl Origin {
    pub(super) fn new(
        connector: Connector,
        candidate: Candidate,
        identity: HandshakeResponse,
    ) -> Self {
        let resolver = Mutex::new(Resolver {
            client: None,
            backoff: Backoff::up_to(DELAY_MAX),
        });
        Self {
            connector,
            candidate,
            location: identity.location.clone().into(),
            identity,
            stop_was_announced: AtomicBool::new(false),
            resolver,
        }
    }

    pub(super) fn options(&self) -> &crate::ConnectionOptions {
        self.connector.options()
    }

    pub(super) fn candidate(&self) -> &Candidate {
        &self.candidate
    }

    pub(super) fn location(&self) -> Option<Location> {
        self.location.lock().clone()
    }

    pub(super) fn set_location(&self, location: Location) {
        *self.location.lock() = Some(location);
    }

    /// Notes why the link was lost.
    pub(super) fn note_loss(&self, cause: &ClientError) {
        if matches!(cause, ClientError::Refused(_)) {
            self.stop_was_announced.store(true, Ordering::Relaxed);
        }
    }

    /// A new connection to this queue manager, also if it has moved to another node.
    async fn dial(&self) -> Result<Client, ClientError> {
        let (connector, candidate) = (&self.connector, &self.candidate);
        let admitted = match self.location() {
            Some(location) => connector.follow(candidate, &location).await,
            None => {
                connector
                    .admit(candidate.clone(), self.queue_manager())
                    .await
            }
        };
        Ok(admitted?.client)
    }

    pub(super) fn queue_manager(&self) -> &str {
        &self.identity.queue_manager
    }

    pub(super) fn is_same_queue_manager(&self, other: &Self) -> bool {
        self.queue_manager() == other.queue_manager()
            && self.identity.queue_manager_id == other.identity.queue_manager_id
    }

    pub(super) fn in_doubt_timeout(&self) -> Duration {
        let Self {
            connector,
            candidate,
            ..
        } = self;
        let is_expected_back =
            self.location().is_some() || self.stop_was_announced.load(Ordering::Relaxed);
        let waits_anyway = connector.reconnect_mode(candidate).is_enabled()
            && (is_expected_back || !connector.can_fail_over(candidate));
        let default = if waits_anyway {
            connector.options().restart_timeout
        } else {
            TIMEOUT_SHORT
        };
        connector.options().in_doubt_timeout.unwrap_or(default)
    }
}

/// A put or commit that may or may not have taken effect. [`Connection::resolve`] asks again.
#[derive(Clone)]
pub struct InDoubt {
    id: UnitOfWorkId,
    origin: Arc<Origin>,
    /// By both clocks: the monotonic one stops while the machine is suspended.
    sent: (Instant, SystemTime),
    /// A non-persistent put. A restart erases its outcome, even if the message was delivered.
    volatile: bool,
    /// Of a put that leaves its persistence to `DEFPSIST`, which only the queue manager knows.
    destination: Option<Box<PutRequest>>,
    cause: Option<String>,
    message: Option<Box<Message>>,
}

impl InDoubt {
    /// Created just before the call is sent.
    pub(super) fn new(id: UnitOfWorkId, origin: &Arc<Origin>) -> Self {
        Self {
            id,
            origin: origin.clone(),
            sent: (Instant::now(), SystemTime::now()),
            volatile: false,
            destination: None,
            cause: None,
            message: None,
        }
    }

    pub(super) fn of_put(put: &PutRequest, origin: &Arc<Origin>) -> Self {
        // The queue manager refuses an id of the wrong length.
        let id = UnitOfWorkId::from_slice(&put.unit_of_work_id).unwrap_or_default();
        Self::new(id, origin)
    }

    /// Notes what decides the persistence of a put, and so whether the lack of a record proves that it did not happen.
    pub(super) fn describe_put(&mut self, put: &PutRequest, handle: Option<&QueueHandle>) {
        let descriptor = put.message.as_ref().and_then(|it| it.descriptor.as_ref());
        let persistence = descriptor.map(|it| it.persistence()).unwrap_or_default();
        self.volatile = persistence == Persistence::NonPersistent;
        let named = || PutRequest {
            queue: put.queue.clone(),
            object_queue_manager: put.object_queue_manager.clone(),
            topic_object: put.topic_object.clone(),
            topic_string: put.topic_string.clone(),
            ..PutRequest::default()
        };
        self.destination = (persistence == Persistence::Unspecified)
            .then(|| Box::new(handle.map_or_else(named, QueueHandle::destination)));
    }

    pub(super) fn attach(&mut self, message: Message) {
        self.message = Some(Box::new(message));
    }

    /// The id of the put or transaction.
    #[must_use]
    pub fn unit_of_work(&self) -> UnitOfWorkId {
        self.id
    }

    /// The queue manager that knows the outcome.
    #[must_use]
    pub fn queue_manager(&self) -> &str {
        self.origin.queue_manager()
    }

    /// The time since the call was sent. Queue managers keep outcomes for 15 minutes.
    #[must_use]
    pub fn age(&self) -> Duration {
        self.sent
            .0
            .elapsed()
            .max(self.sent.1.elapsed().unwrap_or_default())
    }

    /// For a get outside a transaction: the message, which may or may not be delivered again.
    #[must_use]
    pub fn message(&self) -> Option<&Message> {
        self.message.as_deref()
    }
}

impl fmt::Display for InDoubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cause = self.cause.as_deref().unwrap_or("no answer");
        write!(
            f,
            "unit of work {} is in doubt at {} ({cause}): it may have taken effect, and was not repeated",
            self.id,
            self.queue_manager()
        )
    }
}

impl fmt::Debug for InDoubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The final outcome of a put or commit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// It took effect.
    Committed {
        /// The message id of a put; empty for a transaction.
        message_id: Bytes,
    },
    /// It did not take effect and never will, so it can be repeated anywhere.
    BackedOut,
}

impl Connection {
    /// Asks the original queue manager for the outcome, and waits up to `timeout` for it to return. The connection may have
    /// moved to another one meanwhile.
    ///
    /// # Errors
    /// [`ConnectionError::InDoubt`] if it stays down, refuses the client, or no longer has the outcome.
    pub async fn resolve(
        &self,
        doubt: &InDoubt,
        timeout: Duration,
    ) -> Result<Outcome, ConnectionError> {
        let _resolving = self.handles.resolving();
        let mut cause = None;
        let asking = async {
            let mut resolver = doubt.origin.resolver.lock().await;
            loop {
                let answer = match self.ask(doubt, &mut resolver.client).await {
                    Err(error) => self.ask_heir(doubt).await.ok_or(error),
                    answer => answer,
                };
                match answer {
                    Ok(outcome) => {
                        cause = Some("it has no record of the outcome".to_owned());
                        return outcome;
                    }
                    Err(error) => {
                        cause = Some(error.with_causes());
                        if matches!(
                            error.reason(),
                            ReasonCode::NOT_AUTHORIZED | ReasonCode::UNEXPECTED_ERROR
                        ) {
                            return None;
                        }
                    }
                }
                resolver.backoff.wait().await;
            }
        };
        let outcome = tokio::time::timeout(timeout, asking.boxed())
            .await
            .ok()
            .flatten();
        outcome.ok_or_else(|| {
            ConnectionError::InDoubt(Box::new(InDoubt {
                cause,
                ..doubt.clone()
            }))
        })
    }

    async fn ask(
        &self,
        doubt: &InDoubt,
        cached: &mut Option<Client>,
    ) -> Result<Option<Outcome>, ClientError> {
        let origin = &*doubt.origin;
        let current = self
            .live_link()
            .filter(|link| origin.is_same_queue_manager(&link.origin));
        let client = match current.map(|link| link.client.clone()).or(cached.take()) {
            Some(client) => client,
            None => origin.dial().await?,
        };
        let outcome = doubt.ask(&client, origin.queue_manager()).await?;
        *cached = Some(client);
        Ok(outcome)
    }

    /// The other members of a uniform cluster answer for one that has handed over. Any other queue manager refuses its id.
    async fn ask_heir(&self, doubt: &InDoubt) -> Option<Option<Outcome>> {
        let (origin, link) = (&doubt.origin, self.live_link()?);
        if origin.is_same_queue_manager(&link.origin) {
            return None;
        }
        doubt
            .ask(&link.client, link.origin.queue_manager())
            .await
            .ok()
    }
}

impl InDoubt {
    async fn ask(
        &self,
        client: &Client,
        queue_manager: &str,
    ) -> Result<Option<Outcome>, ClientError> {
        let request = ResolveUnitOfWorkRequest {
            queue_manager: queue_manager.to_owned(),
            queue_manager_id: self.origin.identity.queue_manager_id.clone(),
            unit_of_work_id: Bytes::copy_from_slice(self.id.as_bytes()),
            age_ms: u64::try_from(self.age().as_millis()).unwrap_or(u64::MAX),
            put: self.destination.as_deref().cloned(),
        };
        let answer = client.resolve_unit_of_work(request).await?;
        Ok(match answer.state() {
            UnitOfWorkState::Committed => Some(Outcome::Committed {
                message_id: answer.message_id,
            }),
            UnitOfWorkState::BackedOut if self.volatile => None,
            UnitOfWorkState::BackedOut => Some(Outcome::BackedOut),
            UnitOfWorkState::Unknown | UnitOfWorkState::Unspecified => None,
        })
    }
}
