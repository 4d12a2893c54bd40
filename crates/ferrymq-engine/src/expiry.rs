//! Messages whose time has passed, and everything else that time brings.
//!
//! Source: IBM MQ, "Expiry": an expired message is never returned; it goes when a get or browse reaches it, or by a scan.

use ferrymq_types::{
    AccountReason, Change, Message, MessageDescriptor, ObjectId, Position, Sequence, Timestamp,
};

use crate::account::{Detail, Note};
use crate::engine::Step;
use crate::jobs::Fate;
use crate::leaving::{Apart, Leaving};
use crate::limits::{EXPIRED_AT_ONCE, EXPIRY_PAUSE, EXPIRY_SCAN_INTERVAL};
use crate::messages::{ROW_BYTES, Removed, row_of};
use crate::moves::Plan;
use crate::pending::{FetchedFor, Pending};
use crate::queue::State;
use crate::{Engine, RequestId};

impl Engine {
    /// Takes expired messages away in one write set, with account entries. One whose expiry is to be reported goes by itself,
    /// with its report; if it is not in memory it is read first.
    pub(crate) fn expire(&mut self, step: &mut Step<'_>, messages: &[(ObjectId, Sequence)]) {
        let mut silent = Vec::with_capacity(messages.len());
        let mut plan = Plan::default();
        for &(queue, sequence) in messages {
            let Some(entry) = self.entry(queue, sequence) else {
                continue;
            };
            let reports = entry.reports_expiry && !self.expires_as_failed(queue, &entry);
            if reports {
                match self.memory.get(sequence).cloned() {
                    Some(message) => self.expire_with_report(step, queue, sequence, &message),
                    None => {
                        self.hide(queue, sequence, State::Fetching);
                        let what_for = FetchedFor::Leaving(Leaving::Expired);
                        self.fetch_for(step, what_for, queue, sequence);
                    }
                }
            } else if self.is_kept_expired(queue, &entry) {
                match self.row_at_hand(sequence, &entry, None) {
                    Some(row) => self.plan_expired(step, queue, sequence, row, &mut plan),
                    None => plan.apart.push(Apart {
                        queue,
                        sequence,
                        row: None,
                        why: Leaving::Expired,
                    }),
                }
            } else {
                silent.push((queue, sequence));
            }
        }
        self.carry_out(step, plan);
        if !silent.is_empty() {
            let who = self.myself();
            let reason = AccountReason::Expired;
            self.take_away(step, &silent, &reason, &who, Vec::new());
        }
    }

    pub(crate) fn expire_with_report(
        &mut self,
        step: &mut Step<'_>,
        queue: ObjectId,
        sequence: Sequence,
        message: &Message,
    ) {
        let Some(entry) = self.entry(queue, sequence) else {
            return;
        };
        let requested = message.descriptor.report.expiration();
        let feedback = MessageDescriptor::FEEDBACK_EXPIRATION;
        let report = self.make_report(step, message, requested, feedback, ROW_BYTES);
        let mut plan = Plan::default();
        self.plan_report(report, &mut plan);
        let row = Box::new(row_of(message, entry.body));
        self.plan_expired(step, queue, sequence, row, &mut plan);
        self.carry_out(step, plan);
    }

    /// Takes messages away that nobody got: expired, cleared. One write set, with an account entry for each, and with the changes
    /// that belong to it.
    pub(crate) fn take_away(
        &mut self,
        step: &mut Step<'_>,
        messages: &[(ObjectId, Sequence)],
        reason: &AccountReason,
        who: &str,
        mut changes: Vec<Change>,
    ) -> Position {
        let mut notes = Vec::with_capacity(messages.len());
        for &(queue, sequence) in messages {
            let Some(name) = self.queues.get(&queue).map(|q| q.name.clone()) else {
                continue;
            };
            self.jobs.left(queue, sequence, Fate::Gone);
            let is_logged = self.is_dead(queue, sequence) && self.puts_allowed;
            let Some(Removed { entry, .. }) = self.take_off(queue, sequence) else {
                continue;
            };
            self.changes_of_removal(queue, sequence, &entry, &mut changes);
            notes.push(Note {
                message_id: entry.message_id,
                from: name,
                to: None,
                reason: *reason,
                who: who.to_owned(),
                cause_hash: 0,
                durable: entry.is_persistent() || is_logged,
                detail: Detail::removal(None),
            });
        }
        let entries = self.account_entries(step.now, notes, &mut changes);
        let position = self.write_any(step, changes);
        for &(queue, _) in messages {
            if let Some(q) = self.queue(queue) {
                q.changed(position);
            }
        }
        self.account_written(step, entries, position);
        position
    }

    fn scan_expiry(&mut self, step: &mut Step<'_>) {
        if self.expiry_due().is_none_or(|due| due > step.now) {
            return;
        }
        let expired: Vec<(ObjectId, Sequence)> = self
            .expiry
            .iter()
            .take_while(|((at, ..), ())| *at <= step.now)
            .take(EXPIRED_AT_ONCE)
            .map(|((_, queue, sequence), ())| (queue, sequence))
            .collect();
        // A full load means that there may be more: the next scan is due soon then.
        let pause = if expired.len() < EXPIRED_AT_ONCE {
            EXPIRY_SCAN_INTERVAL
        } else {
            EXPIRY_PAUSE
        };
        self.expiry_scan = step.now.saturating_add(pause);
        self.expire(step, &expired);
    }

    fn expiry_due(&self) -> Option<Timestamp> {
        let ((at, ..), ()) = self.expiry.first()?;
        Some(at.max(self.expiry_scan))
    }

    /// When [`crate::Input::Ticked`] is wanted next; `None` is never, until another step.
    #[must_use]
    pub fn next_tick(&self) -> Option<Timestamp> {
        [
            self.waits.first().map(|(until, _)| *until),
            self.lapses.next(),
            self.expiry_due(),
            self.redelivery_due(),
            self.service.due(),
            self.jobs.due(),
            self.alerts.due(),
            self.outcomes.due(),
            self.idle_units_due(),
            self.notes.front().map(|(due, ..)| *due),
            self.poison_retry,
            self.topics.next_end(),
            self.spill_retry(),
            (!self.paused.is_empty() || self.is_rerouting()).then_some(Timestamp::ZERO),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    pub(crate) fn tick(&mut self, step: &mut Step<'_>) {
        self.scan_expiry(step);
        self.redeliver(step);
        self.attend(step);
        self.run_jobs(step);
        self.look_at_queues(step);
        self.write_notes(step);
        if self.poison_retry.is_some_and(|due| due <= step.now) {
            self.retry_poison(step);
        }
        self.end_idle_units(step);
        self.expire_subscriptions(step);
        self.lapse_marks(step.now);
        self.go_on_walking(step);
        self.reroute(step);
        self.end_waits(step);
        self.forget_outcomes(step);
        self.retry_spill(step);
    }

    /// Ends the waits that are over: each looks once more, and is answered 2033.
    fn end_waits(&mut self, step: &mut Step<'_>) {
        let over: Vec<RequestId> = self
            .waits
            .iter()
            .take_while(|(until, _)| *until <= step.now)
            .map(|(_, id)| *id)
            .collect();
        for id in over {
            match self.resume(id) {
                Some(Pending::Get(p)) => self.run_get(step, id, *p),
                Some(Pending::Browse(p)) => self.run_browse(step, id, p),
                Some(Pending::SenderGet(p)) => self.run_sender_get(step, id, p),
                // These do not wait for a time.
                Some(
                    other @ (Pending::DeadLetter(_) | Pending::Move(_) | Pending::Retained(_)),
                ) => {
                    self.wait(id, other);
                }
                None => {}
            }
        }
    }
}
