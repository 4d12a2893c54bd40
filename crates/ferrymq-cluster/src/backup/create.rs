//! Makes the backup of one node while it runs.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use ferrymq_types::QueueManagerName;

use super::cut::exchanging_members;
use super::draft::Draft;
use super::{BackupError, Freshness, Manifest, blocking, coordinator, freshness};
use crate::replication::Replication;

/// Copies every queue manager of the node, and its definitions, into a directory that does not exist yet.
///
/// Members of a uniform cluster are copied at one cut if this node has them all. Otherwise the backup reports them as not current.
pub async fn create(
    replication: &Arc<Replication>,
    directory: PathBuf,
) -> Result<Manifest, BackupError> {
    let mut copies = freshness::catch_up(replication).await;
    let own = stored_here(replication);
    let members = exchanging_members(&replication.host().metadata().definitions(), &own);
    if !members.is_empty() {
        let why = if let Some(other) = members.difference(&own).next() {
            format!("this node has no copy of {other}")
        } else if copies.iter().any(|copy| copy.problem.is_some()) {
            "this node is not current".to_owned()
        } else {
            match Box::pin(coordinator::back_up_here(replication, &directory, &own)).await {
                Ok(()) => return blocking(move || Manifest::read(&directory)).await,
                Err(why) => why,
            }
        };
        for member in members.intersection(&own) {
            report_no_cut(&mut copies, member, &why);
        }
    }
    let replication = replication.clone();
    blocking(move || {
        let mut draft = Draft::begin(replication, directory)?;
        for name in own {
            let copy = draft.prepare(name)?.pin()?;
            draft.write_store(copy)?;
        }
        draft.write_definitions()?;
        draft.finish(&copies)
    })
    .await
}

fn stored_here(replication: &Replication) -> BTreeSet<QueueManagerName> {
    let host = replication.host();
    let mut names = BTreeSet::from_iter(host.own_queue_managers());
    let running = replication.queue_managers().all_local();
    names.extend(running.iter().map(|local| local.handle.name().clone()));
    names.retain(|name| !host.is_replicated(name));
    names.extend(replication.held());
    names
}

fn report_no_cut(copies: &mut Vec<Freshness>, member: &QueueManagerName, why: &str) {
    let qmgr = Some(member.to_string());
    let mut problem = format!(
        "this is not a consistent cut of its uniform cluster ({why}), so messages that moved between members may be missing or repeated; use `ferrymq backup create --cluster`"
    );
    if let Some(copy) = copies.iter_mut().find(|copy| copy.qmgr == qmgr) {
        if let Some(earlier) = &copy.problem {
            problem = format!("{earlier}; {problem}");
        }
        copy.problem = Some(problem);
    } else {
        copies.insert(
            0,
            Freshness {
                qmgr,
                problem: Some(problem),
            },
        );
    }
}
