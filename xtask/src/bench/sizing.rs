//! The cost of nodes, queue managers, replicas, queues and connections, and a cluster of 50 nodes.

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use ferrymq_launcher::run;
use serde_json::Value;

use super::Plan;
use super::footprint::{Footprint, Table, disk_mebibytes, real};
use super::nodes::{FOUNDERS, Nodes, numbered};
use super::server::channel;

/// Queue managers of each node in the larger of the two small clusters.
const MANY: usize = 10;

const QUEUES: u64 = 1000;
const CONNECTIONS: u64 = 1000;

const NODES: u64 = 50;
const QMGRS_OF_A_NODE: usize = 4;

/// All nodes share this machine's cores, so one may wait for them longer than the default timeout.
const PATIENT_ELECTIONS: &str = "[replication]\nelection_timeout = \"2s\"\n";

/// Compares idle clusters of three nodes that differ in one thing.
pub(super) fn costs(binary: &Path, directory: &Path, plan: &Plan) -> Result<Value, String> {
    let mean =
        |nodes: &Nodes| Ok::<_, String>(Footprint::mean(&Footprint::of_idle(nodes, plan.shorter)?));
    let mut table = Table::new();
    let mut single_and_replicated = |qmgrs: usize| {
        let directory = directory.join(format!("qmgrs-{qmgrs}"));
        let nodes = Nodes::start(binary, &directory, numbered(qmgrs), "")?;
        let single = mean(&nodes)?;
        table.row(&format!("node with {qmgrs} single copies"), single);
        nodes.replicate()?;
        let replicated = mean(&nodes)?;
        let replicas = qmgrs * FOUNDERS;
        table.row(
            &format!("node with {replicas} replicas, {qmgrs} active"),
            replicated,
        );
        Ok::<_, String>((single, replicated))
    };
    let (few, many) = (single_and_replicated(1)?, single_and_replicated(MANY)?);
    table.row("each single copy", many.0.more_than(few.0, real(MANY - 1)));
    let replicas = real((MANY - 1) * FOUNDERS);
    table.row("each replica", many.1.more_than(few.1, replicas));
    queues_and_connections(binary, directory, plan, &mut table)?;
    let ratio = many.1.cpu_percent() / few.1.cpu_percent();
    println!("idle CPU with 30 replicas over that with 3: {ratio:.2} (wanted <=2)");
    let mut document = table.document();
    document["idle_cpu_30_to_3"] = ratio.into();
    Ok(document)
}

fn queues_and_connections(
    binary: &Path,
    directory: &Path,
    plan: &Plan,
    table: &mut Table,
) -> Result<(), String> {
    let nodes = Nodes::start(binary, &directory.join("queues"), numbered(1), "")?;
    let server = &nodes.servers()[0];
    server.mqsc(&format!("{}DEFINE QLOCAL(Q) REPLACE\n", channel()))?;
    let before = Footprint::of_idle(&nodes, plan.shorter)?;

    let queues = QUEUES / plan.shorter;
    let script = (0..queues).map(|n| format!("DEFINE QLOCAL(Q.{n}) REPLACE\n"));
    server.mqsc(&script.collect::<String>())?;
    let with_queues = Footprint::of_idle(&nodes, plan.shorter)?;
    for (node, place) in [(0, "their node"), (1, "each other node")] {
        let cost = with_queues[node].more_than(before[node], real(queues) / 1000.0);
        table.row(&format!("1,000 empty queues, on {place}"), cost);
    }

    let clients = (CONNECTIONS / plan.shorter).max(1);
    let _consumers = server.consumers("Q", clients, 1)?;
    let connected = Footprint::of_idle(&nodes, plan.shorter)?[0];
    let cost = connected.more_than(with_queues[0], real(clients) / 1000.0);
    table.row("1,000 TLS connections, each with a consumer", cost);
    Ok(())
}

/// Starts 50 nodes with 200 replicated queue managers, and puts and gets a message on each.
pub(super) fn scale(binary: &Path, directory: &Path, plan: &Plan) -> Result<Value, String> {
    let count = usize::try_from(NODES / plan.shorter).map_or(FOUNDERS, |n| n.max(FOUNDERS));
    let qmgrs = count * QMGRS_OF_A_NODE;
    let mut seconds = serde_json::Map::new();
    let mut start = Instant::now();
    let mut done = |step: &str, start: &Instant| {
        let took = start.elapsed().as_secs_f64();
        println!("{step}: {took:.1} s");
        seconds.insert(step.to_owned(), took.into());
    };
    let mut nodes = Nodes::start(
        binary,
        directory,
        numbered(QMGRS_OF_A_NODE),
        PATIENT_ELECTIONS,
    )?;
    check_disk(&nodes, count)?;
    for node in FOUNDERS..count {
        nodes.join(numbered(QMGRS_OF_A_NODE)(node), PATIENT_ELECTIONS)?;
    }
    done(&format!("start {count} nodes"), &start);

    start = Instant::now();
    let define = format!("{}DEFINE QLOCAL(Q) REPLACE\n", channel());
    for_each_qmgr(&nodes, |server, qmgr| server.mqsc_at(qmgr, &define))?;
    done("define a channel and a queue on each", &start);

    start = Instant::now();
    nodes.replicate()?;
    done(&format!("replicate {qmgrs} queue managers"), &start);

    start = Instant::now();
    for_each_qmgr(&nodes, |server, qmgr| {
        let put = ["-m", qmgr, "put", "Q", qmgr, "--persistent"];
        run(&mut server.command(&put), "").map(drop)
    })?;
    for_each_qmgr(&nodes, |server, qmgr| {
        let get = ["-m", qmgr, "get", "Q", "--count", "all", "--lines"];
        let got = run(&mut server.command(&get), "")?;
        (got.trim() == qmgr)
            .then_some(())
            .ok_or_else(|| format!("got {got:?} instead of the message that was put"))
    })?;
    done("put and get a message on each", &start);

    let all = Footprint::of_idle(&nodes, plan.shorter)?;
    nodes.wait_in_sync()?;
    let mut table = Table::new();
    table.row("mean of the nodes", Footprint::mean(&all));
    table.row("highest of any node", Footprint::highest(&all));
    table.row("all nodes", Footprint::sum(&all));
    let mut document = table.document();
    document["nodes"] = count.into();
    document["qmgrs"] = qmgrs.into();
    document["seconds"] = seconds.into();
    document["warnings"] = nodes.print_warnings().into();
    Ok(document)
}

fn for_each_qmgr(
    nodes: &Nodes,
    work: impl Fn(&super::Server, &str) -> Result<(), String>,
) -> Result<(), String> {
    for (node, server) in nodes.servers().iter().enumerate() {
        for qmgr in nodes.qmgrs(node) {
            work(server, qmgr).map_err(|error| format!("{qmgr}: {error}"))?;
        }
    }
    Ok(())
}

/// Refuses to go on if `count` nodes, with three times the stores of the first, would take over half of the free space.
fn check_disk(nodes: &Nodes, count: usize) -> Result<(), String> {
    let directory = nodes.data_directory(0);
    let needed = disk_mebibytes(&directory) * real(3 * count);
    let table = run(Command::new("df").arg("-Pm").arg(&directory), "")?;
    let free = table
        .lines()
        .nth(1)
        .and_then(|line| line.split_whitespace().nth(3));
    let free: f64 = free
        .and_then(|free| free.parse().ok())
        .ok_or_else(|| format!("cannot read df: {table}"))?;
    if 2.0 * needed > free {
        return Err(format!(
            "{count} nodes need about {needed:.0} MiB of disk, and {free:.0} MiB are free; choose fewer with --shorter"
        ));
    }
    Ok(())
}
