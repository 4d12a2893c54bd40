//! Crashes at the steps of a conversion, a snapshot install and a checkpoint.

use std::os::unix::process::ExitStatusExt as _;

use rand::RngExt as _;

use super::cluster::{Cluster, ensure};
use crate::chaos::{Verdict, eventually};

/// The command that replicates a queue manager on all nodes.
pub(super) fn conversion(cluster: &Cluster) -> String {
    let names = Vec::from_iter(cluster.nodes.numbers().map(|node| format!("n{node}")));
    format!("ALTER QMGR REPLICAS({})", names.join(","))
}

/// In each list, recovery from one crash leads to the next point.
const FOUNDER: &[&str] = &[
    "replica.before_mark",
    "replica.after_mark",
    "replica.before_founding_vote",
    "replica.after_purge",
    "replica.learner_added",
    "replica.joint_membership",
];
const LEARNER: &[&str] = &[
    "replica.before_mark",
    "replica.after_mark",
    "replica.snapshot_chunk_received",
    "replica.install_staged",
    "replica.install_swapped",
];
const INSTALL: &[&str] = &[
    "replica.snapshot_chunk_received",
    "replica.install_staged",
    "replica.install_committed",
    "replica.install_rows_removed",
];
const CHECKPOINT: &[&str] = &[
    "store.after_body_file",
    "store.before_ingestion",
    "store.after_ingestion",
    "store.after_range_write",
    "store.before_file_removal",
    "store.after_file_removal",
];

pub(super) async fn founder(cluster: &mut Cluster) -> Verdict<bool> {
    convert(cluster, 1, 1, FOUNDER).await
}

pub(super) async fn learner(cluster: &mut Cluster) -> Verdict<bool> {
    convert(cluster, 2, 3, LEARNER).await
}

async fn convert(
    cluster: &mut Cluster,
    qmgr: usize,
    node: usize,
    points: &[&str],
) -> Verdict<bool> {
    cluster.nodes.kill(node);
    arm(cluster, node, points[0]);
    cluster.recover().await;
    let command = conversion(cluster);
    eventually(
        async || match cluster.nodes.mqsc(qmgr, qmgr, &command).await {
            // The crash may come before the answer.
            Err(why) if cluster.nodes.runs(node) => Err(why.into()),
            _ => Ok(()),
        },
    )
    .await?;
    wait_for_crash(cluster, node, points[0]).await?;
    crash_at_each(cluster, node, &points[1..]).await?;
    cluster.wait_in_sync(qmgr).await?;
    cluster.serve_from(qmgr, 3).await?;
    Ok(true)
}

/// A follower that has rows of its own falls behind the leader's log.
pub(super) async fn install(cluster: &mut Cluster, qmgr: usize) -> Verdict<bool> {
    let node = cluster.others(cluster.active(qmgr).await.node)[0];
    cluster.nodes.kill(node);
    cluster.overrun_journal(qmgr).await?;
    crash_at_each(cluster, node, INSTALL).await?;
    cluster.serve_from(qmgr, node).await?;
    Ok(true)
}

/// A follower stores bodies in whole files, and deletes them by range.
pub(super) async fn checkpoint(cluster: &mut Cluster, qmgr: usize) -> Verdict<bool> {
    /// Each round writes more than the half of a journal that starts a checkpoint.
    const ROUND_MIB: usize = 48;
    const ROUNDS_MAX: usize = 6;
    let node = cluster.others(cluster.active(qmgr).await.node)[0];
    cluster.nodes.kill(node);
    for point in CHECKPOINT {
        arm(cluster, node, point);
        for _ in 0..ROUNDS_MAX {
            if cluster.nodes.runs(node) {
                cluster.put_filler(qmgr, ROUND_MIB).await?;
                cluster.clear_filler(qmgr).await?;
            }
        }
        wait_for_crash(cluster, node, point).await?;
    }
    cluster.nodes.start(node);
    cluster.serve_from(qmgr, node).await?;
    Ok(true)
}

async fn crash_at_each(cluster: &mut Cluster, node: usize, points: &[&str]) -> Verdict {
    for point in points {
        arm(cluster, node, point);
        wait_for_crash(cluster, node, point).await?;
    }
    cluster.nodes.start(node);
    Ok(())
}

fn arm(cluster: &mut Cluster, node: usize, point: &str) {
    let binary = &cluster.chaos.equipment.crash_points;
    cluster
        .nodes
        .start_with(node, binary, &[("FERRYMQ_CRASH_AT", point)]);
}

/// Half of the crashes also lose all unsynced writes.
async fn wait_for_crash(cluster: &mut Cluster, node: usize, point: &str) -> Verdict {
    eventually(async || {
        ensure(
            !cluster.nodes.runs(node),
            format!("node {node} does not reach {point}"),
        )
    })
    .await?;
    let status = cluster.nodes.wait_ended(node);
    ensure(
        status.signal() == Some(nix::libc::SIGABRT) && cluster.logged(node, "panicked")? == 0,
        format!("node {node} ended before {point}: {status}"),
    )?;
    eprintln!(
        "{:7.1?}   node {node} crashed at {point}",
        cluster.chaos.world.now()
    );
    if let Some(disk) = cluster.chaos.equipment.disks.get(node - 1)
        && cluster.chaos.random.random_bool(0.5)
    {
        disk.cut()?;
        disk.restore()?;
    }
    Ok(())
}
