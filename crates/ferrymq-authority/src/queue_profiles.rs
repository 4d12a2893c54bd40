//! The records that decide for a queue whose name has an adapted form. See `docs/adr/0023-queue-names.md`.

use ferrymq_objects::{
    AuthorityObject, AuthorityProfile, AuthorityRecords, Queue, QueueManager, Usage,
};
use ferrymq_types::{Glob, QueueName};

use crate::profiles::{best, most_specific, restriction, specificity};
use crate::rights::Grant;

/// The profiles with which `ferrymq init` closes the queues of failed messages. Those queues are recognised without their names.
const FAILURE_PROFILES: [&str; 2] = ["**.BACKOUT", "**?POISON"];

/// The names of one queue.
pub(crate) struct QueueForms {
    /// The application's name if it is known.
    name: QueueName,
    former: Vec<QueueName>,
    /// The end of the name is unknown, and the queue takes failed messages.
    is_cut_failure_queue: bool,
}

impl QueueForms {
    /// `None` for a name that has no other form.
    pub(crate) fn of(objects: &QueueManager, text: &str) -> Option<Self> {
        let given = QueueName::new(text).ok()?;
        let given = objects.current_name(&given).unwrap_or(given);
        if !given.has_two_forms() && given.stem().is_none() {
            return None;
        }
        // The definitions lack dynamic queues, but a profile may have the name.
        // Its text is that of the adapted form up to the first replaced character, or to the cut.
        let start = given.mq_name().split('_').next().unwrap_or_default();
        let start = start.get(..QueueName::STEM_LENGTH_MAX).unwrap_or(start);
        let named = (objects.profiles_starting(AuthorityObject::Queue, start))
            .filter(|(profile, _)| !profile.is_generic())
            .filter_map(|(profile, _)| QueueName::new(profile.as_str()).ok())
            .find(|name| name.has_two_forms() && *name == given);
        // Only a weak hash ties the end of the caller's name to a queue that is stored without it.
        let stored = objects.queues.get(&given).map(|queue| &queue.base().name);
        let stored = stored.filter(|name| name.as_str().len() >= QueueName::LENGTH_MAX);
        let name = objects.full_name(named.as_ref().or(stored).unwrap_or(&given));
        Some(Self {
            former: objects.former_names(name),
            is_cut_failure_queue: name.is_cut() && takes_failed_messages(objects, name),
            name: name.clone(),
        })
    }

    /// The profiles that may decide, in order.
    pub(crate) fn profiles<'a>(
        &self,
        objects: &'a QueueManager,
    ) -> Vec<(&'a AuthorityProfile, &'a AuthorityRecords)> {
        let object = AuthorityObject::Queue;
        if self.name.stem().is_some() {
            return objects.profiles_starting(object, "").collect();
        }
        let former = self.former.iter().map(QueueName::as_str);
        let forms = former.chain([self.name.as_str(), self.name.mq_name()]);
        let mut all = Vec::from_iter(forms.flat_map(|it| objects.profiles_for(object, it)));
        all.sort_by_key(|it| it.0);
        all.dedup_by_key(|it| it.0);
        all
    }

    /// Tells the operator why profiles count that do not match the name.
    pub(crate) fn advice(&self, user: &str, authorities: &str) -> Option<String> {
        let (name, user) = (&self.name, user.replace('\'', "''"));
        name.is_cut().then(|| format!(
            "only the adapted name is known, so each profile that could match the full name must allow the call. If the queue exists and its full name is valid in MQSC, run ALTER QLOCAL with that name. Otherwise, if no closed profile is meant for this queue, run SET AUTHREC PROFILE('{name}') OBJTYPE(QUEUE) PRINCIPAL('{user}') AUTHADD({authorities})"
        ))
    }

    /// Those of one user's or group's records that decide. An authority must be in all of them.
    pub(crate) fn deciding<'a>(&self, records: &[Grant<'a>]) -> Vec<Grant<'a>> {
        let name = self.name.as_str();
        let mut deciding = match self.name.stem() {
            Some(stem) => for_unknown_name(records, name, stem, self.is_cut_failure_queue),
            None => self.for_known_name(records),
        };
        for form in [name, self.name.mq_name()] {
            deciding.extend(restriction(records, form, &deciding));
        }
        deciding
    }

    fn for_known_name<'a>(&self, records: &[Grant<'a>]) -> Vec<Grant<'a>> {
        let name = self.name.as_str();
        let own = best(records, name);
        let is_own_exact = own.is_some_and(|own| !own.profile.is_generic());
        let (mut deciding, mut is_replaced) = (Vec::new(), false);
        let former = self.former.iter().map(QueueName::as_str);
        for form in former.chain([self.name.mq_name()]) {
            let Some(other) = best(records, form) else {
                continue;
            };
            if other.profile.can_open(name) || (is_own_exact && other.profile.is_generic()) {
                continue;
            }
            is_replaced |= if other.profile.is_generic() {
                // It has beaten that profile for this form, as in release 0.2.0.
                own.is_none_or(|own| own.profile.can_open(form))
            } else {
                !is_own_exact
            };
            deciding.push(other);
        }
        deciding.extend(own.filter(|_| !is_replaced));
        deciding.dedup();
        deciding
    }
}

/// The record for the adapted name, and every record that could be the one for the application's name.
fn for_unknown_name<'a>(
    records: &[Grant<'a>],
    name: &str,
    stem: &str,
    is_failure_queue: bool,
) -> Vec<Grant<'a>> {
    let found = match best(records, name) {
        Some(found) if found.profile.is_generic() => found,
        exact_or_none => return Vec::from_iter(exact_or_none),
    };
    let is_cut = stem.len() == QueueName::STEM_LENGTH_MAX;
    let generic = || records.iter().copied().filter(|it| it.profile.is_generic());
    let certain = most_specific(generic().filter(|Grant { profile, .. }| {
        (profile.as_str().starts_with(stem) && profile.can_open(name))
            || (profile.can_open(stem) && (!is_cut || profile.as_str().ends_with("**")))
    }));
    let possible = generic().filter(|record| {
        let pattern = record.profile.as_str().replace(['-', ':'], "_");
        // The end of the pattern may match the part of the name that was cut off.
        let is_ruled_out = !is_failure_queue && FAILURE_PROFILES.contains(&pattern.as_str());
        let shortest = if is_cut && !is_ruled_out {
            1
        } else {
            pattern.len()
        };
        let mut starts = (shortest..=pattern.len()).filter_map(|end| pattern.get(..end));
        let is_hidden = |certain: Grant<'_>| {
            let certain = certain.profile.as_str();
            // An underscore in the stem may have been a hyphen, which that profile does not match.
            specificity(&pattern, certain).is_lt() && !certain.contains('_')
        };
        !record.profile.can_open(name)
            && !certain.is_some_and(is_hidden)
            && starts.any(|start| Glob::OptionalQualifiers.matches(start, stem))
    });
    possible.chain([found]).collect()
}

fn takes_failed_messages(objects: &QueueManager, name: &QueueName) -> bool {
    if objects.attributes.dead_letter_queue_name.as_ref() == Some(name) {
        return true;
    }
    objects.queues.values().any(|queue| {
        let local = match queue {
            Queue::Local(local) => local,
            Queue::Model(model) => &model.template,
            Queue::Remote(_) | Queue::Alias(_) => return false,
        };
        local.backout_requeue_name.as_ref() == Some(name)
            || (local.base.name == *name && local.usage != Usage::Normal)
    })
}
