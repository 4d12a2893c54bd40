#![allow(clippy::arithmetic_side_effects, reason = "tests")]

use ferrymq_types::{CorrelationId, Epoch, MessageDescriptor, QueueManagerName};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::*;
use crate::api::MatchIds;
use crate::packed::use_tiny_pages;
use crate::work::count_work;

fn random(n: u64, field: u64) -> u64 {
    xxh3_64_with_seed(&n.to_le_bytes(), field)
}

fn random_id(n: u64) -> [u8; 24] {
    let words = [0, 1, 2].map(|word| random(n, word).to_le_bytes());
    words.as_flattened().try_into().unwrap()
}

/// Message `n` of a queue that gets a quarter of its queue manager's puts.
fn native(n: u64) -> (Key, Entry) {
    let number = n * 4 + random(n, 3) % 4 + 1;
    let name = QueueManagerName::new("QM1").unwrap();
    let descriptor = MessageDescriptor {
        message_id: MessageId::generate(&name, Epoch::new(1), number),
        put_time: Timestamp::from_millis((1 << 40) + n),
        persistence: Persistence::Persistent,
        ..MessageDescriptor::default()
    };
    let length = u32::try_from(random(n, 4) % 2000).unwrap();
    let body = BodyId::new(number);
    let mut entry = crate::entry::entry_of(&descriptor, body, length, State::Available);
    entry.position = Position::new(number);
    let sequence = Sequence::new(number);
    (Key { rank: 9, sequence }, entry)
}

fn jms(n: u64) -> (Key, Entry) {
    let (mut key, mut entry) = native(n);
    entry.message_id = MessageId::new(random_id(n));
    entry.correlation = hash_id(&random_id(!n));
    entry.expires_at = Some(Timestamp::from_millis((1 << 41) + n));
    key.rank = u8::try_from(random(n, 5) % 2).unwrap();
    entry.priority = Priority::new(9 - key.rank).unwrap();
    (key, entry)
}

fn filled(depth: u64, message: impl Fn(u64) -> (Key, Entry)) -> RestingMessages {
    let mut index = RestingMessages::default();
    for (key, entry) in (0..depth).map(message) {
        index.insert(key, &entry);
    }
    index
}

fn bytes(index: &RestingMessages) -> usize {
    index.ranks.iter().map(Packed::bytes).sum::<usize>()
        + index.special.bytes()
        + index.expires_at.bytes()
        + index.aliases.bytes()
        + index.by_message_id.bytes()
        + index.by_correlation.bytes()
}

#[test]
fn a_further_message_of_a_deep_queue_takes_few_bytes() {
    use_tiny_pages(false);
    for (message, limit) in [(native as fn(u64) -> _, 12), (jms, 54)] {
        let [small, large] = [4_000, 24_000].map(|depth| bytes(&filled(depth, message)));
        let each = (large - small) / 20_000;
        assert!(each <= limit, "{each} bytes");
    }
}

#[test]
fn a_get_by_id_touches_no_more_at_ten_times_the_depth() {
    let [small, large] = [500, 5_000].map(|depth| {
        let mut index = filled(depth, jms);
        let get = |n: u64| {
            let wanted = Wanted::new(MatchIds {
                message_id: (n & 1 == 0).then(|| MessageId::new(random_id(n))),
                correlation_id: Some(CorrelationId::new(random_id(!n))),
                ..MatchIds::default()
            });
            let (key, _) = jms(n);
            assert_eq!(index.find(&wanted, None, &BTreeSet::new()), Some(key));
            assert!(index.remove(key.sequence).is_some());
        };
        count_work(|| (depth / 2..).take(100).for_each(get)).1
    });
    assert!(large * 10 <= small * 11, "{small} and {large}");
}

#[test]
fn every_field_survives_packing() {
    let message = |n| {
        let (key, mut entry) = if n % 7 < 3 { native(n) } else { jms(n) };
        let is = |field| random(n, field) & 1 == 0;
        let number = |field| u32::try_from(random(n, field) >> 32).unwrap();
        (entry.failed, entry.is_demoted, entry.reports_expiry) = (is(6), is(7), is(8));
        if is(9) {
            entry.body = BodyId::new(random(n, 10));
            (entry.backout_count, entry.journaled_count) = (number(11), number(12));
        }
        if is(13) {
            (entry.aliases.message_id, entry.aliases.correlation) = (number(14), number(15));
            entry.persistence = Persistence::NonPersistent;
        }
        (key, entry)
    };
    let mut index = filled(500, |n| message(n * 7 % 500));
    for (key, entry) in (0..500).map(message) {
        let removed = index.remove(key.sequence).unwrap();
        assert_eq!(format!("{removed:?}"), format!("{entry:?}"));
    }
    assert_eq!(bytes(&index), 0);
}

#[test]
fn messages_without_correlation_ids_are_filed_in_one_pass() {
    let mut index = filled(900, native);
    let ((), work) = count_work(|| index.file_all());
    assert!(work < 1_000, "{work}");
    assert_eq!(index.by_message_id.len(), 900);
}
