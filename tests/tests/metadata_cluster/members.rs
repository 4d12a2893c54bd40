//! Nodes come, vote, lead, are replaced and go.

use ferrymq_metadata::{
    ClusterStatus, InitializeError, JoinError, MembershipError, Newcomer, TokenTerms, VOTERS_MAX,
    join,
};
use ferrymq_tests::warnings::MEMBERS_CHANGE;
use ferrymq_types::ReasonCode;

use crate::metadata_cluster::support::*;

fn voters(status: &ClusterStatus) -> Vec<u64> {
    let voters = status.members.iter().filter(|m| m.voter);
    voters.map(|m| m.member.id).collect()
}

async fn votes(cluster: &Cluster, id: u64) {
    let votes = |s: &ClusterStatus| voters(s).contains(&id);
    let asked = cluster.node(id).wait_status(LONG, votes).await;
    asked.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_joins_with_a_token_follows_votes_and_leads() {
    let mut cluster = Cluster::start(2, as_configured).await;
    cluster.node(1).propose(&create()).await.unwrap();
    cluster.join(3, "node3", 2, None).await;
    let done = cluster.node(2).propose(&define(1)).await.unwrap();
    assert!(has(&*cluster.agreed(done.index).await, 1));
    votes(&cluster, 3).await;
    cluster.lead_by(3).await;
    cluster.stop(1).await;
    let done = taken(cluster.node(3), &define(2)).await;
    assert!(has(&*cluster.agreed(done.index).await, 2));
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_lets_in_one_machine_and_no_other_is_let_in() {
    let cluster = Cluster::start(1, as_configured).await;
    cluster.expect_logged(&[
        "refused a request to join",
        "refused a call from another node",
    ]);
    let terms = TokenTerms {
        valid_for: LONG,
        replaces: None,
        certificate: name(1),
        authorities: Vec::new(),
    };
    let token = cluster.node(1).create_token(&terms).await.unwrap();
    let newcomer = |name: &str| Newcomer {
        name: name.to_owned(),
        address: "127.0.0.1:1".to_owned(),
        stays_learner: true,
        site: String::new(),
    };
    let directory = |id| cluster.directory(id);
    let channel = cluster.channel("node2", 1).await;
    // A name that is taken is refused, and the token is still good.
    let taken = join(&directory(2), &token, newcomer("node1"), channel.clone()).await;
    let taken = taken.unwrap_err().to_string();
    assert!(taken.contains("node1 (node 1)"), "{taken}");
    let joined = join(&directory(2), &token, newcomer("node2"), channel.clone()).await;
    assert_eq!(joined.unwrap().node, 2);
    let again = join(&directory(3), &token, newcomer("node3"), channel.clone()).await;
    assert!(matches!(again, Err(JoinError::Refused(_))), "{again:?}");
    let twice = join(&directory(2), &token, newcomer("node2"), channel).await;
    assert!(matches!(twice, Err(JoinError::IsNode(_))), "{twice:?}");
    assert_eq!(cluster.node(1).nodes().len(), 2);
    // It never started, and is taken out again; its number is not given to the next one.
    cluster.node(1).remove(2).await.unwrap();
    cluster.node(1).remove(2).await.unwrap();
    let token = cluster.node(1).create_token(&terms).await.unwrap();
    let channel = cluster.channel("node2", 1).await;
    let joined = join(&directory(3), &token, newcomer("node2"), channel).await;
    assert_eq!(joined.unwrap().node, 3);
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn regression_a_node_joins_after_all_founders_have_left() {
    let mut cluster = Cluster::start(1, as_configured).await;
    taken(cluster.node(1), &create()).await;
    // So many entries that the newcomer first gets only the founder's membership.
    for n in 1..=70 {
        taken(cluster.node(1), &define(n)).await;
    }
    cluster.join(2, "node2", 1, None).await;
    votes(&cluster, 2).await;
    cluster.lead_by(2).await;
    cluster.node(2).remove(1).await.unwrap();
    cluster.stop(1).await;
    cluster.join(3, "node3", 2, None).await;
    votes(&cluster, 3).await;
    let done = taken(cluster.node(3), &define(71)).await;
    assert!(has(&*cluster.agreed(done.index).await, 71));
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn inv_r4_a_lost_disk_is_replaced_and_the_old_one_cannot_come_back_and_vote() {
    let mut cluster = Cluster::start(3, impatient).await;
    taken(cluster.node(1), &create()).await;
    cluster.lead_by(1).await;
    cluster.stop(3).await;
    // The same machine with the same name and certificate, and an empty disk.
    cluster.join(4, "node3", 1, Some(3)).await;
    votes(&cluster, 4).await;
    // It may have led when the new one came, or not: then it hears of it.
    let has_all = |s: &ClusterStatus| voters(s) == [1, 2, 4];
    cluster.node(1).wait_status(LONG, has_all).await.unwrap();

    // The old disk turns up again.
    cluster.restart(3).await;
    let told = cluster.node(3).bootstrap().await;
    assert_eq!(told, Err(InitializeError::Removed { node: 3 }));
    assert!(cluster.node(3).status().removed);
    // It makes no majority with one of the others.
    cluster.stop(2).await;
    cluster.stop(4).await;
    let refused = surely_refused(cluster.node(1), &define(1)).await;
    assert_eq!(refused.reason(), ReasonCode::NO_QUORUM);
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_leave_the_leader_among_them_until_the_last_that_votes() {
    let mut cluster = Cluster::start(3, as_configured).await;
    cluster.expect_logged(MEMBERS_CHANGE);
    cluster.node(1).propose(&create()).await.unwrap();
    cluster.lead_by(3).await;
    cluster.node(1).remove(3).await.unwrap();
    cluster.stop(3).await;
    let done = taken(cluster.node(2), &define(1)).await;
    assert!(has(&*cluster.agreed(done.index).await, 1));

    // Without node 2 node 1 would be alone with a vote, which is fine; with node 2 down it is asked for first.
    cluster.lead_by(1).await;
    cluster.node(2).remove(2).await.unwrap();
    let last = cluster.node(1).remove(1).await.unwrap_err();
    assert!(last.to_string().contains("last voter"), "{last}");
    let done = taken(cluster.node(1), &define(2)).await;
    assert!(done.index > 0);
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_which_there_would_be_no_majority_stays() {
    let mut cluster = Cluster::start(3, impatient).await;
    cluster.expect_logged(MEMBERS_CHANGE);
    taken(cluster.node(1), &create()).await;
    cluster.lead_by(1).await;
    cluster.stop(3).await;
    let refused = cluster.node(1).remove(2).await.unwrap_err();
    let MembershipError::Refused(why) = refused else {
        panic!("{refused}");
    };
    assert!(why.contains("do not answer: [3]"), "{why}");
    cluster.node(1).remove(3).await.unwrap();
    taken(cluster.node(1), &define(1)).await;
    cluster.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_away_follows_a_leader_that_came_meanwhile() {
    let mut cluster = Cluster::start(3, as_configured).await;
    cluster.node(1).propose(&create()).await.unwrap();
    cluster.stop(3).await;
    cluster.leader_of(&[1, 2]).await;
    cluster.join(4, "node4", 1, None).await;
    votes(&cluster, 4).await;
    cluster.lead_by(4).await;
    cluster.restart(3).await;
    let done = taken(cluster.node(4), &define(1)).await;
    assert!(has(&*cluster.agreed(done.index).await, 1));
    cluster.end().await;
}

/// More machines than may vote: the others follow.
#[tokio::test(flavor = "multi_thread")]
async fn twenty_machines_join_one_and_all_have_the_definitions() {
    let mut cluster = Cluster::start(1, as_configured).await;
    cluster.node(1).propose(&create()).await.unwrap();
    for id in 2..=21 {
        cluster.join(id, &format!("node{id}"), 1, None).await;
    }
    let done = cluster.node(21).propose(&define(1)).await.unwrap();
    assert!(has(&*cluster.agreed(done.index).await, 1));
    let all_vote = |s: &ClusterStatus| voters(s).len() == VOTERS_MAX;
    let voting = cluster.node(1).wait_status(LONG, all_vote).await.unwrap();
    assert_eq!(voting.members.len(), 21);
    cluster.end().await;
}
