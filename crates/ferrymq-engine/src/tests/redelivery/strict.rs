//! Strict order: whoever waits behind a message that failed goes on when that is delivered, whatever it waits for.

use std::sync::Arc;

use ferrymq_selector::Selector;

use super::*;
use crate::limits::SELECTION_BEHIND_MAX;
use crate::tests::consuming::open;
use crate::tests::harness::correlation;
use crate::tests::prefetch;
use crate::tests::selector_model::consume;
use crate::tests::selectors::{coloured, selector};

fn strict() -> World {
    world("A", |p| {
        p.max_failures = times(9);
        p.initial_delay = Some(1000);
        p.order = Some(DeliveryOrder::Strict);
    })
}

#[test]
fn a_get_by_correlation_id_goes_on_when_what_held_it_up_is_delivered() {
    let mut w = strict();
    for n in 1..=3 {
        let mut one = put("A", &n.to_string());
        one.descriptor.correlation_id = correlation(n);
        w.put(one);
    }
    fail_once(&mut w, "A", 1);
    let mut third = get("A");
    third.matching.correlation_id = Some(correlation(3));
    third.wait_until = w.until(60 * SECOND);
    let id = w.ask(C2, third);
    assert!(w.got(id).is_none());
    w.pass(SECOND);
    assert_eq!(&w.got(id).unwrap().1.message.body[..], b"3");
}

#[test]
fn a_selector_misses_nothing_of_a_large_backlog_that_a_failed_message_divides() {
    let mut w = strict();
    w.is_checked = false;
    let handle = open(&mut w, "colour LIKE 'red'");
    consume(&mut w, handle);
    let blue = std::iter::repeat_n("blue", SELECTION_BEHIND_MAX);
    for colour in ["red", "blue", "green", "red"].into_iter().chain(blue) {
        w.put(coloured(colour));
    }
    w.begin(C1, unit(1));
    w.get(Get {
        syncpoint: Some(unit(1)),
        selector: selector("colour = 'green'"),
        ..get("A")
    });
    w.back_out(C1, unit(1));
    let request = consume(&mut w, handle);
    assert!(!w.replies.contains_key(&request));
    w.pass(SECOND);
    assert!(w.replies[&request].1.is_ok());
}

#[test]
fn a_selector_passes_nothing_that_waits_and_misses_nothing_behind_it() {
    for cache in [true, false] {
        let mut w = World::caching(cache);
        policy(&mut w, "A", |p| {
            p.max_failures = times(9);
            p.initial_delay = Some(1000);
            p.order = Some(DeliveryOrder::Strict);
        });
        for text in ["1", "2"] {
            w.put(put("A", text));
        }
        fail_once(&mut w, "A", 1);
        let any = Get {
            selector: Some(Arc::new(Selector::parse("JMSPriority >= 0").unwrap())),
            wait_until: w.until(60 * SECOND),
            ..get("A")
        };
        let ids: Vec<_> = (0..3).map(|_| w.ask(C2, any.clone())).collect();
        w.put(put("A", "3"));
        assert!(ids.iter().all(|id| w.got(*id).is_none()), "cache {cache}");
        w.pass(SECOND);
        while w.engine.next_tick() == Some(ferrymq_types::Timestamp::ZERO) {
            w.input(Input::Ticked);
        }
        let texts = ids
            .iter()
            .map(|id| w.got(*id).unwrap().1.message.body.clone());
        assert!(texts.eq(["1", "2", "3"]), "cache {cache}");
    }
}

#[test]
fn a_prefetch_holds_one_message_at_a_time() {
    let mut w = strict();
    for text in ["1", "2", "3"] {
        w.put(put("A", text));
    }
    let first = prefetch::prefetch(&mut w, "A", 1);
    let held = prefetch::fetched(&w, first);
    assert_eq!(held.len(), 1);
    let second = prefetch::fetch(&mut w, "A", 1);
    assert_eq!(prefetch::fetched(&w, second), []);
    prefetch::settle(&mut w, 1, held[0], crate::Settlement::Commit(None));
    assert_eq!(prefetch::fetched(&w, second).len(), 1);
    assert_eq!(w.browse_texts("A"), ["3"]);
}
