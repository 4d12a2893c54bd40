//! The state of a sender channel.

use std::sync::Arc;

use ferrymq_types::{
    Change, ChannelName, Message, ObjectId, Position, ReasonCode, SenderRow, Sequence, Timestamp,
    UnitOfWorkId,
};

use super::{Channels, generation};
use crate::api::{Answer, ConnectionId, Failure, Reply, RequestId, SenderState, State, Step};
use crate::catalog::Catalog;
use crate::journal::Journal;
use crate::queues::Queues;
use crate::routes::Routes;
use crate::work::{BTreeSet, VecDeque};

/// Answers whose fast messages are remembered, so that one that cannot be sent can still be dead-lettered or accounted for.
const FAST_REMEMBERED: usize = 2;

/// A sending channel.
#[derive(Debug)]
pub(crate) struct Sender {
    pub(crate) row: SenderRow,
    /// The write set that the row depends on.
    pub(crate) position: Position,
    pub(crate) open: Option<OpenSender>,
}

/// A sending channel that runs.
#[derive(Debug)]
pub(crate) struct OpenSender {
    pub(crate) connection: ConnectionId,
    only_settles: bool,
    /// Messages that are locked and in no batch that was prepared.
    pub(crate) locked: BTreeSet<Sequence>,
    /// The request that waits for messages.
    pub(crate) waiting: Option<RequestId>,
    pub(crate) fast: VecDeque<Vec<(Sequence, Arc<Message>)>>,
}

impl Sender {
    pub(crate) fn new(channel: ChannelName, transmission_queue: ObjectId) -> Self {
        Self {
            row: SenderRow {
                channel,
                transmission_queue,
                generation: 1,
                last_confirmed: 0,
                last_batch: UnitOfWorkId::NONE,
                in_doubt: Vec::new(),
                partner: None,
                start: 0,
                reset_to: None,
            },
            position: Position::ZERO,
            open: None,
        }
    }

    pub(crate) fn connection(&self) -> Option<ConnectionId> {
        self.open.as_ref().map(|open| open.connection)
    }

    pub(crate) fn last_sent(&self) -> u64 {
        self.row
            .in_doubt
            .last()
            .map_or(self.row.last_confirmed, |batch| batch.last_number)
    }

    pub(crate) fn state(&self) -> (Position, Reply) {
        let state = SenderState {
            row: self.row.clone(),
            last_sent: self.last_sent(),
        };
        (self.position, Reply::Sender(state))
    }
}

impl Channels {
    /// The sender, if this connection has it open: 9006 if a newer one has, 2019 if none has.
    pub(super) fn own_sender(
        &mut self,
        connection: ConnectionId,
        channel: &ChannelName,
    ) -> Result<&mut Sender, Failure> {
        let sender = self
            .senders
            .get_mut(channel)
            .ok_or_else(|| Failure::of(ReasonCode::HOBJ_ERROR, channel))?;
        match sender.connection() {
            Some(holder) if holder == connection => Ok(sender),
            Some(_) => Err(Failure::of(ReasonCode::CHANNEL_SUPERSEDED, channel)),
            None => Err(Failure::of(ReasonCode::HOBJ_ERROR, channel)),
        }
    }

    pub(crate) fn set_waiting(&mut self, channel: &ChannelName, id: Option<RequestId>) {
        if let Some(open) = self.senders.get_mut(channel).and_then(|s| s.open.as_mut()) {
            open.waiting = id;
        }
    }

    /// Writes a sender's row, with other changes in front of it.
    pub(crate) fn write_sender(
        &mut self,
        journal: &mut Journal,
        step: &mut Step<'_>,
        channel: &ChannelName,
        mut changes: Vec<Change>,
    ) -> Position {
        if let Some(sender) = self.senders.get(channel) {
            changes.push(Change::SetSender(Box::new(sender.row.clone())));
        }
        let position = journal.write_any(step, changes);
        self.sender_written(channel, position);
        position
    }

    /// Begins a run of a channel that nobody has open.
    pub(crate) fn open_sender(
        &mut self,
        catalog: &Catalog,
        journal: &mut Journal,
        routes: &mut Routes,
        step: &mut Step<'_>,
        (connection, channel): (ConnectionId, &ChannelName),
        queue: ObjectId,
    ) -> Answer {
        let sender = self
            .senders
            .entry(channel.clone())
            .or_insert_with(|| Sender::new(channel.clone(), queue));
        if sender.row.in_doubt.is_empty() {
            sender.row.transmission_queue = queue;
        }
        sender.open = Some(OpenSender {
            connection,
            only_settles: sender.row.transmission_queue != queue,
            locked: BTreeSet::new(),
            waiting: None,
            fast: VecDeque::new(),
        });
        routes.set_channel_started(journal, step, channel, true);
        self.begin_generation(catalog, journal, step, channel, None);
        self.sender_state(channel)
    }

    /// Whether this run began with batches in doubt on a former `XMITQ`. It settles them, and the next run reads the new queue.
    pub(crate) fn only_settles(&self, channel: &ChannelName) -> bool {
        let open = self.senders.get(channel).and_then(|it| it.open.as_ref());
        open.is_some_and(|it| it.only_settles)
    }

    /// Records the messages that a channel was given.
    pub(crate) fn handed_out(
        &mut self,
        channel: &ChannelName,
        locked: Vec<Sequence>,
        fast: Vec<(Sequence, Arc<Message>)>,
    ) {
        if let Some(open) = self.senders.get_mut(channel).and_then(|s| s.open.as_mut()) {
            open.locked.extend(locked);
            open.fast.push_back(fast);
            while open.fast.len() > FAST_REMEMBERED {
                open.fast.pop_front();
            }
        }
    }

    /// The waiting request and the transmission queue of every channel that has one.
    pub(crate) fn all_waiting(&self) -> Vec<(RequestId, ObjectId)> {
        self.senders
            .values()
            .filter_map(|s| Some((s.open.as_ref()?.waiting?, s.row.transmission_queue)))
            .collect()
    }

    /// Whether a channel may take this message off its transmission queue: it holds it, or nobody does.
    pub(crate) fn held_by_sender(
        &mut self,
        queues: &Queues,
        connection: ConnectionId,
        channel: &ChannelName,
        sequence: Sequence,
    ) -> Result<ObjectId, Failure> {
        let queue = self.own_queue(connection, channel)?;
        let entry = queues
            .entry(queue, sequence)
            .ok_or_else(|| Failure::of(ReasonCode::NO_MSG_AVAILABLE, channel))?;
        match entry.state {
            State::Available | State::Channel | State::Damaged => Ok(queue),
            State::Uncommitted
            | State::Locked
            | State::Fetching
            | State::Browsed
            | State::Delayed
            | State::Poison => Err(Failure::of(ReasonCode::OBJECT_IN_USE, channel)),
        }
    }

    /// A fast message that was handed out a moment ago.
    pub(crate) fn take_fast(
        &mut self,
        channel: &ChannelName,
        sequence: Sequence,
    ) -> Option<Arc<Message>> {
        let open = self.senders.get_mut(channel)?.open.as_mut()?;
        for answer in &mut open.fast {
            if let Some(index) = answer.iter().position(|(s, _)| *s == sequence) {
                return Some(answer.swap_remove(index).1);
            }
        }
        None
    }

    /// The batch that holds a message goes on without it; says whether the row changed.
    pub(crate) fn leave_batch(&mut self, channel: &ChannelName, sequence: Sequence) -> bool {
        let Some(sender) = self.senders.get_mut(channel) else {
            return false;
        };
        if let Some(open) = sender.open.as_mut() {
            open.locked.remove(&sequence);
        }
        let mut changed = false;
        for batch in &mut sender.row.in_doubt {
            let before = batch.messages.len();
            batch.messages.retain(|s| *s != sequence);
            changed |= batch.messages.len() != before;
        }
        changed
    }

    /// Begins and stores a new generation if one is due.
    pub(super) fn begin_generation(
        &mut self,
        catalog: &Catalog,
        journal: &mut Journal,
        step: &mut Step<'_>,
        channel: &ChannelName,
        reset_at: Option<Timestamp>,
    ) -> Position {
        let Some(sender) = self.senders.get_mut(channel) else {
            return Position::ZERO;
        };
        if !generation::begin_if_due(catalog.qmgr(), &mut sender.row, reset_at) {
            return sender.position;
        }
        self.write_sender(journal, step, channel, Vec::new())
    }

    pub(crate) fn sender(&self, channel: &ChannelName) -> Option<&Sender> {
        self.senders.get(channel)
    }

    /// The request of a running channel that waits for messages.
    pub(crate) fn waiting(&self, channel: &ChannelName) -> Option<RequestId> {
        self.senders.get(channel)?.open.as_ref()?.waiting
    }

    /// The transmission queue of a channel that this connection has open.
    pub(crate) fn own_queue(
        &mut self,
        connection: ConnectionId,
        channel: &ChannelName,
    ) -> Result<ObjectId, Failure> {
        Ok(self.own_sender(connection, channel)?.row.transmission_queue)
    }

    /// Records that the write set at `position` holds the row of a sender.
    pub(crate) fn sender_written(&mut self, channel: &ChannelName, position: Position) {
        if let Some(sender) = self.senders.get_mut(channel) {
            sender.position = sender.position.max(position);
        }
    }

    /// Ends the run of a channel. Returns its transmission queue and what it held.
    pub(crate) fn close_sender(&mut self, channel: &ChannelName) -> Option<(ObjectId, OpenSender)> {
        let sender = self.senders.get_mut(channel)?;
        Some((sender.row.transmission_queue, sender.open.take()?))
    }

    pub(crate) fn sender_state(&self, channel: &ChannelName) -> Answer {
        Ok(self
            .senders
            .get(channel)
            .ok_or(ReasonCode::UNEXPECTED_ERROR)?
            .state())
    }

    /// Undoes [`Self::take_fast`].
    pub(crate) fn return_fast(
        &mut self,
        channel: &ChannelName,
        sequence: Sequence,
        message: Arc<Message>,
    ) {
        let open = self.senders.get_mut(channel).and_then(|s| s.open.as_mut());
        if let Some(answer) = open.and_then(|open| open.fast.back_mut()) {
            answer.push((sequence, message));
        }
    }

    pub(crate) fn senders_of(&self, connection: ConnectionId) -> Vec<ChannelName> {
        self.senders
            .iter()
            .filter(|(_, s)| s.connection() == Some(connection))
            .map(|(channel, _)| channel.clone())
            .collect()
    }

    pub(crate) fn recover_sender(&mut self, row: SenderRow) {
        let sender = Sender {
            row,
            position: Position::ZERO,
            open: None,
        };
        self.senders.insert(sender.row.channel.clone(), sender);
    }
}
