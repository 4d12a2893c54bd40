//! Both ends with real queue managers: what a channel asks for is what an engine gives.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use ferrymq_engine::{
    ConnectionId, Effect, Engine, EngineBuilder, Event as EngineEvent, Input, ObjectName, Put,
    Request, RequestId, request,
};
use ferrymq_objects::{
    CHANNEL_INITIATION_QUEUE, DeliverySequence, Enabled, LocalQueue, ObjectMap, Queue, QueueBase,
    QueueManager, QueueManagerAttributes, QueueManagerEvents, RemoteQueue, Usage,
};
use ferrymq_types::{
    CHANNEL_HOPS_MAX, Epoch, ObjectId, Persistence, Position, Priority, QueueManagerId, ReasonCode,
    Timestamp,
};

use super::{
    Kind, NON_PERSISTENT, PERSISTENT, START, channel_name, qmgr, queue, receiver_config,
    sender_config, transmission,
};
use crate::{
    Answer, AskId, ChannelState, DeadLetterSetting, ReceiverConfig, ReceiverEffect, ReceiverFrame,
    ReceiverInput, ReceiverMca, SenderConfig, SenderEffect, SenderFrame, SenderInput, SenderMca,
    StopMode, StopStatus, UndeliveredAction,
};

fn local_queue(id: u64, name: &str, usage: Usage) -> (ferrymq_types::QueueName, Queue) {
    let definition = LocalQueue {
        base: QueueBase {
            id: ObjectId::new(id),
            name: queue(name),
            description: String::new(),
            put: Enabled::Yes,
            default_priority: Priority::default(),
            default_persistence: Persistence::NonPersistent,
            cap_expiry: None,
            kept: Default::default(),
            altered: START,
        },
        delivery_sequence: DeliverySequence::Fifo,
        usage,
        trigger: usage == Usage::Transmission,
        trigger_data: channel_name().to_string(),
        initiation_queue: Some(queue(CHANNEL_INITIATION_QUEUE)),
        created: START,
        ..LocalQueue::with_defaults(queue(name))
    };
    (queue(name), Queue::Local(definition))
}

/// `ROUND` of the other queue manager, which is `ROUND` here.
fn round(other: &str) -> (ferrymq_types::QueueName, Queue) {
    let Queue::Local(local) = local_queue(5, "ROUND", Usage::Normal).1 else {
        unreachable!()
    };
    let definition = RemoteQueue {
        base: local.base,
        remote_name: Some(queue("ROUND")),
        remote_queue_manager: Some(qmgr(other)),
        transmission_queue: Some(queue("QM2")),
    };
    (queue("ROUND"), Queue::Remote(definition))
}

fn definitions(name: &str, id: u8, dead_letter: bool) -> Arc<QueueManager> {
    Arc::new(QueueManager {
        attributes: QueueManagerAttributes {
            dead_letter_queue_name: dead_letter.then(|| queue("DLQ")),
            events: QueueManagerEvents {
                start_stop: Enabled::No,
                ..QueueManagerEvents::DEFAULT
            },
            ..QueueManagerAttributes::with_defaults(
                qmgr(name),
                QueueManagerId::new([id; 16]),
                START,
            )
        },
        queues: ObjectMap::from_iter([
            local_queue(1, "Q", Usage::Normal),
            local_queue(2, "DLQ", Usage::Normal),
            local_queue(3, "QM2", Usage::Transmission),
            local_queue(4, CHANNEL_INITIATION_QUEUE, Usage::Normal),
            round(if name == "QM1" { "QM2" } else { "QM1" }),
        ]),
        channels: ObjectMap::new(),
        processes: ObjectMap::new(),
        channel_rules: ObjectMap::new(),
        redelivery: ObjectMap::new(),
        dead_letter_rules: ObjectMap::new(),
        kept: ObjectMap::new(),
        authorities: ObjectMap::new(),
        changes: Default::default(),
        referrers: Default::default(),
        clusters: Default::default(),
        node: 1,
    })
}

/// An engine whose write sets are durable at once.
struct Host {
    engine: Engine,
    connection: ConnectionId,
    next_request: u64,
    asked: BTreeMap<RequestId, AskId>,
    answers: VecDeque<(AskId, Answer)>,
    triggers: u32,
}

impl Host {
    fn new(definitions: Arc<QueueManager>) -> Self {
        let builder = EngineBuilder::new(definitions, Epoch::new(1), Position::ZERO, START);
        Self {
            engine: builder.finish(&mut Vec::new()),
            connection: ConnectionId(1),
            next_request: 1,
            asked: BTreeMap::new(),
            answers: VecDeque::new(),
            triggers: 0,
        }
    }

    fn step(&mut self, now: Timestamp, input: Input) {
        let mut effects = Vec::new();
        self.engine.step(now, input, &mut effects);
        for effect in effects {
            match effect {
                Effect::Reply { id, reply, .. } => {
                    if let Some(ask) = self.asked.remove(&id) {
                        self.answers.push_back((ask, reply));
                    } else {
                        reply.expect("what a test asks for is done");
                    }
                }
                Effect::Report {
                    event: EngineEvent::TransmissionQueueTriggered { .. },
                    ..
                } => self.triggers += 1,
                Effect::Write(_) | Effect::Report { .. } => {}
                Effect::Fetch { .. }
                | Effect::ReadRows { .. }
                | Effect::ReadAhead { .. }
                | Effect::Spill { .. }
                | Effect::Forget { .. } => {
                    panic!("every body is in memory")
                }
            }
        }
    }

    fn ask(&mut self, now: Timestamp, ask: Option<AskId>, request: Request) {
        let id = RequestId(self.next_request);
        self.next_request += 1;
        if let Some(ask) = ask {
            self.asked.insert(id, ask);
        }
        let connection = self.connection;
        let input = Input::Requests {
            connection,
            requests: vec![(id, request)],
        };
        self.step(now, input);
    }

    fn cancel(&mut self, now: Timestamp, ask: AskId) {
        if let Some((id, _)) = self.asked.iter().find(|(_, a)| **a == ask) {
            let id = *id;
            self.asked.remove(&id);
            self.step(now, Input::Cancelled { id });
            let none = ReasonCode::NO_MSG_AVAILABLE;
            self.answers.push_back((ask, Err(none.into())));
        }
    }

    /// The conversation's connection is gone; the next one has another.
    fn disconnect(&mut self, now: Timestamp) {
        let connection = self.connection;
        self.step(now, Input::Disconnected { connection });
        self.connection = ConnectionId(connection.0 + 1);
        self.asked.clear();
        self.answers.clear();
    }

    fn depth(&self, name: &str) -> u64 {
        self.engine.depth(&queue(name)).unwrap_or(0)
    }
}

struct World {
    now: Timestamp,
    from: Host,
    to: Host,
    sender: SenderMca,
    receiver: Option<ReceiverMca>,
    receiver_config: ReceiverConfig,
    up: VecDeque<SenderFrame>,
    down: VecDeque<ReceiverFrame>,
    hold_down: bool,
    connecting: bool,
}

impl World {
    fn new(sender: SenderConfig, receiver_config: ReceiverConfig) -> Self {
        let has_dlq = |setting: &DeadLetterSetting| setting.queue().is_some();
        let mut world = Self {
            now: START,
            from: Host::new(definitions("QM1", 1, has_dlq(&sender.dead_letter))),
            to: Host::new(definitions("QM2", 2, has_dlq(&receiver_config.dead_letter))),
            sender: SenderMca::new(sender, 11),
            receiver: None,
            receiver_config,
            up: VecDeque::new(),
            down: VecDeque::new(),
            hold_down: false,
            connecting: false,
        };
        world.start();
        assert_eq!(world.sender.state(), ChannelState::Running);
        world
    }

    fn start(&mut self) {
        self.sender_input(SenderInput::StartRequested);
        self.settle();
    }

    fn put(&mut self, body: &str, to: &str, kind: Kind) {
        let message = transmission(body, to, kind);
        let put = Put::passing_on(&message, ObjectName::local(queue("QM2")));
        self.from.ask(self.now, None, put.into());
    }

    fn sender_input(&mut self, input: SenderInput) {
        let mut effects = Vec::new();
        self.sender.handle(self.now, input, &mut effects);
        for effect in effects {
            match effect {
                SenderEffect::Connect { .. } => self.connecting = true,
                SenderEffect::TakeCall | SenderEffect::EndCall(_) => panic!("nobody calls"),
                SenderEffect::Send(frame) => self.up.push_back(frame),
                SenderEffect::Disconnect => {
                    self.connecting = false;
                    while let Some(frame) = self.up.pop_front() {
                        self.receiver_input(ReceiverInput::FrameReceived(frame));
                    }
                    self.down.clear();
                    let text = String::new();
                    self.receiver_input(ReceiverInput::Disconnected { text });
                    self.receiver = None;
                }
                SenderEffect::Ask(requests) => {
                    for (ask, request) in requests {
                        self.from.ask(self.now, Some(ask), request);
                    }
                }
                SenderEffect::Cancel { ask } => self.from.cancel(self.now, ask),
                SenderEffect::SetTimer { .. }
                | SenderEffect::CancelTimer { .. }
                | SenderEffect::StateChanged(_)
                | SenderEffect::Report(_) => {}
            }
        }
    }

    fn receiver_input(&mut self, input: ReceiverInput) {
        let Some(receiver) = &mut self.receiver else {
            return;
        };
        let mut effects = Vec::new();
        receiver.handle(self.now, input, &mut effects);
        for effect in effects {
            match effect {
                ReceiverEffect::Send(frame) => self.down.push_back(frame),
                ReceiverEffect::Disconnect => self.to.disconnect(self.now),
                ReceiverEffect::Ask { ask, request } => self.to.ask(self.now, Some(ask), request),
                ReceiverEffect::SetTimer { .. }
                | ReceiverEffect::CancelTimer { .. }
                | ReceiverEffect::StateChanged(_)
                | ReceiverEffect::Report(_) => {}
            }
        }
    }

    /// A channel back: what was received is sent from there.
    fn turn_round(&mut self) {
        self.sender_input(SenderInput::StopRequested {
            mode: StopMode::Quiesce,
            status: StopStatus::Inactive,
        });
        self.settle();
        core::mem::swap(&mut self.from, &mut self.to);
        let mut sender = self.sender.config().clone();
        let receiver = &mut self.receiver_config;
        core::mem::swap(&mut sender.queue_manager, &mut receiver.queue_manager);
        core::mem::swap(&mut sender.queue_manager_id, &mut receiver.queue_manager_id);
        self.sender = SenderMca::new(sender, self.from.next_request.into());
        self.start();
    }

    fn turn(&mut self) -> bool {
        if let Some((ask, result)) = self.to.answers.pop_front() {
            self.receiver_input(ReceiverInput::Answered { ask, result });
        } else if let Some((ask, result)) = self.from.answers.pop_front() {
            self.sender_input(SenderInput::Answered { ask, result });
        } else if core::mem::take(&mut self.connecting) {
            self.receiver = Some(ReceiverMca::new(self.receiver_config.clone()));
            let peer = String::new();
            self.sender_input(SenderInput::Connected { peer });
        } else if let Some(frame) = self.up.pop_front() {
            self.receiver_input(ReceiverInput::FrameReceived(frame));
        } else if self.hold_down {
            return false;
        } else if let Some(frame) = self.down.pop_front() {
            if let Some(receiver) = &self.receiver {
                self.sender
                    .confirm_fast(receiver.fast_count().map(|it| it.received));
            }
            self.sender_input(SenderInput::FrameReceived(frame));
        } else if self.receiver.take_if(|r| r.is_closed()).is_some() {
            let text = "closed by the partner".into();
            self.sender_input(SenderInput::Disconnected { text });
        } else {
            return false;
        }
        true
    }

    fn settle(&mut self) {
        for _ in 0..10_000 {
            if !self.turn() {
                return;
            }
        }
        panic!("the world does not come to rest");
    }

    fn cut(&mut self) {
        self.up.clear();
        self.down.clear();
        self.hold_down = false;
        let text = String::new();
        self.receiver_input(ReceiverInput::Disconnected { text });
        self.receiver = None;
        let text = String::new();
        self.sender_input(SenderInput::Disconnected { text });
        self.settle();
    }
}

#[test]
fn persistent_and_fast_messages_arrive_and_leave_nothing_behind() {
    let mut world = World::new(sender_config(), receiver_config());
    for n in 0..10 {
        world.put(&format!("p{n}"), "Q", PERSISTENT);
        world.put(&format!("n{n}"), "Q", NON_PERSISTENT);
    }
    world.settle();
    assert_eq!(world.to.depth("Q"), 20);
    assert_eq!(world.from.depth("QM2"), 0);
    let status = world.sender.status();
    assert_eq!((status.last_number, status.counters.messages), (10, 20));
    assert!(!status.in_doubt);
}

#[test]
fn inv_h4_a_lost_confirmation_neither_loses_nor_repeats() {
    let mut world = World::new(sender_config(), receiver_config());
    world.hold_down = true;
    world.put("a", "Q", PERSISTENT);
    world.settle();
    assert_eq!((world.from.depth("QM2"), world.to.depth("Q")), (1, 1));
    world.cut();
    assert_eq!(world.sender.state(), ChannelState::Retrying);
    world.start();
    assert_eq!(world.sender.state(), ChannelState::Running);
    assert_eq!((world.from.depth("QM2"), world.to.depth("Q")), (0, 1));
    world.put("b", "Q", PERSISTENT);
    world.settle();
    assert_eq!((world.from.depth("QM2"), world.to.depth("Q")), (0, 2));
}

#[test]
fn inv_h4_a_link_that_breaks_at_any_step_neither_loses_nor_repeats() {
    for cut_at in 0..60 {
        let mut world = World::new(sender_config(), receiver_config());
        for body in ["a", "b", "c", "d", "e"] {
            world.put(body, "Q", PERSISTENT);
        }
        for _ in 0..cut_at {
            world.turn();
        }
        world.cut();
        world.start();
        assert_eq!(world.sender.state(), ChannelState::Running, "{cut_at}");
        assert_eq!(world.from.depth("QM2"), 0, "{cut_at}");
        assert_eq!(world.to.depth("Q"), 5, "{cut_at}");
        assert_eq!(world.sender.status().last_number, 5, "{cut_at}");
    }
}

#[test]
fn undeliverable_messages_go_to_the_receivers_dead_letter_queue() {
    let mut world = World::new(sender_config(), receiver_config());
    world.put("a", "MISSING", PERSISTENT);
    world.put("b", "MISSING", NON_PERSISTENT);
    world.put("c", "Q", PERSISTENT);
    world.settle();
    assert_eq!((world.to.depth("DLQ"), world.to.depth("Q")), (2, 1));
    assert_eq!(world.from.depth("QM2"), 0);
}

/// Source: IBM MQ, "Dead-letter queue processing": the length of the header counts, and nothing is cut off.
#[test]
fn a_message_that_does_not_fit_the_dead_letter_queue_with_its_header_goes_to_the_senders() {
    let mut world = World::new(sender_config(), receiver_config());
    let mut definitions = Arc::unwrap_or_clone(definitions("QM2", 2, true));
    match definitions.queues.get_mut(&queue("DLQ")) {
        Some(Queue::Local(dead_letter)) => dead_letter.max_message_length = 200,
        _ => unreachable!(),
    }
    let changed = Input::DefinitionsChanged(Arc::new(definitions));
    world.to.step(START, changed);
    // With 172 bytes of header one of them fits.
    world.put(&"x".repeat(100), "MISSING", PERSISTENT);
    world.put("a", "MISSING", PERSISTENT);
    world.settle();
    assert_eq!((world.to.depth("DLQ"), world.from.depth("DLQ")), (1, 1));
    assert_eq!(world.from.depth("QM2"), 0);
}

#[test]
fn refused_messages_go_to_the_senders_dead_letter_queue_even_a_whole_batch_of_them() {
    let mut receiver = receiver_config();
    receiver.dead_letter = DeadLetterSetting::Blank;
    let mut world = World::new(sender_config(), receiver);
    for body in ["a", "b", "c"] {
        world.put(body, "MISSING", PERSISTENT);
    }
    world.put("d", "Q", PERSISTENT);
    world.settle();
    assert_eq!((world.from.depth("DLQ"), world.from.depth("QM2")), (3, 0));
    assert_eq!(world.to.depth("Q"), 1);
    assert_eq!(world.sender.status().last_number, 4);
    assert_eq!(world.sender.state(), ChannelState::Running);
}

#[test]
fn inv_d3_without_any_dead_letter_queue_everything_stays() {
    let mut sender = sender_config();
    sender.dead_letter = DeadLetterSetting::Blank;
    // All in one batch.
    sender.channel.batch_interval = Duration::from_secs(5);
    let mut receiver = receiver_config();
    receiver.dead_letter = DeadLetterSetting::Blank;
    let mut world = World::new(sender, receiver);
    world.put("a", "Q", PERSISTENT);
    world.put("b", "MISSING", PERSISTENT);
    world.put("n", "MISSING", NON_PERSISTENT);
    world.settle();
    assert_eq!(world.sender.state(), ChannelState::Retrying);
    assert_eq!((world.from.depth("QM2"), world.to.depth("Q")), (2, 0));
}

#[test]
fn what_cannot_be_sent_goes_to_the_senders_dead_letter_queue_fast_or_not() {
    let mut world = World::new(sender_config(), receiver_config());
    let long = "x".repeat(1001);
    world.put(&long, "Q", PERSISTENT);
    world.put(&long, "Q", NON_PERSISTENT);
    world.put("a", "Q", PERSISTENT);
    world.settle();
    assert_eq!((world.from.depth("DLQ"), world.to.depth("Q")), (2, 1));
    assert_eq!(world.from.depth("QM2"), 0);
}

#[test]
fn a_stop_in_good_order_releases_the_transmission_queue() {
    let mut world = World::new(sender_config(), receiver_config());
    world.sender_input(SenderInput::StopRequested {
        mode: StopMode::Quiesce,
        status: StopStatus::Stopped,
    });
    world.settle();
    assert_eq!(world.sender.state(), ChannelState::Stopped);
    assert_eq!(world.from.engine.waiting_requests(), 0);
    world.put("a", "Q", PERSISTENT);
    assert_eq!(world.from.triggers, 1);
    world.start();
    assert_eq!(world.to.depth("Q"), 1);
}

#[test]
fn the_disconnect_interval_ends_by_the_wait_of_the_get() {
    let mut world = World::new(sender_config(), receiver_config());
    world.now = world.now.saturating_add(Duration::from_secs(6000));
    world.from.step(world.now, Input::Ticked);
    world.settle();
    assert_eq!(world.sender.state(), ChannelState::Inactive);
    world.put("a", "Q", PERSISTENT);
    assert_eq!(world.from.triggers, 1);
    world.sender_input(SenderInput::Triggered);
    world.settle();
    assert_eq!(world.to.depth("Q"), 1);
}

#[test]
fn a_message_that_arrives_while_the_channel_ends_triggers_it() {
    let mut world = World::new(sender_config(), receiver_config());
    world.now = world.now.saturating_add(Duration::from_secs(6000));
    world.from.step(world.now, Input::Ticked);
    // The get has ended and the channel has not closed its queue yet.
    world.put("a", "Q", PERSISTENT);
    world.settle();
    if world.from.triggers > 0 {
        world.sender_input(SenderInput::Triggered);
        world.settle();
    }
    assert_eq!(world.to.depth("Q"), 1);
}

#[test]
fn inv_d5_a_message_that_travels_in_a_circle_is_dead_lettered() {
    for kind in [PERSISTENT, NON_PERSISTENT] {
        let mut world = World::new(sender_config(), receiver_config());
        world.put("a", "ROUND", kind);
        let mut channels = 0;
        loop {
            world.settle();
            channels += 1;
            if world.to.depth("DLQ") > 0 {
                break;
            }
            assert_eq!(world.to.depth("QM2"), 1, "it goes on");
            assert!(channels < 100, "and on");
            world.turn_round();
        }
        assert_eq!(channels, CHANNEL_HOPS_MAX);
        let status = world.receiver.as_ref().unwrap().status();
        let key = (UndeliveredAction::DeadLettered, ReasonCode::ROUTE_LOOP);
        assert_eq!(status.counters.undelivered.get(&key), Some(&1));
        assert_eq!((world.from.depth("QM2"), world.to.depth("QM2")), (0, 0));
    }
}

#[test]
fn regression_a_message_beyond_any_limit_of_a_unit_of_work_is_dead_lettered_and_others_go_on() {
    let default = ferrymq_engine::Limits::default();
    for (write_set_bytes_max, unit_of_work_bytes_max) in [(20_000, u64::MAX), (u64::MAX, 20_000)] {
        let mut world = for_long_messages();
        world.to.engine.set_limits(ferrymq_engine::Limits {
            write_set_bytes_max,
            unit_of_work_bytes_max,
            ..default
        });
        for length in [1, 1, 30_000, 12_000, 12_000, 1] {
            world.put(&"x".repeat(length), "Q", PERSISTENT);
        }
        world.settle();
        assert_eq!(
            (
                world.to.depth("Q"),
                world.from.depth("DLQ"),
                world.from.depth("QM2")
            ),
            (5, 1, 0)
        );
        assert_eq!(world.sender.status().counters.retries, 0);
    }
}

#[test]
fn a_message_is_not_dead_lettered_because_other_units_of_work_hold_the_memory() {
    let mut world = for_long_messages();
    world.to.engine.set_limits(ferrymq_engine::Limits {
        unit_of_work_bytes_max: 20_000,
        ..Default::default()
    });
    let (long, id, connection) = ("x".repeat(12_000), super::batch_id(1), ConnectionId(99));
    let put = Put {
        syncpoint: Some(id),
        ..Put::passing_on(
            &super::message(&long, PERSISTENT),
            ObjectName::local(queue("Q")),
        )
    };
    let requests = vec![
        (RequestId(9001), Request::from(request::Begin { id })),
        (RequestId(9002), Request::Put(Box::new(put))),
    ];
    world.to.step(
        START,
        Input::Requests {
            connection,
            requests,
        },
    );
    world.put(&long, "Q", PERSISTENT);
    world.settle();
    let status = world.sender.status();
    assert_eq!(
        (status.state, status.in_doubt),
        (ChannelState::Retrying, false)
    );
    assert_eq!(
        world.sender.fault().unwrap().reason,
        Some(ReasonCode::STORAGE_NOT_AVAILABLE)
    );

    world.to.step(START, Input::Disconnected { connection });
    world.start();
    assert_eq!((world.to.depth("Q"), world.from.depth("QM2")), (1, 0));
}

fn for_long_messages() -> World {
    let (mut sender, mut receiver) = (sender_config(), receiver_config());
    sender.channel.base.max_message_length = 0;
    receiver.channel.base.max_message_length = 0;
    World::new(sender, receiver)
}
