//! What a transaction manager asks about its XA branches.

use ferrymq_engine::Xid;
use ferrymq_proto::status::CallError;
use ferrymq_runtime::engine_thread::branches::list_branches;

use super::Caller;

impl Caller {
    /// The user's branches that are in doubt or have a forced outcome.
    pub async fn branches(&self) -> Result<Vec<Xid>, CallError> {
        let own = list_branches(&self.connection, Some(self.user())).await;
        Ok(own
            .map_err(|why| self.error(why))?
            .into_iter()
            .map(|branch| branch.id.xid)
            .collect())
    }
}
