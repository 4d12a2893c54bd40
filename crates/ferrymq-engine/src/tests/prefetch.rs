//! A prefetch whose client does not report what it showed: its messages keep their last attempt.

use std::time::Duration;

use ferrymq_types::Sequence;

use super::harness::{C1, World, get, put, unit};
use crate::{Get, Input, Many, Reply, RequestId, Settlement, request};

/// Begins unit of work `number` as a prefetch, and asks for all of `queue`.
pub(super) fn prefetch(w: &mut World, queue: &str, number: u8) -> RequestId {
    let id = unit(number);
    w.done(C1, request::BeginPrefetch { id });
    fetch(w, queue, number)
}

/// Begins unit of work `number` for a JMS consumer.
pub(super) fn jms(w: &mut World, number: u8, is_transacted: bool) {
    let begin = request::BeginJmsPrefetch {
        id: unit(number),
        is_transacted,
        shares_keys_with: None,
    };
    w.done(C1, begin);
}

pub(super) fn fetch(w: &mut World, queue: &str, number: u8) -> RequestId {
    let get = Get {
        many: Some(Many {
            messages_max: 100,
            bytes_max: u64::MAX,
        }),
        wait_until: w.until(Duration::from_secs(60)),
        syncpoint: Some(unit(number)),
        ..get(queue)
    };
    w.ask(C1, get)
}

pub(super) fn fetched(w: &World, request: RequestId) -> Vec<Sequence> {
    match w.replies.get(&request) {
        Some((_, Ok(Reply::GotMany(got)))) => got.iter().map(|got| got.sequence).collect(),
        None => Vec::new(),
        Some(other) => panic!("{other:?}"),
    }
}

pub(super) fn settle(w: &mut World, number: u8, message: Sequence, settlement: Settlement) {
    let settle = request::Settle {
        of: unit(number),
        messages: vec![message],
        settlement,
        cause: None,
    };
    w.done(C1, settle);
}

fn three_messages(threshold: u32) -> World {
    let mut w = World::new();
    w.alter_local("B", |q| q.backout_threshold = threshold);
    for text in ["0", "1", "2"] {
        w.put(put("B", text));
    }
    w
}

fn return_all(w: &mut World, number: u8, perhaps_shown: bool) {
    let request = request::ReturnDeliveries {
        of: unit(number),
        messages: None,
        perhaps_shown,
    };
    w.done(C1, request);
}

fn counts(w: &mut World) -> Vec<u32> {
    w.browse("B").iter().map(|m| m.backout_count).collect()
}

#[test]
fn no_sequence_of_interruptions_moves_a_prefetched_message() {
    let interruptions: [fn(&mut World, u8); 5] = [
        |w, _| w.disconnect(C1),
        |w, _| w.crash(),
        |w, _| {
            w.input(Input::Stopping);
            w.crash();
        },
        |w, number| return_all(w, number, true),
        |w, number| return_all(w, number, false),
    ];
    for threshold in 1..=3 {
        // Every order of three, each three times over, so that all pardons are used up.
        for order in 0..125_usize {
            let mut w = three_messages(threshold);
            for number in 1..=9 {
                let request = prefetch(&mut w, "B", number);
                assert!(!fetched(&w, request).is_empty());
                let choice = order / 5_usize.pow(u32::from(number % 3)) % 5;
                interruptions[choice](&mut w, number);
            }
            assert_eq!(w.browse_texts("B"), ["0", "1", "2"], "{threshold} {order}");
            assert!(counts(&mut w).iter().all(|count| *count < threshold));
        }
    }
}

#[test]
fn regression_a_restart_marks_a_returned_prefetch_only_if_it_may_have_been_shown() {
    for (threshold, perhaps_shown) in [(1, false), (1, true), (2, false), (2, true)] {
        let mut w = three_messages(threshold);
        prefetch(&mut w, "B", 1);
        return_all(&mut w, 1, perhaps_shown);
        w.crash();
        let request = prefetch(&mut w, "B", 2);
        let Some((_, Ok(Reply::GotMany(got)))) = w.replies.get(&request) else {
            panic!("nothing was delivered");
        };
        assert_eq!(got[0].backout_count > 0, perhaps_shown, "{threshold}");
    }
}

#[test]
fn a_lost_jms_buffer_counts_once_and_a_lost_transaction_each_time() {
    let interruptions: [fn(&mut World, u8); 3] = [
        |w, _| w.disconnect(C1),
        |w, _| w.crash(),
        |w, number| {
            return_all(w, number, true);
            w.disconnect(C1);
        },
    ];
    for (interrupt, of_first) in interruptions.into_iter().zip([5, 3, 3]) {
        let mut w = three_messages(9);
        for number in 1..=5 {
            jms(&mut w, number, number > 3);
            let request = fetch(&mut w, "B", number);
            if number > 3 {
                let (first, transaction) = (fetched(&w, request)[0], unit(number + 10));
                w.begin(C1, transaction);
                settle(&mut w, number, first, Settlement::Join(transaction));
            }
            interrupt(&mut w, number);
        }
        assert_eq!(counts(&mut w), [of_first, 1, 1]);
    }
}

#[test]
fn a_lost_connection_counts_for_all_or_for_the_oldest_if_the_client_settles_what_it_shows() {
    for (settles_when_shown, expected) in [(false, [1, 1]), (true, [1, 0])] {
        let mut w = three_messages(5);
        let request = prefetch(&mut w, "B", 1);
        if settles_when_shown {
            w.input(Input::Shown {
                connection: C1,
                unit: unit(1),
                messages: 0,
            });
        }
        let first = fetched(&w, request)[0];
        settle(&mut w, 1, first, Settlement::Commit(None));
        w.disconnect(C1);
        assert_eq!(counts(&mut w), expected);
    }
}

#[test]
fn a_delivery_that_could_not_count_still_shows_as_one() {
    let endings: [fn(&mut World); 2] = [|w| w.disconnect(C1), World::crash];
    for end in endings {
        let mut w = three_messages(1);
        for (number, expected) in [(1, 0), (2, 1), (3, 1)] {
            let request = prefetch(&mut w, "B", number);
            let Some((_, Ok(Reply::GotMany(got)))) = w.replies.get(&request) else {
                panic!("nothing was delivered");
            };
            assert_eq!(got[0].backout_count, expected);
            end(&mut w);
        }
    }
}

#[test]
fn returns_never_count_as_releases_do_after_a_thousand() {
    let mut w = three_messages(1);
    prefetch(&mut w, "B", 1);
    for _ in 0..1_010 {
        return_all(&mut w, 1, false);
        let request = fetch(&mut w, "B", 1);
        assert_eq!(fetched(&w, request).len(), 3);
    }
    return_all(&mut w, 1, false);
    assert_eq!(counts(&mut w), [0, 0, 0]);
}

#[test]
fn a_message_that_joined_a_transaction_leaves_when_its_consumer_keeps_dying() {
    let mut w = three_messages(3);
    for number in 1..=3 {
        let request = prefetch(&mut w, "B", number);
        let (first, transaction) = (fetched(&w, request)[0], unit(100 + number));
        w.begin(C1, transaction);
        settle(&mut w, number, first, Settlement::Join(transaction));
        w.disconnect(C1);
    }
    assert_eq!(w.browse_texts("BO"), ["0"]);
    assert_eq!(w.browse_texts("B"), ["1", "2"]);
}
