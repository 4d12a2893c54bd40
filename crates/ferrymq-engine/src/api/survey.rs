//! Counts over the messages that a browse selects: their exact causes, or what changed definitions would do to them.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrymq_objects::{DeadLetterRule, QueueManager};
use ferrymq_selector::Selector;
use ferrymq_types::{ObjectName, Timestamp};

/// With [`crate::MoveTo::Here`], an operation that has a survey counts messages instead of returning them.
#[derive(Debug, Clone, Default)]
pub struct Survey {
    /// `None`: causes are counted.
    pub(crate) proposal: Option<Arc<Proposal>>,
    /// Messages by exact cause.
    pub causes: BTreeMap<String, u64>,
    /// Messages that the proposed definitions treat differently, and the earliest due time among them.
    pub consequences: BTreeMap<Consequence, (u64, Option<Timestamp>)>,
}

impl Survey {
    /// Compares the rules and policies of `definitions` with those in force.
    #[must_use]
    pub fn of_definitions(definitions: Arc<QueueManager>) -> Self {
        let rules = Rule::all(&definitions);
        Self {
            proposal: Some(Arc::new(Proposal { definitions, rules })),
            ..Self::default()
        }
    }
}

/// What proposed definitions would do to a message.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Consequence {
    /// What would happen to it, as one word.
    pub action: &'static str,
    /// For a dead letter: what happens without the change.
    pub previous_action: &'static str,
    /// The rule that would decide.
    pub rule: Option<ObjectName>,
    /// It would happen at once.
    pub is_immediate: bool,
}

/// What a dead-letter rule has done since the queue manager started.
#[derive(Debug, Clone, Copy, Default)]
pub struct RuleHits {
    /// Dead letters that matched when they arrived.
    pub matches: u64,
    /// Messages that it has retried, moved or removed.
    pub actions: u64,
}

#[derive(Debug)]
pub(crate) struct Proposal {
    pub(crate) definitions: Arc<QueueManager>,
    pub(crate) rules: Vec<Rule>,
}

/// A rule with its parsed selector.
#[derive(Debug)]
pub(crate) struct Rule {
    pub(crate) definition: DeadLetterRule,
    pub(crate) selector: Option<Selector>,
}

impl Rule {
    /// In the order of evaluation.
    pub(crate) fn all(qmgr: &QueueManager) -> Vec<Self> {
        let mut rules: Vec<&DeadLetterRule> = qmgr.dead_letter_rules.values().collect();
        rules.sort_by(|a, b| (a.sequence, &a.name).cmp(&(b.sequence, &b.name)));
        rules
            .into_iter()
            .map(|rule| Self {
                // It was parsed when the rule was defined.
                selector: Selector::parse(&rule.selector)
                    .ok()
                    .filter(|_| !rule.selector.is_empty()),
                definition: rule.clone(),
            })
            .collect()
    }
}
