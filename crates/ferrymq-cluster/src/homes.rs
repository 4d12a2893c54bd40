//! Gives names their home in a uniform cluster.
//!
//! Invariants:
//! - A member admits a new use of a name only while its own copy of the row is active on it. It takes a [`Hold`] before it looks.
//! - A row leaves its member only after that member has seen it in another state, and has then said that it holds nothing, or has
//!   moved what it holds. No timer takes a home away, so a member that is cut off keeps its own and gains none.
//! - Every step is a compare-and-set, and whoever needs the name next finishes or undoes one that was interrupted.

mod claims;
mod pause_moves;
pub mod put_search;
pub mod upkeep;
pub mod uses;

use std::sync::Arc;

use ferrymq_engine::Failure;
use ferrymq_objects::HomeTable;
use ferrymq_runtime::engine_thread::handle::{QueueManagerHandle, stopping};
use ferrymq_types::{Home, HomeChange, HomeKey, HomeState, QueueManagerName, ReasonCode};
use futures::future::BoxFuture;
use tokio::time::timeout;

use crate::queue_managers::{APPLY_TIMEOUT, announcements};
use crate::replication::{MemberCall, Replication};
pub use claims::input_in_use;
pub use ferrymq_runtime::home_view::Hold;

/// The size at which [`Homes::change_in_batches`] ends a batch: with one more name it still fits an entry of the log.
const BATCH_BYTES: usize = 16 * 1024;

/// A change without its name, at most.
const CHANGE_BYTES: usize = 160;

/// The homes of a cluster, as one of its members on this node uses them.
#[derive(Debug, Clone)]
pub struct Homes {
    replication: Arc<Replication>,
    handle: QueueManagerHandle,
}

/// A [`MemberCall`] that needs only the member that is asked.
pub trait Answer: MemberCall {
    fn answer(self, homes: &Homes) -> impl Future<Output = Result<Self::Reply, Failure>> + Send;
}

impl Homes {
    pub fn new(replication: &Arc<Replication>, handle: &QueueManagerHandle) -> Self {
        Self {
            replication: replication.clone(),
            handle: handle.clone(),
        }
    }

    pub const fn handle(&self) -> &QueueManagerHandle {
        &self.handle
    }

    pub const fn replication(&self) -> &Arc<Replication> {
        &self.replication
    }

    /// `None` outside a uniform cluster, and until all its nodes know homes.
    pub fn table(&self) -> Option<Arc<HomeTable>> {
        self.handle.homes().table()
    }

    pub fn home_of(&self, key: &HomeKey) -> Option<Home> {
        self.table()?.get(key).cloned()
    }

    /// The other members, also those that have no channel yet.
    pub fn others(&self) -> Vec<QueueManagerName> {
        let Some(cluster) = self.handle.objects().attributes.uniform_cluster() else {
            return Vec::new();
        };
        let definitions = self.replication.host().metadata().definitions();
        let names = definitions
            .uniform_members(&cluster)
            .map(|it| it.attributes.name.clone());
        names.filter(|name| name != self.handle.name()).collect()
    }

    /// Whether gossip says that a member runs. It is a hint, on which no promise rests.
    pub fn is_up(&self, member: &QueueManagerName) -> bool {
        member == self.handle.name() || announcements::is_running(self.replication.host(), member)
    }

    /// Makes all the changes or none, and waits until this member has the result. A proposal that had to be repeated may return
    /// `false` although it took effect.
    ///
    /// # Errors
    /// 9023 without a majority. The changes may still take effect.
    pub fn change(&self, changes: Vec<HomeChange>) -> BoxFuture<'_, Result<bool, Failure>> {
        Box::pin(async move {
            let (Some(view), Some(first)) = (self.handle.homes().view(), changes.first()) else {
                return Ok(changes.is_empty());
            };
            let (metadata, key) = (self.replication.host().metadata(), first.key());
            let changed = Box::pin(metadata.change_homes(view.cluster(), &changes)).await;
            let (index, is_done) = changed.map_err(|error| match error.reason() {
                reason @ (ReasonCode::LIMIT_EXCEEDED | ReasonCode::STOPPING) => Failure::from(reason),
                _ => {
                    let text = format!("the cluster cannot record which member serves {key}: {error}; check `ferrymq cluster health`, and try again");
                    Failure::home_unavailable(key, &text)
                }
            })?;
            self.catch_up(key, index).await?;
            Ok(is_done)
        })
    }

    /// As [`Self::change`] for any number of changes, of which only some may take effect. Returns whether all did.
    pub(crate) async fn change_in_batches(
        &self,
        changes: Vec<HomeChange>,
    ) -> Result<bool, Failure> {
        let (mut batch, mut bytes, mut is_done) = (Vec::new(), 0, true);
        for change in changes {
            bytes += CHANGE_BYTES + change.key().name().len();
            batch.push(change);
            if bytes >= BATCH_BYTES {
                is_done &= self.change(std::mem::take(&mut batch)).await?;
                bytes = 0;
            }
        }
        Ok(self.change(batch).await? && is_done)
    }

    /// Where new names go. A suspended member passes that role on, and one that is down keeps it while another stands in.
    pub async fn default_home(&self) -> Result<QueueManagerName, Failure> {
        let (me, objects) = (self.handle.name(), self.handle.objects());
        let cluster = objects.attributes.uniform_cluster();
        let is_suspended = |name: &QueueManagerName| {
            let mut members = objects.clusters.members.iter();
            members.any(|it| {
                it.queue_manager == *name
                    && it.is_suspended
                    && Some(&it.cluster) == cluster.as_ref()
            })
        };
        let is_fit = |name: &QueueManagerName| !is_suspended(name) && self.is_up(name);
        let Some(nearest) = [me.clone()].into_iter().chain(self.others()).find(is_fit) else {
            return Ok(me.clone());
        };
        let seen = self.home_of(&HomeKey::Default);
        if seen.as_ref().is_none_or(|home| is_suspended(home.member())) {
            self.set_row(
                &HomeKey::Default,
                seen.as_ref(),
                &nearest,
                HomeState::Active,
            )
            .await?;
        }
        let current = self
            .home_of(&HomeKey::Default)
            .map(|home| home.member().clone());
        Ok(current.filter(is_fit).unwrap_or(nearest))
    }

    /// The caller reads the row again to learn the result.
    async fn set_row(
        &self,
        key: &HomeKey,
        seen: Option<&Home>,
        member: &QueueManagerName,
        state: HomeState,
    ) -> Result<(), Failure> {
        let change = HomeChange::set(key.clone(), seen, member.clone(), state);
        self.change(vec![change]).await.map(drop)
    }

    async fn catch_up(&self, key: &HomeKey, index: u64) -> Result<(), Failure> {
        let ended = self.handle.ended();
        let reached = timeout(APPLY_TIMEOUT, self.handle.homes().reached(index));
        let reached = ended
            .run_until_cancelled(reached)
            .await
            .ok_or_else(stopping)?;
        reached.map_err(|_| {
            let text = format!("this node lacks the definitions that say which member serves {key}; check `ferrymq cluster health`, and try again");
            Failure::home_unavailable(key, &text)
        })
    }
}
