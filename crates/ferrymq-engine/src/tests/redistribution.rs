//! When a member of a uniform cluster moves a message. The simulator tests whole clusters.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_objects::{Action, Command, ObjectKind};
use ferrymq_types::{
    ClusterName, FailureRecord, Intervention, MessageDescriptor, Placement, Priority,
    QueueManagerId, Removal, Sent, Timestamp,
};

use super::cluster::{Bench, text, transmission_queue, word};
use super::handles::{self, SHARED};
use super::harness::{C1, C2, channel_name, correlation, get, put, qmgr_name, queue_name, unit};
use crate::limits::{
    INCOMPLETE_GROUP_WAIT, MOVE_REST, MOVE_STALL, MOVE_WINDOW, POLLING_PERIOD, PRESENCE_INTERVAL,
};
use crate::{
    ConnectionId, ConsumerFilter, Failure, Get, MatchIds, Object, ObjectName, Offer, Presence, Put,
    Readiness, Reply, SenderClaim, Source, request,
};

/// QM1 to QM4 with the queue `U`, in the uniform cluster C.
pub(super) fn bench() -> Bench {
    let mut bench = Bench::new();
    bench.definitions.command_version = Command::VERSION;
    for qmgr in ["QM1", "QM2", "QM3", "QM4"] {
        bench.define(qmgr, ObjectKind::LocalQueue, "U", &[]);
    }
    for qmgr in ["QM1", "QM2", "QM3", "QM4"] {
        let attributes = [("UNICLUS", text("C"))].into_iter().collect();
        bench.apply(qmgr, Action::AlterQueueManager { attributes });
    }
    pass(&mut bench, PRESENCE_INTERVAL);
    bench
}

pub(super) fn pass(bench: &mut Bench, duration: Duration) {
    for _ in 0..duration.as_millis().div_ceil(PRESENCE_INTERVAL.as_millis()) {
        bench.w.pass(PRESENCE_INTERVAL);
    }
}

/// `member` has a consumer of all messages of `queue`.
pub(super) fn offer(bench: &mut Bench, member: &str, queue: &str, readiness: Readiness) {
    let offer = Offer {
        room: 1_000_000,
        grant: 1,
        consumers: [(ConsumerFilter::default(), readiness)].into(),
        ..Offer::default()
    };
    let mut presence = Presence::new(ClusterName::new("C").unwrap());
    presence.offers.insert(queue_name(queue), offer);
    let request = request::SetPresence(qmgr_name(member), Some(Arc::new(presence)));
    bench.w.done(C1, request);
}

pub(super) fn presence(bench: &mut Bench) -> Arc<Presence> {
    let watch = request::WatchPresence(None);
    match bench.w.answer(C1, watch).1 {
        Ok(Reply::Presence(Some(presence))) => presence,
        other => panic!("{other:?}"),
    }
}

/// The get of a new handle of connection 2.
pub(super) fn open(bench: &mut Bench) -> Get {
    let open = handles::open("U", SHARED);
    match bench.w.answer(C2, open).1 {
        Ok(Reply::Opened(opened)) => Get::of(Source::Handle(opened.handle)),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_queue_with_its_own_consumer_moves_and_announces_nothing_more() {
    let mut bench = bench();
    offer(&mut bench, "QM2", "U", Readiness::Waiting);
    let get = open(&mut bench);
    bench.w.get_refused(get.clone());
    pass(&mut bench, PRESENCE_INTERVAL);
    let mut expected = Presence::clone(&presence(&mut bench));
    expected.backlogs.queues = [queue_name("U")].into();
    bench.w.put(put("U", "x"));
    pass(&mut bench, PRESENCE_INTERVAL);
    assert!(bench.w.answer(C2, get.clone()).1.is_ok());
    let announced = presence(&mut bench);
    assert!(announced.offers.contains_key(&queue_name("U")));
    assert_eq!(
        *announced, expected,
        "the first message only lists its queue"
    );

    for _ in 0..50 {
        bench.w.put(put("U", "x"));
        pass(&mut bench, PRESENCE_INTERVAL);
        assert!(bench.w.answer(C2, get.clone()).1.is_ok());
    }
    assert_eq!(bench.waiting(), [0, 0, 0]);
    assert!(Arc::ptr_eq(&announced, &presence(&mut bench)));

    bench.w.put(put("U", "x"));
    bench.w.disconnect(C2);
    assert_eq!(bench.w.depth("U"), 1, "the consumer may come back");
    pass(&mut bench, MOVE_REST.saturating_add(PRESENCE_INTERVAL));
    assert_eq!(bench.waiting(), [1, 0, 0]);
}

#[test]
fn a_polling_consumer_attracts_for_a_while_and_yields_to_a_waiting_one() {
    let mut bench = bench();
    bench.w.get_refused(get("U"));
    pass(&mut bench, Duration::from_secs(1));
    let offers = presence(&mut bench).offers.clone();
    let announced = offers[&queue_name("U")].consumers.values();
    assert!(announced.eq([&Readiness::Polling]));

    offer(&mut bench, "QM2", "U", Readiness::Polling);
    bench.w.put(put("U", "x"));
    assert_eq!(bench.waiting(), [0, 0, 0]);
    offer(&mut bench, "QM3", "U", Readiness::Waiting);
    assert_eq!(bench.waiting(), [0, 1, 0]);
    pass(&mut bench, POLLING_PERIOD);
    assert!(presence(&mut bench).offers.is_empty());
}

#[test]
fn a_member_that_confirms_nothing_holds_a_bounded_backlog_for_a_bounded_time() {
    let mut bench = bench();
    offer(&mut bench, "QM2", "U", Readiness::Waiting);
    for _ in 0..=MOVE_WINDOW {
        bench.w.put(put("U", "x"));
    }
    assert_eq!(
        (bench.waiting(), bench.w.depth("U")),
        ([MOVE_WINDOW, 0, 0], 1)
    );
    offer(&mut bench, "QM3", "U", Readiness::Waiting);
    assert_eq!(bench.waiting(), [MOVE_WINDOW, 1, 0]);
    pass(
        &mut bench,
        MOVE_STALL.saturating_add(Duration::from_secs(1)),
    );
    let request = request::MoveCounts;
    let Ok(Reply::MoveCounts(counts)) = bench.w.answer(C1, request).1 else {
        panic!("no counts");
    };
    assert!(counts[&queue_name("U")].recalled > 0);
    let on_their_way: u64 = bench.waiting().iter().sum();
    assert_eq!(
        on_their_way.checked_add(bench.w.depth("U")),
        MOVE_WINDOW.checked_add(1)
    );
}

/// QM2 has room for `room` messages of `U`, and a consumer for each of `encodings`.
pub(super) fn select(bench: &mut Bench, encodings: &[u8], room: u32) {
    let consumer = |encoding: &u8| {
        let filter = ConsumerFilter::new(MatchIds::default(), Some(by_encoding(*encoding)));
        (filter, Readiness::Waiting)
    };
    let offer = Offer {
        room,
        grant: 1,
        consumers: encodings.iter().map(consumer).collect(),
        ..Offer::default()
    };
    let mut presence = Presence::new(ClusterName::new("C").unwrap());
    presence.offers.insert(queue_name("U"), offer);
    let request = request::SetPresence(qmgr_name("QM2"), Some(Arc::new(presence)));
    bench.w.done(C1, request);
}

/// As [`open`], with a selector and after one get.
pub(super) fn open_selecting(bench: &mut Bench, selector: Arc<ferrymq_selector::Selector>) -> Get {
    let request = request::Open {
        name: ObjectName::local(queue_name("U")),
        options: SHARED,
        dynamic_name: None,
        selector: Some(selector),
    };
    let Ok(Reply::Opened(opened)) = bench.w.answer(C2, request).1 else {
        panic!("not opened");
    };
    let get = Get::of(Source::Handle(opened.handle));
    bench.w.answer(C2, get.clone()).1.unwrap();
    get
}

pub(super) fn by_encoding(encoding: u8) -> Arc<ferrymq_selector::Selector> {
    Arc::new(format!("Root.MQMD.Encoding = {encoding}").parse().unwrap())
}

/// The search has stopped at any point, in a backlog or among new messages, when the even messages become free to move.
#[test]
fn regression_messages_keep_their_order_when_consumers_change_during_a_search() {
    let points = (0..=8).flat_map(|backlog| (0..=4).map(move |room| (backlog, room)));
    for ((backlog, room), leaves) in points.flat_map(|it| [(it, false), (it, true)]) {
        let mut bench = bench();
        if leaves {
            open_selecting(&mut bench, by_encoding(0));
            pass(&mut bench, PRESENCE_INTERVAL);
        }
        for number in 0..=8_u8 {
            if number == backlog {
                select(&mut bench, if leaves { &[0, 1] } else { &[1] }, room);
            }
            let mut put = put("U", &number.to_string());
            put.descriptor.encoding = (number & 1).into();
            bench.w.put(put);
        }
        bench.w.disconnect(C2);
        pass(&mut bench, MOVE_REST.saturating_add(PRESENCE_INTERVAL));
        select(&mut bench, &[0, 1], 100);
        let moved = bench.w.browse_texts(&transmission_queue("QM2")).concat();
        for expected in ["02468", "1357"] {
            let found: String = moved.chars().filter(|it| expected.contains(*it)).collect();
            assert_eq!(found, expected, "{backlog} {room} {leaves}");
        }
    }
}

#[test]
fn a_group_moves_when_it_is_complete_or_abandoned() {
    let mut bench = bench();
    offer(&mut bench, "QM2", "U", Readiness::Waiting);
    let part = |bench: &mut Bench, group, number, flags| {
        let mut put = put("U", "x");
        put.descriptor.group_id = correlation(group);
        put.descriptor.message_sequence_number = number;
        put.descriptor.message_flags = flags;
        bench.w.put(put);
    };
    part(&mut bench, 1, 1, MessageDescriptor::FLAG_MSG_IN_GROUP);
    part(&mut bench, 2, 1, MessageDescriptor::FLAG_MSG_IN_GROUP);
    assert_eq!(bench.waiting(), [0, 0, 0]);
    part(&mut bench, 1, 2, MessageDescriptor::FLAG_LAST_MSG_IN_GROUP);
    assert_eq!((bench.waiting(), bench.w.depth("U")), ([2, 0, 0], 1));

    let moved = |bench: &mut Bench| {
        bench
            .w
            .browse("U")
            .iter()
            .all(|found| found.message.descriptor.group_id != correlation(2))
    };
    pass(&mut bench, Duration::from_secs(30));
    assert!(!moved(&mut bench));
    // It came after the first period had begun, so it waits for the end of the second.
    let mut rest = 0..INCOMPLETE_GROUP_WAIT.saturating_mul(2).as_secs();
    assert!(rest.any(|_| {
        pass(&mut bench, Duration::from_secs(1));
        moved(&mut bench)
    }));
}

/// A member takes a group that arrives without its first message for the rest of a partly read one, and sends that on alone.
#[test]
fn regression_a_group_with_several_priorities_travels_in_its_order() {
    let mut bench = bench();
    offer(&mut bench, "QM2", "U", Readiness::Waiting);
    for (number, priority, flags) in [
        (1, 0, MessageDescriptor::FLAG_MSG_IN_GROUP),
        (2, 9, MessageDescriptor::FLAG_MSG_IN_GROUP),
        (3, 4, MessageDescriptor::FLAG_LAST_MSG_IN_GROUP),
    ] {
        let mut put = put("U", "x");
        put.priority = Some(Priority::new(priority).unwrap());
        put.descriptor.group_id = correlation(1);
        put.descriptor.message_sequence_number = number;
        put.descriptor.message_flags = flags;
        bench.w.put(put);
    }
    let sent = bench.w.browse(&transmission_queue("QM2"));
    let sent = sent.iter().map(|it| &it.message.descriptor);
    let sent = Vec::from_iter(sent.map(|it| (it.message_sequence_number, it.priority.get())));
    assert_eq!(sent, [(1, 9), (2, 9), (3, 9)]);
}

/// `U` holds a group of two messages.
pub(super) fn bench_with_group() -> Bench {
    let mut bench = bench();
    for (number, flags) in [
        (1, MessageDescriptor::FLAG_MSG_IN_GROUP),
        (2, MessageDescriptor::FLAG_LAST_MSG_IN_GROUP),
    ] {
        let mut put = put("U", "x");
        put.descriptor.group_id = correlation(1);
        put.descriptor.message_sequence_number = number;
        put.descriptor.message_flags = flags;
        bench.w.put(put);
    }
    bench
}

#[test]
fn regression_the_rest_of_a_group_moves_unless_its_consumer_wants_it_or_may_back_out() {
    for (group_id, syncpoint, moved) in [
        (None, None, 1),
        (Some(correlation(1)), None, 0),
        (None, Some(unit(1)), 0),
    ] {
        let mut bench = bench_with_group();
        let mut first = Get::of(Source::Queue(queue_name("U")));
        (first.matching.group_id, first.syncpoint) = (group_id, syncpoint);
        bench.w.begin(C1, unit(1));
        bench.w.answer(C1, first).1.unwrap();
        pass(&mut bench, POLLING_PERIOD.saturating_mul(2));
        offer(&mut bench, "QM2", "U", Readiness::Waiting);
        assert_eq!(bench.waiting(), [moved, 0, 0]);
    }
}

#[test]
fn regression_a_group_that_reuses_the_id_of_a_consumed_one_waits_until_it_is_complete() {
    let mut bench = bench_with_group();
    bench.w.get_text("U");
    bench.w.get_text("U");
    pass(&mut bench, POLLING_PERIOD.saturating_mul(2));
    let mut first = put("U", "x");
    first.descriptor.group_id = correlation(1);
    first.descriptor.message_flags = MessageDescriptor::FLAG_MSG_IN_GROUP;
    bench.w.put(first);
    offer(&mut bench, "QM2", "U", Readiness::Waiting);
    assert_eq!(bench.waiting(), [0, 0, 0]);
}

#[test]
fn poison_and_system_queues_take_no_part() {
    let mut bench = bench();
    bench.define(
        "QM1",
        ObjectKind::LocalQueue,
        "DEAD",
        &[("USAGE", word("POISON"))],
    );
    for queue in ["DEAD", "SYSTEM.DEFAULT.LOCAL.QUEUE"] {
        offer(&mut bench, "QM2", queue, Readiness::Waiting);
        bench.w.put(put(queue, "x"));
        assert_eq!((bench.waiting(), bench.w.depth(queue)), ([0, 0, 0], 1));
    }
}

#[test]
fn a_message_that_failed_and_expires_on_its_way_is_dead_lettered() {
    let (exception, expiry) = (0x0100_0000, 0x0020_0000);
    for report in [0, exception, expiry, exception | expiry] {
        for is_held in [false, true] {
            let mut bench = expire_after_failure(report, is_held);
            assert_eq!(
                bench.w.browse_texts("DEAD"),
                ["failed"],
                "{report:x} {is_held}"
            );
            assert_eq!(bench.w.depth("REPORTS"), u64::from(report & exception != 0));
        }
    }
}

/// `is_held`: the dead-letter queue refuses it until after a restart.
fn expire_after_failure(report: u32, is_held: bool) -> Bench {
    let mut bench = bench();
    bench.define("QM1", ObjectKind::LocalQueue, "REPORTS", &[]);
    bench.define("QM1", ObjectKind::LocalQueue, "DEAD", &[]);
    let attributes = [("DEADQ", text("DEAD"))].into_iter().collect();
    bench.apply("QM1", Action::AlterQueueManager { attributes });
    let lifetime = POLLING_PERIOD.saturating_mul(2);
    for body in ["failed", "fresh"] {
        let mut put = put("U", body);
        put.descriptor.expires_at = bench.w.until(lifetime);
        if body == "failed" {
            put.descriptor.report = ferrymq_types::ReportOptions::from_bits(report);
            put.descriptor.reply_to_queue = "REPORTS".into();
        }
        bench.w.put(put);
    }
    bench.w.begin(C1, unit(1));
    bench.w.get_in("U", unit(1));
    bench.w.back_out(C1, unit(1));
    pass(
        &mut bench,
        lifetime.saturating_sub(PRESENCE_INTERVAL.saturating_mul(2)),
    );
    offer(&mut bench, "QM2", "U", Readiness::Waiting);
    assert_eq!(bench.waiting(), [2, 0, 0]);

    if is_held {
        bench
            .w
            .alter_local("DEAD", |it| it.base.put = ferrymq_objects::Enabled::No);
        bench.w.pass(PRESENCE_INTERVAL.saturating_mul(3));
        bench.w.crash();
        bench.w.pass(PRESENCE_INTERVAL.saturating_mul(3));
        bench
            .w
            .alter_local("DEAD", |it| it.base.put = ferrymq_objects::Enabled::Yes);
    }
    bench.w.pass(PRESENCE_INTERVAL.saturating_mul(3));
    assert!(bench.w.is_empty(&transmission_queue("QM2")));
    assert_eq!((bench.waiting(), bench.w.depth("U")), ([0, 0, 0], 0));
    bench
}

/// QM2 moves its first message to `U`.
pub(super) fn arrive(bench: &mut Bench, mut moved: Put) {
    moved.descriptor.set_placement(Placement::Moving);
    receive(bench, moved).unwrap();
}

/// QM2 sends a message for `U`.
pub(super) fn receive(bench: &mut Bench, mut moved: Put) -> Result<(), Failure> {
    let receiver = ConnectionId(9);
    let (channel, sender) = (channel_name("TO.QM1"), QueueManagerId::new([2; 16]));
    let open = request::OpenReceiver {
        channel: channel.clone(),
        sender,
        sender_name: qmgr_name("QM2"),
        generation: 1,
        claim: SenderClaim::default(),
    };
    let Ok(Reply::Receiver(state)) = bench.w.answer(receiver, open).1 else {
        panic!("no receiver");
    };
    let number = state.row.last_committed + 1;
    let batch = unit(number.try_into().unwrap());

    moved.object = Object::Named(ObjectName {
        queue_manager: Some(qmgr_name("QM1")),
        ..ObjectName::local(queue_name("U"))
    });
    moved.syncpoint = Some(batch);
    bench.w.begin(receiver, batch);
    bench.w.answer(receiver, moved).1?;
    let commit = request::CommitReceived {
        channel,
        sender,
        batch,
        first_number: number,
        last_number: number,
    };
    bench.w.done(receiver, commit);
    Ok(())
}

#[test]
fn regression_a_message_arrives_without_the_undo_state_of_its_sender() {
    let mut bench = bench();
    let mut kept = Intervention::new(Timestamp::ZERO, None);
    kept.replaced = Some("an edit".to_owned());
    let mut done = kept.clone();
    done.operation = Some(7);
    done.moved = Some(Box::new(Sent {
        job: 0,
        from: queue_name("PAYROLL"),
        expires_at: None,
        before: FailureRecord::default(),
        undo: None,
    }));
    let mut moved = put("U", "x");
    moved.descriptor.failure = Some(Box::new(FailureRecord {
        redrive_count: 1,
        removed: Some(Box::new(Removal {
            from: queue_name("PAYROLL"),
            until: Timestamp::ZERO,
            by: String::new(),
        })),
        intervention: Some(Box::new(done)),
        ..FailureRecord::default()
    }));
    arrive(&mut bench, moved);

    let expected = FailureRecord {
        redrive_count: 1,
        intervention: Some(Box::new(kept)),
        ..FailureRecord::default()
    };
    let (_, got) = bench.w.get(get("U"));
    assert_eq!(got.message.descriptor.failure.as_deref(), Some(&expected));
}

#[test]
fn an_ordered_queue_keeps_its_messages() {
    let mut bench = bench();
    bench.define(
        "QM1",
        ObjectKind::LocalQueue,
        "K",
        &[("ORDERKEY", text("*"))],
    );
    offer(&mut bench, "QM2", "K", Readiness::Waiting);
    bench.w.put(put("K", "x"));
    pass(&mut bench, MOVE_REST.saturating_add(PRESENCE_INTERVAL));
    assert_eq!((bench.waiting(), bench.w.depth("K")), ([0, 0, 0], 1));
}
