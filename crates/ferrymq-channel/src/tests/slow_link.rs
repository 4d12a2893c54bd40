//! No timer ends a conversation while bytes move.

use core::time::Duration;

use super::pair::Pair;
use super::{PERSISTENT, receiver_config, sender_config};
use crate::ChannelState;

/// No frame reaches the receiver for a minute.
fn transfer(batch_heartbeat: u64, (sender_sees, receiver_sees): (bool, bool)) -> Pair {
    let mut sender = sender_config();
    sender.channel.base.heartbeat_interval = 1;
    sender.channel.batch_heartbeat_interval = Duration::from_millis(batch_heartbeat);
    let mut pair = Pair::running_with(sender, receiver_config());
    pair.pass(Duration::from_millis(500));
    (pair.hold_up, pair.hold_down) = (true, sender_sees);
    pair.from.put("long", "Q", PERSISTENT);
    for _ in 0..200 {
        if sender_sees {
            pair.sender.note_activity(pair.now);
        }
        if let Some(receiver) = pair.receiver.as_mut().filter(|_| receiver_sees) {
            receiver.note_activity(pair.now);
        }
        pair.pass(Duration::from_millis(300));
    }
    (pair.hold_up, pair.hold_down) = (false, false);
    pair.settle();
    pair
}

#[test]
fn regression_a_message_may_take_longer_than_hbint_and_batchhb() {
    // A sender of release 0.2.0 sees only the receiver's heartbeats.
    for (batch_heartbeat, sender_sees) in [(0, true), (100, true), (0, false)] {
        let pair = transfer(batch_heartbeat, (sender_sees, true));
        assert_eq!(pair.sender.state(), ChannelState::Running);
        assert_eq!(pair.to.bodies("Q"), ["long"]);
        assert_eq!(pair.sender.status().counters.retries, 0);
    }
    assert_eq!(
        transfer(0, (false, false)).sender.state(),
        ChannelState::Retrying
    );
}
