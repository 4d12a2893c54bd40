//! A dead letter confirms its arrival when it first reaches a destination.

use ferrymq_types::{AttributeValue, MessageDescriptor};

use super::exact_undo::operate;
use super::moves::request;
use super::stored_fields::bind_as;
use super::subscribers::{TOPIC, publication, subscribe};
use super::*;
use crate::{MoveTo, Put};

const COA: u32 = 0x100;

fn asking(queue: &str, report: u32) -> Put {
    let mut message = put(queue, &"x".repeat(200));
    message.descriptor.report = ReportOptions::from_bits(report);
    message.descriptor.reply_to_queue = "B".into();
    message
}

/// The receiver `IN` dead-letters a message for `A`.
fn refuse(w: &mut World, report: u32) {
    let mut message = asking("DLQ", report);
    let (d, full) = (&mut message.descriptor, ReasonCode::Q_FULL);
    message.header = DeadLetterHeader::wrap(d, &message.header, full, "A", "QM1", "IN", w.now);
    w.done_put(C2, Request::Put(Box::new(message)));
}

fn report_lengths(w: &mut World) -> Vec<usize> {
    let reports = w.browse("B");
    let is_arrival = |it: &MessageDescriptor| it.feedback == MessageDescriptor::FEEDBACK_COA;
    assert!(reports.iter().all(|it| is_arrival(&it.message.descriptor)));
    Vec::from_iter(reports.iter().map(|it| it.message.body.len()))
}

#[test]
fn regression_the_retry_of_a_receivers_dead_letter_confirms_its_arrival_once() {
    for (data, length) in [(1, 0), (3, 100), (7, 200)] {
        for case in 0..8 {
            let [is_named, is_cached, is_full] = [1, 2, 4].map(|it| case & it != 0);
            let w = &mut World::new();
            w.alter_local("A", |queue| queue.backout_threshold = 1);
            bind_as(w, "");
            refuse(w, COA * data);
            if !is_cached {
                w.crash();
            }
            w.input(Input::SpaceChanged {
                puts_allowed: !is_full,
            });
            let to = if is_named {
                MoveTo::Queue(queue_name("A"))
            } else {
                MoveTo::Origin
            };
            assert_eq!(operate(w, request("DLQ", to), 1, None), 1);
            w.crash();
            let expected = [if is_full { length.min(100) } else { length }];
            assert_eq!(report_lengths(w), expected, "{data} {case}");

            // It has arrived before its next failure.
            w.begin(C1, unit(1));
            w.get_in("A", unit(1));
            w.back_out(C1, unit(1));
            assert_eq!(operate(w, request("DLQ", MoveTo::Origin), 2, None), 1);
            assert_eq!(report_lengths(w), expected, "{data} {case}");
        }
    }
}

#[test]
fn regression_a_parked_dead_letter_still_confirms_its_arrival() {
    let w = &mut World::new();
    w.alter_local("XQ", |queue| queue.usage = Usage::DeadLetter);
    bind_as(w, "");
    refuse(w, COA);
    assert_eq!(
        operate(w, request("DLQ", MoveTo::Queue(queue_name("XQ"))), 1, None),
        1
    );
    assert_eq!(w.depth("B"), 0);
    assert_eq!(operate(w, request("XQ", MoveTo::Origin), 2, None), 1);
    assert_eq!(report_lengths(w), [0]);
}

#[test]
fn regression_a_page_of_retries_ends_when_its_reports_fill_their_queue() {
    let w = &mut World::new();
    w.alter_local("B", |queue| queue.max_depth = 2);
    bind_as(w, "");
    (0..5).for_each(|_| refuse(w, COA));
    assert_eq!(operate(w, request("DLQ", MoveTo::Origin), 1, None), 2);
    assert_eq!(operate(w, request("DLQ", MoveTo::Origin), 2, None), 3);
    assert_eq!(["A", "B", "DLQ"].map(|it| w.depth(it)), [5, 2, 3]);
}

#[test]
fn regression_a_parked_copy_confirms_its_arrival_only_if_its_subscription_refused_it() {
    let w = &mut World::new();
    w.alter_local("XQ", |queue| queue.usage = Usage::DeadLetter);
    let queue = subscribe(w, TOPIC, true);
    let limits = ["MAXDEPTH", "BOTHRESH"].map(|it| (it, AttributeValue::Number(1)));
    let alter = Request::AlterQueue {
        queue: queue_name(&queue),
        attributes: limits.into_iter().collect(),
    };
    w.answer(C1, alter).1.unwrap();
    w.put(publication("first"));
    w.put(Put {
        object: publication("").object,
        ..asking("A", COA)
    });
    assert_eq!(w.get_text(&queue), "first");
    for (number, reports) in [(1, 0), (2, 1)] {
        let id = u64::from(number) * 2;
        assert_eq!(
            operate(w, request("DLQ", MoveTo::Queue(queue_name("XQ"))), id, None),
            1
        );
        assert_eq!(w.depth("B"), reports);
        assert_eq!(operate(w, request("XQ", MoveTo::Origin), id + 1, None), 1);
        assert_eq!(report_lengths(w), [0]);
        fail_once(w, &queue, number);
    }
}
