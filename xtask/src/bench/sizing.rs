//! The cost of nodes, queue managers, replicas, queues and connections, and a cluster of 50 nodes.

use std::process::Command;
use std::time::Instant;

use ferrymq_launcher::{
    Cluster, FOUNDERS, Layout, MIB, Node, PATIENCE, Result, disk_bytes, float, retry, stdout,
};
use serde_json::{Value, json};

use super::Bench;
use super::footprint::{Footprint, Table};
use super::load::{consumers, print_warnings, wait_in_sync};

/// Queue managers of each node in the larger of the two small clusters.
const MANY: usize = 10;

const QUEUES: u64 = 1000;
const CONNECTIONS: u64 = 1000;

const NODES: u64 = 50;
const QMGRS_OF_A_NODE: usize = 4;

/// All nodes share this machine's cores, so one may wait for them longer than the default timeout.
const PATIENT_ELECTIONS: &str = "[replication]\nelection_timeout = \"2s\"\n";

/// Compares idle clusters of three nodes that differ in one thing.
pub(super) fn costs(bench: &Bench<'_>) -> Result<Value> {
    let mut table = Table::new();
    let mut single_and_replicated = |qmgrs: usize| -> Result<_> {
        let cluster = bench
            .cluster(&format!("qmgrs-{qmgrs}"), Layout::Joined(qmgrs))?
            .start()?;
        let single = Footprint::mean(&Footprint::of_idle(bench, &cluster)?);
        table.row(&format!("node with {qmgrs} single copies"), single);
        replicate(&cluster)?;
        let replicated = Footprint::mean(&Footprint::of_idle(bench, &cluster)?);
        let name = format!("node with {} replicas, {qmgrs} active", qmgrs * FOUNDERS);
        table.row(&name, replicated);
        Ok((single, replicated))
    };
    let (few, many) = (single_and_replicated(1)?, single_and_replicated(MANY)?);
    table.row("each single copy", many.0.more_than(few.0, float(MANY - 1)));
    let replicas = float((MANY - 1) * FOUNDERS);
    table.row("each replica", many.1.more_than(few.1, replicas));
    queues_and_connections(bench, &mut table)?;
    let ratio = many.1.cpu_percent() / few.1.cpu_percent();
    println!("idle CPU with 30 replicas over that with 3: {ratio:.2} (wanted <=2)");
    table.0["idle_cpu_30_to_3"] = ratio.into();
    Ok(table.0)
}

fn queues_and_connections(bench: &Bench<'_>, table: &mut Table) -> Result<()> {
    let cluster = bench.cluster("queues", Layout::Joined(1))?.start()?;
    let first = &cluster.nodes[0];
    first.mqsc("DEFINE QLOCAL(Q) REPLACE")?;
    let before = Footprint::of_idle(bench, &cluster)?;

    let queues = QUEUES / bench.plan.shorter;
    let script = (0..queues).map(|n| format!("DEFINE QLOCAL(Q.{n}) REPLACE\n"));
    first.mqsc(&script.collect::<String>())?;
    let with_queues = Footprint::of_idle(bench, &cluster)?;
    for (node, place) in [(0, "their node"), (1, "each other node")] {
        let cost = with_queues[node].more_than(before[node], float(queues) / 1000.0);
        table.row(&format!("1,000 empty queues, on {place}"), cost);
    }

    let clients = (CONNECTIONS / bench.plan.shorter).max(1);
    let _consumers = consumers(first, "Q", clients, 1)?;
    let connected = Footprint::of_idle(bench, &cluster)?[0];
    let cost = connected.more_than(with_queues[0], float(clients) / 1000.0);
    table.row("1,000 TLS connections, each with a consumer", cost);
    Ok(())
}

/// Gives every queue manager three replicas. The queue managers of one node use different nodes, as far as there are enough.
fn replicate(cluster: &Cluster) -> Result<()> {
    let count = cluster.nodes.len();
    for (own, node) in cluster.nodes.iter().enumerate() {
        let other = |n: usize| &cluster.nodes[(own + 1 + n % (count - 1)) % count].name;
        let run = |line: String| retry(PATIENCE, || node.client().run(&line));
        for (index, qmgr) in node.qmgrs.iter().enumerate() {
            let nodes = format!(
                "{},{},{}",
                node.name,
                other(2 * index),
                other(2 * index + 1)
            );
            run(format!("mqsc {qmgr} -e 'ALTER QMGR REPLICAS({nodes})'"))?;
        }
        // One node at a time: all nodes share this machine's cores.
        for qmgr in &node.qmgrs {
            run(format!("replica status {qmgr} --wait"))?;
        }
    }
    wait_in_sync(cluster)
}

/// Starts 50 nodes with 200 replicated queue managers, and puts and gets a message on each.
pub(super) fn scale(bench: &Bench<'_>) -> Result<Value> {
    let count = usize::try_from(NODES / bench.plan.shorter).map_or(FOUNDERS, |n| n.max(FOUNDERS));
    let qmgrs = count * QMGRS_OF_A_NODE;
    let (mut seconds, mut start) = (json!({}), Instant::now());
    let mut done = |step: &str| {
        let took = std::mem::replace(&mut start, Instant::now())
            .elapsed()
            .as_secs_f64();
        println!("{step}: {took:.1} s");
        seconds[step] = took.into();
    };
    let builder = bench.cluster("", Layout::Joined(QMGRS_OF_A_NODE))?;
    let mut cluster = builder.config(PATIENT_ELECTIONS).start()?;
    check_disk(&cluster.nodes[0], count)?;
    for _ in FOUNDERS..count {
        cluster.join()?;
    }
    done(&format!("start {count} nodes"));

    for node in &cluster.nodes {
        cluster.open(node, "DEFINE QLOCAL(Q) REPLACE")?;
    }
    done("define a channel and a queue on each");

    replicate(&cluster)?;
    done(&format!("replicate {qmgrs} queue managers"));

    let all =
        || (cluster.nodes.iter()).flat_map(|node| node.qmgrs.iter().map(|it| (node.client(), it)));
    for (client, qmgr) in all() {
        client.run(&format!("-m {qmgr} put Q {qmgr} --persistent"))?;
    }
    for (client, qmgr) in all() {
        let got = client.run(&format!("-m {qmgr} get Q --count all --lines"))?;
        if got.trim() != qmgr {
            return Err(format!("{qmgr}: got {got:?} instead of the message put"));
        }
    }
    done("put and get a message on each");

    let all = Footprint::of_idle(bench, &cluster)?;
    wait_in_sync(&cluster)?;
    let mut table = Table::new();
    table.row("mean of the nodes", Footprint::mean(&all));
    table.row("highest of any node", Footprint::highest(&all));
    table.row("all nodes", Footprint::sum(&all));
    let mut document = table.0;
    document["nodes"] = count.into();
    document["qmgrs"] = qmgrs.into();
    document["seconds"] = seconds;
    document["warnings"] = print_warnings(&cluster).into();
    Ok(document)
}

/// Refuses to go on if `count` nodes, with three times the stores of the first, would take over half of the free space.
fn check_disk(first: &Node, count: usize) -> Result<()> {
    let needed = disk_bytes(&first.data()) / MIB * float(3 * count);
    let table = stdout(Command::new("df").arg("-Pm").arg(first.data()))?;
    let row = table.lines().nth(1).unwrap_or_default();
    let free = row.split_whitespace().nth(3).and_then(|it| it.parse().ok());
    let free: f64 = free.ok_or_else(|| format!("cannot read df: {table}"))?;
    if 2.0 * needed > free {
        return Err(format!(
            "{count} nodes need about {needed:.0} MiB of disk, and {free:.0} MiB are free; choose fewer with --shorter"
        ));
    }
    Ok(())
}
