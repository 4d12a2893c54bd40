//! The progress check: the transmission queue becomes empty, or the channel shows why it is held.

use ferrymq_channel::{ChannelState, SenderMca, StopStatus};
use ferrymq_objects::AttributeValue;
use ferrymq_types::QueueName;

use super::setup::{DEAD_LETTERS, Types, channel, word};
use super::{RECEIVING, SENDING, World};
use crate::invariants::{Check, Violation, violated};

/// Milliseconds that a channel gets: two long retries, and all messages over the slowest link.
const PATIENCE: u64 = 4_000_000;

/// The only reasons for which a message may wait once the faults have ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hold {
    /// An operator stopped the sending end.
    SenderStopped,
    /// An operator stopped the receiving end.
    ReceiverStopped,
    /// The sender has stopped after its last retry.
    RetriesExhausted,
    /// The sender's status names an undeliverable message, and no dead-letter queue can take it.
    Undeliverable,
}

impl World {
    /// Waits until the transmission queue is empty, and releases each hold as the manual says.
    pub(super) fn drain(&mut self) -> Check {
        let mut previous = None;
        while let Some(hold) = self.wait_for_hold()? {
            if previous.replace(hold) == Some(hold) {
                return violated("progress", format!("the remedy for {hold:?} did not work"));
            }
            self.note(&format!("the operator releases {hold:?}"));
            self.scenario.statistics.holds.push(hold);
            self.release(hold);
        }
        Ok(())
    }

    /// `None` when the transmission queue is empty.
    fn wait_for_hold(&mut self) -> Result<Option<Hold>, Violation> {
        let mut waited = 0;
        while waited < PATIENCE {
            let pause = (waited / 4).max(1_000);
            self.advance(pause)?;
            waited += pause;
            if self.backlog() == 0 {
                return Ok(None);
            }
            if let Some(hold) = self.hold() {
                return Ok(Some(hold));
            }
        }
        let (backlog, status) = (self.backlog(), self.machine().status());
        let what = format!(
            "{backlog} messages wait beside a channel that is {}, last error {:?}",
            status.state, status.last_error
        );
        violated("progress", what)
    }

    pub(super) fn machine(&self) -> &SenderMca {
        self.sender_machine(SENDING, &channel())
            .expect("the member runs")
    }

    fn backlog(&self) -> u64 {
        self.depth(SENDING, &self.machine().config().channel.transmission_queue)
    }

    pub(super) fn depth(&self, member: usize, queue: &QueueName) -> u64 {
        let running = self.members[member].running.as_ref();
        running
            .and_then(|it| it.engine.depth(queue))
            .expect("the queue exists")
    }

    /// A hold that the product shows, and that the history of the run justifies.
    fn hold(&mut self) -> Option<Hold> {
        let receiver_is_stopped = self.is_stopped(self.run_of(RECEIVING)?, &channel());
        let (scenario, status) = (&self.scenario, self.machine().status());
        let needs_requester = scenario.setup.types == Types::ServerRequester;
        let named = match status.state {
            // On a slow link the next attempt takes most of the time. The node shows the last refusal meanwhile.
            ChannelState::Running => scenario.last_refused,
            _ => self.machine().fault().and_then(|fault| fault.message_id),
        };
        let blocker = scenario.records.iter().find(|it| named == Some(it.id));
        Some(match (scenario.stops, status.state) {
            ([_, Some(StopStatus::Stopped)], _) if receiver_is_stopped => Hold::ReceiverStopped,
            ([_, Some(StopStatus::Inactive)], _) if needs_requester => Hold::ReceiverStopped,
            ([Some(StopStatus::Stopped), _], ChannelState::Stopped) => Hold::SenderStopped,
            _ if blocker.is_some_and(|it| it.may_block(&scenario.setup)) => Hold::Undeliverable,
            (_, ChannelState::Stopped) if scenario.has_exhausted_retries => Hold::RetriesExhausted,
            _ => return None,
        })
    }

    fn release(&mut self, hold: Hold) {
        let setup = &mut self.scenario.setup;
        match hold {
            Hold::SenderStopped | Hold::RetriesExhausted => self.operator_starts(SENDING),
            Hold::ReceiverStopped => self.operator_starts(RECEIVING),
            Hold::Undeliverable => {
                setup.has_dead_letter_queue[SENDING] = true;
                setup.uses_dead_letter_queue[SENDING] = true;
                setup.uses_dead_letter_queue[RECEIVING] |= setup.types == Types::Cluster;
                let queue = ("DEADQ", AttributeValue::text(DEAD_LETTERS));
                self.metadata.alter_queue_manager(SENDING, &[queue]);
                self.alter_channel(SENDING, "USEDLQ", word("YES"));
            }
        }
    }
}
