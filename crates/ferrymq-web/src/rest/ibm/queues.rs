//! The version 1 `queue` resource. Writes are the equivalent MQSC commands.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::{OriginalUri, Path, Query};
use axum::http::StatusCode;
use axum::http::header::LOCATION;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use ferrymq_mqsc::Command;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::attributes::{QUEUE, QUEUE_KEYS, QUEUE_STATUS, QUEUE_TYPES};
use super::fields::{self, Condition, Field, Form};
use super::listing::{Listing, Target};
use crate::error::{Error, Result};
use crate::mqsc::Object;
use crate::rest::{Caller, parse_json, warnings};

const TYPE: Field = Field("type", "TYPE", Form::Choice(QUEUE_TYPES));

pub(super) async fn list(
    caller: Caller,
    Path(target): Path<Target>,
    Query(listing): Query<Listing>,
) -> Result<Json<Value>> {
    let attributes = fields::select(QUEUE, listing.attributes.as_deref())?;
    let status = fields::select(QUEUE_STATUS, listing.status.as_deref())?;
    let condition = listing.condition(&[QUEUE, QUEUE_STATUS])?;
    let is_on_status = |condition: &Condition| condition.is_within("status");
    let client = caller.user.client();
    let queues = listing.find(&client, &target, "QUEUE", TYPE).await?;
    let mut statuses = Vec::new();
    if !status.is_empty() || condition.as_ref().is_some_and(is_on_status) {
        let pattern = listing.pattern(&target)?;
        statuses = client.all(&target.qmgr, "QSTATUS", pattern).await?;
    }
    let statuses: BTreeMap<_, _> = statuses.iter().map(|it| (it.get("QUEUE"), it)).collect();
    let none = Object::default();
    let entries = queues.iter().filter_map(|queue| {
        let state = statuses.get(queue.get("QUEUE")).copied().unwrap_or(&none);
        let passes = |it: &Condition| it.matches(if is_on_status(it) { state } else { queue });
        condition.as_ref().is_none_or(passes).then(|| {
            let mut entry = json!({"name": queue.get("QUEUE"), "type": TYPE.read(queue)});
            fields::fill(&mut entry, QUEUE_KEYS, queue);
            fields::fill(&mut entry, &attributes, queue);
            fields::fill(&mut entry, &status, state);
            entry
        })
    });
    Ok(Json(json!({"queue": entries.collect::<Value>()})))
}

/// A parameter without a value is switched on by its presence.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct CreateOptions {
    like: Option<String>,
    no_replace: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct AlterOptions {
    force: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct DeleteOptions {
    purge: Option<String>,
    keep_authority_records: Option<String>,
}

/// `?purge=false` must not purge.
fn is_set(name: &str, value: Option<&str>) -> Result<bool> {
    match value {
        None | Some("false") => Ok(false),
        Some("" | "true") => Ok(true),
        Some(_) => Err(Error::invalid(format!("{name} takes no value"))),
    }
}

pub(super) async fn create(
    caller: Caller,
    Path(qmgr): Path<String>,
    OriginalUri(uri): OriginalUri,
    Query(options): Query<CreateOptions>,
    body: Bytes,
) -> Result<Response> {
    let mut body: Map<String, Value> = parse_json(&body)?;
    let Some(Value::String(name)) = body.remove("name") else {
        return Err(Error::invalid("the body needs the string name"));
    };
    let implied = ["remote", "alias"]
        .into_iter()
        .find(|it| body.contains_key(*it));
    let kind = body.remove("type");
    let noun = TYPE.write(&kind.unwrap_or_else(|| implied.unwrap_or("local").into()))?;
    let mut command = Command::checked("DEFINE", noun.as_str().unwrap_or_default(), Some(&name))?;
    if let Some(like) = &options.like {
        command = command.set("LIKE", like);
    }
    if !is_set("noReplace", options.no_replace.as_deref())? {
        command = command.flag("REPLACE");
    }
    let command = with_attributes(command, "", &body)?;
    let report = caller.user.client().execute(&qmgr, command).await?;
    let name: String = form_urlencoded::byte_serialize(name.as_bytes()).collect();
    // The prefix middleware adds its own.
    let start = uri.path().find("/ibmmq/rest/v1/").unwrap_or_default();
    let location = format!("{}/{name}", uri.path()[start..].trim_end_matches('/'));
    Ok((
        StatusCode::CREATED,
        [(LOCATION, location)],
        warnings(&report),
    )
        .into_response())
}

pub(super) async fn alter(
    caller: Caller,
    Path((qmgr, name)): Path<(String, String)>,
    Query(options): Query<AlterOptions>,
    body: Bytes,
) -> Result<Response> {
    let mut body: Map<String, Value> = parse_json(&body)?;
    let client = caller.user.client();
    let current = client.object(&qmgr, "QUEUE", &name).await?;
    for (key, value) in [("name", Some(json!(name))), ("type", TYPE.read(&current))] {
        if body.remove(key).is_some_and(|given| Some(given) != value) {
            return Err(Error::invalid(format!(
                "the {key} of queue {name} cannot be changed"
            )));
        }
    }
    let mut command = Command::checked("ALTER", current.get("TYPE"), Some(&name))?;
    if is_set("force", options.force.as_deref())? {
        command = command.flag("FORCE");
    }
    let report = client
        .execute(&qmgr, with_attributes(command, "", &body)?)
        .await?;
    Ok((StatusCode::NO_CONTENT, warnings(&report)).into_response())
}

pub(super) async fn delete(
    caller: Caller,
    Path((qmgr, name)): Path<(String, String)>,
    Query(options): Query<DeleteOptions>,
) -> Result<Response> {
    let client = caller.user.client();
    let current = client.object(&qmgr, "QUEUE", &name).await?;
    let mut command = Command::checked("DELETE", current.get("TYPE"), Some(&name))?;
    if is_set("purge", options.purge.as_deref())? && current.get("TYPE") == "QLOCAL" {
        command = command.flag("PURGE");
    }
    if is_set(
        "keepAuthorityRecords",
        options.keep_authority_records.as_deref(),
    )? {
        command = command.set("AUTHREC", "NO");
    }
    let report = client.execute(&qmgr, command).await?;
    Ok((StatusCode::NO_CONTENT, warnings(&report)).into_response())
}

/// `parent` is empty, or the path of `members` with a final dot.
fn with_attributes(
    mut command: Command,
    parent: &str,
    members: &Map<String, Value>,
) -> Result<Command> {
    for (name, value) in members {
        let path = format!("{parent}{name}");
        command = match (QUEUE.iter().find(|field| field.0 == path), value) {
            (Some(field), _) => command.set_json(field.1, &field.write(value)?)?,
            (None, Value::Object(inner)) => with_attributes(command, &format!("{path}."), inner)?,
            (None, _) => return Err(fields::unknown(&path)),
        };
    }
    Ok(command)
}
