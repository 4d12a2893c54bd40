//! Messages that a preview did not count although their positions are older than its last one.
//!
//! The run that follows a preview ends at the preview's last position, which is a sequence number that no message has. A message that
//! was locked at the preview, or that an undo has returned since, is given another such number as a mark. It then counts as a later
//! arrival for every operation that began before. The marks are in memory only.

use ferrymq_types::Sequence;

use super::DeadLetters;
use crate::work::BTreeMap;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Absence {
    /// A dry run has found it locked.
    Locked,
    /// An undo has returned it to its former position.
    Returned,
}

#[derive(Debug, Default)]
pub(crate) struct Unpreviewed(BTreeMap<Sequence, (Sequence, Absence)>);

impl Unpreviewed {
    pub(super) fn forget(&mut self, message: Sequence) {
        self.0.remove(&message);
    }
}

impl DeadLetters {
    /// `mark` is a sequence number that has just been given out.
    pub(crate) fn mark_unpreviewed(&mut self, message: Sequence, mark: Sequence, why: Absence) {
        self.unpreviewed.0.insert(message, (mark, why));
    }

    /// Why an operation that ends at `last` must leave a message alone, if it must.
    pub(crate) fn absence(&self, message: Sequence, last: Sequence) -> Option<Absence> {
        let (mark, why) = self.unpreviewed.0.get(&message)?;
        (*mark > last).then_some(*why)
    }
}
