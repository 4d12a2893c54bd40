//! `ferrymq cluster health`: the cluster's problems, and how many nodes may fail.

use std::collections::BTreeSet;
use std::time::Duration;

use ferrymq_client::Client;
use ferrymq_client::admin_wire::{Member, Problem};
use ferrymq_operations::{Operations as _, Survey, definitions_problem, latest_index};
use ferrymq_proto::problems::Severity;
use ferrymq_proto::slow_disk::SlowDisk;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};
use crate::layout::{given, time};
use crate::output::plural;

/// How long a node may take to apply a change of the definitions before it counts as behind.
const CATCH_UP_WAIT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A queue manager's critical problem must last this long, so that a channel that is just starting does not count.
const CONFIRM_AFTER: Duration = Duration::from_millis(500);
/// How long a node or a queue manager may take to answer.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Default, Serialize)]
struct HealthDocument {
    healthy: bool,
    quorum: bool,
    voters: usize,
    /// How many more of them may fail before definitions cannot change.
    may_fail: usize,
    /// The critical ones.
    problems: Vec<String>,
    /// Transmission queues whose messages no channel is sending.
    held: Vec<Value>,
    single_copies: BTreeSet<String>,
    /// All problems.
    details: Vec<Value>,
}

/// Waits until the nodes without another problem have had time to apply the entry that was the latest at first.
async fn settled_survey(client: &Client) -> Result<Survey, Failure> {
    let mut members = client.admin().members().await?.members;
    let (needed, deadline) = (latest_index(&members), Instant::now() + CATCH_UP_WAIT);
    let lags = |m: &Member| m.applied_index < needed && definitions_problem(m, 0).is_none();
    while members.iter().any(lags) && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
        members = client.admin().members().await?.members;
    }
    let mut survey = Survey::take(&client.admin()).await?;
    survey.needed = needed;
    Ok(survey)
}

fn is_critical(problem: &Problem) -> bool {
    problem.level() == Severity::Critical
}

async fn lasting_problems(
    client: &Client,
    survey: &mut Survey,
    skip_channels: bool,
) -> Vec<Problem> {
    let client = client.clone().with_timeout(Some(ANSWER_TIMEOUT));
    let admin = client.admin();
    let ((), mut reports) = {
        let known = survey.clone();
        tokio::join!(survey.ask_nodes(&admin), known.ask_queue_managers(&admin))
    };
    let counts = |it: &Problem| !(skip_channels && it.is_of_object());
    let own = reports.iter().filter_map(|it| it.1.as_ref().ok()?.as_ref());
    let first = Vec::from_iter(
        own.flat_map(|it| &it.all)
            .filter(|it| is_critical(it) && counts(it))
            .cloned(),
    );
    if !first.is_empty() {
        sleep(CONFIRM_AFTER).await;
        reports = survey.ask_queue_managers(&admin).await;
        let first = BTreeSet::from_iter(first.iter().map(Problem::key));
        for own in reports
            .iter_mut()
            .filter_map(|it| it.1.as_mut().ok()?.as_mut())
        {
            own.all
                .retain(|it| !is_critical(it) || first.contains(&it.key()));
        }
    }
    survey
        .problems(reports)
        .into_iter()
        .filter(counts)
        .collect()
}

/// As a line of text.
pub(crate) fn line(problem: &Problem) -> String {
    format!("{}: {problem}", problem.severity)
}

pub(crate) fn document(it: &Problem) -> Value {
    json!({
        "kind": it.kind, "severity": it.severity, "node": given(&it.node), "qmgr": given(&it.queue_manager),
        "queue": given(&it.queue), "channel": given(&it.channel), "title": it.title, "cause": given(&it.cause),
        "remedy": given(&it.remedy), "command": given(&it.command), "messages": it.messages,
        "since": (it.since_ms != 0).then(|| time(it.since_ms)),
    })
}

fn held_queue(it: &Problem) -> Value {
    json!({
        "qmgr": it.queue_manager, "queue": it.queue, "depth": it.messages, "cause": it.subject,
        "text": it.cause.split_once(". ").map(|it| it.1), "channel": given(&it.channel),
        "message_id": given(&it.message_id), "mqrc": (it.reason != 0).then_some(it.reason), "command": given(&it.command),
    })
}

impl HealthDocument {
    fn new(survey: &Survey, problems: &[Problem]) -> Self {
        let voters = survey.members.members.iter().filter(|m| m.voter);
        // A node shows a slow or hung disk in its replicas first, while nobody changes the definitions.
        let has_slow_disk = |member: &Member| {
            let mut all = survey.replicas.iter().flat_map(|set| &set.replicas);
            all.any(|r| r.node == member.name && SlowDisk::decode(&r.problem).is_some())
        };
        let is_up =
            |m: &&Member| definitions_problem(m, survey.needed).is_none() && !has_slow_disk(m);
        let (up, voters) = (voters.clone().filter(is_up).count(), voters.count());
        let critical = Vec::from_iter(
            problems
                .iter()
                .filter(|it| is_critical(it))
                .map(ToString::to_string),
        );
        Self {
            healthy: critical.is_empty(),
            quorum: survey.members.quorum,
            voters,
            may_fail: up.saturating_sub(voters / 2 + 1),
            problems: critical,
            held: problems
                .iter()
                .filter(|it| it.kind == "held")
                .map(held_queue)
                .collect(),
            single_copies: survey.single_copies(),
            details: problems.iter().map(document).collect(),
        }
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
    let mut survey = settled_survey(&connected.client).await?;
    let problems = Box::pin(lasting_problems(
        &connected.client,
        &mut survey,
        skip_channels,
    ))
    .await;
    let health = HealthDocument::new(&survey, &problems);
    if invocation.output.is_text() {
        invocation.output.lines(problems.iter().map(line))?;
    }
    let voters = survey.members.members.iter().filter(|m| m.voter);
    let summary = health.summary(voters.filter(|m| m.role != "unreachable").count());
    invocation.output.answer(&summary, &health)?;
    if health.healthy {
        return Ok(());
    }
    let problems = plural(health.problems.len(), "problem");
    Err(Failure::System(format!("the cluster has {problems}")))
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
                ..HealthDocument::default()
            };
            assert_eq!(
                health.summary(reachable),
                format!("{reachable} of 3 voting nodes reachable; {margin}")
            );
        }
    }
}
