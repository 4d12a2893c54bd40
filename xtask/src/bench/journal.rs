//! The disk space of an idle store, and the latency of puts while a new journal grows.

use std::path::Path;

use ferrymq_launcher::{Layout, MIB, Result, disk_bytes};
use serde_json::{Value, json};

use super::footprint::SETTLING;
use super::load::{deep_queues, load, wait_in_sync, wait_until_idle};
use super::{Bench, medians};

/// Name, workload and messages. A put that is synced alone takes a block of 4 KiB.
const LOADS: [(&str, &str, u64); 3] = [
    (
        "window 1, within the first segment",
        "put --window 1",
        7_000,
    ),
    ("window 1, into the third segment", "put --window 1", 40_000),
    (
        "window 64, into the fourth segment",
        "put --window 64",
        160_000,
    ),
];

pub(super) fn measure(bench: &Bench<'_>) -> Result<Value> {
    Ok(json!({ "growth": growth(bench)?, "idle_mib": idle_disk(bench)? }))
}

/// Each run has a new node. The baseline, if there is one, takes turns with the binary.
fn growth(bench: &Bench<'_>) -> Result<Value> {
    println!("puts to a new journal (wanted: p99.9 no higher than the baseline's)");
    let mut binaries = vec![("ours", bench.binary)];
    binaries.extend(bench.plan.baseline.as_deref().map(|it| ("baseline", it)));
    let mut document = json!({});
    for (load, workload, messages) in LOADS {
        let turn =
            |(_, binary): &(_, &Path)| first_puts(&Bench { binary, ..*bench }, workload, messages);
        let rounds: Vec<Vec<_>> = bench.repeat(|| binaries.iter().map(turn).collect())?;
        for (index, (name, _)) in binaries.iter().enumerate() {
            let [rate, p50, p99, p999] =
                medians(&Vec::from_iter(rounds.iter().map(|it| it[index])));
            println!(
                "{load:<36} {name:<9} {rate:>7.0}/s   p50 {p50:>6.0} us   p99 {p99:>6.0} us   p99.9 {p999:>6.0} us"
            );
            document[load][name] =
                json!({ "rate": rate, "p50_us": p50, "p99_us": p99, "p999_us": p999 });
        }
    }
    Ok(document)
}

/// The rate and three percentiles of the latency.
fn first_puts(bench: &Bench<'_>, workload: &str, messages: u64) -> Result<[f64; 4]> {
    let node = bench
        .cluster("growth", Layout::Separate(1))?
        .start()?
        .nodes
        .remove(0);
    node.mqsc(&deep_queues(["LOAD"]))?;
    wait_until_idle(&node);
    let puts = load(&node, "LOAD", bench.messages(messages), workload)?;
    drop(node);
    std::fs::remove_dir_all(bench.directory.join("growth")).map_err(|e| e.to_string())?;
    Ok([puts.rate, puts.p50, puts.p99, puts.p999])
}

/// `QM1` is a single copy on the first node, and `QM2` has a replica there.
fn idle_disk(bench: &Bench<'_>) -> Result<Value> {
    let cluster = bench.cluster("idle", Layout::Joined(1))?.start()?;
    let (nodes, define) = (&cluster.nodes[..2], deep_queues(["LOAD"]));
    nodes[0].mqsc(&define)?;
    nodes[1].mqsc(&(define + "ALTER QMGR REPLICAS(node2,node1,node3)"))?;
    wait_in_sync(&cluster)?;
    let mut document = json!({});
    let mut show = |when: &str| {
        let stores = nodes[0].data().join("qmgrs");
        let [single, replica] = ["QM1", "QM2"].map(|qmgr| disk_bytes(&stores.join(qmgr)) / MIB);
        println!("disk {when:<28} single copy {single:>6.1} MiB   replica {replica:>6.1} MiB");
        document[when] = json!({ "single": single, "replica": replica });
    };
    show("when new");
    for node in nodes {
        let workload = format!("putget --verify -m {}", node.qmgrs[0]);
        load(node, "LOAD", bench.messages(400_000), &workload)?;
    }
    show("after put and get");
    std::thread::sleep(SETTLING);
    show("idle again (wanted <=16)");
    Ok(document)
}
