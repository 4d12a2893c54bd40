//! The policies of a queue manager before or after a change, and which of them a change can affect.

use std::collections::BTreeSet;

use super::lookup::overlapping;
use super::naming::Naming;
use super::{Merged, merged};
use crate::policy::RedeliveryPolicy;
use crate::policy::pattern::RedeliveryPattern;
use crate::queue::Usage;
use crate::queue_manager::{ObjectMap, QueueManager};

pub(super) struct Policies<'a> {
    map: ObjectMap<RedeliveryPattern, RedeliveryPolicy>,
    changed: Option<&'a RedeliveryPattern>,
    naming: Naming,
}

impl<'a> Policies<'a> {
    pub(super) fn of(qmgr: &QueueManager, naming: Naming) -> Self {
        Self {
            map: qmgr.redelivery.clone(),
            changed: None,
            naming,
        }
    }

    /// With the policy of `pattern` replaced, or deleted.
    pub(super) fn after(
        qmgr: &QueueManager,
        pattern: &'a RedeliveryPattern,
        policy: Option<&RedeliveryPolicy>,
        naming: Naming,
    ) -> Self {
        let map = match policy {
            Some(policy) => qmgr.redelivery.update(pattern.clone(), policy.clone()),
            None => qmgr.redelivery.without(pattern),
        };
        Self {
            map,
            changed: Some(pattern),
            naming,
        }
    }

    pub(super) const fn naming(&self) -> Naming {
        self.naming
    }

    pub(super) const fn map(&self) -> &ObjectMap<RedeliveryPattern, RedeliveryPolicy> {
        &self.map
    }

    /// The policies that match `name`, by pattern, with the changed one last. Refusals depend on this order, and must be the same on
    /// nodes of every release.
    pub(super) fn matching(&self, name: &str) -> Vec<&RedeliveryPolicy> {
        let mut found = self.naming.subject(name).candidates(&self.map);
        found.sort_by_key(|policy| Some(&policy.pattern) == self.changed);
        found
    }

    pub(super) fn merged(&self, name: &str, usage: Usage) -> Option<Merged> {
        merged(&self.naming.subject(name), usage, &self.matching(name))
    }

    /// The policies that a change of `pattern` can make invalid: those that inherit from it, and those that match one of its
    /// dead-letter queues and so could form a loop with it.
    pub(super) fn affected_by(&self, pattern: &RedeliveryPattern) -> BTreeSet<&RedeliveryPattern> {
        let text = pattern.as_str();
        let related = overlapping(&self.map, text);
        let mut affected: BTreeSet<_> = related
            .keys()
            .copied()
            .filter(|other| other.inherits_from(pattern))
            .collect();
        // A pattern that starts with a wildcard does not apply to dead-letter queues.
        if !pattern.names_first_word_of(text) {
            return affected;
        }
        let built_in = RedeliveryPolicy::built_in(pattern.clone());
        let (mut targets, mut prefixes, mut suffixes) =
            (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        for policy in related.values().copied().chain([&built_in]) {
            targets.extend(
                policy
                    .dead_letter_name
                    .iter()
                    .flatten()
                    .map(|name| self.naming.text(name).to_owned()),
            );
            prefixes.extend(policy.dead_letter_prefix.as_deref());
            suffixes.extend(policy.dead_letter_suffix.as_deref());
        }
        if prefixes.len().saturating_mul(suffixes.len()) > self.map.len() {
            return self.map.keys().collect();
        }
        // `A.>` also matches `A`, where a suffix extends the last word.
        for name in [text, text.trim_end_matches(".>")] {
            for prefix in &prefixes {
                targets.extend(
                    suffixes
                        .iter()
                        .map(|suffix| format!("{prefix}{name}{suffix}")),
                );
            }
        }
        for target in &targets {
            affected.extend(overlapping(&self.map, target).into_keys());
        }
        affected
    }
}
