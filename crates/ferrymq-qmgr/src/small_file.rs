//! Files in the data directory that are replaced whole or not at all.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::Path;

use ferrymq_store::StoreError;

/// The text of a file; `None` if there is no such file.
pub(crate) fn read(path: &Path) -> Result<Option<String>, StoreError> {
    match fs::read_to_string(path) {
        Ok(text) => Ok(Some(text)),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(e) => Err(StoreError::io("read", path.display(), e)),
    }
}

/// Replaces a file durably.
pub(crate) fn write(path: &Path, text: &str) -> Result<(), StoreError> {
    write_with(path, |file| file.write_all(text.as_bytes()))
}

/// Replaces a file durably with the output of `fill`.
pub(crate) fn write_with(
    path: &Path,
    fill: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> Result<(), StoreError> {
    let unfinished = path.with_extension("unfinished");
    let write = || {
        let mut file = BufWriter::new(File::create(&unfinished)?);
        fill(&mut file)?;
        file.flush()?;
        file.get_ref().sync_all()?;
        fs::rename(&unfinished, path)?;
        sync_parent(path)
    };
    write().map_err(|error| {
        // Its space is needed more elsewhere.
        drop(fs::remove_file(&unfinished));
        StoreError::io("write", path.display(), error)
    })
}

/// Removes a file durably.
pub(crate) fn remove(path: &Path) -> Result<(), StoreError> {
    let removed = fs::remove_file(path).and_then(|()| sync_parent(path));
    removed.map_err(|e| StoreError::io("remove", path.display(), e))
}

fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(path.with_file_name("."))?.sync_all()
}
