//! The receiving end: commits batches in order, for the newest bind only (rule U5).

use ferrymq_types::{
    AccountReason, ChannelName, MessageId, Position, QueueManagerId, QueueManagerName, QueueName,
    ReasonCode, UnitOfWorkId,
};

use super::Engine;
use crate::api::{Answer, AttributedCause, ConnectionId, Failure, Put, Reply, SenderClaim, Step};
use crate::entry::ROW_BYTES;
use crate::handlers::backout::backout_handler;
use crate::handlers::commit::{CommitRecord, commit_handler};
use crate::handlers::put::Names;
use crate::journal::{Detail, Note};

/// A message that a receiver discards.
#[derive(Debug)]
pub(crate) struct Discard {
    pub(crate) message_id: MessageId,
    pub(crate) queue: QueueName,
    pub(crate) reason: AccountReason,
    pub(crate) syncpoint: Option<UnitOfWorkId>,
}

impl Engine {
    pub(super) fn open_receiver(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        key: (ChannelName, QueueManagerId),
        sender_name: QueueManagerName,
        generation: u64,
        claim: SenderClaim,
    ) -> Answer {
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
        self.channels.bind(
            &mut self.journal,
            step,
            connection,
            key,
            sender_name,
            (generation, claim),
        )
    }

    /// Puts in order, up to the first that fails: what is behind it must not overtake it.
    pub(super) fn put_received(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        begin: Option<UnitOfWorkId>,
        puts: Vec<Put>,
    ) -> Answer {
        if let Some(id) = begin {
            self.transactions
                .begin(&self.catalog, &self.journal, connection, id)?;
            self.transactions.mark_batch(id);
        }
        let (mut done, mut after) = (0_usize, Position::ZERO);
        for put in puts {
            let Ok((position, _)) = self.put(step, connection, put, Names::WithWarning) else {
                break;
            };
            done = done.saturating_add(1);
            after = after.max(position);
            self.follow(step);
        }
        Ok((after, Reply::PutsDone(done)))
    }

    pub(super) fn commit_received(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        key: (ChannelName, QueueManagerId),
        batch: UnitOfWorkId,
        (first_number, last_number): (u64, u64),
    ) -> Answer {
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
                    &mut self.topics,
                    step,
                    batch,
                    CommitRecord::Channel(change),
                )
            })
    }

    pub(super) fn receiver_discard(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        channel: &ChannelName,
        discard: Discard,
    ) -> Answer {
        let note = Note {
            message_id: discard.message_id,
            from: discard.queue,
            to: None,
            reason: discard.reason,
            who: format!("channel {channel}"),
            cause_hash: 0,
            durable: discard.syncpoint.is_some(),
            detail: Detail::default(),
        };
        match discard.syncpoint {
            Some(id) => {
                self.transactions.own_unit(connection, id)?;
                self.transactions
                    .check_unit_room(&self.catalog, id, 0, ROW_BYTES)?;
                self.transactions.note(id, note);
            }
            None => {
                let entries = self
                    .journal
                    .account_entries(step.now, vec![note], &mut Vec::new());
                self.journal.account_written(step, entries, Position::ZERO);
            }
        }
        Ok((Position::ZERO, Reply::Done))
    }
}
