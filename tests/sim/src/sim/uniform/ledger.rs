//! What the applications were told about each message, and the invariants that follow from that.

use bytes::Bytes;
use ferrymq_engine::Got;
use ferrymq_types::{Message, MessageDescriptor, Persistence, Timestamp};

use crate::invariants::{Check, Violation, violated};

#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// The body of a message is its index here.
    records: Vec<Record>,
}

#[derive(Debug)]
struct Record {
    descriptor: MessageDescriptor,
    due: Option<Timestamp>,
    bound_to: Option<usize>,
    /// Whether its put succeeded; `None` without an answer.
    is_put: Option<bool>,
    /// A commit was asked for, perhaps without an answer.
    may_be_consumed: bool,
    is_consumed: bool,
    /// An XA branch has put or got it, and is not decided.
    is_in_doubt: bool,
    backouts: u32,
    last_member: Option<usize>,
    /// Channels that it has crossed in this phase.
    moves: u32,
}

pub(super) fn number_of(message: &Message) -> usize {
    let text = std::str::from_utf8(&message.body).ok();
    text.and_then(|t| t.parse().ok()).expect("a number")
}

impl Ledger {
    /// Records a message that is about to be put. Returns its number and its body.
    pub(super) fn add(
        &mut self,
        descriptor: MessageDescriptor,
        due: Option<Timestamp>,
        bound_to: Option<usize>,
    ) -> (usize, Bytes) {
        let number = self.records.len();
        self.records.push(Record {
            descriptor,
            due,
            bound_to,
            is_put: None,
            may_be_consumed: false,
            is_consumed: false,
            is_in_doubt: false,
            backouts: 0,
            last_member: None,
            moves: 0,
        });
        (number, number.to_string().into())
    }

    pub(super) fn put_answered(&mut self, messages: &[usize], is_put: bool) {
        for number in messages {
            self.records[*number].is_put = Some(is_put);
        }
    }

    pub(super) fn set_in_doubt(&mut self, messages: &[usize], is_in_doubt: bool) {
        for number in messages {
            self.records[*number].is_in_doubt = is_in_doubt;
        }
    }

    /// Returns whether the message is not due yet.
    pub(super) fn moved(&mut self, message: &Message, now: Timestamp) -> bool {
        let record = &mut self.records[number_of(message)];
        record.moves += 1;
        record.due.is_some_and(|due| now < due)
    }

    /// Checks a delivery. Returns whether the message has moved since a backout.
    pub(super) fn delivered(
        &mut self,
        got: &Got,
        member: usize,
        now: Timestamp,
    ) -> Result<bool, Violation> {
        let number = number_of(&got.message);
        let record = &mut self.records[number];
        let what = |problem: &str| format!("message {number} on QM{member} {problem}: {record:?}");
        // The rest of the descriptor says how it came here.
        let found = MessageDescriptor {
            channel_hops: 0,
            put_queue_manager: None,
            ..got.message.descriptor.clone()
        };
        if record.is_consumed || record.is_put == Some(false) {
            return violated("no_duplicate", what("is delivered again"));
        }
        if record.is_in_doubt {
            return violated("prepared_work_is_hidden", what("is delivered"));
        }
        if found != record.descriptor || !got.message.header.is_empty() {
            return violated("unchanged", what(&format!("has become {found:?}")));
        }
        if got.backout_count < record.backouts {
            return violated("unchanged", what("has lost backouts"));
        }
        if record.due.is_some_and(|due| now < due) {
            return violated("unchanged", what("is not due"));
        }
        if record.bound_to.is_some_and(|bound| bound != member) {
            return violated("bound_messages_stay", what("has moved"));
        }
        let before = record.last_member.replace(member);
        Ok(record.backouts > 0 && before != Some(member))
    }

    pub(super) fn committing(&mut self, messages: &[usize]) {
        for number in messages {
            self.records[*number].may_be_consumed = true;
        }
    }

    pub(super) fn committed(&mut self, messages: &[usize]) -> Check {
        for number in messages {
            if std::mem::replace(&mut self.records[*number].is_consumed, true) {
                return violated(
                    "no_duplicate",
                    format!("message {number} was consumed twice"),
                );
            }
        }
        Ok(())
    }

    pub(super) fn backed_out(&mut self, messages: &[usize]) {
        for number in messages {
            self.records[*number].backouts += 1;
        }
    }

    /// Ends a phase in which no message may have crossed more than `limit` channels.
    pub(super) fn check_moves(&mut self, phase: &str, limit: u32) -> Check {
        for (number, record) in self.records.iter_mut().enumerate() {
            let moves = std::mem::take(&mut record.moves);
            if moves > limit {
                let what = format!("message {number} moved {moves} times {phase}: {record:?}");
                return violated("no_circling", what);
            }
        }
        Ok(())
    }

    /// The messages that are bound to a member and may still be there.
    pub(super) fn bound_to(&self, member: usize) -> u64 {
        let is_there =
            |r: &&Record| r.bound_to == Some(member) && r.is_put != Some(false) && !r.is_consumed;
        self.records.iter().filter(is_there).count() as u64
    }

    /// Every message must have been consumed. Bound ones count only `with_bound`, and a crash loses non-persistent ones.
    pub(super) fn check_consumed(&self, with_bound: bool, has_crashed: bool) -> Check {
        for (number, record) in self.records.iter().enumerate() {
            let is_excused = (has_crashed
                && record.descriptor.persistence == Persistence::NonPersistent)
                || (record.bound_to.is_some() && !with_bound);
            if record.is_put == Some(true) && !record.may_be_consumed && !is_excused {
                let what = format!("message {number} was not consumed: {record:?}");
                return violated("nothing_lost_or_stranded", what);
            }
        }
        Ok(())
    }
}
