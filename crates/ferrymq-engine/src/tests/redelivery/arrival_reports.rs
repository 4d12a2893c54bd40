//! A message confirms its arrival once, when it first reaches a destination.

use ferrymq_objects::Enabled;
use ferrymq_types::{AttributeValue, Message, MessageDescriptor, Properties, TransmissionHeader};

use super::exact_undo::{PURGE, ask, operate, undo};
use super::moves::{page, request};
use super::stored_fields::bind_as;
use super::subscribers::{TOPIC, publication, subscribe};
use super::*;
use crate::tests::random::Chance;
use crate::{Edited, Move, MoveTo, Put, REMOVED_QUEUE, request};

const COA: u32 = 0x100;

fn asking(queue: &str, report: u32) -> Put {
    let mut message = put(queue, &"x".repeat(200));
    message.descriptor.report = ReportOptions::from_bits(report);
    message.descriptor.reply_to_queue = "B".into();
    message
}

/// The receiver `IN` dead-letters a message for `A`.
fn refuse(w: &mut World, report: u32) {
    dead_letter(w, asking("DLQ", report));
}

fn dead_letter(w: &mut World, mut message: Put) {
    let (d, full) = (&mut message.descriptor, ReasonCode::Q_FULL);
    message.header = DeadLetterHeader::wrap(d, &message.header, full, "A", "QM1", "IN", w.now);
    w.done_put(C2, message);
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
    let alter = request::AlterQueue {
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

fn edit(to: Option<&str>, undo: Duration) -> MoveTo {
    MoveTo::Edited(Box::new(Edited {
        to: to.map(queue_name),
        body: "edited".into(),
        properties: Properties::NONE,
        undo,
    }))
}

#[test]
fn regression_a_retry_is_refused_while_no_queue_has_room_for_its_report() {
    for reason in [ReasonCode::Q_FULL, ReasonCode::PUT_INHIBITED] {
        for to in [MoveTo::Origin, edit(None, Duration::ZERO)] {
            let w = &mut World::new();
            w.alter_local("DLQ", |queue| queue.max_depth = 1);
            w.alter_local("B", |queue| match reason {
                ReasonCode::Q_FULL => queue.max_depth = 0,
                _ => queue.base.put = Enabled::No,
            });
            bind_as(w, "");
            refuse(w, COA);
            for dry_run in [true, false] {
                let retry = request("DLQ", to.clone());
                let done = page(w, Move { dry_run, ..retry });
                assert_eq!((done.moved, done.refused[0].1), (0, reason));
            }
            w.alter_local("B", |queue| {
                (queue.max_depth, queue.base.put) = (1, Enabled::Yes)
            });
            assert_eq!(operate(w, request("DLQ", to), 2, None), 1);
            assert_eq!(report_lengths(w), [0]);
        }
    }
}

/// Takes the message off `XQ`, and receives it here as another queue manager would.
fn transmit(w: &mut World, is_refused: bool) {
    let sent = w.get(get("XQ")).1.message;
    let (header, _) = TransmissionHeader::read(&sent.header, w.now).unwrap();
    let mut message = asking(if is_refused { "DLQ" } else { "A" }, 0);
    message.descriptor.report = header.descriptor.report;
    message.descriptor.properties = sent.descriptor.properties.clone();
    if is_refused {
        dead_letter(w, message);
    } else {
        w.done_put(C2, message);
    }
}

#[test]
fn regression_any_series_of_failures_moves_and_undos_confirms_the_arrival_once() {
    let holder = |w: &mut World| {
        let mut queues = w.engine.queues().iter();
        let found = queues.find(|it| it.depth() > 0 && it.name().as_str() != "B");
        found.unwrap().name().to_string()
    };
    for seed in 1..=400 {
        let (w, chance) = (&mut World::new(), &mut Chance(seed));
        w.alter_local("A", |queue| queue.backout_threshold = 1);
        bind_as(w, "");
        match chance.below(4) {
            0 => drop(w.put(asking("A", COA))),
            1 => drop(w.put(asking("R", COA))),
            _ => refuse(w, COA),
        }
        if seed % 2 == 0 {
            w.restart_from_release_0_2();
            bind_as(w, "");
        }
        let (mut has_arrived, mut steps) = (false, Vec::new());
        for id in 1..=12_u8 {
            let (at, id_of_move) = (holder(w), u64::from(id));
            has_arrived |= ["A", "FIFO"].contains(&at.as_str());
            let reports = report_lengths(w).len();
            assert_eq!(reports, usize::from(has_arrived), "{seed}: {steps:?} {at}");

            let step = chance.below(10);
            steps.push((at.clone(), step));
            let to = match step {
                0 => {
                    undo(w, id_of_move - 1);
                    continue;
                }
                _ if at == "XQ" => {
                    transmit(w, chance.one_in(2));
                    continue;
                }
                1 | 2 if at == "A" => {
                    fail_once(w, "A", id);
                    continue;
                }
                1 => {
                    w.crash();
                    bind_as(w, "");
                    continue;
                }
                2 | 3 => MoveTo::Origin,
                4 => MoveTo::Queue(queue_name("FIFO")),
                5 => MoveTo::Queue(queue_name("DLQ")),
                6 => MoveTo::Queue(queue_name("BO")),
                7 => MoveTo::Queue(queue_name("R")),
                8 if at != REMOVED_QUEUE => PURGE,
                _ => edit(Some("A"), Duration::ZERO),
            };
            operate(w, request(&at, to), id_of_move, None);
        }
    }
}

#[test]
fn regression_the_original_of_an_edited_message_does_not_confirm_its_arrival_again() {
    for to in [None, Some("R")] {
        let w = &mut World::new();
        bind_as(w, "");
        refuse(w, COA);
        let id = w.browse("DLQ")[0].message.descriptor.message_id;
        assert_eq!(operate(w, request("DLQ", edit(to, SECOND)), 1, None), 1);
        let mut back = request(REMOVED_QUEUE, MoveTo::Back);
        back.filter.message_id = Some(id);
        assert_eq!(operate(w, back, 2, None), 1);
        assert_eq!(operate(w, request("DLQ", MoveTo::Origin), 3, None), 1);
        if to.is_some() {
            transmit(w, false);
        }
        assert_eq!((w.depth("A"), report_lengths(w)), (2, vec![0]));
    }
}

#[test]
fn regression_a_message_that_was_exported_from_its_destination_has_arrived() {
    let w = &mut World::new();
    bind_as(w, "");
    w.put(asking("A", COA));
    let import = request::Import {
        queue: queue_name("DLQ"),
        messages: vec![(Message::clone(&w.get(get("A")).1.message), None)],
        who: "ann".into(),
    };
    ask(w, import);
    let to = MoveTo::Queue(queue_name("A"));
    assert_eq!(operate(w, request("DLQ", to), 1, None), 1);
    assert_eq!(report_lengths(w), [0]);
}

#[test]
fn regression_the_dead_letter_of_a_copy_names_the_publishers_reply_to_queue_manager() {
    for is_of_older_release in [false, true] {
        let w = &mut World::new();
        let queue = subscribe(w, TOPIC, true);
        let alter = request::AlterQueue {
            queue: queue_name(&queue),
            attributes: [("MAXDEPTH", AttributeValue::Number(0))]
                .into_iter()
                .collect(),
        };
        w.answer(C1, alter).1.unwrap();
        w.put(Put {
            object: publication("").object,
            ..asking("A", COA)
        });
        let dead = w.browse("DLQ").remove(0).message;
        assert_eq!(dead.descriptor.reply_to_queue_manager, "QM1");
        if is_of_older_release {
            let mut message = Message::clone(&w.get(get("DLQ")).1.message);
            message.descriptor.reply_to_queue_manager.clear();
            let import = request::Import {
                queue: queue_name("DLQ"),
                messages: vec![(message, None)],
                who: "ann".into(),
            };
            ask(w, import);
        }
        let to = MoveTo::Queue(queue_name("R"));
        assert_eq!(operate(w, request("DLQ", to), 1, None), 1);
        let sent = w.get(get("XQ")).1.message;
        let (header, _) = TransmissionHeader::read(&sent.header, w.now).unwrap();
        assert_eq!(header.descriptor.reply_to_queue_manager, "QM1");
    }
}

#[test]
fn regression_a_failure_on_a_backout_queue_is_no_arrival() {
    let w = &mut World::new();
    w.alter_local("BO", |queue| queue.backout_threshold = 1);
    bind_as(w, "");
    refuse(w, COA);
    let to = |name| MoveTo::Queue(queue_name(name));
    assert_eq!(operate(w, request("DLQ", to("BO")), 1, None), 1);
    fail_once(w, "BO", 1);
    assert_eq!(operate(w, request("DLQ", to("A")), 2, None), 1);
    assert_eq!(report_lengths(w), [0]);
}
