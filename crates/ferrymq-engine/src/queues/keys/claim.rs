//! The locked messages of one key, and their holder.

use ferrymq_types::{Sequence, UnitOfWorkId};

use crate::work::{BTreeMap, BTreeSet};

/// When a holder may get a further message of a key that it holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Style {
    /// At once: the application asks for each message, and they commit or back out together.
    Pulls,
    /// Never: the message would stay in the client's buffer if the one before it failed.
    Prefetches,
    /// Once the earlier ones have joined a transaction. Its client returns the buffer at a rollback.
    JmsTransacted,
    /// By a get that does not wait, which shows that its application has had the earlier ones.
    JmsAcknowledged,
}

/// The unit of work of a get.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Holder {
    /// For JMS consumers that share their keys, that of the first.
    pub(crate) unit: UnitOfWorkId,
    pub(crate) style: Style,
    /// It asks for particular messages, and may not want the next of their key.
    pub(crate) is_by_id: bool,
}

/// The locked messages of a key.
#[derive(Debug, Default)]
pub(super) enum Locks {
    #[default]
    None,
    /// A claim on one message without a recorded holder, as with [`Style::Prefetches`]. It needs no allocation.
    One(Sequence),
    Claimed(Box<Claim>),
}

impl Locks {
    pub(super) const fn is_empty(&self) -> bool {
        matches!(self, Self::None)
    }

    pub(super) fn claim(&self) -> Option<&Claim> {
        match self {
            Self::None | Self::One(_) => None,
            Self::Claimed(claim) => Some(claim),
        }
    }

    /// `None` if nothing is locked.
    pub(super) fn claim_mut(&mut self) -> Option<&mut Claim> {
        if let Self::One(sequence) = *self {
            let mut claim = Box::<Claim>::default();
            claim.lock(sequence);
            *self = Self::Claimed(claim);
        }
        match self {
            Self::None | Self::One(_) => None,
            Self::Claimed(claim) => Some(claim),
        }
    }

    pub(super) fn lock(&mut self, sequence: Sequence) {
        if self.is_empty() || self.is_only(sequence) {
            *self = Self::One(sequence);
        } else if let Some(claim) = self.claim_mut() {
            claim.lock(sequence);
        }
    }

    fn is_only(&self, sequence: Sequence) -> bool {
        matches!(self, Self::One(only) if *only == sequence)
    }

    /// See [`Claim::unlock`].
    pub(super) fn unlock(
        &mut self,
        sequence: Sequence,
        returns: bool,
    ) -> Option<(UnitOfWorkId, u64)> {
        let unlocked = match self {
            Self::None | Self::One(_) => None,
            Self::Claimed(claim) => claim.unlock(sequence, returns),
        };
        if self.is_only(sequence) || self.claim().is_some_and(Claim::is_empty) {
            *self = Self::None;
        }
        unlocked
    }

    /// Returns whether the message overtakes one that was backed out.
    pub(super) fn joined(&mut self, sequence: Sequence) -> bool {
        match self {
            Self::None | Self::One(_) => false,
            Self::Claimed(claim) => claim.joined(sequence),
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Claim {
    /// `None` if it gets no further message, or locked these before the queue had its `ORDERKEY`.
    holder: Option<Holder>,
    /// With their delivery numbers, for [`Style::JmsAcknowledged`].
    locked: BTreeMap<Sequence, Option<u64>>,
    /// Messages that were backed out while others stayed locked.
    returned: BTreeSet<Sequence>,
    /// Locked messages of XA branches. They may yet be backed out, whatever the holder does next.
    prepared: BTreeSet<Sequence>,
    /// The latest delivery, until it is settled or joins a transaction.
    prefetched: Option<Sequence>,
}

impl Claim {
    fn is_empty(&self) -> bool {
        self.locked.is_empty()
    }

    pub(super) const fn has_prefetched(&self) -> bool {
        self.prefetched.is_some()
    }

    fn lock(&mut self, sequence: Sequence) {
        self.locked.entry(sequence).or_default();
        self.returned.remove(&sequence);
    }

    pub(super) fn assign(&mut self, sequence: Sequence, holder: Holder, delivery: Option<u64>) {
        self.holder = Some(holder);
        self.locked.insert(sequence, delivery);
        self.prefetched = Some(sequence);
    }

    /// Returns the holder and the delivery number of the message, if it was locked with one.
    fn unlock(&mut self, sequence: Sequence, returns: bool) -> Option<(UnitOfWorkId, u64)> {
        if !returns {
            self.returned.remove(&sequence);
        }
        let delivery = self.locked.remove(&sequence)?;
        self.prepared.remove(&sequence);
        self.prefetched.take_if(|last| *last == sequence);
        if returns {
            self.returned.insert(sequence);
        }
        Some((self.holder?.unit, delivery?))
    }

    fn joined(&mut self, sequence: Sequence) -> bool {
        self.prefetched.take_if(|last| *last == sequence);
        self.overtakes(sequence)
    }

    fn overtakes(&self, sequence: Sequence) -> bool {
        [&self.returned, &self.prepared]
            .iter()
            .any(|it| it.first().is_some_and(|first| *first < sequence))
    }

    pub(super) fn prepare(&mut self, sequence: Sequence) {
        self.prepared.insert(sequence);
    }

    /// The unit of work that may get the next message of the key while this claim lasts.
    pub(super) fn next_receiver(&self) -> Option<UnitOfWorkId> {
        let holder = self.holder.filter(|_| self.prepared.is_empty())?;
        let (last, _) = self.locked.last_key_value()?;
        (!self.overtakes(*last)).then_some(holder.unit)
    }
}
