//! Which of several matching entries ActiveMQ Classic uses.
//!
//! Source: the behaviour of `DestinationMap.chooseValue` and `ActiveMQDestination.compare` in release 6.1.

use ferrymq_objects::RedeliveryPattern;

use super::table::{Entry, Group};
use super::{ALL, Weight};

/// Evaluates the entry that Classic uses for `pattern`, or `None` if there is none.
pub(super) fn choose<T>(
    pattern: &RedeliveryPattern,
    matching: &[&Entry<'_, T>],
    evaluate: impl Fn(Option<&T>) -> Group,
) -> Group {
    let beats = |a: &Entry<'_, T>, b: &Entry<'_, T>| {
        sorts_before(a.text, b.text) && !sorts_before(b.text, a.text)
    };
    let wins = |entry: &Entry<'_, T>| matching.iter().filter(|other| beats(entry, other)).count();
    let Some(chosen) = matching.iter().max_by_key(|entry| wins(entry)) else {
        return Group {
            weight: (pattern.as_str() == ALL).then_some(Weight::BuiltIn),
            ..evaluate(None)
        };
    };
    let mut group = evaluate(Some(&chosen.settings));
    // Classic's comparison is not a total order. Without a clear winner, the result can change at a restart.
    let rival = matching
        .iter()
        .find(|other| !beats(chosen, other) && !evaluate(Some(&other.settings)).equals(&group));
    if let Some(rival) = rival {
        group.report_tie(chosen.line, rival.line);
    }
    let is_written = matching.iter().any(|entry| entry.is_for(pattern));
    group.weight = is_written.then_some(Weight::Entry);
    if is_written && !chosen.patterns.contains(pattern) {
        let remark = format!("Classic prefers the entry on line {}", chosen.line);
        group.remarks.push(remark);
    }
    group
}

/// A plain name is first and the default entry last. Otherwise a pattern follows the entries whose text it matches, and the alphabet
/// decides the rest.
fn sorts_before(a: &str, b: &str) -> bool {
    let class = |text: &str| (text.is_empty(), text.contains(['*', '>', ',']));
    if class(a) == class(b) {
        !matches_text(a, b) && (matches_text(b, a) || a < b)
    } else {
        class(a) < class(b)
    }
}

/// A list of patterns matches nothing here. A pattern that ends in `>` also takes `*` in the text as a wildcard.
fn matches_text(pattern: &str, text: &str) -> bool {
    let is_open = pattern.ends_with(ALL);
    let mut words = text.split('.');
    let mut fixed = pattern.split('.').take_while(|word| *word != ALL);
    !pattern.contains(',')
        && fixed.all(|own| {
            let word = words.next();
            word.is_some_and(|word| own == "*" || own == word || is_open && word == "*")
        })
        && (is_open || words.next().is_none())
}
