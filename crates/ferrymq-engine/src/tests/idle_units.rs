//! Units of work of applications that hang.

use std::time::Duration;

use ferrymq_types::ReasonCode;

use super::harness::{C1, C2, World, definitions, get, put, unit};
use crate::{ConnectionId, Event, Get, Input, Limits, Request, Settlement};

const MINUTE: Duration = Duration::from_secs(60);

/// A world in which nothing may lie for longer than half an hour, with an application.
fn world() -> World {
    let limits = Limits {
        unit_of_work_idle_max: Some(30 * MINUTE),
        ..Limits::default()
    };
    let mut w = World::with(definitions(), limits);
    connect(&mut w, C1);
    w
}

fn connect(w: &mut World, connection: ConnectionId) {
    let application = "billing".to_owned();
    w.input(Input::Connected {
        connection,
        application,
    });
}

/// Time passes as it does for a queue manager that is asked nothing.
fn minutes(w: &mut World, minutes: u32) {
    for _ in 0..minutes {
        w.pass(MINUTE);
    }
}

#[test]
fn a_unit_of_work_in_which_nothing_happens_is_backed_out_and_its_messages_have_failed() {
    let mut w = world();
    w.put(put("A", "x"));
    w.begin(C1, unit(1));
    // Whoever waits for its first message may do so for ever.
    minutes(&mut w, 300);
    w.get_in("A", unit(1));
    let mut last = put("A", "never seen");
    last.syncpoint = Some(unit(1));
    minutes(&mut w, 29);
    w.put(last);
    minutes(&mut w, 29);
    assert!(w.is_empty("A"), "something happened in between");
    minutes(&mut w, 6);
    let back = w.browse("A");
    assert_eq!(back.len(), 1);
    assert_eq!(back[0].backout_count, 1);
    assert!(w.has_event(|e| matches!(
        e,
        Event::UnitTimedOut { application, messages: 1 } if application.starts_with("billing")
    )));
    // Whatever it does there next, however late.
    minutes(&mut w, 60);
    let more = Get {
        syncpoint: Some(unit(1)),
        ..get("A")
    };
    for call in [Request::Get(more), Request::Commit { id: unit(1) }] {
        assert_eq!(w.refusal(C1, call), ReasonCode::BACKED_OUT);
    }
    w.back_out(C1, unit(1));
    let id = unit(1);
    let foreign = Request::Commit { id };
    assert_eq!(w.refusal(C2, foreign), ReasonCode::UOW_NOT_AVAILABLE);
    w.disconnect(C1);
    assert!(w.engine.transactions().timed_out().is_empty());
}

#[test]
fn a_consumer_that_hangs_loses_what_it_has_and_one_that_settles_does_not() {
    let mut w = world();
    for body in ["1", "2", "3", "4"] {
        w.put(put("A", body));
    }
    w.begin(C1, unit(1));
    let shown = |messages| Input::Shown {
        connection: C1,
        unit: unit(1),
        messages,
    };
    w.input(shown(0));
    let held: Vec<_> = (0..4).map(|_| w.get_in("A", unit(1)).1.sequence).collect();
    for sequence in &held[..2] {
        minutes(&mut w, 25);
        let settle = Request::Settle {
            of: unit(1),
            messages: vec![*sequence],
            settlement: Settlement::Commit(None),
            cause: None,
        };
        w.done(C1, settle);
    }
    w.input(shown(3));
    let more = Get {
        syncpoint: Some(unit(1)),
        wait_until: w.until(600 * MINUTE),
        ..get("FIFO")
    };
    let waits = w.ask(C1, Request::Get(more));
    minutes(&mut w, 36);
    let counts: Vec<u32> = w.browse("A").iter().map(|b| b.backout_count).collect();
    assert_eq!(counts, [1, 0], "the last one was never given to it");
    let answer = w.replies[&waits].1.as_ref().unwrap_err();
    assert_eq!(answer.reason, ReasonCode::BACKED_OUT, "it hears of it");
}

#[test]
fn what_is_the_queue_managers_own_is_left_alone_and_a_clock_that_steps_ends_nothing() {
    let mut w = world();
    for body in ["1", "2"] {
        w.put(put("A", body));
    }
    // A channel, which calls itself nothing.
    w.begin(C2, unit(2));
    let get = Get {
        syncpoint: Some(unit(2)),
        ..get("A")
    };
    w.answer(C2, Request::Get(get)).1.unwrap();
    minutes(&mut w, 100);
    w.begin(C1, unit(1));
    w.get_in("A", unit(1));
    minutes(&mut w, 5);
    w.pass(600 * MINUTE);
    minutes(&mut w, 5);
    assert!(w.is_empty("A"));
    assert_eq!(w.engine.open_units_of_work(), 2);
}
