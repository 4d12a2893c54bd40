//! openraft's log ids, votes, memberships, entries and messages in protobuf, for both kinds of Raft group.
//!
//! A change here changes the stored and wire formats of both.

use std::collections::BTreeMap;

use bytes::Bytes;
use openraft::impls::leader_id_std;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, VoteRequest, VoteResponse};
use openraft::vote::RaftLeaderId;
use openraft::{AppData, EntryPayload, Membership, RaftTypeConfig};

use ferrymq_proto::raft_v1 as wire;
use ferrymq_proto::raft_v1::stream_append_response::Result as Appended;
use ferrymq_proto::storage::FormatError;
use ferrymq_proto::storage_v1 as pb;

use crate::voter::LogPoint;

/// Leaders are one per term, as in the Raft paper, so a place in the log is (term, index).
pub type LeaderId = leader_id_std::LeaderId<u64, u64>;
type Term = <LeaderId as RaftLeaderId>::Committed;
pub type LogId = openraft::LogId<Term>;
pub type Vote = openraft::Vote<LeaderId>;
pub type Members<N> = Membership<u64, N>;
pub type Entry<D, N> = openraft::Entry<Term, EntryPayload<D, Members<N>>>;
pub type StoredMembership<N> = openraft::StoredMembership<Term, Members<N>>;

/// A Raft group with these log ids and votes.
pub trait Group:
    RaftTypeConfig<
        NodeId = u64,
        Term = u64,
        LeaderId = LeaderId,
        Vote = Vote,
        Node = <Self as Group>::Member,
        Membership = Members<<Self as Group>::Member>,
    >
{
    type Member: Node;
}

/// What a group's membership says of a member.
pub trait Node: openraft::Node {
    fn to_proto(&self, id: u64) -> pb::RaftNode;
    fn from_proto(node: pb::RaftNode) -> Result<(u64, Self), FormatError>;
}

/// What a group's entries carry.
pub trait Data: AppData + Sized {
    fn to_proto(&self) -> Bytes;
    fn from_proto(bytes: Bytes) -> Result<Self, FormatError>;
}

pub fn log_point(id: LogId) -> LogPoint {
    LogPoint::new(id.leader_id.term, id.index)
}

pub fn log_id(point: LogPoint) -> LogId {
    LogId::new_term_index(point.term, point.index)
}

pub fn log_id_to_proto(id: &LogId) -> pb::RaftLogId {
    pb::RaftLogId {
        term: id.leader_id.term,
        index: id.index,
    }
}

pub fn log_id_from_proto(id: &pb::RaftLogId) -> LogId {
    LogId::new_term_index(id.term, id.index)
}

pub fn vote_to_proto(vote: &Vote) -> pb::RaftVote {
    pb::RaftVote {
        term: vote.leader_id.term(),
        node_id: *vote.leader_id.node_id(),
        committed: vote.committed,
    }
}

pub fn vote_from_proto(vote: &pb::RaftVote) -> Vote {
    Vote {
        leader_id: LeaderId::new(vote.term, vote.node_id),
        committed: vote.committed,
    }
}

fn membership_to_proto<N: Node>(members: &Members<N>) -> pb::RaftMembership {
    let sets = members.get_joint_config().iter();
    let voters = sets.map(|set| pb::RaftNodeSet {
        ids: set.iter().copied().collect(),
    });
    pb::RaftMembership {
        voters: voters.collect(),
        nodes: members.nodes().map(|(id, n)| n.to_proto(*id)).collect(),
    }
}

fn membership_from_proto<N: Node>(members: pb::RaftMembership) -> Result<Members<N>, FormatError> {
    let sets = members.voters.into_iter();
    let voters = sets.map(|set| set.ids.into_iter().collect()).collect();
    let nodes = members.nodes.into_iter().map(N::from_proto);
    let nodes: BTreeMap<u64, N> = nodes.collect::<Result<_, _>>()?;
    Membership::new(voters, nodes).map_err(|e| FormatError::Value {
        field: "membership",
        value: e.to_string(),
    })
}

pub fn stored_membership_to_proto<N: Node>(
    stored: &StoredMembership<N>,
) -> pb::RaftStoredMembership {
    pb::RaftStoredMembership {
        log_id: stored.log_id().as_ref().map(log_id_to_proto),
        membership: Some(membership_to_proto(stored.membership())),
    }
}

pub fn stored_membership_from_proto<N: Node>(
    stored: pb::RaftStoredMembership,
) -> Result<StoredMembership<N>, FormatError> {
    Ok(StoredMembership::new(
        stored.log_id.as_ref().map(log_id_from_proto),
        membership_from_proto(stored.membership.unwrap_or_default())?,
    ))
}

pub fn entry_to_proto<D: Data, N: Node>(entry: &Entry<D, N>) -> pb::RaftEntry {
    let payload = match &entry.payload {
        EntryPayload::Blank => pb::raft_entry::Payload::Blank(pb::RaftBlank {}),
        EntryPayload::Normal(data) => pb::raft_entry::Payload::Proposal(data.to_proto()),
        EntryPayload::Membership(members) => {
            pb::raft_entry::Payload::Membership(membership_to_proto(members))
        }
    };
    pb::RaftEntry {
        log_id: Some(log_id_to_proto(&entry.log_id)),
        payload: Some(payload),
    }
}

pub fn entry_from_proto<D: Data, N: Node>(
    entry: pb::RaftEntry,
) -> Result<Entry<D, N>, FormatError> {
    let log_id = log_id_from_proto(&entry.log_id.ok_or(FormatError::Missing("log_id"))?);
    let payload = match entry.payload.ok_or(FormatError::Missing("payload"))? {
        pb::raft_entry::Payload::Blank(_) => EntryPayload::Blank,
        pb::raft_entry::Payload::Proposal(bytes) => EntryPayload::Normal(D::from_proto(bytes)?),
        pb::raft_entry::Payload::Membership(members) => {
            EntryPayload::Membership(membership_from_proto(members)?)
        }
    };
    Ok(Entry { log_id, payload })
}

/// Checks what Raft takes for granted: the entries follow each other, and none is of a later term than the leader's.
pub fn append_request<D: Data, N: Node, G: Group<Entry = Entry<D, N>>>(
    vote: Option<pb::RaftVote>,
    previous: Option<pb::RaftLogId>,
    entries: Vec<Entry<D, N>>,
    leader_commit: Option<pb::RaftLogId>,
) -> Result<AppendEntriesRequest<G>, FormatError> {
    let vote = vote_from_proto(&vote.ok_or(FormatError::Missing("vote"))?);
    let prev_log_id = previous.as_ref().map(log_id_from_proto);
    let mut before = prev_log_id;
    for id in entries.iter().map(|entry| entry.log_id) {
        let index = before.map_or(Some(0), |id| id.index.checked_add(1));
        let terms = before.map_or(0, |id| id.leader_id.term)..=vote.leader_id.term;
        if Some(id.index) != index || !terms.contains(&id.leader_id.term) {
            return Err(FormatError::Value {
                field: "entries",
                value: format!("{id} out of order"),
            });
        }
        before = Some(id);
    }
    Ok(AppendEntriesRequest {
        vote,
        prev_log_id,
        entries,
        leader_commit: leader_commit.as_ref().map(log_id_from_proto),
    })
}

pub fn appended_to_proto<G: Group>(result: AppendResult<G>) -> wire::StreamAppendResponse {
    let result = match result {
        Ok(matched) => Appended::Matched(wire::Matched {
            log_id: matched.as_ref().map(log_id_to_proto),
        }),
        Err(AppendError::Conflict { log_id, .. }) => Appended::Conflict(log_id_to_proto(&log_id)),
        Err(AppendError::HigherVote(vote)) => Appended::HigherVote(vote_to_proto(&vote)),
    };
    wire::StreamAppendResponse {
        result: Some(result),
    }
}

/// `None` if it has no result.
pub fn appended_from_proto<G: Group>(
    response: wire::StreamAppendResponse,
) -> Option<AppendResult<G>> {
    Some(match response.result? {
        Appended::Matched(matched) => Ok(matched.log_id.as_ref().map(log_id_from_proto)),
        Appended::Conflict(at) => Err(AppendError::Conflict {
            log_id: log_id_from_proto(&at),
            hint: None,
        }),
        Appended::HigherVote(vote) => Err(AppendError::HigherVote(vote_from_proto(&vote))),
    })
}

pub fn vote_request_to_proto<G: Group>(request: &VoteRequest<G>) -> wire::VoteRequest {
    wire::VoteRequest {
        vote: Some(vote_to_proto(&request.vote)),
        last: request.last_log_id.as_ref().map(log_id_to_proto),
        leadership_transfer: request.leadership_transfer_from.is_some(),
    }
}

/// `None` if it has no vote.
pub fn vote_request_from_proto<G: Group>(request: wire::VoteRequest) -> Option<VoteRequest<G>> {
    let vote = vote_from_proto(&request.vote?);
    Some(VoteRequest {
        vote,
        last_log_id: request.last.as_ref().map(log_id_from_proto),
        // The wire has only a flag, and `consensus::vote` reads no more than that.
        leadership_transfer_from: request.leadership_transfer.then_some(vote),
    })
}

pub fn vote_response_to_proto<G: Group>(response: &VoteResponse<G>) -> wire::VoteResponse {
    wire::VoteResponse {
        vote: Some(vote_to_proto(&response.vote)),
        granted: response.vote_granted,
        last: response.last_log_id.as_ref().map(log_id_to_proto),
    }
}

/// `None` if it has no vote.
pub fn vote_response_from_proto<G: Group>(response: wire::VoteResponse) -> Option<VoteResponse<G>> {
    Some(VoteResponse {
        vote: vote_from_proto(&response.vote?),
        vote_granted: response.granted,
        last_log_id: response.last.as_ref().map(log_id_from_proto),
    })
}
