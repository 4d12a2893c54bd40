//! What a follower answers while its log cannot be written.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use openraft::raft::{AppendEntriesRequest, AppendError, TransferLeaderRequest, VoteRequest};
use openraft::storage::{Snapshot, SnapshotMeta};
use tokio::time::timeout;

use super::full_log::Disk;
use super::{LONG, MemoryState, NoNetwork, blank, config, log_id};
use crate::config::Member;
use crate::node::Metadata;
use crate::types::{StoredMembership, TypeConfig};
use ferrymq_raft::consensus;
use ferrymq_raft::{LogId, Vote};

fn leader() -> Vote {
    Vote::new_committed(3, 2)
}

fn heartbeat(vote: Vote, previous: Option<LogId>) -> AppendEntriesRequest<TypeConfig> {
    AppendEntriesRequest {
        vote,
        prev_log_id: previous,
        entries: Vec::new(),
        leader_commit: None,
    }
}

/// It has voted for [`leader`]. Since then its disk is full, and entry 0, which is committed, waits to be written.
async fn follower() -> (Metadata, Disk, tempfile::TempDir) {
    let (disk, directory) = (Disk::default(), tempfile::tempdir().unwrap());
    let mut config = config(directory.path());
    config.election_timeout = LONG;
    let member = |id: u64| Member {
        id,
        name: format!("n{id}"),
        address: "nowhere".to_owned(),
        ..config.members[0].clone()
    };
    config.members = (1..=3).map(member).collect();
    let (log, rows) = (disk.new_log(), MemoryState::default());
    let node = Metadata::open(config, log, Arc::new(rows), Arc::new(NoNetwork))
        .await
        .unwrap();
    let voted = consensus::vote(&*node.inner, VoteRequest::new(Vote::new(3, 2), None)).await;
    assert!(voted.unwrap().vote_granted);

    disk.set_full(true);
    let append = AppendEntriesRequest {
        entries: vec![blank(2, 0)],
        leader_commit: Some(log_id(2, 0)),
        ..heartbeat(leader(), None)
    };
    assert!(
        node.inner
            .raft
            .append_entries(append)
            .now_or_never()
            .is_none()
    );
    let taken = node.wait_status(LONG, |status| status.committed_index == Some(0));
    taken
        .await
        .expect("it follows the winner without writing its vote again");
    (node, disk, directory)
}

#[tokio::test]
async fn heartbeats_wait_for_no_write_and_still_find_old_leaders_and_missing_entries() {
    let (node, _disk, _directory) = follower().await;
    let (old, missing) = (Vote::new_committed(2, 3), log_id(3, 5));
    for (vote, previous, expected) in [
        (leader(), None, Ok(None)),
        (old, None, Err(AppendError::HigherVote(leader()))),
        (
            leader(),
            Some(missing),
            Err(AppendError::Conflict {
                log_id: missing,
                hint: None,
            }),
        ),
    ] {
        let answer = consensus::heartbeat(&*node.inner, heartbeat(vote, previous));
        let mut answer = timeout(LONG, answer).await.unwrap().unwrap();
        if let Err(AppendError::Conflict { hint, .. }) = &mut answer {
            *hint = None;
        }
        assert_eq!(answer, expected);
    }
    node.shutdown().await;
}

#[tokio::test]
async fn only_a_handover_to_a_complete_log_passes_the_lease() {
    let (node, disk, _directory) = follower().await;
    disk.set_full(false);
    assert!(consensus::hear_leader(&*node.inner, leader()));
    let last = Some(log_id(2, 0));
    for (last_log_id, is_handover, expected) in [
        (last, false, false),
        (None, true, false),
        (last, true, true),
    ] {
        let request = VoteRequest {
            vote: Vote::new(4, 3),
            last_log_id,
            leadership_transfer_from: is_handover.then_some(Vote::new(4, 3)),
        };
        assert!(!consensus::pre_vote(&*node.inner, &request).vote_granted);
        let answer = consensus::vote(&*node.inner, request).await.unwrap();
        assert_eq!(answer.vote_granted, expected);
    }
    assert!(!consensus::hear_leader(&*node.inner, leader()));
    node.shutdown().await;
}

#[tokio::test]
async fn a_successor_that_waits_for_the_leaders_last_entry_supports_another_election() {
    let (node, _disk, _directory) = follower().await;
    assert!(consensus::hear_leader(&*node.inner, leader()));
    let last = Some(log_id(3, 5));
    let request = TransferLeaderRequest::new(leader(), 1, last);
    let mut handover = Box::pin(consensus::transfer_leader(&*node.inner, request));
    assert!((&mut handover).now_or_never().is_none());
    let request = VoteRequest::new(Vote::new(4, 3), last);
    assert!(consensus::pre_vote(&*node.inner, &request).vote_granted);
    node.shutdown().await;
}

#[tokio::test]
async fn a_needless_snapshot_is_acknowledged_only_once_its_entries_are_synced() {
    let (node, disk, _directory) = follower().await;
    let snapshot = Snapshot {
        meta: SnapshotMeta {
            last_log_id: Some(log_id(2, 0)),
            last_membership: StoredMembership::default(),
        },
        snapshot: node.inner.snapshots.create().unwrap(),
    };
    let mut answer = Box::pin(node.inner.raft.install_full_snapshot(leader(), snapshot));
    assert!(
        timeout(Duration::from_millis(200), &mut answer)
            .await
            .is_err()
    );
    disk.set_full(false);
    assert_eq!(timeout(LONG, answer).await.unwrap().unwrap().vote, leader());
    node.shutdown().await;
}
