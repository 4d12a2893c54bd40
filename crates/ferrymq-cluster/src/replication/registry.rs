//! What the tasks of replicas share with the rest of the node.

use std::collections::BTreeMap;

use ferrymq_replica::ReplicaStore;
use ferrymq_runtime::engine_thread::handle::CopyStore;
use ferrymq_types::QueueManagerName;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use super::ReplicationStatus;
use super::copies::CopySummary;

/// An operator's request to the task of a replica.
#[derive(Debug)]
pub(super) enum Order {
    Switch {
        to: Option<String>,
        done: oneshot::Sender<Result<String, String>>,
    },
    Recover {
        done: oneshot::Sender<Result<(), String>>,
    },
}

/// Why a replica's store cannot be trusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    Damaged,
    /// It differs from the other replicas.
    Diverged,
}

#[derive(Debug, Default)]
struct Entry {
    status: Option<ReplicationStatus>,
    has_been_standby: bool,
    /// Open while a task holds the replica.
    orders: Option<mpsc::Sender<Order>>,
    /// Set while the replica's store is open.
    open: Option<(ReplicaStore, CopyStore)>,
    /// What the store held when it was last examined or closed.
    closed_copy: Option<CopySummary>,
    problem: Option<String>,
    /// The number of faulty stores since the node started.
    faults: BTreeMap<Fault, u64>,
    /// Whether `faults` includes the present store.
    is_fault_counted: bool,
}

impl Entry {
    fn is_held(&self) -> bool {
        self.orders
            .as_ref()
            .is_some_and(|orders| !orders.is_closed())
    }
}

/// The replicated queue managers of the cluster, with or without a replica here.
#[derive(Debug, Default)]
pub struct Registry(Mutex<BTreeMap<QueueManagerName, Entry>>);

impl Registry {
    fn with<T>(&self, name: &QueueManagerName, change: impl FnOnce(&mut Entry) -> T) -> T {
        change(self.0.lock().entry(name.clone()).or_default())
    }

    /// Makes the caller the task of a replica until it drops the receiver; `None` if there is one already.
    pub(super) fn claim(&self, name: &QueueManagerName) -> Option<mpsc::Receiver<Order>> {
        self.with(name, |entry| {
            (!entry.is_held()).then(|| {
                let (orders, receiver) = mpsc::channel(1);
                entry.orders = Some(orders);
                receiver
            })
        })
    }

    pub(super) fn held(&self) -> Vec<QueueManagerName> {
        let entries = self.0.lock();
        let held = entries.iter().filter(|(_, entry)| entry.is_held());
        held.map(|(name, _)| name.clone()).collect()
    }

    /// Without a task the order is dropped, which its sender notices.
    pub(super) async fn send(&self, name: &QueueManagerName, order: Order) {
        let orders = self.0.lock().get(name).and_then(|e| e.orders.clone());
        if let Some(orders) = orders {
            drop(orders.send(order).await);
        }
    }

    /// Waits until the tasks of all replicas have ended.
    pub async fn stopped(&self) {
        let all: Vec<_> = self
            .0
            .lock()
            .values()
            .filter_map(|e| e.orders.clone())
            .collect();
        for orders in all {
            orders.closed().await;
        }
    }

    /// Waits until the task of a deleted queue manager's replica has ended, and drops what is known of it.
    pub(super) async fn forget(&self, name: &QueueManagerName) {
        let orders = self.0.lock().get(name).and_then(|e| e.orders.clone());
        if let Some(orders) = orders {
            orders.closed().await;
        }
        self.0.lock().remove(name);
    }

    pub(super) fn status(&self, name: &QueueManagerName) -> Option<ReplicationStatus> {
        self.0.lock().get(name)?.status.clone()
    }

    pub(super) fn set_status(&self, name: &QueueManagerName, status: ReplicationStatus) {
        self.with(name, |entry| entry.status = Some(status));
    }

    /// Returns whether it is the first time.
    pub(super) fn note_standby(&self, name: &QueueManagerName) -> bool {
        self.with(name, |entry| {
            !std::mem::replace(&mut entry.has_been_standby, true)
        })
    }

    /// Whether another replica has led the group since this node started.
    pub fn has_been_standby(&self, name: &QueueManagerName) -> bool {
        self.0
            .lock()
            .get(name)
            .is_some_and(|it| it.has_been_standby)
    }

    /// Copies the store of a replica, if that is open.
    pub(crate) fn copier(&self, name: &QueueManagerName) -> Option<CopyStore> {
        Some(self.0.lock().get(name)?.open.as_ref()?.1.clone())
    }

    pub fn store(&self, name: &QueueManagerName) -> Option<ReplicaStore> {
        Some(self.0.lock().get(name)?.open.as_ref()?.0.clone())
    }

    /// The replicas whose stores are open, by name.
    pub(super) fn open(&self) -> Vec<QueueManagerName> {
        let entries = self.0.lock();
        let open = entries.iter().filter(|(_, entry)| entry.open.is_some());
        open.map(|(name, _)| name.clone()).collect()
    }

    pub(super) fn is_open(&self, name: &QueueManagerName) -> bool {
        self.copier(name).is_some()
    }

    pub(super) fn set_open(
        &self,
        name: &QueueManagerName,
        open: Option<(ReplicaStore, CopyStore)>,
    ) {
        self.with(name, |entry| entry.open = open);
    }

    pub(super) fn closed_copy(&self, name: &QueueManagerName) -> Option<CopySummary> {
        self.0.lock().get(name)?.closed_copy
    }

    pub(super) fn set_closed_copy(&self, name: &QueueManagerName, copy: CopySummary) {
        self.with(name, |entry| entry.closed_copy = Some(copy));
    }

    /// Counts each store once, however often its fault is found.
    pub(super) fn count_fault(&self, name: &QueueManagerName, fault: Fault) {
        self.with(name, |entry| {
            if !std::mem::replace(&mut entry.is_fault_counted, true) {
                *entry.faults.entry(fault).or_default() += 1;
            }
        });
    }

    pub fn faults(&self, name: &QueueManagerName, fault: Fault) -> u64 {
        self.with(name, |entry| entry.faults.get(&fault).copied().unwrap_or(0))
    }

    /// The store was set aside or deleted.
    pub(super) fn store_removed(&self, name: &QueueManagerName) {
        self.with(name, |entry| {
            entry.closed_copy = Some(CopySummary::EMPTY);
            entry.is_fault_counted = false;
        });
    }

    pub(super) fn problem(&self, name: &QueueManagerName) -> Option<String> {
        self.0.lock().get(name)?.problem.clone()
    }

    /// Returns whether the problem has changed.
    pub(super) fn set_problem(&self, name: &QueueManagerName, problem: Option<&str>) -> bool {
        let before = self.with(name, |entry| {
            std::mem::replace(&mut entry.problem, problem.map(str::to_owned))
        });
        before.as_deref() != problem
    }

    /// What is wrong with the replicas of this node.
    pub fn problems(&self) -> Vec<String> {
        let describe = |(name, entry): (&QueueManagerName, &Entry)| {
            let status = entry.status.as_ref().filter(|_| entry.is_held());
            let of_group = status.and_then(|status| match status {
                ReplicationStatus { quorum: false, .. } => {
                    Some("no majority of its replicas is reachable")
                }
                _ if status.settled && status.replicas.iter().all(|r| r.in_sync) => None,
                _ => Some("not all replicas are in sync"),
            });
            let slow = entry
                .open
                .as_ref()
                .and_then(|(store, _)| store.health().slow);
            let own = entry.problem.as_deref().or(slow.as_deref());
            Some(format!("{name}: {}", own.or(of_group)?))
        };
        self.0.lock().iter().filter_map(describe).collect()
    }
}
