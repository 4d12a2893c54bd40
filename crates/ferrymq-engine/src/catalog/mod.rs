//! The definitions in force, the limits, and whether new work is accepted.
//!
//! Invariants:
//! - The definitions are those made by commands, plus every dynamic queue whose name they leave free.
//! - Ids of dynamic queues never collide with ids of defined objects.
//! - Quiescing and draining last until the queue manager stops.

mod dynamic;
mod homes;
mod off_queues;
mod presentation;
mod private;
mod putters;

use std::sync::Arc;

use ferrymq_objects::{
    CHANNEL_INITIATION_QUEUE, HomeTable, LocalQueue, Queue, QueueManager, Target, Usage,
    changed_keys,
};
use ferrymq_types::{FailureRecord, HOPS_MAX, ObjectId, QueueName, ReasonCode};

use crate::api::{Failure, PutAdmission};
use crate::entry::ROW_BYTES;
use crate::limits::{Limits, MANAGED_QUEUES_MAX};
use crate::work::{BTreeMap, BTreeSet, Bookmark, Page, counted};
use dynamic::Dynamic;
use off_queues::OffQueues;
use private::Owners;
use putters::Putters;

pub(crate) use dynamic::ID_BIT;
pub(crate) use private::{NameFormat, Owner};
pub(crate) use putters::presume_putter;

#[derive(Debug)]
pub(crate) struct Catalog {
    /// The definitions in force: those of commands and of dynamic queues.
    qmgr: Arc<QueueManager>,
    /// Those of commands alone.
    defined: Arc<QueueManager>,
    putters: Putters,
    limits: Limits,
    homes: Option<Arc<HomeTable>>,
    /// The version that the cluster has enabled, or 0 until the runtime reports it. Fields of version 13 are always stored.
    command_version: u32,
    puts_allowed: bool,
    /// Bytes of the journal that retried publications may still take.
    retry_room: u64,
    /// The queue manager is to stop and lets what is under way end.
    quiescing: bool,
    /// Applications may put no new messages.
    draining: bool,
    admission: PutAdmission,
    /// Dynamic queues, be they served or not.
    dynamic: BTreeMap<ObjectId, Dynamic>,
    dynamic_names: BTreeSet<(QueueName, ObjectId)>,
    /// Those whose name a definition has taken.
    shadowed: BTreeSet<ObjectId>,
    /// Those that are or were transmission queues.
    transmitting: BTreeSet<ObjectId>,
    /// How many of them are managed queues of subscriptions, which have their own limit.
    managed: usize,
    managed_max: usize,
    owners: Owners,
    /// The names of dynamic queues whose MQ names may also stand for other names.
    long_names: Arc<std::collections::BTreeSet<QueueName>>,
    /// The names that applications chose for permanent dynamic queues, up to a limit.
    chosen_names: Arc<std::collections::BTreeSet<QueueName>>,
    off_queues: OffQueues,
}

/// The queues that new definitions concern.
#[derive(Debug, Default)]
pub(crate) struct ChangedQueues {
    pub(crate) names: BTreeSet<QueueName>,
    /// The local queues that had or have these names.
    pub(crate) ids: BTreeSet<ObjectId>,
}

impl Catalog {
    pub(crate) fn new(qmgr: Arc<QueueManager>) -> Self {
        Self {
            off_queues: OffQueues::of(&qmgr),
            defined: Arc::clone(&qmgr),
            putters: Putters::new(Arc::clone(&qmgr)),
            qmgr,
            limits: Limits::default(),
            homes: None,
            command_version: 0,
            puts_allowed: true,
            retry_room: u64::MAX,
            quiescing: false,
            draining: false,
            admission: PutAdmission::default(),
            dynamic: BTreeMap::new(),
            dynamic_names: BTreeSet::new(),
            shadowed: BTreeSet::new(),
            transmitting: BTreeSet::new(),
            managed: 0,
            managed_max: MANAGED_QUEUES_MAX,
            owners: Owners::default(),
            long_names: Arc::default(),
            chosen_names: Arc::default(),
        }
    }

    pub(crate) const fn qmgr(&self) -> &Arc<QueueManager> {
        &self.qmgr
    }

    pub(crate) const fn long_names(&self) -> &Arc<std::collections::BTreeSet<QueueName>> {
        &self.long_names
    }

    pub(crate) const fn chosen_names(&self) -> &Arc<std::collections::BTreeSet<QueueName>> {
        &self.chosen_names
    }

    pub(crate) const fn limits(&self) -> &Limits {
        &self.limits
    }

    pub(crate) const fn command_version(&self) -> u32 {
        self.command_version
    }

    pub(crate) fn raise_command_version(&mut self, version: u32) {
        self.command_version = self.command_version.max(version);
    }

    /// The name of a queue as rows have it: in full.
    pub(crate) fn storable(&self, name: &QueueName) -> QueueName {
        if name.has_two_forms() {
            // A queue here may have another name with the same hash.
            name.clone()
        } else {
            self.qmgr.full_name(name).clone()
        }
    }

    /// Completes the queue names in the record of an arriving message.
    pub(crate) fn complete_record_names(&self, record: &mut FailureRecord) {
        let current = record.current.iter_mut().map(|death| &mut death.queue);
        for name in current.chain(record.deaths.iter_mut().map(|past| &mut past.queue)) {
            *name = self.storable(name);
        }
    }

    /// 2031 if a message of this length cannot be stored. A temporary queue asks before it takes a persistent message, which may fail.
    pub(crate) const fn check_storable(&self, length: u64) -> Result<(), ReasonCode> {
        if length.saturating_add(ROW_BYTES) > self.limits.write_set_bytes_max {
            return Err(ReasonCode::MSG_TOO_BIG_FOR_Q_MGR);
        }
        Ok(())
    }

    /// Whether the disk has room for persistent messages.
    pub(crate) const fn puts_allowed(&self) -> bool {
        self.puts_allowed
    }

    pub(crate) const fn is_quiescing(&self) -> bool {
        self.quiescing
    }

    pub(crate) const fn is_draining(&self) -> bool {
        self.draining
    }

    pub(crate) const fn admission(&self) -> PutAdmission {
        self.admission
    }

    pub(crate) const fn admit_puts(&mut self, admission: PutAdmission) {
        self.admission = admission;
    }

    pub(crate) fn set_limits(&mut self, limits: Limits) {
        self.limits = limits;
    }

    pub(crate) fn allow_puts(&mut self, allowed: bool) {
        self.puts_allowed = allowed;
    }

    pub(crate) const fn retry_room(&self) -> u64 {
        self.retry_room
    }

    pub(crate) const fn set_retry_room(&mut self, bytes: u64) {
        self.retry_room = bytes;
    }

    pub(crate) fn quiesce(&mut self) {
        self.quiescing = true;
    }

    pub(crate) const fn drain(&mut self) {
        self.draining = true;
    }

    pub(crate) fn local_of(&self, name: &QueueName) -> Result<ObjectId, Failure> {
        self.local(name).map_err(|reason| Failure::of(reason, name))
    }

    pub(crate) fn transmission_queue(&self, name: &QueueName) -> Result<ObjectId, Failure> {
        match self.qmgr.queue(name) {
            Some(Queue::Local(q)) if q.usage == Usage::Transmission => Ok(q.base.id),
            Some(Queue::Local(_)) => Err(Failure::of(ReasonCode::XMIT_Q_USAGE_ERROR, name)),
            Some(Queue::Remote(_) | Queue::Alias(_) | Queue::Model(_)) => {
                Err(Failure::of(ReasonCode::XMIT_Q_TYPE_ERROR, name))
            }
            None => Err(Failure::of(ReasonCode::UNKNOWN_XMIT_Q, name)),
        }
    }

    /// Whether backout queues lead from one queue to another; so does a way that is longer than any message goes by itself.
    pub(crate) fn leads_to(&self, from: &LocalQueue, to: ObjectId) -> bool {
        let mut at = from;
        for _ in 0..HOPS_MAX {
            if at.base.id == to {
                return true;
            }
            match self.next_of(at) {
                Some(next) => at = next,
                None => return false,
            }
        }
        true
    }

    /// The backout queue of a queue, whether or not it takes a message now.
    pub(crate) fn next_of(&self, queue: &LocalQueue) -> Option<&LocalQueue> {
        let name = queue.backout_requeue_name.as_ref()?;
        let me = &self.qmgr.attributes.name;
        match self.qmgr.resolve_for_output(name, Some(me)).ok()?.target {
            Target::Local(local) => Some(local),
            Target::Remote { .. } | Target::Cluster(_) => None,
        }
    }

    /// 2161 for a call that is not to be done while the queue manager quiesces.
    pub(crate) fn check_quiescing(&self, fail_if_quiescing: bool) -> Result<(), Failure> {
        if self.quiescing && fail_if_quiescing {
            return Err(ReasonCode::Q_MGR_QUIESCING.into());
        }
        Ok(())
    }

    /// The next queue that may have become a backout queue, or ceased to be one.
    pub(crate) fn next_reclassified(&mut self) -> Option<QueueName> {
        self.off_queues.next_changed()
    }

    /// Changes one of the definitions in force.
    fn set_queue(&mut self, name: &QueueName, queue: Option<Queue>) {
        let qmgr = Arc::make_mut(&mut self.qmgr);
        if let Some(old) = qmgr.queues.remove(name) {
            self.off_queues.count(qmgr, &old, -1);
        }
        if let Some(new) = queue {
            self.off_queues.count(qmgr, &new, 1);
            qmgr.queues.insert(new.base().name.clone(), new);
        }
    }

    /// Whether a queue is one for messages that failed or could not be delivered, by its use or since `DEADQ` or a `BOQNAME` names it.
    pub(crate) fn keeps_failed(&self, definition: &LocalQueue) -> bool {
        let name = &definition.base.name;
        self.off_queues.contains(name)
            || self.qmgr.attributes.dead_letter_queue_name.as_ref() == Some(name)
            || definition.usage.keeps_failed()
    }

    /// The local queue of this name.
    pub(crate) fn local_queue(&self, name: &QueueName) -> Result<&LocalQueue, ReasonCode> {
        match self.qmgr.queue(name) {
            Some(Queue::Local(q)) => Ok(q),
            Some(Queue::Remote(_) | Queue::Alias(_) | Queue::Model(_)) => {
                Err(ReasonCode::OBJECT_TYPE_ERROR)
            }
            None => Err(ReasonCode::UNKNOWN_OBJECT_NAME),
        }
    }

    /// The id of the local queue of this name.
    pub(crate) fn local(&self, name: &QueueName) -> Result<ObjectId, ReasonCode> {
        self.local_queue(name).map(|q| q.base.id)
    }

    /// `DEADQ`.
    pub(crate) fn dead_letter_queue(&self) -> Option<&QueueName> {
        self.qmgr.attributes.dead_letter_queue_name.as_ref()
    }

    pub(crate) fn is_temporary_queue(&self, name: &QueueName) -> bool {
        matches!(self.qmgr.queues.get(name), Some(Queue::Local(q)) if q.definition_type.is_temporary())
    }

    pub(crate) fn myself(&self) -> String {
        ["queue manager ", self.qmgr.attributes.name.as_str()].concat()
    }

    /// Installs new definitions. Returns the previous ones, and the queues whose definition or use has changed.
    pub(crate) fn replace(
        &mut self,
        defined: &Arc<QueueManager>,
    ) -> (Arc<QueueManager>, ChangedQueues) {
        let mut all = QueueManager::clone(defined);
        all.queues.clone_from(&self.qmgr.queues);
        let before = std::mem::replace(&mut self.qmgr, Arc::new(all));
        let earlier = std::mem::replace(&mut self.defined, Arc::clone(defined));
        self.putters.set_own(Arc::clone(defined));
        let mut changed = ChangedQueues::default();
        for name in changed_keys(&earlier.queues, &defined.queues) {
            self.define(name, defined.queues.get(name));
            changed.names.insert(name.clone());
        }
        if self.dynamic.is_empty() {
            // They are equal, and now share their memory.
            self.qmgr = Arc::clone(defined);
        }
        changed
            .names
            .extend(std::iter::from_fn(|| self.next_reclassified()));
        let [old, new] = [&before, defined].map(|it| &it.attributes.dead_letter_queue_name);
        if old != new {
            changed.names.extend(old.iter().chain(new).cloned());
        }
        for name in &changed.names {
            for qmgr in [&before, &self.qmgr] {
                if let Some(Queue::Local(local)) = qmgr.queues.get(name) {
                    changed.ids.insert(local.base.id);
                }
            }
        }
        (before, changed)
    }

    /// Adds the next page of the local queues to `changed`. Returns whether it was the last.
    pub(crate) fn add_page(
        &self,
        page: &mut Page,
        mark: &mut Bookmark<QueueName>,
        changed: &mut ChangedQueues,
    ) -> bool {
        page.visit(
            mark,
            |rest| counted(self.qmgr.queues.range::<_, QueueName>(rest)),
            |name, queue| {
                if let Queue::Local(local) = queue {
                    changed.names.insert(name.clone());
                    changed.ids.insert(local.base.id);
                }
            },
        )
    }
}

/// The initiation queue of a queue with a trigger that starts no channel.
pub(crate) fn initiated_by(queue: &LocalQueue) -> Option<&QueueName> {
    let initiation = queue.initiation_queue.as_ref();
    initiation.filter(|_| queue.trigger && !starts_channel(queue))
}

/// Whether triggers of the queue start its channel.
pub(crate) fn starts_channel(definition: &LocalQueue) -> bool {
    let initiation = definition.initiation_queue.as_ref();
    definition.usage == Usage::Transmission
        && initiation.is_some_and(|name| name.as_str() == CHANNEL_INITIATION_QUEUE)
}
