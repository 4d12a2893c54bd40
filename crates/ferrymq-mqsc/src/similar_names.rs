//! The queue that a mistyped name may stand for.

use std::collections::BTreeSet;

use ferrymq_objects::QueueManager;
use ferrymq_types::QueueName;

/// These bound the cost of a failed call, which an application can repeat at full speed.
const COMPARED_MAX: usize = 500;
const AUTHORITY_CHECKS_MAX: usize = 8;

/// Shorter names are all close to each other.
const TYPO_LENGTH_MIN: usize = 4;

/// A defined or `dynamic` queue that the caller may know of, whose name differs only in case, or else also by one typing error. `None` if `name` exists.
#[must_use]
pub fn similar_queue<'a>(
    objects: &'a QueueManager,
    dynamic: &'a BTreeSet<QueueName>,
    name: &QueueName,
    may_know: impl Fn(&QueueName) -> bool,
) -> Option<&'a QueueName> {
    if objects.queues.contains_key(name) || dynamic.contains(name) {
        return None;
    }
    let name = name.as_str();
    let folded = [name.to_ascii_uppercase(), name.to_ascii_lowercase()];
    let folded = folded
        .iter()
        .filter_map(|it| objects.queues.get(&QueueName::new(it).ok()?));
    let queues = folded.chain(objects.queues.values().take(COMPARED_MAX));
    let mut near: Vec<_> = queues
        .map(|queue| &queue.base().name)
        .chain(dynamic.iter().take(COMPARED_MAX))
        .filter(|it| is_near(name, it.as_str()))
        .collect();
    near.sort_by_key(|it| !it.as_str().eq_ignore_ascii_case(name));
    near.into_iter()
        .take(AUTHORITY_CHECKS_MAX)
        .find(|it| may_know(it))
}

/// Apart from case, at most one character is wrong, missing, added, or swapped with the next.
fn is_near(given: &str, known: &str) -> bool {
    let (mut one, mut other) = (given.as_bytes(), known.as_bytes());
    while let ([a, left @ ..], [b, right @ ..]) = (one, other)
        && a.eq_ignore_ascii_case(b)
    {
        (one, other) = (left, right);
    }
    while let ([left @ .., a], [right @ .., b]) = (one, other)
        && a.eq_ignore_ascii_case(b)
    {
        (one, other) = (left, right);
    }
    match (one, other) {
        ([], []) => true,
        _ if known.len() < TYPO_LENGTH_MIN => false,
        ([] | [_], [] | [_]) => true,
        ([a, b], _) => other.eq_ignore_ascii_case(&[*b, *a]),
        _ => false,
    }
}
