//! Whether a store belongs to the definitions that it is opened with. Rows name queues by id, so with other definitions, or older
//! ones, messages would turn up on another queue (rule U15).

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use ferrymq_objects::{Queue, QueueManager};
use ferrymq_store::{RecoveredRow, StoreError};
use ferrymq_types::{ObjectId, QueueName};

use crate::small_file;

/// Holds the id of the queue manager (`QMID`). A store without the file is judged by its queues alone.
pub(super) const FILE: &str = "qmid";

const REMEDY: &str = "restore the matching `metadata` directory, or see \"Lost definitions\" in docs/reference/backup.md";

#[derive(Debug)]
pub struct Identity {
    directory: PathBuf,
    /// The id, if the file has yet to be written.
    unwritten: Option<String>,
    defined: BTreeMap<ObjectId, QueueName>,
    next_object_id: ObjectId,
    /// Stored queues whose ids the definitions have yet to give out.
    newer: BTreeMap<ObjectId, QueueName>,
}

impl Identity {
    /// The id of the queue manager that a store belongs to, if the store says.
    pub fn stored(directory: &Path) -> Result<Option<String>, StoreError> {
        Ok(small_file::read(&directory.join(FILE))?.map(|id| id.trim().to_owned()))
    }

    /// Compares the ids of the queue manager.
    pub fn read(
        directory: &Path,
        objects: &QueueManager,
        next_object_id: ObjectId,
    ) -> Result<Self, StoreError> {
        let id = objects.attributes.id.to_string();
        let stored = Self::stored(directory)?;
        let local = objects.queues.values().filter_map(|queue| match queue {
            Queue::Local(queue) => Some((queue.base.id, queue.base.name.clone())),
            Queue::Remote(_) | Queue::Alias(_) | Queue::Model(_) => None,
        });
        let this = Self {
            directory: directory.to_owned(),
            unwritten: stored.is_none().then(|| id.clone()),
            defined: local.collect(),
            next_object_id,
            newer: BTreeMap::new(),
        };
        match stored.as_deref() {
            Some(stored) if stored != id => Err(this.mismatch(&format!(
                "its queue manager has id {stored:?}, but the definitions have {id:?}"
            ))),
            _ => Ok(this),
        }
    }

    /// Compares a recovered row. Queues come before their messages.
    pub(super) fn check(&mut self, row: &RecoveredRow) -> Result<(), StoreError> {
        match row {
            RecoveredRow::Queue { queue, row } if row.definition.is_none() => {
                if let Some(other) = self.defined.get(queue).filter(|name| **name != row.name) {
                    return Err(self.mismatch(&format!(
                        "its queue {} has id {queue}, which the definitions assign to {other}",
                        row.name
                    )));
                }
                // The ids of dynamic queues have the highest bit set.
                if *queue >= self.next_object_id && queue.get().leading_zeros() > 0 {
                    self.newer.insert(*queue, row.name.clone());
                }
            }
            RecoveredRow::Message { queue, .. } => {
                if let Some(name) = self.newer.get(queue) {
                    return Err(self.mismatch(&format!(
                        "its queue {name} (id {queue}) is newer than the definitions"
                    )));
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Whether [`Self::check`] fails on any message of this queue.
    pub(super) fn refuses_messages_of(&self, queue: ObjectId) -> bool {
        self.newer.contains_key(&queue)
    }

    /// Records the id in a store that has passed the checks. On a full disk that is left to a later start.
    pub fn record(self) -> Result<(), StoreError> {
        let Some(id) = self.unwritten else {
            return Ok(());
        };
        match small_file::write(&self.directory.join(FILE), &format!("{id}\n")) {
            Err(error) if error.is_no_space() => Ok(()),
            written => written,
        }
    }

    fn mismatch(&self, how: &str) -> StoreError {
        StoreError::Rows {
            operation: "open",
            file: self.directory.display().to_string(),
            message: format!(
                "the store does not belong to this node's definitions: {how}; {REMEDY}"
            ),
        }
    }
}
