//! `ferrymq bench failover`: how quickly clients leave a node that fails, and how evenly they spread.

use std::time::{Duration, Instant};

use ferrymq_client::{
    CcdtSource, Connection, ConnectionError, ConnectionOptions, Put, QueueManagerSelector, Route,
};
use futures::{StreamExt as _, TryStreamExt as _};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::signal::Signal;
use serde::Serialize;
use serde_json::{Value, json};

use super::nodes::{CONNECTIONS, Group, Node, system};
use crate::cli::FailoverBenchArgs;
use crate::context::{Environment, resolve};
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
    fn time(name: &str, time: Duration, target: f64, detail: String) -> Self {
        let value = time.as_secs_f64() * 1000.0;
        Self {
            name: name.to_owned(),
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
        .map_err(|error| system("raise the limit of open files", &error))?;
    let group = Group::start(&args.dir, 4, "DEFINE QLOCAL(BENCH) DEFPSIST(YES)\n")?;
    let (third, fourth) = (&group.nodes[2], &group.nodes[3]);
    let mut results = vec![resolution(&group).await?];
    results.push(first_put(&group, third, Signal::SIGSTOP, 3000.0).await?);
    third.signal(Signal::SIGCONT)?;
    results.push(first_put(&group, third, Signal::SIGKILL, 1000.0).await?);
    results.push(spread(&group, fourth, args.clients).await?);
    if !invocation.output.is_text() {
        return invocation.output.document(&results);
    }
    let row = |Measurement {
                   name,
                   value,
                   unit,
                   target,
                   met,
                   detail,
               }| {
        let verdict = if met { "met" } else { "missed" };
        vec![
            name,
            format!("{value:.1} {unit}"),
            format!("< {target} {unit}: {verdict}"),
            detail,
        ]
    };
    let rows: Vec<_> = results.into_iter().map(row).collect();
    invocation
        .output
        .table(&["MEASUREMENT", "RESULT", "TARGET", "DETAIL"], &rows)
}

fn entry(node: &Node, weight: u32) -> Value {
    let (host, port) = node.server.address.rsplit_once(':').unwrap_or_default();
    json!({
        "name": CONNECTIONS,
        "type": "clientConnection",
        "clientConnection": {"connection": [{"host": host, "port": port.parse::<u16>().ok()}]},
        "connectionManagement": {"clientWeight": weight, "affinity": "none"},
        "transmissionSecurity": {"cipherSpecification": "ANY_TLS12_OR_HIGHER"},
    })
}

fn table(group: &Group, entries: &[Value]) -> Result<CcdtSource, Failure> {
    let path = group.file("ccdt.json");
    std::fs::write(&path, json!({"channel": entries}).to_string())
        .map_err(|error| system("write the CCDT", &error))?;
    Ok(CcdtSource::file(path))
}

/// Default options with a table that sends every client to `victim` first.
fn options(group: &Group, victim: &Node) -> Result<ConnectionOptions, Failure> {
    let mut entries = vec![entry(victim, 0)];
    entries.extend(
        group
            .nodes
            .iter()
            .zip(WEIGHTS)
            .map(|(node, weight)| entry(node, weight)),
    );
    let mut options = resolve(&victim.options, &Environment::of(|_| None))?.options;
    options.route = Route::Ccdt(table(group, &entries)?);
    Ok(options)
}

/// The worst case: all entries are in one weighted group. The check for a changed file is included.
async fn resolution(group: &Group) -> Result<Measurement, Failure> {
    let source = table(group, &vec![entry(&group.nodes[0], 1); TABLE_ENTRIES])?;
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
    times.sort();
    Ok(Measurement::time(
        &format!("resolve among {TABLE_ENTRIES} entries"),
        times[times.len() / 2],
        10.0,
        detail,
    ))
}

async fn first_put(
    group: &Group,
    victim: &Node,
    signal: Signal,
    target: f64,
) -> Result<Measurement, Failure> {
    let connection = Connection::connect(options(group, victim)?).await?;
    let put = || connection.put(Put::queue("BENCH").text("failover"));
    let before = put().await?.queue_manager;
    if connection.client().await?.address() != victim.server.address {
        return Err(system(
            "connect",
            &"the first node was too slow; is the machine overloaded?",
        ));
    }
    let (started, mut in_doubt) = (Instant::now(), 0);
    victim.signal(signal)?;
    loop {
        match put().await {
            Ok(receipt) if receipt.queue_manager != before => break,
            Ok(_) => {}
            Err(ConnectionError::InDoubt(_)) => in_doubt += 1,
            Err(error) => return Err(error.into()),
        }
    }
    Ok(Measurement::time(
        &format!("first put after {signal}"),
        started.elapsed(),
        target,
        format!("{in_doubt} in doubt"),
    ))
}

async fn spread(group: &Group, victim: &Node, clients: u32) -> Result<Measurement, Failure> {
    let options = options(group, victim)?;
    let connecting =
        futures::stream::iter(0..clients).map(|_| Connection::connect(options.clone()));
    let mut connections: Vec<Connection> = connecting.buffer_unordered(8).try_collect().await?;
    let on = |connection: &Connection, number: usize| {
        connection.queue_manager() == Some(format!("QM{number}"))
    };
    connections.retain(|connection| on(connection, 4));
    let started = Instant::now();
    victim.signal(Signal::SIGKILL)?;
    let counts = loop {
        let counts = [1, 2].map(|number| {
            connections
                .iter()
                .filter(|connection| on(connection, number))
                .count()
        });
        if counts.iter().sum::<usize>() == connections.len() {
            break counts;
        }
        if started.elapsed() > Duration::from_secs(120) {
            return Err(system(
                "reconnect",
                &format!(
                    "only {counts:?} of {} clients reconnected",
                    connections.len()
                ),
            ));
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    let per_weight = connections.len() as f64 / f64::from(WEIGHTS.iter().sum::<u32>());
    let deviation = |(count, weight): (usize, u32)| {
        (count as f64 / (per_weight * f64::from(weight)) - 1.0).abs() * 100.0
    };
    let value = counts
        .into_iter()
        .zip(WEIGHTS)
        .map(deviation)
        .fold(0.0, f64::max);
    Ok(Measurement {
        name: format!(
            "deviation of {} clients from the weights",
            connections.len()
        ),
        value,
        unit: "%",
        target: 10.0,
        met: !connections.is_empty() && value < 10.0,
        detail: format!(
            "{counts:?} for weights {WEIGHTS:?}, reconnected in {:.1?}",
            started.elapsed()
        ),
    })
}
