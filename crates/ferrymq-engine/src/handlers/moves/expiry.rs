//! Removes or moves expired messages.
//!
//! Source: IBM MQ, "Expiry": an expired message is never returned; it goes when a get or browse reaches it, or by a scan.

use std::sync::Arc;

use ferrymq_types::{
    AccountReason, Message, MessageDescriptor, ObjectId, RequestedReport, Sequence,
};

use super::MoveHandler;
use crate::api::{State, Step};
use crate::entry::{ROW_BYTES, row_of};
use crate::handlers::messages::message_handler;
use crate::handlers::relocation::{Apart, Expiry, Plan, relocation_handler};
use crate::handlers::routing::{beside_original, routing_handler};
use crate::queues::Leaving;
use crate::redistribution::transit::may_be_moving;
use crate::requests::FetchedFor;

impl MoveHandler<'_> {
    /// Takes expired messages away in one write set, with account entries. One whose expiry is to be reported goes by itself,
    /// with its report; if it is not in memory it is read first.
    pub(crate) fn expire(&mut self, step: &mut Step<'_>, messages: &[(ObjectId, Sequence)]) {
        let mut silent = Vec::with_capacity(messages.len());
        let mut plan = Plan::default();
        for &(queue, sequence) in messages {
            let Some(entry) = self.queues.entry(queue, sequence) else {
                continue;
            };
            let reports =
                entry.reports_expiry && !self.queues.expires_as_failed(self.catalog, queue, &entry);
            if !entry.state.is_held() && self.queues.is_purged(queue, sequence) {
                silent.push((queue, sequence));
            } else if reports {
                match self.bodies.get(sequence).cloned() {
                    Some(message) => self.expire_with_report(step, queue, sequence, &message),
                    None => {
                        self.queues.hide(queue, sequence, State::Fetching);
                        let what_for = FetchedFor::Leaving(Leaving::Expired);
                        self.requests.fetch_for(step, what_for, queue, sequence);
                    }
                }
            } else if may_be_moving(&entry)
                || self.queues.is_kept_expired(self.catalog, queue, &entry)
            {
                match self.bodies.row_at_hand(sequence, &entry, None) {
                    Some(row) => relocation_handler!(self)
                        .plan_expired(step, queue, sequence, row, &mut plan),
                    None => plan
                        .apart
                        .push(Apart::unread(queue, sequence, Leaving::Expired)),
                }
            } else {
                silent.push((queue, sequence));
            }
        }
        self.carry_out(step, plan);
        if !silent.is_empty() {
            let who = self.catalog.myself();
            let reason = AccountReason::Expired;
            message_handler!(self).take_away(step, &silent, &reason, &who, Vec::new());
        }
    }

    pub(super) fn expire_with_report(
        &mut self,
        step: &mut Step<'_>,
        queue: ObjectId,
        sequence: Sequence,
        message: &Arc<Message>,
    ) {
        let Some(entry) = self.queues.entry(queue, sequence) else {
            return;
        };
        let requested = message.descriptor.report.expiration();
        let row = Box::new(row_of(message, entry.body));
        let requested =
            match relocation_handler!(self).expiry_of(step, (queue, sequence), &entry, &row) {
                Expiry::AsFailure => RequestedReport::No,
                Expiry::Kept => beside_original(self.catalog, &message.descriptor, requested),
                Expiry::Discarded => requested,
            };
        let feedback = MessageDescriptor::FEEDBACK_EXPIRATION;
        let report =
            routing_handler!(self).make_report(step, message, requested, feedback, ROW_BYTES);
        let mut plan = Plan::alone(Some(Arc::clone(message)));
        relocation_handler!(self).plan_report(report, &mut plan);
        relocation_handler!(self).plan_expired(step, queue, sequence, row, &mut plan);
        self.carry_out(step, plan);
    }

    pub(crate) fn scan_expiry(&mut self, step: &mut Step<'_>) {
        let Some(expired) = self.queues.scan_expiry(step.now) else {
            return;
        };
        self.expire(step, &expired);
    }
}
