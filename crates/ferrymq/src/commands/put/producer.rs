//! Puts a stream of messages and accounts for each one: put, refused or in doubt.
//!
//! When the connection moves to another queue manager, the puts that were in flight are settled with the old one in the
//! background, while later messages go on.

use std::time::Duration;

use bytes::Bytes;
use ferrymq_client::{Connection, ConnectionError, InDoubt, Outcome, wire};
use ferrymq_operations::id_text;
use ferrymq_types::ReasonCode;
use futures::FutureExt as _;
use tokio::task::JoinSet;

use super::Source;
use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::layout::{document, given};
use crate::output::plural;
use crate::time_limit::TIMEOUT_DEFAULT;

/// Puts that are sent together.
const BATCH: usize = 128;

/// A message and its place in the input, counted from 1.
#[derive(Clone)]
struct Item {
    number: u64,
    data: Bytes,
}

type Settled = (Item, Box<InDoubt>, Result<Outcome, ConnectionError>);

struct Producer<'a> {
    invocation: &'a mut Invocation,
    connection: Connection,
    template: wire::PutRequest,
    in_doubt_timeout: Duration,
    /// How long one batch may make no progress.
    batch_timeout: Duration,
    settling: JoinSet<Settled>,
    put: u64,
    /// Messages that were handed to the connection and have no known outcome.
    unconfirmed: usize,
    in_doubt: Option<Failure>,
    /// The first failure that ends the input.
    stopped: Option<Failure>,
}

/// Puts all messages of a source, each as the template says but for its data. After the first refusal no more are read.
pub(crate) async fn put_all(
    invocation: &mut Invocation,
    template: wire::PutRequest,
    mut source: Source,
) -> Result<(), Failure> {
    let (connection, destination) = invocation.open().await?;
    let in_doubt_timeout = destination.options.restart_timeout;
    let is_stream = !matches!(source, Source::Repeated { .. });
    let batch_timeout = match invocation.options.timeout {
        None if !is_stream => {
            TIMEOUT_DEFAULT.saturating_add(invocation.options.in_doubt_timeout.unwrap_or_default())
        }
        _ => Duration::MAX,
    };
    let mut producer = Producer {
        invocation,
        connection,
        template,
        in_doubt_timeout,
        batch_timeout,
        settling: JoinSet::new(),
        put: 0,
        unconfirmed: 0,
        in_doubt: None,
        stopped: None,
    };
    Box::pin(producer.run(&mut source)).await;
    let done = producer.summary();
    match producer.stopped.or(producer.in_doubt) {
        None => {
            if is_stream && producer.invocation.output.is_text() {
                producer.invocation.output.remark(&done);
            }
            producer.connection.close().await;
            Ok(())
        }
        Some(failure @ Failure::TimedOut(_)) => {
            producer.invocation.output.remark(&done);
            Err(failure)
        }
        Some(failure) if producer.put == 0 => Err(failure),
        Some(failure) => Err(failure.after(done)),
    }
}

impl Producer<'_> {
    async fn run(&mut self, source: &mut Source) {
        let (mut number, mut at_end) = (0, false);
        loop {
            self.invocation.done = Some(self.summary());
            let flushed = self.invocation.output.flush();
            self.stop_on(flushed);
            let mut batch = Vec::new();
            let mut next = None;
            tokio::select! {
                biased;
                Some(settled) = self.settling.join_next() => match settled {
                    Ok(settled) => batch.extend(self.settled(settled)),
                    Err(error) => self.stop_on(Err(Failure::System(format!("cannot complete a put: {error}")))),
                },
                first = source.next(), if !at_end && self.stopped.is_none() => next = Some(first),
                else => return,
            }
            // Only input that is ready joins the batch, so that no message waits for the next line.
            while let Some(read) = next.take() {
                match read {
                    Ok(Some(data)) => {
                        number += 1;
                        batch.push(Item { number, data });
                        if batch.len() < BATCH {
                            next = source.next().now_or_never();
                        }
                    }
                    Ok(None) => at_end = true,
                    Err(failure) => self.stop_on(Err(failure)),
                }
            }
            self.send(&batch).await;
        }
    }

    async fn send(&mut self, batch: &[Item]) {
        let request = |item: &Item| {
            let mut put = self.template.clone();
            put.message.get_or_insert_default().data = item.data.clone();
            put
        };
        let puts = batch.iter().map(request).collect();
        self.unconfirmed += batch.len();
        self.invocation.done = Some(self.summary());
        let (connection, limit) = (self.connection.clone(), self.batch_timeout);
        let activity = self.invocation.time_limit().activity();
        let sending = connection.put_each(puts, |index, result| {
            match result {
                Ok(receipt) => self.confirm(
                    batch[index].number,
                    &receipt.queue_manager,
                    &receipt.response,
                ),
                Err(ConnectionError::InDoubt(doubt)) => {
                    self.settle_later(batch[index].clone(), doubt)
                }
                Err(error) => {
                    self.unconfirmed -= 1;
                    self.stop_on(Err(error.into()));
                }
            }
            self.invocation.done = Some(self.summary());
        });
        if activity.timeout(limit, sending).await.is_err() {
            self.stop_on(Err(Failure::TimedOut(limit)));
        }
    }

    fn settle_later(&mut self, item: Item, doubt: Box<InDoubt>) {
        let left = self.in_doubt_timeout.saturating_sub(doubt.age());
        if left.is_zero() {
            return self.give_up(item.number, &doubt.clone(), ConnectionError::InDoubt(doubt));
        }
        let connection = self.connection.clone();
        self.settling.spawn(async move {
            let outcome = connection.resolve(&doubt, left).await;
            (item, doubt, outcome)
        });
    }

    /// Returns the message if it has to be put again.
    fn settled(&mut self, (item, doubt, outcome): Settled) -> Option<Item> {
        match outcome {
            Ok(Outcome::Committed { message_id }) => {
                let descriptor = self
                    .template
                    .message
                    .clone()
                    .and_then(|message| message.descriptor);
                let correlation_id = descriptor.unwrap_or_default().correlation_id;
                let response = wire::PutResponse {
                    message_id,
                    correlation_id,
                    ..wire::PutResponse::default()
                };
                self.confirm(item.number, doubt.queue_manager(), &response);
            }
            Ok(Outcome::BackedOut) => {
                self.unconfirmed -= 1;
                return Some(item);
            }
            Err(error) => self.give_up(item.number, &doubt, error),
        }
        None
    }

    fn give_up(&mut self, number: u64, doubt: &InDoubt, error: ConnectionError) {
        let output = &mut self.invocation.output;
        if output.is_text() {
            output.remark(&format!("message {number}: {error}"));
        } else {
            let written = output.record(&serde_json::json!({
                "number": number,
                "in_doubt": true,
                "qmgr": doubt.queue_manager(),
                "unit_of_work_id": doubt.unit_of_work().to_string(),
                "mqcc": 2,
                "mqrc": error.reason().get(),
            }));
            self.stop_on(written);
        }
        self.in_doubt.get_or_insert(error.into());
    }

    fn confirm(&mut self, number: u64, queue_manager: &str, put: &wire::PutResponse) {
        self.unconfirmed -= 1;
        self.put += 1;
        let (template, output) = (&self.template, &mut self.invocation.output);
        let topic = format!("{} {}", template.topic_object, template.topic_string);
        let topic = Some(topic.trim()).filter(|topic| !topic.is_empty());
        let message_id = id_text(&put.message_id);
        if put.reason != ReasonCode::NONE.get() {
            let reason = ReasonCode::new(put.reason);
            let meaning = reason.meaning().unwrap_or_default();
            output.remark(&format!(
                "put {}: warning: {reason}: {meaning}",
                topic.unwrap_or(&template.queue)
            ));
        }
        let written = if output.is_text() {
            output.line(&message_id)
        } else {
            output.record(&document! {
                message_id,
                correl_id: id_text(&put.correlation_id),
                queue: &template.queue,
                #[serde(flatten)]
                topic: topic.map(|topic| document! { topic }),
                qmgr: given(queue_manager),
                resolved_queue: &put.resolved_queue,
                resolved_qmgr: &put.resolved_queue_manager,
                mqcc: u8::from(put.reason != 0),
                mqrc: put.reason,
                number,
            })
        };
        self.stop_on(written);
    }

    fn stop_on(&mut self, result: Result<(), Failure>) {
        self.stopped = self.stopped.take().or(result.err());
    }

    fn summary(&self) -> String {
        let messages = plural(self.put, "message");
        match self.unconfirmed {
            0 => format!("{messages} put"),
            unconfirmed => format!("{messages} put and {unconfirmed} in doubt"),
        }
    }
}
