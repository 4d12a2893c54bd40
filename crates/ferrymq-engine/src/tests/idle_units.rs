//! Units of work of applications that hang.

use std::time::Duration;

use ferrymq_types::ReasonCode;

use super::handles::opened;
use super::harness::{C1, C2, World, definitions, get, put, unit};
use crate::{
    CloseOption, ConnectionId, Event, Get, HandleId, Input, InputUse, Limits, OpenOptions, Request,
    Settlement, Source, request,
};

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
    for call in [
        Request::Get(more),
        request::Commit {
            id: unit(1),
            failures: None,
        }
        .into(),
    ] {
        assert_eq!(w.refusal(C1, call), ReasonCode::BACKED_OUT);
    }
    w.back_out(C1, unit(1));
    let id = unit(1);
    let foreign = request::Commit { id, failures: None };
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
        let settle = request::Settle {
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
    let waits = w.ask(C1, more);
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
    w.answer(C2, get).1.unwrap();
    minutes(&mut w, 100);
    w.begin(C1, unit(1));
    w.get_in("A", unit(1));
    minutes(&mut w, 5);
    w.pass(600 * MINUTE);
    minutes(&mut w, 5);
    assert!(w.is_empty("A"));
    assert_eq!(w.engine.open_units_of_work(), 2);
}

fn open_exclusive(w: &mut World, connection: ConnectionId) -> HandleId {
    let options = OpenOptions {
        input: Some(InputUse::Exclusive),
        ..OpenOptions::default()
    };
    opened(w, connection, "A", options)
}

/// Begins a unit of work of C1 with a get that waits for a day.
fn get_through(w: &mut World, handle: HandleId, number: u8) -> Request {
    w.begin(C1, unit(number));
    Request::Get(Get {
        syncpoint: Some(unit(number)),
        wait_until: w.until(1440 * MINUTE),
        ..Get::of(Source::Handle(handle))
    })
}

#[test]
fn a_hung_consumer_loses_exclusive_input_until_the_standby_has_closed_the_queue() {
    let mut w = world();
    w.put(put("A", "x"));
    let hung = open_exclusive(&mut w, C1);
    // The second get stands for a consumer's unused credit.
    let [_, waiting] = [1, 2].map(|number| {
        let get = get_through(&mut w, hung, number);
        w.ask(C1, get)
    });
    minutes(&mut w, 36);
    let answer = w.replies[&waiting].1.as_ref().unwrap_err();
    assert_eq!(answer.reason, ReasonCode::BACKED_OUT);
    let handle = open_exclusive(&mut w, C2);
    let again = get_through(&mut w, hung, 3);
    assert_eq!(w.refusal(C1, again.clone()), ReasonCode::OBJECT_IN_USE);

    let option = CloseOption::None;
    assert!(w.answer(C2, request::Close { handle, option }).1.is_ok());
    let id = w.ask(C1, again);
    assert_eq!(w.got(id).unwrap().1.backout_count, 1);
    assert_eq!(w.refusal(C2, get("A")), ReasonCode::OBJECT_IN_USE);
    w.disconnect(C1);
    open_exclusive(&mut w, C2);
}

#[test]
fn exclusive_input_lasts_until_the_last_unit_of_work_on_the_queue_has_timed_out() {
    let mut w = world();
    let handle = open_exclusive(&mut w, C1);
    for number in [1, 2] {
        w.put(put("A", "x"));
        let get = get_through(&mut w, handle, number);
        w.ask(C1, get);
        minutes(&mut w, 20);
    }
    assert_eq!(w.browse("A").len(), 1, "the first has timed out");
    assert_eq!(w.refusal(C2, get("A")), ReasonCode::OBJECT_IN_USE);
    minutes(&mut w, 16);
    open_exclusive(&mut w, C2);
    // Closing the old handle takes nothing from the standby.
    w.disconnect(C1);
    assert_eq!(w.refusal(C2, get("A")), ReasonCode::OBJECT_IN_USE);
}
