//! One session with one queue manager.

use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt as _;

use ferrymq_proto::v1::session_answer::Answer as Response;
use ferrymq_proto::v1::session_call::Call;
use ferrymq_proto::v1::{BackCall, PutRequest};
use ferrymq_types::{ReasonCode, UnitOfWorkId};

use super::gate::Gate;
use super::homes::Requests;
use super::in_doubt::Origin;
use crate::connector::{Admitted, refusal};
use crate::{Answer, Client, ClientError, ConnectionError, Connector, Reconnect, Session};

/// Why a call on a link has no result.
#[derive(Debug)]
pub(super) enum Fault {
    /// The call did not take effect.
    Refused(ClientError),
    /// The link is lost. A call that was sent may have taken effect.
    Lost,
}

impl Fault {
    pub(super) const UNEXPECTED: Self = Self::Refused(ClientError::UnexpectedAnswer);

    pub(super) fn is(&self, reason: ReasonCode) -> bool {
        matches!(self, Self::Refused(error) if error.reason() == reason)
    }
}

#[derive(Debug)]
pub(super) struct Link {
    pub(super) client: Client,
    pub(super) session: Session,
    pub(super) origin: Arc<Origin>,
    /// The secret of a session that can be moved.
    instance: Option<String>,
    pub(super) gate: Gate,
    pub(super) home_requests: Requests,
}

impl Link {
    /// Follows a replicated queue manager that was lost. Otherwise, or if that fails, tries each address of the route once.
    pub(super) async fn establish(
        connector: &Connector,
        lost: Option<&Origin>,
    ) -> Result<Arc<Self>, ConnectionError> {
        if let Some(lost) = lost
            && let Some(location) = lost.location()
            && let Ok(admitted) = connector.follow(lost.candidate(), &location).boxed().await
            && let Ok(link) = Self::open(connector, admitted, Some(lost)).boxed().await
        {
            return Ok(link);
        }
        let same = lost
            .filter(|lost| connector.reconnect_mode(lost.candidate()) == Reconnect::QueueManager);
        let name = same.map_or(connector.required_name(), Origin::queue_manager);
        let open = |candidate| {
            async move { Self::open(connector, connector.admit(candidate, name).await?, same).await }.boxed()
        };
        connector.first(lost.map(Origin::candidate), &open).await
    }

    pub(super) async fn open(
        connector: &Connector,
        admitted: Admitted,
        same: Option<&Origin>,
    ) -> Result<Arc<Self>, ClientError> {
        let Admitted {
            candidate,
            client,
            identity,
        } = admitted;
        let is_movable = connector.is_movable(&candidate);
        let origin = Arc::new(Origin::new(connector.clone(), candidate, identity));
        if same.is_some_and(|same| !same.is_same_queue_manager(&origin)) {
            let name = origin.queue_manager();
            let text = format!("this is not the same {name} as before: it has another identifier");
            return Err(refusal(ReasonCode::RECONNECT_QMID_MISMATCH, text));
        }
        let limit = connector.options().connect_timeout;
        let instance = is_movable.then(|| format!("{:032x}", rand::random::<u128>()));
        let session = client.session_as(Some(instance.as_deref().unwrap_or("fixed")));
        let session = tokio::time::timeout(limit, session).await;
        let session = session.map_err(|_| ClientError::TimedOut(limit))??;
        Ok(Arc::new(Self {
            client,
            session,
            origin,
            instance,
            gate: Gate::new(is_movable),
            home_requests: Requests::default(),
        }))
    }

    pub(super) fn instance(&self) -> Option<&str> {
        self.instance.as_deref()
    }

    /// Ends the empty units of work of a retired link. A message that one of their gets has just taken keeps its backout count.
    pub(super) fn release(&self, units: impl IntoIterator<Item = UnitOfWorkId>) {
        for unit in units {
            drop(self.session.post(Call::Back(BackCall {
                unit_of_work_id: Bytes::copy_from_slice(unit.as_bytes()),
                release: true,
                ..BackCall::default()
            })));
        }
    }

    pub(super) fn queue_manager(&self) -> &str {
        self.origin.queue_manager()
    }

    pub(super) fn is_lost(&self) -> bool {
        self.session.has_ended() || self.gate.is_retired()
    }

    /// Queues a call. After an error it was not sent.
    pub(super) fn send(&self, call: Call) -> Result<Answer<Response>, Fault> {
        if let Call::Put(call) = &call
            && let Some(put) = &call.put
        {
            self.check_length(put)?;
        }
        let posted = self.gate.unless_retired(|| self.session.post(call));
        let posted = posted.ok_or(Fault::Lost)?;
        posted.map_err(|error| self.lose(&error))
    }

    pub(super) async fn receive(&self, answer: Answer<Response>) -> Result<Response, Fault> {
        self.receive_if_read(answer)
            .await
            .unwrap_or(Err(Fault::Lost))
    }

    /// `None` if a stopping node has ended the session in good order, so that a call without an answer had no effect.
    pub(super) async fn receive_if_read(
        &self,
        answer: Answer<Response>,
    ) -> Option<Result<Response, Fault>> {
        match answer.outcome().await {
            Ok(answered) => Some(answered.map_err(|error| self.classify(error))),
            Err(ended) if ended.reason() == ReasonCode::Q_MGR_QUIESCING => None,
            Err(ended) => Some(Err(self.lose(&ended))),
        }
    }

    pub(super) async fn call(&self, call: Call) -> Result<Response, Fault> {
        self.receive(self.send(call)?).await
    }

    /// A queue manager that stops may still answer, but such an answer does not tell whether the call took effect.
    pub(super) fn classify(&self, error: ClientError) -> Fault {
        match error.reason() {
            // Its waiting gets fail, and are repeated on the next link.
            _ if self.gate.is_retired() => Fault::Lost,
            ReasonCode::CONNECTION_BROKEN
            | ReasonCode::Q_MGR_NOT_AVAILABLE
            | ReasonCode::Q_MGR_STOPPING
            | ReasonCode::STANDBY_Q_MGR
            | ReasonCode::STOPPING
            | ReasonCode::IN_DOUBT => self.lose(&error),
            _ => Fault::Refused(error),
        }
    }

    fn lose(&self, cause: &ClientError) -> Fault {
        self.origin.note_loss(cause);
        // A retired link ends in good order, after its units of work are released.
        if !self.gate.is_retired() {
            self.session.abort(cause);
        }
        Fault::Lost
    }

    /// Enforces the limit of the CCDT entry. The queue manager enforces its own.
    fn check_length(&self, put: &PutRequest) -> Result<(), Fault> {
        let length = put.message.as_ref().map_or(0, |message| message.data.len());
        match self
            .origin
            .candidate()
            .entry()
            .and_then(|entry| entry.max_message_length)
        {
            Some(limit) if length > limit as usize => {
                let text = format!(
                    "the message has {length} bytes, but maximumMessageLength of the CCDT entry is {limit}"
                );
                Err(Fault::Refused(refusal(ReasonCode::DATA_LENGTH_ERROR, text)))
            }
            _ => Ok(()),
        }
    }
}
