//! A link on which the peer sends: its credit, and the message that is arriving (2.6.7, 2.6.14).

use bytes::Bytes;
use fe2o3_amqp_types::definitions::DeliveryTag;
use fe2o3_amqp_types::performatives::{Attach, Transfer};

use ferrymq_types::ReasonCode;

use super::Shared;
use super::window::LinkFlow;
use crate::message::{Section, sections};
use crate::terminus::has;
use crate::transactions::transaction_of;
use crate::wire::{Item, Scalar};
use crate::{Error, TransactionId};

/// Bytes of a delivery tag (2.8.7). A longer one is not kept.
const TAG_LENGTH_MAX: usize = 32;

/// A delivery, as its frames describe it.
#[derive(Debug)]
pub(super) struct Arrival {
    pub(super) id: u32,
    pub(super) is_settled: bool,
    pub(super) is_best_effort: bool,
    pub(super) transaction: Option<TransactionId>,
    /// Kept only for an anonymous producer.
    pub(super) tag: Option<Box<[u8]>>,
    /// Why it will be rejected. Its bytes are discarded.
    pub(super) refusal: Option<Error>,
    is_resumed: bool,
    format: u32,
    /// Kept only while frames are missing.
    first_tag: Option<DeliveryTag>,
    bytes: Vec<u8>,
}

impl Arrival {
    fn refuse(&mut self, error: Error) {
        self.refusal.get_or_insert(error);
        self.bytes = Vec::new();
    }

    /// A later frame may omit the fields of the first, but not change them (2.7.5).
    fn check_continuation(&self, transfer: &Transfer) -> Result<(), Error> {
        let text = if transfer.delivery_id.is_some_and(|id| id != self.id) {
            "a delivery began inside another"
        } else if transfer.delivery_tag.is_some() && transfer.delivery_tag != self.first_tag {
            "the frames of a delivery have different delivery tags"
        } else if transfer.message_format.is_some_and(|it| it != self.format) {
            "the frames of a delivery have different message formats"
        } else {
            return Ok(());
        };
        Err(Error::new("amqp:not-allowed", text))
    }

    /// Takes a refusal that can only be told by a detach, which need not wait for the last frame.
    fn take_final_refusal(&mut self) -> Option<Error> {
        let is_unheard = self.is_settled && self.transaction.is_none();
        let mut error = self.refusal.take_if(|it| is_unheard && !it.is_passing())?;
        if let Some(tag) = &self.tag {
            error.add_delivery_tag(tag);
        }
        Some(error)
    }

    /// Holds no spare capacity, because a queue may keep it for long.
    pub(super) fn into_payload(self) -> Bytes {
        self.bytes.into_boxed_slice().into()
    }
}

#[derive(Debug)]
pub(crate) struct Producer {
    delivery_count: u32,
    credit: u32,
    /// Deliveries that have arrived and have not been answered.
    unanswered: u32,
    message_size_max: u32,
    is_anonymous: bool,
    takes_rejections: bool,
    /// The peer has been asked to give up its credit, and gets no more.
    is_draining: bool,
    arriving: Option<Arrival>,
}

impl Producer {
    pub(super) fn new(attach: &Attach) -> Self {
        let outcomes = attach.source.as_ref().and_then(|it| it.outcomes.as_ref());
        Self {
            delivery_count: attach.initial_delivery_count.unwrap_or(0),
            credit: 0,
            unanswered: 0,
            message_size_max: 0,
            is_anonymous: false,
            // Proton, rhea and the controller of Qpid JMS list no outcomes, and expect rejections.
            takes_rejections: outcomes.is_none_or(|it| it.is_empty())
                || has(outcomes, "amqp:rejected:list"),
            is_draining: false,
            arriving: None,
        }
    }

    pub(super) const fn accept(&mut self, message_size_max: u32, is_anonymous: bool) {
        self.message_size_max = message_size_max;
        self.is_anonymous = is_anonymous;
    }

    pub(super) const fn takes_rejections(&self) -> bool {
        self.takes_rejections
    }

    pub(crate) fn is_receiving_in(&self, transaction: TransactionId) -> bool {
        self.arriving
            .as_ref()
            .is_some_and(|it| it.transaction == Some(transaction))
    }

    pub(crate) fn refuse_arriving(&mut self, error: &Error, shared: &mut Shared) {
        if let Some(mut arrival) = self.take_arriving(shared) {
            arrival.refuse(error.clone());
            self.arriving = Some(arrival);
        }
    }

    pub(super) const fn flow(&self, handle: u32) -> LinkFlow {
        LinkFlow {
            handle,
            delivery_count: self.delivery_count,
            credit: self.credit,
            drain: self.is_draining,
        }
    }

    /// Restores the credit once half of it is used and answered. Returns whether the peer must be told.
    pub(super) fn replenish(&mut self, credit_max: u32) -> bool {
        let arriving = u32::from(self.arriving.is_some());
        let taken = self.unanswered.saturating_add(arriving);
        let is_due = !self.is_draining && self.credit.saturating_add(taken) <= credit_max / 2;
        if is_due {
            self.credit = credit_max.saturating_sub(taken);
        }
        is_due
    }

    /// Returns whether the peer must be told.
    pub(super) fn drain(&mut self) -> bool {
        !std::mem::replace(&mut self.is_draining, true) && self.credit > 0
    }

    /// A peer gives up its credit by advancing its delivery count (2.6.7).
    pub(super) fn note_delivery_count(&mut self, count: Option<u32>) {
        let limit = self.delivery_count.wrapping_add(self.credit);
        if self.is_draining && count == Some(limit) {
            (self.delivery_count, self.credit) = (limit, 0);
        }
    }

    pub(super) const fn is_drained(&self) -> bool {
        self.credit == 0 && self.arriving.is_none()
    }

    pub(super) const fn answered(&mut self) {
        self.unanswered = self.unanswered.saturating_sub(1);
    }

    /// Takes one frame, and returns the delivery that it completes. An error ends the link.
    pub(super) fn transfer(
        &mut self,
        transfer: &Transfer,
        payload: &[u8],
        shared: &mut Shared,
    ) -> Result<Option<Arrival>, Error> {
        let earlier = self.take_arriving(shared);
        let mut transaction = earlier.as_ref().and_then(|it| it.transaction);
        if let Some(named) =
            transaction_of(transfer.state.as_ref()).filter(|id| Some(*id) != transaction)
        {
            shared.transactions.work_missing(named);
            if transaction.replace(named).is_some() {
                return Err(Error::new(
                    "amqp:not-allowed",
                    "the frames of a delivery name different transactions",
                ));
            }
        }
        let mut arrival = match earlier {
            Some(earlier) => earlier.check_continuation(transfer).map(|()| earlier)?,
            None => self.begin(transfer, payload)?,
        };
        arrival.transaction = transaction;
        arrival.is_settled |= transfer.settled == Some(true);
        if !transfer.aborted {
            if arrival.refusal.is_none() {
                match self.check_size(arrival.bytes.len(), transfer, payload, shared) {
                    Ok(()) => arrival.bytes.extend_from_slice(payload),
                    Err(error) => arrival.refuse(error),
                }
            }
            if let Some(error) = arrival.take_final_refusal() {
                return Err(error);
            }
            if transfer.more {
                shared.incomplete_bytes =
                    shared.incomplete_bytes.saturating_add(arrival.bytes.len());
                self.arriving = Some(arrival);
                return Ok(None);
            }
            if arrival.is_resumed {
                // We keep no deliveries of earlier links, and may have stored this one already (2.6.13).
                return Ok(None);
            }
            self.unanswered = self.unanswered.saturating_add(1);
        }
        if let Some(id) = transaction {
            shared.transactions.work_arrived(id);
        }
        Ok((!transfer.aborted).then_some(arrival))
    }

    pub(super) fn take_arriving(&mut self, shared: &mut Shared) -> Option<Arrival> {
        let arrival = self.arriving.take()?;
        shared.incomplete_bytes = shared.incomplete_bytes.saturating_sub(arrival.bytes.len());
        Some(arrival)
    }

    fn begin(&mut self, transfer: &Transfer, payload: &[u8]) -> Result<Arrival, Error> {
        let (Some(id), Some(tag)) = (transfer.delivery_id, &transfer.delivery_tag) else {
            return Err(Error::new(
                "amqp:invalid-field",
                "the first transfer of a delivery needs a delivery-id and a delivery-tag",
            ));
        };
        self.credit = self.credit.checked_sub(1).ok_or_else(|| {
            Error::new(
                "amqp:link:transfer-limit-exceeded",
                "the link has no credit",
            )
        })?;
        self.delivery_count = self.delivery_count.wrapping_add(1);
        let format = transfer.message_format.unwrap_or(0);
        Ok(Arrival {
            id,
            is_settled: false,
            is_best_effort: transfer.settled == Some(true) && !is_durable(payload),
            transaction: None,
            tag: (self.is_anonymous && tag.len() <= TAG_LENGTH_MAX).then(|| tag.as_slice().into()),
            refusal: (format != 0)
                .then(|| Error::new("amqp:not-implemented", "only message format 0 is supported")),
            is_resumed: transfer.resume,
            format,
            first_tag: transfer.more.then(|| tag.clone()),
            bytes: Vec::new(),
        })
    }

    fn check_size(
        &self,
        before: usize,
        transfer: &Transfer,
        payload: &[u8],
        shared: &Shared,
    ) -> Result<(), Error> {
        let (size, max) = (before.saturating_add(payload.len()), self.message_size_max);
        if size > max as usize {
            let detail = format!(
                "the message is longer than {max} bytes; split it, or raise MAXMSGL and storage.max_message"
            );
            return Err(Error::from_reason(
                ReasonCode::MSG_TOO_BIG_FOR_CHANNEL,
                &detail,
            ));
        }
        let incomplete = shared.incomplete_bytes.saturating_add(size);
        if transfer.more && incomplete > shared.limits.incomplete_bytes_max {
            let detail = "the connection has too many bytes in incomplete messages";
            return Err(Error::from_reason(
                ReasonCode::STORAGE_NOT_AVAILABLE,
                detail,
            ));
        }
        Ok(())
    }
}

/// Reads the header at the start of a message.
fn is_durable(start: &[u8]) -> bool {
    let first = sections(start).next().and_then(Result::ok);
    let header = first.filter(|part| part.section == Section::Header);
    let durable = header.and_then(|part| part.value.elements()?.next());
    durable.and_then(Item::scalar) == Some(Scalar::Boolean(true))
}
