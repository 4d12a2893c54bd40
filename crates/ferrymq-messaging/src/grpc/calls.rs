//! Requests as calls of the application API. [`validation`] has checked their fields.

use std::time::Duration;

use bytes::Bytes;
use ferrymq_conversion::Representation;
use ferrymq_engine::{
    BackOutCause, Browse, BrowseStep, CloseOption, Context, ContextUse, Failure, Get, HandleId,
    InputUse, MarkOptions, MatchIds, Object, OpenOptions, PropertyOption, Put, PutOptions,
    Settlement, Source,
};
use ferrymq_objects::Binding;
use ferrymq_proto::convert::{self, ContextFields};
use ferrymq_proto::v1::{self, session_call};
use ferrymq_types::{
    CorrelationId, MessageId, QueueManagerName, QueueName, ReasonCode, Sequence, Timestamp,
    UnitOfWorkId,
};

use super::receive_limit::ReceiveLimit;
use super::{topics, validation};
use crate::application::{
    Call, ConsumeCall, OpenCall, PutCall, ReadCall, SettleCall, Wait, failed, object_name,
};
use crate::grpc::attributes;

/// A call of a session.
pub(super) fn of_session(
    call: Option<session_call::Call>,
    serving: &QueueManagerName,
    receive: ReceiveLimit,
) -> Call {
    let adds_to = match &call {
        Some(session_call::Call::Put(put)) => unit(&put.syncpoint),
        Some(session_call::Call::Settle(settle)) if settle.settlement() == v1::Settlement::Join => {
            unit(&settle.unit_of_work_id)
        }
        _ => None,
    };
    call.ok_or_else(|| {
        Failure::from(ReasonCode::OPTIONS_ERROR)
            .explained("the field call is missing, or is of a kind that this release does not know")
    })
    .and_then(|call| {
        validation::call(&call, serving)?;
        translate(call, receive)
    })
    .unwrap_or_else(|why| Call::Invalid { why, adds_to })
}

fn translate(call: session_call::Call, receive: ReceiveLimit) -> Result<Call, Failure> {
    use session_call::Call as Wire;
    Ok(match call {
        Wire::Open(call) => open(call)?,
        Wire::Close(call) => {
            let option = match call.option() {
                v1::CloseOption::Unspecified => CloseOption::None,
                v1::CloseOption::Delete => CloseOption::Delete,
                v1::CloseOption::DeletePurge => CloseOption::DeletePurge,
                v1::CloseOption::KeepSubscription => CloseOption::KeepSubscription,
                v1::CloseOption::RemoveSubscription => CloseOption::RemoveSubscription,
            };
            Call::Close(needed_handle(call.handle)?, option)
        }
        Wire::Subscribe(call) => Call::Subscribe(Box::new(topics::wanted(call)?)),
        Wire::RequestPublications(call) => Call::RequestPublications(needed_handle(call.handle)?),
        Wire::Inquire(call) => Call::Inquire(handle(call.handle), call.names),
        Wire::Set(call) => Call::Set(
            needed_handle(call.handle)?,
            attributes::to_set(&call.attributes)?,
        ),
        Wire::Put(call) => {
            let mut whole = put(call.put.ok_or(ReasonCode::MD_ERROR)?, handle(call.handle))?;
            whole.put.syncpoint = unit(&call.syncpoint);
            whole.put.logical_order = call.logical_order;
            whole.brief = call.brief;
            match call.data_length {
                0 => Call::Put(whole),
                length => Call::Upload(whole, length),
            }
        }
        Wire::Chunk(chunk) => Call::Chunk(chunk.data),
        Wire::Get(call) => {
            let source = handle(call.handle).map(|handle| match call.under_cursor {
                true => Source::UnderCursor(handle),
                false => Source::Handle(handle),
            });
            let mut read = get(call.get.unwrap_or_default(), source, receive)?;
            read.request.syncpoint = unit(&call.syncpoint);
            read.request.accept_truncated = call.accept_truncated;
            read.request.syncpoint_if_persistent = call.syncpoint_if_persistent;
            read.request.logical_order = call.logical_order;
            if call.wait_unlimited {
                read.wait = Wait::UntilCancelled;
            }
            Call::Get(read)
        }
        Wire::Browse(call) => Call::Browse(browse_step(call, receive)?),
        Wire::Unlock(call) => Call::Unlock(needed_handle(call.handle)?),
        Wire::Consume(call) => Call::Consume(ConsumeCall {
            input: input_use(call.input()).unwrap_or(InputUse::AsQueueDefined),
            settles: call.mode() == v1::ConsumeMode::Settle,
            tells_shown: call.tells_shown,
            fetches: false,
            is_jms: false,
            shares_keys_with: None,
            credit: call.credit,
            get: get(
                call.get.unwrap_or_default(),
                handle(call.handle).map(Source::Handle),
                receive,
            )?,
        }),
        Wire::Credit(call) => Call::Credit {
            consumer: call.consumer,
            credit: call.credit,
            shown: call.shown,
        },
        Wire::Settle(call) => Call::Settle(settle(call)?),
        Wire::Begin(call) => Call::Begin(unit(&call.unit_of_work_id)),
        Wire::Commit(call) => Call::Commit(validation::required_unit(&call.unit_of_work_id)?),
        Wire::Back(call) => Call::BackOut(
            validation::required_unit(&call.unit_of_work_id)?,
            back_out_cause(call.cause, call.reject, call.release),
        ),
        Wire::Cancel(call) => Call::Cancel(call.call_id),
    })
}

fn open(call: v1::OpenCall) -> Result<Call, Failure> {
    let options = OpenOptions {
        input: input_use(call.input()),
        browse: call.browse,
        co_operative: call.co_operative,
        output: call.output,
        inquire: call.inquire,
        context: ContextUse {
            save_all: call.save_all_context,
            pass_identity: call.pass_identity_context,
            pass_all: call.pass_all_context,
            set_identity: call.set_identity_context,
            set_all: call.set_all_context,
        },
        fail_if_quiescing: call.fail_if_quiescing,
        set: call.set,
        may_delete: false,
        binding: match call.binding() {
            v1::Binding::Unspecified => None,
            v1::Binding::OnOpen => Some(Binding::Open),
            v1::Binding::NotFixed => Some(Binding::NotFixed),
            v1::Binding::OnGroup => Some(Binding::Group),
        },
    };
    Ok(
        match topics::named(&call.topic_object, &call.topic_string) {
            Some(name) => Call::OpenTopic(name, options),
            None => Call::Open(OpenCall {
                name: object_name(&call.queue, &call.object_queue_manager)?,
                options,
                dynamic_name: call.dynamic_queue,
                selector: call.selector,
            }),
        },
    )
}

/// A put; through a handle the names do not count.
pub(super) fn put(request: v1::PutRequest, handle: Option<HandleId>) -> Result<PutCall, Failure> {
    let object = match (
        handle,
        topics::named(&request.topic_object, &request.topic_string),
    ) {
        (Some(handle), _) => Object::Handle(handle),
        (None, Some(topic)) => Object::Topic(topic),
        (None, None) => Object::Named(object_name(&request.queue, &request.object_queue_manager)?),
    };
    let named = match &object {
        Object::Handle(_) | Object::Topic(_) => None,
        Object::Named(name) => Some(&name.queue),
    };
    let passed = HandleId(request.context_handle);
    let (context, fields) = match request.context() {
        v1::ContextOption::Unspecified => (Context::Default, ContextFields::None),
        v1::ContextOption::None => (Context::None, ContextFields::None),
        v1::ContextOption::PassIdentity => (Context::PassIdentity(passed), ContextFields::None),
        v1::ContextOption::PassAll => (Context::PassAll(passed), ContextFields::None),
        v1::ContextOption::SetIdentity => (Context::SetIdentity, ContextFields::Identity),
        v1::ContextOption::SetAll => (Context::SetAll, ContextFields::All),
    };
    let message = request.message.unwrap_or_default();
    let zero = Timestamp::from_millis(0);
    let mut parsed = convert::put_descriptor(message.descriptor.unwrap_or_default(), fields, zero)
        .map_err(|reason| failed(reason, named))?;
    if request.new_message_id {
        parsed.descriptor.message_id = MessageId::NONE;
    }
    Ok(PutCall {
        is_user_id_checked: false,
        repeat_age: None,
        expiry: parsed.descriptor.expires_at.map(|at| at.since(zero)),
        delay: Duration::from_millis(request.delivery_delay_ms),
        brief: false,
        put: Box::new(Put {
            object,
            descriptor: parsed.descriptor,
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
                deliver_at: None,
                warn_if_no_subscriptions: request.warn_if_no_subscriptions,
            },
            syncpoint: None,
            logical_order: false,
            token: unit(&request.unit_of_work_id),
        }),
    })
}

/// A get from `source`, or else from the queue that it names.
pub(super) fn get(
    request: v1::GetRequest,
    source: Option<Source>,
    receive: ReceiveLimit,
) -> Result<ReadCall<Get>, Failure> {
    let source = source.map_or_else(|| queue_name(&request.queue).map(Source::Queue), Ok)?;
    Ok(ReadCall {
        request: Get {
            matching: matching(
                &request.message_id,
                &request.correlation_id,
                &request.group_id,
                request.message_sequence_number,
            )?,
            all_messages_available: request.all_messages_available,
            length_max: length_max(request.length_max),
            response_max: receive.response_max(request.length_max),
            fail_if_quiescing: request.fail_if_quiescing,
            properties: property_option(request.properties()),
            ..Get::of(source)
        },
        selector: request.selector,
        wait: wait(request.wait_ms),
        token: request.message_token,
        convert: request.convert.map(representation),
        data_max: receive.data_max(request.length_max),
    })
}

/// The streaming browse. It has no receive limit, because a response that the client refuses loses nothing.
pub(super) fn browse(request: v1::BrowseRequest) -> Result<ReadCall<Browse>, Failure> {
    Ok(ReadCall {
        request: Browse {
            matching: matching(
                &request.message_id,
                &request.correlation_id,
                &request.group_id,
                request.message_sequence_number,
            )?,
            all_messages_available: request.all_messages_available,
            length_max: length_max(request.length_max),
            accept_truncated: true,
            fail_if_quiescing: request.fail_if_quiescing,
            properties: property_option(request.properties()),
            ..Browse::of(BrowseStep::First(queue_name(&request.queue)?))
        },
        selector: request.selector,
        wait: wait(request.wait_ms),
        token: Bytes::new(),
        convert: request.convert.map(representation),
        data_max: None,
    })
}

fn browse_step(call: v1::BrowseCall, receive: ReceiveLimit) -> Result<ReadCall<Browse>, Failure> {
    let handle = needed_handle(call.handle)?;
    let step = match call.step() {
        v1::BrowseStep::First => BrowseStep::FirstOf(handle),
        v1::BrowseStep::Next => BrowseStep::Next(handle),
        v1::BrowseStep::UnderCursor => BrowseStep::UnderCursor(handle),
        v1::BrowseStep::Unspecified => return Err(ReasonCode::OPTIONS_ERROR.into()),
    };
    Ok(ReadCall {
        request: Browse {
            matching: matching(
                &call.message_id,
                &call.correlation_id,
                &call.group_id,
                call.message_sequence_number,
            )?,
            logical_order: call.logical_order,
            all_messages_available: call.all_messages_available,
            length_max: length_max(call.length_max),
            accept_truncated: call.accept_truncated,
            marks: MarkOptions {
                unmarked: call.unmarked,
                mark: call.mark,
                mark_for_all: call.mark_for_all,
                unmark: call.unmark,
                unmark_for_all: call.unmark_for_all,
            },
            lock: call.lock,
            fail_if_quiescing: call.fail_if_quiescing,
            properties: property_option(call.properties()),
            ..Browse::of(step)
        },
        // It is the handle's.
        selector: String::new(),
        wait: match call.wait_unlimited {
            true => Wait::UntilCancelled,
            false => wait(call.wait_ms),
        },
        token: call.message_token,
        convert: call.convert.map(representation),
        data_max: receive.data_max(call.length_max),
    })
}

fn settle(call: v1::SettleCall) -> Result<SettleCall, Failure> {
    let id = unit(&call.unit_of_work_id);
    Ok(SettleCall {
        settlement: match call.settlement() {
            v1::Settlement::Unspecified => return Err(ReasonCode::OPTIONS_ERROR.into()),
            v1::Settlement::Commit => Settlement::Commit(id),
            v1::Settlement::BackOut => Settlement::BackOut(id),
            v1::Settlement::Join => Settlement::Join(id.ok_or(ReasonCode::UOW_NOT_AVAILABLE)?),
        },
        consumer: call.consumer,
        deliveries: call.deliveries.into_iter().map(Sequence::new).collect(),
        cause: back_out_cause(call.cause, call.reject, call.release),
        credit: call.credit,
    })
}

/// Why an application backs out, if it says so.
fn back_out_cause(text: String, rejected: bool, released: bool) -> Option<Box<BackOutCause>> {
    if text.is_empty() && !rejected && !released {
        return None;
    }
    let text = if text.is_empty() {
        "rejected".to_owned()
    } else {
        text
    };
    Some(Box::new(BackOutCause {
        text,
        rejected,
        released,
    }))
}

/// Match options: an id that is empty or all zeros matches any, as the number 0 does.
fn matching(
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

/// A unit-of-work id; empty or all zeros is none.
fn unit(id: &[u8]) -> Option<UnitOfWorkId> {
    UnitOfWorkId::from_slice(id).filter(|id| !id.is_none())
}

fn handle(number: u64) -> Option<HandleId> {
    (number != 0).then_some(HandleId(number))
}

fn needed_handle(number: u64) -> Result<HandleId, ReasonCode> {
    handle(number).ok_or(ReasonCode::HOBJ_ERROR)
}

/// A name that no queue can have is a queue that does not exist; what was sent is not repeated unless it is a name.
fn queue_name(text: &str) -> Result<QueueName, ReasonCode> {
    QueueName::new(text).map_err(|_| ReasonCode::UNKNOWN_OBJECT_NAME)
}

fn length_max(bytes: u32) -> Option<u32> {
    (bytes != 0).then_some(bytes)
}

fn wait(milliseconds: u32) -> Wait {
    Wait::For(Duration::from_millis(milliseconds.into()))
}

const fn representation(wanted: v1::Conversion) -> Representation {
    Representation {
        coded_character_set_id: wanted.coded_character_set_id,
        encoding: wanted.encoding,
    }
}

const fn input_use(wanted: v1::InputUse) -> Option<InputUse> {
    match wanted {
        v1::InputUse::Unspecified => None,
        v1::InputUse::AsQueueDefined => Some(InputUse::AsQueueDefined),
        v1::InputUse::Shared => Some(InputUse::Shared),
        v1::InputUse::Exclusive => Some(InputUse::Exclusive),
    }
}

const fn property_option(wanted: v1::PropertyOption) -> PropertyOption {
    match wanted {
        v1::PropertyOption::Unspecified => PropertyOption::AsQueueDefined,
        v1::PropertyOption::AsQueueDefinedInData => PropertyOption::AsQueueDefinedInData,
        v1::PropertyOption::InDescriptor => PropertyOption::InHandle,
        v1::PropertyOption::ForceHeader => PropertyOption::ForceHeader,
        v1::PropertyOption::Compatibility => PropertyOption::Compatibility,
        v1::PropertyOption::None => PropertyOption::None,
    }
}
