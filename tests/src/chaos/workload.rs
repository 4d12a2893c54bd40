//! Producers and consumers that go on through every fault, and write down what they were told.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use ferrymq_client::{Client, ClientError, ConnectOptions, Session, wire};
use ferrymq_types::{ReasonCode, UnitOfWorkId};
use futures::future::select_ok;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::history::{Flow, Got, History, Name, Outcome, Put};
use crate::traffic::{get_from, is_passing};

/// How long a call may take before its connection is given up.
const CALL: Duration = Duration::from_secs(5);

/// No fault keeps a queue manager down this long.
const OUTAGE_MAX: Duration = Duration::from_secs(180);

/// Pause before a connection is tried again.
const AGAIN: Duration = Duration::from_millis(100);

/// How long a consumer waits for a message.
const WAIT_MS: u32 = 300;

/// Longest pause between two puts of a producer.
const PAUSE_MAX: Duration = Duration::from_millis(40);

/// A producer this many messages ahead waits for its consumer, but only so long: non-persistent messages may never arrive.
const AHEAD_MAX: u64 = 25;
const PAUSE_AHEAD: Duration = Duration::from_secs(2);

/// Sizes of data in bytes: mostly up to the first, now and then up to the second, which travels in chunks.
const LENGTHS_MAX: (usize, usize) = (4_000, 400_000);

/// Bytes of data that a queue takes, with a transmission header and a name.
const LONGEST: usize = 4_000_000;

/// Where the queue managers of a run are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Copies {
    /// Each is on the node of its number.
    Single,
    /// Each is active on any node.
    Replicated,
}

/// What all producers and consumers share.
#[derive(Debug)]
pub struct World {
    options: BTreeMap<usize, ConnectOptions>,
    copies: Copies,
    start: Instant,
    seed: u64,
    history: Mutex<History>,
    /// When the last message of a flow was consumed, and its number.
    reached: Mutex<BTreeMap<Flow, (Duration, u64)>>,
    producers_stop: AtomicBool,
    consumers_stop: AtomicBool,
    sessions: AtomicU32,
    /// Flows whose next message is as long as there can be.
    longest: Mutex<BTreeSet<Flow>>,
}

/// Why a call did not do what was asked.
pub(super) enum Trouble {
    /// The connection, or the node, is gone or too slow.
    Passing,
    /// It was refused: that should not be.
    Refused(String),
}

impl From<ClientError> for Trouble {
    fn from(error: ClientError) -> Self {
        const HANDOVER: [ReasonCode; 3] = [
            ReasonCode::STANDBY_Q_MGR,
            ReasonCode::Q_MGR_QUIESCING,
            ReasonCode::Q_MGR_STOPPING,
        ];
        if is_passing(&error) || HANDOVER.contains(&error.reason()) {
            Self::Passing
        } else {
            Self::Refused(format!("{error} ({})", error.reason()))
        }
    }
}

/// A connection of an application.
pub(super) struct Connection {
    /// The session ends with its client.
    pub(super) client: Client,
    pub(super) node: usize,
    pub(super) session: Session,
}

/// A call that takes too long has failed.
pub(super) async fn bounded<T>(
    call: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, Trouble> {
    match tokio::time::timeout(CALL, call).await {
        Ok(result) => result.map_err(Trouble::from),
        Err(_) => Err(Trouble::Passing),
    }
}

impl World {
    /// `options`: how an application connects to each queue manager.
    #[must_use]
    pub fn new(options: BTreeMap<usize, ConnectOptions>, seed: u64) -> Self {
        Self {
            options,
            copies: Copies::Single,
            start: Instant::now(),
            seed,
            history: Mutex::default(),
            reached: Mutex::default(),
            producers_stop: AtomicBool::new(false),
            consumers_stop: AtomicBool::new(false),
            sessions: AtomicU32::new(0),
            longest: Mutex::default(),
        }
    }

    /// Makes connections look for the active replica.
    pub(super) fn replicated(self) -> Self {
        Self {
            copies: Copies::Replicated,
            ..self
        }
    }

    pub(super) fn next_session(&self) -> u32 {
        self.sessions.fetch_add(1, Ordering::Relaxed)
    }

    /// What was seen so far.
    pub fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Time since the start.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.start.elapsed()
    }

    /// When the last message of each flow was consumed.
    #[must_use]
    pub fn reached(&self) -> BTreeMap<Flow, Duration> {
        let reached = self.reached.lock().unwrap_or_else(PoisonError::into_inner);
        reached.iter().map(|(flow, (at, _))| (*flow, *at)).collect()
    }

    /// How far the consumer of a flow is behind its producer.
    pub(super) fn behind(&self, name: Name) -> u64 {
        let reached = self.reached.lock().unwrap_or_else(PoisonError::into_inner);
        let last = reached.get(&name.flow).map_or(0, |(_, number)| *number);
        name.number.saturating_sub(last)
    }

    /// No more is put.
    pub fn stop_producers(&self) {
        self.producers_stop.store(true, Ordering::Release);
    }

    /// No more is got.
    pub fn stop_consumers(&self) {
        self.consumers_stop.store(true, Ordering::Release);
    }

    pub(super) fn is_producing(&self) -> bool {
        !self.producers_stop.load(Ordering::Acquire)
    }

    pub(super) fn is_consuming(&self) -> bool {
        !self.consumers_stop.load(Ordering::Acquire)
    }

    /// Writes down what should not happen.
    pub fn complain(&self, what: String) {
        eprintln!("{:7.1?} violation: {what}", self.now());
        self.history().complaints.push(what);
    }

    pub(super) fn random(&self, of: &str) -> StdRng {
        let seed = of.bytes().fold(self.seed, |seed, byte| {
            seed.wrapping_mul(31).wrapping_add(u64::from(byte))
        });
        StdRng::seed_from_u64(seed)
    }

    /// The next message of these flows is as long as there can be.
    pub(super) fn want_longest(&self, flows: impl Iterator<Item = Flow>) {
        let mut longest = self.longest.lock().unwrap_or_else(PoisonError::into_inner);
        longest.extend(flows);
    }

    fn is_longest(&self, flow: Flow) -> bool {
        let mut longest = self.longest.lock().unwrap_or_else(PoisonError::into_inner);
        longest.remove(&flow)
    }

    /// One connection more, if the queue manager takes it.
    pub(super) async fn try_connect(&self, number: usize) -> Option<Connection> {
        self.connect_once(number).await.ok()
    }

    async fn connect_once(&self, number: usize) -> Result<Connection, Trouble> {
        bounded(Box::pin(self.open(number))).await
    }

    pub(super) async fn open(&self, number: usize) -> Result<Connection, ClientError> {
        let (node, client) = match self.copies {
            Copies::Single => (number, Client::connect(&self.options[&number]).await?),
            Copies::Replicated => {
                let nodes = self.options.keys();
                select_ok(nodes.map(|node| Box::pin(self.wait_active(number, *node))))
                    .await?
                    .0
            }
        };
        let client = client.with_timeout(None);
        let session = client.session().await?;
        Ok(Connection {
            client,
            node,
            session,
        })
    }

    /// Waits until `node` serves the queue manager.
    async fn wait_active(
        &self,
        number: usize,
        node: usize,
    ) -> Result<(usize, Client), ClientError> {
        let options = ConnectOptions {
            retry_for: CALL,
            ..self.options[&node].clone()
        };
        let name = format!("QM{number}");
        loop {
            let client = Client::connect(&options)
                .await?
                .with_queue_manager(&name)
                .with_redirect(true);
            loop {
                match client.handshake().await {
                    Ok(_) => return Ok((node, client)),
                    Err(ClientError::Refused(_)) => tokio::time::sleep(AGAIN).await,
                    Err(_) => break,
                }
            }
        }
    }

    /// Puts a message until that is answered; it takes effect once.
    pub(super) async fn put_once(&self, name: Name, queue: &str, random: &mut StdRng) {
        let mut id = [0; 16];
        random.fill(&mut id);
        let mut put = crate::traffic::put_to(queue, name.data(100));
        put.unit_of_work_id = bytes::Bytes::copy_from_slice(&id);
        loop {
            let connection = self.connect(name.flow.from).await;
            match bounded(connection.session.put(put.clone(), None)).await {
                Ok(_) => return self.was_put([name], Outcome::Done),
                Err(Trouble::Passing) => {}
                Err(Trouble::Refused(why)) => {
                    return self.complain(format!("put {name}: {why}"));
                }
            }
        }
    }

    pub(super) async fn connect(&self, number: usize) -> Connection {
        let start = Instant::now();
        loop {
            assert!(
                start.elapsed() < OUTAGE_MAX,
                "QM{number} accepts no connection"
            );
            match self.connect_once(number).await {
                Ok(connection) => return connection,
                Err(Trouble::Passing) => {}
                Err(Trouble::Refused(why)) => self.complain(format!("connect: {why}")),
            }
            tokio::time::sleep(AGAIN).await;
        }
    }

    /// How a unit of work ended whose end was not answered.
    async fn outcome(&self, number: usize, id: UnitOfWorkId) -> Outcome {
        loop {
            let connection = self.connect(number).await;
            let request = wire::GetUnitOfWorkRequest {
                unit_of_work_id: bytes::Bytes::copy_from_slice(id.as_bytes()),
                ..wire::GetUnitOfWorkRequest::default()
            };
            let asked = Box::pin(connection.client.get_unit_of_work(request));
            match bounded(asked).await {
                Ok(answer) => {
                    return match answer.state() {
                        wire::UnitOfWorkState::Committed => Outcome::Done,
                        wire::UnitOfWorkState::BackedOut => Outcome::NotDone,
                        // Its commit may be under way on a connection that the node does not know to be dead.
                        wire::UnitOfWorkState::Unknown | wire::UnitOfWorkState::Unspecified => {
                            Outcome::Unknown
                        }
                    };
                }
                Err(Trouble::Passing) => {}
                Err(Trouble::Refused(why)) => self.complain(format!("outcome: {why}")),
            }
        }
    }

    /// Records a get from a local flow, whose order is not checked.
    pub(super) fn was_got(&self, data: &[u8], outcome: Outcome) {
        self.record_get(data, outcome, 0, false);
    }

    pub(super) fn record_get(&self, data: &[u8], outcome: Outcome, session: u32, again: bool) {
        let Some(name) = Name::of(data) else {
            let start = String::from_utf8_lossy(&data[..data.len().min(60)]);
            return self.complain(format!("C6: got a message that nobody put: {start}"));
        };
        let at = self.now();
        self.history().gets.push(Got {
            name,
            session,
            again,
            outcome,
            at,
        });
        if outcome == Outcome::Done {
            let mut reached = self.reached.lock().unwrap_or_else(PoisonError::into_inner);
            let last = reached.get(&name.flow).map_or(0, |(_, number)| *number);
            reached.insert(name.flow, (at, name.number.max(last)));
        }
    }

    pub(super) fn was_put(&self, names: impl IntoIterator<Item = Name>, outcome: Outcome) {
        let puts = names.into_iter().map(|name| Put { name, outcome });
        self.history().puts.extend(puts);
    }
}

/// Puts messages of one flow until it is told to stop.
pub async fn produce(world: Arc<World>, flow: Flow) {
    let mut producer = Producer {
        random: world.random(&format!("put {flow}")),
        world,
        flow,
        next: 0,
        connection: None,
    };
    while producer.world.is_producing() {
        if producer.random.random_bool(0.5) {
            producer.put_alone().await;
        } else {
            Box::pin(producer.put_together()).await;
        }
        let pause = producer.random.random_range(Duration::ZERO..PAUSE_MAX);
        let last = Name {
            flow,
            number: producer.next,
        };
        // On a slow machine queues would grow until nothing new arrives in time.
        let start = Instant::now();
        while producer.world.behind(last) > AHEAD_MAX && start.elapsed() < PAUSE_AHEAD {
            tokio::time::sleep(AGAIN).await;
        }
        tokio::time::sleep(pause).await;
    }
}

struct Producer {
    world: Arc<World>,
    flow: Flow,
    next: u64,
    connection: Option<Connection>,
    random: StdRng,
}

impl Producer {
    fn name(&mut self) -> Name {
        self.next += 1;
        Name {
            flow: self.flow,
            number: self.next,
        }
    }

    fn put(&mut self, name: Name) -> wire::PutRequest {
        let length = if self.world.is_longest(self.flow) {
            LONGEST
        } else if self.random.random_bool(0.01) {
            self.random.random_range(0..LENGTHS_MAX.1)
        } else {
            self.random.random_range(0..LENGTHS_MAX.0)
        };
        let persistence = if self.flow.persistent {
            wire::Persistence::Persistent
        } else {
            wire::Persistence::NonPersistent
        };
        let data = name.data(length);
        let put = crate::traffic::put_to(&format!("OUT.{}", self.flow.to), data);
        crate::traffic::described(put, |d| d.set_persistence(persistence))
    }

    fn unit_of_work(&mut self) -> UnitOfWorkId {
        let mut id = [0; 16];
        self.random.fill(&mut id);
        UnitOfWorkId::new(id)
    }

    async fn session(&mut self) -> &Session {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.world.connect(self.flow.from).await,
        };
        &self.connection.insert(connection).session
    }

    /// One put. A persistent one is repeated under its id until it is answered, and takes effect once.
    async fn put_alone(&mut self) {
        let name = self.name();
        let mut put = self.put(name);
        if self.flow.persistent {
            let id = self.unit_of_work();
            put.unit_of_work_id = bytes::Bytes::copy_from_slice(id.as_bytes());
        }
        let outcome = loop {
            let put = put.clone();
            match bounded(self.session().await.put(put, None)).await {
                Ok(_) => break Outcome::Done,
                Err(Trouble::Passing) => self.connection = None,
                Err(Trouble::Refused(why)) => {
                    self.world.complain(format!("put {name}: {why}"));
                    break Outcome::NotDone;
                }
            }
            if !self.flow.persistent {
                break Outcome::Unknown;
            }
        };
        self.world.was_put([name], outcome);
    }

    /// Some puts in a unit of work, which is sometimes backed out.
    async fn put_together(&mut self) {
        let id = self.unit_of_work();
        let count = self.random.random_range(1..6);
        let names: Vec<Name> = (0..count).map(|_| self.name()).collect();
        let puts: Vec<wire::PutRequest> = names.iter().map(|name| self.put(*name)).collect();
        let back_out = self.random.random_bool(0.15);
        let mut ending = false;
        let session = self.session().await;
        let work = async {
            session.begin(Some(id)).await?;
            for put in puts {
                session.put(put, Some(id)).await?;
            }
            if back_out {
                return session.back(id).await;
            }
            ending = true;
            session.commit(id).await
        };
        let outcome = match bounded(work).await {
            Ok(()) if back_out => Outcome::NotDone,
            Ok(()) => Outcome::Done,
            Err(trouble) => {
                if let Trouble::Refused(why) = trouble {
                    self.world.complain(format!("puts of {}: {why}", names[0]));
                }
                self.connection = None;
                if ending {
                    Box::pin(self.world.outcome(self.flow.from, id)).await
                } else {
                    Outcome::NotDone
                }
            }
        };
        self.world.was_put(names, outcome);
    }
}

/// Gets what arrives at a queue manager, some messages at a time, until it is told to stop.
pub async fn consume(world: Arc<World>, number: usize) {
    let mut random = world.random(&format!("get {number}"));
    while world.is_consuming() {
        let connection = world.connect(number).await;
        let session = world.next_session();
        while world.is_consuming() {
            let work = unit_of_gets(&world, &connection, session, number, &mut random);
            if !Box::pin(work).await {
                break;
            }
        }
    }
}

/// One unit of work of a consumer. Says whether its connection is still good.
async fn unit_of_gets(
    world: &World,
    connection: &Connection,
    number_of_session: u32,
    number: usize,
    random: &mut StdRng,
) -> bool {
    let mut id = [0; 16];
    random.fill(&mut id);
    let id = UnitOfWorkId::new(id);
    let back_out = random.random_bool(0.15);
    let mut gets = Vec::new();
    let mut ending = false;
    let session = &connection.session;
    let work = async {
        session.begin(Some(id)).await?;
        // On a slow machine a full batch would time out again and again.
        let start = Instant::now();
        while gets.len() < 20 && start.elapsed() < CALL / 4 {
            let get = wire::GetRequest {
                wait_ms: if gets.is_empty() { WAIT_MS } else { 0 },
                ..get_from("IN")
            };
            let Some(message) = session.get(get, Some(id)).await? else {
                break;
            };
            gets.push(message);
        }
        if back_out {
            return session.back(id).await;
        }
        ending = true;
        session.commit(id).await
    };
    let (outcome, good) = match bounded(work).await {
        Ok(()) if back_out => (Outcome::NotDone, true),
        Ok(()) => (Outcome::Done, true),
        Err(trouble) => {
            if let Trouble::Refused(why) = trouble {
                world.complain(format!("gets of QM{number}: {why}"));
            }
            if ending {
                (Box::pin(world.outcome(number, id)).await, false)
            } else {
                (Outcome::NotDone, false)
            }
        }
    };
    for message in gets {
        let again = message.descriptor.is_some_and(|d| d.backout_count > 0);
        world.record_get(&message.data, outcome, number_of_session, again);
    }
    good
}
