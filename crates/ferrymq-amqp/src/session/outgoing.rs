//! Deliveries to the peer, and its decisions on them.

use bytes::Bytes;
use fe2o3_amqp_types::definitions::{DeliveryTag, Handle, Role};
use fe2o3_amqp_types::messaging::{self as codec, DeliveryState};
use fe2o3_amqp_types::performatives::{Disposition, Transfer};

use super::consumer::Consumer;
use super::{Session, Shared, delivery_state};
use crate::api::Subject;
use crate::transactions::unknown_transaction;
use crate::{CommandError, Event, LinkId, Outcome, Payload, Receipt, TransactionId};

/// A header with priority 0, properties with the absolute expiry time 1, and a null value.
const EMPTY_PROBE: &[u8] = b"\x00\x53\x70\xc0\x04\x02\x40\x50\x00\
    \x00\x53\x73\xc0\x12\x09\x40\x40\x40\x40\x40\x40\x40\x40\x83\0\0\0\0\0\0\0\x01\
    \x00\x53\x77\x40";

/// A message of which some frames have not been written.
#[derive(Debug)]
pub(super) struct Sending {
    link: LinkId,
    handle: u32,
    /// Until the first frame is written.
    tag: Option<u64>,
    is_presettled: bool,
    rest: Payload,
}

#[derive(Debug)]
pub(super) struct Unsettled {
    link: LinkId,
    tag: u64,
    /// An outcome in a transaction. It is reported only with the commit or the settlement, because after a rollback the
    /// consumer still holds the delivery (4.4.4.2).
    provisional: Option<Box<(TransactionId, Outcome)>>,
}

impl Session {
    pub(crate) fn credit(&self, id: LinkId, shared: &Shared) -> u32 {
        let link = self.links.get(&id).filter(|link| link.is_active());
        let consumer = link.and_then(|link| link.consumer());
        let consumer = consumer.filter(|_| self.sending.is_none());
        consumer.map_or(0, |it| it.credit(shared.limits.unsettled_max))
    }

    pub(crate) fn in_flight(&self, id: LinkId) -> u32 {
        let consumer = self.links.get(&id).and_then(|link| link.consumer());
        consumer.map_or(0, Consumer::in_flight)
    }

    pub(crate) const fn is_sending(&self) -> bool {
        self.sending.is_some()
    }

    pub(crate) fn send(
        &mut self,
        id: LinkId,
        tag: u64,
        payload: Payload,
        shared: &mut Shared,
    ) -> Result<(), CommandError> {
        let (size, unsettled_max) = (payload.size(), shared.limits.unsettled_max);
        self.start_delivery(id, tag, payload, shared, |it| it.spend(size, unsettled_max))
    }

    pub(crate) fn probe(
        &mut self,
        id: LinkId,
        tag: u64,
        payload: Option<Payload>,
        shared: &mut Shared,
    ) -> Result<(), CommandError> {
        let payload = payload.unwrap_or_else(|| Bytes::from_static(EMPTY_PROBE).into());
        self.start_delivery(id, tag, payload, shared, |it| {
            it.count_delivery();
            Ok(())
        })
    }

    fn start_delivery(
        &mut self,
        id: LinkId,
        tag: u64,
        payload: Payload,
        shared: &mut Shared,
        spend: impl FnOnce(&mut Consumer) -> Result<(), CommandError>,
    ) -> Result<(), CommandError> {
        let link = self.links.get_mut(&id).filter(|link| link.is_active());
        let link = link.ok_or(CommandError::Unexpected)?;
        let handle = link.handle();
        let consumer = link.consumer_mut().ok_or(CommandError::Unexpected)?;
        if self.sending.is_some() {
            return Err(CommandError::NoCredit);
        }
        spend(consumer)?;
        self.sending = Some(Sending {
            link: id,
            handle,
            tag: Some(tag),
            is_presettled: consumer.is_presettled(),
            rest: payload,
        });
        self.write_frames(shared);
        Ok(())
    }

    pub(crate) fn drained(&mut self, id: LinkId, shared: &mut Shared) -> Result<(), CommandError> {
        let link = self.links.get_mut(&id).filter(|link| link.is_active());
        let consumer = link.and_then(|link| link.consumer_mut());
        let consumer = consumer.ok_or(CommandError::Unexpected)?;
        if self.sending.is_some() {
            // Back pressure is not the end of the queue, which a browser would take it for.
            return Err(CommandError::NoCredit);
        }
        consumer.drained();
        self.write_due_flow(id, shared);
        Ok(())
    }

    /// Goes on with the message that waited for room.
    pub(crate) fn resume(&mut self, shared: &mut Shared) {
        if self.write_frames(shared) {
            self.report_all_credit(shared);
        }
    }

    /// Returns whether it finished a message.
    fn write_frames(&mut self, shared: &mut Shared) -> bool {
        while let Some(sending) = &mut self.sending
            && self.window.has_room()
            && shared.writer.length() < shared.limits.output_bytes_max
        {
            let (link, tag) = (sending.link, sending.tag.take());
            let transfer = Transfer {
                handle: Handle(sending.handle),
                delivery_id: tag.map(|_| self.next_delivery_id),
                delivery_tag: tag.map(|tag| DeliveryTag::from(tag.to_be_bytes())),
                message_format: tag.map(|_| 0),
                settled: Some(sending.is_presettled),
                more: false,
                rcv_settle_mode: None,
                state: None,
                resume: false,
                aborted: false,
                batchable: false,
            };
            if let Some(tag) = tag {
                if !sending.is_presettled {
                    let provisional = None;
                    let delivery = Unsettled {
                        link,
                        tag,
                        provisional,
                    };
                    self.unsettled.insert(self.next_delivery_id, delivery);
                }
                self.next_delivery_id = self.next_delivery_id.wrapping_add(1);
            }
            self.window.frame_sent();
            if shared
                .writer
                .transfer(link.channel, transfer, &mut sending.rest)
            {
                self.sending = None;
                self.write_due_flow(link, shared);
                return true;
            }
        }
        false
    }

    /// Sends the `flow` that a consumer waits for, but not ahead of a message that it counts.
    pub(super) fn write_due_flow(&mut self, id: LinkId, shared: &mut Shared) {
        if self.sending.as_ref().is_none_or(|it| it.link != id)
            && let Some(link) = self.links.get_mut(&id).filter(|link| link.is_active())
            && let handle = link.handle()
            && let Some(flow) = link.consumer_mut().and_then(|it| it.take_due_flow(handle))
        {
            self.window.write(Some(flow), &mut shared.writer);
        }
    }

    pub(super) fn credit_event(&self, id: LinkId, shared: &Shared) -> Option<Event> {
        let link = self.links.get(&id).filter(|link| link.is_active())?;
        // While a message waits, a drain is not reported: the owner would take the lack of credit for its end.
        let drain = link.consumer()?.is_draining() && self.sending.is_none();
        Some(Event::CreditChanged {
            link: id,
            credit: self.credit(id, shared),
            drain,
        })
    }

    pub(super) fn report_usable_credit(&self, id: LinkId, shared: &mut Shared) {
        let event = self.credit_event(id, shared);
        if let Some(
            Event::CreditChanged { credit: 1.., .. } | Event::CreditChanged { drain: true, .. },
        ) = event
        {
            shared.events.extend(event);
        }
    }

    /// Begins with another link each time, so that one busy consumer does not always take the room first.
    fn report_all_credit(&self, shared: &mut Shared) {
        let count = self.links.len();
        let first = (self.next_delivery_id as usize)
            .checked_rem(count)
            .unwrap_or(0);
        for id in self.links.keys().cycle().skip(first).take(count) {
            self.report_usable_credit(*id, shared);
        }
    }

    pub(super) fn forget_deliveries(&mut self, link: LinkId, shared: &mut Shared) {
        for (id, delivery) in self.unsettled.extract_if(.., |_, it| it.link == link) {
            if let Some(provisional) = delivery.provisional {
                // The owner takes the message back, so a commit would promise too much.
                shared.transactions.work_missing(provisional.0);
                shared
                    .transactions
                    .remove_provisional(provisional.0, (link.channel, id));
            }
        }
        if self.sending.take_if(|it| it.link == link).is_some() {
            self.report_all_credit(shared);
        }
    }

    /// Ids that are not unsettled are skipped: Qpid JMS releases its prefetch after it has detached.
    pub(crate) fn on_disposition(&mut self, disposition: Disposition, shared: &mut Shared) {
        let (transaction, outcome) = disposition.state.map_or((None, None), read_state);
        if disposition.role == Role::Sender {
            return;
        }
        let (first, last) = (
            disposition.first,
            disposition.last.unwrap_or(disposition.first),
        );
        let ids: Vec<u32> = if first <= last {
            self.unsettled
                .range(first..=last)
                .map(|(id, _)| *id)
                .collect()
        } else if last.wrapping_sub(first) <= u32::MAX / 2 {
            let wrapped = self
                .unsettled
                .range(first..)
                .chain(self.unsettled.range(..=last));
            wrapped.map(|(id, _)| *id).collect()
        } else {
            return;
        };
        if let Some(unknown) = transaction.filter(|it| !shared.transactions.is_open(*it)) {
            self.refuse_transaction(&ids, unknown, shared);
        }
        if outcome.is_none() && !disposition.settled {
            return;
        }
        if let Some(transaction) = transaction.filter(|_| ids.is_empty()) {
            // The message has gone back to its queue, so the transaction cannot consume it.
            shared.transactions.work_missing(transaction);
        }
        let mut freed = Vec::new();
        for id in ids {
            let decision = outcome.clone().map(|outcome| (transaction, outcome));
            freed.extend(self.decide(id, decision, disposition.settled, shared));
        }
        freed.sort_unstable();
        freed.dedup();
        for link in freed {
            self.report_usable_credit(link, shared);
        }
    }

    /// Detaches the links of deliveries that name a transaction which is not open. A delivery may still repeat the one in which it
    /// got its outcome, as Proton does when it settles after a rollback.
    fn refuse_transaction(&mut self, ids: &[u32], unknown: TransactionId, shared: &mut Shared) {
        for id in ids {
            if let Some(delivery) = self.unsettled.get(id)
                && delivery
                    .provisional
                    .as_ref()
                    .is_none_or(|it| it.0 != unknown)
            {
                self.fail(delivery.link, unknown_transaction(), shared);
            }
        }
    }

    /// Reports and settles a delivery whose provisional outcome is about to be committed.
    pub(crate) fn commit_provisional(&mut self, id: u32, shared: &mut Shared) {
        let provisional = self
            .unsettled
            .get(&id)
            .and_then(|it| it.provisional.clone());
        if let Some((transaction, outcome)) = provisional.map(|it| *it) {
            let state = delivery_state(outcome.clone(), Some(transaction));
            shared
                .writer
                .settle(self.window.channel(), Role::Sender, id, state);
            if let Some(link) = self.report(id, Some(outcome), Some(transaction), true, shared) {
                self.report_usable_credit(link, shared);
            }
        }
    }

    /// Applies a disposition to one delivery. Returns its link if that has usable credit again.
    fn decide(
        &mut self,
        id: u32,
        decision: Option<(Option<TransactionId>, Outcome)>,
        is_settled: bool,
        shared: &mut Shared,
    ) -> Option<LinkId> {
        let delivery = self.unsettled.get_mut(&id)?;
        let key = (delivery.link.channel, id);
        let earlier = delivery.provisional.take().map(|it| (Some(it.0), it.1));
        if let Some((Some(transaction), _)) = earlier {
            shared.transactions.remove_provisional(transaction, key);
            if decision
                .as_ref()
                .is_some_and(|it| it.0 != Some(transaction))
            {
                // Its commit could no longer apply the earlier outcome.
                shared.transactions.work_missing(transaction);
            }
        }
        let (transaction, outcome) = match decision.or(earlier) {
            // The outcome ended with its transaction.
            Some((Some(transaction), _)) if !shared.transactions.is_open(transaction) => {
                if !is_settled {
                    delivery.provisional = Some(Box::new((transaction, Outcome::Released)));
                    return None;
                }
                (None, Some(Outcome::Released))
            }
            Some((Some(transaction), outcome)) if !is_settled => {
                delivery.provisional = Some(Box::new((transaction, outcome)));
                shared.transactions.add_provisional(transaction, key);
                return None;
            }
            Some((transaction, outcome)) => (transaction, Some(outcome)),
            None => (None, None),
        };
        self.report(id, outcome, transaction, is_settled, shared)
    }

    fn report(
        &mut self,
        id: u32,
        outcome: Option<Outcome>,
        transaction: Option<TransactionId>,
        is_settled: bool,
        shared: &mut Shared,
    ) -> Option<LinkId> {
        let Unsettled { link, tag, .. } = self.unsettled.remove(&id)?;
        let consumer = self.links.get_mut(&link)?.consumer_mut()?;
        shared.events.push_back(Event::Settled {
            link,
            tag,
            outcome: outcome.unwrap_or_else(|| consumer.default_outcome()),
            transaction,
            receipt: (!is_settled).then_some(Receipt {
                link,
                delivery_id: Some(id),
                tag: None,
                is_best_effort: false,
                size: 0,
                subject: Subject::Confirmation,
            }),
        });
        consumer
            .settled(shared.limits.unsettled_max)
            .then_some(link)
    }
}

fn read_state(state: DeliveryState) -> (Option<TransactionId>, Option<Outcome>) {
    let (transaction, outcome) = match state {
        DeliveryState::Accepted(it) => (None, Some(codec::Outcome::Accepted(it))),
        DeliveryState::Rejected(it) => (None, Some(codec::Outcome::Rejected(it))),
        DeliveryState::Released(it) => (None, Some(codec::Outcome::Released(it))),
        DeliveryState::Modified(it) => (None, Some(codec::Outcome::Modified(it))),
        DeliveryState::TransactionalState(it) => {
            (Some(TransactionId::from_wire(&it.txn_id)), it.outcome)
        }
        DeliveryState::Received(_) | DeliveryState::Declared(_) => (None, None),
    };
    (transaction, outcome.and_then(Outcome::from_wire))
}
