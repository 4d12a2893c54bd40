//! Batches that the receiver refuses: the channel gets through by itself, or is held with nothing in doubt.

use core::time::Duration;

use ferrymq_objects::UseDlq;
use ferrymq_types::{ReasonCode, Sequence};

use super::pair::Pair;
use super::{NON_PERSISTENT, PERSISTENT, message, queue, reason, receiver_config, sender_config};
use crate::undelivered::OF_QUEUE_MANAGER;
use crate::{ChannelState, DeadLetterSetting};

/// Four batches of eight messages at once. No queue `BAD` exists.
fn pair(use_dlq: UseDlq) -> Pair {
    let (mut sender, mut receiver) = (sender_config(), receiver_config());
    (sender.channel.batch_size, sender.channel.batch_window) = (8, 4);
    sender.channel.use_dead_letter_queue = use_dlq;
    receiver.channel.batch_window = 4;
    receiver.channel.use_dead_letter_queue = use_dlq;
    let mut pair = Pair::running_with(sender, receiver);
    pair.to.full.insert("BAD".into(), reason(2085));
    pair
}

fn put_many(pair: &mut Pair, count: usize) -> Vec<String> {
    let bodies: Vec<_> = (0..count).map(|n| format!("{n:04}")).collect();
    for body in &bodies {
        pair.from.put(body, "Q", PERSISTENT);
    }
    bodies
}

#[test]
fn regression_a_message_too_large_for_any_batch_is_undeliverable_wherever_it_is() {
    for (before, frames_only) in (0..20).flat_map(|n| [(n, false), (n, true)]) {
        let mut pair = pair(UseDlq::Yes);
        (pair.frames_only, pair.to.unit_bytes_max) = (frames_only, 100);
        let mut good = put_many(&mut pair, before);
        pair.from.put(&"x".repeat(101), "Q", PERSISTENT);
        good.extend(put_many(&mut pair, 10));
        pair.settle();
        assert_eq!(pair.to.bodies("Q"), good, "{before} {frames_only}");
        assert_eq!(pair.from.dead, [("x".repeat(101), reason(2024))]);
        assert_eq!(pair.sender.status().counters.retries, 0);
    }
}

#[test]
fn regression_a_smaller_batch_is_tried_at_once_and_grows_again() {
    let mut pair = pair(UseDlq::Yes);
    pair.to.unit_bytes_max = 8;
    let all = put_many(&mut pair, 400);
    pair.settle();
    assert_eq!(pair.to.bodies("Q"), all);
    let refusals = pair.lines(&["S report AMQ9506"]).len();
    assert!(
        (2..8).contains(&refusals),
        "larger batches are tried ever less often: {refusals}"
    );

    pair.to.unit_bytes_max = usize::MAX;
    put_many(&mut pair, 1000);
    pair.settle();
    assert_eq!(pair.sender.status().batch_size, 8);
    assert!(
        pair.to
            .commits
            .iter()
            .any(|(first, last)| last - first == 7)
    );
}

#[test]
fn l1_no_reason_code_holds_a_channel_once_the_queue_manager_has_recovered() {
    for (name, number, _) in ReasonCode::all() {
        let mut pair = pair(UseDlq::Yes);
        pair.to.full.insert("BAD".into(), reason(number));
        for (body, to) in [("a", "Q"), ("b", "BAD"), ("c", "Q")] {
            pair.from.put(body, to, PERSISTENT);
        }
        pair.pass(Duration::from_secs(10));
        let waits = OF_QUEUE_MANAGER.contains(&reason(number)) && number != 2024;
        if waits {
            pair.to.full.clear();
            pair.pass(Duration::from_secs(60));
        }
        assert_eq!(
            pair.to.bodies(if waits { "BAD" } else { "DLQ" }),
            ["b"],
            "{name}"
        );
        assert_eq!(pair.to.bodies("Q"), ["a", "c"], "{name}");
    }
}

#[test]
fn regression_a_refused_batch_is_not_in_doubt_and_costs_no_fast_message() {
    // A refusal of the message, and one of its batch.
    for (before, code) in (0..20).flat_map(|n| [(n, 2085), (n, 2102)]) {
        let mut pair = pair(UseDlq::No);
        pair.to.full.insert("BAD".into(), reason(code));
        put_many(&mut pair, before);
        pair.from.put("bad", "BAD", PERSISTENT);
        for _ in 0..100 {
            pair.from.put("n", "FAST", NON_PERSISTENT);
            pair.from.put("p", "Q", PERSISTENT);
        }
        pair.pass(Duration::from_secs(60));
        let status = pair.sender.status();
        assert_eq!(
            (status.state, status.in_doubt),
            (ChannelState::Retrying, false)
        );
        assert_eq!(
            pair.from.available.len() + pair.to.delivered.len(),
            before + 201,
            "{before} {code}"
        );
        assert_eq!(pair.fast_lost(), 0);
    }
}

#[test]
fn inv_h4_a_link_that_breaks_at_any_step_of_a_refusal_neither_loses_nor_repeats() {
    for (steps, code) in (0..90).flat_map(|n| [(n, 2085), (n, 2102)]) {
        let mut pair = pair(UseDlq::No);
        pair.to.full.insert("BAD".into(), reason(code));
        let mut good = put_many(&mut pair, 18);
        pair.from.put("bad", "BAD", PERSISTENT);
        good.extend(put_many(&mut pair, 10));
        (0..steps).for_each(|_| pair.step());
        pair.cut();
        pair.to.full.clear();
        pair.pass(Duration::from_secs(60));
        assert_eq!(pair.to.bodies("Q"), good, "{steps} {code}");
        assert_eq!(pair.to.bodies("BAD"), ["bad"]);
    }
}

#[test]
fn the_fault_names_the_blocking_message_until_the_channel_runs_again() {
    let mut pair = pair(UseDlq::No);
    pair.from.put("bad", "BAD", PERSISTENT);
    pair.pass(Duration::from_secs(2000));
    assert_eq!(pair.sender.state(), ChannelState::Stopped);
    let id = message("bad", PERSISTENT).descriptor.message_id;
    let fault = pair.sender.fault().unwrap();
    assert_eq!(
        (fault.reason, fault.queued),
        (Some(reason(2085)), Some((Sequence::new(1), id)))
    );
    assert_eq!(pair.past[0].fault().unwrap().message_id, Some(id));
    pair.from.available.clear();
    pair.start();
    assert_eq!(pair.sender.fault(), None);
}

#[test]
fn regression_a_running_receiver_uses_a_new_dead_letter_queue() {
    let mut pair = pair(UseDlq::Yes);
    pair.receiver
        .as_mut()
        .unwrap()
        .set_dead_letter(DeadLetterSetting::Queue(queue("NEW")));
    pair.from.put("n", "BAD", NON_PERSISTENT);
    pair.settle();
    assert_eq!(pair.to.bodies("NEW"), ["n"]);
}

#[test]
fn a_blocked_channel_retries_with_one_batch_until_one_is_confirmed() {
    let mut pair = pair(UseDlq::No);
    pair.from.put("bad", "BAD", PERSISTENT);
    put_many(&mut pair, 40);
    pair.settle();
    pair.log.clear();
    pair.start();
    assert_eq!(pair.lines(&["S send Message"]).len(), 8);

    pair.to.full.clear();
    pair.start();
    pair.hold_down = true;
    put_many(&mut pair, 40);
    pair.settle();
    assert_eq!(pair.from.row.in_doubt.len(), 4);
}
