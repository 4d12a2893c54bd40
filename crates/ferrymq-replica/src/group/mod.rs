//! The Raft group of one queue manager.
//!
//! [`Replicas`] holds a node's replicas and serves their peers. A [`Replica`] that is elected yields a [`Leadership`], whose
//! [`Proposer`] commits the engine's write sets.
//!
//! The definitions only name the wanted nodes. Each of them runs a replica, on an empty store if it has none. The leader polls them,
//! adds the replicas that it finds as learners and makes them voters. Conversion, replacement and repair all work this way.

mod agreement;
mod answer;
mod append;
mod batch;
mod beat;
mod commit_times;
mod comparison;
mod config;
mod contacts;
mod elections;
mod error;
mod founding;
mod heartbeat;
mod link;
mod membership;
mod monitor;
mod network;
mod proposer;
mod recovery;
mod registry;
mod replica;
mod service;
mod snapshot;
mod standby_disks;
mod status;
#[cfg(test)]
crate::platform::unless_simulated! { #[cfg(test)] mod tests; }
mod view;
mod wire;

pub use beat::next_beat;
pub use config::{ELECTION_TIMEOUT, ELECTION_TIMEOUT_RANGE, ReplicaConfig};
pub use error::{Ended, ReplicaError};
pub use founding::Start;
pub use proposer::{Event, Leadership, Proposer};
pub use registry::{Replicas, Survey};
pub use replica::Replica;
pub use service::{PeerService, ReplicaServer};
pub use status::{CopyStatus, GroupStatus, MemberStatus, Role};

use crate::storage::StateMachine;
use crate::types::TypeConfig;

type Raft = openraft::Raft<TypeConfig, StateMachine>;
type Metrics = openraft::RaftMetrics<TypeConfig>;
