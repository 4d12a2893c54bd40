//! The packed part of a map: finds the page and the row of a key.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::ops::Bound;

use super::Columns;
use super::finder::Finder;
use super::page::Page;
use crate::work::{counted, touch};

#[derive(Debug)]
pub(super) struct Pages<K, V> {
    /// By a key that none of the page's is above, and that is below all keys of later pages. No page is empty.
    by_bound: BTreeMap<K, Page>,
    /// The last of these bounds, which every operation needs.
    last_bound: Option<K>,
    len: usize,
    /// Spares each insertion an allocation.
    row: Vec<u64>,
    finder: Finder,
    values: PhantomData<V>,
}

impl<K, V> Default for Pages<K, V> {
    fn default() -> Self {
        Self {
            by_bound: BTreeMap::new(),
            last_bound: None,
            len: 0,
            row: Vec::new(),
            finder: Finder::default(),
            values: PhantomData,
        }
    }
}

impl<K: Columns + Ord, V: Columns> Pages<K, V> {
    pub(super) const fn len(&self) -> usize {
        self.len
    }

    /// Whether a key belongs in one of the pages.
    pub(super) fn covers(&self, key: K) -> bool {
        self.last_bound.is_some_and(|bound| key <= bound)
    }

    pub(super) fn get(&self, key: K) -> Option<V> {
        touch(1);
        let (_, page) = self.by_bound.range(key..).next()?;
        let (_, value) = item::<K, V>(page, self.finder.search(page, key).ok()?);
        Some(value)
    }

    pub(super) fn first(&self) -> Option<(K, V)> {
        let (_, page) = self.by_bound.first_key_value()?;
        Some(item(page, 0))
    }

    pub(super) fn last_before(&self, key: K) -> Option<(K, V)> {
        let own = self.by_bound.range(key..).take(1);
        let mut pages = own.chain(self.by_bound.range(..key).rev());
        pages.find_map(|(_, page)| {
            let at = self
                .finder
                .start(page, Bound::Excluded(key))
                .checked_sub(1)?;
            Some(item(page, at))
        })
    }

    /// `P` is `V`, or its first columns.
    pub(super) fn range<P: Columns>(&self, from: Bound<K>) -> impl Iterator<Item = (K, P)> {
        let pages = self.by_bound.range((from, Bound::Unbounded));
        pages.flat_map(move |(_, page)| {
            counted(self.finder.start(page, from)..page.len()).map(|at| item(page, at))
        })
    }

    pub(super) fn into_items(self) -> impl Iterator<Item = (K, V)> {
        let pages = self.by_bound.into_values();
        pages.flat_map(|page| counted(0..page.len()).map(move |at| item(&page, at)))
    }

    /// Adds a page of ascending keys that are not covered yet.
    pub(super) fn push(&mut self, items: &[(K, V)]) {
        let Some(last) = items.last() else {
            return;
        };
        self.row.clear();
        write(last, &mut self.row);
        let columns = self.row.len();
        let mut numbers = Vec::with_capacity(items.len().saturating_mul(columns));
        for item in items {
            write(item, &mut numbers);
        }
        self.by_bound.insert(last.0, Page::new(&numbers, columns));
        self.last_bound = Some(last.0);
        self.len = self.len.saturating_add(items.len());
    }

    /// Sets the value of a key that is covered.
    pub(super) fn insert(&mut self, key: K, value: V, page_items_max: usize) {
        touch(1);
        let found = self.by_bound.range_mut(key..).next();
        let (_, page) = found.expect("the key is covered");
        let found = self.finder.search(page, key);
        match found {
            Ok(at) => page.remove(at),
            Err(_) => self.len = self.len.saturating_add(1),
        }
        self.row.clear();
        write(&(key, value), &mut self.row);
        page.insert(found.unwrap_or_else(|at| at), &self.row);
        if page.len() > page_items_max {
            let first = page.split();
            let bound = K::read(&mut first.row(first.len().saturating_sub(1)));
            self.by_bound.insert(bound, first);
        }
    }

    pub(super) fn remove(&mut self, key: K) -> Option<V> {
        touch(1);
        let (&bound, page) = self.by_bound.range_mut(key..).next()?;
        let at = self.finder.search(page, key).ok()?;
        let (_, value) = item::<K, V>(page, at);
        if page.len() == 1 {
            self.by_bound.remove(&bound);
            self.last_bound = self.by_bound.last_key_value().map(|(bound, _)| *bound);
        } else {
            page.remove(at);
        }
        self.len = self.len.saturating_sub(1);
        Some(value)
    }

    /// About its memory. The nodes of the tree may be half empty.
    #[cfg(test)]
    pub(super) fn bytes(&self) -> usize {
        let in_tree = size_of::<[(K, Page); 2]>();
        let pages = self.by_bound.values();
        pages
            .map(|it| it.heap_bytes().saturating_add(in_tree))
            .sum()
    }
}

#[inline]
fn write<K: Columns, V: Columns>((key, value): &(K, V), row: &mut Vec<u64>) {
    key.write(row);
    value.write(row);
}

#[inline]
fn item<K: Columns, V: Columns>(page: &Page, at: usize) -> (K, V) {
    let mut row = page.row(at);
    (K::read(&mut row), V::read(&mut row))
}
