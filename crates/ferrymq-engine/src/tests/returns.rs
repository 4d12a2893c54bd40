//! A message that returns to a member unread stays there longer each time. The simulator tests several members together.

use std::time::Duration;

use ferrymq_types::MessageId;

use super::cluster::Bench;
use super::drain::suspend;
use super::forwarding::deliver;
use super::harness::{C1, C2, get, put, queue_name, unit};
use super::redistribution::{arrive, bench, offer, open, pass, presence, select};
use super::sender::MCA;
use super::uniform_flow::{PREFETCH, announce, consume, idle};
use crate::limits::{INQUIRY_WAIT, MOVE_REST, POLLING_PERIOD, PRESENCE_INTERVAL, WANTED_STAY_MAX};
use crate::{Get, Input, Put, Readiness, request};

const MOMENT: Duration = PRESENCE_INTERVAL.saturating_mul(2);
const SECOND: Duration = Duration::from_secs(1);

fn message(id: u8) -> Put {
    let mut message = put("U", &id.to_string());
    message.descriptor.message_id = MessageId::new([id; 24]);
    message
}

/// A poller on QM2 attracts every message. Returns the whole seconds that this takes.
fn lose_messages(bench: &mut Bench) -> u64 {
    offer(bench, "QM2", "U", Readiness::Polling);
    let start = bench.w.now;
    while bench.w.depth("U") > 0 {
        pass(bench, PRESENCE_INTERVAL);
        assert!(bench.w.now.since(start) < 2 * WANTED_STAY_MAX);
    }
    assert!(!deliver(&mut bench.w).is_empty());
    bench.w.disconnect(MCA);
    announce(bench, "QM2", |_| {});
    bench.w.now.since(start).as_secs()
}

/// Message 1 has arrived so often, and has moved on unread.
fn after_arrivals(count: usize) -> Bench {
    let mut bench = bench();
    for _ in 0..count {
        arrive(&mut bench, message(1));
        lose_messages(&mut bench);
    }
    bench
}

#[test]
fn regression_each_return_quadruples_the_stay_unless_the_message_is_wanted_for_two_minutes() {
    let mut bench = bench();
    for expected in [0, 0, 2, 8, 32, 120, 120] {
        arrive(&mut bench, message(1));
        assert_eq!(lose_messages(&mut bench), expected);
    }
}

#[test]
fn regression_short_visits_elsewhere_do_not_end_a_long_stay() {
    let mut bench = after_arrivals(6);
    arrive(&mut bench, message(1));
    for _ in 0..20 {
        offer(&mut bench, "QM2", "U", Readiness::Waiting);
        pass(&mut bench, 10 * SECOND);
        announce(&mut bench, "QM2", |_| {});
        pass(&mut bench, POLLING_PERIOD + SECOND);
    }
    assert_eq!(bench.w.get_text("U"), "1");
}

#[test]
fn the_later_arrivals_stay_until_the_returned_message_is_consumed_and_new_puts_move() {
    let mut bench = after_arrivals(4);
    (1..=3).for_each(|id| arrive(&mut bench, message(id)));
    bench.w.put(message(4));
    offer(&mut bench, "QM2", "U", Readiness::Polling);
    pass(&mut bench, SECOND);
    assert_eq!(bench.w.browse_texts("U"), ["1", "2", "3"]);
    announce(&mut bench, "QM2", |_| {});
    assert_eq!(bench.w.get_text("U"), "1");
    assert!(lose_messages(&mut bench) <= POLLING_PERIOD.as_secs());
}

#[test]
fn other_messages_that_pass_through_never_stay() {
    let mut bench = after_arrivals(3);
    for id in 2..10 {
        arrive(&mut bench, message(id));
        assert_eq!(lose_messages(&mut bench), 0);
    }
}

#[test]
fn regression_only_a_backout_of_a_message_that_the_application_has_seen_ends_a_stay() {
    for (many, is_shown, stays) in [
        (None, false, false),
        (PREFETCH, true, false),
        (PREFETCH, false, true),
    ] {
        let mut bench = after_arrivals(4);
        consume(&mut bench, many);
        arrive(&mut bench, message(1));
        if is_shown {
            bench.w.input(Input::Shown {
                connection: C2,
                unit: unit(2),
                messages: 1,
            });
        }
        bench.w.disconnect(C2);
        let seconds = lose_messages(&mut bench);
        assert_eq!(seconds > POLLING_PERIOD.as_secs(), stays, "{seconds} s");
    }
}

#[test]
fn regression_a_get_that_is_cancelled_before_its_answer_is_sent_has_read_nothing() {
    for is_cancelled in [false, true] {
        let mut bench = after_arrivals(4);
        arrive(&mut bench, message(1));
        bench.w.begin(C2, unit(100));
        let syncpoint = Some(unit(100));
        let id = bench.w.ask(
            C2,
            Get {
                syncpoint,
                ..get("U")
            },
        );
        if is_cancelled {
            bench.w.input(Input::Cancelled { id });
        }
        bench.w.back_out(C2, unit(100));
        let seconds = lose_messages(&mut bench);
        assert_eq!(
            seconds > 2 * POLLING_PERIOD.as_secs(),
            is_cancelled,
            "{seconds} s"
        );
    }
}

#[test]
fn an_idle_listener_gets_a_message_that_stays_beside_an_unused_handle() {
    let mut bench = after_arrivals(6);
    let unused = open(&mut bench);
    bench.w.get_refused(unused);
    arrive(&mut bench, message(1));
    idle(&mut bench, "QM2", None, Readiness::Waiting);
    pass(&mut bench, WANTED_STAY_MAX.saturating_sub(SECOND));
    assert_eq!(bench.waiting(), [0, 0, 0]);
    pass(&mut bench, POLLING_PERIOD);
    assert_eq!(bench.waiting(), [1, 0, 0]);
}

#[test]
fn regression_a_message_that_a_drain_keeps_bringing_back_never_stays() {
    let mut bench = bench();
    suspend(&mut bench, "QM2");
    for _ in 0..5 {
        arrive(&mut bench, message(1));
        assert_eq!(lose_messages(&mut bench), 0);
    }
}

#[test]
fn a_new_suspension_ends_a_stay() {
    let mut bench = after_arrivals(4);
    arrive(&mut bench, message(1));
    suspend(&mut bench, "QM1");
    assert_eq!(lose_messages(&mut bench), 0);
}

#[test]
fn regression_a_drain_respects_a_stay_until_a_hand_over() {
    let mut bench = bench();
    suspend(&mut bench, "QM1");
    for expected in [0, 0, 2, 8] {
        arrive(&mut bench, message(1));
        assert_eq!(lose_messages(&mut bench), expected);
    }
    arrive(&mut bench, message(1));
    bench.w.done(C1, request::DrainAll);
    assert_eq!(lose_messages(&mut bench), 0);
}

#[test]
fn regression_a_drain_alone_takes_no_message_from_a_job_with_long_pauses() {
    let mut bench = bench();
    suspend(&mut bench, "QM1");
    for _ in 0..6 {
        arrive(&mut bench, message(1));
        lose_messages(&mut bench);
    }
    arrive(&mut bench, message(1));
    select(&mut bench, &[], 100);
    pass(&mut bench, 2 * WANTED_STAY_MAX);
    assert_eq!(bench.waiting(), [0, 0, 0]);
    assert_eq!(bench.w.get_text("U"), "1");
}

fn is_announced(bench: &mut Bench) -> bool {
    presence(bench).offers.contains_key(&queue_name("U"))
}

#[test]
fn regression_a_consumer_that_leaves_at_once_without_a_message_is_announced_as_a_poller() {
    for (duration, has_message, polls) in [
        (Duration::ZERO, false, true),
        (MOMENT, false, true),
        (MOMENT, true, false),
        (2 * MOVE_REST, false, false),
    ] {
        let mut bench = bench();
        if has_message {
            bench.w.put(put("U", "x"));
        }
        let waiting = Get {
            wait_until: bench.w.until(INQUIRY_WAIT),
            ..open(&mut bench)
        };
        bench.w.ask(C2, waiting);
        pass(&mut bench, duration);
        bench.w.disconnect(C2);
        pass(&mut bench, PRESENCE_INTERVAL + 2 * MOVE_REST);
        assert_eq!(
            is_announced(&mut bench),
            polls,
            "{duration:?} {has_message}"
        );
        pass(&mut bench, POLLING_PERIOD);
        assert!(!is_announced(&mut bench));
    }
}

#[test]
fn regression_the_selectors_of_consumers_that_have_left_do_not_slow_arrivals() {
    let [few, many] = [30, 300].map(|selectors| {
        let mut bench = bench();
        bench.w.is_checked = false;
        for n in 0..selectors {
            let text = format!("Root.MQMD.Priority < {n}");
            let selector = Some(std::sync::Arc::new(text.parse().unwrap()));
            bench.w.ask(
                C2,
                Get {
                    selector,
                    ..get("U")
                },
            );
        }
        pass(&mut bench, 2 * POLLING_PERIOD);
        crate::count_work(|| (0..90).for_each(|_| arrive(&mut bench, put("U", "x")))).1
    });
    assert!(many <= 2 * few, "{few} entries became {many}");
}
