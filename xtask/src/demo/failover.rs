//! A point of the demo: a client loses its node and carries on at another.

use std::collections::{BTreeMap, BTreeSet};
use std::io::BufRead as _;

use ferrymq_launcher::Result;
use serde_json::Value;

use super::Shown;
use super::cluster::{Demo, check_puts, numbered, send};

/// Orders before the kill, and again after it.
const HALF: usize = 300;

pub(super) fn show(demo: &mut Demo) -> Shown {
    // Each queue manager forwards PAYMENTS to the next, so every message crosses a channel wherever the client connects.
    for (number, next) in [(1, 2), (2, 3), (3, 1)] {
        let define =
            format!("DEFINE QREMOTE(PAYMENTS) RNAME(ORDERS) RQMNAME(QM{next}) DEFPSIST(YES)");
        demo.show(&format!("--context admin{number} mqsc -q -e '{define}'"))?;
    }
    demo.show("--context any ccdt test")?;
    let (client, mut input, output) =
        demo.spawn("--context any -o ndjson put PAYMENTS --lines --in-doubt-timeout 2m")?;
    let mut confirmations = output.lines().map_while(Result::ok).filter_map(|line| {
        let record: Value = line.parse().ok()?;
        record["message_id"].as_str()?;
        Some(record["qmgr"].as_str()?.to_owned())
    });
    let orders = numbered("payment", 2 * HALF);

    send(&mut input, &orders[..HALF])?;
    let mut confirmed: Vec<String> = confirmations.by_ref().take(HALF / 2).collect();
    let first = confirmed.first().cloned().ok_or("the client put nothing")?;
    let count = confirmed.len();
    println!("  the CCDT led the client to {first}, which has confirmed {count} puts");
    let victim = first.trim_start_matches("QM").parse();
    let victim: usize = victim.map_err(|_| format!("unknown queue manager {first}"))?;
    demo.kill_node(victim)?;
    send(&mut input, &orders[HALF..])?;
    drop(input);
    while confirmed.last() == Some(&first) {
        confirmed.push(confirmations.next().ok_or("the client did not carry on")?);
    }
    demo.show(&format!("--context admin{} status", victim % 3 + 1))?;
    demo.start_node(victim)?;
    demo.node(victim).mqsc("PING QMGR")?;
    confirmed.extend(confirmations);
    check_puts(client, confirmed.len(), orders.len())?;

    check_arrivals(demo, &orders)?;
    let mut counts = BTreeMap::<String, usize>::new();
    for name in confirmed {
        *counts.entry(name).or_default() += 1;
    }
    let counts = counts.iter().map(|(name, n)| format!("{n} at {name}"));
    let (counts, total) = (Vec::from_iter(counts).join(", "), orders.len());
    Ok(format!(
        "{first} was killed; puts confirmed: {counts}; all {total} crossed a channel and arrived once"
    ))
}

/// Waits until the transmission queues are empty, then compares every message in the cluster with the orders.
fn check_arrivals(demo: &Demo, orders: &[String]) -> Result<()> {
    for (context, queue) in [("admin1", "QM2"), ("admin2", "QM3"), ("admin3", "QM1")] {
        demo.wait("empty transmission queues", || {
            demo.depth(context, queue).filter(|depth| *depth == 0)
        })?;
    }
    let mut missing: BTreeSet<&str> = orders.iter().map(String::as_str).collect();
    for number in 1..=3 {
        let dump = format!("--context admin{number} dump --all");
        let mut messages = demo.json(&dump)?;
        messages.retain(|message| message["queue"] == "ORDERS");
        println!("$ ferrymq {dump}\n  {} messages on ORDERS", messages.len());
        for body in messages.iter().map(|message| &message["body"]) {
            if !missing.remove(body.as_str().unwrap_or_default()) {
                return Err(format!("{body} arrived twice or was never sent"));
            }
        }
    }
    match (missing.len(), missing.first()) {
        (count, Some(first)) => Err(format!("{count} orders are missing, such as {first}")),
        (_, None) => Ok(()),
    }
}
