//! Passwords in commands: what is written down of a command has none.

use crate::error::SyntaxError;

/// Attributes whose value is a password.
///
/// Source: IBM MQ, "ALTER QMGR", "DEFINE AUTHINFO", "DEFINE CHANNEL".
const KEYWORDS: [&str; 5] = ["INITKEY", "KEYRPWD", "LDAPPWD", "PASSWORD", "SSLCRYP"];

/// What stands for a password.
const HIDDEN: &str = "(********)";

/// A command with its passwords hidden, and the keywords that they belong to.
///
/// It need not be one that can be read: whatever looks like a password is hidden, in other values too, since an apostrophe may be missing.
#[must_use]
pub fn without_secrets(command: &str) -> (String, Vec<&'static str>) {
    let mut mask = SecretMask::default();
    let shown = mask.hide(command);
    (shown, mask.found)
}

/// Hides the passwords of a command that arrives in pieces.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SecretMask {
    /// The last word, which is a keyword if a bracket follows.
    word: String,
    word_ended: bool,
    in_secret: bool,
    quoted: bool,
    found: Vec<&'static str>,
}

impl SecretMask {
    /// A script line without passwords. A password, and its keyword too, may continue on the next line.
    pub(crate) fn hide_in_line(&mut self, line: &str) -> String {
        let text = line.trim();
        if text.is_empty() || (text.starts_with('*') && !self.in_secret) {
            return without_secrets(line).0;
        }
        let (indent, rest) = line.split_at(line.len().saturating_sub(line.trim_start().len()));
        let continued = text.strip_suffix(['+', '-']);
        let (text, ending) = rest.split_at(continued.unwrap_or(text).len());
        self.word_ended |= !indent.is_empty() && !self.may_become_keyword();
        let shown = format!("{indent}{}{ending}", self.hide(text));
        if continued.is_none() && !text.starts_with('*') {
            *self = Self::default();
        }
        shown
    }

    fn may_become_keyword(&self) -> bool {
        KEYWORDS
            .iter()
            .any(|keyword| keyword.starts_with(&self.word))
    }

    fn hide(&mut self, text: &str) -> String {
        let mut shown = String::with_capacity(text.len());
        for c in text.chars() {
            if self.in_secret {
                self.quoted ^= c == '\'';
                self.in_secret = c != ')' || self.quoted;
            } else if c == '('
                && let Some(keyword) = KEYWORDS.iter().find(|k| **k == self.word)
            {
                self.found.push(keyword);
                self.word.clear();
                self.in_secret = true;
                shown.push_str(HIDDEN);
            } else {
                self.follow_word(c);
                shown.push(c);
            }
        }
        shown
    }

    fn follow_word(&mut self, c: char) {
        if c.is_whitespace() || c == ',' {
            self.word_ended = true;
            return;
        }
        if core::mem::take(&mut self.word_ended) || !c.is_ascii_alphanumeric() {
            self.word.clear();
        }
        if c.is_ascii_alphanumeric() {
            self.word.push(c.to_ascii_uppercase());
        }
    }
}

impl SyntaxError {
    /// Drops the offending word if it is part of a password in `command`.
    pub(crate) fn without_secrets(mut self, command: &str) -> Self {
        let (shown, secrets) = without_secrets(command);
        if !secrets.is_empty()
            && !shown
                .to_ascii_uppercase()
                .contains(&self.word.to_ascii_uppercase())
        {
            self.word.clear();
            self.suggestion = None;
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_hidden_across_continuation_lines() {
        let mut mask = SecretMask::default();
        for (line, expected) in [
            ("ALTER QMGR KEYR+", "ALTER QMGR KEYR+"),
            ("  PWD +", "  PWD +"),
            ("* was KEYRPWD('old')", "* was KEYRPWD(********)"),
            ("  ('fir)st-", "  (********)-"),
            ("second') FORCE-", " FORCE-"),
            (" INITKEY('unclosed", " INITKEY(********)"),
            ("DISPLAY QMGR ", "DISPLAY QMGR "),
        ] {
            assert_eq!(mask.hide_in_line(line), expected);
        }
    }

    #[test]
    fn passwords_are_hidden_wherever_they_stand() {
        for (command, expected) in [
            (
                "DEF AUTHINFO(A) LDAPPWD('a(b''c)') DESCR('it''s')",
                "DEF AUTHINFO(A) LDAPPWD(********) DESCR('it''s')",
            ),
            (
                "alter chl(A) password ( secret ) userid(x)",
                "alter chl(A) password (********) userid(x)",
            ),
            ("ALTER QMGR SSLCRYP('never", "ALTER QMGR SSLCRYP(********)"),
            ("PASSWORD", "PASSWORD"),
            ("NOPASSWORD(x)", "NOPASSWORD(x)"),
            // Where something is missing before it.
            (
                "DEF AUTHINFO(A LDAPPWD(x)",
                "DEF AUTHINFO(A LDAPPWD(********)",
            ),
            (
                "DEF AUTHINFO(A) DESCR('ö) LDAPPWD('x')",
                "DEF AUTHINFO(A) DESCR('ö) LDAPPWD(********)",
            ),
        ] {
            assert_eq!(without_secrets(command).0, expected, "{command}");
        }
        let (_, found) = without_secrets("X KEYRPWD(a) INITKEY(b)");
        assert_eq!(found, ["KEYRPWD", "INITKEY"]);
    }
}
