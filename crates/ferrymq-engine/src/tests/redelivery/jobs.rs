//! Redrive jobs: a few first, a gate, a pace, and the way back.

use ferrymq_types::{JobFilter, JobOrder, JobRow, JobState};

use super::*;
use crate::{JobControl, request};

fn order(from: &str) -> JobOrder {
    JobOrder {
        from: queue_name(from),
        to: None,
        filter: JobFilter::default(),
        limit: None,
        rate: None,
        canary: Vec::new(),
        gate: 20,
        expiry: crate::MoveExpiry::Remaining,
        keeps_cycles: false,
        who: "ann".to_owned(),
        why: "mended".to_owned(),
    }
}

/// A world with so many dead messages on `DLQ.A`.
fn dead(count: u32) -> World {
    let mut w = dying_after("A", 1);
    w.begin(C1, unit(1));
    for n in 0..count {
        w.put(put("A", &n.to_string()));
        let messages = vec![w.get_in("A", unit(1)).1.sequence];
        w.done(
            C1,
            request::Settle {
                of: unit(1),
                messages,
                settlement: crate::Settlement::BackOut(None),
                cause: None,
            },
        );
    }
    w.back_out(C1, unit(1));
    assert_eq!(w.depth("DLQ.A"), u64::from(count));
    w
}

fn plan(w: &mut World, order: JobOrder) -> u32 {
    match w.answer(C1, request::PlanJob(Box::new(order), None)).1 {
        Ok(Reply::Job(job)) => {
            assert_eq!(job.state, JobState::Planned);
            job.id
        }
        other => panic!("{other:?}"),
    }
}

fn control(w: &mut World, id: u32, control: JobControl) {
    let answer = w.answer(C1, request::ControlJob { id, control }).1;
    assert!(matches!(answer, Ok(Reply::Job(_))), "{answer:?}");
    settle(w);
}

fn job(w: &mut World, id: u32) -> JobRow {
    match w.answer(C1, request::Jobs).1 {
        Ok(Reply::Jobs(jobs)) => jobs.into_iter().find(|job| job.id == id).unwrap(),
        other => panic!("{other:?}"),
    }
}

fn settle(w: &mut World) {
    for _ in 0..1_000 {
        if w.engine.next_tick().is_none_or(|at| at > w.now) {
            w.check();
            return;
        }
        w.pass(Duration::ZERO);
    }
    panic!("it never rests");
}

#[test]
fn row_29_a_job_sends_everything_on_its_way_and_ends() {
    let mut w = dead(600);
    let id = plan(&mut w, order("DLQ.A"));
    control(&mut w, id, JobControl::Start);
    let done = job(&mut w, id);
    assert_eq!((done.state, done.progress.moved), (JobState::Done, 600));
    assert_eq!((w.depth("A"), w.depth("DLQ.A")), (600, 0));
    for _ in 0..3 {
        w.get(get("A"));
    }
    let progress = job(&mut w, id).progress;
    assert_eq!((progress.consumed, progress.outstanding()), (3, 597));
    // After a crash it knows as much.
    w.pass(SECOND);
    w.crash();
    settle(&mut w);
    let progress = job(&mut w, id).progress;
    assert_eq!((progress.consumed, progress.outstanding()), (3, 597));
}

/// Two go first; one dies again, which is more than one of five.
#[test]
fn a_canary_that_dies_closes_the_gate() {
    let mut w = dead(10);
    let canary = JobOrder {
        canary: vec![1, 2],
        ..order("DLQ.A")
    };
    let id = plan(&mut w, canary);
    control(&mut w, id, JobControl::Start);
    assert_eq!(
        (w.depth("A"), job(&mut w, id).state),
        (1, JobState::Watching)
    );
    w.get(get("A"));
    settle(&mut w);
    assert_eq!((w.depth("A"), job(&mut w, id).progress.stage), (2, 1));
    w.get(get("A"));
    fail_once(&mut w, "A", 222);
    settle(&mut w);
    let stopped = job(&mut w, id);
    assert_eq!(stopped.state, JobState::Stopped);
    assert_eq!(stopped.progress.reason, ReasonCode::TOO_MANY_DIED);
    assert_eq!((stopped.progress.consumed, stopped.progress.died), (2, 1));
    assert_eq!((w.depth("A"), w.depth("DLQ.A")), (0, 8));
    assert!(w.has_event(|event| matches!(event, Event::JobStopped { .. })));
    // The cause is mended: it goes on where it was; what died since is not part of it.
    control(&mut w, id, JobControl::Start);
    while job(&mut w, id).state == JobState::Watching {
        w.get(get("A"));
        settle(&mut w);
    }
    assert_eq!(job(&mut w, id).state, JobState::Done);
    assert_eq!(w.depth("DLQ.A"), 1);
}

/// Row 29 backwards: what nobody has got is again what it was, where it was.
#[test]
fn a_job_is_undone_as_far_as_nobody_has_got_its_messages() {
    let mut w = dead(5);
    let before = record(&mut w, "DLQ.A");
    let id = plan(&mut w, order("DLQ.A"));
    control(&mut w, id, JobControl::Start);
    w.get(get("A"));
    w.crash();
    settle(&mut w);
    control(&mut w, id, JobControl::Undo);
    let undone = job(&mut w, id);
    assert_eq!(
        (undone.state, undone.progress.undone),
        (JobState::Undone, 4)
    );
    assert_eq!((w.depth("A"), w.depth("DLQ.A")), (0, 4));
    let mut after = record(&mut w, "DLQ.A");
    assert!(after.current.is_some());
    after.current = before.current.clone();
    assert_eq!(after, before);
}

#[test]
fn a_full_queue_sets_the_pace_and_a_rate_does() {
    let mut w = dead(9);
    w.alter_local("A", |q| q.max_depth = 4);
    let id = plan(&mut w, order("DLQ.A"));
    control(&mut w, id, JobControl::Start);
    assert_eq!(
        (w.depth("A"), job(&mut w, id).state),
        (4, JobState::Running)
    );
    for _ in 0..4 {
        w.get(get("A"));
    }
    w.pass(SECOND);
    settle(&mut w);
    assert_eq!((w.depth("A"), w.depth("DLQ.A")), (4, 1));
    w.alter_local("A", |q| q.max_depth = 400);
    w.pass(SECOND);
    settle(&mut w);
    assert_eq!(job(&mut w, id).state, JobState::Done);

    let mut w = dead(30);
    let paced = JobOrder {
        rate: Some(10),
        ..order("DLQ.A")
    };
    let id = plan(&mut w, paced);
    control(&mut w, id, JobControl::Start);
    let mut last = w.depth("A");
    for _ in 0..2 {
        for _ in 0..10 {
            w.pass(Duration::from_millis(100));
            settle(&mut w);
        }
        assert_eq!(w.depth("A") - last, 10);
        last = w.depth("A");
    }
}

#[test]
fn a_job_is_halted_goes_on_and_is_cancelled_and_two_do_not_meet() {
    let mut w = dead(30);
    let paced = JobOrder {
        rate: Some(10),
        ..order("DLQ.A")
    };
    let id = plan(&mut w, paced.clone());
    let other = plan(&mut w, paced);
    control(&mut w, id, JobControl::Start);
    // I12.
    let refused = request::ControlJob {
        id: other,
        control: JobControl::Start,
    };
    assert_eq!(w.refusal(C1, refused), ReasonCode::OBJECT_IN_USE);
    control(&mut w, id, JobControl::Pause);
    let halted = w.depth("A");
    w.pass(10 * SECOND);
    settle(&mut w);
    w.crash();
    w.pass(10 * SECOND);
    settle(&mut w);
    assert_eq!(w.depth("A"), halted);
    control(&mut w, id, JobControl::Start);
    control(&mut w, id, JobControl::Cancel);
    w.pass(10 * SECOND);
    settle(&mut w);
    // Untouched messages stay where they are.
    assert_eq!(w.depth("A") + w.depth("DLQ.A"), 30);
    assert!(w.depth("DLQ.A") > 20);
    let again = request::ControlJob {
        id,
        control: JobControl::Start,
    };
    assert_eq!(w.refusal(C1, again), ReasonCode::OPTIONS_ERROR);
    let unknown = request::ControlJob {
        id: 77,
        control: JobControl::Start,
    };
    assert_eq!(w.refusal(C1, unknown), ReasonCode::UNKNOWN_OBJECT_NAME);
}

#[test]
fn regression_what_failed_on_its_way_is_counted_when_it_is_taken_back() {
    let mut w = dead(1);
    policy(&mut w, "A", |p| p.max_failures = times(3));
    let id = plan(&mut w, order("DLQ.A"));
    control(&mut w, id, JobControl::Start);
    fail_once(&mut w, "A", 222);
    control(&mut w, id, JobControl::Undo);
    assert_eq!((w.depth("A"), w.depth("DLQ.A")), (0, 1));
    let found = record(&mut w, "DLQ.A");
    assert_eq!((found.total_failed, found.current.unwrap().failed), (2, 1));
}

#[test]
fn after_the_canary_batches_grow_and_the_gate_still_stops_the_job() {
    let mut w = dead(300);
    let id = plan(
        &mut w,
        JobOrder {
            canary: vec![1],
            ..order("DLQ.A")
        },
    );
    control(&mut w, id, JobControl::Start);
    for batch in [1, 5, 25] {
        // Resuming does not release another batch.
        control(&mut w, id, JobControl::Pause);
        control(&mut w, id, JobControl::Start);
        assert_eq!(w.depth("A"), batch);
        for _ in 0..batch {
            w.get(get("A"));
        }
        settle(&mut w);
    }
    assert_eq!(w.depth("A"), 100);
    for number in 0..21 {
        fail_once(&mut w, "A", 100 + number);
    }
    settle(&mut w);
    let JobRow {
        state, progress, ..
    } = job(&mut w, id);
    assert_eq!(
        (state, progress.moved, progress.reason),
        (JobState::Stopped, 131, ReasonCode::TOO_MANY_DIED)
    );
}

#[test]
fn a_finished_job_whose_messages_fail_reports_it() {
    let mut w = dead(2);
    let id = plan(&mut w, order("DLQ.A"));
    control(&mut w, id, JobControl::Start);
    fail_once(&mut w, "A", 2);
    assert_eq!(job(&mut w, id).progress.reason, ReasonCode::TOO_MANY_DIED);
}

#[test]
fn undo_takes_a_message_off_a_transmission_queue_without_its_header() {
    let mut w = dead(1);
    let id = plan(
        &mut w,
        JobOrder {
            to: Some(queue_name("R")),
            ..order("DLQ.A")
        },
    );
    control(&mut w, id, JobControl::Start);
    control(&mut w, id, JobControl::Undo);
    assert_eq!(w.browse("DLQ.A")[0].message.data(), "0");
}
