//! The parts of a replica set.

use crate::admin_v1::{Replica, ReplicaSet};

impl Replica {
    /// Whether it is a copy outside the active site.
    #[must_use]
    pub fn is_recovery(&self) -> bool {
        self.role == "recovery"
    }
}

impl ReplicaSet {
    /// The replicas that vote or are about to.
    pub fn voting(&self) -> impl Iterator<Item = &Replica> + Clone {
        self.replicas.iter().filter(|it| !it.is_recovery())
    }
}
