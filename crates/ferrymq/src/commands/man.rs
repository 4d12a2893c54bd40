//! `ferrymq man`: man pages from the definition of the command line.

use std::path::Path;

use clap::CommandFactory as _;

use crate::cli::Cli;
use crate::failure::Failure;

/// Writes `ferrymq.1` and one page per subcommand, replacing existing pages.
pub(crate) fn run(directory: &Path) -> Result<(), Failure> {
    std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(Cli::command(), directory))
        .map_err(|error| {
            Failure::Usage(format!(
                "cannot write man pages to {}: {error}; choose a writable directory",
                directory.display()
            ))
        })
}
