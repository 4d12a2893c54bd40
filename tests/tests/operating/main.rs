//! What an operator does from a shell: create a cluster, bring files from other products, and upgrade.
#![allow(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]

mod bulk;
mod compatibility;
mod daily;
mod deployment;
mod encryption;
mod files;
mod first_hour;
mod helm;
mod impersonation;
mod imports;
mod manual;
mod memory;
mod new_installation;
mod plans;
mod queue_names;
pub(crate) mod shell;
mod signals;
mod stalls;
mod startup_scripts;
mod streaming;
mod timelines;
