//! Streams messages in the format that `ferrymq dlq import` reads.

use std::sync::Arc;

use axum::body::Body;
use axum::response::Response;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use ferrymq_operations::{Message, Operations as _, Transport as _};
use ferrymq_proto::admin_v1 as pb;
use futures::StreamExt as _;
use serde_json::json;

use crate::documents::MessageDocument;
use crate::download::download;
use crate::error::{Error, Result};
use crate::node::Principal;

/// An export of up to this size is read before the response begins, so that its header has the exact count of skipped messages.
const READ_AHEAD_BYTES: usize = 4 << 20;
const SKIPPED_HEADER: &str = "ferrymq-export-skipped";

/// An export that has begun.
pub(crate) struct Export {
    user: Arc<dyn Principal>,
    qmgr: String,
    queue: String,
    start: String,
    /// `None` if `start` is everything.
    rest: Option<tonic::Streaming<pb::BrowseMessagesResponse>>,
    /// Locked or damaged messages that the file lacks. For a large export: the number known at its start.
    pub(crate) skipped: u64,
}

impl Export {
    pub(crate) async fn begin(
        user: &Arc<dyn Principal>,
        qmgr: &str,
        queue: &str,
        filter: pb::MoveFilter,
    ) -> Result<Self> {
        let request = pb::BrowseMessagesRequest {
            queue_manager: qmgr.to_owned(),
            queue: queue.to_owned(),
            filter: Some(filter),
            export: true,
            ..Default::default()
        };
        let client = user.client();
        let mut stream = client.call(request).await?;
        let mut export = Self {
            user: Arc::clone(user),
            qmgr: qmgr.to_owned(),
            queue: queue.to_owned(),
            start: String::new(),
            rest: None,
            skipped: 0,
        };
        while let Some(part) = stream.message().await? {
            export.skipped = part.skipped;
            export.start += &line(qmgr, part);
            if export.start.len() > READ_AHEAD_BYTES {
                let counts = client.count_messages(qmgr, queue).await?;
                export.skipped = export.skipped.max(counts.locked);
                export.rest = Some(stream);
                break;
            }
        }
        Ok(export)
    }

    /// One JSON object per line. A failure, or a skipped message that the header did not announce, aborts the response, so that a
    /// partial file is not taken for a whole one.
    pub(crate) fn into_response(self) -> Response {
        let (user, qmgr, skipped) = (self.user, self.qmgr, self.skipped);
        let mark = if skipped > 0 { ".incomplete" } else { "" };
        let file_name = format!("{qmgr}.{}{mark}.ndjson", self.queue);
        let rest = futures::stream::iter(self.rest).flatten().map(move |part| {
            if !user.is_current() {
                return Err(Error::forbidden("the user was changed during the export"));
            }
            let part = part?;
            if part.skipped > 0 && skipped == 0 {
                return Err(Error::conflict("a message was locked during the export"));
            }
            Ok(line(&qmgr, part))
        });
        let lines = futures::stream::iter([Ok(self.start)]).chain(rest);
        let mut response = download(&file_name, "application/x-ndjson", Body::from_stream(lines));
        response
            .headers_mut()
            .insert(SKIPPED_HEADER, skipped.into());
        response
    }
}

/// Unlike in the REST API, `body` is the stored data, including any dead-letter header.
fn line(qmgr: &str, part: pb::BrowseMessagesResponse) -> String {
    let Some(found) = part.found else {
        return String::new();
    };
    let record = BASE64_STANDARD.encode(&found.record);
    let mut message = Message::stored(found);
    (message.body, message.size) = (message.data.clone(), message.data.len() as u64);
    let mut document = json!(MessageDocument::new(qmgr, &message.queue, &message));
    document["record"] = record.into();
    format!("{document}\n")
}
