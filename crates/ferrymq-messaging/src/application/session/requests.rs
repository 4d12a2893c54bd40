//! Calls as requests to the engine.

use ferrymq_engine::{BranchId, CloseOption, Failure, HandleId, Reply, Request, request};
use ferrymq_objects::{Action, Attributes};
use ferrymq_runtime::answers::{CallTag, CallUnit, Kind};
use ferrymq_runtime::engine_thread::handle::unexpected;
use ferrymq_runtime::ids;

use super::Session;
use crate::application::Call;

/// A call that is ready for the engine.
#[derive(Debug)]
pub(super) struct Asked {
    pub(super) tag: CallTag,
    pub(super) lane: u16,
    pub(super) request: Request,
    /// The messages that a [`Call::BrowsePage`] asks for.
    pub(super) page: Option<u32>,
}

impl Session {
    pub(super) fn request(
        &self,
        call_id: u64,
        call: Call,
        unit: Option<CallUnit>,
    ) -> Result<Asked, Failure> {
        let caller = &self.caller;
        let page = match &call {
            Call::BrowsePage(_, messages) => Some(*messages),
            _ => None,
        };
        let (kind, request) = match call {
            Call::Open(call) => {
                let (request, makes_queue) = caller.open(call)?;
                (Kind::Open { makes_queue }, request)
            }
            Call::OpenTopic(name, options) => (Kind::Done, caller.open_topic(name, options)?),
            Call::Close(handle, option) => {
                self.calls().exclusive.closed(handle);
                // With another option the close of such a handle fails.
                if matches!(option, CloseOption::None) {}
                (Kind::Done, request::Close { handle, option }.into())
            }
            Call::Subscribe(call) => (Kind::Done, caller.subscribe(call)?),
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
        let tag = CallTag {
            unit,
            ..CallTag::new(call_id, kind)
        };
        Ok(Asked {
            tag,
            lane: self.parked.lane(),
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
            Call::Subscribe(_) | Call::RequestPublications(_) => {
                let objects = self.caller.definitions();
                objects.attributes.uniform_cluster().is_some()
            }
            Call::Close(handle, _) => self.calls().with_destination.contains(handle),
            _ => false,
        }
    }

    /// Performs a call that takes several requests. Later calls wait for it.
    pub(super) async fn perform(&self, call: Call) -> Result<Reply, Failure> {
        let caller = &self.caller;
        match call {
            Call::Set(handle, attributes) => self.set(handle, attributes).await?,
            Call::CreateQueue {
                name,
                model,
                wanted,
            } => caller.create_queue(name, model, wanted).await?,
            Call::Subscribe(call) => {
                let reply = caller.subscribe_in_cluster(call).await?;
                if let Reply::Subscribed(new) = &reply
                    && new.queue.is_none()
                {
                    self.calls().with_destination.insert(new.handle);
                }
                return Ok(reply);
            }
            Call::RequestPublications(handle) => {
                let given = caller.request_in_cluster(handle).await?;
                return Ok(Reply::PublicationsGiven(given));
            }
            Call::Close(handle, option) => {
                let warning = caller.close_with_destination(handle, option).await?;
                self.calls().with_destination.remove(&handle);
                return Ok(Reply::Closed(warning));
            }
            Call::AttachSubscription(wanted) => {
                let subscribed = caller.attach_subscription(*wanted).await?;
                return Ok(Reply::Subscribed(Box::new(subscribed)));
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
