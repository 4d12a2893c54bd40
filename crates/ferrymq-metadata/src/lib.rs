//! The cluster's definitions, the same on every node: openraft over a record log, rows and gRPC, applying the replicated machine of
//! `ferrymq-objects`.
//!
//! Start at [`Metadata`]. A change needs a majority; reading what this node has does not, and messaging needs neither.
//!
//! **Invariant:** `state`, which applies the log, knows nothing of `node`, which runs Raft and calls the other nodes.

mod append_stream;
mod codec;
mod config;
pub mod conformance;
mod dependency;
mod divergence;
mod error;
mod files;
mod forced_recovery;
pub mod gossip;
mod identity;
mod log;
mod network;
mod node;
mod peers;
mod placements;
mod preconditions;
mod shortage;
mod sites;
mod state;
mod storage;
mod store;
#[cfg(test)]
mod tests;
mod types;
mod users;

pub use codec::plan::{Plan, PlanOutcome, PlanWriter};
pub use config::{
    BoxError, COMMAND_BYTES_MAX, ConfigError, Connecting, ENTRIES_KEPT_BEHIND_SNAPSHOT,
    MEMBERS_MAX, Member, MetadataConfig, NAME_BYTES_MAX, PEER_MESSAGE_BYTES_MAX,
    PROPOSED_TOGETHER_MAX, PeerNetwork, REPLICATED_ENTRIES_MAX, SNAPSHOT_BYTES_MAX,
    SNAPSHOT_CHUNK_BYTES,
};
pub use dependency::Dependency;
pub use error::{InitializeError, JoinError, MembershipError, OpenError, ProposeError, ReadError};
pub use forced_recovery::{
    ForcedRecovery, ForcedRecoveryError, PeerCopy, RecoveryOptions, force_recovery,
};
pub use identity::Joined;
pub use log::sim;
pub use node::Metadata;
pub use node::join::{
    JOIN_TOKEN_BYTES_MAX, JOIN_TOKEN_TIME_MAX, JOIN_TOKENS_MAX, JoinToken, Newcomer, TokenTerms,
    TokenTextError, init, join,
};
pub use node::membership::VOTERS_MAX;
pub use node::propose::Committed;
pub use node::service::{PeerServer, PeerService};
pub use node::status::{ClusterStatus, MemberStatus, Role};
pub use placements::Placements;
pub use preconditions::Preconditions;
pub use sites::Sites;
pub use state::AppliedDefinitions;
pub use store::{StateBatch, StateStore, VisitRow};
pub use types::MAIN_SITE;
pub use users::{UserAccount, Users};

/// The crash points of this crate, for `ferrymq_store::register_crash_points`.
pub const CRASH_POINTS: &[&str] = &[
    "raft.before_append",
    "raft.after_append",
    "raft.before_sync",
    "raft.after_sync",
    "raft.before_vote",
    "raft.before_apply",
    "raft.after_apply",
    "raft.before_snapshot_write",
    "raft.after_snapshot_write",
    "raft.before_install",
    "raft.during_install",
    "raft.after_install",
    "raft.before_purge",
    "raft.after_purge",
];
