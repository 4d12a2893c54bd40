//! The counted work of selectors, as queues get deeper and consumers more numerous.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_types::{ClusterName, Priority, Properties, Property, PropertyValue};

use super::cluster::Bench;
use super::consuming::open;
use super::harness::{C1, World, get, put, qmgr_name, queue_name, unit};
use super::redistribution::{self, bench, pass};
use super::selector_model::consume;
use super::selectors::{coloured, selector, settle};
use crate::limits::{
    PRESENCE_INTERVAL, SELECTION_BEHIND_MAX, SELECTION_READS_MAX, SELECTIONS_STEP_MAX,
};
use crate::{
    CloseOption, ConsumerFilter, Get, HandleId, Input, MatchIds, Offer, Presence, Put, Readiness,
    Reply, RequestId, count_work, request,
};

#[track_caller]
fn assert_flat(work: impl Fn(usize) -> usize) {
    let (small, large) = (work(20), work(200));
    assert!(2 * large <= 3 * small, "{small} entries became {large}");
}

pub(super) fn unchecked(is_cached: bool) -> World {
    let mut w = World::caching(is_cached);
    w.is_checked = false;
    w
}

fn reply(queue: &str, n: usize) -> Put {
    let mut reply = put(queue, "");
    let ids = ["jms.Mid", "jms.Cid"].map(|name| Property {
        name: name.to_owned(),
        value: PropertyValue::String(format!("ID:r{n}")),
    });
    reply.descriptor.properties = Properties::new(ids.into()).unwrap();
    reply
}

/// Waiting consumers of the colours `c0`, `c1` and so on.
fn consumers(w: &mut World, operator: &str, count: usize) -> Vec<(HandleId, RequestId)> {
    let consumer = |n| {
        let handle = open(
            w,
            &format!("JMSDeliveryMode {operator} 'PERSISTENT' AND colour {operator} 'c{n}'"),
        );
        (handle, consume(w, handle))
    };
    (0..count).map(consumer).collect()
}

#[test]
fn a_selector_by_id_costs_the_same_at_any_depth() {
    for text in [
        "JMSCorrelationID = 'ID:r0'",
        "JMSCorrelationID IN ('ID:r0', 'other') OR JMSMessageID = 'ID:x'",
        "x IS NULL AND 'ID:r0' = JMSMessageID",
    ] {
        for restarts in [false, true] {
            assert_flat(|depth| {
                let mut w = unchecked(true);
                for n in (0..depth).rev() {
                    w.put(reply("A", n));
                }
                if restarts {
                    w.crash();
                }
                count_work(|| {
                    w.get(Get {
                        selector: selector(text),
                        ..get("A")
                    })
                })
                .1
            });
        }
    }
}

#[test]
fn another_members_selector_by_id_costs_the_same_at_any_depth() {
    assert_flat(|depth| {
        let mut bench = bench();
        bench.w.is_checked = false;
        for n in 0..depth {
            bench.w.put(reply("U", n));
        }
        let filter =
            ConsumerFilter::new(MatchIds::default(), selector("JMSCorrelationID = 'ID:r7'"));
        let offer = Offer {
            room: 1_000,
            grant: 1,
            consumers: [(filter, Readiness::Waiting)].into(),
            ..Offer::default()
        };
        let mut presence = Presence::new(ClusterName::new("C").unwrap());
        presence.offers.insert(queue_name("U"), offer);
        let request = request::SetPresence(qmgr_name("QM2"), Some(Arc::new(presence)));
        let ((), work) = count_work(|| {
            bench.w.done(C1, request);
            pass(&mut bench, PRESENCE_INTERVAL);
        });
        assert_eq!(bench.waiting(), [1, 0, 0]);
        work
    });
}

/// QM2 has idle consumers of `U` for the colours `c0`, `c1` and so on.
fn remote_consumers(bench: &mut Bench, operator: &str, count: usize) {
    let filters = (0..count).map(|n| {
        ConsumerFilter::new(
            MatchIds::default(),
            selector(&format!("colour {operator} 'c{n}'")),
        )
    });
    let offer = Offer {
        room: 1_000,
        grant: 1,
        consumers: filters.clone().map(|it| (it, Readiness::Waiting)).collect(),
        idle: filters.map(|it| (it, (Readiness::Waiting, 1))).collect(),
        ..Offer::default()
    };
    let mut presence = Presence::new(ClusterName::new("C").unwrap());
    presence.offers.insert(queue_name("U"), offer);
    let request = request::SetPresence(qmgr_name("QM2"), Some(Arc::new(presence)));
    bench.w.done(C1, request);
}

fn put_shared(bench: &mut Bench, colour: &str) {
    bench.w.put(Put {
        descriptor: coloured(colour).descriptor,
        ..put("U", colour)
    });
}

#[test]
fn a_move_costs_the_same_beside_any_number_of_equality_selectors() {
    for has_busy_consumer in [false, true] {
        assert_flat(|count| {
            let mut bench = bench();
            bench.w.is_checked = false;
            for n in 0..count {
                bench.w.get_refused(Get {
                    selector: selector(&format!("colour = 'here{n}'")),
                    ..get("U")
                });
            }
            if has_busy_consumer {
                let get = redistribution::open(&mut bench);
                bench.w.get_refused(get);
            }
            put_shared(&mut bench, "backlog");
            remote_consumers(&mut bench, "=", count);
            pass(&mut bench, Duration::from_secs(1));
            settle(&mut bench.w);
            let ((), work) = count_work(|| put_shared(&mut bench, "c7"));
            pass(&mut bench, PRESENCE_INTERVAL);
            settle(&mut bench.w);
            assert_eq!(bench.waiting(), [1, 0, 0]);
            work
        });
    }
}

#[test]
fn no_step_of_a_search_grows_with_another_members_other_selectors() {
    assert_flat(|count| {
        let mut bench = bench();
        bench.w.is_checked = false;
        (0..500).for_each(|_| put_shared(&mut bench, "unwanted"));
        put_shared(&mut bench, "c7");
        let ((), work) = count_work(|| remote_consumers(&mut bench, "LIKE", count));
        settle(&mut bench.w);
        assert_eq!(bench.waiting(), [1, 0, 0]);
        work
    });
}

#[test]
fn a_put_costs_the_same_beside_any_number_of_equality_selectors() {
    assert_flat(|count| {
        let mut w = unchecked(true);
        let all = consumers(&mut w, "=", count);
        // Half of them are between two requests.
        for n in 0..count / 2 {
            w.put(coloured(&format!("c{n}")));
        }
        let (_, work) = count_work(|| w.put(coloured(&format!("c{}", count - 1))));
        assert!(w.replies.contains_key(&all[count - 1].1));
        work
    });
}

#[test]
fn a_close_costs_the_same_beside_any_number_of_requests() {
    assert_flat(|count| {
        let mut w = unchecked(true);
        let (handle, request) = consumers(&mut w, "=", count)[0];
        let (_, work) = count_work(|| {
            w.ask(
                C1,
                request::Close {
                    handle,
                    option: CloseOption::None,
                },
            )
        });
        assert!(w.replies[&request].1.is_err());
        assert_eq!(w.engine.waiting_requests(), count - 1);
        work
    });
}

#[test]
fn other_selectors_pass_a_large_commit_in_bounded_steps_and_in_order() {
    let largest_step = |count: usize, is_cached: bool| {
        let mut w = unchecked(is_cached);
        let all = consumers(&mut w, "LIKE", count);
        w.begin(C1, unit(1));
        // The last 400 are four for each colour, of which the second and the fourth are urgent.
        for n in (0..SELECTION_BEHIND_MAX + 400).rev() {
            let colour = if n < 400 { n % 100 } else { n };
            w.put(Put {
                syncpoint: Some(unit(1)),
                priority: Priority::new(u8::from(n % 200 < 100)),
                body: (n / 100).to_string().into(),
                ..coloured(&format!("c{colour}"))
            });
        }
        let mut largest = count_work(|| w.commit(C1, unit(1))).1;
        while w.engine.next_tick().is_some_and(|due| due <= w.now) {
            largest = largest.max(count_work(|| w.pass(Duration::ZERO)).1);
        }
        for (handle, mut request) in all {
            for expected in ["2", "0", "3", "1"] {
                let Ok(Reply::GotMany(got)) = &w.replies[&request].1 else {
                    panic!("no message")
                };
                assert_eq!(got[0].message.body, expected);
                request = consume(&mut w, handle);
                settle(&mut w);
            }
            assert!(!w.replies.contains_key(&request));
        }
        w.check();
        largest
    };
    let (few, many) = (largest_step(5, true), largest_step(50, true));
    assert!(many <= 2 * few, "{few} entries became {many}");
    largest_step(15, false);
}

#[test]
fn any_number_of_selectors_read_their_rows_in_turn() {
    let mut w = unchecked(false);
    w.put(reply("A", 0));
    w.reads = false;
    let red = Get {
        selector: selector("colour = 'red'"),
        ..get("A")
    };
    let all = Vec::from_iter((0..1_500).map(|_| w.ask(C1, red.clone())));
    assert_eq!(w.row_reads.len(), SELECTION_READS_MAX);
    let (cancelled, others) = all.split_at(2 * SELECTION_READS_MAX);
    for &id in cancelled.iter().rev() {
        w.input(Input::Cancelled { id });
    }
    let by_id = Get {
        selector: selector("JMSCorrelationID = 'ID:r0'"),
        ..get("A")
    };
    w.ask(C1, by_id);
    assert_eq!(w.row_reads.len(), SELECTION_READS_MAX + 1);
    while !w.row_reads.is_empty() {
        w.read_rows();
    }
    assert!(w.answered.ends_with(others));
    assert!(others.iter().all(|id| w.replies[id].1.is_ok()));
    w.read();
    assert!(w.engine.requests().has_no_walks());
}

#[test]
fn a_waiting_selector_keeps_its_turn_in_a_full_step() {
    let mut w = unchecked(true);
    let mut wait = |selector| {
        let get = Get {
            selector,
            wait_until: w.until(Duration::from_secs(9)),
            ..get("A")
        };
        w.ask(C1, get)
    };
    for _ in 0..=SELECTIONS_STEP_MAX {
        wait(selector("colour IS NULL"));
    }
    let first = wait(selector("colour IS NOT NULL"));
    wait(None);
    w.put(coloured("red"));
    assert!(w.got(first).is_some());
}

#[test]
fn a_put_costs_the_same_beside_any_number_of_lists_of_equalities() {
    for text in [
        "colour IN ('a#', 'c#')",
        "colour = 'a#' OR colour = 'c#'",
        "(shade = # OR colour IN ('a#', 'c#')) AND x IS NULL",
    ] {
        assert_flat(|count| {
            let mut w = unchecked(true);
            let wide = Vec::from_iter((0..16).map(|n| format!("p{n} = 1"))).join(" OR ");
            let wide = open(&mut w, &wide);
            consume(&mut w, wide);
            let all = Vec::from_iter((0..count).rev().map(|n| {
                let handle = open(&mut w, &text.replace('#', &n.to_string()));
                consume(&mut w, handle)
            }));
            let (_, work) = count_work(|| w.put(coloured("c0")));
            assert!(w.replies.contains_key(&all[count - 1]));
            work
        });
    }
}

#[test]
fn no_step_grows_with_the_number_of_other_selectors() {
    let largest_step = |count: usize, messages: usize| {
        let mut w = unchecked(true);
        let wait = |w: &mut World, selector| {
            let wait_until = w.until(Duration::from_secs(9));
            w.ask(
                C1,
                Get {
                    selector,
                    wait_until,
                    ..get("A")
                },
            )
        };
        let numbered = |colour: &str, n: usize| Put {
            body: n.to_string().into(),
            ..coloured(colour)
        };
        // These two are between requests. The first asks again before the sweep reaches it.
        let parked = consumers(&mut w, "LIKE", 2);
        w.put(coloured("c0"));
        w.put(coloured("c1"));
        let none = selector("colour IS NULL");
        for _ in 0..count {
            wait(&mut w, none.clone());
        }
        let last = [(); 2].map(|()| wait(&mut w, selector("colour LIKE 'red'")));
        w.begin(C1, unit(1));
        for (n, colour) in ["red", "c0", "c1"]
            .into_iter()
            .cycle()
            .take(messages)
            .enumerate()
        {
            w.put(Put {
                syncpoint: Some(unit(1)),
                ..numbered(colour, n)
            });
        }
        let mut largest = count_work(|| w.commit(C1, unit(1))).1;
        let early = consume(&mut w, parked[0].0);
        largest = largest.max(count_work(|| w.pass(Duration::ZERO)).1);
        largest = largest.max(count_work(|| w.put(numbered("red", 3))).1);
        while w.engine.has_paused_walks() {
            largest = largest.max(count_work(|| w.pass(Duration::ZERO)).1);
        }
        for (id, body) in last.into_iter().zip(["0", "3"]) {
            assert_eq!(w.got(id).unwrap().1.message.body, body);
        }
        for (id, body) in [(early, "1"), (consume(&mut w, parked[1].0), "2")] {
            assert!(
                matches!(&w.replies[&id].1, Ok(Reply::GotMany(got)) if got[0].message.body == body)
            );
        }
        largest
    };
    let (few, many) = (largest_step(2_500, 3), largest_step(10_000, 6));
    assert!(2 * many <= 3 * few, "{few} entries became {many}");
}

#[test]
fn a_sweep_reaches_consumers_between_two_requests() {
    let mut w = unchecked(true);
    let all = consumers(&mut w, "LIKE", 100);
    for n in 0..100 {
        w.put(coloured(&format!("c{n}")));
    }
    let mut colours = (0..200).rev();
    super::purge::fill(&mut w, 200, || {
        coloured(&format!("c{}", colours.next().unwrap()))
    });
    assert!(w.engine.has_paused_walks());
    for half in all.chunks(50) {
        for (handle, _) in half {
            let request = consume(&mut w, *handle);
            assert!(w.replies[&request].1.is_ok());
        }
        settle(&mut w);
    }
}
