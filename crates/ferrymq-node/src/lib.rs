//! Assembles a node from the other server crates, binds its listeners, and starts and stops it.

pub mod dev;
mod forced_recovery;
mod join;
mod metrics;
mod run;
mod services;
#[cfg(test)]
mod tests;
pub mod web;

pub use forced_recovery::{Recovered, SiteCopies, recover_definitions};
pub use join::{JoinOptions, init, is_new_node, join};
pub use run::{Ready, check, run};

/// Every crash point of this build, for tests; none unless it was compiled with `crash-points`.
#[must_use]
pub fn crash_points() -> Vec<&'static str> {
    ferrymq_store::register_crash_points(CRASH_POINTS);
    ferrymq_store::crash_points()
}

/// The crash points of the server crates.
const CRASH_POINTS: &[&str] = &[
    "engine.before_sync",
    "engine.before_reply",
    "engine.after_reply",
    "move.after_page",
    "channel.before_send",
    "channel.after_send",
    "channel.before_confirm",
    "channel.after_confirm",
    "moving.before_switch",
];
