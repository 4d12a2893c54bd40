//! `DISPLAY QMSTATUS` of a replicated queue manager, with the keywords of IBM MQ's Native HA.

use ferrymq_objects::QueueManager;

use crate::found::{DisplayedObject, selected};
use crate::runtime_display::queue_manager_status;
use crate::statement::Display;
use crate::status::QueueManagerStatus;
use crate::status_row::{number, shown, status_rows, text, word, yes_no};

/// The replicas of a queue manager, as the active one sees them.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct ReplicaSummary {
    /// `INSTANCE`: the node of the active replica.
    pub active_node: String,
    /// The first number of `QUORUM`: voting replicas that are in sync.
    pub in_sync: usize,
    /// The second number of `QUORUM`: all replicas.
    pub total: usize,
    /// The largest lag of a replica. `BACKLOG` shows it in KiB.
    pub lag_bytes: u64,
}

status_rows! {
    REPLICA_STATUS: ReplicaSummary;
    "BACKLOG", true, false, |r| number(r.lag_bytes.div_ceil(1024));
    "INSTANCE", false, false, |r| text(&r.active_node);
    "INSYNC", false, false, |r| yes_no(r.in_sync == r.total);
    "QUORUM", false, false, |r| text(&format!("{}/{}", r.in_sync, r.total));
    // Only the active replica runs commands.
    "ROLE", false, false, |_| word("ACTIVE");
}

/// Evaluates a `DISPLAY QMSTATUS`. The state of the replicas is always shown.
#[must_use]
pub fn display_replicated_status(
    display: &Display,
    queue_manager: &QueueManager,
    status: &QueueManagerStatus,
    replicas: &ReplicaSummary,
) -> Vec<DisplayedObject> {
    let mut found = queue_manager_status(queue_manager, status);
    found.keys.extend(shown(REPLICA_STATUS, replicas));
    selected(display, vec![found])
}
