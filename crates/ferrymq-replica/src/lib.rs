//! Replicates a queue manager's store with Raft. The design is in `docs/adr/0012-replicated-queue-managers.md`.
//!
//! The active replica turns write sets into [`Command`]s. Every replica writes them to its journal, which is the Raft log, and
//! applies those that are committed and pass the [`Fence`] to its [`ReplicaStore`].
//!
//! **Invariant:** applying an entry depends on no configuration, clock or definition.

mod command;
mod fence;
mod group;
mod platform;
mod storage;
mod transport;
mod types;

pub use command::Command;
pub use fence::{AppliedState, Fence, Verdict};
pub use group::{
    CopyStatus, ELECTION_TIMEOUT, ELECTION_TIMEOUT_RANGE, Ended, Event, GroupStatus, Leadership,
    MemberStatus, PeerService, Proposer, Replica, ReplicaConfig, ReplicaError, ReplicaServer,
    Replicas, Role, Start, Survey, next_beat,
};
pub use storage::sim;
pub use storage::{
    ReplicaOptions, ReplicaReader, ReplicaStore, StoreHealth, StoreKind, StoredReplica, inspect,
};
pub use transport::{Connecting, Transport};
