//! Scenarios for a group with a recovery site.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::cluster::Cluster;
use crate::engine::Load;
use crate::platform::network::Route;
use crate::platform::scheduler::{random, random_millis};
use crate::scenarios::{FAULTS, Fault, cut_power, inject, pick};
use crate::{Start, trace};

fn set_link(cluster: &Cluster, delay_millis: u64, is_cut: bool) {
    let (near, far) = cluster.sites();
    for (a, b) in near.iter().flat_map(|a| far.iter().map(move |b| (*a, *b))) {
        for route in [Route::between(a, b), Route::between(b, a)] {
            route.set_delay(delay_millis);
            route.set_blocked(is_cut);
        }
    }
}

/// Whatever happens to the link, the active site commits, and keeps its roles.
pub async fn bad_link(cluster: &mut Cluster) {
    cluster.ledger().fix_roles();
    set_link(cluster, pick(&[40, 2000]), random(0..2) == 0);
    // Calls over a cut link time out, and then the leader purges what the other site lacks.
    cluster.set_load(Load::Light);
    sleep(Duration::from_secs(12)).await;
    cluster.set_load(Load::Heavy);
    cluster.wait_for_commits(20).await;
    cluster.set_load(Load::Light);
    cluster.wait_for_commits(3).await;
}

/// Does what a node does for its replica, until the active replica and all voters are in the active site.
async fn converge(cluster: &Cluster) {
    let near = cluster.sites().0;
    cluster
        .nodes()
        .into_iter()
        .for_each(|node| cluster.tell_sites(node));
    while !(cluster.is_settled() && cluster.active().is_some_and(|node| near.contains(&node))) {
        let successor = cluster
            .voting_nodes()
            .into_iter()
            .find(|node| near.contains(node));
        if successor.is_some() && cluster.active().is_some_and(|node| !near.contains(&node)) {
            cluster.hand_over(successor);
        }
        sleep(Duration::from_millis(250)).await;
    }
}

/// Begins a planned switch, and returns in the middle of one of its steps.
async fn begin_switch(cluster: &mut Cluster) {
    cluster.switch_sites();
    let step = pick(&["some nodes know", "voters change", "lead moves"]);
    trace::count(step);
    for node in cluster.nodes() {
        if step != "some nodes know" || random(0..2) == 0 {
            cluster.tell_sites(node);
        }
    }
    if step == "lead moves" {
        cluster
            .wait_until("the change of voters", Cluster::is_settled)
            .await;
        let near = cluster.sites().0;
        let has_moved = |it: &Cluster| it.voting_nodes() == near;
        cluster.wait_until("the new voters", has_moved).await;
        cluster.hand_over(Some(pick(&near)));
    }
    sleep(random_millis(0..pick(&[5, 60, 200]))).await;
}

/// A switch and the switch back, each interrupted. No acknowledged put may be lost.
pub async fn planned_switch(cluster: &mut Cluster) {
    for _ in 0..2 {
        cluster.check_recovery().await;
        set_link(cluster, 40, false);
        cluster.set_load(Load::Light);
        begin_switch(cluster).await;
        if random(0..3) == 0 {
            set_link(cluster, 40, true);
        } else {
            let any = pick(&cluster.nodes());
            inject(
                cluster,
                pick(&FAULTS),
                pick(&[any, cluster.active().unwrap_or(any)]),
            )
            .await;
        }
        sleep(random_millis(0..pick(&[20, 2500]))).await;
        cluster.heal().await;
        let converged = timeout(Duration::from_secs(60), converge(cluster)).await;
        converged.expect("the switch ends");
        cluster.wait_for_commits(1).await;
    }
}

/// The active site is lost, sometimes during a planned switch. What survives must be a prefix of what was acknowledged.
pub async fn forced_switch(cluster: &mut Cluster) {
    cluster.check_recovery().await;
    let ((lost, survivors), before) = (cluster.sites(), cluster.ledger().last_acknowledged());
    set_link(cluster, pick(&[40, 600]), false);
    cluster.set_load(pick(&[Load::Light, Load::Heavy]));
    sleep(random_millis(0..300)).await;
    if random(0..4) == 0 {
        cluster.switch_sites();
        cluster
            .nodes()
            .into_iter()
            .for_each(|node| cluster.tell_sites(node));
        sleep(random_millis(0..60)).await;
    } else {
        set_link(cluster, 40, random(0..2) == 0);
        sleep(random_millis(0..300)).await;
        cluster.switch_sites();
    }
    cluster.set_load(Load::Light);
    lost.iter().for_each(|node| cut_power(cluster, *node));
    sleep(Duration::from_secs(3)).await;
    if cluster.active().is_none() {
        force(cluster, &survivors, before).await;
    }
    // The old site returns with empty disks.
    lost.iter().for_each(|node| cluster.erase(*node));
    cluster.heal().await;
    let converged = timeout(Duration::from_secs(60), converge(cluster)).await;
    converged.expect("the old site becomes the recovery site");
}

async fn force(cluster: &mut Cluster, survivors: &[u64], safe: u64) {
    let mut ends = Vec::new();
    for node in survivors {
        ends.push((cluster.end_of(*node).await, *node));
    }
    let ((_, position), source) = ends.into_iter().max().unwrap();
    assert!(
        position >= safe,
        "the copies lack put {safe}, which they had"
    );
    cluster.ledger().lose_after(position);
    // The node rebuilds a replica of the former group.
    for node in survivors.iter().filter(|node| **node != source) {
        cluster.erase(*node);
    }
    cluster.kill(source);
    cluster.start(source, Start::Force).await;
    sleep(random_millis(0..pick(&[5, 100, 1500]))).await;
    if random(0..2) == 0 {
        trace::count("interrupted recovery");
        inject(cluster, pick(&[Fault::Restart, Fault::PowerCut]), source).await;
    }
}
