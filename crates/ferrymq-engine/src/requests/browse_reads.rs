//! Tells the reads of browses from those that may lead to a change.

use super::{Pending, Requests, RowsFor};
use crate::api::FetchId;

impl Requests {
    pub(crate) fn is_read_for_browse(&self, fetch: FetchId) -> bool {
        let request = if let Some(RowsFor::Walk(id)) = self.row_reads.get(&fetch) {
            Some(*id)
        } else {
            self.fetches
                .get(&fetch)
                .and_then(|it| it.what_for.request())
        };
        matches!(
            request.and_then(|id| self.pending.get(&id)),
            Some(Pending::Browse(_))
        )
    }
}
