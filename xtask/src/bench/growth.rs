//! Growth on real nodes: an operation's cost in a full queue manager, and a small put's latency beside large operations.

use std::process::Command;
use std::time::{Duration, Instant};

use ferrymq_launcher::{Layout, Link, Node, Process, Result, float, stdout};
use serde_json::{Value, json};

use super::load::{
    Producer, active_node, deep_queues, finish, load, replica_client, sample_during, scrape,
    seconds, wait_until_idle,
};
use super::{Bench, medians};
use crate::python::Python;

/// Keeps the part under four minutes.
const RUNS_MAX: u64 = 3;

/// The least time over which a latency is measured.
const PERIOD: Duration = Duration::from_secs(3);

const FILL: &str = "put --size 32 --window 1024";

pub(super) fn measure(bench: &Bench<'_>) -> Result<Value> {
    let python = match std::env::var_os("FERRYMQ_PYTHON") {
        Some(interpreter) => interpreter.into(),
        None => Python::prepare(bench.workspace)?.interpreter().clone(),
    };
    let mut consumers = Command::new(python);
    consumers.arg((bench.workspace.root).join("clients/python/tests/waiting_selectors.py"));
    let rows = Vec::new();
    let mut table = Table { bench, rows };
    println!("{:66}      base  measured   ratio  target", "");
    table.replies()?;
    table.selectors(consumers)?;
    table.clear_and_backup()?;
    table.scrape()?;
    table.fan_out()?;
    table.browser()?;
    Ok(table.rows.into())
}

struct Table<'a> {
    bench: &'a Bench<'a>,
    rows: Vec<Value>,
}

/// The 99.9th percentile and the maximum of a put's latency, in milliseconds.
type Tail = [f64; 2];

impl Table<'_> {
    /// Starts a node with metrics and the queues `SMALL` and `LARGE`, on the data of an earlier one of that name.
    fn node(&self, name: &str) -> Result<Node> {
        let builder = self.bench.cluster(name, Layout::Separate(1))?;
        let node = builder.listener("metrics").start()?.nodes.remove(0);
        node.mqsc(&deep_queues(["SMALL", "LARGE"]))?;
        Ok(node)
    }

    fn repeat<T>(&self, mut round: impl FnMut() -> Result<T>) -> Result<Vec<T>> {
        let runs = self.bench.plan.runs.min(RUNS_MAX);
        (0..runs).map(|_| round()).collect()
    }

    /// Adds the medians of some rounds, each with a base and a measured figure.
    fn row(&mut self, name: &str, target: &str, rounds: impl IntoIterator<Item = [f64; 2]>) {
        let rounds = Vec::from_iter(rounds.into_iter().map(|[a, b]| [a, b, b / a]));
        let [base, measured, ratio] = medians(&rounds);
        println!("{name:<66} {base:>9.2} {measured:>9.2} {ratio:>7.2}  {target}");
        let row = json!({ "name": name, "base": base, "measured": measured, "ratio": ratio });
        self.rows.push(row);
    }

    fn latency_rows(&mut self, beside: &str, rounds: &[[Tail; 2]]) {
        let column = |n: usize| rounds.iter().map(move |it| it.map(|tail| tail[n]));
        let name = format!("p99.9 of a put beside {beside}, ms");
        self.row(&name, "<= 5", column(0));
        self.row(&format!("slowest put beside {beside}, ms"), "", column(1));
    }

    fn replies(&mut self) -> Result<()> {
        for suffix in ["", ", restarted"] {
            let node = self.node("replies")?;
            if suffix.is_empty() {
                load(&node, "SMALL", 100, FILL)?;
                load(&node, "LARGE", 100_000, FILL)?;
            }
            let rounds = self.repeat(|| Ok([reply(&node, "SMALL")?, reply(&node, "LARGE")?]))?;
            let name = format!("reply by JMSCorrelationID, depth 100 and 100,000{suffix}, CPU ms");
            self.row(&name, "<= 2", rounds);
        }
        Ok(())
    }

    fn selectors(&mut self, mut consumers: Command) -> Result<()> {
        const PUTS: u64 = 2_000;
        let node = self.node("selectors")?;
        consumers.arg(format!("http://{}", node.address));
        let (_waiting, line) = Process::with_first_line(consumers.args(["SMALL=9", "LARGE=999"]))?;
        if line.is_empty() {
            return Err(format!("{consumers:?} has failed"));
        }
        let put = |queue: &str| {
            let get =
                format!(r#"-q get {queue} --where "tenant = 'last'" --wait 1m --count {PUTS}"#);
            let last = node.client().spawn(&get)?;
            let put = format!("put {queue} --property tenant=last");
            let mut producer = Producer::start(&node.client(), &put)?;
            let cpu = cpu_ms_each(&node, PUTS, || producer.put())?;
            finish(last).map(|()| cpu)
        };
        let rounds = self.repeat(|| Ok([put("SMALL")?, put("LARGE")?]))?;
        let name = "put and get, 10 and 1,000 equality selectors, CPU ms";
        self.row(name, "<= 2", rounds);
        Ok(())
    }

    fn clear_and_backup(&mut self) -> Result<()> {
        let (node, depth) = (self.node("clear")?, self.bench.plan.deep);
        let (client, copies) = (node.client(), self.bench.directory.join("backups"));
        let rounds = self.repeat(|| {
            load(&node, "LARGE", depth, FILL)?;
            let (quiet, mut number) = (quiet(&node)?, 0);
            std::fs::create_dir_all(&copies).map_err(|e| e.to_string())?;
            let backup = beside(&node, PERIOD, || {
                number += 1;
                stdout(
                    client
                        .line("backup create")
                        .arg(copies.join(number.to_string())),
                )
            })?;
            let clear = || client.run("mqsc --timeout 0 -e 'CLEAR QLOCAL(LARGE)'");
            let clear = beside(&node, Duration::ZERO, clear)?;
            std::fs::remove_dir_all(&copies).map_err(|e| e.to_string())?;
            Ok(([quiet, clear], [quiet, backup]))
        })?;
        let (clears, backups): (Vec<_>, Vec<_>) = rounds.into_iter().unzip();
        self.latency_rows(&format!("a clear of {depth} messages"), &clears);
        self.latency_rows(&format!("backups of {depth} messages"), &backups);
        Ok(())
    }

    fn scrape(&mut self) -> Result<()> {
        let node = self.node("scrape")?;
        node.mqsc(&deep_queues((0..10_000).map(|n| format!("Q{n}"))))?;
        let scrape = || scrape(&node, &["-o", "/dev/null"]);
        let rounds = self.repeat(|| Ok([quiet(&node)?, beside(&node, PERIOD, scrape)?]))?;
        self.latency_rows("scrapes of 10,000 queues", &rounds);
        Ok(())
    }

    fn fan_out(&mut self) -> Result<()> {
        let node = self.node("fan-out")?;
        let subscribe =
            |n| format!("DEFINE SUB(S{n}) TOPICSTR('news') DESTCLAS(MANAGED) REPLACE\n");
        node.mqsc(&String::from_iter((0..1_000).map(subscribe)))?;
        let mut publisher = Producer::start(&node.client(), "pub news")?;
        let rounds =
            self.repeat(|| Ok([quiet(&node)?, beside(&node, PERIOD, || publisher.put())?]))?;
        self.latency_rows("publications to 1,000 subscribers", &rounds);
        Ok(())
    }

    fn browser(&mut self) -> Result<()> {
        const MESSAGES: usize = 2_000;
        let (link, builder) = (
            Link::default(),
            self.bench.cluster("browser", Layout::Replicated)?,
        );
        let cluster = builder.link(&link).start()?;
        active_node(&cluster)?;
        link.set_round_trip(Duration::from_millis(50));
        let client = replica_client(&cluster);
        let rate = |line: String| seconds(|| client.run(&line)).map(|time| float(MESSAGES) / time);
        let rounds = self.repeat(|| {
            rate(format!("bench put --messages {MESSAGES} --window 1000"))?;
            let browser = rate(format!("browse BENCH --limit {MESSAGES}"))?;
            let consumer = rate(format!("bench get --messages {MESSAGES} --window 1000"))?;
            Ok([consumer, browser])
        })?;
        let name = "consumer and browser, 50 ms between replicas, messages/s";
        self.row(name, ">= 0.5", rounds);
        Ok(())
    }
}

fn cpu_ms_each(node: &Node, count: u64, mut operation: impl FnMut() -> Result<()>) -> Result<f64> {
    wait_until_idle(node);
    let before = node.cpu_seconds();
    (0..count).try_for_each(|_| operation())?;
    Ok((node.cpu_seconds() - before) * 1e3 / float(count))
}

/// The node's CPU time for a reply that a new consumer selects.
fn reply(node: &Node, queue: &str) -> Result<f64> {
    let (client, id) = (node.client(), "c0".repeat(24));
    let mut replier = Producer::start(&client, &format!("put {queue} --correl {id}"))?;
    let get = format!(r#"get {queue} --where "JMSCorrelationID = 'ID:{id}'""#);
    cpu_ms_each(node, 100, || {
        replier.put()?;
        client.run(&get).map(drop)
    })
}

fn quiet(node: &Node) -> Result<Tail> {
    wait_until_idle(node);
    beside(node, PERIOD, || {
        std::thread::sleep(PERIOD);
        Ok(())
    })
}

/// Puts one message after the other while `operation` runs: once, and again until `period` is over.
fn beside<T>(
    node: &Node,
    period: Duration,
    mut operation: impl FnMut() -> Result<T> + Send,
) -> Result<Tail> {
    let mut producer = Producer::start(&node.client(), "put SMALL")?;
    producer.put()?;
    let start = Instant::now();
    let repeat = || {
        operation()?;
        while start.elapsed() < period {
            operation()?;
        }
        Ok(())
    };
    let mut times = sample_during(repeat, || seconds(|| producer.put()))?;
    times.sort_by(f64::total_cmp);
    Ok([times.len() * 999 / 1000, times.len() - 1].map(|index| times[index] * 1e3))
}
