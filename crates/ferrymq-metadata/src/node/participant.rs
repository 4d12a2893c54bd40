//! This node's part in the elections of the definitions' group.

use std::time::Duration;

use openraft::Raft;
use openraft::raft::{VoteRequest, VoteResponse};

use crate::node::Inner;
use crate::state::StateMachine;
use crate::types::TypeConfig;
use ferrymq_raft::consensus::{Elections, Participant};
use ferrymq_raft::{LogId, Vote};

impl Participant for Inner {
    type Group = TypeConfig;
    type Machine = StateMachine;

    fn raft(&self) -> &Raft<TypeConfig, StateMachine> {
        &self.raft
    }

    fn elections(&self) -> &Elections<TypeConfig> {
        &self.network.elections
    }

    fn position(&self) -> (Option<Vote>, Option<LogId>) {
        self.log_view.position()
    }

    fn has_entry(&self, id: LogId) -> bool {
        self.log_view.has(id)
    }

    fn may_stand(&self) -> bool {
        self.voter_problem().is_none() && !self.peers.removed().is_cancelled()
    }

    async fn beat(&self, period: Duration) {
        tokio::time::sleep(period).await;
    }

    async fn ask_pre_vote(
        &self,
        voter: u64,
        request: VoteRequest<TypeConfig>,
    ) -> Option<VoteResponse<TypeConfig>> {
        let members = self.metrics().membership_config;
        let connection = self.network.connection(voter, members.get_node(&voter)?);
        connection.ask_pre_vote(&request).await
    }
}
