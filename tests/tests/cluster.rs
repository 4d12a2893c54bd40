//! Real processes, real TLS, kill -9.
#![allow(clippy::print_stdout, reason = "what a run is and how to repeat it")]

#[path = "cluster/authorities.rs"]
mod authorities;
#[path = "cluster/channel_rules.rs"]
mod channel_rules;
#[path = "cluster/cluster_queues.rs"]
mod cluster_queues;
#[path = "cluster/crash_points.rs"]
mod crash_points;
#[path = "cluster/kills.rs"]
mod kills;
#[path = "cluster/membership.rs"]
mod membership;
#[path = "cluster/runtimes.rs"]
mod runtimes;
#[path = "cluster/slowness.rs"]
mod slowness;
#[path = "cluster/three.rs"]
mod three;
#[path = "cluster/warnings.rs"]
mod warnings;
#[path = "cluster/who_starts.rs"]
mod who_starts;
