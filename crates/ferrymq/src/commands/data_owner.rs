//! Warns before root writes to the data directory of a node that runs as another user.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use nix::unistd::{Uid, User};

use crate::invocation::Invocation;

/// Only a warning, because a script may change the owner afterwards.
pub(super) fn warn_if_root(invocation: &mut Invocation, data_dir: &Path) {
    let Ok(data_dir) = std::path::absolute(data_dir) else {
        return;
    };
    let mut directories = data_dir.ancestors();
    let existing = directories.find_map(|path| Some((path, path.metadata().ok()?.uid())));
    if let Some((path, owner @ 1..)) = existing.filter(|_| Uid::effective().is_root()) {
        let user = User::from_uid(Uid::from_raw(owner)).ok().flatten();
        let user = user.map_or_else(|| owner.to_string(), |user| user.name);
        invocation.output.remark(&format!(
            "warning: {} belongs to user {user}, who cannot use the files that root creates there; before the node starts as that user, run: chown -R {user} {}",
            path.display(),
            data_dir.display()
        ));
    }
}
