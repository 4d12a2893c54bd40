//! Three replicas on one machine: failover times, and the leader's memory while a follower is away.

use std::thread;
use std::time::{Duration, Instant};

use ferrymq_launcher::{Cluster, FOUNDERS, Layout, Node, Result, median};
use serde_json::{Value, json};

use super::load::{
    Producer, active_node, deep_queues, load, replica_client, sample_during, seconds,
    wait_until_idle,
};
use super::{Bench, highest};

const QUEUE: &str = "LOAD";

/// The depth for which failover has targets.
const DEPTH: u64 = 100_000;

/// Messages that pass while a follower is away. They exceed the journal, so it needs a snapshot afterwards.
const MISSED_MESSAGES: u64 = 1_200_000;

fn start(bench: &Bench<'_>) -> Result<Cluster> {
    let cluster = bench.cluster("", Layout::Replicated)?.start()?;
    cluster.nodes[active_node(&cluster)?].mqsc(&deep_queues([QUEUE]))?;
    Ok(cluster)
}

/// How long a connected producer waits after `kill -9` of the active node, and during a planned switch.
pub(super) fn failover(bench: &Bench<'_>) -> Result<Value> {
    let (mut cluster, plan) = (start(bench)?, bench.plan);
    let mut producer = Producer::start(&replica_client(&cluster), "put LOAD")?;
    println!("targets at depth {DEPTH}: kill -9 median <=2 s, worst <=4 s; switch <0.5 s");
    let (mut filled, mut results) = (0, Vec::new());
    let first = bench.messages(DEPTH);
    for (depth, kills) in [(first, plan.failovers), (plan.deep, plan.runs)] {
        if depth <= filled {
            continue;
        }
        let active = &cluster.nodes[active_node(&cluster)?];
        load(active, QUEUE, depth - filled, "put --window 1024")?;
        wait_until_idle(active);
        filled = depth;
        let switches = bench.repeat(|| switch_seconds(&cluster, &mut producer))?;
        let switch = summarize("switch", depth, &switches);
        let kills = (0..kills).map(|_| kill_seconds(&mut cluster, &mut producer));
        let kill = summarize("kill -9", depth, &kills.collect::<Result<Vec<_>>>()?);
        results.push(json!({ "depth": depth, "switch": switch, "kill": kill }));
    }
    Ok(results.into())
}

fn summarize(name: &str, depth: u64, seconds: &[f64]) -> Value {
    let (median, worst, count) = (median(seconds.to_vec()), highest(seconds), seconds.len());
    println!(
        "{name} at depth {depth}, to the next acknowledged put: median {median:.2} s, worst {worst:.2} s of {count}"
    );
    json!({ "median_seconds": median, "worst_seconds": worst, "seconds": seconds })
}

fn kill_seconds(cluster: &mut Cluster, producer: &mut Producer) -> Result<f64> {
    let active = active_node(cluster)?;
    let node = &mut cluster.nodes[active];
    producer.put()?;
    let seconds = seconds(|| node.process().signal("-KILL").and_then(|()| producer.put()))?;
    node.start().map(|()| seconds)
}

/// The slowest of the puts that follow each other from before the switch until after it.
fn switch_seconds(cluster: &Cluster, producer: &mut Producer) -> Result<f64> {
    active_node(cluster)?;
    producer.put()?;
    let switch = || replica_client(cluster).run("replica switch QM1");
    Ok(highest(&sample_during(switch, || {
        seconds(|| producer.put())
    })?))
}

/// The leader's peak memory under put and get: with both followers, with one paused, and with one killed.
pub(super) fn follower(bench: &Bench<'_>) -> Result<Value> {
    let (mut cluster, messages) = (start(bench)?, bench.messages(MISSED_MESSAGES));
    let peak = peak_memory(&cluster.nodes[active_node(&cluster)?], messages)?;
    println!(
        "leader's peak memory over {messages} messages: {:.0} MB with both followers",
        peak / 1e6
    );
    let mut results = json!({ "messages": messages, "healthy": { "peak_bytes": peak } });
    for (state, signal) in [("paused", "-STOP"), ("absent", "-KILL")] {
        let active = active_node(&cluster)?;
        let follower = (active + 1) % FOUNDERS;
        cluster.nodes[follower].process().signal(signal)?;
        let peak = peak_memory(&cluster.nodes[active], messages)?;
        let returned = Instant::now();
        match state {
            "paused" => cluster.nodes[follower].process().signal("-CONT")?,
            _ => cluster.nodes[follower].start()?,
        }
        active_node(&cluster)?;
        let seconds = returned.elapsed().as_secs_f64();
        println!(
            "with one follower {state}: {:.0} MB; in sync {seconds:.1} s after its return",
            peak / 1e6
        );
        results[state] = json!({ "peak_bytes": peak, "catch_up_seconds": seconds });
    }
    Ok(results)
}

fn peak_memory(leader: &Node, messages: u64) -> Result<f64> {
    let load = || load(leader, QUEUE, messages, "putget --verify --window 1024");
    let samples = sample_during(load, || {
        thread::sleep(Duration::from_millis(50));
        leader.process().resident_bytes()
    })?;
    Ok(highest(&samples))
}
