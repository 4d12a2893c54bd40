//! A node's disk loses an acknowledged change while the only other copies are out of reach.
//!
//! A minority is stopped, a bare majority acknowledges a marker and is killed, and one of its disks is damaged. That node and the
//! lagging ones then form a majority that lacks the marker. They must elect no leader before another holder returns.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ferrymq_journal::{BLOCK_BYTES, HEADER_BYTES, Journal, JournalOptions, OsDisk, RESERVE_FILE};
use ferrymq_operations::Operations as _;
use ferrymq_store::{Place, RecordLog as _};
use nix::sys::signal::Signal;
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use super::cluster::{Cluster, PROBE, ensure};
use super::damage::{empty, rejoin, store};
use crate::chaos::{Verdict, eventually};

/// How long the nodes without the marker are left to themselves: several election timeouts.
const CHANCE_TO_ELECT: Duration = Duration::from_secs(3);

/// What is damaged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Target {
    Replica,
    Definitions,
    /// The whole data directory.
    Node,
}

/// The first three hit the record of the marker. Records that the load wrote after it are lost, so that it is the newest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Damage {
    FlippedBit,
    LostWrite,
    MisdirectedWrite,
    OlderFile,
    OlderDirectory,
}

pub(super) async fn inject(
    cluster: &mut Cluster,
    qmgr: usize,
    target: Target,
    damage: Damage,
) -> Verdict<bool> {
    let active = cluster.active(qmgr).await.node;
    let others = cluster.others(active);
    let (lagging, followers) = others.split_at(others.len() / 2);
    let mut holders = [followers, &[active]].concat();
    let victim = holders.remove(cluster.chaos.random.random_range(0..holders.len()));
    let data = cluster.nodes.data(victim);
    let (directory, log) = match target {
        Target::Replica => (store(cluster, qmgr, victim), "journal"),
        Target::Definitions => (data.join("metadata"), "log"),
        Target::Node => (data.clone(), "metadata/log"),
    };
    let older = tempfile::tempdir()?;
    if matches!(damage, Damage::OlderFile | Damage::OlderDirectory) {
        cluster.pause(victim).await?;
        copy(&directory, older.path())?;
        cluster.nodes.signal(victim, Signal::SIGCONT);
        cluster.settle().await?;
    }

    lagging.iter().for_each(|node| cluster.nodes.kill(*node));
    let queue = format!("Q{}", cluster.new_name().number);
    let mut marker = queue.clone();
    if target != Target::Replica {
        let define = format!("DEFINE QLOCAL({queue}) REPLACE");
        cluster.mqsc(qmgr, &define).await?;
    }
    if target != Target::Definitions {
        marker = cluster.put(qmgr, PROBE, 0).await?.to_string();
    }
    cluster.nodes.kill(victim);
    holders.iter().for_each(|node| cluster.nodes.kill(*node));

    if damage == Damage::OlderDirectory {
        empty(&directory)?;
        copy(older.path(), &directory)?;
    } else {
        let (log, older) = (directory.join(log), older.path().join(log));
        spoil(&log, &older, &marker, damage, &mut cluster.chaos.random)?;
    }
    // A later power cut must not turn the copied files into empty ones.
    nix::unistd::syncfs(fs::File::open(&data)?)?;
    for node in lagging.iter().chain([&victim]) {
        cluster.nodes.start(*node);
    }
    for node in lagging.iter().chain([&victim]) {
        wait_started(cluster, *node).await?;
    }
    tokio::time::sleep(CHANCE_TO_ELECT).await;
    holders.iter().for_each(|node| cluster.nodes.start(*node));

    if !cluster.nodes.runs(victim) {
        // A node refuses to start with damaged definitions, and needs an operator.
        ensure(
            target != Target::Replica && cluster.logged(victim, "panicked")? == 0,
            format!("node {victim} ended by itself"),
        )?;
        eprintln!("          node {victim} refuses its definitions and joins again");
        cluster.nodes.wait_ended(victim);
        rejoin(cluster, victim).await?;
    }
    cluster.settle().await?;
    // The final dump accounts for a marker that is a message.
    if target != Target::Replica {
        let display = format!("DISPLAY QLOCAL({queue})");
        let found = cluster.mqsc(qmgr, &display).await;
        found.map_err(|error| format!("R1: an acknowledged definition is lost: {error}"))?;
    }
    cluster.serve_from(qmgr, victim).await?;
    if data.join("set-aside").exists() {
        fs::remove_dir_all(data.join("set-aside"))?;
    }
    Ok(true)
}

/// Waits until a node answers, or has refused to start.
async fn wait_started(cluster: &mut Cluster, node: usize) -> Verdict {
    eventually(async || {
        if cluster.nodes.runs(node) {
            cluster.admin(node).await?.admin().members().await?;
        }
        Ok(())
    })
    .await
}

/// Copies the contents of a directory as an operator would, without the reserve files, which the node creates again.
fn copy(from: &Path, to: &Path) -> Verdict {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let copied = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            fs::create_dir_all(&copied)?;
            copy(&entry.path(), &copied)?;
        } else if entry.file_name() != RESERVE_FILE {
            fs::copy(entry.path(), copied)?;
        }
    }
    Ok(())
}

/// The blocks of one journal record.
struct Blocks {
    segment: PathBuf,
    offset: u64,
    bytes: Vec<u8>,
}

impl Blocks {
    fn read(log: &Path, place: Place) -> Verdict<Self> {
        let segment = log.join(format!("segment-{:08}.journal", place.segment));
        let offset = place.offset - HEADER_BYTES as u64;
        let length = (HEADER_BYTES as u64 + u64::from(place.length)).next_multiple_of(BLOCK_BYTES);
        let mut bytes = vec![0; length.try_into()?];
        fs::File::open(&segment)?.read_exact_at(&mut bytes, offset)?;
        Ok(Self {
            segment,
            offset,
            bytes,
        })
    }

    fn write(&self) -> Verdict {
        let file = fs::OpenOptions::new().write(true).open(&self.segment)?;
        Ok(file.write_all_at(&self.bytes, self.offset)?)
    }

    fn find(&self, text: &str) -> Option<usize> {
        let mut windows = self.bytes.windows(text.len());
        windows.position(|bytes| bytes == text.as_bytes())
    }
}

/// Damages a journal at the newest record that contains `marker`.
fn spoil(log: &Path, older: &Path, marker: &str, damage: Damage, random: &mut StdRng) -> Verdict {
    let journal = Journal::open_replica(OsDisk::existing(log), JournalOptions::DEFAULTS)?;
    let mut places = Vec::new();
    journal.replay(journal.recovered().guard.checkpoint, &mut |record| {
        places.push(record.place);
        Ok(())
    })?;
    drop(journal);
    let (mut record, at) = loop {
        let place = places.pop().ok_or("the journal lacks the marker")?;
        let record = Blocks::read(log, place)?;
        let found = record.find(marker);
        if damage != Damage::OlderFile {
            let mut lost = Blocks::read(log, place)?;
            lost.bytes.fill(0);
            lost.write()?;
        }
        if let Some(at) = found {
            break (record, at);
        }
    };
    match damage {
        Damage::FlippedBit => {
            record.bytes[at] ^= 1 << random.random_range(0..8);
            record.write()
        }
        Damage::MisdirectedWrite => {
            // Over an earlier record, or further on in the segment.
            let last = fs::metadata(&record.segment)?.len() - record.bytes.len() as u64;
            let blocks = (0..=last / BLOCK_BYTES).map(|block| block * BLOCK_BYTES);
            let wrong = Vec::from_iter(blocks.filter(|offset| *offset != record.offset));
            record.offset = *wrong.choose(random).ok_or("the record fills its segment")?;
            record.write()
        }
        Damage::OlderFile => {
            let name = record.segment.file_name().ok_or("a segment has a name")?;
            if older.join(name).exists() {
                fs::copy(older.join(name), &record.segment)?;
            } else {
                fs::remove_file(&record.segment)?;
            }
            Ok(())
        }
        Damage::LostWrite | Damage::OlderDirectory => Ok(()),
    }
}
