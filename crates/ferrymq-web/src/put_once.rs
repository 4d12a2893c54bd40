//! Puts that take effect once, however often their request is repeated.
//!
//! Within a repeatable request, a put carries a unit-of-work id that is derived from the request's key. The queue manager therefore
//! recognises it whichever node sends it, for as long as it keeps outcomes. The node that lost an answer also knows when it sent the
//! put, so it can tell a put that never happened from one whose outcome was forgotten.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use ferrymq_proto::v1;
use ferrymq_proto::v1::messaging_client::MessagingClient;
use ferrymq_types::ReasonCode;
use parking_lot::Mutex;
use tonic::service::Routes;

use crate::client::{call, messaging};
use crate::error::{Error, Result};
use crate::node::Principal;
use crate::secret::Digest;

/// The ids of one put. Each repetition after a lost put uses up one.
const IDS_MAX: u32 = 100;

tokio::task_local! {
    static CURRENT: Arc<Puts>;
}

/// The puts of one request and its repetitions.
#[derive(Debug)]
pub(crate) struct Puts {
    key: Digest,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The puts that the current run of the request has begun.
    begun: u32,
    /// The puts that may have taken effect, by their number in the request: the number of the id, and when it was sent.
    sent: BTreeMap<u32, (u32, Instant)>,
}

impl Puts {
    pub(crate) fn new(key: Digest) -> Arc<Self> {
        Arc::new(Self {
            key,
            state: Mutex::default(),
        })
    }

    /// Runs the request, or a repetition of it.
    pub(crate) async fn run<T>(self: Arc<Self>, request: impl Future<Output = T>) -> T {
        self.state.lock().begun = 0;
        CURRENT.scope(self, request).await
    }

    /// Whether a repetition has the outcome of a put to look up.
    pub(crate) fn were_sent(&self) -> bool {
        !self.state.lock().sent.is_empty()
    }

    fn id(&self, put: u32, attempt: u32) -> Bytes {
        let key = self.key.as_bytes();
        let digest = Digest::of_parts(&[key, &put.to_be_bytes(), &attempt.to_be_bytes()]);
        Bytes::copy_from_slice(&digest.as_bytes()[..16])
    }

    async fn put(
        &self,
        mut client: MessagingClient<Routes>,
        request: v1::PutRequest,
    ) -> Result<v1::PutResponse> {
        let (number, earlier) = {
            let mut state = self.state.lock();
            state.begun += 1;
            (state.begun, state.sent.get(&state.begun).copied())
        };
        let mut first = 0;
        if let Some((attempt, sent)) = earlier {
            let id = self.id(number, attempt);
            if let Some(response) = resolve(&mut client, &request, id, sent).await? {
                return Ok(response);
            }
            first = attempt + 1;
        }
        for attempt in first..IDS_MAX {
            let sent = (attempt, Instant::now());
            self.state.lock().sent.insert(number, sent);
            let request = v1::PutRequest {
                unit_of_work_id: self.id(number, attempt),
                ..request.clone()
            };
            let result = call(client.put(request)).await;
            match &result {
                // An earlier repetition has fenced this id.
                Err(error) if error.reason == Some(ReasonCode::UOW_NOT_AVAILABLE) => continue,
                Err(error) if error.changed_nothing() => {
                    self.state.lock().sent.remove(&number);
                }
                _ => {}
            }
            return result;
        }
        Err(Error::conflict(format!(
            "the put was lost {IDS_MAX} times, and nothing was put; send it as a new request"
        )))
    }
}

/// What decides the persistence of a put, and so whether the lack of a record proves that it did not happen.
fn described(put: &v1::PutRequest) -> v1::PutRequest {
    let mut described = put.clone();
    let message = described.message.get_or_insert_default();
    let persistence = message.descriptor.as_ref().map_or(0, |it| it.persistence);
    *message = v1::Message::default();
    message.descriptor.get_or_insert_default().persistence = persistence;
    described
}

/// The response to a put that was sent earlier; `None` if it did not take effect and no longer can.
async fn resolve(
    client: &mut MessagingClient<Routes>,
    put: &v1::PutRequest,
    unit_of_work_id: Bytes,
    sent: Instant,
) -> Result<Option<v1::PutResponse>> {
    let request = v1::ResolveUnitOfWorkRequest {
        queue_manager: put.queue_manager.clone(),
        unit_of_work_id,
        age_ms: u64::try_from(sent.elapsed().as_millis()).unwrap_or(u64::MAX),
        put: Some(described(put)),
        ..Default::default()
    };
    let outcome = call(client.resolve_unit_of_work(request)).await?;
    match outcome.state() {
        v1::UnitOfWorkState::Committed => Ok(Some(v1::PutResponse {
            message_id: outcome.message_id,
            ..Default::default()
        })),
        v1::UnitOfWorkState::BackedOut => Ok(None),
        v1::UnitOfWorkState::Unknown | v1::UnitOfWorkState::Unspecified => {
            // Not 503: another repetition would learn no more.
            let mut error = Error::conflict(format!(
                "{} no longer knows whether the first put took effect, so it was not repeated; check with the consumer before you send it as a new request",
                put.queue_manager
            ));
            error.reason = Some(ReasonCode::IN_DOUBT);
            Err(error)
        }
    }
}

/// Puts a message outside a unit of work.
pub(crate) async fn put(
    user: &dyn Principal,
    qmgr: &str,
    queue: &str,
    descriptor: v1::MessageDescriptor,
    data: Bytes,
) -> Result<v1::PutResponse> {
    let message = Some(v1::Message {
        descriptor: Some(descriptor),
        data,
    });
    let request = v1::PutRequest {
        queue_manager: qmgr.to_owned(),
        queue: queue.to_owned(),
        message,
        ..Default::default()
    };
    let mut client = messaging(user, qmgr).await?;
    match CURRENT.try_with(Arc::clone) {
        Ok(puts) => Box::pin(puts.put(client, request)).await,
        Err(_) => call(client.put(request)).await,
    }
}
