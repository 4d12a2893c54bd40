//! Finds the authority profiles that may cover a name, without reading all profiles.

use super::QueueManager;
use crate::authority_record::{AuthorityObject, AuthorityProfile, AuthorityRecords};

/// A profile with its records.
type Profile<'a> = (&'a AuthorityProfile, &'a AuthorityRecords);

impl QueueManager {
    /// The profiles whose text begins with `start`, in order.
    pub fn profiles_starting<'a>(
        &'a self,
        object: AuthorityObject,
        start: &str,
    ) -> impl Iterator<Item = Profile<'a>> {
        let all = self
            .authorities
            .range(AuthorityProfile::bound(object, start.to_owned())..);
        all.take_while(move |(it, _)| it.object() == object && it.as_str().starts_with(start))
    }

    /// In order: the profile `name`, and each pattern whose text before the first wildcard begins `name` or `name.`. No other profile covers it.
    #[must_use]
    pub fn profiles_for(&self, object: AuthorityObject, name: &str) -> Vec<Profile<'_>> {
        let mut found = Vec::new();
        let exact = AuthorityProfile::bound(object, name.to_owned());
        found.extend(self.authorities.get_key_value(&exact));
        let mut start = String::new();
        for next in name.chars().chain(['.', '.']) {
            if self.profiles_starting(object, &start).next().is_none() {
                break;
            }
            for wildcard in ['*', '?'] {
                start.push(wildcard);
                found.extend(self.profiles_starting(object, &start));
                start.pop();
            }
            start.push(next);
        }
        found.sort_by_key(|it| it.0);
        found.dedup_by_key(|it| it.0);
        found
    }
}
