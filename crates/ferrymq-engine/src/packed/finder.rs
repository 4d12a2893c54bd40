//! Finds the row of a key in a page.

use std::cmp::Ordering;
use std::ops::Bound;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::Columns;
use super::page::Page;

/// A drain asks for the same row again and a scan for the next one, so it tries those two before it bisects.
#[derive(Debug, Default)]
pub(super) struct Finder {
    /// Of any page. A `Cell` would make the engine `!Sync`.
    last_row: AtomicUsize,
}

impl Finder {
    /// The first row from a bound on.
    pub(super) fn start<K: Columns + Ord>(&self, page: &Page, from: Bound<K>) -> usize {
        match from {
            Bound::Included(key) => self.search(page, key).unwrap_or_else(|at| at),
            Bound::Excluded(key) => self
                .search(page, key)
                .map_or_else(|at| at, |at| at.saturating_add(1)),
            Bound::Unbounded => 0,
        }
    }

    /// The row of a key, or the one where it would be.
    pub(super) fn search<K: Columns + Ord>(&self, page: &Page, key: K) -> Result<usize, usize> {
        self.search_by(page.len(), |at| K::read(&mut page.row(at)).cmp(&key))
    }

    fn search_by(
        &self,
        rows: usize,
        mut compare: impl FnMut(usize) -> Ordering,
    ) -> Result<usize, usize> {
        let first = self.last_row.load(Relaxed).min(rows.saturating_sub(1));
        let (mut low, mut high, mut at) = (0, rows, first);
        while low < high {
            match compare(at) {
                Ordering::Less => low = at.saturating_add(1),
                Ordering::Equal => {
                    self.last_row.store(at, Relaxed);
                    return Ok(at);
                }
                Ordering::Greater => high = at,
            }
            // The second try is the next row, or else the first of the page.
            at = if at == first { low } else { low.midpoint(high) };
        }
        Err(low)
    }
}

#[cfg(test)]
mod tests {
    use super::Finder;

    #[test]
    fn a_scan_compares_two_rows_for_each_key() {
        let finder = Finder::default();
        for wanted in (0..256_usize).chain(0..256) {
            let mut compared = Vec::new();
            let found = finder.search_by(256, |at| {
                compared.push(at);
                at.cmp(&wanted)
            });
            assert_eq!(found, Ok(wanted));
            assert!(compared.len() <= 2, "{compared:?}");
        }
    }
}
