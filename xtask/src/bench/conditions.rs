//! Three replicas under the conditions of real machines: slow disks, distance, a greedy producer and many cores.
//!
//! A failed put or a takeover is a result here, not an error.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use ferrymq_launcher::{PATIENCE, retry, run};
use serde_json::{Value, json};

use super::link::Link;
use super::nodes::{FOUNDERS, Machines, free_address};
use super::replicas::Replicas;
use super::replication::highest_during;
use super::server::json;
use super::slow_disks::Delay;
use super::{Plan, middle};
use crate::run::output;

/// The round trip between distant nodes.
const DISTANT_MS: u64 = 50;

/// Every sync on every node takes 700 ms for two minutes, while five puts arrive each second.
pub(super) fn slow_syncs(binary: &Path, directory: &Path, plan: &Plan) -> Result<Value, String> {
    let trial = Trial::start(Machines::SlowDisks, binary, directory, "")?;
    let term = trial.term()?;
    let delays = trial.delay(0..FOUNDERS, "", Duration::from_millis(700))?;
    let puts = trial.put_for(shortened(120, plan), "--rate 5")?;
    drop(delays);
    let elections = trial.term()?.saturating_sub(term);
    let figures = json!({
        "puts": puts.messages,
        "median_put_seconds": puts.median_seconds,
        "slowest_put_seconds": puts.slowest_seconds,
        "elections_of_definitions": elections,
    });
    let target = "every sync takes 700 ms: no election, and each put is answered";
    Ok(trial.report(target, puts.is_complete && elections == 0, figures))
}

/// Pipelined puts of 1 MiB, in turns without and with a delay between the nodes.
pub(super) fn distance(binary: &Path, directory: &Path, plan: &Plan) -> Result<Value, String> {
    let link = Link::default();
    let trial = Trial::start(Machines::Distant(link.clone()), binary, directory, "")?;
    let mut is_complete = true;
    let [near, far, ratio] = in_turns(plan, [0, DISTANT_MS], |round_trip| {
        link.set_round_trip(round_trip);
        let puts = trial.put_for(shortened(4, plan), "--size 1MiB --window 64")?;
        is_complete &= puts.is_complete;
        trial.clear().map(|()| puts.rate)
    })?;
    let figures = json!({ "mib_per_second_near": near, "mib_per_second_far": far, "ratio": ratio });
    let target = "round trip of 50 ms: 100 MiB/s, or half the rate without delay";
    Ok(trial.report(
        target,
        is_complete && (far >= 100.0 || ratio >= 0.5),
        figures,
    ))
}

/// Gets from one queue while 64 puts of 4 MiB to another outrun the checkpoints of all nodes, and then of the standbys alone.
pub(super) fn slow_rows(binary: &Path, directory: &Path, plan: &Plan) -> Result<Value, String> {
    /// A longer interval between two gets counts as a stop.
    const GAP_MAX_SECONDS: f64 = 5.0;
    let (time, mut results) = (shortened(30, plan), json!({}));
    for (name, spares_active) in [("all", false), ("standbys", true)] {
        let trial = Trial::start(Machines::SlowDisks, binary, &directory.join(name), "")?;
        trial.run("bench put --queue QUIET --messages 1000")?;
        let active = trial.replicas.wait_in_sync()?;
        let slow = (0..FOUNDERS).filter(|node| !spares_active || *node != active);
        let delays = trial.delay(slow, "qmgrs/QM1/rows", Duration::from_secs(2))?;
        let ((gets, gap), puts) = thread::scope(|scope| {
            let puts = scope.spawn(|| trial.put_for(time, "--size 4MiB --clients 8 --window 8"));
            let gets = trial.get_for(time);
            drop(delays);
            (gets, puts.join())
        });
        let puts = puts.map_err(|_| "a benchmark thread panicked")??;
        let resumes = trial.takes_puts();
        let shortages = trial.replicas.nodes().logs().matches("FMQ9012W").count();
        let figures = json!({
            "gets": gets,
            "longest_gap_seconds": gap,
            "puts": puts.messages,
            "slowest_put_seconds": puts.slowest_seconds,
            "puts_resume": resumes,
            "journal_shortages": shortages,
        });
        let target = format!(
            "row stores sync in 2 s ({name}): a journal fills, gets go on, and the active replica stays"
        );
        results[name] = trial.report(
            &target,
            shortages > 0 && gets > 0 && gap < GAP_MAX_SECONDS && resumes,
            figures,
        );
    }
    Ok(results)
}

/// The slowest small put beside a producer of 1 MiB messages, whose window is in turns 6 and 60.
pub(super) fn greedy(binary: &Path, directory: &Path, plan: &Plan) -> Result<Value, String> {
    let (link, mut results) = (Link::default(), json!({}));
    let trial = Trial::start(Machines::Distant(link.clone()), binary, directory, "")?;
    let mut quiet = trial.replicas.producer("QUIET")?;
    quiet.put()?;
    for round_trip in [2, DISTANT_MS] {
        link.set_round_trip(round_trip);
        let mut is_complete = true;
        let [narrow, wide, ratio] = in_turns(plan, [6, 60], |window| {
            let load = || {
                let options = format!("--size 1MiB --window {window}");
                is_complete &= trial.put_for(shortened(3, plan), &options)?.is_complete;
                Ok(())
            };
            let slowest = highest_during(load, || {
                thread::sleep(Duration::from_millis(10));
                let start = Instant::now();
                quiet.put().map(|()| start.elapsed().as_secs_f64())
            })?;
            trial.clear().map(|()| slowest)
        })?;
        let figures =
            json!({ "seconds_at_window_6": narrow, "seconds_at_window_60": wide, "ratio": ratio });
        let target = format!(
            "tenfold window, round trip of {round_trip} ms: the slowest other put at most doubles"
        );
        results[format!("{round_trip}ms")] =
            trial.report(&target, is_complete && ratio <= 2.0, figures);
    }
    Ok(results)
}

/// The nodes' memory a minute after a burst of 100 clients, with 64 network threads allowed and a limit of 512 MiB.
pub(super) fn burst(binary: &Path, directory: &Path, plan: &Plan) -> Result<Value, String> {
    /// The level of `FerryMQMemoryLow`.
    const ALERT_MIB: f64 = 0.6 * 512.0;
    let metrics: Vec<_> = (0..FOUNDERS)
        .map(|_| free_address())
        .collect::<Result<_, _>>()?;
    let machines = Machines::ManyCores(64, metrics.clone());
    let trial = Trial::start(machines, binary, directory, "[limits]\nmemory = '512MiB'\n")?;
    let highest = || {
        (metrics.iter()).try_fold(0.0, |most, node| {
            used_mebibytes(*node).map(|used| used.max(most))
        })
    };
    let (before, mut messages) = (highest()?, 0.0);
    for size in [30, 70, 100, 140, 200, 280, 400] {
        let load =
            format!("putget --clients 100 --window 1 --messages 8 --idle 2s --size {size}KiB");
        messages += trial.load(&load, PATIENCE)?.messages;
        trial.clear()?;
    }
    let after = highest()?;
    thread::sleep(shortened(60, plan));
    let (idle, takes_puts) = (highest()?, trial.takes_puts());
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
    Ok(trial.report(
        &target,
        messages > 0.0 && takes_puts && idle < ALERT_MIB,
        figures,
    ))
}

fn used_mebibytes(metrics: SocketAddr) -> Result<f64, String> {
    let url = format!("http://{metrics}/metrics");
    let scrape = run(
        Command::new("curl").args(["-sSf", "--noproxy", "*", &url]),
        "",
    )?;
    let line = scrape
        .lines()
        .find(|line| line.starts_with("ferrymq_memory_used_bytes"));
    let bytes = line.and_then(|line| line.rsplit(' ').next()?.parse::<f64>().ok());
    Ok(bytes.ok_or_else(|| format!("{url} reports no memory"))? / f64::from(1 << 20))
}

fn shortened(seconds: u64, plan: &Plan) -> Duration {
    Duration::from_millis((seconds * 1000 / plan.shorter).max(1000))
}

/// Measures two settings in turns. Returns the median of each, and that of the second divided by the first within a round.
fn in_turns(
    plan: &Plan,
    [first, second]: [u64; 2],
    mut measure: impl FnMut(u64) -> Result<f64, String>,
) -> Result<[f64; 3], String> {
    let mut rounds = Vec::new();
    for _ in 0..plan.runs {
        let (first, second) = (measure(first)?, measure(second)?);
        println!("  round: {first:.3} and {second:.3}");
        rounds.push([first, second, second / first]);
    }
    Ok([0, 1, 2].map(|column| middle(rounds.iter().map(|round| round[column]).collect())))
}

/// The result of one `ferrymq bench`. All figures are 0 if it lost its connection.
struct Load {
    is_complete: bool,
    messages: f64,
    rate: f64,
    median_seconds: f64,
    slowest_seconds: f64,
}

/// New replicas with the queues `LOAD` and `QUIET`.
struct Trial {
    replicas: Replicas,
    role_changes_at_start: usize,
}

impl Trial {
    fn start(
        machines: Machines,
        binary: &Path,
        directory: &Path,
        more: &str,
    ) -> Result<Self, String> {
        let replicas = Replicas::start_on(machines, binary, directory, more)?;
        let define = |queue| format!("DEFINE QLOCAL({queue}) REPLACE MAXDEPTH(999999999)\n");
        replicas
            .node(0)
            .mqsc(&["LOAD", "QUIET"].map(define).concat())?;
        replicas.wait_in_sync()?;
        Ok(Self {
            role_changes_at_start: role_changes(&replicas),
            replicas,
        })
    }

    fn run(&self, arguments: &str) -> Result<String, String> {
        run(&mut self.replicas.command(arguments), "")
    }

    fn delay(
        &self,
        nodes: impl Iterator<Item = usize>,
        folder: &str,
        delay: Duration,
    ) -> Result<Vec<Delay>, String> {
        let data = nodes.map(|node| self.replicas.nodes().data_directory(node));
        data.map(|data| Delay::begin(&data, folder, delay))
            .collect()
    }

    /// The Raft term of the definitions.
    fn term(&self) -> Result<u64, String> {
        let members = retry(PATIENCE, || {
            json(&mut self.replicas.command("-o json cluster members"))
        })?;
        members["term"]
            .as_u64()
            .ok_or_else(|| format!("no term in {members}"))
    }

    fn load(&self, workload: &str, limit: Duration) -> Result<Load, String> {
        let limit = limit.as_secs();
        let arguments = format!("-o json --timeout {limit}s bench {workload} --queue LOAD");
        let ended = output(&mut self.replicas.command(&arguments))?;
        let mut documents = serde_json::Deserializer::from_slice(&ended.stdout).into_iter();
        let report: Value = documents.next().and_then(Result::ok).unwrap_or_default();
        if !ended.status.success() {
            let error = String::from_utf8_lossy(&ended.stderr);
            let error = Vec::from_iter(error.split_whitespace()).join(" ");
            println!("  bench {workload}: {error:.400}");
        }
        let number = |value: &Value| value.as_f64().unwrap_or(0.0);
        Ok(Load {
            is_complete: ended.status.success(),
            messages: number(&report["messages"]),
            rate: number(&report["rate"]),
            median_seconds: number(&report["latency_us"]["p50"]) / 1e6,
            slowest_seconds: number(&report["latency_us"]["max"]) / 1e6,
        })
    }

    fn put_for(&self, time: Duration, options: &str) -> Result<Load, String> {
        let workload = format!("put --duration {}ms {options}", time.as_millis());
        self.load(&workload, time + Duration::from_secs(60))
    }

    /// Gets up to ten messages a second. Returns their number, and the longest time without one in seconds.
    fn get_for(&self, time: Duration) -> (u64, f64) {
        let start = Instant::now();
        let (mut count, mut last, mut gap) = (0, start, Duration::ZERO);
        while start.elapsed() < time {
            thread::sleep(Duration::from_millis(100));
            let got = self.run("--timeout 5s get QUIET");
            gap = gap.max(last.elapsed());
            if got.is_ok() {
                (count, last) = (count + 1, Instant::now());
            }
        }
        (count, gap.as_secs_f64())
    }

    fn takes_puts(&self) -> bool {
        let put = self.run("put QUIET probe --persistent");
        put.inspect_err(|error| println!("  {error}")).is_ok()
    }

    /// Empties `LOAD`, and waits for the work that this causes.
    fn clear(&self) -> Result<(), String> {
        let active = self.replicas.node(self.replicas.wait_in_sync()?);
        active.mqsc("CLEAR QLOCAL(LOAD)\n")?;
        active.wait_until_idle();
        Ok(())
    }

    /// Prints the figures and returns them. A change of the active replica misses every target.
    fn report(&self, target: &str, is_met: bool, mut figures: Value) -> Value {
        let changes = role_changes(&self.replicas) - self.role_changes_at_start;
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
            self.replicas.nodes().print_warnings();
        }
        figures["met"] = is_met.into();
        figures
    }
}

/// How often a replica has become active, or has stopped being so.
fn role_changes(replicas: &Replicas) -> usize {
    let logs = replicas.nodes().logs();
    logs.matches("FMQ9850I").count() + logs.matches("FMQ9851W").count()
}
