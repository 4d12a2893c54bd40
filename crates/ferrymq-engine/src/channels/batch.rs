//! Batches of a sending channel: prepared before their confirmation is asked for, settled by what the partner committed
//! (rules U4 to U6).

use ferrymq_types::{
    BATCH_WINDOW_MAX, BatchInDoubt, ChannelName, ObjectId, ReasonCode, SenderRow, Sequence,
    UnitOfWorkId,
};

use super::Channels;
use crate::api::request::SettleSender;
use crate::api::{Answer, ConnectionId, Failure, Reply, Step};
use crate::journal::Journal;
use crate::queues::Queues;

/// How many of the batches in doubt a partner has that committed this one last: none if it is the one that was confirmed last.
pub(super) fn batches_up_to(row: &SenderRow, last_batch: UnitOfWorkId) -> Option<usize> {
    if last_batch == row.last_batch {
        return Some(0);
    }
    let index = row.in_doubt.iter().position(|b| b.id == last_batch)?;
    Some(index.saturating_add(1))
}

/// What settling batches means for their transmission queue.
#[derive(Debug)]
pub(crate) struct Settled {
    pub(crate) queue: ObjectId,
    /// Messages that the partner has.
    pub(crate) gone: Vec<Sequence>,
    /// Messages that must be sent again.
    pub(crate) freed: Vec<Sequence>,
    /// Whether the sender's row must be written.
    pub(crate) changed: bool,
}

impl Channels {
    pub(crate) fn prepare_batch(
        &mut self,
        journal: &mut Journal,
        step: &mut Step<'_>,
        connection: ConnectionId,
        channel: &ChannelName,
        mut batch: BatchInDoubt,
    ) -> Answer {
        let sender = self.own_sender(connection, channel)?;
        let next = sender.last_sent().saturating_add(1);
        let row = &mut sender.row;
        let Some(open) = sender.open.as_mut() else {
            return Err(Failure::of(ReasonCode::HOBJ_ERROR, channel));
        };
        if row.last_batch == batch.id || row.in_doubt.iter().any(|b| b.id == batch.id) {
            return Err(Failure::of(ReasonCode::UOW_NOT_AVAILABLE, &batch.id));
        }
        if row.in_doubt.len() >= BATCH_WINDOW_MAX as usize {
            return Err(Failure::of(ReasonCode::LIMIT_EXCEEDED, channel));
        }
        let numbers = batch
            .last_number
            .checked_sub(batch.first_number)
            .map(|n| n.saturating_add(1));
        let fits = numbers.is_some_and(|n| n >= batch.messages.len() as u64);
        if batch.first_number != next || !fits {
            return Err(Failure::of(ReasonCode::CHANNEL_SEQUENCE_ERROR, channel));
        }
        batch.messages.retain(|s| open.locked.remove(s));
        row.in_doubt.push(batch);
        let position = self.write_sender(journal, step, channel, Vec::new());
        Ok((position, Reply::Done))
    }

    /// Whether what the partner says fits what was sent and what it confirmed before; then how many batches it settles.
    fn check_settlement(
        &mut self,
        connection: ConnectionId,
        channel: &ChannelName,
        s: &SettleSender,
    ) -> Result<usize, Failure> {
        let sender = self.own_sender(connection, channel)?;
        let row = &sender.row;
        let refused = || Failure::of(ReasonCode::CHANNEL_SEQUENCE_ERROR, channel);
        let wanted = row.only_partner();
        if s.generation != row.generation || wanted.is_some_and(|(_, id)| *id != s.partner.1) {
            return Err(refused());
        }
        if s.last_committed == row.start && row.last_confirmed == row.start {
            return Ok(0);
        }
        // The number alone could be another's: the id of its batch must be the same too (invariant H4).
        let settled = batches_up_to(row, s.last_batch).ok_or_else(refused)?;
        let last = row.in_doubt.iter().take(settled).next_back();
        if last.map_or(row.last_confirmed, |b| b.last_number) == s.last_committed {
            Ok(settled)
        } else {
            Err(refused())
        }
    }

    /// Settles the batches in doubt by what the partner has committed.
    pub(crate) fn settle(
        &mut self,
        connection: ConnectionId,
        channel: &ChannelName,
        s: SettleSender,
    ) -> Result<Settled, Failure> {
        let settled = self.check_settlement(connection, channel, &s)?;
        let sender = self.own_sender(connection, channel)?;
        let changed = settled > 0
            || sender.row.partner.as_ref() != Some(&s.partner)
            || (s.release && !sender.row.in_doubt.is_empty());
        let gone: Vec<Sequence> = sender
            .row
            .in_doubt
            .drain(..settled)
            .flat_map(|batch| batch.messages)
            .collect();
        sender.row.last_confirmed = s.last_committed;
        if settled > 0 {
            sender.row.last_batch = s.last_batch;
        }
        // Before anything is sent to it: what will be in doubt is its to settle.
        sender.row.partner = Some(s.partner);
        let mut freed = Vec::new();
        if s.release {
            freed.extend(sender.row.in_doubt.drain(..).flat_map(|b| b.messages));
            if let Some(open) = sender.open.as_mut() {
                freed.extend(std::mem::take(&mut open.locked));
            }
        }
        Ok(Settled {
            queue: sender.row.transmission_queue,
            gone,
            freed,
            changed,
        })
    }

    /// Messages of batches in doubt are locked again (rule U4); all others can be had.
    pub(crate) fn lock_recovered(&mut self, queues: &mut Queues) {
        for sender in self.senders.values_mut() {
            let queue = sender.row.transmission_queue;
            for batch in &mut sender.row.in_doubt {
                // Non-persistent messages and those of a deleted queue are gone. The batch is still settled by its numbers.
                batch
                    .messages
                    .retain(|sequence| queues.lock_in_doubt(queue, *sequence));
            }
        }
    }
}
