//! The runtime: it runs the machines and performs their effects. Timers, recovery, channels, listeners, configuration, logs.
//!
//! **Invariants:** nothing is decided here that an engine or an MCA decides; an answer leaves only when the position that it
//! depends on is durable; every task is tracked and ends with its node.

mod amqp;
mod answers;
mod application;
mod audit;
mod authorities;
mod authority_cache;
mod autoconfig;
mod backup;
mod balancing;
mod channel_tls;
mod channels;
mod clock;
mod commands;
mod concurrency;
pub mod config;
mod connections;
mod conversion;
mod data_directory;
mod data_permissions;
mod descriptors;
pub mod dev;
mod dynamic_queues;
mod engine_thread;
mod error;
mod events;
mod flusher;
mod forced_recovery;
mod home_view;
mod homes;
mod host;
mod ids;
mod instances;
mod join;
mod known_stores;
pub mod logging;
mod member_tasks;
mod memory;
mod metadata_store;
mod metrics;
mod migrate;
mod movable;
mod moving;
mod network;
mod network_thread;
mod node;
mod planner;
mod presence;
mod queue_manager;
mod queue_managers;
mod releases;
mod replication;
mod run;
mod security;
mod services;
mod sessions;
mod small_file;
mod statistics;
mod store_check;
mod store_files;
mod store_format;
mod subscriptions;
#[cfg(test)]
mod tests;
mod text;
pub mod web;

pub use backup::{
    BackupError, BackupFile, BackupReport, BackupStore, Cut, Freshness, ListedBackup, Manifest,
    list_backups, restore_backup, verify_backup,
};
pub use clock::Clock;
pub use connections::reload::request_reload;
pub use data_directory::create_data_directory;
pub use error::{RunError, StartError};
pub use ferrymq_metadata::{
    ForcedRecovery, JOIN_TOKEN_BYTES_MAX, Joined, PeerCopy, RecoveryOptions,
};
pub use forced_recovery::recover_definitions;
pub use join::{JoinOptions, init, is_new_node, join};
pub use memory::{network_threads_max, set_memory_trim, set_thread_memory_trim};
pub use network_thread::{run_with_network_threads, run_with_one_network_thread};
pub use run::{Ready, check, run, run_with_web};
pub use security::{Gateway, Interface, SignedIn};
pub use store_check::{CheckError, StoreReport, StoredQueue, check_stores};

/// Every crash point of this build, for tests; none unless it was compiled with `crash-points`.
#[must_use]
pub fn crash_points() -> Vec<&'static str> {
    ferrymq_store::register_crash_points(CRASH_POINTS);
    ferrymq_store::crash_points()
}

/// The crash points of this crate.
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
