//! The entries of a replica's log that are not applied yet.

use openraft::EntryPayload;

use ferrymq_store::StoreError;

use super::ReplicaStore;
use crate::fence::{AppliedState, Fence};

impl ReplicaStore {
    /// The state after the last entry of the log, committed or not. A forced recovery continues from it.
    ///
    /// # Errors
    /// If the store has stopped, or its log cannot be read.
    pub async fn logged_state(&self) -> Result<AppliedState, StoreError> {
        let read = self.shared.blocking(|shared| {
            let applied = shared.with_store(|store| Ok(store.store().log().settled()))?;
            let indexes = applied.next_index()..shared.log.index().next_index();
            let mut fence = Fence::new(applied.state);
            for index in indexes {
                let sources = shared.log.index().sources(index..index + 1, 0);
                for entry in shared.log.read(sources)? {
                    if let EntryPayload::Normal(command) = &entry.payload {
                        fence.admit(command, ());
                    }
                }
            }
            Ok(fence.state().clone())
        });
        read.await
    }
}
