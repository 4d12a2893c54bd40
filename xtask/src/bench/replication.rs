//! Three replicas on one machine: failover times, and the leader's memory while a follower is away.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::replicas::{Producer, Replicas};
use super::server::Server;
use super::{Plan, middle};

const QUEUE: &str = "LOAD";
const DEFINE_QUEUE: &str = "DEFINE QLOCAL(LOAD) REPLACE MAXDEPTH(999999999)\n";

/// The depth for which failover has targets.
const DEPTH: u64 = 100_000;

/// Messages that pass while a follower is away. They exceed the journal, so it needs a snapshot afterwards.
const MISSED_MESSAGES: u64 = 1_200_000;

/// How long a connected producer waits after `kill -9` of the active node, and during a planned switch.
pub(super) fn failover(binary: &Path, directory: &Path, plan: &Plan) -> Result<Value, String> {
    let mut replicas = Replicas::start(binary, directory)?;
    replicas.node(replicas.wait_in_sync()?).mqsc(DEFINE_QUEUE)?;
    let mut producer = replicas.producer(QUEUE)?;
    println!("targets at depth {DEPTH}: kill -9 median <=2 s, worst <=4 s; switch <0.5 s");
    let (mut filled, mut results) = (0, Vec::new());
    for (depth, kills) in [
        (DEPTH / plan.shorter, plan.failovers),
        (plan.deep, plan.runs),
    ] {
        if depth <= filled {
            continue;
        }
        let active = replicas.node(replicas.wait_in_sync()?);
        active.bench(QUEUE, depth - filled, &["put", "--window", "1024"])?;
        active.wait_until_idle();
        filled = depth;
        let switch = summarize("switch", depth, plan.runs, || {
            switch_seconds(&replicas, &mut producer)
        })?;
        let kill = summarize("kill -9", depth, kills, || {
            kill_seconds(&mut replicas, &mut producer)
        })?;
        results.push(json!({ "depth": depth, "switch": switch, "kill": kill }));
    }
    Ok(results.into())
}

fn summarize(
    name: &str,
    depth: u64,
    count: u64,
    mut measure: impl FnMut() -> Result<f64, String>,
) -> Result<Value, String> {
    let seconds = (0..count)
        .map(|_| measure())
        .collect::<Result<Vec<_>, _>>()?;
    let (median, worst) = (
        middle(seconds.clone()),
        seconds.iter().copied().fold(0.0, f64::max),
    );
    println!(
        "{name} at depth {depth}, to the next acknowledged put: median {median:.2} s, worst {worst:.2} s of {count}"
    );
    Ok(json!({ "median_seconds": median, "worst_seconds": worst, "seconds": seconds }))
}

fn kill_seconds(replicas: &mut Replicas, producer: &mut Producer) -> Result<f64, String> {
    let active = replicas.wait_in_sync()?;
    producer.put()?;
    let started = Instant::now();
    replicas.signal(active, "-KILL")?;
    producer.put()?;
    let seconds = started.elapsed().as_secs_f64();
    replicas.restart(active)?;
    Ok(seconds)
}

/// The slowest of the puts that follow each other from before the switch until after it.
fn switch_seconds(replicas: &Replicas, producer: &mut Producer) -> Result<f64, String> {
    replicas.wait_in_sync()?;
    producer.put()?;
    highest_during(
        || replicas.switch(),
        || {
            let started = Instant::now();
            producer.put()?;
            Ok(started.elapsed().as_secs_f64())
        },
    )
}

/// The leader's peak memory under put and get: with both followers, with one paused, and with one killed.
pub(super) fn follower(binary: &Path, directory: &Path, plan: &Plan) -> Result<Value, String> {
    let mut replicas = Replicas::start(binary, directory)?;
    let active = replicas.node(replicas.wait_in_sync()?);
    active.mqsc(DEFINE_QUEUE)?;
    let messages = MISSED_MESSAGES / plan.shorter;
    let peak = peak_memory(active, messages)?;
    println!(
        "leader's peak memory over {messages} messages: {:.0} MB with both followers",
        peak / 1e6
    );
    let mut results = json!({ "messages": messages, "healthy": { "peak_bytes": peak } });
    for (state, is_paused) in [("paused", true), ("absent", false)] {
        let active = replicas.wait_in_sync()?;
        let follower = Replicas::follower_of(active);
        replicas.signal(follower, if is_paused { "-STOP" } else { "-KILL" })?;
        let peak = peak_memory(replicas.node(active), messages)?;
        let returned = Instant::now();
        if is_paused {
            replicas.signal(follower, "-CONT")?;
        } else {
            replicas.restart(follower)?;
        }
        replicas.wait_in_sync()?;
        let seconds = returned.elapsed().as_secs_f64();
        println!(
            "with one follower {state}: {:.0} MB; in sync {seconds:.1} s after its return",
            peak / 1e6
        );
        results[state] = json!({ "peak_bytes": peak, "catch_up_seconds": seconds });
    }
    Ok(results)
}

fn peak_memory(leader: &Server, messages: u64) -> Result<f64, String> {
    let load = || {
        leader
            .bench(QUEUE, messages, &["putget", "--verify", "--window", "1024"])
            .map(drop)
    };
    highest_during(load, || {
        thread::sleep(Duration::from_millis(50));
        Ok(leader.resident())
    })
}

/// Samples repeatedly while `action` runs, and once after it.
pub(super) fn highest_during(
    action: impl FnOnce() -> Result<(), String> + Send,
    mut sample: impl FnMut() -> Result<f64, String>,
) -> Result<f64, String> {
    thread::scope(|scope| {
        let action = scope.spawn(action);
        let mut highest = 0.0;
        while !action.is_finished() {
            highest = sample()?.max(highest);
        }
        action.join().map_err(|_| "a benchmark thread panicked")??;
        Ok(sample()?.max(highest))
    })
}
