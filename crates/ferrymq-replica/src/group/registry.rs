//! The replicas of one node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;

use ferrymq_proto::replica_v1::batch_service_server::BatchServiceServer;
use ferrymq_raft::consensus::Elections;

use super::agreement::Agreement;
use super::answer::Answer;
use super::config::ReplicaConfig;
use super::contacts::Contacts;
use super::error::ReplicaError;
use super::founding::{self, Start};
use super::heartbeat::LastTime;
use super::link::Links;
use super::replica::{Local, Replica};
use super::service::{PeerService, ReplicaServer};
use super::standby_disks::StandbyDisks;
use super::status::GroupStatus;
use super::wire::MESSAGE_BYTES_MAX;
use super::{elections, monitor};
use crate::storage::ReplicaStore;
use crate::transport::Transport;

/// Whether other nodes have a group for a queue manager.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Survey {
    /// All of them run an empty replica.
    NoGroup,
    /// At least one has a replica that belongs to a group.
    Exists,
    /// Why one of them gave no answer.
    Unknown(String),
}

/// The replicas of one node, by queue manager. Clones share them.
#[derive(Debug, Clone)]
pub struct Replicas {
    links: Arc<Links>,
    running: Arc<Mutex<BTreeMap<String, Replica>>>,
    unusable: Arc<Mutex<BTreeSet<String>>>,
}

impl Replicas {
    /// With no replica running.
    #[must_use]
    pub fn new(transport: Arc<dyn Transport>) -> Self {
        Self {
            links: Arc::new(Links::new(transport)),
            running: Arc::default(),
            unusable: Arc::default(),
        }
    }

    /// The service for the peer listener.
    #[must_use]
    pub fn service(&self) -> ReplicaServer {
        ReplicaServer::new(PeerService {
            replicas: self.clone(),
        })
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
    }

    /// The service for the heartbeats and polls that other nodes send in batches.
    #[must_use]
    pub fn batch_service(&self) -> BatchServiceServer<PeerService> {
        BatchServiceServer::new(PeerService {
            replicas: self.clone(),
        })
    }

    /// Starts a replica. It runs until [`Replica::ended`]; then the caller closes the store.
    ///
    /// # Errors
    /// [`ReplicaError::ElectionTimeout`], [`ReplicaError::Start`].
    pub async fn start(
        &self,
        config: ReplicaConfig,
        store: ReplicaStore,
        start: Start,
    ) -> Result<Replica, ReplicaError> {
        let (qmgr, node) = (config.qmgr.clone(), self.transport().node());
        let raft_config = config.raft()?;
        if self.get(&qmgr).is_some() {
            return Err(ReplicaError::Start("it is already running".to_owned()));
        }
        let mut superseded = 0;
        if start == Start::Force {
            let mut answers = self.ask_others(&qmgr, &config.wanted);
            while let Some(answer) = answers.next().await {
                superseded = superseded.max(answer.map_or(0, |other| other.description.group));
            }
        }
        let group = founding::prepare(&store, node, start, superseded).await;
        let local = Local {
            elections: Elections::new(config.timing(), store.replica_id()),
            remote: Mutex::new(config.remote.iter().copied().collect()),
            config,
            node,
            group: group.map_err(ReplicaError::start)?,
            store,
            links: Arc::clone(&self.links),
            contacts: Contacts::default(),
            agreement: Agreement::default(),
            standby_disks: StandbyDisks::default(),
            last_proof: LastTime::default(),
        };
        let replica = Box::pin(Replica::new(local, raft_config)).await?;
        self.unusable.lock().remove(&qmgr);
        self.running.lock().insert(qmgr.clone(), replica.clone());
        tokio::spawn(elections::run(replica.clone()));
        let (running, monitored) = (Arc::clone(&self.running), replica.clone());
        tokio::spawn(async move {
            let ended = Box::pin(monitor::run(&monitored)).await;
            running.lock().remove(&qmgr);
            monitored.finish(ended).await;
        });
        Ok(replica)
    }

    /// Tells the other nodes, until the next start, that the store of `qmgr` is damaged or outdated. A replica in recovery then does
    /// not wait for it: it is only rebuilt once the others have a leader.
    pub fn report_unusable(&self, qmgr: &str) {
        self.unusable.lock().insert(qmgr.to_owned());
    }

    pub(super) fn is_unusable(&self, qmgr: &str) -> bool {
        self.unusable.lock().contains(qmgr)
    }

    /// Asks the others of `nodes` whether they have a group. A node whose own store was lost must not found a second one.
    pub async fn survey(&self, qmgr: &str, nodes: &[u64]) -> Survey {
        let mut survey = Survey::NoGroup;
        let mut answers = self.ask_others(qmgr, nodes);
        while let Some(answer) = answers.next().await {
            match answer {
                Ok(other) if other.description.group != 0 => return Survey::Exists,
                Ok(_) => {}
                Err(problem) => survey = Survey::Unknown(problem),
            }
        }
        survey
    }

    /// The status according to the leader, or else to any replica. `None` if none answers.
    pub async fn status_of(&self, qmgr: &str, nodes: &[u64]) -> Option<GroupStatus> {
        let mut best = self.get(qmgr).map(|replica| replica.status());
        let mut answers = self.ask_others(qmgr, nodes);
        while !best.as_ref().is_some_and(GroupStatus::is_from_leader)
            && let Some(answer) = answers.next().await
        {
            if let Ok(status) = answer.as_ref().map(Answer::status)
                && (status.is_from_leader()
                    || best.as_ref().is_none_or(|best| best.epoch < status.epoch))
            {
                best = Some(status);
            }
        }
        best
    }

    fn ask_others(
        &self,
        qmgr: &str,
        nodes: &[u64],
    ) -> FuturesUnordered<impl Future<Output = Result<Answer, String>> + use<>> {
        let calls = FuturesUnordered::new();
        for &node in nodes
            .iter()
            .filter(|node| **node != self.transport().node())
        {
            let (links, qmgr) = (Arc::clone(&self.links), qmgr.to_owned());
            calls.push(async move {
                let answer = links.inspect(&qmgr, node, None).await;
                answer.map_err(|problem| format!("node {}: {problem}", links.name_of(node)))
            });
        }
        calls
    }

    pub(super) fn transport(&self) -> &dyn Transport {
        self.links.transport()
    }

    pub(super) fn get(&self, qmgr: &str) -> Option<Replica> {
        self.running.lock().get(qmgr).cloned()
    }
}
