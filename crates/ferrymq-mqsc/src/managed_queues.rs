//! The managed queues that a change of definitions deletes.

use std::collections::BTreeMap;

use ferrymq_objects::{AttributeValue, KeptObject, QueueManager};

/// The names of the subscriptions that have a managed queue in `before`, and none in `after`.
#[must_use]
pub fn deleted_managed_queues(before: &QueueManager, after: &QueueManager) -> Vec<String> {
    let (before, after) = (managed(before), managed(after));
    let ended = before.into_iter().filter(|(name, was_valid)| {
        after
            .get(name)
            .is_none_or(|is_valid| *was_valid && !is_valid)
    });
    ended.map(|(name, _)| name.to_owned()).collect()
}

/// Each with whether it is valid. One that has lost its topic object may still have messages.
fn managed(qmgr: &QueueManager) -> BTreeMap<&str, bool> {
    KeptObject::subscriptions(qmgr)
        .filter(|it| it.kept.get("DESTCLAS").and_then(AttributeValue::as_str) == Some("MANAGED"))
        .map(|it| (it.name.as_str(), it.terms(qmgr).is_ok()))
        .collect()
}
