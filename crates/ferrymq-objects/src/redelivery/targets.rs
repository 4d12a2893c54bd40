//! Recognises the names that policies give to dead-letter and expiry queues.

use std::collections::BTreeSet;

use ferrymq_types::QueueName;

use super::Redelivery;
use super::subscriptions::{DURABLE, NON_DURABLE, TOPICS};
use crate::policy::ExpiryAction;
use crate::policy::pattern::RedeliveryPattern;
use crate::queue::Usage;
use crate::queue_manager::QueueManager;

/// Hexadecimal digits in a [hashed](TargetName::hashed) name.
pub(crate) const HASH_LENGTH: usize = 8;

/// The parts of an individual queue's name.
pub(crate) struct TargetName<'a> {
    pub(crate) prefix: &'a str,
    /// A queue's name or a subscription's label.
    pub(crate) source: &'a str,
    pub(crate) suffix: &'a str,
}

impl TargetName<'_> {
    pub(crate) fn around(&self, source: &str) -> String {
        [self.prefix, source, self.suffix].concat()
    }

    /// The name for another source, which is shortened to its MQ name if necessary.
    pub(super) fn with_source(&self, source: &QueueName) -> Option<QueueName> {
        [source.as_str(), source.mq_name()]
            .into_iter()
            .find_map(|form| QueueName::new(&self.around(form)).ok())
    }

    pub(crate) fn has_label(&self) -> bool {
        self.source.starts_with(DURABLE) || self.source.starts_with(NON_DURABLE)
    }

    /// Whether a hash may hide the end of the source's name from authority profiles.
    fn hides_source(&self) -> bool {
        let end = self.source.rsplit('.').next().unwrap_or_default();
        let is_hash = end.len() == HASH_LENGTH && end.bytes().all(|it| it.is_ascii_hexdigit());
        (self.has_label() && is_hash) || QueueName::new(self.source).is_ok_and(|it| it.is_cut())
    }
}

impl Redelivery {
    /// The use of `target`, if it is the dead-letter or the expiry queue of these settings.
    #[must_use]
    pub fn usage_of_target(&self, target: &str) -> Option<Usage> {
        if self.dead_letter_queue.as_deref() == Some(target) {
            return Some(Usage::DeadLetter);
        }
        (self.expiry_action == ExpiryAction::ExpiryQueue && self.expiry_queue == target)
            .then_some(Usage::Expiry)
    }
}

impl QueueManager {
    /// Every way to split `name` with the prefixes and suffixes of the policies.
    pub(crate) fn target_names<'a>(&'a self, name: &'a str) -> Vec<TargetName<'a>> {
        let (mut prefixes, mut suffixes) = (BTreeSet::from(["DLQ.", "EXP."]), BTreeSet::from([""]));
        for policy in self.redelivery.values() {
            prefixes.extend(policy.dead_letter_prefix.as_deref());
            prefixes.extend(policy.expiry_prefix.as_deref());
            suffixes.extend(policy.dead_letter_suffix.as_deref());
            suffixes.extend(policy.expiry_suffix.as_deref());
        }
        let mut found = Vec::new();
        for prefix in prefixes {
            if let Some(rest) = name.strip_prefix(prefix) {
                found.extend(suffixes.iter().filter_map(|&suffix| {
                    Some(TargetName {
                        prefix,
                        source: rest.strip_suffix(suffix)?,
                        suffix,
                    })
                }));
            }
        }
        found
    }

    /// The queue names or subscription labels whose individual dead-letter or expiry queue `name` could be.
    pub fn possible_sources<'a>(&'a self, name: &'a QueueName) -> impl Iterator<Item = &'a str> {
        self.target_names(name.as_str())
            .into_iter()
            .map(|parts| parts.source)
    }

    /// The use that the policies have for the queue `name`, also if no source for it exists yet.
    #[must_use]
    pub fn usage_by_policy(&self, name: &QueueName) -> Option<Usage> {
        let shared = self.redelivery.values().flat_map(|policy| {
            [
                (&policy.dead_letter_name, Usage::DeadLetter),
                (&policy.expiry_name, Usage::Expiry),
            ]
        });
        for (given, usage) in shared {
            if matches!(given, Some(Some(given)) if given.as_str() == name.as_str()) {
                return Some(usage);
            }
        }
        let splits = self.target_names(name.as_str());
        let hides_name = name.is_cut() || splits.iter().any(TargetName::hides_source);
        if name.is_poison_queue() || (hides_name && !self.authorities.is_empty()) {
            return None;
        }
        splits.iter().find_map(|parts| self.individual_usage(parts))
    }

    /// The queues for which a policy makes `name` the individual dead-letter or expiry queue. `None` stands for a subscription, or for
    /// a queue whose name is cut.
    #[must_use]
    pub fn sources_by_policy<'a>(&'a self, name: &'a str) -> Vec<Option<&'a str>> {
        let splits = self.target_names(name).into_iter();
        splits
            .filter(|it| self.individual_usage(it).is_some())
            .map(|it| (!it.has_label() && !it.hides_source()).then_some(it.source))
            .collect()
    }

    fn individual_usage(&self, parts: &TargetName<'_>) -> Option<Usage> {
        let usage_for = |matched: &str| {
            self.redelivery_for(matched, Usage::Normal)?
                .usage_of_target(&parts.around(matched))
        };
        let for_queue = usage_for(parts.source);
        if for_queue.is_some()
            || !(parts.has_label() || self.attributes.names_dead_letters_by_topic())
        {
            return for_queue;
        }
        // A label need not tell the topic, so the policy of any topic counts.
        let samples = self.redelivery.keys().map(RedeliveryPattern::sample);
        samples
            .filter(|sample| sample.starts_with(TOPICS))
            .chain([format!("{TOPICS}?")])
            .find_map(|sample| usage_for(&sample))
    }

    /// The dead-letter, expiry or poison queue at an AMQP address that is not a valid name. Only its source's part is adapted.
    #[must_use]
    pub fn target_at_address(&self, address: &str) -> Option<QueueName> {
        let whole = QueueName::from_address(address);
        if whole.as_str() == address || self.queues.contains_key(&whole) {
            return None;
        }
        if let Some(source) = address.strip_suffix(";POISON") {
            return Some(QueueName::from_address(source).poison_queue());
        }
        self.target_names(address).into_iter().find_map(|parts| {
            let source = QueueName::from_address(parts.source);
            let adapted = TargetName {
                source: source.as_str(),
                ..parts
            };
            self.individual_usage(&adapted)?;
            adapted.with_source(&source)
        })
    }
}
