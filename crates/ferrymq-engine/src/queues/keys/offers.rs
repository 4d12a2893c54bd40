//! The next message of each key that is not blocked, in the order of delivery.

use std::ops::Bound::{Excluded, Included, Unbounded};

use ferrymq_types::{Sequence, UnitOfWorkId};

use super::table::Slot;
use crate::entry::Key;
use crate::work::{BTreeMap, BTreeSet};

/// The next message of a key, while a get may take it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Offer {
    /// The only unit of work that may take it; `None` is any get.
    pub(super) to: Option<UnitOfWorkId>,
    pub(super) place: Key,
}

#[derive(Debug, Default)]
pub(super) struct Offers {
    /// Those for any get, with their keys.
    open: BTreeMap<Key, Slot>,
    reserved: BTreeSet<(UnitOfWorkId, Key)>,
}

impl Offers {
    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty() && self.reserved.is_empty()
    }

    pub(super) fn insert(&mut self, offer: Offer, slot: Slot) {
        if let Some(unit) = offer.to {
            self.reserved.insert((unit, offer.place));
        } else {
            self.open.insert(offer.place, slot);
        }
    }

    pub(super) fn remove(&mut self, offer: Offer) {
        if let Some(unit) = offer.to {
            self.reserved.remove(&(unit, offer.place));
        } else {
            self.open.remove(&offer.place);
        }
    }

    /// The key of a message, if that is the first offer for any get. Most gets take that one.
    pub(super) fn slot_if_first(&self, sequence: Sequence) -> Option<Slot> {
        let (place, slot) = self.open.first_key_value()?;
        (place.sequence == sequence).then_some(*slot)
    }

    /// The first offer behind `after` that a get in `unit` may take, and that is none of `not`.
    pub(super) fn find(
        &self,
        unit: Option<UnitOfWorkId>,
        after: Option<Key>,
        not: &BTreeSet<Sequence>,
    ) -> Option<Key> {
        let fits = |place: &Key| !not.contains(&place.sequence);
        let open = match after {
            None => self.open.keys().copied().find(fits),
            Some(after) => {
                let behind = self.open.range((Excluded(after), Unbounded));
                behind.map(|(place, _)| *place).find(fits)
            }
        };
        let Some(unit) = unit.filter(|_| !self.reserved.is_empty()) else {
            return open;
        };
        let from = after.map_or(Included((unit, Key::FIRST)), |it| Excluded((unit, it)));
        let reserved = self.reserved.range((from, Included((unit, Key::LAST))));
        let reserved = reserved.map(|(_, place)| *place).find(fits);
        open.into_iter().chain(reserved).min()
    }
}
