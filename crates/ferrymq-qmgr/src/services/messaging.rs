//! `ferrymq.v1.Messaging`: the translation between a client's calls and the engine's requests.

pub(crate) mod bindings;
mod channel_table;
mod receive_limit;
pub(crate) mod routes;
mod service;
mod unary_get;
pub(crate) mod unit_ids;
pub(crate) mod validation;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ferrymq_engine::{
    Context, Failure, Get, Got, HandleId, MatchIds, Object, ObjectName, Put, PutDone, PutOptions,
    Reply, Request as Ask, Source, TopicName,
};
use ferrymq_objects::{Authority, AuthorityObject, QUEUE_MANAGER_PROFILE, Queue};
use ferrymq_proto::status::CallError;
use ferrymq_proto::{convert, v1};
use ferrymq_selector::Selector;
use ferrymq_types::{
    ApplicationType, CorrelationId, MessageId, QueueName, ReasonCode, Sequence, Timestamp,
    TopicString, UnitOfWorkId, rfh2,
};

use crate::authorities::Attempt;
use crate::conversion::{Reading, wanted};
use crate::engine_thread::handle::Connection;
pub(super) use crate::engine_thread::handle::unexpected;
use crate::security::Client;
use crate::services::properties::{present, property_option};
use crate::services::{message_token, no_message, topics};
use receive_limit::ReceiveLimit;
pub(crate) use service::MessagingService;
use unit_ids::UnitIds;

/// A get or a browse that no client limits waits no longer than this: half a day.
const WAIT_MAX: Duration = Duration::from_secs(12 * 3600);

/// Metadata key of the queue manager that a client means.
pub(super) const QUEUE_MANAGER_KEY: &str = "ferrymq-queue-manager";

/// What a connection to a queue manager is asked on behalf of a client.
#[derive(Debug)]
pub(crate) struct Caller {
    pub(crate) connection: Connection,
    pub(crate) client: Client,
    pub(crate) receive: ReceiveLimit,
    pub(crate) unit_ids: UnitIds,
}

impl Caller {
    fn now(&self) -> Timestamp {
        self.connection.queue_manager().clock().now()
    }

    /// The engine's request for a put; through a handle the names do not count.
    pub(crate) fn put(
        &self,
        request: v1::PutRequest,
        handle: Option<HandleId>,
        syncpoint: Option<UnitOfWorkId>,
        logical_order: bool,
    ) -> Result<Ask, Failure> {
        let topic = topics::named(&request.topic_object, &request.topic_string);
        let object = match (handle, topic) {
            (Some(handle), _) => Object::Handle(handle),
            (None, Some(topic)) => Object::Topic(topic),
            (None, None) => {
                Object::Named(object_name(&request.queue, &request.object_queue_manager)?)
            }
        };
        let named = match &object {
            Object::Handle(_) | Object::Topic(_) => None,
            Object::Named(name) => Some(&name.queue),
        };
        let mut message = request
            .message
            .ok_or_else(|| failed(ReasonCode::MD_ERROR, named))?;
        let context = context(request.context, request.context_handle)
            .map_err(|reason| failed(reason, named))?;
        let by_context = authority_for(context);
        match &object {
            Object::Named(name) => {
                let wanted = [Some(Authority::Put), by_context];
                self.may_open(name, &wanted.into_iter().flatten().collect::<Vec<_>>())?;
            }
            Object::Topic(name) => self.may_publish(name, by_context.as_slice())?,
            // Whether it was opened for that is known to the engine.
            Object::Handle(_) => {
                let queue_manager = self.connection.queue_manager();
                self.client
                    .asker
                    .may_set_context(queue_manager, by_context.as_slice())?;
            }
        }
        let fields = match context {
            Context::Default | Context::None | Context::PassIdentity(_) | Context::PassAll(_) => {
                convert::ContextFields::None
            }
            Context::SetIdentity => convert::ContextFields::Identity,
            Context::SetAll => convert::ContextFields::All,
        };
        let parsed =
            convert::put_descriptor(message.descriptor.unwrap_or_default(), fields, self.now())
                .map_err(|reason| failed(reason, named))?;
        let mut descriptor = parsed.descriptor;
        let properties = descriptor.properties.length();
        self.check_length(message.data.len().saturating_add(properties))
            .map_err(|reason| failed(reason, named))?;
        rfh2::fold(&mut descriptor, &mut message.data).map_err(|reason| failed(reason, named))?;
        self.client.asker.may_lead_further(
            self.connection.queue_manager(),
            &descriptor,
            &message.data,
        )?;
        if fields == convert::ContextFields::None {
            descriptor.user_identifier.clone_from(&self.client.user);
        }
        if fields != convert::ContextFields::All {
            descriptor
                .put_application_name
                .clone_from(&self.client.asker.application);
            descriptor.put_application_type = ApplicationType::UNIX;
        }
        if request.new_message_id {
            descriptor.message_id = MessageId::NONE;
        }
        let token = unit_of_work_id(&request.unit_of_work_id)?;
        let token = token.map(|id| self.unit_ids.put_token(id, &message.data));
        let delay = Duration::from_millis(request.delivery_delay_ms);
        Ok(Ask::Put(Box::new(Put {
            object,
            descriptor,
            priority: parsed.priority,
            persistence: parsed.persistence,
            header: Bytes::new(),
            body: message.data,
            context,
            options: PutOptions {
                new_correlation_id: request.new_correlation_id,
                fail_if_quiescing: request.fail_if_quiescing,
                priority_exceeds_maximum: parsed.priority_exceeds_maximum,
                retain: request.retain,
                deliver_at: (!delay.is_zero()).then(|| self.now().saturating_add(delay)),
                warn_if_no_subscriptions: request.warn_if_no_subscriptions,
            },
            syncpoint,
            logical_order,
            token,
        })))
    }

    /// Whether the caller may ask for the attributes of the queue manager: 2035 if not.
    pub(crate) fn may_inquire(&self) -> Result<(), Failure> {
        let object = (AuthorityObject::QueueManager, QUEUE_MANAGER_PROFILE);
        let queue_manager = self.connection.queue_manager();
        let asker = &self.client.asker;
        asker.may(queue_manager, Attempt::Open, object, &[Authority::Inquire])
    }

    /// Whether an open of this name makes a dynamic queue.
    pub(crate) fn makes_queue(&self, name: &str) -> bool {
        let objects = self.connection.queue_manager().objects();
        QueueName::new(name)
            .is_ok_and(|name| matches!(objects.queues.get(&name), Some(Queue::Model(_))))
    }

    /// Whether the caller may give a dynamic queue this name. If definitions lead messages there, it needs `GET` on the name.
    pub(crate) fn may_name_queue(&self, name: &str) -> Result<(), Failure> {
        let objects = self.connection.queue_manager().objects();
        match QueueName::new(name) {
            Ok(name) if ferrymq_authority::is_named_as_target(&objects, &name) => {
                self.may_open(&ObjectName::local(name), &[Authority::Get])
            }
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// `MAXMSGL` of the channel that the caller uses: 2010 for a message that is longer.
    pub(crate) fn check_length(&self, length: usize) -> Result<(), ReasonCode> {
        match self.client.message_length_max {
            Some(max) if length as u64 > u64::from(max) => Err(ReasonCode::DATA_LENGTH_ERROR),
            Some(_) | None => Ok(()),
        }
    }

    /// Bytes of data that the caller takes, 0 being all, and no more than its channel does.
    fn length_max(&self, wanted: u32) -> Option<u32> {
        let wanted = (wanted != 0).then_some(wanted);
        match (wanted, self.client.message_length_max) {
            (Some(wanted), Some(max)) => Some(wanted.min(max)),
            (wanted, max) => wanted.or(max),
        }
    }

    /// How the caller wants the data of messages.
    pub(crate) fn reading(
        &self,
        convert: Option<v1::Conversion>,
        length_max: u32,
        accept_truncated: bool,
    ) -> Reading {
        let (asked, fits) = (
            self.length_max(length_max),
            self.receive.data_max(length_max),
        );
        let length_max = asked.into_iter().chain(fits).min();
        Reading {
            target: wanted(convert),
            length_max,
            // Data is never cut to a length that the caller did not choose.
            accept_truncated: accept_truncated && length_max == asked,
        }
    }

    /// Until when a get or a browse waits; `None` if it does not.
    pub(crate) fn wait_until(&self, wait_ms: u32, deadline: Option<Duration>) -> Option<Timestamp> {
        let wait = Duration::from_millis(u64::from(wait_ms))
            .min(deadline.unwrap_or(WAIT_MAX))
            .min(WAIT_MAX);
        (!wait.is_zero()).then(|| self.now().saturating_add(wait))
    }

    /// The place that a message token is of, if there is one: 2331 if it is none.
    pub(crate) fn place_of(&self, token: &[u8]) -> Result<Option<Sequence>, ReasonCode> {
        if token.is_empty() {
            return Ok(None);
        }
        let objects = self.connection.queue_manager().objects();
        message_token::place_of(&objects.attributes.id, token)
    }

    /// Whether the caller may open a queue for all of `wanted`: 2035 if not. Asked once for each open; what is done through a handle was
    /// asked when it was opened.
    pub(crate) fn may_open(&self, name: &ObjectName, wanted: &[Authority]) -> Result<(), Failure> {
        let queue_manager = self.connection.queue_manager();
        self.client.asker.may_open(queue_manager, name, wanted)
    }

    /// Whether the caller may delete a dynamic queue that it opens, when it closes it.
    pub(crate) fn may_delete(&self, name: &ObjectName) -> bool {
        let queue_manager = self.connection.queue_manager();
        let asker = &self.client.asker;
        asker.could_open(queue_manager, name, &[Authority::Delete])
    }

    /// Whether the caller may publish to a topic, with contexts of its own if it says so: 2035 if not.
    pub(crate) fn may_publish(
        &self,
        name: &TopicName,
        contexts: &[Authority],
    ) -> Result<(), Failure> {
        let of_queues = [Authority::Put, Authority::Inquire, Authority::Set];
        let contexts = contexts.iter().filter(|a| !of_queues.contains(a)).copied();
        let wanted: Vec<Authority> = contexts.chain([Authority::Publish]).collect();
        self.may_topic(&name.object, &name.string, &wanted)
    }

    /// Whether the caller may have a subscription, and have its publications put where it says: 2035 if not.
    pub(crate) fn may_subscribe(&self, call: &v1::SubscribeCall) -> Result<(), Failure> {
        let wanted = [
            call.create.then_some(Authority::Subscribe),
            call.resume.then_some(Authority::Resume),
        ];
        let wanted: Vec<Authority> = wanted.into_iter().flatten().collect();
        self.may_topic(&call.topic_object, &call.topic_string, &wanted)?;
        if call.queue.is_empty() {
            return Ok(());
        }
        let queue = object_name(&call.queue, &call.queue_manager)?;
        self.may_open(&queue, &[Authority::Put])
    }

    /// Names that are none are refused by whoever they are for.
    fn may_topic(&self, object: &str, string: &str, wanted: &[Authority]) -> Result<(), Failure> {
        let queue_manager = self.connection.queue_manager();
        let topic = queue_manager.objects().resolve_topic(object, string);
        let topic = topic.as_ref().map_or("", TopicString::as_str);
        self.client.asker.may_topic(queue_manager, topic, wanted)
    }

    /// The engine's get from a source. `deadline` is the call's, if it has one.
    pub(crate) fn get(
        &self,
        request: &v1::GetRequest,
        source: Source,
        syncpoint: Option<UnitOfWorkId>,
        deadline: Option<Duration>,
    ) -> Result<Get, Failure> {
        let named = match &source {
            Source::Queue(name) => Some(name),
            Source::Handle(_) | Source::UnderCursor(_) => None,
        };
        if let Some(name) = named {
            self.may_open(&ObjectName::local(name.clone()), &[Authority::Get])?;
        }
        let matching = matching(
            &request.message_id,
            &request.correlation_id,
            &request.group_id,
            request.message_sequence_number,
        )
        .map_err(|reason| failed(reason, named))?;
        let place = self.place_of(&request.message_token);
        Ok(Get {
            matching: MatchIds {
                sequence: place.map_err(|reason| failed(reason, named))?,
                ..matching
            },
            selector: selector(&request.selector)?,
            all_messages_available: request.all_messages_available,
            wait_until: self.wait_until(request.wait_ms, deadline),
            length_max: self.length_max(request.length_max),
            response_max: self.receive.response_max(request.length_max),
            fail_if_quiescing: request.fail_if_quiescing,
            syncpoint,
            properties: property_option(request.properties)
                .map_err(|reason| failed(reason, named))?,
            ..Get::of(source)
        })
    }

    /// The response to a get or to a browse, both of which may find nothing.
    pub(crate) fn got(
        &self,
        reply: Result<Reply, Failure>,
        reading: Reading,
    ) -> Result<v1::GetResponse, CallError> {
        let none = |examined| v1::GetResponse {
            result: Some(v1::get_response::Result::None(v1::NoMessage {})),
            examined,
            ..v1::GetResponse::default()
        };
        match reply {
            Ok(Reply::Got(got)) => Ok(self.shown(&got, reading)),
            Ok(Reply::Browsed(browsed)) => {
                // A message that was looked at travels as one that was got.
                let got = Got {
                    message: browsed.message,
                    backout_count: browsed.backout_count,
                    sequence: browsed.cursor.sequence,
                    warning: ReasonCode::NONE,
                    examined: browsed.examined,
                    presentation: browsed.presentation,
                };
                let id = self.connection.queue_manager().objects().attributes.id;
                Ok(v1::GetResponse {
                    message_token: message_token::message_token(&id, got.sequence),
                    ..self.shown(&got, reading)
                })
            }
            Ok(Reply::NothingSelected { examined }) => Ok(none(examined)),
            Err(Failure {
                reason: ReasonCode::NO_MSG_AVAILABLE,
                ..
            }) => Ok(none(0)),
            other => Err(no_message(other, self.connection.queue_manager().name())),
        }
    }

    /// The response with a message to a get or a browse.
    fn shown(&self, got: &Got, reading: Reading) -> v1::GetResponse {
        let (message, warning, message_length) = self.message(got, reading);
        v1::GetResponse {
            result: Some(v1::get_response::Result::Message(message)),
            reason: warning.get(),
            examined: got.examined,
            message_length,
            ..v1::GetResponse::default()
        }
    }

    /// A message as its getter wants it, with a warning if it is not quite so and its length if it was cut.
    pub(crate) fn message(&self, got: &Got, reading: Reading) -> (v1::Message, ReasonCode, u32) {
        let descriptor =
            convert::descriptor_to_wire(&got.message.descriptor, got.backout_count, self.now());
        let mut message = v1::Message {
            descriptor: Some(descriptor),
            data: got.message.data(),
        };
        let warning = reading.convert(&mut message);
        let properties = &got.message.descriptor.properties;
        present(&mut message, got.presentation, properties);
        let length = message.data.len();
        let mut warning = reading.cut(&mut message, warning);
        if warning == ReasonCode::NONE {
            warning = got.warning;
        }
        let message_length = if message.data.len() < length {
            u32::try_from(length).unwrap_or(u32::MAX)
        } else {
            0
        };
        (message, warning, message_length)
    }
}

/// The context option of a put: 2046 if it is none.
fn context(option: i32, handle: u64) -> Result<Context, ReasonCode> {
    use v1::ContextOption as Wanted;
    let wanted = Wanted::try_from(option).map_err(|_| ReasonCode::OPTIONS_ERROR)?;
    let passed = HandleId(handle);
    Ok(match wanted {
        Wanted::Unspecified => Context::Default,
        Wanted::None => Context::None,
        Wanted::PassIdentity => Context::PassIdentity(passed),
        Wanted::PassAll => Context::PassAll(passed),
        Wanted::SetIdentity => Context::SetIdentity,
        Wanted::SetAll => Context::SetAll,
    })
}

/// What a put needs for its context.
const fn authority_for(context: Context) -> Option<Authority> {
    match context {
        Context::Default | Context::None => None,
        Context::PassIdentity(_) => Some(Authority::PassIdentity),
        Context::PassAll(_) => Some(Authority::PassAll),
        Context::SetIdentity => Some(Authority::SetIdentity),
        Context::SetAll => Some(Authority::SetAll),
    }
}

/// A selector from the wire; empty is none. What is wrong with one is told as the object concerned.
pub(crate) fn selector(text: &str) -> Result<Option<Arc<Selector>>, Failure> {
    if text.is_empty() {
        return Ok(None);
    }
    match Selector::parse(text) {
        Ok(selector) => Ok(Some(Arc::new(selector))),
        Err(error) => Err(Failure {
            reason: error.reason(),
            object: Some(format!("selector {error}")),
        }),
    }
}

/// The response to a put.
pub(crate) fn put_response(reply: Reply) -> Result<v1::PutResponse, Failure> {
    let Reply::Put(PutDone {
        message_id,
        correlation_id,
        group_id,
        message_sequence_number,
        warning,
        resolved_queue,
        resolved_queue_manager,
    }) = reply
    else {
        return Err(unexpected());
    };
    Ok(v1::PutResponse {
        message_id: Bytes::copy_from_slice(message_id.as_bytes()),
        correlation_id: Bytes::copy_from_slice(correlation_id.as_bytes()),
        resolved_queue,
        resolved_queue_manager,
        reason: warning.get(),
        group_id: if group_id.is_none() {
            Bytes::new()
        } else {
            Bytes::copy_from_slice(group_id.as_bytes())
        },
        message_sequence_number: if group_id.is_none() {
            0
        } else {
            message_sequence_number
        },
    })
}

fn failed(reason: ReasonCode, queue: Option<&QueueName>) -> Failure {
    Failure {
        reason,
        object: queue.map(QueueName::to_string),
    }
}

/// The names of a queue as they came.
pub(crate) fn object_name(queue: &str, queue_manager: &str) -> Result<ObjectName, Failure> {
    ObjectName::parse(queue, queue_manager).map_err(|reason| {
        let queue = QueueName::new(queue).ok();
        failed(reason, queue.as_ref())
    })
}

pub(crate) fn queue_name(text: &str) -> Result<QueueName, Failure> {
    // A name that no queue can have is a queue that does not exist; what was sent is not repeated unless it is a name.
    QueueName::new(text).map_err(|_| Failure {
        reason: ReasonCode::UNKNOWN_OBJECT_NAME,
        object: None,
    })
}

/// A unit-of-work id of the wire: empty is none.
pub(crate) fn unit_of_work_id(bytes: &[u8]) -> Result<Option<UnitOfWorkId>, Failure> {
    let id = convert::id(bytes, UnitOfWorkId::LENGTH, UnitOfWorkId::from_slice).map_err(|_| {
        Failure {
            reason: ReasonCode::UOW_NOT_AVAILABLE,
            object: None,
        }
    })?;
    Ok(id.filter(|id| !id.is_none()))
}

/// Match options: an id that is empty or all zeros matches any, as the number 0 does.
pub(crate) fn matching(
    message_id: &[u8],
    correlation_id: &[u8],
    group_id: &[u8],
    message_sequence_number: u32,
) -> Result<MatchIds, ReasonCode> {
    let message_id = convert::id(message_id, MessageId::LENGTH, MessageId::from_slice)?;
    let other = |id: &[u8]| convert::id(id, CorrelationId::LENGTH, CorrelationId::from_slice);
    Ok(MatchIds {
        message_id: message_id.filter(|id| !id.is_none()),
        correlation_id: other(correlation_id)?.filter(|id| !id.is_none()),
        group_id: other(group_id)?.filter(|id| !id.is_none()),
        message_sequence_number: (message_sequence_number != 0).then_some(message_sequence_number),
        sequence: None,
    })
}
