//! An ordered map for the indexes of deep queues. All but its last items are packed into pages.
//!
//! Invariants:
//! - Every key of the tail is above the bound of the last page.
//! - A small map has no pages, and costs what an [`Ordered`] does.
//! - An operation changes one page, or splits it. No result depends on which items are packed.

mod columns;
mod finder;
mod page;
mod pages;
#[cfg(test)]
mod tests;

use std::cell::Cell;
use std::cmp::Reverse;
use std::collections::binary_heap::{BinaryHeap, PeekMut};
use std::ops::Bound;

use crate::ordered::Ordered;
use pages::Pages;

pub(crate) use columns::Columns;
pub(crate) use page::Row;

#[derive(Debug, Clone, Copy)]
struct Sizes {
    /// Items of a page at most. Larger pages have less overhead, and move more bytes for each change.
    page: usize,
    /// The length at which the tail gives up a page.
    tail: usize,
}

impl Sizes {
    const NORMAL: Self = Self {
        page: 256,
        tail: 1024 + 256,
    };
    const TINY: Self = Self { page: 3, tail: 3 };
}

thread_local! {
    static SIZES: Cell<Sizes> = const { Cell::new(if cfg!(test) { Sizes::TINY } else { Sizes::NORMAL }) };
}

/// For simulations: whether the engines of this thread pack even queues of a few messages. Their effects stay the same.
pub fn use_tiny_pages(is_tiny: bool) {
    SIZES.set(if is_tiny { Sizes::TINY } else { Sizes::NORMAL });
}

/// A map in the order of its keys.
#[derive(Debug)]
pub(crate) struct Packed<K, V> {
    /// Never empty.
    pages: Option<Box<Pages<K, V>>>,
    tail: Ordered<K, V>,
}

impl<K: Ord + Copy, V> Default for Packed<K, V> {
    fn default() -> Self {
        Self {
            pages: None,
            tail: Ordered::default(),
        }
    }
}

impl<K: Columns + Ord, V: Columns> Packed<K, V> {
    pub(crate) fn len(&self) -> usize {
        let packed = self.pages.as_ref().map_or(0, |pages| pages.len());
        self.tail.len().saturating_add(packed)
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.tail.is_empty() && self.pages.is_none()
    }

    pub(crate) fn get(&self, key: K) -> Option<V> {
        match &self.pages {
            Some(pages) if pages.covers(key) => pages.get(key),
            Some(_) | None => self.tail.get(key).copied(),
        }
    }

    pub(crate) fn first(&self) -> Option<(K, V)> {
        match &self.pages {
            Some(pages) => pages.first(),
            None => self.tail.first().map(copied),
        }
    }

    /// The last item with this key or one before it.
    pub(crate) fn last_before(&self, key: K) -> Option<(K, V)> {
        let in_tail = self.tail.last_before(key).map(copied);
        in_tail.or_else(|| self.pages.as_ref()?.last_before(key))
    }

    /// The items from a bound on, in order.
    pub(crate) fn range(&self, from: Bound<K>) -> impl Iterator<Item = (K, V)> {
        self.range_of(from, |value| *value)
    }

    /// As [`Self::range`], but unpacks only `P`, which must be the first columns of a value. `part` takes it from one that is not packed.
    pub(crate) fn range_of<P: Columns>(
        &self,
        from: Bound<K>,
        part: impl Fn(&V) -> P,
    ) -> impl Iterator<Item = (K, P)> {
        let mut packed = self.pages.as_ref().map(|pages| pages.range::<P>(from));
        let tail = self
            .tail
            .range(from)
            .map(move |(key, value)| (key, part(value)));
        std::iter::from_fn(move || packed.as_mut()?.next()).chain(tail)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (K, V)> {
        self.range(Bound::Unbounded)
    }

    pub(crate) fn into_iter(self) -> impl Iterator<Item = (K, V)> {
        let packed = self.pages.into_iter().flat_map(|pages| pages.into_items());
        packed.chain(self.tail.into_iter())
    }

    /// Adds an item, or replaces the one with its key.
    pub(crate) fn insert(&mut self, key: K, value: V) {
        let sizes = SIZES.get();
        if let Some(pages) = self.pages.as_mut().filter(|pages| pages.covers(key)) {
            return pages.insert(key, value, sizes.page);
        }
        self.tail.insert(key, value);
        if self.tail.len() >= sizes.tail {
            let items = self.tail.take_first(sizes.page);
            self.pages.get_or_insert_default().push(&items);
        }
    }

    pub(crate) fn remove(&mut self, key: K) -> Option<V> {
        let Some(pages) = self.pages.as_mut().filter(|pages| pages.covers(key)) else {
            return self.tail.remove(key);
        };
        let value = pages.remove(key);
        self.pages.take_if(|pages| pages.len() == 0);
        value
    }

    /// About its memory.
    #[cfg(test)]
    pub(crate) fn bytes(&self) -> usize {
        let tail = self.tail.len().saturating_mul(size_of::<(K, V)>());
        tail.saturating_add(self.pages.as_ref().map_or(0, |pages| pages.bytes()))
    }
}

impl<K: Columns + Ord> Packed<K, ()> {
    /// Sorts the keys in packed runs, and merges those. One list of all would take more memory than a node that was full has at its restart.
    pub(crate) fn from_unsorted(mut keys: impl Iterator<Item = K>) -> Self {
        let page_keys = SIZES.get().page;
        let batch_keys = page_keys.pow(2);
        let (mut runs, mut run) = (Vec::new(), Self::default());
        let mut batch = Vec::new();
        loop {
            let previous = batch.pop();
            batch.clear();
            keys.by_ref()
                .take(batch_keys)
                .for_each(|key| batch.push((key, ())));
            batch.sort_unstable();
            let Some(&first) = batch.first() else {
                break;
            };
            if previous >= Some(first) {
                runs.push(std::mem::take(&mut run));
            }
            if batch.len() == batch_keys {
                batch.dedup();
                for page in batch.chunks(page_keys) {
                    run.pages.get_or_insert_default().push(page);
                }
            } else {
                // Only the last batch is short, so no page follows the tail.
                for (key, ()) in &batch {
                    run.insert(*key, ());
                }
                break;
            }
        }
        if runs.is_empty() {
            return run;
        }
        runs.push(run);
        Self::merged(runs)
    }

    fn merged(runs: Vec<Self>) -> Self {
        let mut runs: Vec<_> = runs.into_iter().map(Self::into_iter).collect();
        let numbers = 0..runs.len();
        let mut next_of = |run: usize| runs[run].next().map(|(key, ())| Reverse((key, run)));
        let mut heads: BinaryHeap<_> = numbers.filter_map(&mut next_of).collect();
        let mut all = Self::default();
        while let Some(mut head) = heads.peek_mut() {
            let Reverse((key, run)) = *head;
            all.insert(key, ());
            if let Some(next) = next_of(run) {
                *head = next;
            } else {
                PeekMut::pop(head);
            }
        }
        all
    }
}

fn copied<K, V: Copy>((key, value): (K, &V)) -> (K, V) {
    (key, *value)
}
