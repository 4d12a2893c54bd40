//! Lost and damaged stores.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use rand::RngExt as _;
use rand::seq::IndexedRandom as _;

use super::cluster::{BACKLOG_MESSAGE_BYTES, Cluster, INSTALLED, backlog, ensure};
use crate::chaos::{HOSTS, Verdict, eventually};

/// The log id of a replica that is set aside and rebuilt.
const REBUILT: &str = "FMQ9853W";

pub(super) fn store(cluster: &Cluster, qmgr: usize, node: usize) -> PathBuf {
    cluster.nodes.data(node).join(format!("qmgrs/QM{qmgr}"))
}

/// Removes all that is in a directory, which may be the root of a file system.
pub(super) fn empty(directory: &Path) -> Verdict {
    for entry in fs::read_dir(directory)? {
        match entry?.path() {
            path if path.ends_with("lost+found") => {}
            path if path.is_dir() => fs::remove_dir_all(path)?,
            path => fs::remove_file(path)?,
        }
    }
    Ok(())
}

/// Erases a stopped node, and lets it rejoin as docs/operate/recover.md describes.
pub(super) async fn rejoin(cluster: &mut Cluster, node: usize) -> Verdict {
    empty(&cluster.nodes.data(node))?;
    for line in [
        format!("cluster token --replace n{node} --out n{node}.token"),
        format!("cluster join --config n{node}.toml --token-file n{node}.token"),
    ] {
        eventually(async || {
            let output = cluster
                .nodes
                .run(cluster.others(node)[0], &Vec::from_iter(line.split(' ')));
            ensure(
                output.status.success(),
                format!("{line}: {}", String::from_utf8_lossy(&output.stderr)),
            )
        })
        .await?;
    }
    fs::remove_file(cluster.nodes.log(node).with_extension("token"))?;
    cluster.nodes.start(node);
    Ok(())
}

/// Erases the active node.
pub(super) async fn wipe_disk(cluster: &mut Cluster, qmgr: usize) -> Verdict<bool> {
    let node = cluster.active(qmgr).await.node;
    cluster.nodes.kill(node);
    let before = cluster.logged(node, INSTALLED)?;
    rejoin(cluster, node).await?;
    cluster.settle().await?;
    cluster.serve_from(qmgr, node).await?;
    Ok(cluster.logged(node, INSTALLED)? >= before + HOSTS)
}

/// Erases the active replica alone. Its node keeps its identity, but the replica must not keep its vote.
pub(super) async fn wipe_store(cluster: &mut Cluster, qmgr: usize) -> Verdict<bool> {
    let node = cluster.active(qmgr).await.node;
    cluster.nodes.kill(node);
    let before = cluster.logged(node, INSTALLED)?;
    fs::remove_dir_all(store(cluster, qmgr, node))?;
    cluster.nodes.start(node);
    cluster.serve_from(qmgr, node).await?;
    Ok(cluster.logged(node, INSTALLED)? > before)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FileKind {
    Segment,
    JournalMeta,
    Guard,
    State,
    Table,
    /// A message body in a table, which nothing reads at the start.
    Body,
    Manifest,
    Current,
    Identity,
}

impl FileKind {
    /// The subdirectory, and a part of the file names.
    const fn files(self) -> (&'static str, &'static str) {
        match self {
            Self::Segment => ("journal", "segment-"),
            Self::JournalMeta => ("journal", "journal.meta"),
            Self::Guard => ("journal", "guard.bin"),
            Self::State => ("journal", "replica.state"),
            Self::Table | Self::Body => ("rows", ".sst"),
            Self::Manifest => ("rows", "MANIFEST-"),
            Self::Current => ("rows", "CURRENT"),
            Self::Identity => ("", "qmid"),
        }
    }

    /// These files hold two copies, so the replica may carry on.
    const fn is_redundant(self) -> bool {
        matches!(self, Self::Guard | Self::State)
    }

    /// The bytes of a file that are in use, or some of them.
    fn targets(self, content: &[u8], qmgr: usize) -> Vec<usize> {
        const HEAD_BYTES: usize = 64 << 10;
        if self == Self::Body {
            let bodies = backlog(qmgr)
                .take(1)
                .map(|name| name.data(BACKLOG_MESSAGE_BYTES));
            return bodies
                .filter_map(|body| {
                    content
                        .windows(16)
                        .position(|bytes| *bytes == body[1000..1016])
                })
                .collect();
        }
        (0..content.len().min(HEAD_BYTES))
            .filter(|at| content[*at] != 0)
            .collect()
    }
}

/// Flips one bit in each of the active replica's files of a kind, and makes it active again.
pub(super) async fn flip_bit(cluster: &mut Cluster, qmgr: usize, kind: FileKind) -> Verdict<bool> {
    let node = cluster.active(qmgr).await.node;
    cluster.nodes.kill(node);
    let before = cluster.logged(node, REBUILT)?;
    let (directory, part) = kind.files();
    let mut flipped = false;
    for entry in fs::read_dir(store(cluster, qmgr, node).join(directory))? {
        let entry = entry?;
        if !entry.file_name().to_string_lossy().contains(part) {
            continue;
        }
        let content = fs::read(entry.path())?;
        let random = &mut cluster.chaos.random;
        if let Some(&at) = kind.targets(&content, qmgr).choose(random) {
            let file = fs::OpenOptions::new().write(true).open(entry.path())?;
            let bit = random.random_range(0..8);
            file.write_all_at(&[content[at] ^ (1 << bit)], at as u64)?;
            eprintln!(
                "          bit {bit} of byte {at} of {}",
                entry.path().display()
            );
            flipped = true;
        }
    }
    cluster.nodes.start(node);
    cluster.serve_from(qmgr, node).await?;
    if !flipped || kind.is_redundant() {
        return Ok(flipped);
    }
    // A replica that finds damage while it is active first hands over.
    let is_rebuilt =
        eventually(async || ensure(cluster.logged(node, REBUILT)? > before, "not rebuilt"))
            .await
            .is_ok();
    if is_rebuilt {
        cluster.serve_from(qmgr, node).await?;
        fs::remove_dir_all(cluster.nodes.data(node).join("set-aside"))?;
    }
    Ok(is_rebuilt)
}
