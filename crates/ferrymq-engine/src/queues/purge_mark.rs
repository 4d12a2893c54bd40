//! The stored mark of a running purge, from which a restart or a failover resumes it.
//!
//! `QueueRow` cannot gain a field, so the mark is two keywords in its list of attributes. They belong to store revision 1.

use ferrymq_types::{AttributeValue, QueueRow, Sequence};

const LAST: &str = "PURGETO";
const WHO: &str = "PURGEBY";

#[derive(Debug)]
pub(super) struct PurgeMark {
    /// The last message that the purge covers.
    pub(super) last: Sequence,
    /// For the message log.
    pub(super) who: String,
}

impl PurgeMark {
    pub(super) fn add_to(&self, row: &mut QueueRow) {
        row.definition.get_or_insert_default().extend([
            (LAST.to_owned(), AttributeValue::Number(self.last.get())),
            (WHO.to_owned(), AttributeValue::text(&self.who)),
        ]);
    }

    /// Leaves the row as it is without a purge.
    pub(super) fn take_from(row: &mut QueueRow) -> Option<Self> {
        let attributes = row.definition.as_mut()?;
        let mut take = |keyword: &str| {
            let index = attributes.iter().position(|(key, _)| key == keyword)?;
            Some(attributes.remove(index).1)
        };
        let (last, who) = (take(LAST)?, take(WHO)?);
        row.definition.take_if(|rest| rest.is_empty());
        Some(Self {
            last: Sequence::new(last.as_u64()?),
            who: who.as_str()?.to_owned(),
        })
    }
}

/// Whether the row has the definition of a dynamic queue.
#[must_use]
pub fn defines_queue(row: &QueueRow) -> bool {
    let mut attributes = row.definition.iter().flatten();
    attributes.any(|(key, _)| key != LAST && key != WHO)
}
