//! Tells an operator which access release 0.2.0 gave, and this one refuses.

use ferrymq_objects::{QueueManager, quote};

use crate::access_text::{describe, set_record, words};
use crate::exposure::policy_targets;
use crate::short_matches::{ShortMatch, short_matches};

impl ShortMatch<'_> {
    fn restriction(&self) -> Option<String> {
        let lost = words(self.wider.difference(self.own))?;
        let kept = words(self.wider.intersection(self.own));
        let (profile, name) = (quote(self.profile.as_str()), &self.name);
        let command = set_record(self.profile, name, self.entity);
        Some(format!(
            "unlike in earlier releases, PROFILE({profile}) takes {lost} on {name} from {}; accept that with {command} AUTHADD({}), or restore the access with {command} AUTHADD({})",
            describe(self.entity),
            kept.as_deref().unwrap_or("NONE"),
            words(&self.wider)?,
        ))
    }
}

/// The authorities that release 0.2.0 gave and this one refuses, with both remedies. `others` are queues that the definitions lack.
#[must_use]
pub fn lost_access(objects: &QueueManager, others: &[String]) -> Vec<String> {
    let others = others.iter().cloned().chain(policy_targets(objects));
    let all = short_matches(objects, &others.collect()).into_iter();
    all.filter_map(|it| it.restriction()).collect()
}
