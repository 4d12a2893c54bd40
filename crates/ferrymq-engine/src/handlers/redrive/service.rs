//! Matches dead letters against the rules, and starts the actions that are due.

use ferrymq_types::{AccountReason, MessageRow, ObjectId, Sequence};

use super::RedriveHandler;
use crate::api::Step;
use crate::dead_letters::{Act, by_rule, is_open_to_rules, origin_of};
use crate::handlers::moves::move_handler;
use crate::handlers::relocation::{Apart, Plan, relocation_handler};
use crate::queues::Leaving;
use crate::requests::RowsFor;

impl RedriveHandler<'_> {
    /// Does what is due: judges dead messages, and deals with those whose time has come; a bounded number at once.
    pub(crate) fn attend(&mut self, step: &mut Step<'_>) {
        self.judge_new(step);
        self.judge_next(step);
        let due = self.dead_letters.take_due(self.queues, step.now);
        let apart = Apart::all(due, &Leaving::Attended);
        move_handler!(self).leave_apart(step, apart);
    }

    /// Judges messages that came a moment ago.
    fn judge_new(&mut self, step: &mut Step<'_>) {
        for (queue, sequences) in self.dead_letters.take_new() {
            self.judge_all(step, queue, sequences, true);
        }
    }

    /// Judges the next messages of the queues that are gone through.
    fn judge_next(&mut self, step: &mut Step<'_>) {
        if let Some((queue, sequences)) = self.dead_letters.next_rescan(self.queues) {
            self.judge_all(step, queue, sequences, false);
        }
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
            let is_noted = self
                .queues
                .get(queue)
                .is_some_and(|q| q.attention(sequence).is_some());
            if !is_open_to_rules(&entry) || is_new && is_noted {
                continue;
            }
            let origin = origin_of(self.catalog, &row);
            let verdict = self.dead_letters.judge(
                self.catalog,
                self.queues,
                queue,
                (&row, &entry),
                &origin,
                step.now,
            );
            let is_removed = row
                .descriptor
                .failure
                .as_ref()
                .is_some_and(|record| record.removed.is_some());
            if is_new && !is_removed && !verdict.restored {
                self.dead_letters.report_observers(
                    self.catalog,
                    self.queues,
                    step,
                    queue,
                    (&row, &entry),
                    &origin,
                );
            }
            let waits = match (verdict.act, &verdict.rule) {
                (Some((due, Act::Cycle)), Some(rule)) if due > step.now && is_new => Some(rule),
                (Some(_) | None, Some(_) | None) => None,
            };
            if let Some(rule) = waits {
                let who = by_rule(rule);
                relocation_handler!(self).plan_stay(
                    (queue, sequence),
                    &origin,
                    AccountReason::Waiting,
                    who,
                    &mut plan,
                );
            }
            self.dead_letters
                .note(self.queues, queue, sequence, verdict.attention(0));
        }
        move_handler!(self).carry_out(step, plan);
    }
}
