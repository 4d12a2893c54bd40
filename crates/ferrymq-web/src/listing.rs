//! The messages on a queue with their states: one page, one message, or their counts.

use ferrymq_operations::{Message, Transport as _};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_types::ReasonCode;

use crate::client::Client;
use crate::error::{Error, Result};

/// One page of a queue's messages.
#[derive(Debug, Default)]
pub(crate) struct QueuedPage {
    pub(crate) messages: Vec<Message>,
    pub(crate) examined: u64,
    pub(crate) depth: u64,
    /// Messages that are left out because they could not be read.
    pub(crate) skipped: u64,
    /// The last position that was examined; `None` if no message follows it.
    pub(crate) next: Option<u64>,
}

impl Client {
    /// A search that takes long returns a short page with a cursor.
    pub(crate) async fn list(&self, request: pb::ListMessagesRequest) -> Result<QueuedPage> {
        let page = self.call(request).await?;
        Ok(QueuedPage {
            messages: page.messages.into_iter().map(Message::stored).collect(),
            examined: page.examined,
            depth: page.depth,
            skipped: page.skipped,
            next: Some(page.next_position).filter(|position| *position != 0),
        })
    }

    /// The first message that matches, in any state.
    pub(crate) async fn queued(
        &self,
        qmgr: &str,
        queue: &str,
        mut filter: pb::MoveFilter,
        data_max: Option<u32>,
    ) -> Result<Message> {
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
}
