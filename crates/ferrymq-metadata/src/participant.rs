//! This node's part in the elections of the definitions' group.

use std::time::Duration;

use openraft::Raft;
use openraft::network::RaftNetworkFactory as _;
use openraft::raft::{VoteRequest, VoteResponse};

use crate::consensus::{Elections, Participant};
use crate::handle::Inner;
use crate::state::StateMachine;
use crate::types::{LogId, TypeConfig, Vote};

impl Participant for Inner {
    type Group = TypeConfig;
    type Machine = StateMachine;

    fn raft(&self) -> &Raft<TypeConfig, StateMachine> {
        &self.raft
    }

    fn elections(&self) -> &Elections<TypeConfig> {
        self.network.elections()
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
        let mut network = self.network.clone();
        let connection = network.new_client(voter, members.get_node(&voter)?).await;
        connection.ask_pre_vote(&request).await.ok()
    }
}
