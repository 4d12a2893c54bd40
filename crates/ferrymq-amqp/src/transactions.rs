//! The open transactions of a connection, and the messages that control them (4.2 to 4.5). Only local ones exist.

use std::collections::{BTreeMap, BTreeSet};

use fe2o3_amqp_types::messaging::DeliveryState;
use fe2o3_amqp_types::primitives::Binary;
use fe2o3_amqp_types::transaction::{Declare, Discharge};
use ferrymq_types::ReasonCode;

use crate::error::ROLLBACK;
use crate::message::{Section, sections};
use crate::wire::decode;
use crate::{Error, LinkId, Outcome, TransactionId};

/// Bytes of a message to the coordinator.
pub(crate) const CONTROL_SIZE_MAX: u32 = 4096;

pub(crate) const UNKNOWN_ID: &str = "amqp:transaction:unknown-id";

/// An id that no transaction has.
const UNKNOWN: TransactionId = TransactionId(0);

impl TransactionId {
    pub(crate) fn from_wire(id: &[u8]) -> Self {
        id.try_into()
            .map_or(UNKNOWN, |id| Self(u64::from_be_bytes(id)))
    }

    pub(crate) fn to_wire(self) -> Binary {
        Binary::from(self.0.to_be_bytes())
    }
}

/// What a message to the coordinator asks for.
#[derive(Debug)]
pub(crate) enum Control {
    Declare,
    Discharge { id: TransactionId, commit: bool },
}

impl Control {
    pub(crate) fn read(payload: &[u8]) -> Result<Self, Error> {
        let mut all = sections(payload).map_while(Result::ok);
        let body = all.find(|part| part.section == Section::Value);
        let body = body.map(|part| part.value.raw()).unwrap_or_default();
        if let Ok((discharge, _)) = decode::<Discharge>(body, CONTROL_SIZE_MAX) {
            return Ok(Self::Discharge {
                id: TransactionId::from_wire(&discharge.txn_id),
                commit: discharge.fail != Some(true),
            });
        }
        match decode::<Declare>(body, CONTROL_SIZE_MAX) {
            Ok((Declare { global_id: None }, _)) => Ok(Self::Declare),
            Ok(_) => Err(Error::new(
                "amqp:not-implemented",
                "distributed transactions are not supported",
            )),
            Err(_) => Err(Error::new(
                "amqp:decode-error",
                "the coordinator accepts only declare and discharge",
            )),
        }
    }
}

/// A transaction between its declare and its discharge.
#[derive(Debug)]
pub(crate) struct Transaction {
    coordinator: LinkId,
    /// Puts that are incomplete, were dropped or were refused, and outcomes for deliveries whose link has ended.
    missing: u64,
    /// Why its first refused put was refused.
    refusal: Option<String>,
    /// Channels and ids of deliveries that have an outcome in it, but that the consumer has not settled.
    provisional: BTreeSet<(u16, u32)>,
}

impl Transaction {
    pub(crate) const fn can_commit(&self) -> bool {
        self.missing == 0
    }

    /// Why it cannot commit.
    pub(crate) fn failure(&self) -> &str {
        let unknown = "a send or an acknowledgement of the transaction failed";
        self.refusal.as_deref().unwrap_or(unknown)
    }

    pub(crate) fn into_provisional(self) -> BTreeSet<(u16, u32)> {
        self.provisional
    }
}

/// The open transactions. Any session may use any of them.
#[derive(Debug, Default)]
pub(crate) struct Transactions {
    open: BTreeMap<TransactionId, Transaction>,
    last: u64,
}

impl Transactions {
    pub(crate) fn declare(
        &mut self,
        coordinator: LinkId,
        max: usize,
    ) -> Result<TransactionId, Error> {
        if self.open.len() >= max {
            return Err(Error::new(
                "amqp:resource-limit-exceeded",
                format!("the connection has {max} open transactions"),
            ));
        }
        self.last = self.last.saturating_add(1);
        let id = TransactionId(self.last);
        let transaction = Transaction {
            coordinator,
            missing: 0,
            refusal: None,
            provisional: BTreeSet::new(),
        };
        self.open.insert(id, transaction);
        Ok(id)
    }

    pub(crate) fn is_open(&self, id: TransactionId) -> bool {
        self.open.contains_key(&id)
    }

    pub(crate) fn check(&self, id: TransactionId) -> Result<(), Error> {
        match self.open.get(&id) {
            Some(it) if it.can_commit() => Ok(()),
            Some(it) => Err(Error::from_reason(ReasonCode::BACKED_OUT, it.failure())),
            None => Err(unknown_transaction()),
        }
    }

    pub(crate) fn remove(&mut self, id: TransactionId) -> Option<Transaction> {
        self.open.remove(&id)
    }

    /// Removes those that this link declared.
    pub(crate) fn abandon(&mut self, coordinator: LinkId) -> impl Iterator<Item = TransactionId> {
        let declared = self
            .open
            .extract_if(.., move |_, it| it.coordinator == coordinator);
        declared.map(|(id, _)| id)
    }

    /// Prevents a commit, unless [`Transactions::work_arrived`] follows.
    pub(crate) fn work_missing(&mut self, id: TransactionId) {
        if let Some(transaction) = self.open.get_mut(&id) {
            transaction.missing = transaction.missing.saturating_add(1);
        }
    }

    pub(crate) fn put_refused(&mut self, id: TransactionId, outcome: &Outcome) {
        self.work_missing(id);
        if let (Some(transaction), Outcome::Rejected(Some(error))) =
            (self.open.get_mut(&id), outcome)
        {
            let text = || format!("a send failed with {}", error.description());
            transaction.refusal.get_or_insert_with(text);
        }
    }

    pub(crate) fn work_arrived(&mut self, id: TransactionId) {
        if let Some(transaction) = self.open.get_mut(&id) {
            transaction.missing = transaction.missing.saturating_sub(1);
        }
    }

    pub(crate) fn add_provisional(&mut self, id: TransactionId, delivery: (u16, u32)) {
        if let Some(transaction) = self.open.get_mut(&id) {
            transaction.provisional.insert(delivery);
        }
    }

    pub(crate) fn remove_provisional(&mut self, id: TransactionId, delivery: (u16, u32)) {
        if let Some(transaction) = self.open.get_mut(&id) {
            transaction.provisional.remove(&delivery);
        }
    }
}

pub(crate) fn transaction_of(state: Option<&DeliveryState>) -> Option<TransactionId> {
    if let Some(DeliveryState::TransactionalState(state)) = state {
        Some(TransactionId::from_wire(&state.txn_id))
    } else {
        None
    }
}

pub(crate) fn unknown_transaction() -> Error {
    Error::new(UNKNOWN_ID, "the transaction is not open")
}

/// The owner's answer to a declare or discharge, as the peer must hear it.
pub(crate) fn coordinator_outcome(outcome: Outcome, is_qpid_jms: bool) -> Outcome {
    match outcome {
        // Qpid JMS 2.10 reports this condition as a commit in doubt, and every other one as a rollback.
        Outcome::Rejected(Some(error)) if is_qpid_jms && error.condition() == ROLLBACK => {
            let error = Error::new("amqp:precondition-failed", error.description());
            Outcome::Rejected(Some(error))
        }
        Outcome::Accepted | Outcome::Rejected(_) => outcome,
        // Clients take anything but a rejection for success.
        Outcome::Released | Outcome::Modified { .. } | Outcome::Answered(_) => {
            Outcome::Rejected(None)
        }
    }
}
