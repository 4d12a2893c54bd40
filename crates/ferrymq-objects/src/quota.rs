//! Which queues count towards a quota.

use ferrymq_types::Subscriber;

use crate::attribute::{AttributeError, shorten};
use crate::kept::{KeptName, KeptObject};
use crate::kind::KeptKind;
use crate::policy::pattern::{RedeliveryPattern, pattern_matches};
use crate::queue_manager::QueueManager;
use crate::redelivery::subscriptions::name_by_topic;

impl KeptObject {
    /// Refuses a quota whose `MATCH` has an item that is no pattern.
    pub(crate) fn check_patterns(&self) -> Result<(), AttributeError> {
        self.patterns().iter().try_for_each(|text| {
            RedeliveryPattern::new(text).map(drop).map_err(|why| {
                let allowed = format!("patterns such as 'PAY.>'; {why}");
                AttributeError::value("MATCH", shorten(text), allowed)
            })
        })
    }
}

impl QueueManager {
    /// The quotas towards which a queue counts. The managed queue of a `subscriber` also matches as `SYSTEM.TOPIC.` and its topic.
    #[must_use]
    pub fn quotas_of(&self, queue: &str, subscriber: Option<&Subscriber>) -> Vec<&KeptObject> {
        let by_topic = subscriber.map(name_by_topic);
        let names = || [queue].into_iter().chain(by_topic.as_deref());
        self.kept
            .range(KeptName::before_all(KeptKind::Quota)..)
            .map_while(|(name, quota)| (name.kind() == KeptKind::Quota).then_some(quota))
            .filter(|quota| {
                let mut patterns = quota.patterns().iter();
                patterns.any(|pattern| names().any(|name| pattern_matches(pattern, name)))
            })
            .collect()
    }
}
