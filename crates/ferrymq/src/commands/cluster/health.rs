//! `ferrymq cluster health`: the problems of nodes, replicas, stores and channels, and how many nodes may fail.

use std::collections::BTreeSet;
use std::time::Duration;

use ferrymq_client::Client;
use ferrymq_client::admin_wire::{ListMembersResponse, Member, ReplicaSet};
use ferrymq_operations::Operations as _;
use ferrymq_proto::slow_disk::SlowDisk;
use futures::{StreamExt as _, stream};
use serde::Serialize;
use tokio::time::{Instant, sleep};

use super::uniform_member::UniformMember;
use crate::commands::holds::{CONFIRM_AFTER, HeldQueue};
use crate::commands::replica::copies::Copies;
use crate::commands::sugar::{attribute, display_at};
use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};
use crate::output::plural;

/// How long a node may take to apply a change of the definitions before it counts as behind.
const CATCH_UP_WAIT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a queue manager may take to answer, and how many are asked at once.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
const CALLS_MAX: usize = 64;

#[derive(Debug, Serialize)]
struct HealthDocument {
    healthy: bool,
    quorum: bool,
    voters: usize,
    /// How many more of them may fail before definitions cannot change.
    may_fail: usize,
    problems: Vec<String>,
    /// Each is among the problems too.
    held: Vec<HeldQueue>,
    /// Queue managers that do not survive the loss of a disk. They are no problem, because an operator may want them.
    single_copies: BTreeSet<String>,
}

/// The last entry of the definitions that any node has applied.
pub(crate) fn latest_index(members: &[Member]) -> u64 {
    members.iter().map(|m| m.applied_index).max().unwrap_or(0)
}

/// Why the cluster cannot count on a node, which should have the definitions up to entry `needed`.
pub(crate) fn definitions_problem(member: &Member, needed: u64) -> Option<String> {
    let (called, why) = (
        format!("{} (node {})", member.name, member.id),
        &member.problem,
    );
    let lag = needed.saturating_sub(member.applied_index);
    if member.role == "unreachable" {
        Some(format!("{called} cannot be reached: {why}"))
    } else if !why.is_empty() {
        Some(format!("{called}: {why}"))
    } else {
        (lag > 0).then(|| format!("{called} is {lag} log entries behind in the definitions"))
    }
}

/// The members, once those without another problem have had time to apply the entry that was the latest at first; and that entry.
async fn settled_members(client: &Client) -> Result<(ListMembersResponse, u64), Failure> {
    let mut answer = client.admin().members().await?;
    let (needed, deadline) = (
        latest_index(&answer.members),
        Instant::now() + CATCH_UP_WAIT,
    );
    let lags = |m: &Member| m.applied_index < needed && definitions_problem(m, 0).is_none();
    while answer.members.iter().any(lags) && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
        answer = client.admin().members().await?;
    }
    Ok((answer, needed))
}

/// The queue managers whose node answers.
pub(super) fn reachable_queue_managers(
    members: &[Member],
    replicas: &[ReplicaSet],
) -> BTreeSet<String> {
    let up = members.iter().filter(|m| m.role != "unreachable");
    let mut names: BTreeSet<_> = up.clone().flat_map(|m| m.queue_managers.clone()).collect();
    for set in replicas {
        if set.quorum && up.clone().any(|m| m.name == set.active_node) {
            names.insert(set.queue_manager.clone());
        } else {
            names.remove(&set.queue_manager);
        }
    }
    names
}

fn single_copies(members: &[Member], replicas: &[ReplicaSet]) -> BTreeSet<String> {
    let hosted = members.iter().flat_map(|m| m.queue_managers.clone());
    let mut names: BTreeSet<_> = hosted.collect();
    for set in replicas {
        if set.replicas.len() > 1 {
            names.remove(&set.queue_manager);
        } else {
            names.insert(set.queue_manager.clone());
        }
    }
    names
}

/// Why a queue manager's store refuses puts, if it does so twice in a row.
async fn store_problem(client: &Client, qmgr: &str) -> Result<Option<String>, String> {
    let ask = async || {
        let status = display_at(client, qmgr, "DISPLAY QMSTATUS").await;
        let status = status.map_err(|why| why.sentence())?;
        let problem = status.first().and_then(|it| attribute(it, "STORERR"));
        Ok::<_, String>(problem.map(|why| format!("{qmgr} refuses puts: {why}")))
    };
    if ask().await?.is_none() {
        return Ok(None);
    }
    sleep(CONFIRM_AFTER).await;
    ask().await
}

/// The held queues of a queue manager, and its failed channels to other members of a uniform cluster.
async fn check_channels(
    client: &Client,
    qmgr: &str,
    members: &[UniformMember<'_>],
) -> Result<(Vec<HeldQueue>, Vec<String>), String> {
    let held = HeldQueue::find(client, qmgr).await?;
    let problems = match members.iter().find(|member| member.name() == qmgr) {
        Some(member) => member.problems(&held).await?,
        None => Vec::new(),
    };
    Ok((held, problems))
}

impl HealthDocument {
    /// `needed` is the entry of the definitions that every node has had time to apply. `problems` are those of the replicas.
    fn new(
        replicas: &[ReplicaSet],
        members: &ListMembersResponse,
        needed: u64,
        mut problems: Vec<String>,
    ) -> Self {
        if members.removed {
            problems.push(format!(
                "node {} was removed from the cluster",
                members.node_id
            ));
        }
        if !members.quorum {
            problems.push("no majority can be reached: definitions cannot change".to_owned());
        }
        let problem = |member| definitions_problem(member, needed);
        problems.extend(members.members.iter().filter_map(problem));
        let voters = members.members.iter().filter(|m| m.voter);
        // A node shows a slow or hung disk in its replicas first, while nobody changes the definitions.
        let has_slow_disk = |member: &Member| {
            let mut all = replicas.iter().flat_map(|set| &set.replicas);
            all.any(|r| r.node == member.name && SlowDisk::decode(&r.problem).is_some())
        };
        let is_up = |m| problem(m).is_none() && !has_slow_disk(m);
        let up = voters.clone().filter(|m| is_up(*m)).count();
        let voters = voters.count();
        Self {
            healthy: problems.is_empty(),
            quorum: members.quorum,
            voters,
            may_fail: up.saturating_sub(voters / 2 + 1),
            problems,
            held: Vec::new(),
            single_copies: single_copies(&members.members, replicas),
        }
    }

    /// With `skip_channels`, a queue manager only has to answer, and its store to accept puts.
    async fn check_queue_managers(
        &mut self,
        client: &Client,
        queue_managers: BTreeSet<String>,
        skip_channels: bool,
    ) {
        let client = &client.clone().with_timeout(Some(ANSWER_TIMEOUT));
        // A node that has failed shows in the calls below.
        let members = &if skip_channels {
            Vec::new()
        } else {
            UniformMember::all(client).await.unwrap_or_default()
        };
        let calls = stream::iter(queue_managers).map(|qmgr| async move {
            let mut problems = match Box::pin(store_problem(client, &qmgr)).await {
                Ok(problem) => Vec::from_iter(problem),
                Err(why) => return (Vec::new(), vec![format!("{qmgr} does not answer: {why}")]),
            };
            if skip_channels {
                return (Vec::new(), problems);
            }
            let found = Box::pin(check_channels(client, &qmgr, members)).await;
            let (held, others) = found.unwrap_or_else(|why| {
                let problem = format!("the channels of {qmgr} could not be checked: {why}");
                (Vec::new(), vec![problem])
            });
            problems.extend(others);
            (held, problems)
        });
        for (held, problems) in calls.buffered(CALLS_MAX).collect::<Vec<_>>().await {
            self.held.extend(held);
            self.problems.extend(problems);
        }
        self.problems
            .extend(self.held.iter().map(ToString::to_string));
        self.healthy = self.problems.is_empty();
    }

    fn summary(&self, reachable: usize) -> String {
        let margin = match self.may_fail {
            _ if !self.quorum => format!(
                "changing definitions needs {}",
                plural(self.voters / 2 + 1, "node")
            ),
            0 => "a node failure would now block changes to definitions".to_owned(),
            count => format!(
                "definitions can still change after the loss of {}",
                plural(count, "node")
            ),
        };
        format!(
            "{reachable} of {} reachable; {margin}",
            plural(self.voters, "voting node")
        )
    }
}

pub(super) async fn run(invocation: &mut Invocation, skip_channels: bool) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::No).await?;
    let (members, needed) = settled_members(&connected.client).await?;
    let replicas = connected.admin().replica_sets("").await?;
    let copies = Copies::ask(&connected.client, &replicas).await?;
    let mut health = HealthDocument::new(&replicas, &members, needed, copies.problems(&replicas));
    let queue_managers = reachable_queue_managers(&members.members, &replicas);
    health
        .check_queue_managers(&connected.client, queue_managers, skip_channels)
        .await;
    if invocation.output.is_text() {
        invocation.output.lines(&health.problems)?;
        if !health.single_copies.is_empty() {
            let names = Vec::from_iter(health.single_copies.iter().cloned()).join(", ");
            invocation.output.line(&format!(
                "single copies, whose messages are lost with one disk: {names}; on three nodes, `ferrymq qmgr move NAME --replicas 3` adds replicas"
            ))?;
        }
    }
    let voters = members.members.iter().filter(|m| m.voter);
    let summary = health.summary(voters.filter(|m| m.role != "unreachable").count());
    invocation.output.answer(&summary, &health)?;
    if health.healthy {
        for text in super::upgrade::reminders(&connected.client).await {
            invocation.output.remark(&text);
        }
        Ok(())
    } else {
        let problems = plural(health.problems.len(), "problem");
        Err(Failure::System(format!("the cluster has {problems}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_summary_states_the_effect_of_a_node_failure() {
        for (reachable, may_fail, margin) in [
            (
                3,
                1,
                "definitions can still change after the loss of 1 node",
            ),
            (
                2,
                0,
                "a node failure would now block changes to definitions",
            ),
            (1, 0, "changing definitions needs 2 nodes"),
        ] {
            let health = HealthDocument {
                healthy: reachable == 3,
                quorum: reachable > 1,
                voters: 3,
                may_fail,
                problems: Vec::new(),
                held: Vec::new(),
                single_copies: BTreeSet::new(),
            };
            assert_eq!(
                health.summary(reachable),
                format!("{reachable} of 3 voting nodes reachable; {margin}")
            );
        }
    }
}
