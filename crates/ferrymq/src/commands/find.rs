//! `ferrymq find`: one message's timeline across all queue managers.

use ferrymq_client::admin_wire::WhoAmIRequest;
use ferrymq_operations::{
    Message, Operations as _, Search, Step, Survey, Transport as _, id_text, log_texts, queue_text,
};
use ferrymq_types::ReasonCode;

use super::account::{self, details, explanation};
use super::cluster::health::ANSWER_TIMEOUT;
use crate::cli::traffic::FindArgs;
use crate::failure::Failure;
use crate::invocation::{Connected, Invocation, Retry};
use crate::layout::{document, given, or_dash, table, time};

/// The queue manager of the connection, or all members of its uniform cluster unless `queue` is its own.
pub(super) async fn members(connected: &Connected, queue: &str) -> Result<Vec<String>, Failure> {
    let mut own = connected.queue_manager();
    if own.is_empty() {
        own = super::sugar::queue_manager_name(connected).await?;
    }
    let mut clusters = connected
        .admin()
        .uniform_clusters_at(&own)
        .await?
        .into_iter();
    let cluster = clusters
        .find(|it| it.members.contains(&own) && !it.own_queues.iter().any(|it| it == queue));
    Ok(cluster.map_or_else(|| vec![own], |it| it.members))
}

/// All of the cluster. A user who may not list them gets the [`members`], and a sentence that says so.
pub(super) async fn queue_managers(
    connected: &Connected,
) -> Result<(Vec<String>, Option<String>), Failure> {
    match Survey::take(&connected.admin()).await {
        Err(error) if error.reason() == ReasonCode::NOT_AUTHORIZED => {
            let names = members(connected, "").await?;
            let limit = format!(
                "Without a role, this covers only {}; name another queue manager with -m",
                names.join(", ")
            );
            Ok((names, Some(limit)))
        }
        survey => Ok((survey?.queue_managers().into_iter().collect(), None)),
    }
}

pub(crate) async fn run(invocation: &mut Invocation, args: &FindArgs) -> Result<(), Failure> {
    let connected = invocation.connect(Retry::Yes).await?;
    let (qmgrs, limit) = queue_managers(&connected).await?;
    let roles = connected
        .admin()
        .call(WhoAmIRequest {})
        .await
        .unwrap_or_default()
        .roles;
    let has = |role: &str| roles.iter().any(|it| it == role);
    let client = connected.client.clone().with_timeout(Some(ANSWER_TIMEOUT));
    let search = Search {
        wanted: &args.id,
        dead_letters_only: has("dlq-operator") && !has("administrator") && !has("read-only"),
        data_max: 0,
    };
    let mut timeline = search.run(&client.admin(), &qmgrs).await;
    timeline
        .gaps
        .extend(limit.filter(|_| timeline.steps.is_empty()));
    let (steps, places, output) = (&timeline.steps, &timeline.places, &mut invocation.output);
    if !output.is_text() {
        let since = |ms| (ms != 0).then(|| time(ms));
        output.document(&document! {
            events: Vec::from_iter(steps.iter().map(|it| document! { qmgr: &it.qmgr, #[serde(flatten)] entry: account::document(&it.entry) })),
            places: Vec::from_iter(places.iter().map(|(qmgr, it)| document! {
                qmgr, queue: &it.queue, message_id: it.id(), state: &it.state, holder: given(&it.holder),
                backout_count: it.descriptor.backout_count, cause: given(cause(it)),
            })),
            gaps: &timeline.gaps,
            complete_since: since(timeline.complete_since_ms),
            traffic_since: since(timeline.traffic_since_ms),
        })?;
    } else if let Some(first) = steps.first() {
        let mut table = table!(steps, |Step { qmgr, entry }| {
            "TIME" => time(entry.time_ms),
            "MESSAGE ID" => id_text(&entry.message_id),
            "EVENT" => entry.reason,
            "QMGR" => qmgr,
            "QUEUE" => or_dash(given(log_texts(&entry.from, &entry.to, &entry.detail)[0])),
            "WHO" => entry.who,
            "DETAIL" => explanation(entry),
        });
        table.rows.extend(places.iter().map(|(qmgr, it)| {
            let (count, queue) = (it.descriptor.backout_count, queue_text(&it.queue));
            let failures = (count > 0).then(|| crate::output::plural(count, "backout"));
            let due = (it.due_ms != 0).then(|| format!("until {}", time(it.due_ms)));
            let detail = details(&[
                &due.unwrap_or_default(),
                &failures.unwrap_or_default(),
                cause(it),
            ]);
            vec![
                "now".into(),
                it.id(),
                it.state.clone(),
                qmgr.clone(),
                queue.into(),
                or_dash(given(&it.holder)),
                detail,
            ]
        }));
        let is_other = steps
            .iter()
            .any(|it| it.entry.message_id != first.entry.message_id);
        let is_given = args.id.ids.contains(&first.entry.message_id);
        table
            .optional("MESSAGE ID", is_other || !is_given)
            .print(output)?;
    }
    output.flush()?;
    let gaps = timeline.gaps.join(". ");
    if steps.is_empty() && gaps.is_empty() {
        return Err(Failure::NothingThere(format!(
            "no queue or log has this id; an application may have got the message. {}",
            timeline.coverage()
        )));
    }
    if output.is_text() {
        output.remark(&timeline.coverage());
    }
    given(&gaps).map_or(Ok(()), |gaps| Err(Failure::Incomplete(gaps.to_owned())))
}

/// The first line of the cause of its last failure.
fn cause(message: &Message) -> &str {
    let cause = given(&message.last_cause).or(message.death.as_ref().map(|it| it.cause.as_str()));
    cause
        .and_then(|it| it.trim_start().lines().next())
        .unwrap_or_default()
}
