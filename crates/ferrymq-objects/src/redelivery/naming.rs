//! Which forms of a queue's name the redelivery policies see.

use ferrymq_types::QueueName;

use super::lookup::overlapping;
use super::subscriptions::TOPICS;
use crate::policy::RedeliveryPolicy;
use crate::policy::pattern::RedeliveryPattern;
use crate::queue::Usage;
use crate::queue_manager::ObjectMap;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Naming {
    /// The application's name, and the MQ name, so that the policies of release 0.2.0 still apply.
    Full,
    /// Only MQ names. The commands that release 0.2.0 logged are checked so.
    Mq,
}

impl Naming {
    pub(super) fn text(self, name: &QueueName) -> &str {
        match self {
            Self::Full => name.as_str(),
            Self::Mq => name.mq_name(),
        }
    }

    pub(super) const fn length_max(self) -> usize {
        match self {
            Self::Full => QueueName::FULL_LENGTH_MAX,
            Self::Mq => QueueName::LENGTH_MAX,
        }
    }

    /// `text` need not be a queue name: it can be a topic, or the sample of a pattern.
    pub(super) fn subject(self, text: &str) -> Subject<'_> {
        let is_queue = self == Self::Full && !text.starts_with(TOPICS);
        let name = QueueName::new(text).ok();
        let adapted =
            name.filter(|name| is_queue && (name.has_two_forms() || name.stem().is_some()));
        Subject { text, adapted }
    }
}

/// A name whose policies are wanted.
pub(super) struct Subject<'a> {
    text: &'a str,
    /// The name, if it has an adapted form or is one.
    adapted: Option<QueueName>,
}

impl Subject<'_> {
    pub(super) fn text(&self) -> &str {
        self.adapted.as_ref().map_or(self.text, QueueName::as_str)
    }

    /// The policies that may match, by pattern.
    pub(super) fn candidates<'a>(
        &self,
        map: &'a ObjectMap<RedeliveryPattern, RedeliveryPolicy>,
    ) -> Vec<&'a RedeliveryPolicy> {
        let mut found = overlapping(map, self.text());
        match &self.adapted {
            Some(name) if name.has_two_forms() => found.extend(overlapping(map, name.mq_name())),
            Some(_) => found.extend(map),
            None => {}
        }
        found.into_values().collect()
    }

    /// Whether the pattern is the application's name itself.
    pub(super) fn is_exactly(&self, pattern: &RedeliveryPattern) -> bool {
        self.adapted.as_ref().is_some_and(|name| {
            pattern.as_str() != name.mq_name()
                && QueueName::are_same(pattern.as_str(), name.as_str())
        })
    }

    /// Drops the `matching` policies that take the hash for one more word, if another was written for the application's name.
    pub(super) fn prefer_own_name(&self, matching: &mut Vec<&RedeliveryPolicy>) {
        let Some(name) = self.adapted.as_ref().filter(|name| name.has_two_forms()) else {
            return;
        };
        let adapted = name.mq_name();
        if matching.iter().any(|it| !it.pattern.matches(adapted)) {
            matching.retain(|it| {
                let matches = |form: &str| it.pattern.matches(form);
                matches(name.as_str()) || name.is_pattern_for(adapted, it.pattern.as_str(), matches)
            });
        }
    }

    pub(super) fn matches(&self, pattern: &RedeliveryPattern, usage: Usage) -> bool {
        let applies = |form: &str| {
            pattern.matches(form) && (!usage.keeps_failed() || pattern.names_first_word_of(form))
        };
        let to_adapted = |name: &QueueName| match name.stem() {
            // The stem is all that is known of the application's name.
            Some(stem) => {
                self.is_exactly(pattern) || (pattern.as_str().contains('*') && applies(stem))
            }
            None => applies(name.mq_name()),
        };
        applies(self.text()) || self.adapted.as_ref().is_some_and(to_adapted)
    }
}
