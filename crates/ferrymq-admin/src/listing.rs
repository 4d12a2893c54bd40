//! The messages on a queue with their states: one page, one message, or their counts.

use ferrymq_message::Message;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_types::ReasonCode;
use futures::TryFutureExt as _;
use tonic::{Code, Response, Status};

use crate::client::{Client, browse_request, call};
use crate::error::{Error, Result};

/// Where discarded messages stay while they can be restored.
pub(crate) const REMOVED_QUEUE: &str = "SYSTEM.REMOVED.MESSAGES";
/// How long a node of an older release searches for one page.
const SCAN_MS: u32 = 100;
/// The store reads whole bodies even for an excerpt, so its page also ends after this many bytes.
const SCAN_BYTES: u64 = 64 << 20;

/// A message, and what its queue knows about it.
#[derive(Debug, Clone)]
pub(crate) struct Queued {
    pub(crate) message: Message,
    pub(crate) queue: String,
    /// As `ReadMessageResponse.state`.
    pub(crate) state: String,
    /// When a delayed or scheduled message becomes ready; otherwise 0.
    pub(crate) due_ms: u64,
    /// Why it last failed on this queue.
    pub(crate) last_cause: String,
    /// For the original of an edited message: the edit as a unified diff.
    pub(crate) difference: String,
}

impl Queued {
    pub(crate) fn new(mut found: pb::ReadMessageResponse) -> Self {
        Self {
            queue: std::mem::take(&mut found.queue),
            state: std::mem::take(&mut found.state),
            due_ms: found.due_ms,
            last_cause: std::mem::take(&mut found.last_cause),
            difference: std::mem::take(&mut found.difference),
            message: Message::stored(found),
        }
    }

    /// Whether an edited version was sent in its place.
    pub(crate) fn is_replaced(&self) -> bool {
        self.state == "replaced" || !self.difference.is_empty()
    }

    /// Whether a retry would make it ready on the queue where it is.
    pub(crate) fn is_waiting(&self) -> bool {
        matches!(self.state.as_str(), "delayed" | "scheduled" | "held")
            && self.message.death.is_none()
    }
}

/// One page of a queue's messages.
#[derive(Debug, Default)]
pub(crate) struct QueuedPage {
    pub(crate) messages: Vec<Queued>,
    pub(crate) examined: u64,
    pub(crate) depth: u64,
    /// Messages that are left out because they could not be read.
    pub(crate) skipped: u64,
    /// The last position that was examined; `None` if no message follows it.
    pub(crate) next: Option<u64>,
}

/// `None` from a node of an older release, which lacks the call.
async fn call_if_known<T: Send>(
    request: impl Future<Output = Result<Response<T>, Status>> + Send,
) -> Result<Option<T>> {
    let known = request
        .map_ok(|response| response.map(Some))
        .or_else(|status| {
            std::future::ready(match status.code() {
                Code::Unimplemented => Ok(Response::new(None)),
                _ => Err(status),
            })
        });
    call(known).await
}

fn older_release(qmgr: &str, what: &str) -> Error {
    Error::conflict(format!(
        "the node of {qmgr} runs an older release, which cannot {what}; upgrade it first"
    ))
}

impl Client {
    /// A search that takes long returns a short page with a cursor.
    pub(crate) async fn list(&self, request: pb::ListMessagesRequest) -> Result<QueuedPage> {
        let Some(page) = call_if_known(self.dlq().list_messages(request.clone())).await? else {
            return self.list_on_older_release(request).await;
        };
        Ok(QueuedPage {
            messages: page.messages.into_iter().map(Queued::new).collect(),
            examined: page.examined,
            depth: page.depth,
            skipped: page.skipped,
            next: Some(page.next_position).filter(|position| *position != 0),
        })
    }

    /// During a rolling upgrade. Locked messages are skipped.
    async fn list_on_older_release(&self, request: pb::ListMessagesRequest) -> Result<QueuedPage> {
        let qmgr = &request.queue_manager;
        if request.newest_first || !request.state.is_empty() {
            return Err(older_release(qmgr, "list messages backwards or by state"));
        }
        let browse = pb::BrowseMessagesRequest {
            limit: Some(request.limit.into()),
            data_max: request.data_max,
            scan_ms: SCAN_MS,
            ..browse_request(qmgr, &request.queue, request.filter.unwrap_or_default())
        };
        let mut stream = call(self.dlq().browse_messages(browse)).await?;
        let (mut page, mut bytes) = (QueuedPage::default(), 0);
        while let Some(part) = stream.message().await? {
            (page.examined, page.depth, page.skipped) = (part.examined, part.depth, part.skipped);
            page.next = Some(part.next_position).filter(|position| *position != 0);
            let Some(mut found) = part.found else {
                continue;
            };
            let descriptor = found.message.as_ref().and_then(|it| it.descriptor.as_ref());
            if found.state == "delayed" && descriptor.is_some_and(|it| it.backout_count == 0) {
                "scheduled".clone_into(&mut found.state);
            }
            bytes += found.data_length;
            let position = found.position;
            page.messages.push(Queued::new(found));
            if bytes > SCAN_BYTES {
                page.next = Some(position);
                break;
            }
        }
        Ok(page)
    }

    /// The first message that matches, in any state.
    pub(crate) async fn queued(
        &self,
        qmgr: &str,
        queue: &str,
        mut filter: pb::MoveFilter,
        data_max: Option<u32>,
    ) -> Result<Queued> {
        loop {
            let request = pb::ListMessagesRequest {
                queue_manager: qmgr.to_owned(),
                queue: queue.to_owned(),
                filter: Some(filter.clone()),
                limit: 1,
                data_max,
                ..Default::default()
            };
            let mut page = self.list(request).await?;
            if let Some(found) = page.messages.pop() {
                return Ok(found);
            }
            filter.after_position = page.next.ok_or_else(|| {
                let text = if page.skipped > 0 {
                    format!("the message on {queue} is locked or cannot be read")
                } else {
                    format!("the message is not on {queue}")
                };
                Error::of(ReasonCode::NO_MSG_AVAILABLE, text)
            })?;
        }
    }

    /// The messages with an id on any queue, and whether more may have it.
    pub(crate) async fn find(
        &self,
        request: pb::FindMessagesRequest,
    ) -> Result<(Vec<Queued>, bool)> {
        let qmgr = request.queue_manager.clone();
        let found = call_if_known(self.dlq().find_messages(request)).await?;
        let found = found.ok_or_else(|| older_release(&qmgr, "search all queues"))?;
        let messages = found.messages.into_iter().map(Queued::new).collect();
        Ok((messages, found.partial))
    }

    /// `None` if the node runs an older release.
    pub(crate) async fn state_counts(
        &self,
        qmgr: &str,
        queue: &str,
    ) -> Result<Option<pb::CountMessagesResponse>> {
        let request = pb::CountMessagesRequest {
            queue_manager: qmgr.to_owned(),
            queue: queue.to_owned(),
        };
        call_if_known(self.dlq().count_messages(request)).await
    }
}
