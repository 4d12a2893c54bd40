//! Moves that an operator asks for.

use super::*;
use crate::tests::harness::{correlation, definitions};
use crate::{
    Edited, Limits, Move, MoveExpiry, MoveFilter, MoveTo, MovedPage, REMOVED_QUEUE, request,
};
use ferrymq_types::{BodyId, Properties, Property, PropertyValue, Sequence};

/// Away for good.
pub(super) const GONE: MoveTo = MoveTo::Nowhere {
    undo: Duration::ZERO,
};

pub(super) fn request(from: &str, to: MoveTo) -> Move {
    Move {
        from: queue_name(from),
        to,
        filter: MoveFilter::default(),
        after: Sequence::ZERO,
        last: None,
        examined_max: 256,
        moved_max: 256,
        dry_run: false,
        expiry: MoveExpiry::default(),
        who: "ann".to_owned(),
        keeps_cycles: false,
        job: None,
    }
}

pub(super) fn page(w: &mut World, request: Move) -> MovedPage {
    match w.answer(C1, request::MovePage(Box::new(request), None)).1 {
        Ok(Reply::MovedPage(page, _)) => page,
        other => panic!("{other:?}"),
    }
}

/// A world with dead letters of `A` on `DLQ.A`, and of `B` on `DLQ`.
pub(super) fn dead(cache: bool) -> World {
    let mut w = World::caching(cache);
    policy(&mut w, "A", |p| {
        p.max_failures = times(1);
        p.dead_letter_mode = Some(DeadLetterMode::Individual);
    });
    for (number, text) in (1..).zip(["a 1", "a 2", "a 3"]) {
        w.put(put("A", text));
        fail_once(&mut w, "A", number);
    }
    w.alter_local("B", |q| {
        q.backout_threshold = 1;
        q.backout_requeue_name = None;
    });
    let mut p = put("B", "b 1");
    p.descriptor.format = "MQSTR".into();
    w.put(p);
    fail_once(&mut w, "B", 10);
    assert_eq!((w.depth("DLQ.A"), w.depth("DLQ")), (3, 1));
    w
}

/// Row 29, D1: what is sent back is what it was, on its queue, at its end, and begins a new cycle.
#[test]
fn row_29_dead_letters_go_back_to_where_they_failed_as_they_were() {
    for cache in [true, false] {
        let mut w = dead(cache);
        let before = w.rows.position;
        let moved = page(&mut w, request("DLQ.A", MoveTo::Origin));
        assert_eq!(
            (moved.examined, moved.matched, moved.moved, moved.end),
            (3, 3, 3, true)
        );
        assert_eq!(w.rows.position.get(), before.get() + 1, "one write set");
        assert_eq!(w.browse_texts("A"), ["a 1", "a 2", "a 3"]);
        let found = w.browse("A");
        assert_eq!(
            found[0].message.descriptor.backouts(found[0].backout_count),
            0
        );
        let record = found[0].message.descriptor.failure.as_ref().unwrap();
        assert_eq!(
            (
                record.redrive_count,
                record.total_failed,
                record.current.is_none()
            ),
            (1, 1, true)
        );
        let entry = w.rows.account.values().last().unwrap();
        assert_eq!(
            (entry.reason, entry.who.as_str(), entry.to.as_deref()),
            (AccountReason::Retried, "ann", Some("A"))
        );

        // The dead-letter header is taken off again.
        let moved = page(&mut w, request("DLQ", MoveTo::Origin));
        assert_eq!(moved.moved, 1);
        let back = w.browse("B");
        let message = &back[0].message;
        assert!(message.header.is_empty());
        assert_eq!(
            (message.descriptor.format.as_str(), &message.body[..]),
            ("MQSTR", &b"b 1"[..])
        );
        w.crash();
        assert_eq!(w.browse_texts("A").len(), 3);
        w.check();
    }
}

/// Acceptance check 10: each is sent back once, and what dies again is not part of the move.
#[test]
fn dl_i11_a_move_ends_with_what_was_there_when_it_began() {
    let mut w = dead(true);
    let mut next = Move {
        moved_max: 1,
        ..request("DLQ.A", MoveTo::Origin)
    };
    let mut moved = 0;
    for number in 20.. {
        let page = page(&mut w, next.clone());
        moved += page.moved;
        // It fails at once again.
        fail_once(&mut w, "A", number);
        if page.end {
            break;
        }
        next.after = page.next;
        next.last = Some(page.last);
    }
    assert_eq!(moved, 3);
    assert_eq!(w.depth("DLQ.A"), 3);
    let records: Vec<u32> = w
        .browse("DLQ.A")
        .iter()
        .map(|b| b.message.descriptor.failure.as_ref().unwrap().redrive_count)
        .collect();
    assert_eq!(records, [1, 1, 1]);
}

#[test]
fn filters_choose_by_what_the_record_says() {
    let mut w = dead(true);
    let all = page(
        &mut w,
        Move {
            dry_run: true,
            ..request("DLQ.A", MoveTo::Origin)
        },
    );
    assert_eq!(
        (all.moved, w.depth("DLQ.A")),
        (3, 3),
        "a dry run moves nothing"
    );
    let id = w.browse("DLQ.A")[1].message.descriptor.message_id;
    let hash = record(&mut w, "DLQ.A").current.unwrap().cause_hash;
    let now = w.now;
    let filter = |change: &dyn Fn(&mut MoveFilter)| {
        let mut filter = MoveFilter::default();
        change(&mut filter);
        filter
    };
    let table = [
        (filter(&|f| f.message_id = Some(id)), 1),
        (filter(&|f| f.origin = Some(queue_name("A"))), 3),
        (filter(&|f| f.origin = Some(queue_name("B"))), 0),
        (filter(&|f| f.reason = Some(ReasonCode::new(2362))), 3),
        (filter(&|f| f.reason = Some(ReasonCode::Q_FULL)), 0),
        (filter(&|f| f.cause_hash = Some(hash)), 3),
        (filter(&|f| f.cause_hash = Some(hash + 1)), 0),
        (filter(&|f| f.since = Some(now)), 3),
        (filter(&|f| f.until = Some(now)), 0),
    ];
    for (filter, expected) in table {
        let asked = Move {
            filter: filter.clone(),
            dry_run: true,
            ..request("DLQ.A", MoveTo::Origin)
        };
        assert_eq!(page(&mut w, asked).matched, expected, "{filter:?}");
    }
}

#[test]
fn what_cannot_go_back_stays_and_says_why() {
    let mut w = dead(true);
    w.alter_local("A", |q| q.max_depth = 1);
    let moved = page(&mut w, request("DLQ.A", MoveTo::Origin));
    assert_eq!((moved.matched, moved.moved, moved.refused.len()), (3, 1, 2));
    assert_eq!(moved.refused[0].1, ReasonCode::Q_FULL);
    assert_eq!((w.depth("A"), w.depth("DLQ.A")), (1, 2));
    w.alter_local("A", |q| q.base.put = ferrymq_objects::Enabled::No);
    let moved = page(&mut w, request("DLQ.A", MoveTo::Origin));
    assert_eq!(moved.refused[0].1, ReasonCode::PUT_INHIBITED);
    // A message that never failed has no origin.
    w.put(put("FIFO", "x"));
    let moved = page(&mut w, request("FIFO", MoveTo::Origin));
    assert_eq!(moved.refused[0].1, ReasonCode::UNKNOWN_OBJECT_NAME);
    let itself = page(&mut w, request("FIFO", MoveTo::Queue(queue_name("FIFO"))));
    assert_eq!(itself.refused[0].1, ReasonCode::OBJECT_IN_USE);
    // One for another queue manager takes the way there.
    let elsewhere = page(&mut w, request("FIFO", MoveTo::Queue(queue_name("R"))));
    assert_eq!((elsewhere.moved, w.depth("XQ")), (1, 1));
    assert_eq!(
        w.refusal(
            C1,
            request::MovePage(Box::new(request("NONE", MoveTo::Origin)), None)
        ),
        ReasonCode::UNKNOWN_OBJECT_NAME
    );
}

#[test]
fn a_message_that_somebody_has_in_hand_is_left_alone() {
    let mut w = dead(true);
    w.begin(C2, unit(99));
    let get = Get {
        syncpoint: Some(unit(99)),
        ..get("DLQ.A")
    };
    w.answer(C2, get).1.unwrap();
    let moved = page(&mut w, request("DLQ.A", MoveTo::Origin));
    assert_eq!((moved.skipped, moved.moved), (1, 2));
}

#[test]
fn messages_that_are_killed_leave_an_account_entry_each() {
    let mut w = dead(true);
    let moved = page(&mut w, request("DLQ.A", GONE));
    assert_eq!((moved.moved, w.depth("DLQ.A")), (3, 0));
    let killed = w
        .rows
        .account
        .values()
        .filter(|e| e.reason == AccountReason::Cleared);
    assert_eq!(killed.count(), 3);
}

#[test]
fn what_is_left_of_an_expiry_is_given_again() {
    let mut w = dying_after("A", 1);
    for (number, expiry, expected) in [
        (1, MoveExpiry::Remaining, Some(10 * SECOND)),
        (2, MoveExpiry::Never, None),
    ] {
        let late = expiring(&w, "x", Persistence::Persistent);
        w.put(late);
        fail_once(&mut w, "A", number);
        w.pass(3600 * SECOND);
        page(
            &mut w,
            Move {
                expiry,
                ..request("DLQ.A", MoveTo::Origin)
            },
        );
        let expected = expected.and_then(|left| w.until(left));
        assert_eq!(w.browse("A")[0].message.descriptor.expires_at, expected);
        w.get(get("A"));
    }
}

/// How many are looked at and how many are moved are two things: a few are found among many in few pages.
#[test]
fn a_page_looks_at_more_messages_than_it_moves() {
    let mut w = World::new();
    for n in 0..100 {
        let mut put = put("A", &format!("{n}"));
        put.priority = ferrymq_types::Priority::new(if n % 40 == 39 { 9 } else { 0 });
        w.put(put);
    }
    let mut next = Move {
        moved_max: 1,
        ..request("A", MoveTo::Queue(queue_name("FIFO")))
    };
    // An id would be looked up in the index.
    let selector = ferrymq_selector::Selector::parse("JMSPriority = 9").unwrap();
    next.filter.selector = Some(selector.into());
    let first = page(&mut w, next.clone());
    assert_eq!((first.examined, first.moved, first.end), (40, 1, false));
    next.after = first.next;
    let second = page(&mut w, next.clone());
    assert_eq!((second.examined, second.moved), (40, 1));
    next.after = second.next;
    let third = page(&mut w, next);
    assert_eq!((third.examined, third.moved, third.end), (20, 0, true));
    assert_eq!(w.browse_texts("FIFO"), ["39", "79"]);
}

/// What was written aside has its bytes on the disk alone: they are read before it moves.
#[test]
fn regression_messages_that_were_written_aside_move_whole() {
    let text = |n: u32| format!("{n:04}").repeat(250);
    let limits = Limits {
        non_persistent_bytes_max: 5_000,
        spill_window_bytes: 2_000,
        ..Limits::default()
    };
    let mut w = World::with(definitions(), limits);
    for n in 0..20 {
        let mut put = put_np("A", &text(n));
        put.descriptor.correlation_id = correlation(u8::from(n >= 10));
        w.put(put);
    }
    assert_eq!(w.disk.len(), 17, "three are in memory");
    let planned = Move {
        dry_run: true,
        ..request("A", MoveTo::Queue(queue_name("FIFO")))
    };
    assert_eq!(page(&mut w, planned).moved, 20);
    assert_eq!(w.depth("A"), 20);
    let mut some = request("A", MoveTo::Queue(queue_name("FIFO")));
    some.filter.correlation_id = Some(correlation(1));
    // A store gives the rows of what was written aside too: without the data.
    w.reads = false;
    let id = w.ask(C1, request::MovePage(Box::new(some), None));
    w.reads = true;
    let (fetch, _, sequences) = w.row_reads.pop_front().unwrap();
    let row = |sequence| {
        let row = crate::entry::row_of(w.disk.get(&sequence)?, BodyId::new(0));
        Some((sequence, Box::new(row)))
    };
    let rows = sequences.into_iter().filter_map(row).collect();
    w.input(Input::RowsRead { fetch, rows });
    let Some((_, Ok(Reply::MovedPage(moved, _)))) = w.replies.get(&id).cloned() else {
        panic!("no answer");
    };
    assert_eq!((moved.matched, moved.moved), (10, 10));
    assert!(w.engine.non_persistent_bytes() <= 7_000);
    for n in 10..20 {
        assert_eq!(w.get_text("FIFO"), text(n));
    }
    let removed = page(&mut w, request("A", GONE));
    assert_eq!((removed.moved, w.disk.len()), (10, 0));
    w.check();
}

/// What cannot be read is found while it is looked for, stays, and is reported.
#[test]
fn a_damaged_message_stays_and_is_reported() {
    let mut w = World::without_cache();
    for text in ["1", "2", "3"] {
        w.put(put("A", text));
    }
    let (queue, second) = *w.rows.messages.keys().nth(1).unwrap();
    w.damaged.insert((queue, second));
    let moved = page(&mut w, request("A", MoveTo::Queue(queue_name("FIFO"))));
    assert_eq!((moved.moved, moved.skipped, w.depth("A")), (2, 1, 1));
    assert!(w.has_event(|e| matches!(e, Event::Damaged { sequence, .. } if *sequence == second)));
}

/// What an operator mended goes on its way in one write set with the removal of the old one, which can be brought back.
#[test]
fn row_30_an_edited_message_takes_the_place_of_the_dead_one() {
    for cache in [true, false] {
        let mut w = dead(cache);
        let property = Property {
            name: "mended".to_owned(),
            value: PropertyValue::Boolean(true),
        };
        let properties = Properties::new(vec![property]).unwrap();
        let edited = |to| {
            MoveTo::Edited(Box::new(Edited {
                to,
                body: "mended".into(),
                properties: properties.clone(),
                undo: SECOND,
            }))
        };
        let one = |to| Move {
            moved_max: 1,
            ..request("DLQ.A", edited(to))
        };
        // Where it cannot go, nothing happens to it.
        let refused = page(&mut w, one(Some(queue_name("NONE"))));
        assert_eq!((refused.moved, w.depth("DLQ.A")), (0, 3));
        let old = w.browse("DLQ.A")[0].message.clone();
        let before = w.rows.position;
        assert_eq!(page(&mut w, one(None)).moved, 1);
        assert_eq!(w.rows.position.get(), before.get() + 1, "one write set");
        w.crash();
        assert_eq!((w.depth("DLQ.A"), w.depth(REMOVED_QUEUE)), (2, 1));
        let new = w.get(get("A")).1.message;
        assert_eq!((&new.body[..], &new.header[..]), (&b"mended"[..], &b""[..]));
        assert_eq!(new.descriptor.properties, properties);
        assert_eq!(new.descriptor.message_id, old.descriptor.message_id);
        let mut back = request(REMOVED_QUEUE, MoveTo::Back);
        assert_eq!(page(&mut w, back.clone()).moved, 0);
        back.filter.message_id = Some(old.descriptor.message_id);
        assert_eq!(page(&mut w, back).moved, 1);
        assert_eq!(w.browse_texts("DLQ.A"), ["a 1", "a 2", "a 3"]);
        w.check();
    }
}

#[test]
fn a_move_by_id_or_position_does_the_same_work_at_any_depth() {
    let work = |depth: usize, by: &str| {
        let mut w = World::caching(true);
        w.alter_local("A", |q| q.max_depth = 10_000);
        for _ in 0..depth {
            w.put(put("A", "other"));
        }
        let mut wanted = put("A", "wanted");
        wanted.descriptor.correlation_id = correlation(7);
        w.put(wanted);
        let found = w.browse("A").pop().unwrap();
        let mut order = request("A", GONE);
        match by {
            "id" => order.filter.message_id = Some(found.message.descriptor.message_id),
            "correlation" => order.filter.correlation_id = Some(correlation(7)),
            _ => order.filter.places = Some([found.cursor.sequence].into_iter().collect()),
        }
        let moved = page(&mut w, order);
        assert_eq!((moved.moved, moved.end), (1, true), "{by}");
        assert_eq!(w.depth("A"), depth as u64, "{by}");
        moved.examined
    };
    for by in ["id", "correlation", "position"] {
        assert_eq!([work(30, by), work(300, by)], [1, 1], "{by}");
    }
}
