//! The consumers for which a running pass may have left messages behind. Their later messages must not move first.

use ferrymq_selector::QueuedFields;

use crate::api::{ConsumerFilter, Readiness};
use crate::limits::INTERESTS_MAX;
use crate::work::{BTreeMap, BTreeSet};

pub(super) type Consumers = BTreeSet<(ConsumerFilter, Readiness)>;

#[derive(Debug, Default)]
pub(super) struct Claims {
    here: Consumers,
    elsewhere: Consumers,
    /// The filters that have gone here, or come elsewhere, since the pass began.
    changed: BTreeMap<ConsumerFilter, ()>,
}

impl Claims {
    /// Returns `false` if too many have changed to remember them.
    pub(super) fn update(&mut self, here: Consumers, elsewhere: Consumers) -> bool {
        let gone = self.here.iter().filter(|it| !here.contains(*it));
        let come = elsewhere.iter().filter(|it| !self.elsewhere.contains(*it));
        let changed = gone.chain(come).map(|(filter, _)| (filter.clone(), ()));
        self.changed.extend(changed);
        (self.here, self.elsewhere) = (here, elsewhere);
        self.changed.len() <= INTERESTS_MAX
    }

    pub(super) fn begin_pass(&mut self) {
        self.changed.clear();
    }

    pub(super) fn have_changed_for(&self, message: &QueuedFields<'_>) -> bool {
        let mut matching = ConsumerFilter::matching(&self.changed, message);
        matching.next().is_some()
    }
}
