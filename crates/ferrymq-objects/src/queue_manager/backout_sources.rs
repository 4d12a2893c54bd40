//! Finds the queues whose `BOQNAME` leads to a queue, without reading all queues for each question.

use std::sync::{Mutex, MutexGuard, PoisonError};

use ferrymq_types::QueueName;
use imbl::OrdSet;
use imbl::ordmap::DiffItem;

use super::{ObjectMap, QueueManager};
use crate::queue::{DefinitionType, Queue};

/// The defined queues by their `BOQNAME` or `TARGET`. It follows the queues when it is asked, and is no part of the definitions.
#[derive(Debug, Default)]
pub struct Referrers(Mutex<Index>);

#[derive(Debug, Clone, Default)]
struct Index {
    /// The version that `by_target` describes.
    queues: ObjectMap<QueueName, Queue>,
    by_target: ObjectMap<QueueName, OrdSet<QueueName>>,
}

impl Referrers {
    fn lock(&self) -> MutexGuard<'_, Index> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Clone for Referrers {
    fn clone(&self) -> Self {
        Self(Mutex::new(self.lock().clone()))
    }
}

impl PartialEq for Referrers {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Referrers {}

impl Index {
    fn follow(&mut self, queues: &ObjectMap<QueueName, Queue>) {
        if self.queues.ptr_eq(queues) {
            return;
        }
        for change in self.queues.diff(queues) {
            let (name, old, new) = match change {
                DiffItem::Add(name, new) => (name, None, Some(new)),
                DiffItem::Update { old, new } => (new.0, Some(old.1), Some(new.1)),
                DiffItem::Remove(name, old) => (name, Some(old), None),
            };
            if let Some(target) = old.and_then(target_of)
                && let Some(names) = self.by_target.get_mut(target)
            {
                names.remove(name);
                if names.is_empty() {
                    self.by_target.remove(target);
                }
            }
            if let Some(target) = new.and_then(target_of) {
                let names = self.by_target.entry(target.clone()).or_default();
                names.insert(name.clone());
            }
        }
        self.queues = queues.clone();
    }

    fn of(&self, target: &QueueName) -> impl Iterator<Item = &QueueName> {
        self.by_target.get(target).into_iter().flatten()
    }
}

/// A model stands for its dynamic queues.
fn target_of(queue: &Queue) -> Option<&QueueName> {
    match queue {
        Queue::Local(local) if local.definition_type == DefinitionType::Predefined => {
            local.backout_requeue_name.as_ref()
        }
        Queue::Model(model) => model.template.backout_requeue_name.as_ref(),
        Queue::Alias(alias) => alias.target.as_ref(),
        Queue::Local(_) | Queue::Remote(_) => None,
    }
}

impl QueueManager {
    /// The local and model queues whose `BOQNAME` is this queue, or an alias of it.
    #[must_use]
    pub fn backout_sources(&self, name: &QueueName) -> Vec<QueueName> {
        let mut index = self.referrers.lock();
        index.follow(&self.queues);
        let is_alias = |it: &&QueueName| matches!(self.queues.get(*it), Some(Queue::Alias(_)));
        let through_aliases = index.of(name).filter(is_alias).flat_map(|it| index.of(it));
        let all = index.of(name).chain(through_aliases);
        all.filter(|it| !is_alias(it)).cloned().collect()
    }
}
