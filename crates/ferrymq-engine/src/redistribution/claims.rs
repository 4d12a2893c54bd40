//! The consumers for which a running pass may have left messages behind. Their later messages must not move first.

use ferrymq_selector::QueuedFields;

use super::filters::Filters;
use crate::api::{ConsumerFilter, Readiness};
use crate::limits::INTERESTS_MAX;
use crate::work::BTreeSet;

pub(super) type Consumers = BTreeSet<(ConsumerFilter, Readiness)>;

#[derive(Debug, Default)]
pub(super) struct Claims {
    elsewhere: Consumers,
    /// The filters that have gone here, or come elsewhere, since the pass began.
    changed: Filters<()>,
}

impl Claims {
    /// Takes the consumers of the other members, and returns the filters of the new ones.
    pub(super) fn follow(&mut self, elsewhere: Consumers) -> Vec<ConsumerFilter> {
        let before = std::mem::replace(&mut self.elsewhere, elsewhere);
        let come = self.elsewhere.iter().filter(|it| !before.contains(*it));
        come.map(|(filter, _)| filter.clone()).collect()
    }

    /// Returns `false` if too many have changed to remember them.
    pub(super) fn note_changes(&mut self, filters: &[ConsumerFilter]) -> bool {
        for filter in filters.iter().filter(|it| !it.has_ids()) {
            self.changed.get_or_insert_with(filter, || ());
        }
        self.changed.len() <= INTERESTS_MAX
    }

    pub(super) fn begin_pass(&mut self) {
        self.changed = Filters::default();
    }

    pub(super) fn have_changed_for(&self, message: &QueuedFields<'_>) -> bool {
        self.changed.matching(message).next().is_some()
    }
}
