//! The gRPC services of administration. They translate calls for the command server, and its answers into responses.

pub mod admin;
pub mod balancing;
pub mod cluster;
pub mod diagnostics;
pub mod dlq;
pub mod keys;
pub mod member;
pub mod monitor;
pub mod placement;
pub mod plans;
pub mod replication;
pub mod site_recovery;
pub mod upgrades;
pub mod xa;
