//! A replica's part in the elections of its group.

use std::time::Duration;

use openraft::raft::{VoteRequest, VoteResponse};
use tokio::time::sleep_until;

use ferrymq_raft::consensus::{self, Elections, Participant};

use super::Raft;
use super::beat::next_beat;
use super::network::Peer;
use super::replica::Replica;
use crate::storage::StateMachine;
use crate::types::{LogId, TypeConfig, Vote};

/// Keeps openraft's types out of the public interface of [`Replica`].
pub(super) struct Member<'a>(pub(super) &'a Replica);

/// Runs until the replica stops. It has a task of its own, so that nothing that the monitor waits for delays a heartbeat.
pub(super) async fn run(replica: Replica) {
    let member = Member(&replica);
    let running = Box::pin(consensus::run(&member));
    replica.stopping().run_until_cancelled(running).await;
}

impl Participant for Member<'_> {
    type Group = TypeConfig;
    type Machine = StateMachine;

    fn raft(&self) -> &Raft {
        self.0.raft()
    }

    fn elections(&self) -> &Elections<TypeConfig> {
        &self.0.local().elections
    }

    fn position(&self) -> (Option<Vote>, Option<LogId>) {
        let store = &self.0.local().store;
        (store.vote(), store.last_entry())
    }

    fn has_entry(&self, id: LogId) -> bool {
        self.0.local().store.has_entry(id)
    }

    fn may_stand(&self) -> bool {
        self.0.may_stand()
    }

    /// All leaders of a node send their heartbeats on the common beat, so that they share a batch.
    async fn beat(&self, period: Duration) {
        sleep_until(next_beat(period)).await;
    }

    async fn ask_pre_vote(
        &self,
        voter: u64,
        request: VoteRequest<TypeConfig>,
    ) -> Option<VoteResponse<TypeConfig>> {
        let node = self.0.metrics().membership_config.get_node(&voter)?.node;
        let peer = Peer::new(self.0.local(), voter, node);
        peer.request_vote(request, true).await.ok()
    }
}
