//! The RPCs of `ferrymq.queues.v1.Queues`. Its flat messages become those of `Messaging`, and pass the same checks.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ferrymq_engine::Failure;
use ferrymq_proto::queues_v1::{self as pb, value::Kind};
use ferrymq_proto::status::CallError;
use ferrymq_proto::v1::{self, property::Value};
use ferrymq_runtime::error::call_error_with;
use ferrymq_runtime::host::Host;
use ferrymq_runtime::server_trait::{apply, grpc_service};
use ferrymq_types::{CorrelationId, QueueManagerName, ReasonCode, UnitOfWorkId};
use ring::digest::{SHA256, digest};
use tonic::{Request, Response, Status};

use super::deadline::Deadline;
use super::receive_limit::ReceiveLimit;
use super::service::{MessagingService, invalid, named_in_metadata, refusal};
use super::{QUEUE_MANAGER_KEY, calls, entry_stopped, group, responses, validation};
use crate::application::{Caller, PutCall, Receipts, Wait};

/// With any descriptor this fits the 4 MiB that gRPC libraries receive by default.
const DATA_BYTES_MAX: usize = 4_000_000;
const SEND_ID_BYTES_MAX: usize = 256;
const WAIT_DEFAULT_MS: u32 = 20_000;
const LEASE_DEFAULT_MS: u32 = 60_000;
const LEASE_MAX_MS: u32 = 3_600_000;

const TEXT_FORMAT: &str = "MQSTR";
const UTF_8: u32 = 1208;
const REQUEST_TYPE: u32 = 1;

#[derive(Debug)]
pub(super) struct QueuesService {
    messaging: MessagingService,
    receipts: Arc<Receipts>,
}

/// The queue manager of a call. It is the same at every node, because a repeat must reach the one that got the first attempt.
pub(super) fn queue_manager<T>(
    host: &Host,
    request: &Request<T>,
) -> Result<QueueManagerName, CallError> {
    let (definitions, named) = (host.metadata().definitions(), named_in_metadata(request));
    let all = &definitions.queue_managers;
    let (found, problem) = match named {
        _ if named.starts_with('*') || group(request).is_some() => (None, "Queues serves no group"),
        "" => (
            all.keys().next().filter(|_| all.len() == 1).cloned(),
            "the cluster does not have exactly one queue manager",
        ),
        _ => (
            QueueManagerName::new(named)
                .ok()
                .filter(|it| all.contains_key(it)),
            "the cluster has no queue manager of this name",
        ),
    };
    found.ok_or_else(|| {
        let text = format!(
            "{problem}; give a name from `ferrymq qmgr list` in the metadata {QUEUE_MANAGER_KEY}"
        );
        call_error_with(ReasonCode::Q_MGR_NAME_ERROR, text)
    })
}

pub(super) fn too_long() -> CallError {
    let text = format!(
        "Queues takes {DATA_BYTES_MAX} bytes of data in a message, and 4 MiB in a call; send less, or use a client library"
    );
    call_error_with(ReasonCode::MSG_TOO_BIG_FOR_Q_MGR, text)
}

fn wrong_field(text: &str) -> Failure {
    Failure::from(ReasonCode::OPTIONS_ERROR).explained(text)
}

impl QueuesService {
    pub(super) const fn new(messaging: MessagingService, receipts: Arc<Receipts>) -> Self {
        Self {
            messaging,
            receipts,
        }
    }

    async fn connect<T: Sync>(
        &self,
        request: &Request<T>,
    ) -> Result<(Caller, ReceiveLimit), Status> {
        let name = queue_manager(self.messaging.replication.host(), request).map_err(refusal)?;
        let connected = self.messaging.connect(request, name.as_str()).await;
        connected.map_err(|status| match CallError::from_status(&status).reason {
            // It exists, and has just moved to another node.
            ReasonCode::Q_MGR_NAME_ERROR => refusal(CallError::new(
                ReasonCode::Q_MGR_NOT_AVAILABLE,
                None,
                Some(name.to_string()),
            )),
            _ => status,
        })
    }
}

#[apply(grpc_service)]
impl pb::queues_server::Queues for QueuesService {
    async fn send(
        &self,
        request: Request<pb::SendRequest>,
    ) -> Result<Response<pb::SendResponse>, Status> {
        let (caller, _) = self.connect(&request).await?;
        let pb::SendRequest {
            send_id,
            queue,
            remote_queue_manager,
            topic,
            message,
            delay_ms,
        } = request.into_inner();
        if !(1..=SEND_ID_BYTES_MAX).contains(&send_id.len()) {
            let text = format!(
                "send_id must have 1 to {SEND_ID_BYTES_MAX} bytes; give each message its own, such as a UUID"
            );
            return Err(invalid(&caller)(wrong_field(&text)));
        }
        let mut call = put(
            &caller,
            pb::Reply {
                queue,
                remote_queue_manager,
                topic,
                message,
                delay_ms,
            },
        )?;
        let hash = digest(&SHA256, send_id.as_bytes());
        call.put.token = hash.as_ref().first_chunk().copied().map(UnitOfWorkId::new);
        let done = caller.put(call).await.map_err(|mut error| {
            if error.reason == ReasonCode::PUT_ID_REUSED {
                error.object = None;
                "this send_id was used for other data or another destination; give each message its own".clone_into(&mut error.text);
            }
            refusal(error)
        })?;
        let message_id = Bytes::copy_from_slice(done.message_id.as_bytes());
        Ok(Response::new(pb::SendResponse { message_id }))
    }

    async fn receive(
        &self,
        request: Request<pb::ReceiveRequest>,
    ) -> Result<Response<pb::ReceiveResponse>, Status> {
        let deadline = Deadline::of(request.metadata());
        let (caller, limit) = self.connect(&request).await?;
        let (_, extensions, asked) = request.into_parts();
        if asked.queue.is_empty() {
            return Err(invalid(&caller)(wrong_field("set queue")));
        }
        let lease = match asked.lease_ms {
            0 => LEASE_DEFAULT_MS,
            lease @ ..=LEASE_MAX_MS => lease,
            _ => {
                return Err(invalid(&caller)(wrong_field(&format!(
                    "lease_ms must be at most {LEASE_MAX_MS}"
                ))));
            }
        };
        let host = self.messaging.replication.host();
        let get = v1::GetRequest {
            queue: asked.queue,
            wait_ms: asked.wait_ms.unwrap_or(WAIT_DEFAULT_MS),
            correlation_id: padded(asked.correlation_id),
            selector: asked.selector,
            convert: Some(v1::Conversion::default()),
            properties: v1::PropertyOption::InDescriptor.into(),
            // A handover ends the wait by itself. Until then, a repeated call would only be refused again.
            fail_if_quiescing: !host.is_replicated(caller.queue_manager_name()),
            ..v1::GetRequest::default()
        };
        let mut call = validation::get(&get, caller.queue_manager_name())
            .and_then(|()| calls::get(get, None, limit.for_unary()))
            .map_err(invalid(&caller))?;
        if let (Wait::For(wait), Some(deadline)) = (&mut call.wait, deadline) {
            *wait = deadline.wait_left().min(*wait);
        }
        let receiving = self
            .receipts
            .receive(caller, call, Duration::from_millis(lease.into()));
        let received = tokio::select! {
            biased;
            () = entry_stopped(extensions.get()) => Err(call_error_with(ReasonCode::Q_MGR_QUIESCING, "the node is stopping; repeat the call")),
            received = receiving => received,
        };
        let response = received.map_err(refusal)?.map(|(shown, receipt)| {
            delivery(responses::message(&shown.got, host.clock().now()), receipt)
        });
        Ok(Response::new(response.unwrap_or_default()))
    }

    async fn ack(
        &self,
        request: Request<pb::AckRequest>,
    ) -> Result<Response<pb::AckResponse>, Status> {
        let (caller, _) = self.connect(&request).await?;
        let pb::AckRequest { receipt, replies } = request.into_inner();
        let puts: Result<_, _> = replies
            .into_iter()
            .map(|reply| put(&caller, reply))
            .collect();
        match puts {
            Ok(puts) => self
                .receipts
                .commit(caller, &receipt, puts)
                .await
                .map_err(refusal)?,
            Err(status) => {
                let cause = format!("its Ack failed: {}", CallError::from_status(&status));
                self.receipts
                    .back_out(&caller, &receipt, cause)
                    .await
                    .map_err(refusal)?;
                return Err(status);
            }
        }
        Ok(Response::new(pb::AckResponse {}))
    }

    async fn nack(
        &self,
        request: Request<pb::NackRequest>,
    ) -> Result<Response<pb::NackResponse>, Status> {
        let (caller, _) = self.connect(&request).await?;
        let pb::NackRequest { receipt, cause } = request.into_inner();
        self.receipts
            .back_out(&caller, &receipt, cause)
            .await
            .map_err(refusal)?;
        Ok(Response::new(pb::NackResponse {}))
    }
}

/// A longer id stays as it is, and is refused later.
fn padded(id: Bytes) -> Bytes {
    let mut padded = Vec::from(id);
    if !padded.is_empty() {
        padded.resize(padded.len().max(CorrelationId::LENGTH), 0);
    }
    padded.into()
}

fn put(caller: &Caller, send: pb::Reply) -> Result<PutCall, Status> {
    if send.queue.is_empty() == send.topic.is_empty() {
        return Err(invalid(caller)(wrong_field("set either queue or topic")));
    }
    if let Some(message) = &send.message {
        if message.data.len() > DATA_BYTES_MAX {
            return Err(refusal(too_long()));
        }
        if message.is_text && str::from_utf8(&message.data).is_err() {
            return Err(invalid(caller)(wrong_field(
                "data is not UTF-8; encode it so, or unset is_text",
            )));
        }
    }
    let request = v1::PutRequest {
        queue: send.queue,
        object_queue_manager: send.remote_queue_manager,
        topic_string: send.topic,
        delivery_delay_ms: send.delay_ms,
        message: send.message.map(persistent),
        ..v1::PutRequest::default()
    };
    validation::put(&request, caller.queue_manager_name())
        .and_then(|()| calls::put(request, None))
        .map_err(invalid(caller))
}

fn persistent(message: pb::Message) -> v1::Message {
    let properties = message.properties.into_iter().map(|(name, value)| {
        let value = value.kind.map(|kind| match kind {
            Kind::Text(it) => Value::String(it),
            Kind::Integer(it) => Value::Int64(it),
            Kind::Real(it) => Value::Float64(it),
            Kind::Flag(it) => Value::Boolean(it),
            Kind::Data(it) => Value::Bytes(it),
        });
        v1::Property { name, value }
    });
    let tenths = u32::try_from(message.expiry_ms.div_ceil(100)).unwrap_or(u32::MAX);
    let descriptor = v1::MessageDescriptor {
        persistence: v1::Persistence::Persistent.into(),
        format: if message.is_text { TEXT_FORMAT } else { "" }.to_owned(),
        message_type: if message.reply_to_queue.is_empty() {
            0
        } else {
            REQUEST_TYPE
        },
        properties: properties.collect(),
        correlation_id: padded(message.correlation_id),
        reply_to_queue: message.reply_to_queue,
        reply_to_queue_manager: message.reply_to_queue_manager,
        priority: message.priority,
        expiry: (tenths > 0).then_some(tenths),
        ..v1::MessageDescriptor::default()
    };
    v1::Message {
        descriptor: Some(descriptor),
        data: message.data,
    }
}

fn delivery(message: v1::Message, receipt: String) -> pb::ReceiveResponse {
    let descriptor = message.descriptor.unwrap_or_default();
    let properties = descriptor.properties.into_iter().map(|property| {
        let kind = property.value.map(|value| match value {
            Value::String(it) => Kind::Text(it),
            Value::Int8(it) | Value::Int16(it) | Value::Int32(it) => Kind::Integer(it.into()),
            Value::Int64(it) => Kind::Integer(it),
            Value::Float32(it) => Kind::Real(it.into()),
            Value::Float64(it) => Kind::Real(it),
            Value::Boolean(it) => Kind::Flag(it),
            Value::Bytes(it) => Kind::Data(it),
        });
        (property.name, pb::Value { kind })
    });
    let is_text = descriptor.format.trim_end() == TEXT_FORMAT
        && descriptor.coded_character_set_id == UTF_8
        && str::from_utf8(&message.data).is_ok();
    let is_correlated = descriptor.correlation_id.iter().any(|byte| *byte != 0);
    pb::ReceiveResponse {
        message: Some(pb::Message {
            data: message.data,
            is_text,
            properties: properties.collect(),
            correlation_id: if is_correlated {
                descriptor.correlation_id
            } else {
                Bytes::new()
            },
            reply_to_queue: descriptor.reply_to_queue,
            reply_to_queue_manager: descriptor.reply_to_queue_manager,
            priority: descriptor.priority,
            expiry_ms: u64::from(descriptor.expiry.unwrap_or(0)) * 100,
        }),
        receipt,
        message_id: descriptor.message_id,
        backout_count: descriptor.backout_count,
        put_time_ms: descriptor.put_time_ms,
    }
}
