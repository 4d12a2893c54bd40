//! The state of a receiver channel.

use ferrymq_types::{
    Change, ChannelName, Position, QueueManagerId, QueueManagerName, ReasonCode, ReceiverRow,
    UnitOfWorkId,
};

use super::Channels;
use crate::api::{Answer, ConnectionId, ReceiverState, Reply, SenderClaim, Step};
use crate::journal::Journal;

/// A receiving channel, for one sending queue manager.
#[derive(Debug)]
pub(crate) struct Receiver {
    pub(crate) row: ReceiverRow,
    /// The write set that the row depends on.
    pub(crate) position: Position,
    /// The connection of the newest bind.
    pub(crate) bound: Option<ConnectionId>,
}

impl Channels {
    pub(crate) fn is_superseded(&self, connection: ConnectionId) -> bool {
        self.superseded.contains(&connection)
    }

    pub(crate) fn supersede(&mut self, connection: ConnectionId) {
        self.superseded.insert(connection);
    }

    pub(crate) fn receiver(&self, key: &(ChannelName, QueueManagerId)) -> Option<&Receiver> {
        self.receivers.get(key)
    }

    pub(crate) fn receivers(&self) -> impl Iterator<Item = &Receiver> {
        self.receivers.values()
    }

    /// Forgets the connection of a receiver.
    pub(crate) fn unbind(&mut self, connection: ConnectionId) {
        self.superseded.remove(&connection);
        for receiver in self.receivers.values_mut() {
            if receiver.bound == Some(connection) {
                receiver.bound = None;
            }
        }
    }

    /// Makes this connection the newest bind of a receiver.
    pub(crate) fn bind(
        &mut self,
        journal: &mut Journal,
        step: &mut Step<'_>,
        connection: ConnectionId,
        key: (ChannelName, QueueManagerId),
        sender_name: QueueManagerName,
        (generation, claim): (u64, SenderClaim),
    ) -> Answer {
        let same = self
            .receivers
            .get(&key)
            .is_some_and(|r| r.row.generation == generation);
        if !same {
            // A generation that was seen is remembered, so that an older one is refused from now on (rule U6).
            let row = ReceiverRow {
                channel: key.0.clone(),
                sender: key.1,
                sender_name,
                generation,
                last_committed: claim.start,
                last_batch: UnitOfWorkId::NONE,
                reset_to: None,
            };
            let change = Change::SetReceiver(Box::new(row.clone()));
            let position = journal.write(step, vec![change]);
            self.receivers.insert(
                key.clone(),
                Receiver {
                    row,
                    position,
                    bound: None,
                },
            );
        } else {
            self.apply_receiver_reset(journal, step, &key, claim);
        }
        let Some(receiver) = self.receivers.get_mut(&key) else {
            return Err(ReasonCode::UNEXPECTED_ERROR.into());
        };
        receiver.bound = Some(connection);
        let state = ReceiverState {
            row: receiver.row.clone(),
        };
        Ok((receiver.position, Reply::Receiver(state)))
    }

    /// Advances a receiver by one batch. `commit` writes its new row together with the messages (rule U5).
    pub(crate) fn commit_batch(
        &mut self,
        key: &(ChannelName, QueueManagerId),
        batch: UnitOfWorkId,
        last_number: u64,
        commit: impl FnOnce(Change) -> Position,
    ) -> Answer {
        let Some(receiver) = self.receivers.get_mut(key) else {
            return Err(ReasonCode::UNEXPECTED_ERROR.into());
        };
        receiver.row.last_committed = last_number;
        receiver.row.last_batch = batch;
        let change = Change::SetReceiver(Box::new(receiver.row.clone()));
        receiver.position = commit(change);
        Ok((receiver.position, Reply::Done))
    }

    pub(crate) fn recover_receiver(&mut self, row: ReceiverRow) {
        let key = (row.channel.clone(), row.sender);
        let receiver = Receiver {
            row,
            position: Position::ZERO,
            bound: None,
        };
        self.receivers.insert(key, receiver);
    }
}
