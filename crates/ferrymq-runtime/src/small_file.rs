//! Files in the data directory that are replaced whole or not at all.

use std::fs;
use std::io::{self, Write};
use std::path::Path;

use ferrymq_journal::{Writers, replace_file, sync_parent};
use ferrymq_store::StoreError;

/// The text of a file; `None` if there is no such file.
pub fn read(path: &Path) -> Result<Option<String>, StoreError> {
    match fs::read_to_string(path) {
        Ok(text) => Ok(Some(text)),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(e) => Err(StoreError::io("read", path.display(), e)),
    }
}

/// Replaces a file durably.
pub fn write(path: &Path, text: &str) -> Result<(), StoreError> {
    write_with(path, |file| file.write_all(text.as_bytes()))
}

/// Replaces a file durably with the output of `fill`.
pub fn write_with(
    path: &Path,
    fill: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> Result<(), StoreError> {
    replace_file(path, Writers::One, None, fill)
        .map_err(|e| StoreError::io("write", path.display(), e))
}

/// Removes a file durably.
pub fn remove(path: &Path) -> Result<(), StoreError> {
    let removed = fs::remove_file(path).and_then(|()| sync_parent(path));
    removed.map_err(|e| StoreError::io("remove", path.display(), e))
}
