//! The limits of queues: `MAXDEPTH`, and the bytes of a queue (`MAXFSIZE`) and of a quota's queues.
//!
//! Invariant: a quota's total is the sum of the bytes of the queues that are filed under it.

use ferrymq_objects::status::MEGABYTE;
use ferrymq_objects::{LocalQueue, QueueManager, Usage};
use ferrymq_types::{ObjectId, ReasonCode};

use super::Queues;
use super::queue::QueueState;
use crate::api::Failure;
use crate::entry::{Entry, ROW_BYTES};
use crate::work::BTreeMap;

/// The bytes of one queue, and the limits that apply to them.
#[derive(Debug, Default)]
pub(super) struct Space {
    pub(super) bytes: u64,
    pub(super) non_persistent: u64,
    /// `MAXFSIZE`.
    megabytes_max: Option<u64>,
    pub(super) quotas: Box<[ObjectId]>,
}

#[derive(Debug, Default)]
struct Total {
    name: String,
    bytes: u64,
    megabytes_max: Option<u64>,
    queues: usize,
}

/// The totals of the quotas that match a queue.
#[derive(Debug, Default)]
pub(super) struct Quotas(BTreeMap<ObjectId, Total>);

fn size(entry: &Entry) -> u64 {
    u64::from(entry.length).saturating_add(ROW_BYTES)
}

/// The limit in megabytes, if `bytes` have reached it.
fn reached(bytes: u64, megabytes_max: Option<u64>) -> Option<u64> {
    megabytes_max.filter(|max| bytes >= max.saturating_mul(MEGABYTE))
}

/// How many more messages `MAXDEPTH` admits to a queue that has `depth` of them.
pub(crate) fn free_places(queue: &LocalQueue, depth: u64) -> u64 {
    u64::from(queue.max_depth).saturating_sub(depth)
}

/// Whether a queue refused a message for its depth or its bytes, and so takes it once messages have left.
pub(crate) fn is_full(reason: ReasonCode) -> bool {
    [ReasonCode::Q_FULL, ReasonCode::Q_SPACE_NOT_AVAILABLE].contains(&reason)
}

impl Quotas {
    pub(super) fn add(&mut self, space: &mut Space, entry: &Entry) {
        self.change(space, |bytes| bytes.saturating_add(size(entry)));
        let count = u64::from(!entry.is_persistent());
        space.non_persistent = space.non_persistent.saturating_add(count);
    }

    pub(super) fn remove(&mut self, space: &mut Space, entry: &Entry) {
        self.change(space, |bytes| bytes.saturating_sub(size(entry)));
        let count = u64::from(!entry.is_persistent());
        space.non_persistent = space.non_persistent.saturating_sub(count);
    }

    fn change(&mut self, space: &mut Space, change: impl Fn(u64) -> u64) {
        space.bytes = change(space.bytes);
        for id in &space.quotas {
            if let Some(total) = self.0.get_mut(id) {
                total.bytes = change(total.bytes);
            }
        }
    }

    /// Gives a queue the limits of the current definitions.
    pub(super) fn file(&mut self, qmgr: &QueueManager, queue: &mut QueueState) {
        self.forget(&queue.space);
        // A transmission queue carries the messages of all teams.
        let quotas = match queue.definition() {
            Some(it) if it.usage == Usage::Transmission => Vec::new(),
            Some(_) | None => qmgr.quotas_of(queue.name.as_str(), queue.subscriber()),
        };
        for quota in &quotas {
            let total = self.0.entry(quota.id).or_default();
            quota.name.as_str().clone_into(&mut total.name);
            total.megabytes_max = quota.max_megabytes();
            total.bytes = total.bytes.saturating_add(queue.space.bytes);
            total.queues = total.queues.saturating_add(1);
        }
        queue.space.quotas = quotas.iter().map(|quota| quota.id).collect();
        queue.space.megabytes_max = queue.definition().and_then(LocalQueue::max_megabytes);
    }

    /// Takes a queue out of its quotas' totals.
    pub(super) fn forget(&mut self, space: &Space) {
        for id in &space.quotas {
            if let Some(total) = self.0.get_mut(id) {
                total.bytes = total.bytes.saturating_sub(space.bytes);
                total.queues = total.queues.saturating_sub(1);
                if total.queues == 0 {
                    self.0.remove(id);
                }
            }
        }
    }
}

impl Queues {
    /// Makes `MAXFSIZE` of queues apply. Earlier releases stored it without effect.
    pub(crate) const fn limit_bytes(&mut self) {
        self.limits_bytes = true;
    }

    fn own_limit_reached(&self, queue: &QueueState) -> Option<u64> {
        reached(queue.space.bytes, queue.space.megabytes_max).filter(|_| self.limits_bytes)
    }

    fn quota_reached(&self, queue: &QueueState) -> Option<(&str, u64)> {
        queue.space.quotas.iter().find_map(|id| {
            let total = self.quotas.0.get(id)?;
            Some((&*total.name, reached(total.bytes, total.megabytes_max)?))
        })
    }

    /// Whether a queue or one of its quotas has reached its `MAXFSIZE`.
    pub(crate) fn lacks_space(&self, queue: &QueueState) -> bool {
        self.own_limit_reached(queue).is_some() || self.quota_reached(queue).is_some()
    }

    /// Whether a queue can take a moved message of this many bytes now. Its limits count uncommitted messages.
    pub(crate) fn check_room(&self, queue: &LocalQueue, length: u64) -> Result<(), ReasonCode> {
        self.with_room(queue, length).map(drop)
    }

    fn with_room(&self, queue: &LocalQueue, length: u64) -> Result<&QueueState, ReasonCode> {
        let state = self.get(queue.base.id).filter(|it| !it.closed);
        let state = state.ok_or(ReasonCode::Q_DELETED)?;
        if length > u64::from(queue.max_message_length) {
            Err(ReasonCode::MSG_TOO_BIG_FOR_Q)
        } else if free_places(queue, state.depth()) == 0 {
            Err(ReasonCode::Q_FULL)
        } else if self.own_limit_reached(state).is_some() {
            Err(ReasonCode::Q_SPACE_NOT_AVAILABLE)
        } else {
            Ok(state)
        }
    }

    /// As [`Self::check_room`], for a put. Quotas refuse it too, unless the message `has_failed` before.
    pub(crate) fn check_room_for_put(
        &self,
        queue: &LocalQueue,
        length: u64,
        has_failed: bool,
    ) -> Result<(), Failure> {
        let text = match self.with_room(queue, length) {
            Ok(state) => match self.quota_reached(state).filter(|_| !has_failed) {
                None => return Ok(()),
                Some((name, max)) => format!(
                    "the queues of QUOTA('{name}') have reached its limit of {max} MB; consume or purge their messages, dead letters and subscriptions included, or raise its MAXFSIZE"
                ),
            },
            Err(ReasonCode::Q_SPACE_NOT_AVAILABLE) => format!(
                "the queue has reached its limit of {} MB; consume or purge its messages, or raise its MAXFSIZE",
                queue.max_megabytes().unwrap_or_default()
            ),
            Err(reason) => return Err(Failure::of(reason, &queue.base.name)),
        };
        Err(Failure::of(ReasonCode::Q_SPACE_NOT_AVAILABLE, &queue.base.name).explained(&text))
    }
}
