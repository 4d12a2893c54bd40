//! The votes on the definitions move between two sites, although the leader stops in the middle.

use std::time::Duration;

use ferrymq_metadata::{ClusterStatus, MetadataConfig};
use ferrymq_tests::warnings::MEMBERS_CHANGE;

use crate::metadata_cluster::support::*;

const SITES: [(&str, [u64; 3]); 2] = [("main", [1, 2, 3]), ("recovery", [4, 5, 6])];

fn two_sites(config: &mut MetadataConfig) {
    config.sites = [4, 5, 6].map(|id| (id, "recovery".to_owned())).into();
}

/// Waits until each node knows that only `nodes` vote, and that all six are members.
async fn only_voters(cluster: &Cluster, nodes: [u64; 3]) {
    let is_so = |status: &ClusterStatus| {
        let voters = status.members.iter().filter(|it| it.voter);
        status.members.len() == 6 && voters.map(|it| it.member.id).eq(nodes)
    };
    for id in 1..=6 {
        cluster.node(id).wait_status(LONG, is_so).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_switch_ends_what_a_stopped_leader_began() {
    let mut cluster = Cluster::start(6, two_sites).await;
    cluster.expect_logged(MEMBERS_CHANGE);
    only_voters(&cluster, SITES[0].1).await;
    taken(cluster.node(1), &create()).await;
    // Without the target site, the joint configuration is appended and cannot be committed.
    for (round, is_cut) in (1..).zip([true, true, false, false]) {
        let [(_, old), (site, new)] = [round + 1, round].map(|it| SITES[it as usize % 2]);
        let done = taken(cluster.node(1), &define(round)).await;
        cluster.agreed(done.index).await;
        let leader = cluster.leader_of(&old).await;
        new.iter().for_each(|id| cluster.isolate(*id, is_cut));
        let is_joint = |status: &ClusterStatus| status.members.iter().all(|it| it.voter);
        tokio::select! {
            _ = cluster.node(leader).switch_site(site) => assert!(!is_cut, "it ended without the target site"),
            joint = cluster.node(leader).wait_status(LONG, is_joint) => drop(joint.unwrap()),
        }
        cluster.stop(leader).await;
        new.iter().for_each(|id| cluster.isolate(*id, false));
        cluster.restart(leader).await;
        let repeated = async {
            while cluster.node(new[0]).switch_site(site).await.is_err() {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        tokio::time::timeout(LONG, repeated).await.unwrap();
        only_voters(&cluster, new).await;
        let done = taken(cluster.node(old[0]), &define(10 + round)).await;
        let definitions = cluster.agreed(done.index).await;
        assert!(has(&definitions, round) && has(&definitions, 10 + round));
    }
    cluster.end().await;
}
