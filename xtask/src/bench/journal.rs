//! The disk space of an idle store, and the latency of puts while a new journal grows.

use std::path::Path;

use serde_json::{Value, json};

use super::footprint::{SETTLING, disk_mebibytes};
use super::nodes::{Nodes, numbered};
use super::server::{QMGR, Sample, Server, channel};
use super::{Plan, median};

const DEFINE: &str = "DEFINE QLOCAL(LOAD) REPLACE MAXDEPTH(999999999)\n";

/// Name, window and messages. A put that is synced alone takes a block of 4 KiB.
const LOADS: [(&str, &str, u64); 3] = [
    ("window 1, within the first segment", "1", 7_000),
    ("window 1, into the third segment", "1", 40_000),
    ("window 64, into the fourth segment", "64", 160_000),
];

pub(super) fn measure(binary: &Path, directory: &Path, plan: &Plan) -> Result<Value, String> {
    Ok(json!({
        "growth": growth(binary, directory, plan)?,
        "idle_mib": idle_disk(binary, directory, plan)?,
    }))
}

/// Each run has a new node. The baseline, if there is one, takes turns with the binary.
fn growth(binary: &Path, directory: &Path, plan: &Plan) -> Result<Value, String> {
    println!("puts to a new journal (wanted: p99.9 no higher than the baseline's)");
    let mut binaries = vec![("ours", binary)];
    binaries.extend(plan.baseline.as_deref().map(|path| ("baseline", path)));
    let mut document = json!({});
    for (load, window, messages) in LOADS {
        let mut samples = vec![Vec::new(); binaries.len()];
        for _ in 0..plan.runs {
            for ((_, binary), samples) in binaries.iter().zip(&mut samples) {
                let directory = directory.join("growth");
                samples.push(first_puts(
                    binary,
                    &directory,
                    window,
                    messages / plan.shorter,
                )?);
                std::fs::remove_dir_all(&directory).map_err(|e| e.to_string())?;
            }
        }
        for ((name, _), samples) in binaries.iter().zip(&samples) {
            let of = |f: fn(&Sample) -> f64| median(samples, f);
            let (rate, p50, p99, p999) =
                (of(|s| s.rate), of(|s| s.p50), of(|s| s.p99), of(|s| s.p999));
            println!(
                "{load:<36} {name:<9} {rate:>7.0}/s   p50 {p50:>6.0} us   p99 {p99:>6.0} us   p99.9 {p999:>6.0} us"
            );
            document[load][name] =
                json!({ "rate": rate, "p50_us": p50, "p99_us": p99, "p999_us": p999 });
        }
    }
    Ok(document)
}

fn first_puts(
    binary: &Path,
    directory: &Path,
    window: &str,
    messages: u64,
) -> Result<Sample, String> {
    let server = Server::plain(binary, directory)?;
    server.mqsc(DEFINE)?;
    server.wait_until_idle();
    server.bench("LOAD", messages, &["put", "--window", window])
}

/// `QM1` is a single copy on the first node, and `QM2` has a replica there.
fn idle_disk(binary: &Path, directory: &Path, plan: &Plan) -> Result<Value, String> {
    let nodes = Nodes::start(binary, directory, numbered(1), "")?;
    let qmgrs = [(0, QMGR), (1, "QM2")];
    for (node, qmgr) in qmgrs {
        nodes.servers()[node].mqsc_at(qmgr, &format!("{}{DEFINE}", channel()))?;
    }
    nodes.servers()[1].mqsc_at("QM2", "ALTER QMGR REPLICAS(n2,n1,n3)\n")?;
    nodes.wait_in_sync()?;
    let mut document = json!({});
    let mut show = |when: &str| {
        let stores = nodes.data_directory(0).join("qmgrs");
        let [single, replica] = qmgrs.map(|(_, qmgr)| disk_mebibytes(&stores.join(qmgr)));
        println!("disk {when:<28} single copy {single:>6.1} MiB   replica {replica:>6.1} MiB");
        document[when] = json!({ "single": single, "replica": replica });
    };
    show("when new");
    for (node, qmgr) in qmgrs {
        let load = ["putget", "--verify", "-m", qmgr];
        nodes.servers()[node].bench("LOAD", 400_000 / plan.shorter, &load)?;
    }
    show("after put and get");
    std::thread::sleep(SETTLING);
    show("idle again (wanted <=16)");
    Ok(document)
}
