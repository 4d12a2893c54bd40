//! Limits the entries that callers can cause, so that a flood does not quickly push older entries out of the log.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, Hash, RandomState};
use std::net::IpAddr;
use std::time::{Duration, Instant};

const WINDOW: Duration = Duration::from_secs(60);
/// Refusals recorded in one window.
const REFUSALS_MAX: u32 = 600;
pub(super) const REFUSALS_PER_ADDRESS_MAX: u32 = 120;
/// Distinct events remembered in one window; further ones are recorded every time.
const SEEN_MAX: usize = 65_536;

/// The counts of the current window.
#[derive(Debug)]
pub(super) struct Throttle {
    started: Instant,
    refusals: u32,
    refusals_by_address: BTreeMap<IpAddr, u32>,
    omitted: u64,
    hasher: RandomState,
    seen: BTreeSet<u64>,
}

impl Throttle {
    pub(super) fn new() -> Self {
        Self {
            started: Instant::now(),
            refusals: 0,
            refusals_by_address: BTreeMap::new(),
            omitted: 0,
            hasher: RandomState::new(),
            seen: BTreeSet::new(),
        }
    }

    pub(super) fn admits_refusal(&mut self, address: IpAddr) -> bool {
        if self.refusals < REFUSALS_MAX {
            let count = self.refusals_by_address.entry(address).or_default();
            if *count < REFUSALS_PER_ADDRESS_MAX {
                *count += 1;
                self.refusals += 1;
                return true;
            }
        }
        self.omit(1);
        false
    }

    /// Whether this is the first such event in the window.
    pub(super) fn is_new(&mut self, event: impl Hash) -> bool {
        let hash = self.hasher.hash_one(event);
        if self.seen.len() < SEEN_MAX {
            self.seen.insert(hash)
        } else {
            !self.seen.contains(&hash)
        }
    }

    pub(super) const fn omit(&mut self, entries: u64) {
        self.omitted = self.omitted.saturating_add(entries);
    }

    /// Starts a new window if it is due or forced, and returns the number of entries that the old one omitted.
    pub(super) fn end_window(&mut self, force: bool) -> u64 {
        if force || self.started.elapsed() >= WINDOW {
            std::mem::replace(self, Self::new()).omitted
        } else {
            0
        }
    }
}
