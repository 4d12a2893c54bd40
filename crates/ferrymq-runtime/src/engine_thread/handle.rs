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
use super::fan_out::Turn;
use super::reads::MessageReader;
use crate::answers::{Answers, CallTag, Kind};
use crate::authority_cache::Authorities;
use crate::clock::Clock;
use crate::engine_thread::Conversion;
use crate::engine_thread::admission::{Admission, Producer, Reservation};
use crate::engine_thread::put_delay::PutDelay;
use crate::home_view::{HomeView, LocalHomes};
use crate::instances::Instances;
use crate::memory::{Room, put_bytes};
use crate::sessions::{Sessions, is_among, with_changed_records};

/// Requests that wait for the engine; beyond it callers wait (limit L3).
pub(crate) const REQUESTS_MAX: usize = 4096;

/// What the engine's thread is sent, all through one queue: that a connection is gone comes after everything that it asked.
#[derive(Debug)]
pub enum Job {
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
pub struct Permit {
    /// Given back when the requests reach the engine.
    _requests: OwnedSemaphorePermit,
    pub(super) producer: Producer,
    /// `None` unless the requests put.
    pub(super) reservation: Option<Reservation>,
    /// Set by a session that publishes.
    pub turn: Option<Turn>,
}

/// A request on its way.
#[derive(Debug)]
pub struct Asking {
    pub id: RequestId,
    pub request: Request,
    pub answer: AnswerTo,
    /// A browse is repeated for up to this many messages, and answered with `Reply::BrowsePage` if it finds any.
    pub page: Option<u32>,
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
pub enum AnswerTo {
    /// To one who waits for it alone.
    Once(oneshot::Sender<Result<Reply, Failure>>),
    /// To a session, which takes many at a time.
    Session(Arc<Answers>, CallTag),
}

#[derive(Debug)]
pub(super) struct Shared {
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
    reader: MessageReader,
    /// Of a single copy, while its store is open.
    copy: Option<Weak<CopyFn>>,
    /// The engine's thread writes these three.
    pub(super) put_delay: Arc<PutDelay>,
    pub(super) admission: Arc<Admission>,
    pub(super) epoch: Arc<AtomicU64>,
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

/// Copies the store of a running queue manager into a directory, in three steps. The first does the slow preparations.
#[derive(Clone)]
pub struct CopyStore(pub Arc<CopyFn>);

/// What [`CopyStore`] calls.
pub type CopyFn = dyn Fn(&Path) -> Result<PinCopy, StoreError> + Send + Sync;

/// The second step is short: it fixes the position of the copy.
pub type PinCopy = Box<dyn FnOnce() -> Result<WriteCopy, StoreError> + Send>;

/// The third step writes the copy and returns its position. It tells its argument the bytes of each piece.
pub type WriteCopy = Box<dyn FnOnce(&mut dyn FnMut(usize)) -> Result<Position, StoreError> + Send>;

impl std::fmt::Debug for CopyStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CopyStore")
    }
}

/// A running queue manager.
#[derive(Debug, Clone)]
pub struct QueueManagerHandle {
    pub(super) shared: Arc<Shared>,
}

impl QueueManagerHandle {
    pub(super) fn new(
        name: QueueManagerName,
        jobs: mpsc::UnboundedSender<Job>,
        objects: watch::Receiver<Arc<QueueManager>>,
        clock: Clock,
        reader: MessageReader,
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

    /// Sends a job that needs no effect once the engine has stopped.
    fn notify(&self, job: Job) {
        drop(self.shared.jobs.send(job));
    }

    fn input(&self, input: Input) {
        self.notify(Job::Input(input));
    }

    /// Its memory for new messages.
    pub fn room(&self) -> &Room {
        &self.shared.room
    }

    /// Who uses its server-connection channels.
    pub fn instances(&self) -> &Arc<Instances> {
        &self.shared.instances
    }

    /// The sessions that applications have with it.
    pub fn sessions(&self) -> &Arc<Sessions> {
        &self.shared.sessions
    }

    /// When it was started.
    pub fn started(&self) -> Timestamp {
        self.shared.started
    }

    /// What its users may do.
    pub fn authorities(&self) -> &Authorities {
        &self.shared.authorities
    }

    pub fn dynamic_names(&self) -> &DynamicNames {
        &self.shared.dynamic_names
    }

    pub fn homes(&self) -> &LocalHomes {
        &self.shared.homes
    }

    /// Gives the engine the homes as of `index`, and then shows them.
    pub fn set_homes(&self, view: Option<HomeView>, index: u64) {
        let table = view.as_ref().map(|view| view.table().clone());
        if table.is_some() {
            self.notify(Job::Homes(index));
        }
        let is_known = match (&table, self.homes().table()) {
            (Some(new), Some(old)) => Arc::ptr_eq(new, &old) || (new.is_empty() && old.is_empty()),
            (new, old) => new.is_none() && old.is_none(),
        };
        if !is_known {
            self.connect().tell(request::SetHomes(table));
        }
        self.homes().publish(view, index);
    }

    /// Whether both lead to the same engine.
    pub fn is_same_run(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.shared, &other.shared)
    }

    /// Has the engine put an event message.
    pub fn report(&self, event: PcfMessage) {
        self.input(Input::PublishEvent(Box::new(event)));
    }

    /// The epoch in which this replica took over; 0 for a single copy.
    pub fn epoch(&self) -> u64 {
        self.shared.epoch.load(Ordering::Acquire)
    }

    pub fn is_replicated(&self) -> bool {
        self.epoch() > 0
    }

    /// Whether this is still the active replica, and no successor can start with older definitions. True of a single copy.
    pub async fn confirm(&self) -> bool {
        !self.is_replicated() || self.await_earlier_jobs().await
    }

    /// Waits until the engine has taken all earlier requests, and has sent their refusals. False if it has stopped.
    pub async fn await_earlier_jobs(&self) -> bool {
        let (answer, confirmed) = oneshot::channel();
        self.shared.jobs.send(Job::Confirm(answer)).is_ok() && confirmed.await.is_ok()
    }

    pub fn convert(&self, conversion: Conversion) {
        self.notify(Job::Convert(conversion));
    }

    /// For its thread to cancel when it has let go of its store.
    pub fn ended(&self) -> CancellationToken {
        self.shared.ended.clone()
    }

    /// Its name.
    #[must_use]
    pub fn name(&self) -> &QueueManagerName {
        &self.shared.name
    }

    /// Its clock.
    #[must_use]
    pub fn clock(&self) -> Clock {
        self.shared.clock
    }

    /// Its definitions, as its engine has them.
    #[must_use]
    pub fn objects(&self) -> Arc<QueueManager> {
        self.shared.objects.borrow().clone()
    }

    /// Reads a stored message beside the engine, for a dump; `None` if it has left its queue.
    pub async fn read(
        &self,
        queue: ObjectId,
        sequence: Sequence,
    ) -> Result<Option<Message>, String> {
        let reader = self.shared.reader.clone();
        let read = tokio::task::spawn_blocking(move || reader.message(queue, sequence));
        let read = read.await.map_err(|error| error.to_string())?;
        read.map_err(|error| error.to_string())
    }

    /// Long scans that change nothing take turns page by page, so that other reads wait behind one page at most.
    pub async fn scan_turn(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.shared.scan_turn.lock().await
    }

    /// The reader behind [`QueueManagerHandle::read`]. It blocks.
    pub fn reader(&self) -> MessageReader {
        self.shared.reader.clone()
    }

    /// Begins a copy of the store, on this thread. Call [`Self::copy_ended`] once it is written or dropped.
    pub fn copy_store(&self, directory: &Path) -> Result<PinCopy, StoreError> {
        let copy = self.shared.copy.as_ref().and_then(Weak::upgrade);
        let copy = copy.ok_or_else(|| StoreError::Failed {
            cause: format!("the store of {} is closed", self.name()),
        })?;
        copy(directory)
    }

    /// Lets the journal reuse the segments that a copy has kept.
    pub fn copy_ended(&self) {
        self.notify(Job::Copied);
    }

    /// A new connection. Dropping it backs its units of work out.
    #[must_use]
    pub fn connect(&self) -> Connection {
        let id = ConnectionId(self.shared.next_connection.fetch_add(1, Ordering::Relaxed));
        Connection {
            handle: self.clone(),
            id,
            producer: Producer::Connection(id),
        }
    }

    /// Tells of each new version of [`Self::objects`].
    pub fn watch_objects(&self) -> watch::Receiver<Arc<QueueManager>> {
        self.shared.objects.clone()
    }

    /// Gives the engine new definitions and waits until it has them, and until the readers that new records refuse have ended.
    pub async fn set_objects(&self, objects: Arc<QueueManager>, index: u64) -> Result<(), Failure> {
        let before = self.objects();
        let concerned = with_changed_records(&before, &objects);
        let (new, done) = NewDefinitions::prepare(&before, objects, index).await;
        drop(before);
        self.shared
            .jobs
            .send(Job::Definitions(new))
            .map_err(|_| stopping())?;
        if let Some(obsolete) = done.await.map_err(|_| stopping())? {
            tokio::task::spawn_blocking(move || drop(obsolete));
        }
        let sessions = self.sessions().clone();
        sessions.begin_round();
        // The node's periodic check follows other changes, so that a long script does not wait for all sessions at each line.
        if !concerned.is_empty() && sessions.count() > 0 {
            let recheck = move || sessions.recheck(|user| is_among(user, &concerned));
            tokio::task::spawn_blocking(recheck)
                .await
                .map_err(|_| stopping())?;
        }
        Ok(())
    }

    /// Lets the engine store the fields of this command version.
    pub fn set_command_version(&self, version: u32) {
        self.notify(Job::CommandVersion(version));
    }

    /// Tells the engine that the queue manager is to stop: what asks for it fails from now on (2161), the rest goes on.
    pub fn quiesce(&self) {
        self.input(Input::Quiesced);
    }

    /// Tells the engine that a sending channel is in another condition.
    pub fn channel_changed(&self, channel: ChannelName, health: ChannelHealth) {
        self.input(Input::ChannelChanged { channel, health });
    }

    /// Tells the engine that the clock may have stepped.
    pub fn clock_stepped(&self) {
        self.notify(Job::ClockStepped);
    }

    /// Counts an application as connected until the result is dropped.
    pub fn count_caller(&self) -> Arc<()> {
        Arc::clone(&self.shared.callers)
    }

    /// The sessions and single calls of applications.
    pub fn callers(&self) -> usize {
        Arc::strong_count(&self.shared.callers) - 1
    }

    /// Refuses puts from now on (2051).
    pub fn drain(&self) {
        self.notify(Job::Drain);
    }

    pub fn stop(&self) {
        self.notify(Job::Stop);
    }

    /// Resolves when the engine's thread has ended and has let go of its store.
    pub async fn stopped(&self) {
        self.shared.ended.cancelled().await;
    }
}

/// A connection to a queue manager.
#[derive(Debug)]
pub struct Connection {
    handle: QueueManagerHandle,
    id: ConnectionId,
    producer: Producer,
}

impl Connection {
    /// Its number: never another's for as long as the queue manager runs.
    pub const fn id(&self) -> ConnectionId {
        self.id
    }

    /// Makes its puts count as one producer with the others from this address, or else as a producer of their own.
    pub fn share_turns_with(&mut self, peer: Option<SocketAddr>) {
        self.producer = peer.map_or(Producer::Connection(self.id), Producer::Peer);
    }

    /// The queue manager.
    #[must_use]
    pub fn queue_manager(&self) -> &QueueManagerHandle {
        &self.handle
    }

    /// Asks and waits for the answer. If the caller gives up, a waiting get ends and takes nothing.
    ///
    /// # Errors
    /// The failure of the engine; 9007 if the queue manager stops.
    pub async fn ask<A: Ask>(&self, request: A) -> Result<A::Reply, Failure> {
        A::reply(self.ask_any(request.into(), None).await?).ok_or_else(unexpected)
    }

    async fn ask_any(&self, request: Request, page: Option<u32>) -> Result<Reply, Failure> {
        let is_read_only = request.is_read_only();
        let mut started = self.start_all(vec![request], page).await?;
        let (asked, answer) = started.pop().ok_or_else(stopping)?;
        let reply = answer.await.map_err(|_| stopping());
        asked.answered();
        reply?.map_err(|failure| reported(failure, is_read_only))
    }

    /// Sends the request, in order after those sent before, and leaves waiting to the caller.
    pub async fn start(&self, request: impl Into<Request>) -> Result<(Asked, Answering), Failure> {
        let mut started = self.start_all(vec![request.into()], None).await?;
        started.pop().ok_or_else(stopping)
    }

    /// As [`Connection::start`], for requests that the engine is to have at once: what they change is made durable by one sync.
    pub async fn start_together(
        &self,
        requests: Vec<Request>,
    ) -> Result<Vec<(Asked, Answering)>, Failure> {
        self.start_all(requests, None).await
    }

    /// As [`Connection::ask`], for a browse of up to so many messages: see [`Asking::page`].
    pub async fn ask_page(&self, browse: Request, messages: u32) -> Result<Reply, Failure> {
        self.ask_any(browse, Some(messages)).await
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
        let first = self.request_ids(count.into());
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
}

impl Connection {
    /// Says what the application calls itself: for the events that its calls may cause.
    pub fn introduce(&self, application: &str) {
        self.handle.input(Input::Connected {
            connection: self.id,
            application: application.to_owned(),
        });
    }

    /// Says whose connection this is, before the requests that follow. A name that `SUBUSER` cannot hold is replaced by its hash.
    pub fn run_as(&self, user: &ferrymq_authority::User) {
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
    pub fn introduce_once(&self, application: &str) {
        let events = self.handle.shared.objects.borrow().attributes.events;
        if [events.inhibit, events.local, events.remote].contains(&Enabled::Yes) {
            self.introduce(application);
        }
    }

    /// The first of `count` numbers for requests, each higher than those before.
    pub fn request_ids(&self, count: u64) -> RequestId {
        let next = &self.handle.shared.next_request;
        RequestId(next.fetch_add(count, Ordering::Relaxed))
    }

    /// Waits until the engine can be asked so many requests, which put so many bytes.
    pub async fn ready_for(&self, requests: u32, put_bytes: u64) -> Result<Permit, Failure> {
        let shared = &self.handle.shared;
        let reservation = match put_bytes {
            0 => None,
            bytes => Some(shared.reserve(self.producer, bytes).await?),
        };
        let permits = shared.permits.clone().acquire_many_owned(requests);
        Ok(Permit {
            _requests: permits.await.map_err(|_| stopping())?,
            producer: self.producer,
            reservation,
            turn: None,
        })
    }

    /// Sends requests, in order after those sent before.
    pub fn send(&self, requests: Vec<Asking>, permit: Option<Permit>) -> Result<(), Failure> {
        let job = Job::Ask {
            connection: self.id,
            requests,
            permit,
        };
        self.handle.shared.jobs.send(job).map_err(|_| stopping())
    }

    /// Says how many of the messages that were got in a unit of work the application was given.
    pub fn shown(&self, unit: UnitOfWorkId, messages: u64) {
        self.handle.input(Input::Shown {
            connection: self.id,
            unit,
            messages,
        });
    }

    /// Sends a request whose answer nobody needs. Unlike an answer, it makes no replica confirm its lead.
    pub fn tell(&self, request: impl Into<Request>) {
        self.handle.input(Input::Requests {
            connection: self.id,
            requests: vec![(self.request_ids(1), request.into())],
        });
    }

    /// Cancels a request that waits: it takes nothing, and is not answered any more.
    pub fn cancel(&self, id: RequestId) {
        self.handle.input(Input::Cancelled { id });
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.handle.input(Input::Disconnected {
            connection: self.id,
        });
    }
}

/// Where the answer to a request comes.
pub type Answering = oneshot::Receiver<Result<Reply, Failure>>;

/// A request that was sent; dropping it before it is answered cancels it.
#[derive(Debug)]
pub struct Asked {
    jobs: Option<mpsc::UnboundedSender<Job>>,
    id: RequestId,
}

impl Asked {
    /// The answer is here.
    pub fn answered(mut self) {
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
pub fn stopping() -> Failure {
    Failure::from(ReasonCode::STOPPING)
}

/// An internal error: a task has failed, or data of this node or another member cannot be decoded.
pub fn unexpected() -> Failure {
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
