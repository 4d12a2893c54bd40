//! The keywords of a command that may have a syntax error.

use crate::lex::lex;
use crate::syntax::parse;
use crate::words::{noun, verb};

/// A word of a command, in upper case. Verbs and object types are written in full.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Keyword {
    /// Such as `DELETE`, `QLOCAL` or `MCAUSER`.
    pub word: String,
    /// The first value in its parentheses.
    pub value: Option<String>,
}

impl Keyword {
    fn new(word: &str, value: Option<String>) -> Self {
        let word = word.to_ascii_uppercase();
        let full = verb(&word).filter(|_| value.is_none()).or(noun(&word));
        Self {
            word: full.map_or(word, str::to_owned),
            value,
        }
    }

    /// Whether it is a verb.
    #[must_use]
    pub fn is_verb(&self) -> bool {
        self.value.is_none() && verb(&self.word).is_some()
    }
}

/// The keywords of `command`, and the one that its syntax error suggests.
///
/// If its quotes or parentheses do not match, every word counts as a keyword.
#[must_use]
pub fn keywords(command: &str) -> Vec<Keyword> {
    let mut found = match lex(command) {
        Ok(clauses) => Vec::from_iter(clauses.into_iter().map(|clause| {
            let value = clause.items.into_iter().flatten().next();
            Keyword::new(&clause.keyword, value.map(|it| it.text))
        })),
        Err(_) => command
            .split(|it: char| !it.is_ascii_alphanumeric())
            .map(|it| Keyword::new(it, None))
            .collect(),
    };
    let suggestion = parse(command).err().and_then(|it| it.suggestion);
    found.extend(suggestion.map(|it| Keyword::new(&it, None)));
    found
}
