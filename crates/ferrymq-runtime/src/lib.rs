//! Runs the engines and performs their effects. It also has the node's configuration, data directory, memory limits and security.
//!
//! **Invariants:** nothing is decided here that an engine decides; an answer leaves only when the position that it
//! depends on is durable; every task is tracked and ends with its node.

#![allow(
    missing_docs,
    missing_debug_implementations,
    clippy::missing_errors_doc,
    reason = "items are public only for the other server crates"
)]

pub mod answers;
pub mod audit;
pub mod authorities;
mod authority_cache;
pub mod channel_tls;
pub mod clock;
pub mod concurrency;
pub mod config;
pub mod connections;
pub mod conversion;
pub mod data_directory;
pub mod data_permissions;
pub mod descriptors;
pub mod encryption;
pub mod engine_thread;
pub mod error;
pub mod events;
pub mod failures;
pub mod home_view;
pub mod host;
pub mod ids;
pub mod instances;
pub mod known_stores;
pub mod logging;
pub mod memory;
pub mod metadata_store;
pub mod migrate;
pub mod movable;
pub mod network;
pub mod network_thread;
pub mod queue_manager;
pub mod releases;
pub mod security;
pub mod server_trait;
pub mod sessions;
pub mod small_file;
pub mod store_check;
pub mod store_files;
pub mod store_format;
pub mod text;
