//! Three replicas under the conditions of real machines: slow disks, distance, a greedy producer and many cores.
//!
//! A failed put or a takeover is a result here, not an error.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use ferrymq_launcher::{
    Builder, Cluster, Launcher, Layout, Link, MIB, Node, PATIENCE, Result, retry,
};
use serde_json::{Value, json};

use super::load::{
    Producer, Sample, active_node, deep_queues, print_warnings, replica_client, sample_during,
    scrape, seconds, together, wait_until_idle,
};
use super::slow_disks::{Delay, preload};
use super::{Bench, highest};
use crate::run::output;

/// The round trip between distant nodes.
const DISTANT_MS: u64 = 50;

/// Every sync on every node takes 700 ms for two minutes, while five puts arrive each second.
pub(super) fn slow_syncs(bench: &Bench<'_>) -> Result<Value> {
    let trial = Trial::start(bench.cluster("", Layout::Replicated)?, preload)?;
    let term = trial.term()?;
    let delays = trial.delay(None, "", Duration::from_millis(700))?;
    let puts = trial.put_for(shortened(bench, 120), "--rate 5")?;
    drop(delays);
    let elections = trial.term()?.saturating_sub(term);
    let figures = json!({
        "puts": puts.messages,
        "median_put_seconds": puts.p50 / 1e6,
        "slowest_put_seconds": puts.slowest / 1e6,
        "elections_of_definitions": elections,
    });
    let target = "every sync takes 700 ms: no election, and each put is answered";
    Ok(trial.report(target, trial.was_complete() && elections == 0, figures))
}

/// Pipelined puts of 1 MiB, in turns without and with a delay between the nodes.
pub(super) fn distance(bench: &Bench<'_>) -> Result<Value> {
    let (trial, link) = Trial::distant(bench)?;
    let [near, far, ratio] = in_turns(bench, [0, DISTANT_MS], |round_trip| {
        link.set_round_trip(Duration::from_millis(round_trip));
        let puts = trial.put_for(shortened(bench, 4), "--size 1MiB --window 64")?;
        trial.clear().map(|()| puts.rate)
    })?;
    let figures = json!({ "mib_per_second_near": near, "mib_per_second_far": far, "ratio": ratio });
    let target = "round trip of 50 ms: 100 MiB/s, or half the rate without delay";
    let is_met = trial.was_complete() && (far >= 100.0 || ratio >= 0.5);
    Ok(trial.report(target, is_met, figures))
}

/// Gets from one queue while 64 puts of 4 MiB to another outrun the checkpoints of all nodes, and then of the standbys alone.
pub(super) fn slow_rows(bench: &Bench<'_>) -> Result<Value> {
    /// A longer interval between two gets counts as a stop.
    const GAP_MAX_SECONDS: f64 = 5.0;
    let (time, mut results) = (shortened(bench, 30), json!({}));
    for (name, spares_active) in [("all", false), ("standbys", true)] {
        let trial = Trial::start(bench.cluster(name, Layout::Replicated)?, preload)?;
        trial
            .client
            .run("bench put --queue QUIET --messages 1000")?;
        let spared = spares_active.then_some(active_node(&trial.cluster)?);
        let delays = trial.delay(spared, "qmgrs/QM1/rows", Duration::from_secs(2))?;
        let put = || trial.put_for(time, "--size 4MiB --clients 8 --window 8");
        let (puts, (gets, gap)) = together(put, || {
            let gets = trial.get_for(time);
            drop(delays);
            Ok(gets)
        })?;
        let resumes = trial.takes_puts();
        let shortages = trial.cluster.logs().matches("FMQ9012W").count();
        let figures = json!({
            "gets": gets,
            "longest_gap_seconds": gap,
            "puts": puts.messages,
            "slowest_put_seconds": puts.slowest / 1e6,
            "puts_resume": resumes,
            "journal_shortages": shortages,
        });
        let target = format!(
            "row stores sync in 2 s ({name}): a journal fills, gets go on, and the active replica stays"
        );
        let is_met = shortages > 0 && gets > 0 && gap < GAP_MAX_SECONDS && resumes;
        results[name] = trial.report(&target, is_met, figures);
    }
    Ok(results)
}

/// The slowest small put beside a producer of 1 MiB messages, whose window is in turns 6 and 60.
pub(super) fn greedy(bench: &Bench<'_>) -> Result<Value> {
    let ((trial, link), mut results) = (Trial::distant(bench)?, json!({}));
    let (time, mut quiet) = (
        shortened(bench, 3),
        Producer::start(&trial.client, "put QUIET")?,
    );
    quiet.put()?;
    for round_trip in [2, DISTANT_MS] {
        link.set_round_trip(Duration::from_millis(round_trip));
        let [narrow, wide, ratio] = in_turns(bench, [6, 60], |window| {
            let load = || trial.put_for(time, &format!("--size 1MiB --window {window}"));
            let times = sample_during(load, || {
                thread::sleep(Duration::from_millis(10));
                seconds(|| quiet.put())
            })?;
            trial.clear().map(|()| highest(&times))
        })?;
        let figures =
            json!({ "seconds_at_window_6": narrow, "seconds_at_window_60": wide, "ratio": ratio });
        let target = format!(
            "tenfold window, round trip of {round_trip} ms: the slowest other put at most doubles"
        );
        let is_met = trial.was_complete() && ratio <= 2.0;
        results[format!("{round_trip}ms")] = trial.report(&target, is_met, figures);
    }
    Ok(results)
}

/// The nodes' memory a minute after a burst of 100 clients, with 64 network threads allowed and a limit of 512 MiB.
pub(super) fn burst(bench: &Bench<'_>) -> Result<Value> {
    /// The level of `FerryMQMemoryLow`.
    const ALERT_MIB: f64 = 0.6 * 512.0;
    let builder = bench.cluster("", Layout::Replicated)?.listener("metrics");
    let trial = Trial::start(builder.config("[limits]\nmemory = '512MiB'\n"), |node| {
        node.server = node
            .server
            .clone()
            .with_variable("TOKIO_WORKER_THREADS", "64");
        Ok(())
    })?;
    let used = || -> Result<f64> {
        let each: Result<Vec<f64>> = trial.cluster.nodes.iter().map(used_mebibytes).collect();
        Ok(highest(&each?))
    };
    let (before, mut messages) = (used()?, 0.0);
    for size in [30, 70, 100, 140, 200, 280, 400] {
        let load =
            format!("putget --clients 100 --window 1 --messages 8 --idle 2s --size {size}KiB");
        messages += trial.load(&load, PATIENCE)?.messages;
        trial.clear()?;
    }
    let after = used()?;
    thread::sleep(shortened(bench, 60));
    let (idle, takes_puts) = (used()?, trial.takes_puts());
    let figures = json!({
        "messages": messages,
        "mib_before": before,
        "mib_after_burst": after,
        "mib_idle": idle,
        "takes_puts": takes_puts,
    });
    let target = format!(
        "64 threads in 512 MiB: after a burst, puts succeed and memory is below {ALERT_MIB:.0} MiB"
    );
    let is_met = messages > 0.0 && takes_puts && idle < ALERT_MIB;
    Ok(trial.report(&target, is_met, figures))
}

fn used_mebibytes(node: &Node) -> Result<f64> {
    let metrics = scrape(node, &[])?;
    let line = metrics
        .lines()
        .find(|line| line.starts_with("ferrymq_memory_used_bytes"));
    let bytes = line.and_then(|line| line.rsplit(' ').next()?.parse::<f64>().ok());
    Ok(bytes.ok_or_else(|| format!("{} reports no memory", node.name))? / MIB)
}

fn shortened(bench: &Bench<'_>, seconds: u64) -> Duration {
    Duration::from_millis((seconds * 1000 / bench.plan.shorter).max(1000))
}

/// Measures two settings in turns. Returns the median of each, and that of the second divided by the first within a round.
fn in_turns(
    bench: &Bench<'_>,
    [first, second]: [u64; 2],
    mut measure: impl FnMut(u64) -> Result<f64>,
) -> Result<[f64; 3]> {
    bench.medians(|| {
        let (first, second) = (measure(first)?, measure(second)?);
        println!("  round: {first:.3} and {second:.3}");
        Ok([first, second, second / first])
    })
}

/// New replicas with the queues `LOAD` and `QUIET`.
struct Trial {
    cluster: Cluster,
    client: Launcher,
    role_changes_at_start: usize,
    has_failed_load: AtomicBool,
}

impl Trial {
    /// `prepare` changes each node before its start.
    fn start(builder: Builder, prepare: fn(&mut Node) -> Result<()>) -> Result<Self> {
        let mut cluster = builder.configure()?;
        cluster.nodes.iter_mut().try_for_each(prepare)?;
        cluster.start()?;
        cluster.nodes[0].mqsc(&deep_queues(["LOAD", "QUIET"]))?;
        active_node(&cluster)?;
        Ok(Self {
            client: replica_client(&cluster),
            role_changes_at_start: role_changes(&cluster),
            has_failed_load: AtomicBool::new(false),
            cluster,
        })
    }

    fn distant(bench: &Bench<'_>) -> Result<(Self, Link)> {
        let link = Link::default();
        let builder = bench.cluster("", Layout::Replicated)?.link(&link);
        Ok((Self::start(builder, |_| Ok(()))?, link))
    }

    /// Delays the syncs of each node but `spared`.
    fn delay(&self, spared: Option<usize>, folder: &str, delay: Duration) -> Result<Vec<Delay>> {
        let nodes = self.cluster.nodes.iter().enumerate();
        let slow = nodes.filter(|(index, _)| Some(*index) != spared);
        slow.map(|(_, node)| Delay::begin(node, folder, delay))
            .collect()
    }

    /// The Raft term of the definitions.
    fn term(&self) -> Result<u64> {
        let members = retry(PATIENCE, || self.client.json("cluster members"))?;
        let term = members["term"].as_u64();
        term.ok_or_else(|| format!("no term in {members}"))
    }

    /// All figures are 0 if the load lost its connection.
    fn load(&self, workload: &str, limit: Duration) -> Result<Sample> {
        let limit = limit.as_secs();
        let line = format!("-o json --timeout {limit}s bench {workload} --queue LOAD");
        let ended = output(&mut self.client.line(&line))?;
        let mut documents = serde_json::Deserializer::from_slice(&ended.stdout).into_iter();
        let report: Value = documents.next().and_then(Result::ok).unwrap_or_default();
        if !ended.status.success() {
            let error = String::from_utf8_lossy(&ended.stderr);
            let error = Vec::from_iter(error.split_whitespace()).join(" ");
            println!("  bench {workload}: {error:.400}");
            self.has_failed_load.store(true, Ordering::Relaxed);
        }
        Ok(Sample::new(&report, 0.0))
    }

    /// Whether every load since the last call has succeeded.
    fn was_complete(&self) -> bool {
        !self.has_failed_load.swap(false, Ordering::Relaxed)
    }

    fn put_for(&self, time: Duration, options: &str) -> Result<Sample> {
        let workload = format!("put --duration {}ms {options}", time.as_millis());
        self.load(&workload, time + Duration::from_secs(60))
    }

    /// Gets up to ten messages a second. Returns their number, and the longest time without one in seconds.
    fn get_for(&self, time: Duration) -> (u64, f64) {
        let start = Instant::now();
        let (mut count, mut last, mut gap) = (0, start, Duration::ZERO);
        while start.elapsed() < time {
            thread::sleep(Duration::from_millis(100));
            let got = self.client.run("--timeout 5s get QUIET");
            gap = gap.max(last.elapsed());
            if got.is_ok() {
                (count, last) = (count + 1, Instant::now());
            }
        }
        (count, gap.as_secs_f64())
    }

    fn takes_puts(&self) -> bool {
        let put = self.client.run("put QUIET probe --persistent");
        put.inspect_err(|error| println!("  {error}")).is_ok()
    }

    /// Empties `LOAD`, and waits for the work that this causes.
    fn clear(&self) -> Result<()> {
        let active = &self.cluster.nodes[active_node(&self.cluster)?];
        active.mqsc("CLEAR QLOCAL(LOAD)")?;
        wait_until_idle(active);
        Ok(())
    }

    /// Prints the figures and returns them. A change of the active replica misses every target.
    fn report(&self, target: &str, is_met: bool, mut figures: Value) -> Value {
        let changes = role_changes(&self.cluster) - self.role_changes_at_start;
        let is_met = is_met && changes == 0;
        figures["role_changes"] = changes.into();
        println!("{}: {target}", if is_met { "met" } else { "MISSED" });
        for (name, value) in figures.as_object().into_iter().flatten() {
            match value.as_f64() {
                Some(number) => println!("  {name:<26} {}", (number * 1e3).round() / 1e3),
                None => println!("  {name:<26} {value}"),
            }
        }
        if !is_met {
            print_warnings(&self.cluster);
        }
        figures["met"] = is_met.into();
        figures
    }
}

/// How often a replica has become active, or has stopped being so.
fn role_changes(cluster: &Cluster) -> usize {
    let logs = cluster.logs();
    logs.matches("FMQ9850I").count() + logs.matches("FMQ9851W").count()
}
