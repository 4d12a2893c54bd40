//! Redelivery policies: delays, dead-letter queues of one queue, expiry queues, and the record that goes with what failed.

mod adoption;
mod alerts;
mod arrival_reports;
mod dead_groups;
mod elsewhere;
mod ended_queues;
mod exact_undo;
mod foreign;
mod jobs;
mod keeping;
pub(super) mod keys;
mod keys_model;
mod last_queue;
mod leaving;
mod living;
mod moves;
mod publications;
mod putter_arrivals;
mod putter_reports;
mod putter_retries;
mod queue_names;
mod refiling;
mod rejecting;
mod resumption;
mod routes;
mod safety;
mod service;
mod stored_fields;
mod strict;
mod subscribers;

use std::time::Duration;

use ferrymq_deadletter::Backoff;
use ferrymq_objects::{
    DeadLetterMode, DeliveryOrder, ExpiryAction, FailuresAllowed, RedeliveryPattern,
    RedeliveryPolicy, Usage,
};
use ferrymq_types::{
    AccountReason, DeadLetterHeader, FailureRecord, Persistence, ReasonCode, ReportOptions,
};

use super::harness::{C1, C2, World, get, put, put_np, queue_name, unit};
use crate::{
    CloseOption, Closing, ConnectionId, Event, Get, Input, ObjectName, OpenOptions, Reply, Request,
    request,
};

const SECOND: Duration = Duration::from_secs(1);

/// A world with a policy for a pattern.
fn world(pattern: &str, change: impl FnOnce(&mut RedeliveryPolicy)) -> World {
    let mut w = World::new();
    policy(&mut w, pattern, change);
    w
}

/// A world where messages go to their queue's own dead-letter queue after so many failures.
fn dying_after(pattern: &str, failures: u32) -> World {
    world(pattern, |p| {
        p.max_failures = times(failures);
        p.dead_letter_mode = Some(DeadLetterMode::Individual);
    })
}

fn policy(w: &mut World, pattern: &str, change: impl FnOnce(&mut RedeliveryPolicy)) {
    w.alter(|qmgr| {
        let pattern = RedeliveryPattern::new(pattern).unwrap();
        let empty = RedeliveryPolicy::empty(pattern.clone());
        change(qmgr.redelivery.entry(pattern).or_insert(empty));
    });
}

fn times(n: u32) -> Option<FailuresAllowed> {
    Some(FailuresAllowed::Number(n))
}

/// Gets the next message in a unit of work and backs that out, until there is none: how often it was delivered.
fn deliveries(w: &mut World, queue: &str) -> u32 {
    let mut delivered = 0;
    loop {
        let unit = unit(u8::try_from(delivered % 200 + 1).unwrap());
        let connection = ConnectionId(500 + u64::from(delivered));
        w.done(connection, request::Begin { id: unit });
        let get = Get {
            syncpoint: Some(unit),
            ..get(queue)
        };
        match w.answer(connection, get).1 {
            Ok(Reply::Got(got)) => assert_eq!(got.backout_count, delivered),
            Ok(other) => panic!("{other:?}"),
            Err(failure) => {
                assert_eq!(failure.reason, ReasonCode::NO_MSG_AVAILABLE);
                return delivered;
            }
        }
        w.disconnect(connection);
        delivered += 1;
        assert!(delivered < 100, "it never leaves");
    }
}

fn record(w: &mut World, queue: &str) -> FailureRecord {
    let found = w.browse(queue);
    let failure = found[0].message.descriptor.failure.as_ref();
    *failure.expect("it failed").clone()
}

fn fail_once(w: &mut World, queue: &str, number: u8) {
    w.begin(C1, unit(number));
    w.get_in(queue, unit(number));
    w.back_out(C1, unit(number));
}

/// Acceptance check 1: exactly so many deliveries, and the message is there when the rollback is answered.
#[test]
fn deliveries_are_as_many_as_asked_for_by_threshold_or_policy() {
    for (threshold, policies, expected) in [
        (1, None, 1),
        (3, None, 3),
        (0, times(1), 1),
        (0, times(7), 7),
        (2, times(7), 2),
    ] {
        let mut w = World::new();
        policy(&mut w, "A", |p| {
            p.max_failures = policies;
            p.dead_letter_mode = Some(DeadLetterMode::Individual);
        });
        w.alter_local("A", |q| q.backout_threshold = threshold);
        w.put(put("A", "poison"));
        w.put(put("A", "next"));
        assert_eq!(
            deliveries_of_first(&mut w, "A"),
            expected,
            "BOTHRESH({threshold}) {policies:?}"
        );
        assert_eq!(w.browse_texts("DLQ.A"), ["poison"]);
        assert_eq!(w.browse_texts("A"), ["next"]);
    }
}

/// How often the first message of a queue is delivered before it leaves.
fn deliveries_of_first(w: &mut World, queue: &str) -> u32 {
    for n in 1..100_u8 {
        let (_, got) = {
            w.begin(C1, unit(n));
            w.get_in(queue, unit(n))
        };
        if &got.message.body[..] != b"poison" {
            return u32::from(n) - 1;
        }
        w.back_out(C1, unit(n));
        if w.browse_texts(queue).first().is_none_or(|t| t != "poison") {
            return u32::from(n);
        }
    }
    panic!("it never leaves");
}

#[test]
fn row_5_and_10_a_message_that_fails_waits_and_others_pass_it() {
    let mut w = world(">", |p| {
        p.initial_delay = Some(2000);
        p.backoff = Some(Backoff::Exponential);
        p.max_delay = Some(300_000);
        p.max_failures = times(11);
    });
    w.put(put("A", "poison"));
    w.put(put("A", "next"));
    fail_once(&mut w, "A", 1);
    assert_eq!(w.browse_texts("A"), ["next"]);
    assert_eq!(w.depth("A"), 2, "it is still on its queue");
    assert_eq!(w.engine.next_tick(), w.until(2 * SECOND));
    w.pass(Duration::from_millis(1999));
    assert_eq!(w.browse_texts("A"), ["next"]);
    w.pass(Duration::from_millis(1));
    assert_eq!(w.browse_texts("A"), ["poison", "next"], "in its place");
    // Golden values of the schedule, from the second failure on.
    for (number, seconds) in (2..).zip([4, 8, 16, 32, 64, 128, 256, 300, 300_u32]) {
        fail_once(&mut w, "A", number);
        w.pass(SECOND * seconds - Duration::from_millis(1));
        assert_eq!(w.browse_texts("A"), ["next"], "failure {number}");
        w.pass(Duration::from_millis(1));
        assert_eq!(w.browse_texts("A"), ["poison", "next"], "failure {number}");
    }
    fail_once(&mut w, "A", 11);
    assert_eq!(w.browse_texts("DLQ"), ["poison"]);
    w.check();
}

#[test]
fn a_wait_is_ended_by_the_message_that_is_due() {
    let mut w = world("A", |p| p.initial_delay = Some(1000));
    w.put(put("A", "x"));
    fail_once(&mut w, "A", 1);
    let waiting = Get {
        wait_until: w.until(60 * SECOND),
        ..get("A")
    };
    let id = w.ask(C2, waiting);
    assert!(w.got(id).is_none());
    w.pass(SECOND);
    assert_eq!(w.got(id).unwrap().1.backout_count, 1);
}

#[test]
fn inv_d8_a_restart_keeps_the_due_time_and_a_clock_that_stood_wrong_parks_nothing() {
    let mut w = world("A", |p| {
        p.initial_delay = Some(60_000);
        p.max_delay = Some(100_000);
    });
    w.put(put("A", "x"));
    fail_once(&mut w, "A", 1);
    w.pass(40 * SECOND);
    w.crash();
    assert!(w.is_empty("A"));
    w.pass(19 * SECOND);
    assert!(w.is_empty("A"));
    w.pass(SECOND);
    assert_eq!(w.browse("A")[0].backout_count, 1);

    // The clock was a day ahead when it failed.
    w.now = w.now.saturating_add(24 * 3600 * SECOND);
    fail_once(&mut w, "A", 2);
    w.now = ferrymq_types::Timestamp::from_millis(w.now.as_millis() - 24 * 3600 * 1000);
    w.crash();
    assert!(w.is_empty("A"));
    w.pass(100 * SECOND);
    assert_eq!(w.browse("A")[0].backout_count, 2);
}

#[test]
fn a_node_that_is_lost_is_a_failure_like_others_and_waits_as_they_do() {
    let mut w = world("A", |p| {
        p.initial_delay = Some(5000);
        p.max_failures = times(5);
    });
    w.put(put("A", "killer"));
    w.begin(C1, unit(1));
    w.get_in("A", unit(1));
    w.crash();
    assert!(w.is_empty("A"));
    w.pass(5 * SECOND);
    assert_eq!(w.browse("A")[0].backout_count, 1);
}

#[test]
fn a_message_for_ever_fails_at_most_a_hundred_times_a_second() {
    let mut w = world("A", |p| {
        p.max_failures = Some(FailuresAllowed::Infinite);
        p.initial_delay = Some(1);
        p.redelivery_delay = Some(1);
    });
    w.put(put("A", "x"));
    fail_once(&mut w, "A", 1);
    w.pass(Duration::from_millis(9));
    assert!(w.is_empty("A"));
    w.pass(Duration::from_millis(1));
    assert!(!w.browse("A").is_empty());
}

/// The dead-letter queue of a queue is made with the first message that comes to it, in one write set.
#[test]
fn row_6_the_dead_letter_queue_is_made_by_the_message_that_needs_it() {
    let mut w = dying_after(">", 2);
    let (_, done) = w.put(put("A", "first"));
    w.put(put("A", "second"));
    assert_eq!(w.refusal(C1, get("DLQ.A")), ReasonCode::UNKNOWN_OBJECT_NAME);
    fail_once(&mut w, "A", 1);
    fail_once(&mut w, "A", 2);
    let last = w.rows.position;
    let dead = w.browse("DLQ.A");
    let message = &dead[0].message;
    assert_eq!(message.descriptor.message_id, done.message_id);
    assert!(message.header.is_empty(), "as it was put");
    assert_eq!(
        message.descriptor.backouts(dead[0].backout_count),
        2,
        "the count goes with it"
    );
    let Ok(Reply::DynamicQueues(queues)) = w.answer(C1, request::DynamicQueues).1 else {
        panic!("no queues");
    };
    let made = &queues[&queue_name("DLQ.A")];
    assert_eq!(
        (made.usage, made.max_depth),
        (Usage::DeadLetter, 999_999_999)
    );

    w.crash();
    assert_eq!((w.depth("A"), w.depth("DLQ.A")), (1, 1));
    fail_once(&mut w, "A", 3);
    fail_once(&mut w, "A", 4);
    assert_eq!(
        w.browse_texts("DLQ.A"),
        ["first", "second"],
        "in the order of death"
    );

    // Before that write set nothing of it is there.
    w.reads = false;
    w.crash_at(ferrymq_types::Position::new(last.get() - 1));
    assert_eq!(w.depth("A"), 2);
    assert_eq!(w.refusal(C1, get("DLQ.A")), ReasonCode::UNKNOWN_OBJECT_NAME);
}

#[test]
fn non_persistent_messages_find_their_dead_letter_queue_after_a_restart_too() {
    let mut w = dying_after(">", 1);
    w.put(put_np("A", "np"));
    fail_once(&mut w, "A", 1);
    assert_eq!(w.browse_texts("DLQ.A"), ["np"]);
    w.crash();
    assert!(
        w.is_empty("DLQ.A"),
        "the queue is there, the message was in memory"
    );
    w.put(put_np("A", "np"));
    policy(&mut w, ">", |p| p.dead_letter_non_persistent = Some(false));
    fail_once(&mut w, "A", 2);
    assert!(w.is_empty("DLQ.A") && w.is_empty("A"));
    assert!(w.has_event(|e| matches!(e, Event::Accounted(entry) if entry.reason == AccountReason::Discarded(ReasonCode::new(2362)))));
}

/// The chain: backout queue, dead-letter queue of the queue, that of the queue manager, and then it stays.
#[test]
fn the_chain_is_tried_in_order() {
    let chain = |spoiled: usize| {
        let mut w = dying_after("A", 1);
        w.alter_local("A", |q| {
            q.backout_requeue_name = Some(queue_name(if spoiled > 0 { "NONE" } else { "BO" }));
        });
        if spoiled > 1 {
            // An application's queue has the name.
            w.alter(|qmgr| {
                let mut taken = super::harness::local(50, "DLQ.A");
                taken.usage = Usage::Normal;
                let queue = ferrymq_objects::Queue::Local(taken);
                qmgr.queues.insert(queue_name("DLQ.A"), queue);
            });
        }
        if spoiled > 2 {
            w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = None);
        }
        w.put(put("A", "poison"));
        w.put(put("A", "good"));
        fail_once(&mut w, "A", 1);
        assert_eq!(w.browse_texts("A"), ["good"], "others flow");
        w
    };
    assert_eq!(chain(0).browse_texts("BO"), ["poison"]);
    assert_eq!(chain(1).browse_texts("DLQ.A"), ["poison"]);
    let mut w = chain(2);
    let dead = w.browse("DLQ");
    let header = DeadLetterHeader::read(&dead[0].message.data()).unwrap();
    assert_eq!(
        (header.reason.get(), header.destination_queue.as_str()),
        (2085, "A")
    );
    assert_eq!(w.depth("DLQ.A"), 0);

    let mut w = chain(3);
    assert_eq!(w.depth("A"), 2, "held");
    assert!(w.has_event(|e| matches!(
        e,
        Event::MessageHeld { failed, reason, .. }
            if failed.get() == 2362 && *reason == ReasonCode::UNKNOWN_OBJECT_NAME
    )));
    // Row 28: a queue that takes it is there again.
    w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = Some(queue_name("DLQ")));
    assert_eq!(w.browse_texts("DLQ").len(), 1);
    assert_eq!(w.depth("A"), 1);
}

#[test]
fn the_record_says_what_happened_and_to_whom() {
    let mut w = dying_after("A", 2);
    w.put(put("A", "x"));
    fail_once(&mut w, "A", 1);
    let connection = ConnectionId(77);
    w.input(Input::Connected {
        connection,
        application: "billing".to_owned(),
    });
    w.done(connection, request::Begin { id: unit(2) });
    let second = Get {
        syncpoint: Some(unit(2)),
        ..get("A")
    };
    w.answer(connection, second).1.unwrap();
    w.pass(SECOND);
    w.disconnect(connection);
    w.crash();
    let record = record(&mut w, "DLQ.A");
    let death = record.current.unwrap();
    assert_eq!(death.reason.get(), 2362);
    assert_eq!(death.cause, "connection lost");
    assert_eq!(death.last_consumer, "billing (connection 77)");
    assert_eq!(
        (death.queue.as_str(), death.queue_manager.as_str()),
        ("A", "QM1")
    );
    assert_eq!(
        (death.failed, record.total_failed, record.cycle_failed),
        (2, 2, 2)
    );
    assert_eq!(death.by, "queue manager QM1");
    assert_eq!(death.time, w.now);
    assert_eq!(record.deaths.len(), 1);
}

/// Acceptance check 7, G1: what is on a dead-letter queue stays there however often somebody backs it out.
#[test]
fn row_33_g1_a_consumer_on_a_dead_letter_queue_may_fail_for_ever() {
    let mut w = dying_after(">", 1);
    w.put(put("A", "x"));
    fail_once(&mut w, "A", 1);
    for number in 2..=51 {
        fail_once(&mut w, "DLQ.A", number);
        w.pass(60 * SECOND);
    }
    let found = w.browse("DLQ.A");
    assert_eq!(
        found[0].message.descriptor.backouts(found[0].backout_count),
        51
    );
    w.crash();
    assert_eq!(w.browse_texts("DLQ.A"), ["x"]);
}

/// Two queues that name each other as backout queue, and a message on `A`.
fn circle() -> World {
    let mut w = World::new();
    for (queue, other) in [("A", "BO"), ("BO", "A")] {
        w.alter_local(queue, |q| {
            q.backout_threshold = 1;
            q.backout_requeue_name = Some(queue_name(other));
        });
    }
    w.put(put("A", "x"));
    w
}

/// G2.
#[test]
fn g2_a_message_that_would_go_in_a_circle_stays_with_reason_loop() {
    let mut w = circle();
    fail_once(&mut w, "A", 1);
    fail_once(&mut w, "BO", 2);
    fail_once(&mut w, "A", 3);
    assert!(w.is_empty("A") && w.is_empty("BO"));
    assert_eq!(w.depth("A"), 1, "it stays");
    assert!(w.has_event(
        |e| matches!(e, Event::MessageHeld { reason, .. } if *reason == ReasonCode::ROUTE_LOOP)
    ));
}

/// R01 of the known faults: an application that rejects the message on its way round wants it there.
#[test]
fn g2_a_circle_in_which_an_application_rejects_is_none() {
    let mut w = circle();
    for lap in 0..50 {
        fail_once(&mut w, "A", 2 * lap + 1);
        leaving::reject(&mut w, "BO", 2 * lap + 2, "not yet");
        assert_eq!(w.browse_texts("A"), ["x"], "lap {lap}");
    }
}

/// What was made for messages that failed is no application's, and no operator's as long as more may come there.
#[test]
fn a_dead_letter_queue_is_deleted_by_nobody_while_policies_name_it() {
    let mut w = dying_after("A", 1);
    w.put(put("A", "x"));
    fail_once(&mut w, "A", 1);
    for option in [CloseOption::Delete, CloseOption::DeletePurge] {
        let open = request::Open {
            name: ObjectName::local(queue_name("DLQ.A")),
            options: OpenOptions {
                browse: true,
                may_delete: true,
                ..OpenOptions::default()
            },
            dynamic_name: None,
            selector: None,
        };
        let Ok(Reply::Opened(opened)) = w.answer(C1, open).1 else {
            panic!("it is there");
        };
        let handle = opened.handle;
        let close = request::Close { handle, option };
        let refused = w.refusal(C1, close);
        assert_eq!(refused, ReasonCode::OPTION_NOT_VALID_FOR_TYPE);
        let option = CloseOption::None;
        w.done(C1, request::Close { handle, option });
    }
    let delete = || request::CloseQueue {
        queue: queue_name("DLQ.A"),
        closing: Closing::Deletion { purge: true },
        who: "operator".to_owned(),
    };
    assert_eq!(w.refusal(C2, delete()), ReasonCode::OBJECT_IN_USE);
    assert_eq!(w.browse_texts("DLQ.A"), ["x"]);
    policy(&mut w, "A", |p| p.dead_letter_mode = None);
    w.done(C2, delete());
}

#[test]
fn strict_order_lets_nothing_pass_and_goes_on_in_order() {
    let mut w = world("A", |p| {
        p.max_failures = times(9);
        p.initial_delay = Some(1000);
        p.redelivery_delay = Some(1000);
        p.order = Some(DeliveryOrder::Strict);
    });
    for text in ["1", "2", "3"] {
        w.put(put("A", text));
    }
    fail_once(&mut w, "A", 1);
    assert!(w.is_empty("A"), "2 and 3 wait behind 1");
    let wait = |w: &World| Get {
        wait_until: w.until(60 * SECOND),
        ..get("A")
    };
    let ids: Vec<_> = (0..3)
        .map(|_| {
            let get = wait(&w);
            w.ask(C2, get)
        })
        .collect();
    w.pass(SECOND);
    let texts: Vec<_> = ids
        .iter()
        .map(|id| String::from_utf8(w.got(*id).unwrap().1.message.body.to_vec()).unwrap())
        .collect();
    assert_eq!(texts, ["1", "2", "3"]);
    // What is put while one waits stays behind it, and goes on when the policy is given up.
    w.put(put("A", "4"));
    fail_once(&mut w, "A", 2);
    w.put(put("A", "5"));
    let get = wait(&w);
    let id = w.ask(C2, get);
    assert!(w.got(id).is_none());
    policy(&mut w, "A", |p| p.order = Some(DeliveryOrder::Relaxed));
    assert_eq!(&w.got(id).unwrap().1.message.body[..], b"5");
    w.check();
}

fn expiring(w: &World, body: &str, persistence: Persistence) -> crate::Put {
    let mut put = put("A", body);
    put.persistence = Some(persistence);
    put.descriptor.expires_at = w.until(10 * SECOND);
    put
}

/// Acceptance checks 6 and 15: what failed is dead, what only expired is expired, and they land on two queues.
#[test]
fn rows_11_and_12_expired_and_failed_messages_land_on_two_queues() {
    for cache in [true, false] {
        let mut w = World::caching(cache);
        policy(&mut w, ">", |p| {
            p.max_failures = times(5);
            p.initial_delay = Some(60_000);
            p.dead_letter_mode = Some(DeadLetterMode::Individual);
            p.expiry_action = Some(ExpiryAction::ExpiryQueue);
        });
        let failing = expiring(&w, "failed", Persistence::Persistent);
        w.put(failing);
        fail_once(&mut w, "A", 1);
        for body in ["late 1", "late 2"] {
            let late = expiring(&w, body, Persistence::Persistent);
            w.put(late);
        }
        // Longer than the delay would be the time that is left: it dies while it waits.
        w.pass(11 * SECOND);
        assert_eq!(w.depth("A"), 0, "cache {cache}");
        assert_eq!(w.browse_texts("DLQ.A"), ["failed"]);
        assert_eq!(w.browse_texts("EXP.A"), ["late 1", "late 2"]);
        let dead = record(&mut w, "DLQ.A").current.unwrap();
        assert_eq!(dead.reason, ReasonCode::EXPIRED_AFTER_FAILURE);
        let late = record(&mut w, "EXP.A").current.unwrap();
        assert_eq!((late.reason.get(), late.failed), (258, 0));
        // Nothing expires again there, and the expiry that it had is kept.
        w.pass(3600 * SECOND);
        assert_eq!(w.browse_texts("EXP.A").len(), 2);
        assert!(w.browse("EXP.A")[0].message.descriptor.expires_at.is_some());
        w.crash();
        assert_eq!((w.depth("EXP.A"), w.depth("DLQ.A")), (2, 1));
        w.check();
    }
}

#[test]
fn row_11_expired_messages_may_be_dead_letters_or_are_discarded_with_an_account_entry() {
    let mut w = world(">", |p| {
        p.dead_letter_mode = Some(DeadLetterMode::Individual);
        p.expiry_action = Some(ExpiryAction::DeadLetter);
    });
    let late = expiring(&w, "late", Persistence::Persistent);
    w.put(late);
    w.pass(11 * SECOND);
    assert_eq!(w.browse_texts("DLQ.A"), ["late"]);
    assert_eq!(record(&mut w, "DLQ.A").current.unwrap().reason.get(), 258);
    policy(&mut w, ">", |p| p.expiry_action = None);
    let late = expiring(&w, "gone", Persistence::Persistent);
    w.put(late);
    w.pass(11 * SECOND);
    assert_eq!(w.depth("A"), 0);
    assert!(
        w.rows
            .account
            .values()
            .any(|e| e.reason == AccountReason::Expired && e.to.is_none())
    );
}

#[test]
fn dl_i6_what_failed_is_kept_when_it_expires_wherever_there_is_a_dead_letter_queue() {
    let mut w = World::new();
    let late = expiring(&w, "failed", Persistence::Persistent);
    w.put(late);
    fail_once(&mut w, "A", 1);
    w.pass(11 * SECOND);
    let dead = w.browse("DLQ");
    let header = DeadLetterHeader::read(&dead[0].message.data()).unwrap();
    assert_eq!(header.reason, ReasonCode::EXPIRED_AFTER_FAILURE);
    // Where nobody said anything of failures, and there is none, it goes as others do.
    w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = None);
    let late = expiring(&w, "failed", Persistence::Persistent);
    w.put(late);
    fail_once(&mut w, "A", 2);
    w.pass(11 * SECOND);
    assert_eq!(w.depth("A"), 0);
    // Where somebody did, it stays.
    policy(&mut w, "A", |p| p.max_failures = times(5));
    let late = expiring(&w, "failed", Persistence::Persistent);
    w.put(late);
    fail_once(&mut w, "A", 3);
    w.pass(11 * SECOND);
    assert_eq!(w.depth("A"), 1);
    assert!(w.is_empty("A"));
}

#[test]
fn an_expiry_that_is_to_be_reported_is_reported_and_kept() {
    for cache in [true, false] {
        let mut w = World::caching(cache);
        policy(&mut w, "A", |p| {
            p.expiry_action = Some(ExpiryAction::ExpiryQueue)
        });
        let mut late = expiring(&w, "late", Persistence::Persistent);
        late.descriptor.report = ReportOptions::from_bits(0x0020_0000);
        late.descriptor.reply_to_queue = "FIFO".into();
        w.put(late);
        w.pass(11 * SECOND);
        assert_eq!(w.browse("FIFO").len(), 1, "the report");
        assert_eq!(w.browse_texts("EXP.A"), ["late"]);
    }
}

/// A message that asks to be discarded when it is undeliverable goes to queues that somebody named for it, and to no other.
#[test]
fn the_discard_option_comes_before_the_dead_letter_queue_of_the_queue_manager() {
    let mut w = World::new();
    w.alter_local("A", |q| q.backout_threshold = 1);
    let mut asks = put("A", "x");
    asks.descriptor.report = ReportOptions::from_bits(0x0800_0000);
    w.put(asks.clone());
    fail_once(&mut w, "A", 1);
    assert_eq!((w.depth("A"), w.depth("DLQ")), (0, 0));
    let entry = w.rows.account.values().next().unwrap();
    assert_eq!(
        entry.reason,
        AccountReason::Discarded(ReasonCode::new(2362))
    );
    policy(&mut w, "A", |p| {
        p.dead_letter_mode = Some(DeadLetterMode::Individual)
    });
    w.put(asks);
    fail_once(&mut w, "A", 2);
    assert_eq!(w.browse_texts("DLQ.A"), ["x"]);
}

#[test]
fn clearing_a_queue_takes_those_that_wait_as_well() {
    let mut w = world("A", |p| p.initial_delay = Some(1000));
    w.put(put("A", "x"));
    fail_once(&mut w, "A", 1);
    let clear = request::Clear {
        queue: queue_name("A"),
        who: "ann".to_owned(),
    };
    assert!(matches!(w.answer(C1, clear).1, Ok(Reply::Cleared(1))));
    assert_eq!(w.depth("A"), 0);
    w.pass(2 * SECOND);
    assert_eq!(w.depth("A"), 0);
    w.check();
}

#[test]
fn statistics_say_what_waits_and_what_is_held() {
    let mut w = world("A", |p| {
        p.initial_delay = Some(1000);
        p.max_failures = times(2);
    });
    w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = None);
    w.put(put("A", "x"));
    let statistics = |w: &mut World| match w
        .answer(
            C1,
            request::QueueStatistics {
                beginning: String::new(),
            },
        )
        .1
    {
        Ok(Reply::Queues(queues)) => {
            let of = &queues[&queue_name("A")];
            (of.depth, of.delayed, of.held)
        }
        other => panic!("{other:?}"),
    };
    fail_once(&mut w, "A", 1);
    assert_eq!(statistics(&mut w), (1, 1, 0));
    w.pass(SECOND);
    assert_eq!(statistics(&mut w), (1, 0, 0));
    fail_once(&mut w, "A", 2);
    assert_eq!(statistics(&mut w), (1, 0, 1));
}

#[test]
fn a_connection_that_ends_without_a_word_counts_each_message_it_had() {
    let mut w = world("A", |p| p.max_failures = times(3));
    w.put(put("A", "x"));
    assert_eq!(deliveries(&mut w, "A"), 3);
}
