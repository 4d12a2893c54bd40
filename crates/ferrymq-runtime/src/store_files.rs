//! The directory of a queue manager's store, and whether its parts exist.

use std::path::{Path, PathBuf};

use ferrymq_journal::{Journal, JournalOptions, OsDisk};
use ferrymq_objects::Command;
use ferrymq_store::{Finding, StoreError};
use ferrymq_types::QueueManagerName;

/// The revision that a store needs before it takes the fields of a command version.
pub(crate) const fn revision_of(command_version: u32) -> u32 {
    match command_version {
        Command::VERSION_OF_STORE_REVISION_2.. => 2,
        Command::VERSION_OF_STORE_REVISION_1 => 1,
        _ => 0,
    }
}

/// The directory of a queue manager: its name with what file systems treat specially written as `%` and two digits.
#[must_use]
pub fn directory(data_dir: &Path, name: &QueueManagerName) -> PathBuf {
    let mut encoded = String::new();
    for (index, c) in name.as_str().chars().enumerate() {
        match c {
            '/' => encoded.push_str("%2F"),
            '%' => encoded.push_str("%25"),
            '.' if index == 0 => encoded.push_str("%2E"),
            c => encoded.push(c),
        }
    }
    data_dir.join("qmgrs").join(encoded)
}

/// The directories of queue managers that exist.
pub fn directories(data_dir: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(data_dir.join("qmgrs")).into_iter();
    entries.flatten().flatten().map(|it| it.path()).collect()
}

/// Opens a journal, or creates it where nothing was before. Rows without their journal are what is left of a store: taking the
/// journal for a new one would lose what was acknowledged without a word.
///
/// # Errors
/// [`StoreError::Corrupt`] if there are rows and no journal; what opening it says.
pub(crate) fn open_journal(
    journal: &Path,
    rows: &Path,
    options: JournalOptions,
) -> Result<Journal<OsDisk>, StoreError> {
    if let Some(finding) = journal_missing(journal, rows) {
        return Err(StoreError::corrupt(finding.file, None, finding.what));
    }
    let opened = Journal::open_directory(journal, options)?;
    // The journal's name is durable before there are rows, so that the check above never refuses a store that is just being made.
    if let Some(parent) = journal.parent() {
        std::fs::File::open(parent)
            .and_then(|directory| directory.sync_all())
            .map_err(|source| StoreError::io("sync", parent.display(), source))?;
    }
    Ok(opened)
}

/// What is wrong with a store that has rows and no journal.
pub fn journal_missing(journal: &Path, rows: &Path) -> Option<Finding> {
    (has_files(rows) && !has_files(journal)).then(|| Finding {
        file: journal.display().to_string(),
        offset: None,
        what: "it is missing or empty, but the row store exists, so writes acknowledged since the \
         last checkpoint are missing; restore the directory"
            .to_owned(),
        refuses_open: true,
    })
}

/// Whether a directory of a store holds any data.
pub fn has_files(directory: &Path) -> bool {
    let mut entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    entries.any(|entry| {
        !matches!(
            entry.file_name().to_str(),
            Some("LOCK" | ferrymq_journal::RESERVE_FILE | "lost+found")
        )
    })
}

/// Whether the directory of a queue manager holds a store, or the remains of one.
pub fn has_store(directory: &Path) -> bool {
    has_files(&directory.join("journal")) || has_files(&directory.join("rows"))
}
