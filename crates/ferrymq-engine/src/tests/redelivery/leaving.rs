//! Messages on their way off their queue: what has to be read for it, who hears of it, and what is held.

use ferrymq_types::{
    Change, MESSAGE_LENGTH_MAX, MessageDescriptor, MessageType, Position, WriteSet,
};

use super::*;
use crate::limits::{
    EXPIRED_AT_ONCE, EXPIRY_PAUSE, HELD_REPORTED_MAX, POISON_RETRY_INTERVAL, SELECTION_ROWS_MAX,
};
use crate::{BackOutCause, Limits, request};

const EXCEPTION: u32 = 0x0100_0000;
const EXCEPTION_WITH_DATA: u32 = 0x0300_0000;
const EXCEPTION_WITH_FULL_DATA: u32 = 0x0700_0000;
const DISCARD_MSG: u32 = 0x0800_0000;

/// A put to A that asks for a report on FIFO.
fn asking(report: u32, body: &str, persistence: Persistence) -> crate::Put {
    let mut asks = put("A", body);
    asks.persistence = Some(persistence);
    asks.descriptor.report = ReportOptions::from_bits(report);
    asks.descriptor.reply_to_queue = "FIFO".into();
    asks
}

#[test]
fn only_a_backlog_of_expired_messages_is_a_bulk_removal() {
    let mut w = World::new();
    for _ in 0..=EXPIRED_AT_ONCE {
        let late = expiring(&w, "late", Persistence::Persistent);
        w.put(late);
    }
    assert!(!w.engine.removes_in_bulk());
    w.pass(12 * SECOND);
    assert!(w.engine.removes_in_bulk());
    w.pass(EXPIRY_PAUSE);
    assert!(!w.engine.removes_in_bulk());
}

/// `MQRO_EXCEPTION` after backouts, as at channels: with what was asked for, whether the message is in memory or not.
#[test]
fn who_asked_for_it_hears_that_a_message_was_given_up() {
    let long = "x".repeat(200);
    for cache in [true, false] {
        for persistence in [Persistence::Persistent, Persistence::NonPersistent] {
            for (options, expected, dead) in [
                (EXCEPTION, 0, 1),
                (EXCEPTION_WITH_DATA, 100, 1),
                (EXCEPTION_WITH_FULL_DATA, 200, 1),
                (EXCEPTION | DISCARD_MSG, 0, 0),
                (EXCEPTION_WITH_FULL_DATA | DISCARD_MSG, 200, 0),
            ] {
                let mut w = World::caching(cache);
                w.alter_local("A", |q| q.backout_threshold = 1);
                w.put(asking(options, &long, persistence));
                w.put(put("A", "good"));
                fail_once(&mut w, "A", 1);
                let about = format!("{options:x} {persistence:?} cache {cache}");
                assert_eq!(w.browse_texts("A"), ["good"], "{about}");
                assert_eq!(w.depth("DLQ"), dead, "{about}");
                let reports = w.browse("FIFO");
                assert_eq!(reports.len(), 1, "{about}");
                let report = &reports[0].message;
                assert_eq!(report.descriptor.message_type, MessageType::REPORT);
                assert_eq!(report.descriptor.feedback, 2362);
                assert_eq!(report.body.len(), expected, "{about}");
            }
        }
    }
}

#[test]
fn who_named_a_backout_queue_takes_care_of_reports_too() {
    let mut w = World::new();
    let mut asks = asking(EXCEPTION, "x", Persistence::Persistent);
    asks.object = super::super::harness::named("B");
    w.put(asks);
    fail_once(&mut w, "B", 1);
    fail_once(&mut w, "B", 2);
    assert_eq!((w.depth("BO"), w.depth("FIFO")), (1, 0));
}

/// The report is the only copy of a message that is returned to its sender: without it nothing is discarded.
#[test]
fn rule_7_a_message_is_returned_to_its_sender_or_not_discarded() {
    let returned = EXCEPTION_WITH_FULL_DATA | DISCARD_MSG;
    let mut w = World::new();
    w.alter_local("A", |q| q.backout_threshold = 1);
    w.alter_local("FIFO", |q| q.max_depth = 0);
    w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = None);
    w.put(asking(returned, "x", Persistence::Persistent));
    fail_once(&mut w, "A", 1);
    assert_eq!(w.depth("A"), 1, "held");
    w.alter_local("FIFO", |q| q.max_depth = 10);
    assert_eq!((w.depth("A"), w.depth("FIFO")), (0, 1));

    // A report that is too large for a write set would come without data.
    let limits = Limits {
        write_set_bytes_max: 10_000,
        ..Limits::default()
    };
    let mut w = World::with(super::super::harness::definitions(), limits);
    w.alter_local("A", |q| q.backout_threshold = 1);
    w.put(asking(
        returned,
        &"x".repeat(9_000),
        Persistence::Persistent,
    ));
    fail_once(&mut w, "A", 1);
    assert_eq!((w.depth("FIFO"), w.depth("DLQ")), (0, 1));
}

/// Row 33: also what an application rejects there stays.
#[test]
fn row_33_what_is_rejected_on_a_dead_letter_queue_stays_there() {
    let mut w = world(">", |p| {
        p.dead_letter_mode = Some(DeadLetterMode::Individual)
    });
    for queue in ["DLQ.A", "DLQ"] {
        w.put(put("A", "bad"));
        reject(&mut w, "A", 1, "no customer");
        if queue == "DLQ" {
            let (_, got) = w.get(get("DLQ.A"));
            w.put(put("DLQ", std::str::from_utf8(&got.message.body).unwrap()));
        }
        reject(&mut w, queue, 2, "still none");
        w.pass(SECOND);
        assert_eq!(w.browse_texts(queue), ["bad"]);
        w.crash();
        assert_eq!(w.browse_texts(queue), ["bad"]);
        w.get(get(queue));
    }
}

pub(super) fn reject(w: &mut World, queue: &str, number: u8, cause: &str) {
    w.begin(C1, unit(number));
    w.get_in(queue, unit(number));
    let cause = Some(Box::new(BackOutCause {
        text: cause.to_owned(),
        rejected: true,
        released: false,
    }));
    let id = unit(number);
    w.done(C1, request::BackOut { id, cause });
}

/// Rows 7 and 8: nobody is given what was rejected, whatever happens before it has left.
#[test]
fn what_was_rejected_is_not_delivered_after_a_crash() {
    // No queue takes it.
    let mut w = World::new();
    w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = None);
    w.put(put("A", "bad"));
    reject(&mut w, "A", 1, "no customer");
    w.crash();
    assert!(w.is_empty("A"));
    assert_eq!(w.depth("A"), 1);
    w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = Some(queue_name("DLQ")));
    let death = record(&mut w, "DLQ").current.unwrap();
    assert_eq!(death.reason, ReasonCode::MESSAGE_REJECTED);
    assert_eq!(death.cause, "no customer");
    assert_eq!(death.last_consumer, "connection 1");

    // It had to be read before it could leave.
    let limits = Limits {
        cache_bytes_max: 1_000,
        ..Limits::default()
    };
    let mut w = World::with(super::super::harness::definitions(), limits);
    w.put(put("A", "bad"));
    w.begin(C1, unit(1));
    w.get_in("A", unit(1));
    w.put(put("FIFO", "takes its place in memory"));
    w.reads = false;
    let cause = Some(Box::new(BackOutCause {
        text: "no customer".to_owned(),
        rejected: true,
        released: false,
    }));
    let id = unit(1);
    w.done(C1, request::BackOut { id, cause });
    assert_eq!(w.depth("DLQ"), 0);
    w.reads = true;
    w.crash();
    assert!(w.is_empty("A"));
    w.input(Input::Ticked);
    assert_eq!(w.browse_texts("DLQ"), ["bad"]);
}

/// Row 7: what stays is in the account, once, and why it failed outlives a restart.
#[test]
fn row_7_what_no_queue_takes_is_accounted_for_and_keeps_its_cause() {
    let mut w = World::new();
    w.alter_local("A", |q| q.backout_threshold = 1);
    w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = None);
    w.put(put("A", "x"));
    w.begin(C1, unit(1));
    w.get_in("A", unit(1));
    let cause = Some(Box::new(BackOutCause {
        text: "customer 17 is locked".to_owned(),
        ..BackOutCause::backed_out()
    }));
    let id = unit(1);
    w.done(C1, request::BackOut { id, cause });
    for _ in 0..2 {
        w.pass(POISON_RETRY_INTERVAL);
        let entries: Vec<_> = w.rows.account.values().collect();
        assert_eq!(entries.len(), 1, "{entries:?}");
        let reason = AccountReason::Held(ReasonCode::UNKNOWN_OBJECT_NAME);
        assert_eq!((entries[0].reason, entries[0].from.as_str()), (reason, "A"));
        w.crash();
    }
    w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = Some(queue_name("DLQ")));
    let death = record(&mut w, "DLQ").current.unwrap();
    assert_eq!(death.reason.get(), 2362);
    assert_eq!(death.cause, "customer 17 is locked");
    assert_eq!(death.last_consumer, "connection 1");
}

/// The same whoever found out that it has to leave: a start, or the end of its time.
#[test]
fn regression_what_stays_without_a_rollback_is_accounted_for_once() {
    for expires in [false, true] {
        let mut w = world("A", |p| p.expiry_action = Some(ExpiryAction::DeadLetter));
        w.alter_local("A", |q| q.backout_threshold = 1);
        w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = None);
        let message = expiring(&w, "x", Persistence::Persistent);
        w.put(message);
        if expires {
            w.pass(11 * SECOND);
        } else {
            w.begin(C1, unit(1));
            w.get_in("A", unit(1));
            // The first crash only makes it a suspect.
            w.crash();
            w.begin(C1, unit(2));
            w.get_in("A", unit(2));
        }
        for _ in 0..3 {
            w.crash();
            w.pass(POISON_RETRY_INTERVAL);
            let entries: Vec<_> = w.rows.account.values().collect();
            assert_eq!(entries.len(), 1, "expires {expires}: {entries:?}");
        }
        w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = Some(queue_name("DLQ")));
        let reason = record(&mut w, "DLQ").current.unwrap().reason.get();
        assert_eq!(reason, if expires { 258 } else { 2362 });
        w.check();
    }
}

/// A message whose putter wants a report leaves behind the others: what is written in between is not all.
#[test]
fn regression_what_stays_is_accounted_for_after_a_crash_in_between() {
    let mut w = World::new();
    w.alter_local("A", |q| q.backout_threshold = 1);
    w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = None);
    w.put(asking(EXCEPTION, "x", Persistence::Persistent));
    fail_once(&mut w, "A", 1);
    let is_said = |set: &&WriteSet| {
        let mut changes = set.changes.iter();
        changes.any(|change| matches!(change, Change::SetAccount(_)))
    };
    let said = w.journal.iter().find(is_said).unwrap().position;
    w.crash_at(Position::new(said.get() - 1));
    assert_eq!(w.rows.account.len(), 1);
    w.crash();
    assert_eq!(w.rows.account.len(), 1);
}

#[test]
fn a_cause_is_cut_before_anything_is_made_of_it() {
    let mut w = World::new();
    w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = None);
    w.put(put("A", "bad"));
    reject(&mut w, "A", 1, &"ü".repeat(1_000_000));
    let stored = w.rows.counts.values().next().unwrap();
    assert_eq!(stored.rejection.as_ref().unwrap().cause.len(), 1024);
}

/// Many messages that no queue takes: they are not kept in memory, operators hear of some, and once one can go all go.
#[test]
fn held_messages_are_tried_by_the_page() {
    let messages = 3 * SELECTION_ROWS_MAX;
    let mut w = World::without_cache();
    policy(&mut w, "A", |p| {
        p.expiry_action = Some(ExpiryAction::ExpiryQueue)
    });
    w.alter(|qmgr| {
        let mut queue = super::super::harness::local(50, "EXP.A");
        queue.usage = Usage::Expiry;
        queue.max_depth = 0;
        queue.max_message_length = MESSAGE_LENGTH_MAX;
        let queue = ferrymq_objects::Queue::Local(queue);
        qmgr.queues.insert(queue_name("EXP.A"), queue);
    });
    for n in 0..messages {
        let late = expiring(&w, &n.to_string(), Persistence::Persistent);
        w.put(late);
    }
    w.pass(11 * SECOND);
    // Some at once, a moment later the next.
    for _ in 0..=messages / EXPIRED_AT_ONCE {
        w.pass(EXPIRY_PAUSE);
    }
    assert_eq!(w.depth("A"), messages as u64);
    let held = |w: &World| {
        let held = |(_, e): &&(_, Event)| matches!(e, Event::MessageHeld { .. });
        w.events.iter().filter(held).count()
    };
    assert_eq!(held(&w), HELD_REPORTED_MAX);
    w.events.clear();
    w.pass(60 * SECOND);
    assert_eq!((held(&w), w.depth("A")), (0, messages as u64));
    w.alter(|qmgr| {
        if let Some(ferrymq_objects::Queue::Local(q)) = qmgr.queues.get_mut(&queue_name("EXP.A")) {
            q.max_depth = 999_999;
        }
    });
    while w.engine.next_tick().is_some_and(|at| at <= w.now) {
        w.input(Input::Ticked);
    }
    assert_eq!((w.depth("A"), w.depth("EXP.A")), (0, messages as u64));
}

#[test]
fn npdlq_no_is_for_dead_letter_queues_not_for_the_backout_queue() {
    let mut w = world(">", |p| p.dead_letter_non_persistent = Some(false));
    w.put(put_np("B", "x"));
    fail_once(&mut w, "B", 1);
    fail_once(&mut w, "B", 2);
    assert_eq!(w.browse_texts("BO"), ["x"]);
}

#[test]
fn inv_d7_what_waits_does_not_expire_once_its_queue_keeps_what_failed() {
    let mut w = world("A", |p| p.initial_delay = Some(60_000));
    let late = expiring(&w, "x", Persistence::Persistent);
    w.put(late);
    fail_once(&mut w, "A", 1);
    w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = Some(queue_name("A")));
    w.pass(61 * SECOND);
    assert_eq!(w.browse_texts("A"), ["x"]);
}

/// A descriptor says nothing of reports unless its putter does.
#[test]
fn without_report_options_nothing_is_reported() {
    let mut w = World::new();
    w.alter_local("A", |q| q.backout_threshold = 1);
    let mut plain = put("A", "x");
    plain.descriptor = MessageDescriptor {
        reply_to_queue: "FIFO".into(),
        ..MessageDescriptor::default()
    };
    w.put(plain);
    fail_once(&mut w, "A", 1);
    assert_eq!((w.depth("DLQ"), w.depth("FIFO")), (1, 0));
}

#[test]
fn inv_b3_what_is_poison_no_more_is_not_counted_as_held() {
    let mut w = World::new();
    w.alter_local("A", |q| q.backout_threshold = 1);
    w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = None);
    w.put(put("A", "x"));
    fail_once(&mut w, "A", 1);
    let held = |w: &World| {
        let mut queues = w.engine.queues().iter();
        let a = queues.find(|q| *q.name() == queue_name("A")).unwrap();
        a.held_back()
    };
    assert_eq!((w.browse_texts("A").len(), held(&w)), (0, 1));
    w.alter_local("A", |q| q.backout_threshold = 0);
    assert_eq!((w.browse_texts("A").len(), held(&w)), (1, 0));
}
