//! The messages of one key that wait, oldest first.

use std::collections::VecDeque;

use ferrymq_types::Sequence;

use crate::ordered::Ordered;

/// Bounds what a change in the middle moves.
const SHORT_MAX: usize = 512;

#[derive(Debug)]
pub(super) enum Backlog {
    /// Most keys have few messages, and a tree for each would take several times their memory.
    Short(VecDeque<Sequence>),
    Long(Box<Ordered<Sequence, ()>>),
}

impl Default for Backlog {
    fn default() -> Self {
        Self::Short(VecDeque::new())
    }
}

impl Backlog {
    pub(super) fn first(&self) -> Option<Sequence> {
        match self {
            Self::Short(list) => list.front().copied(),
            Self::Long(map) => map.first().map(|(sequence, ())| sequence),
        }
    }

    pub(super) fn insert(&mut self, sequence: Sequence) {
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

    pub(super) fn remove(&mut self, sequence: Sequence) {
        match self {
            Self::Short(list) => {
                if list.front() == Some(&sequence) {
                    list.pop_front();
                } else if list.back() >= Some(&sequence)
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
            assert_eq!(matches!(backlog, Backlog::Long(_)), is_long);
            for sequence in model {
                assert_eq!(backlog.first(), Some(sequence));
                backlog.remove(sequence);
            }
            assert_eq!(backlog.first(), None);
        }
    }
}
