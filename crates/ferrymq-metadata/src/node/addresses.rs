//! Changes of a node's peer address.
//!
//! The membership stores the addresses. A node whose configuration gives it another asks the leader to store that, and the leader does
//! so once it reaches the node there. A majority that has moved could elect no leader, so connections also try the configured address.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use tonic::Response;
use tonic::metadata::AsciiMetadataValue;

use ferrymq_proto::raft_v1 as wire;
use ferrymq_proto::raft_v1::raft_service_client::RaftServiceClient;

use crate::config::Member;
use crate::node::Inner;
use crate::node::leader::{Attempt, Miss};
use crate::node::membership::{Change, Changed};
use crate::peers::PROBE_TIMEOUT;
use ferrymq_store::with_cause;

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// A node may learn late what the cluster has stored, so it compares again, at intervals that grow to this.
const COMPARE_INTERVAL: Duration = Duration::from_secs(10);

/// A header of a node's status: a random number that tells two processes with copies of one data directory apart.
const RUN: &str = "ferrymq-run";

pub(crate) fn with_run<T>(mut response: Response<T>) -> Response<T> {
    static OWN: LazyLock<u64> = LazyLock::new(|| RandomState::new().hash_one(RUN));
    response.metadata_mut().insert(RUN, (*OWN).into());
    response
}

/// Keeps the stored address of this node equal to its configured one.
pub(crate) async fn announce(inner: Arc<Inner>) {
    let (mut since, mut reported) = (None, None);
    let mut pause = RETRY_INTERVAL / 8;
    while !inner.peers.removed().is_cancelled() {
        let Some((stored, configured)) = inner.own_move() else {
            (since, reported) = (None, None);
            sleep(pause).await;
            pause = COMPARE_INTERVAL.min(pause * 2);
            continue;
        };
        let since = since.get_or_insert_with(|| {
            tracing::info!(
                id = "FMQ9517I",
                "the cluster knows this node at {stored}, but cluster.peers gives it {configured}; asking the leader to store that address"
            );
            Instant::now()
        });
        let problem = match inner.request_move(&configured).await {
            Ok(changed) => changed.err(),
            // An election is no cause for a warning.
            Err(miss) => (since.elapsed() >= inner.config.propose_timeout).then(|| miss.why()),
        };
        if let Some(why) = problem
            && reported.as_ref() != Some(&why)
        {
            tracing::warn!(
                id = "FMQ9518W",
                "cannot change this node's peer address from {stored} to {configured} yet: {why}; see \"Change a peer address\" in docs/reference/nodes.md"
            );
            reported = Some(why);
        }
        sleep((since.elapsed() / 4).clamp(RETRY_INTERVAL, COMPARE_INTERVAL)).await;
    }
}

impl Inner {
    /// The stored and the configured address of this node, if they differ. A standalone node has none stored.
    fn own_move(&self) -> Option<(String, String)> {
        let own = self.member(self.config.node)?;
        let configured = self.peers.network().configured_address(&own).or_else(|| {
            // The list of a node that joined is as old as its join.
            let listed = self.config.members.iter().find(|m| m.id == own.id)?;
            (!self.peers.identity.has_joined()).then(|| listed.address.clone())
        })?;
        (!own.address.is_empty() && !configured.is_empty() && own.address != configured)
            .then_some((own.address, configured))
    }

    async fn request_move(&self, address: &str) -> Attempt<Changed> {
        let (node, time) = (self.config.node, self.config.propose_timeout);
        let change = Change::Move {
            node,
            address: address.to_owned(),
        };
        if self.metrics().current_leader == Some(node) {
            return self.change_here(&change, time).await;
        }
        // No heartbeat reaches a node that has moved, so it asks who leads.
        let answers = self.probe_others().await.into_iter();
        let leaders = answers.filter(|answer| answer.leader == answer.node_id);
        match leaders.max_by_key(|answer| answer.term) {
            Some(leader) => self.change_there(leader.node_id, &change, time).await,
            None => Err(Miss::not_taken(None, "no leader answers")),
        }
    }

    /// Checks that a node answers at its new address. The first address of a standalone node replaces none, and needs no check.
    pub(crate) async fn check_move(
        &self,
        node: u64,
        address: &str,
        time: Duration,
    ) -> Result<(), String> {
        let Some(mut member) = self.member(node).filter(|known| !known.address.is_empty()) else {
            return Ok(());
        };
        let at_stored = self.run_at(&member, PROBE_TIMEOUT).await;
        address.clone_into(&mut member.address);
        let at_new = self.run_at(&member, time).await;
        let at_new = at_new
            .map_err(|why| format!("the leader does not reach node {node} at {address}: {why}"))?;
        if at_stored.is_ok_and(|run| run != at_new) {
            // Both would vote and acknowledge as one node.
            return Err(format!(
                "another process still runs as node {node} at its stored address; stop one of the two"
            ));
        }
        Ok(())
    }

    /// Calls exactly the address of `member`, and returns the [`RUN`] header of the answer.
    async fn run_at(
        &self,
        member: &Member,
        time: Duration,
    ) -> Result<Option<AsciiMetadataValue>, String> {
        let call = async {
            let channel = self.peers.network().connect(member).await;
            let channel = channel.map_err(|error| with_cause(error.as_ref()))?;
            if member.id == self.config.node {
                // A node takes no calls from itself. The handshake has checked the certificate.
                return Ok(None);
            }
            let mut client =
                RaftServiceClient::with_interceptor(channel, self.peers.introduce(member.id)?);
            let answer = client.get_status(wire::GetStatusRequest {}).await;
            let answer = answer.map_err(|status| with_cause(&status))?;
            self.peers.check_answer(member.id, answer.metadata())?;
            Ok(answer.metadata().get(RUN).cloned())
        };
        let answered = timeout(time, call).await;
        answered.unwrap_or_else(|_| Err("no answer in time".to_owned()))
    }
}
