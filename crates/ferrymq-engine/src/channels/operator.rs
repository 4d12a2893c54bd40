//! What operators do to channels that cannot help themselves: RESET and RESOLVE.

use ferrymq_types::{
    BatchInDoubt, Change, ChannelName, Position, QueueManagerId, ReasonCode, ReceiverRow, Sequence,
    mqrccf,
};

use super::Channels;
use super::batch::{Settled, batches_up_to};
use super::sender::Sender;
use crate::api::{Answer, Failure, Reply, Resolution, SenderClaim, Step};
use crate::catalog::Catalog;
use crate::journal::Journal;

impl SenderClaim {
    /// Ends the pending `RESET CHANNEL` of a receiver in the same generation, if this sender allows it. Returns whether it did.
    ///
    /// The receiver adopts the numbers of a sender that continues as the operator said and is not in doubt. If the numbers of the two ends
    /// agree anyway, there is nothing to repair and the reset is dropped.
    pub fn apply_reset(&self, row: &mut ReceiverRow) -> bool {
        if row.reset_to == Some(self.next_shown) && self.last_confirmed == self.last_sent {
            (row.last_committed, row.last_batch) = (self.last_confirmed, self.last_batch);
        }
        let agree = (self.last_confirmed..=self.last_sent).contains(&row.last_committed)
            && (row.last_committed > self.last_confirmed || row.last_batch == self.last_batch);
        agree && row.reset_to.take().is_some()
    }
}

impl Channels {
    /// Source: IBM MQ, "RESET CHANNEL".
    pub(crate) fn reset_sender(
        &mut self,
        catalog: &Catalog,
        journal: &mut Journal,
        step: &mut Step<'_>,
        channel: ChannelName,
        number: u32,
    ) -> Answer {
        if !self.senders.contains_key(&channel) {
            let Some(definition) = catalog.qmgr().sender(&channel) else {
                return Err(Failure::of(ReasonCode::UNKNOWN_OBJECT_NAME, &channel));
            };
            let queue = catalog.transmission_queue(&definition.transmission_queue)?;
            self.senders
                .insert(channel.clone(), Sender::new(channel.clone(), queue));
        }
        let Some(sender) = self.senders.get_mut(&channel) else {
            return Err(ReasonCode::UNEXPECTED_ERROR.into());
        };
        if sender.open.is_none() && !sender.row.in_doubt.is_empty() {
            return Err(Failure::of(ReasonCode::CHANNEL_INDOUBT, &channel));
        }
        sender.row.reset_to = Some(number);
        let position = if sender.open.is_some() {
            self.write_sender(journal, step, &channel, Vec::new())
        } else {
            let now = step.now;
            self.begin_generation(catalog, journal, step, &channel, Some(now))
        };
        Ok((position, Reply::Done))
    }

    /// Source: IBM MQ, "RESET CHANNEL": of a receiver, this end alone.
    pub(crate) fn reset_receiver(
        &mut self,
        journal: &mut Journal,
        step: &mut Step<'_>,
        channel: &ChannelName,
        number: u32,
    ) -> Answer {
        let mut changes = Vec::new();
        for receiver in self.receivers.values_mut() {
            if receiver.row.channel == *channel {
                receiver.row.reset_to = Some(number);
                changes.push(Change::SetReceiver(Box::new(receiver.row.clone())));
            }
        }
        if changes.is_empty() {
            return if number == 1 {
                Ok((Position::ZERO, Reply::Done))
            } else {
                Err(Failure::of(mqrccf::CHL_STATUS_NOT_FOUND, channel))
            };
        }
        let position = journal.write(step, changes);
        for receiver in self.receivers.values_mut() {
            if receiver.row.channel == *channel {
                receiver.position = position;
            }
        }
        Ok((position, Reply::Done))
    }

    /// A sender binds in a generation that is known here. If a reset stays, the conversation must not go on.
    pub(super) fn apply_receiver_reset(
        &mut self,
        journal: &mut Journal,
        step: &mut Step<'_>,
        key: &(ChannelName, QueueManagerId),
        claim: SenderClaim,
    ) {
        let Some(receiver) = self.receivers.get_mut(key) else {
            return;
        };
        if !claim.apply_reset(&mut receiver.row) {
            return;
        }
        let change = Change::SetReceiver(Box::new(receiver.row.clone()));
        let position = journal.write(step, vec![change]);
        if let Some(receiver) = self.receivers.get_mut(key) {
            receiver.position = position;
        }
    }

    /// Settles the batches in doubt as an operator decided. `None` if there are none.
    pub(crate) fn resolve(
        &mut self,
        catalog: &Catalog,
        channel: &ChannelName,
        resolution: Resolution,
    ) -> Result<Option<Settled>, Failure> {
        let Some(sender) = self.senders.get_mut(channel) else {
            return match catalog.qmgr().sender(channel) {
                Some(_) => Ok(None),
                None => Err(Failure::of(ReasonCode::UNKNOWN_OBJECT_NAME, channel)),
            };
        };
        if sender.open.is_some() {
            return Err(Failure::of(mqrccf::CHANNEL_IN_USE, channel));
        }
        let row = &mut sender.row;
        if row.in_doubt.is_empty() {
            return Ok(None);
        }
        let committed = match resolution {
            Resolution::BackOut => 0,
            Resolution::Commit if row.in_doubt.len() == 1 => 1,
            Resolution::Commit => return Err(Failure::of(ReasonCode::CHANNEL_INDOUBT, channel)),
            Resolution::CommitUpTo(batch) => batches_up_to(row, batch)
                .ok_or_else(|| Failure::of(ReasonCode::CHANNEL_SEQUENCE_ERROR, channel))?,
        };
        let mut batches = std::mem::take(&mut row.in_doubt);
        let freed = batches.split_off(committed);
        if let Some(last) = batches.last() {
            row.last_confirmed = last.last_number;
            row.last_batch = last.id;
        }
        let messages = |batches: Vec<BatchInDoubt>| -> Vec<Sequence> {
            batches.into_iter().flat_map(|b| b.messages).collect()
        };
        let (gone, freed) = (messages(batches), messages(freed));
        let queue = row.transmission_queue;
        Ok(Some(Settled {
            queue,
            gone,
            freed,
            changed: true,
        }))
    }
}
