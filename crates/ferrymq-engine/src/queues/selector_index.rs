//! Finds the selectors that may match a message, by the values that they require.
//!
//! Invariant: the index leaves out only selectors that cannot match. The caller evaluates the others.

use std::sync::Arc;

use ferrymq_selector::{Fields, QueuedFields, Selector, Value, literal_id_keys};
use ferrymq_types::{Message, Timestamp};

use super::criteria::JmsId;
use crate::entry::{Entry, hash_id};
use crate::limits::SELECTOR_SHAPES_MAX;
use crate::work::{BTreeMap, BTreeSet};

/// No value has this hash. It lists all selectors of a shape, for a message that is not in memory.
const ALL: u32 = 0;

/// The fields that a selector compares with literals.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Shape {
    Id(JmsId),
    Fields(Arc<[String]>),
}

impl Shape {
    /// The hashes under which the candidates for a message are listed.
    fn hashes(&self, entry: &Entry, fields: Option<QueuedFields<'_>>) -> [Option<u32>; 2] {
        match (self, fields) {
            (Self::Id(id), _) => id.hashes(entry).map(|hash| (hash != 0).then_some(hash)),
            (Self::Fields(_), None) => [Some(ALL), None],
            (Self::Fields(names), Some(fields)) => {
                let add = |hash, name: &String| Some(hash_value(hash, &fields.get(name)?));
                [names.iter().try_fold(1, add), None]
            }
        }
    }
}

/// The values that one alternative of a selector requires: an id, or else those of all its equality conditions.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Alternative {
    shape: Shape,
    /// The selector is listed under both.
    hashes: [u32; 2],
}

impl Alternative {
    fn of(all: &[(&str, Value<'_>)]) -> Self {
        // In reverse, because a message id is rarer than a correlation id.
        for (name, value) in all.iter().rev() {
            let (id, text) = match (*name, value) {
                ("JMSMessageID", Value::String(text)) => (JmsId::Message, text),
                ("JMSCorrelationID", Value::String(text)) => (JmsId::Correlation, text),
                _ => continue,
            };
            return Self {
                shape: Shape::Id(id),
                hashes: literal_id_keys(text).map(|key| hash_id(&key)),
            };
        }
        Self {
            shape: Shape::Fields(all.iter().map(|it| it.0.to_owned()).collect()),
            hashes: [ALL, all.iter().fold(1, |hash, it| hash_value(hash, &it.1))],
        }
    }

    const fn id(&self) -> Option<(JmsId, [u32; 2])> {
        match self.shape {
            Shape::Id(id) => Some((id, self.hashes)),
            Shape::Fields(_) => None,
        }
    }
}

/// The alternatives of a selector, of which a matching message meets at least one. Those with ids come first.
#[derive(Debug, Clone)]
pub(crate) struct Equality(Arc<[Alternative]>);

impl Equality {
    pub(crate) fn of(selector: &Selector) -> Option<Self> {
        let mut all = Vec::from_iter(selector.equalities().iter().map(|it| Alternative::of(it)));
        all.sort();
        all.dedup();
        // One selector must not take all the shapes of its queue.
        let shapes = all.chunk_by(|a, b| a.shape == b.shape).count();
        (1..=SELECTOR_SHAPES_MAX / 4)
            .contains(&shapes)
            .then(|| Self(all.into()))
    }

    /// The values for [`super::Wanted::selected`], if each alternative has one.
    pub(crate) fn ids(&self) -> Option<impl Iterator<Item = (JmsId, [u32; 2])>> {
        self.0.last()?.id()?;
        Some(self.0.iter().filter_map(Alternative::id))
    }

    /// The only one of [`Self::ids`].
    pub(crate) fn id(&self) -> Option<(JmsId, [u32; 2])> {
        self.ids()?.next().filter(|_| self.0.len() == 1)
    }
}

/// Adds a value to an FNV-1a hash. Numbers that compare equal hash alike, whatever their types.
fn hash_value(hash: u32, value: &Value<'_>) -> u32 {
    let bytes: &[u8] = match value {
        Value::Boolean(value) => &[u8::from(*value)],
        Value::Integer(number) => &(*number as f64).to_be_bytes(),
        // The sum turns -0.0 into 0.0.
        Value::Float(number) => &(*number + 0.0).to_be_bytes(),
        Value::String(text) => text.as_bytes(),
        Value::Bytes(bytes) => bytes,
    };
    let add = |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
    bytes.iter().chain(&[u8::MAX]).fold(hash, add).max(1)
}

/// The owners of selectors on one queue.
#[derive(Debug)]
pub(crate) struct SelectorIndex<T> {
    by_shape: BTreeMap<Shape, BTreeSet<(u32, T)>>,
    /// Those without an [`Equality`], or beyond [`SELECTOR_SHAPES_MAX`], under [`ALL`].
    others: BTreeSet<(u32, T)>,
}

impl<T: Ord> Default for SelectorIndex<T> {
    fn default() -> Self {
        Self {
            by_shape: BTreeMap::new(),
            others: BTreeSet::new(),
        }
    }
}

impl<T: Ord + Clone> SelectorIndex<T> {
    pub(crate) fn is_empty(&self) -> bool {
        self.by_shape.is_empty() && self.others.is_empty()
    }

    /// The number of owners that are candidates for every message.
    pub(crate) fn unindexed(&self) -> usize {
        self.others.len()
    }

    /// Whether a lookup is narrower with the message than with its entry alone.
    pub(super) fn uses_properties(&self) -> bool {
        matches!(self.by_shape.last_key_value(), Some((Shape::Fields(_), _)))
    }

    pub(crate) fn insert(&mut self, equality: Option<&Equality>, owner: T) {
        let Some(Equality(alternatives)) = equality else {
            self.others.insert((ALL, owner));
            return;
        };
        for Alternative { shape, hashes } in alternatives.iter() {
            if self.by_shape.len() < SELECTOR_SHAPES_MAX || self.by_shape.contains_key(shape) {
                let listed = self.by_shape.entry(shape.clone()).or_default();
                listed.extend(hashes.map(|hash| (hash, owner.clone())));
            } else {
                self.others.insert((ALL, owner.clone()));
            }
        }
    }

    pub(crate) fn remove(&mut self, equality: Option<&Equality>, owner: T) {
        self.others.remove(&(ALL, owner.clone()));
        for Alternative { shape, hashes } in equality.iter().flat_map(|it| it.0.iter()) {
            let Some(listed) = self.by_shape.get_mut(shape) else {
                continue;
            };
            for hash in hashes {
                listed.remove(&(*hash, owner.clone()));
            }
            if listed.is_empty() {
                self.by_shape.remove(shape);
            }
        }
    }

    /// Ascending lists of the owners, from `first` on, whose selectors may match a message. An owner may be in several of them.
    pub(crate) fn candidates<'a>(
        &'a self,
        entry: &'a Entry,
        message: Option<&'a Message>,
        first: T,
    ) -> impl Iterator<Item = impl Iterator<Item = T>> {
        // No indexed field depends on the backout count or the time.
        let fields =
            message.map(|it| QueuedFields::new(&it.descriptor, it.front(), 0, Timestamp::ZERO));
        self.lists(entry, fields, first).map(Iterator::cloned)
    }

    /// As [`Self::candidates`], for the fields of a message.
    pub(crate) fn lists<'a>(
        &'a self,
        entry: &'a Entry,
        fields: Option<QueuedFields<'a>>,
        first: T,
    ) -> impl Iterator<Item = impl Iterator<Item = &'a T>> {
        let indexed = self.by_shape.iter().flat_map(move |(shape, listed)| {
            let hashes = shape.hashes(entry, fields).into_iter().flatten();
            hashes.map(move |hash| (hash, listed))
        });
        indexed
            .chain([(ALL, &self.others)])
            .map(move |(hash, listed)| {
                let from_first = listed.range((hash, first.clone())..);
                from_first.map_while(move |it| (it.0 == hash).then_some(&it.1))
            })
    }
}
