//! The invariants that the harness checks after each step.

use std::ops::Bound;

use ferrymq_objects::Queue;

use super::harness::World;
use crate::api::State;
use crate::requests::Pending;

impl World {
    /// What must hold between steps: the indexes and accounts agree with the messages.
    pub(super) fn check(&self) {
        let e = &self.engine;
        assert_eq!(
            e.dead_letter_statistics().imbalance(),
            0,
            "messages are conserved"
        );
        let filled = e.queues().filled((Bound::Unbounded, Bound::Unbounded));
        assert_eq!(
            filled.map(|(_, q)| q.depth()).sum::<u64>(),
            e.message_count()
        );
        // Also when only some definitions changed.
        for queue in e.queue_manager().queues.values() {
            if let Queue::Local(definition) = queue {
                let q = e.queues().get(definition.base.id).unwrap();
                assert_eq!(q.definition(), Some(definition));
                assert_eq!(
                    q.keeps_expired(),
                    e.catalog().keeps_failed(definition),
                    "{}",
                    q.name()
                );
            }
        }
        let unserved = e.queues().iter().filter(|q| q.definition().is_none());
        let unserved: Vec<_> = unserved.map(|q| q.id()).collect();
        assert!(
            unserved.iter().copied().eq(e.queues().unserved()),
            "{unserved:?}"
        );
        let (mut non_persistent, mut cached, mut available) = (0, 0, 0);
        let branches = e.transactions().branches();
        let prepared: Vec<_> = branches
            .units()
            .flat_map(|unit| unit.puts.clone())
            .collect();
        let mut spilled = 0;
        for q in e.queues().iter() {
            let id = q.id();
            let (mut uncommitted, mut taken, mut stuck, mut above) = (0, 0, 0, 0);
            let (mut shown, mut delayed) = (0, 0);
            assert_eq!(q.entries(Bound::Unbounded).count() as u64, q.depth());
            for (sequence, entry) in q.entries(Bound::Unbounded) {
                let message = e.bodies().memory().get(sequence);
                let memory = message.map(|m| crate::bodies::memory_bytes(m));
                assert!(message.is_none_or(|m| m.descriptor.message_id == entry.message_id));
                match entry.state {
                    State::Uncommitted => uncommitted += 1,
                    State::Locked => {
                        uncommitted += 1;
                        taken += 1;
                    }
                    State::Available => {
                        shown += 1;
                        if entry.expires_at.is_some() && !q.keeps_expired() {
                            available += 1;
                        }
                    }
                    State::Poison => {
                        stuck += 1;
                        assert!(q.poison().contains_key(&sequence));
                    }
                    State::Damaged => stuck += 1,
                    State::Fetching => taken += 1,
                    State::Delayed => {
                        delayed += 1;
                        let due = entry.due.unwrap();
                        assert!(e.queues().is_delayed_until(due, id, sequence));
                        if entry.expires_at.is_some() && !q.keeps_expired() {
                            available += 1;
                        }
                    }
                    State::Channel | State::Browsed => {}
                }
                let counts = entry.state != State::Delayed && q.triggers_with(entry.priority);
                above += u64::from(counts);
                if !entry.is_persistent() {
                    match e.bodies().memory().only_here(sequence) {
                        Some(message) => non_persistent += crate::bodies::memory_bytes(message),
                        None => {
                            assert!(self.disk.contains_key(&sequence), "it is somewhere");
                            spilled += 1;
                            cached += memory.unwrap_or(0);
                        }
                    }
                } else if e.bodies().memory().is_cached(sequence) {
                    cached += memory.expect("what is cached is in memory");
                } else {
                    assert!(memory.is_none() || entry.state == State::Uncommitted);
                }
                let written = self.rows.messages.contains_key(&(id, sequence));
                assert_eq!(
                    written,
                    entry.is_persistent()
                        && (entry.state != State::Uncommitted
                            || prepared.contains(&(id, sequence))),
                    "inv_c8: memory and rows agree on {id}/{sequence}"
                );
            }
            assert_eq!(
                (q.uncommitted(), q.taken(), q.stuck()),
                (uncommitted, taken, stuck)
            );
            if q.has_trigger() && !q.has_keys() && branches.counts().prepared == 0 {
                assert!([above, q.depth() - stuck - delayed].contains(&q.counted()));
            }
            assert_eq!(q.available_len(), shown);
        }
        let (records, rows): (Vec<&(_, _)>, Vec<_>) = self
            .rows
            .messages
            .keys()
            .partition(|(queue, _)| *queue == crate::transactions::BRANCH_QUEUE);
        assert_eq!(
            records.len() as u64,
            branches.counts().prepared + branches.counts().forced
        );
        for (queue, sequence) in rows {
            assert!(
                e.queues().entry(*queue, *sequence).is_some(),
                "a row without entry"
            );
        }
        let being_written: usize = self.spills.iter().map(Vec::len).sum();
        assert!(
            (spilled..=spilled + being_written).contains(&self.disk.len()),
            "what is on the disk is on a queue, or not confirmed"
        );
        assert_eq!(
            e.bodies().memory().unshared_bytes(),
            (non_persistent, cached)
        );
        assert_eq!(e.queues().expiring_count(), available);
        assert!(e.queues().facts_are_handled());
        for (id, pending) in e.requests().iter() {
            // A selector, or marks, may pass over what is there.
            if let Pending::Browse(p) = pending
                && p.walk.is_none()
                && !p.browse.marks.unmarked
                && let Some(q) = e.queues().get(p.queue)
                && q.browsers().in_order().contains(id)
            {
                let found = q.find(&p.wanted, p.after, &Default::default());
                assert_eq!(found, None, "a browse waits for what is there");
            }
        }
    }
}
