//! The receiving end: commits batches in order, for the newest bind only (rule U5).

use ferrymq_types::{Position, ReasonCode};

use super::handler;
use crate::api::{Answer, AttributedCause, ConnectionId, Failure, Reply, Step, request};
use crate::entry::ROW_BYTES;
use crate::handlers::backout::backout_handler;
use crate::handlers::commit::{CommitRecord, commit_handler};
use crate::handlers::delivery::delivery_handler;
use crate::handlers::intake::intake_handler;
use crate::handlers::put::Names;
use crate::journal::{Detail, Note};

handler! {
    ReceiverHandler, receiver_handler! in receiver;
    reads {}
    writes {
        catalog, journal, bodies, queues, routes, connections, transactions, channels, topics, jobs, dead_letters, events, requests, redistribution, forwarding
    }
}

impl ReceiverHandler<'_> {
    pub(crate) fn open(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        bind: request::OpenReceiver,
    ) -> Answer {
        let (key, generation) = ((bind.channel, bind.sender), bind.generation);
        let known = self.channels.receiver(&key);
        if known.is_some_and(|r| generation < r.row.generation) {
            return Err(Failure::of(ReasonCode::CHANNEL_SEQUENCE_ERROR, &key.0));
        }
        // Also its own earlier bind: nothing of that may be committed after this one has answered.
        if let Some(older) = known.and_then(|r| r.bound) {
            backout_handler!(self).back_out_all(step, older);
            if older != connection {
                self.channels.supersede(older);
            }
        }
        let name = format!("channel {} from {}", key.0, bind.sender_name);
        self.connections.name_receiver(connection, name);
        self.channels.bind(
            self.journal,
            step,
            connection,
            key,
            bind.sender_name,
            (generation, bind.claim),
        )
    }

    /// Puts in order, up to the first that fails: what is behind it must not overtake it.
    pub(crate) fn put(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        received: request::PutReceived,
    ) -> Answer {
        if let Some(id) = received.begin {
            self.transactions
                .begin(self.catalog, self.journal, connection, id)?;
            self.transactions.mark_batch(id);
        }
        let (mut done, mut after) = (0_usize, Position::ZERO);
        for put in received.puts {
            let Ok((position, _)) =
                intake_handler!(self).put(step, connection, put, Names::WithWarning)
            else {
                break;
            };
            done = done.saturating_add(1);
            after = after.max(position);
            delivery_handler!(self).follow(step);
        }
        Ok((after, Reply::PutsDone(done)))
    }

    pub(crate) fn commit(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        commit: request::CommitReceived,
    ) -> Answer {
        let (key, batch) = ((commit.channel, commit.sender), commit.batch);
        let (first_number, last_number) = (commit.first_number, commit.last_number);
        let owned = self.transactions.own_unit(connection, batch);
        let refusal = match self.channels.receiver(&key) {
            Some(r) if r.bound == Some(connection) => {
                let row = &r.row;
                // The same batch once more is acknowledged, not applied again (invariant I3).
                let again = last_number == row.last_committed && batch == row.last_batch;
                if again && last_number > 0 {
                    let position = r.position;
                    if owned.is_ok() {
                        backout_handler!(self).back_out_unit(
                            step,
                            batch,
                            &AttributedCause::backed_out(),
                        );
                    }
                    return Ok((position, Reply::Done));
                }
                let next = row.last_committed.saturating_add(1);
                (first_number != next || last_number < first_number)
                    .then_some(ReasonCode::CHANNEL_SEQUENCE_ERROR)
            }
            Some(_) | None => Some(ReasonCode::CHANNEL_SUPERSEDED),
        };
        if let Some(reason) = refusal {
            if owned.is_ok() {
                backout_handler!(self).back_out_unit(step, batch, &AttributedCause::backed_out());
            }
            return Err(Failure::of(reason, &key.0));
        }
        owned?;
        self.channels
            .commit_batch(&key, batch, last_number, |change| {
                commit_handler!(self).commit_publishing(
                    self.topics,
                    step,
                    batch,
                    CommitRecord::Channel(change),
                )
            })
    }

    pub(crate) fn discard(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        discard: request::ReceiverDiscard,
    ) -> Answer {
        let note = Note {
            message_id: discard.message_id,
            from: discard.queue,
            to: None,
            reason: discard.reason,
            who: format!("channel {}", discard.channel),
            cause_hash: 0,
            durable: discard.syncpoint.is_some(),
            detail: Detail::default(),
        };
        match discard.syncpoint {
            Some(id) => {
                self.transactions.own_unit(connection, id)?;
                self.transactions
                    .check_unit_room(self.catalog, id, 0, ROW_BYTES)?;
                self.transactions.note(id, note);
            }
            None => {
                self.journal.write_logged(step, Vec::new(), vec![note]);
            }
        }
        Ok((Position::ZERO, Reply::Done))
    }
}
