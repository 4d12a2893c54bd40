//! The files of the audit log: JSON lines in which each entry holds the hash of the previous one.
//!
//! A file is named after the sequence number of its first entry. The last field of a line, `hash`, is the SHA-256 of the bytes before
//! that field. A chain does not show that entries are missing at either end, so `bounds.json` records both ends.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write as _};
use std::ops::Range;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use ferrymq_journal::{Writers, replace_file};
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

/// A new file starts once the current one has this size.
pub(super) const FILE_BYTES: u64 = 1 << 20;
const BOUNDS_FILE: &str = "bounds.json";
const HASH_FIELD: &str = ",\"hash\":\"";

/// One line of the log. The fields are described in `auth.proto`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Entry {
    pub sequence: u64,
    pub time_ms: u64,
    pub user: String,
    pub address: String,
    pub interface: String,
    pub action: String,
    pub qmgr: String,
    pub object: String,
    pub detail: String,
    pub result: String,
    pub previous: String,
    #[serde(skip_serializing)]
    pub hash: String,
}

/// The ends of the chain.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Bounds {
    /// Entries up to this one were deleted to stay within the size limit.
    pruned: u64,
    last: u64,
    hash: String,
}

/// The writing end.
#[derive(Debug)]
pub(super) struct Chain {
    directory: PathBuf,
    bounds: Bounds,
    /// The first sequence number of each file, ascending.
    files: Vec<u64>,
    files_max: usize,
    newest_file_bytes: u64,
    /// The oldest file with entries that are not synced.
    unsynced_from: Option<u64>,
}

impl Chain {
    /// Continues the log in `directory`. Damage does not stop the node: it stays in place for verification to report.
    pub(super) fn open(directory: PathBuf, bytes_max: u64) -> io::Result<Self> {
        let stored = read_if_present(&directory.join(BOUNDS_FILE))?;
        let mut bounds: Bounds = serde_json::from_slice(&stored).unwrap_or_default();
        let files = list_files(&directory)?;
        let mut newest_file_bytes = None;
        for first in files.iter().rev() {
            let path = file_path(&directory, *first);
            let bytes = fs::read(&path)?;
            let complete: usize = lines(&bytes).map(<[u8]>::len).sum();
            if complete < bytes.len() {
                // A power cut tore the last line.
                OpenOptions::new()
                    .write(true)
                    .open(&path)?
                    .set_len(complete as u64)?;
            }
            newest_file_bytes.get_or_insert(complete as u64);
            if let Some(entry) = lines(&bytes).rev().find_map(verified) {
                if entry.sequence > bounds.last {
                    (bounds.last, bounds.hash) = (entry.sequence, entry.hash);
                }
                break;
            }
        }
        Ok(Self {
            directory,
            bounds,
            files,
            files_max: usize::try_from(bytes_max / FILE_BYTES)
                .unwrap_or(usize::MAX)
                .max(1),
            newest_file_bytes: newest_file_bytes.unwrap_or(0),
            unsynced_from: None,
        })
    }

    /// Numbers an entry, links it to the previous one and writes it.
    pub(super) fn append(&mut self, entry: &mut Entry) -> io::Result<()> {
        entry.sequence = self.bounds.last.saturating_add(1);
        entry.previous.clone_from(&self.bounds.hash);
        let json = serde_json::to_string(entry)?;
        let hashed = json.strip_suffix('}').unwrap_or(&json);
        let hash = sha256(hashed);
        let line = format!("{hashed}{HASH_FIELD}{hash}\"}}\n");

        let current = self
            .files
            .last()
            .copied()
            .filter(|_| self.newest_file_bytes < FILE_BYTES);
        let first = current.unwrap_or(entry.sequence);
        fs::create_dir_all(&self.directory)?;
        // Opened each time: entries written to a file that somebody has replaced or deleted would be lost.
        let mut file = private_file()
            .append(true)
            .open(file_path(&self.directory, first))?;
        let length = file.metadata()?.len();
        if let Err(error) = file.write_all(line.as_bytes()) {
            file.set_len(length)?;
            return Err(error);
        }
        if current.is_none() {
            self.files.push(first);
        }
        self.newest_file_bytes = length + line.len() as u64;
        self.unsynced_from.get_or_insert(first);
        (self.bounds.last, self.bounds.hash) = (entry.sequence, hash);
        Ok(())
    }

    pub(super) fn snapshot(&self) -> Snapshot {
        Snapshot {
            directory: self.directory.clone(),
            bounds: self.bounds.clone(),
            files: self.files.clone(),
        }
    }

    /// The disk work that is due, to be done without holding up writers.
    pub(super) fn take_unsynced(&mut self) -> Option<Unsynced> {
        let from = self.unsynced_from.take()?;
        let excess = self.files.len().saturating_sub(self.files_max);
        let pruned: Vec<u64> = self.files.drain(..excess).collect();
        if excess > 0 {
            self.bounds.pruned = self.files.first()?.saturating_sub(1);
        }
        Some(Unsynced {
            log: self.snapshot(),
            from,
            pruned,
        })
    }
}

/// Files to sync and files to delete.
#[derive(Debug)]
pub(super) struct Unsynced {
    log: Snapshot,
    from: u64,
    pruned: Vec<u64>,
}

impl Unsynced {
    /// Entries first, then the bounds, then deletions: after a power cut, every entry within the bounds exists.
    pub(super) fn sync(self) -> io::Result<()> {
        let directory = &self.log.directory;
        for first in self.log.files.iter().filter(|first| **first >= self.from) {
            File::open(file_path(directory, *first))?.sync_data()?;
        }
        let bounds = serde_json::to_vec(&self.log.bounds)?;
        replace_file(
            &directory.join(BOUNDS_FILE),
            Writers::One,
            Some(0o600),
            |file| file.write_all(&bounds),
        )?;
        self.pruned
            .iter()
            .try_for_each(|first| fs::remove_file(file_path(directory, *first)))
    }
}

/// The log at one moment. Its methods block.
#[derive(Debug)]
pub struct Snapshot {
    directory: PathBuf,
    bounds: Bounds,
    files: Vec<u64>,
}

/// The result of a verification: how far the chain is intact, and its first break.
#[derive(Debug, Default)]
pub struct Verification {
    pub entries: u64,
    pub last_sequence: u64,
    pub last_hash: String,
    pub problem: Option<String>,
}

impl Snapshot {
    /// Passes the readable entries in a range of sequence numbers to `visit`, until it returns false.
    pub fn read(
        &self,
        range: &Range<u64>,
        newest_first: bool,
        mut visit: impl FnMut(Entry) -> bool,
    ) -> io::Result<()> {
        let start = self
            .files
            .partition_point(|first| *first <= range.start)
            .saturating_sub(1);
        let files = self
            .files
            .iter()
            .skip(start)
            .filter(|first| **first < range.end);
        for first in ordered(files, newest_first) {
            let bytes = read_if_present(&file_path(&self.directory, *first))?;
            let entries = ordered(lines(&bytes), newest_first)
                .filter_map(|line| serde_json::from_slice::<Entry>(line).ok());
            if !entries
                .filter(|entry| range.contains(&entry.sequence))
                .all(&mut visit)
            {
                break;
            }
        }
        Ok(())
    }

    pub fn verify(&self) -> Verification {
        let mut verification = Verification {
            last_sequence: self.bounds.pruned,
            ..Verification::default()
        };
        verification.problem = self.follow_chain(&mut verification).err();
        verification
    }

    fn follow_chain(&self, reached: &mut Verification) -> Result<(), String> {
        for first in self
            .files
            .iter()
            .filter(|first| **first > self.bounds.pruned)
        {
            let path = file_path(&self.directory, *first);
            let bytes = fs::read(&path).map_err(|error| format!("{}: {error}", path.display()))?;
            for (number, line) in (1_u64..).zip(lines(&bytes)) {
                if reached.last_sequence == self.bounds.last {
                    break;
                }
                let expected = reached.last_sequence.saturating_add(1);
                let problem = |what: &str| {
                    format!("{}, line {number}: entry {expected} {what}", path.display())
                };
                let entry = verified(line).ok_or_else(|| problem("does not match its hash"))?;
                if entry.sequence != expected {
                    return Err(problem("is missing"));
                }
                if reached.entries > 0 && entry.previous != reached.last_hash {
                    return Err(problem("does not follow from the entry before it"));
                }
                reached.entries += 1;
                (reached.last_sequence, reached.last_hash) = (expected, entry.hash);
            }
        }
        if reached.last_hash == self.bounds.hash {
            return Ok(());
        }
        Err(format!(
            "{}: the log ends at entry {}, but the node last wrote entry {} with hash {}",
            self.directory.display(),
            reached.last_sequence,
            self.bounds.last,
            self.bounds.hash
        ))
    }
}

fn ordered<T>(
    mut items: impl DoubleEndedIterator<Item = T>,
    reversed: bool,
) -> impl Iterator<Item = T> {
    std::iter::from_fn(move || {
        if reversed {
            items.next_back()
        } else {
            items.next()
        }
    })
}

/// The complete lines, with their line ends.
fn lines(bytes: &[u8]) -> impl DoubleEndedIterator<Item = &[u8]> {
    bytes
        .split_inclusive(|byte| *byte == b'\n')
        .filter(|line| line.ends_with(b"\n"))
}

/// The entry on a line, if it matches its hash.
fn verified(line: &[u8]) -> Option<Entry> {
    let (hashed, rest) = str::from_utf8(line).ok()?.rsplit_once(HASH_FIELD)?;
    if rest.strip_suffix("\"}\n")? != sha256(hashed) {
        return None;
    }
    serde_json::from_slice(line).ok()
}

fn sha256(text: &str) -> String {
    hex::encode(digest(&SHA256, text.as_bytes()))
}

pub(super) fn file_path(directory: &Path, first: u64) -> PathBuf {
    directory.join(format!("{first:020}.jsonl"))
}

fn private_file() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.create(true).mode(0o600);
    options
}

fn read_if_present(path: &Path) -> io::Result<Vec<u8>> {
    match fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        other => other,
    }
}

fn list_files(directory: &Path) -> io::Result<Vec<u64>> {
    let mut files = Vec::new();
    if !directory.try_exists()? {
        return Ok(files);
    }
    for found in fs::read_dir(directory)? {
        let path = found?.path();
        let first = path
            .file_stem()
            .and_then(|stem| stem.to_str()?.parse().ok());
        files.extend(first.filter(|first| file_path(directory, *first) == path));
    }
    files.sort_unstable();
    Ok(files)
}
