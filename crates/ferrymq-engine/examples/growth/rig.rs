//! An engine that is filled along one dimension, and the cost of each input to it.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hint::black_box;
use std::io::Write;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ferrymq_engine::{
    ConnectionId, Context, Effect, Engine, EngineBuilder, Failure, Get, HandleId, Input, InputUse,
    JmsSubscription, Limits, Object, ObjectName, OpenOptions, Presence, Put, PutOptions, Reply,
    Request, RequestId, Source, TopicName, count_work, request,
};
use ferrymq_objects::{
    Action, Attributes, Command, Definitions, HomeTable, KeptKind, KeptName, LocalQueue,
    ObjectKind, Queue, QueueManager, TopicTree, Usage, changed_keys,
};
use ferrymq_selector::Selector;
use ferrymq_types::{
    AttributeValue, Epoch, Home, HomeKey, HomeState, MessageDescriptor, ObjectId, Persistence,
    Position, QueueManagerId, QueueName, Timestamp, UnitOfWorkId,
};

pub(crate) const MODEL: &str = "MODEL";
pub(crate) const CHANNEL: &str = "TO.OTHER";
const DAY: Duration = Duration::from_secs(86_400);
const START: Timestamp = Timestamp::from_millis(1_000_000_000);
const WATCHER: ConnectionId = ConnectionId(1);
const WATCH: RequestId = RequestId(1);
/// Several times the private caches of a core.
const BALLAST_BYTES: usize = 8 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dimension {
    /// On `DEEP`.
    Messages,
    /// Waiting on `AWAITED`.
    Consumers,
    /// Consumers of `AWAITED` that each wait for another property value.
    Selectors,
    /// Durable, each with its own topic, home and managed queue; and half as many that commands define.
    Subscriptions,
    /// Half as many of each kind: dynamic, with a message and a consumer, and with a dead letter. As many topic objects.
    Queues,
    /// Each with a handle and an uncommitted put.
    Connections,
}

/// The number of steps, and the entries and time of the largest.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Cost {
    pub(crate) steps: usize,
    pub(crate) entries: usize,
    pub(crate) time: Duration,
}

pub(crate) fn name<T: std::str::FromStr<Err: Debug>>(text: &str) -> T {
    text.parse().expect("a valid name")
}

pub(crate) fn attributes(kind: ObjectKind, pairs: &[(&str, &str)]) -> Attributes {
    let read = pairs.iter().map(|&(keyword, value)| {
        let spec = kind.attribute(keyword).expect("a keyword");
        let value = match value {
            "" => AttributeValue::Flag(true),
            text => spec.form.read(text).expect("a value"),
        };
        (keyword.to_owned(), value)
    });
    read.collect()
}

pub(crate) fn topic(string: &str) -> TopicName {
    TopicName {
        object: String::new(),
        string: string.to_owned(),
    }
}

pub(crate) fn selector(text: &str) -> Option<Arc<Selector>> {
    Some(Arc::new(Selector::parse(text).expect("a selector")))
}

pub(crate) fn message(queue: &str, syncpoint: Option<UnitOfWorkId>) -> Put {
    Put {
        object: Object::Named(ObjectName::local(name(queue))),
        descriptor: MessageDescriptor::default(),
        priority: None,
        persistence: Some(Persistence::Persistent),
        header: Bytes::new(),
        body: Bytes::from_static(b"body"),
        context: Context::Default,
        options: PutOptions::default(),
        syncpoint,
        logical_order: false,
        token: None,
    }
}

pub(crate) fn durable(name: &str) -> Request {
    let wanted = JmsSubscription {
        name: Some(name.to_owned()),
        topic: topic(name),
        durable: true,
        shared: true,
        ..JmsSubscription::default()
    };
    request::AttachSubscription(Box::new(wanted)).into()
}

fn add_queue(definitions: &mut QueueManager, number: u64, usage: Usage) {
    let name: QueueName = name(&format!("Q.{number}"));
    let mut queue = LocalQueue::with_defaults(name.clone());
    (queue.base.id, queue.usage) = (ObjectId::new(1_000_000 + number), usage);
    definitions.queues.insert(name, Queue::Local(queue));
}

fn add_topic(definitions: &mut QueueManager, number: u64) {
    let named = |it: &str| KeptName::new(KeptKind::Topic, it).expect("a valid name");
    let (mut topic, text) = (
        definitions.kept[&named("TOPIC")].clone(),
        format!("T.{number}"),
    );
    (topic.name, topic.id) = (named(&text), ObjectId::new(2_000_000 + number));
    topic.kept = attributes(ObjectKind::Kept(KeptKind::Topic), &[("TOPICSTR", &text)]);
    definitions.kept.insert(topic.name.clone(), topic);
}

pub(crate) fn define(kind: ObjectKind, name: &str, pairs: &[(&str, &str)]) -> Action {
    Action::Define {
        kind,
        name: name.into(),
        attributes: attributes(kind, pairs),
        like: None,
        replace: true,
    }
}

/// QM1 is a member of a uniform cluster, which adds work to several requests.
fn definitions() -> Definitions {
    let queue = |name: &str| define(ObjectKind::LocalQueue, name, &[("MAXDEPTH", "999999")]);
    let dead = [("DEADQ", AttributeValue::text("DLQ"))];
    let actions = [
        queue("DEEP"),
        queue("AWAITED"),
        queue("BUSY"),
        queue("SMALL"),
        queue("DLQ"),
        define(
            ObjectKind::Kept(KeptKind::Topic),
            "TOPIC",
            &[("TOPICSTR", "topic")],
        ),
        Action::AlterQueueManager {
            attributes: dead.into_iter().collect(),
        },
        define(ObjectKind::ModelQueue, MODEL, &[("DEFTYPE", "TEMPDYN")]),
        define(ObjectKind::LocalQueue, "OTHER", &[("USAGE", "XMITQ")]),
        define(
            ObjectKind::RemoteQueue,
            "REMOTE",
            &[("RNAME", "Q"), ("RQMNAME", "OTHER")],
        ),
        define(
            ObjectKind::SenderChannel,
            CHANNEL,
            &[("CONNAME", "other(1414)"), ("XMITQ", "OTHER")],
        ),
    ];
    let (mut all, mut index) = (Definitions::new(), 0_u8);
    all.command_version = Command::VERSION;
    let mut apply = |member: u8, action| {
        index += 1;
        let command = Command::new(
            name(&format!("QM{member}")),
            START,
            [index; 16],
            None,
            action,
        );
        all.apply(index.into(), &command).expect("a valid command");
    };
    for member in [1, 2] {
        let (id, node) = (QueueManagerId::new([member; 16]), member.into());
        apply(member, Action::CreateQueueManager { id, node });
        let (kind, pairs) = (
            ObjectKind::ClusterReceiverChannel,
            [("CONNAME", "host"), ("CLUSTER", "C")],
        );
        apply(member, define(kind, &format!("TO.QM{member}"), &pairs));

        let attributes = [("UNICLUS", AttributeValue::text("C"))]
            .into_iter()
            .collect();
        apply(member, Action::AlterQueueManager { attributes });
    }
    actions.into_iter().for_each(|action| apply(1, action));
    all
}

fn variant(kind: &str, value: &impl Debug) -> String {
    let mut start = [b' '; 32];
    // It fails when the buffer is full, which spares the rest of a large request.
    drop(write!(start.as_mut_slice(), "{value:?}"));
    let text = String::from_utf8_lossy(&start);
    let variant = text.split([' ', '(']).next().unwrap_or_default();
    format!("{kind}::{variant}")
}

pub(crate) struct Rig {
    engine: Engine,
    definitions: Definitions,
    homes: HomeTable,
    /// The last one that the engine announced.
    presence: Option<Arc<Presence>>,
    pub(crate) connection: ConnectionId,
    pub(crate) now: Timestamp,
    pub(crate) is_timed: bool,
    last_number: u64,
    ballast: Vec<u8>,
    /// By row, since they were last taken.
    pub(crate) costs: BTreeMap<String, Cost>,
}

impl Rig {
    pub(crate) fn filled(dimension: Dimension, size: u64) -> Self {
        let (mut definitions, me) = (definitions(), name("QM1"));
        if dimension == Dimension::Queues {
            let own = Arc::make_mut(
                definitions
                    .queue_managers
                    .get_mut(&me)
                    .expect("it was created"),
            );
            for (number, usage) in
                (0..size).zip([Usage::Normal, Usage::DeadLetter].into_iter().cycle())
            {
                add_queue(own, number, usage);
                add_topic(own, number);
            }
        }
        let own = definitions.known_by(&me).expect("it was created");
        let mut builder = EngineBuilder::new(own, Epoch::new(1), Position::ZERO, START);
        builder.limits(Limits {
            unit_of_work_idle_max: Some(DAY),
            ..Limits::default()
        });
        let mut engine = builder.finish(&mut Vec::new());
        engine.raise_command_version(Command::VERSION);
        let mut rig = Self {
            engine,
            definitions,
            homes: HomeTable::default(),
            presence: None,
            connection: ConnectionId(0),
            now: START,
            is_timed: false,
            last_number: size + 100,
            ballast: vec![1; BALLAST_BYTES],
            costs: BTreeMap::new(),
        };
        (0..size).for_each(|number| rig.add(dimension, number));
        rig.add_home(HomeKey::Default);
        rig.watch("Request::WatchPresence");
        rig.costs.clear();
        // Otherwise the timers that are due would count in the ticks of a listing.
        rig.tick();
        rig
    }

    pub(crate) fn definitions(&self) -> Arc<QueueManager> {
        self.definitions
            .known_by(&name("QM1"))
            .expect("it was created")
    }

    /// Evicts the engine from the core's caches. A pass over a large engine does that by itself, so a small one would otherwise
    /// be the only one that is measured warm.
    pub(crate) fn cool(&self) {
        if self.is_timed {
            black_box(black_box(&self.ballast).contains(&0));
        }
    }

    pub(crate) fn apply(&mut self, row: &str, action: Action) {
        let index = self.number();
        let command = Command::new(
            name("QM1"),
            self.now,
            u128::from(index).to_le_bytes(),
            None,
            action,
        );
        self.definitions
            .apply(index, &command)
            .expect("a valid command");
        // As in the runtime, the engine neither builds the topic tree nor frees what it replaces.
        let (before, after) = (Arc::clone(self.engine.queue_manager()), self.definitions());
        if changed_keys(&before.kept, &after.kept).any(|it| it.kind() == KeptKind::Topic) {
            self.engine.prepare_topics(TopicTree::new(&after));
        }
        self.cool();
        self.step(row, Input::DefinitionsChanged(after));
        drop(self.engine.take_obsolete());
        while self.engine.is_adopting_definitions() || self.engine.is_refiling() {
            self.step(row, Input::Ticked);
        }
    }

    pub(crate) fn add_home(&mut self, key: HomeKey) {
        let home = Home::new(name("QM1"), HomeState::Active, self.number());
        self.homes.set(key, Some(home));
        let request = request::SetHomes(Some(Arc::new(self.homes.clone())));
        self.send_as("Request::SetHomes", request);
    }

    /// Lets a minute pass, and runs all pages of the work that is due then.
    pub(crate) fn tick(&mut self) {
        self.cool();
        let mut due = Some(self.now.saturating_add(Duration::from_secs(61)));
        while let Some(at) = due {
            self.now = self.now.max(at);
            self.input(Input::Ticked);
            due = self
                .engine
                .next_tick()
                .filter(|at| at.since(self.now) <= Duration::from_millis(1));
        }
    }

    /// Runs all ticks of a period.
    pub(crate) fn run_for(&mut self, row: &str, period: Duration) {
        self.cool();
        let end = self.now.saturating_add(period);
        while let Some(at) = self.engine.next_tick().filter(|at| *at <= end) {
            self.now = self.now.max(at);
            self.step(row, Input::Ticked);
        }
    }

    fn add(&mut self, dimension: Dimension, number: u64) {
        if dimension != Dimension::Messages {
            self.connect();
        }
        match dimension {
            Dimension::Messages => self.put(message("DEEP", None)),
            Dimension::Consumers => {
                self.wait(None);
            }
            Dimension::Selectors => {
                self.wait(selector(&format!("tenant = 't{number}'")));
            }
            Dimension::Subscriptions => {
                self.ask(durable(&format!("s{number}")));
                self.add_home(HomeKey::Subscription(format!("s{number}")));
                if number.is_multiple_of(2) {
                    let (kind, name) = (
                        ObjectKind::Kept(KeptKind::Subscription),
                        format!("D{number}"),
                    );
                    self.apply(
                        "Input::DefinitionsChanged",
                        define(kind, &name, &[("TOPICSTR", &name), ("DEST", "SMALL")]),
                    );
                }
            }
            Dimension::Queues => {
                let queue = format!("Q.{number}");
                self.put(message(&queue, None));
                if number.is_multiple_of(2) {
                    self.put(message(&queue, None));
                    let (handle, _) = self.open(&queue);
                    self.ask(Get::of(Source::Handle(handle)));
                } else {
                    self.open(MODEL);
                }
            }
            Dimension::Connections => {
                self.open("BUSY");
                let unit = self.begin();
                self.put(message("BUSY", Some(unit)));
            }
        }
    }

    pub(crate) const fn number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    pub(crate) fn unit(&mut self) -> UnitOfWorkId {
        UnitOfWorkId::new(u128::from(self.number()).to_le_bytes())
    }

    pub(crate) fn id_of(&self, queue: &str) -> ObjectId {
        self.engine.queue_id(&name(queue)).expect("a local queue")
    }

    #[allow(
        clippy::disallowed_methods,
        reason = "it measures the engine from outside"
    )]
    pub(crate) fn step(&mut self, row: &str, input: Input) -> Vec<Effect> {
        let (mut effects, started) = (Vec::with_capacity(8), Instant::now());
        let (_, entries) = count_work(|| {
            self.engine.step(self.now, input, &mut effects);
            self.engine.next_tick()
        });
        let time = if self.is_timed {
            started.elapsed()
        } else {
            Duration::ZERO
        };
        let cost = self.costs.entry(row.to_owned()).or_default();
        (cost.entries, cost.time) = (cost.entries.max(entries), cost.time.max(time));
        cost.steps += 1;
        for effect in &effects {
            if let Effect::Reply {
                id: WATCH, reply, ..
            } = effect
            {
                let Ok(Reply::Presence(presence)) = reply else {
                    panic!("no presence: {reply:?}");
                };
                self.presence.clone_from(presence);
                let later = self.watch(row);
                effects.extend(later);
                break;
            }
        }
        effects
    }

    /// As in the runtime, a watcher holds the presence, so the engine does not free the one that it replaces.
    fn watch(&mut self, row: &str) -> Vec<Effect> {
        let watch = request::WatchPresence(self.presence.clone());
        let (connection, requests) = (WATCHER, vec![(WATCH, watch.into())]);
        self.step(
            row,
            Input::Requests {
                connection,
                requests,
            },
        )
    }

    pub(crate) fn input(&mut self, input: Input) {
        self.step(&variant("Input", &input), input);
    }

    /// Returns `None` if the request waits.
    pub(crate) fn send_as(
        &mut self,
        row: &str,
        request: impl Into<Request>,
    ) -> Option<Result<Reply, Failure>> {
        let request = request.into();
        let is_expected = request.reply_check();
        let asked = RequestId(self.number());
        let input = Input::Requests {
            connection: self.connection,
            requests: vec![(asked, request)],
        };
        let mut effects = self.step(row, input);
        while self.engine.has_paused_walks() {
            effects.extend(self.step(row, Input::Ticked));
        }
        effects.into_iter().find_map(|effect| match effect {
            Effect::Reply { id, reply, .. } if id == asked => {
                assert!(reply.clone().map_or(true, is_expected), "{row}: {reply:?}");
                Some(reply)
            }
            _ => None,
        })
    }

    /// For a request that may wait or be refused.
    pub(crate) fn send(&mut self, request: impl Into<Request>) {
        let request = request.into();
        self.send_as(&variant("Request", &request), request);
    }

    pub(crate) fn ask(&mut self, request: impl Into<Request>) -> Reply {
        let request = request.into();
        let row = variant("Request", &request);
        match self.send_as(&row, request) {
            Some(Ok(reply)) => reply,
            other => panic!("{row}: {other:?}"),
        }
    }

    pub(crate) fn connect(&mut self) {
        self.connection = ConnectionId(self.number());
        self.input(Input::Connected {
            connection: self.connection,
            application: "growth".to_owned(),
        });
    }

    pub(crate) fn put(&mut self, put: Put) {
        self.ask(put);
    }

    pub(crate) fn begin(&mut self) -> UnitOfWorkId {
        let id = self.unit();
        self.ask(request::Begin { id });
        id
    }

    /// Returns the handle and the resolved name.
    pub(crate) fn open(&mut self, queue: &str) -> (HandleId, QueueName) {
        self.open_selecting(queue, None)
    }

    fn open_selecting(
        &mut self,
        queue: &str,
        selector: Option<Arc<Selector>>,
    ) -> (HandleId, QueueName) {
        let options = OpenOptions {
            input: Some(InputUse::Shared),
            browse: true,
            output: true,
            inquire: true,
            set: true,
            ..OpenOptions::default()
        };
        let open = request::Open {
            name: ObjectName::local(name(queue)),
            options,
            dynamic_name: (queue == MODEL).then(|| "REPLY.*".to_owned()),
            selector,
        };
        let Reply::Opened(opened) = self.ask(open) else {
            panic!("{queue} was not opened");
        };
        (opened.handle, name(&opened.resolved_queue))
    }

    /// Starts a consumer of `AWAITED`.
    pub(crate) fn wait(&mut self, selector: Option<Arc<Selector>>) -> RequestId {
        let ((handle, _), id) = (self.open_selecting("AWAITED", selector), self.unit());
        self.ask(request::BeginPrefetch { id });
        let get = Get {
            wait_until: Some(START.saturating_add(DAY)),
            ..Get::of(Source::Handle(handle))
        };
        let answer = self.send_as("Request::Get", Request::Get(get));
        assert!(answer.is_none(), "{answer:?}");
        RequestId(self.last_number)
    }
}
