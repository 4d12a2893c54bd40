//! What an idle node takes of its machine.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::nodes::Nodes;

pub(super) const MIB: f64 = 1024.0 * 1024.0;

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
    /// Lets the nodes settle and measures each. `shorter` divides the times.
    pub(super) fn of_idle(nodes: &Nodes, shorter: u64) -> Result<Vec<Self>, String> {
        let shorter = u32::try_from(shorter).unwrap_or(u32::MAX);
        std::thread::sleep(SETTLING / shorter);
        let cpu = || Vec::from_iter(nodes.servers().iter().map(super::Server::cpu));
        let (start, before) = (Instant::now(), cpu());
        std::thread::sleep(WINDOW / shorter);
        let (after, seconds) = (cpu(), start.elapsed().as_secs_f64());
        let established = established_sockets()?;
        let servers = nodes.servers().iter().enumerate();
        servers
            .map(|(node, server)| {
                let process = format!("/proc/{}", server.id());
                let status = read(&format!("{process}/status"))?;
                let field = |name: &str| {
                    let mut words = status.split_whitespace().skip_while(|word| *word != name);
                    let value = words.nth(1).and_then(|word| word.parse::<f64>().ok());
                    value
                        .ok_or_else(|| format!("{process}/status lacks {name} the node has exited"))
                };
                let files = fs::read_dir(format!("{process}/fd")).map_err(|e| e.to_string())?;
                let files = Vec::from_iter(files.flatten().flat_map(|f| fs::read_link(f.path())));
                let is_connection = |file: &&std::path::PathBuf| {
                    file.to_str().is_some_and(|name| established.contains(name))
                };
                Ok(Self([
                    field("VmRSS:")? / 1024.0,
                    field("RssAnon:")? / 1024.0,
                    field("Threads:")?,
                    real(files.len()),
                    real(files.iter().filter(is_connection).count()),
                    disk_mebibytes(&nodes.data_directory(node)),
                    (after[node] - before[node]) / seconds * 100.0,
                ]))
            })
            .collect()
    }

    pub(super) fn sum(all: &[Self]) -> Self {
        Self(std::array::from_fn(|at| all.iter().map(|f| f.0[at]).sum()))
    }

    pub(super) fn mean(all: &[Self]) -> Self {
        Self::sum(all).more_than(Self::default(), real(all.len()))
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
pub(super) struct Table(Value);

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

    pub(super) fn document(self) -> Value {
        self.0
    }
}

#[allow(clippy::cast_precision_loss, reason = "counts are far below 2^52")]
pub(super) fn real(count: impl TryInto<u64>) -> f64 {
    count.try_into().unwrap_or(u64::MAX) as f64
}

/// The space that a directory takes, as `du` counts it. Files that vanish meanwhile take none.
pub(super) fn disk_mebibytes(path: &Path) -> f64 {
    let own = fs::symlink_metadata(path).map_or(0, |found| found.blocks() * 512);
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    real(own) / MIB + entries.map(|e| disk_mebibytes(&e.path())).sum::<f64>()
}

fn read(path: &str) -> Result<String, String> {
    fs::read_to_string(path).map_err(|e| format!("{path}: {e}"))
}

/// The established TCP connections, named as the links in `/proc/PID/fd` name them.
fn established_sockets() -> Result<BTreeSet<String>, String> {
    let table = read("/proc/net/tcp")?;
    let sockets = table.lines().filter_map(|line| {
        let fields = Vec::from_iter(line.split_whitespace());
        let (state, inode) = (fields.get(3)?, fields.get(9)?);
        (*state == "01").then(|| format!("socket:[{inode}]"))
    });
    Ok(sockets.collect())
}
