//! Reads all stored bodies in the background. Nothing else reads them on a standby, so damage would stay unseen until a failover.

use std::time::Duration;

use ferrymq_store::{RowKey, RowStore as _, StoreError, Table};
use ferrymq_types::BodyId;

use super::ReplicaReader;
use crate::platform::Instant;

const FIRST_PASS_AFTER: Duration = Duration::from_secs(60);
const PASS_PAUSE: Duration = Duration::from_secs(24 * 60 * 60);

/// One step reads at most this much, and is followed by a pause.
const STEP_BYTES: usize = 4 * 1024 * 1024;
const STEP_ROWS: usize = 1024;
const STEP_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Scrub {
    next_key: RowKey,
    due: Instant,
}

impl Scrub {
    pub(super) fn new() -> Self {
        Self {
            next_key: RowKey::EMPTY,
            due: Instant::now() + FIRST_PASS_AFTER,
        }
    }

    /// Ends the pause between two passes. A peer refuses a damaged snapshot, and only the scrub tells its source why.
    pub(super) fn resume(&mut self) {
        self.due = self.due.min(Instant::now() + FIRST_PASS_AFTER);
    }

    pub(super) fn step_if_due(&mut self, reader: &ReplicaReader) -> Result<(), StoreError> {
        if Instant::now() < self.due {
            return Ok(());
        }
        self.due = Instant::now() + STEP_PAUSE;
        let next_key = verify_from(reader, &self.next_key)?;
        if next_key.is_none() {
            self.due += PASS_PAUSE;
        }
        self.next_key = next_key.unwrap_or(RowKey::EMPTY);
        Ok(())
    }
}

/// Verifies one step's bodies, and returns the key at which the next step starts.
pub(super) fn verify_from(
    reader: &ReplicaReader,
    from: &RowKey,
) -> Result<Option<RowKey>, StoreError> {
    let (mut keys, mut bytes, mut next_key) = (Vec::new(), 0, None);
    let scanned = reader.rows().view(&mut |view| {
        view.scan(Table::Bodies, from, None, &mut |key, value| {
            if bytes >= STEP_BYTES || keys.len() >= STEP_ROWS {
                next_key = Some(key);
                // Only an error ends a scan.
                return Err(super::closed());
            }
            bytes += value.len();
            keys.push(key);
            Ok(())
        })
    });
    if next_key.is_none() {
        scanned?;
    }
    // The scan checked each row. A body that was damaged in the journal fails only its own checksum.
    for key in keys {
        let id = key
            .as_bytes()
            .first_chunk()
            .map(|id| BodyId::new(u64::from_be_bytes(*id)));
        if let Some(id) = id.filter(|id| key == RowKey::body(*id, 0)) {
            reader.fetch_body(id)?;
        }
    }
    Ok(next_key)
}
