//! Report messages: who gets one, when, with what in it.

use std::time::Duration;

use ferrymq_objects::{Enabled, ExpiryAction, RedeliveryPattern, RedeliveryPolicy};
use ferrymq_types::{
    AccountReason, BodyId, CorrelationId, DeadLetterHeader, Message, MessageDescriptor,
    MessageType, Persistence, Priority, ReasonCode, ReportOptions,
};

use super::branches::{end, prepare};
use super::harness::{C1, C2, World, get, named, put, put_np, unit};
use crate::{BranchEnd, Event, Get, Input, Put, Settlement, request};

const COA: u32 = 0x100;
const COD: u32 = 0x800;
const EXPIRATION: u32 = 0x0020_0000;
const WITH_DATA: u32 = 3;
const WITH_FULL_DATA: u32 = 7;
const PASS_CORREL_ID: u32 = 0x40;
const PASS_MSG_ID: u32 = 0x80;
const PASS_DISCARD_AND_EXPIRY: u32 = 0x4000;
const DISCARD_MSG: u32 = 0x0800_0000;

/// A put to A that asks for reports on B.
fn asking(report: u32, body: &str) -> Put {
    let mut p = put("A", body);
    p.descriptor.report = ReportOptions::from_bits(report);
    p.descriptor.reply_to_queue = "B".into();
    p.descriptor.format = "MQSTR".into();
    p
}

fn report(w: &mut World) -> Message {
    let (_, got) = w.get(get("B"));
    (*got.message).clone()
}

#[test]
fn report_coa_comes_with_the_put_in_one_write_set() {
    let mut w = World::new();
    let before = w.rows.position;
    let (after, done) = w.put(asking(COA, "x"));
    assert_eq!(after, before.next());
    assert_eq!((w.depth("A"), w.depth("B")), (1, 1));
    let r = report(&mut w);
    assert_eq!(r.descriptor.message_type, MessageType::REPORT);
    assert_eq!(r.descriptor.feedback, MessageDescriptor::FEEDBACK_COA);
    assert_eq!(
        r.descriptor.correlation_id,
        CorrelationId::new(*done.message_id.as_bytes())
    );
    assert_ne!(r.descriptor.message_id, done.message_id);
    assert_eq!(r.descriptor.persistence, Persistence::Persistent);
    assert_eq!(r.descriptor.report, ReportOptions::NONE);
    assert!(r.body.is_empty() && r.descriptor.expires_at.is_none());
}

#[test]
fn report_coa_of_a_put_in_a_unit_of_work_comes_with_its_commit_or_never() {
    let mut w = World::new();
    for commits in [true, false] {
        w.begin(C1, unit(1 + u8::from(commits)));
        w.put(Put {
            syncpoint: Some(unit(1 + u8::from(commits))),
            ..asking(COA, "x")
        });
        assert!(w.is_empty("B"));
        if commits {
            w.commit(C1, unit(2));
            report(&mut w);
        } else {
            w.back_out(C1, unit(1));
        }
        assert!(w.is_empty("B"));
    }
}

#[test]
fn report_cod_comes_with_the_get_and_shares_its_fate() {
    let mut w = World::new();
    w.put(asking(COD, "x"));
    // Looking is no delivery.
    assert_eq!(w.browse_texts("A"), ["x"]);
    assert!(w.is_empty("B"));
    w.begin(C1, unit(1));
    w.get_in("A", unit(1));
    assert!(w.is_empty("B"));
    w.back_out(C1, unit(1));
    assert_eq!((w.depth("A"), w.depth("B")), (1, 0));
    w.begin(C1, unit(2));
    w.get_in("A", unit(2));
    let before = w.rows.position;
    assert_eq!(w.commit(C1, unit(2)), before.next(), "one write set");
    assert_eq!(
        report(&mut w).descriptor.feedback,
        MessageDescriptor::FEEDBACK_COD
    );
    // Outside a unit of work too.
    w.put(asking(COD, "y"));
    let before = w.rows.position;
    let (after, _) = w.get(get("A"));
    assert_eq!(after, before.next());
    report(&mut w);
    assert_eq!(w.engine.unit_of_work_bytes(), 0);
    assert_eq!(w.engine.open_units_of_work(), 0);
}

#[test]
fn report_cod_goes_with_a_message_that_is_settled() {
    let mut w = World::new();
    let settle = |w: &mut World, settlement| {
        let sequence = w.get_in("A", unit(1)).1.sequence;
        w.done(
            C1,
            request::Settle {
                of: unit(1),
                messages: vec![sequence],
                settlement,
                cause: None,
            },
        );
    };
    w.put(asking(COD, "x"));
    w.begin(C1, unit(1));
    settle(&mut w, Settlement::BackOut(None));
    assert!(w.is_empty("B"));
    settle(&mut w, Settlement::Commit(None));
    report(&mut w);
    assert!(w.is_empty("B"));
    w.back_out(C1, unit(1));
    assert_eq!(w.engine.unit_of_work_bytes(), 0);
}

#[test]
fn report_expiration_comes_when_a_message_expires_in_memory_or_on_disk() {
    for cached in [true, false] {
        let mut w = World::caching(cached);
        let mut p = asking(EXPIRATION * WITH_FULL_DATA, "x");
        p.descriptor.expires_at = w.until(Duration::from_secs(1));
        w.put(p);
        w.pass(Duration::from_secs(100));
        assert!(w.is_empty("A"));
        let r = report(&mut w);
        assert_eq!(
            r.descriptor.feedback,
            MessageDescriptor::FEEDBACK_EXPIRATION
        );
        assert_eq!(
            (&r.body[..], r.descriptor.format.as_str()),
            (&b"x"[..], "MQSTR")
        );
        assert_eq!(w.depth("A"), 0);
        assert!(w.has_event(
            |e| matches!(e, Event::Accounted(entry) if entry.reason == AccountReason::Expired)
        ));
    }
}

#[test]
fn report_data_is_none_a_hundred_bytes_or_all() {
    let long = "0123456789".repeat(20);
    for (factor, length) in [(1, 0), (WITH_DATA, 100), (WITH_FULL_DATA, 200)] {
        for kind in [COA, COD] {
            let mut w = World::new();
            w.put(asking(kind * factor, &long));
            w.get(get("A"));
            let r = report(&mut w);
            assert_eq!(r.body, long.as_bytes()[..length], "{kind:x} {factor}");
            assert_eq!(r.descriptor.format.is_empty(), length == 0);
        }
    }
}

#[test]
fn report_ids_expiry_and_disposition_are_passed_if_asked() {
    let mut w = World::new();
    let mut p = asking(
        COA | PASS_CORREL_ID | PASS_MSG_ID | PASS_DISCARD_AND_EXPIRY | DISCARD_MSG,
        "x",
    );
    p.descriptor.correlation_id = super::harness::correlation(7);
    p.descriptor.expires_at = w.until(Duration::from_secs(9));
    p.priority = Priority::new(6);
    let expires_at = p.descriptor.expires_at;
    let (_, done) = w.put(p);
    let r = report(&mut w);
    assert_eq!(r.descriptor.message_id, done.message_id);
    assert_eq!(r.descriptor.correlation_id, super::harness::correlation(7));
    assert_eq!(r.descriptor.expires_at, expires_at);
    assert_eq!(r.descriptor.report.bits(), DISCARD_MSG);
    assert_eq!(r.descriptor.priority.get(), 6);
}

#[test]
fn report_options_that_contradict_are_2061_and_without_a_reply_to_queue_2027() {
    let mut w = World::new();
    for kind in [COA, COD, EXPIRATION, 0x0100_0000] {
        for wrong in [2, 4, 5, 6] {
            assert_eq!(
                w.put_refused(asking(kind * wrong, "x")),
                ReasonCode::REPORT_OPTIONS_ERROR,
                "{kind:x} {wrong}"
            );
        }
        let mut nowhere = asking(kind, "x");
        nowhere.descriptor.reply_to_queue.clear();
        assert_eq!(w.put_refused(nowhere), ReasonCode::MISSING_REPLY_TO_Q);
    }
    // Reports that applications make, or others on the way: PAN, NAN, ACTIVITY.
    for of_others in [1, 2, 4] {
        let mut nowhere = asking(of_others, "x");
        nowhere.descriptor.reply_to_queue.clear();
        assert_eq!(w.put_refused(nowhere), ReasonCode::MISSING_REPLY_TO_Q);
    }
    assert_eq!(w.depth("A"), 0);
}

#[test]
fn a_report_that_cannot_be_put_is_dead_lettered_or_accounted_for() {
    let mut w = World::new();
    let mut p = asking(COA, "x");
    p.descriptor.reply_to_queue = "NONE".into();
    w.put(p.clone());
    let (_, got) = w.get(get("DLQ"));
    let header = DeadLetterHeader::read(&got.message.header).unwrap();
    assert_eq!(header.reason, ReasonCode::UNKNOWN_OBJECT_NAME);
    assert_eq!(
        got.message.descriptor.feedback,
        MessageDescriptor::FEEDBACK_COA
    );
    w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = None);
    w.put(p);
    assert!(w.has_event(|e| matches!(
        e,
        Event::Accounted(entry)
            if entry.reason == AccountReason::Discarded(ReasonCode::UNKNOWN_OBJECT_NAME)
                && entry.from.as_str() == "NONE"
    )));
    assert_eq!(w.depth("A"), 2, "the message itself is put");
}

#[test]
fn nothing_arrives_on_a_transmission_queue_nor_on_the_dead_letter_queue() {
    let mut w = World::new();
    let mut remote = asking(COA | COD, "x");
    remote.object = named("R");
    w.put(remote);
    let mut dead = asking(COA | COD, "x");
    dead.object = named("DLQ");
    w.put(dead);
    w.get(get("DLQ"));
    assert!(w.is_empty("B"));
}

#[test]
fn reports_of_non_persistent_messages_are_and_stay_so() {
    let mut w = World::new();
    let p = Put {
        persistence: put_np("A", "").persistence,
        ..asking(COA | COD, "x")
    };
    w.put(p);
    w.get(get("A"));
    assert_eq!(w.depth("B"), 2);
    assert!(w.journal.is_empty());
    for _ in 0..2 {
        assert_eq!(
            report(&mut w).descriptor.persistence,
            Persistence::NonPersistent
        );
    }
}

#[test]
fn u2_reports_survive_a_crash_with_what_they_report() {
    let mut w = World::new();
    w.put(asking(COA | COD, "x"));
    w.begin(C2, unit(1));
    w.answer(
        C2,
        Get {
            syncpoint: Some(unit(1)),
            ..get("A")
        },
    )
    .1
    .unwrap();
    w.crash();
    // The get was not committed: neither is its report.
    assert_eq!((w.depth("A"), w.depth("B")), (1, 1));
    w.get(get("A"));
    w.crash();
    assert_eq!((w.depth("A"), w.depth("B")), (0, 2));
}

#[test]
fn u20_a_report_that_does_not_fit_beside_its_message_has_no_data() {
    let mut w = World::with(
        super::harness::definitions(),
        crate::Limits {
            write_set_bytes_max: 100_000,
            ..crate::Limits::default()
        },
    );
    w.put(asking((COA | COD) * WITH_FULL_DATA, &"x".repeat(60_000)));
    assert!(report(&mut w).body.is_empty(), "both are in one write set");
    w.get(get("A"));
    assert_eq!(report(&mut w).body.len(), 60_000, "it is alone");
}

#[test]
fn u20_reports_count_in_the_size_of_a_unit_of_work_also_when_they_join_one() {
    let mut w = World::with(
        super::harness::definitions(),
        crate::Limits {
            write_set_bytes_max: 100_000,
            ..crate::Limits::default()
        },
    );
    for _ in 0..4 {
        w.put(asking(COD * WITH_FULL_DATA, &"x".repeat(30_000)));
    }
    let mut locked = Vec::new();
    for n in [1, 2] {
        w.begin(C1, unit(n));
        for _ in 0..2 {
            locked.push(w.get_in("A", unit(n)).1.sequence);
        }
    }
    let join = request::Settle {
        of: unit(1),
        messages: locked[..2].to_vec(),
        settlement: Settlement::Join(unit(2)),
        cause: None,
    };
    assert_eq!(w.refusal(C1, join), ReasonCode::SYNCPOINT_LIMIT_REACHED);
    w.commit(C1, unit(1));
    w.commit(C1, unit(2));
    assert_eq!(w.depth("B"), 4);
}

#[test]
fn report_expiration_of_a_message_on_its_way_has_the_applications_data() {
    let mut w = World::new();
    let mut p = asking(EXPIRATION * WITH_FULL_DATA, "x");
    p.object = named("R");
    p.descriptor.expires_at = w.until(Duration::from_secs(1));
    w.put(p);
    w.pass(Duration::from_secs(100));
    let r = report(&mut w);
    assert_eq!((&r.body[..], r.header.len()), (&b"x"[..], 0));
    assert_eq!(r.descriptor.format, "MQSTR");
}

fn stored_bodies(w: &World) -> Vec<BodyId> {
    w.rows.bodies.keys().copied().collect()
}

#[test]
fn regression_a_prepared_report_shares_the_body_of_its_message_through_every_restart() {
    for case in 0..8 {
        let [commits, crashes_before, crashes_after] = [1, 2, 4].map(|it| case & it != 0);
        let mut w = World::new();
        w.put(asking(COD * WITH_FULL_DATA, "data"));
        let stored = stored_bodies(&w);
        w.begin(C1, unit(1));
        w.get_in("A", unit(1));
        w.done(C1, prepare(1));
        assert_eq!(w.rows.bodies.values().filter(|it| *it == "data").count(), 1);
        if crashes_before {
            w.crash();
        }
        let outcome = if commits {
            BranchEnd::Commit
        } else {
            BranchEnd::BackOut(None)
        };
        w.done(C1, end(1, outcome));
        if crashes_after {
            w.crash();
        }
        assert_eq!(stored_bodies(&w), stored, "{case}");
        if !commits {
            assert_eq!(w.depth("B"), 0);
            assert_eq!(w.get_text("A"), "data");
        }
        assert_eq!(w.get_text("B"), "data");
        assert_eq!(stored_bodies(&w), [], "{case}");
    }
}

#[test]
fn regression_on_a_full_disk_an_expiry_on_a_transmission_queue_never_stores_its_data_twice() {
    for (pattern, length) in [(">", 100), ("OTHER", 200)] {
        let mut w = World::new();
        let pattern = RedeliveryPattern::new(pattern).unwrap();
        let policy = RedeliveryPolicy {
            expiry_action: Some(ExpiryAction::DeadLetter),
            ..RedeliveryPolicy::empty(pattern.clone())
        };
        w.alter(|qmgr| drop(qmgr.redelivery.insert(pattern, policy)));
        let mut p = asking(EXPIRATION * WITH_FULL_DATA, &"x".repeat(200));
        p.object = named("R");
        p.descriptor.expires_at = w.until(Duration::from_secs(1));
        w.put(p);
        w.input(Input::SpaceChanged {
            puts_allowed: false,
        });
        w.pass(Duration::from_secs(2));
        assert_eq!(w.browse_texts("B").concat().len(), length);
        assert_eq!(stored_bodies(&w).len(), 1 + usize::from(length == 100));
    }
}

#[test]
fn regression_a_message_that_is_discarded_after_a_failure_reports_its_expiry_once() {
    const EXCEPTION: u32 = 0x0100_0000;
    let expiry = MessageDescriptor::FEEDBACK_EXPIRATION;
    let cases = [
        (DISCARD_MSG, Some((expiry, "data"))),
        (
            DISCARD_MSG | PASS_DISCARD_AND_EXPIRY,
            Some((expiry, "data")),
        ),
        (
            DISCARD_MSG | EXCEPTION,
            Some((ReasonCode::EXPIRED_AFTER_FAILURE.get(), "")),
        ),
        (0, None),
    ];
    for (options, expected) in cases {
        for is_cached in [false, true] {
            let mut w = World::new();
            let mut p = asking((EXPIRATION * WITH_FULL_DATA) | options, "data");
            p.descriptor.expires_at = w.until(Duration::from_secs(1));
            w.put(p);
            w.begin(C1, unit(1));
            w.get_in("A", unit(1));
            w.back_out(C1, unit(1));
            if !is_cached {
                w.crash();
            }
            w.pass(Duration::from_secs(30));
            let depths = ["A", "B", "DLQ"].map(|it| w.depth(it));
            assert_eq!(
                depths,
                [false, expected.is_some(), expected.is_none()].map(u64::from)
            );
            if let Some((feedback, data)) = expected {
                let found = report(&mut w);
                assert_eq!(
                    (found.descriptor.feedback, &found.body[..]),
                    (feedback, data.as_bytes())
                );
            }
        }
    }
}

#[test]
fn regression_an_expiry_report_that_nobody_takes_does_not_hold_its_failed_message() {
    let mut w = World::new();
    w.alter_local("A", |queue| queue.backout_threshold = 5);
    w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = None);
    let mut p = asking((EXPIRATION * WITH_FULL_DATA) | DISCARD_MSG, "data");
    p.descriptor.reply_to_queue = "MISSING".into();
    p.descriptor.expires_at = w.until(Duration::from_secs(1));
    w.put(p);
    w.begin(C1, unit(1));
    w.get_in("A", unit(1));
    w.back_out(C1, unit(1));
    w.pass(Duration::from_secs(30));
    assert_eq!(w.depth("A"), 0);
}

#[test]
fn regression_an_unreported_expiry_stays_held_while_there_is_no_dead_letter_queue() {
    let mut w = World::new();
    w.alter_local("DLQ", |queue| queue.base.put = Enabled::No);
    let mut p = asking(EXPIRATION, "data");
    p.descriptor.expires_at = w.until(Duration::from_secs(1));
    w.put(p);
    w.begin(C1, unit(1));
    w.get_in("A", unit(1));
    w.back_out(C1, unit(1));
    w.pass(Duration::from_secs(30));
    let name = w.qmgr.attributes.dead_letter_queue_name.clone();
    w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = None);
    w.pass(Duration::from_secs(100));
    w.alter_local("DLQ", |queue| queue.base.put = Enabled::Yes);
    w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = name);
    w.pass(Duration::from_secs(100));
    assert_eq!(["A", "B", "DLQ"].map(|it| w.depth(it)), [0, 0, 1]);
}

#[test]
fn a_full_disk_cuts_an_exception_report_only_beside_its_dead_letter() {
    const EXCEPTION: u32 = 0x0100_0000;
    for (discard, lengths) in [(0, [100, 200]), (DISCARD_MSG, [200, 0])] {
        let mut w = World::new();
        w.alter_local("A", |queue| queue.backout_threshold = 1);
        w.put(asking(
            (EXCEPTION * WITH_FULL_DATA) | discard,
            &"x".repeat(200),
        ));
        let stored = stored_bodies(&w);
        w.input(Input::SpaceChanged {
            puts_allowed: false,
        });
        w.begin(C1, unit(1));
        w.get(Get {
            syncpoint: Some(unit(1)),
            ..get("A")
        });
        w.back_out(C1, unit(1));
        w.crash();
        let found = ["B", "DLQ"].map(|it| w.browse_texts(it).concat().len());
        assert_eq!(found, lengths);
        assert_eq!(stored_bodies(&w) == stored, discard != 0);
    }
}

#[test]
fn regression_on_a_full_disk_a_report_takes_over_the_stored_body_of_its_message() {
    let data = "x".repeat(200);
    for (kind, reply_to) in [COD, EXPIRATION]
        .into_iter()
        .flat_map(|it| [(it, "B"), (it, "MISSING")])
    {
        for is_cached in [false, true] {
            let mut w = World::new();
            let mut p = asking(kind * WITH_FULL_DATA, &data);
            p.descriptor.reply_to_queue = reply_to.into();
            p.descriptor.expires_at = w.until(Duration::from_secs(1));
            w.put(p);
            if !is_cached {
                w.crash();
            }
            let stored = stored_bodies(&w);
            w.input(Input::SpaceChanged {
                puts_allowed: false,
            });
            if kind == COD {
                w.get(get("A"));
            }
            w.pass(Duration::from_secs(2));
            w.crash();
            let (queue, case) = (
                if reply_to == "B" { "B" } else { "DLQ" },
                (kind, reply_to, is_cached),
            );
            assert_eq!(w.browse_texts(queue), [data.as_str()], "{case:?}");
            assert_eq!(stored_bodies(&w), stored, "{case:?}");
            w.get(get(queue));
            assert_eq!(stored_bodies(&w), [], "{case:?}");
        }
    }
}
