//! The cases that depend on timing. `tests/tests/channel_holds.rs` runs the advised commands.

use std::time::Duration;

use ferrymq_objects::{LocalQueue, SenderChannel};
use ferrymq_types::{ChannelName, QueueManagerName};

use super::explanation::START_GRACE;
use super::*;

/// The hold of an inactive sender whose triggered queue has had messages for this long.
fn inactive(connection_name: &str, unattended_for: Option<Duration>) -> Option<Hold> {
    let mut queue = LocalQueue::with_defaults(QueueName::new("X").unwrap());
    queue.trigger = true;
    let mut definition =
        SenderChannel::with_defaults(ChannelName::new("C").unwrap(), queue.base.name.clone());
    connection_name.clone_into(&mut definition.connection_name);
    let sender = Sender {
        qmgr: &QueueManagerName::new("QM1").unwrap(),
        definition: &definition,
        queue: &queue,
        state: ChannelState::Inactive,
        stopped_by: None,
        error: None,
        reason: None,
        blocker: None,
        aside: None,
        is_in_doubt: false,
        unattended_for,
    };
    sender.hold()
}

#[test]
fn a_trigger_has_time_to_start_its_channel() {
    assert_eq!(inactive("host", None), None);
    assert_eq!(inactive("host", Some(START_GRACE / 2)), None);
    let hold = inactive("host", Some(START_GRACE)).unwrap();
    assert_eq!(hold.cause, HoldCause::NotStarted);
    assert_eq!(hold.commands, ["ferrymq channel start C -m QM1"]);
}

#[test]
fn a_server_without_an_address_is_not_advised_to_start() {
    let hold = inactive("", Some(START_GRACE)).unwrap();
    assert!(hold.text.ends_with("Start the requester at the partner"));
    assert!(hold.commands.is_empty());
}

#[test]
fn an_attempt_is_held_only_if_it_is_a_retry() {
    use ChannelState::{Binding, Inactive, Retrying, Running, Starting, Stopped};
    for (before, during) in [
        (Inactive, Running),
        (Stopped, Running),
        (Retrying, Retrying),
    ] {
        let mut history = History::new(before);
        for (state, outcome) in [(Starting, during), (Binding, during), (Running, Running)] {
            history.enter(state);
            assert_eq!(history.outcome, outcome);
        }
    }
}

#[test]
fn a_stopped_spare_channel_does_not_hold_a_queue_that_another_one_serves() {
    let hold = |cause| Some(Hold::new(cause, String::new()));
    let (stop, error) = (hold(HoldCause::Stop), hold(HoldCause::Error));
    assert_eq!(most_specific(vec![stop.clone(), None], true), None);
    assert_eq!(most_specific(vec![stop, error.clone()], true), error);
}
