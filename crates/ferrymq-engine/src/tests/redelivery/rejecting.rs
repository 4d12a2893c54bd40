//! Applications that say why they back out.

use super::*;
use crate::{BackOutCause, Settlement, request};

fn because(text: &str, rejected: bool) -> Option<Box<BackOutCause>> {
    Some(Box::new(BackOutCause {
        text: text.to_owned(),
        rejected,
        released: false,
    }))
}

/// Row 8: whatever the count, also where nothing says how many failures are allowed.
#[test]
fn row_8_a_message_that_is_rejected_leaves_at_once() {
    for cache in [true, false] {
        let mut w = World::caching(cache);
        policy(&mut w, "A", |p| {
            p.dead_letter_mode = Some(DeadLetterMode::Individual)
        });
        w.put(put("A", "bad"));
        w.begin(C1, unit(1));
        w.get_in("A", unit(1));
        let back = request::BackOut {
            id: unit(1),
            cause: because("order 17 has no customer", true),
        };
        let position = w.done(C1, back);
        assert_eq!(w.browse_texts("DLQ.A"), ["bad"], "cache {cache}");
        assert_eq!(position, w.rows.position, "durable when it is answered");
        let death = record(&mut w, "DLQ.A").current.unwrap();
        assert_eq!(death.reason, ReasonCode::MESSAGE_REJECTED);
        assert_eq!(death.cause, "order 17 has no customer");
        assert_eq!(death.failed, 1);
    }
}

#[test]
fn the_cause_of_the_last_failure_is_recorded() {
    let mut w = world("A", |p| p.max_failures = times(2));
    w.put(put("A", "x"));
    for (number, cause) in [(1, "first"), (2, "second")] {
        w.begin(C1, unit(number));
        w.get_in("A", unit(number));
        let back = request::BackOut {
            id: unit(number),
            cause: because(cause, false),
        };
        w.done(C1, back);
    }
    assert_eq!(record(&mut w, "DLQ").current.unwrap().cause, "second");
}

#[test]
fn one_of_many_that_a_consumer_holds_is_rejected_and_the_others_stay_with_it() {
    let mut w = world("A", |p| {
        p.dead_letter_mode = Some(DeadLetterMode::Individual)
    });
    for text in ["1", "2", "3"] {
        w.put(put("A", text));
    }
    w.begin(C1, unit(1));
    let got: Vec<_> = (0..3).map(|_| w.get_in("A", unit(1)).1.sequence).collect();
    let settle = request::Settle {
        of: unit(1),
        messages: vec![got[1]],
        settlement: Settlement::BackOut(None),
        cause: because("no", true),
    };
    w.done(C1, settle);
    assert_eq!(w.browse_texts("DLQ.A"), ["2"]);
    w.commit(C1, unit(1));
    assert_eq!(w.depth("A"), 0);
}

/// What was sent to a consumer and not given to the application did not fail, also where each delivery is journaled. If the connection is
/// lost, the application may have been given one more than it said.
#[test]
fn what_the_application_was_not_shown_returns_as_it_was() {
    for (threshold, lost) in [(0, false), (1, false), (0, true), (1, true)] {
        let mut w = world("A", |p| {
            p.dead_letter_mode = Some(DeadLetterMode::Individual)
        });
        w.alter_local("A", |q| q.backout_threshold = threshold);
        for text in ["1", "2", "3"] {
            w.put(put("A", text));
        }
        w.begin(C1, unit(1));
        let given = |messages| Input::Shown {
            connection: C1,
            unit: unit(1),
            messages,
        };
        w.input(given(0));
        for _ in 0..3 {
            w.get_in("A", unit(1));
        }
        // The first was settled: numbers do not change by it.
        let first = w
            .engine
            .transactions()
            .get(unit(1))
            .unwrap()
            .gets
            .keys()
            .next();
        let settle = request::Settle {
            of: unit(1),
            messages: first.into_iter().collect(),
            settlement: Settlement::Commit(None),
            cause: None,
        };
        w.done(C1, settle);
        if lost {
            w.input(given(1));
            w.disconnect(C1);
        } else {
            w.input(given(2));
            // An older word that comes late.
            w.input(given(1));
            w.back_out(C1, unit(1));
        }
        // With the connection lost, nobody knows whether the second was shown.
        let stays = threshold == 0 || lost;
        let dead: &[&str] = if stays { &[] } else { &["2"] };
        let left: &[&str] = if stays { &["2", "3"] } else { &["3"] };
        for _ in 0..2 {
            assert_eq!(w.browse_texts("A"), left);
            let found = w.browse("A");
            assert_eq!(found.last().unwrap().backout_count, 0);
            if !dead.is_empty() {
                assert_eq!(w.browse_texts("DLQ.A"), dead);
            }
            w.crash();
        }
    }
}

/// Row 9: what is given back without a failure returns as it was, and not for ever.
#[test]
fn row_9_a_release_is_no_failure_a_thousand_times() {
    let mut w = world("A", |p| p.max_failures = times(1));
    w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = None);
    w.put(put("A", "x"));
    let release = BackOutCause {
        released: true,
        ..BackOutCause::backed_out()
    };
    for n in 0..=1_000_u64 {
        let connection = ConnectionId(5_000 + n);
        let mut id = [9; 16];
        id[..8].copy_from_slice(&n.to_be_bytes());
        let id = ferrymq_types::UnitOfWorkId::new(id);
        w.done(connection, request::Begin { id });
        let get = Get {
            syncpoint: Some(id),
            ..get("A")
        };
        let (_, got) = w.answer(connection, get);
        assert!(
            matches!(got, Ok(Reply::Got(got)) if got.backout_count == 0),
            "{n}"
        );
        let cause = Some(Box::new(release.clone()));
        w.done(connection, request::BackOut { id, cause });
    }
    // Nobody takes it: it is held.
    assert!(w.is_empty("A"));
    assert_eq!(w.depth("A"), 1);
}
