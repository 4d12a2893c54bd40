//! Moves from one queue to another in one write set (invariant C5): what failed, and what cannot be delivered.

use std::sync::Arc;

use bytes::Bytes;
use ferrymq_objects::LocalQueue;
use ferrymq_types::{
    AccountReason, Change, Message, MessageDescriptor, MessageRow, ObjectId, Position, ReasonCode,
    Sequence,
};

use crate::account::{Detail, Note};
use crate::dead_groups::Known;
use crate::engine::Step;
use crate::jobs::Fate;
use crate::leaving::Apart;
use crate::messages::{Removed, entry_of, length_of, row_of};
use crate::put::new_entry;
use crate::queue::{Entry, QueueState, State};
use crate::report::Report;
use crate::resting::usual_body;
use crate::{Engine, Operation};

/// Moves that become one write set.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    pub(crate) changes: Vec<Change>,
    pub(crate) notes: Vec<Note>,
    touched: Vec<ObjectId>,
    pub(crate) arrived: Vec<(ObjectId, Sequence)>,
    /// Messages that stay after all, and that nobody could get meanwhile.
    pub(crate) shown: Vec<(ObjectId, Sequence)>,
    /// Messages that stop the queue that they come to.
    pub(crate) faulted: Vec<(ObjectId, Sequence)>,
    /// Reports about what was moved.
    reports: Vec<(ObjectId, Sequence, Entry, Arc<Message>)>,
    /// Messages that no queue takes, and why.
    pub(crate) stuck: Vec<(ObjectId, Sequence, ReasonCode)>,
    /// Messages that go behind this plan, each with a plan of its own.
    pub(crate) apart: Vec<Apart>,
    /// Whether this is the plan of a single message; and that message, if it was read whole for it.
    pub(crate) is_alone: bool,
    pub(crate) message: Option<Arc<Message>>,
    /// The operator's command that this plan is a page of.
    pub(crate) operation: Operation,
}

impl Plan {
    /// The plan of a single message, which may have been read whole for it.
    pub(crate) fn alone(message: Option<Arc<Message>>) -> Self {
        Self {
            is_alone: true,
            message,
            ..Self::default()
        }
    }
}

/// What a message looks like on the queue that it is moved to.
pub(crate) struct Moved {
    pub(crate) descriptor: MessageDescriptor,
    pub(crate) header: Bytes,
    /// A body other than the stored one, where a header was part of it.
    pub(crate) new_body: Option<Bytes>,
    pub(crate) reason: AccountReason,
    pub(crate) who: String,
}

impl Engine {
    /// Plans a move: the message leaves one queue and arrives on another, at its end, with the same body (rule U8).
    pub(crate) fn plan_move(
        &mut self,
        from: ObjectId,
        sequence: Sequence,
        row: &MessageRow,
        target: &LocalQueue,
        moved: Moved,
        plan: &mut Plan,
    ) {
        let to = target.base.id;
        let Some(from_name) = self.queues.get(&from).map(|q| q.name.clone()) else {
            return;
        };
        let job = self.jobs.let_go(from, sequence);
        let was_dead = self.is_dead(from, sequence);
        let Some(Removed {
            entry: old,
            message: old_message,
        }) = self.take_off(from, sequence)
        else {
            return;
        };
        let persistent = old.is_persistent();
        let new_sequence = self.next_sequence();
        if persistent {
            plan.changes.push(Change::DeleteMessage {
                queue: from,
                sequence,
            });
        }
        let body = if persistent && moved.new_body.is_some() {
            if self.shared_bodies.let_go(old.body) {
                plan.changes.push(Change::DeleteBody { id: old.body });
            }
            usual_body(new_sequence, old.persistence)
        } else {
            old.body
        };
        let body_length = moved.new_body.as_ref().map_or(row.body_length, |b| {
            u32::try_from(b.len()).unwrap_or(u32::MAX)
        });
        let known = Known::of(&moved.descriptor, &moved.header);
        let is_dead = known.is_some();
        // A dead message is seldom asked for soon, unless somebody waits for it. The store has its bytes, if they are not new.
        let is_wanted = !is_dead
            || !persistent
            || moved.new_body.is_some()
            || self.queues.get(&to).is_some_and(QueueState::is_attended);
        let message = old_message.filter(|_| is_wanted).map(|message| {
            Arc::new(Message {
                descriptor: moved.descriptor.clone(),
                header: moved.header.clone(),
                body: moved
                    .new_body
                    .clone()
                    .unwrap_or_else(|| message.body.clone()),
            })
        });
        let new_row = MessageRow {
            descriptor: moved.descriptor,
            header: moved.header,
            body,
            body_length,
        };
        let entry = entry_of(
            &new_row.descriptor,
            body,
            length_of(&new_row),
            State::Fetching,
        );
        let operation = plan.operation.id;
        let detail = if is_dead {
            Detail::of_dead_letter(old.persistence)
        } else {
            Detail::default()
        };
        // The log outlives non-persistent dead letters, unless the journal is full.
        let is_logged = (is_dead || was_dead) && self.puts_allowed;
        plan.notes.push(Note {
            message_id: entry.message_id,
            from: from_name,
            to: Some(target.base.name.to_string()),
            reason: moved.reason,
            who: moved.who,
            cause_hash: new_row
                .descriptor
                .failure
                .as_ref()
                .and_then(|failure| failure.current.as_ref())
                .map_or(0, |death| death.cause_hash),
            durable: persistent || is_logged,
            detail: Detail {
                operation,
                ..detail
            },
        });
        let sent = new_row.descriptor.failure.as_ref();
        match (job, sent.and_then(|failure| failure.sent.as_ref())) {
            // One that is on its way still, or again.
            (_, Some(sent)) if !is_dead => self.jobs.sent(to, new_sequence, sent.job),
            (Some(job), _) => {
                let fate = if is_dead { Fate::Died } else { Fate::Gone };
                self.jobs.tell(job, fate);
            }
            (None, _) => {}
        }
        if persistent {
            self.changes_of_put(to, new_sequence, new_row, moved.new_body, &mut plan.changes);
        }
        plan.touched.push(from);
        self.place_on(to, new_sequence, entry, message, known);
        plan.arrived.push((to, new_sequence));
    }

    /// Plans that a report is put in the write set of what it reports.
    pub(crate) fn plan_report(&mut self, report: Option<Report>, plan: &mut Plan) {
        match report {
            Some(Report::To { queue, message }) => {
                let sequence = self.next_sequence();
                let entry = new_entry(&message, sequence, State::Available);
                if entry.is_persistent() {
                    let row = row_of(&message, entry.body);
                    let body = Some(message.body.clone());
                    self.changes_of_put(queue, sequence, row, body, &mut plan.changes);
                }
                plan.reports
                    .push((queue, sequence, entry, Arc::from(message)));
            }
            Some(Report::Nowhere(note)) => plan.notes.push(note),
            None => {}
        }
    }

    /// Writes a plan, then shows what it moved. The position is that of the last write set that it took.
    pub(crate) fn carry_out(&mut self, step: &mut Step<'_>, mut plan: Plan) -> Position {
        let entries = self.account_entries(step.now, plan.notes, &mut plan.changes);
        let position = self.write_any(step, plan.changes);
        for queue in plan.touched {
            if let Some(q) = self.queue(queue) {
                q.changed(position);
            }
        }
        for (queue, sequence) in plan.arrived {
            if let Some(q) = self.queue(queue) {
                q.puts.count(step.now);
            }
            self.show(queue, sequence, position);
        }
        for (queue, sequence) in plan.shown {
            self.show(queue, sequence, Position::ZERO);
        }
        if !plan.faulted.is_empty() {
            for (queue, sequence) in plan.faulted {
                self.hold_faulted(queue, sequence);
            }
            self.end_inhibited_reads(step);
        }
        for (queue, sequence, entry, message) in plan.reports {
            self.insert_shown(queue, sequence, entry, message, position);
        }
        self.account_written(step, entries, position);
        self.report_held(step, plan.stuck, position);
        position.max(self.leave_apart(step, plan.apart))
    }

    /// Plans that a message goes for good.
    pub(crate) fn plan_removal(
        &mut self,
        queue: ObjectId,
        sequence: Sequence,
        reason: AccountReason,
        who: String,
        plan: &mut Plan,
    ) {
        let Some(name) = self.queues.get(&queue).map(|q| q.name.clone()) else {
            return;
        };
        self.jobs.left(queue, sequence, Fate::Gone);
        let is_logged = self.is_dead(queue, sequence) && self.puts_allowed;
        let Some(Removed { entry, .. }) = self.take_off(queue, sequence) else {
            return;
        };
        self.changes_of_removal(queue, sequence, &entry, &mut plan.changes);
        plan.notes.push(Note {
            message_id: entry.message_id,
            from: name,
            to: None,
            reason,
            who,
            cause_hash: 0,
            durable: entry.is_persistent() || is_logged,
            detail: Detail::removal(plan.operation.id),
        });
        plan.touched.push(queue);
    }
}
