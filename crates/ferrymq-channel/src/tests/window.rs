//! `BATCHWND`: several batches on their way at once, and `BATCHHB`.

use core::time::Duration;

use super::bind::bind;
use super::pair::Pair;
use super::{
    NON_PERSISTENT, PERSISTENT, batch_id, message, queue, reason, receiver_config, sender_config,
};
use crate::{
    BatchConfirmed, BatchEnd, BatchMessage, Bind, ChannelState, DeadLetterSetting, ReceiverConfig,
    ReceiverFrame, ReceiverInput, ReceiverMca, RoutedMessage, SenderConfig, SenderFrame,
    SenderInput, StopMode, StopStatus,
};

/// Batches of two messages, so many at once.
fn configs(window: u32) -> (SenderConfig, ReceiverConfig) {
    let (mut sender, mut receiver) = (sender_config(), receiver_config());
    sender.channel.batch_size = 2;
    sender.channel.batch_window = window;
    receiver.channel.batch_window = 64;
    (sender, receiver)
}

fn running(window: u32) -> Pair {
    let (sender, receiver) = configs(window);
    Pair::running_with(sender, receiver)
}

fn put(pair: &mut Pair, bodies: &[&str]) {
    for body in bodies {
        pair.from.put(body, "Q", PERSISTENT);
    }
}

const NINE: [&str; 9] = ["a", "b", "c", "d", "e", "f", "g", "h", "i"];

#[test]
fn so_many_batches_are_on_their_way_as_the_window_is_wide() {
    for window in 1..=4_u32 {
        let mut pair = running(window);
        pair.hold_down = true;
        put(&mut pair, &NINE);
        pair.settle();
        let ends = pair.lines(&["S send BatchEnd"]).len();
        assert_eq!(ends, window as usize);
        assert_eq!(pair.to.commits.len(), ends);
        assert_eq!(pair.from.row.in_doubt.len(), ends);
        assert_eq!(pair.from.bodies().len(), 9, "inv_h2: nothing is confirmed");
        let status = pair.sender.status();
        assert!(status.in_doubt);
        assert_eq!(status.current_number, 2, "the oldest one is shown");
        pair.hold_down = false;
        pair.settle();
        assert_eq!(pair.to.bodies("Q"), NINE);
        assert!(pair.from.bodies().is_empty());
        assert!(pair.from.row.in_doubt.is_empty());
    }
}

#[test]
fn the_ends_take_the_narrower_window() {
    for (at_sender, at_receiver) in [(3, 5), (5, 3)] {
        let (mut sender, mut receiver) = configs(at_sender);
        sender.channel.batch_window = at_sender;
        receiver.channel.batch_window = at_receiver;
        let pair = Pair::running_with(sender, receiver);
        let receiver = pair.receiver.as_ref().unwrap().status();
        let windows = (pair.sender.status().batch_window, receiver.batch_window);
        assert_eq!(windows, (3, 3));
    }
}

#[test]
fn u4_what_is_behind_the_end_of_a_batch_waits_until_the_batch_is_durable() {
    let mut pair = running(4);
    put(&mut pair, &["a", "b", "c", "d", "e"]);
    pair.sender_turn(); // the messages
    let expected = [
        "S send Message 1 a",
        "S send Message 2 b",
        "S ask Prepare 1..2 + Prepare 3..4 + Prepare 5..5 + Get 4",
    ];
    assert_eq!(pair.lines(&["S send", "S ask Prepare"]), expected);
    pair.log.clear();
    pair.sender_turn(); // the first batch is durable
    let expected = [
        "S send BatchEnd 1..2",
        "S send Message 3 c",
        "S send Message 4 d",
    ];
    assert_eq!(pair.sent(), expected);
}

#[test]
fn a_batch_is_settled_and_the_next_one_recorded_by_one_sync() {
    for window in [1, 3] {
        let mut pair = running(window);
        pair.hold_down = true;
        put(&mut pair, &NINE);
        pair.settle();
        pair.log.clear();
        pair.hold_down = false;
        pair.step(); // the first confirmation
        let (first, last) = (2 * window + 1, 2 * window + 2);
        let asked = format!("S ask Settle 2 + Prepare {first}..{last} + Get 2");
        assert_eq!(pair.log[0], asked);
        let sent = pair.sent();
        assert_eq!(sent.len(), 2, "its messages, and not its end: {sent:?}");
        pair.settle();
        assert_eq!(pair.to.bodies("Q"), NINE);
    }
}

#[test]
fn one_batch_more_is_got_than_may_be_on_its_way() {
    for (window, left) in [(1, NINE.len() - 4), (3, NINE.len() - 8)] {
        let mut pair = running(window);
        pair.hold_down = true;
        put(&mut pair, &NINE);
        pair.settle();
        assert_eq!(pair.from.available.len(), left);
    }
}

#[test]
fn inv_h2_a_confirmation_that_passes_over_a_batch_settles_nothing() {
    let mut pair = running(3);
    pair.hold_down = true;
    put(&mut pair, &NINE[..4]);
    pair.settle();
    pair.down.pop_front();
    pair.hold_down = false;
    pair.settle();
    assert!(pair.has("S report AMQ9207"));
    assert!(pair.lines(&["S ask Settle 4"]).is_empty());
    // At the next bind both are settled by what the partner has.
    pair.pass(Duration::from_secs(60));
    assert_eq!(pair.to.bodies("Q"), NINE[..4]);
    assert!(pair.from.bodies().is_empty());
}

#[test]
fn inv_h2_a_batch_that_was_not_asked_for_cannot_be_confirmed() {
    let mut pair = running(3);
    pair.hold_answers = true;
    put(&mut pair, &["a", "b"]);
    pair.sender_turn();
    let batch = pair.sender.status().current_batch;
    let confirmed = BatchConfirmed {
        batch,
        last_number: 2,
        dead_lettered: 0,
    };
    let frame = ReceiverFrame::BatchConfirmed(confirmed);
    pair.sender_input(SenderInput::FrameReceived(frame));
    assert!(pair.has("S report AMQ9207"));
    assert!(pair.lines(&["S ask Settle"]).is_empty());
}

#[test]
fn inv_h4_a_sender_that_crashes_at_any_step_neither_loses_nor_repeats() {
    for window in [1, 2, 4] {
        for crash_at in 1..=70 {
            let (sender, receiver) = configs(window);
            let mut pair = Pair::with(sender, receiver);
            put(&mut pair, &NINE);
            pair.sender_input(SenderInput::StartRequested);
            for _ in 0..crash_at {
                pair.step();
            }
            pair.crash_sender();
            pair.start();
            pair.settle();
            assert_eq!(pair.to.bodies("Q"), NINE, "{window} {crash_at}");
            assert!(pair.from.bodies().is_empty(), "{window} {crash_at}");
        }
    }
}

#[test]
fn inv_h3_a_link_that_breaks_at_any_step_neither_loses_nor_repeats() {
    for window in [2, 4] {
        for cut_at in 1..=90 {
            let (sender, receiver) = configs(window);
            let mut pair = Pair::with(sender, receiver);
            put(&mut pair, &NINE);
            pair.sender_input(SenderInput::StartRequested);
            for _ in 0..cut_at {
                pair.step();
            }
            if pair.sender.state() == ChannelState::Running {
                pair.cut();
            }
            pair.pass(Duration::from_secs(120));
            assert_eq!(pair.to.bodies("Q"), NINE, "{window} {cut_at}");
            assert!(pair.from.bodies().is_empty(), "{window} {cut_at}");
            let mut next = 1;
            for (first, last) in &pair.to.commits {
                assert_eq!(*first, next, "inv_h1 {window} {cut_at}");
                next = last + 1;
            }
        }
    }
}

#[test]
fn quiesce_finishes_every_batch_on_its_way_and_leaves_the_rest() {
    let mut pair = running(3);
    pair.hold_down = true;
    put(&mut pair, &NINE);
    pair.settle();
    pair.stop(StopMode::Quiesce, StopStatus::Stopped);
    assert_eq!(pair.sender.state(), ChannelState::Stopping);
    pair.hold_down = false;
    pair.settle();
    assert_eq!(pair.sender.state(), ChannelState::Stopped);
    assert_eq!(pair.to.bodies("Q"), NINE[..6]);
    assert_eq!(pair.from.bodies(), NINE[6..]);
    assert!(!pair.sender.status().in_doubt);
}

#[test]
fn force_leaves_every_batch_on_its_way_in_doubt_until_the_next_start() {
    let mut pair = running(3);
    pair.hold_down = true;
    put(&mut pair, &NINE);
    pair.settle();
    pair.stop(StopMode::Force, StopStatus::Stopped);
    assert_eq!(pair.from.row.in_doubt.len(), 3);
    let status = pair.sender.status();
    assert!(status.in_doubt);
    assert_eq!((status.current_messages, status.current_number), (2, 2));
    pair.hold_down = false;
    pair.start();
    assert_eq!(pair.to.bodies("Q"), NINE);
    assert!(pair.from.bodies().is_empty());
}

/// A receiver that has bound, alone.
fn bound(window: u32) -> Pair {
    let (sender, receiver) = configs(window);
    let mut pair = Pair::with(sender, receiver.clone());
    pair.receiver = Some(ReceiverMca::new(receiver));
    let bind = Bind {
        batch_window: window,
        ..bind()
    };
    pair.hold_down = true;
    pair.receiver_input(ReceiverInput::FrameReceived(SenderFrame::Bind(bind)));
    pair.settle();
    pair.log.clear();
    pair
}

/// A batch of one message.
fn receive(pair: &mut Pair, number: u8) {
    let batch = batch_id(number);
    let message = SenderFrame::Message(Box::new(BatchMessage {
        batch,
        number: number.into(),
        routed: RoutedMessage {
            remote_queue: "Q".into(),
            remote_queue_manager: "QM2".into(),
            message: message(&number.to_string(), PERSISTENT),
        },
    }));
    let end = SenderFrame::BatchEnd(BatchEnd {
        batch,
        first_number: number.into(),
        last_number: number.into(),
    });
    for frame in [message, end] {
        pair.receiver_input(ReceiverInput::FrameReceived(frame));
    }
}

#[test]
fn a_receiver_begins_the_next_batch_before_the_last_is_durable() {
    let mut pair = bound(2);
    receive(&mut pair, 1);
    pair.step(); // the first message is put
    receive(&mut pair, 2);
    let expected = [
        "R ask Begin",
        "R ask Put Q@QM2 in batch 1",
        "R ask Commit 1..1",
        "R ask Begin",
        "R ask Put Q@QM2 in batch 2",
    ];
    assert_eq!(pair.log, expected);
    pair.settle();
    let confirmed = ["R send Confirmed 1", "R send Confirmed 2"];
    assert_eq!(pair.lines(&["R send"]), confirmed);
}

#[test]
fn batches_that_have_arrived_whole_are_committed_together_up_to_a_limit() {
    let mut pair = bound(9);
    for number in 1..=9 {
        receive(&mut pair, number);
    }
    pair.settle();
    let put = |n| format!("R ask Put Q@QM2 in batch {n}");
    let commit = |n| format!("R ask Commit {n}..{n}");
    let mut expected: Vec<String> = (1..=8).map(put).chain((1..=8).map(commit)).collect();
    expected.extend([put(9), commit(9)]);
    assert_eq!(pair.lines(&["R ask Put", "R ask Commit"]), expected);
    assert_eq!(pair.lines(&["R send Confirmed"]).len(), 9);
}

#[test]
fn l2_a_batch_is_confirmed_while_the_next_one_waits_for_its_queue() {
    let mut pair = bound(2);
    receive(&mut pair, 1);
    pair.to.full.insert("Q".into(), reason(2053));
    receive(&mut pair, 2);
    pair.settle();
    assert_eq!(pair.to.commits, [(1, 1)]);
    assert_eq!(pair.lines(&["R send Confirmed"]), ["R send Confirmed 1"]);
}

#[test]
fn a_lost_connection_commits_the_batch_that_waited_for_the_next() {
    let mut pair = bound(2);
    receive(&mut pair, 1);
    receive(&mut pair, 2);
    pair.step(); // the first message is put
    assert!(pair.to.commits.is_empty());
    let text = String::new();
    pair.receiver_input(ReceiverInput::Disconnected { text });
    pair.settle();
    assert_eq!(pair.to.commits, [(1, 1)]);
    assert_eq!(pair.to.bodies("Q"), ["1"]);
}

#[test]
fn messages_of_a_batch_are_put_together_when_it_ends_or_many_are_here() {
    let (mut sender, mut receiver) = configs(1);
    sender.channel.batch_size = 1000;
    sender.channel.batch_interval = Duration::from_secs(5);
    receiver.channel.batch_size = 1000;
    let mut pair = Pair::running_with(sender, receiver);
    let puts = |pair: &Pair| pair.lines(&["R ask Put"]).len();
    for n in 0..63 {
        pair.from.put(&n.to_string(), "Q", PERSISTENT);
    }
    pair.settle();
    assert_eq!(puts(&pair), 0);
    pair.from.put("63", "Q", PERSISTENT);
    pair.settle();
    assert_eq!(puts(&pair), 64);
    pair.from.put("64", "Q", PERSISTENT);
    pair.settle();
    assert_eq!(puts(&pair), 64);
    pair.pass(Duration::from_secs(5));
    assert_eq!(pair.to.bodies("Q").len(), 65);
}

#[test]
fn a_full_batch_is_put_while_its_sender_makes_it_durable() {
    let mut pair = running(1);
    put(&mut pair, &["a", "b"]);
    pair.sender_turn(); // the messages
    pair.hold_answers = true;
    pair.settle();
    assert_eq!(pair.lines(&["S send BatchEnd"]).len(), 0);
    assert_eq!(pair.lines(&["R ask Put"]).len(), 2);
    assert!(pair.to.delivered.is_empty(), "they are nobody's yet");
}

#[test]
fn l3_more_batches_than_were_agreed_end_the_conversation() {
    let mut pair = bound(2);
    receive(&mut pair, 1);
    receive(&mut pair, 2);
    assert!(!pair.has("R send Close ProtocolError"));
    receive(&mut pair, 3);
    assert!(pair.has("R send Close ProtocolError"));
}

#[test]
fn u5_when_a_batch_is_refused_none_behind_it_is_confirmed() {
    let mut pair = bound(3);
    pair.to.failures.insert("Commit", [reason(2192)].into());
    for number in 1..=3 {
        receive(&mut pair, number);
    }
    pair.settle();
    assert!(pair.has("R send Close BatchRefused"));
    assert!(pair.lines(&["R send Confirmed"]).is_empty());
    assert!(pair.to.delivered.is_empty());
}

#[test]
fn a_receiver_that_quiesces_finishes_its_batch_and_begins_no_other() {
    let mut pair = bound(3);
    receive(&mut pair, 1);
    receive(&mut pair, 2);
    pair.receiver_input(ReceiverInput::StopRequested {
        mode: StopMode::Quiesce,
        status: StopStatus::Stopped,
    });
    pair.settle();
    assert_eq!(pair.to.commits, [(1, 1)]);
    let sent = ["R send Confirmed 1", "R send Close ChannelStopped"];
    assert_eq!(pair.lines(&["R send"]), sent);
}

/// The receiver has no dead-letter queue, and cannot put on `BAD`.
fn refusing(window: u32) -> Pair {
    let (mut sender, mut receiver) = configs(window);
    sender.dead_letter = DeadLetterSetting::Queue(queue("DLQ"));
    receiver.dead_letter = DeadLetterSetting::Blank;
    let mut pair = Pair::running_with(sender, receiver);
    pair.to.full.insert("BAD".into(), reason(2085));
    pair
}

#[test]
fn a_refused_message_holds_up_its_batch_and_those_behind_it() {
    for window in [2, 4] {
        let mut pair = refusing(window);
        for (index, body) in NINE.iter().enumerate() {
            let to = if index % 4 == 2 { "BAD" } else { "Q" };
            pair.from.put(body, to, PERSISTENT);
        }
        pair.settle();
        assert_eq!(pair.to.bodies("Q"), ["a", "b", "d", "e", "f", "h", "i"]);
        let dead: Vec<&str> = pair.from.dead.iter().map(|(b, _)| b.as_str()).collect();
        assert_eq!(dead, ["c", "g"]);
        assert!(pair.from.bodies().is_empty());
        assert_eq!(pair.sender.state(), ChannelState::Running);
    }
}

#[test]
fn l3_nothing_more_is_sent_while_a_refused_message_is_settled() {
    let mut pair = refusing(4);
    pair.hold_down = true;
    pair.from.put("a", "BAD", PERSISTENT);
    pair.settle();
    let refusal = pair.down.pop_front().unwrap();
    pair.log.clear();
    pair.sender_input(SenderInput::FrameReceived(refusal));
    put(&mut pair, &["b", "c"]);
    pair.from.put("n", "Q", NON_PERSISTENT);
    let (ask, result) = pair.from.waiting_answer(pair.now).unwrap();
    pair.sender_input(SenderInput::Answered { ask, result });
    assert_eq!(pair.sent(), ["S send Fast n"]);
    pair.hold_down = false;
    pair.settle();
    assert_eq!(pair.to.bodies("Q"), ["n", "b", "c"]);
}

#[test]
fn a_batch_that_is_not_full_waits_a_moment_while_others_are_on_their_way() {
    let mut pair = running(4);
    pair.hold_down = true;
    put(&mut pair, &["a"]);
    pair.settle();
    assert_eq!(pair.lines(&["S send BatchEnd"]), ["S send BatchEnd 1..1"]);
    put(&mut pair, &["b"]);
    pair.settle();
    assert!(pair.has("S send Message 2 b"));
    assert_eq!(pair.lines(&["S send BatchEnd"]).len(), 1);
    pair.pass(Duration::from_millis(1));
    assert_eq!(pair.lines(&["S send BatchEnd"])[1], "S send BatchEnd 2..2");
    // Or until they are confirmed.
    put(&mut pair, &["c"]);
    pair.settle();
    assert_eq!(pair.lines(&["S send BatchEnd"]).len(), 2);
    pair.hold_down = false;
    pair.settle();
    assert_eq!(pair.lines(&["S send BatchEnd"])[2], "S send BatchEnd 3..3");
}

#[test]
fn regression_a_batch_ends_though_the_rest_of_the_queue_went_to_somebody_else() {
    let (mut sender, receiver) = configs(1);
    sender.channel.batch_size = 50;
    let mut pair = Pair::running_with(sender, receiver);
    put(&mut pair, &["a", "b"]);
    let (ask, result) = pair.from.waiting_answer(pair.now).unwrap();
    let Ok(ferrymq_engine::Reply::Transmissions(messages, _)) = result else {
        panic!("{result:?}");
    };
    let result = Ok(ferrymq_engine::Reply::Transmissions(messages, true));
    pair.sender_input(SenderInput::Answered { ask, result });
    pair.settle();
    assert!(pair.lines(&["S send BatchEnd"]).is_empty());
    pair.pass(Duration::from_secs(1));
    assert_eq!(pair.to.bodies("Q"), ["a", "b"]);
}

fn with_batch_heartbeat() -> Pair {
    let (mut sender, receiver) = configs(2);
    sender.channel.batch_heartbeat_interval = Duration::from_millis(500);
    Pair::running_with(sender, receiver)
}

#[test]
fn batchhb_asks_a_silent_partner_before_a_batch_is_in_doubt() {
    let mut pair = with_batch_heartbeat();
    put(&mut pair, &["a"]);
    pair.settle();
    assert!(!pair.has("S send heartbeat"), "it has spoken just now");
    pair.pass(Duration::from_millis(500));
    put(&mut pair, &["b"]);
    pair.settle();
    let sent = [
        "S send Message 2 b",
        "S send heartbeat",
        "S send BatchEnd 2..2",
    ];
    assert_eq!(pair.sent()[2..], sent);
    assert_eq!(pair.to.bodies("Q"), ["a", "b"]);
}

#[test]
fn batchhb_backs_a_batch_out_if_the_partner_says_nothing() {
    let mut pair = with_batch_heartbeat();
    pair.pass(Duration::from_millis(500));
    pair.hold_down = true;
    put(&mut pair, &["a", "b", "c"]);
    pair.pass(Duration::from_millis(499));
    assert_eq!(pair.sender.state(), ChannelState::Running);
    pair.pass(Duration::from_millis(1));
    assert!(pair.has("S report AMQ9208"));
    assert_eq!(pair.sender.state(), ChannelState::Retrying);
    assert!(pair.lines(&["S ask Prepare"]).is_empty());
    assert!(!pair.sender.status().in_doubt);
    assert_eq!(pair.from.bodies(), ["a", "b", "c"]);
}
