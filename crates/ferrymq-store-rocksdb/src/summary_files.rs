//! Summaries are files beside those of RocksDB, which ignores them. They are in no backup or snapshot.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use bytes::Bytes;

use ferrymq_store::{SummaryFiles, Table};

use crate::rows::STATE_FAMILY;
use crate::{RocksRows, verification};

pub(crate) const LIST_KEY: &[u8] = b"summaries";

const SUFFIX: &str = ".summary";

/// With less free disk space than this no summary is written. It is more than the headroom at which puts are refused.
const FREE_BYTES_MIN: u128 = 512 * 1024 * 1024;

impl RocksRows {
    /// The stored list, if the files of the messages pass their checksums. No compaction may run meanwhile.
    pub(crate) fn verified_summary_list(&self) -> Option<Bytes> {
        let list = self.database.get(STATE_FAMILY, LIST_KEY).ok()??;
        // A restored backup has the list alone.
        self.summary_names().next()?;
        verification::is_intact(self.database.directory(), Table::Messages).then(|| list.into())
    }

    fn summary_names(&self) -> impl Iterator<Item = u64> {
        let entries = fs::read_dir(self.database.directory())
            .into_iter()
            .flatten();
        entries.filter_map(|entry| {
            let file = entry.ok()?.file_name();
            u64::from_str_radix(file.to_str()?.strip_suffix(SUFFIX)?, 16).ok()
        })
    }

    fn summary_path(&self, name: u64) -> PathBuf {
        self.database
            .directory()
            .join(format!("{name:016x}{SUFFIX}"))
    }
}

impl SummaryFiles for RocksRows {
    fn list(&self) -> Option<Bytes> {
        self.summary_list.clone()
    }

    fn load(&self, name: u64) -> Option<Vec<u8>> {
        fs::read(self.summary_path(name)).ok()
    }

    fn has_room(&self) -> bool {
        nix::sys::statvfs::statvfs(self.database.directory()).is_ok_and(|disk| {
            u128::from(disk.blocks_available()) * u128::from(disk.fragment_size()) >= FREE_BYTES_MIN
        })
    }

    fn save(&self, name: u64, summary: &[u8]) -> bool {
        fs::write(self.summary_path(name), summary).is_ok()
    }

    fn retain(&self, names: &BTreeSet<u64>) {
        for name in self.summary_names().filter(|name| !names.contains(name)) {
            // The next checkpoint tries again.
            drop(fs::remove_file(self.summary_path(name)));
        }
    }
}
