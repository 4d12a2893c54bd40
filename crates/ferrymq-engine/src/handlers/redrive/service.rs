//! Matches dead letters against the rules, and starts the actions that are due.

use ferrymq_types::{AccountReason, MessageRow, ObjectId, Sequence};

use super::RedriveHandler;
use crate::api::{Step, is_removed};
use crate::dead_letters::{Act, by_rule, is_open_to_rules};
use crate::handlers::moves::move_handler;
use crate::handlers::relocation::{Apart, Plan, relocation_handler};
use crate::queues::Leaving;
use crate::requests::RowsFor;

impl RedriveHandler<'_> {
    /// Does what is due: judges dead messages, and deals with those whose time has come; a bounded number at once.
    pub(crate) fn attend(&mut self, step: &mut Step<'_>) {
        for (queue, sequences) in self.dead_letters.take_new() {
            self.judge_all(step, queue, sequences, true);
        }
        if let Some((queue, sequences)) = self.dead_letters.next_rescan(self.queues) {
            self.judge_all(step, queue, sequences, false);
        }
        let due = self.dead_letters.take_due(self.queues, step.now);
        let apart = |(queue, sequence)| Apart::unread(queue, sequence, Leaving::Attended);
        move_handler!(self).leave_apart(step, due.into_iter().map(apart).collect());
    }

    /// Judges messages whose rows are at hand, and has the others read.
    fn judge_all(
        &mut self,
        step: &mut Step<'_>,
        queue: ObjectId,
        sequences: Vec<Sequence>,
        is_new: bool,
    ) {
        let (mut known, mut unread) = (Vec::new(), Vec::new());
        for sequence in sequences {
            let Some(entry) = self.queues.entry(queue, sequence) else {
                continue;
            };
            match self.bodies.row_at_hand(sequence, &entry, None) {
                Some(row) => known.push((sequence, row)),
                None => unread.push(sequence),
            }
        }
        self.judge_rows(step, queue, known, is_new);
        if !unread.is_empty() {
            self.requests
                .read_rows(step, RowsFor::Rules { queue, is_new }, queue, unread);
        }
    }

    pub(crate) fn judge_rows(
        &mut self,
        step: &mut Step<'_>,
        queue: ObjectId,
        rows: Vec<(Sequence, Box<MessageRow>)>,
        is_new: bool,
    ) {
        let mut plan = Plan::default();
        for (sequence, row) in rows {
            let Some(entry) = self.queues.entry(queue, sequence) else {
                continue;
            };
            let is_noted = self.queues.attention(queue, sequence).is_some();
            if !is_open_to_rules(&entry) || is_new && is_noted {
                continue;
            }
            let verdict = relocation_handler!(self).judge(queue, &row, &entry, step.now);
            let (place, origin) = ((queue, sequence), &verdict.origin);
            if is_new && !is_removed(&row.descriptor) && !verdict.restored {
                self.dead_letters.report_observers(
                    self.catalog,
                    self.queues,
                    step,
                    queue,
                    (&row, &entry),
                    origin,
                );
            }
            if let (Some((due, Act::Cycle)), Some(rule)) = (verdict.act, &verdict.rule)
                && due > step.now
                && is_new
            {
                let (reason, who) = (AccountReason::Waiting, by_rule(rule));
                relocation_handler!(self).plan_stay(place, origin, reason, &who, &mut plan);
            }
            self.dead_letters
                .note(self.queues, queue, sequence, verdict.attention(0));
        }
        move_handler!(self).carry_out(step, plan);
    }
}
