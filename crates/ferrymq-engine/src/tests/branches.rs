//! XA branches.

use std::time::Duration;

use ferrymq_objects::NonPersistentClass;
use ferrymq_types::{ReasonCode, UnitOfWorkOutcome};

use super::harness::{C1, C2, World, definitions, put, put_np, queue_name, unit};
use super::triggers::under;
use crate::{
    BranchEnd, BranchId, BranchStatus, Closing, FailedCalls, Input, Limits, Reply, Request, Xid,
    request,
};

const HOUR: Duration = Duration::from_secs(3600);

fn branch(user: &str, number: u8) -> Box<BranchId> {
    Box::new(BranchId::new(user, Xid::new(7, &[number], b"b").unwrap()))
}

fn prepare_as(number: u8, branch: Box<BranchId>) -> Request {
    request::Prepare {
        id: unit(number),
        failures: FailedCalls::default(),
        branch,
    }
    .into()
}

pub(super) fn prepare(number: u8) -> Request {
    prepare_as(number, branch("app", number))
}

pub(super) fn end(number: u8, end: BranchEnd) -> Request {
    request::EndBranch(branch("app", number), end).into()
}

fn listed(w: &mut World) -> Vec<BranchStatus> {
    let all = request::Branches(Box::new(BranchId::before_all_of("")));
    match w.answer(C2, all).1 {
        Ok(Reply::Branches(all)) => all,
        other => panic!("{other:?}"),
    }
}

/// Gets from `B` and puts to `A`, in an open unit of work.
fn transfer(w: &mut World, number: u8) {
    w.begin(C1, unit(number));
    w.get_in("B", unit(number));
    w.put(under(number, put("A", "out")));
}

fn in_doubt() -> World {
    let limits = Limits {
        unit_of_work_idle_max: Some(HOUR),
        ..Limits::default()
    };
    let mut w = World::with(definitions(), limits);
    w.input(Input::Connected {
        connection: C1,
        application: "billing".to_owned(),
    });
    w.put(put("B", "in"));
    transfer(&mut w, 1);
    assert_eq!(w.done(C1, prepare(1)), w.rows.position);
    w
}

fn refuses_purges(w: &mut World) {
    for queue in ["A", "B"].map(queue_name) {
        let (closing, who) = (Closing::Deletion { purge: true }, String::new);
        for request in [
            Request::from(request::Clear {
                queue: queue.clone(),
                who: who(),
            }),
            request::CloseQueue {
                queue,
                closing,
                who: who(),
            }
            .into(),
        ] {
            assert_eq!(w.refusal(C2, request), ReasonCode::OBJECT_IN_USE);
        }
    }
}

#[test]
fn no_two_interruptions_change_a_branch_or_its_outcome() {
    let interruptions: [fn(&mut World); 8] = [
        World::crash,
        refuses_purges,
        |w| w.disconnect(C1),
        |w| (0..30).for_each(|_| w.pass(HOUR)),
        |w| {
            w.input(Input::SpaceChanged {
                puts_allowed: false,
            })
        },
        |w| w.alter_local("A", |q| q.max_depth = 0),
        |w| {
            w.input(Input::Stopping);
            w.crash();
        },
        |w| {
            let durable = w.rows.position;
            w.done(C2, end(1, BranchEnd::Commit));
            w.crash_at(durable);
        },
    ];
    let ends = [
        (BranchEnd::Commit, true),
        (BranchEnd::BackOut(None), false),
        (BranchEnd::Force(UnitOfWorkOutcome::Committed), true),
        (BranchEnd::Force(UnitOfWorkOutcome::BackedOut), false),
    ];
    for pair in interruptions
        .iter()
        .flat_map(|first| interruptions.iter().map(move |second| [first, second]))
    {
        for (how, commits) in ends.clone() {
            let mut w = in_doubt();
            let status = listed(&mut w);
            assert_eq!(
                (
                    status[0].application.as_str(),
                    status[0].puts,
                    status[0].gets
                ),
                ("billing", 1, 1)
            );
            for interrupt in pair {
                interrupt(&mut w);
                assert!(w.is_empty("A") && w.is_empty("B"));
                assert_eq!((w.depth("A"), w.depth("B")), (1, 1));
                assert_eq!(listed(&mut w), status);
            }
            let next = w.rows.position.next();
            assert_eq!(w.done(C2, end(1, how)), next, "one write set");
            for _ in 0..2 {
                assert_eq!(
                    w.browse_texts("A"),
                    Vec::from_iter(commits.then_some("out"))
                );
                let counts = Vec::from_iter(w.browse("B").iter().map(|it| it.backout_count));
                assert_eq!(counts, Vec::from_iter((!commits).then_some(1)));
                w.crash();
            }
        }
    }
}

#[test]
fn a_poison_message_leaves_after_exactly_its_threshold_of_rollbacks() {
    for crashes in [[false, false], [false, true], [true, false], [true, true]] {
        let mut w = World::without_cache();
        w.put(put("B", "poison"));
        for (number, crash) in (1..).zip(crashes) {
            transfer(&mut w, number);
            w.done(C1, prepare(number));
            if crash {
                w.crash();
            }
            assert_eq!(w.depth("BO"), 0);
            w.done(C2, end(number, BranchEnd::BackOut(None)));
        }
        assert_eq!(["A", "B", "BO"].map(|queue| w.depth(queue)), [0, 0, 1]);
    }
}

#[test]
fn a_wrong_xid_changes_no_other_branch() {
    let mut w = in_doubt();
    let before = listed(&mut w);
    for how in [
        BranchEnd::Commit,
        BranchEnd::BackOut(None),
        BranchEnd::Forget,
    ] {
        let of_other_user = request::EndBranch(branch("other", 1), how.clone());
        for request in [end(2, how), of_other_user.into()] {
            assert_eq!(w.refusal(C2, request), ReasonCode::XID_UNKNOWN);
        }
    }
    assert_eq!(
        w.refusal(C2, end(1, BranchEnd::Forget)),
        ReasonCode::XID_IN_USE
    );
    for (number, xid, reason) in [
        (2, 2, ReasonCode::BACKED_OUT),
        (3, 1, ReasonCode::XID_IN_USE),
    ] {
        w.begin(C1, unit(number));
        w.put(under(number, put("FIFO", "late")));
        assert_eq!(
            w.refusal(C1, prepare_as(number, branch("app", xid))),
            reason
        );
        assert_eq!(w.depth("FIFO"), 0);
    }
    assert_eq!(listed(&mut w), before);
    let committed = w.done(C2, end(1, BranchEnd::Commit));
    let (after, repeated) = w.answer(C2, end(1, BranchEnd::Commit));
    assert_eq!(
        (after, repeated.unwrap_err().reason),
        (committed, ReasonCode::XID_UNKNOWN)
    );
}

#[test]
fn a_forced_outcome_is_reported_until_it_is_forgotten() {
    for (outcome, reason) in [
        (UnitOfWorkOutcome::Committed, ReasonCode::HEURISTIC_COMMIT),
        (UnitOfWorkOutcome::BackedOut, ReasonCode::HEURISTIC_BACKOUT),
    ] {
        let mut w = in_doubt();
        w.done(C2, end(1, BranchEnd::Force(outcome)));
        w.crash();
        assert_eq!(listed(&mut w)[0].forced, Some(outcome));
        for how in [
            BranchEnd::Commit,
            BranchEnd::BackOut(None),
            BranchEnd::Force(outcome),
        ] {
            assert_eq!(w.refusal(C2, end(1, how)), reason);
        }
        w.done(C2, end(1, BranchEnd::Forget));
        w.crash();
        assert_eq!(listed(&mut w), []);
    }
}

#[test]
fn a_prepare_is_refused_after_a_failed_put() {
    let mut w = World::new();
    w.put(put("B", "in"));
    transfer(&mut w, 1);
    w.put_refused(under(1, put("MISSING", "x")));
    assert_eq!(w.refusal(C1, prepare(1)), ReasonCode::BACKED_OUT);
    assert_eq!((w.depth("A"), w.browse("B")[0].backout_count), (0, 1));
}

#[test]
fn a_recovered_branch_keeps_delays_and_expires_nothing() {
    let mut w = World::new();
    let (mut brief, mut delayed) = (put("B", "brief"), put("FIFO", "delayed"));
    brief.descriptor.expires_at = w.until(HOUR);
    delayed.options.deliver_at = w.until(3 * HOUR);
    w.put(brief);
    transfer(&mut w, 1);
    w.put(under(1, delayed));
    w.put(under(1, put_np("FIFO", "lost")));
    w.done(C1, prepare(1));
    w.crash();
    w.pass(2 * HOUR);
    assert_eq!(w.depth("B"), 1);
    w.done(C2, end(1, BranchEnd::Commit));
    assert!(w.is_empty("FIFO"));
    w.pass(2 * HOUR);
    assert_eq!(w.browse_texts("FIFO"), ["delayed"]);
}

#[test]
fn regression_a_clean_stop_saves_prepared_puts_but_no_open_ones() {
    let mut w = World::new();
    w.alter_local("A", |q| q.non_persistent_class = NonPersistentClass::High);
    for (number, text) in [(1, "prepared"), (2, "open")] {
        w.begin(C1, unit(number));
        w.put(under(number, put_np("A", text)));
    }
    w.done(C1, prepare(1));
    let kept = w.engine.kept_over_restart();
    let bodies = Vec::from_iter(kept.map(|it| it.message.unwrap().body.clone()));
    assert_eq!(bodies, ["prepared"]);
}

#[test]
fn an_xid_has_one_text() {
    assert_eq!("-2:0aFF:".parse::<Xid>().unwrap().to_string(), "-2:0aff:");
    for text in [
        "",
        "1:00",
        "-1:00:",
        "1::00",
        "1:0:",
        "1:+1:",
        "1:é:",
        "1:00:00:",
        &format!("1:{}:", "00".repeat(65)),
    ] {
        assert!(text.parse::<Xid>().is_err(), "{text}");
    }
}

fn merge(id: u8, into: u8) -> Request {
    request::Merge {
        id: unit(id),
        failures: FailedCalls::default(),
        into: unit(into),
    }
    .into()
}

#[test]
fn a_merged_unit_of_work_shares_the_outcome_of_the_other_connections() {
    for commits in [true, false] {
        let mut w = World::new();
        w.put(put("B", "in"));
        w.begin(C2, unit(2));
        w.done_put(C2, under(2, put("A", "first")));
        transfer(&mut w, 1);
        assert_eq!(w.refusal(C1, merge(1, 3)), ReasonCode::UOW_NOT_AVAILABLE);
        assert_eq!(w.refusal(C2, merge(1, 2)), ReasonCode::UOW_NOT_AVAILABLE);
        w.done(C1, merge(1, 1));
        w.done(C1, merge(1, 2));
        w.disconnect(C1);
        assert!(w.is_empty("A") && w.is_empty("B"));
        w.done(C2, prepare(2));
        w.crash();
        if commits {
            w.done(C2, end(2, BranchEnd::Commit));
            assert_eq!(w.browse_texts("A"), ["first", "out"]);
            assert_eq!(w.depth("B"), 0);
        } else {
            w.done(C2, end(2, BranchEnd::BackOut(None)));
            assert_eq!(w.browse_texts("B"), ["in"]);
            assert_eq!(w.depth("A"), 0);
        }
    }
}
