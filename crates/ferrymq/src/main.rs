//! The FerryMQ binary: server, shell, command line.

mod aliases;
mod allocator;
mod cli;
mod commands;
mod context;
mod failure;
mod input;
mod invocation;
mod layout;
mod message;
mod network_threads;
mod output;
mod parse;
mod printable;
mod progress;
mod signals;
mod structure;
mod text_input;
mod time_limit;

use std::process::ExitCode;

use clap::{CommandFactory as _, FromArgMatches as _};

use crate::cli::{Cli, Command};
use crate::failure::{Exit, Failure};

fn main() -> ExitCode {
    let (words, fine) = match aliases::native(std::env::args_os()) {
        None => (std::env::args_os().collect(), None),
        Some(Ok(native)) => native,
        Some(Err(what)) => {
            output::to_stderr(&printable::printable_lines(&what));
            return ExitCode::from(Exit::Usage.code());
        }
    };
    let matches = Cli::command().try_get_matches_from(words);
    let parsed = matches.and_then(|matches| Ok((Cli::from_arg_matches(&matches)?, matches)));
    let exit = match parsed {
        Ok((cli, matches)) => {
            if matches!(cli.command, Command::Serve(_) | Command::Dev(_)) {
                allocator::trim_regularly();
            }
            commands::run(cli, &matches)
        }
        Err(error) => not_understood(&error),
    };
    let exit = if fine == Some(exit) { Exit::Done } else { exit };
    ExitCode::from(exit.code())
}

/// Whether the arguments, which clap has refused, have `-o json` or `-o ndjson`.
fn wants_json() -> bool {
    let words = std::env::args_os().map(|word| word.to_string_lossy().into_owned());
    let words: Vec<String> = words.collect();
    let separate = words
        .windows(2)
        .filter(|pair| pair[0] == "-o" || pair[0] == "--output");
    let attached = words
        .iter()
        .filter_map(|word| word.strip_prefix("--output=").or(word.strip_prefix("-o")));
    let mut formats = separate.map(|pair| pair[1].as_str()).chain(attached);
    formats.any(|format| matches!(format, "json" | "ndjson"))
}

/// Help and version are answers; anything else is a usage error, in JSON if that was asked for.
fn not_understood(error: &clap::Error) -> Exit {
    if error.use_stderr() && wants_json() {
        let text = error.to_string();
        let first = text.lines().next().unwrap_or_default();
        let sentence = first.strip_prefix("error: ").unwrap_or(first).to_owned();
        output::to_stderr(&Failure::Usage(sentence).json());
        return Exit::Usage;
    }
    // Clap repeats a wrong argument as it is.
    if error.use_stderr()
        && std::env::args_os().any(|word| word.to_string_lossy().contains(char::is_control))
    {
        output::to_stderr(&printable::printable_lines(&error.to_string()));
        return Exit::Usage;
    }
    // Where nobody reads, nothing can be said about it either.
    drop(error.print());
    if error.use_stderr() {
        Exit::Usage
    } else {
        Exit::Done
    }
}
