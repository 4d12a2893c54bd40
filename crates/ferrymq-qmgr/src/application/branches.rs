//! What a transaction manager asks about its XA branches.

use ferrymq_engine::{BranchId, BranchStatus, Failure, Xid, request};
use ferrymq_proto::status::CallError;

use super::Caller;
use crate::engine_thread::handle::Connection;

/// The branches of one user, or of all.
pub(crate) async fn list_branches(
    connection: &Connection,
    user: Option<&str>,
) -> Result<Vec<BranchStatus>, Failure> {
    let (mut all, mut after) = (
        Vec::new(),
        BranchId::before_all_of(user.unwrap_or_default()),
    );
    loop {
        let request = request::Branches(Box::new(after));
        let mut page = connection.ask(request).await?;
        page.retain(|branch| user.is_none_or(|user| branch.id.user == user));
        let Some(last) = page.last() else {
            return Ok(all);
        };
        after = last.id.clone();
        all.extend(page);
    }
}

impl Caller {
    /// The user's branches that are in doubt or have a forced outcome.
    pub(crate) async fn branches(&self) -> Result<Vec<Xid>, CallError> {
        let own = list_branches(&self.connection, Some(self.user())).await;
        Ok(own
            .map_err(|why| self.error(why))?
            .into_iter()
            .map(|branch| branch.id.xid)
            .collect())
    }
}
