//! Which queue managers have had a store in this data directory: a store that is gone is no new one.
//!
//! The file has a line for each, the name of its directory under `qmgrs`. An operator who wants a queue manager to begin empty
//! removes its line.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use ferrymq_store::{Finding, StoreError};
use parking_lot::Mutex;

use crate::small_file;
use crate::store_files::has_store;

/// The file, in the data directory.
const NAME: &str = "known-stores";

/// The directories of queue managers that have had a store.
#[derive(Debug)]
pub struct KnownStores {
    file: PathBuf,
    names: BTreeSet<String>,
}

impl KnownStores {
    /// Reads the file; without one nothing is known.
    ///
    /// # Errors
    /// What the disk says.
    pub fn read(data_dir: &Path) -> Result<Self, StoreError> {
        let file = data_dir.join(NAME);
        let text = small_file::read(&file)?.unwrap_or_default();
        let text = text.trim_start_matches('\u{feff}');
        let names = text.lines().map(str::trim).filter(|line| !line.is_empty());
        Ok(Self {
            names: names.map(str::to_owned).collect(),
            file,
        })
    }

    /// What is wrong with a store that was there, if nothing of it is.
    pub(crate) fn missing(&self, directory: &Path) -> Option<Finding> {
        let known = self.names.contains(&name(directory));
        (known && !has_store(directory)).then(|| Finding {
            file: directory.display().to_string(),
            offset: None,
            what: format!(
                "it is missing or empty, but this node had a queue manager there; restore it, \
                 or, to start the queue manager empty, remove its line from {}",
                self.file.display()
            ),
            refuses_open: true,
        })
    }

    /// The directories that were there and of which nothing is.
    pub(crate) fn all_missing(&self, queue_managers: &Path) -> Vec<(PathBuf, Finding)> {
        let directories = self.names.iter().map(|name| queue_managers.join(name));
        directories
            .filter_map(|directory| Some((directory.clone(), self.missing(&directory)?)))
            .collect()
    }

    /// Adds a directory, durably, if it is not known.
    ///
    /// # Errors
    /// What the disk says.
    pub fn add(data_dir: &Path, directory: &Path) -> Result<(), StoreError> {
        Self::update(data_dir, |names| names.insert(name(directory)))
    }

    /// Removes a directory, durably, if it is known.
    pub fn forget(data_dir: &Path, directory: &Path) -> Result<(), StoreError> {
        Self::update(data_dir, |names| names.remove(&name(directory)))
    }

    fn update(
        data_dir: &Path,
        change: impl FnOnce(&mut BTreeSet<String>) -> bool,
    ) -> Result<(), StoreError> {
        // Replicas open side by side.
        static WRITING: Mutex<()> = Mutex::new(());
        let _writing = WRITING.lock();
        let mut known = Self::read(data_dir)?;
        if !change(&mut known.names) {
            return Ok(());
        }
        let lines: Vec<&str> = known.names.iter().map(String::as_str).collect();
        small_file::write(&known.file, &format!("{}\n", lines.join("\n")))
    }
}

fn name(directory: &Path) -> String {
    let name = directory.file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_that_was_there_is_missed_until_its_line_is_removed() {
        let data_dir = tempfile::tempdir().unwrap();
        let qm1 = data_dir.path().join("qmgrs/QM1");
        let known = || KnownStores::read(data_dir.path()).unwrap();
        assert!(known().missing(&qm1).is_none(), "a new one");
        KnownStores::add(data_dir.path(), &qm1).unwrap();
        KnownStores::add(data_dir.path(), &data_dir.path().join("qmgrs/QM2")).unwrap();
        let missing = known().missing(&qm1).unwrap();
        assert!(missing.what.contains(NAME) && missing.refuses_open);
        std::fs::create_dir_all(qm1.join("journal")).unwrap();
        assert!(
            known().missing(&qm1).is_some(),
            "empty directories are no store"
        );
        std::fs::write(qm1.join("journal/journal.meta"), "").unwrap();
        assert!(known().missing(&qm1).is_none());
        std::fs::remove_dir_all(&qm1).unwrap();
        std::fs::write(data_dir.path().join(NAME), "QM2\n").unwrap();
        assert!(known().missing(&qm1).is_none());
        assert_eq!(known().all_missing(&data_dir.path().join("qmgrs")).len(), 1);
    }
}
