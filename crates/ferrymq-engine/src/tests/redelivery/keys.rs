//! Order per key, case by case. The first letter of a message's text is its key, and `-` is none.

use ferrymq_objects::{Queue, TriggerType};
use ferrymq_types::{
    AttributeValue, Priority, Properties, Property, PropertyValue, Sequence, UnitOfWorkId,
};

use super::exact_undo::{PURGE, operate, undo};
use super::moves::request;
use super::*;
use crate::tests::handles::{self, SHARED};
use crate::tests::harness::correlation;
use crate::tests::prefetch::{fetch, fetched, jms, prefetch, settle};
use crate::tests::triggers::{fired, monitored};
use crate::{FailedCalls, Many, Put, RequestId, Settlement, request};

const ACKNOWLEDGE: Settlement = Settlement::Commit(None);

fn set(w: &mut World, queue: &str, keyword: &str, value: AttributeValue) {
    let attributes = [(keyword, value)].into_iter().collect();
    w.alter_local(queue, |q| {
        match Queue::Local(q.clone()).altered(&attributes, q.base.altered) {
            Ok(Queue::Local(altered)) => *q = altered,
            other => panic!("{other:?}"),
        }
    });
}

pub(in crate::tests) fn order_by(w: &mut World, queue: &str, property: &str) {
    set(
        w,
        queue,
        "ORDERKEY",
        AttributeValue::Text(property.to_owned()),
    );
}

pub(super) fn keyed(queue: &str, text: &str) -> Put {
    let mut message = put(queue, text);
    if !text.starts_with('-') {
        let (name, value) = (
            "JMSXGroupID".to_owned(),
            PropertyValue::String(text[..1].to_owned()),
        );
        message.descriptor.properties = Properties::new(vec![Property { name, value }]).unwrap();
    }
    message
}

fn fill(mut w: World, queue: &str, texts: &str) -> World {
    order_by(&mut w, queue, "JMSXGroupID");
    for text in texts.split_whitespace() {
        w.put(keyed(queue, text));
    }
    w
}

fn ordered(texts: &str) -> World {
    fill(World::new(), "A", texts)
}

fn texts(w: &World, request: RequestId) -> String {
    let Some((_, Ok(Reply::GotMany(all)))) = w.replies.get(&request) else {
        assert!(!w.replies.contains_key(&request));
        return String::new();
    };
    let texts: Vec<_> = all
        .iter()
        .map(|got| String::from_utf8_lossy(&got.message.body))
        .collect();
    texts.join(" ")
}

/// Fetches from `A`, expects these texts at once, and returns the first message.
#[track_caller]
fn expect(w: &mut World, number: u8, expected: &str) -> Sequence {
    let request = fetch(w, "A", number);
    assert_eq!(texts(w, request), expected);
    fetched(w, request)[0]
}

fn tick_for(w: &mut World, duration: Duration) {
    let end = w.now.saturating_add(duration);
    while let Some(at) = w.engine.next_tick().filter(|at| *at <= end) {
        w.pass(at.since(w.now));
    }
}

#[test]
fn inv_o7_a_consumer_gets_one_message_of_each_key_and_a_browser_sees_the_rest() {
    let mut w = ordered("a1 a2 b1 -1 -2 b2");
    let first = prefetch(&mut w, "A", 1);
    assert_eq!(texts(&w, first), "a1 b1 -1 -2");
    assert_eq!(w.browse_texts("A"), ["a2", "b2"]);
    let second = prefetch(&mut w, "A", 2);
    let b1 = fetched(&w, first)[1];
    settle(&mut w, 1, b1, ACKNOWLEDGE);
    assert_eq!(texts(&w, second), "b2");
    assert_eq!(
        w.replies[&second].0, w.rows.position,
        "it waits for the removal of b1"
    );
}

#[test]
fn a_unit_of_work_gets_several_messages_of_its_key_in_the_order_of_their_puts() {
    let mut w = ordered("a1");
    w.put(Put {
        priority: Some(Priority::MAX),
        ..keyed("A", "a2")
    });
    for number in 1..=2 {
        w.begin(C1, unit(number));
        for text in ["a1", "a2"] {
            assert_eq!(w.get_in("A", unit(number)).1.message.body, text);
            assert!(w.is_empty("A"));
        }
        w.back_out(C1, unit(number));
    }
}

#[test]
fn a_get_by_id_passes_an_abandoned_message_but_waits_for_one_in_use() {
    let (mut by_id, mut by_selector) = (get("A"), get("A"));
    by_id.matching.correlation_id = Some(correlation(2));
    let selector = format!(
        "JMSCorrelationID = 'x' OR JMSCorrelationID = 'ID:{}'",
        "02".repeat(24)
    );
    by_selector.selector = Some(ferrymq_selector::Selector::parse(&selector).unwrap().into());
    for mut wanted in [by_id, by_selector] {
        let mut w = fill(world("A", |p| p.initial_delay = Some(1000)), "A", "a1");
        let mut reply = keyed("A", "a2");
        reply.descriptor.correlation_id = correlation(2);
        wanted.wait_until = w.until(60 * SECOND);
        let first = w.ask(C2, wanted.clone());
        w.put(reply.clone());
        assert!(w.got(first).is_some());

        w.begin(C1, unit(1));
        w.get_in("A", unit(1));
        let second = w.ask(C2, wanted);
        w.put(reply);
        w.back_out(C1, unit(1));
        assert!(w.got(second).is_none());
        w.pass(10 * SECOND);
        assert!(w.got(second).is_some());
    }
}

/// The get of a consumer that wants every key but `c`.
fn selecting(w: &mut World, syncpoint: Option<UnitOfWorkId>) -> Get {
    let selector = ferrymq_selector::Selector::parse("JMSXGroupID <> 'c'").unwrap();
    let open = request::Open {
        selector: Some(selector.into()),
        name: ObjectName::local(queue_name("A")),
        options: SHARED,
        dynamic_name: None,
    };
    let Ok(Reply::Opened(opened)) = w.answer(C1, open).1 else {
        panic!("not opened")
    };
    Get {
        many: Some(Many {
            messages_max: 100,
            bytes_max: u64::MAX,
        }),
        wait_until: w.until(60 * SECOND),
        syncpoint,
        source: crate::Source::Handle(opened.handle),
        ..get("A")
    }
}

#[test]
fn regression_a_selector_does_not_change_the_order_of_a_batch() {
    for (syncpoint, expected) in [(None, "a1 a2 b1"), (Some(unit(1)), "a1")] {
        let mut w = ordered("");
        jms(&mut w, 1, false);
        let waiting = selecting(&mut w, syncpoint);
        // Its walk reaches the end of the queue, and stays there between its requests.
        let request = w.ask(C1, waiting.clone());
        for text in ["z0", "a1", "a2", "c1", "b1"] {
            w.put(keyed("A", text));
        }
        assert_eq!(texts(&w, request), "z0");
        let request = w.ask(C1, waiting);
        assert_eq!(texts(&w, request), expected);
    }
}

#[test]
fn regression_a_waiting_selector_gets_the_puts_of_a_commit_in_order() {
    let mut w = ordered("");
    let waiting = selecting(&mut w, None);
    let request = w.ask(C1, waiting);
    w.begin(C1, unit(1));
    for text in ["a1", "b1", "c1", "a2"] {
        w.put(Put {
            syncpoint: Some(unit(1)),
            ..keyed("A", text)
        });
    }
    w.commit(C1, unit(1));
    assert_eq!(texts(&w, request), "a1 b1 a2");
}

#[test]
fn regression_a_selector_gets_keys_that_one_commit_frees_in_order() {
    for is_waiting in [true, false] {
        let mut w = ordered("a1 b1 b2 a2");
        prefetch(&mut w, "A", 1);
        w.put(keyed("A", "z1"));
        let next = selecting(&mut w, None);
        let ask = |w: &mut World| w.ask(C1, next.clone());
        let first = ask(&mut w);
        assert_eq!(texts(&w, first), "z1");
        let waiting = is_waiting.then(|| ask(&mut w));
        w.commit(C1, unit(1));
        let second = waiting.unwrap_or_else(|| ask(&mut w));
        assert_eq!(texts(&w, second), "b2 a2");
    }
}

#[test]
fn regression_a_selector_finds_the_successor_of_a_message_that_it_expires() {
    let mut w = ordered("");
    let mut expiring = keyed("A", "a1");
    expiring.descriptor.expires_at = w.until(SECOND);
    w.put(expiring);
    prefetch(&mut w, "A", 1);
    w.put(keyed("A", "a2"));
    w.put(keyed("A", "z1"));
    let next = selecting(&mut w, None);
    let first = w.ask(C1, next.clone());
    assert_eq!(texts(&w, first), "z1");
    w.back_out(C1, unit(1));
    w.put(keyed("A", "b1"));
    // Without a tick, so that the get meets the expired message.
    w.now = w.now.saturating_add(2 * SECOND);
    let second = w.ask(C1, next);
    assert_eq!(texts(&w, second), "a2 b1");
}

#[test]
fn an_indexed_selector_declines_the_key_that_is_reserved_for_it() {
    let mut w = ordered("");
    jms(&mut w, 1, false);
    w.put(Put {
        priority: Some(Priority::MAX),
        ..keyed("A", "a1")
    });
    let urgent = Get {
        selector: Some(
            ferrymq_selector::Selector::parse("JMSPriority = 9")
                .unwrap()
                .into(),
        ),
        source: get("A").source,
        ..selecting(&mut w, Some(unit(1)))
    };
    let first = w.ask(C1, urgent.clone());
    let a1 = fetched(&w, first)[0];
    settle(&mut w, 1, a1, ACKNOWLEDGE);
    w.ask(C1, urgent);
    w.put(keyed("A", "a2"));
    assert_eq!(w.get_text("A"), "a2");
}

#[test]
fn a_selector_examines_no_blocked_message() {
    let mut w = ordered(&"a ".repeat(50));
    let selector = Some(ferrymq_selector::Selector::parse("x = 1").unwrap().into());
    let (_, reply) = w.answer(
        C1,
        Get {
            selector,
            ..get("A")
        },
    );
    assert!(
        matches!(reply, Ok(Reply::NothingSelected { examined: 1 })),
        "{reply:?}"
    );
}

#[test]
fn a_jms_transaction_gets_the_next_message_once_the_last_has_joined() {
    let mut w = ordered("a1 a2 b1");
    jms(&mut w, 1, true);
    let a1 = expect(&mut w, 1, "a1");
    w.begin(C1, unit(2));
    settle(&mut w, 1, a1, Settlement::Join(unit(2)));
    let a2 = expect(&mut w, 1, "a2 b1");

    // The client has not returned a2.
    w.back_out(C1, unit(2));
    assert!(w.is_empty("A"));
    w.begin(C1, unit(3));
    settle(&mut w, 1, a2, Settlement::Join(unit(3)));
    let commit = request::Commit {
        id: unit(3),
        failures: Some(FailedCalls::default()),
    };
    assert_eq!(w.refusal(C1, commit), ReasonCode::BACKED_OUT);
    expect(&mut w, 1, "a1");
}

#[test]
fn a_further_consumer_of_a_jms_transaction_shares_its_keys() {
    let mut w = ordered("a1 a2");
    jms(&mut w, 1, true);
    let a1 = expect(&mut w, 1, "a1");
    w.begin(C1, unit(2));
    settle(&mut w, 1, a1, Settlement::Join(unit(2)));
    let begin = request::BeginJmsPrefetch {
        id: unit(3),
        is_transacted: true,
        shares_keys_with: Some(unit(1)),
    };
    w.done(C1, begin);
    assert!(w.is_empty("A"));
    expect(&mut w, 3, "a2");
}

#[test]
fn a_jms_consumer_is_transacted_from_its_first_join() {
    let mut w = ordered("a1 a2");
    jms(&mut w, 1, false);
    let a1 = expect(&mut w, 1, "a1");
    let next = fetch(&mut w, "A", 1);
    w.begin(C1, unit(2));
    settle(&mut w, 1, a1, Settlement::Join(unit(2)));
    assert_eq!(texts(&w, next), "a2");
}

#[test]
fn nothing_overtakes_the_message_of_a_jms_listener_that_throws() {
    let mut w = ordered("a1 a2");
    jms(&mut w, 1, false);
    let a1 = expect(&mut w, 1, "a1");
    let next = fetch(&mut w, "A", 1);
    tick_for(&mut w, Duration::from_millis(999));
    settle(&mut w, 1, a1, Settlement::BackOut(None));
    assert_eq!(texts(&w, next), "a1");
}

#[test]
fn a_jms_consumer_that_acknowledges_in_batches_gets_more_only_when_it_drains() {
    let mut w = ordered("a1 a2 a3");
    jms(&mut w, 1, false);
    expect(&mut w, 1, "a1");
    let many = Some(Many {
        messages_max: 9,
        bytes_max: u64::MAX,
    });
    let drain = w.ask(
        C1,
        Get {
            many,
            syncpoint: Some(unit(1)),
            ..get("A")
        },
    );
    assert_eq!(texts(&w, drain), "a2");

    let (next, other) = (fetch(&mut w, "A", 1), prefetch(&mut w, "A", 2));
    w.put(keyed("A", "a4"));
    tick_for(&mut w, 2 * SECOND);
    assert!(matches!(w.replies[&next].1, Ok(Reply::AwaitsSettlement)));
    assert_eq!(texts(&w, other), "");

    // It was only slow.
    let a2 = fetched(&w, drain)[0];
    settle(&mut w, 1, a2, ACKNOWLEDGE);
    let next = fetch(&mut w, "A", 1);
    w.put(keyed("A", "a5"));
    assert_eq!(texts(&w, next), "");
}

#[test]
fn regression_a_message_that_is_acknowledged_after_a_release_is_not_repeated() {
    let mut w = ordered("a1 a2");
    jms(&mut w, 1, false);
    let a1 = expect(&mut w, 1, "a1");
    let drain = Get {
        many: Some(Many {
            messages_max: 9,
            bytes_max: u64::MAX,
        }),
        syncpoint: Some(unit(1)),
        ..get("A")
    };
    let drain = w.ask(C1, drain);
    let a2 = fetched(&w, drain)[0];
    settle(&mut w, 1, a1, Settlement::BackOut(None));
    settle(&mut w, 1, a2, ACKNOWLEDGE);
    expect(&mut w, 1, "a1");
    assert_eq!(w.depth("A"), 1);
}

#[test]
fn a_jms_consumer_keeps_a_key_until_its_next_acknowledgement() {
    let mut w = ordered("a1 b1");
    jms(&mut w, 1, false);
    let both = fetch(&mut w, "A", 1);
    for (message, next) in fetched(&w, both).into_iter().zip(["a2", "b2"]) {
        settle(&mut w, 1, message, ACKNOWLEDGE);
        assert!(next == "a2" || w.get_text("A") == "a2");
        w.put(keyed("A", next));
        assert!(w.is_empty("A"));
    }
    tick_for(&mut w, 301 * SECOND);
    assert_eq!(w.get_text("A"), "b2");
}

#[test]
fn a_held_message_stops_only_its_key_until_the_operator_acts() {
    let mut w = fill(World::new(), "B", "a1 a2 b1");
    set(
        &mut w,
        "B",
        "ORDERACT",
        AttributeValue::Word("HOLD".to_owned()),
    );
    fail_once(&mut w, "B", 1);
    fail_once(&mut w, "B", 2);
    w.crash();
    assert_eq!(w.get_text("B"), "b1");
    assert_eq!(operate(&mut w, request("B", PURGE), 7, None), 2);
    assert_eq!(undo(&mut w, 7), 2);
    assert!(w.is_empty("B") && w.is_empty("BO"));

    w.alter_local("B", |q| q.backout_threshold = 3);
    fail_once(&mut w, "B", 3);
    assert!(w.is_empty("B"));
    set(
        &mut w,
        "B",
        "ORDERACT",
        AttributeValue::Word("CONTINUE".to_owned()),
    );
    assert_eq!([w.get_text("BO"), w.get_text("B")], ["a1", "a2"]);
}

#[test]
fn a_new_order_key_applies_to_the_messages_on_the_queue() {
    for cached in [true, false] {
        let mut w = fill(World::caching(cached), "A", "a1 a2 b1 b2 -1");
        w.begin(C1, unit(1));
        w.get_in("A", unit(1));
        order_by(&mut w, "A", "*");
        let waiting = prefetch(&mut w, "A", 2);
        tick_for(&mut w, Duration::ZERO);
        assert_eq!(texts(&w, waiting), "");
        order_by(&mut w, "A", "JMSXGroupID");
        tick_for(&mut w, Duration::ZERO);
        assert!(["b1", "b1 -1"].contains(&texts(&w, waiting).as_str()));
        order_by(&mut w, "A", "");
        let single = w.ask(C2, get("A"));
        tick_for(&mut w, Duration::ZERO);
        assert_eq!(w.got(single).unwrap().1.message.body, "a2");
    }
}

#[test]
fn the_message_of_a_cancelled_get_returns_to_the_front_of_its_key() {
    let mut w = ordered("a1 a2");
    let (queue, (_, got)) = (queue_name("A"), w.get(get("A")));
    w.done(C1, request::Restore { queue, got });
    w.crash();
    assert_eq!([w.get_text("A"), w.get_text("A")], ["a1", "a2"]);
    assert!(w.rows.bodies.is_empty());
}

#[test]
fn blocked_messages_start_no_application() {
    let mut w = fill(monitored(TriggerType::First), "T", "a1 a2");
    policy(&mut w, "T", |p| p.initial_delay = Some(1000));
    assert_eq!(fired(&mut w), 1);
    fail_once(&mut w, "T", 1);
    assert_eq!(fired(&mut w), 0);
    w.pass(10 * SECOND);
    assert_eq!(fired(&mut w), 1);
}

#[test]
fn groups_for_several_consumers_without_an_order_key_are_reported_once() {
    let mut w = World::new();
    for expected in [None, Some(queue_name("A")), None] {
        handles::opened(&mut w, C1, "A", SHARED);
        w.put(keyed("A", "a"));
        w.get_text("A");
        assert_eq!(w.engine.next_unordered_queue(), expected);
    }
}

#[test]
fn changing_the_order_key_of_a_deep_queue_is_a_short_step() {
    for (before, after) in [("", "*"), ("*", ""), ("*", "JMSXGroupID")] {
        let [small, large] = [300, 900].map(|depth| {
            let mut w = World::new();
            w.is_checked = false;
            order_by(&mut w, "A", before);
            for _ in 0..depth {
                w.put(keyed("A", "a"));
            }
            crate::work::count_work(|| order_by(&mut w, "A", after)).1
        });
        assert!(large <= small, "{before} to {after}: {small} and {large}");
    }
}

#[test]
fn an_xa_branch_blocks_its_key_until_it_ends() {
    use crate::BranchEnd;
    use crate::tests::branches::{end, prepare};

    for (crashes, how, next) in [
        (false, BranchEnd::Commit, "a2"),
        (true, BranchEnd::Commit, "a2"),
        (true, BranchEnd::BackOut(None), "a1"),
    ] {
        let mut w = ordered("a1 a2 b1");
        let consumer = request::BeginJmsPrefetch {
            id: unit(9),
            is_transacted: true,
            shares_keys_with: None,
        };
        w.done(C1, consumer);
        let first = expect(&mut w, 9, "a1");
        w.begin(C1, unit(1));
        settle(&mut w, 9, first, Settlement::Join(unit(1)));
        w.done(C1, prepare(1));
        expect(&mut w, 9, "b1");
        if crashes {
            w.crash();
            assert_eq!(w.get_text("A"), "b1");
        }
        assert!(w.is_empty("A"));
        w.done(C2, end(1, how));
        assert_eq!(w.get_text("A"), next);
    }
}
