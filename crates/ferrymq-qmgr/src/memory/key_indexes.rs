//! Reserves memory for the index that a new `ORDERKEY` builds over the messages of its queue.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use ferrymq_types::{QueueManagerName, QueueName};

use super::{MIB, Memory, REFUSE_PERCENT};

/// What the index takes for each message, and for each distinct key.
const MESSAGE_BYTES: u64 = 32;
const KEY_BYTES: u64 = 280;

/// A generous time to read the key of one message. Once all are read, the index is part of the measured use.
const SCAN_MICROS: u64 = 20;

type Place = (QueueManagerName, QueueName);

/// The number of the dry run that asks, if it is one, and the queue.
type Claim = (Option<u64>, Place);

/// The bytes of the indexes that may still be growing, and until when.
#[derive(Debug, Default)]
pub(super) struct KeyIndexes(Mutex<BTreeMap<Claim, (u64, Instant)>>);

impl KeyIndexes {
    /// Fails with the part of `free` that other queues have left.
    fn reserve(
        &self,
        (dry_run, place): Claim,
        (bytes, until): (u64, Instant),
        free: u64,
        now: Instant,
    ) -> Result<(), u64> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, (_, until)| now < *until);
        let counted = all
            .iter()
            .filter(|((run, other), _)| *other != place && (run.is_none() || *run == dry_run));
        let others = BTreeMap::from_iter(counted.map(|((_, other), (bytes, _))| (other, *bytes)));
        let free = free.saturating_sub(others.values().sum());
        if bytes > free {
            return Err(free);
        }
        if now < until {
            all.insert((dry_run, place), (bytes, until));
        }
        Ok(())
    }
}

impl Memory {
    /// Fails with the cause if an index of so many messages and keys would stop puts. What a dry run reserves counts only for it.
    pub(crate) fn reserve_key_index(
        &self,
        place: Place,
        messages: u64,
        keys: u64,
        dry_run: Option<u64>,
    ) -> Result<(), String> {
        let (bytes, now) = (messages * MESSAGE_BYTES + keys * KEY_BYTES, Instant::now());
        let until = now + Duration::from_micros(messages * SCAN_MICROS);
        let free = (self.limit / 100 * REFUSE_PERCENT).saturating_sub(self.used());
        self.key_indexes.reserve((dry_run, place), (bytes, until), free, now).map_err(|free| {
            let (needed, free) = (bytes.div_ceil(MIB), free / MIB);
            format!("at depth {messages} its index needs up to {needed} MiB, and {free} MiB are free")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indexes_that_grow_together_share_the_free_memory() {
        let (indexes, start) = (KeyIndexes::default(), Instant::now());
        let end = start + Duration::from_secs(1);
        let reserve_for = |dry_run, queue: &str, now| {
            let place = (
                QueueManagerName::new("QM1").unwrap(),
                QueueName::new(queue).unwrap(),
            );
            indexes.reserve((dry_run, place), (60, end), 100, now)
        };
        for dry_run in [Some(1), Some(2)] {
            assert_eq!(reserve_for(dry_run, "B", start), Ok(()));
            assert_eq!(reserve_for(dry_run, "A", start), Err(40));
        }
        let reserve = |queue, now| reserve_for(None, queue, now);
        assert_eq!(reserve("A", start), Ok(()));
        assert_eq!(reserve("A", start), Ok(()));
        assert_eq!(reserve("B", start), Err(40));
        assert_eq!(reserve("B", end), Ok(()));
    }
}
