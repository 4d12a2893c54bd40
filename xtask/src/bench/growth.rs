//! Growth on real nodes: an operation's cost in a full queue manager, and a small put's latency beside large operations.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use ferrymq_launcher::{Launcher, Process, run};
use serde_json::{Value, json};

use super::footprint::real;
use super::link::Link;
use super::nodes::{Machines, free_address};
use super::replicas::{Producer, Replicas};
use super::server::{QMGR, Server};
use super::{Plan, middle};
use crate::python::Python;
use crate::run::Workspace;

/// Keeps the part under four minutes.
const RUNS_MAX: u64 = 3;

/// The least time over which a latency is measured.
const PERIOD: Duration = Duration::from_secs(3);

pub(super) fn measure(
    workspace: &Workspace,
    binary: &Path,
    directory: &Path,
    plan: &Plan,
) -> Result<Value, String> {
    let python = match std::env::var_os("FERRYMQ_PYTHON") {
        Some(interpreter) => interpreter.into(),
        None => Python::prepare(workspace)
            .map_err(|error| format!("{error:?}"))?
            .interpreter()
            .clone(),
    };
    let mut consumers = Command::new(python);
    consumers.arg(
        workspace
            .root
            .join("clients/python/tests/waiting_selectors.py"),
    );
    let mut table = Table {
        binary,
        directory,
        plan,
        rows: Vec::new(),
    };
    println!(
        "{:<66} {:>9} {:>9} {:>7}  target",
        "", "base", "measured", "ratio"
    );
    table.replies()?;
    table.selectors(consumers)?;
    table.clear_and_backup()?;
    table.scrape()?;
    table.fan_out()?;
    table.browser()?;
    Ok(table.rows.into())
}

struct Table<'a> {
    binary: &'a Path,
    directory: &'a Path,
    plan: &'a Plan,
    rows: Vec<Value>,
}

/// The 99.9th percentile and the maximum of a put's latency, in milliseconds.
type Tail = [f64; 2];

impl Table<'_> {
    /// Starts a node with the queues `SMALL` and `LARGE`, on the data of an earlier one of that name. Also returns the URL of its metrics.
    fn node(&self, name: &str) -> Result<(Server, String), String> {
        let launcher = Launcher::new(self.binary, &self.directory.join(name))?;
        let metrics = free_address()?;
        let config = format!(
            "[cluster]\nname = \"bench\"\n\
             [node]\nname = \"n1\"\nid = 1\ndata_dir = \"data\"\nqmgrs = [\"{QMGR}\"]\n\
             [listen]\nmq = \"127.0.0.1:0\"\nmetrics = \"{metrics}\"\n"
        );
        launcher.write("n1.toml", &config)?;
        let node = Server::from(ferrymq_launcher::Server::start(
            &launcher,
            "n1",
            "serve --config n1.toml",
            false,
        )?);
        node.mqsc(&["SMALL", "LARGE"].map(define).concat())?;
        Ok((node, format!("http://{metrics}/metrics")))
    }

    fn repeat<T>(&self, mut round: impl FnMut() -> Result<T, String>) -> Result<Vec<T>, String> {
        (0..self.plan.runs.min(RUNS_MAX)).map(|_| round()).collect()
    }

    /// Adds the medians of some rounds, each with a base and a measured figure.
    fn row(&mut self, name: &str, target: &str, rounds: impl IntoIterator<Item = [f64; 2]>) {
        let rounds = Vec::from_iter(rounds.into_iter().map(|[a, b]| [a, b, b / a]));
        let [base, measured, ratio] =
            [0, 1, 2].map(|column| middle(rounds.iter().map(|it| it[column]).collect()));
        println!("{name:<66} {base:>9.2} {measured:>9.2} {ratio:>7.2}  {target}");
        self.rows
            .push(json!({ "name": name, "base": base, "measured": measured, "ratio": ratio }));
    }

    fn latency_rows(&mut self, beside: &str, rounds: &[[Tail; 2]]) {
        let column = |n: usize| rounds.iter().map(move |it| it.map(|tail| tail[n]));
        self.row(
            &format!("p99.9 of a put beside {beside}, ms"),
            "<= 5",
            column(0),
        );
        self.row(&format!("slowest put beside {beside}, ms"), "", column(1));
    }

    fn replies(&mut self) -> Result<(), String> {
        for suffix in ["", ", restarted"] {
            let (node, _) = self.node("replies")?;
            if suffix.is_empty() {
                fill(&node, "SMALL", 100)?;
                fill(&node, "LARGE", 100_000)?;
            }
            let rounds = self.repeat(|| Ok([reply(&node, "SMALL")?, reply(&node, "LARGE")?]))?;
            let name = format!("reply by JMSCorrelationID, depth 100 and 100,000{suffix}, CPU ms");
            self.row(&name, "<= 2", rounds);
        }
        Ok(())
    }

    fn selectors(&mut self, mut consumers: Command) -> Result<(), String> {
        const PUTS: u64 = 2_000;
        let (node, _) = self.node("selectors")?;
        consumers.arg(format!("http://{}", node.address()));
        let (_waiting, line) = Process::with_first_line(consumers.args(["SMALL=9", "LARGE=999"]))?;
        if line.is_empty() {
            return Err(format!("{consumers:?} has failed"));
        }
        let put = |queue: &str| {
            let mut get = node.command(&["-q", "get", queue, "--where", "tenant = 'last'"]);
            get.args(["--wait", "1m", "--count", &PUTS.to_string()]);
            let mut last = Process::spawn(get.stdout(Stdio::null()))?;
            let put = ["put", queue, "--property", "tenant=last"];
            let mut producer = Producer::start(node.command(&put))?;
            let cpu = cpu_ms_each(&node, PUTS, || producer.put())?;
            last.wait()?
                .success()
                .then_some(cpu)
                .ok_or_else(|| "the consumer missed messages".to_owned())
        };
        let rounds = self.repeat(|| Ok([put("SMALL")?, put("LARGE")?]))?;
        self.row(
            "put and get, 10 and 1,000 equality selectors, CPU ms",
            "<= 2",
            rounds,
        );
        Ok(())
    }

    fn clear_and_backup(&mut self) -> Result<(), String> {
        let ((node, _), depth) = (self.node("clear")?, self.plan.deep);
        let copies = self.directory.join("backups");
        let rounds = self.repeat(|| {
            fill(&node, "LARGE", depth)?;
            let (quiet, mut number) = (quiet(&node)?, 0);
            std::fs::create_dir_all(&copies).map_err(|e| e.to_string())?;
            let backup = beside(&node, PERIOD, || {
                number += 1;
                let mut create = node.command(&["backup", "create"]);
                run(create.arg(copies.join(number.to_string())), "").map(drop)
            })?;
            let mut clear = node.command(&["mqsc", "--timeout", "0", "-e", "CLEAR QLOCAL(LARGE)"]);
            let clear = beside(&node, Duration::ZERO, || run(&mut clear, "").map(drop))?;
            std::fs::remove_dir_all(&copies).map_err(|e| e.to_string())?;
            Ok(([quiet, clear], [quiet, backup]))
        })?;
        let (clears, backups): (Vec<_>, Vec<_>) = rounds.into_iter().unzip();
        self.latency_rows(&format!("a clear of {depth} messages"), &clears);
        self.latency_rows(&format!("backups of {depth} messages"), &backups);
        Ok(())
    }

    fn scrape(&mut self) -> Result<(), String> {
        let (node, url) = self.node("scrape")?;
        node.mqsc(&String::from_iter(
            (0..10_000).map(|n| define(&format!("Q{n}"))),
        ))?;
        let mut curl = Command::new("curl");
        curl.args(["-sSf", "--noproxy", "*", "-o", "/dev/null", &url]);
        let mut scrape = || run(&mut curl, "").map(drop);
        let rounds = self.repeat(|| Ok([quiet(&node)?, beside(&node, PERIOD, &mut scrape)?]))?;
        self.latency_rows("scrapes of 10,000 queues", &rounds);
        Ok(())
    }

    fn fan_out(&mut self) -> Result<(), String> {
        let (node, _) = self.node("fan-out")?;
        let subscribe =
            |n| format!("DEFINE SUB(S{n}) TOPICSTR('news') DESTCLAS(MANAGED) REPLACE\n");
        node.mqsc(&String::from_iter((0..1_000).map(subscribe)))?;
        let mut publisher = Producer::start(node.command(&["pub", "news"]))?;
        let rounds =
            self.repeat(|| Ok([quiet(&node)?, beside(&node, PERIOD, || publisher.put())?]))?;
        self.latency_rows("publications to 1,000 subscribers", &rounds);
        Ok(())
    }

    fn browser(&mut self) -> Result<(), String> {
        const MESSAGES: usize = 2_000;
        let (link, directory) = (Link::default(), self.directory.join("browser"));
        let replicas =
            Replicas::start_on(Machines::Distant(link.clone()), self.binary, &directory, "")?;
        link.set_round_trip(50);
        let rate = |arguments: &str| {
            let start = Instant::now();
            run(&mut replicas.command(arguments), "")
                .map(|_| real(MESSAGES) / start.elapsed().as_secs_f64())
        };
        let rounds = self.repeat(|| {
            rate(&format!("bench put --messages {MESSAGES} --window 1000"))?;
            let browser = rate(&format!("browse BENCH --limit {MESSAGES}"))?;
            Ok([
                rate(&format!("bench get --messages {MESSAGES} --window 1000"))?,
                browser,
            ])
        })?;
        self.row(
            "consumer and browser, 50 ms between replicas, messages/s",
            ">= 0.5",
            rounds,
        );
        Ok(())
    }
}

fn define(queue: &str) -> String {
    format!("DEFINE QLOCAL({queue}) MAXDEPTH(999999999) REPLACE\n")
}

fn fill(node: &Server, queue: &str, messages: u64) -> Result<(), String> {
    node.bench(
        queue,
        messages,
        &["put", "--size", "32", "--window", "1024"],
    )
    .map(drop)
}

fn cpu_ms_each(
    node: &Server,
    count: u64,
    mut operation: impl FnMut() -> Result<(), String>,
) -> Result<f64, String> {
    node.wait_until_idle();
    let before = node.cpu();
    (0..count).try_for_each(|_| operation())?;
    Ok((node.cpu() - before) * 1e3 / real(count))
}

/// The node's CPU time for a reply that a new consumer selects.
fn reply(node: &Server, queue: &str) -> Result<f64, String> {
    let id = "c0".repeat(24);
    let mut replier = Producer::start(node.command(&["put", queue, "--correl", &id]))?;
    let selector = format!("JMSCorrelationID = 'ID:{id}'");
    let mut get = node.command(&["get", queue, "--where", &selector]);
    cpu_ms_each(node, 100, || {
        replier.put()?;
        run(&mut get, "").map(drop)
    })
}

fn quiet(node: &Server) -> Result<Tail, String> {
    node.wait_until_idle();
    beside(node, PERIOD, || {
        std::thread::sleep(PERIOD);
        Ok(())
    })
}

/// Puts one message after the other while `operation` runs: once, and again until `period` is over.
fn beside(
    node: &Server,
    period: Duration,
    mut operation: impl FnMut() -> Result<(), String> + Send,
) -> Result<Tail, String> {
    let mut producer = Producer::start(node.command(&["put", "SMALL"]))?;
    producer.put()?;
    let (start, mut times) = (Instant::now(), Vec::new());
    std::thread::scope(|scope| {
        let running = scope.spawn(|| {
            operation()?;
            while start.elapsed() < period {
                operation()?;
            }
            Ok::<(), String>(())
        });
        while times.is_empty() || !running.is_finished() {
            let sent = Instant::now();
            producer.put()?;
            times.push(sent.elapsed().as_secs_f64() * 1e3);
        }
        running.join().map_err(|_| "a benchmark thread panicked")?
    })?;
    times.sort_by(f64::total_cmp);
    Ok([times[times.len() * 999 / 1000], times[times.len() - 1]])
}
