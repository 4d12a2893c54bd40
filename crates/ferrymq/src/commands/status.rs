//! `ferrymq status`: the state of every queue manager in the cluster.

use std::collections::BTreeMap;

use ferrymq_client::Client;
use ferrymq_client::admin_wire::{Member, ReplicaSet};
use ferrymq_operations::{Operations as _, Survey};
use ferrymq_proto::problems::Severity;
use futures::future::join_all;
use serde::Serialize;
use serde_json::{Value, json};

use crate::cli::StatusArgs;
use crate::commands::cluster::health::{self, ANSWER_TIMEOUT};
use crate::commands::replica::report;
use crate::commands::sugar::attribute;
use crate::failure::Failure;
use crate::invocation::{Invocation, Retry};
use crate::layout::{or_dash, table};

const NO_NODE: &str = "-";

#[derive(Debug, Serialize)]
struct Status<'a> {
    qmgr: &'a str,
    /// `running` or `unavailable`.
    status: &'static str,
    node: &'a str,
    /// The node's role in replicating definitions.
    role: &'a str,
    connections: Option<u64>,
    started: Option<String>,
    /// The node's release.
    release: Option<&'a String>,
    problem: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    replication: Option<Value>,
}

pub(crate) async fn run(invocation: &mut Invocation, args: &StatusArgs) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    let mut survey = Survey::take(&connected.admin()).await?;
    let known = survey.clone();
    let cluster = &known.members;
    let releases = connected.admin().releases().await?;
    let client = connected.client.clone().with_timeout(Some(ANSWER_TIMEOUT));
    let only = args.queue_manager.as_ref().map(ToString::to_string);
    let only = only.or_else(|| invocation.options.queue_manager_name());
    let is_wanted = |name: &String| only.as_ref().is_none_or(|only| only == name);
    let mut sets = known.replicas.clone();
    sets.retain(|set| is_wanted(&set.queue_manager));
    let members = cluster.members.iter();
    let single = members
        .clone()
        .flat_map(|member| member.queue_managers.iter().map(move |name| (member, name)))
        .filter(|(_, name)| is_wanted(name) && sets.iter().all(|set| set.queue_manager != **name))
        .map(|(member, name)| Status::ask(&client, &releases, Some(member), name, None));
    let replicated = sets.iter().map(|set| {
        let active = members
            .clone()
            .find(|member| member.name == set.active_node);
        Status::ask(&client, &releases, active, &set.queue_manager, Some(set))
    });
    let admin = client.admin();
    let (statuses, reports, ()) = tokio::join!(
        join_all(single.chain(replicated)),
        known.ask_queue_managers(&admin),
        survey.ask_nodes(&admin)
    );
    let mut problems = survey.problems(reports);
    problems.retain(|it| it.queue_manager.is_empty() || is_wanted(&it.queue_manager));
    if let (Some(name), []) = (&only, statuses.as_slice()) {
        return Err(Failure::NothingThere(format!(
            "the cluster has no queue manager {name}; `ferrymq status` lists all"
        )));
    }
    let output = &mut invocation.output;
    if !output.is_text() {
        let problems = Vec::from_iter(problems.iter().map(health::document));
        return output
            .document(&json!({"quorum": cluster.quorum, "qmgrs": statuses, "problems": problems}));
    }
    let table = table!(&statuses, |it| {
        "QMGR" => it.qmgr,
        "STATUS" => it.status,
        "NODE" => it.node,
        "ROLE" => it.role,
        "CONNECTIONS" => or_dash(it.connections),
        "STARTED" => or_dash(it.started.as_ref()),
        "RELEASE" => or_dash(it.release),
    });
    table.print(output)?;
    if !sets.is_empty() {
        output.line("")?;
        report::print(output, &sets, &[])?;
    }
    output.flush()?;
    for problem in problems.iter().filter(|it| it.level() != Severity::Risk) {
        output.remark(&health::line(problem));
    }
    for member in cluster.members.iter().filter(|member| {
        member.queue_managers.is_empty()
            && sets
                .iter()
                .all(|set| !set.configured_nodes.contains(&member.name))
    }) {
        output.remark(&format!(
            "{} ({}) has not started a queue manager yet",
            member.name, member.role
        ));
    }
    Ok(())
}

impl<'a> Status<'a> {
    async fn ask(
        client: &Client,
        releases: &'a BTreeMap<u64, String>,
        member: Option<&'a Member>,
        qmgr: &'a str,
        replicas: Option<&ReplicaSet>,
    ) -> Self {
        let command = "DISPLAY QMSTATUS CONNS STARTDA STARTTI";
        let answer = client.admin().run_mqsc(qmgr, command).await;
        let shown = answer.map_err(|error| error.to_string());
        let shown =
            shown.and_then(|mut answer| answer.objects.pop().ok_or_else(|| answer.lines.join(" ")));
        let value = |keyword| attribute(shown.as_ref().ok()?, keyword);
        let started = value("STARTDA").zip(value("STARTTI"));
        Self {
            qmgr,
            status: if shown.is_ok() {
                "running"
            } else {
                "unavailable"
            },
            node: member.map_or(NO_NODE, |member| &member.name),
            role: member.map_or("-", |member| &member.role),
            replication: replicas.map(report::document),
            connections: value("CONNS").and_then(|count| count.parse().ok()),
            started: started.map(|(date, time)| format!("{date}T{}Z", time.replace('.', ":"))),
            release: member.and_then(|member| releases.get(&member.id)),
            problem: shown.err(),
        }
    }
}
