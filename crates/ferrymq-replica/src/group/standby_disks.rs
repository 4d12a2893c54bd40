//! What a leader knows about the disks of the other voters: how full their journals are, and how long their writes take.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use prost::Message as _;
use tokio::time::{Instant, sleep_until};
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Response, Status};

use ferrymq_proto::replica_v1 as pb;
use ferrymq_store::Pressure;

use super::beat::next_beat;
use super::link::DESCRIBE_TIMEOUT;
use super::replica::Replica;
use super::status::Role;
use super::wire::Address;
use crate::storage::ReplicaStore;

/// The response metadata of `Describe` that holds a [`DiskReport`].
const REPORT_KEY: &str = "ferrymq-disk-bin";

/// The request metadata of `Describe` in which a leader passes on [`ReplicaStore::set_extra_reserve`].
const RESERVE_KEY: &str = "ferrymq-reserve";

/// How often a standby is asked while its journal fills quickly or is half full.
const INTERVAL: Duration = Duration::from_millis(100);
/// How often it is asked while the log grows slowly.
const CALM_INTERVAL: Duration = Duration::from_millis(500);

/// A disk whose writes take less than this is fast, whatever the leader's take.
const FAST_WRITE_MAX: Duration = Duration::from_millis(250);
/// A disk must be this many times faster than the leader's to be better. One write can include several syncs.
const BETTER_FACTOR: u32 = 4;

/// A wire format: fields may be added, and their tags never change.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(super) struct DiskReport {
    /// The index of the last entry that `journal_used` includes.
    #[prost(uint64, optional, tag = "1")]
    last: Option<u64>,
    #[prost(uint64, tag = "2")]
    journal_used: u64,
    #[prost(uint64, tag = "3")]
    journal_limit: u64,
    #[prost(bool, tag = "4")]
    is_disk_full: bool,
    #[prost(uint64, tag = "5")]
    write_millis: u64,
    /// Always set. It is `optional` so that 0 is sent too.
    #[prost(uint64, optional, tag = "6")]
    extra_reserve: Option<u64>,
}

pub(super) fn asked_reserve(headers: &MetadataMap) -> Option<u64> {
    headers.get(RESERVE_KEY)?.to_str().ok()?.parse().ok()
}

impl DiskReport {
    pub(super) fn of(store: &ReplicaStore) -> Self {
        // In this order, an entry that arrives meanwhile counts twice rather than not at all.
        let (last, pressure) = (store.last_entry(), store.pressure(0));
        Self {
            last: last.map(|id| id.index),
            journal_used: pressure.used,
            journal_limit: pressure.limit,
            is_disk_full: store.health().is_disk_full(),
            extra_reserve: Some(store.extra_reserve()),
            write_millis: u64::try_from(store.write_time().as_millis()).unwrap_or(u64::MAX),
        }
    }

    pub(super) fn add_to(self, headers: &mut MetadataMap) {
        headers.insert_bin(REPORT_KEY, MetadataValue::from_bytes(&self.encode_to_vec()));
    }

    fn read(headers: &MetadataMap) -> Option<Self> {
        Self::decode(headers.get_bin(REPORT_KEY)?.to_bytes().ok()?).ok()
    }
}

/// The last answer of a standby.
#[derive(Debug)]
struct Standby {
    answered_at: Instant,
    /// The end of the leader's journal at that time.
    journal_end: u64,
    /// The bytes of the entries that the standby lacked.
    lag: u64,
    report: DiskReport,
}

impl Standby {
    fn new(report: DiskReport, leader: &ReplicaStore) -> Self {
        Self {
            answered_at: Instant::now(),
            journal_end: leader.journal_end(),
            lag: leader.bytes_after(report.last),
            report,
        }
    }

    /// Its journal once it has all of the leader's, which ends at `journal_end`.
    fn pressure(&self, journal_end: u64) -> Option<Pressure> {
        let report = Some(self.report).filter(|report| !report.is_disk_full)?;
        // An entry can leave as much unused as it takes, at the end of a segment.
        let unused = self.lag.min(report.journal_limit / 32);
        let missing = self.lag + unused + journal_end.saturating_sub(self.journal_end);
        Some(Pressure {
            used: report.journal_used.saturating_add(missing),
            reserved: 0,
            limit: report.journal_limit,
        })
    }

    /// An idle group makes no calls.
    fn is_outdated(&self, leader: &ReplicaStore) -> bool {
        let end = leader.journal_end();
        let change = self.lag + end.abs_diff(self.journal_end);
        (change > 0 && self.answered_at.elapsed() >= CALM_INTERVAL)
            || change > self.report.journal_limit / 128
            || self.pressure(end).is_none_or(|it| it.fraction() >= 0.5)
            || self.report.extra_reserve != Some(leader.extra_reserve())
            || leader.health().slow.is_some()
    }
}

#[derive(Debug, Default)]
struct State {
    /// The connected voters, by node id.
    standbys: BTreeMap<u64, Standby>,
    /// How many of them a commit needs.
    needed: usize,
    /// Those that are behind while enough others are in sync. Their journals may be empty, but commits do not use them.
    lagging: Vec<u64>,
}

/// Empty unless the replica leads.
#[derive(Debug, Default)]
pub(super) struct StandbyDisks(Mutex<State>);

/// The fullest of the `needed` emptiest journals.
fn limiting(mut journals: Vec<Pressure>, needed: usize) -> Option<Pressure> {
    journals.sort_by_key(|journal| std::cmp::Reverse(journal.room()));
    journals.into_iter().take(needed).next_back()
}

fn is_as_slow(standby: Duration, leader: Duration) -> bool {
    standby >= FAST_WRITE_MAX && standby > leader / BETTER_FACTOR
}

impl Replica {
    /// The fullest journal among the standbys that a commit needs, once it has all of this leader's log. A minority with full
    /// journals does not count: it catches up later. `None` if no standby has reported.
    #[must_use]
    pub fn standby_pressure(&self) -> Option<Pressure> {
        let local = self.local();
        let state = local.standby_disks.0.lock();
        let (end, all) = (local.store.journal_end(), state.standbys.iter());
        let current = all.filter(|(node, _)| !state.lagging.contains(node));
        let journals = current.filter_map(|(_, standby)| standby.pressure(end));
        limiting(journals.collect(), state.needed)
    }

    /// Whether the standby on `node` writes about as slowly as this leader, so that a handover would gain nothing.
    #[must_use]
    pub fn is_standby_as_slow(&self, node: u64) -> bool {
        let local = self.local();
        let state = local.standby_disks.0.lock();
        let report = state.standbys.get(&node).map(|standby| standby.report);
        report.is_some_and(|report| {
            let standby = Duration::from_millis(report.write_millis);
            is_as_slow(standby, local.store.write_time())
        })
    }
}

/// Keeps the reports current whenever the replica leads.
pub(super) async fn run(replica: &Replica) -> ! {
    let mut status = replica.watch();
    loop {
        // The replica holds the sender, so these waits do not fail.
        drop(status.wait_for(|status| status.is_from_leader()).await);
        let deposed = async { drop(status.wait_for(|status| !status.is_from_leader()).await) };
        tokio::select! {
            biased;
            () = deposed => {}
            never = poll(replica) => never,
        }
        *replica.local().standby_disks.0.lock() = State::default();
    }
}

async fn poll(replica: &Replica) -> ! {
    let (mut calls, mut asked) = (FuturesUnordered::new(), BTreeSet::new());
    let mut due = Instant::now();
    loop {
        tokio::select! {
            biased;
            () = sleep_until(due) => {
                due = next_beat(INTERVAL);
                for node in review(replica) {
                    if asked.insert(node) {
                        calls.push(async move {
                            ask(replica, node).await;
                            node
                        });
                    }
                }
            }
            Some(node) = calls.next() => {
                asked.remove(&node);
            }
        }
    }
}

/// Forgets the standbys that are gone, and returns the nodes to ask.
fn review(replica: &Replica) -> Vec<u64> {
    let local = replica.local();
    let status = replica.watch();
    let status = status.borrow();
    let others = status.members.iter().filter(|m| m.role == Role::Replica);
    let mut nodes = Vec::from_iter(others.clone().filter(|m| m.connected).map(|m| m.node));
    let mut state = local.standby_disks.0.lock();
    state.needed = others.clone().count().div_ceil(2);
    let are_enough = others.clone().filter(|m| m.in_sync).count() >= state.needed;
    state.lagging = Vec::from_iter(others.filter(|m| are_enough && !m.in_sync).map(|m| m.node));
    state.standbys.retain(|node, _| nodes.contains(node));
    nodes.retain(|node| (state.standbys.get(node)).is_none_or(|it| it.is_outdated(&local.store)));
    nodes
}

async fn ask(replica: &Replica, node: u64) {
    let local = replica.local();
    let (control, address) = (
        local.links.control(node),
        Address::any_replica(&local.config.qmgr),
    );
    let reserve = local.store.extra_reserve();
    let call = control.link.call(
        &address,
        DESCRIBE_TIMEOUT,
        pb::DescribeRequest {},
        |mut client, mut request| async move {
            request.metadata_mut().insert(RESERVE_KEY, reserve.into());
            let response = client.describe(request).await?;
            Ok::<_, Status>(Response::new(DiskReport::read(response.metadata())))
        },
    );
    // After a failure the older report stands. It errs on the full side.
    if let Ok(Some(report)) = call.await {
        let standby = Standby::new(report, &local.store);
        local.standby_disks.0.lock().standbys.insert(node, standby);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_journals_that_a_majority_needs_limit_puts() {
        let limit = |used: &[u64], needed| {
            let journal = |&used| Pressure {
                used,
                reserved: 0,
                limit: 100,
            };
            limiting(used.iter().map(journal).collect(), needed).map(|journal| journal.used)
        };
        assert_eq!(limit(&[100, 10], 1), Some(10));
        assert_eq!(limit(&[80, 10, 100, 30], 2), Some(30));
        assert_eq!(limit(&[80], 2), Some(80));
        assert_eq!(limit(&[], 1), None);
    }

    #[test]
    fn a_standby_just_below_the_limit_for_slow_disks_is_no_better_than_its_leader() {
        for (standby, leader, expected) in [
            (490, 510, true),
            (700, 2100, true),
            (200, 510, false),
            (490, 5000, false),
        ] {
            let [standby, leader] = [standby, leader].map(Duration::from_millis);
            assert_eq!(
                is_as_slow(standby, leader),
                expected,
                "{standby:?} {leader:?}"
            );
        }
    }
}
