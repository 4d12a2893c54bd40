//! The cause that an application last gave for a message that is still on its queue.

use ferrymq_types::{ObjectId, Rejection, Sequence};

use super::DeadLetters;
use crate::api::{AttributedCause, ConnectionId};
use crate::connections::Connections;
use crate::limits::BACKOUT_THRESHOLD_REACHED;
use crate::queues::{Failed, Queues};
use crate::work::BTreeMap;

/// Messages of one queue manager whose cause is remembered; the oldest message is forgotten first.
const REMEMBERED_MAX: usize = 100_000;

/// Causes by message.
#[derive(Debug, Default)]
pub(crate) struct LastCauses(BTreeMap<Sequence, Failed>);

impl LastCauses {
    pub(crate) fn insert(&mut self, sequence: Sequence, failed: Failed) {
        self.0.insert(sequence, failed);
        if self.0.len() > REMEMBERED_MAX {
            self.0.pop_first();
        }
    }

    pub(crate) fn forget(&mut self, sequence: Sequence) {
        self.0.remove(&sequence);
    }
}

impl DeadLetters {
    /// Remembers why a delivery failed, if the application said why.
    pub(crate) fn remember_cause(
        &mut self,
        connections: &Connections,
        sequence: Sequence,
        cause: &AttributedCause,
        connection: ConnectionId,
    ) {
        if cause.is_from_application {
            let consumer = connections.consumer(connection);
            let failed = Failed::new(BACKOUT_THRESHOLD_REACHED, &cause.text, &consumer);
            self.last_causes.insert(sequence, failed);
        }
    }

    /// Remembers the cause again of a message that an undo has returned.
    pub(crate) fn restore_cause(&mut self, sequence: Sequence, failed: Failed) {
        self.last_causes.insert(sequence, failed);
    }

    /// Why a message last failed on the queue where it is; empty if that is not known.
    pub(crate) fn last_cause<'a>(
        &'a self,
        queues: &'a Queues,
        queue: ObjectId,
        sequence: Sequence,
    ) -> &'a str {
        let last = self.last_causes.0.get(&sequence);
        let failed = last.or_else(|| queues.held(queue, sequence));
        failed.map_or("", |it| &it.cause)
    }

    /// The cause as it is stored with the delivery count. Recovery tells it from a final failure by the count, which is below the threshold.
    pub(crate) fn stored_cause(&self, sequence: Sequence) -> Option<Box<Rejection>> {
        Some(self.last_causes.0.get(&sequence)?.rejection(false))
    }

    /// A final failure with the application's last cause in place of one such as "connection lost".
    pub(crate) fn explain(&self, sequence: Sequence, failed: Failed) -> Failed {
        match self.last_causes.0.get(&sequence) {
            Some(last) => last.for_reason(failed.reason),
            None => failed,
        }
    }
}
