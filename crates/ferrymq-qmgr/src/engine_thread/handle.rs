//! The handle of a running queue manager: how listeners, channels and commands talk to its engine.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use ferrymq_engine::{
    Ask, ChannelHealth, ConnectionId, Failure, Input, Reply, Request, RequestId, request,
};
use ferrymq_objects::{Enabled, QueueManager};
use ferrymq_store::StoreError;
use ferrymq_types::{
    ChannelName, Message, ObjectId, PcfMessage, Position, QueueManagerName, ReasonCode, Sequence,
    Timestamp, UnitOfWorkId,
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

use super::adoption::NewDefinitions;
use super::dynamic_names::DynamicNames;
use crate::answers::{Answers, CallTag, Kind};
use crate::authority_cache::Authorities;
use crate::clock::Clock;
use crate::engine_thread::Conversion;
use crate::engine_thread::admission::{Admission, Producer, Reservation};
use crate::engine_thread::put_delay::PutDelay;
use crate::home_view::{HomeView, LocalHomes};
use crate::instances::Instances;
use crate::memory::{Room, put_bytes};
use crate::sessions::Sessions;

/// Requests that wait for the engine; beyond it callers wait (limit L3).
pub(crate) const REQUESTS_MAX: usize = 4096;

/// What the engine's thread is sent, all through one queue: that a connection is gone comes after everything that it asked.
#[derive(Debug)]
pub(crate) enum Job {
    /// Requests of one connection, in order, and where their answers go.
    Ask {
        connection: ConnectionId,
        requests: Vec<Asking>,
        /// None for what a session asks by itself, once for each consumer.
        permit: Option<Permit>,
    },
    /// An input without an answer.
    Input(Input),
    /// The definitions changed; the answer says that the engine has them.
    Definitions(NewDefinitions),
    /// The engine has the homes up to this index of the metadata log, so a successor needs them too.
    Homes(u64),
    /// The cluster has enabled this command version.
    CommandVersion(u32),
    /// See [`QueueManagerHandle::confirm`].
    Confirm(oneshot::Sender<()>),
    /// The queue manager becomes replicated.
    Convert(Conversion),
    /// A checkpoint, or maintenance of the row store, has ended.
    UpkeepDone,
    /// The node's clock has followed a step of the wall clock.
    ClockStepped,
    /// The node has left its cluster: applications may put nothing more.
    Drain,
    /// The store has been copied: what was kept for that can be given back.
    Copied,
    /// Stop in good order: a last sync, then the end.
    Stop,
}

/// Lets requests be sent to the engine.
#[derive(Debug)]
pub(crate) struct Permit {
    /// Given back when the requests reach the engine.
    _requests: OwnedSemaphorePermit,
    pub(super) producer: Producer,
    /// `None` unless the requests put.
    pub(super) reservation: Option<Reservation>,
}

/// A request on its way.
#[derive(Debug)]
pub(crate) struct Asking {
    pub(crate) id: RequestId,
    pub(crate) request: Request,
    pub(crate) answer: AnswerTo,
    /// A browse is repeated for up to this many messages, and answered with `Reply::BrowsePage` if it finds any.
    pub(crate) page: Option<u32>,
}

impl Asking {
    /// Whether it is a put whose answer always names the resolved queue.
    pub(crate) fn wants_resolved_names(&self) -> bool {
        let is_brief =
            matches!(&self.answer, AnswerTo::Session(_, tag) if tag.kind == Kind::BriefPut);
        matches!(self.request, Request::Put(_)) && !is_brief
    }
}

/// Where an answer goes.
#[derive(Debug)]
pub(crate) enum AnswerTo {
    /// To one who waits for it alone.
    Once(oneshot::Sender<Result<Reply, Failure>>),
    /// To a session, which takes many at a time.
    Session(Arc<Answers>, CallTag),
}

#[derive(Debug)]
struct Shared {
    name: QueueManagerName,
    /// Without a bound of its own, since disconnects and cancellations come from `drop`, which cannot wait. There are no more
    /// of them than of connections and requests, and requests need a permit.
    jobs: mpsc::UnboundedSender<Job>,
    permits: Arc<Semaphore>,
    room: Arc<Room>,
    next_request: AtomicU64,
    next_connection: AtomicU64,
    scan_turn: tokio::sync::Mutex<()>,
    objects: watch::Receiver<Arc<QueueManager>>,
    clock: Clock,
    reader: ReadMessage,
    /// Of a single copy, while its store is open.
    copy: Option<Weak<CopyFn>>,
    put_delay: Arc<PutDelay>,
    admission: Arc<Admission>,
    epoch: Arc<AtomicU64>,
    instances: Arc<Instances>,
    sessions: Arc<Sessions>,
    /// Each connected application holds a clone.
    callers: Arc<()>,
    started: Timestamp,
    authorities: Authorities,
    dynamic_names: DynamicNames,
    homes: LocalHomes,
    /// Cancelled when the thread has ended and has let go of its store.
    ended: CancellationToken,
}

/// Reads a stored message beside the engine; may wait for the disk.
#[derive(Clone)]
pub(crate) struct ReadMessage(pub(crate) Arc<ReadFn>);

/// What [`ReadMessage`] calls.
pub(crate) type ReadFn =
    dyn Fn(ObjectId, Sequence) -> Result<Option<Message>, String> + Send + Sync;

impl std::fmt::Debug for ReadMessage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ReadMessage")
    }
}

/// Copies the store of a running queue manager into a directory, in three steps. The first does the slow preparations.
#[derive(Clone)]
pub(crate) struct CopyStore(pub(crate) Arc<CopyFn>);

/// What [`CopyStore`] calls.
pub(crate) type CopyFn = dyn Fn(&Path) -> Result<PinCopy, StoreError> + Send + Sync;

/// The second step is short: it fixes the position of the copy.
pub(crate) type PinCopy = Box<dyn FnOnce() -> Result<WriteCopy, StoreError> + Send>;

/// The third step writes the copy and returns its position. It tells its argument the bytes of each piece.
pub(crate) type WriteCopy =
    Box<dyn FnOnce(&mut dyn FnMut(usize)) -> Result<Position, StoreError> + Send>;

impl std::fmt::Debug for CopyStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CopyStore")
    }
}

/// A running queue manager.
#[derive(Debug, Clone)]
pub(crate) struct QueueManagerHandle {
    shared: Arc<Shared>,
}

impl QueueManagerHandle {
    pub(crate) fn new(
        name: QueueManagerName,
        jobs: mpsc::UnboundedSender<Job>,
        objects: watch::Receiver<Arc<QueueManager>>,
        clock: Clock,
        reader: ReadMessage,
        copy: Option<&CopyStore>,
        room: Arc<Room>,
    ) -> Self {
        Self {
            shared: Arc::new(Shared {
                name,
                jobs,
                permits: Arc::new(Semaphore::new(REQUESTS_MAX)),
                admission: Admission::new(room.memory().sizes().in_flight_bytes()),
                room,
                next_request: AtomicU64::new(1),
                next_connection: AtomicU64::new(1),
                scan_turn: tokio::sync::Mutex::default(),
                objects,
                clock,
                reader,
                copy: copy.map(|copy| Arc::downgrade(&copy.0)),
                put_delay: Arc::default(),
                epoch: Arc::default(),
                instances: Arc::default(),
                sessions: Arc::default(),
                callers: Arc::default(),
                started: clock.now(),
                authorities: Authorities::default(),
                dynamic_names: DynamicNames::default(),
                homes: LocalHomes::default(),
                ended: CancellationToken::new(),
            }),
        }
    }

    /// Its memory for new messages.
    pub(crate) fn room(&self) -> &Room {
        &self.shared.room
    }

    /// Who uses its server-connection channels.
    pub(crate) fn instances(&self) -> &Arc<Instances> {
        &self.shared.instances
    }

    /// The sessions that applications have with it.
    pub(crate) fn sessions(&self) -> &Arc<Sessions> {
        &self.shared.sessions
    }

    /// When it was started.
    pub(crate) fn started(&self) -> Timestamp {
        self.shared.started
    }

    /// What its users may do.
    pub(crate) fn authorities(&self) -> &Authorities {
        &self.shared.authorities
    }

    pub(crate) fn dynamic_names(&self) -> &DynamicNames {
        &self.shared.dynamic_names
    }

    pub(crate) fn homes(&self) -> &LocalHomes {
        &self.shared.homes
    }

    /// Gives the engine the homes as of `index`, and then shows them.
    pub(crate) fn set_homes(&self, view: Option<HomeView>, index: u64) {
        let table = view.as_ref().map(|view| view.table().clone());
        if table.is_some() {
            // A failure means that it has stopped.
            drop(self.shared.jobs.send(Job::Homes(index)));
        }
        let is_known = match (&table, self.homes().table()) {
            (Some(new), Some(old)) => Arc::ptr_eq(new, &old) || (new.is_empty() && old.is_empty()),
            (new, old) => new.is_none() && old.is_none(),
        };
        if !is_known {
            let request = request::SetHomes(table);
            self.connect().tell(request);
        }
        self.homes().publish(view, index);
    }

    /// Whether both lead to the same engine.
    pub(crate) fn is_same_run(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.shared, &other.shared)
    }

    /// Has the engine put an event message.
    pub(crate) fn report(&self, event: PcfMessage) {
        // A failure means that it has stopped.
        drop(
            self.shared
                .jobs
                .send(Job::Input(Input::PublishEvent(Box::new(event)))),
        );
    }

    /// Where its thread says how much puts are slowed.
    pub(super) fn put_delay(&self) -> Arc<PutDelay> {
        self.shared.put_delay.clone()
    }

    /// Where its thread says how much room puts have.
    pub(super) fn admission(&self) -> Arc<Admission> {
        self.shared.admission.clone()
    }

    /// The epoch in which this replica took over; 0 for a single copy.
    pub(crate) fn epoch(&self) -> u64 {
        self.shared.epoch.load(Ordering::Acquire)
    }

    /// Where its thread publishes the epoch.
    pub(crate) fn epoch_cell(&self) -> Arc<AtomicU64> {
        self.shared.epoch.clone()
    }

    pub(crate) fn is_replicated(&self) -> bool {
        self.epoch() > 0
    }

    /// Whether this is still the active replica, and no successor can start with older definitions. True of a single copy.
    pub(crate) async fn confirm(&self) -> bool {
        !self.is_replicated() || self.await_earlier_jobs().await
    }

    /// Waits until the engine has taken all earlier requests, and has sent their refusals. False if it has stopped.
    pub(crate) async fn await_earlier_jobs(&self) -> bool {
        let (answer, confirmed) = oneshot::channel();
        self.shared.jobs.send(Job::Confirm(answer)).is_ok() && confirmed.await.is_ok()
    }

    pub(crate) fn convert(&self, conversion: Conversion) {
        // If it has stopped, the channels of the conversion close.
        drop(self.shared.jobs.send(Job::Convert(conversion)));
    }

    /// For its thread to cancel when it has let go of its store.
    pub(crate) fn ended(&self) -> CancellationToken {
        self.shared.ended.clone()
    }

    /// Its name.
    #[must_use]
    pub(crate) fn name(&self) -> &QueueManagerName {
        &self.shared.name
    }

    /// Its clock.
    #[must_use]
    pub(crate) fn clock(&self) -> Clock {
        self.shared.clock
    }

    /// Its definitions, as its engine has them.
    #[must_use]
    pub(crate) fn objects(&self) -> Arc<QueueManager> {
        self.shared.objects.borrow().clone()
    }

    /// Reads a stored message beside the engine, for a dump; `None` if it has left its queue.
    pub(crate) async fn read(
        &self,
        queue: ObjectId,
        sequence: Sequence,
    ) -> Result<Option<Message>, String> {
        let reader = self.shared.reader.clone();
        let read = tokio::task::spawn_blocking(move || (reader.0)(queue, sequence));
        read.await.map_err(|error| error.to_string())?
    }

    /// Long scans that change nothing take turns page by page, so that other reads wait behind one page at most.
    pub(crate) async fn scan_turn(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.shared.scan_turn.lock().await
    }

    /// The function behind [`QueueManagerHandle::read`]. It blocks.
    pub(crate) fn reader(&self) -> ReadMessage {
        self.shared.reader.clone()
    }

    /// Begins a copy of the store, on this thread. Call [`Self::copy_ended`] once it is written or dropped.
    pub(crate) fn copy_store(&self, directory: &Path) -> Result<PinCopy, StoreError> {
        let copy = self.shared.copy.as_ref().and_then(Weak::upgrade);
        let copy = copy.ok_or_else(|| StoreError::Failed {
            cause: format!("the store of {} is closed", self.name()),
        })?;
        copy(directory)
    }

    /// Lets the journal reuse the segments that a copy has kept.
    pub(crate) fn copy_ended(&self) {
        // A failure means that it has stopped meanwhile.
        drop(self.shared.jobs.send(Job::Copied));
    }

    /// A new connection. Dropping it backs its units of work out.
    #[must_use]
    pub(crate) fn connect(&self) -> Connection {
        let id = ConnectionId(self.shared.next_connection.fetch_add(1, Ordering::Relaxed));
        Connection {
            handle: self.clone(),
            id,
            producer: Producer::Connection(id),
        }
    }

    /// Gives the engine new definitions and waits until it has them.
    pub(crate) async fn set_objects(
        &self,
        objects: Arc<QueueManager>,
        index: u64,
    ) -> Result<(), Failure> {
        let (new, done) = NewDefinitions::prepare(&self.objects(), objects, index).await;
        self.shared
            .jobs
            .send(Job::Definitions(new))
            .map_err(|_| stopping())?;
        if let Some(obsolete) = done.await.map_err(|_| stopping())? {
            tokio::task::spawn_blocking(move || drop(obsolete));
        }
        Ok(())
    }

    /// Lets the engine store the fields of this command version.
    pub(crate) fn set_command_version(&self, version: u32) {
        // A failure means that it has stopped, and its successor starts with the version.
        drop(self.shared.jobs.send(Job::CommandVersion(version)));
    }

    /// Tells the engine that the queue manager is to stop: what asks for it fails from now on (2161), the rest goes on.
    pub(crate) fn quiesce(&self) {
        // A failure means that it has stopped already.
        drop(self.shared.jobs.send(Job::Input(Input::Quiesced)));
    }

    /// Tells the engine that a sending channel is in another condition.
    pub(crate) fn channel_changed(&self, channel: ChannelName, health: ChannelHealth) {
        let input = Input::ChannelChanged { channel, health };
        // A failure means that it has stopped already.
        drop(self.shared.jobs.send(Job::Input(input)));
    }

    /// Tells the engine that the clock may have stepped.
    pub(crate) fn clock_stepped(&self) {
        // A failure means that it has stopped.
        drop(self.shared.jobs.send(Job::ClockStepped));
    }

    /// Counts an application as connected until the result is dropped.
    pub(crate) fn count_caller(&self) -> Arc<()> {
        Arc::clone(&self.shared.callers)
    }

    /// The sessions and single calls of applications.
    pub(crate) fn callers(&self) -> usize {
        Arc::strong_count(&self.shared.callers) - 1
    }

    /// Refuses puts from now on (2051).
    pub(crate) fn drain(&self) {
        // A failure means that it has stopped.
        drop(self.shared.jobs.send(Job::Drain));
    }

    pub(crate) fn stop(&self) {
        // A failure means that it has stopped already.
        drop(self.shared.jobs.send(Job::Stop));
    }

    /// Resolves when the engine's thread has ended and has let go of its store.
    pub(crate) async fn stopped(&self) {
        self.shared.ended.cancelled().await;
    }
}

/// A connection to a queue manager.
#[derive(Debug)]
pub(crate) struct Connection {
    handle: QueueManagerHandle,
    id: ConnectionId,
    producer: Producer,
}

impl Connection {
    /// Its number: never another's for as long as the queue manager runs.
    pub(crate) const fn id(&self) -> ConnectionId {
        self.id
    }

    /// Makes its puts count as one producer with the others from this address, or else as a producer of their own.
    pub(crate) fn share_turns_with(&mut self, peer: Option<SocketAddr>) {
        self.producer = peer.map_or(Producer::Connection(self.id), Producer::Peer);
    }

    /// The queue manager.
    #[must_use]
    pub(crate) fn queue_manager(&self) -> &QueueManagerHandle {
        &self.handle
    }

    /// Asks and waits for the answer. If the caller gives up, a waiting get ends and takes nothing.
    ///
    /// # Errors
    /// The failure of the engine; 9007 if the queue manager stops.
    pub(crate) async fn ask<A: Ask>(&self, request: A) -> Result<A::Reply, Failure> {
        A::reply(self.ask_any(request.into()).await?).ok_or_else(unexpected)
    }

    async fn ask_any(&self, request: Request) -> Result<Reply, Failure> {
        let is_read_only = request.is_read_only();
        let (asked, answer) = self.start(request).await?;
        let reply = answer.await.map_err(|_| stopping());
        asked.answered();
        reply?.map_err(|failure| reported(failure, is_read_only))
    }

    /// Sends the request, in order after those sent before, and leaves waiting to the caller.
    pub(crate) async fn start(
        &self,
        request: impl Into<Request>,
    ) -> Result<(Asked, Answering), Failure> {
        let mut started = self.start_all(vec![request.into()], None).await?;
        started.pop().ok_or_else(stopping)
    }

    /// As [`Connection::start`], for requests that the engine is to have at once: what they change is made durable by one sync.
    pub(crate) async fn start_together(
        &self,
        requests: Vec<Request>,
    ) -> Result<Vec<(Asked, Answering)>, Failure> {
        self.start_all(requests, None).await
    }

    /// As [`Connection::ask`], for a browse of up to so many messages: see [`Asking::page`].
    pub(crate) async fn ask_page(&self, browse: Request, messages: u32) -> Result<Reply, Failure> {
        let mut started = self.start_all(vec![browse], Some(messages)).await?;
        let (asked, answer) = started.pop().ok_or_else(stopping)?;
        let reply = answer.await.map_err(|_| stopping());
        asked.answered();
        reply?
    }

    async fn start_all(
        &self,
        requests: Vec<Request>,
        page: Option<u32>,
    ) -> Result<Vec<(Asked, Answering)>, Failure> {
        let shared = &self.handle.shared;
        let count = u32::try_from(requests.len()).unwrap_or(u32::MAX);
        let bytes = requests.iter().map(put_bytes).sum();
        let permit = self.ready_for(count, bytes).await?;
        let first = shared.request_ids(count.into());
        let (mut asking, mut started) = (Vec::new(), Vec::new());
        for (request, id) in requests.into_iter().zip(first.0..) {
            let (answer, receiver) = oneshot::channel();
            let (id, answer) = (RequestId(id), AnswerTo::Once(answer));
            asking.push(Asking {
                id,
                request,
                answer,
                page,
            });
            let jobs = Some(shared.jobs.clone());
            started.push((Asked { jobs, id }, receiver));
        }
        // Should it fail, dropping them cancels what nobody has.
        self.send(asking, Some(permit))?;
        Ok(started)
    }
}

impl Shared {
    /// The first of `count` numbers for requests.
    fn request_ids(&self, count: u64) -> RequestId {
        RequestId(self.next_request.fetch_add(count, Ordering::Relaxed))
    }

    /// Waits until puts of `bytes` may be sent to the engine.
    async fn reserve(&self, producer: Producer, bytes: u64) -> Result<Reservation, Failure> {
        self.room.memory().note_arrival(bytes);
        if let Some(delay) = self.put_delay.of(bytes) {
            tokio::time::sleep(delay).await;
        }
        let turn = match self.admission.reserve(producer, bytes) {
            Ok(reservation) => return Ok(reservation),
            Err(turn) => turn,
        };
        let reservation = self.ended.run_until_cancelled(turn).await;
        reservation.and_then(Result::ok).ok_or_else(stopping)
    }

    async fn permit(&self, requests: u32) -> Result<OwnedSemaphorePermit, Failure> {
        let permits = self.permits.clone();
        let permit = permits.acquire_many_owned(requests).await;
        permit.map_err(|_| stopping())
    }
}

impl Connection {
    /// Says what the application calls itself: for the events that its calls may cause.
    pub(crate) fn introduce(&self, application: &str) {
        let input = Input::Connected {
            connection: self.id,
            application: application.to_owned(),
        };
        // A failure means that the engine has stopped.
        drop(self.handle.shared.jobs.send(Job::Input(input)));
    }

    /// Says whose connection this is, before the requests that follow. A name that `SUBUSER` cannot hold is replaced by its hash.
    pub(crate) fn run_as(&self, user: &ferrymq_authority::User) {
        let name = &user.name;
        let user_fits = name.len() <= 64 && name.trim() == name && !name.contains(char::is_control);
        let request = request::RunAs {
            user: if user_fits {
                name.clone()
            } else {
                hex::encode(ring::digest::digest(&ring::digest::SHA256, name.as_bytes()))
            },
            administrator: user.administrator,
        };
        self.tell(request);
    }

    /// As [`Connection::introduce`], for a connection of one call: only if an event may come of it.
    pub(crate) fn introduce_once(&self, application: &str) {
        let events = self.handle.shared.objects.borrow().attributes.events;
        if [events.inhibit, events.local, events.remote].contains(&Enabled::Yes) {
            self.introduce(application);
        }
    }

    /// The first of `count` numbers for requests, each higher than those before.
    pub(crate) fn request_ids(&self, count: u64) -> RequestId {
        self.handle.shared.request_ids(count)
    }

    /// Waits until the engine can be asked so many requests, which put so many bytes.
    pub(crate) async fn ready_for(&self, requests: u32, put_bytes: u64) -> Result<Permit, Failure> {
        let shared = &self.handle.shared;
        let reservation = match put_bytes {
            0 => None,
            bytes => Some(shared.reserve(self.producer, bytes).await?),
        };
        Ok(Permit {
            _requests: shared.permit(requests).await?,
            producer: self.producer,
            reservation,
        })
    }

    /// Sends requests, in order after those sent before.
    pub(crate) fn send(
        &self,
        requests: Vec<Asking>,
        permit: Option<Permit>,
    ) -> Result<(), Failure> {
        let job = Job::Ask {
            connection: self.id,
            requests,
            permit,
        };
        self.handle.shared.jobs.send(job).map_err(|_| stopping())
    }

    /// Says how many of the messages that were got in a unit of work the application was given.
    pub(crate) fn shown(&self, unit: UnitOfWorkId, messages: u64) {
        let input = Input::Shown {
            connection: self.id,
            unit,
            messages,
        };
        // A failure means that the engine has stopped.
        drop(self.handle.shared.jobs.send(Job::Input(input)));
    }

    /// Sends a request whose answer nobody needs. Unlike an answer, it makes no replica confirm its lead.
    pub(crate) fn tell(&self, request: impl Into<Request>) {
        let input = Input::Requests {
            connection: self.id,
            requests: vec![(self.request_ids(1), request.into())],
        };
        // A failure means that the engine has stopped.
        drop(self.handle.shared.jobs.send(Job::Input(input)));
    }

    /// Cancels a request that waits: it takes nothing, and is not answered any more.
    pub(crate) fn cancel(&self, id: RequestId) {
        // A failure means that the engine has stopped.
        drop(
            self.handle
                .shared
                .jobs
                .send(Job::Input(Input::Cancelled { id })),
        );
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        // A failure means that the engine has stopped: its units of work are gone with it.
        let input = Input::Disconnected {
            connection: self.id,
        };
        drop(self.handle.shared.jobs.send(Job::Input(input)));
    }
}

/// Where the answer to a request comes.
pub(crate) type Answering = oneshot::Receiver<Result<Reply, Failure>>;

/// A request that was sent; dropping it before it is answered cancels it.
#[derive(Debug)]
pub(crate) struct Asked {
    jobs: Option<mpsc::UnboundedSender<Job>>,
    id: RequestId,
}

impl Asked {
    /// The answer is here.
    pub(crate) fn answered(mut self) {
        self.jobs = None;
    }
}

impl Drop for Asked {
    fn drop(&mut self) {
        if let Some(jobs) = self.jobs.take() {
            // A failure means that the engine has stopped.
            drop(jobs.send(Job::Input(Input::Cancelled { id: self.id })));
        }
    }
}

/// The queue manager stops: recovery decides what is in doubt.
pub(crate) fn stopping() -> Failure {
    Failure::from(ReasonCode::STOPPING)
}

/// An internal error: a task has failed, or data of this node or another member cannot be decoded.
pub(crate) fn unexpected() -> Failure {
    Failure::from(ReasonCode::UNEXPECTED_ERROR)
}

/// The failure of a request as its caller sees it. A request that changes nothing is never in doubt.
fn reported(failure: Failure, is_read_only: bool) -> Failure {
    if is_read_only && failure.reason == ReasonCode::IN_DOUBT {
        return ReasonCode::Q_MGR_NOT_AVAILABLE.into();
    }
    failure
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn regression_only_a_change_is_in_doubt() {
        let id = UnitOfWorkId::new([1; 16]);
        let unavailable = ReasonCode::Q_MGR_NOT_AVAILABLE;
        for (request, reason) in [
            (Request::from(request::ChannelRows), unavailable),
            (Request::from(request::DeadLetterStatistics), unavailable),
            (
                Request::from(request::Commit { id, failures: None }),
                ReasonCode::IN_DOUBT,
            ),
        ] {
            let failure = reported(ReasonCode::IN_DOUBT.into(), request.is_read_only());
            assert_eq!(failure.reason, reason);
        }
    }
}
