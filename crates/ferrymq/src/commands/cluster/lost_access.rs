//! Asks all queue managers for the access that an upgrade has taken from their users.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ferrymq_client::{Client, UpgradeState};
use ferrymq_objects::Command;
use ferrymq_scripts::lost_access;
use futures::{StreamExt as _, stream};
use tokio::time::timeout;

use super::health::reachable_queue_managers;
use crate::commands::config::parse_export;
use crate::commands::sugar::unexported_queues;
use crate::failure::Failure;

/// The exports that are in memory at once.
const CALLS_MAX: usize = 4;

#[derive(Default)]
pub(super) struct LostAccess {
    /// One for each object and user or group, with its queue managers and its remedies.
    sentences: Vec<String>,
    unchecked: Vec<String>,
}

impl LostAccess {
    /// `limit` is for each export, and again for the queues outside it.
    pub(super) async fn find(
        client: &Client,
        state: &UpgradeState,
        limit: Duration,
    ) -> Result<Self, Failure> {
        // Only an upgrade from a release before 0.3.0 changes which record decides.
        if !state.awaits_confirmation || state.command_version >= Command::VERSION_OF_PLANS {
            return Ok(Self::default());
        }
        let members = client.admin().members().await?.members;
        let replicas = client.replication().list("").await?;
        let reachable = reachable_queue_managers(&members, &replicas);
        let mut all = BTreeSet::from_iter(members.into_iter().flat_map(|it| it.queue_managers));
        all.extend(replicas.into_iter().map(|it| it.queue_manager));
        let answer_of = async |name: String| {
            let answer = if reachable.contains(&name) {
                let answer = ask(client, &name, limit).await;
                answer.map_err(|why| why.sentence())
            } else {
                Err("it is not running".to_owned())
            };
            (name, answer)
        };
        let answers = stream::iter(all).map(answer_of).buffered(CALLS_MAX);
        let (mut found, mut unchecked) = (BTreeMap::<_, Vec<_>>::new(), Vec::new());
        for (name, answer) in answers.collect::<Vec<_>>().await {
            let (losses, problem) = answer.unwrap_or_else(|why| (Vec::new(), Some(why)));
            for loss in losses {
                found.entry(loss).or_default().push(name.clone());
            }
            unchecked.extend(problem.map(|why| format!(
                "not all objects of {name} are checked for lost access: {why}; run `ferrymq config check -m {name}` later"
            )));
        }
        let sentence =
            |(loss, names): (String, Vec<String>)| format!("{}: {loss}", names.join(", "));
        Ok(Self {
            sentences: found.into_iter().map(sentence).collect(),
            unchecked,
        })
    }

    pub(super) fn sentences(&self) -> &[String] {
        &self.sentences
    }

    /// One for each queue manager that has not answered in full.
    pub(super) fn unchecked(&self) -> &[String] {
        &self.unchecked
    }
}

/// Also returns why the queues outside the export are unknown, if they are.
async fn ask(
    client: &Client,
    queue_manager: &str,
    limit: Duration,
) -> Result<(Vec<String>, Option<String>), Failure> {
    let export = timeout(limit, client.admin().export_definitions(queue_manager)).await;
    let (lines, _) = export.map_err(|_| Failure::TimedOut(limit))??;
    // An export does not wait for the engine, so its findings count even if that has stalled.
    let others = timeout(limit, unexported_queues(client, queue_manager)).await;
    let others = others.unwrap_or(Err(Failure::TimedOut(limit)));
    let problem = others.as_ref().err().map(Failure::sentence);
    let losses = lost_access(
        parse_export(&lines)?.queue_manager(),
        &others.unwrap_or_default(),
    );
    Ok((losses, problem))
}
