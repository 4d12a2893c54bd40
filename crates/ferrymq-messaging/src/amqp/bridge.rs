//! What the events of an open connection mean as calls, and what the answers mean as commands. It waits for nothing.
//!
//! Calls take effect in the order in which they are made here. So whatever a peer does after a detach or a rollback finds its
//! messages back in their places.

mod calls;
mod consumer;
mod departure;
mod jms_buffer;
mod jms_sessions;
mod links;
mod moves;
mod presenter;
mod presettled;
mod puts;
mod requests;
mod settlement;
mod wind_down;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ferrymq_amqp::{
    Command, Connection, Error, Event, LinkId, OpenRequest, Outcome, Receipt, TransactionId,
};
use ferrymq_engine::{BackOutCause, Failure};
use ferrymq_proto::status::CallError;
use ferrymq_runtime::failures::call_error;
use ferrymq_runtime::ids;
use ferrymq_types::{QueueName, ReasonCode, UnitOfWorkId};

use super::admission::Settings;
use super::compatibility::{Caveat, Compatibility};
use super::control::{Library, Question};
use super::{error_of, is_outage, repeats, tell, try_again};
use crate::application::{Answer, Call, Caller};
use calls::{Calls, Pending};
use jms_sessions::JmsSessions;
use links::{Link, consumer_of};
use moves::Moves;
use settlement::Joining;
use wind_down::WindDown;

const REFUSALS_MAX: usize = 1024;

/// The two sides that the bridge acts on.
pub(super) struct Peer<'a> {
    connection: &'a mut Connection,
    caller: &'a Caller,
}

impl<'a> Peer<'a> {
    pub(super) const fn new(connection: &'a mut Connection, caller: &'a Caller) -> Self {
        Self { connection, caller }
    }

    fn settle(&mut self, receipt: Receipt, outcome: Outcome) {
        tell(self.connection, Command::Settle { receipt, outcome });
    }

    fn detach(&mut self, link: LinkId, error: Option<Error>) {
        tell(self.connection, Command::Detach { link, error });
    }
}

#[derive(Debug)]
pub(super) struct Bridge {
    settings: Settings,
    compatibility: Arc<Compatibility>,
    client_id: String,
    is_qpid_jms: bool,
    library: Option<Library>,
    /// They wait to be submitted. The credit of their links limits them.
    questions: Vec<(Question, Receipt)>,
    jms_sessions: JmsSessions,
    message_size_max: u32,
    calls: Calls,
    /// Unanswered calls that use a special address of another broker.
    caveats: BTreeMap<u64, Caveat>,
    links: BTreeMap<LinkId, Box<Link>>,
    /// Consumers that may have something to send or to fetch.
    due: BTreeSet<LinkId>,
    /// Consumers that wait for a condition to pass, such as `GET(DISABLED)`.
    paused: BTreeSet<LinkId>,
    /// Deliveries whose transaction was full or had timed out. It cannot commit.
    unjoined: Vec<Joining>,
    /// Presettled messages that were refused.
    discarded: u64,
    /// A transaction gets its unit of work with its first put or settlement.
    units: BTreeMap<TransactionId, UnitOfWorkId>,
    /// Why a unit of work cannot commit. A refused put's own answer reaches few JMS applications.
    refusals: BTreeMap<UnitOfWorkId, String>,
    /// Queues that the anonymous producers have asked to be created.
    created: BTreeSet<QueueName>,
    moves: Moves,
    wind_down: WindDown,
}

impl Bridge {
    pub(super) fn new(
        settings: Settings,
        compatibility: Arc<Compatibility>,
        request: &OpenRequest,
        library: Option<Library>,
        message_size_max: u32,
    ) -> Self {
        Self {
            settings,
            compatibility,
            client_id: request.container_id.clone(),
            is_qpid_jms: request.is_qpid_jms(),
            library,
            questions: Vec::new(),
            jms_sessions: JmsSessions::default(),
            message_size_max,
            calls: Calls::default(),
            caveats: BTreeMap::new(),
            links: BTreeMap::new(),
            due: BTreeSet::new(),
            paused: BTreeSet::new(),
            unjoined: Vec::new(),
            discarded: 0,
            units: BTreeMap::new(),
            refusals: BTreeMap::new(),
            created: BTreeSet::new(),
            moves: Moves::default(),
            wind_down: WindDown::default(),
        }
    }

    /// Whether it takes another event before [`Bridge::take_calls`].
    pub(super) fn has_room(&self) -> bool {
        self.calls.has_room()
    }

    pub(super) fn take_calls(&mut self) -> Vec<(u64, Call)> {
        self.calls.take()
    }

    pub(super) fn on_event(&mut self, peer: &mut Peer<'_>, event: Event) {
        let session = event.session();
        if let Some(session) = session {
            self.calls.enter_lane(session);
        }
        if self.is_qpid_jms {
            self.follow_jms_session(&event);
            self.moves.note(&event);
        }
        let ends_transaction = matches!(event, Event::Discharged { .. } | Event::Abandoned(_));
        let is_stale = session.is_some_and(|it| self.jms_sessions.is_stale(it));
        match event {
            // Without an answer, the application waits in its `commit()`, which fails with the connection.
            Event::Declared { .. } if is_stale => {}
            Event::Discharged { transaction, .. } if is_stale => self.abandon(transaction),
            Event::AttachRequested(request) => self.attach(peer, *request),
            Event::Detached { link, ending } => self.detached(peer, link, &ending),
            Event::Received {
                link,
                payload,
                transaction,
                receipt,
            } if self.is_control(link) => self.requested(peer, &payload, transaction, receipt),
            Event::Received {
                link,
                payload,
                transaction,
                receipt,
            } => match self.put(peer, link, &payload, transaction, &receipt) {
                Ok((call, caveat)) => {
                    let is_first = self.moves.begin_send(link, &call.put);
                    let pending = Pending::Put {
                        unit: call.put.syncpoint,
                        receipt,
                    };
                    self.ask(Call::Put(call), pending, caveat);
                    if is_first {
                        self.moves.note_first_send(self.calls.last);
                    }
                }
                Err(error) => self.reject(peer, receipt, error),
            },
            Event::Discarded(error) => self.log_discarded(peer.caller, &error),
            Event::CreditChanged {
                link,
                credit,
                drain,
            } => {
                if let Some(consumer) = self.consumer(link) {
                    consumer.set_credit(credit, drain);
                } else if drain {
                    // A lookup has no messages.
                    tell(peer.connection, Command::Drained(link));
                }
            }
            Event::Settled {
                link,
                tag,
                outcome,
                transaction,
                receipt,
            } => self.settled(peer, (link, tag), outcome, transaction, receipt),
            // Its `commit()` waits for both answers. One packet saves a write here and a wake-up there.
            Event::Declared { receipt, .. } if self.is_qpid_jms => {
                if let Some(receipt) = self.calls.defer_declare(receipt) {
                    peer.settle(receipt, Outcome::Accepted);
                }
            }
            Event::Declared { receipt, .. } => peer.settle(receipt, Outcome::Accepted),
            Event::Discharged {
                transaction,
                commit,
                receipt,
            } => self.discharged(peer, transaction, commit, receipt),
            Event::Abandoned(transaction) => self.abandon(transaction),
            Event::CloseRequested(error) => self.close(error.is_some()),
            _ => {}
        }
        if ends_transaction {
            self.return_unjoined();
        }
    }

    fn abandon(&mut self, transaction: TransactionId) {
        if let Some(id) = self.units.remove(&transaction) {
            let cause = self.refusals.get(&id).map(|refusal| {
                let mut cause = Box::new(BackOutCause::backed_out());
                cause.text.clone_from(refusal);
                cause
            });
            self.calls
                .ask(Call::BackOut(id, cause), Pending::Rollback(id, None));
        }
    }

    fn discharged(
        &mut self,
        peer: &mut Peer<'_>,
        transaction: TransactionId,
        commit: bool,
        receipt: Receipt,
    ) {
        let cause = self.calls.take_cause();
        match self.units.remove(&transaction) {
            None => peer.settle(receipt, Outcome::Accepted),
            Some(id) if commit => self
                .calls
                .ask(Call::Commit(id), Pending::Commit(id, receipt)),
            Some(id) => self.calls.ask(
                Call::BackOut(id, cause),
                Pending::Rollback(id, Some(receipt)),
            ),
        }
    }

    fn close(&mut self, has_failed: bool) {
        for id in std::mem::take(&mut self.units).into_values() {
            self.calls.tell(Call::BackOut(id, None));
        }
        for link in std::mem::take(&mut self.links).into_values() {
            link.leave(&mut self.calls, has_failed);
        }
    }

    /// # Errors
    /// The connection must be closed, because the peer could not be told what became of its call.
    pub(super) fn on_answer(
        &mut self,
        peer: &mut Peer<'_>,
        call: u64,
        answer: Answer,
    ) -> Result<(), Error> {
        self.moves.note_answer();
        let failure = match &answer {
            Answer::Failed(error) if is_outage(error.reason) && !repeats::is_refusal(error) => {
                return Err(try_again(error_of(error).description()));
            }
            // A put token is the digest of the whole message, so a member has stored this one.
            Answer::Failed(error)
                if error.reason == ReasonCode::PUT_ID_REUSED && self.visit().is_some() =>
            {
                None
            }
            Answer::Failed(error) if error.reason == ReasonCode::STORAGE_MEDIUM_FULL => {
                Some(self.full_disk_error(peer.caller, error))
            }
            Answer::Failed(error) => Some(error_of(error)),
            _ => None,
        };
        let failure = (self.caveats.remove(&call))
            .and_then(|it| self.compatibility.conclude(peer.caller, &it, &answer))
            .or(failure);
        let Some(pending) = self.calls.answered(call, &answer) else {
            return Ok(());
        };
        if let Some(declare) = self.calls.take_declare(call) {
            peer.settle(declare, Outcome::Accepted);
        }
        if let Answer::Failed(refusal) = &answer
            && self.follow_home(peer, &pending, refusal)
        {
            return Ok(());
        }
        match (pending, failure) {
            (
                Pending::Put { receipt, .. }
                | Pending::Commit(_, receipt)
                | Pending::EndBranch(receipt),
                None,
            ) => {
                peer.settle(receipt, Outcome::Accepted);
            }
            (Pending::Put { unit, receipt }, Some(error)) => {
                if let Some(id) = unit {
                    self.note_refusal(id, format!("a send failed with {}", error.description()));
                }
                self.reject(peer, receipt, error);
            }
            (Pending::Commit(id, receipt), Some(error)) => {
                self.calls
                    .ask(Call::BackOut(id, None), Pending::Rollback(id, None));
                let error = self.refusals.get(&id).map_or(error, |refusal| {
                    Error::from_reason(ReasonCode::BACKED_OUT, refusal)
                });
                peer.settle(receipt, Outcome::Rejected(Some(error)));
            }
            (Pending::EndBranch(receipt), error) => peer.settle(receipt, Outcome::Rejected(error)),
            (Pending::Rollback(id, receipt), _) => {
                self.refusals.remove(&id);
                if let Some(receipt) = receipt {
                    peer.settle(receipt, Outcome::Accepted);
                }
            }
            (Pending::Attach(link), None) => self.attached(peer, link, answer),
            (Pending::Resume(link, wanted), None) if self.links.contains_key(&link) => {
                self.calls
                    .ask(Call::AttachSubscription(wanted), Pending::Attach(link));
            }
            (Pending::Create(_) | Pending::Resume(..) | Pending::Join(_), None) => {}
            (Pending::Join(joining), Some(_)) => {
                self.unjoined.push(joining);
                self.return_unjoined();
            }
            (Pending::Detach(link), error) => peer.detach(link, error),
            (Pending::Settle(_, receipts), None) => {
                for (receipt, outcome) in receipts {
                    peer.settle(receipt, outcome);
                }
            }
            (Pending::Remove(link), None) => {
                if let Some(consumer) = self.consumer(link) {
                    consumer.removed();
                }
            }
            (Pending::Fetch(link), _) => self.fetched(peer, link, answer),
            // A settlement that failed is not confirmed: its messages return with the link.
            (
                Pending::Attach(link)
                | Pending::Create(link)
                | Pending::Resume(link, _)
                | Pending::Remove(link)
                | Pending::Settle(link, _),
                Some(error),
            ) => self.fail(peer, link, error),
        }
        Ok(())
    }

    fn note_refusal(&mut self, unit: UnitOfWorkId, why: String) {
        // An answer that comes after its rollback's leaves an entry behind.
        if self.refusals.len() >= REFUSALS_MAX {
            self.refusals.pop_first();
        }
        self.refusals.entry(unit).or_insert(why);
    }

    fn ask(&mut self, call: Call, pending: Pending, caveat: Option<Caveat>) {
        self.calls.ask(call, pending);
        if let Some(caveat) = caveat {
            self.caveats.insert(self.calls.last, caveat);
        }
    }

    fn fetched(&mut self, peer: &mut Peer<'_>, link: LinkId, answer: Answer) {
        let may_probe = self.jms_sessions.hides_probes();
        let Some(consumer) = self.consumer(link) else {
            return;
        };
        let messages = match answer {
            Answer::Deliveries(messages) | Answer::BrowsePage(messages) => messages,
            Answer::Failed(error) if !consumer.survives(&error) => {
                return self.fail(peer, link, error_of(&error));
            }
            Answer::Paused(reason) | Answer::Failed(CallError { reason, .. }) => {
                consumer.pause(reason);
                self.paused.insert(link);
                return;
            }
            Answer::AwaitsSettlement => {
                consumer.await_settlement(may_probe, peer.caller.now());
                self.paused.insert(link);
                return;
            }
            _ => Vec::new(),
        };
        consumer.fetched(messages, peer.caller.now());
    }

    pub(super) fn has_paused_consumers(&self) -> bool {
        !self.paused.is_empty() || self.jms_sessions.has_stale()
    }

    pub(super) fn resume_consumers(&mut self) {
        for link in std::mem::take(&mut self.paused) {
            if let Some(consumer) = consumer_of(&mut self.links, link) {
                consumer.resume(&mut self.calls);
                self.due.insert(link);
            }
        }
    }

    /// Sends what consumers have credit for, and fetches more.
    pub(super) fn serve_consumers(&mut self, peer: &mut Peer<'_>) {
        while let Some(link) = self.due.pop_first() {
            let Some(consumer) = consumer_of(&mut self.links, link) else {
                continue;
            };
            let served = consumer.serve(peer, &mut self.calls);
            if consumer.needs_timer() {
                self.paused.insert(link);
            }
            if let Err(error) = served {
                self.fail(peer, link, error);
            }
        }
    }

    /// The consumer of a link, which is served next.
    fn consumer(&mut self, link: LinkId) -> Option<&mut consumer::Consumer> {
        let consumer = self.links.get_mut(&link)?.consumer()?;
        self.due.insert(link);
        Some(consumer)
    }

    fn unit(&mut self, caller: &Caller, transaction: TransactionId) -> Result<UnitOfWorkId, Error> {
        if let Some(id) = self.units.get(&transaction) {
            return Ok(*id);
        }
        let id = match self.library {
            Some(library) => library.unit(transaction),
            None => ids::random_unit_of_work().map_err(|why| refused(caller, why))?,
        };
        // If this fails, so do the calls in it, and then its commit.
        self.calls.tell(Call::Begin(Some(id)));
        self.units.insert(transaction, id);
        Ok(id)
    }
}

fn refused(caller: &Caller, why: Failure) -> Error {
    error_of(&call_error(why, caller.queue_manager_name()))
}
