//! A link on which the peer receives: its credit and drain state (2.6.7).

use fe2o3_amqp_types::definitions::SenderSettleMode;
use fe2o3_amqp_types::performatives::{Attach, Flow};

use super::window::LinkFlow;
use crate::{CommandError, Outcome};

#[derive(Debug)]
pub(super) struct Consumer {
    delivery_count: u32,
    /// The delivery count in the peer's latest grant of credit.
    seen: u32,
    credit: u32,
    drain: bool,
    /// The peer waits for a `flow`: it asked for an echo, or its drain is complete.
    is_flow_due: bool,
    unsettled: u32,
    was_overdrawn: bool,
    is_presettled: bool,
    message_size_max: Option<u64>,
    default_outcome: Outcome,
}

impl Consumer {
    pub(super) fn new(attach: &Attach) -> Self {
        let source = attach.source.as_ref();
        let requested = source.and_then(|it| Outcome::from_wire(it.default_outcome.clone()?));
        Self {
            delivery_count: 0,
            seen: 0,
            credit: 0,
            drain: false,
            is_flow_due: false,
            unsettled: 0,
            was_overdrawn: false,
            is_presettled: attach.snd_settle_mode == SenderSettleMode::Settled,
            message_size_max: attach.max_message_size.filter(|size| *size > 0),
            // Neither loses the message nor repeats it without end.
            default_outcome: requested.unwrap_or(Outcome::Modified {
                failed: true,
                undeliverable_here: false,
            }),
        }
    }

    pub(super) const fn is_presettled(&self) -> bool {
        self.is_presettled
    }

    /// The outcome of a delivery that is settled without one.
    pub(super) fn default_outcome(&self) -> Outcome {
        self.default_outcome.clone()
    }

    pub(super) fn credit(&self, unsettled_max: u32) -> u32 {
        self.credit
            .min(unsettled_max.saturating_sub(self.unsettled))
    }

    pub(super) const fn is_draining(&self) -> bool {
        self.drain && self.credit > 0
    }

    pub(super) const fn in_flight(&self) -> u32 {
        self.delivery_count.wrapping_sub(self.seen)
    }

    pub(super) fn update(&mut self, flow: &Flow) {
        if let Some(credit) = flow.link_credit {
            self.seen = flow.delivery_count.unwrap_or(0);
            // After a probe without credit, a receiver may state -1.
            let is_overdrawn = self.was_overdrawn && credit == u32::MAX;
            let credit = if is_overdrawn { 0 } else { credit };
            self.credit = credit.saturating_sub(self.in_flight());
        }
        self.drain = flow.drain;
        self.is_flow_due |= flow.echo || (self.drain && self.credit == 0);
    }

    /// Uses one credit for a message of this size.
    pub(super) fn spend(&mut self, size: usize, unsettled_max: u32) -> Result<(), CommandError> {
        if self.credit(unsettled_max) == 0 {
            return Err(CommandError::NoCredit);
        }
        if self.message_size_max.is_some_and(|max| size as u64 > max) {
            return Err(CommandError::MessageTooLong);
        }
        self.count_delivery();
        Ok(())
    }

    pub(super) fn count_delivery(&mut self) {
        self.unsettled = self.unsettled.saturating_add((!self.is_presettled).into());
        self.was_overdrawn |= self.credit == 0;
        self.advance(1);
    }

    pub(super) fn drained(&mut self) {
        if self.is_draining() {
            self.advance(self.credit);
        }
    }

    /// Counts a settlement. Returns whether it makes credit usable again.
    pub(super) fn settled(&mut self, unsettled_max: u32) -> bool {
        let was_held_back = self.credit > self.credit(unsettled_max);
        self.unsettled = self.unsettled.saturating_sub(1);
        was_held_back
    }

    pub(super) fn take_due_flow(&mut self, handle: u32) -> Option<LinkFlow> {
        std::mem::take(&mut self.is_flow_due).then_some(LinkFlow {
            handle,
            delivery_count: self.delivery_count,
            credit: self.credit,
            drain: self.drain,
        })
    }

    fn advance(&mut self, count: u32) {
        self.delivery_count = self.delivery_count.wrapping_add(count);
        self.credit = self.credit.saturating_sub(count);
        self.is_flow_due |= self.drain && self.credit == 0;
    }
}
