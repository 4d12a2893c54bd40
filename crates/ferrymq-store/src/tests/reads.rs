//! Batched reads, and the order of keys.

use std::sync::{Arc, Mutex};

use bytes::Bytes;

use ferrymq_types::{BodyId, Change, ObjectId, Sequence};

use super::InMemory;
use crate::body::{Places, read_adjacent};
use crate::conformance::{Harness, message};
use crate::overlay::BodyPlace;
use crate::{LogRead, Place, RowKey, StoreError, Table};

/// Records the length of each read. Incarnation 0 is recycled.
#[derive(Debug, Clone, Default)]
struct RecordingLog(Arc<Mutex<Vec<u32>>>);

impl LogRead for RecordingLog {
    fn read(&self, place: &Place) -> Result<Option<Bytes>, StoreError> {
        self.0.lock().unwrap().push(place.length);
        let bytes = (place.offset..)
            .take(place.length as usize)
            .map(|at| ((at + place.incarnation) % 251) as u8);
        Ok((place.incarnation > 0).then(|| bytes.collect()))
    }
}

/// Bodies are given as incarnation, offset and length.
#[track_caller]
fn check_reads(bodies: &[(u64, u64, u32)], expected: &[u32]) {
    let bodies = bodies
        .iter()
        .map(|&(incarnation, offset, length)| BodyPlace {
            places: Places::One(Place {
                segment: 1,
                incarnation,
                offset,
                length,
            }),
            checksum: 0,
        });
    let bodies: Vec<_> = bodies.collect();
    let bodies: Vec<_> = bodies.iter().collect();
    let log = RecordingLog::default();
    let together: Vec<_> = read_adjacent(&log, &bodies).map(Result::unwrap).collect();
    assert_eq!(*log.0.lock().unwrap(), expected);
    let singly: Vec<_> = bodies
        .iter()
        .map(|body| body.places.read(&log).unwrap())
        .collect();
    assert_eq!(together, singly);
}

#[test]
fn adjacent_bodies_share_one_read() {
    check_reads(&[(1, 100, 10), (1, 110, 0), (1, 4000, 100)], &[4000]);
    check_reads(&[(0, 0, 10), (0, 10, 10), (1, 20, 10)], &[20, 10]);
}

#[test]
fn distant_reordered_and_large_bodies_are_read_separately() {
    check_reads(&[(1, 0, 10), (1, 9000, 20)], &[10, 20]);
    check_reads(&[(1, 50, 10), (1, 0, 20), (1, 0, 20)], &[10, 20, 20]);
    check_reads(
        &[(1, 0, 10), (1, 10, 300_000), (1, 300_010, 5)],
        &[10, 300_000, 5],
    );
}

#[test]
fn keys_sort_like_their_bytes() {
    let mut keys = vec![Vec::new()];
    for length in [0, 1, 14, 15, 16, 39] {
        for (fill, last) in [(0, 0), (0, 1), (1, 0), (1, 255), (255, 1)] {
            keys.push([vec![fill; length], vec![last]].concat());
        }
    }
    for a in &keys {
        for b in &keys {
            assert_eq!(RowKey::new(a).cmp(&RowKey::new(b)), a.cmp(b));
        }
    }
}

#[test]
fn a_batch_finds_messages_in_the_rows_under_a_checkpoint_and_in_the_log() {
    let mut harness = Harness::new(InMemory::default());
    let queue = ObjectId::new(1);
    let four_from = |first: u8| {
        let bodies = (first..).zip([100, 0, 7, 300_000]);
        bodies
            .map(|(n, length)| message(1, n.into(), vec![n; length]))
            .collect()
    };
    harness.append_all(four_from(1));
    harness.checkpoint();
    harness.append_all(four_from(5));
    let _running = harness.store.begin_checkpoint().unwrap().unwrap();
    harness.append_all(four_from(9));
    harness.append(vec![
        Change::DeleteMessage {
            queue,
            sequence: Sequence::new(3),
        },
        Change::DeleteBody { id: BodyId::new(3) },
    ]);
    let reader = harness.store.reader();
    let sequences = [9, 10, 11, 1, 2, 3, 99, 4, 5, 6, 7, 8, 12].map(Sequence::new);
    let found = reader.fetch_many(queue, &sequences).unwrap();
    assert_eq!(found.iter().flatten().count(), 11);
    assert_eq!(found, sequences.map(|s| reader.fetch(queue, s).unwrap()));
}

#[test]
fn digests_do_not_depend_on_checkpoints() {
    let digests = |checkpoints: &[u64]| {
        let mut harness = Harness::new(InMemory::default());
        for round in 0..4 {
            let numbers = round * 700 + 1..=(round + 1) * 700;
            let body = |n: u64| {
                vec![
                    7;
                    if n == 5 {
                        300_000
                    } else {
                        usize::from(n.to_le_bytes()[0] % 9)
                    }
                ]
            };
            harness.append_all(numbers.map(|n| message(1, n, body(n))).collect());
            let consumed = round * 300 + 7;
            harness.append(vec![
                Change::DeleteMessage {
                    queue: ObjectId::new(1),
                    sequence: Sequence::new(consumed),
                },
                Change::DeleteBody {
                    id: BodyId::new(consumed),
                },
            ]);
            if checkpoints.contains(&round) {
                harness.checkpoint();
            }
        }
        [Table::Messages, Table::Bodies].map(|table| {
            let (mut rows, mut from) = (Vec::new(), Some(RowKey::EMPTY));
            while let Some(key) = from {
                let range = harness.store.reader().digests(table, &key).unwrap();
                assert!(range.rows.len() <= 2048);
                rows.extend(range.rows);
                from = range.next;
            }
            assert_eq!(rows.len(), 4 * 699);
            rows
        })
    };
    let in_the_log = digests(&[]);
    for checkpoints in [&[0][..], &[1], &[0, 2], &[3]] {
        assert!(digests(checkpoints) == in_the_log, "{checkpoints:?}");
    }
}
