//! Calls as requests to the engine.

use ferrymq_engine::{
    BackOutCause, Browse, BrowseStep, ClientRequest, CloseOption, ContextUse, Failure, HandleId,
    InputUse, MarkOptions, MatchIds, OpenOptions, Request, Source,
};
use ferrymq_objects::{Authority, Binding};
use ferrymq_proto::v1::{self, session_call};
use ferrymq_types::{ReasonCode, UnitOfWorkId};

use super::{FOR_EVER, Session, failure};
use crate::answers::{CallUnit, Kind};
use crate::ids;
use crate::services::messaging::{
    Caller, matching, object_name, queue_name, selector, unit_of_work_id,
};
use crate::services::properties::property_option;
use crate::services::topics;

/// A call that is ready for the engine.
#[derive(Debug)]
pub(super) struct Asked {
    pub(super) call_id: u64,
    pub(super) kind: Kind,
    pub(super) unit: Option<CallUnit>,
    pub(super) request: Request,
}

/// An id that must be there.
fn needed(id: &[u8]) -> Result<UnitOfWorkId, Failure> {
    unit_of_work_id(id)?.ok_or_else(|| failure(ReasonCode::UOW_NOT_AVAILABLE))
}

fn handle(number: u64) -> Option<HandleId> {
    (number != 0).then_some(HandleId(number))
}

pub(super) fn needed_handle(number: u64) -> Result<HandleId, Failure> {
    handle(number).ok_or_else(|| failure(ReasonCode::HOBJ_ERROR))
}

/// How a queue is to be opened for input, if it is.
pub(super) fn input_use(wanted: i32) -> Result<Option<InputUse>, Failure> {
    match v1::InputUse::try_from(wanted) {
        Ok(v1::InputUse::Unspecified) => Ok(None),
        Ok(v1::InputUse::AsQueueDefined) => Ok(Some(InputUse::AsQueueDefined)),
        Ok(v1::InputUse::Shared) => Ok(Some(InputUse::Shared)),
        Ok(v1::InputUse::Exclusive) => Ok(Some(InputUse::Exclusive)),
        Err(_) => Err(failure(ReasonCode::OPTIONS_ERROR)),
    }
}

/// What an open needs for what it asks for.
fn wanted(call: &v1::OpenCall, input: Option<InputUse>) -> Vec<Authority> {
    let all = [
        (input.is_some(), Authority::Get),
        (call.browse, Authority::Browse),
        (call.output, Authority::Put),
        (call.inquire, Authority::Inquire),
        (call.set, Authority::Set),
        (call.pass_identity_context, Authority::PassIdentity),
        (call.pass_all_context, Authority::PassAll),
        (call.set_identity_context, Authority::SetIdentity),
        (call.set_all_context, Authority::SetAll),
    ];
    let asked = all.into_iter().filter(|(asked, _)| *asked);
    asked.map(|(_, authority)| authority).collect()
}

fn open(call: &v1::OpenCall, caller: &Caller) -> Result<Request, Failure> {
    let input = input_use(call.input)?;
    let options = OpenOptions {
        input,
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
        binding: match v1::Binding::try_from(call.binding) {
            Ok(v1::Binding::Unspecified) => None,
            Ok(v1::Binding::OnOpen) => Some(Binding::Open),
            Ok(v1::Binding::NotFixed) => Some(Binding::NotFixed),
            Ok(v1::Binding::OnGroup) => Some(Binding::Group),
            Err(_) => return Err(failure(ReasonCode::OPTIONS_ERROR)),
        },
    };
    if let Some(name) = topics::named(&call.topic_object, &call.topic_string) {
        let contexts = wanted(call, None);
        caller.may_publish(&name, &contexts)?;
        return Ok(Request::OpenTopic { name, options });
    }
    let name = object_name(&call.queue, &call.object_queue_manager)?;
    caller.may_open(&name, &wanted(call, input))?;
    if caller.makes_queue(&call.queue) {
        caller.may_name_queue(&call.dynamic_queue)?;
    }
    let options = OpenOptions {
        may_delete: caller.may_delete(&name),
        ..options
    };
    Ok(Request::Open {
        name,
        options,
        dynamic_name: Some(call.dynamic_queue.clone()),
        selector: selector(&call.selector)?,
    })
}

impl Session {
    fn browse(&self, call: v1::BrowseCall) -> Result<(Kind, Request), Failure> {
        let handle = needed_handle(call.handle)?;
        let step = match v1::BrowseStep::try_from(call.step) {
            Ok(v1::BrowseStep::First) => BrowseStep::FirstOf(handle),
            Ok(v1::BrowseStep::Next) => BrowseStep::Next(handle),
            Ok(v1::BrowseStep::UnderCursor) => BrowseStep::UnderCursor(handle),
            Ok(v1::BrowseStep::Unspecified) | Err(_) => {
                return Err(failure(ReasonCode::OPTIONS_ERROR));
            }
        };
        let matching = matching(
            &call.message_id,
            &call.correlation_id,
            &call.group_id,
            call.message_sequence_number,
        )
        .map_err(failure)?;
        let caller = &self.caller;
        let reading = caller.reading(call.convert, call.length_max, call.accept_truncated);
        let request = Request::Browse(Browse {
            matching: MatchIds {
                sequence: caller.place_of(&call.message_token).map_err(failure)?,
                ..matching
            },
            // It is the handle's.
            selector: None,
            step,
            logical_order: call.logical_order,
            all_messages_available: call.all_messages_available,
            wait_until: if call.wait_unlimited {
                Some(FOR_EVER)
            } else {
                caller.wait_until(call.wait_ms, None)
            },
            length_max: reading.length_max,
            accept_truncated: reading.accept_truncated,
            marks: MarkOptions {
                unmarked: call.unmarked,
                mark: call.mark,
                mark_for_all: call.mark_for_all,
                unmark: call.unmark,
                unmark_for_all: call.unmark_for_all,
            },
            lock: call.lock,
            fail_if_quiescing: call.fail_if_quiescing,
            properties: property_option(call.properties).map_err(failure)?,
        });
        Ok((Kind::Browse(reading), request))
    }

    fn get(&self, call: v1::GetCall) -> Result<(Kind, Request), Failure> {
        let options_error = || failure(ReasonCode::OPTIONS_ERROR);
        let get = call.get.ok_or_else(options_error)?;
        let syncpoint = self.caller.unit_ids.parse(&call.syncpoint)?;
        let source = match (handle(call.handle), call.under_cursor) {
            (None, false) => Source::Queue(queue_name(&get.queue)?),
            (None, true) => return Err(options_error()),
            (Some(handle), false) => Source::Handle(handle),
            (Some(handle), true) => Source::UnderCursor(handle),
        };
        let mut request = self.caller.get(&get, source, syncpoint, None)?;
        request.accept_truncated = call.accept_truncated;
        request.syncpoint_if_persistent = call.syncpoint_if_persistent;
        request.logical_order = call.logical_order;
        if call.wait_unlimited {
            request.wait_until = Some(FOR_EVER);
        }
        let length_max = get.length_max;
        let reading = self
            .caller
            .reading(get.convert, length_max, call.accept_truncated);
        Ok((Kind::Get(reading), Request::Get(request)))
    }

    /// The request of a call.
    pub(super) fn request(
        &self,
        call_id: u64,
        call: session_call::Call,
        unit: Option<CallUnit>,
    ) -> Result<Asked, Failure> {
        let (kind, request) = match call {
            session_call::Call::Begin(begin) => {
                // Named here if the client did not, so that the answer can name it.
                let id = match unit_of_work_id(&begin.unit_of_work_id)? {
                    Some(id) => id,
                    None => ids::random_unit_of_work()?,
                };
                self.calls().units.begin(id, call_id);
                (
                    Kind::Begin(id),
                    Request::Begin {
                        id: self.caller.unit_ids.engine_id(id),
                    },
                )
            }
            session_call::Call::Put(call) => {
                let put = call.put.ok_or_else(|| failure(ReasonCode::MD_ERROR))?;
                let kind = if call.brief {
                    Kind::BriefPut
                } else {
                    Kind::Put
                };
                let syncpoint = self.caller.unit_ids.parse(&call.syncpoint)?;
                let handle = handle(call.handle);
                let request = self
                    .caller
                    .put(put, handle, syncpoint, call.logical_order)?;
                (kind, request)
            }
            session_call::Call::Get(call) => self.get(call)?,
            session_call::Call::Open(call) => {
                let request = open(&call, &self.caller)?;
                if self.caller.makes_queue(&call.queue) {
                    self.calls().making.insert(call_id);
                }
                (Kind::Open, request)
            }
            session_call::Call::Close(call) => {
                let handle = needed_handle(call.handle)?;
                let option = match v1::CloseOption::try_from(call.option) {
                    Ok(v1::CloseOption::Unspecified) => CloseOption::None,
                    Ok(v1::CloseOption::Delete) => CloseOption::Delete,
                    Ok(v1::CloseOption::DeletePurge) => CloseOption::DeletePurge,
                    Ok(v1::CloseOption::KeepSubscription) => CloseOption::KeepSubscription,
                    Ok(v1::CloseOption::RemoveSubscription) => CloseOption::RemoveSubscription,
                    Err(_) => return Err(failure(ReasonCode::OPTIONS_ERROR)),
                };
                (Kind::Done, Request::Close { handle, option })
            }
            session_call::Call::Subscribe(call) => {
                let call = topics::unpadded(call);
                self.caller.may_subscribe(&call)?;
                selector(&call.selector)?;
                let wanted = Box::new(topics::wanted(call)?);
                (Kind::Subscribe, Request::Subscribe(wanted))
            }
            session_call::Call::RequestPublications(call) => {
                let handle = needed_handle(call.handle)?;
                (Kind::Publications, Request::RequestPublications { handle })
            }
            session_call::Call::Unlock(call) => {
                let handle = needed_handle(call.handle)?;
                (Kind::Done, Request::Unlock { handle })
            }
            session_call::Call::Browse(call) => self.browse(call)?,
            session_call::Call::Commit(commit) => {
                let id = needed(&commit.unit_of_work_id)?;
                let failures = self.calls().units.end(id);
                let commit = ClientRequest::Commit {
                    id: self.caller.unit_ids.engine_id(id),
                    failures_seen: failures.reported,
                    failures_outside: failures.outside_engine,
                };
                (Kind::Done, Request::Client(commit))
            }
            session_call::Call::Back(back) => {
                let id = needed(&back.unit_of_work_id)?;
                let cause = back_out_cause(back.cause, back.reject, back.release);
                self.calls().units.end(id);
                let id = self.caller.unit_ids.engine_id(id);
                (
                    Kind::Done,
                    Request::Client(ClientRequest::BackOut { id, cause }),
                )
            }
            session_call::Call::Settle(settle) => (Kind::Done, self.settle(&settle)?),
            session_call::Call::Inquire(call) => {
                let handle = handle(call.handle);
                if handle.is_none() {
                    self.caller.may_inquire()?;
                }
                self.calls().inquiries.insert(call_id, call.names);
                (Kind::Inquire, Request::Inquire { handle })
            }
            // These are no requests of their own.
            session_call::Call::Set(_)
            | session_call::Call::Consume(_)
            | session_call::Call::Credit(_)
            | session_call::Call::Cancel(_)
            | session_call::Call::Chunk(_) => {
                return Err(failure(ReasonCode::OPTIONS_ERROR));
            }
        };
        if let Some(unit) = unit {
            self.calls().units.call_accepted(unit);
        }
        Ok(Asked {
            call_id,
            kind,
            unit,
            request,
        })
    }
}

/// Why an application backs out, if it says so.
pub(super) fn back_out_cause(
    text: String,
    rejected: bool,
    released: bool,
) -> Option<Box<BackOutCause>> {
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
