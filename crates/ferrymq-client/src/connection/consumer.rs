//! A push consumer that is started again on each new link.

use std::sync::Arc;

use ferrymq_proto::v1::{ConsumeCall, GetRequest, Message};

use super::gate::Work;
use super::handle::Takeover;
use super::homes::{Search, Seeker};
use super::link::{Fault, Link};
use super::{Connection, QueueHandle, Transaction};
use crate::{ConnectionError, ConsumeMode, Consumer};

/// Receives the messages of a queue, each in its own transaction. Prefetched messages return to the queue when it is dropped.
///
/// ```no_run
/// # async fn example(connection: ferrymq_client::Connection) -> Result<(), ferrymq_client::ConnectionError> {
/// use ferrymq_client::{ConnectionError, Get};
///
/// let mut orders = connection.consume(Get::queue("ORDERS").selector("region = 'EU'"), 10);
/// loop {
///     let (order, transaction) = orders.next().await?;
///     println!("{} bytes", order.data.len());
///     match transaction.commit().await {
///         // After a backout, the order is delivered again.
///         Ok(()) | Err(ConnectionError::BackedOut { .. }) => {}
///         Err(error) => return Err(error),
///     }
/// }
/// # }
/// ```
#[derive(Debug)]
#[must_use = "a consumer starts with the first call of `next`"]
pub struct MessageConsumer {
    connection: Connection,
    queue: Option<QueueHandle>,
    get: GetRequest,
    prefetch: u32,
    running: Option<(Consumer, Arc<Link>)>,
    /// Set from the loss of a link until the next message.
    takeover: Option<Takeover>,
}

impl Connection {
    /// A consumer to which the queue manager sends up to `prefetch` messages ahead (at least 1).
    pub fn consume(&self, get: impl Into<GetRequest>, prefetch: u32) -> MessageConsumer {
        MessageConsumer::new(self.clone(), None, get.into(), prefetch)
    }
}

impl MessageConsumer {
    pub(super) fn new(
        connection: Connection,
        queue: Option<QueueHandle>,
        get: GetRequest,
        prefetch: u32,
    ) -> Self {
        Self {
            connection,
            queue,
            get,
            prefetch: prefetch.max(1),
            running: None,
            takeover: None,
        }
    }

    /// Waits for the next message. It leaves the queue when its transaction commits, together with any puts made in it.
    /// The future can be dropped, as by a timeout, without losing a message.
    ///
    /// # Errors
    /// The queue manager's refusal, such as 2016 for `GET(DISABLED)`; the error that closed the connection.
    pub async fn next(&mut self) -> Result<(Message, Transaction), ConnectionError> {
        let mut search = Search::default();
        loop {
            let link = self.connection.link().await?;
            let fault = match Box::pin(self.next_on(&link)).await {
                Ok(next) => {
                    self.takeover = None;
                    return Ok(next);
                }
                Err(_) if link.is_lost() => continue,
                Err(fault) => fault,
            };
            self.running = None;
            if self
                .queue
                .as_ref()
                .is_some_and(|queue| queue.reopens_after(&fault))
            {
                continue;
            }
            let retried = match &mut self.takeover {
                Some(takeover) => takeover.retry(fault).await,
                None => Err(fault),
            };
            if let Err(fault) = retried {
                search
                    .retry_fault(&link, fault, Seeker::Established)
                    .await?;
            }
        }
    }

    async fn next_on(&mut self, link: &Arc<Link>) -> Result<(Message, Transaction), Fault> {
        // Messages prefetched on a lost link are back on their queue, and must not reach the application.
        if self
            .running
            .take_if(|(_, on)| !Arc::ptr_eq(on, link))
            .is_some()
        {
            self.takeover = Some(Takeover::start());
        }
        let (consumer, _) = match &mut self.running {
            Some(running) => running,
            stopped => {
                let handle = match &self.queue {
                    Some(queue) => queue.on(link).await?.queue_handle,
                    None => 0,
                };
                let call = ConsumeCall {
                    get: Some(self.get.clone()),
                    handle,
                    ..ConsumeCall::default()
                };
                let consumer = link
                    .session
                    .consume_with(call, ConsumeMode::Settle, self.prefetch)
                    .await;
                stopped.insert((
                    consumer.map_err(|error| link.classify(error))?,
                    link.clone(),
                ))
            }
        };
        consumer.ready().await;
        let ticket = link.gate.enter(Work::Transaction).await?;
        let delivered = consumer
            .next()
            .await
            .map_err(|error| link.classify(error))?;
        let gate = &link.gate;
        gate.note(|exchanges| exchanges.got(&delivered.message));
        let transaction = Transaction::joining(&self.connection, link, ticket, |id| {
            consumer.join_call(delivered.delivery, id)
        })?;
        Ok((delivered.message, transaction))
    }
}
