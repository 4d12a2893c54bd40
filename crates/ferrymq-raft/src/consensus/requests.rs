//! Answers the heartbeats, vote requests and handovers of other members.

use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{Fatal, RaftError};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::TypeConfigExt as _;

use super::Participant;
use super::elections::{storing, vote_despite_lease};
use crate::types::Vote;

/// Records a message from a leader, unless this member has stored a later vote. Returns whether it did.
pub fn hear_leader<P: Participant>(member: &P, leader: Vote) -> bool {
    let is_current = leader.committed && Some(leader) >= member.position().0;
    if is_current {
        member.elections().timer().hear_leader(leader);
    }
    is_current
}

fn is_running<P: Participant>(member: &P) -> bool {
    let metrics = member.raft().metrics();
    metrics.borrow_watched().running_state.is_ok()
}

/// Answers without waiting for the disk. The leader must not take the answer for an acknowledgement of entries.
///
/// Success proves that this member has not helped to elect a later leader, because a vote counts only after it is stored.
pub async fn heartbeat<P: Participant>(
    member: &P,
    request: AppendEntriesRequest<P::Group>,
) -> Result<AppendResult<P::Group>, RaftError<P::Group>> {
    let previous = request.prev_log_id;
    if hear_leader(member, request.vote)
        && previous.is_none_or(|id| member.has_entry(id))
        && is_running(member)
    {
        member.elections().pass_on(&request);
        return Ok(Ok(previous));
    }
    member.raft().append_entries(request).await
}

/// The answer to a candidate that gets no vote.
pub fn refusal<P: Participant>(member: &P) -> VoteResponse<P::Group> {
    let (vote, last_log_id) = member.position();
    VoteResponse {
        vote: vote.unwrap_or_else(|| Vote::new(0, *member.raft().node_id())),
        vote_granted: false,
        last_log_id,
    }
}

/// Says whether this member would vote for the candidate. It stores nothing.
pub fn pre_vote<P: Participant>(
    member: &P,
    request: &VoteRequest<P::Group>,
) -> VoteResponse<P::Group> {
    let (stored, last) = member.position();
    let is_granted = Some(request.vote) >= stored
        && request.last_log_id >= last
        && is_running(member)
        && !member.elections().timer().refuses_pre_votes();
    // Of two members that ask each other at the same time, only one goes on. Otherwise they would split the votes.
    let candidate = (request.last_log_id, request.vote.leader_id.voted_for);
    if is_granted && candidate > (last, *member.raft().node_id()) {
        member.elections().timer().end_round();
    }
    VoteResponse {
        vote_granted: is_granted,
        ..refusal(member)
    }
}

/// Refuses a candidate while the group has a leader, unless that leader has asked it to take over.
pub async fn vote<P: Participant>(
    member: &P,
    request: VoteRequest<P::Group>,
) -> Result<VoteResponse<P::Group>, RaftError<P::Group>> {
    if request.leadership_transfer_from.is_none() && member.elections().timer().refuses_votes() {
        return Ok(refusal(member));
    }
    storing(
        member,
        vote_despite_lease(member, request.vote, request.last_log_id),
    )
    .await
}

/// Ends the leader's lease, and stands for election if this member is the successor.
pub async fn transfer_leader<P: Participant>(
    member: &P,
    request: TransferLeaderRequest<P::Group>,
) -> Result<TransferLeaderResponse<P::Group>, Fatal<P::Group>> {
    let (raft, elections) = (member.raft(), member.elections());
    elections.timer().release(*request.from_leader());
    let expected = request.last_log_id().copied();
    // openraft would wait for the leader's last entry without a limit.
    let limit = elections.timing().silence_max();
    let Ok(response) = P::Group::timeout(limit, raft.handle_transfer_leader(request)).await else {
        let actual = raft
            .watch_log_progress()
            .get()
            .and_then(|it| it.last_log_id);
        return Ok(Err(TransferLeaderError::LogNotFlushed { expected, actual }));
    };
    elections.timer().restart_wait();
    // Raft takes this call once it has stored the successor's vote.
    storing(member, raft.with_raft_state(|_| ())).await?;
    response
}
