//! A triggered transmission queue keeps no backlog beside an inactive channel.

use ferrymq_objects::TriggerType;
use ferrymq_types::Priority;

use super::harness::{C1, World, channel_name, put, queue_name};
use super::sender::{MCA, open, prepare, settle, settled, take};
use crate::{CHANNEL_TRIGGER_WAIT, Event, request};

/// The triggers since the last call.
fn triggers(w: &mut World) -> usize {
    let events = w.events.drain(..);
    events
        .filter(|(_, event)| matches!(event, Event::TransmissionQueueTriggered { .. }))
        .count()
}

fn check(w: &mut World) -> usize {
    w.events.clear();
    let request = request::CheckChannelTrigger(channel_name("QM1.TO.QM2"));
    w.done(C1, request);
    triggers(w)
}

fn close(w: &mut World) {
    let channel = channel_name("QM1.TO.QM2");
    w.done(MCA, request::CloseSender { channel });
}

#[test]
fn a_check_fires_for_a_backlog_or_a_batch_in_doubt_that_no_channel_has_open() {
    let mut w = World::new();
    assert_eq!(check(&mut w), 0, "empty");
    w.put(put("R", "x"));
    assert_eq!(check(&mut w), 1, "a backlog");
    open(&mut w, MCA);
    assert_eq!(check(&mut w), 0, "open");
    let batch = take(&mut w, 1);
    w.done(MCA, prepare(&batch, 1, 1, 1));
    close(&mut w);
    assert_eq!(check(&mut w), 1, "in doubt");
    w.alter_local("XQ", |q| q.trigger = false);
    assert_eq!(check(&mut w), 0, "NOTRIGGER");
}

#[test]
fn regression_a_depth_trigger_starts_its_channel_every_time() {
    let mut w = World::new();
    w.alter_local("XQ", |q| {
        (q.trigger_type, q.trigger_depth) = (TriggerType::Depth, 2)
    });
    for round in 1..=2 {
        for expected in [0, 1, 0] {
            w.put(put("R", "x"));
            assert_eq!(triggers(&mut w), expected, "round {round}");
        }
        open(&mut w, MCA);
        let (batch, last) = (take(&mut w, 3), u64::from(round) * 3);
        w.done(MCA, prepare(&batch, round, last - 2, last));
        settled(&mut w, settle(1, last, round, false));
        close(&mut w);
    }
}

#[test]
fn a_depth_trigger_that_is_stored_as_used_starts_its_channel() {
    let mut w = super::triggers::monitored(TriggerType::First);
    w.alter_local("XQ", |q| {
        q.trigger_type = TriggerType::Depth;
        q.initiation_queue = Some(queue_name("IQ"));
    });
    w.put(put("R", "x"));
    let used = w
        .rows
        .queues
        .values()
        .find_map(|row| row.trigger_used)
        .expect("it has fired");
    // The state that release 0.2.0 leaves after the trigger has started the channel once.
    w.alter_local("XQ", |q| {
        q.initiation_queue = Some(queue_name("SYSTEM.CHANNEL.INITQ"));
        q.base.altered = used;
    });
    w.crash();
    assert_eq!(triggers(&mut w), 1);
}

#[test]
fn regression_messages_below_the_triggers_depth_or_priority_start_the_channel_after_a_wait() {
    for by_depth in [true, false] {
        let mut w = World::new();
        w.alter_local("XQ", |q| {
            if by_depth {
                (q.trigger_type, q.trigger_depth) = (TriggerType::Depth, 9);
            } else {
                q.trigger_message_priority = Priority::MAX;
            }
        });
        for expected in [0, 1, 0, 0] {
            w.put(put("R", "x"));
            w.pass(CHANNEL_TRIGGER_WAIT / 2);
            assert_eq!(triggers(&mut w), expected, "{by_depth}");
        }
        w.crash();
        w.pass(CHANNEL_TRIGGER_WAIT);
        assert_eq!(triggers(&mut w), 1, "{by_depth}, after a restart");
    }
}
