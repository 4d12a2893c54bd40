//! Finds patterns and queue names without a scan: the ordered maps of the definitions are walked as tries.

use core::ops::Bound::{Excluded, Included, Unbounded};
use std::collections::{BTreeMap, BTreeSet};

use ferrymq_types::QueueName;

use super::naming::Naming;
use crate::policy::pattern::RedeliveryPattern;
use crate::queue::{LocalQueue, Queue, Usage, as_local};
use crate::queue_manager::{ObjectMap, QueueManager};

type Found<'a, V> = BTreeMap<&'a RedeliveryPattern, &'a V>;

impl RedeliveryPattern {
    /// The entries of `map` that this pattern [inherits from](Self::inherits_from), including its own. Other entries are not visited.
    #[must_use]
    pub fn inherited_in<'a, V>(&self, map: &'a ObjectMap<Self, V>) -> Vec<&'a V> {
        let found = overlapping(map, &self.sample()).into_iter();
        found
            .filter(|(other, _)| self.inherits_from(other))
            .map(|(_, value)| value)
            .collect()
    }
}

/// The entries whose pattern matches a name that `query` matches too. A word of `query` that contains a wildcard counts as that wildcard.
pub(super) fn overlapping<'a, V>(
    map: &'a ObjectMap<RedeliveryPattern, V>,
    query: &str,
) -> Found<'a, V> {
    let mut found = Found::new();
    if !map.is_empty() {
        walk(map, "", &query.split('.').collect::<Vec<_>>(), &mut found);
    }
    found
}

/// `prefix` is empty or ends with a dot; `words` is the rest of the query.
fn walk<'a, V>(
    map: &'a ObjectMap<RedeliveryPattern, V>,
    prefix: &str,
    words: &[&str],
    found: &mut Found<'a, V>,
) {
    #[cfg(test)]
    crate::tests::count_work();
    let below = map.range::<_, str>((Included(prefix), Unbounded));
    let mut below = below
        .take_while(|(pattern, _)| pattern.as_str().starts_with(prefix))
        .peekable();
    if below.peek().is_none() {
        return;
    }
    found.extend(map.get_key_value(format!("{prefix}>").as_str()));
    let Some((word, rest)) = words.split_first() else {
        return;
    };
    if word.contains('>') {
        found.extend(below);
        return;
    }
    let children = if word.contains('*') {
        next_words(map, prefix)
    } else {
        BTreeSet::from([*word, "*"])
    };
    for child in children {
        let path = format!("{prefix}{child}");
        if rest.first().is_none_or(|next| next.contains('>')) {
            found.extend(map.get_key_value(path.as_str()));
        }
        walk(map, &format!("{path}."), rest, found);
    }
}

/// The words that follow `prefix` in some pattern.
fn next_words<'a, V>(map: &'a ObjectMap<RedeliveryPattern, V>, prefix: &str) -> BTreeSet<&'a str> {
    let mut words = BTreeSet::new();
    let mut from = Included(prefix.to_owned());
    loop {
        let next = map
            .range::<_, str>((from.as_ref().map(String::as_str), Unbounded))
            .next();
        let Some(rest) = next.and_then(|(pattern, _)| pattern.as_str().strip_prefix(prefix)) else {
            return words;
        };
        let (word, after) = match rest.split_once('.') {
            // `/` follows `.` in ASCII, so this skips every pattern below the word.
            Some((word, _)) => (word, Included(format!("{prefix}{word}/"))),
            None => (rest, Excluded(format!("{prefix}{rest}"))),
        };
        words.insert(word);
        from = after;
    }
}

/// The queues whose names may start with `prefix` in one of their forms. The map is ordered by MQ name.
fn queues_from<'a>(qmgr: &'a QueueManager, prefix: &str) -> impl Iterator<Item = &'a Queue> {
    let stem = prefix.get(..QueueName::STEM_LENGTH_MAX).unwrap_or(prefix);
    let stem = stem.replace(['-', ':'], "_");
    let start = QueueName::new(&stem).map_or(Unbounded, Included);
    qmgr.queues
        .range::<_, QueueName>((start, Unbounded))
        .take_while(move |(name, _)| name.mq_name().starts_with(&stem))
        .map(|(_, queue)| queue)
}

/// The local queues that `pattern` matches.
pub(super) fn queues_matching<'a>(
    qmgr: &'a QueueManager,
    pattern: &RedeliveryPattern,
    naming: Naming,
) -> Vec<&'a LocalQueue> {
    let text = pattern.as_str();
    // `A.>` also matches `A`.
    let exact = QueueName::new(text.strip_suffix(".>").unwrap_or(text)).ok();
    let below = text
        .split_once(['*', '>'])
        .map(|(literal, _)| queues_from(qmgr, literal));
    let below = below.into_iter().flatten().filter(|queue| {
        let name = naming.subject(naming.text(&queue.base().name));
        name.matches(pattern, Usage::Normal)
    });
    below
        .chain(exact.and_then(|name| qmgr.queues.get(&name)))
        .filter_map(as_local)
        .collect()
}

/// The local queues whose names are part of `text`.
pub(super) fn queues_within<'a>(qmgr: &'a QueueManager, text: &str) -> Vec<&'a LocalQueue> {
    let mut found = Vec::new();
    for rest in (0..text.len()).filter_map(|start| text.get(start..)) {
        for part in (1..=rest.len()).filter_map(|end| rest.get(..end)) {
            if queues_from(qmgr, part).next().is_none() {
                break;
            }
            let name = QueueName::new(part).ok();
            found.extend(name.and_then(|name| as_local(qmgr.queues.get(&name)?)));
        }
    }
    found
}
