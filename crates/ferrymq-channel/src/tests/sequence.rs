//! Sequence errors name the true numbers, and `PING CHANNEL` predicts them.

use super::pair::Pair;
use super::{PERSISTENT, batch_id};
use crate::{ChannelFault, Event, predict_sequence_error};

fn numbers(event: &Event) -> (u64, u64) {
    let Event::SequenceError { here, there, .. } = event else {
        panic!("{event:?}")
    };
    (*here, *there)
}

/// Two messages are confirmed, and a third is in doubt.
fn interrupted() -> Pair {
    let mut pair = Pair::running();
    for number in 1..=3 {
        pair.hold_down = number == 3;
        pair.from.put("m", "Q", PERSISTENT);
        pair.settle();
    }
    pair.cut();
    pair
}

#[test]
fn regression_a_bind_and_a_ping_report_the_numbers_of_both_ends() {
    let check = |damage: fn(&mut Pair), expected| {
        let mut pair = interrupted();
        damage(&mut pair);
        let predicted = predict_sequence_error(&pair.from.row, 100, Some(&pair.to.row));
        assert_eq!(predicted.as_ref().map(numbers), expected);
        pair.start();
        assert_eq!(
            pair.sender
                .fault()
                .map(|ChannelFault { event, .. }| numbers(event)),
            expected
        );
    };
    check(|_| {}, None);
    check(|pair| pair.to.row.last_committed = 1, Some((2, 1)));
    check(|pair| pair.to.row.last_committed = 9, Some((2, 9)));
    check(|pair| pair.to.row.last_batch = batch_id(9), Some((2, 3)));
    check(|pair| pair.to.row.generation = 5, Some((2, 3)));
    check(|pair| pair.from.row.generation = 5, Some((2, 0)));
}

#[test]
fn regression_a_reset_at_the_receiver_does_not_stop_a_sender_in_doubt_whose_numbers_agree() {
    let mut pair = interrupted();
    pair.to.row.reset_to = Some(1);
    assert_eq!(
        predict_sequence_error(&pair.from.row, 100, Some(&pair.to.row)),
        None
    );
}
