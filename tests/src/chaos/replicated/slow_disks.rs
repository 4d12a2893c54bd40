//! Slow and pausing disks delay work. Only an active node whose disk alone is sick hands over.

use std::rc::Rc;
use std::time::{Duration, Instant};

use rand::RngExt as _;
use tokio::time::{sleep, timeout};

use super::cluster::{Cluster, PROBE, ensure};
use super::damage::store;
use super::pipeline::{id_of, resolve, token_put};
use crate::chaos::Verdict;
use crate::cluster::PATIENCE;
use crate::slow_disk::HUNG;

impl Cluster {
    /// Delays each sync of these nodes.
    pub(super) fn delay_syncs(&self, nodes: &[usize], delay: Duration) {
        for &node in nodes {
            self.slow_disks.delay(node, &self.nodes.data(node), delay);
        }
    }

    pub(super) fn heal_disks(&self, nodes: &[usize]) {
        nodes.iter().for_each(|node| self.slow_disks.heal(*node));
    }

    /// The active node, and the epoch, which rises with each takeover.
    async fn leadership(&self, qmgr: usize) -> Verdict<(usize, u64)> {
        let node = self.active(qmgr).await.node;
        let set = self.wait_status(qmgr, node, |set| set.quorum).await?;
        Ok((node, set.epoch))
    }
}

/// Every sync on every node takes 700 ms, for long enough that each disk is judged slow.
pub(super) async fn all_slow(cluster: &mut Cluster, qmgr: usize) -> Verdict<bool> {
    const DELAY: Duration = Duration::from_millis(700);
    const PUTS: u32 = 6;
    let all = Vec::from_iter(cluster.nodes.numbers());
    let before = cluster.leadership(qmgr).await?;
    cluster.delay_syncs(&all, DELAY);
    let start = Instant::now();
    for _ in 0..PUTS {
        cluster.put(qmgr, PROBE, 0).await?;
    }
    let was_slow = start.elapsed() >= DELAY * PUTS;
    let after = cluster.leadership(qmgr).await?;
    cluster.heal_disks(&all);
    ensure(after == before, "slow disks moved the active replica")?;
    Ok(was_slow)
}

/// No sync of any standby ends for some seconds. A put waits for them, and then succeeds.
pub(super) async fn standbys_pause(cluster: &mut Cluster, qmgr: usize) -> Verdict<bool> {
    let pause = Duration::from_millis(cluster.chaos.random.random_range(1_800..4_000));
    let (name, start) = (cluster.new_name(), Instant::now());
    let active = cluster.active(qmgr).await;
    let standbys = cluster.others(active.node);
    cluster.delay_syncs(&standbys, HUNG);
    let mut put = Box::pin(active.session.put(token_put(PROBE, name, 0), None));
    let early = timeout(pause, &mut put).await;
    cluster.heal_disks(&standbys);
    ensure(
        !matches!(early, Ok(Ok(_))),
        "C1: a put succeeded before any standby had synced it",
    )?;
    let has_waited = early.is_err() && timeout(PATIENCE, put).await?.is_ok();
    let world = &cluster.chaos.world;
    world.was_put([name], resolve(world, qmgr, &[id_of(name)], start).await[0]);
    ensure(has_waited, "a pause of the standbys' disks failed a put")?;
    Ok(true)
}

/// The standbys' checkpoints hang while more is put than their journals hold.
pub(super) async fn checkpoints_pause(cluster: &mut Cluster, qmgr: usize) -> Verdict<bool> {
    const PAUSE: Duration = Duration::from_secs(15);
    const FILLER_MIB: usize = 80;
    const STEP_MIB: usize = 8;
    let before = cluster.leadership(qmgr).await?;
    let standbys = cluster.others(before.0);
    for &node in &standbys {
        let rows = store(cluster, qmgr, node).join("rows");
        cluster.slow_disks.delay(node, &rows, HUNG);
    }
    let disks = Rc::clone(&cluster.slow_disks);
    let heal = async {
        sleep(PAUSE).await;
        standbys.iter().for_each(|node| disks.heal(*node));
    };
    let fill = async {
        let start = Instant::now();
        // Each step has a time limit of its own.
        for _ in 0..FILLER_MIB / STEP_MIB {
            Box::pin(cluster.put_filler(qmgr, STEP_MIB)).await?;
        }
        Verdict::<Duration>::Ok(start.elapsed())
    };
    let has_waited = tokio::join!(fill, heal).0? >= PAUSE;
    cluster.clear_filler(qmgr).await?;
    let after = cluster.leadership(qmgr).await?;
    ensure(after == before, "slow checkpoints moved the active replica")?;
    Ok(has_waited)
}

/// The disk of the active node hangs until another node has taken over and acknowledged a put.
pub(super) async fn active_hangs(cluster: &mut Cluster, qmgr: usize) -> Verdict<bool> {
    let old = cluster.active(qmgr).await.node;
    cluster.delay_syncs(&[old], HUNG);
    cluster.wait_successor(qmgr, old).await?;
    cluster.put(qmgr, PROBE, 0).await?;
    cluster.heal_disks(&[old]);
    Ok(true)
}
