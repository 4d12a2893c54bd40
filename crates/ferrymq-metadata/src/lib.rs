//! The cluster's definitions, the same on every node: openraft over a record log, rows and gRPC, applying the replicated machine of
//! `ferrymq-objects`.
//!
//! Start at [`Metadata`]. A change needs a majority; reading what this node has does not, and messaging needs neither.
//!
//! **Invariant:** only this crate and `ferrymq-replica` know openraft, and none of its types is in a supported API.

mod addresses;
mod append_stream;
mod codec;
mod config;
pub mod conformance;
#[doc(hidden)]
pub mod consensus;
mod crowding;
mod dependency;
mod divergence;
mod error;
mod files;
mod forced_recovery;
pub mod gossip;
mod handle;
mod identity;
mod idle;
mod join;
mod log;
mod membership;
mod network;
mod participant;
mod peer_access;
mod peers;
mod placements;
mod plan;
mod preconditions;
mod propose;
#[doc(hidden)]
pub mod raft;
mod service;
mod shortage;
mod state;
mod status;
mod store;
#[cfg(test)]
mod tests;
mod types;
mod users;
mod versions;
mod voter_recovery;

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
pub use handle::Metadata;
pub use identity::Joined;
pub use join::{
    JOIN_TOKEN_BYTES_MAX, JOIN_TOKEN_TIME_MAX, JOIN_TOKENS_MAX, JoinToken, Newcomer, TokenTerms,
    TokenTextError, init, join,
};
#[doc(hidden)]
pub use log::sim;
pub use membership::VOTERS_MAX;
pub use placements::Placements;
pub use plan::{Plan, PlanOutcome, PlanWriter};
pub use preconditions::Preconditions;
pub use propose::Committed;
pub use service::{PeerServer, PeerService};
pub use state::AppliedDefinitions;
pub use status::{ClusterStatus, MemberStatus, Role};
pub use store::{StateBatch, StateStore, VisitRow};
#[doc(hidden)]
pub use types::with_cause;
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
