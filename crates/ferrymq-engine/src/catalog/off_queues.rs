//! The queues that a `BOQNAME` names, directly or through an alias. Messages do not expire there (invariant D7).

use ferrymq_objects::{Queue, QueueManager};
use ferrymq_types::QueueName;

use crate::work::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct OffQueues {
    /// How many local and model queues have each name as their `BOQNAME`.
    named: BTreeMap<QueueName, usize>,
    /// How many aliases among `named` have each target.
    aliased: BTreeMap<QueueName, usize>,
    /// The names that have entered or left either map.
    changed: Vec<QueueName>,
}

fn backout_queue(queue: &Queue) -> Option<&QueueName> {
    match queue {
        Queue::Local(local) => local.backout_requeue_name.as_ref(),
        Queue::Model(model) => model.template.backout_requeue_name.as_ref(),
        Queue::Remote(_) | Queue::Alias(_) => None,
    }
}

fn target(queue: &Queue) -> Option<&QueueName> {
    match queue {
        Queue::Alias(alias) => alias.target.as_ref(),
        Queue::Local(_) | Queue::Remote(_) | Queue::Model(_) => None,
    }
}

/// Returns whether the name has entered or left `counts`.
fn add(counts: &mut BTreeMap<QueueName, usize>, name: &QueueName, uses: isize) -> bool {
    let before = counts.remove(name).unwrap_or(0);
    let after = before.saturating_add_signed(uses);
    if after > 0 {
        counts.insert(name.clone(), after);
    }
    before == 0 || after == 0
}

impl OffQueues {
    pub(super) fn of(qmgr: &QueueManager) -> Self {
        let mut all = Self::default();
        for queue in qmgr.queues.values() {
            all.count_name(qmgr, queue, 1);
        }
        all.changed = Vec::new();
        all
    }

    pub(super) fn contains(&self, name: &QueueName) -> bool {
        self.named.contains_key(name) || self.aliased.contains_key(name)
    }

    /// `queue` is about to be added to `qmgr` (`uses` is 1), or has been removed from it (-1).
    pub(super) fn count(&mut self, qmgr: &QueueManager, queue: &Queue, uses: isize) {
        self.count_name(qmgr, queue, uses);
        if self.named.contains_key(&queue.base().name) {
            self.count_target(Some(queue), uses);
        }
    }

    pub(super) fn next_changed(&mut self) -> Option<QueueName> {
        self.changed.pop()
    }

    fn count_name(&mut self, qmgr: &QueueManager, queue: &Queue, uses: isize) {
        if let Some(name) = backout_queue(queue)
            && add(&mut self.named, name, uses)
        {
            self.changed.push(name.clone());
            self.count_target(qmgr.queues.get(name), uses);
        }
    }

    fn count_target(&mut self, alias: Option<&Queue>, uses: isize) {
        if let Some(name) = alias.and_then(target)
            && add(&mut self.aliased, name, uses)
        {
            self.changed.push(name.clone());
        }
    }
}
