//! The messages of one key that wait, oldest first.

use ferrymq_types::Sequence;

use crate::ordered::Ordered;
use crate::work::VecDeque;

/// Bounds what a change in the middle moves.
const SHORT_MAX: usize = 512;

#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// It is read most often, and a key with one message allocates nothing. `None` only if `rest` is empty.
    first: Option<Sequence>,
    rest: Rest,
}

impl Backlog {
    pub(super) const fn first(&self) -> Option<Sequence> {
        self.first
    }

    pub(super) fn insert(&mut self, sequence: Sequence) {
        let first = *self.first.get_or_insert(sequence);
        if first != sequence {
            self.first = Some(first.min(sequence));
            self.rest.insert(first.max(sequence));
        }
    }

    pub(super) fn remove(&mut self, sequence: Sequence) {
        match self.first {
            Some(first) if first == sequence => self.first = self.rest.pop_first(),
            Some(first) if first < sequence => self.rest.remove(sequence),
            Some(_) | None => return,
        }
        self.rest.shrink();
    }
}

#[derive(Debug)]
enum Rest {
    /// Most keys have few messages, and a tree for each would take several times their memory.
    Short(VecDeque<Sequence>),
    Long(Box<Ordered<Sequence, ()>>),
}

impl Default for Rest {
    fn default() -> Self {
        Self::Short(VecDeque::new())
    }
}

impl Rest {
    fn pop_first(&mut self) -> Option<Sequence> {
        match self {
            Self::Short(list) => list.pop_front(),
            Self::Long(map) => map.pop_first().map(|(sequence, ())| sequence),
        }
    }

    /// Returns the memory of a burst, which a key that stays in use would otherwise keep.
    fn shrink(&mut self) {
        match self {
            Self::Short(list) if list.len().max(4) < list.capacity() / 4 => {
                let half = list.capacity() / 2;
                list.shrink_to(half);
            }
            Self::Long(map) if map.len() < SHORT_MAX / 4 => {
                *self = Self::Short(map.keys().collect())
            }
            Self::Short(_) | Self::Long(_) => {}
        }
    }

    fn insert(&mut self, sequence: Sequence) {
        match self {
            Self::Short(list) if list.len() >= SHORT_MAX => {
                let mut map = Box::<Ordered<_, _>>::default();
                for each in list.drain(..).chain([sequence]) {
                    map.insert(each, ());
                }
                *self = Self::Long(map);
            }
            Self::Short(list) if list.back() < Some(&sequence) => list.push_back(sequence),
            Self::Short(list) => {
                if let Err(at) = list.binary_search(&sequence) {
                    list.insert(at, sequence);
                }
            }
            Self::Long(map) => {
                map.insert(sequence, ());
            }
        }
    }

    fn remove(&mut self, sequence: Sequence) {
        match self {
            Self::Short(list) => {
                if list.back() >= Some(&sequence)
                    && let Ok(at) = list.binary_search(&sequence)
                {
                    list.remove(at);
                }
            }
            Self::Long(map) => {
                map.remove(sequence);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use xxhash_rust::xxh3::xxh3_64;

    use super::*;

    #[test]
    fn short_and_long_backlogs_behave_as_a_sorted_set() {
        for (range, is_long) in [(8, false), (500, false), (4000, true)] {
            let (mut backlog, mut model) = (Backlog::default(), BTreeSet::new());
            for step in 0..4000_u64 {
                let sequence = Sequence::new(xxh3_64(&step.to_le_bytes()) % range);
                if step % 3 == 0 {
                    backlog.remove(sequence);
                    model.remove(&sequence);
                } else {
                    backlog.insert(sequence);
                    model.insert(sequence);
                }
                assert_eq!(backlog.first(), model.first().copied());
            }
            assert_eq!(matches!(backlog.rest, Rest::Long(_)), is_long);
            for sequence in model {
                assert_eq!(backlog.first(), Some(sequence));
                backlog.remove(sequence);
            }
            assert_eq!(backlog.first(), None);
            assert!(matches!(backlog.rest, Rest::Short(list) if list.capacity() < 20));
        }
    }
}
