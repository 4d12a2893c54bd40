//! When a sender begins a new generation of sequence numbers, and which (rule U6).

use ferrymq_objects::QueueManager;
use ferrymq_types::{ChannelName, ObjectId, SenderRow, Timestamp, UnitOfWorkId};

use super::sender::Sender;

/// Generations of a cluster sender begin here for each definition of its receiver: the id of the definition, which is never used again, and
/// room for a million resets.
const GENERATION_SHIFT: u32 = 20;

/// The row with which a sender would bind if it started now, given its stored one.
#[must_use]
pub fn sender_row_at_start(
    qmgr: &QueueManager,
    channel: &ChannelName,
    stored: Option<SenderRow>,
) -> SenderRow {
    let mut row = stored.unwrap_or_else(|| Sender::new(channel.clone(), ObjectId::ZERO).row);
    begin_if_due(qmgr, &mut row, None);
    row
}

/// Begins a generation after `RESET CHANNEL`, and for a cluster sender whose receiver was defined again. Returns whether it did.
/// A batch in doubt prevents both, because only the old numbers or an operator can settle it.
///
/// `reset_at` is the time of a reset that applies at once. A stored one must lead to the same generation again after a restore, or the
/// partner would accept the restored messages twice.
///
/// Source: IBM MQ: cluster channels do not stop for sequence numbers.
pub(super) fn begin_if_due(
    qmgr: &QueueManager,
    row: &mut SenderRow,
    reset_at: Option<Timestamp>,
) -> bool {
    let cluster = qmgr.clusters.senders.get(&row.channel);
    let first = cluster.map(|it| it.base.id.get().saturating_mul(1 << GENERATION_SHIFT));
    let redefined = first.filter(|first| row.generation < *first);
    if !row.in_doubt.is_empty() || (redefined.is_none() && row.reset_to.is_none()) {
        return false;
    }
    if let Some(first) = redefined {
        (row.generation, row.start, row.partner) = (first, 0, None);
    }
    if let Some(number) = row.reset_to.take() {
        // A restored or redefined sender has forgotten resets that its partner remembers. The clock takes it past them.
        let age = reset_at
            .unwrap_or(Timestamp::ZERO)
            .since(qmgr.attributes.created);
        let by_clock = match first {
            Some(first) => first.saturating_add(age.as_secs() / 3600),
            None => u64::try_from(age.as_millis()).unwrap_or(0),
        };
        row.generation = row.generation.max(by_clock).saturating_add(1);
        row.start = u64::from(number).saturating_sub(1);
    }
    row.last_confirmed = row.start;
    row.last_batch = UnitOfWorkId::NONE;
    true
}
