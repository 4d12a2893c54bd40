//! Loads on a node, through the command line.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{ChildStdin, ChildStdout, Command};
use std::thread;
use std::time::{Duration, Instant};

use ferrymq_launcher::{
    CHANNEL, Cluster, Launcher, Node, PATIENCE, Process, Result, retry, stdout,
};
use serde_json::Value;

/// Less CPU than this in a tenth of a second is idle: one tick of the system's clock at most.
const IDLE_SECONDS: f64 = 0.015;

/// The report of one `ferrymq bench`. Times are in microseconds, and a missing figure is 0.
#[derive(Clone, Copy)]
pub(super) struct Sample {
    pub(super) messages: f64,
    pub(super) rate: f64,
    pub(super) p50: f64,
    pub(super) p99: f64,
    pub(super) p999: f64,
    pub(super) slowest: f64,
    pub(super) client_us: f64,
    pub(super) server_us: f64,
}

impl Sample {
    pub(super) fn new(report: &Value, server_seconds: f64) -> Self {
        let number = |value: &Value| value.as_f64().unwrap_or(0.0);
        let latency = |name: &str| number(&report["latency_us"][name]);
        let messages = number(&report["messages"]);
        Self {
            messages,
            rate: number(&report["rate"]),
            p50: latency("p50"),
            p99: latency("p99"),
            p999: latency("p999"),
            slowest: latency("max"),
            client_us: number(&report["cpu_us_per_message"]),
            server_us: server_seconds / messages.max(1.0) * 1e6,
        }
    }
}

/// Runs `ferrymq bench` with a workload and its options.
pub(super) fn load(node: &Node, queue: &str, messages: u64, workload: &str) -> Result<Sample> {
    let (line, before) = (
        format!("bench {workload} --queue {queue} --messages {messages}"),
        node.cpu_seconds(),
    );
    let report = node.client().json(&line)?;
    Ok(Sample::new(&report, node.cpu_seconds() - before))
}

/// The commands that define queues without a limit of depth.
pub(super) fn deep_queues(names: impl IntoIterator<Item: std::fmt::Display>) -> String {
    let define = |name| format!("DEFINE QLOCAL({name}) REPLACE MAXDEPTH(999999999)\n");
    names.into_iter().map(define).collect()
}

/// Runs commands on the replicated `QM1`, wherever it is active.
pub(super) fn replica_client(cluster: &Cluster) -> Launcher {
    let launcher = cluster.launcher().clone().with_options("-m QM1");
    launcher.with_login("admin", CHANNEL, &cluster.addresses())
}

/// Waits until the replicas of `QM1` are in sync, and returns the index of the active node.
pub(super) fn active_node(cluster: &Cluster) -> Result<usize> {
    replica_client(cluster).active_node("QM1")
}

/// Waits until all replicas of all queue managers are in sync.
pub(super) fn wait_in_sync(cluster: &Cluster) -> Result<()> {
    retry(PATIENCE, || {
        cluster.nodes[0].client().run("replica status --wait")
    })
    .map(drop)
}

/// Waits, for five seconds at most, until the node uses next to no CPU.
pub(super) fn wait_until_idle(node: &Node) {
    for _ in 0..50 {
        let before = node.cpu_seconds();
        thread::sleep(Duration::from_millis(100));
        if node.cpu_seconds() - before < IDLE_SECONDS {
            return;
        }
    }
}

/// Fails unless the output of an MQSC command contains `text`.
pub(super) fn displays(node: &Node, command: &str, text: &str) -> Result<()> {
    let shown = stdout(&mut node.client().command(["mqsc", "-e", command]))?;
    let found = shown.contains(text).then_some(());
    found.ok_or_else(|| format!("{command} does not show {text}: {shown}"))
}

/// Starts `clients` consumers that get `messages` each, and waits until all have the queue open.
pub(super) fn consumers(node: &Node, queue: &str, clients: u64, messages: u64) -> Result<Process> {
    let get =
        format!("bench get --queue {queue} --idle 10m --clients {clients} --messages {messages}");
    let consumers = node.client().spawn(&get)?;
    let display = format!("DISPLAY QLOCAL({queue}) IPPROCS");
    retry(PATIENCE, || {
        displays(node, &display, &format!("IPPROCS({clients})"))
    })?;
    Ok(consumers)
}

/// Waits until a consumer has exited, and fails unless it got all its messages.
pub(super) fn finish(mut consumer: Process) -> Result<()> {
    let succeeded = consumer.wait()?.success().then_some(());
    succeeded.ok_or_else(|| "a consumer missed messages".to_owned())
}

/// The seconds that `work` takes.
pub(super) fn seconds<T>(work: impl FnOnce() -> Result<T>) -> Result<f64> {
    let start = Instant::now();
    work().map(|_| start.elapsed().as_secs_f64())
}

/// Runs `background` on another thread while `foreground` runs, and returns the results of both.
pub(super) fn together<A: Send, B>(
    background: impl FnOnce() -> Result<A> + Send,
    foreground: impl FnOnce() -> Result<B>,
) -> Result<(A, B)> {
    thread::scope(|scope| {
        let (background, foreground) = (scope.spawn(background), foreground());
        Ok((
            background
                .join()
                .map_err(|_| "a benchmark thread panicked")??,
            foreground?,
        ))
    })
}

/// Samples repeatedly while `action` runs, and once after it.
pub(super) fn sample_during<T: Send>(
    action: impl FnOnce() -> Result<T> + Send,
    mut sample: impl FnMut() -> Result<f64>,
) -> Result<Vec<f64>> {
    thread::scope(|scope| {
        let (action, mut samples) = (scope.spawn(action), Vec::new());
        while !action.is_finished() {
            samples.push(sample()?);
        }
        action.join().map_err(|_| "a benchmark thread panicked")??;
        samples.push(sample()?);
        Ok(samples)
    })
}

/// Fetches the metrics of a node with that listener. `options` are those of curl.
pub(super) fn scrape(node: &Node, options: &[&str]) -> Result<String> {
    let mut curl = Command::new("curl");
    curl.args(["-sSf", "--noproxy", "*"]).args(options);
    stdout(curl.arg(format!("http://{}/metrics", node.listener)))
}

/// Prints how often each warning and error is in the nodes' logs, with one example, and returns their number.
pub(super) fn print_warnings(cluster: &Cluster) -> usize {
    let logs = cluster.logs();
    let mut by_id = BTreeMap::<&str, (usize, &str)>::new();
    for line in logs.lines() {
        if line.contains(r#""level":"warn""#) || line.contains(r#""level":"error""#) {
            let id = line.find("FMQ").and_then(|at| line.get(at..at + 8));
            by_id.entry(id.unwrap_or_default()).or_insert((0, line)).0 += 1;
        }
    }
    for (count, example) in by_id.values() {
        println!("logged {count} times: {example}");
    }
    by_id.values().map(|(count, _)| count).sum()
}

/// A `ferrymq put` or `ferrymq pub` that stays connected and follows the active replica.
pub(super) struct Producer {
    _process: Process,
    bodies: ChildStdin,
    ids: BufReader<ChildStdout>,
}

impl Producer {
    /// `line` is the command without a body.
    pub(super) fn start(client: &Launcher, line: &str) -> Result<Self> {
        let (_process, bodies, ids) =
            Process::piped(client.line(line).args(["--lines", "--persistent"]))?;
        Ok(Self {
            _process,
            bodies,
            ids,
        })
    }

    /// Puts 1 KiB and waits for the acknowledgement.
    pub(super) fn put(&mut self) -> Result<()> {
        let sent = writeln!(self.bodies, "{}", "x".repeat(1024));
        match sent.and_then(|()| self.ids.read_line(&mut String::new())) {
            Ok(0) => Err("the producer has exited".to_owned()),
            Ok(_) => Ok(()),
            Err(error) => Err(format!("the producer has failed: {error}")),
        }
    }
}
