//! The homes as one running queue manager has them, and the names that its applications keep here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ferrymq_objects::{HomeTable, Queue, QueueManager};
use ferrymq_types::{ClusterName, HomeKey, QueueName};
use parking_lot::Mutex;
use tokio::sync::watch;

/// The homes of a member's cluster, and its ordered queues.
#[derive(Debug)]
pub struct HomeView {
    cluster: ClusterName,
    table: Arc<HomeTable>,
    objects: Arc<QueueManager>,
    ordered: BTreeSet<QueueName>,
    has_homeless_queue: bool,
    /// The rows of `table` that have a successor.
    moving: HomeTable,
}

impl HomeView {
    /// Examines only the queues that have changed since `before`, unless the policies have.
    pub fn new(
        cluster: ClusterName,
        table: Arc<HomeTable>,
        objects: Arc<QueueManager>,
        before: Option<&Self>,
    ) -> Self {
        let mut moving = before.map(|it| it.moving.clone()).unwrap_or_default();
        let earlier = before.map(|it| Arc::clone(&it.table)).unwrap_or_default();
        for key in table.changed_since(&earlier) {
            let home = table.get(key).filter(|it| it.successor().is_some());
            moving.set(key.clone(), home.cloned());
        }
        let is_ordered =
            |queue: &Queue| matches!(queue, Queue::Local(q) if objects.is_ordered_in_cluster(q));
        let before = before.filter(|it| {
            it.objects.redelivery == objects.redelivery
                && it.objects.attributes == objects.attributes
        });
        let mut ordered: BTreeSet<QueueName> = BTreeSet::new();
        if let Some(before) = before {
            ordered.clone_from(&before.ordered);
            for (name, _, new) in objects.queues_changed_since(&before.objects) {
                ordered.remove(name);
                ordered.extend(new.is_some_and(is_ordered).then(|| name.clone()));
            }
        } else {
            let queues = objects.queues.values().filter(|queue| is_ordered(queue));
            ordered.extend(queues.map(|queue| queue.base().name.clone()));
        }
        Self {
            has_homeless_queue: ordered.iter().any(|name| table.of_queue(name).is_none()),
            cluster,
            table,
            objects,
            ordered,
            moving,
        }
    }

    pub const fn cluster(&self) -> &ClusterName {
        &self.cluster
    }

    pub const fn table(&self) -> &Arc<HomeTable> {
        &self.table
    }

    pub const fn moving(&self) -> &HomeTable {
        &self.moving
    }

    pub const fn objects(&self) -> &Arc<QueueManager> {
        &self.objects
    }

    pub const fn ordered(&self) -> &BTreeSet<QueueName> {
        &self.ordered
    }

    /// Whether some ordered queue has no home yet.
    pub const fn has_homeless_queue(&self) -> bool {
        self.has_homeless_queue
    }
}

type Holds = Mutex<BTreeMap<HomeKey, usize>>;

/// Counts as a use of a name that the engine does not know of, or not yet. A hand-over moves the name all the same.
#[derive(Debug)]
pub struct Hold {
    holds: Arc<Holds>,
    key: HomeKey,
}

impl Drop for Hold {
    fn drop(&mut self) {
        let mut counts = self.holds.lock();
        match counts.get_mut(&self.key) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(counts.remove(&self.key)),
        }
    }
}

/// A request that is sent after a view was read finds an engine that has that view.
#[derive(Debug, Default)]
pub struct LocalHomes {
    view: watch::Sender<Option<Arc<HomeView>>>,
    /// How far in the definitions' log the view is.
    index: watch::Sender<u64>,
    holds: Arc<Holds>,
}

impl LocalHomes {
    /// `None` outside a uniform cluster, and until all its nodes know homes.
    pub fn view(&self) -> Option<Arc<HomeView>> {
        self.view.borrow().clone()
    }

    pub fn table(&self) -> Option<Arc<HomeTable>> {
        self.view.borrow().as_ref().map(|view| view.table.clone())
    }

    pub fn watch(&self) -> watch::Receiver<Option<Arc<HomeView>>> {
        self.view.subscribe()
    }

    pub fn index(&self) -> u64 {
        *self.index.borrow()
    }

    /// Resolves when the queue manager has the definitions and homes up to `index`.
    pub async fn reached(&self, index: u64) {
        let mut current = self.index.subscribe();
        // It cannot fail while `self` has the sender.
        drop(current.wait_for(|at| *at >= index).await);
    }

    pub fn publish(&self, view: Option<HomeView>, index: u64) {
        self.view.send_replace(view.map(Arc::new));
        self.index.send_replace(index);
    }

    pub fn hold(&self, key: &HomeKey) -> Hold {
        *self.holds.lock().entry(key.clone()).or_default() += 1;
        Hold {
            holds: self.holds.clone(),
            key: key.clone(),
        }
    }

    pub fn is_held(&self, key: &HomeKey) -> bool {
        self.holds.lock().contains_key(key)
    }
}
