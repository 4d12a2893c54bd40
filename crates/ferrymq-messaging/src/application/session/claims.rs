//! The authority on which the handles and waiting reads of a session rest. It is checked again after a change of definitions.
//!
//! A reader that fails the check ends at once. Any other handle is checked at its next use, and is usable again once it passes.

use std::collections::BTreeMap;

use ferrymq_engine::{
    BrowseStep, CloseOption, Failure, HandleId, Object, ObjectName, Reply, Request, Source, request,
};
use ferrymq_objects::Authority;
use ferrymq_runtime::answers::Basis;
use ferrymq_runtime::sessions::Recheck;
use ferrymq_types::ReasonCode;

use super::source::is_nothing;
use super::{Calls, Session};
use crate::application::caller::{to_open, to_open_topic, to_subscribe};
use crate::application::read::browsed_queue;

const READING: [Authority; 4] = [
    Authority::Get,
    Authority::Browse,
    Authority::Subscribe,
    Authority::Resume,
];

#[derive(Debug, Clone)]
pub(super) enum Target {
    Queue(ObjectName),
    Topic(String),
}

/// What an open or a read by name was allowed.
#[derive(Debug, Clone)]
pub(super) struct Claim {
    target: Target,
    wanted: Vec<Authority>,
    /// The [round](ferrymq_runtime::sessions::Sessions::round) that was read before its last successful check.
    round: u64,
    /// It belongs to an open that is not answered yet, and is checked with the reply.
    awaits_handle: bool,
    /// Why it has ended.
    refusal: Option<Failure>,
}

pub(super) type Claims = BTreeMap<Basis, Claim>;

impl Claim {
    pub(super) const fn new(target: Target, wanted: Vec<Authority>, round: u64) -> Self {
        Self {
            target,
            wanted,
            round,
            awaits_handle: true,
            refusal: None,
        }
    }

    pub(super) const fn round(&self) -> u64 {
        self.round
    }
}

/// The handle that a request uses.
pub(super) fn basis_of(request: &Request) -> Option<Basis> {
    let handle = match request {
        Request::Put(put) => match put.object {
            Object::Handle(handle) => handle,
            Object::Named(_) | Object::Topic(_) => return None,
        },
        Request::Get(get) => match get.source {
            Source::Handle(handle) | Source::UnderCursor(handle) => handle,
            Source::Queue(_) => return None,
        },
        Request::Browse(browse) => match browse.step {
            BrowseStep::FirstOf(it) | BrowseStep::Next(it) | BrowseStep::UnderCursor(it) => it,
            BrowseStep::First(_) | BrowseStep::After(..) => return None,
        },
        Request::Close(request::Close {
            handle,
            option: CloseOption::None | CloseOption::KeepSubscription,
        }) => return Some(Basis::Closing(*handle)),
        Request::Close(request::Close { handle, .. })
        | Request::Unlock(request::Unlock { handle })
        | Request::Inquire(request::Inquire { handle })
        | Request::RequestPublications(request::RequestPublications { handle }) => *handle,
        _ => return None,
    };
    Some(Basis::Handle(handle))
}

impl Session {
    /// Read this before the check whose result becomes a claim.
    pub(super) fn round(&self) -> u64 {
        self.caller.queue_manager().sessions().round()
    }

    /// The claim of an allowed request that gives a handle or waits. The creator of a dynamic queue needs none.
    pub(super) fn claim_of(&self, request: &Request, round: u64) -> Option<Box<Claim>> {
        let queue = |name: &_| Target::Queue(ObjectName::local(Clone::clone(name)));
        let (target, wanted) = match request {
            Request::Open(open) if !self.caller.is_model(&open.name.queue) => {
                (Target::Queue(open.name.clone()), to_open(&open.options))
            }
            Request::OpenTopic(open) => {
                let objects = self.caller.definitions();
                let topic = objects.resolve_topic(&open.name.object, &open.name.string);
                let topic = Target::Topic(topic.ok()?.to_string());
                (topic, to_open_topic(&open.options))
            }
            // The reply has its topic.
            Request::Subscribe(call) => (Target::Topic(String::new()), to_subscribe(call)),
            Request::Get(get) if get.wait_until.is_some() => match &get.source {
                Source::Queue(name) => (queue(name), vec![Authority::Get]),
                Source::Handle(_) | Source::UnderCursor(_) => return None,
            },
            Request::Browse(browse) if browse.wait_until.is_some() => {
                (queue(browsed_queue(&browse.step)?), vec![Authority::Browse])
            }
            _ => return None,
        };
        Some(Box::new(Claim {
            awaits_handle: !matches!(request, Request::Get(_) | Request::Browse(_)),
            ..Claim::new(target, wanted, round)
        }))
    }

    /// Makes the handles of a reply rest on a claim.
    pub(super) fn keep_claim(&self, mut claim: Claim, reply: &Reply) {
        let handles = match reply {
            Reply::Opened(opened) => [Some(opened.handle), None],
            Reply::Subscribed(new) => {
                claim.target = Target::Topic(new.topic.clone());
                [Some(new.handle), new.queue.as_ref().map(|it| it.handle)]
            }
            _ => return,
        };
        claim.awaits_handle = false;
        let claims = handles.into_iter().flatten();
        let claims = claims.map(|handle| (Basis::Handle(handle), claim.clone()));
        self.calls().claims.extend(claims);
        self.recheck_since(claim.round);
    }

    /// Repeats the checks if the definitions have changed since `round`, because that pass may have missed a new claim.
    pub(super) fn recheck_since(&self, round: u64) {
        if round != self.round() {
            self.recheck();
        }
    }

    fn check_claim(&self, basis: Basis, claim: &Claim) -> Result<(), Failure> {
        if let Some(refusal) = &claim.refusal {
            return Err(refusal.clone());
        }
        let (round, asker) = (self.round(), &self.caller.client.asker);
        let queue_manager = self.caller.queue_manager();
        match &claim.target {
            Target::Queue(name) => asker.may_open(queue_manager, name, &claim.wanted)?,
            Target::Topic(topic) => asker.may_topic(queue_manager, topic, &claim.wanted)?,
        }
        if let Some(claim) = self.calls().claims.get_mut(&basis) {
            claim.round = round;
        }
        Ok(())
    }

    /// 2035 if the open of a handle would be refused now.
    pub(super) fn check_handle(&self, handle: HandleId) -> Result<(), Failure> {
        let (basis, round) = (Basis::Handle(handle), self.round());
        let claim = match self.calls().claims.get(&basis) {
            Some(claim) if claim.round != round || claim.refusal.is_some() => claim.clone(),
            Some(_) | None => return Ok(()),
        };
        self.check_claim(basis, &claim)
    }

    fn end_claim(&self, calls: &mut Calls, basis: Basis, why: Failure) {
        let Some(claim) = calls.claims.get_mut(&basis) else {
            return;
        };
        let was_open = claim.refusal.replace(why).is_none();
        match basis {
            // An earlier cancellation may have overtaken the request.
            Basis::Request(id) => self.caller.connection.cancel(id),
            Basis::Handle(handle) if was_open => {
                calls.exclusive.closed(handle);
                calls.with_destination.remove(&handle);
                let option = CloseOption::None;
                (self.caller.connection).tell(request::Close { handle, option });
            }
            Basis::Handle(_) | Basis::Closing(_) => {}
        }
    }

    /// Follows the reply to a call with a `basis`, and gives 2035 as the cause if that has ended.
    pub(super) fn follow_reply(&self, basis: Basis, reply: &mut Result<Reply, Failure>) {
        let is_closed =
            |why: &Failure| [ReasonCode::HOBJ_ERROR, ReasonCode::Q_DELETED].contains(&why.reason);
        match (basis, &*reply) {
            (Basis::Request(_), _) => {
                let claim = self.calls().claims.remove(&basis);
                match (claim, &*reply) {
                    (
                        Some(Claim {
                            refusal: Some(why), ..
                        }),
                        _,
                    ) if is_nothing(reply) => *reply = Err(why),
                    (Some(claim), Ok(reply)) => self.keep_claim(claim, reply),
                    (_, _) => {}
                }
            }
            (Basis::Closing(handle) | Basis::Handle(handle), Ok(Reply::Closed(_))) => {
                self.calls().claims.remove(&Basis::Handle(handle));
            }
            (Basis::Closing(handle), Err(why)) if is_closed(why) => {
                if self.calls().claims.remove(&Basis::Handle(handle)).is_some() {
                    *reply = Ok(Reply::Closed(ReasonCode::NONE));
                }
            }
            (Basis::Handle(_), Err(why)) if is_closed(why) => {
                let calls = self.calls();
                if let Some(why) = calls.claims.get(&basis).and_then(|it| it.refusal.clone()) {
                    *reply = Err(why);
                }
            }
            (_, _) => {}
        }
    }
}

impl Recheck for Session {
    fn user(&self) -> &ferrymq_authority::User {
        &self.caller.client.asker.user
    }

    fn recheck(&self) {
        let round = self.round();
        let is_due = |claim: &Claim| {
            !claim.awaits_handle
                && claim.round != round
                && claim.wanted.iter().any(|it| READING.contains(it))
        };
        let due: Vec<(Basis, Claim)> = (self.calls().claims.iter())
            .filter(|(_, claim)| is_due(claim))
            .map(|(basis, claim)| (*basis, claim.clone()))
            .collect();
        for (basis, claim) in due {
            if let Err(why) = self.check_claim(basis, &claim) {
                self.end_claim(&mut self.calls(), basis, why);
            }
        }
    }
}
