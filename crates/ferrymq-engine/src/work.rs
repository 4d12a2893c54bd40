//! Counts the entries that the engine touches, which measures its work without a clock.
//!
//! Components keep their state in the collections of this module and in `Ordered`. These count each entry that is iterated,
//! inserted, popped, cloned or examined by `retain`. A loop over anything else that grows with the queue manager uses [`counted`] or
//! [`touch`]. The count belongs to the thread, so that no collection needs a reference to it. No decision depends on it.

mod page;

use std::borrow::Borrow;
use std::cell::Cell;
use std::collections::{self as plain, btree_map, btree_set, vec_deque};
use std::ops::{Deref, DerefMut, RangeBounds};

pub(crate) use page::{Bookmark, Page, Rest, reserve_listing};

thread_local! {
    static TOUCHED: Cell<usize> = const { Cell::new(0) };
}

/// Runs `operation`, and returns its result with the number of entries that engines touched in it.
pub fn count_work<T>(operation: impl FnOnce() -> T) -> (T, usize) {
    let before = TOUCHED.get();
    let result = operation();
    (result, TOUCHED.get().wrapping_sub(before))
}

#[inline]
pub(crate) fn touch(entries: usize) {
    TOUCHED.with(|touched| touched.set(touched.get().wrapping_add(entries)));
}

#[inline]
fn touched<T>(entry: Option<T>) -> Option<T> {
    if entry.is_some() {
        touch(1);
    }
    entry
}

pub(crate) fn counted<I: IntoIterator>(entries: I) -> Counting<I::IntoIter> {
    Counting(entries.into_iter())
}

/// An iterator that counts the entries that it yields.
#[derive(Debug, Clone)]
pub(crate) struct Counting<I>(I);

impl<I: Iterator> Iterator for Counting<I> {
    type Item = I::Item;

    fn next(&mut self) -> Option<I::Item> {
        touched(self.0.next())
    }

    fn last(self) -> Option<I::Item> {
        touched(self.0.last())
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.0.size_hint()
    }
}

impl<I: DoubleEndedIterator> DoubleEndedIterator for Counting<I> {
    fn next_back(&mut self) -> Option<I::Item> {
        touched(self.0.next_back())
    }
}

impl<I: ExactSizeIterator> ExactSizeIterator for Counting<I> {}

/// A standard collection whose scans are counted. Its other methods are reached through `Deref`.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Counted<C>(C);

pub(crate) type BTreeMap<K, V> = Counted<plain::BTreeMap<K, V>>;
pub(crate) type BTreeSet<T> = Counted<plain::BTreeSet<T>>;
pub(crate) type VecDeque<T> = Counted<plain::VecDeque<T>>;

impl<C> Counted<C> {
    pub(crate) fn into_inner(self) -> C {
        self.0
    }
}

impl<C> Deref for Counted<C> {
    type Target = C;

    fn deref(&self) -> &C {
        &self.0
    }
}

impl<C> DerefMut for Counted<C> {
    fn deref_mut(&mut self) -> &mut C {
        &mut self.0
    }
}

impl<C> From<C> for Counted<C> {
    fn from(collection: C) -> Self {
        Self(collection)
    }
}

impl<T, C: FromIterator<T>> FromIterator<T> for Counted<C> {
    fn from_iter<I: IntoIterator<Item = T>>(entries: I) -> Self {
        Self(C::from_iter(entries))
    }
}

impl<C: IntoIterator> IntoIterator for Counted<C> {
    type Item = C::Item;
    type IntoIter = Counting<C::IntoIter>;

    fn into_iter(self) -> Self::IntoIter {
        counted(self.0)
    }
}

/// Implements the methods that the three collections share.
macro_rules! collection {
    ($name:ident<$($parameter:ident),+>, $module:ident) => {
        impl<$($parameter),+> $name<$($parameter),+> {
            pub(crate) fn iter(&self) -> Counting<$module::Iter<'_, $($parameter),+>> {
                counted(&self.0)
            }
        }

        impl<$($parameter: Clone),+> Clone for $name<$($parameter),+> {
            fn clone(&self) -> Self {
                touch(self.0.len());
                Self(self.0.clone())
            }
        }

        impl<'a, $($parameter),+> IntoIterator for &'a $name<$($parameter),+> {
            type Item = <$module::Iter<'a, $($parameter),+> as Iterator>::Item;
            type IntoIter = Counting<$module::Iter<'a, $($parameter),+>>;

            fn into_iter(self) -> Self::IntoIter {
                self.iter()
            }
        }
    };
}

collection!(BTreeMap<K, V>, btree_map);
collection!(BTreeSet<T>, btree_set);
collection!(VecDeque<T>, vec_deque);

impl<K: Ord, V> BTreeMap<K, V> {
    pub(crate) const fn new() -> Self {
        Self(plain::BTreeMap::new())
    }

    pub(crate) fn iter_mut(&mut self) -> Counting<btree_map::IterMut<'_, K, V>> {
        counted(&mut self.0)
    }

    pub(crate) fn keys(&self) -> Counting<btree_map::Keys<'_, K, V>> {
        counted(self.0.keys())
    }

    pub(crate) fn values(&self) -> Counting<btree_map::Values<'_, K, V>> {
        counted(self.0.values())
    }

    pub(crate) fn values_mut(&mut self) -> Counting<btree_map::ValuesMut<'_, K, V>> {
        counted(self.0.values_mut())
    }

    pub(crate) fn into_values(self) -> Counting<btree_map::IntoValues<K, V>> {
        counted(self.0.into_values())
    }

    pub(crate) fn range<Q, R>(&self, range: R) -> Counting<btree_map::Range<'_, K, V>>
    where
        Q: Ord + ?Sized,
        K: Borrow<Q>,
        R: RangeBounds<Q>,
    {
        counted(self.0.range(range))
    }

    pub(crate) fn range_mut(
        &mut self,
        range: impl RangeBounds<K>,
    ) -> Counting<btree_map::RangeMut<'_, K, V>> {
        counted(self.0.range_mut(range))
    }

    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        touch(1);
        self.0.insert(key, value)
    }

    pub(crate) fn pop_first(&mut self) -> Option<(K, V)> {
        touched(self.0.pop_first())
    }

    pub(crate) fn retain(&mut self, keep: impl FnMut(&K, &mut V) -> bool) {
        touch(self.0.len());
        self.0.retain(keep);
    }
}

impl<'a, K: Ord, V> IntoIterator for &'a mut BTreeMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = Counting<btree_map::IterMut<'a, K, V>>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}

impl<T: Ord> BTreeSet<T> {
    pub(crate) const fn new() -> Self {
        Self(plain::BTreeSet::new())
    }

    pub(crate) fn range<Q, R>(&self, range: R) -> Counting<btree_set::Range<'_, T>>
    where
        Q: Ord + ?Sized,
        T: Borrow<Q>,
        R: RangeBounds<Q>,
    {
        counted(self.0.range(range))
    }

    pub(crate) fn insert(&mut self, value: T) -> bool {
        touch(1);
        self.0.insert(value)
    }

    pub(crate) fn pop_first(&mut self) -> Option<T> {
        touched(self.0.pop_first())
    }

    pub(crate) fn retain(&mut self, keep: impl FnMut(&T) -> bool) {
        touch(self.0.len());
        self.0.retain(keep);
    }
}

impl<T> VecDeque<T> {
    pub(crate) const fn new() -> Self {
        Self(plain::VecDeque::new())
    }

    pub(crate) fn iter_mut(&mut self) -> Counting<vec_deque::IterMut<'_, T>> {
        counted(&mut self.0)
    }

    pub(crate) fn pop_front(&mut self) -> Option<T> {
        touched(self.0.pop_front())
    }

    pub(crate) fn retain(&mut self, keep: impl FnMut(&T) -> bool) {
        touch(self.0.len());
        self.0.retain(keep);
    }
}

impl<'a, T> IntoIterator for &'a mut VecDeque<T> {
    type Item = &'a mut T;
    type IntoIter = Counting<vec_deque::IterMut<'a, T>>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}
