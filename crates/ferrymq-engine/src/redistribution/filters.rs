//! A map by consumer filter that finds the entries for a message without evaluating the others.

use std::ops::Deref;

use ferrymq_selector::QueuedFields;
use ferrymq_types::BodyId;

use crate::api::{ConsumerFilter, State};
use crate::entry::entry_of;
use crate::queues::{Equality, SelectorIndex};
use crate::work::{BTreeMap, Rest};

#[derive(Debug)]
pub(super) struct Filters<V> {
    all: BTreeMap<ConsumerFilter, V>,
    /// The filters that have only a selector. The order of `all` finds those with ids.
    selectors: SelectorIndex<ConsumerFilter>,
}

impl<V> Default for Filters<V> {
    fn default() -> Self {
        Self {
            all: BTreeMap::new(),
            selectors: SelectorIndex::default(),
        }
    }
}

impl<V> Deref for Filters<V> {
    type Target = BTreeMap<ConsumerFilter, V>;

    fn deref(&self) -> &Self::Target {
        &self.all
    }
}

impl<V> Filters<V> {
    pub(super) fn get_or_insert_with(
        &mut self,
        filter: &ConsumerFilter,
        new: impl FnOnce() -> V,
    ) -> &mut V {
        self.all.entry(filter.clone()).or_insert_with(|| {
            if let Some(selector) = filter.parsed_selector().filter(|_| !filter.has_ids()) {
                self.selectors
                    .insert(Equality::of(selector).as_ref(), filter.clone());
            }
            new()
        })
    }

    pub(super) fn remove(&mut self, filter: &ConsumerFilter) {
        self.all.remove(filter);
        if let Some(selector) = filter.parsed_selector() {
            self.selectors
                .remove(Equality::of(selector).as_ref(), filter.clone());
        }
    }

    pub(super) fn retain(&mut self, keep: impl Fn(&ConsumerFilter) -> bool) {
        for filter in Vec::from_iter(self.all.keys().filter(|it| !keep(it)).cloned()) {
            self.remove(&filter);
        }
    }

    pub(super) fn get_mut(&mut self, filter: &ConsumerFilter) -> Option<&mut V> {
        self.all.get_mut(filter)
    }

    pub(super) fn range_mut(
        &mut self,
        rest: Rest<ConsumerFilter>,
    ) -> impl Iterator<Item = (&ConsumerFilter, &mut V)> {
        self.all.range_mut(rest)
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (&ConsumerFilter, &mut V)> {
        self.all.iter_mut()
    }

    /// The number of selectors that are evaluated for every message.
    pub(super) fn unindexed(&self) -> usize {
        self.selectors.unindexed()
    }

    /// The entries that may ask for a message, now or later. One may come twice.
    pub(super) fn candidates<'a>(
        &'a self,
        message: &QueuedFields<'a>,
    ) -> Vec<(&'a ConsumerFilter, &'a V)> {
        let (any, descriptor) = (ConsumerFilter::default(), message.descriptor());
        let mut found = Vec::from_iter(self.all.get_key_value(&any));
        if self.all.last_key_value().is_some_and(|it| it.0.has_ids()) {
            for id in ConsumerFilter::leading_ids(descriptor) {
                found.extend(
                    self.all
                        .range(id.clone()..)
                        .take_while(|it| it.0.leading_id() == id),
                );
            }
        }
        if !self.selectors.is_empty() {
            let entry = entry_of(descriptor, BodyId::ZERO, 0, State::Available);
            let listed = self.selectors.lists(&entry, Some(*message), any).flatten();
            found.extend(listed.filter_map(|filter| self.all.get_key_value(filter)));
        }
        found
    }

    /// The entries that ask for a message. One may come twice.
    pub(super) fn matching<'a>(
        &'a self,
        message: &'a QueuedFields<'a>,
    ) -> impl Iterator<Item = (&'a ConsumerFilter, &'a V)> {
        self.candidates(message)
            .into_iter()
            .filter(move |(filter, _)| filter.matches(message))
    }
}
