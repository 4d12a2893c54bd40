//! A link on which the peer sends: its credit, and the message that is arriving (2.6.7, 2.6.14).

use bytes::Bytes;
use fe2o3_amqp_types::messaging::DeliveryState;
use fe2o3_amqp_types::performatives::Transfer;

use ferrymq_types::ReasonCode;

use super::Shared;
use super::window::LinkFlow;
use crate::{Error, TransactionId};

/// A delivery, as its frames describe it.
#[derive(Debug)]
pub(super) struct Arrival {
    pub(super) id: u32,
    pub(super) is_settled: bool,
    pub(super) transaction: Option<TransactionId>,
    /// Format 0 is the only one that the standard defines.
    pub(super) is_standard_format: bool,
    bytes: Vec<u8>,
}

impl Arrival {
    /// Holds no spare capacity, because a queue may keep it for long.
    pub(super) fn into_payload(self) -> Bytes {
        self.bytes.into_boxed_slice().into()
    }
}

#[derive(Debug)]
pub(super) struct Producer {
    delivery_count: u32,
    credit: u32,
    /// Deliveries that have arrived and have not been answered.
    unanswered: u32,
    message_size_max: u32,
    arriving: Option<Arrival>,
}

impl Producer {
    pub(super) const fn new(delivery_count: u32) -> Self {
        Self {
            delivery_count,
            credit: 0,
            unanswered: 0,
            message_size_max: 0,
            arriving: None,
        }
    }

    pub(super) const fn set_message_size_max(&mut self, size: u32) {
        self.message_size_max = size;
    }

    pub(super) const fn flow(&self, handle: u32) -> LinkFlow {
        LinkFlow {
            handle,
            delivery_count: self.delivery_count,
            credit: self.credit,
            drain: false,
        }
    }

    /// Restores the credit once half of it is used and answered. Returns whether the peer must be told.
    pub(super) fn replenish(&mut self, credit_max: u32) -> bool {
        let arriving = u32::from(self.arriving.is_some());
        let taken = self.unanswered.saturating_add(arriving);
        let is_due = self.credit.saturating_add(taken) <= credit_max / 2;
        if is_due {
            self.credit = credit_max.saturating_sub(taken);
        }
        is_due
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
        if transaction.is_none() {
            transaction =
                transaction_of(transfer).inspect(|id| shared.transactions.work_missing(*id));
        }
        let mut arrival = match earlier {
            Some(earlier) => earlier,
            None => self.begin(transfer)?,
        };
        if transfer.delivery_id.is_some_and(|id| id != arrival.id) {
            return Err(Error::new(
                "amqp:not-allowed",
                "a delivery began inside another",
            ));
        }
        arrival.transaction = transaction;
        arrival.is_settled |= transfer.settled == Some(true);
        if !transfer.aborted {
            self.check_size(arrival.bytes.len(), transfer, payload, shared)?;
            arrival.bytes.extend_from_slice(payload);
            if transfer.more {
                shared.incomplete_bytes =
                    shared.incomplete_bytes.saturating_add(arrival.bytes.len());
                self.arriving = Some(arrival);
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

    fn begin(&mut self, transfer: &Transfer) -> Result<Arrival, Error> {
        let Some(id) = transfer.delivery_id else {
            return Err(Error::new("amqp:invalid-field", "a delivery has no id"));
        };
        self.credit = self.credit.checked_sub(1).ok_or_else(|| {
            Error::new(
                "amqp:link:transfer-limit-exceeded",
                "the link has no credit",
            )
        })?;
        self.delivery_count = self.delivery_count.wrapping_add(1);
        Ok(Arrival {
            id,
            is_settled: false,
            transaction: None,
            is_standard_format: transfer.message_format.unwrap_or(0) == 0,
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
            let detail = format!("the message is longer than {max} bytes");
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

pub(super) fn transaction_of(transfer: &Transfer) -> Option<TransactionId> {
    if let Some(DeliveryState::TransactionalState(state)) = &transfer.state {
        Some(TransactionId::from_wire(&state.txn_id))
    } else {
        None
    }
}
