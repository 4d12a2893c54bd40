//! Makes a stopped node the only voter of the definitions, after a majority of the cluster is lost.
//!
//! One log entry in a new term holds the new membership, so an interrupted recovery has either happened or not. The other nodes stay
//! in it as excluded learners: they keep their names for `--replace`, and their old directories are told that they were removed.
//! In a forced switch, the other nodes of its own site stay ordinary learners, and vote once they have caught up.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use openraft::storage::{RaftLogStorage as _, RaftLogStorageExt as _};
use openraft::{EntryPayload, Membership, StorageHelper};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use ferrymq_proto::raft_v1 as wire;
use ferrymq_raft::consensus::is_majority;
use ferrymq_store::RecordLog;
use ferrymq_types::{QueueManagerName, Timestamp};

use crate::config::{Member, MetadataConfig, PeerNetwork};
use crate::error::OpenError;
use crate::peers::{Lane, Peers, REMOVED};
use crate::storage::{Opened, OpenedStorage};
use crate::store::StateStore;
use crate::types::{Entry, PeerNode, StoredMembership};
use ferrymq_raft::{LogId, Vote, log_id_from_proto};
use ferrymq_store::with_cause;

/// How long another node may take to answer. Mistaking a slow node for a lost one would discard its definitions.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(8);

/// What a forced recovery may do.
#[derive(Debug, Clone, Default)]
pub struct RecoveryOptions {
    /// Whether to recover. Default false: only compare the copies.
    pub is_confirmed: bool,
    /// Whether to continue although a reachable node has later definitions. Default false.
    pub discards_later_data: bool,
    /// The site of this node, if only the nodes outside it are to be excluded.
    pub site: Option<String>,
}

/// The copy of the definitions that a forced recovery continues from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForcedRecovery {
    /// The index of its last log entry, before the recovery.
    pub last_index: u64,
    /// When its newest definition was made or altered, by the proposer's clock.
    pub last_change: Option<Timestamp>,
    /// The other nodes.
    pub others: Vec<PeerCopy>,
    /// Those of them that stay in the cluster. The rest have to join again.
    pub kept: Vec<Member>,
    /// The `REPLICAS` of each queue manager that is left without a single copy on a remaining node.
    pub replicas: BTreeMap<QueueManagerName, Vec<String>>,
}

/// Another node's copy of the definitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerCopy {
    /// The node's name.
    pub node: String,
    /// The index of its last log entry, or why that is unknown.
    pub last_index: Result<u64, String>,
    /// Whether it is later than the copy that the recovery continues from.
    pub is_later: bool,
}

/// Why the definitions were not recovered.
#[derive(Debug, thiserror::Error)]
pub enum ForcedRecoveryError {
    /// This node's definitions cannot be read or written.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The log does not list this node.
    #[error(
        "this node has not received the cluster's definitions; recover on another node, or restore a backup with --definitions"
    )]
    NoDefinitions,
    /// A running node says that this one was removed or excluded.
    #[error(
        "{0} is running, and this node was removed from its cluster; join again with `ferrymq cluster token`"
    )]
    Removed(String),
    /// This node is in another site than the one that is to continue.
    #[error("this node is in site {0}; run the command on a node of the site that is to continue")]
    OtherSite(String),
    /// These nodes, with this one, are a majority.
    #[error(
        "a majority of the voting nodes is available ({}), so no forced recovery is needed; start this node. \
         If they still elect no leader, stop them all and recover on the one with the latest definitions",
        .0.join(", ")
    )]
    Majority(Vec<String>),
    /// A reachable node has later definitions.
    #[error(
        "{node} has later definitions (log entry {theirs}; this node has {own}); stop {node} and recover there, \
         or discard them with --discard-later-data"
    )]
    LaterData {
        /// The name of the node with the latest definitions.
        node: String,
        /// The index of its last entry.
        theirs: u64,
        /// The index of this node's last entry.
        own: u64,
    },
}

/// What a node with definitions answered.
struct Answer {
    /// It may be a later member at the address of the one that was asked.
    id: u64,
    term: u64,
    last: LogId,
    voters: BTreeSet<u64>,
}

/// Makes this node the only voter, with all of its log. `log` and `state` are opened and not started, as for
/// [`Metadata::open`](crate::Metadata::open). It is safe to interrupt and to repeat.
///
/// # Errors
/// [`ForcedRecoveryError`]. After any but [`ForcedRecoveryError::Open`] the membership is unchanged.
pub async fn force_recovery<L: RecordLog>(
    config: MetadataConfig,
    log: L,
    state: Arc<dyn StateStore>,
    network: Arc<dyn PeerNetwork>,
    options: RecoveryOptions,
) -> Result<ForcedRecovery, ForcedRecoveryError> {
    config.validate().map_err(OpenError::from)?;
    let opened = spawn_blocking(move || Opened::open(&config, log, state)).await;
    let mut opened = opened.map_err(raft_error)??;
    let peers = Peers::new(opened.identity, network);
    let mut result = recover(&mut opened.storage, &peers, &options).await;
    if options.is_confirmed && result.is_ok() {
        opened.voter.trust();
        let finished = opened.divergence.clear().and_then(|()| match options.site {
            // The nodes that stay know this directory.
            Some(_) => Ok(()),
            None => peers.identity.renew(),
        });
        result = finished.map_err(Into::into).and(result);
    }
    opened.storage.thread.stop().await;
    result
}

fn raft_error(error: impl std::error::Error) -> OpenError {
    OpenError::Raft(with_cause(&error))
}

async fn recover(
    storage: &mut OpenedStorage,
    peers: &Peers,
    options: &RecoveryOptions,
) -> Result<ForcedRecovery, ForcedRecoveryError> {
    let own = peers.identity.node;
    // As at a start: in a backup or after a crash, log, snapshot and rows may end at different entries.
    let mut helper = StorageHelper::new(&mut storage.log, &mut storage.machine).with_id(own);
    helper.get_initial_state().await.map_err(raft_error)?;
    let membership = helper.get_membership().await.map_err(raft_error)?;
    let membership = membership.effective();
    let (vote, last) = storage.log.view().position();
    let (Some(last), Some(survivor)) = (last, membership.get_node(&own)) else {
        return Err(ForcedRecoveryError::NoDefinitions);
    };
    let site = options.site.as_deref();
    if site.is_some_and(|site| site != survivor.site()) {
        return Err(ForcedRecoveryError::OtherSite(survivor.site().to_owned()));
    }

    let others = membership.nodes().filter(|(id, _)| **id != own);
    let answers = join_all(others.map(|(id, node)| async move {
        let answer = match node.exclusion() {
            Some(_) => Err("an earlier forced recovery excluded it".to_owned()),
            None => ask(peers, &node.member(*id)).await?,
        };
        Ok::<_, ForcedRecoveryError>((node.name.clone(), answer))
    }));
    let answers = answers.await.into_iter().collect::<Result<Vec<_>, _>>()?;
    let reached: Vec<(&String, &Answer)> = answers
        .iter()
        .filter_map(|(name, answer)| Some((name, answer.as_ref().ok()?)))
        .collect();
    let is_later = |id| reached.iter().any(|(_, it)| it.id == id && it.last > last);
    let stays = |(id, node): &(&u64, &PeerNode)| {
        **id != own && site == Some(node.site()) && !node.is_excluded() && !is_later(**id)
    };
    let kept = membership
        .nodes()
        .filter(stays)
        .map(|(id, node)| node.member(*id));
    let kept = Vec::from_iter(kept);
    let is_kept = |id: u64| id == own || kept.iter().any(|it| it.id == id);
    let mut excluded = membership
        .nodes()
        .filter(|(id, _)| !is_kept(**id))
        .peekable();
    // A repetition completes an interrupted recovery.
    let is_repetition = excluded.peek().is_some()
        && excluded.all(|(_, node)| node.is_excluded())
        && membership.voter_ids().eq([own]);
    if !is_repetition {
        check_no_majority((own, survivor), membership, &reached)?;
    }
    if let Some((node, latest)) = reached.iter().max_by_key(|(_, answer)| answer.last)
        && latest.last > last
        && !options.discards_later_data
    {
        return Err(ForcedRecoveryError::LaterData {
            node: (*node).clone(),
            theirs: latest.last.index,
            own: last.index,
        });
    }

    if options.is_confirmed {
        let terms = reached.iter().map(|(_, answer)| answer.term);
        let terms = terms.chain(vote.map(|vote| vote.leader_id.term));
        let term = terms.fold(last.leader_id.term, u64::max).saturating_add(1);
        let entry = Entry {
            log_id: LogId::new_term_index(term, last.index.saturating_add(1)),
            payload: EntryPayload::Membership(only_voter(
                own,
                site.is_some(),
                is_kept,
                membership,
            )?),
        };
        let log = &mut storage.log;
        log.save_vote(&Vote::new(term, own))
            .await
            .map_err(raft_error)?;
        log.blocking_append([entry]).await.map_err(raft_error)?;
    }

    let definitions = Arc::clone(&storage.machine.watch().borrow().definitions);
    let changes = definitions
        .queue_managers
        .values()
        .flat_map(|q| q.changes.values());
    let all = definitions.queue_managers.iter();
    let replicas = all.filter(|(_, it)| it.attributes.is_replicated() || !is_kept(it.node));
    let replicas = replicas.map(|(name, it)| (name.clone(), it.attributes.replicas().to_vec()));
    let replicas = replicas.collect();
    let others = answers.into_iter().map(|(node, answer)| PeerCopy {
        node,
        is_later: answer.as_ref().is_ok_and(|answer| answer.last > last),
        last_index: answer.map(|answer| answer.last.index),
    });
    Ok(ForcedRecovery {
        last_index: last.index,
        last_change: changes
            .max_by_key(|change| change.index)
            .map(|change| change.time),
        others: others.collect(),
        kept,
        replicas,
    })
}

/// The inner error says why the node's definitions are unknown.
async fn ask(
    peers: &Peers,
    member: &Member,
) -> Result<Result<Answer, String>, ForcedRecoveryError> {
    let call = timeout(ANSWER_TIMEOUT, async {
        let mut client = peers.client(member, Lane::Shared).await?;
        Ok(client.get_status(wire::GetStatusRequest {}).await)
    });
    let status = match call.await {
        Ok(Ok(Ok(status))) => status.into_inner(),
        Ok(Ok(Err(status))) if status.metadata().contains_key(REMOVED) => {
            return Err(ForcedRecoveryError::Removed(member.name.clone()));
        }
        Ok(Ok(Err(status))) => return Ok(Err(with_cause(&status))),
        Ok(Err(problem)) => return Ok(Err(problem)),
        Err(_) => return Ok(Err("no answer in time".to_owned())),
    };
    // A node that knows this one with another directory gives no report, but its status still shows a running cluster.
    let report = peers.voter_report(member).await.ok();
    let last = report.and_then(|report| report.last).or(status.applied);
    let Some(last) = last.as_ref().map(log_id_from_proto) else {
        return Ok(Err("it has no definitions".to_owned()));
    };
    let membership = status.membership.and_then(|stored| stored.membership);
    let sets = membership.unwrap_or_default().voters;
    Ok(Ok(Answer {
        id: status.node_id,
        term: status.term,
        last,
        voters: sets.into_iter().flat_map(|set| set.ids).collect(),
    }))
}

fn check_no_majority(
    (own, survivor): (u64, &PeerNode),
    membership: &StoredMembership,
    reached: &[(&String, &Answer)],
) -> Result<(), ForcedRecoveryError> {
    let ids = reached.iter().map(|(_, answer)| answer.id);
    let available: BTreeSet<u64> = ids.chain([own]).collect();
    let sets = membership.membership().get_joint_config();
    let is_their_majority = |voters| is_majority(std::slice::from_ref(voters), &available);
    // This node's membership may be as old as its backup.
    if is_majority(sets, &available) || reached.iter().any(|(_, it)| is_their_majority(&it.voters))
    {
        let names = reached
            .iter()
            .map(|(name, _)| *name)
            .chain([&survivor.name]);
        let names: BTreeSet<String> = names.cloned().collect();
        return Err(ForcedRecoveryError::Majority(names.into_iter().collect()));
    }
    Ok(())
}

fn only_voter(
    own: u64,
    keeps_instance: bool,
    is_kept: impl Fn(u64) -> bool,
    before: &StoredMembership,
) -> Result<Membership<u64, PeerNode>, OpenError> {
    let nodes = before.nodes().map(|(id, node)| {
        let node = if *id == own {
            // The nodes that join learn a new instance when they first meet it.
            PeerNode {
                instance: node.instance.filter(|_| keeps_instance),
                stays_learner: false,
                ..node.clone()
            }
        } else if is_kept(*id) {
            node.clone()
        } else {
            node.excluded()
        };
        (*id, node)
    });
    let nodes: BTreeMap<u64, PeerNode> = nodes.collect();
    Membership::new(vec![BTreeSet::from([own])], nodes).map_err(raft_error)
}
