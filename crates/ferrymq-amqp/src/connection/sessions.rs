//! The sessions of an open connection: passes frames and commands to them, and coordinates transactions across them.

use std::collections::BTreeMap;

use fe2o3_amqp_types::performatives::{Attach, Begin};

use ferrymq_types::ReasonCode;

use crate::api::Subject;
use crate::session::{Session, Shared};
use crate::transactions::{Control, unknown_transaction};
use crate::{CommandError, Error, Event, Fault, LinkId, Outcome, Receipt};

const NO_SESSION: Fault = Fault::Violation("a frame names a session that has not begun");

#[derive(Debug, Default)]
pub(super) struct Sessions {
    by_channel: BTreeMap<u16, Box<Session>>,
    last_link_serial: u64,
    /// The session that had the first turn when output was last taken.
    last_resumed: u16,
}

impl Sessions {
    pub(super) fn on_channel(&mut self, channel: u16) -> Result<&mut Session, Fault> {
        let session = self.by_channel.get_mut(&channel);
        session.map(Box::as_mut).ok_or(NO_SESSION)
    }

    pub(super) fn of(&mut self, link: LinkId) -> Result<&mut Session, CommandError> {
        let session = self.by_channel.get_mut(&link.channel);
        session.map(Box::as_mut).ok_or(CommandError::Unexpected)
    }

    pub(super) fn credit(&self, link: LinkId, shared: &Shared) -> u32 {
        let session = self.by_channel.get(&link.channel);
        session.map_or(0, |session| session.credit(link, shared))
    }

    pub(super) fn begin(
        &mut self,
        channel: u16,
        begin: &Begin,
        shared: &mut Shared,
    ) -> Result<(), Fault> {
        if channel >= shared.limits.sessions_max {
            return Err(Fault::Limit("the number of sessions"));
        }
        if begin.remote_channel.is_some() || self.by_channel.contains_key(&channel) {
            return Err(Fault::Violation(
                "a begin answers nothing, or uses the channel of another session",
            ));
        }
        let session = Session::begin(channel, begin, shared);
        self.by_channel.insert(channel, Box::new(session));
        Ok(())
    }

    pub(super) fn end(&mut self, channel: u16, shared: &mut Shared) -> Result<(), Fault> {
        self.by_channel
            .remove(&channel)
            .ok_or(NO_SESSION)?
            .end(shared);
        Ok(())
    }

    pub(super) fn attach(
        &mut self,
        channel: u16,
        attach: Attach,
        shared: &mut Shared,
    ) -> Result<(), Fault> {
        let links: usize = self.by_channel.values().map(|it| it.link_count()).sum();
        if links >= shared.limits.links_max as usize {
            return Err(Fault::Limit("the number of links"));
        }
        self.last_link_serial = self.last_link_serial.saturating_add(1);
        let serial = self.last_link_serial;
        self.on_channel(channel)?
            .on_attach(LinkId { channel, serial }, attach, shared)
    }

    /// Lets the sessions go on that waited for room in the output. They take turns to be first.
    pub(super) fn resume(&mut self, shared: &mut Shared) {
        let waiting = self.by_channel.iter_mut().filter(|(_, it)| it.is_sending());
        let mut waiting: Vec<_> = waiting.collect();
        let served = waiting.partition_point(|(channel, _)| **channel <= self.last_resumed);
        waiting.rotate_left(served);
        if let Some((channel, _)) = waiting.first() {
            self.last_resumed = **channel;
        }
        for (_, session) in waiting {
            session.resume(shared);
        }
    }

    pub(super) fn settle(&mut self, receipt: &Receipt, outcome: Outcome, shared: &mut Shared) {
        shared.account(receipt, &outcome);
        if let Ok(session) = self.of(receipt.link) {
            session.answer(receipt, outcome, shared);
        }
    }

    pub(super) fn coordinate(
        &mut self,
        control: &Control,
        mut receipt: Receipt,
        shared: &mut Shared,
    ) {
        receipt.subject = Subject::Discharge;
        let max = shared.limits.transactions_max;
        let error = match *control {
            Control::Declare => match shared.transactions.declare(receipt.link, max) {
                Ok(transaction) => {
                    receipt.subject = Subject::Declare(transaction);
                    return shared.events.push_back(Event::Declared {
                        transaction,
                        receipt,
                    });
                }
                Err(error) => error,
            },
            Control::Discharge { id, commit } => match shared.transactions.remove(id) {
                None => unknown_transaction(),
                Some(transaction) if commit && !transaction.can_commit() => {
                    shared.events.push_back(Event::Abandoned(id));
                    Error::from_reason(ReasonCode::BACKED_OUT, transaction.failure())
                }
                Some(transaction) => {
                    for (channel, delivery) in transaction.into_provisional() {
                        if commit && let Ok(session) = self.on_channel(channel) {
                            session.commit_provisional(delivery, shared);
                        }
                    }
                    return shared.events.push_back(Event::Discharged {
                        transaction: id,
                        commit,
                        receipt,
                    });
                }
            },
        };
        self.settle(&receipt, Outcome::Rejected(Some(error)), shared);
    }
}
