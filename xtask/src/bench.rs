//! `cargo xtask bench`: one table of how fast FerryMQ is, beside what wire and disk allow on this machine in the same run.

#![allow(clippy::print_stdout, reason = "the table is the answer")]

mod authority;
mod channel;
mod footprint;
mod journal;
mod limits;
mod nodes;
mod replicas;
mod replication;
mod server;
mod sizing;
mod uniform;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use ferrymq_launcher::PATIENCE;
use serde_json::{Value, json};

use server::{Sample, Server, with_certificates};

/// Options of the command.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Plan {
    /// Runs of each workload; medians are shown.
    pub(crate) runs: u64,
    /// Divides the number of messages.
    pub(crate) shorter: u64,
    /// Messages of the deep queue.
    pub(crate) deep: u64,
    /// Failovers at depth 100,000.
    pub(crate) failovers: u64,
    /// Names from [`PARTS`]; all parts run if it is empty.
    pub(crate) parts: Vec<String>,
    /// The binary that `workloads` compares with instead of the floor, and that `journal` compares with.
    pub(crate) baseline: Option<PathBuf>,
}

/// Takes the binary and an empty directory, prints its results and returns them.
type Measure = fn(&Path, &Path, &Plan) -> Result<Value, String>;

/// The parts of the benchmark, by their names in `--only` and `bench.json`.
const PARTS: &[(&str, Measure)] = &[
    ("limits", |_, directory, plan| {
        limits::measure(directory, plan.runs)
    }),
    ("workloads", workloads),
    ("deep", deep),
    ("tls", with_tls),
    ("channel", channel::measure),
    ("authority", authority::measure),
    ("replicated", replication::throughput),
    ("failover", replication::failover),
    ("follower", replication::follower),
    ("journal", journal::measure),
    ("uniform", uniform::measure),
    ("costs", sizing::costs),
    ("scale", sizing::scale),
];

/// Parses the value of `--only`.
pub(crate) fn parts(list: &str) -> Result<Vec<String>, String> {
    let known: Vec<&str> = PARTS.iter().map(|(name, _)| *name).collect();
    match list.split(',').find(|name| !known.contains(name)) {
        Some(name) => Err(format!(
            "--only: unknown part {name:?}; choose from {}",
            known.join(",")
        )),
        None => Ok(list.split(',').map(str::to_owned).collect()),
    }
}

/// A line of the table.
struct Workload {
    name: &'static str,
    arguments: &'static [&'static str],
    messages: u64,
    /// What is compared, and what is wanted of it.
    compared: Compared,
    wanted: f64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Compared {
    /// Rate, ours over the floor's: at least.
    Rate,
    /// Latency, ours over the floor's: at most.
    Latency,
}

const fn rate(
    name: &'static str,
    wanted: f64,
    messages: u64,
    arguments: &'static [&'static str],
) -> Workload {
    Workload {
        name,
        arguments,
        messages,
        compared: Compared::Rate,
        wanted,
    }
}

const fn latency(
    name: &'static str,
    wanted: f64,
    messages: u64,
    arguments: &'static [&'static str],
) -> Workload {
    Workload {
        compared: Compared::Latency,
        ..rate(name, wanted, messages, arguments)
    }
}

/// The pipelined puts write more than the 256 MiB between two checkpoints: a shorter run would not pay for any.
const WORKLOADS: &[Workload] = &[
    rate("W1 put, window 1", 0.95, 2_000, &["put", "--window", "1"]),
    rate(
        "W1 put, window 64",
        0.70,
        300_000,
        &["put", "--window", "64"],
    ),
    rate(
        "W1 put, window 1024",
        0.65,
        600_000,
        &["put", "--window", "1024"],
    ),
    rate(
        "W2 8 put, 8 queues",
        0.65,
        75_000,
        &["put", "--clients", "8", "--queues", "8"],
    ),
    rate("W3 put and get", 0.60, 50_000, &["putget", "--verify"]),
    rate(
        "W3 non-persistent",
        0.60,
        100_000,
        &["putget", "--verify", "--nonpersistent"],
    ),
    rate(
        "W4 8 put, 8 get, 8 queues",
        0.65,
        40_000,
        &["putget", "--clients", "8", "--queues", "8"],
    ),
    latency("W6 request and reply, 1", 1.25, 1_000, &["roundtrip"]),
    latency(
        "W6 request and reply, 16",
        1.25,
        200,
        &["roundtrip", "--clients", "16"],
    ),
    rate(
        "W7 put 64 KiB",
        0.80,
        8_000,
        &["put", "--size", "64KiB", "--window", "16"],
    ),
    rate(
        "W7 put 1 MiB",
        0.80,
        500,
        &["put", "--size", "1MiB", "--window", "4"],
    ),
    rate("W8 units of 1", 0.85, 20_000, &["put", "--syncpoint", "1"]),
    rate(
        "W8 units of 10",
        0.85,
        50_000,
        &["put", "--syncpoint", "10"],
    ),
    rate(
        "W8 units of 100",
        0.85,
        300_000,
        &["put", "--syncpoint", "100", "--window", "200"],
    ),
];

/// The middle one.
fn median(samples: &[Sample], of: impl Fn(&Sample) -> f64) -> f64 {
    middle(samples.iter().map(of).collect())
}

fn middle(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(0.0)
}

/// A command for each queue of a workload.
fn for_queues(prefix: &str, verb: &str, options: &str) -> String {
    let numbered = (1..=8).map(|n| format!("{prefix}.{n}"));
    let replies = (1..=16).map(|n| format!("{prefix}.REPLY.{n}"));
    let names = std::iter::once(prefix.to_owned())
        .chain(numbered)
        .chain(replies);
    names
        .map(|name| format!("{verb} QLOCAL({name}) {options}\n"))
        .collect()
}

/// Defines the queues of a workload anew.
fn queues(prefix: &str) -> String {
    for_queues(prefix, "DEFINE", "MAXDEPTH(999999999) MAXMSGL(4194304)")
}

/// Measures and prints. The table goes to stdout, and as JSON to `bench.json` in the target directory.
pub(crate) fn run(binary: &Path, target: &Path, plan: &Plan) -> Result<(), String> {
    let is_selected =
        |name: &str| plan.parts.is_empty() || plan.parts.iter().any(|part| part == name);
    if plan.baseline.is_some() && !is_selected("workloads") && !is_selected("journal") {
        return Err("--baseline needs the part `workloads` or `journal` in --only".to_owned());
    }
    let directory = target.join(format!("bench-{}", std::process::id()));
    let mut document = json!({});
    for (name, measure) in PARTS.iter().filter(|(name, _)| is_selected(name)) {
        fs::create_dir_all(&directory).map_err(|e| format!("{}: {e}", directory.display()))?;
        let result = measure(binary, &directory, plan);
        // What is left is in a directory of its own, to be removed by hand.
        drop(fs::remove_dir_all(&directory));
        document[name] = result.map_err(|error| format!("{name}: {error}"))?;
    }
    let file = target.join("bench.json");
    fs::write(&file, format!("{document:#}\n")).map_err(|e| format!("{}: {e}", file.display()))?;
    println!("machine-readable results: {}", file.display());
    Ok(())
}

fn print_header(ours: &str, reference: &str) {
    println!(
        "{:<28} {ours:>9} {reference:>9} {:>6} {:>7}   {:>15} {reference:>15}   us of CPU a message: server, client ({reference})",
        "", "ratio", "wanted", "p50/p99 us"
    );
}

/// Every workload against the floor, or against the baseline binary.
fn workloads(binary: &Path, directory: &Path, plan: &Plan) -> Result<Value, String> {
    let ours = Server::plain(binary, directory)?;
    let (name, reference) = match &plan.baseline {
        Some(baseline) => (
            "baseline",
            Server::plain(baseline, &directory.join("baseline"))?.with_client_of(&ours),
        ),
        None => ("floor", Server::floor(binary, directory, false)?),
    };
    warm_up(&[&ours, &reference], plan)?;
    print_header("ours", name);
    let lines = WORKLOADS
        .iter()
        .map(|workload| Line::measure(workload, "", &ours, &reference, plan));
    lines.map(|line| Ok(line?.document())).collect()
}

/// Grows the journals to their working size.
fn warm_up(servers: &[&Server], plan: &Plan) -> Result<(), String> {
    for server in servers {
        sample(
            server,
            8_000 / plan.shorter,
            &["putget", "--size", "64KiB", "--window", "16"],
        )?;
    }
    Ok(())
}

/// One run on empty queues. Returns once the server's background work cannot slow the next run.
fn sample(server: &Server, messages: u64, arguments: &[&str]) -> Result<Sample, String> {
    if server.is_floor() {
        // Only `put` leaves messages behind, so it has queues of its own.
        return server.bench(&format!("LOAD.{}", arguments[0]), messages, arguments);
    }
    server.mqsc(&queues("LOAD"))?;
    let sample = server.bench("LOAD", messages, arguments)?;
    server.mqsc(&for_queues("LOAD", "DELETE", "PURGE"))?;
    server.wait_until_idle();
    Ok(sample)
}

/// Workloads that are measured with mutual TLS too, by the beginnings of their names.
const WITH_TLS: [&str; 3] = ["W2 ", "W3 put", "W4 "];

/// How much more CPU a message may cost with TLS.
const TLS_WANTED: f64 = 1.3;

/// The same with mutual TLS on both servers, and what it costs.
fn with_tls(binary: &Path, directory: &Path, plan: &Plan) -> Result<Value, String> {
    let ours = Server::with_tls(&with_certificates(binary, directory)?)?;
    let floor = Server::floor(binary, directory, true)?;
    let directory = directory.join("plain");
    let plain_ours = Server::plain(binary, &directory)?;
    let plain_floor = Server::floor(binary, &directory, false)?;
    warm_up(&[&ours, &plain_ours], plan)?;
    print_header("ours", "floor");
    let mut documents = Vec::new();
    for workload in WORKLOADS {
        if !WITH_TLS.iter().any(|name| workload.name.starts_with(name)) {
            continue;
        }
        let line = Line::measure(workload, " TLS", &ours, &floor, plan)?;
        let plain = Line::measure(workload, "", &plain_ours, &plain_floor, plan)?;
        let of = |f: fn(&Sample) -> f64| median(&line.ours, f) / median(&plain.ours, f);
        let (server, client) = (of(|s| s.server_us), of(|s| s.client_us));
        let floor = median(&line.floor, |s| s.server_us) / median(&plain.floor, |s| s.server_us);
        println!(
            "{:<28} CPU with TLS over CPU without: server {server:.2} (wanted <={TLS_WANTED:.2}), client {client:.2}, floor {floor:.2}",
            ""
        );
        let mut document = line.document();
        document["cpu_to_plain"] = json!({ "server": server, "client": client, "floor": floor });
        documents.push(document);
    }
    Ok(documents.into())
}

/// What a workload came to, on both servers.
struct Line {
    name: &'static str,
    compared: Compared,
    /// Targets are relative to the floor only.
    wanted: Option<f64>,
    ours: Vec<Sample>,
    /// Of the floor, or of the server that takes its place.
    floor: Vec<Sample>,
}

impl Line {
    /// Measures and prints.
    fn measure(
        workload: &Workload,
        remark: &str,
        ours: &Server,
        floor: &Server,
        plan: &Plan,
    ) -> Result<Self, String> {
        let messages = workload.messages / plan.shorter.max(1);
        let mut line = Self {
            name: workload.name,
            compared: workload.compared,
            wanted: floor.is_floor().then_some(workload.wanted),
            ours: Vec::new(),
            floor: Vec::new(),
        };
        // In turn, so that what the machine does meanwhile meets both.
        for _ in 0..plan.runs {
            line.ours.push(sample(ours, messages, workload.arguments)?);
            line.floor
                .push(sample(floor, messages, workload.arguments)?);
        }
        line.print(remark);
        Ok(line)
    }

    /// The medians, ours and the floor's.
    fn of(&self, f: fn(&Sample) -> f64) -> (f64, f64) {
        (median(&self.ours, f), median(&self.floor, f))
    }

    /// Ours over the floor's, of what is compared; for latencies of the median and of the longest of a hundred.
    fn ratios(&self) -> Vec<f64> {
        let ratio = |(ours, floor): (f64, f64)| ours / floor;
        match self.compared {
            Compared::Rate => vec![ratio(self.of(|s| s.rate))],
            Compared::Latency => vec![ratio(self.of(|s| s.p50)), ratio(self.of(|s| s.p99))],
        }
    }

    fn wanted(&self) -> String {
        match (self.compared, self.wanted) {
            (Compared::Rate, Some(wanted)) => format!(">={wanted:.2}"),
            (Compared::Latency, Some(wanted)) => format!("<={wanted:.2}"),
            (_, None) => String::new(),
        }
    }

    fn print(&self, remark: &str) {
        let (rates, p50, p99) = (self.of(|s| s.rate), self.of(|s| s.p50), self.of(|s| s.p99));
        let (client, server) = (self.of(|s| s.client_us), self.of(|s| s.server_us));
        let ratios: Vec<String> = self.ratios().iter().map(|r| format!("{r:.2}")).collect();
        println!(
            "{:<28} {:>7.0}/s {:>7.0}/s {:>6} {:>7}   {:>7.0}/{:>7.0} {:>7.0}/{:>7.0}   {:.1}, {:.1} ({:.1}, {:.1})",
            format!("{}{remark}", self.name),
            rates.0,
            rates.1,
            ratios.join("/"),
            self.wanted(),
            p50.0,
            p99.0,
            p50.1,
            p99.1,
            server.0,
            client.0,
            server.1,
            client.1
        );
    }

    fn document(&self) -> Value {
        let (rates, p50, p99) = (self.of(|s| s.rate), self.of(|s| s.p50), self.of(|s| s.p99));
        let (client, server) = (self.of(|s| s.client_us), self.of(|s| s.server_us));
        json!({
            "workload": self.name, "ratios": self.ratios(), "wanted": self.wanted(),
            "rate": rates.0, "floor_rate": rates.1,
            "p50_us": p50.0, "p99_us": p99.0, "floor_p50_us": p50.1, "floor_p99_us": p99.1,
            "server_us": server.0, "client_us": client.0,
            "floor_server_us": server.1, "floor_client_us": client.1,
        })
    }
}

/// Fills a queue, restarts the queue manager and drains it. Compares with draining a queue that fits in the cache.
fn deep(binary: &Path, directory: &Path, plan: &Plan) -> Result<Value, String> {
    let mut ours = Server::plain(binary, directory)?;
    let empty = ours.resident();
    ours.mqsc(&queues("DEEP"))?;
    let tenth = plan.deep / 10;
    let rest = plan.deep.saturating_sub(tenth.saturating_mul(2));
    let put: &[&str] = &["put", "--window", "1024"];
    let first = ours.bench("DEEP", tenth, put)?;
    let middle = ours.bench("DEEP", rest, put)?;
    let last = ours.bench("DEEP", tenth, put)?;
    #[allow(clippy::cast_precision_loss, reason = "a share, not a sum")]
    let each = (ours.resident() - empty) / plan.deep as f64;
    // The journal has to be read.
    ours.process().kill();
    let before = Instant::now();
    ours = Server::plain(binary, directory)?;
    let got = loop {
        let got = ours.command(&["get", "DEEP"]).output();
        if got.map_err(|e| e.to_string())?.status.success() {
            break before.elapsed().as_secs_f64();
        }
        if before.elapsed() > PATIENCE {
            return Err("no message after the start".to_owned());
        }
    };
    let resident = ours.resident();
    let drain: &[&str] = &["get", "--verify", "--window", "1000"];
    let drained = ours.bench("DEEP", plan.deep.saturating_sub(1), drain)?;
    let shallow_depth = tenth.min(100_000);
    let shallow = (0..plan.runs).map(|_| {
        ours.bench("DEEP", shallow_depth, put)?;
        ours.wait_until_idle();
        ours.bench("DEEP", shallow_depth, drain)
    });
    let shallow = median(&shallow.collect::<Result<Vec<_>, _>>()?, |s| s.rate);
    let (put_ratio, drain_ratio) = (last.rate / first.rate, drained.rate / shallow);
    println!(
        "W5 put {} messages: last tenth at {put_ratio:.2} of the speed of the first (wanted >=0.90); server {:.1}, client {:.1} us of CPU a message",
        plan.deep, middle.server_us, middle.client_us
    );
    println!(
        "W5 drain: {:.0}/s, {drain_ratio:.2} of the rate at depth {shallow_depth} (wanted >=0.80); server {:.1}, client {:.1} us of CPU a message",
        drained.rate, drained.server_us, drained.client_us
    );
    println!(
        "start with {} messages queued, after kill -9: {got:.1} s to the first get (5,000,000: wanted <5)",
        plan.deep
    );
    println!(
        "memory: {:.0} MB with empty queues (wanted <=100), {each:.0} bytes for each message that waits (wanted <=100), {:.0} MB after the restart",
        empty / 1e6,
        resident / 1e6,
    );
    Ok(json!({
        "messages": plan.deep, "last_to_first": put_ratio, "drain_rate": drained.rate,
        "drain_to_shallow": drain_ratio, "drain_server_us": drained.server_us,
        "put_server_us": middle.server_us, "empty_bytes": empty, "bytes_a_message": each,
        "resident_after_restart": resident, "first_get_seconds": got,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_part_is_refused_with_the_choices() {
        assert_eq!(parts("deep,failover").unwrap(), ["deep", "failover"]);
        for list in ["", "deep,", "deep,fast"] {
            assert!(
                parts(list)
                    .unwrap_err()
                    .contains("choose from limits,workloads,")
            );
        }
    }

    #[test]
    fn the_middle_of_five_is_shown() {
        assert!((middle(vec![5.0, 1.0, 9.0, 2.0, 3.0]) - 3.0).abs() < f64::EPSILON);
    }

    #[test]
    fn what_is_compared_by_name_is_in_the_table() {
        let is_there = |name: &str| WORKLOADS.iter().any(|w| w.name.starts_with(name));
        assert!(WITH_TLS.iter().all(|name| is_there(name)));
    }
}
