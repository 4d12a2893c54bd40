//! The cost of mutual TLS, for a node and for the floor.

use std::path::Path;

use serde_json::{Value, json};

use super::server::{Sample, Server, with_certificates};
use super::{Plan, median};

/// Name, lowest wanted rate relative to the floor, messages, and the arguments of `ferrymq bench`.
#[rustfmt::skip]
const LOADS: [(&str, f64, u64, &str); 3] = [
    ("W2 8 put, 8 queues", 0.65, 75_000, "put --clients 8 --queues 8"),
    ("W3 put and get", 0.60, 50_000, "putget --verify"),
    ("W4 8 put, 8 get, 8 queues", 0.65, 40_000, "putget --clients 8 --queues 8"),
];

pub(super) fn measure(binary: &Path, directory: &Path, plan: &Plan) -> Result<Value, String> {
    let servers = [
        Server::with_tls(&with_certificates(binary, directory)?)?,
        Server::floor(binary, directory, true)?,
        Server::plain(binary, &directory.join("plain"))?,
        Server::floor(binary, &directory.join("plain"), false)?,
    ];
    // Grows the journals to their working size.
    for node in servers.iter().filter(|server| !server.is_floor()) {
        sample(node, 8000 / plan.shorter, "putget --size 64KiB --window 16")?;
    }
    let mut documents = Vec::new();
    for (name, wanted, messages, arguments) in LOADS {
        let mut samples: [Vec<Sample>; 4] = Default::default();
        for _ in 0..plan.runs {
            for (server, samples) in servers.iter().zip(&mut samples) {
                samples.push(sample(server, messages / plan.shorter, arguments)?);
            }
        }
        documents.push(report(name, wanted, &samples));
    }
    Ok(documents.into())
}

/// One run on empty queues. Returns once the server's background work cannot slow the next run.
fn sample(server: &Server, messages: u64, arguments: &str) -> Result<Sample, String> {
    let arguments = Vec::from_iter(arguments.split(' '));
    if server.is_floor() {
        // Only `put` leaves messages behind, so it has queues of its own.
        return server.bench(&format!("LOAD.{}", arguments[0]), messages, &arguments);
    }
    let for_queues = |verb: &str, options: &str| {
        let names = (1..=8).map(|n| format!("LOAD.{n}")).chain(["LOAD".into()]);
        let script = names.map(|name| format!("{verb} QLOCAL({name}) {options}\n"));
        server.mqsc(&script.collect::<String>())
    };
    for_queues("DEFINE", "MAXDEPTH(999999999)")?;
    let sample = server.bench("LOAD", messages, &arguments)?;
    for_queues("DELETE", "PURGE")?;
    server.wait_until_idle();
    Ok(sample)
}

/// `samples` are those of the node and the floor with TLS, and then without.
fn report(name: &str, wanted: f64, samples: &[Vec<Sample>; 4]) -> Value {
    let of = |figure: fn(&Sample) -> f64| samples.each_ref().map(|runs| median(runs, figure));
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
