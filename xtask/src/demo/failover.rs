//! A point of the demo: a client loses its node and carries on at another.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead as _, Write as _};

use serde_json::Value;

use super::Shown;
use super::cluster::Cluster;

/// Orders before the kill, and again after it.
const HALF: usize = 300;

pub(super) fn show(cluster: &mut Cluster) -> Shown {
    // Each queue manager forwards PAYMENTS to the next, so every message crosses a channel wherever the client connects.
    for number in 1..=3 {
        let define = format!(
            "DEFINE QREMOTE(PAYMENTS) RNAME(ORDERS) RQMNAME(QM{}) DEFPSIST(YES)",
            number % 3 + 1
        );
        cluster.show(&[
            "--context",
            &format!("admin{number}"),
            "mqsc",
            "-q",
            "-e",
            &define,
        ])?;
    }
    cluster.show(&["--context", "any", "ccdt", "test"])?;
    let (mut client, mut input, output) = cluster.spawn_piped(&[
        "--context",
        "any",
        "-o",
        "ndjson",
        "put",
        "PAYMENTS",
        "--lines",
        "--in-doubt-timeout",
        "2m",
    ])?;
    let mut confirmations = output.lines().map_while(Result::ok).filter_map(|line| {
        let record: Value = line.parse().ok()?;
        record["message_id"]
            .as_str()
            .and(record["qmgr"].as_str())
            .map(str::to_owned)
    });
    let orders: Vec<String> = (1..=2 * HALF)
        .map(|number| format!("payment {number:04}"))
        .collect();
    let (before, after) = orders.split_at(HALF);
    let mut send = |orders: &[String]| {
        writeln!(input, "{}", orders.join("\n")).map_err(|e| format!("write to the client: {e}"))
    };

    send(before)?;
    let mut confirmed: Vec<String> = confirmations.by_ref().take(HALF / 2).collect();
    let first = confirmed.first().cloned().ok_or("the client put nothing")?;
    println!(
        "  the CCDT led the client to {first}, which has confirmed {} puts",
        confirmed.len()
    );
    let victim = first
        .trim_start_matches("QM")
        .parse()
        .map_err(|_| format!("unknown queue manager {first}"))?;
    cluster.kill_node(victim)?;
    send(after)?;
    drop(input);
    while confirmed.last() == Some(&first) {
        confirmed.push(confirmations.next().ok_or("the client did not carry on")?);
    }
    cluster.show(&["--context", &format!("admin{}", victim % 3 + 1), "status"])?;
    cluster.start_node(victim)?;
    cluster.wait_node(victim)?;
    confirmed.extend(confirmations);
    let status = client.wait()?;
    if !status.success() || confirmed.len() != orders.len() {
        return Err(format!(
            "{} of {} puts were confirmed ({status})",
            confirmed.len(),
            orders.len()
        ));
    }

    check_arrivals(cluster, &orders)?;
    let mut counts = BTreeMap::<String, usize>::new();
    for name in confirmed {
        *counts.entry(name).or_default() += 1;
    }
    let counts: Vec<String> = counts
        .iter()
        .map(|(name, count)| format!("{count} at {name}"))
        .collect();
    Ok(format!(
        "{first} was killed; puts confirmed: {}; all {} crossed a channel and arrived once",
        counts.join(", "),
        orders.len()
    ))
}

/// Waits until the transmission queues are empty, then compares every message in the cluster with the orders.
fn check_arrivals(cluster: &Cluster, orders: &[String]) -> Result<(), String> {
    for number in 1..=3 {
        let (context, queue) = (format!("admin{number}"), format!("QM{}", number % 3 + 1));
        cluster.wait("empty transmission queues", || {
            cluster.depth(&context, &queue).filter(|depth| *depth == 0)
        })?;
    }
    let mut missing: BTreeSet<&str> = orders.iter().map(String::as_str).collect();
    for number in 1..=3 {
        println!("$ ferrymq --context admin{number} dump --all");
        let mut messages =
            cluster.json(&["--context", &format!("admin{number}"), "dump", "--all"])?;
        messages.retain(|message| message["queue"] == "ORDERS");
        println!("  {} messages on ORDERS", messages.len());
        if let Some(extra) = messages
            .iter()
            .find(|message| !missing.remove(message["body"].as_str().unwrap_or_default()))
        {
            return Err(format!("{} arrived twice or was never sent", extra["body"]));
        }
    }
    missing.first().map_or(Ok(()), |first| {
        Err(format!(
            "{} orders are missing, such as {first}",
            missing.len()
        ))
    })
}
