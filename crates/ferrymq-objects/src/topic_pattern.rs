//! The topic string of a subscription, with its wildcards.

use ferrymq_selector::LikePattern;
use ferrymq_types::{ANY_LEVEL, ANY_LEVELS, topic_matches};

use crate::subscription::WildcardSchema;

/// The escape character of the `LIKE` patterns that character patterns become.
const ESCAPE: char = '\\';

/// The topics to which a subscription applies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicPattern {
    text: Box<str>,
    /// `None` if `#` and `+` stand for whole levels.
    characters: Option<Box<Characters>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Characters {
    /// The text before the first wildcard, without escapes.
    prefix: Box<str>,
    like: LikePattern,
    has_wildcards: bool,
}

impl Characters {
    fn parse(text: &str) -> Option<Self> {
        let (mut prefix, mut like, mut is_literal) = (String::new(), String::new(), true);
        let mut characters = text.chars();
        while let Some(character) = characters.next() {
            let literal = match character {
                '*' | '?' => {
                    is_literal = false;
                    like.push(if character == '*' { '%' } else { '_' });
                    continue;
                }
                '%' => characters.next().filter(|c| matches!(c, '*' | '?' | '%'))?,
                other => other,
            };
            if matches!(literal, '%' | '_' | ESCAPE) {
                like.push(ESCAPE);
            }
            like.push(literal);
            if is_literal {
                prefix.push(literal);
            }
        }
        Some(Self {
            prefix: prefix.into(),
            like: LikePattern::parse(&like, Some(ESCAPE)).ok()?,
            has_wildcards: !is_literal,
        })
    }
}

fn is_wildcard(level: &str) -> bool {
    matches!(level, ANY_LEVEL | ANY_LEVELS)
}

impl TopicPattern {
    /// `None` if an escape character is out of place, or too many characters are between two `*` with a `?` among them.
    #[must_use]
    pub fn new(text: &str, schema: WildcardSchema) -> Option<Self> {
        let characters = match schema {
            WildcardSchema::Topic => None,
            WildcardSchema::Character => Some(Box::new(Characters::parse(text)?)),
        };
        let text = text.into();
        Some(Self { text, characters })
    }

    /// Its text, if its wildcards stand for whole levels.
    #[must_use]
    pub fn levels(&self) -> Option<&str> {
        self.characters.is_none().then_some(&self.text)
    }

    /// Whether it matches a topic string.
    #[must_use]
    pub fn matches(&self, topic: &str) -> bool {
        match &self.characters {
            None => topic_matches(&self.text, topic),
            Some(it) => it.like.matches(topic),
        }
    }

    /// Whether it matches `topic` or one below it.
    #[must_use]
    pub fn matches_at_or_below(&self, topic: &str) -> bool {
        if self.characters.is_some() {
            let mut wanted = self.text.chars();
            for character in topic.chars() {
                match wanted.next() {
                    Some('*') => return true,
                    Some('?') => {}
                    Some('%') if wanted.next() == Some(character) => {}
                    Some(it) if it == character && it != '%' => {}
                    Some(_) | None => return false,
                }
            }
            return matches!(wanted.next(), None | Some('*' | '?' | '/'));
        }
        let mut wanted = self.text.split('/');
        for level in topic.split('/') {
            match wanted.next() {
                Some(ANY_LEVELS) => break,
                Some(it) if it == ANY_LEVEL || it == level => {}
                Some(_) | None => return false,
            }
        }
        true
    }

    /// The text with which every matching topic string begins.
    #[must_use]
    pub fn prefix(&self) -> &str {
        if let Some(it) = &self.characters {
            return &it.prefix;
        }
        let Some(named) = self.levels_named() else {
            return &self.text;
        };
        // Without the `/` before the wildcard, because `a/#` also matches `a`.
        let end = (named.checked_sub(1)).and_then(|nth| self.text.match_indices('/').nth(nth));
        end.and_then(|(at, _)| self.text.get(..at))
            .unwrap_or_default()
    }

    /// The whole levels with which every matching topic string begins.
    #[must_use]
    pub fn root(&self) -> &str {
        match self.characters.as_ref().filter(|it| it.has_wildcards) {
            Some(it) => it.prefix.rsplit_once('/').map_or("", |(levels, _)| levels),
            None => self.prefix(),
        }
    }

    /// The number of levels before its first wildcard; `None` if it has none.
    #[must_use]
    pub fn levels_named(&self) -> Option<usize> {
        match &self.characters {
            None => self.text.split('/').position(is_wildcard),
            Some(it) => it.has_wildcards.then(|| it.prefix.matches('/').count()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pattern(text: &str) -> TopicPattern {
        let schema = if text.contains(['*', '?']) {
            WildcardSchema::Character
        } else {
            WildcardSchema::Topic
        };
        TopicPattern::new(text, schema).unwrap()
    }

    #[test]
    fn a_pattern_says_what_its_topics_begin_with() {
        for (text, prefix, named) in [
            ("a/b", "a/b", None),
            ("a/b/#", "a/b", Some(2)),
            ("a/+/b", "a", Some(1)),
            ("#", "", Some(0)),
            ("/#", "", Some(1)),
            ("a/b*", "a/b", Some(1)),
        ] {
            let p = pattern(text);
            assert_eq!((p.prefix(), p.levels_named()), (prefix, named));
        }
    }

    #[test]
    fn a_pattern_says_whether_it_matches_a_topic_or_one_below() {
        let cases = [
            ("news/#", ["news/eu", "news/eu/a"], ["sport/eu", "newsy/eu"]),
            ("news/+", ["news/eu", "news"], ["news/eu/a", "sport/eu"]),
            (
                "+/eu/a",
                ["news/eu", "news/eu/a"],
                ["news/us", "news/eu/a/b"],
            ),
            (
                "news/e*x",
                ["news/eu", "news/eu/a"],
                ["news/us", "sport/eu"],
            ),
            ("a%?/e?", ["a?/eu", "a?"], ["ab/eu", "a?/eur"]),
        ];
        for (text, matching, others) in cases {
            let matches = |topic| pattern(text).matches_at_or_below(topic);
            assert_eq!(
                (matching.map(matches), others.map(matches)),
                ([true; 2], [false; 2]),
                "{text}"
            );
        }
    }
}
