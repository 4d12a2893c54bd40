//! The faults of a run. Each scenario starts with a sound group, and is followed by [`Cluster::check_recovery`].

use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::cluster::Cluster;
use crate::engine::Load;
use crate::platform::disk::{Device, Speed};
use crate::platform::network::Route;
use crate::platform::scheduler::{random, random_millis};
use crate::{Start, trace};

/// So many puts of [`Load::Heavy`] make the leader purge what a lagging replica needs.
const PUTS_TO_PURGE: u64 = 14;

pub fn pick<T: Copy>(choices: &[T]) -> T {
    choices[usize::try_from(random(0..choices.len() as u64)).unwrap()]
}

fn set_speed(nodes: &[u64], speed: Speed) {
    trace::note(format_args!("the disks of {nodes:?} are {speed:?}"));
    for node in nodes {
        Device::of(*node).set_speed(speed);
    }
}

fn isolate(cluster: &Cluster, node: u64) {
    for route in cluster.routes(node) {
        route.set_blocked(true);
    }
}

#[derive(Debug, Clone, Copy)]
pub enum Fault {
    Delay,
    CutCalls,
    Isolate,
    /// The node can send but not receive.
    Deafen,
    /// Blocks a third of all routes, each in one direction.
    Partition,
    Kill,
    Restart,
    PowerCut,
    /// All nodes lose power while some have writes that are not synced.
    Blackout,
    Freeze,
    SlowDisk,
    PausedDisk,
    Handover,
    Lag,
}

pub const FAULTS: [Fault; 14] = [
    Fault::Deafen,
    Fault::Delay,
    Fault::CutCalls,
    Fault::Isolate,
    Fault::Partition,
    Fault::Kill,
    Fault::Restart,
    Fault::PowerCut,
    Fault::Blackout,
    Fault::Freeze,
    Fault::SlowDisk,
    Fault::PausedDisk,
    Fault::Handover,
    Fault::Lag,
];

pub fn cut_power(cluster: &mut Cluster, node: u64) {
    trace::count("power cut");
    cluster.kill(node);
    Device::of(node).cut_power();
    // Its connections go silent instead of closing.
    isolate(cluster, node);
}

pub async fn inject(cluster: &mut Cluster, fault: Fault, node: u64) {
    trace::note(format_args!("{fault:?} at node {node}"));
    match fault {
        Fault::Delay => {
            for route in cluster.routes(node) {
                route.set_delay(pick(&[20, 100, 600]));
            }
        }
        Fault::CutCalls => cluster.routes(node).iter().for_each(|route| route.cut()),
        Fault::Isolate => isolate(cluster, node),
        Fault::Deafen => {
            for from in cluster.others(node) {
                Route::between(from, node).set_blocked(true);
            }
        }
        Fault::Partition => {
            for from in cluster.nodes() {
                for to in cluster.others(from) {
                    Route::between(from, to).set_blocked(random(0..3) == 0);
                }
            }
        }
        Fault::Kill => cluster.kill(node),
        Fault::Restart => {
            cluster.kill(node);
            cluster.start(node, Start::Join).await;
        }
        Fault::PowerCut => cut_power(cluster, node),
        Fault::Blackout => {
            let nodes = cluster.nodes();
            set_speed(&nodes[pick(&[0, 1])..], Speed::Paused);
            cluster.set_load(Load::Light);
            sleep(random_millis(0..400)).await;
            nodes.into_iter().for_each(|node| cut_power(cluster, node));
            cluster.heal().await;
        }
        Fault::Freeze => cluster.freeze(node, random_millis(100..2500)),
        Fault::SlowDisk => set_speed(&[node], Speed::Slow(random_millis(10..800))),
        Fault::PausedDisk => set_speed(&[node], Speed::Paused),
        Fault::Handover => cluster.hand_over(pick(&[None, Some(pick(&cluster.others(node)))])),
        Fault::Lag => {
            cluster.kill(node);
            cluster.set_load(Load::Heavy);
            // Other faults may prevent commits.
            let purged = cluster.wait_for_commits(PUTS_TO_PURGE);
            drop(timeout(Duration::from_secs(2), purged).await);
            cluster.set_load(Load::Light);
            cluster.start(node, Start::Join).await;
        }
    }
}

/// Overlapping faults of all kinds, most often at the active replica.
pub async fn failures(cluster: &mut Cluster) {
    if random(0..8) == 0 {
        // Only one disk is lost, and only once all replicas know the voters.
        cluster.check_recovery().await;
        trace::count("lost disk");
        cluster.replace_disk(pick(&cluster.nodes())).await;
    }
    for _ in 0..random(3..7) {
        // Starts a put, which the fault may interrupt.
        cluster.set_load(Load::Light);
        sleep(random_millis(0..5)).await;
        let any = pick(&cluster.nodes());
        let node = pick(&[any, cluster.active().unwrap_or(any)]);
        inject(cluster, pick(&FAULTS), node).await;
        sleep(random_millis(0..pick(&[20, 500, 2500]))).await;
        if random(0..3) == 0 {
            cluster.heal().await;
        }
    }
}

/// Slow and pausing disks, distance and a starved processor, none of which may move a role.
pub async fn slowness(cluster: &mut Cluster) {
    cluster.ledger().fix_roles();
    let (active, all) = (cluster.active().unwrap(), cluster.nodes());
    let (standbys, delay) = (cluster.others(active), pick(&[0, 0, 30]));
    for route in all.iter().flat_map(|node| cluster.routes(*node)) {
        route.set_delay(delay);
    }
    for _ in 0..random(1..3) {
        // The active replica hands over if its disk alone is slow for long.
        let (nodes, millis_max) = match random(0..6) {
            0 => (vec![active], 1500),
            1 => (vec![pick(&standbys)], 3000),
            2 | 3 => (standbys.clone(), pick(&[3000, 8000])),
            _ => (all.clone(), pick(&[3000, 8000])),
        };
        let slow = Speed::Slow(random_millis(100..millis_max / 4));
        let speed = pick(&[Speed::Paused, slow]);
        set_speed(&nodes, speed);
        let time = random_millis(millis_max / 3..millis_max);
        cluster.set_load(pick(&[Load::Light, Load::Light, Load::Heavy]));
        sleep(Duration::from_millis(300)).await;
        cluster.set_load(Load::Light);
        cluster.freeze(pick(&all), random_millis(0..400));
        sleep(time).await;
        if speed != Speed::Paused && nodes != [active] {
            cluster.wait_for_commits(1).await;
        }
        for node in nodes {
            set_speed(&[node], Speed::Normal);
            sleep(random_millis(0..100)).await;
        }
        cluster.wait_for_commits(1).await;
    }
}

/// The active replica fails for good. The others must elect one and commit, also while all disks stay slow.
pub async fn failover(cluster: &mut Cluster) {
    cluster.check_recovery().await;
    let active = cluster.active().unwrap();
    if random(0..2) == 0 {
        for node in cluster.nodes() {
            set_speed(&[node], Speed::Slow(random_millis(100..900)));
        }
    }
    cluster.set_load(Load::Light);
    sleep(random_millis(0..pick(&[5, 500]))).await;
    if random(0..3) == 0 {
        cluster.hand_over(None);
        sleep(random_millis(0..10)).await;
    }
    let fault = pick(&[Fault::Kill, Fault::PowerCut, Fault::Isolate, Fault::Deafen]);
    inject(cluster, fault, active).await;
    wait_for_successor(cluster, active).await;
}

/// The active replica loses power after it has asked for a handover, and before the successor has its last entry.
pub async fn interrupted_handover(cluster: &mut Cluster) {
    cluster.check_recovery().await;
    let active = cluster.active().unwrap();
    // The streams of entries are opened again only after a pause.
    inject(cluster, Fault::CutCalls, active).await;
    cluster.hand_over(None);
    sleep(Duration::from_micros(500)).await;
    cluster.set_load(Load::Light);
    sleep(Duration::from_millis(30)).await;
    assert_eq!(cluster.active(), None, "the handover is under way");
    inject(cluster, Fault::PowerCut, active).await;
    wait_for_successor(cluster, active).await;
}

async fn wait_for_successor(cluster: &Cluster, old: u64) {
    let has_moved = |cluster: &Cluster| cluster.active().is_some_and(|node| node != old);
    cluster.wait_until("the takeover", has_moved).await;
    cluster.wait_for_commits(1).await;
}

/// The disks of all standbys pause for 1.8 s during a put.
pub async fn standby_pause(cluster: &mut Cluster) {
    cluster.ledger().fix_roles();
    set_speed(&cluster.others(cluster.active().unwrap()), Speed::Paused);
    cluster.set_load(Load::Light);
    sleep(Duration::from_millis(1800)).await;
}

/// Only the disk of the active replica hangs. Another replica must take over and commit.
pub async fn hung_leader(cluster: &mut Cluster) {
    let sick = cluster.active().unwrap();
    set_speed(&[sick], Speed::Paused);
    wait_for_successor(cluster, sick).await;
}
