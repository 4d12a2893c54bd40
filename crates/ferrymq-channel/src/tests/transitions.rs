//! Every way out of every state, and how each end comes out of what ends a channel. `REQUESTING` is a requester's (`calls.rs`).

use core::time::Duration;

use super::pair::Pair;
use super::{PERSISTENT, SEED, receiver_config, sender_config};
use crate::{
    ChannelState, DeadLetterSetting, ReceiverInput, SenderInput, SenderMca, StopMode, StopStatus,
};

const QUIESCE: StopMode = StopMode::Quiesce;

/// The states that an end went through; `S` is the sender, `R` the receiver.
fn states(pair: &Pair, end: char) -> Vec<&str> {
    let start = format!("{end} state ");
    let lines = pair.log.iter();
    lines.filter_map(|line| line.strip_prefix(&start)).collect()
}

fn receiver_state(pair: &Pair) -> Option<ChannelState> {
    pair.receiver.as_ref().map(|r| r.state())
}

/// A receiver that waits for its next try to put a message.
fn paused() -> Pair {
    let mut pair = Pair::running();
    pair.to.full.insert("FULL".into(), super::reason(2053));
    pair.from.put("a", "FULL", PERSISTENT);
    pair.settle();
    assert_eq!(receiver_state(&pair), Some(ChannelState::Paused));
    pair.log.clear();
    pair
}

fn retrying() -> Pair {
    let mut pair = Pair::new();
    pair.reachable = false;
    pair.start();
    assert_eq!(pair.sender.state(), ChannelState::Retrying);
    pair.log.clear();
    pair
}

fn stop_receiver(pair: &mut Pair, status: StopStatus) {
    let mode = QUIESCE;
    pair.receiver_input(ReceiverInput::StopRequested { mode, status });
    pair.settle();
}

#[test]
fn state_inactive_is_left_by_a_start() {
    let mut pair = Pair::new();
    pair.start();
    assert_eq!(states(&pair, 'S'), ["STARTING", "BINDING", "RUNNING"]);
}

#[test]
fn state_inactive_is_left_by_a_trigger() {
    let mut pair = Pair::new();
    pair.sender_input(SenderInput::Triggered);
    pair.settle();
    assert_eq!(states(&pair, 'S'), ["STARTING", "BINDING", "RUNNING"]);
}

#[test]
fn state_inactive_of_a_receiver_is_left_by_its_partner() {
    let mut pair = Pair::new();
    pair.start();
    assert_eq!(states(&pair, 'R'), ["BINDING", "RUNNING"]);
}

#[test]
fn state_starting_is_left_for_retrying_if_the_transmission_queue_cannot_be_opened() {
    let mut pair = Pair::new();
    let in_use = [super::reason(2042)];
    pair.from.failures.insert("OpenSender", in_use.into());
    pair.start();
    assert_eq!(states(&pair, 'S'), ["STARTING", "RETRYING"]);
}

#[test]
fn state_binding_is_left_for_retrying_if_nobody_answers() {
    let mut pair = Pair::new();
    pair.reachable = false;
    pair.start();
    assert_eq!(states(&pair, 'S'), ["STARTING", "BINDING", "RETRYING"]);
}

#[test]
fn state_running_of_a_receiver_is_left_for_paused_and_paused_for_running_by_the_next_try() {
    let mut pair = paused();
    pair.to.full.clear();
    pair.pass(Duration::from_secs(1));
    assert_eq!(states(&pair, 'R'), ["RUNNING"]);
    assert_eq!(pair.to.bodies("FULL"), ["a"]);
}

#[test]
fn state_paused_is_left_for_stopping_by_a_stop() {
    let mut pair = paused();
    stop_receiver(&mut pair, StopStatus::Inactive);
    assert_eq!(states(&pair, 'R'), ["STOPPING", "INACTIVE"]);
    assert_eq!(pair.from.bodies(), ["a"]);
}

#[test]
fn state_running_is_left_for_stopping_and_that_for_what_the_stop_says() {
    for (status, last) in [
        (StopStatus::Stopped, "STOPPED"),
        (StopStatus::Inactive, "INACTIVE"),
    ] {
        let mut pair = Pair::running();
        pair.stop(QUIESCE, status);
        assert_eq!(states(&pair, 'S'), ["STOPPING", last]);
    }
}

#[test]
fn state_running_is_left_for_stopping_and_inactive_by_the_disconnect_interval() {
    let mut config = sender_config();
    config.channel.disconnect_interval = Duration::from_secs(5);
    let mut pair = Pair::running_with(config, receiver_config());
    pair.pass(Duration::from_secs(5));
    assert_eq!(states(&pair, 'S'), ["STOPPING", "INACTIVE"]);
    assert_eq!(states(&pair, 'R'), ["INACTIVE"]);
}

#[test]
fn state_stopping_is_left_for_retrying_by_no_error_since_the_stop_goes_on() {
    let mut pair = Pair::running();
    pair.hold_down = true;
    pair.from.put("a", "Q", PERSISTENT);
    pair.settle();
    pair.stop(QUIESCE, StopStatus::Stopped);
    assert_eq!(pair.sender.state(), ChannelState::Stopping);
    pair.cut();
    assert_eq!(states(&pair, 'S'), ["STOPPING", "STOPPED"]);
    assert!(pair.sender.status().in_doubt);
}

#[test]
fn state_retrying_is_left_by_the_next_attempt() {
    let mut pair = retrying();
    pair.reachable = true;
    pair.pass(Duration::from_secs(60));
    assert_eq!(states(&pair, 'S'), ["STARTING", "BINDING", "RUNNING"]);
}

#[test]
fn state_retrying_is_left_for_stopped_by_a_stop() {
    let mut pair = retrying();
    pair.stop(QUIESCE, StopStatus::Stopped);
    assert_eq!(states(&pair, 'S'), ["STOPPED"]);
}

#[test]
fn state_retrying_is_left_for_stopped_when_the_retries_are_used_up() {
    let mut pair = retrying();
    pair.pass(Duration::from_secs(60 + 60 + 1200));
    assert_eq!(states(&pair, 'S').last(), Some(&"STOPPED"));
    assert!(pair.from.stopped);
}

#[test]
fn state_stopped_is_left_by_a_start_alone() {
    let mut pair = Pair::new();
    pair.sender = SenderMca::new_stopped(sender_config(), SEED);
    pair.sender_input(SenderInput::Triggered);
    pair.pass(Duration::from_secs(100_000));
    assert!(pair.log.is_empty());
    pair.start();
    assert_eq!(states(&pair, 'S'), ["STARTING", "BINDING", "RUNNING"]);
}

#[test]
fn end_by_a_message_that_nobody_takes_sender_retries_receiver_is_inactive() {
    let mut sender = sender_config();
    let mut receiver = receiver_config();
    sender.dead_letter = DeadLetterSetting::Blank;
    receiver.dead_letter = DeadLetterSetting::Blank;
    let mut pair = Pair::running_with(sender, receiver);
    pair.to.full.insert("BAD".into(), super::reason(2085));
    pair.from.put("a", "BAD", PERSISTENT);
    pair.settle();
    assert_eq!(states(&pair, 'S'), ["STOPPING", "RETRYING"]);
    assert_eq!(states(&pair, 'R'), ["INACTIVE"]);
}

#[test]
fn end_by_a_receiving_queue_manager_that_stops_sender_retries_receiver_ends() {
    let mut pair = Pair::running();
    stop_receiver(&mut pair, StopStatus::Inactive);
    assert_eq!(states(&pair, 'S'), ["RETRYING"]);
    assert_eq!(states(&pair, 'R'), ["STOPPING", "INACTIVE"]);
}

#[test]
fn end_by_a_lost_network_sender_retries_perhaps_in_doubt_receiver_backs_out() {
    let mut config = sender_config();
    config.channel.batch_interval = Duration::from_secs(5);
    let mut pair = Pair::running_with(config, receiver_config());
    pair.from.put("a", "Q", PERSISTENT);
    pair.settle();
    pair.cut();
    assert_eq!(states(&pair, 'S'), ["RETRYING"]);
    assert_eq!(states(&pair, 'R'), ["INACTIVE"]);
    assert!(!pair.sender.status().in_doubt && pair.to.delivered.is_empty());

    let mut pair = Pair::running();
    pair.hold_down = true;
    pair.from.put("a", "Q", PERSISTENT);
    pair.settle();
    pair.cut();
    assert_eq!(states(&pair, 'S'), ["RETRYING"]);
    assert!(pair.sender.status().in_doubt);
}

#[test]
fn end_by_a_stop_of_the_receiver_sender_retries_receiver_is_stopped() {
    let mut pair = Pair::running();
    stop_receiver(&mut pair, StopStatus::Stopped);
    assert!(pair.has("S report AMQ9558"));
    assert_eq!(states(&pair, 'S'), ["RETRYING"]);
    assert_eq!(states(&pair, 'R'), ["STOPPING", "STOPPED"]);
}

#[test]
fn end_by_a_sequence_error_sender_is_stopped_receiver_ends() {
    let mut pair = Pair::new();
    pair.to.row.last_committed = 7;
    pair.start();
    assert!(pair.has("S report AMQ9526"));
    assert_eq!(states(&pair, 'S'), ["STARTING", "BINDING", "STOPPED"]);
    assert_eq!(states(&pair, 'R'), ["BINDING", "INACTIVE"]);
}

#[test]
fn end_by_a_put_that_is_not_authorised_none_the_message_is_dead_lettered() {
    let mut pair = Pair::running();
    pair.to.full.insert("SECRET".into(), super::reason(2035));
    pair.from.put("a", "SECRET", PERSISTENT);
    pair.settle();
    assert!(states(&pair, 'S').is_empty() && states(&pair, 'R').is_empty());
    assert_eq!(pair.to.delivered.len(), 1);
}
