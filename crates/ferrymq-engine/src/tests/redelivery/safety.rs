//! Dead letters and their causes survive changes of definitions, restarts and upgrades.

use bytes::Bytes;
use ferrymq_deadletter::DeadLetterAction;
use ferrymq_objects::DeadLetterRule;
use ferrymq_types::{Change, Timestamp};

use super::moves::{dead, page, request};
use super::*;
use crate::{BackOutCause, MoveTo, Put, REMOVED_QUEUE, request};

fn with_header(w: &World, queue: &str) -> Put {
    let mut message = put(queue, "hello");
    message.header = DeadLetterHeader::wrap(
        &mut message.descriptor,
        &Bytes::new(),
        ReasonCode::Q_FULL,
        "A",
        "QM1",
        "app",
        w.now,
    );
    message
}

#[test]
fn the_last_cause_survives_a_restart_and_the_expiry_of_the_message() {
    let mut w = world("A", |p| {
        p.max_failures = times(10);
        p.initial_delay = Some(5_000);
    });
    let mut message = put("A", "x");
    message.descriptor.expires_at = w.until(2 * SECOND);
    w.put(message);
    w.begin(C1, unit(1));
    w.get_in("A", unit(1));
    let cause = Some(Box::new(BackOutCause {
        text: "db down".into(),
        ..BackOutCause::backed_out()
    }));
    w.done(C1, request::BackOut { id: unit(1), cause });
    w.crash();
    w.pass(3 * SECOND);
    let death = record(&mut w, "DLQ").current.unwrap();
    assert_eq!(
        (death.reason, death.cause.as_str()),
        (ReasonCode::EXPIRED_AFTER_FAILURE, "db down")
    );
}

#[test]
fn regression_an_applications_cause_is_kept_even_if_the_engine_uses_the_same_words() {
    for text in [
        "timed out",
        "connection lost",
        "backed out",
        "a call in the unit of work failed",
    ] {
        let mut w = world("A", |p| p.max_failures = times(3));
        w.put(put("A", "x"));
        for (id, text) in [(unit(1), "db down"), (unit(2), text)] {
            w.begin(C1, id);
            w.get_in("A", id);
            let cause = Some(Box::new(BackOutCause {
                text: text.into(),
                ..BackOutCause::backed_out()
            }));
            w.done(C1, request::BackOut { id, cause });
            w.pass(60 * SECOND);
        }
        fail_once(&mut w, "A", 3);
        assert_eq!(record(&mut w, "DLQ").current.unwrap().cause, text);
    }
}

#[test]
fn dead_letters_do_not_expire_when_deadq_names_another_queue() {
    let mut w = World::new();
    let mut message = with_header(&w, "DLQ");
    message.descriptor.expires_at = w.until(SECOND);
    w.put(message);
    w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = None);
    w.pass(5 * SECOND);
    assert_eq!(w.browse_texts("DLQ"), ["hello"]);
}

#[test]
fn a_new_rule_without_an_undo_window_does_not_destroy_older_dead_letters() {
    let mut w = dead(true);
    w.pass(SECOND);
    let mut rule = DeadLetterRule::with_defaults(ferrymq_types::ObjectName::new("K").unwrap());
    (rule.terms.action, rule.undo_window, rule.altered) =
        (DeadLetterAction::Kill, Duration::ZERO, w.now);
    w.alter(|qmgr| {
        qmgr.dead_letter_rules.insert(rule.name.clone(), rule);
    });
    for _ in 0..10 {
        w.pass(SECOND);
    }
    assert_eq!(w.depth(REMOVED_QUEUE), 4);
}

#[test]
fn a_message_moved_off_the_removed_queue_is_no_longer_due_for_deletion() {
    let mut w = dead(true);
    page(&mut w, request("DLQ.A", MoveTo::Nowhere { undo: SECOND }));
    page(
        &mut w,
        request(REMOVED_QUEUE, MoveTo::Queue(queue_name("DLQ.A"))),
    );
    assert_eq!(record(&mut w, "DLQ.A").removed, None);
}

#[test]
fn a_header_that_an_earlier_release_stored_in_the_body_is_stripped_by_a_retry() {
    let mut w = World::new();
    let mut message = with_header(&w, "DLQ");
    message.body = [std::mem::take(&mut message.header), message.body]
        .concat()
        .into();
    let format = std::mem::take(&mut message.descriptor.format);
    w.put(message);
    for change in w.journal.iter_mut().flat_map(|set| &mut set.changes) {
        if let Change::SetMessage { row, .. } = change {
            row.descriptor.format.clone_from(&format);
        }
    }
    w.crash();
    assert_eq!(page(&mut w, request("DLQ", MoveTo::Origin)).moved, 1);
    w.crash();
    assert_eq!(w.browse("A")[0].message.data(), "hello");
}

#[test]
fn a_fault_stored_by_an_earlier_release_lasts_only_if_it_was_in_force() {
    for (mark, is_faulted) in [(0, true), (1, false)] {
        let mut w = World::new();
        w.put(put("A", "x"));
        for change in w.journal.iter_mut().flat_map(|set| &mut set.changes) {
            if let Change::SetQueue { row, .. } = change {
                row.faulted = Some(Timestamp::from_millis(mark));
            }
        }
        w.crash();
        w.alter_local("A", |q| q.base.altered = Timestamp::from_millis(2));
        w.crash();
        assert_eq!(w.answer(C1, get("A")).1.is_err(), is_faulted);
    }
}

#[test]
fn the_conservation_check_notices_a_message_that_vanishes() {
    let mut w = World::new();
    w.put(put("A", "x"));
    let (queue, sequence) = *w.rows.messages.keys().next().unwrap();
    w.engine.lose_message(queue, sequence);
    assert_eq!(w.engine.dead_letter_statistics().imbalance(), 1);
}
