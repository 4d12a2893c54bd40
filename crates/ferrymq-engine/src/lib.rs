//! A queue manager that decides: queues, units of work, put, get, browse, backout, expiry, and the records of channels.
//!
//! `Engine::step` takes an [`Input`] and appends [`Effect`]s; the caller performs them in their order and adds nothing.
//!
//! `Engine` owns the components, each a module with private state. Operations that span components are in `handlers`.
//! `cargo xtask tidy` checks that a module uses only those below it; ARCHITECTURE.md draws the order.
//!
//! **Invariant:** the engine reads no clock, no disk, no socket, spawns nothing and awaits nothing. The same inputs give the
//! same effects.
#![warn(
    clippy::wildcard_enum_match_arm,
    clippy::match_wildcard_for_single_variants,
    clippy::arithmetic_side_effects
)]

mod adoption;
mod api;
mod bodies;
mod catalog;
mod channels;
mod connections;
mod dead_letters;
mod engine;
mod entry;
mod events;
mod forwarding;
mod handlers;
mod jobs;
mod journal;
mod limits;
mod migrate;
mod ordered;
mod packed;
mod queries;
mod queues;
mod redistribution;
mod requests;
mod routes;
#[cfg(test)]
mod tests;
mod topics;
mod transactions;
mod work;

pub use api::*;
pub use bodies::buffer_of;
pub use channels::sender_row_at_start;
pub use engine::{Engine, EngineBuilder, UnstoredFailure};
pub use entry::row_of;
pub use ferrymq_types::MoveExpiry;
pub use handlers::queue_admin::SETTABLE;
pub use handlers::routing::{REPORT_DATA_LENGTH, report_about};
pub use journal::account_name;
pub use limits::{CHANNEL_TRIGGER_WAIT, Limits, OUTCOME_KEPT};
pub use packed::use_tiny_pages;
pub use topics::{
    TEMPORARY_TOPIC_PREFIX, hears_cluster, is_temporary_topic, jms_subscription_name,
    lacks_receiver, spans_cluster,
};
pub use transactions::prepared_branch;
pub use work::count_work;
