//! A message that comes back unread stays for the next get. The simulator tests several pollers together.

use std::time::Duration;

use ferrymq_types::Priority;

use super::cluster::Bench;
use super::drain::suspend;
use super::forwarding::deliver;
use super::harness::{C1, C2, get, message_id, put, unit};
use super::redistribution::{arrive, bench, by_encoding, offer, open, pass, select};
use super::sender::MCA;
use super::uniform_flow::{announce, idle};
use crate::limits::{BACKLOG_STALL, POLLING_PERIOD, RESERVATION_WAIT};
use crate::{Get, Put, Readiness, Request};

const SECOND: Duration = Duration::from_secs(1);

fn message(id: u8) -> Put {
    let mut message = put("U", &id.to_string());
    message.descriptor.message_id = message_id(id);
    message
}

/// A get finds nothing, and these messages arrive after it.
fn attract(bench: &mut Bench, messages: &[Put]) {
    bench.w.get_refused(get("U"));
    for message in messages {
        arrive(bench, message.clone());
    }
    pass(bench, POLLING_PERIOD + SECOND);
}

/// One get on QM2. Returns the number of messages that it attracts.
fn poll(bench: &mut Bench, readiness: Readiness) -> usize {
    offer(bench, "QM2", "U", readiness);
    let sent = deliver(&mut bench.w).len();
    bench.w.disconnect(MCA);
    pass(bench, POLLING_PERIOD);
    announce(bench, "QM2", |_| {});
    assert_eq!(bench.waiting(), [0, 0, 0]);
    sent
}

/// Two messages have come back once from such a get.
fn returned(readiness: Readiness) -> Bench {
    let (mut bench, both) = (bench(), [1, 2].map(message));
    attract(&mut bench, &both);
    assert_eq!(poll(&mut bench, readiness), 2);
    attract(&mut bench, &both);
    bench
}

#[test]
fn regression_each_unread_return_outlasts_one_more_get_elsewhere() {
    for (readiness, pause) in [
        (Readiness::Polling, 2),
        (Readiness::Waiting, 60),
        (Readiness::Polling, 86_400),
    ] {
        let mut bench = bench();
        for returns in 0..4 {
            attract(&mut bench, &[1, 2].map(message));
            for _ in 0..returns {
                assert_eq!(poll(&mut bench, readiness), 0);
                bench.w.pass(pause * SECOND);
            }
            assert_eq!(poll(&mut bench, readiness), 2);
        }
    }
}

#[test]
fn a_consumer_that_stays_gets_a_reserved_message_by_claim_or_as_a_share() {
    for (has_handle, moved) in [(false, 2), (true, 1)] {
        let mut bench = returned(Readiness::Waiting);
        if has_handle {
            // The handle takes an urgent message and then hangs.
            let (hung, priority) = (open(&mut bench), Some(Priority::new(9).unwrap()));
            bench.w.put(Put {
                priority,
                ..message(3)
            });
            bench.w.ask(C2, Request::Get(hung));
        }
        idle(&mut bench, "QM2", None, Readiness::Waiting);
        pass(&mut bench, RESERVATION_WAIT.saturating_sub(SECOND));
        assert_eq!(bench.w.browse_texts("U"), ["1", "2"]);
        pass(&mut bench, 3 * SECOND);
        assert_eq!(bench.waiting(), [moved, 0, 0], "{has_handle}");
    }
}

#[test]
fn a_reservation_ends_with_its_message_and_does_not_delay_a_drain() {
    let mut bench = returned(Readiness::Waiting);
    assert_eq!(bench.w.get_text("U"), "1");
    pass(&mut bench, POLLING_PERIOD + SECOND);
    assert_eq!(poll(&mut bench, Readiness::Polling), 1);

    let mut bench = returned(Readiness::Waiting);
    suspend(&mut bench, "QM1");
    select(&mut bench, &[], 100);
    assert_eq!(bench.waiting(), [2, 0, 0]);
}

#[test]
fn a_new_message_with_the_same_id_is_not_reserved() {
    let (mut bench, mut message) = (bench(), message(1));
    for _ in 0..2 {
        message.descriptor.put_time = bench.w.now;
        attract(&mut bench, std::slice::from_ref(&message));
        assert_eq!(poll(&mut bench, Readiness::Polling), 1);
    }
}

#[test]
fn regression_a_backlog_whose_first_message_expires_on_the_way_is_reserved_too() {
    let (mut bench, mut old) = (bench(), message(1));
    old.descriptor.put_time = bench.w.now;
    bench.w.pass(60 * SECOND);
    old.descriptor.expires_at = bench.w.until(6 * SECOND);
    attract(&mut bench, &[old, message(2)]);
    assert_eq!(poll(&mut bench, Readiness::Polling), 2);
    attract(&mut bench, &[3, 2].map(message));
    assert_eq!(poll(&mut bench, Readiness::Polling), 1);
    assert_eq!(bench.w.browse_texts("U"), ["2"]);
}

#[test]
fn regression_a_return_from_a_poller_does_not_delay_a_waiting_consumer() {
    let mut bench = returned(Readiness::Polling);
    assert_eq!(poll(&mut bench, Readiness::Polling), 0);
    assert_eq!(poll(&mut bench, Readiness::Waiting), 2);
}

#[test]
fn regression_a_backout_ends_a_reservation() {
    let mut bench = returned(Readiness::Waiting);
    bench.w.begin(C1, unit(100));
    bench.w.get_in("U", unit(100));
    bench.w.back_out(C1, unit(100));
    pass(&mut bench, POLLING_PERIOD + SECOND);
    assert_eq!(poll(&mut bench, Readiness::Waiting), 2);
}

fn make_get(bench: &mut Bench, kind: char) {
    match kind {
        '-' => {
            bench.w.get_refused(get("U"));
        }
        'c' => {
            let waiting = Get {
                wait_until: bench.w.until(60 * SECOND),
                ..open(bench)
            };
            bench.w.ask(C2, Request::Get(waiting));
            bench.w.disconnect(C2);
        }
        _ => {
            let mut local = message(9);
            local.descriptor.encoding = 9;
            bench.w.put(local);
            bench.w.get(Get {
                selector: (kind == 's').then(|| by_encoding(9)),
                ..get("U")
            });
        }
    }
}

#[test]
fn regression_only_an_empty_get_starts_a_watch_however_late_its_message_comes() {
    // A get succeeds (+), is empty (-), is cancelled (c), or succeeds with another selector (s).
    for (gets, moved) in [
        ("", 1),
        ("+", 1),
        ("s", 1),
        ("-", 0),
        ("+-", 0),
        ("-s", 0),
        ("c", 0),
    ] {
        for delay in [Duration::ZERO, 2 * POLLING_PERIOD] {
            let mut bench = bench();
            for moved in [1, moved] {
                gets.chars().for_each(|kind| make_get(&mut bench, kind));
                pass(&mut bench, delay);
                arrive(&mut bench, message(1));
                pass(&mut bench, POLLING_PERIOD + SECOND);
                assert_eq!(
                    poll(&mut bench, Readiness::Waiting),
                    moved,
                    "{gets} {delay:?}"
                );
            }
        }
    }
}

#[test]
fn regression_a_slow_poller_with_a_handle_gets_its_message_on_a_suspended_member() {
    let mut bench = bench();
    suspend(&mut bench, "QM1");
    let handle = open(&mut bench);
    for moved in [1, 0] {
        bench.w.get_refused(handle.clone());
        arrive(&mut bench, message(1));
        pass(&mut bench, BACKLOG_STALL + SECOND);
        assert_eq!(poll(&mut bench, Readiness::Waiting), moved);
    }
    let id = bench.w.ask(C2, Request::Get(handle));
    assert!(bench.w.got(id).is_some());
}

#[test]
fn regression_a_late_arrival_is_reserved_behind_other_messages() {
    let mut bench = bench();
    for ids in [&[2][..], &[3, 2]] {
        let mut old = message(1);
        old.descriptor.put_time = bench.w.now;
        bench.w.pass(60 * SECOND);
        old.descriptor.expires_at = bench.w.until(SECOND);
        attract(&mut bench, &[old]);
        for id in ids {
            arrive(&mut bench, message(*id));
        }
        pass(&mut bench, SECOND);
        assert_eq!(poll(&mut bench, Readiness::Polling), 1);
    }
    assert_eq!(bench.w.browse_texts("U"), ["2"]);
}
