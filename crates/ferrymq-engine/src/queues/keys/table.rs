//! The state of each key, at a slot that its messages refer to. Only a put has to search for the key.

use super::hash::KeyHash;
use crate::work::{BTreeMap, BTreeSet};

/// Valid until its key is removed. It is then reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Slot(usize);

const PAGE_SLOTS: usize = u64::BITS as usize;

impl Slot {
    const fn page(self) -> usize {
        self.0 / PAGE_SLOTS
    }

    const fn index(self) -> usize {
        self.0 % PAGE_SLOTS
    }
}

/// With pages, a table of millions of keys grows without a pause and returns its memory.
#[derive(Debug, Default)]
struct Page<T> {
    values: Vec<Option<(KeyHash, T)>>,
    /// A bit for each value that is set.
    used: u64,
}

#[derive(Debug, Default)]
pub(super) struct KeyTable<T> {
    slots: BTreeMap<KeyHash, Slot>,
    pages: Vec<Page<T>>,
    pages_with_room: BTreeSet<usize>,
}

impl<T: Default> KeyTable<T> {
    pub(super) fn len(&self) -> usize {
        self.slots.len()
    }

    pub(super) fn slots(&self) -> impl Iterator<Item = Slot> {
        self.slots.values().copied()
    }

    pub(super) fn find(&self, key: KeyHash) -> Option<Slot> {
        self.slots.get(&key).copied()
    }

    fn entry(&self, slot: Slot) -> Option<&(KeyHash, T)> {
        let page = self.pages.get(slot.page())?;
        page.values.get(slot.index())?.as_ref()
    }

    pub(super) fn key(&self, slot: Slot) -> Option<KeyHash> {
        self.entry(slot).map(|(key, _)| *key)
    }

    pub(super) fn get(&self, slot: Slot) -> Option<&T> {
        self.entry(slot).map(|(_, value)| value)
    }

    pub(super) fn get_mut(&mut self, slot: Slot) -> Option<&mut T> {
        let page = self.pages.get_mut(slot.page())?;
        let (_, value) = page.values.get_mut(slot.index())?.as_mut()?;
        Some(value)
    }

    /// A new key gets the lowest free slot, so that the later pages become empty.
    pub(super) fn find_or_insert(&mut self, key: KeyHash, new: impl FnOnce() -> T) -> Slot {
        *self.slots.entry(key).or_insert_with(|| {
            let with_room = self.pages_with_room.first().copied();
            let number = with_room.unwrap_or(self.pages.len());
            if with_room.is_none() {
                self.pages.push(Page::default());
                self.pages_with_room.insert(number);
            }
            let page = &mut self.pages[number];
            let index = page.used.trailing_ones() as usize;
            match page.values.get_mut(index) {
                Some(free) => *free = Some((key, new())),
                None => page.values.push(Some((key, new()))),
            }
            page.used |= 1 << index;
            if page.used == u64::MAX {
                self.pages_with_room.remove(&number);
            }
            Slot(number.saturating_mul(PAGE_SLOTS).saturating_add(index))
        })
    }

    pub(super) fn remove(&mut self, slot: Slot) {
        if let Some(page) = self.pages.get_mut(slot.page())
            && let Some((key, _)) = page.values.get_mut(slot.index()).and_then(Option::take)
        {
            self.slots.remove(&key);
            if page.used == u64::MAX {
                self.pages_with_room.insert(slot.page());
            }
            page.used &= !(1 << slot.index());
            if page.used == 0 {
                page.values = Vec::new();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use xxhash_rust::xxh3::xxh3_64;

    use super::*;

    #[test]
    fn a_key_keeps_its_slot_and_free_slots_are_reused() {
        let (mut table, mut model) = (KeyTable::default(), BTreeMap::<_, (Slot, u64)>::new());
        let mut most = 0;
        for step in 0..6000_u64 {
            let key = KeyHash::of_bytes(&(xxh3_64(&step.to_le_bytes()) % 300).to_le_bytes());
            assert_eq!(table.find(key), model.get(&key).map(|(slot, _)| *slot));
            // The table fills and drains in waves.
            if (step / 1000).is_multiple_of(2) != step.is_multiple_of(10) {
                let slot = table.find_or_insert(key, || step);
                assert_eq!(model.entry(key).or_insert((slot, step)).0, slot);
            } else if let Some((slot, value)) = model.remove(&key) {
                assert_eq!(
                    (table.key(slot), table.get(slot)),
                    (Some(key), Some(&value))
                );
                table.remove(slot);
                assert_eq!(table.get_mut(slot), None);
            }
            most = model.len().max(most);
            assert_eq!(table.len(), model.len());
            assert_eq!(table.pages.len(), most.div_ceil(PAGE_SLOTS));
        }
        for (slot, _) in model.into_values() {
            table.remove(slot);
        }
        assert!(table.pages.iter().all(|page| page.values.capacity() == 0));
    }
}
