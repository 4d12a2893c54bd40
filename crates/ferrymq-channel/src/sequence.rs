//! Compares the sequence numbers of the two ends, for a bind and for `PING CHANNEL` (rule U6, invariant H4).

use ferrymq_engine::SenderClaim;
use ferrymq_types::{ReceiverRow, SenderRow};

use crate::{Event, shown_number};

pub(crate) const OTHER_BATCH: &str =
    "the receiver's last batch is not one that the sender has a record of";

/// The number of the message that a sender goes on with, as `SEQWRAP` shows it.
pub(crate) fn next_shown(last_confirmed: u64, sequence_wrap: u32) -> u32 {
    let next = last_confirmed.saturating_add(1);
    u32::try_from(shown_number(next, sequence_wrap)).unwrap_or(u32::MAX)
}

/// Why a receiver with this row refuses a sender's numbers, if it does.
pub(crate) fn mismatch(row: &ReceiverRow, generation: u64, claim: &SenderClaim) -> Option<String> {
    let is_behind = generation < row.generation || claim.last_sent < row.last_committed;
    let text = if is_behind && claim.last_sent == 0 {
        "the sender has no record of earlier messages: its channel was deleted and defined again, or it lost data"
    } else if generation < row.generation {
        "the sender has lost its record of a RESET CHANNEL"
    } else if is_behind {
        "the sender has lost its record of messages that were confirmed"
    } else if claim.last_confirmed > row.last_committed {
        "the receiver has lost messages that it had confirmed"
    } else if row.reset_to.is_some() {
        OTHER_BATCH
    } else {
        return None;
    };
    Some(match row.reset_to {
        None if row.last_committed == claim.start && !is_behind => {
            format!("{text}, or its channel was deleted and defined again")
        }
        None => text.to_owned(),
        Some(_) if claim.last_sent > claim.last_confirmed => {
            format!(
                "{text}; the RESET CHANNEL at the receiver cannot apply while the sender is in doubt"
            )
        }
        Some(expected) => format!(
            "{text}; the RESET CHANNEL at the receiver expects SEQNUM({expected}), but the sender continues with {}",
            claim.next_shown
        ),
    })
}

/// The [`Event::SequenceError`] that a sender would report if it bound to a receiver with this row, or with none.
#[must_use]
pub fn predict_sequence_error(
    sender: &SenderRow,
    sequence_wrap: u32,
    receiver: Option<&ReceiverRow>,
) -> Option<Event> {
    let here = sender.last_confirmed;
    let claim = SenderClaim {
        start: sender.start,
        last_confirmed: here,
        last_sent: sender.in_doubt.last().map_or(here, |b| b.last_number),
        last_batch: sender.last_batch,
        next_shown: next_shown(here, sequence_wrap),
    };
    let Some(row) = receiver.filter(|row| row.generation >= sender.generation) else {
        return (here > sender.start).then(|| Event::SequenceError {
            here,
            there: sender.start,
            text: "the receiver has no record of these messages: its channel was deleted and defined again, or it lost data".into(),
        });
    };
    let mut row = row.clone();
    if row.generation == sender.generation {
        claim.apply_reset(&mut row);
    }
    let there = row.last_committed;
    let in_doubt = sender.in_doubt.iter().map(|b| (b.last_number, b.id));
    let mut batches = in_doubt.chain([(here, sender.last_batch)]);
    let is_known = there == sender.start || batches.any(|batch| batch == (there, row.last_batch));
    let text = mismatch(&row, sender.generation, &claim);
    let text = text.or_else(|| (!is_known).then(|| OTHER_BATCH.to_owned()))?;
    Some(Event::SequenceError { here, there, text })
}
