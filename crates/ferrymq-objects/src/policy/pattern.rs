//! Patterns for names of queues, word by word.

use core::borrow::Borrow;
use core::cmp::Ordering;
use core::fmt;

use ferrymq_types::QueueName;

/// The characters `A-Z a-z 0-9 / _ % - :` in words that are separated by points; `*` is any one word, and `>` as the last word any
/// number of words, none included. A wildcard is never a part of a word.
///
/// Source: ActiveMQ, "Wildcards"; `#` of ActiveMQ Artemis is read as `>`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RedeliveryPattern(Box<str>);

/// Why a pattern is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PatternError {
    /// No characters.
    #[error("pattern is empty")]
    Empty,
    /// Longer than the name of a queue can be.
    #[error("pattern has more than 255 characters")]
    TooLong,
    /// A character that no name and no pattern has.
    #[error(
        "character {0:?} is not allowed in a pattern (A-Z a-z 0-9 . / _ % - : and the wildcards * and >)"
    )]
    Character(char),
    /// A wildcard beside other characters, as in `A*`.
    #[error("a wildcard must be a whole word: write A.* or A.>, not A*")]
    PartOfWord,
    /// `>` before the end.
    #[error("the wildcard > is allowed only at the end")]
    NotLast,
}

const ONE_WORD: &str = "*";
const REST: &str = ">";

/// Whether the text of a valid pattern, which may still end in `#`, matches a name.
pub(crate) fn pattern_matches(pattern: &str, name: &str) -> bool {
    #[cfg(test)]
    crate::tests::count_work();
    // Most patterns differ from the name before their first wildcard, which is cheaper to see than to split both into words.
    let literal = pattern
        .bytes()
        .take_while(|byte| !matches!(byte, b'*' | b'>' | b'#'));
    if literal
        .zip(name.bytes())
        .any(|(ours, theirs)| ours != theirs)
    {
        return false;
    }
    let mut names = name.split('.');
    for word in pattern.split('.') {
        if word == REST || word == "#" {
            return true;
        }
        match names.next() {
            Some(name) if word == ONE_WORD || word == name => {}
            Some(_) | None => return false,
        }
    }
    names.next().is_none()
}

impl RedeliveryPattern {
    /// Checks a pattern.
    ///
    /// # Errors
    /// [`PatternError`].
    pub fn new(text: &str) -> Result<Self, PatternError> {
        let text = text.trim_end_matches(' ');
        if text.is_empty() {
            return Err(PatternError::Empty);
        }
        if text.chars().count() > QueueName::FULL_LENGTH_MAX {
            return Err(PatternError::TooLong);
        }
        let known = |c: char| QueueName::allows(c) || matches!(c, '*' | '>' | '#');
        if let Some(c) = text.chars().find(|c| !known(*c)) {
            return Err(PatternError::Character(c));
        }
        let text = text.replace('#', REST);
        let mut words = text.split('.').peekable();
        while let Some(word) = words.next() {
            if word == REST {
                if words.peek().is_some() {
                    return Err(PatternError::NotLast);
                }
            } else if word != ONE_WORD && word.contains(['*', '>']) {
                return Err(PatternError::PartOfWord);
            }
        }
        Ok(Self(text.into()))
    }

    /// As text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether a name is meant.
    #[must_use]
    pub fn matches(&self, name: &str) -> bool {
        pattern_matches(&self.0, name)
    }

    /// Whether the first word is no wildcard and is that of the name.
    #[must_use]
    pub fn names_first_word_of(&self, name: &str) -> bool {
        let first = self.0.split('.').next();
        first.is_some_and(|word| {
            word != ONE_WORD && word != REST && name.split('.').next() == Some(word)
        })
    }

    /// The order in which policies can be defined one after the other: what says less first, since others inherit from it.
    #[must_use]
    pub fn definition_order(&self, other: &Self) -> Ordering {
        self.ranks()
            .cmp(&other.ranks())
            .then_with(|| self.cmp(other))
    }

    /// Of two patterns that match a name, the greater says more of it: from the left, a word says more than `*`, and that more than `>`.
    /// It is what each word says, and whether that is the whole name. A word that only the wildcard at the end stands for says nothing, which
    /// is less than any other.
    pub(crate) fn ranks(&self) -> (Vec<u8>, bool) {
        let words = self.0.split('.').filter(|word| *word != REST);
        let ranks = words.map(|word| if word == ONE_WORD { 1 } else { 2 });
        (ranks.collect(), !self.0.ends_with(REST))
    }

    /// Whether a policy of this pattern has what one of the other gives, unless another one gives it: what matches every name that this one
    /// does, and says no more of it.
    #[must_use]
    pub fn inherits_from(&self, other: &Self) -> bool {
        // A wildcard equals no literal word, so the pattern's own text serves as a name that it matches.
        other.matches(&self.0) && other.ranks() <= self.ranks()
    }

    /// A name that it matches, with words that no other pattern names: a question mark for each wildcard.
    pub(crate) fn sample(&self) -> String {
        self.0.replace(['*', '>'], "?")
    }
}

impl Borrow<str> for RedeliveryPattern {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl AsRef<str> for RedeliveryPattern {
    fn as_ref(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for RedeliveryPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl fmt::Debug for RedeliveryPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&*self.0, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pattern(text: &str) -> RedeliveryPattern {
        RedeliveryPattern::new(text).unwrap()
    }

    #[test]
    fn patterns_match_whole_words() {
        let table = [
            (">", "ANY", true),
            (">", "A.B.C", true),
            ("A.>", "A", true),
            ("A.>", "A.B.C", true),
            ("A.>", "AB", false),
            ("A.*", "A.B", true),
            ("A.*", "A", false),
            ("A.*", "A.B.C", false),
            ("A.*.C", "A.B.C", true),
            ("*.C", "A.C", true),
            ("*", "A", true),
            ("*", "A.B", false),
            ("A.B", "A.B", true),
            ("A.B", "a.b", false),
            ("A.B", "A.B.", false),
            ("A.#", "A.B", true),
        ];
        for (text, name, expected) in table {
            assert_eq!(pattern(text).matches(name), expected, "{text} {name}");
        }
    }

    #[test]
    fn what_says_more_from_the_left_comes_first() {
        let orders = [
            (
                "A.B.C",
                [
                    "A.B.C", "A.B.*", "A.B.>", "A.*.C", "A.*.>", "A.>", "*.B.C", "*.>", ">",
                ]
                .as_slice(),
            ),
            ("A", &["A", "A.>", "*", ">"]),
        ];
        for (name, expected) in orders {
            let mut all: Vec<RedeliveryPattern> =
                expected.iter().rev().map(|t| pattern(t)).collect();
            assert!(all.iter().all(|p| p.matches(name)));
            all.sort_by_key(|pattern| core::cmp::Reverse(pattern.ranks()));
            let sorted: Vec<&str> = all.iter().map(RedeliveryPattern::as_str).collect();
            assert_eq!(sorted, expected);
        }
    }

    #[test]
    fn what_others_inherit_from_is_defined_first() {
        let mut all = ["A.B.C", "A.*", "B", "A.B.>", "*.B", "A.>", ">", "A", "*"].map(pattern);
        all.sort_by(RedeliveryPattern::definition_order);
        let sorted: Vec<&str> = all.iter().map(RedeliveryPattern::as_str).collect();
        let expected = [">", "*", "*.B", "A.>", "A", "B", "A.*", "A.B.>", "A.B.C"];
        assert_eq!(sorted, expected);
    }

    #[test]
    fn what_cannot_be_a_pattern_is_refused() {
        let long = "A".repeat(256);
        let table = [
            ("", PatternError::Empty),
            (long.as_str(), PatternError::TooLong),
            ("A B", PatternError::Character(' ')),
            ("A\n", PatternError::Character('\n')),
            ("A*", PatternError::PartOfWord),
            ("A.>B", PatternError::PartOfWord),
            ("A.>.B", PatternError::NotLast),
            ("#.A", PatternError::NotLast),
        ];
        for (text, expected) in table {
            assert_eq!(RedeliveryPattern::new(text), Err(expected), "{text:?}");
        }
        assert_eq!(pattern("payments.#").as_str(), "payments.>");
    }
}
