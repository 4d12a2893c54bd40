//! `ferrymq bench failover`: how quickly clients leave a node that fails, and how evenly they spread.

use std::time::{Duration, Instant};

use ferrymq_client::{
    CcdtSource, Connection, ConnectionError, ConnectionOptions, Put, QueueManagerSelector, Route,
};
use ferrymq_launcher::{CHANNEL, Node, PATIENCE, float, median};
use futures::{StreamExt as _, TryStreamExt as _};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde::Serialize;
use serde_json::{Value, json};

use super::nodes::{Nodes, system};
use crate::cli::FailoverBenchArgs;
use crate::failure::Failure;
use crate::invocation::Invocation;

/// The weights of QM1 and QM2, which stay up. QM3 and QM4 fail.
const WEIGHTS: [u32; 2] = [2, 3];

const TABLE_ENTRIES: usize = 10_000;

#[derive(Debug, Serialize)]
struct Measurement {
    name: String,
    value: f64,
    unit: &'static str,
    target: f64,
    met: bool,
    detail: String,
}

impl Measurement {
    fn time(name: String, seconds: f64, target: f64, detail: String) -> Self {
        let value = seconds * 1000.0;
        Self {
            name,
            value,
            unit: "ms",
            target,
            met: value < target,
            detail,
        }
    }
}

pub(super) async fn run(
    invocation: &mut Invocation,
    args: &FailoverBenchArgs,
) -> Result<(), Failure> {
    getrlimit(Resource::RLIMIT_NOFILE)
        .and_then(|(_, hard)| setrlimit(Resource::RLIMIT_NOFILE, hard, hard))
        .map_err(|error| system("raise the limit of open files", error))?;
    let nodes = Nodes::start(&args.dir, 4, "DEFINE QLOCAL(BENCH) DEFPSIST(YES)\n")?;
    let mut results = vec![resolution(&nodes).await?];
    results.push(first_put(&nodes, 2, Signal::SIGSTOP, 3000.0).await?);
    send_signal(&nodes[2], Signal::SIGCONT)?;
    results.push(first_put(&nodes, 2, Signal::SIGKILL, 1000.0).await?);
    results.push(spread(&nodes, 3, args.clients).await?);
    if !invocation.output.is_text() {
        return invocation.output.document(&results);
    }
    let row = |it: Measurement| {
        let verdict = if it.met { "met" } else { "missed" };
        let result = format!("{:.1} {}", it.value, it.unit);
        let target = format!("< {} {}: {verdict}", it.target, it.unit);
        vec![it.name, result, target, it.detail]
    };
    let rows: Vec<_> = results.into_iter().map(row).collect();
    invocation
        .output
        .table(&["MEASUREMENT", "RESULT", "TARGET", "DETAIL"], &rows)
}

fn send_signal(node: &Node, signal: Signal) -> Result<(), Failure> {
    let process = Pid::from_raw(node.process().id().cast_signed());
    kill(process, signal).map_err(|error| system("signal a node", error))
}

fn entry(node: &Node, weight: u32) -> Value {
    let (host, port) = node.address.rsplit_once(':').unwrap_or_default();
    json!({
        "name": CHANNEL,
        "type": "clientConnection",
        "clientConnection": {"connection": [{"host": host, "port": port.parse::<u16>().ok()}]},
        "connectionManagement": {"clientWeight": weight, "affinity": "none"},
        "transmissionSecurity": {"cipherSpecification": "ANY_TLS12_OR_HIGHER"},
    })
}

fn table(nodes: &Nodes, entries: &[Value]) -> Result<CcdtSource, Failure> {
    let path = nodes.path("ccdt.json");
    std::fs::write(&path, json!({"channel": entries}).to_string())
        .map_err(|error| system("write the CCDT", error))?;
    Ok(CcdtSource::file(path))
}

/// Default options with a table that sends every client to `victim` first.
fn options(nodes: &Nodes, victim: usize) -> Result<ConnectionOptions, Failure> {
    let entries = [(victim, 0), (0, WEIGHTS[0]), (1, WEIGHTS[1])];
    let entries = entries.map(|(node, weight)| entry(&nodes[node], weight));
    let mut options = nodes.options(victim)?;
    options.route = Route::Ccdt(table(nodes, &entries)?);
    Ok(options)
}

/// The worst case: all entries are in one weighted group. The check for a changed file is included.
async fn resolution(nodes: &Nodes) -> Result<Measurement, Failure> {
    let source = table(nodes, &vec![entry(&nodes[0], 1); TABLE_ENTRIES])?;
    let mut times = Vec::new();
    for _ in 0..100 {
        let started = Instant::now();
        let loaded = source.load().await?;
        let mut order = loaded
            .select(&QueueManagerSelector::Any)
            .map_err(|error| source.error(error))?;
        std::hint::black_box(order.next());
        times.push(started.elapsed());
    }
    let detail = format!("median; the first load took {:.0?}", times.remove(0));
    let name = format!("resolve among {TABLE_ENTRIES} entries");
    let seconds = median(times.iter().map(Duration::as_secs_f64));
    Ok(Measurement::time(name, seconds, 10.0, detail))
}

async fn first_put(
    nodes: &Nodes,
    victim: usize,
    signal: Signal,
    target: f64,
) -> Result<Measurement, Failure> {
    let connection = Connection::connect(options(nodes, victim)?).await?;
    let put = || connection.put(Put::queue("BENCH").text("failover"));
    let before = put().await?.queue_manager;
    if connection.client().await?.address() != nodes[victim].address {
        let cause = "the first node was too slow; is the machine overloaded?";
        return Err(system("connect", cause));
    }
    let (started, mut in_doubt) = (Instant::now(), 0);
    send_signal(&nodes[victim], signal)?;
    loop {
        match put().await {
            Ok(receipt) if receipt.queue_manager != before => break,
            Ok(_) => {}
            Err(ConnectionError::InDoubt(_)) => in_doubt += 1,
            Err(error) => return Err(error.into()),
        }
    }
    let (name, seconds) = (
        format!("first put after {signal}"),
        started.elapsed().as_secs_f64(),
    );
    let detail = format!("{in_doubt} in doubt");
    Ok(Measurement::time(name, seconds, target, detail))
}

async fn spread(nodes: &Nodes, victim: usize, clients: u32) -> Result<Measurement, Failure> {
    let options = options(nodes, victim)?;
    let connecting =
        futures::stream::iter(0..clients).map(|_| Connection::connect(options.clone()));
    let mut connections: Vec<Connection> = connecting.buffer_unordered(8).try_collect().await?;
    let is_on = |it: &Connection, name: &str| it.queue_manager().as_deref() == Some(name);
    connections.retain(|it| is_on(it, &nodes[victim].qmgrs[0]));
    let (total, started) = (connections.len(), Instant::now());
    send_signal(&nodes[victim], Signal::SIGKILL)?;
    let counts = loop {
        let count = |name| connections.iter().filter(|it| is_on(it, name)).count();
        let counts = [count("QM1"), count("QM2")];
        if counts.iter().sum::<usize>() == total {
            break counts;
        }
        if started.elapsed() > PATIENCE {
            let cause = format!("only {counts:?} of {total} clients reconnected");
            return Err(system("reconnect", cause));
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    let per_weight = float(total) / f64::from(WEIGHTS.iter().sum::<u32>());
    let deviation = |n: usize| (float(counts[n]) / (per_weight * float(WEIGHTS[n])) - 1.0).abs();
    let value = deviation(0).max(deviation(1)) * 100.0;
    Ok(Measurement {
        name: format!("deviation of {total} clients from the weights"),
        value,
        unit: "%",
        target: 10.0,
        met: total > 0 && value < 10.0,
        detail: format!(
            "{counts:?} for weights {WEIGHTS:?}, reconnected in {:.1?}",
            started.elapsed()
        ),
    })
}
