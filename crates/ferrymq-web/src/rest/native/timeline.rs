//! One message's timeline across all queue managers.

use axum::Json;
use axum::extract::Query;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::console::find::search;
use crate::documents::{LogEntry, MessageDocument, time};
use crate::error::{Error, Result};
use crate::rest::Caller;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Wanted {
    /// A message id or its last 12 digits, a `JMSMessageID`, a correlation id in digits or as text, or the trace id of dead letters.
    id: String,
}

#[derive(Serialize, ToSchema)]
struct TimelineEvent {
    qmgr: String,
    #[serde(flatten)]
    entry: LogEntry,
}

#[derive(Serialize, ToSchema)]
pub(super) struct Timeline {
    /// The oldest first.
    events: Vec<TimelineEvent>,
    /// The messages that are on a queue now, without their bodies.
    places: Vec<MessageDocument>,
    /// What could not be searched.
    gaps: Vec<String>,
    /// Since when no log has dropped an entry about a dead letter, an expiry or an operator. Null if none ever has.
    complete_since: Option<String>,
    /// The same for the entries of queues with `MSGLOG(YES)`.
    traffic_since: Option<String>,
}

/// Find a message on all queue managers, with its history.
#[utoipa::path(
    get, path = "/timeline", tag = "Messages",
    params(Wanted),
    responses((status = 200, description = "Empty lists if nothing is known", body = Timeline)),
)]
pub(super) async fn get_timeline(
    caller: Caller,
    Query(wanted): Query<Wanted>,
) -> Result<Json<Timeline>> {
    let (wanted, names) = (wanted.id.parse()?, caller.app.monitor.names(&*caller.user));
    if names.is_empty() {
        return Err(Error::forbidden(
            "the user has no role, and no authority at any queue manager",
        ));
    }
    let found = search(&*caller.user, &names, &wanted, 0).await;
    let events = found.steps.into_iter().map(|it| TimelineEvent {
        qmgr: it.qmgr,
        entry: LogEntry::new(it.entry),
    });
    Ok(Json(Timeline {
        events: events.collect(),
        places: found
            .places
            .iter()
            .map(|(qmgr, it)| MessageDocument::new(qmgr, &it.queue, it))
            .collect(),
        gaps: found.gaps,
        complete_since: time(found.complete_since_ms),
        traffic_since: time(found.traffic_since_ms),
    }))
}
