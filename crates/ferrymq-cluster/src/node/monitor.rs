//! Watches what changes around a node without notice: the wall clock, the log, and the other members of the cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use ferrymq_metadata::Member;
use ferrymq_runtime::clock::Clock;
use ferrymq_runtime::data_directory::{REMOVED, metadata_directory};
use ferrymq_runtime::host::Host;
use ferrymq_runtime::logging;
use ferrymq_runtime::small_file;
use parking_lot::Mutex;
use tracing::warn;

use crate::queue_managers::QueueManagers;

const MACHINE_INTERVAL: Duration = Duration::from_millis(500);
const MEMBER_INTERVAL: Duration = Duration::from_secs(1);

/// How long readiness mentions a clock step.
const STEP_SHOWN: Duration = Duration::from_secs(60);

/// Channels to a member that is back are retried after 1, 2, 4, ... up to this many rounds: its listener may be reachable
/// later than its gossip.
const RETRY_ROUNDS_MAX: u64 = 256;

#[derive(Debug, Default)]
struct State {
    clock_step: Option<(i64, Instant)>,
    members: Vec<(String, bool)>,
    was_in_sync: bool,
    served_at: Option<Instant>,
}

/// The latest observations.
#[derive(Debug, Default)]
pub struct Observations(Mutex<State>);

impl Observations {
    /// A recent step of the wall clock.
    pub(crate) fn clock_step(&self) -> Option<String> {
        let (millis, _) = self
            .0
            .lock()
            .clock_step
            .filter(|(_, at)| at.elapsed() < STEP_SHOWN)?;
        Some(format!("the system clock stepped by {:+} s", millis / 1000))
    }

    /// Whether the node's replicas are in sync now, or have been since it started.
    pub(super) fn latch_in_sync(&self, is_in_sync: bool) -> bool {
        let mut state = self.0.lock();
        state.was_in_sync |= is_in_sync;
        state.was_in_sync
    }

    /// Whether the node serves a queue manager now, or did so within `grace`.
    pub(super) fn latch_service(&self, serves: bool, grace: Duration) -> bool {
        let mut state = self.0.lock();
        if serves {
            state.served_at = Some(Instant::now());
        }
        state.served_at.is_some_and(|at| at.elapsed() < grace)
    }

    /// The name of each member, and whether it is up.
    pub fn members(&self) -> Vec<(String, bool)> {
        self.0.lock().members.clone()
    }
}

/// Watches until the node ends.
pub(super) async fn run(queue_managers: Arc<QueueManagers>, observations: Arc<Observations>) {
    tokio::select! {
        () = queue_managers.host().cancelled() => {}
        () = watch_machine(&queue_managers, &observations) => {}
        () = watch_members(&queue_managers, &observations) => {}
    }
}

async fn watch_machine(queue_managers: &QueueManagers, observations: &Observations) {
    let (mut offset, mut reported) = (Clock::offset(), 0);
    loop {
        queue_managers.host().clock().follow_wall();
        let step_ms = Clock::offset() - offset;
        if step_ms != 0 {
            offset += step_ms;
            for local in queue_managers.all_local() {
                local.handle.clock_stepped();
            }
            observations.0.lock().clock_step = Some((step_ms, Instant::now()));
            warn!(
                id = "FMQ9506W",
                step_ms,
                "the system clock stepped: timestamps follow it, and messages keep their remaining lifetime"
            );
        }
        let lines = logging::dropped_lines() - reported;
        if lines > 0 && logging::problem().is_none() {
            reported += lines;
            warn!(
                id = "FMQ9507W",
                lines, "log lines were dropped while standard error was not writable"
            );
        }
        tokio::time::sleep(MACHINE_INTERVAL).await;
    }
}

async fn watch_members(queue_managers: &QueueManagers, observations: &Observations) {
    // For members that were down: the rounds in which they have been up since.
    let mut rounds_up: BTreeMap<u64, u64> = BTreeMap::new();
    while !queue_managers.host().is_removed() {
        let members = members(queue_managers.host());
        for (member, is_up) in &members {
            if !is_up {
                rounds_up.insert(member.id, 0);
            } else if let Some(rounds) = rounds_up.get_mut(&member.id) {
                *rounds += 1;
                if rounds.is_power_of_two() && *rounds <= RETRY_ROUNDS_MAX {
                    retry_channels(queue_managers, member.id);
                }
            }
        }
        observations.0.lock().members = members
            .into_iter()
            .map(|(member, is_up)| (member.name, is_up))
            .collect();
        if !queue_managers.host().is_removed() {
            tokio::time::sleep(MEMBER_INTERVAL).await;
        }
    }
    observations.0.lock().members.clear();
    for local in queue_managers.all_local() {
        local.channels.stop_receiving();
        local.handle.drain();
    }
    let marker = metadata_directory(queue_managers.host().config()).join(REMOVED);
    while !marker.exists() && small_file::write(&marker, "").is_err() {
        tokio::time::sleep(MEMBER_INTERVAL).await;
    }
    std::future::pending().await
}

/// Each member, and whether it is up.
fn members(host: &Host) -> Vec<(Member, bool)> {
    let metadata = host.metadata();
    let up = host.gossip().watch_up().borrow().clone();
    let with_state = |member: Member| {
        let is_up = up.contains(&member.id);
        (member, is_up)
    };
    metadata.nodes().into_iter().map(with_state).collect()
}

/// Retries the channels to a member at once.
fn retry_channels(queue_managers: &QueueManagers, member: u64) {
    let definitions = queue_managers.host().metadata().definitions();
    let hosted = || {
        definitions
            .queue_managers
            .values()
            .filter(|q| q.node == member)
    };
    for local in queue_managers.all_local() {
        hosted().for_each(|partner| local.channels.retry_towards(partner));
    }
}
