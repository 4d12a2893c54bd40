//! Conversions between openraft's messages and the replica protocol.

use openraft::raft::{AppendEntriesRequest, AppendResult};
use tonic::Status;
use tonic::metadata::MetadataMap;

use ferrymq_proto::{raft_v1, replica_v1 as pb, storage_v1};
use ferrymq_store::with_cause;

use crate::types::{
    LogId, TypeConfig, Vote, decode_entry, encode_entry, log_id_to_proto, vote_from_proto,
    vote_to_proto,
};

/// The largest gRPC message between replicas.
pub(super) const MESSAGE_BYTES_MAX: usize = 8 << 20;
/// Files and bodies are sent in chunks of this size.
pub(super) const CHUNK_BYTES: usize = 1 << 20;

/// The refusal of a node whose store cannot be used. Peers recognise the text, so it never changes.
pub(super) const UNUSABLE: &str =
    "its store is damaged or outdated, and is rebuilt once the other replicas have a majority";

const QMGR: &str = "ferrymq-qmgr";
const REPLICA: &str = "ferrymq-replica";
const GROUP: &str = "ferrymq-group";

pub(super) type Append = AppendEntriesRequest<TypeConfig>;
pub(super) type Appended = AppendResult<TypeConfig>;

/// The replica that a call is for, and the group that it comes from.
#[derive(Debug)]
pub(super) struct Address {
    pub(super) qmgr: String,
    pub(super) replica: u64,
    pub(super) group: u64,
}

impl Address {
    pub(super) fn any_replica(qmgr: &str) -> Self {
        Self {
            qmgr: qmgr.to_owned(),
            replica: 0,
            group: 0,
        }
    }

    pub(super) fn add_to(&self, mut headers: MetadataMap) -> Result<MetadataMap, Status> {
        headers.insert(QMGR, self.qmgr.parse().map_err(|_| invalid(QMGR))?);
        headers.insert(REPLICA, self.replica.into());
        headers.insert(GROUP, self.group.into());
        Ok(headers)
    }

    pub(super) fn read(headers: &MetadataMap) -> Result<Self, Status> {
        let text = |key: &'static str| {
            let text = headers.get(key).and_then(|value| value.to_str().ok());
            text.ok_or_else(|| invalid(key))
        };
        let number = |key| text(key)?.parse::<u64>().map_err(|_| invalid(key));
        Ok(Self {
            qmgr: text(QMGR)?.to_owned(),
            replica: number(REPLICA)?,
            group: number(GROUP)?,
        })
    }
}

pub(super) fn invalid(field: &str) -> Status {
    Status::invalid_argument(format!("{field} is missing or invalid"))
}

pub(super) fn stopped(error: impl std::fmt::Display) -> Status {
    Status::unavailable(format!("the replica has stopped: {error}"))
}

/// The entries of the leader's log that a request names.
pub(super) fn log_ids(request: &Append) -> impl Iterator<Item = LogId> {
    let entries = request.entries.iter().map(|entry| entry.log_id);
    entries
        .chain(request.prev_log_id)
        .chain(request.leader_commit)
}

pub(super) fn required_vote(vote: Option<storage_v1::RaftVote>) -> Result<Vote, Status> {
    let vote = vote.as_ref().map(vote_from_proto);
    vote.ok_or_else(|| invalid("vote"))
}

pub(super) fn append_to_proto(request: &Append) -> pb::AppendRequest {
    pb::AppendRequest {
        vote: Some(vote_to_proto(&request.vote)),
        previous: request.prev_log_id.as_ref().map(log_id_to_proto),
        entries: request.entries.iter().map(encode_entry).collect(),
        leader_commit: request.leader_commit.as_ref().map(log_id_to_proto),
    }
}

/// Also checks that the sender is elected.
pub(super) fn append_from_proto(request: pb::AppendRequest) -> Result<Append, Status> {
    let vote = request.vote.filter(|vote| vote.committed);
    let entries: Result<_, _> = request.entries.into_iter().map(decode_entry).collect();
    entries
        .and_then(|entries| {
            ferrymq_raft::append_request(vote, request.previous, entries, request.leader_commit)
        })
        .map_err(|error| Status::invalid_argument(with_cause(&error)))
}

pub(super) fn appended_from_proto(
    response: Option<raft_v1::StreamAppendResponse>,
) -> Result<Appended, String> {
    let result = response.and_then(ferrymq_raft::appended_from_proto);
    Ok(result.ok_or("the response has no result")?)
}
