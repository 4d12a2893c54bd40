//! Consumers that stop reading before their messages arrive are announced less often. The simulator tests several members together.

use std::time::Duration;

use super::cluster::Bench;
use super::forwarding::deliver;
use super::harness::{C2, get, put, queue_name, unit};
use super::inquiries::backlog;
use super::redistribution::{arrive, bench, by_encoding, offer, open, pass, presence};
use super::sender::MCA;
use super::uniform_flow::{PREFETCH, announce};
use crate::limits::{BACKOFF_DELAY, INQUIRY_WAIT, MOVE_REST, POLLING_PERIOD, PRESENCE_INTERVAL};
use crate::{ConsumerFilter, Get, Input, Many, MatchIds, Readiness};

const MOMENT: Duration = PRESENCE_INTERVAL.saturating_mul(2);
const PAUSE: Duration = POLLING_PERIOD.saturating_mul(2);

fn is_announced(bench: &mut Bench) -> bool {
    announces(bench, &ConsumerFilter::default())
}

fn announces(bench: &mut Bench, filter: &ConsumerFilter) -> bool {
    let presence = presence(bench);
    let offer = presence.offers.get(&queue_name("U"));
    offer.is_some_and(|it| it.consumers.contains_key(filter))
}

fn wait(bench: &mut Bench, duration: Duration) {
    let waiting = Get {
        wait_until: bench.w.until(10 * INQUIRY_WAIT),
        ..open(bench)
    };
    bench.w.ask(C2, waiting);
    pass(bench, duration);
}

/// A consumer waits and disconnects. Returns whether it was announced.
fn visit(bench: &mut Bench, duration: Duration) -> bool {
    wait(bench, duration);
    let is_announced = is_announced(bench);
    bench.w.disconnect(C2);
    pass(bench, PRESENCE_INTERVAL);
    is_announced
}

/// A poller on QM2 attracts the one message.
fn lose_message(bench: &mut Bench) {
    pass(bench, PAUSE);
    offer(bench, "QM2", "U", Readiness::Polling);
    pass(bench, MOMENT);
    assert_eq!(deliver(&mut bench.w).len(), 1);
    bench.w.disconnect(MCA);
    announce(bench, "QM2", |_| {});
}

#[test]
fn regression_each_wasted_visit_skips_one_more() {
    for (polls, delay) in [
        (false, Duration::ZERO),
        (false, PAUSE),
        (true, Duration::ZERO),
        (true, PAUSE),
    ] {
        let mut bench = bench();
        let mut seen = String::new();
        for _ in 0..21 {
            let attracts = if polls {
                bench.w.get_refused(get("U"));
                pass(&mut bench, MOMENT);
                is_announced(&mut bench)
            } else {
                visit(&mut bench, MOMENT)
            };
            seen.push(if attracts { '+' } else { '-' });
            pass(&mut bench, delay + 2 * MOVE_REST);
            if attracts {
                arrive(&mut bench, put("U", "late"));
                lose_message(&mut bench);
            }
        }
        assert_eq!(seen, "+-+--+---+----+-----+", "{polls} {delay:?}");
    }
}

#[test]
fn only_an_empty_visit_whose_messages_move_on_is_wasted() {
    // A short visit (v) or a long one (V), the arrival of an older message (a) or a newer one (n), a local put (p), a move to QM2 (m), and a get that succeeds (g) or does so with a selector (s).
    for (steps, attracts) in [
        ("vam", false),
        ("vasm", false),
        ("v", true),
        ("vpm", true),
        ("amv", true),
        ("Vam", false),
        ("vnm", true),
        ("vaagm", true),
        ("vamvv", true),
    ] {
        let mut bench = bench();
        for step in steps.chars() {
            match step {
                'v' => drop(visit(&mut bench, MOMENT)),
                'V' => drop(visit(&mut bench, PAUSE)),
                'a' => arrive(&mut bench, put("U", "moved")),
                'n' => {
                    let mut newer = put("U", "newer");
                    newer.descriptor.put_time = bench.w.now;
                    arrive(&mut bench, newer);
                }
                'p' => drop(bench.w.put(put("U", "local"))),
                'm' => lose_message(&mut bench),
                'g' => drop(bench.w.get_text("U")),
                _ => {
                    let (mut other, mut selecting) = (put("U", "other"), get("U"));
                    (other.descriptor.encoding, selecting.selector) = (9, Some(by_encoding(9)));
                    bench.w.put(other);
                    bench.w.get(selecting);
                }
            }
            pass(&mut bench, PAUSE);
        }
        assert_eq!(visit(&mut bench, MOMENT), attracts, "{steps}");
    }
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
        visit(&mut bench, duration);
        pass(&mut bench, 2 * MOVE_REST);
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
fn regression_a_message_under_syncpoint_counts_only_if_it_is_consumed() {
    for (many, is_consumed) in [
        (PREFETCH, false),
        (PREFETCH, true),
        (None, false),
        (None, true),
    ] {
        let mut bench = bench();
        bench.w.begin(C2, unit(100));
        let prefetch = Get {
            wait_until: bench.w.until(INQUIRY_WAIT),
            many,
            syncpoint: Some(unit(100)),
            ..open(&mut bench)
        };
        bench.w.ask(C2, prefetch);
        pass(&mut bench, PRESENCE_INTERVAL);
        arrive(&mut bench, put("U", "prefetched"));
        if is_consumed {
            bench.w.commit(C2, unit(100));
            arrive(&mut bench, put("U", "late"));
        }
        bench.w.disconnect(C2);
        lose_message(&mut bench);
        assert_eq!(visit(&mut bench, MOMENT), is_consumed);
    }
}

/// Returns how many whole seconds the listener that has just come waits for its announcement.
fn seconds_of_delay(bench: &mut Bench) -> usize {
    pass(bench, MOMENT);
    let seconds = (0..100).find(|_| {
        let is_announced = is_announced(bench);
        if !is_announced {
            pass(bench, BACKOFF_DELAY);
        }
        is_announced
    });
    seconds.expect("an announcement")
}

/// The same for a new listener, which then disconnects.
fn seconds_until_announced(bench: &mut Bench) -> usize {
    wait(bench, Duration::ZERO);
    let seconds = seconds_of_delay(bench);
    pass(bench, BACKOFF_DELAY);
    bench.w.disconnect(C2);
    seconds
}

#[test]
fn regression_the_delay_grows_to_outlast_the_wasted_visits_until_a_message_is_consumed() {
    let mut bench = bench();
    for _ in 0..2 {
        for (skips, expected) in (1..).zip([1, 4, 13, 13]) {
            assert!(visit(&mut bench, 6 * BACKOFF_DELAY));
            arrive(&mut bench, put("U", "late"));
            lose_message(&mut bench);
            for _ in 0..skips {
                assert_eq!(seconds_until_announced(&mut bench), expected);
            }
        }
        bench.w.put(put("U", "local"));
        bench.w.get_text("U");
        pass(&mut bench, PAUSE);
    }
}

#[test]
fn regression_one_long_visit_after_many_short_ones_only_quadruples_the_delay() {
    let mut bench = bench();
    for (skips, length) in (1..).zip([MOMENT, MOMENT, MOMENT, 10 * PAUSE]) {
        assert!(visit(&mut bench, length));
        arrive(&mut bench, put("U", "late"));
        lose_message(&mut bench);
        for _ in 0..skips {
            let seconds = seconds_until_announced(&mut bench);
            assert!(seconds <= 6, "{seconds} s after {length:?}");
        }
    }
}

/// A worker holds its message for 6 s and loses its connection, again and again. Returns the longest delay, in whole seconds.
fn delay_of_failing_worker(many: Option<Many>, is_shown: bool) -> usize {
    let mut bench = bench();
    let delays = (100..115).map(|number| {
        bench.w.begin(C2, unit(number));
        let waiting = Get {
            wait_until: bench.w.until(10 * INQUIRY_WAIT),
            syncpoint: Some(unit(number)),
            many,
            ..open(&mut bench)
        };
        bench.w.ask(C2, waiting);
        let delay = seconds_of_delay(&mut bench);
        arrive(&mut bench, put("U", "poison"));
        if is_shown {
            bench.w.input(Input::Shown {
                connection: C2,
                unit: unit(number),
                messages: 1,
            });
        }
        pass(&mut bench, PAUSE);
        bench.w.disconnect(C2);
        lose_message(&mut bench);
        delay
    });
    delays.max().unwrap()
}

#[test]
fn a_listener_that_keeps_failing_does_not_prolong_its_own_delay() {
    assert_eq!(delay_of_failing_worker(None, false), 2);
    assert_eq!(delay_of_failing_worker(PREFETCH, true), 2);
}

/// Its backout count rises too, but the application may never have looked at the message.
#[test]
fn regression_the_delay_outlasts_a_prefetch_that_ends_with_a_lost_connection() {
    assert_eq!(delay_of_failing_worker(PREFETCH, false), 14);
}

#[test]
fn regression_a_second_listener_does_not_delay_the_first_again() {
    let mut bench = bench();
    for _ in 0..3 {
        visit(&mut bench, MOMENT);
        arrive(&mut bench, put("U", "late"));
        lose_message(&mut bench);
    }
    wait(&mut bench, MOMENT);
    assert!(!is_announced(&mut bench));
    pass(&mut bench, PAUSE);
    wait(&mut bench, MOMENT);
    assert!(is_announced(&mut bench));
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
        pass(&mut bench, PAUSE);
        crate::count_work(|| (0..90).for_each(|_| arrive(&mut bench, put("U", "x")))).1
    });
    assert!(many <= 2 * few, "{few} entries became {many}");
}

#[test]
fn regression_an_idle_handle_is_skipped_however_long_it_stays_and_delays_no_listener() {
    let mut bench = bench();
    for attracts in [true, false, true] {
        let get = open(&mut bench);
        bench.w.get_refused(get);
        pass(&mut bench, 20 * PAUSE);
        assert_eq!(is_announced(&mut bench), attracts);
        arrive(&mut bench, put("U", "ignored"));
        bench.w.disconnect(C2);
        lose_message(&mut bench);
    }
    assert_eq!(seconds_until_announced(&mut bench), 1);
}

#[test]
fn a_message_for_another_selector_wastes_no_visit() {
    for (encoding, attracts) in [(1, false), (2, true)] {
        let (mut bench, mut selecting, mut late) = (bench(), get("U"), put("U", "late"));
        (selecting.selector, late.descriptor.encoding) = (Some(by_encoding(1)), encoding);
        bench.w.ask(C2, selecting.clone());
        pass(&mut bench, PAUSE);
        arrive(&mut bench, late);
        lose_message(&mut bench);
        bench.w.ask(C2, selecting);
        pass(&mut bench, MOMENT);
        let filter = ConsumerFilter::new(MatchIds::default(), Some(by_encoding(1)));
        assert_eq!(announces(&mut bench, &filter), attracts);
    }
}

#[test]
fn regression_an_inquiry_is_delayed_only_after_an_abandoned_one() {
    let inquiry = |bench: &mut Bench| presence(bench).offers.get(&queue_name("U"))?.inquiry;
    for is_answered in [false, true] {
        let mut bench = bench();
        backlog(&mut bench, "QM3", "U", None);
        bench.w.ask(C2, get("U"));
        pass(&mut bench, MOMENT);
        let answer = inquiry(&mut bench).filter(|_| is_answered);
        backlog(&mut bench, "QM3", "U", answer);
        pass(&mut bench, MOMENT);
        bench.w.disconnect(C2);
        arrive(&mut bench, put("U", "late"));
        lose_message(&mut bench);

        bench.w.ask(C2, get("U"));
        pass(&mut bench, MOMENT);
        assert_eq!(inquiry(&mut bench).is_some(), is_answered);
        pass(&mut bench, BACKOFF_DELAY);
        assert!(inquiry(&mut bench).is_some());
    }
}
