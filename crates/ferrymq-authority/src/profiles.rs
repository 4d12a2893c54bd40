//! The precedence of authority profiles that cover the same name.
//!
//! Source: IBM MQ, "Profile priorities".

use core::cmp::Ordering;

use crate::rights::Grant;

/// The most specific of one user's or group's records that can open `name`.
pub(crate) fn best<'a>(records: &[Grant<'a>], name: &str) -> Option<Grant<'a>> {
    let all = records.iter().copied();
    most_specific(all.filter(|it| it.profile.can_open(name)))
}

/// A record that cannot open `name`, but covers it more specifically than one of those `deciding` so far. It must allow a call too.
pub(crate) fn restriction<'a>(
    records: &[Grant<'a>],
    name: &str,
    deciding: &[Grant<'a>],
) -> Option<Grant<'a>> {
    if !deciding.iter().all(|it| it.profile.is_generic()) {
        return None;
    }
    let restricts = |record: &Grant<'_>| {
        // `A.*.**` must not beat `A.*`.
        let pattern = record.profile.as_str().trim_end_matches(".**");
        let is_beaten = |other: &Grant<'_>| specificity(pattern, other.profile.as_str()).is_gt();
        deciding.iter().any(is_beaten)
            && record.profile.covers(name)
            && !record.profile.can_open(name)
    };
    most_specific(records.iter().copied().filter(restricts)).filter(|it| !deciding.contains(it))
}

pub(crate) fn most_specific<'a>(records: impl Iterator<Item = Grant<'a>>) -> Option<Grant<'a>> {
    records.max_by(|a, b| specificity(a.profile.as_str(), b.profile.as_str()))
}

/// Which of two profiles that cover a name is more specific: `Greater` is the first. From left to right, a character beats `?`, which
/// beats the end of the profile, then `*`, then `**`.
pub(crate) fn specificity(one: &str, other: &str) -> Ordering {
    const END: u8 = 3;
    ranks(one).chain([END]).cmp(ranks(other).chain([END]))
}

pub(crate) fn ranks(profile: &str) -> impl Iterator<Item = u8> {
    let mut rest = profile.bytes().peekable();
    core::iter::from_fn(move || {
        Some(match rest.next()? {
            b'*' if rest.next_if_eq(&b'*').is_some() => 1,
            b'*' => 2,
            b'?' => 4,
            _ => 5,
        })
    })
}
