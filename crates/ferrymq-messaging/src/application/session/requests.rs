//! Calls as requests to the engine.

use std::sync::Arc;

use ferrymq_engine::{BranchId, Failure, HandleId, Object, Reply, Request, request};
use ferrymq_objects::{Action, Attributes};
use ferrymq_runtime::answers::{Basis, CallTag, CallUnit, Kind};
use ferrymq_runtime::engine_thread::handle::unexpected;
use ferrymq_runtime::ids;

use super::Session;
use super::claims::{Claim, Target, basis_of};
use crate::application::Call;
use crate::application::caller::to_subscribe;
use crate::application::subscriptions::{is_by_name_alone, to_attach};

/// A call that is ready for the engine.
#[derive(Debug)]
pub(super) struct Asked {
    pub(super) tag: CallTag,
    pub(super) lane: u16,
    pub(super) request: Request,
    /// The messages that a [`Call::BrowsePage`] asks for.
    pub(super) page: Option<u32>,
    pub(super) claim: Option<Box<Claim>>,
}

impl Session {
    pub(super) fn request(
        &self,
        call_id: u64,
        call: Call,
        unit: Option<CallUnit>,
    ) -> Result<Asked, Failure> {
        let (caller, round) = (&self.caller, self.round());
        let page = match &call {
            Call::BrowsePage(_, messages) => Some(*messages),
            _ => None,
        };
        let may_publish = match &call {
            Call::OpenTopic(..) => true,
            Call::Open(open) => caller.definitions().topic_alias(&open.name.queue).is_some(),
            Call::Put(call) => matches!(call.put.object, Object::Topic(_)),
            _ => false,
        };
        if may_publish {
            self.fan_out.get_or_init(Arc::default);
        }
        let (kind, request) = match call {
            Call::Open(call) => {
                let (request, makes_queue) = caller.open(call)?;
                (Kind::Open { makes_queue }, request)
            }
            Call::OpenTopic(name, options) => (Kind::Done, caller.open_topic(name, options)?),
            Call::Close(handle, option) => {
                self.calls().exclusive.closed(handle);
                (Kind::Done, request::Close { handle, option }.into())
            }
            Call::Subscribe(call) => (Kind::Done, caller.subscribe(call, None)?),
            Call::RequestPublications(handle) => {
                (Kind::Done, request::RequestPublications { handle }.into())
            }
            Call::Inquire(handle, names) => {
                let inquire = match handle {
                    Some(handle) => request::Inquire { handle }.into(),
                    None => {
                        caller.may_inquire()?;
                        request::InquireQueueManager.into()
                    }
                };
                self.calls().inquiries.insert(call_id, names);
                (Kind::Inquire, inquire)
            }
            Call::Put(call) => {
                let kind = if call.brief {
                    Kind::BriefPut
                } else {
                    Kind::Done
                };
                (kind, caller.put_request(call)?)
            }
            Call::Get(call) => {
                let (get, reading) = caller.get_request(call)?;
                (Kind::Get(reading), Request::Get(get))
            }
            Call::Browse(call) | Call::BrowsePage(call, _) => {
                let (browse, reading) = caller.browse_request(call)?;
                (Kind::Browse(reading), Request::Browse(browse))
            }
            Call::Unlock(handle) => (Kind::Done, request::Unlock { handle }.into()),
            Call::Settle(call) => (Kind::Done, self.settle(call)?),
            Call::Return {
                consumer,
                deliveries,
                perhaps_shown,
            } => {
                let request = request::ReturnDeliveries {
                    of: self.unit_of(consumer)?,
                    messages: Some(deliveries),
                    perhaps_shown,
                };
                (Kind::Done, request.into())
            }
            Call::Begin(id) => {
                let id = id.map_or_else(ids::random_unit_of_work, Ok)?;
                self.calls().units.begin(id, call_id);
                let scoped = caller.unit_ids.engine_id(id);
                (Kind::Begin(id), request::Begin { id: scoped }.into())
            }
            Call::Commit(id) => {
                let commit = request::Commit {
                    id: caller.unit_ids.engine_id(id),
                    failures: Some(self.calls().units.end(id)),
                };
                (Kind::Done, commit.into())
            }
            Call::Prepare(id, xid) => {
                let prepare = request::Prepare {
                    id: caller.unit_ids.engine_id(id),
                    failures: self.calls().units.end(id),
                    branch: Box::new(BranchId::new(caller.user(), xid)),
                };
                (Kind::Done, prepare.into())
            }
            Call::Merge(id, into) => {
                let failures = (id != into).then(|| self.calls().units.end(id));
                let merge = request::Merge {
                    id: caller.unit_ids.engine_id(id),
                    failures: failures.unwrap_or_default(),
                    into: caller.unit_ids.engine_id(into),
                };
                (Kind::Done, merge.into())
            }
            Call::EndBranch(xid, end) => {
                let branch = Box::new(BranchId::new(caller.user(), xid));
                (Kind::Done, request::EndBranch(branch, end).into())
            }
            Call::BackOut(id, cause) => {
                self.calls().units.end(id);
                let id = caller.unit_ids.engine_id(id);
                let back_out = request::BackOut { id, cause };
                (Kind::Done, back_out.into())
            }
            Call::Invalid { why, .. } => return Err(why),
            // `hand_over` has taken the calls that are no single request.
            _ => return Err(unexpected()),
        };
        let basis = basis_of(&request);
        if let Some(Basis::Handle(handle)) = basis {
            self.check_handle(handle)?;
        }
        let tag = CallTag {
            unit,
            basis,
            ..CallTag::new(call_id, kind)
        };
        Ok(Asked {
            tag,
            lane: self.parked.lane(),
            claim: self.claim_of(&request, round),
            request,
            page,
        })
    }

    /// Whether a call is for [`Self::perform`]. Those on subscriptions must follow the publications that other members have accepted.
    pub(super) fn takes_several_requests(&self, call: &Call) -> bool {
        match call {
            Call::Set(..)
            | Call::CreateQueue { .. }
            | Call::AttachSubscription(_)
            | Call::FindSubscription(_)
            | Call::Unsubscribe(_) => true,
            Call::Subscribe(call) => is_by_name_alone(call) || self.caller.is_member(),
            Call::RequestPublications(_) => self.caller.is_member(),
            Call::Close(handle, _) => self.calls().with_destination.contains(handle),
            _ => false,
        }
    }

    /// Performs a call that takes several requests. Later calls wait for it.
    pub(super) async fn perform(&self, call: Call) -> Result<Reply, Failure> {
        let (caller, round) = (&self.caller, self.round());
        let topic_claim = |wanted| Claim::new(Target::Topic(String::new()), wanted, round);
        if let Call::Set(handle, _) | Call::RequestPublications(handle) = &call {
            self.check_handle(*handle)?;
        }
        match call {
            Call::Set(handle, attributes) => self.set(handle, attributes).await?,
            Call::CreateQueue {
                name,
                model,
                wanted,
            } => caller.create_queue(name, model, wanted).await?,
            Call::Subscribe(call) => {
                let claim = topic_claim(to_subscribe(&call));
                let reply = caller.subscribe_in_steps(call).await?;
                if let Reply::Subscribed(new) = &reply
                    && new.queue.is_none()
                    && caller.is_member()
                {
                    self.calls().with_destination.insert(new.handle);
                }
                self.keep_claim(claim, &reply);
                return Ok(reply);
            }
            Call::RequestPublications(handle) => {
                let given = caller.request_in_cluster(handle).await?;
                return Ok(Reply::PublicationsGiven(given));
            }
            Call::Close(handle, option) => {
                let warning = caller.close_with_destination(handle, option).await?;
                self.calls().with_destination.remove(&handle);
                self.calls().claims.remove(&Basis::Handle(handle));
                return Ok(Reply::Closed(warning));
            }
            Call::AttachSubscription(wanted) => {
                let claim = topic_claim(to_attach(&wanted).to_vec());
                let subscribed = caller.attach_subscription(*wanted).await?;
                let reply = Reply::Subscribed(Box::new(subscribed));
                self.keep_claim(claim, &reply);
                return Ok(reply);
            }
            Call::FindSubscription(name) => {
                let found = Box::new(caller.find_subscription(&name).await?);
                return Ok(Reply::Subscription(found));
            }
            Call::Unsubscribe(name) => caller.unsubscribe(&name).await?,
            _ => return Err(unexpected()),
        }
        Ok(Reply::Done)
    }

    /// `MQSET`: the engine checks it and changes a dynamic queue; a queue that a command defined is altered by one.
    async fn set(&self, handle: HandleId, attributes: Attributes) -> Result<(), Failure> {
        let (caller, request) = (&self.caller, request::Set { handle, attributes });
        let Some(alteration) = caller.connection.ask(request).await? else {
            return Ok(());
        };
        let name = alteration.name.to_string();
        let action = Action::Alter {
            kind: alteration.kind,
            name: name.clone(),
            attributes: alteration.attributes,
        };
        let queue_managers = caller.replication.queue_managers();
        let altered = queue_managers.alter(caller.queue_manager_name(), action);
        altered.await.map_err(|why| Failure::new(why, Some(name)))
    }
}
