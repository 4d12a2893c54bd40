//! Messages keep their order when they are taken back from a member that stalls.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_types::{ClusterName, Sequence};

use super::cluster::{Bench, transmission_queue};
use super::forwarding::{deliver, set_health};
use super::harness::{C1, channel_name, put, put_np, qmgr_name, queue_name};
use super::random::Chance;
use super::redistribution::{bench, by_encoding, pass, select};
use super::sender::MCA;
use super::uniform_flow::put_at;
use crate::limits::{MOVE_STALL, PRESENCE_INTERVAL, SELECTION_ROWS_MAX};
use crate::work::Page;
use crate::{ChannelHealth, ConsumerFilter, MatchIds, Offer, Presence, Readiness, Reply, request};

/// Every row has to be read from the store.
fn uncached() -> Bench {
    let mut bench = bench();
    bench.w.limits.cache_bytes_max = 0;
    bench.w.crash();
    bench.w.is_checked = false;
    pass(&mut bench, PRESENCE_INTERVAL);
    bench
}

/// The numbers of the messages that the channel to QM2 sends now.
fn receive(bench: &mut Bench) -> Vec<usize> {
    // The channel's reads overtake those of the scans.
    let row_reads = std::mem::take(&mut bench.w.row_reads);
    let reads = std::mem::replace(&mut bench.w.reads, true);
    let sent = deliver(&mut bench.w);
    bench.w.disconnect(MCA);
    (bench.w.row_reads, bench.w.reads) = (row_reads, reads);
    sent.iter()
        .map(|it| String::from_utf8_lossy(&it.message.body).parse().unwrap())
        .collect()
}

fn receive_rest(bench: &mut Bench, received: &mut Vec<usize>) {
    bench.w.reads = true;
    set_health(&mut bench.w, ChannelHealth::Ready);
    select(bench, &[0, 1, 2], u32::MAX);
    for _ in 0..5 {
        received.extend(receive(bench));
        pass(bench, Duration::from_secs(1));
    }
}

fn put_number(bench: &mut Bench, number: usize) {
    let mut put = put("U", &number.to_string());
    put.descriptor.encoding = (number % 3).try_into().unwrap();
    bench.w.put(put);
}

#[test]
fn regression_a_recalled_message_returns_to_its_place_and_is_reported_to_an_operation() {
    for put in [put, put_np] {
        let mut bench = bench();
        select(&mut bench, &[0], 1);
        for text in ["first", "second"] {
            let mut put = put("U", text);
            put.descriptor.encoding = 0;
            bench.w.put(put);
        }
        assert_eq!(bench.waiting(), [1, 0, 0]);
        select(&mut bench, &[], 1);
        let last = bench.w.browse("U")[0].cursor.sequence;
        pass(&mut bench, 2 * MOVE_STALL);
        assert_eq!(bench.w.browse_texts("U"), ["first", "second"]);
        assert!(
            bench.w.browse("U")[0]
                .message
                .descriptor
                .properties
                .is_empty()
        );
        for (position, count) in [(last, 1), (Sequence::new(last.get() + 1), 0)] {
            let request = request::ArrivedAfter(position, vec![queue_name("U")]);
            let reply = bench.w.answer(C1, request).1;
            assert!(matches!(reply, Ok(Reply::QueueNames(it)) if it.len() == count));
        }
    }
}

/// One page of messages is back, and the rows of the last ten are being read.
fn half_recalled() -> Bench {
    let mut bench = uncached();
    select(&mut bench, &[0, 1, 2], u32::MAX);
    (0..SELECTION_ROWS_MAX + 10).for_each(|number| put_number(&mut bench, number));
    bench.w.reads = false;
    pass(&mut bench, 2 * MOVE_STALL);
    bench.w.read_rows();
    assert_eq!(bench.waiting(), [10, 0, 0]);
    bench
}

#[test]
fn regression_the_rest_of_a_recall_does_not_overtake_its_beginning() {
    for restarts in [false, true] {
        let mut bench = half_recalled();
        if restarts {
            bench.w.reads = true;
            bench.w.crash();
        }
        let mut received = receive(&mut bench);
        receive_rest(&mut bench, &mut received);
        assert_eq!(received, Vec::from_iter(0..SELECTION_ROWS_MAX + 10));
    }
}

#[test]
fn a_channel_that_waits_for_a_recall_goes_on_with_the_other_messages() {
    let mut bench = half_recalled();
    bench.w.put(put_at("QM2"));
    assert_eq!(bench.waiting(), [11, 0, 0]);
    let open = request::OpenSender {
        channel: channel_name("TO.QM2"),
        transmission_queue: queue_name(&transmission_queue("QM2")),
    };
    bench.w.answer(MCA, open).1.unwrap();
    let next = request::SenderGet {
        channel: channel_name("TO.QM2"),
        messages_max: 50,
        bytes_max: 1_000_000,
        fast: false,
        wait_until: bench.w.until(MOVE_STALL),
    };
    let id = bench.w.ask(MCA, next);
    bench.w.reads = true;
    bench.w.pass(Duration::ZERO);
    let reply = &bench.w.replies[&id].1;
    assert!(matches!(reply, Ok(Reply::Transmissions(messages, _)) if messages.len() == 1));
}

#[test]
fn each_selector_gets_its_messages_in_order_through_stalls_and_restarts() {
    for seed in 1..=8_u64 {
        let chance = &mut Chance(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let mut bench = if seed & 1 == 0 { bench() } else { uncached() };
        (bench.w.is_checked, bench.w.reads) = (false, false);
        let (mut count, mut received) = (0, Vec::new());
        for _ in 0..60 {
            match chance.below(16) {
                0..=1 => {
                    for _ in 0..chance.below(200) {
                        put_number(&mut bench, count);
                        count += 1;
                    }
                }
                2..=4 => {
                    let selected = Vec::from_iter((0..3).filter(|_| !chance.one_in(3)));
                    select(&mut bench, &selected, 1 << (2 * chance.below(8)));
                }
                5..=6 => received.extend(receive(&mut bench)),
                7 => pass(&mut bench, MOVE_STALL),
                8 if chance.one_in(3) => set_health(&mut bench.w, ChannelHealth::Retrying),
                8 => set_health(&mut bench.w, ChannelHealth::Ready),
                9 if chance.one_in(3) => bench.w.crash(),
                10..=14 if !bench.w.row_reads.is_empty() => bench.w.read_rows(),
                _ => pass(&mut bench, PRESENCE_INTERVAL),
            }
        }
        receive_rest(&mut bench, &mut received);
        assert_eq!(received.len(), count, "seed {seed}");
        for selector in 0..3 {
            let own = received.iter().copied().filter(|it| it % 3 == selector);
            assert!(own.eq((selector..count).step_by(3)), "seed {seed}");
        }
    }
}

#[test]
fn a_member_that_returns_gets_no_new_message_before_the_page_with_its_offer() {
    let announce = |bench: &mut Bench, member, encoding| {
        let mut presence = Presence::new(ClusterName::new("C").unwrap());
        let others = (0..2 * Page::ENTRIES).map(|n| queue_name(&format!("A{n}")));
        presence.offers = others.map(|name| (name, Offer::default())).collect();
        let filter = ConsumerFilter::new(MatchIds::default(), Some(by_encoding(encoding)));
        let offer = presence.offers.entry(queue_name("U")).or_default();
        (offer.room, offer.consumers) = (10, [(filter, Readiness::Waiting)].into());
        let request = request::SetPresence(qmgr_name(member), Some(Arc::new(presence)));
        bench.w.done(C1, request);
    };
    let mut bench = bench();
    set_health(&mut bench.w, ChannelHealth::Retrying);
    announce(&mut bench, "QM2", 0);
    // This one keeps the search of `U` going.
    announce(&mut bench, "QM3", 1);
    pass(&mut bench, MOVE_STALL);
    put_number(&mut bench, 0);
    set_health(&mut bench.w, ChannelHealth::Ready);
    pass(&mut bench, PRESENCE_INTERVAL);
    put_number(&mut bench, 3);
    assert_eq!(bench.waiting(), [0, 0, 0]);
    // A stream of presences does not keep the comparison at its first page.
    (0..2).for_each(|_| announce(&mut bench, "QM2", 0));
    assert_eq!(receive(&mut bench), [0, 3]);
}
