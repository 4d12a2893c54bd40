//! Drives the timers of a replica's Raft, and takes its leader's heartbeats.
//!
//! openraft's own timer wakes each group five times per heartbeat, at a phase of its own. Here it runs only while a replica hears
//! no leader, because only then can an election be due. Leaders send their heartbeats on the common beat, so that they share a batch.

use std::sync::Mutex;
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::StreamAppendError;
use tokio::time::{Instant, sleep_until};
use tonic::Status;

use ferrymq_metadata::raft;
use ferrymq_proto::replica_v1 as pb;

use super::beat::next_beat;
use super::lock;
use super::replica::Replica;
use super::wire::{append_from_proto, invalid, log_ids, stopped};

/// When something last happened.
#[derive(Debug, Default)]
pub(super) struct LastTime(Mutex<Option<Instant>>);

impl LastTime {
    pub(super) fn set(&self, at: Instant) {
        *lock(&self.0) = Some(at);
    }

    pub(super) fn is_within(&self, time: Duration) -> bool {
        lock(&self.0).is_some_and(|at| at.elapsed() < time)
    }
}

/// Runs until the replica stops. It has a task of its own, because the monitor takes locks that a hanging disk may hold.
pub(super) async fn run(replica: Replica) {
    let (raft, config) = (replica.raft(), &replica.local().config);
    let server = raft.server_metrics();
    while !replica.stopping().is_cancelled() {
        let leads = server.borrow_watched().state == ServerState::Leader;
        // This turns the timer on within three heartbeat intervals. The shortest election timeout has four.
        raft.runtime_config()
            .tick(!leads && !replica.has_recent_heartbeat());
        if leads && raft.trigger().heartbeat().await.is_err() {
            return;
        }
        let beat = sleep_until(next_beat(config.heartbeat_interval()));
        replica.stopping().run_until_cancelled(beat).await;
    }
}

impl Replica {
    /// Whether Raft has accepted one of the last two heartbeats that were due.
    pub(super) fn has_recent_heartbeat(&self) -> bool {
        let local = self.local();
        local
            .last_heartbeat
            .is_within(local.config.heartbeat_interval() * 2)
    }

    /// A follower's side of a heartbeat.
    pub(super) async fn heartbeat(
        &self,
        message: pb::HeartbeatRequest,
    ) -> Result<pb::HeartbeatResponse, Status> {
        let request = message.request.filter(|request| request.entries.is_empty());
        let request = append_from_proto(request.ok_or_else(|| invalid("request"))?)?;
        self.check_leader(&request.vote, log_ids(&request))?;
        self.note_leader_contact(&request.vote);
        let (previous, received_at) = (request.prev_log_id, Instant::now());
        let response = self.raft().append_entries(request).await.map_err(stopped)?;
        let result = response.into_stream_result(previous, previous);
        if !matches!(result, Err(StreamAppendError::HigherVote(_))) {
            self.local().last_heartbeat.set(received_at);
        }
        let response = Some(raft::appended_to_proto(result));
        Ok(pb::HeartbeatResponse { response })
    }
}
