//! Puts outside a transaction. Each has an id, by which it is settled if its answer is lost.

use std::sync::Arc;

use bytes::Bytes;
use tokio::time::Instant;

use ferrymq_proto::v1::session_answer::Answer as Response;
use ferrymq_proto::v1::session_call::Call;
use ferrymq_proto::v1::{PutCall, PutRequest, PutResponse};
use ferrymq_types::{CorrelationId, UnitOfWorkId};

use super::gate::Work;
use super::homes::{Search, Seeker};
use super::link::{Fault, Link};
use super::{Connection, InDoubt, Outcome, QueueHandle};
use crate::session::descriptor_of;
use crate::{ClientError, ConnectionError};

/// How often a put is sent, in case it is what breaks the connection.
pub(super) const ATTEMPTS_MAX: usize = 10;

/// A put that took effect.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Receipt {
    /// The queue manager that accepted it.
    pub queue_manager: String,
    /// Its answer. If that was lost and the put was settled by its id, only the message id and correlation id are set.
    pub response: PutResponse,
}

type Report<'a> = dyn FnMut(usize, Result<Receipt, ConnectionError>) + Send + 'a;

impl Connection {
    /// Puts or publishes a message outside a transaction. The call returns when a persistent message is durable.
    ///
    /// # Errors
    /// The queue manager's refusal, such as 2053 for a full queue; [`ConnectionError::InDoubt`]; the error that closed the
    /// connection.
    pub async fn put(&self, put: impl Into<PutRequest>) -> Result<Receipt, ConnectionError> {
        self.put_one(None, put.into()).await
    }

    /// Sends several puts without waiting in between. Each succeeds or fails on its own, as with [`Connection::put`]. `report` is
    /// called once for each, with its index, as soon as its result is known.
    pub async fn put_each(
        &self,
        puts: Vec<PutRequest>,
        mut report: impl FnMut(usize, Result<Receipt, ConnectionError>) + Send,
    ) {
        self.put_all(None, puts, &mut report).await;
    }

    pub(super) async fn put_one(
        &self,
        queue: Option<&QueueHandle>,
        put: PutRequest,
    ) -> Result<Receipt, ConnectionError> {
        let mut only = None;
        Box::pin(self.put_all(queue, vec![put], &mut |_, result| only = Some(result))).await;
        only.expect("every put is reported")
    }

    async fn put_all(
        &self,
        queue: Option<&QueueHandle>,
        puts: Vec<PutRequest>,
        report: &mut Report<'_>,
    ) {
        let mut pending: Vec<_> = puts
            .into_iter()
            .map(with_correlation_id)
            .enumerate()
            .collect();
        let (mut attempts, mut search) = (0, Search::default());
        let error = loop {
            if pending.is_empty() {
                return;
            }
            if attempts == ATTEMPTS_MAX {
                break ClientError::Broken(format!(
                    "it broke during each of {attempts} attempts; the message was not put"
                ))
                .into();
            }
            attempts += 1;
            let target = match queue {
                Some(queue) => queue
                    .current()
                    .await
                    .map(|(link, opened)| (link, opened.queue_handle)),
                None => self.link().await.map(|link| (link, 0)),
            };
            match target {
                Ok((link, handle)) => {
                    pending = self
                        .put_on(&link, queue, handle, pending, &mut search, report)
                        .await;
                    // The search has its own limit.
                    attempts -= usize::from(search.has_begun() && !link.is_lost());
                }
                Err(error) => break error,
            }
        };
        for (index, _) in pending {
            report(index, Err(error.clone()));
        }
    }

    /// Returns the puts that certainly did not take effect and are to be sent again, in order.
    async fn put_on(
        &self,
        link: &Arc<Link>,
        queue: Option<&QueueHandle>,
        handle: u64,
        puts: Vec<(usize, PutRequest)>,
        search: &mut Search,
        report: &mut Report<'_>,
    ) -> Vec<(usize, PutRequest)> {
        let Ok(ticket) = link.gate.enter(Work::Call).await else {
            return puts;
        };
        let receipt = |response| Receipt {
            queue_manager: link.queue_manager().to_owned(),
            response,
        };
        let (mut sent, mut lost, mut again) = (Vec::new(), Vec::new(), Vec::new());
        for (index, mut put) in puts {
            if put.unit_of_work_id.is_empty() {
                put.unit_of_work_id =
                    Bytes::copy_from_slice(&rand::random::<[u8; UnitOfWorkId::LENGTH]>());
            }
            let doubt = InDoubt::of_put(&put, &link.origin);
            match link.send(Call::Put(PutCall {
                put: Some(put.clone()),
                handle,
                ..PutCall::default()
            })) {
                Ok(answer) => sent.push((index, put, doubt, answer)),
                Err(Fault::Refused(error)) => report(index, Err(error.into())),
                Err(Fault::Lost) => again.push((index, put)),
            }
        }
        let mut homeless: Vec<(usize, PutRequest, ClientError)> = Vec::new();
        for (index, put, doubt, answer) in sent {
            let Some(result) = link.receive_if_read(answer).await else {
                again.push((index, put));
                continue;
            };
            if !matches!(result, Err(Fault::Refused(_))) {
                // Repeated now, they would come after this put.
                for (index, _, error) in homeless.drain(..) {
                    report(index, Err(ConnectionError::from(error)));
                }
            }
            match result {
                Err(Fault::Refused(error)) if Search::may_help(link, &error) => {
                    homeless.push((index, put, error));
                }
                Ok(Response::Put(response)) => {
                    link.gate.note(|exchanges| exchanges.put(&put, &response));
                    report(index, Ok(receipt(response)));
                }
                Err(fault) if queue.is_some_and(|queue| queue.reopens_after(&fault)) => {
                    again.push((index, put))
                }
                Err(Fault::Refused(error)) => report(index, Err(error.into())),
                Ok(_) | Err(Fault::Lost) => lost.push((index, put, doubt)),
            }
        }
        if let Some(error) = homeless.first().map(|(.., error)| error.clone()) {
            drop(ticket);
            // This error also says why the connection cannot move.
            let mut first = search.retry(link, error, Seeker::Call).await.err();
            let repeats = first.is_none();
            for (index, put, error) in homeless {
                if repeats {
                    again.push((index, put));
                } else {
                    report(index, Err(first.take().unwrap_or(error).into()));
                }
            }
        }
        let mut waiting_since = Instant::now();
        for (index, put, mut doubt) in lost {
            doubt.describe_put(&put, queue);
            let timeout = link
                .origin
                .in_doubt_timeout()
                .saturating_sub(waiting_since.elapsed());
            let outcome = self.resolve(&doubt, timeout).await;
            if outcome.is_ok() {
                waiting_since = Instant::now();
            }
            match outcome {
                Ok(Outcome::Committed { message_id }) => {
                    let descriptor = put.message.and_then(|message| message.descriptor);
                    let correlation_id = descriptor.unwrap_or_default().correlation_id;
                    report(
                        index,
                        Ok(receipt(PutResponse {
                            message_id,
                            correlation_id,
                            ..PutResponse::default()
                        })),
                    );
                }
                // The old id is fenced now.
                Ok(Outcome::BackedOut) => again.push((
                    index,
                    PutRequest {
                        unit_of_work_id: Bytes::new(),
                        ..put
                    },
                )),
                Err(error) => report(index, Err(error)),
            }
        }
        again.sort_by_key(|(index, _)| *index);
        again
    }
}

/// Generates a requested correlation id here: one from the queue manager would be lost with the answer.
fn with_correlation_id(mut put: PutRequest) -> PutRequest {
    if std::mem::take(&mut put.new_correlation_id) {
        descriptor_of(&mut put).correlation_id =
            Bytes::copy_from_slice(&rand::random::<[u8; CorrelationId::LENGTH]>());
    }
    put
}
