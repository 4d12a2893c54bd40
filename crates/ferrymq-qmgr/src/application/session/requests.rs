//! Calls as requests to the engine.

use ferrymq_engine::{
    BranchId, ClientReply, ClientRequest, CloseOption, Failure, HandleId, Reply, Request,
};
use ferrymq_objects::{Action, Attributes};

use super::Session;
use crate::answers::{CallUnit, Kind};
use crate::application::Call;
use crate::engine_thread::handle::unexpected;
use crate::ids;

/// A call that is ready for the engine.
#[derive(Debug)]
pub(super) struct Asked {
    pub(super) call_id: u64,
    pub(super) kind: Kind,
    pub(super) unit: Option<CallUnit>,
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
                if matches!(option, CloseOption::None) {
                    self.calls().outbound.remove(&handle);
                }
                (Kind::Done, Request::Close { handle, option })
            }
            Call::Subscribe(call) => (Kind::Done, caller.subscribe(call)?),
            Call::RequestPublications(handle) => {
                (Kind::Done, Request::RequestPublications { handle })
            }
            Call::Inquire(handle, names) => {
                if handle.is_none() {
                    caller.may_inquire()?;
                }
                self.calls().inquiries.insert(call_id, names);
                (Kind::Inquire, Request::Inquire { handle })
            }
            Call::Put(call) => {
                let kind = if call.brief {
                    Kind::BriefPut
                } else {
                    Kind::Done
                };
                let topics = self.check_outbound(&call.put.object)?;
                (kind, caller.put_request(call, topics)?)
            }
            Call::Get(call) => {
                let (get, reading) = caller.get_request(call)?;
                (Kind::Get(reading), Request::Get(get))
            }
            Call::Browse(call) | Call::BrowsePage(call, _) => {
                let (browse, reading) = caller.browse_request(call)?;
                (Kind::Browse(reading), Request::Browse(browse))
            }
            Call::Unlock(handle) => (Kind::Done, Request::Unlock { handle }),
            Call::Settle(call) => (Kind::Done, self.settle(call)?),
            Call::Return {
                consumer,
                deliveries,
                perhaps_shown,
            } => {
                let request = ClientRequest::ReturnDeliveries {
                    of: self.unit_of(consumer)?,
                    messages: Some(deliveries),
                    perhaps_shown,
                };
                (Kind::Done, Request::Client(request))
            }
            Call::Begin(id) => {
                let id = id.map_or_else(ids::random_unit_of_work, Ok)?;
                self.calls().units.begin(id, call_id);
                let scoped = caller.unit_ids.engine_id(id);
                (Kind::Begin(id), Request::Begin { id: scoped })
            }
            Call::Commit(id) => {
                let failures = self.calls().units.end(id);
                let commit = ClientRequest::Commit {
                    id: caller.unit_ids.engine_id(id),
                    failures_seen: failures.reported,
                    failures_outside: failures.outside_engine,
                };
                (Kind::Done, Request::Client(commit))
            }
            Call::Prepare(id, xid) => {
                let failures = self.calls().units.end(id);
                let prepare = ClientRequest::Prepare {
                    id: caller.unit_ids.engine_id(id),
                    failures_seen: failures.reported,
                    failures_outside: failures.outside_engine,
                    branch: Box::new(BranchId::new(caller.user(), xid)),
                };
                (Kind::Done, Request::Client(prepare))
            }
            Call::EndBranch(xid, end) => {
                let branch = Box::new(BranchId::new(caller.user(), xid));
                (
                    Kind::Done,
                    Request::Client(ClientRequest::EndBranch(branch, end)),
                )
            }
            Call::BackOut(id, cause) => {
                self.calls().units.end(id);
                let id = caller.unit_ids.engine_id(id);
                let back_out = ClientRequest::BackOut { id, cause };
                (Kind::Done, Request::Client(back_out))
            }
            Call::Invalid { why, .. } => return Err(why),
            // These are no requests of their own.
            Call::Set(..)
            | Call::Consume(_)
            | Call::Prefetch(_)
            | Call::Fetch { .. }
            | Call::Interrupt(_)
            | Call::Leave { .. }
            | Call::CreateQueue { .. }
            | Call::AttachSubscription(_)
            | Call::FindSubscription(_)
            | Call::Unsubscribe(_)
            | Call::Credit { .. }
            | Call::Cancel(_)
            | Call::Lane(_)
            | Call::Upload(..)
            | Call::Chunk(_) => return Err(unexpected()),
        };
        Ok(Asked {
            call_id,
            kind,
            unit,
            lane: self.parked.lane(),
            request,
            page,
        })
    }

    /// Whether a call must follow the publications that other members have accepted.
    pub(super) fn awaits_publications(&self, call: &Call) -> bool {
        match call {
            Call::Close(handle, _) => self.calls().with_destination.contains(handle),
            _ => self
                .caller
                .definitions()
                .attributes
                .uniform_cluster()
                .is_some(),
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
            Call::RequestPublications(handle) => return caller.request_in_cluster(handle).await,
            Call::Close(handle, option) => {
                let reply = caller.close_with_destination(handle, option).await?;
                self.calls().with_destination.remove(&handle);
                return Ok(reply);
            }
            Call::AttachSubscription(wanted) => {
                let subscribed = caller.attach_subscription(*wanted).await?;
                return Ok(Reply::Subscribed(Box::new(subscribed)));
            }
            Call::FindSubscription(name) => {
                let found = Box::new(caller.find_subscription(&name).await?);
                return Ok(Reply::Client(ClientReply::Subscription(found)));
            }
            Call::Unsubscribe(name) => caller.unsubscribe(&name).await?,
            _ => return Err(unexpected()),
        }
        Ok(Reply::Done)
    }

    /// `MQSET`: the engine checks it and changes a dynamic queue; a queue that a command defined is altered by one.
    async fn set(&self, handle: HandleId, attributes: Attributes) -> Result<(), Failure> {
        let (caller, request) = (&self.caller, Request::Set { handle, attributes });
        match caller.connection.ask(request).await? {
            Reply::Done => Ok(()),
            Reply::Alter {
                kind,
                name,
                attributes,
            } => {
                let name = name.to_string();
                let action = Action::Alter {
                    kind,
                    name: name.clone(),
                    attributes,
                };
                let altered = caller
                    .queue_managers
                    .alter(caller.queue_manager_name(), action);
                altered.await.map_err(|reason| Failure {
                    reason,
                    object: Some(name),
                })
            }
            _ => Err(unexpected()),
        }
    }
}
