//! Topic strings: what publications are about. Levels with `/` between them; case matters, and an empty level is one too.

use core::fmt;

/// The longest topic string, in bytes. Beyond: 2425.
///
/// Source: IBM MQ, `MQ_TOPIC_STR_LENGTH`.
pub const TOPIC_STRING_LENGTH_MAX: usize = 10_240;

/// Most levels of a topic string. Beyond: 2425. A limit of our own: what a publication costs grows with its levels.
pub const TOPIC_LEVELS_MAX: usize = 256;

/// Why a text is no topic string.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TopicStringError {
    /// No characters.
    #[error("a topic string is empty")]
    Empty,
    /// Too many bytes.
    #[error("the topic string has {length} bytes; the limit is {TOPIC_STRING_LENGTH_MAX}")]
    TooLong {
        /// Bytes found.
        length: usize,
    },
    /// Too many levels.
    #[error("the topic string has {levels} levels; the limit is {TOPIC_LEVELS_MAX}")]
    TooDeep {
        /// Levels found.
        levels: usize,
    },
    /// A control character: a rule of our own, since topic strings come into logs and onto terminals.
    #[error("a topic string has a control character at byte {at}")]
    Control {
        /// Its place, counted from 0.
        at: usize,
    },
}

/// A topic string, or a pattern for some.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicString(Box<str>);

impl TopicString {
    /// Checks `text`.
    ///
    /// # Errors
    /// [`TopicStringError`] if it is empty, too long, too deep, or has a control character.
    pub fn new(text: &str) -> Result<Self, TopicStringError> {
        if text.is_empty() {
            return Err(TopicStringError::Empty);
        }
        if text.len() > TOPIC_STRING_LENGTH_MAX {
            return Err(TopicStringError::TooLong { length: text.len() });
        }
        if let Some((at, _)) = text.char_indices().find(|(_, c)| c.is_control()) {
            return Err(TopicStringError::Control { at });
        }
        let levels = text.split('/').count();
        if levels > TOPIC_LEVELS_MAX {
            return Err(TopicStringError::TooDeep { levels });
        }
        Ok(Self(text.into()))
    }

    /// As text.
    #[must_use]
    pub const fn as_str(&self) -> &str {
        &self.0
    }
}

impl AsRef<str> for TopicString {
    fn as_ref(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for TopicString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl fmt::Debug for TopicString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&*self.0, f)
    }
}

/// The topic string itself, then what is above it in the tree, level by level. The root, which has no string, is not among them.
pub fn topic_and_above(topic: &str) -> impl Iterator<Item = &str> {
    core::iter::successors(Some(topic), |topic| Some(topic.rsplit_once('/')?.0))
        .filter(|topic| !topic.is_empty())
}

/// Any number of levels, also none.
pub const ANY_LEVELS: &str = "#";

/// One level, whatever it is.
pub const ANY_LEVEL: &str = "+";

/// Whether a topic string is one of those that a pattern means: `#` stands for any number of levels, `+` for one. Beside other characters
/// in a level they are characters like others.
///
/// Source: IBM MQ, "Topic-based wildcard scheme".
#[must_use]
pub fn topic_matches(pattern: &str, topic: &str) -> bool {
    let wanted: Vec<&str> = pattern.split('/').collect();
    let levels: Vec<&str> = topic.split('/').collect();
    let (mut at, mut level) = (0_usize, 0_usize);
    // The last `#`, and the level behind those that it stands for.
    let mut any: Option<(usize, usize)> = None;
    while let Some(here) = levels.get(level) {
        match wanted.get(at) {
            Some(&ANY_LEVELS) => {
                any = Some((at, level));
                at = at.saturating_add(1);
            }
            Some(next) if *next == ANY_LEVEL || next == here => {
                at = at.saturating_add(1);
                level = level.saturating_add(1);
            }
            Some(_) | None => {
                // It stands for one level more.
                let Some((place, behind)) = any else {
                    return false;
                };
                level = behind.saturating_add(1);
                at = place.saturating_add(1);
                any = Some((place, level));
            }
        }
    }
    let mut left = wanted.iter().skip(at);
    left.all(|next| *next == ANY_LEVELS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_string_is_checked_once() {
        assert!(TopicString::new("/a//b ").is_ok());
        assert_eq!(TopicString::new(""), Err(TopicStringError::Empty));
        let control = Err(TopicStringError::Control { at: 1 });
        assert_eq!(TopicString::new("a\nb"), control);
        let deep = "/".repeat(TOPIC_LEVELS_MAX);
        let levels = TOPIC_LEVELS_MAX + 1;
        assert_eq!(
            TopicString::new(&deep),
            Err(TopicStringError::TooDeep { levels })
        );
        let length = TOPIC_STRING_LENGTH_MAX + 1;
        assert_eq!(
            TopicString::new(&"a".repeat(length)),
            Err(TopicStringError::TooLong { length })
        );
    }

    #[test]
    fn what_is_above_a_topic_ends_below_the_root() {
        let above: Vec<&str> = topic_and_above("a/b//c").collect();
        assert_eq!(above, ["a/b//c", "a/b/", "a/b", "a"]);
        assert_eq!(topic_and_above("/a").collect::<Vec<_>>(), ["/a"]);
    }

    #[test]
    fn wildcards_stand_for_whole_levels() {
        for (pattern, topic, expected) in [
            ("a/b", "a/b", true),
            ("a/b", "a/B", false),
            ("a/b", "a/b/c", false),
            ("a/b/c", "a/b", false),
            ("#", "a", true),
            ("#", "/", true),
            ("a/#", "a", true),
            ("a/#", "a/b/c", true),
            ("a/#", "ab", false),
            ("#/c", "c", true),
            ("#/c", "a/b/c", true),
            ("#/c", "a/c/b", false),
            ("a/#/c", "a/c", true),
            ("a/#/c", "a/b/b/c", true),
            ("#/b/#/d", "a/b/b/c/d", true),
            ("#/b/#/d", "a/b/b/c/e", false),
            ("#/#", "a", true),
            ("+", "a", true),
            ("+", "a/b", false),
            ("+/b", "/b", true),
            ("a/+/c", "a/b/c", true),
            ("a/+/c", "a/c", false),
            ("a/+/#", "a", false),
            ("a/+/#", "a/b", true),
            // Beside other characters they are none.
            ("a/b#", "a/bc", false),
            ("a/b#", "a/b#", true),
            ("a/++", "a/b", false),
        ] {
            assert_eq!(topic_matches(pattern, topic), expected, "{pattern} {topic}");
        }
    }
}
