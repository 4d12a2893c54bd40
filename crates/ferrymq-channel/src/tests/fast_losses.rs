//! Every fast message arrives or is counted as lost, by one end and once.

use core::time::Duration;

use super::pair::Pair;
use super::{NON_PERSISTENT, PERSISTENT, reason};
use crate::{ReceiverInput, ReceiverMca, SenderInput, StopMode, StopStatus};

fn put(pair: &mut Pair, count: usize) {
    (0..count).for_each(|_| pair.from.put("n", "Q", NON_PERSISTENT));
}

#[test]
fn regression_losses_are_counted_exactly_at_whichever_step_a_conversation_ends() {
    const FORCE: StopMode = StopMode::Force;
    const INACTIVE: StopStatus = StopStatus::Inactive;
    let endings: [fn(&mut Pair); 4] = [
        Pair::cut,
        |pair| pair.stop(FORCE, INACTIVE),
        |pair| {
            pair.receiver_input(ReceiverInput::StopRequested {
                mode: FORCE,
                status: INACTIVE,
            })
        },
        |pair| drop(pair.to.failures.insert("Begin", [reason(9004)].into())),
    ];
    let mut lost = 0;
    for (index, end) in endings.into_iter().enumerate() {
        for steps in 0..50 {
            let mut pair = Pair::running();
            for round in 1..=3 {
                put(&mut pair, 10);
                pair.from.put("p", "P", PERSISTENT);
                put(&mut pair, 10);
                (0..steps).for_each(|_| pair.step());
                end(&mut pair);
                pair.settle();
                pair.start();
                assert_eq!(
                    pair.to.bodies("Q").len() + pair.fast_lost(),
                    round * 20,
                    "{index} {steps}"
                );
            }
            lost += pair.fast_lost();
        }
    }
    assert!(lost > 0);
}

#[test]
fn a_message_that_reaches_a_replaced_receiver_is_not_counted_again() {
    let mut pair = Pair::running();
    put(&mut pair, 1);
    pair.sender_turn();
    let late = pair.up.pop_front().unwrap();
    // The receiver does not notice that the connection is dead.
    pair.past.extend(pair.receiver.take());
    pair.sender_input(SenderInput::Disconnected {
        text: String::new(),
    });
    pair.start();
    pair.past[0].handle(
        pair.now,
        ReceiverInput::FrameReceived(late),
        &mut Vec::new(),
    );
    assert!(pair.past[0].is_closed());
    assert_eq!(pair.fast_lost(), 1);
}

#[test]
fn regression_after_a_crash_of_the_receiver_unreported_messages_are_only_perhaps_lost() {
    let mut pair = Pair::running();
    put(&mut pair, 5);
    pair.pass(Duration::from_millis(100));
    put(&mut pair, 2);
    pair.sender_turn();
    pair.cut();
    assert_eq!(pair.sender.unconfirmed_fast(), 2);
    pair.past.clear();
    // A bind whose answer is lost does not make the new count complete.
    let mut unheard = ReceiverMca::new(pair.receiver_config.clone());
    unheard.continue_count(pair.sender.fast_count(), None);
    pair.past.push(unheard);
    pair.start();
    assert_eq!((pair.fast_lost(), pair.sender.unconfirmed_fast()), (0, 0));
    assert_eq!(pair.sender.fast_perhaps_lost(), 2);
}

#[test]
fn messages_to_a_partner_that_keeps_no_count_are_not_taken_for_lost() {
    let mut pair = Pair::new();
    pair.frames_only = true;
    put(&mut pair, 5);
    pair.start();
    pair.cut();
    pair.frames_only = false;
    pair.start();
    assert_eq!((pair.to.delivered.len(), pair.fast_lost()), (5, 0));
}

#[test]
fn a_fast_message_waits_for_memory_and_ends_no_conversation() {
    let mut pair = Pair::running();
    pair.to.full.insert("Q".into(), reason(2071));
    put(&mut pair, 5);
    pair.settle();
    pair.to.full.clear();
    pair.pass(Duration::from_secs(1));
    assert_eq!(pair.to.bodies("Q").len(), 5);
}
