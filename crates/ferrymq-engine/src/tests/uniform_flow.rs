//! In a uniform cluster, work goes to idle consumers and puts go where there is room.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_objects::{AttributeValue, ObjectKind};
use ferrymq_types::{ClusterName, Placement, Priority, QueueManagerId, ReasonCode, Sequence};

use super::cluster::{Bench, text, word};
use super::handles::SHARED;
use super::harness::{
    C1, C2, channel_name, correlation, get, put, put_np, qmgr_name, queue_name, unit,
};
use super::redistribution::{bench, offer, open, pass, presence};
use crate::limits::{
    MOVE_PAUSE_MAX, MOVE_REST, MOVE_STALL, POLLING_PERIOD, PRESENCE_INTERVAL, UNSETTLED_IDLE,
};
use crate::{
    ConsumerFilter, Get, HandleId, Many, MatchIds, Object, ObjectName, Offer, Presence, Put,
    Readiness, Reply, Request, SenderClaim, Source, request,
};

const HOUR: Duration = Duration::from_secs(3_600);

pub(super) fn announce(bench: &mut Bench, member: &str, change: impl FnOnce(&mut Presence)) {
    let mut presence = Presence::new(ClusterName::new("C").unwrap());
    change(&mut presence);
    let request = request::SetPresence(qmgr_name(member), Some(Arc::new(presence)));
    bench.w.done(C1, request);
}

/// `member` has one idle consumer of `U`.
pub(super) fn idle(bench: &mut Bench, member: &str, selector: Option<&str>, readiness: Readiness) {
    let selector = selector.map(|text| Arc::new(text.parse().unwrap()));
    let filter = ConsumerFilter::new(MatchIds::default(), selector);
    let offer = Offer {
        room: 1_000,
        grant: 1,
        consumers: [(filter.clone(), Readiness::Waiting)].into(),
        idle: [(filter, (readiness, 1))].into(),
        ..Offer::default()
    };
    announce(bench, member, |it| {
        it.offers = [(queue_name("U"), offer)].into()
    });
}

fn is_idle(bench: &mut Bench) -> bool {
    !presence(bench).offers[&queue_name("U")].idle.is_empty()
}

/// A consumer of `U` waits under syncpoint. Returns its get.
pub(super) fn consume(bench: &mut Bench, many: Option<Many>) -> Get {
    bench.w.begin(C2, unit(2));
    let wait_until = bench.w.until(HOUR);
    let get = Get {
        wait_until,
        many,
        syncpoint: Some(unit(2)),
        ..open(bench)
    };
    bench.w.ask(C2, get.clone());
    pass(bench, PRESENCE_INTERVAL);
    get
}

fn put_many(bench: &mut Bench, count: usize) {
    for _ in 0..count {
        bench.w.put(put("U", "x"));
    }
}

pub(super) fn put_at(member: &str) -> Put {
    let name = ObjectName {
        queue: queue_name("U"),
        queue_manager: Some(qmgr_name(member)),
    };
    Put {
        object: Object::Named(name),
        ..put("U", "x")
    }
}

fn redefine(bench: &mut Bench, max_depth: u64, puts: &str) {
    let given = [
        ("MAXDEPTH", AttributeValue::Number(max_depth)),
        ("PUT", word(puts)),
    ];
    bench.define("QM1", ObjectKind::LocalQueue, "U", &given);
}

#[test]
fn regression_idle_consumers_get_equal_shares_of_a_backlog() {
    let mut bench = bench();
    consume(&mut bench, None);
    assert!(is_idle(&mut bench));
    idle(&mut bench, "QM2", None, Readiness::Waiting);
    idle(&mut bench, "QM3", None, Readiness::Waiting);
    put_many(&mut bench, 60);
    assert_eq!(bench.waiting(), [0, 0, 0], "the consumer here may be quick");
    pass(&mut bench, Duration::from_secs(1));
    assert_eq!((bench.waiting(), bench.w.depth("U")), ([20, 20, 0], 20));
    assert!(!is_idle(&mut bench));
}

#[test]
fn regression_a_member_gets_no_second_share_before_it_can_say_that_it_is_busy() {
    let mut bench = bench();
    consume(&mut bench, None);
    idle(&mut bench, "QM2", None, Readiness::Waiting);
    // No channel runs here, so the first share ends by expiry instead of a confirmation.
    let mut brief = put("U", "x");
    brief.descriptor.expires_at = bench.w.until(Duration::from_millis(150));
    for _ in 0..11 {
        bench.w.put(brief.clone());
    }
    put_many(&mut bench, 10);
    pass(&mut bench, MOVE_REST);
    assert_eq!(bench.waiting(), [0, 0, 0]);
    pass(&mut bench, MOVE_REST);
    assert_eq!(bench.waiting(), [5, 0, 0]);
}

#[test]
fn a_consumer_that_keeps_up_moves_and_announces_nothing() {
    let mut bench = bench();
    let get = consume(&mut bench, None);
    idle(&mut bench, "QM2", None, Readiness::Waiting);
    let announced = presence(&mut bench);
    for _ in 0..20 {
        put_many(&mut bench, 1);
        pass(&mut bench, PRESENCE_INTERVAL);
        bench.w.ask(C2, get.clone());
        pass(&mut bench, PRESENCE_INTERVAL);
    }
    assert_eq!(bench.waiting(), [0, 0, 0]);
    assert!(Arc::ptr_eq(&announced, &presence(&mut bench)));
}

#[test]
fn an_idle_consumer_gets_only_what_it_selects_and_nothing_that_is_bound() {
    let mut bench = bench();
    consume(&mut bench, None);
    idle(
        &mut bench,
        "QM2",
        Some("JMSPriority = 0"),
        Readiness::Waiting,
    );
    for _ in 0..5 {
        bench.w.put(Put {
            priority: Some(Priority::new(4).unwrap()),
            ..put("U", "x")
        });
    }
    bench.w.put(put_at("QM1"));
    put_many(&mut bench, 1);
    pass(&mut bench, MOVE_REST);
    assert_eq!(bench.waiting(), [1, 0, 0]);
}

#[test]
fn a_polling_handle_gets_only_an_old_backlog() {
    let mut bench = bench();
    consume(&mut bench, None);
    idle(&mut bench, "QM2", None, Readiness::Polling);
    put_many(&mut bench, 2);
    pass(&mut bench, Duration::from_secs(1));
    assert_eq!(bench.waiting(), [0, 0, 0]);
    pass(&mut bench, POLLING_PERIOD);
    assert_eq!(bench.waiting(), [1, 0, 0]);
}

#[test]
fn regression_a_new_message_goes_to_an_idle_consumer_instead_of_a_prefetch_buffer() {
    let mut bench = bench();
    let get = consume(
        &mut bench,
        Some(Many {
            messages_max: 256,
            bytes_max: 1_000_000,
        }),
    );
    idle(&mut bench, "QM2", None, Readiness::Waiting);
    put_many(&mut bench, 1);
    bench.w.ask(C2, get);
    pass(&mut bench, MOVE_REST);
    assert!(!is_idle(&mut bench));
    put_many(&mut bench, 1);
    assert_eq!(bench.waiting(), [1, 0, 0]);
    pass(&mut bench, UNSETTLED_IDLE);
    assert!(is_idle(&mut bench), "it may settle only after the next one");
}

#[test]
fn regression_a_put_to_another_member_is_refused_where_the_application_is() {
    let mut bench = bench();
    announce(&mut bench, "QM2", |it| it.full = [queue_name("U")].into());
    assert_eq!(bench.w.put_refused(put_at("QM2")), ReasonCode::Q_FULL);
    bench.w.put(put_at("QM3"));
    redefine(&mut bench, 1, "DISABLED");
    assert_eq!(
        bench.w.put_refused(put_at("QM3")),
        ReasonCode::PUT_INHIBITED
    );
}

#[test]
fn regression_a_full_or_inhibited_queue_takes_what_another_member_has_accepted() {
    let mut bench = bench();
    redefine(&mut bench, 1, "DISABLED");
    let request = request::OpenReceiver {
        channel: channel_name("TO.QM1"),
        sender: QueueManagerId::new([2; 16]),
        sender_name: qmgr_name("QM2"),
        generation: 1,
        claim: SenderClaim::default(),
    };
    bench.w.answer(C2, request).1.unwrap();
    let mut sent = put_at("QM1");
    sent.descriptor.add_hop();
    let sent = || Request::Put(Box::new(sent.clone()));
    assert_eq!(bench.w.refusal(C2, sent()), ReasonCode::PUT_INHIBITED);

    let automatic = [
        ("CONNAME", text("host")),
        ("CLUSTER", text("C")),
        ("UNIFORM", word("YES")),
    ];
    bench.define(
        "QM1",
        ObjectKind::ClusterReceiverChannel,
        "TO.QM1",
        &automatic,
    );
    for _ in 0..3 {
        bench.w.done_put(C2, sent());
    }
    for _ in 0..3 {
        pass(&mut bench, PRESENCE_INTERVAL);
        assert!(presence(&mut bench).full.contains(&queue_name("U")));
        bench.w.get_text("U");
    }
    pass(&mut bench, PRESENCE_INTERVAL);
    assert!(presence(&mut bench).full.is_empty());
}

#[test]
fn regression_a_put_of_a_group_connection_goes_to_a_member_with_room() {
    let mut bench = bench();
    redefine(&mut bench, 2, "ENABLED");
    announce(&mut bench, "QM2", |it| it.full = [queue_name("U")].into());
    announce(&mut bench, "QM3", |it| it.lacks_space = true);
    announce(&mut bench, "QM4", |_| {});
    put_many(&mut bench, 2);
    assert_eq!(bench.w.put_refused(put("U", "x")), ReasonCode::Q_FULL);
    bench.w.done(C1, request::AllowOverflow);
    assert_eq!(bench.w.put_refused(put_at("QM1")), ReasonCode::Q_FULL);
    put_many(&mut bench, 2);
    assert_eq!(bench.waiting(), [0, 0, 2]);
    assert_eq!(bench.w.put_refused(put("U", "x")), ReasonCode::Q_FULL);

    pass(&mut bench, MOVE_STALL.saturating_add(MOVE_REST));
    assert_eq!((bench.waiting(), bench.w.depth("U")), ([0, 0, 0], 4));
}

/// A member with the permanent dynamic queue `D`, which connection 2 has open.
fn with_dynamic_queue() -> (Bench, HandleId) {
    let mut bench = bench();
    let model = [
        ("DEFTYPE", word("PERMDYN")),
        ("SHARE", AttributeValue::Flag(true)),
    ];
    bench.define("QM1", ObjectKind::ModelQueue, "MODEL", &model);
    let request = request::Open {
        name: ObjectName::local(queue_name("MODEL")),
        options: SHARED,
        dynamic_name: Some("D".to_owned()),
        selector: None,
    };
    match bench.w.answer(C2, request).1 {
        Ok(Reply::Opened(opened)) => (bench, opened.handle),
        other => panic!("{other:?}"),
    }
}

#[test]
fn regression_a_shared_queue_takes_over_the_messages_of_a_dynamic_one() {
    for crashes in [false, true] {
        let (mut bench, _) = with_dynamic_queue();
        bench.w.put(put("D", "locked"));
        bench.w.begin(C1, unit(1));
        bench.w.get_in("D", unit(1));
        let mut delayed = put("D", "delayed");
        delayed.options.deliver_at = bench.w.until(HOUR);
        bench.w.put(delayed);
        let texts: Vec<String> = (0..300_u32).map(|n| n.to_string()).collect();
        for text in &texts {
            bench.w.put(if crashes {
                put("D", text)
            } else {
                put_np("D", text)
            });
        }
        let before = bench.w.engine.position();
        bench.define("QM2", ObjectKind::LocalQueue, "D", &[]);
        pass(&mut bench, MOVE_REST);
        if crashes {
            bench.w.crash_at(before);
            pass(&mut bench, MOVE_REST);
            assert_eq!(bench.w.get_text("D"), "locked");
        }
        for text in texts {
            assert_eq!(bench.w.get_text("D"), text);
        }
        if !crashes {
            bench.w.back_out(C1, unit(1));
            pass(&mut bench, MOVE_REST);
            assert_eq!(bench.w.get(get("D")).1.backout_count, 1);
        }
        bench.w.crash();
        assert!(bench.w.is_empty("D"));
        bench.w.pass(HOUR);
        assert_eq!(bench.w.get_text("D"), "delayed");
        assert!(!bench.w.engine.catalog().is_dynamic_name(&queue_name("D")));
    }
}

#[test]
fn a_waiting_get_goes_on_with_the_shared_queue() {
    let (mut bench, handle) = with_dynamic_queue();
    let get = Get {
        wait_until: bench.w.until(HOUR),
        ..Get::of(Source::Handle(handle))
    };
    let waiting = bench.w.ask(C2, get);
    bench.define("QM2", ObjectKind::LocalQueue, "D", &[]);
    pass(&mut bench, PRESENCE_INTERVAL);
    assert!(presence(&mut bench).offers.contains_key(&queue_name("D")));
    bench.w.put(put("D", "x"));
    assert!(bench.w.got(waiting).is_some());
}

#[test]
fn regression_a_dead_letter_moves_to_a_waiting_consumer_and_does_not_expire_on_its_way() {
    let mut bench = bench();
    let policy = [
        ("MAXFAIL", AttributeValue::Number(1)),
        ("DLQMODE", word("INDIVIDUAL")),
    ];
    bench.define("QM1", ObjectKind::Redelivery, "U", &policy);
    offer(&mut bench, "QM2", "DLQ.U", Readiness::Waiting);
    let mut failing = put("U", "x");
    failing.descriptor.expires_at = bench.w.until(MOVE_REST);
    bench.w.put(failing);
    bench.w.begin(C1, unit(1));
    bench.w.get_in("U", unit(1));
    bench.w.back_out(C1, unit(1));
    pass(&mut bench, Duration::from_secs(2));
    assert_eq!((bench.waiting(), bench.w.depth("DLQ.U")), ([1, 0, 0], 0));

    assert!(bench.w.is_empty("DLQ.U"));
    announce(&mut bench, "QM2", |_| {});
    pass(&mut bench, PRESENCE_INTERVAL);
    assert!(
        presence(&mut bench).offers.is_empty(),
        "a poll attracts none"
    );
    pass(&mut bench, MOVE_STALL);
    assert_eq!(bench.w.get_text("DLQ.U"), "x");
}

#[test]
fn regression_an_uncommitted_or_delayed_put_does_not_make_its_member_seem_stalled() {
    let mut bench = bench();
    bench.w.begin(C1, unit(1));
    bench.w.put(Put {
        syncpoint: Some(unit(1)),
        ..put_at("QM2")
    });
    let mut delayed = put_at("QM2");
    delayed.options.deliver_at = bench.w.until(HOUR);
    bench.w.put(delayed);
    offer(&mut bench, "QM2", "U", Readiness::Waiting);
    // No channel runs here, so this move ends by expiry instead of a confirmation.
    let mut brief = put("U", "x");
    brief.descriptor.expires_at = bench.w.until(MOVE_REST);
    bench.w.put(brief);
    assert_eq!(bench.waiting(), [3, 0, 0]);
    pass(&mut bench, MOVE_STALL.saturating_mul(2));
    put_many(&mut bench, 1);
    assert_eq!(bench.w.depth("U"), 0);
}

pub(super) const PREFETCH: Option<Many> = Some(Many {
    messages_max: 256,
    bytes_max: 1_000_000,
});

#[test]
fn regression_a_burst_is_spread_over_consumers_that_prefetch_unless_they_are_quick() {
    for (is_quick, expected) in [(false, [20, 20, 0]), (true, [0, 0, 0])] {
        let mut bench = bench();
        let get = consume(&mut bench, PREFETCH);
        idle(&mut bench, "QM2", None, Readiness::Waiting);
        idle(&mut bench, "QM3", None, Readiness::Waiting);
        if is_quick {
            put_many(&mut bench, 1);
            bench.w.done(
                C2,
                request::Commit {
                    id: unit(2),
                    failures: None,
                },
            );
            bench.w.begin(C2, unit(3));
            let syncpoint = Some(unit(3));
            bench.w.ask(C2, Get { syncpoint, ..get });
            pass(&mut bench, MOVE_REST);
        }
        put_many(&mut bench, 30);
        // A member that has become busy keeps its turns.
        offer(&mut bench, "QM2", "U", Readiness::Waiting);
        put_many(&mut bench, 30);
        assert_eq!(bench.waiting(), expected);
    }
}

#[test]
fn regression_a_bound_dead_letter_leaves_a_system_queue_for_a_listener_and_stays_bound() {
    const DEAD: &str = "SYSTEM.DEAD.LETTER.QUEUE";
    let [many, long] = super::moved_attempts::full_properties();
    for properties in [ferrymq_types::Properties::NONE, many, long] {
        let (mut bench, mut bound) = (bench(), put_at("QM1"));
        bound.descriptor.properties = properties.clone();
        let backout = [
            ("BOTHRESH", AttributeValue::Number(1)),
            ("BOQNAME", text(DEAD)),
        ];
        bench.define("QM1", ObjectKind::LocalQueue, "U", &backout);
        offer(&mut bench, "QM2", DEAD, Readiness::Waiting);
        bench.w.put(bound);
        bench.w.begin(C1, unit(1));
        bench.w.get_in("U", unit(1));
        bench.w.back_out(C1, unit(1));
        pass(&mut bench, MOVE_REST);
        assert_eq!(bench.waiting(), [1, 0, 0]);
        announce(&mut bench, "QM2", |_| {});
        pass(&mut bench, MOVE_STALL);
        let (_, recalled) = bench.w.get(get(DEAD));
        assert_eq!(recalled.message.descriptor.placement(), Placement::Bound);
        assert_eq!(recalled.message.descriptor.properties, properties);
    }
}

#[test]
fn regression_an_untyped_reply_of_the_group_reaches_a_listener_without_a_selector() {
    let mut bench = bench();
    offer(&mut bench, "QM2", "U", Readiness::Waiting);
    let mut reply = put_at("QM1");
    reply.descriptor.correlation_id = correlation(1);
    bench.w.put(reply.clone());
    assert_eq!(bench.waiting(), [0, 0, 0]);
    bench.w.done(C1, request::AllowOverflow);
    bench.w.put(reply);
    assert_eq!(bench.waiting(), [1, 0, 0]);
}

#[test]
fn an_operation_pauses_moves_for_a_bounded_time_and_learns_of_later_arrivals() {
    let lists_queue = |bench: &mut Bench, request| match bench.w.answer(C1, request).1 {
        Ok(Reply::QueueNames(names)) => !names.is_empty(),
        other => panic!("{other:?}"),
    };
    let arrivals = || request::ArrivedAfter(Sequence::ZERO, vec![queue_name("U")]);
    let mut bench = bench();
    offer(&mut bench, "QM2", "U", Readiness::Waiting);
    assert!(lists_queue(
        &mut bench,
        Request::from(request::PauseMoves(1, vec![queue_name("U")]))
    ));
    put_many(&mut bench, 1);
    pass(&mut bench, MOVE_REST);
    assert_eq!(bench.waiting(), [0, 0, 0]);
    assert!(!lists_queue(&mut bench, arrivals().into()));
    pass(&mut bench, MOVE_PAUSE_MAX);
    assert_eq!(bench.waiting(), [1, 0, 0]);
    announce(&mut bench, "QM2", |_| {});
    pass(&mut bench, MOVE_STALL);
    assert!(lists_queue(&mut bench, arrivals().into()));
}

#[test]
fn regression_an_alias_does_not_hide_the_messages_of_a_dynamic_queue() {
    let (mut bench, _) = with_dynamic_queue();
    bench.w.put(put("D", "first"));
    bench.w.put(put("D", "second"));
    bench.define("QM2", ObjectKind::AliasQueue, "D", &[("TARGET", text("U"))]);
    bench.w.crash();
    let request = request::RenameHiddenQueues;
    let Ok(Reply::Renamed(names)) = bench.w.answer(C1, request).1 else {
        panic!("no names");
    };
    assert_eq!(bench.w.get_text(names[0].1.as_str()), "first");
    bench.w.crash();
    assert_eq!(bench.w.get_text(names[0].1.as_str()), "second");
    assert!(bench.w.is_empty("D"));
}

#[test]
fn regression_a_selector_for_a_later_message_attracts_its_group() {
    for (number, moved) in [(2, 2), (3, 0)] {
        let mut bench = super::redistribution::bench_with_group();
        let selector = format!("Root.MQMD.MsgSeqNumber = {number}");
        idle(&mut bench, "QM2", Some(&selector), Readiness::Waiting);
        assert_eq!(bench.waiting(), [moved, 0, 0]);
    }
}

#[test]
fn regression_a_selective_consumer_that_waits_for_a_batch_is_idle_beside_other_messages() {
    let mut bench = bench();
    bench.w.begin(C2, unit(1));
    let get = Get {
        selector: Some(Arc::new("JMSPriority = 0".parse().unwrap())),
        syncpoint: Some(unit(1)),
        wait_until: bench.w.until(HOUR),
        many: Some(Many {
            messages_max: 256,
            bytes_max: 1_000_000,
        }),
        ..Get::of(Source::Queue(queue_name("U")))
    };
    put_many(&mut bench, 1);
    bench.w.answer(C2, get.clone()).1.unwrap();
    bench.w.ask(C2, get);
    for _ in 0..20 {
        bench.w.put(Put {
            priority: Priority::new(4),
            ..put("U", "other")
        });
        pass(&mut bench, PRESENCE_INTERVAL);
    }
    assert!(is_idle(&mut bench));
}

#[test]
fn regression_a_get_by_sequence_number_takes_its_group_from_a_busy_consumer() {
    let mut waiting = bench();
    let mut get = open(&mut waiting);
    get.matching.message_sequence_number = Some(2);
    get.wait_until = waiting.w.until(HOUR);
    waiting.w.ask(C2, get);
    for _ in 0..5 {
        pass(&mut waiting, PRESENCE_INTERVAL);
    }
    assert!(is_idle(&mut waiting));
    let announced = presence(&mut waiting);
    let consumers = &announced.offers[&queue_name("U")].consumers;
    let selectors: Vec<_> = consumers.keys().map(ConsumerFilter::selector).collect();
    assert_eq!(selectors, [Some("Root.MQMD.MsgSeqNumber = 2")]);

    let mut busy = super::redistribution::bench_with_group();
    busy.w.put(Put {
        priority: Priority::new(9),
        ..put("U", "in work")
    });
    let get = open(&mut busy);
    busy.w.answer(C2, get).1.unwrap();
    idle(&mut busy, "QM2", selectors[0], Readiness::Waiting);
    for _ in 0..5 {
        pass(&mut busy, PRESENCE_INTERVAL);
    }
    assert_eq!(busy.waiting(), [2, 0, 0]);
}

#[test]
fn a_review_in_pages_announces_all_consumers_and_notices_those_that_leave_meanwhile() {
    let mut bench = bench();
    bench.w.is_checked = false;
    let attributes = [("MAXHANDS", AttributeValue::Number(9_999))]
        .into_iter()
        .collect();
    bench.apply(
        "QM1",
        ferrymq_objects::Action::AlterQueueManager { attributes },
    );
    let consumers = 2 * crate::work::Page::ENTRIES;
    let wait_until = bench.w.until(Duration::from_secs(60));
    for _ in 0..consumers {
        let get = Get {
            wait_until,
            ..open(&mut bench)
        };
        bench.w.ask(C2, get);
    }
    pass(&mut bench, Duration::from_secs(2));
    let offer = presence(&mut bench).offers[&queue_name("U")].clone();
    assert!(offer.idle.values().map(|it| it.1 as usize).eq([consumers]));

    bench.w.put(put("U", "starts a review"));
    pass(&mut bench, 3 * PRESENCE_INTERVAL);
    assert_eq!(
        bench.w.engine.next_tick(),
        bench.w.until(Duration::from_millis(1))
    );
    bench.w.disconnect(C2);
    pass(&mut bench, Duration::from_secs(2));
    assert!(presence(&mut bench).offers.is_empty());
}
