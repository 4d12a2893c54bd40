//! Replacing a file as a whole: readers and crashes see the old file or the new one.

use std::fs::{self, File, Permissions};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

/// The extension of a file that is being written.
pub const UNFINISHED: &str = "unfinished";

/// How many may replace a file at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Writers {
    /// The owner of its directory. The temporary name is fixed, so the next attempt takes over what a crash left.
    One,
    /// Any process. Each takes a random temporary name.
    Many,
}

/// Replaces or creates `path` with the output of `fill`, atomically and durably. `mode` gives its permissions; without it they
/// follow the umask.
///
/// # Errors
/// What `fill` or the operating system says. The old file is then intact, unless only the sync of the directory failed.
pub fn replace_file(
    path: &Path,
    writers: Writers,
    mode: Option<u32>,
    fill: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> io::Result<()> {
    let mut options = File::options();
    options.write(true).mode(mode.unwrap_or(0o666));
    let (unfinished, options) = match writers {
        Writers::One => (
            path.with_extension(UNFINISHED),
            options.create(true).truncate(true),
        ),
        Writers::Many => {
            let random = getrandom::u64().map_err(|e| io::Error::other(e.to_string()))?;
            let name = format!(".{random:016x}.{UNFINISHED}");
            (path.with_file_name(name), options.create_new(true))
        }
    };
    let file = options.open(&unfinished)?;
    let write = || {
        if let Some(mode) = mode {
            file.set_permissions(Permissions::from_mode(mode))?;
        }
        let mut buffered = BufWriter::new(&file);
        fill(&mut buffered)?;
        buffered.flush()?;
        file.sync_all()?;
        fs::rename(&unfinished, path)
    };
    // Its space is needed more elsewhere.
    write().inspect_err(|_| drop(fs::remove_file(&unfinished)))?;
    sync_parent(path)
}

/// Makes what happened to names in the directory of `path` durable.
///
/// # Errors
/// What the operating system says.
pub fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(path.with_file_name("."))?.sync_all()
}
