//! When an alias or a remote queue began to lead to its target. Their released types have no field for that time.

use ferrymq_types::Timestamp;

use super::Queue;
use crate::table::{Tabled, stored};

/// The attributes that decide where a name leads, and on which queue managers it does.
const ROUTE: [&str; 10] = [
    "TARGET", "TARGTYPE", "RNAME", "RQMNAME", "XMITQ", "CLUSTER", "CLUSNL", "UNIFORM", "CLWLRANK",
    "CLWLPRTY",
];

impl Queue {
    /// The last change of where an alias or a remote queue leads. Before command version 13, any change counts.
    #[must_use]
    pub fn redirected(&self) -> Timestamp {
        let base = self.base();
        stored::time(&base.kept, stored::REDIRECTED).unwrap_or(base.altered)
    }

    /// `None` is the time of the last change.
    pub(crate) fn set_redirected(&mut self, time: Option<Timestamp>) {
        if let Self::Alias(_) | Self::Remote(_) = self {
            let base = self.base_mut();
            let earlier = time.filter(|it| *it < base.altered);
            base.kept
                .put(stored::REDIRECTED, earlier.map(stored::millis));
        }
    }

    pub(crate) fn has_same_route(&self, other: &Self) -> bool {
        ROUTE
            .iter()
            .all(|it| self.value_of(it) == other.value_of(it))
    }
}
