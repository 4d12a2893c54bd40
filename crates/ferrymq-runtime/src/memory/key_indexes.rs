//! Reserves memory for the index that a new `ORDERKEY` builds over the messages of its queue.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use ferrymq_proto::member_v1::PlanRun;
use ferrymq_types::{QueueManagerName, QueueName};
use parking_lot::Mutex;

use super::{MIB, Memory, REFUSE_PERCENT};

/// What the index takes for each message, and for each distinct key.
const MESSAGE_BYTES: u64 = 32;
const KEY_BYTES: u64 = 280;

/// A generous time to read the key of one message. Once all are read, the index is part of the measured use.
const SCAN_MICROS: u64 = 20;

/// How long an expired reservation still counts for its own plan.
const PLAN_CHECK_MAX: Duration = Duration::from_secs(600);

type Place = (QueueManagerName, QueueName);

/// The plan that asks, unless a single command does, and the queue.
type Claim = (Option<PlanRun>, Place);

/// The bytes of the indexes that may still be growing, and until when.
#[derive(Debug, Default)]
pub(super) struct KeyIndexes(Mutex<BTreeMap<Claim, (u64, Instant)>>);

impl KeyIndexes {
    /// Fails with the part of `free` that other queues have left.
    fn reserve(
        &self,
        (plan, place): Claim,
        (bytes, until): (u64, Instant),
        free: u64,
        now: Instant,
    ) -> Result<(), u64> {
        let mut all = self.0.lock();
        all.retain(|_, (_, until)| now < *until + PLAN_CHECK_MAX);
        let counted = all.iter().filter(|((run, other), (_, until))| {
            let is_same_plan = run.is_some() && *run == plan;
            let may_be_growing = now < *until && !run.is_some_and(|it| it.is_dry_run);
            *other != place && (is_same_plan || may_be_growing)
        });
        let others = BTreeMap::from_iter(counted.map(|((_, other), (bytes, _))| (other, *bytes)));
        let free = free.saturating_sub(others.values().sum());
        if bytes > free {
            return Err(free);
        }
        if now < until {
            all.insert((plan, place), (bytes, until));
        }
        Ok(())
    }
}

impl Memory {
    /// Fails with the cause if an index of so many messages and keys would stop puts. What a dry run reserves counts only for it.
    pub fn reserve_key_index(
        &self,
        place: Place,
        messages: u64,
        keys: u64,
        plan: Option<PlanRun>,
    ) -> Result<(), String> {
        let (bytes, now) = (messages * MESSAGE_BYTES + keys * KEY_BYTES, Instant::now());
        let until = now + Duration::from_micros(messages * SCAN_MICROS);
        let free = (self.limit / 100 * REFUSE_PERCENT).saturating_sub(self.used());
        self.key_indexes.reserve((plan, place), (bytes, until), free, now).map_err(|free| {
            let (needed, free) = (bytes.div_ceil(MIB), free / MIB);
            format!("at depth {messages} its index needs up to {needed} MiB, and {free} MiB are free")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(queue: &str) -> Place {
        (
            QueueManagerName::new("QM1").unwrap(),
            QueueName::new(queue).unwrap(),
        )
    }

    #[test]
    fn indexes_that_grow_together_share_the_free_memory() {
        let (indexes, start) = (KeyIndexes::default(), Instant::now());
        let end = start + Duration::from_secs(1);
        let reserve_for =
            |plan, queue: &str, now| indexes.reserve((plan, place(queue)), (60, end), 100, now);
        for dry_run in [1, 2].map(|number| {
            Some(PlanRun {
                number,
                is_dry_run: true,
            })
        }) {
            assert_eq!(reserve_for(dry_run, "B", start), Ok(()));
            assert_eq!(reserve_for(dry_run, "A", start), Err(40));
        }
        let reserve = |queue, now| reserve_for(None, queue, now);
        assert_eq!(reserve("A", start), Ok(()));
        assert_eq!(reserve("A", start), Ok(()));
        assert_eq!(reserve("B", start), Err(40));
        assert_eq!(reserve("B", end), Ok(()));
    }

    #[test]
    fn regression_a_slow_plan_adds_up_its_indexes() {
        for is_dry_run in [false, true] {
            let (indexes, start) = (KeyIndexes::default(), Instant::now());
            let reserve = |number, queue, second| {
                let now = start + Duration::from_secs(second);
                let claim = (Some(PlanRun { number, is_dry_run }), place(queue));
                indexes.reserve(claim, (60, now + Duration::from_secs(1)), 100, now)
            };
            assert_eq!(reserve(1, "A", 0), Ok(()));
            assert_eq!(reserve(2, "B", 0).is_ok(), is_dry_run);
            assert_eq!(reserve(1, "B", 60), Err(40));
            assert_eq!(reserve(3, "B", 60), Ok(()));
        }
    }
}
