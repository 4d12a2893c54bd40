//! The list of the cluster's problems: those that each node and queue manager reports, and those that only the whole shows.

use std::collections::BTreeSet;
use std::fmt::Display;

use ferrymq_proto::admin_v1::{self as pb, Member, Problem};
use ferrymq_proto::problems::{Severity, problem};
use futures::{StreamExt as _, stream};

use crate::{Copies, Operations as _, Transport, replica_problems};

/// Calls that are made at once.
const CALLS_MAX: usize = 64;

/// A queue manager, and its problems or why it did not answer. One of release 0.3.0 lists none.
pub type Report = (String, Result<Option<pb::Problems>, String>);

/// What is known of the cluster, apart from its queue managers.
#[derive(Debug, Clone, Default)]
pub struct Survey {
    /// As the node that was asked sees them.
    pub members: pb::ListMembersResponse,
    /// The entry of the definitions that every node has had time to apply.
    pub needed: u64,
    /// Of all replicated queue managers.
    pub replicas: Vec<pb::ReplicaSet>,
    copies: Copies,
    of_nodes: Vec<Problem>,
}

/// The last entry of the definitions that any node has applied.
#[must_use]
pub fn latest_index(members: &[Member]) -> u64 {
    members.iter().map(|m| m.applied_index).max().unwrap_or(0)
}

/// Why the cluster cannot count on a node, which should have the definitions up to entry `needed`.
#[must_use]
pub fn definitions_problem(member: &Member, needed: u64) -> Option<Problem> {
    let lag = needed.saturating_sub(member.applied_index);
    let (what, remedy) = if member.role == "unreachable" {
        (
            "cannot be reached".to_owned(),
            // The problem of an excluded node has its own remedy.
            if member.excluded {
                ""
            } else {
                "Start it, or repair the network"
            },
        )
    } else if !member.problem.is_empty() {
        ("has a problem".to_owned(), "")
    } else if lag > 0 {
        (
            format!("is {lag} log entries behind in the definitions"),
            "Check its log and its connection to the leader",
        )
    } else {
        return None;
    };
    let title = format!("Node {} (id {}) {what}", member.name, member.id);
    Some(Problem {
        node: member.name.clone(),
        ..problem("node", Severity::Critical, title).because(&member.problem, remedy)
    })
}

/// The state of an upgrade, in one sentence.
#[must_use]
pub fn upgrade_text(state: &pb::GetUpgradeResponse) -> String {
    let (release, obstacles) = (&state.release, state.obstacles.join(", "));
    match (state.awaits_confirmation, obstacles.is_empty()) {
        (true, true) => format!(
            "the upgrade to {release} can be taken back; its new features are off until `ferrymq cluster upgrade --confirm`"
        ),
        (true, false) => format!(
            "the upgrade to {release} can be taken back, and cannot be confirmed yet: {obstacles}"
        ),
        (false, true) => {
            format!("the features of {release} are enabled, and no older release can run")
        }
        (false, false) => format!("the features of {release} wait for all nodes: {obstacles}"),
    }
}

impl Survey {
    /// What one node knows.
    ///
    /// # Errors
    /// It did not answer.
    pub async fn take<T: Transport>(client: &T) -> Result<Self, T::Error> {
        let members = client.members().await?;
        let replicas = client.replica_sets("").await?;
        Ok(Self {
            members,
            replicas,
            ..Self::default()
        })
    }

    /// Adds what the other nodes say of themselves. One that does not answer is a problem already.
    pub async fn ask_nodes<T: Transport>(&mut self, client: &T) {
        self.copies = Copies::ask(client, &self.replicas)
            .await
            .unwrap_or_default();
        let calls = Vec::from_iter(self.up().map(|it| {
            client.call(pb::DescribeNodeRequest {
                node: it.name.clone(),
            })
        }));
        let answers: Vec<_> = stream::iter(calls).buffered(CALLS_MAX).collect().await;
        self.of_nodes = answers
            .into_iter()
            .flatten()
            .flat_map(|it| it.problems)
            .collect();
        let upgrade = client
            .call(pb::GetUpgradeRequest {})
            .await
            .unwrap_or_default();
        self.of_nodes.extend(upgrade.awaits_confirmation.then(|| {
            let title = "An upgrade is not confirmed".to_owned();
            problem("upgrade", Severity::Risk, title).because(upgrade_text(&upgrade), "")
        }));
    }

    /// Takes over the result of [`Self::ask_nodes`] from another survey.
    pub fn adopt_nodes(&mut self, other: Self) {
        (self.copies, self.of_nodes) = (other.copies, other.of_nodes);
    }

    /// Asks every queue manager whose node answers.
    pub async fn ask_queue_managers<T: Transport<Error: Display>>(
        &self,
        client: &T,
    ) -> Vec<Report> {
        let names = self.reachable_queue_managers();
        let calls = Vec::from_iter(names.iter().map(|name| {
            client.call(pb::GetStatusRequest {
                queue_manager: name.clone(),
                with_problems: true,
                without_lists: true,
                ..Default::default()
            })
        }));
        let answers: Vec<_> = stream::iter(calls).buffered(CALLS_MAX).collect().await;
        let answers = answers
            .into_iter()
            .map(|it| it.map(|it| it.problems).map_err(|why| why.to_string()));
        names.into_iter().zip(answers).collect()
    }

    fn up(&self) -> impl Iterator<Item = &Member> {
        self.members
            .members
            .iter()
            .filter(|it| it.role != "unreachable")
    }

    /// All of the cluster.
    #[must_use]
    pub fn queue_managers(&self) -> BTreeSet<String> {
        let hosted = self
            .members
            .members
            .iter()
            .flat_map(|it| &it.queue_managers);
        hosted
            .chain(self.replicas.iter().map(|it| &it.queue_manager))
            .cloned()
            .collect()
    }

    /// Those whose node answers.
    #[must_use]
    pub fn reachable_queue_managers(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::from_iter(self.up().flat_map(|it| it.queue_managers.clone()));
        for set in &self.replicas {
            if set.quorum && self.up().any(|it| it.name == set.active_node) {
                names.insert(set.queue_manager.clone());
            } else {
                names.remove(&set.queue_manager);
            }
        }
        names
    }

    /// Those that do not survive the loss of a disk.
    #[must_use]
    pub fn single_copies(&self) -> BTreeSet<String> {
        let mut names = self.queue_managers();
        for set in self.replicas.iter().filter(|it| it.replicas.len() > 1) {
            names.remove(&set.queue_manager);
        }
        names
    }

    /// All problems: by severity, then those of nodes, of whole queue managers, and with the most messages.
    #[must_use]
    pub fn problems(&self, reports: impl IntoIterator<Item = Report>) -> Vec<Problem> {
        let mut problems = self.of_members();
        problems.extend(self.of_nodes.iter().cloned());
        problems.extend(replica_problems(&self.replicas, &self.copies));
        problems.extend(self.risks());
        let reachable = self.reachable_queue_managers();
        let of = |name: &String, problem| Problem {
            queue_manager: name.clone(),
            ..problem
        };
        for name in self.queue_managers().difference(&reachable) {
            if !problems
                .iter()
                .any(|it| it.kind == "down" && it.queue_manager == *name)
            {
                let down = problem("down", Severity::Critical, format!("{name} is down"));
                problems.push(of(name, down.because("its node cannot be reached, and messages for it wait on transmission queues", "")));
            }
        }
        for (name, report) in reports.into_iter().filter(|it| reachable.contains(&it.0)) {
            match report {
                Ok(Some(own)) => problems.extend(own.all),
                Ok(None) => {
                    let title = format!("The queues and channels of {name} were not checked");
                    let unchecked = problem("unchecked", Severity::Warning, title);
                    problems.push(of(
                        &name,
                        unchecked.because("a node has an older release", "Finish the upgrade"),
                    ));
                }
                Err(why) => {
                    let down = problem(
                        "down",
                        Severity::Critical,
                        format!("{name} does not answer"),
                    );
                    problems.push(of(&name, down.because(why, "Read its node's log")));
                }
            }
        }
        problems.sort_by_key(Problem::rank);
        problems
    }

    fn of_members(&self) -> Vec<Problem> {
        let (cluster, critical) = (&self.members, |kind, title| {
            problem(kind, Severity::Critical, title)
        });
        let removed = cluster.removed.then(|| {
            critical(
                "removed",
                format!("Node {} was removed from the cluster", cluster.node_id),
            )
            .because("", "Ask another node")
        });
        let quorum = (!cluster.quorum).then(|| {
            critical("quorum", "No majority can be reached".to_owned()).because(
                "definitions cannot change",
                "Start the missing nodes, or repair the network",
            )
        });
        let members = cluster
            .members
            .iter()
            .filter_map(|it| definitions_problem(it, self.needed));
        removed.into_iter().chain(quorum).chain(members).collect()
    }

    fn risks(&self) -> impl Iterator<Item = Problem> {
        let names = Vec::from_iter(self.single_copies());
        let single = (!names.is_empty()).then(|| {
            problem(
                "single-copy",
                Severity::Risk,
                format!(
                    "Single copies, whose messages are lost with one disk: {}",
                    names.join(", ")
                ),
            )
            .because(
                "",
                "On three nodes, `ferrymq qmgr move NAME --replicas 3` adds replicas",
            )
        });
        let replicated = self.replicas.iter().filter(|it| it.replicas.len() > 1);
        let active = Vec::from_iter(replicated.map(|it| &it.active_node));
        let only = active
            .get(1)
            .filter(|node| !node.is_empty() && active.iter().all(|it| it == *node));
        let crowded = only.map(|node| {
            problem(
                "unbalanced",
                Severity::Risk,
                format!("All active replicas are on {node}"),
            )
            .because(
                "it does all the work, and its failure interrupts every application",
                "",
            )
            .ended_by("ferrymq cluster balance")
        });
        let has_sites = |set: &&pb::ReplicaSet| set.replicas.iter().any(|it| !it.site.is_empty());
        let sets = self.replicas.iter().filter(has_sites);
        let in_one_site =
            sets.filter(|set| set.replicas.array_windows().all(|[a, b]| a.site == b.site));
        let unprotected = in_one_site.map(|set| {
            let (name, copies) = (&set.queue_manager, set.replicas.len());
            let title = format!("{name} has no copy in the other site");
            problem("single-copy", Severity::Risk, title)
                .because("its messages are lost with its site", "")
                .ended_by(format!("ferrymq qmgr move {name} --replicas {copies}"))
        });
        single.into_iter().chain(crowded).chain(unprotected)
    }
}
