//! When an alias or a remote queue began to lead to its target.

use ferrymq_types::Timestamp;

use super::Queue;
use crate::table::Tabled;

/// The attributes that decide where a name leads, and on which queue managers it does.
const ROUTE: [&str; 10] = [
    "TARGET", "TARGTYPE", "RNAME", "RQMNAME", "XMITQ", "CLUSTER", "CLUSNL", "UNIFORM", "CLWLRANK",
    "CLWLPRTY",
];

impl Queue {
    /// The last change of where an alias or a remote queue leads.
    #[must_use]
    pub fn redirected(&self) -> Timestamp {
        let base = self.base();
        base.redirected.unwrap_or(base.altered)
    }

    /// `None` is the time of the last change.
    pub(crate) fn set_redirected(&mut self, time: Option<Timestamp>) {
        if let Self::Alias(_) | Self::Remote(_) = self {
            let base = self.base_mut();
            base.redirected = time.filter(|it| *it < base.altered);
        }
    }

    pub(crate) fn has_same_route(&self, other: &Self) -> bool {
        ROUTE
            .iter()
            .all(|it| self.value_of(it) == other.value_of(it))
    }
}
