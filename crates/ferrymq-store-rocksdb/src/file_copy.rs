//! Copies an open database on a file system without hard links. RocksDB's checkpoint copies only if `link` fails with `EXDEV` or
//! `ENOTSUP`, but Linux reports `EPERM`.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use ferrymq_store::StoreError;
use rocksdb::{ErrorKind, LiveFile};

use crate::database::Database;

/// Names the manifest.
const CURRENT: &str = "CURRENT";

/// RocksDB tells this in its text only.
pub(crate) fn is_link_failure(error: &rocksdb::Error) -> bool {
    error.to_string().contains("while link file")
}

/// Copies the flushed and the logged writes into a new directory, while writes and compactions go on. The copy is what a crash would
/// leave, so it may have table files that its manifest does not name. RocksDB deletes those when it opens the copy.
pub(crate) fn copy(database: &Database, to: &Path) -> Result<(), StoreError> {
    let db = database.db()?;
    let is_paused = match db.disable_file_deletions() {
        Ok(()) => true,
        // It is open for reading, and deletes nothing.
        Err(error) if error.kind() == ErrorKind::NotSupported => false,
        Err(error) => return Err(database.error("copy", &error)),
    };
    let copied = db.live_files().map_err(io::Error::other).and_then(|live| {
        fs::create_dir(to)?;
        // The first error is the one to report.
        copy_files(database.directory(), to, &live).inspect_err(|_| drop(fs::remove_dir_all(to)))
    });
    if is_paused {
        db.enable_file_deletions()
            .map_err(|error| database.error("copy", &error))?;
    }
    copied.map_err(|error| StoreError::io("copy to", to.display(), error))
}

fn copy_files(from: &Path, to: &Path, live: &[LiveFile]) -> io::Result<()> {
    let copy_file = |name: &Path| {
        let mut source = File::open(from.join(name))?;
        let mut target = File::create_new(to.join(name))?;
        io::copy(&mut source, &mut target)?;
        target.sync_all()
    };
    // The manifest comes before the listing: every file that it names is complete by then.
    copy_file(CURRENT.as_ref())?;
    copy_file(fs::read_to_string(to.join(CURRENT))?.trim_end().as_ref())?;
    for entry in fs::read_dir(from)?.collect::<io::Result<Vec<_>>>()? {
        let path = entry.path();
        if path
            .extension()
            .is_some_and(|end| end == "sst" || end == "log")
        {
            match copy_file(entry.file_name().as_ref()) {
                // It was obsolete, and its deletion had already begun.
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                copied => copied?,
            }
        }
    }
    let mut names = live.iter().map(|file| file.name.trim_start_matches('/'));
    if let Some(name) = names.find(|name| !to.join(name).exists()) {
        let missing = format!("{} is missing", from.join(name).display());
        return Err(io::Error::new(io::ErrorKind::NotFound, missing));
    }
    File::open(to)?.sync_all()
}
