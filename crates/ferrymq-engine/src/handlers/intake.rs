//! Admits a put, and passes it to the handler for its kind: a moving message, a publication or an ordinary message.

use ferrymq_types::{Placement, ReasonCode};

use super::handler;
use crate::api::{Answer, ConnectionId, Failure, Put, PutAdmission, Step};
use crate::dead_letters::accept_foreign_record;
use crate::handlers::publish::{is_retained_only, publish_handler};
use crate::handlers::put::{Names, put_handler, recognise_dead_letter};
use crate::handlers::redistribute::redistribute_handler;
use crate::handlers::subscriptions::subscription_handler;
use crate::migrate;
use crate::redistribution::transit;

handler! {
    IntakeHandler, intake_handler! in intake;
    reads { channels }
    writes {
        catalog, journal, bodies, queues, routes, connections, transactions, topics, jobs, dead_letters, events, requests, redistribution
    }
}

impl IntakeHandler<'_> {
    /// As [`Self::put`], for a single request, which a draining queue manager or a lack of memory may refuse.
    pub(crate) fn admit(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        put: Put,
        names: Names,
    ) -> Answer {
        let unit = put.syncpoint;
        // A repeated put still gets its first answer.
        let answer = if self.catalog.is_draining()
            && put.token.and_then(|t| self.journal.outcome(t)).is_none()
        {
            Err(Failure::of(
                ReasonCode::PUT_INHIBITED,
                &self.catalog.qmgr().attributes.name,
            ))
        } else if let Err(reason) = self.check_admission(connection, &put) {
            Err(reason.into())
        } else {
            let reply = self
                .redistribution
                .expected_reply(self.catalog, &put.descriptor, step.now);
            let answer = self.put(step, connection, put, names);
            if let Some(reply) = reply.filter(|_| answer.is_ok()) {
                self.redistribution
                    .note_request(connection, reply, step.now);
            }
            answer
        };
        answer.inspect_err(|why| self.transactions.note_failed_call(connection, unit, why))
    }

    /// Puts a message on a queue, or publishes it.
    pub(crate) fn put(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        mut put: Put,
        names: Names,
    ) -> Answer {
        // Fast messages of an older conversation must not come after those of a newer one (invariant O4).
        if self.channels.is_superseded(connection) {
            return Err(ReasonCode::CHANNEL_SUPERSEDED.into());
        }
        let is_moving = put.descriptor.placement() == Placement::Moving;
        if put.descriptor.failure.is_some()
            && !(is_moving
                && redistribute_handler!(self)
                    .destination(connection, &put)
                    .is_some())
        {
            let caller = (&*self.connections, connection);
            accept_foreign_record(self.catalog, self.channels, self.topics, caller, &mut put);
        }
        recognise_dead_letter(self.catalog, self.channels, connection, &mut put);
        if is_moving {
            let state = transit::unpack(&mut put.descriptor);
            if let Some(to) = redistribute_handler!(self).destination(connection, &put) {
                return redistribute_handler!(self).receive(step, connection, to, put, &state);
            }
            // This queue manager has left the uniform cluster, or the sender is no member: an ordinary put.
            put.options.deliver_at = state.delivery.due;
        }
        if let Some(to) = self.topics.published_to(self.catalog, connection, &put)? {
            // A member passes on what it has retained, perhaps long after the publisher has retired.
            let handler = put_handler!(self);
            if !(is_retained_only(&to, &put.descriptor) && handler.is_from_member(connection)) {
                handler.check_publisher(&to, &put)?;
            }
            if to.alias.is_some() {
                migrate::remove_admitted_topics(&mut put.descriptor.properties);
                // The application chose the member of the alias, not that of the subscribers' copies.
                put.descriptor.set_placement(Placement::Free);
            }
            put.descriptor.properties.clear_transit();
            // Subscribers get new messages, not dead letters.
            put.descriptor.failure.take_if(|it| it.foreign().is_some());
            subscription_handler!(self).provide_queues(step);
            return publish_handler!(self).publish(step, connection, put, to);
        }
        put_handler!(self).put(step, connection, put, names)
    }

    fn check_admission(&self, connection: ConnectionId, put: &Put) -> Result<(), ReasonCode> {
        let unit = || self.transactions.get(put.syncpoint?);
        let is_admitted = match self.catalog.admission() {
            PutAdmission::All => true,
            PutAdmission::AfterGet => unit().is_some_and(|unit| !unit.gets.is_empty()),
            PutAdmission::None => false,
        };
        // A repeated put stores nothing, and must get its first answer.
        let is_repeated = || put.token.and_then(|id| self.journal.outcome(id)).is_some();
        let is_channel = || {
            let mut receivers = self.channels.receivers();
            receivers.any(|receiver| receiver.bound == Some(connection))
                || self.channels.is_superseded(connection)
        };
        if is_admitted || is_repeated() || is_channel() {
            Ok(())
        } else {
            Err(ReasonCode::STORAGE_NOT_AVAILABLE)
        }
    }
}
