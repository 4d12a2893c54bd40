//! When a JMS connection can be sent to another member of its uniform cluster. The client restores its links there.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use ferrymq_amqp::{Error, Event, LinkId};
use ferrymq_cluster::presence::lacks_space;
use ferrymq_engine::Put;
use ferrymq_proto::status::CallError;
use ferrymq_types::ReasonCode;

use super::calls::Pending;
use super::departure::Departure;
use super::{Bridge, Peer};
use crate::amqp::group::Visit;
use crate::amqp::repeats::{Repeats, is_opening};
use crate::amqp::{error_of, try_again};
use crate::application::Caller;

#[derive(Debug, Default)]
pub(super) struct Moves {
    visit: Option<Visit>,
    /// The client has sent or asked for a message, so it is not restoring its links.
    is_in_use: bool,
    /// The sessions that the client may have restored, until their first send.
    restored: BTreeSet<u16>,
    /// When the last call of the restoration was answered.
    restored_at: Option<Instant>,
    /// The calls of those sends and of opening ones, until they are submitted.
    first_sends: Vec<u64>,
    /// The time from the restoration to the earliest of them.
    idle: Duration,
    /// Commits whose next declare has not come. A `commit()` fails unless both are answered.
    half_commits: usize,
    farewell: Option<Error>,
    departure: Departure,
}

impl Moves {
    pub(super) fn note(&mut self, event: &Event) {
        match event {
            Event::Received { .. } | Event::CreditChanged { credit: 1.., .. } => {
                self.is_in_use = true
            }
            Event::AttachRequested(request) if !self.is_in_use && self.visit.is_some() => {
                self.restored.insert(request.link.session());
                self.restored_at = Some(Instant::now());
            }
            Event::Discharged { commit: true, .. } => self.half_commits += 1,
            Event::Declared { .. } => self.half_commits = self.half_commits.saturating_sub(1),
            _ => {}
        }
    }

    pub(super) fn leave(&mut self, farewell: Error) {
        self.farewell.get_or_insert(farewell);
    }

    pub(super) fn note_answer(&mut self) {
        if !self.is_in_use {
            self.restored_at = Some(Instant::now());
        }
    }

    /// Whether the other members must be asked for this send.
    pub(super) fn begin_send(&mut self, link: LinkId, put: &Put) -> bool {
        self.restored.remove(&link.session())
            || (self.visit.is_some() && put.token.is_some() && is_opening(&put.descriptor))
    }

    pub(super) fn note_first_send(&mut self, call: u64) {
        if self.first_sends.is_empty() {
            self.idle = self.restored_at.map_or(Duration::ZERO, |it| it.elapsed());
        }
        self.first_sends.push(call);
    }
}

impl Bridge {
    pub(in crate::amqp) fn with_visit(mut self, visit: Option<Visit>) -> Self {
        self.moves.visit = visit;
        self
    }

    pub(in crate::amqp) const fn visit(&self) -> Option<&Visit> {
        self.moves.visit.as_ref()
    }

    pub(in crate::amqp) const fn is_leaving(&self) -> bool {
        self.moves.farewell.is_some()
    }

    /// The waiting calls that may repeat a send of an earlier connection, and their check.
    pub(in crate::amqp) fn take_first_sends(&mut self) -> Option<(Repeats, Vec<u64>)> {
        let visit = self
            .visit()
            .filter(|_| !self.moves.first_sends.is_empty())?;
        Some((
            visit.repeats(self.moves.idle),
            std::mem::take(&mut self.moves.first_sends),
        ))
    }

    /// Adds to a 2192 why the connection is still on a member without disk space.
    pub(super) fn full_disk_error(&mut self, caller: &Caller, refusal: &CallError) -> Error {
        let (homes, member) = (caller.homes(), caller.queue_manager_name());
        let is_full = lacks_space(homes.replication().host().gossip(), member);
        let Some(visit) = self.visit().filter(|it| it.is_of_group() && is_full) else {
            return error_of(refusal);
        };
        let has_client_id = visit.has_client_id();
        let cause = match self.obstacle() {
            _ if caller.is_tied() => "it uses a subscription or an ordered queue there",
            Some(obstacle) => obstacle,
            None if has_client_id => {
                "its client id has subscriptions there, or no other member has space"
            }
            None => "no other member has space",
        };
        let text = format!(
            "{} (this connection stays on {member} while {cause}; try again, or send on a separate connection without a client id)",
            refusal.text
        );
        Error::from_reason(refusal.reason, &text)
    }

    /// What a move would lose or repeat.
    fn obstacle(&mut self) -> Option<&'static str> {
        let is_restoring = !self.moves.is_in_use && self.visit().is_some_and(Visit::has_returned);
        if !self.units.is_empty() || self.moves.half_commits > 0 {
            Some("a transaction is open")
        } else if !is_restoring && self.links.values().any(|link| link.is_tied) {
            Some("it has a temporary destination or another subscriber")
        } else {
            self.has_unsettled()
                .then_some("it has unacknowledged messages")
        }
    }

    fn has_unsettled(&mut self) -> bool {
        let mut consumers = self.links.values_mut().filter_map(|link| link.consumer());
        consumers.any(|it| it.is_browser() || it.unsettled.count() > 0)
    }

    /// Attracts no new work to a draining member while the client is finishing what it has, or it would never be quiet.
    pub(in crate::amqp) fn prepare_to_leave(&mut self, caller: &Caller) {
        if caller.is_tied() || self.links.values().any(|link| link.is_tied) {
            return;
        }
        let consumers = self.links.values_mut().filter_map(|link| link.consumer());
        let unsettled: usize = consumers.map(|it| it.unsettled.count() as usize).sum();
        if self
            .moves
            .departure
            .progresses(unsettled + self.units.len(), Instant::now())
        {
            caller.note_leaving();
        }
    }

    /// Leaves a member that is draining. Returns false if this is not the moment.
    pub(in crate::amqp) fn try_to_leave(&mut self, caller: &Caller) -> bool {
        if caller.is_tied() {
            return true;
        }
        let is_quiet = self.moves.farewell.is_none() && self.obstacle().is_none();
        if is_quiet {
            self.moves.farewell = self.visit().and_then(Visit::leave);
        }
        is_quiet
    }

    /// Ends the links of a connection that is to move. It is closed with the result, once its calls are answered.
    pub(in crate::amqp) fn take_farewell(&mut self) -> Option<Error> {
        let farewell = self
            .moves
            .farewell
            .take_if(|_| self.moves.half_commits == 0)?;
        let perhaps_shown = self.has_unsettled();
        self.close(perhaps_shown);
        Some(farewell)
    }

    /// Other clients may never answer a request to give up their credit.
    pub(in crate::amqp) const fn answers_drains(&self) -> bool {
        self.is_qpid_jms
    }

    /// Tells a client whose move is cut short of its unanswered sends. It would not repeat the asynchronous ones, which look like any other.
    pub(in crate::amqp) fn refuse_last_sends(&mut self, peer: &mut Peer<'_>) {
        let text = "the connection had to move while this send waited, so it may not have been stored; send it again if a duplicate does no harm";
        for receipt in self.calls.take_untransacted_puts() {
            self.reject(
                peer,
                receipt,
                Error::from_reason(ReasonCode::IN_DOUBT, text),
            );
        }
    }

    /// Handles a refusal because of a home. Returns false if it is to be treated like any other.
    pub(super) fn follow_home(
        &mut self,
        peer: &mut Peer<'_>,
        pending: &Pending,
        refusal: &CallError,
    ) -> bool {
        let is_elsewhere = refusal.reason == ReasonCode::HOME_ELSEWHERE;
        if self.visit().is_none()
            || !(is_elsewhere || refusal.reason == ReasonCode::HOME_NOT_AVAILABLE)
        {
            return false;
        }
        match pending {
            // The home moves. A detach would end a listener silently, and a reconnect restores it.
            Pending::Fetch(link) if self.links.contains_key(link) => {
                let farewell = try_again(error_of(refusal).description());
                self.reconnect_when_settled(*link, farewell);
            }
            Pending::Attach(link) | Pending::Resume(link, _)
                if is_elsewhere && self.links.contains_key(link) =>
            {
                self.follow_attach(peer, *link, refusal);
            }
            _ => return false,
        }
        true
    }

    fn follow_attach(&mut self, peer: &mut Peer<'_>, link: LinkId, refusal: &CallError) {
        let obstacle = self.obstacle();
        if obstacle.is_none() && self.moves.farewell.is_none() {
            self.moves.farewell = self.visit().and_then(|it| it.follow_link(refusal));
        }
        // A repeated call brings a new or unused name to this member.
        if self.moves.farewell.is_none() && !self.attach_again(peer, link) {
            let cause = obstacle.unwrap_or("its client id or another consumer needs this member");
            let text = format!("{} (this connection cannot move: {cause})", refusal.text);
            self.fail(peer, link, Error::from_reason(refusal.reason, &text));
        }
    }
}
