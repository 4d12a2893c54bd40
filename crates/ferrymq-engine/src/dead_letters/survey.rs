//! Counts a message in a survey. Proposed rules are evaluated by the code that evaluates those in force.

use ferrymq_types::{MessageRow, ObjectId, Sequence, Timestamp};

use super::DeadLetters;
use super::service::Basis;
use crate::api::{Consequence, Proposal, Survey, increment};
use crate::catalog::Catalog;
use crate::entry::Entry;
use crate::queues::Queues;

/// A message that is being counted.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Surveyed<'a> {
    pub(crate) queue: ObjectId,
    pub(crate) sequence: Sequence,
    pub(crate) row: &'a MessageRow,
    pub(crate) entry: &'a Entry,
    pub(crate) cause: &'a str,
}

impl DeadLetters {
    pub(crate) fn survey(
        &self,
        catalog: &Catalog,
        queues: &Queues,
        message: Surveyed<'_>,
        now: Timestamp,
        survey: &mut Survey,
    ) {
        let Some(proposal) = &survey.proposal else {
            return increment(&mut survey.causes, message.cause.to_owned());
        };
        if let Some((consequence, due)) = self.consequence(catalog, queues, proposal, message, now)
        {
            let (count, first) = survey.consequences.entry(consequence).or_insert((0, due));
            (*count, *first) = (count.saturating_add(1), due.min(*first));
        }
    }

    /// `None` if the proposal changes nothing for the message.
    fn consequence(
        &self,
        catalog: &Catalog,
        queues: &Queues,
        proposal: &Proposal,
        message: Surveyed<'_>,
        now: Timestamp,
    ) -> Option<(Consequence, Option<Timestamp>)> {
        let (q, proposed) = (queues.get(message.queue)?, &*proposal.definitions);
        let stored = (message.row, message.entry);
        if !queues.is_dead(message.queue, message.sequence) {
            let action = queues.policy_consequence(catalog, proposed, q, stored, now)?;
            let consequence = Consequence {
                action,
                ..Consequence::default()
            };
            return Some((consequence, None));
        }
        let definition = match proposed.queues.get(q.name()) {
            Some(ferrymq_objects::Queue::Local(defined)) => defined,
            _ => q.definition()?,
        };
        let basis = Basis {
            rules: &proposal.rules,
            attended: Self::attendance(proposed, definition),
            policies: Some(proposed),
        };
        let after = Self::judge_by(basis, catalog, queues, q.id(), stored, now);
        let before = self.judge(catalog, queues, q.id(), stored, now);
        // Every change of rules or policies tries a refused action again.
        let was_refused = q
            .attention(message.sequence)
            .is_some_and(|attention| attention.failed > 0);
        if before.act == after.act && before.rule == after.rule && !was_refused {
            return None;
        }
        let due = after.act.map(|(due, _)| due);
        let consequence = Consequence {
            action: after.act.map_or("stay", |(_, act)| act.word()),
            previous_action: before.act.map_or("stay", |(_, act)| act.word()),
            rule: after.rule.map(|rule| rule.name),
            is_immediate: due.is_some_and(|due| due <= now),
        };
        Some((consequence, due))
    }
}
