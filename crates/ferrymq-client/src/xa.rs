//! XA branches, as operators see them.

use std::time::Duration;

use crate::connect::call;
use crate::schema::admin::v1::{ForceBranchRequest, ListBranchesRequest};
use crate::{Admin, ClientError};

/// A branch that waits for its transaction manager.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct XaBranch {
    /// `FORMAT:GLOBAL:BRANCH`, with the last two in hexadecimal.
    pub xid: String,
    /// The user that prepared it.
    pub user: String,
    /// The application that prepared it.
    pub application: String,
    /// `prepared`, `heuristic-commit` or `heuristic-rollback`.
    pub state: String,
    /// The time since it was prepared.
    pub age: Duration,
    /// The messages that it has put.
    pub puts: u64,
    /// The messages that it has got.
    pub gets: u64,
}

/// What an operator does in place of the transaction manager.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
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
        let all = call!(self.client, xa.list_branches(request))?.branches;
        Ok(Vec::from_iter(all.into_iter().map(|it| XaBranch {
            xid: it.xid,
            user: it.user,
            application: it.application,
            state: it.state,
            age: Duration::from_millis(it.age_ms),
            puts: it.puts,
            gets: it.gets,
        })))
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
