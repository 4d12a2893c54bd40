//! A follower's side of its leader's heartbeats.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::Status;

use ferrymq_proto::replica_v1 as pb;
use ferrymq_raft::consensus;

use super::elections::Member;
use super::replica::Replica;
use super::wire::{append_from_proto, invalid, log_ids, stopped};

/// When something last happened.
#[derive(Debug, Default)]
pub(super) struct LastTime(Mutex<Option<Instant>>);

impl LastTime {
    pub(super) fn set(&self, at: Instant) {
        *self.0.lock() = Some(at);
    }

    pub(super) fn is_within(&self, time: Duration) -> bool {
        self.0.lock().is_some_and(|at| at.elapsed() < time)
    }
}

impl Replica {
    /// Whether it has accepted one of the last two heartbeats that were due.
    pub(super) fn has_recent_heartbeat(&self) -> bool {
        let local = self.local();
        let recent = local.config.heartbeat_interval() * 2;
        local.elections.leader_within(recent).is_some()
    }

    /// A follower's side of a heartbeat.
    pub(super) async fn heartbeat(
        &self,
        message: pb::HeartbeatRequest,
    ) -> Result<pb::HeartbeatResponse, Status> {
        let request = message.request.filter(|request| request.entries.is_empty());
        let request = append_from_proto(request.ok_or_else(|| invalid("request"))?)?;
        self.check_leader(&request.vote, log_ids(&request))?;
        let result = consensus::heartbeat(&Member(self), request).await;
        let response = Some(ferrymq_raft::appended_to_proto(result.map_err(stopped)?));
        Ok(pb::HeartbeatResponse { response })
    }
}
