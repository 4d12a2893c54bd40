//! What an idle node takes of its machine.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use ferrymq_launcher::{Cluster, MIB, Node, Result, disk_bytes, float};
use serde_json::{Value, json};

use super::Bench;

/// Background work of the last change ends within this time, and an idle store gives its space back.
pub(super) const SETTLING: Duration = Duration::from_secs(25);

/// How long idle CPU is measured. The system counts it in steps of 10 ms.
const WINDOW: Duration = Duration::from_secs(30);

const COLUMNS: [(&str, &str); 7] = [
    ("resident_mib", "RSS MiB"),
    ("private_mib", "heap MiB"),
    ("threads", "threads"),
    ("descriptors", "files"),
    ("connections", "TCP"),
    ("disk_mib", "disk MiB"),
    ("cpu_percent", "CPU %"),
];

/// One value for each of [`COLUMNS`].
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Footprint([f64; COLUMNS.len()]);

impl Footprint {
    /// Lets the nodes settle and measures each. `--shorter` divides the times.
    pub(super) fn of_idle(bench: &Bench<'_>, cluster: &Cluster) -> Result<Vec<Self>> {
        std::thread::sleep(SETTLING.div_f64(float(bench.plan.shorter)));
        let cpu = || Vec::from_iter(cluster.nodes.iter().map(Node::cpu_seconds));
        let (start, before) = (Instant::now(), cpu());
        std::thread::sleep(WINDOW.div_f64(float(bench.plan.shorter)));
        let (after, seconds) = (cpu(), start.elapsed().as_secs_f64());
        let established = established_sockets()?;
        let measure = |(index, node): (usize, &Node)| {
            let process = node.process();
            let files = fs::read_dir(format!("/proc/{}/fd", process.id()));
            let files = files.map_err(|e| e.to_string())?.flatten();
            let files = Vec::from_iter(files.flat_map(|file| fs::read_link(file.path())));
            Ok(Self([
                process.resident_bytes()? / MIB,
                process.status("RssAnon")? / 1024.0,
                process.status("Threads")?,
                float(files.len()),
                float(files.iter().filter(|it| established.contains(*it)).count()),
                disk_bytes(&node.data()) / MIB,
                (after[index] - before[index]) / seconds * 100.0,
            ]))
        };
        cluster.nodes.iter().enumerate().map(measure).collect()
    }

    pub(super) fn sum(all: &[Self]) -> Self {
        Self(std::array::from_fn(|at| all.iter().map(|f| f.0[at]).sum()))
    }

    pub(super) fn mean(all: &[Self]) -> Self {
        Self::sum(all).more_than(Self::default(), float(all.len()))
    }

    pub(super) fn highest(all: &[Self]) -> Self {
        Self(std::array::from_fn(|at| {
            all.iter().map(|f| f.0[at]).fold(0.0, f64::max)
        }))
    }

    /// The difference to `base`, divided by `units`.
    pub(super) fn more_than(self, base: Self, units: f64) -> Self {
        Self(std::array::from_fn(|at| (self.0[at] - base.0[at]) / units))
    }

    pub(super) fn cpu_percent(self) -> f64 {
        let [.., cpu_percent] = self.0;
        cpu_percent
    }
}

/// Prints footprints as they are measured, and collects them.
pub(super) struct Table(pub(super) Value);

impl Table {
    pub(super) fn new() -> Self {
        let headings = COLUMNS.map(|(_, heading)| format!("{heading:>10}"));
        println!("{:<52}{}", "", headings.concat());
        Self(json!({}))
    }

    pub(super) fn row(&mut self, name: &str, footprint: Footprint) {
        let cells = footprint.0.map(|value| format!("{value:>10.2}"));
        println!("{name:<52}{}", cells.concat());
        let keys = COLUMNS.iter().map(|(key, _)| *key);
        self.0[name] = keys.zip(footprint.0).collect();
    }
}

/// The established TCP connections, named as the links in `/proc/PID/fd` name them.
fn established_sockets() -> Result<BTreeSet<PathBuf>> {
    let table = fs::read_to_string("/proc/net/tcp").map_err(|e| format!("/proc/net/tcp: {e}"))?;
    let sockets = table.lines().filter_map(|line| {
        let fields = Vec::from_iter(line.split_whitespace());
        let (state, inode) = (fields.get(3)?, fields.get(9)?);
        (*state == "01").then(|| format!("socket:[{inode}]").into())
    });
    Ok(sockets.collect())
}
