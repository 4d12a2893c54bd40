//! XA branches, as operators see them.

use crate::connect::call;
use crate::{Admin, ClientError};
use ferrymq_proto::admin_v1::{ForceBranchRequest, ListBranchesRequest, XaBranch};

/// What an operator does in place of the transaction manager.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BranchAction {
    /// Commits a prepared branch, which becomes heuristic.
    Commit,
    /// Rolls back a prepared branch, which becomes heuristic.
    Rollback,
    /// Removes a heuristic branch.
    Forget,
}

impl Admin<'_> {
    /// The XA branches of `queue_manager` (empty is the only one of the node), the oldest first.
    ///
    /// # Errors
    /// [`ClientError::Refused`], such as 2035 or 2058.
    pub async fn xa_branches(&self, queue_manager: &str) -> Result<Vec<XaBranch>, ClientError> {
        let request = ListBranchesRequest {
            queue_manager: queue_manager.to_owned(),
        };
        Ok(call!(self.client, xa.list_branches(request))?.branches)
    }

    /// Ends a branch. `user` is needed only if several users have this Xid.
    ///
    /// # Errors
    /// [`ClientError::Refused`]: 9024 if it is unknown, 9025 to 9027 if its state does not allow the action, 2035.
    pub async fn force_xa_branch(
        &self,
        queue_manager: &str,
        xid: &str,
        user: Option<&str>,
        action: BranchAction,
    ) -> Result<(), ClientError> {
        let action = match action {
            BranchAction::Commit => "commit",
            BranchAction::Rollback => "rollback",
            BranchAction::Forget => "forget",
        };
        let request = ForceBranchRequest {
            queue_manager: queue_manager.to_owned(),
            xid: xid.to_owned(),
            user: user.map(str::to_owned),
            action: action.to_owned(),
        };
        call!(self.client, xa.force_branch(request)).map(drop)
    }
}
