//! Units of work.

use std::sync::Arc;

use bytes::Bytes;
use tokio::time::Instant;

use ferrymq_proto::v1::session_answer::Answer as Response;
use ferrymq_proto::v1::session_call::Call;
use ferrymq_proto::v1::{
    BackCall, BackoutResult, BeginCall, CommitCall, GetCall, GetRequest, GetResponse, Message,
    PutCall, PutRequest, PutResponse, get_response,
};
use ferrymq_types::{ReasonCode, UnitOfWorkId};

use super::gate::{Ticket, Work};
use super::homes::{Search, Seeker};
use super::link::{Fault, Link};
use super::put::ATTEMPTS_MAX;
use super::{Connection, InDoubt, Outcome, QueueHandle};
use crate::connector::refusal;
use crate::{Answer, ClientError, ConnectionError};

/// Puts and gets that take effect together or not at all. It is backed out if it is dropped.
///
/// Its first put or message ties it to one queue manager. If that connection is lost, its calls fail with
/// [`ConnectionError::BackedOut`] (2003). They also fail with 2003 once the future of an earlier call was dropped.
///
/// ```no_run
/// # async fn example(connection: ferrymq_client::Connection) -> Result<(), ferrymq_client::ConnectionError> {
/// use ferrymq_client::{Get, Put};
///
/// let mut transaction = connection.transaction();
/// if let Some(order) = transaction.get(Get::queue("ORDERS")).await? {
///     transaction.put(Put::queue("INVOICES").data(order.data).persistent()).await?;
///     transaction.commit().await?;
/// }
/// # Ok(()) }
/// ```
#[derive(Debug)]
#[must_use = "a transaction that is not committed is backed out"]
pub struct Transaction {
    connection: Connection,
    unit: Option<Unit>,
}

/// A unit of work on one link.
#[derive(Debug)]
pub(super) struct Unit {
    link: Arc<Link>,
    id: UnitOfWorkId,
    /// Answers to the calls that set it up, which are sent without waiting.
    setup: Vec<Answer<Response>>,
    /// The application has put or received a message in it.
    has_work: bool,
    /// A call was cancelled or the setup failed, so its contents are not what the application believes.
    spoiled: bool,
    ended: bool,
    /// Held while it has work.
    ticket: Option<Ticket>,
}

impl Unit {
    fn begin(link: Arc<Link>) -> Result<Self, Fault> {
        let id = UnitOfWorkId::new(rand::random());
        link.gate.unit_begins(id);
        let mut unit = Self {
            link,
            id,
            setup: Vec::new(),
            has_work: false,
            spoiled: false,
            ended: false,
            ticket: None,
        };
        let unit_of_work_id = unit.id();
        let begun = unit.link.send(Call::Begin(BeginCall { unit_of_work_id }))?;
        unit.setup.push(begun);
        Ok(unit)
    }

    fn id(&self) -> Bytes {
        Bytes::copy_from_slice(self.id.as_bytes())
    }

    fn backed_out(&self) -> ConnectionError {
        ConnectionError::BackedOut {
            queue_manager: self.link.queue_manager().to_owned(),
        }
    }

    async fn check(&mut self) -> Result<(), Fault> {
        if std::mem::replace(&mut self.spoiled, true) {
            let text =
                "an earlier call of this transaction did not complete; it can only be backed out";
            return Err(Fault::Refused(refusal(ReasonCode::BACKED_OUT, text)));
        }
        for answer in std::mem::take(&mut self.setup) {
            self.link.receive(answer).await?;
        }
        self.spoiled = false;
        Ok(())
    }

    async fn call(&mut self, call: Call) -> Result<Response, Fault> {
        self.check().await?;
        self.spoiled = true;
        let response = match call {
            Call::Put(put) => self.put(put).await,
            call => self.get(call).await,
        };
        self.spoiled = false;
        response
    }

    /// A ticket for the first work, which keeps the connection from moving.
    async fn enter(&self, work: Work) -> Result<Option<Ticket>, Fault> {
        match self.ticket {
            Some(_) => Ok(None),
            None => self.link.gate.enter(work).await.map(Some),
        }
    }

    async fn put(&mut self, call: PutCall) -> Result<Response, Fault> {
        let ticket = self.enter(Work::Transaction).await?;
        let gate = &self.link.gate;
        let put = self.link.instance().and_then(|_| call.put.clone());
        let response = self.link.call(Call::Put(call)).await?;
        if let (Some(put), Response::Put(response)) = (&put, &response) {
            gate.note(|exchanges| exchanges.put(put, response));
        }
        self.ticket = self.ticket.take().or(ticket);
        Ok(response)
    }

    async fn get_more(
        &mut self,
        queue: Option<&QueueHandle>,
        get: GetRequest,
        count: usize,
    ) -> Result<Vec<Message>, Fault> {
        self.check().await?;
        let handle = match queue {
            Some(queue) => queue.on(&self.link).await?.queue_handle,
            None => 0,
        };
        let call = Call::Get(GetCall {
            get: Some(get),
            syncpoint: self.id(),
            handle,
            ..GetCall::default()
        });
        self.spoiled = true;
        let answers = (0..count).map(|_| self.link.send(call.clone()));
        // All are awaited, so that no get is under way when the caller backs out.
        let mut responses = Vec::new();
        for answer in answers.collect::<Result<Vec<_>, _>>()? {
            responses.push(self.link.receive(answer).await);
        }
        let mut messages = Vec::new();
        for response in responses {
            if let Response::Get(got) = response? {
                messages.extend(message_of(got));
            }
        }
        self.spoiled = false;
        for message in &messages {
            self.link.gate.note(|exchanges| exchanges.got(message));
        }
        Ok(messages)
    }

    /// While the unit is empty, the connection can move although the get waits, unless that is for one particular message.
    async fn get(&mut self, call: Call) -> Result<Response, Fault> {
        let is_particular = matches!(&call, Call::Get(GetCall { get: Some(get), .. })
            if !get.correlation_id.is_empty() || !get.message_id.is_empty());
        let _awaited = if is_particular {
            self.enter(Work::Reply).await?
        } else {
            None
        };
        let response = self.link.call(call).await?;
        if let Response::Get(got) = &response
            && let Some(get_response::Result::Message(message)) = &got.result
        {
            let ticket = self.enter(Work::Transaction).await?;
            self.ticket = self.ticket.take().or(ticket);
            self.link.gate.note(|exchanges| exchanges.got(message));
        } else if self.link.gate.is_retired() {
            return Err(Fault::Lost);
        }
        Ok(response)
    }
}

impl Drop for Unit {
    fn drop(&mut self) {
        if !self.ended {
            // A message that a cancelled get took was never seen, so it has not failed.
            let back = BackCall {
                unit_of_work_id: self.id(),
                release: !self.has_work,
                ..BackCall::default()
            };
            drop(self.link.send(Call::Back(back)));
        }
        self.link.gate.unit_ended(self.id);
    }
}

impl Connection {
    /// Starts a transaction. A connection can have several at once.
    pub fn transaction(&self) -> Transaction {
        Transaction {
            connection: self.clone(),
            unit: None,
        }
    }

    /// Gets a message and commits at once; `None` if none arrives within the wait.
    ///
    /// # Errors
    /// As [`Transaction::get`]; [`ConnectionError::InDoubt`], which then holds the [message](InDoubt::message).
    pub async fn get(
        &self,
        get: impl Into<GetRequest>,
    ) -> Result<Option<Message>, ConnectionError> {
        self.get_and_commit(None, get.into()).await
    }

    pub(super) async fn get_and_commit(
        &self,
        queue: Option<&QueueHandle>,
        get: GetRequest,
    ) -> Result<Option<Message>, ConnectionError> {
        loop {
            let mut transaction = self.transaction();
            let Some(message) = message_of(transaction.get_with(queue, get.clone()).await?) else {
                return Ok(None);
            };
            match transaction.commit().await {
                Ok(()) => return Ok(Some(message)),
                Err(ConnectionError::BackedOut { .. }) => {}
                Err(ConnectionError::InDoubt(mut doubt)) => {
                    doubt.attach(message);
                    return Err(ConnectionError::InDoubt(doubt));
                }
                Err(error) => return Err(error),
            }
        }
    }
}

pub(super) fn message_of(response: GetResponse) -> Option<Message> {
    match response.result? {
        get_response::Result::Message(message) => Some(message),
        get_response::Result::None(_) => None,
    }
}

impl Transaction {
    /// A transaction that holds a delivered message, added by the call that `join` makes.
    pub(super) fn joining(
        connection: &Connection,
        link: &Arc<Link>,
        ticket: Ticket,
        join: impl FnOnce(UnitOfWorkId) -> Call,
    ) -> Result<Self, Fault> {
        let mut unit = Unit::begin(link.clone())?;
        unit.setup.push(link.send(join(unit.id))?);
        unit.has_work = true;
        unit.ticket = Some(ticket);
        Ok(Self {
            connection: connection.clone(),
            unit: Some(unit),
        })
    }

    /// The queue manager of its last call.
    #[must_use]
    pub fn queue_manager(&self) -> Option<&str> {
        self.unit.as_ref().map(|unit| unit.link.queue_manager())
    }

    /// Puts or publishes a message.
    ///
    /// # Errors
    /// The queue manager's refusal, after which the rest can still be committed; [`ConnectionError::BackedOut`].
    pub async fn put(
        &mut self,
        put: impl Into<PutRequest>,
    ) -> Result<PutResponse, ConnectionError> {
        self.put_with(None, put.into()).await
    }

    /// Puts a message through a handle of the same connection.
    ///
    /// # Errors
    /// As [`Transaction::put`].
    pub async fn put_to(
        &mut self,
        queue: &QueueHandle,
        put: impl Into<PutRequest>,
    ) -> Result<PutResponse, ConnectionError> {
        self.put_with(Some(queue), put.into()).await
    }

    async fn put_with(
        &mut self,
        queue: Option<&QueueHandle>,
        put: PutRequest,
    ) -> Result<PutResponse, ConnectionError> {
        let call = |syncpoint, handle| {
            Call::Put(PutCall {
                put: Some(put.clone()),
                syncpoint,
                handle,
                ..PutCall::default()
            })
        };
        match Box::pin(self.call(queue, ATTEMPTS_MAX, &call)).await? {
            Response::Put(response) => Ok(response),
            _ => Err(ClientError::UnexpectedAnswer.into()),
        }
    }

    /// Gets a message; `None` if none arrives within the wait.
    ///
    /// # Errors
    /// The queue manager's refusal, such as 2085; [`ConnectionError::BackedOut`].
    pub async fn get(
        &mut self,
        get: impl Into<GetRequest>,
    ) -> Result<Option<Message>, ConnectionError> {
        self.get_with(None, get.into()).await.map(message_of)
    }

    /// Gets a message through a handle of the same connection.
    ///
    /// # Errors
    /// As [`Transaction::get`].
    pub async fn get_from(
        &mut self,
        queue: &QueueHandle,
        get: impl Into<GetRequest>,
    ) -> Result<Option<Message>, ConnectionError> {
        self.get_with(Some(queue), get.into()).await.map(message_of)
    }

    /// Gets by name or through a handle, and returns the whole response with its warning and selector statistics.
    /// A `wait_ms` of `u32::MAX` has no limit.
    ///
    /// # Errors
    /// As [`Transaction::get`].
    pub async fn get_with(
        &mut self,
        queue: Option<&QueueHandle>,
        mut get: GetRequest,
    ) -> Result<GetResponse, ConnectionError> {
        if let Some(queue) = queue {
            get.queue = queue.name();
        }
        let started = Instant::now();
        let call = |syncpoint, handle| {
            let waited = u32::try_from(started.elapsed().as_millis()).unwrap_or(u32::MAX);
            Call::Get(GetCall {
                get: Some(GetRequest {
                    wait_ms: get.wait_ms.saturating_sub(waited),
                    ..get.clone()
                }),
                wait_unlimited: get.wait_ms == u32::MAX,
                syncpoint,
                handle,
                ..GetCall::default()
            })
        };
        match Box::pin(self.call(queue, usize::MAX, &call)).await? {
            Response::Get(response) => Ok(response),
            _ => Err(ClientError::UnexpectedAnswer.into()),
        }
    }

    /// Gets up to `count` further messages in one round trip, without waiting for any to arrive. It gets none unless the transaction
    /// already has work.
    ///
    /// # Errors
    /// As [`Transaction::get`], for any of them. The transaction may then hold messages that were not returned, so it cannot be committed.
    pub async fn get_more(
        &mut self,
        queue: Option<&QueueHandle>,
        mut get: GetRequest,
        count: usize,
    ) -> Result<Vec<Message>, ConnectionError> {
        let Some(unit) = self.unit.as_mut().filter(|it| it.has_work) else {
            return Ok(Vec::new());
        };
        if let Some(queue) = queue {
            if !queue.belongs_to(&self.connection) {
                return Ok(Vec::new());
            }
            get.queue = queue.name();
        }
        get.wait_ms = 0;
        match unit.get_more(queue, get, count).await {
            Ok(messages) => Ok(messages),
            Err(Fault::Refused(error)) => Err(error.into()),
            Err(Fault::Lost) => Err(unit.backed_out()),
        }
    }

    /// Makes a call from the unit-of-work id and the handle. While the transaction is empty, it follows a reconnect.
    async fn call(
        &mut self,
        queue: Option<&QueueHandle>,
        attempts: usize,
        call: &(dyn Fn(Bytes, u64) -> Call + Sync),
    ) -> Result<Response, ConnectionError> {
        if queue.is_some_and(|queue| !queue.belongs_to(&self.connection)) {
            return Err(refusal(
                ReasonCode::HOBJ_ERROR,
                "the handle belongs to another connection",
            )
            .into());
        }
        let (mut search, mut made) = (Search::default(), 0);
        while made < attempts {
            made += 1;
            let unit = match &mut self.unit {
                Some(unit) => unit,
                empty => match Unit::begin(self.connection.link().await?) {
                    Ok(unit) => empty.insert(unit),
                    Err(_) => continue,
                },
            };
            let result = async {
                let handle = match queue {
                    Some(queue) => queue.on(&unit.link).await?.queue_handle,
                    None => 0,
                };
                unit.call(call(unit.id(), handle)).await
            };
            match result.await {
                Ok(response) => {
                    unit.has_work |= !matches!(&response, Response::Get(got) if matches!(got.result, Some(get_response::Result::None(_))));
                    return Ok(response);
                }
                Err(fault) if queue.is_some_and(|queue| queue.reopens_after(&fault)) => {}
                Err(Fault::Refused(error)) => {
                    let seeker = match queue {
                        _ if unit.has_work => Seeker::Transaction,
                        Some(_) => Seeker::Established,
                        None => Seeker::Call,
                    };
                    search.retry(&unit.link, error, seeker).await?;
                    made -= 1;
                }
                Err(Fault::Lost) if unit.has_work => return Err(unit.backed_out()),
                Err(Fault::Lost) => self.unit = None,
            }
        }
        Err(ClientError::Broken(format!("it broke during each of {attempts} attempts")).into())
    }

    /// Commits. A lost answer is settled with the same queue manager.
    ///
    /// # Errors
    /// 2003 if the transaction was backed out instead; [`ConnectionError::InDoubt`].
    pub async fn commit(self) -> Result<(), ConnectionError> {
        let Some(mut unit) = self.unit.filter(|unit| unit.has_work || unit.spoiled) else {
            return Ok(());
        };
        let commit = Call::Commit(CommitCall {
            unit_of_work_id: unit.id(),
        });
        let doubt = InDoubt::new(unit.id, &unit.link.origin);
        let answer = match unit.check().await.and_then(|()| unit.link.send(commit)) {
            Ok(answer) => answer,
            Err(Fault::Refused(error)) => return Err(error.into()),
            Err(Fault::Lost) => return Err(unit.backed_out()),
        };
        unit.ended = true;
        match unit.link.receive_if_read(answer).await {
            Some(Ok(_)) => return Ok(()),
            Some(Err(Fault::Refused(error))) => {
                unit.ended = false;
                return Err(error.into());
            }
            Some(Err(Fault::Lost)) => {}
            None => return Err(unit.backed_out()),
        }
        match self
            .connection
            .resolve(&doubt, unit.link.origin.in_doubt_timeout())
            .await?
        {
            Outcome::Committed { .. } => Ok(()),
            Outcome::BackedOut => Err(unit.backed_out()),
        }
    }

    /// Backs out, counting a failed delivery for each message that was got. Returns what happens to them, such as "attempt 3 of
    /// 7, next in 8 s"; nothing if the connection was lost, which backs out too.
    ///
    /// # Errors
    /// The queue manager's refusal.
    pub async fn back_out(self, cause: &str) -> Result<Vec<BackoutResult>, ConnectionError> {
        self.back(BackCall {
            cause: cause.to_owned(),
            ..BackCall::default()
        })
        .await
    }

    /// As [`Transaction::back_out`], for messages that can never be processed: they are dead-lettered at once.
    ///
    /// # Errors
    /// The queue manager's refusal.
    pub async fn reject(self, cause: &str) -> Result<Vec<BackoutResult>, ConnectionError> {
        self.back(BackCall {
            cause: cause.to_owned(),
            reject: true,
            ..BackCall::default()
        })
        .await
    }

    /// As [`Transaction::back_out`], when the messages are not at fault: their backout counts do not change.
    ///
    /// # Errors
    /// The queue manager's refusal.
    pub async fn release(self) -> Result<Vec<BackoutResult>, ConnectionError> {
        self.back(BackCall {
            release: true,
            ..BackCall::default()
        })
        .await
    }

    async fn back(self, back: BackCall) -> Result<Vec<BackoutResult>, ConnectionError> {
        let Some(mut unit) = self.unit else {
            return Ok(Vec::new());
        };
        unit.ended = true;
        match unit
            .link
            .call(Call::Back(BackCall {
                unit_of_work_id: unit.id(),
                ..back
            }))
            .await
        {
            Ok(Response::Done(done)) => Ok(done.backouts),
            Ok(_) => Err(ClientError::UnexpectedAnswer.into()),
            Err(Fault::Refused(error)) => Err(error.into()),
            Err(Fault::Lost) => Ok(Vec::new()),
        }
    }
}
