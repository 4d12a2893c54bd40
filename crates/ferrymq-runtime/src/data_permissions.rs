//! Keeps other local users out of the data directory, whatever the umask: it holds messages in clear.

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use tracing::warn;

/// The entries that `init`, `cluster join`, `backup restore`, release 0.1 or a new file system leave in a data directory.
const EXPECTED_ENTRIES: [&str; 5] = [
    "metadata",
    "qmgrs",
    "known-stores",
    "lost+found",
    "new-node",
];

const OTHERS: u32 = 0o007;
const GROUP: u32 = 0o070;
const STICKY: u32 = 0o1000;
const SET_GROUP_ID: u32 = 0o2000;

/// Narrows a world-accessible data directory to 0700, or warns if it cannot.
pub fn restrict(directory: &Path) {
    if let Err(error) = try_restrict(directory) {
        let path = directory.display();
        warn!(
            id = "FMQ9430W",
            "other users may be able to read the messages in {path}, whose mode was not changed: {error}; run: chmod 700 {path}"
        );
    }
}

fn try_restrict(directory: &Path) -> io::Result<()> {
    let mode = directory.metadata()?.permissions().mode();
    if mode & OTHERS == 0 {
        return Ok(());
    }
    let mut names = directory
        .read_dir()?
        .flatten()
        .map(|entry| entry.file_name());
    if mode & STICKY != 0
        || names.any(|name| !EXPECTED_ENTRIES.iter().any(|expected| name == *expected))
    {
        return Err(io::Error::other("other programs may use it too"));
    }
    // A container platform grants a volume through its group.
    let removed = if mode & SET_GROUP_ID == 0 {
        GROUP | OTHERS
    } else {
        OTHERS
    };
    std::fs::set_permissions(directory, Permissions::from_mode(mode & !removed))
}
