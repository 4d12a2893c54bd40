//! Only the guilty message leaves its queue.

use ferrymq_types::{ReasonCode, Sequence};

use super::harness::{C1, World, get, put, queue_name, unit};
use crate::{Get, Got, Input, Many, Reply, Request, RequestId, Settlement, request};

/// Queue B with this threshold and ten messages, "0" to "9".
fn ten_messages(mut w: World, threshold: u32) -> World {
    w.alter_local("B", |q| q.backout_threshold = threshold);
    for n in 0..10 {
        w.put(put("B", &n.to_string()));
    }
    w
}

/// Begins a unit of work and gets from each queue until it gives no more.
pub(super) fn batch(w: &mut World, queues: &[&str], number: u8) -> Vec<Got> {
    w.begin(C1, unit(number));
    let mut batch = Vec::new();
    for queue in queues {
        let request = Request::Get(Get {
            syncpoint: Some(unit(number)),
            ..get(queue)
        });
        while let Ok(Reply::Got(got)) = w.answer(C1, request.clone()).1 {
            batch.push(got);
        }
    }
    batch
}

/// Consumes in batches, of which those with "4" fail. Returns how many messages were committed and how many batches failed.
fn consume(w: &mut World, queues: &[&str], fail: fn(&mut World, u8)) -> (usize, u32) {
    let (mut committed, mut failed) = (0, 0);
    for number in 1..40 {
        let batch = batch(w, queues, number);
        if batch.iter().any(|got| got.message.body == "4") {
            failed += 1;
            fail(w, number);
        } else {
            committed += batch.len();
            w.commit(C1, unit(number));
        }
    }
    (committed, failed)
}

fn back_out(w: &mut World, number: u8) {
    w.back_out(C1, unit(number));
}

fn prefetch(w: &mut World, number: u8) -> RequestId {
    let many = Some(Many {
        messages_max: 100,
        bytes_max: u64::MAX,
    });
    let wait_until = w.until(std::time::Duration::from_secs(60));
    w.ask(
        C1,
        Get {
            many,
            wait_until,
            syncpoint: Some(unit(number)),
            ..get("B")
        },
    )
}

fn pushed(w: &World, request: RequestId) -> Vec<Sequence> {
    match w.replies.get(&request) {
        Some((_, Ok(Reply::GotMany(got)))) => got.iter().map(|got| got.sequence).collect(),
        None => Vec::new(),
        Some(other) => panic!("{other:?}"),
    }
}

fn shown(w: &mut World, number: u8, messages: u64) {
    w.input(Input::Shown {
        connection: C1,
        unit: unit(number),
        messages,
    });
}

#[test]
fn dl_i3_only_the_poison_of_a_batch_leaves_however_the_batch_fails() {
    let failures: [fn(&mut World, u8); 3] = [back_out, |w, _| w.disconnect(C1), |w, _| w.crash()];
    for fail in failures {
        for threshold in 1..=3 {
            for w in [World::new(), World::without_cache()] {
                let mut w = ten_messages(w, threshold);
                assert_eq!(consume(&mut w, &["B"], fail), (9, threshold.max(2)));
                assert_eq!(w.browse_texts("BO"), ["4"]);
            }
        }
    }
}

#[test]
fn a_poison_message_takes_none_from_another_queue_with_it() {
    for queues in [["A", "B"], ["B", "A"]] {
        let mut w = World::new();
        w.alter_local("A", |q| {
            q.backout_threshold = 2;
            q.backout_requeue_name = Some(queue_name("BO"));
        });
        w.put(put("A", "innocent"));
        w.put(put("B", "4"));
        assert_eq!(consume(&mut w, &queues, back_out).0, 1);
        assert_eq!(w.browse_texts("BO"), ["4"]);
    }
}

#[test]
fn a_consumer_that_dies_at_its_first_message_loses_only_that_one() {
    for report in [None, Some(0), Some(1)] {
        let mut w = ten_messages(World::new(), 3);
        for number in 1..=3 {
            w.begin(C1, unit(number));
            prefetch(&mut w, number);
            if let Some(messages) = report {
                shown(&mut w, number, messages);
            }
            w.disconnect(C1);
        }
        assert_eq!(w.browse_texts("BO"), ["0"], "{report:?}");
    }
}

#[test]
fn an_orderly_stop_counts_only_shown_messages_and_never_a_last_attempt() {
    let mut w = ten_messages(World::new(), 3);
    for number in 1..=6 {
        w.begin(C1, unit(number));
        prefetch(&mut w, number);
        shown(&mut w, number, 1);
        prefetch(&mut w, number);
        w.input(Input::Stopping);
        w.crash();
    }
    let counts: Vec<u32> = w.browse("B").iter().map(|m| m.backout_count).collect();
    assert_eq!(counts, [2, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
}

#[test]
fn a_consumer_gets_the_next_message_when_the_transaction_that_its_suspect_joined_ends() {
    let mut w = ten_messages(World::new(), 1);
    batch(&mut w, &["B"], 1);
    back_out(&mut w, 1);
    w.begin(C1, unit(2));
    w.begin(C1, unit(3));
    let (first, second) = (prefetch(&mut w, 2), prefetch(&mut w, 2));
    let messages = pushed(&w, first);
    assert_eq!(messages.len(), 1);
    w.done(
        C1,
        request::Settle {
            of: unit(2),
            messages,
            settlement: Settlement::Join(unit(3)),
            cause: None,
        },
    );
    assert_eq!(pushed(&w, second).len(), 0);
    w.commit(C1, unit(3));
    assert_eq!(pushed(&w, second).len(), 1);
}

#[test]
fn a_get_does_not_wait_for_a_message_that_isolation_withholds() {
    let mut w = ten_messages(World::new(), 1);
    batch(&mut w, &["B"], 1);
    back_out(&mut w, 1);
    assert_eq!(batch(&mut w, &["B"], 2).len(), 1);
    let wait_until = w.until(std::time::Duration::from_secs(60));
    let waiting = Get {
        syncpoint: Some(unit(2)),
        wait_until,
        ..get("B")
    };
    assert_eq!(w.refusal(C1, waiting), ReasonCode::NO_MSG_AVAILABLE);
}
