//! The FerryMQ binary: server, shell, command line.

mod aliases;
mod allocator;
mod cli;
mod commands;
mod context;
mod failure;
mod input;
mod invocation;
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

use crate::cli::{Cli, Command, Format};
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

/// Help and version are answers; anything else is a usage error, in JSON if that was asked for.
fn not_understood(error: &clap::Error) -> Exit {
    let wants_json = {
        let words: Vec<String> = std::env::args().collect();
        let mut pairs = words.iter().zip(words.iter().skip(1));
        let is_json = |word: &str| {
            [Format::Json, Format::Ndjson].iter().any(|format| {
                clap::ValueEnum::to_possible_value(format).is_some_and(|v| v.get_name() == word)
            })
        };
        pairs.any(|(option, value)| matches!(option.as_str(), "-o" | "--output") && is_json(value))
            || words
                .iter()
                .any(|w| w.strip_prefix("--output=").is_some_and(is_json))
            || words
                .iter()
                .any(|w| w.strip_prefix("-o").is_some_and(is_json))
    };
    if error.use_stderr() && wants_json {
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
