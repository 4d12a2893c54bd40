//! The checks that reserve nothing, so that their result soon gets out of date. A plan runs them last, just before it is proposed.

use std::collections::BTreeMap;

use ferrymq_metadata::PROPOSED_TOGETHER_MAX;
use ferrymq_mqsc::Answer;
use ferrymq_objects::{Action, Definitions};
use ferrymq_types::QueueName;

use super::{Refusals, collect_refusals};
use crate::commands::Executor;
use crate::commands::members::Others;

pub(super) enum LateCheck {
    ChannelUnused(String, Others),
    ChannelResolved(String, Others),
    /// Publications may be on their way to this subscription, which is deleted.
    Publications(String),
    /// `ALTER QMGR UNICLUS`.
    Leaving(Action),
}

impl LateCheck {
    async fn refusal(&self, executor: &Executor<'_>) -> Option<Answer> {
        let checked = match self {
            Self::ChannelUnused(name, others) => executor.check_unused(name, others).await,
            Self::ChannelResolved(name, others) => executor.check_resolved(name, others).await,
            Self::Publications(name) => return executor.awaited_publications(name).await,
            Self::Leaving(action) => return executor.refusal_to_leave(action).await,
        };
        checked.err().map(|answer| *answer)
    }
}

/// Each with the position of its command.
#[derive(Default)]
pub(super) struct LateChecks {
    checks: Vec<(usize, LateCheck)>,
    /// A dynamic queue may have the name.
    new_queues: Vec<(usize, QueueName)>,
    /// The topic objects and subscriptions whose change may end a subscription.
    endings: BTreeMap<String, usize>,
}

impl LateChecks {
    pub(super) fn add(&mut self, position: usize, check: LateCheck) {
        self.checks.push((position, check));
    }

    pub(super) fn add_new_queue(&mut self, position: usize, name: QueueName) {
        self.new_queues.push((position, name));
    }

    pub(super) fn add_ending(&mut self, position: usize, name: String) {
        self.endings.insert(name, position);
    }

    pub(super) fn may_end_subscriptions(&self) -> bool {
        !self.endings.is_empty()
    }

    pub(super) async fn refusals(
        &self,
        executor: &Executor<'_>,
        commands: &[String],
        (before, after): (&Definitions, &Definitions),
    ) -> Refusals {
        let checks = self.checks.iter().map(|(position, check)| async move {
            Some((*position, Box::pin(check.refusal(executor)).await?))
        });
        let mut refusals = collect_refusals(checks.collect()).await;
        for some in self.new_queues.chunks(PROPOSED_TOGETHER_MAX) {
            let names = some.iter().map(|(_, name)| name.clone()).collect();
            if !Box::pin(executor.has_dynamic_queue(names)).await {
                continue;
            }
            for (position, _) in some {
                let action = commands
                    .get(*position)
                    .and_then(|it| ferrymq_mqsc::parse(it).ok()?.action());
                // For such an action, `change_dynamic` can only refuse.
                if let Some(action) = action
                    && let Some(refusal) = Box::pin(executor.change_dynamic(&action)).await
                {
                    refusals.push((*position, refusal));
                }
            }
        }
        if let Some(first) = self.endings.values().min() {
            let mut needed = Box::pin(executor.queues_needed(before, after)).await;
            needed.extend(Box::pin(executor.topic_needed(before, after)).await);
            for (name, refusal) in needed {
                refusals.push((*self.endings.get(&name).unwrap_or(first), refusal));
            }
        }
        refusals
    }
}
