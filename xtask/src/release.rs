//! The released commits.

use crate::run::{Workspace, stdout};

pub(crate) const FIRST: &str = "e610faf";
pub(crate) const LAST: &str = "c3ee5f7e";

/// The output of a git command that reads a release.
pub(crate) fn git(workspace: &Workspace, arguments: &[&str]) -> Result<String, String> {
    stdout(workspace.command("git").args(arguments)).map_err(|error| {
        format!(
            "cannot read a released commit: {}\nThis needs a clone with the whole history; in a \
             shallow one, run `git fetch --unshallow`",
            error.trim_end()
        )
    })
}
