//! `ferrymq man`: man pages from the definition of the command line.

use std::path::Path;

use clap::{Arg, ArgGroup, Command, CommandFactory as _};

use crate::cli::Cli;
use crate::failure::Failure;

/// Writes `ferrymq.1` and one page per subcommand, replacing existing pages.
pub(crate) fn run(directory: &Path) -> Result<(), Failure> {
    let mut command = Cli::command().disable_help_subcommand(true);
    command.build();
    std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(with_synopses(command), directory))
        .map_err(|error| {
            Failure::Usage(format!(
                "cannot write man pages to {}: {error}; choose a writable directory",
                directory.display()
            ))
        })
}

/// Sets each synopsis to the usage line with `[OPTIONS]` spelled out. `clap_mangen`'s own omits the values of options.
fn with_synopses(mut command: Command) -> Command {
    let usage = command.render_usage().to_string();
    let is_required = |option: &Arg| {
        let groups = command.get_groups().filter(|group| group.is_required_set());
        option.is_required_set()
            || groups
                .flat_map(ArgGroup::get_args)
                .any(|id| id == option.get_id())
    };
    let options: Vec<_> = command
        .get_arguments()
        .filter(|option| !(option.is_positional() || option.is_hide_set() || is_required(option)))
        .map(|option| match option.get_long().and(option.get_short()) {
            Some(short) => format!("[-{short}|{option}]"),
            None => format!("[{option}]"),
        })
        .collect();
    let synopsis = usage
        .trim_start_matches("Usage: ")
        .replace("[OPTIONS]", &options.join(" "));
    command
        .override_usage(synopsis)
        .mut_subcommands(with_synopses)
}
