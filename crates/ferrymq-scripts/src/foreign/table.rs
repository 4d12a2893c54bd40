//! Turns a broker's table of patterns into policies that give every queue and topic the same settings.
//!
//! The brokers rank overlapping patterns in other ways than policies do. So the table is evaluated by the broker's rules for each
//! pattern and each intersection of patterns, and a policy is added wherever inheritance would give another result.

use core::cmp::Reverse;
use core::ops::Bound::{Included, Unbounded};
use std::collections::BTreeSet;

use ferrymq_objects::{ObjectMap, RedeliveryPattern};

use super::{ALL, Field, Piece, Reading, Weight};
use crate::judgement::Verdict;

/// Policies match the queue of a managed subscription by this prefix and its topic.
const TOPICS: &str = "SYSTEM.TOPIC.";

const ADAPTED_NAMES: &str = "differs in scope: the last * can match the hash in the adapted name of a queue with - or : or more than 48 characters. To exempt such a queue, define a policy with its exact name";

/// Most intersections of patterns that are evaluated.
const INTERSECTIONS_MAX: usize = 10_000;

/// An entry of a broker's table.
#[derive(Debug)]
pub(super) struct Entry<'a, T> {
    pub(super) line: u64,
    /// Its pattern or list of patterns as written; empty for a default entry.
    pub(super) text: &'a str,
    pub(super) patterns: Vec<RedeliveryPattern>,
    pub(super) remarks: Vec<String>,
    pub(super) settings: T,
}

impl<T> Entry<'_, T> {
    /// Whether it is written for this pattern. An entry for all queues and topics needs no second policy for the topics.
    pub(super) fn is_for(&self, pattern: &RedeliveryPattern) -> bool {
        self.patterns.contains(pattern)
            && !(is_for_topics(pattern) && self.patterns.iter().any(|own| own.as_str() == ALL))
    }
}

/// Attributes that are set together, with the differences that remain.
#[derive(Debug, Clone, Default)]
pub(super) struct Group {
    pub(super) fields: Vec<Field>,
    pub(super) remarks: Vec<String>,
    /// `None` sets them only if other values would be inherited.
    pub(super) weight: Option<Weight>,
}

impl Group {
    pub(super) fn equals(&self, other: &Self) -> bool {
        self.fields == other.fields && self.remarks == other.remarks
    }

    /// Reports that the broker may use another entry than the chosen one.
    pub(super) fn report_tie(&mut self, chosen: u64, other: u64) {
        let keywords: Vec<_> = self.fields.iter().map(|(keyword, _)| *keyword).collect();
        self.remarks.push(format!(
            "differs in precedence: the broker has no defined order for the entries on lines {chosen} and {other}, and line {chosen} was used. Check {}, or remove the overlap",
            keywords.join(", ")
        ));
    }
}

/// The pattern for the subscriptions to these topics.
pub(super) fn topic_pattern(topics: &str) -> String {
    format!(
        "{TOPICS}{}",
        topics.trim_start_matches('/').replace('/', ".")
    )
}

pub(super) fn is_for_topics(pattern: &RedeliveryPattern) -> bool {
    pattern.as_str().starts_with(TOPICS)
}

/// The patterns of all queues and of all topics.
pub(super) fn all_destinations() -> [RedeliveryPattern; 2] {
    [ALL.to_owned(), topic_pattern(ALL)]
        .map(|text| RedeliveryPattern::new(&text).expect("a constant that is a pattern"))
}

impl Reading {
    /// Adds the policies for a table. `evaluate` gets a pattern and the entries that match all of it, the most specific last. It must
    /// always return the same groups in the same order.
    pub(super) fn add_table<'a, T>(
        &mut self,
        root_line: u64,
        entries: &[Entry<'a, T>],
        evaluate: impl Fn(&RedeliveryPattern, &[&Entry<'a, T>]) -> Vec<Group>,
    ) {
        let mut by_pattern = Index::new();
        let mut patterns = BTreeSet::from(all_destinations());
        for entry in entries {
            for pattern in &entry.patterns {
                by_pattern.add(pattern, entry);
                patterns.insert(pattern.clone());
            }
        }
        let patterns = with_intersections(&patterns).unwrap_or_else(|| {
            let why = format!(
                "they overlap in more than {INTERSECTIONS_MAX} ways, so the broker's precedence is not kept: check each queue with `ferrymq dlq policy test`"
            );
            self.leave(Verdict::Unsupported, root_line, "patterns", &why);
            patterns.clone()
        });
        let mut patterns: Vec<_> = patterns.into_iter().collect();
        patterns.sort_by(RedeliveryPattern::definition_order);
        let mut defined = Index::new();
        for pattern in &patterns {
            let matching: Vec<_> = by_pattern
                .covering(pattern)
                .into_iter()
                .filter(|(other, _)| is_for_topics(other) == is_for_topics(pattern))
                .map(|(_, entry)| *entry)
                .collect();
            let groups = evaluate(pattern, &matching);
            let mut fields = groups.iter().flat_map(|group| &group.fields);
            self.names_queues_after_topics |=
                is_for_topics(pattern) && fields.any(|(keyword, _)| keyword.ends_with("PREFIX"));
            let groups = defined.define(pattern, groups);
            self.add_policy(root_line, pattern, &matching, groups);
        }
    }

    fn add_policy<T>(
        &mut self,
        root_line: u64,
        pattern: &RedeliveryPattern,
        matching: &[&Entry<'_, T>],
        groups: Vec<Group>,
    ) {
        let piece = |line, weight, fields, remarks| Piece {
            line,
            pattern: pattern.clone(),
            weight,
            fields,
            remarks,
        };
        let (mut fields, mut remarks) = (Vec::new(), Vec::new());
        for mut group in groups {
            if matching.is_empty() || group.weight == Some(Weight::BuiltIn) {
                let remark = "the broker's default, because the file does not set it";
                group.remarks.insert(0, remark.to_owned());
                let default = piece(root_line, Weight::BuiltIn, group.fields, group.remarks);
                self.pieces.push(default);
            } else {
                fields.append(&mut group.fields);
                remarks.append(&mut group.remarks);
            }
        }
        let Some(entry) = matching.last().filter(|_| !fields.is_empty()) else {
            return;
        };
        if entry.patterns.first() == Some(pattern) {
            remarks.extend_from_slice(&entry.remarks);
        } else if !entry.patterns.contains(pattern) {
            remarks.push("keeps the broker's result where patterns overlap".to_owned());
        }
        let fixed = pattern.as_str().trim_end_matches(".>");
        if !is_for_topics(pattern)
            && fixed
                .strip_suffix('*')
                .is_some_and(|start| start.contains('*'))
        {
            remarks.push(ADAPTED_NAMES.to_owned());
        }
        let policy = piece(entry.line, Weight::Entry, fields, remarks);
        self.pieces.push(policy);
    }
}

/// Values by pattern.
struct Index<V>(ObjectMap<RedeliveryPattern, Vec<(RedeliveryPattern, V)>>);

impl<V: Clone> Index<V> {
    fn new() -> Self {
        Self(ObjectMap::new())
    }

    fn add(&mut self, pattern: &RedeliveryPattern, value: V) {
        let values = self.0.entry(pattern.clone()).or_default();
        values.push((pattern.clone(), value));
    }

    /// Those whose pattern matches every name that `pattern` does, the most specific last.
    fn covering(&self, pattern: &RedeliveryPattern) -> Vec<&(RedeliveryPattern, V)> {
        let found = pattern.inherited_in(&self.0).into_iter().flatten();
        let mut found: Vec<_> = found
            .filter(|(other, _)| intersection(other, pattern).as_ref() == Some(pattern))
            .collect();
        found.sort_by(|(a, _), (b, _)| a.definition_order(b));
        found
    }
}

/// The groups that policies set so far, each with its position among the groups.
impl Index<(usize, Group)> {
    /// Returns the groups that the policy for `pattern` must set.
    fn define(&mut self, pattern: &RedeliveryPattern, groups: Vec<Group>) -> Vec<Group> {
        let mut needed = Vec::new();
        for (position, group) in groups.into_iter().enumerate() {
            let is_inherited = self
                .covering(pattern)
                .into_iter()
                .rfind(|(_, (other, _))| *other == position)
                .map(|(_, (_, inherited))| inherited.equals(&group));
            let is_needed = group.weight.is_some() || is_inherited == Some(false);
            // What `>` does not set has the same default here.
            if is_needed || is_inherited.is_none() {
                self.add(pattern, (position, group.clone()));
            }
            if is_needed {
                needed.push(group);
            }
        }
        needed
    }
}

/// `None` beyond [`INTERSECTIONS_MAX`].
fn with_intersections(
    patterns: &BTreeSet<RedeliveryPattern>,
) -> Option<BTreeSet<RedeliveryPattern>> {
    // Patterns without `*` are nested or disjoint. With the longest literal start first, each need only meet those that share it.
    let mut starred: Vec<_> = patterns
        .iter()
        .filter_map(|pattern| Some((pattern.as_str().split_once('*')?.0, pattern)))
        .collect();
    starred.sort_by_key(|(start, _)| Reverse(start.len()));
    let mut all = patterns.clone();
    for (start, pattern) in starred {
        let found: Vec<_> = all
            .range::<str, _>((Included(start), Unbounded))
            .take_while(|other| other.as_str().starts_with(start))
            .filter_map(|other| intersection(pattern, other))
            .filter(|both| both.as_str() != TOPICS.trim_end_matches('.'))
            .collect();
        all.extend(found);
        if all.len() > patterns.len().saturating_add(INTERSECTIONS_MAX) {
            return None;
        }
    }
    Some(all)
}

/// The pattern of the names that both match.
fn intersection(a: &RedeliveryPattern, b: &RedeliveryPattern) -> Option<RedeliveryPattern> {
    let (mut a, mut b) = (a.as_str().split('.'), b.as_str().split('.'));
    let mut words = Vec::new();
    loop {
        match (a.next(), b.next()) {
            (None, None) => break,
            (Some(ALL), word) | (word, Some(ALL)) => {
                words.extend(word.into_iter().chain(a).chain(b));
                break;
            }
            (Some("*"), Some(word)) | (Some(word), Some("*")) => words.push(word),
            (Some(word), Some(other)) if word == other => words.push(word),
            _ => return None,
        }
    }
    RedeliveryPattern::new(&words.join(".")).ok()
}
