//! A message that moves between members keeps its failed attempts.

use ferrymq_objects::{AttributeValue, ObjectKind};
use ferrymq_types::{
    FailureRecord, PROPERTIES_LENGTH_MAX, PROPERTIES_MAX, Properties, Property, PropertyValue,
};

use super::cluster::{Bench, text};
use super::forwarding::{deliver, set_health};
use super::harness::{C1, put, unit};
use super::isolation::batch;
use super::redistribution::{arrive, bench, offer, pass};
use super::sender::MCA;
use super::uniform_flow::{announce, put_at};
use crate::limits::{MOVE_REST, POLLING_PERIOD};
use crate::{ChannelHealth, Put, Readiness};

/// All messages of `U` leave for QM2. They come back from there, or are recalled.
fn travel(bench: &mut Bench, is_recalled: bool) {
    let depth = bench.w.depth("U");
    offer(bench, "QM2", "U", Readiness::Waiting);
    pass(bench, POLLING_PERIOD);
    assert_eq!(bench.waiting(), [depth, 0, 0]);
    announce(bench, "QM2", |_| {});
    if is_recalled {
        set_health(&mut bench.w, ChannelHealth::Retrying);
        pass(bench, MOVE_REST);
        set_health(&mut bench.w, ChannelHealth::Ready);
    } else {
        for sent in deliver(&mut bench.w) {
            let mut moved = Put {
                body: sent.message.body.clone(),
                ..put("U", "")
            };
            let descriptor = &sent.message.descriptor;
            moved.descriptor.properties = descriptor.properties.clone();
            moved.descriptor.failure.clone_from(&descriptor.failure);
            arrive(bench, moved);
        }
        bench.w.disconnect(MCA);
    }
    assert_eq!(bench.w.depth("U"), depth);
}

fn with_threshold(threshold: u64) -> Bench {
    let mut bench = bench();
    bench.define("QM1", ObjectKind::LocalQueue, "BO", &[]);
    let given = [
        ("BOTHRESH", AttributeValue::Number(threshold)),
        ("BOQNAME", text("BO")),
    ];
    bench.define("QM1", ObjectKind::LocalQueue, "U", &given);
    bench
}

/// Consumes in batches, of which those with "bad" fail. Returns the batches.
fn batches(threshold: u64, properties: &Properties, is_recalled: Option<bool>) -> Vec<String> {
    let mut bench = with_threshold(threshold);
    for body in ["a", "bad", "c"] {
        let mut message = put("U", body);
        message.descriptor.properties = properties.clone();
        bench.w.put(message);
    }
    let mut all = Vec::new();
    for number in 100..108 {
        let got = batch(&mut bench.w, &["U"], number);
        let bodies = got
            .iter()
            .map(|it| String::from_utf8_lossy(&it.message.body));
        let bodies = Vec::from_iter(bodies).join(" ");
        if bodies.contains("bad") {
            bench.w.back_out(C1, unit(number));
        } else {
            bench.w.commit(C1, unit(number));
        }
        all.push(bodies);
        if let Some(is_recalled) = is_recalled {
            travel(&mut bench, is_recalled);
        }
    }
    assert_eq!(bench.w.browse_texts("BO"), ["bad"], "{all:?}");
    all
}

#[test]
fn regression_a_poison_message_that_moves_is_isolated_as_one_that_stays() {
    for threshold in 1..=3 {
        let expected = batches(threshold, &Properties::NONE, None);
        let [_, long] = full_properties();
        for (properties, is_recalled) in [Properties::NONE, long]
            .iter()
            .flat_map(|it| [(it, false), (it, true)])
        {
            let found = batches(threshold, properties, Some(is_recalled));
            assert_eq!(
                found,
                expected,
                "{threshold} {} {is_recalled}",
                properties.length()
            );
        }
    }
}

/// As many as are allowed, and as long.
pub(super) fn full_properties() -> [Properties; 2] {
    let property = |n: usize, length| Property {
        name: format!("p{n}"),
        value: PropertyValue::String("x".repeat(length)),
    };
    let many = Vec::from_iter((0..PROPERTIES_MAX).map(|n| property(n, 1)));
    [many, vec![property(0, PROPERTIES_LENGTH_MAX - 2)]].map(|it| Properties::new(it).unwrap())
}

#[test]
fn regression_a_message_with_full_properties_moves_after_a_backout_and_keeps_its_count() {
    for properties in full_properties() {
        for is_recalled in [false, true] {
            let (mut bench, mut full) = (bench(), put("U", "full"));
            full.descriptor.properties = properties.clone();
            bench.w.put(full);
            for (backouts, number) in (0..3).zip(100..) {
                let got = batch(&mut bench.w, &["U"], number).remove(0);
                let descriptor = &got.message.descriptor;
                assert_eq!((got.backout_count, &descriptor.failure), (backouts, &None));
                assert_eq!(descriptor.properties, properties);
                bench.w.back_out(C1, unit(number));
                travel(&mut bench, is_recalled);
            }
        }
    }
}

/// The attempts of a message that always fails, in transactions over two queues.
fn attempts_beside_other_work(properties: &Properties, is_recalled: Option<bool>) -> usize {
    let mut bench = with_threshold(2);
    bench.define("QM1", ObjectKind::LocalQueue, "OTHER", &[]);
    let mut bad = put("U", "bad");
    bad.descriptor.properties = properties.clone();
    bench.w.put(bad);
    bench.w.put(put("OTHER", "good"));
    let attempts = (100..120).take_while(|number| {
        let got = batch(&mut bench.w, &["OTHER", "U"], *number);
        let fails = got.iter().any(|it| it.message.body == "bad");
        if fails {
            bench.w.back_out(C1, unit(*number));
        } else {
            bench.w.commit(C1, unit(*number));
        }
        if let Some(is_recalled) = is_recalled {
            travel(&mut bench, is_recalled);
        }
        bench.w.depth("BO") == 0
    });
    let attempts = attempts.count();
    assert_eq!(bench.w.browse_texts("BO"), ["bad"]);
    attempts
}

#[test]
fn regression_the_failures_that_did_not_count_move_with_the_message() {
    let expected = attempts_beside_other_work(&Properties::NONE, None);
    assert!(expected >= 2, "no failure was excused: {expected}");
    for properties in full_properties() {
        for is_recalled in [false, true] {
            assert_eq!(
                attempts_beside_other_work(&properties, Some(is_recalled)),
                expected
            );
        }
    }
}

#[test]
fn regression_a_move_neither_isolates_a_message_nor_counts_its_failures_on_other_queues() {
    for properties in full_properties() {
        let (mut bench, mut retried) = (with_threshold(1), put("U", "retried"));
        let failure = Some(Box::new(FailureRecord {
            cycle_failed: 5,
            total_failed: 5,
            ..FailureRecord::default()
        }));
        retried.descriptor.properties = properties;
        retried.descriptor.failure.clone_from(&failure);
        arrive(&mut bench, retried.clone());
        arrive(&mut bench, retried);
        travel(&mut bench, false);
        let got = batch(&mut bench.w, &["U"], 100);
        let found = got
            .iter()
            .map(|it| (it.backout_count, &it.message.descriptor.failure));
        assert_eq!(Vec::from_iter(found), [(0, &failure); 2]);
    }
}

#[test]
fn regression_a_bound_dead_letter_on_an_ordinary_queue_moves_to_a_waiting_consumer() {
    let mut bench = with_threshold(1);
    bench.w.put(put_at("QM1"));
    batch(&mut bench.w, &["U"], 100);
    bench.w.back_out(C1, unit(100));
    bench.define("QM1", ObjectKind::LocalQueue, "U", &[("BOQNAME", text(""))]);
    offer(&mut bench, "QM2", "BO", Readiness::Waiting);
    pass(&mut bench, MOVE_REST);
    assert_eq!(bench.waiting(), [1, 0, 0]);
}
