//! Lists the XA branches of a queue manager, a page at a time.

use ferrymq_engine::{BranchId, BranchStatus, Failure, request};

use super::handle::Connection;

/// The branches of one user, or of all.
pub async fn list_branches(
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
