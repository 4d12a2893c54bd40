//! Request and reply on a reconnecting connection.

use std::time::Duration;

use ferrymq_proto::v1::{Conversion, GetRequest, PutRequest};

use super::{Connection, Get, QueueHandle};
use crate::session::{ReplyQueueType, passes_correlation_id};
use crate::{ConnectionError, Reply, ReplyQueue};

/// Sends requests and waits for their replies. Several requests can be under way at once.
///
/// ```no_run
/// # async fn example(connection: ferrymq_client::Connection) -> Result<(), Box<dyn std::error::Error>> {
/// use std::time::Duration;
/// use ferrymq_client::{Put, ReplyQueue};
///
/// let requester = connection.requester(ReplyQueue::default()).await?;
/// let request = Put::queue("PRICES").text("item 17");
/// let reply = requester.request(request, Duration::from_secs(30)).await?;
/// let price = reply.message.ok_or("no reply within 30 s")?.data;
/// # Ok(()) }
/// ```
#[derive(Debug)]
pub struct RequestHandle {
    connection: Connection,
    replies: QueueHandle,
    queue_type: ReplyQueueType,
    /// How replies are converted. Default: not at all.
    pub convert: Option<Conversion>,
}

impl Connection {
    /// Opens a reply queue. After a reconnect a dynamic one is created again under the same name.
    ///
    /// # Errors
    /// As [`Connection::open`].
    pub async fn requester(
        &self,
        reply_queue: ReplyQueue,
    ) -> Result<RequestHandle, ConnectionError> {
        let replies = self.open(reply_queue.open_call()).await?;
        let queue_type = ReplyQueueType::of(replies.inquire(&["DefinitionType"]).await?);
        if queue_type.is_temporary() {
            replies.set_of_requester();
        }
        Ok(RequestHandle {
            connection: self.clone(),
            replies,
            queue_type,
            convert: None,
        })
    }
}

impl RequestHandle {
    /// The name of the reply queue.
    #[must_use]
    pub fn reply_queue(&self) -> String {
        self.replies.name()
    }

    /// Puts a request outside a transaction, and waits for the message whose `CorrelId` is the request's `MsgId`. With the report
    /// option `MQRO_PASS_CORREL_ID` it waits for the request's `CorrelId` instead, which is generated if there is none.
    ///
    /// A request without an expiry, and its reply, expire when the wait ends. One without a persistence is non-persistent if the
    /// reply queue is temporary.
    ///
    /// The request is put once. Its reply goes to the queue manager that accepted it, so it is not received if the connection moves
    /// to another one meanwhile.
    ///
    /// # Errors
    /// As [`Connection::put`] and [`QueueHandle::get`].
    pub async fn request(
        &self,
        put: impl Into<PutRequest>,
        wait: Duration,
    ) -> Result<Reply, ConnectionError> {
        // The reply queue must exist before the request leaves.
        self.replies.current().await?;
        let name = self.replies.name();
        let put = self.queue_type.request(put.into(), wait, &name);
        let by_correlation_id = passes_correlation_id(&put);
        let request = self.connection.put(put).await?.response;
        let id = if by_correlation_id {
            &request.correlation_id
        } else {
            &request.message_id
        };
        let get = GetRequest {
            convert: self.convert,
            ..Get::default().correlation_id(id.clone()).wait(wait).into()
        };
        let message = match self.replies.get(get).await {
            // The reply is here, whether or not a copy remains on its queue.
            Err(ConnectionError::InDoubt(doubt)) => doubt.message().cloned(),
            result => result?,
        };
        Ok(Reply { request, message })
    }

    /// Closes the reply queue, and deletes it if it is dynamic.
    ///
    /// # Errors
    /// As [`QueueHandle::close`].
    pub async fn close(self) -> Result<(), ConnectionError> {
        self.replies.close(self.queue_type.close_option()).await
    }
}
