//! Who starts a channel: all four ways, and what becomes of an older conversation.

use core::time::Duration;

use super::pair::Pair;
use super::{PERSISTENT, START, addresses, qmgr, receiver_config, sender_config};
use crate::{
    CallAnswer, Caller, ChannelState, Close, CloseReason, RequesterConfig, RequesterEffect,
    RequesterInput, RequesterMca, SenderConfig, SenderInput, StopMode, StopStatus,
};

/// A server; without a `CONNAME` if it is blank.
fn server(connection_name: &str) -> SenderConfig {
    let mut config = sender_config();
    config.call_answer = CallAnswer::Send;
    connection_name.clone_into(&mut config.channel.connection_name);
    config.addresses = match connection_name {
        "" => Vec::new(),
        name => addresses(name),
    };
    config
}

pub(super) fn called_by(queue_manager: &str) -> SenderInput {
    SenderInput::Called(Caller {
        queue_manager: qmgr(queue_manager),
        connection_name: "10.0.0.2(5000)".into(),
    })
}

fn call(pair: &mut Pair) {
    pair.sender_input(called_by("QM2"));
    pair.settle();
}

fn told(pair: &Pair) -> Vec<CloseReason> {
    pair.told.iter().map(|c| c.reason).collect()
}

fn requester() -> RequesterMca {
    let config = RequesterConfig {
        receiver: receiver_config(),
        addresses: addresses("a,b"),
    };
    RequesterMca::new(config, ChannelState::Inactive)
}

/// What a requester does with an input, as lines.
fn hand(requester: &mut RequesterMca, input: RequesterInput) -> Vec<String> {
    let mut effects = Vec::new();
    requester.handle(START, input, &mut effects);
    let line = |effect: &RequesterEffect| match effect {
        RequesterEffect::Call { address } => format!("call {address}"),
        RequesterEffect::HangUp => "hang up".into(),
        RequesterEffect::SetTimer { at } => format!("timer {}", at.since(START).as_secs()),
        RequesterEffect::CancelTimer => "no timer".into(),
        RequesterEffect::StateChanged(state) => format!("state {state}"),
        RequesterEffect::Report(event) => format!("report {}", event.id()),
    };
    effects.iter().map(line).collect()
}

fn closed(reason: CloseReason) -> RequesterInput {
    RequesterInput::CallClosed(Close::new(reason, "so"))
}

#[test]
fn requester_server_the_server_sends_over_the_call() {
    let mut pair = Pair::with(server(""), receiver_config());
    pair.from.put("a", "Q", PERSISTENT);
    call(&mut pair);
    let expected = [
        "S report AMQ9002",
        "S state STARTING",
        "S ask OpenSender",
        "S state BINDING",
        "S take call",
        "S timer Establish 60000",
        "S send Bind 1 0..0",
    ];
    assert_eq!(
        pair.log.get(..expected.len()),
        Some(&expected.map(String::from)[..])
    );
    assert_eq!(pair.sender.state(), ChannelState::Running);
    assert_eq!(pair.sender.status().connection_name, "10.0.0.2(5000)");
    assert_eq!(pair.to.bodies("Q"), ["a"]);
    assert!(pair.told.is_empty());
}

#[test]
fn a_server_without_conname_runs_when_its_requester_calls_and_at_no_other_time() {
    let mut pair = Pair::with(server(""), receiver_config());
    pair.start();
    pair.sender_input(SenderInput::Triggered);
    assert_eq!(pair.log, ["S report FMQ9808"]);
    call(&mut pair);
    pair.cut();
    // Nobody but the requester can begin again.
    assert_eq!(pair.sender.state(), ChannelState::Inactive);
    pair.stop(StopMode::Quiesce, StopStatus::Stopped);
    call(&mut pair);
    assert_eq!(told(&pair), [CloseReason::ChannelStopped]);
    pair.start();
    assert_eq!(pair.sender.state(), ChannelState::Inactive);
    call(&mut pair);
    assert_eq!(pair.sender.state(), ChannelState::Running);
}

#[test]
fn server_receiver_a_server_with_conname_starts_itself_and_retries() {
    let mut pair = Pair::with(server("qm2"), receiver_config());
    pair.start();
    assert!(pair.has("S connect qm2(1414)"));
    pair.cut();
    assert_eq!(pair.sender.state(), ChannelState::Retrying);
    // A call is a way that is there.
    call(&mut pair);
    assert!(pair.has("S no timer Retry") && pair.has("S take call"));
    assert_eq!(pair.sender.state(), ChannelState::Running);
}

#[test]
fn requester_sender_the_sender_ends_the_call_and_connects_itself() {
    let mut pair = Pair::new();
    pair.from.put("a", "Q", PERSISTENT);
    call(&mut pair);
    assert_eq!(told(&pair), [CloseReason::CallsBack]);
    assert!(pair.has("S connect qm2(1414)") && !pair.has("S take call"));
    assert_eq!(pair.to.bodies("Q"), ["a"]);
}

#[test]
fn a_batch_in_doubt_is_settled_over_the_next_call_and_nothing_comes_twice() {
    let mut pair = Pair::with(server(""), receiver_config());
    call(&mut pair);
    // The confirmation is lost with the link.
    pair.hold_down = true;
    pair.from.put("a", "Q", PERSISTENT);
    pair.settle();
    pair.cut();
    pair.from.put("b", "Q", PERSISTENT);
    assert!(pair.sender.status().in_doubt);
    call(&mut pair);
    assert_eq!(pair.to.bodies("Q"), ["a", "b"]);
    assert_eq!(pair.to.commits, [(1, 1), (2, 2)]);
    assert!(pair.from.bodies().is_empty() && !pair.sender.status().in_doubt);
}

#[test]
fn a_call_ends_a_conversation_whose_other_half_is_dead() {
    for config in [server(""), server("qm2"), sender_config()] {
        let mut pair = Pair::with(config, receiver_config());
        call(&mut pair);
        pair.hold_down = true;
        pair.from.put("a", "Q", PERSISTENT);
        pair.settle();
        pair.hold_down = false;
        pair.down.clear();
        pair.log.clear();
        call(&mut pair);
        assert!(pair.has("S send Close Superseded"));
        assert_eq!(pair.sender.state(), ChannelState::Running);
        assert_eq!(pair.to.bodies("Q"), ["a"]);
    }
}

#[test]
fn a_call_of_another_queue_manager_does_not_disturb_a_conversation() {
    let mut pair = Pair::with(server(""), receiver_config());
    call(&mut pair);
    pair.log.clear();
    pair.sender_input(called_by("QM3"));
    assert_eq!(pair.log, ["S end call InUse"]);
}

#[test]
fn a_call_that_comes_while_the_channel_ends_is_a_new_beginning() {
    let mut config = server("");
    config.channel.disconnect_interval = Duration::from_secs(5);
    let mut pair = Pair::with(config, receiver_config());
    call(&mut pair);
    pair.now = super::after(pair.now, 5000);
    // The get that waited comes back empty.
    pair.step();
    assert_eq!(pair.sender.state(), ChannelState::Stopping);
    call(&mut pair);
    assert_eq!(pair.sender.state(), ChannelState::Running);
    assert_eq!(pair.lines(&["S take call"]).len(), 2);
}

#[test]
fn a_caller_that_waits_is_told_if_the_channel_cannot_run() {
    let mut pair = Pair::with(server(""), receiver_config());
    pair.from
        .failures
        .insert("OpenSender", [super::reason(2016)].into());
    call(&mut pair);
    assert_eq!(told(&pair), [CloseReason::QueueManagerStopping]);
    assert_eq!(pair.sender.state(), ChannelState::Inactive);
}

#[test]
fn a_requester_calls_until_somebody_binds() {
    let mut requester = requester();
    let started = ["report AMQ9002", "state BINDING", "call a(1414)"];
    assert_eq!(
        hand(&mut requester, RequesterInput::StartRequested),
        started
    );
    assert_eq!(requester.status().connection_name, "a(1414)");
    let text = "refused".into();
    let failed = RequesterInput::CallFailed {
        text,
        refused: false,
    };
    assert_eq!(hand(&mut requester, failed), ["call b(1414)"]);
    let again = hand(&mut requester, RequesterInput::StartRequested);
    assert_eq!(again, ["report AMQ9514"]);
    let begun = hand(&mut requester, RequesterInput::Begun);
    assert_eq!(begun, ["hang up", "state INACTIVE"]);
}

#[test]
fn state_requesting_is_left_by_the_call_back_by_a_stop_or_when_none_comes() {
    for (input, expected) in [
        (RequesterInput::Begun, &["no timer", "state INACTIVE"][..]),
        (
            RequesterInput::StopRequested(StopStatus::Stopped),
            &["no timer", "state STOPPED"],
        ),
        (
            RequesterInput::TimerFired,
            &["report AMQ9558", "state RETRYING", "timer 1"],
        ),
    ] {
        let mut requester = requester();
        hand(&mut requester, RequesterInput::StartRequested);
        let waits = hand(&mut requester, closed(CloseReason::CallsBack));
        assert_eq!(waits, ["state REQUESTING", "timer 60"]);
        assert_eq!(hand(&mut requester, input), expected);
    }
}

#[test]
fn a_requester_that_nobody_takes_retries_and_says_why() {
    let mut requester = requester();
    hand(&mut requester, RequesterInput::StartRequested);
    let unknown = hand(&mut requester, closed(CloseReason::ChannelUnknown));
    assert_eq!(unknown, ["report AMQ9520", "call b(1414)"]);
    let stopped = hand(&mut requester, closed(CloseReason::ChannelStopped));
    assert_eq!(
        stopped,
        [
            "report AMQ9558",
            "report AMQ9202",
            "state RETRYING",
            "timer 1"
        ]
    );
    assert!(requester.status().last_error.contains("b(1414): so"));
}

#[test]
fn regression_a_requester_calls_less_and_less_often_until_a_conversation_works() {
    let mut requester = requester();
    hand(&mut requester, RequesterInput::StartRequested);
    for seconds in [1, 2, 4, 8, 16, 32, 60, 60] {
        hand(&mut requester, closed(CloseReason::ChannelStopped));
        let failed = hand(&mut requester, closed(CloseReason::ChannelStopped));
        assert_eq!(failed.last(), Some(&format!("timer {seconds}")));
        let again = hand(&mut requester, RequesterInput::TimerFired);
        assert_eq!(again, ["report AMQ9002", "state BINDING", "call a(1414)"]);
    }
    for (batches, error, millis) in [
        (0, "refused", 60_000),
        (1, "refused", 1_000),
        (0, "", 1_000),
    ] {
        hand(&mut requester, RequesterInput::Begun);
        let (mut ended, mut effects) = (requester.status(), Vec::new());
        ended.counters.batches = batches;
        ended.last_error = error.into();
        ended.started = Some(ferrymq_types::Timestamp::ZERO);
        requester.call_again(START, &ended, &mut effects);
        let at = super::after(START, millis);
        let retrying = RequesterEffect::StateChanged(ChannelState::Retrying);
        assert_eq!(effects, [retrying, RequesterEffect::SetTimer { at }]);
    }
    let stop = RequesterInput::StopRequested(StopStatus::Inactive);
    assert_eq!(hand(&mut requester, stop), ["no timer", "state INACTIVE"]);
}
