//! The order in which entries are tried. `clients/ccdt-vectors.json` specifies it for all clients.
//!
//! Source: IBM MQ's channel attributes CLNTWGHT and AFFINITY.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use ferrymq_types::{NameError, QueueManagerName};

use super::{Affinity, Ccdt, CcdtError};

/// The queue manager that an application asks for: `QM1`, `*GROUP`, `*` or blank.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum QueueManagerSelector {
    /// Blank or `*`: CCDT entries without a name. Any queue manager is accepted.
    #[default]
    Any,
    /// CCDT entries with this name. Only the queue manager of this name is accepted.
    Named(QueueManagerName),
    /// `*GROUP`: CCDT entries with this name. Any queue manager is accepted.
    Group(QueueManagerName),
}

impl QueueManagerSelector {
    /// The name that the queue manager must have.
    #[must_use]
    pub fn name(&self) -> Option<&QueueManagerName> {
        match self {
            Self::Named(name) => Some(name),
            Self::Any | Self::Group(_) => None,
        }
    }

    /// The `queueManager` of the entries that match.
    #[must_use]
    pub fn entry_name(&self) -> &str {
        match self {
            Self::Any => "",
            Self::Named(name) | Self::Group(name) => name.as_str(),
        }
    }
}

impl From<QueueManagerName> for QueueManagerSelector {
    fn from(name: QueueManagerName) -> Self {
        Self::Named(name)
    }
}

impl FromStr for QueueManagerSelector {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        match text.trim() {
            "" | "*" => Ok(Self::Any),
            name => match name.strip_prefix('*') {
                Some(group) => group.parse().map(Self::Group),
                None => name.parse().map(Self::Named),
            },
        }
    }
}

impl fmt::Display for QueueManagerSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let prefix = if self.name().is_some() { "" } else { "*" };
        write!(f, "{prefix}{}", self.entry_name())
    }
}

/// A generator small enough to be identical in every client language.
#[derive(Debug)]
pub(super) struct SplitMix64(pub(super) u64);

impl SplitMix64 {
    pub(super) fn draw(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let z = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        z ^ (z >> 31)
    }
}

/// 64-bit FNV-1a.
pub(super) fn fnv1a(text: &str) -> u64 {
    text.bytes().fold(0xCBF2_9CE4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01B3)
    })
}

/// The selection state of one version of a table.
#[derive(Debug)]
pub(super) struct Selection {
    host_seed: u64,
    seeds: SplitMix64,
    /// Entries that failed, the most recent last.
    failed: Vec<usize>,
}

impl Selection {
    pub(super) fn new(host: &str, seed: u64) -> Self {
        Self {
            host_seed: fnv1a(host),
            seeds: SplitMix64(seed),
            failed: Vec::new(),
        }
    }

    /// The entries to try for one connection. They are drawn lazily, since the first one usually serves.
    pub(super) fn order<'a>(
        &mut self,
        table: &'a Ccdt,
        wanted: &QueueManagerSelector,
    ) -> Result<impl Iterator<Item = usize> + Send + use<'a>, CcdtError> {
        let candidates = table.candidates(wanted.entry_name())?;
        let entries = table.entries();
        let weight = move |index: usize| u64::from(entries[index].weight);
        let (mut first, mut weighted): (Vec<usize>, Vec<usize>) =
            candidates.iter().partition(|index| weight(**index) == 0);
        first.sort_by_key(|index| &entries[*index].channel);
        let (seed, mut last) = match entries[candidates[0]].affinity {
            Affinity::Preferred => (self.host_seed, self.failed.clone()),
            Affinity::None => (self.seeds.draw(), Vec::new()),
        };
        last.retain(|index| weighted.binary_search(index).is_ok());
        let demoted: BTreeSet<usize> = last.iter().copied().collect();
        let mut random = SplitMix64(seed);
        let mut total: u64 = weighted.iter().copied().map(weight).sum();
        let drawn = std::iter::from_fn(move || {
            let point = random.draw().checked_rem(total)?;
            let mut sum = 0;
            let place = weighted.iter().position(|index| {
                sum += weight(*index);
                sum > point
            })?;
            total -= weight(weighted[place]);
            Some(weighted.remove(place))
        });
        Ok(first
            .into_iter()
            .chain(drawn.filter(move |index| !demoted.contains(index)))
            .chain(last))
    }

    pub(super) fn report_failure(&mut self, entry: usize) {
        self.failed.retain(|index| *index != entry);
        self.failed.push(entry);
    }
}
