//! Tests.
#![allow(
    clippy::arithmetic_side_effects,
    clippy::wildcard_enum_match_arm,
    reason = "tests"
)]

mod applications;
mod bench;
mod channel_rules;
mod clusters;
mod commands_of_scripts;
mod completing;
mod displaying;
mod kept;
mod odd_forms;
mod parsing;
mod redelivery;
mod replicas;
mod reporting;
mod round_trip;
mod scripts;
mod topics;

use crate::{Answer, RuntimeStatus, ScriptReader, Statement, display, display_authorities, parse};
use bench::Bench;

/// The commands of a script.
fn commands(script: &str) -> Vec<String> {
    let mut reader = ScriptReader::new();
    let mut found = Vec::new();
    for line in script.split('\n') {
        for command in reader.feed(line).commands {
            found.push(command.unwrap_or_else(|e| format!("!{e}")));
        }
    }
    if let Err(e) = reader.finish() {
        found.push(format!("!{e}"));
    }
    found
}
