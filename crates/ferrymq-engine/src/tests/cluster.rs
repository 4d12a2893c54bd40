//! Queues of clusters: which queue manager a message goes to, where it waits, and what becomes of it when its channel is in trouble.

use std::sync::Arc;

use ferrymq_objects::{
    Action, AttributeValue, Binding, Command, Definitions, ObjectKind, QueueManager,
};
use ferrymq_types::{MessageDescriptor, QueueManagerId, ReasonCode, Timestamp, TransmissionHeader};

use super::harness::{C1, World, channel_name, named, put, put_np, qmgr_name, queue_name, unit};
use super::sender::MCA;
use crate::{
    ChannelHealth, Closing, HandleId, Input, Limits, Object, ObjectName, OpenOptions, Opened, Put,
    Reply, request,
};

type Pair = (&'static str, AttributeValue);

pub(super) fn text(t: &str) -> AttributeValue {
    AttributeValue::Text(t.to_owned())
}

pub(super) fn word(w: &str) -> AttributeValue {
    AttributeValue::Word(w.to_owned())
}

const fn number(n: u64) -> AttributeValue {
    AttributeValue::Number(n)
}

/// QM1 to QM4 in cluster C, and the engine of QM1.
pub(super) struct Bench {
    pub(super) definitions: Definitions,
    pub(super) w: World,
}

impl Bench {
    /// `Q` is on QM2 to QM4, and bound to none of them by default.
    pub(super) fn new() -> Self {
        Self::with_limits(Limits::default())
    }

    pub(super) fn with_limits(limits: Limits) -> Self {
        let mut definitions = Definitions::new();
        for n in 1..=4 {
            let action = Action::CreateQueueManager {
                id: QueueManagerId::new([n; 16]),
                node: u64::from(n),
            };
            apply(&mut definitions, &format!("QM{n}"), action);
        }
        let qm1 = definitions.queue_managers[&qmgr_name("QM1")].clone();
        let mut qm1 = (*qm1).clone();
        qm1.attributes.events.start_stop = ferrymq_objects::Enabled::No;
        definitions
            .queue_managers
            .insert(qmgr_name("QM1"), Arc::new(qm1.clone()));
        let w = World::with(qm1, limits);
        let mut bench = Self { definitions, w };
        for n in 1..=4 {
            let (qmgr, name) = (format!("QM{n}"), format!("TO.QM{n}"));
            let given = [("CONNAME", text("host")), ("CLUSTER", text("C"))];
            bench.define(&qmgr, ObjectKind::ClusterReceiverChannel, &name, &given);
        }
        for qmgr in ["QM2", "QM3", "QM4"] {
            bench.queue(qmgr, "Q", &[]);
        }
        bench
    }

    /// Defines a queue of the cluster.
    pub(super) fn queue(&mut self, qmgr: &str, name: &str, more: &[Pair]) {
        let mut given = vec![("CLUSTER", text("C")), ("DEFBIND", word("NOTFIXED"))];
        given.retain(|(k, _)| more.iter().all(|(other, _)| k != other));
        given.extend_from_slice(more);
        self.define(qmgr, ObjectKind::LocalQueue, name, &given);
    }

    pub(super) fn define(&mut self, qmgr: &str, kind: ObjectKind, name: &str, given: &[Pair]) {
        let attributes = given.iter().map(|(k, v)| (*k, v.clone())).collect();
        let action = Action::Define {
            kind,
            name: name.to_owned(),
            attributes,
            like: None,
            replace: true,
        };
        self.apply(qmgr, action);
    }

    fn alter(&mut self, qmgr: &str, kind: ObjectKind, name: &str, given: &[Pair]) {
        let attributes = given.iter().map(|(k, v)| (*k, v.clone())).collect();
        let name = name.to_owned();
        let action = Action::Alter {
            kind,
            name,
            attributes,
        };
        self.apply(qmgr, action);
    }

    pub(super) fn delete(&mut self, qmgr: &str, kind: ObjectKind, name: &str) {
        let kind = ferrymq_objects::DeleteKind::Kind(kind);
        let name = name.to_owned();
        self.apply(qmgr, Action::Delete { kind, name });
    }

    pub(super) fn apply(&mut self, qmgr: &str, action: Action) {
        apply(&mut self.definitions, qmgr, action);
        self.w.qmgr = self.known();
        let changed = Input::DefinitionsChanged(Arc::clone(&self.w.qmgr));
        self.w.input(changed);
    }

    fn known(&self) -> Arc<QueueManager> {
        self.definitions.known_by(&qmgr_name("QM1")).unwrap()
    }

    pub(super) fn health(&mut self, qmgr: &str, health: ChannelHealth) {
        let channel = channel_name(&format!("TO.{qmgr}"));
        self.w.input(Input::ChannelChanged { channel, health });
    }

    /// Where the next messages go.
    fn puts(&mut self, count: usize, queue: &str) -> String {
        let next = |_| self.w.put(put(queue, "x")).1.resolved_queue_manager;
        (0..count).map(next).collect::<Vec<_>>().join(" ")
    }

    fn open(&mut self, binding: Option<Binding>) -> HandleId {
        let options = OpenOptions {
            output: true,
            binding,
            ..OpenOptions::default()
        };
        let request = request::Open {
            name: ObjectName::local(queue_name("Q")),
            options,
            dynamic_name: None,
            selector: None,
        };
        match self.w.answer(C1, request).1 {
            Ok(Reply::Opened(Opened { handle, .. })) => handle,
            other => panic!("{other:?}"),
        }
    }

    fn put_through(&mut self, handle: HandleId) -> String {
        let put = Put {
            object: Object::Handle(handle),
            ..put("Q", "x")
        };
        self.w.put(put).1.resolved_queue_manager
    }

    /// Messages that wait for QM2 to QM4.
    pub(super) fn waiting(&self) -> [u64; 3] {
        ["QM2", "QM3", "QM4"].map(|qmgr| self.w.depth(&transmission_queue(qmgr)))
    }
}

pub(super) fn apply(definitions: &mut Definitions, qmgr: &str, action: Action) {
    let index = definitions.applied_index + 1;
    let mut request = [0; 16];
    request[..8].copy_from_slice(&index.to_be_bytes());
    let command = Command::new(
        qmgr_name(qmgr),
        Timestamp::from_millis(1_000),
        request,
        None,
        action,
    );
    definitions.apply(index, &command).unwrap();
}

pub(super) fn transmission_queue(qmgr: &str) -> String {
    format!("SYSTEM.CLUSTER.TRANSMIT.TO.{qmgr}")
}

#[test]
fn places_are_chosen_in_the_order_of_the_criteria() {
    use ChannelHealth::{Ready, Retrying, Stopped};
    let rank = |n| ("CLWLRANK", number(n));
    let priority = |n| ("CLWLPRTY", number(n));
    let weight = |n| ("CLWLWGHT", number(n));
    let off = ("PUT", word("DISABLED"));
    type Case<'a> = (
        &'a str,
        [&'a [Pair]; 3],
        [&'a [Pair]; 3],
        [ChannelHealth; 3],
        &'a str,
    );
    let none: [&[Pair]; 3] = [&[], &[], &[]];
    let ready = [Ready; 3];
    // Attributes of the channels to QM2, QM3 and QM4, of the queues there, and how the channels are.
    let cases: [Case<'_>; 13] = [
        ("in turn", none, none, ready, "QM2 QM3 QM4 QM2"),
        (
            "by weight",
            [&[weight(60)], &[weight(30)], &[weight(30)]],
            none,
            ready,
            "QM2 QM3 QM4 QM2",
        ),
        (
            "by much weight",
            [&[weight(90)], &[weight(10)], &[weight(20)]],
            none,
            ready,
            "QM2 QM2 QM4 QM2",
        ),
        (
            "not where puts are off",
            none,
            [std::slice::from_ref(&off), &[], &[]],
            ready,
            "QM3 QM4 QM3 QM4",
        ),
        (
            "rank before all else",
            [&[], &[rank(1)], &[priority(9)]],
            none,
            [Ready, Stopped, Ready],
            "QM3 QM3 QM3 QM3",
        ),
        (
            "rank of the channel before that of the queue",
            [&[], &[rank(1)], &[]],
            [&[rank(9)], &[], &[]],
            ready,
            "QM3 QM3 QM3 QM3",
        ),
        (
            "rank of the queue",
            none,
            [&[rank(1)], &[], &[rank(1)]],
            ready,
            "QM2 QM4 QM2 QM4",
        ),
        (
            "channels that run",
            none,
            none,
            [Retrying, Ready, Stopped],
            "QM3 QM3 QM3 QM3",
        ),
        (
            "one that may run soon rather than one that was stopped",
            none,
            none,
            [Retrying, Stopped, Stopped],
            "QM2 QM2 QM2 QM2",
        ),
        (
            "priority",
            [&[], &[priority(5)], &[priority(5)]],
            none,
            ready,
            "QM3 QM4 QM3 QM4",
        ),
        (
            "priority counts among channels that run",
            [&[], &[priority(5)], &[priority(1)]],
            none,
            [Ready, Retrying, Ready],
            "QM4 QM4 QM4 QM4",
        ),
        (
            "priority of the queue",
            none,
            [&[], &[], &[priority(1)]],
            ready,
            "QM4 QM4 QM4 QM4",
        ),
        (
            "none runs: all wait",
            none,
            none,
            [Retrying; 3],
            "QM2 QM3 QM4 QM2",
        ),
    ];
    for (what, channels, queues, health, expected) in cases {
        let mut b = Bench::new();
        for (index, qmgr) in ["QM2", "QM3", "QM4"].into_iter().enumerate() {
            let channel = format!("TO.{qmgr}");
            let kind = ObjectKind::ClusterReceiverChannel;
            b.alter(qmgr, kind, &channel, channels[index]);
            b.alter(qmgr, ObjectKind::LocalQueue, "Q", queues[index]);
            b.health(qmgr, health[index]);
        }
        assert_eq!(b.puts(4, "Q"), expected, "{what}");
    }
}

#[test]
fn weights_are_kept_exactly_and_evenly_over_a_round() {
    let mut b = Bench::new();
    for (qmgr, weight) in [("QM2", 20), ("QM3", 30), ("QM4", 50)] {
        let channel = format!("TO.{qmgr}");
        let given = [("CLWLWGHT", number(weight))];
        b.alter(qmgr, ObjectKind::ClusterReceiverChannel, &channel, &given);
    }
    b.puts(20, "Q");
    assert_eq!(b.waiting(), [4, 6, 10]);
    // Who was away is not flooded with what he missed.
    b.health("QM4", ChannelHealth::Retrying);
    b.puts(50, "Q");
    b.health("QM4", ChannelHealth::Ready);
    let before = b.waiting();
    b.puts(20, "Q");
    let now = b.waiting();
    let share: Vec<u64> = now.iter().zip(before).map(|(n, b)| n - b).collect();
    assert!((9..=11).contains(&share[2]), "{share:?}");
}

#[test]
fn clwlmruc_keeps_messages_to_the_channels_that_were_used_last() {
    let mut b = Bench::new();
    let attributes = [("CLWLMRUC", number(2))].into_iter().collect();
    b.apply("QM1", Action::AlterQueueManager { attributes });
    assert_eq!(b.puts(4, "Q"), "QM2 QM3 QM2 QM3");
    // Another one takes the place of a channel in trouble, and keeps it.
    b.health("QM2", ChannelHealth::Retrying);
    assert_eq!(b.puts(4, "Q"), "QM3 QM4 QM3 QM4");
    b.health("QM2", ChannelHealth::Ready);
    assert_eq!(b.puts(4, "Q"), "QM3 QM4 QM3 QM4");
    // The own queue needs no channel.
    b.queue("QM1", "Q", &[("CLWLUSEQ", word("ANY"))]);
    let used: std::collections::BTreeSet<_> =
        b.puts(6, "Q").split(' ').map(str::to_owned).collect();
    assert_eq!(used.into_iter().collect::<Vec<_>>(), ["QM1", "QM3", "QM4"]);
}

#[test]
fn clwluseq_says_whether_the_own_queue_comes_first() {
    for (of_queue, of_queue_manager, expected) in [
        ("QMGR", "LOCAL", "QM1 QM1 QM1 QM1"),
        ("QMGR", "ANY", "QM1 QM2 QM3 QM4"),
        ("ANY", "LOCAL", "QM1 QM2 QM3 QM4"),
        ("LOCAL", "ANY", "QM1 QM1 QM1 QM1"),
    ] {
        let mut b = Bench::new();
        let attributes = [("CLWLUSEQ", word(of_queue_manager))].into_iter().collect();
        b.apply("QM1", Action::AlterQueueManager { attributes });
        b.queue("QM1", "Q", &[("CLWLUSEQ", word(of_queue))]);
        assert_eq!(b.puts(4, "Q"), expected, "{of_queue} {of_queue_manager}");
        // One that cannot be put to is no place.
        let off = [("PUT", word("DISABLED"))];
        b.alter("QM1", ObjectKind::LocalQueue, "Q", &off);
        assert!(!b.puts(3, "Q").contains("QM1"));
    }
}

#[test]
fn who_is_suspended_has_messages_only_where_all_are() {
    let mut b = Bench::new();
    let say = |b: &mut Bench, qmgr: &str, keyword: &str| {
        let clusters = AttributeValue::List(vec!["C".into()]);
        let attributes = [(keyword, clusters)].into_iter().collect();
        b.apply(qmgr, Action::AlterQueueManager { attributes });
    };
    say(&mut b, "QM2", "SUSPEND");
    assert_eq!(b.puts(4, "Q"), "QM3 QM4 QM3 QM4");
    say(&mut b, "QM3", "SUSPEND");
    say(&mut b, "QM4", "SUSPEND");
    assert!(b.puts(6, "Q").contains("QM2"));
    say(&mut b, "QM3", "RESUME");
    assert_eq!(b.puts(2, "Q"), "QM3 QM3");
}

#[test]
fn a_queue_that_nobody_may_put_to_refuses_with_2268() {
    let mut b = Bench::new();
    for qmgr in ["QM2", "QM3", "QM4"] {
        let off = [("PUT", word("DISABLED"))];
        b.alter(qmgr, ObjectKind::LocalQueue, "Q", &off);
    }
    let reason = b.w.put_refused(put("Q", "x"));
    assert_eq!(reason, ReasonCode::CLUSTER_PUT_INHIBITED);
}

#[test]
fn rule_30_what_is_bound_waits_and_what_is_not_goes_elsewhere() {
    let mut b = Bench::new();
    let open = b.open(Some(Binding::Open));
    let bound = b.put_through(open);
    assert_eq!(bound, "QM2");
    b.health("QM2", ChannelHealth::Retrying);
    assert_eq!(b.put_through(open), "QM2");
    let free = b.open(None);
    assert_eq!(b.put_through(free), "QM3");
    assert_eq!(b.waiting(), [2, 1, 0]);
    // A group stays together, the next one may go elsewhere.
    let group = b.open(Some(Binding::Group));
    let mut places = Vec::new();
    for last in [false, true, false, true] {
        let mut put = Put {
            object: Object::Handle(group),
            logical_order: true,
            ..put("Q", "x")
        };
        put.descriptor.message_flags = if last {
            MessageDescriptor::FLAG_LAST_MSG_IN_GROUP
        } else {
            MessageDescriptor::FLAG_MSG_IN_GROUP
        };
        places.push(b.w.put(put).1.resolved_queue_manager);
    }
    assert_eq!(places, ["QM4", "QM4", "QM3", "QM3"]);
}

/// All messages on the way to QM2 to QM4 and on QM1's own queue, as texts.
fn all_texts(b: &mut Bench) -> Vec<String> {
    let mut all = Vec::new();
    for qmgr in ["QM2", "QM3", "QM4"] {
        all.extend(b.w.browse_texts(&transmission_queue(qmgr)));
    }
    all.sort();
    all
}

#[test]
fn messages_that_wait_for_a_channel_in_trouble_go_where_one_runs() {
    // In memory, and on the disk alone.
    for limits in [
        Limits::default(),
        Limits {
            cache_bytes_max: 0,
            ..Limits::default()
        },
    ] {
        let mut b = Bench::with_limits(limits);
        b.health("QM3", ChannelHealth::Stopped);
        b.health("QM4", ChannelHealth::Stopped);
        // More than one step looks at.
        let expected: Vec<String> = (100..400).map(|n| n.to_string()).collect();
        for (index, text) in expected.iter().enumerate() {
            let persistent = index % 2 == 0;
            b.w.put(if persistent {
                put("Q", text)
            } else {
                put_np("Q", text)
            });
        }
        let bound = b.open(Some(Binding::Open));
        assert_eq!(b.put_through(bound), "QM2");
        assert_eq!(b.waiting(), [301, 0, 0]);
        b.health("QM3", ChannelHealth::Ready);
        b.health("QM4", ChannelHealth::Ready);
        b.health("QM2", ChannelHealth::Retrying);
        while b.w.engine.next_tick() == Some(Timestamp::ZERO) {
            b.w.input(Input::Ticked);
        }
        assert_eq!(b.waiting(), [1, 150, 150]);
        let mut all = all_texts(&mut b);
        assert_eq!(all.pop().as_deref(), Some("x"));
        assert_eq!(all, expected);
        // Nobody else runs: they stay.
        b.health("QM3", ChannelHealth::Retrying);
        b.health("QM4", ChannelHealth::Stopped);
        for _ in 0..5 {
            b.w.input(Input::Ticked);
        }
        assert_eq!(
            b.w.engine.next_tick().filter(|t| *t == Timestamp::ZERO),
            None
        );
        assert_eq!(b.waiting().iter().sum::<u64>(), 301);
        // What could not go before goes when somebody is back; and it survives a crash.
        b.health("QM2", ChannelHealth::Ready);
        for _ in 0..5 {
            b.w.input(Input::Ticked);
        }
        assert_eq!(b.waiting(), [301, 0, 0]);
        b.w.crash();
        assert_eq!(b.waiting(), [151, 0, 0], "non-persistent ones are gone");
    }
}

#[test]
fn messages_in_doubt_stay_with_their_channel_until_they_are_backed_out() {
    let mut b = Bench::new();
    for n in 0..6 {
        b.w.put(put("Q", &n.to_string()));
    }
    let channel = || channel_name("TO.QM2");
    let open = request::OpenSender {
        channel: channel(),
        transmission_queue: queue_name(&transmission_queue("QM2")),
    };
    b.w.answer(MCA, open).1.unwrap();
    let get = request::SenderGet {
        channel: channel(),
        messages_max: 1,
        bytes_max: 1000,
        fast: true,
        wait_until: None,
    };
    let Ok(Reply::Transmissions(messages, _)) = b.w.answer(MCA, get).1 else {
        panic!("a message waits");
    };
    let prepare = request::PrepareBatch {
        channel: channel(),
        batch: unit(1),
        messages: messages.iter().map(|m| m.sequence).collect(),
        first_number: 1,
        last_number: 1,
    };
    b.w.done(MCA, prepare);
    b.health("QM2", ChannelHealth::Retrying);
    assert_eq!(b.waiting(), [1, 3, 2]);
    b.w.done(MCA, request::CloseSender { channel: channel() });
    assert_eq!(b.waiting(), [1, 3, 2]);
    let resolve = request::ResolveSender {
        channel: channel(),
        resolution: crate::Resolution::BackOut,
    };
    b.w.done(C1, resolve);
    b.w.pass(std::time::Duration::from_secs(6));
    assert_eq!(b.waiting(), [0, 3, 3]);
}

#[test]
fn a_message_that_is_bound_to_nobody_says_so_and_stays_with_who_receives_it() {
    let mut b = Bench::new();
    b.w.put(put("Q", "free"));
    let open = b.open(Some(Binding::Open));
    b.put_through(open);
    let header = |b: &mut Bench, qmgr: &str| {
        let found = b.w.browse(&transmission_queue(qmgr)).remove(0);
        let read = TransmissionHeader::read(&found.message.header, b.w.now);
        read.unwrap().0.remote_queue_manager
    };
    assert_eq!(header(&mut b, "QM2"), "");
    assert_eq!(header(&mut b, "QM3"), "QM3");
    // One that comes in from another queue manager is put here, whatever CLWLUSEQ says.
    b.queue("QM1", "Q", &[("CLWLUSEQ", word("ANY"))]);
    let mut travelled = put("Q", "came");
    travelled.descriptor.channel_hops = 1;
    for _ in 0..3 {
        let (_, done) = b.w.put(travelled.clone());
        assert_eq!(done.resolved_queue_manager, "QM1");
    }
    // If the queue is gone here, somebody else has it.
    b.delete("QM1", ObjectKind::LocalQueue, "Q");
    assert_eq!(b.w.put(travelled).1.resolved_queue_manager, "QM4");
}

#[test]
fn names_of_queue_managers_lead_through_their_clusters() {
    let mut b = Bench::new();
    let mut there = put("Q", "x");
    there.object = Object::Named(ObjectName {
        queue: queue_name("ANY.NAME"),
        queue_manager: Some(qmgr_name("QM3")),
    });
    let (_, done) = b.w.put(there);
    assert_eq!(done.resolved_queue_manager, "QM3");
    b.health("QM3", ChannelHealth::Retrying);
    assert_eq!(b.waiting(), [0, 1, 0], "it was for QM3 alone");
    let remote = [("RNAME", text("THERE")), ("RQMNAME", text("QM3"))];
    b.define("QM1", ObjectKind::RemoteQueue, "R", &remote);
    assert_eq!(b.puts(1, "R"), "QM3");
    b.health("QM3", ChannelHealth::Stopped);
    assert_eq!(b.waiting(), [0, 2, 0]);
}

#[test]
fn transmission_queues_come_and_go_with_their_channels() {
    let mut b = Bench::new();
    b.queue("QM2", "ONLY", &[]);
    b.puts(1, "ONLY");
    b.w.crash();
    assert_eq!(b.waiting(), [1, 0, 0], "a queue is there after a crash");
    let gone = |b: &Bench, qmgr: &str| {
        let name = queue_name(&transmission_queue(qmgr));
        b.w.engine.depth(&name).is_none()
    };
    // Nobody can take it away from its channel.
    let close = request::CloseQueue {
        queue: queue_name(&transmission_queue("QM4")),
        closing: Closing::Deletion { purge: true },
        who: "an operator".to_owned(),
    };
    b.w.done(C1, close);
    assert!(!gone(&b, "QM4"));
    b.delete("QM4", ObjectKind::ClusterReceiverChannel, "TO.QM4");
    assert!(gone(&b, "QM4"));
    assert_eq!(b.puts(2, "Q"), "QM2 QM3");
    // One with messages that nobody else takes stays, and its channel goes on when it is defined again.
    b.delete("QM2", ObjectKind::ClusterReceiverChannel, "TO.QM2");
    assert!(!gone(&b, "QM2"));
    let given = [("CONNAME", text("host")), ("CLUSTER", text("C"))];
    b.define("QM2", ObjectKind::ClusterReceiverChannel, "TO.QM2", &given);
    assert_eq!(b.w.depth(&transmission_queue("QM2")), 1);
    assert_eq!(b.w.depth(&transmission_queue("QM3")), 2);
}

#[test]
fn rule_29_a_receiver_that_is_defined_anew_is_counted_for_from_the_beginning() {
    let mut b = Bench::new();
    let open = |b: &mut Bench| {
        let request = request::OpenSender {
            channel: channel_name("TO.QM2"),
            transmission_queue: queue_name(&transmission_queue("QM2")),
        };
        match b.w.answer(MCA, request).1 {
            Ok(Reply::Sender(state)) => state.row,
            other => panic!("{other:?}"),
        }
    };
    let first = open(&mut b);
    b.puts(1, "Q");
    b.w.crash();
    assert_eq!(open(&mut b).generation, first.generation);
    b.delete("QM2", ObjectKind::ClusterReceiverChannel, "TO.QM2");
    let given = [("CONNAME", text("host")), ("CLUSTER", text("C"))];
    b.define("QM2", ObjectKind::ClusterReceiverChannel, "TO.QM2", &given);
    let again = open(&mut b);
    assert!(again.generation > first.generation);
    assert_eq!((again.start, again.last_confirmed), (0, 0));
}

#[test]
fn an_alias_here_leads_to_the_queues_of_a_cluster() {
    let mut b = Bench::new();
    b.define("QM1", ObjectKind::AliasQueue, "A", &[("TARGET", text("Q"))]);
    assert_eq!(b.puts(3, "A"), "QM2 QM3 QM4");
    let persistent = [("DEFPSIST", word("YES"))];
    b.alter("QM1", ObjectKind::AliasQueue, "A", &persistent);
    let mut as_queue = put("A", "x");
    as_queue.persistence = None;
    as_queue.object = named("A");
    b.w.put(as_queue);
    b.w.crash();
    assert_eq!(
        b.waiting().iter().sum::<u64>(),
        4,
        "rule 24: it was persistent"
    );
}
