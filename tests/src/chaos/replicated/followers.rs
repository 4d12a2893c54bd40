//! A follower that cannot keep up must not stop the other two, and must catch up afterwards.

use nix::fcntl::posix_fallocate;

use super::cluster::{Cluster, others};
use crate::chaos::fault::NetworkFault;
use crate::chaos::{HOSTS, Verdict};

/// Moves all queue managers to one node, and returns another.
async fn standby_node(cluster: &Cluster, qmgr: usize) -> Verdict<usize> {
    let active = cluster.active(qmgr).await.node;
    for other in 1..=HOSTS {
        cluster.switch(other, active).await?;
    }
    Ok(others(active)[0])
}

/// A whole journal is written while the follower receives 500 kB a second.
pub(super) async fn slow(cluster: &mut Cluster, qmgr: usize) -> Verdict<bool> {
    let node = standby_node(cluster, qmgr).await?;
    for peer in others(node) {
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
        for length in [64 << 20, 1 << 20, 4096] {
            while posix_fallocate(&ballast, ballast.metadata()?.len().try_into()?, length).is_ok() {
            }
        }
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
