//! Starts and supervises a node's queue managers, and connects them to others: channels, replicas, uniform clusters and backups.
//!
//! **Invariant:** nothing is decided here that an engine or a channel agent decides.

#![allow(
    missing_docs,
    missing_debug_implementations,
    clippy::missing_errors_doc,
    reason = "items are public only for the other server crates"
)]

pub mod backup;
pub mod balancing;
pub mod channels;
pub mod dynamic_queues;
pub mod home_transfer;
pub mod homes;
pub mod member_tasks;
pub mod node;
pub mod planner;
pub mod presence;
pub mod queue_managers;
pub mod replication;
mod statistics;
pub mod subscriptions;
