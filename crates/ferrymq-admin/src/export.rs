//! Streams messages in the format that `ferrymq dlq import` reads.

use std::sync::Arc;

use axum::body::Body;
use axum::response::Response;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use ferrymq_message::Message;
use ferrymq_proto::admin_v1 as pb;
use futures::StreamExt as _;
use serde_json::json;

use crate::Principal;
use crate::client::{browse_request, call};
use crate::download::download;
use crate::error::{Error, Result};
use crate::rest::MessageDocument;

/// One JSON object per line. A failure halfway aborts the response, so that a partial file is not taken for a whole one.
pub(crate) async fn ndjson(
    user: &Arc<dyn Principal>,
    qmgr: &str,
    queue: &str,
    filter: pb::MoveFilter,
) -> Result<Response> {
    let request = pb::BrowseMessagesRequest {
        export: true,
        ..browse_request(qmgr, queue, filter)
    };
    let mut rest = call(user.client().dlq().browse_messages(request)).await?;
    // An unknown queue is reported in place of the first message.
    let first = futures::stream::iter(rest.message().await?.map(Ok));
    let file_name = format!("{qmgr}.{queue}.ndjson");
    let (user, qmgr) = (Arc::clone(user), qmgr.to_owned());
    let lines = first.chain(rest).map(move |part| {
        if !user.is_current() {
            return Err(Error::forbidden("the user was changed during the export"));
        }
        Ok(part?
            .found
            .map(|found| line(&qmgr, found))
            .unwrap_or_default())
    });
    Ok(download(
        &file_name,
        "application/x-ndjson",
        Body::from_stream(lines),
    ))
}

/// Unlike in the REST API, `body` is the stored data, including any dead-letter header.
fn line(qmgr: &str, found: pb::ReadMessageResponse) -> String {
    let (queue, record) = (found.queue.clone(), BASE64_STANDARD.encode(&found.record));
    let mut message = Message::stored(found);
    (message.body, message.size) = (message.data.clone(), message.data.len() as u64);
    let mut document = json!(MessageDocument::new(qmgr, &queue, &message));
    document["record"] = record.into();
    format!("{document}\n")
}
