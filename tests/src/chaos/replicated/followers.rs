//! A replica that cannot keep up must not stop the others, and must catch up afterwards.

use std::fs::File;

use nix::fcntl::posix_fallocate;

use super::cluster::{Cluster, ensure};
use crate::chaos::fault::NetworkFault;
use crate::chaos::{HOSTS, Verdict, eventually};

/// Moves all queue managers to one node, and returns another.
async fn standby_node(cluster: &Cluster, qmgr: usize) -> Verdict<usize> {
    Ok(cluster.others(cluster.gather(qmgr).await?)[0])
}

/// A whole journal is written while the follower receives 500 kB a second.
pub(super) async fn slow(cluster: &mut Cluster, qmgr: usize) -> Verdict<bool> {
    let node = standby_node(cluster, qmgr).await?;
    for peer in cluster.others(node) {
        NetworkFault::Slow(peer, node, 500_000).begin(&cluster.chaos.relay);
    }
    cluster.overrun_journal(qmgr).await?;
    cluster.recover().await;
    let replica = cluster.replica(qmgr, node).await?;
    cluster.chaos.relay.heal();
    cluster.serve_from(qmgr, node).await?;
    Ok(!replica.in_sync && replica.lag_entries > 0)
}

/// Messages are added until the follower has used up its reserves and falls behind.
pub(super) async fn full(cluster: &mut Cluster, qmgr: usize) -> Verdict<bool> {
    let node = standby_node(cluster, qmgr).await?;
    let ballast = tempfile::tempfile_in(cluster.nodes.data(node))?;
    let mut took_hold = false;
    for _ in 0..16 {
        // Each round also takes the reserves that the node has released.
        fill(&ballast)?;
        cluster.put_filler(qmgr, 8).await?;
        let replica = cluster.replica(qmgr, node).await?;
        took_hold = !replica.in_sync && !replica.problem.is_empty();
        if took_hold {
            break;
        }
    }
    cluster.recover().await;
    drop(ballast);
    cluster.clear_filler(qmgr).await?;
    cluster.serve_from(qmgr, node).await?;
    Ok(took_hold)
}

/// The disk of the active node fills up. Another node must take over while it is still full.
pub(super) async fn full_leader(cluster: &mut Cluster, qmgr: usize) -> Verdict<bool> {
    const HANDOVER: &str = "the queue manager stays active on a full disk";
    let node = cluster.gather(qmgr).await?;
    let ballast = tempfile::tempfile_in(cluster.nodes.data(node))?;
    eventually(async || {
        fill(&ballast)?;
        for qmgr in 1..=HOSTS {
            ensure(cluster.active(qmgr).await.node != node, HANDOVER)?;
        }
        Ok(())
    })
    .await?;
    cluster.recover().await;
    drop(ballast);
    cluster.settle().await?;
    cluster.serve_from(qmgr, node).await?;
    Ok(true)
}

/// Lets a file take all the free space of its disk.
fn fill(ballast: &File) -> Verdict {
    for length in [64 << 20, 1 << 20, 4096] {
        while posix_fallocate(ballast, ballast.metadata()?.len().try_into()?, length).is_ok() {}
    }
    Ok(())
}
