//! An operation that is resumed or confirmed keeps its limit, and takes no message that arrived after its start or its preview.

use ferrymq_types::{Position, Sequence};

use super::exact_undo::{control, job_order};
use super::moves::{GONE, page, request};
use super::*;
use crate::{JobControl, Logged, Move, MoveTo, Operation, REMOVED_QUEUE, request};

const ID: u64 = 7;
const OLD: ConnectionId = ConnectionId(31);
const NEW: ConnectionId = ConnectionId(32);

struct Resumed {
    position: Position,
    count: u64,
    has_moved: bool,
    last_entry: u64,
    last_message: Sequence,
}

fn resume(w: &mut World, connection: ConnectionId, after: Option<u64>) -> Resumed {
    let request = request::ResumeOperation {
        operation: ID,
        after,
    };
    let (position, reply) = w.answer(connection, request);
    let Ok(Reply::Logged(Logged {
        targets,
        has_moved,
        last_entry,
        last_message,
    })) = reply
    else {
        panic!("{reply:?}");
    };
    Resumed {
        position,
        count: targets.values().sum(),
        has_moved,
        last_entry,
        last_message,
    }
}

/// A page of the operation that takes two messages of `A`.
fn two(to: MoveTo) -> Request {
    let mut operation = Operation::default();
    (operation.id, operation.log_number) = (Some(ID), Some(0));
    let page = Move {
        moved_max: 2,
        ..request("A", to)
    };
    let request = request::MovePage(Box::new(page), Some(Box::new(operation)));
    request.into()
}

#[test]
fn regression_every_kind_of_lost_page_counts_against_the_limit() {
    let elsewhere = MoveTo::Queue(queue_name("FIFO"));
    let kept = MoveTo::Nowhere { undo: 60 * SECOND };
    for (to, has_moved) in [
        (MoveTo::Origin, false),
        (GONE, false),
        (kept, true),
        (elsewhere, true),
    ] {
        for message in [put, put_np] {
            let mut w = world("A", |p| p.initial_delay = Some(5_000));
            for number in 1..=3 {
                w.put(message("A", "x"));
                fail_once(&mut w, "A", number);
            }
            let start = resume(&mut w, OLD, None).last_entry;
            let (position, reply) = w.answer(OLD, two(to.clone()));
            let Ok(Reply::MovedPage(_, operation)) = reply else {
                panic!("no page");
            };
            w.crash_at(position);
            let lost = resume(&mut w, NEW, Some(start));
            assert_eq!((lost.count, lost.has_moved), (2, has_moved), "{to:?}");
            assert_eq!(resume(&mut w, NEW, operation.log_number).count, 0, "{to:?}");
        }
    }
}

#[test]
fn regression_a_superseded_attempt_moves_nothing() {
    let mut w = World::without_cache();
    for _ in 0..6 {
        w.put(put("A", "x"));
    }
    let start = resume(&mut w, OLD, None).last_entry;
    // Its page is still reading rows when the next attempt starts.
    w.reads = false;
    let late = w.ask(OLD, two(GONE));
    assert_eq!(resume(&mut w, NEW, Some(start)).count, 0);
    w.reads = true;
    w.answer(NEW, two(GONE)).1.unwrap();
    let refusal = w.replies[&late].1.as_ref().unwrap_err();
    assert_eq!(refusal.reason, ReasonCode::CONNECTION_BROKEN);
    w.disconnect(NEW);
    assert_eq!(w.refusal(OLD, two(GONE)), ReasonCode::CONNECTION_BROKEN);
    assert_eq!(w.depth("A"), 4);
}

#[test]
fn regression_the_last_position_excludes_what_arrives_after_a_restart() {
    for is_preview in [false, true] {
        let mut w = World::new();
        // Nothing journals the numbers of these.
        w.put(put_np("A", "x"));
        w.put(put_np("A", "y"));
        let (position, last) = if is_preview {
            let preview = Move {
                dry_run: true,
                ..request("A", GONE)
            };
            match w.answer(C1, request::MovePage(Box::new(preview), None)) {
                (position, Ok(Reply::MovedPage(page, _))) => (position, page.last),
                other => panic!("{other:?}"),
            }
        } else {
            let first = resume(&mut w, OLD, None);
            (first.position, first.last_message)
        };
        w.crash_at(position);
        w.put(put("A", "later"));
        let purge = Move {
            last: Some(last),
            ..request("A", GONE)
        };
        assert_eq!(page(&mut w, purge).moved, 0);
    }
}

#[test]
fn regression_a_confirmed_preview_takes_only_the_messages_that_it_counted() {
    for is_job in [false, true] {
        let mut w = World::new();
        for body in ["returned", "locked", "junk"] {
            w.put(put("A", body));
        }
        let first = Move {
            moved_max: 1,
            ..request("A", MoveTo::Nowhere { undo: 60 * SECOND })
        };
        page(&mut w, first);
        w.begin(C2, unit(1));
        let locking = Get {
            syncpoint: Some(unit(1)),
            ..get("A")
        };
        w.answer(C2, locking).1.unwrap();
        let away = request("A", MoveTo::Queue(queue_name("FIFO")));
        let dry_run = Move {
            dry_run: true,
            ..away.clone()
        };
        let preview = page(&mut w, dry_run.clone());
        assert_eq!((preview.moved, preview.skipped), (1, 1));
        w.back_out(C2, unit(1));
        page(&mut w, request(REMOVED_QUEUE, MoveTo::Back));

        if is_job {
            let order = Box::new(job_order("A", Some("FIFO"), 1));
            let plan = request::PlanJob(order, Some(preview.last));
            w.answer(C1, plan).1.unwrap();
            control(&mut w, 1, JobControl::Start);
        } else {
            let last = Some(preview.last);
            let run = page(&mut w, Move { last, ..away });
            assert_eq!((run.moved, run.skipped), (1, 1));
        }
        assert_eq!(w.browse_texts("FIFO"), ["junk"]);
        assert_eq!(page(&mut w, dry_run).moved, 2, "a new preview has them");
    }
}

#[test]
fn regression_a_range_of_positions_has_its_restored_messages() {
    let mut w = World::new();
    w.put(put("A", "first"));
    w.put(put("A", "second"));
    let listed = page(&mut w, request("A", MoveTo::Here)).found;
    page(&mut w, request("A", MoveTo::Nowhere { undo: 60 * SECOND }));
    page(&mut w, request(REMOVED_QUEUE, MoveTo::Back));
    let purge = Move {
        last: Some(listed[1].sequence),
        ..request("A", GONE)
    };
    assert_eq!(page(&mut w, purge).moved, 2);
}
