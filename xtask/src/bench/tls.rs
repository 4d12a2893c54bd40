//! The cost of mutual TLS, for a node and for the floor.

use ferrymq_launcher::{CHANNEL, Layout, Node, Result};
use serde_json::{Value, json};

use super::load::{Sample, load, wait_until_idle};
use super::{Bench, medians};

const FLOOR: &str = "bench floor --file floor --backlog 16MiB";
const CERTIFICATE: &str = "--cert node1/node.crt --key node1/node.key --ca certs/ca.crt";

/// Name, lowest wanted rate relative to the floor, messages, and the arguments of `ferrymq bench`.
#[rustfmt::skip]
const LOADS: [(&str, f64, u64, &str); 3] = [
    ("W2 8 put, 8 queues", 0.65, 75_000, "put --clients 8 --queues 8"),
    ("W3 put and get", 0.60, 50_000, "putget --verify"),
    ("W4 8 put, 8 get, 8 queues", 0.65, 40_000, "putget --clients 8 --queues 8"),
];

pub(super) fn measure(bench: &Bench<'_>) -> Result<Value> {
    let tls = bench.cluster("tls", Layout::Separate(1))?.tls().start()?;
    let plain = bench.cluster("plain", Layout::Separate(1))?.start()?;
    let arguments = format!("{CERTIFICATE} {FLOOR}");
    let mut tls_floor = Node::new(tls.launcher(), "floor", &arguments, Some(CHANNEL));
    let mut plain_floor = Node::new(plain.launcher(), "floor", FLOOR, None);
    tls_floor.start()?;
    plain_floor.start()?;
    let (tls, plain) = (&tls.nodes[0], &plain.nodes[0]);
    // Grows the journals to their working size.
    for node in [tls, plain] {
        on_node(
            node,
            bench.messages(8000),
            "putget --size 64KiB --window 16",
        )?;
    }
    let mut documents = Vec::new();
    for (name, wanted, messages, workload) in LOADS {
        let messages = bench.messages(messages);
        // Only `put` leaves messages behind on the floor, so it has queues of its own.
        let queue = format!("LOAD.{}", workload.split(' ').next().unwrap_or_default());
        let rounds = bench.repeat(|| {
            Ok([
                on_node(tls, messages, workload)?,
                load(&tls_floor, &queue, messages, workload)?,
                on_node(plain, messages, workload)?,
                load(&plain_floor, &queue, messages, workload)?,
            ])
        })?;
        documents.push(report(name, wanted, &rounds));
    }
    Ok(documents.into())
}

/// One run on empty queues. Returns once the node's background work cannot slow the next run.
fn on_node(node: &Node, messages: u64, workload: &str) -> Result<Sample> {
    let for_queues = |verb: &str, options: &str| {
        let names = (1..=8).map(|n| format!("LOAD.{n}")).chain(["LOAD".into()]);
        let script = names.map(|name| format!("{verb} QLOCAL({name}) {options}\n"));
        node.mqsc(&script.collect::<String>())
    };
    for_queues("DEFINE", "MAXDEPTH(999999999)")?;
    let sample = load(node, "LOAD", messages, workload)?;
    for_queues("DELETE", "PURGE")?;
    wait_until_idle(node);
    Ok(sample)
}

/// A round has the samples of the node and the floor with TLS, and then without.
fn report(name: &str, wanted: f64, rounds: &[[Sample; 4]]) -> Value {
    let of = |figure: fn(Sample) -> f64| {
        medians(&Vec::from_iter(
            rounds.iter().map(|round| round.map(figure)),
        ))
    };
    let ([rate, floor_rate, ..], p50, p99) = (of(|s| s.rate), of(|s| s.p50), of(|s| s.p99));
    let [server_us, floor_us, plain_server_us, plain_floor_us] = of(|s| s.server_us);
    let [client_us, floor_client_us, plain_client_us, _] = of(|s| s.client_us);
    let (server, client) = (server_us / plain_server_us, client_us / plain_client_us);
    let (floor, ratio) = (floor_us / plain_floor_us, rate / floor_rate);
    println!(
        "{name} with TLS: {rate:.0}/s, {ratio:.2} of the floor (wanted >={wanted:.2}); \
         CPU over that without TLS: server {server:.2} (wanted <=1.30), client {client:.2}, floor {floor:.2}"
    );
    json!({
        "workload": name, "ratios": [ratio], "wanted": format!(">={wanted:.2}"),
        "rate": rate, "floor_rate": floor_rate,
        "p50_us": p50[0], "p99_us": p99[0], "floor_p50_us": p50[1], "floor_p99_us": p99[1],
        "server_us": server_us, "client_us": client_us,
        "floor_server_us": floor_us, "floor_client_us": floor_client_us,
        "cpu_to_plain": { "server": server, "client": client, "floor": floor },
    })
}
