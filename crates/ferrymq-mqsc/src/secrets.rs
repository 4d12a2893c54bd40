//! Hides passwords in commands before they are echoed, logged or quoted in an error.
//!
//! Where the syntax shows where a password ends, only the password is hidden. Otherwise everything after its keyword is.

use core::ops::Range;

use crate::error::SyntaxError;
use crate::lex::{Clause, lex};
use crate::parse::parse_command;
use crate::words;

/// Attributes whose value is a password.
///
/// Source: IBM MQ, "ALTER QMGR", "DEFINE AUTHINFO", "DEFINE CHANNEL".
const KEYWORDS: [&str; 5] = ["INITKEY", "KEYRPWD", "LDAPPWD", PASSWORD, "SSLCRYP"];
const PASSWORD: &str = "PASSWORD";

/// Parts of words that suggest a password, such as a misspelt keyword.
const HINTS: [&str; 3] = ["PASSW", "PWD", "SECRET"];

/// The replacement of a password.
pub(crate) const HIDDEN: &str = "********";

/// Characters of a word that are kept for the next line. No keyword is longer.
const CARRIED_MAX: usize = 16;

/// A command with its passwords hidden, and the keywords that they belong to. A password under another name counts as `PASSWORD`.
///
/// The command may be invalid. Misspelt keywords, passwords inside other values and the credentials in URLs are hidden too.
#[must_use]
pub fn without_secrets(command: &str) -> (String, Vec<&'static str>) {
    let secrets = Secrets::of(command);
    let keywords = secrets.0.iter().map(|secret| secret.keyword).collect();
    (secrets.hide(command, 0..command.len()), keywords)
}

#[derive(Debug)]
struct Secret {
    keyword: &'static str,
    /// The bytes to hide.
    range: Range<usize>,
    form: Form,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Form {
    /// The parentheses after a keyword.
    Value,
    /// A part of another value.
    Embedded,
    /// The end is unknown, so the rest of the text is hidden.
    Unbounded,
}

/// The passwords of a text, in order.
#[derive(Debug)]
pub(crate) struct Secrets(Vec<Secret>);

impl Secrets {
    pub(crate) fn of(text: &str) -> Self {
        let Ok(clauses) = lex(text) else {
            return Self(Vec::from_iter(
                first_in(text, false).map(|s| s.unbounded(text)),
            ));
        };
        let mut is_valid = None;
        let mut is_valid = || *is_valid.get_or_insert_with(|| parse_command(text).is_ok());
        let mut secrets = Vec::new();
        for (index, clause) in clauses.iter().enumerate() {
            let next = clauses.get(index.saturating_add(1));
            for (secret, is_doubtful) in in_clause(text, clause, next) {
                if is_doubtful && !is_valid() {
                    secrets.push(secret.unbounded(text));
                    return Self(secrets);
                }
                // DISPLAY names the attribute without a value.
                if !secret.range.is_empty() {
                    secrets.push(secret);
                }
            }
        }
        Self(secrets)
    }

    /// Whether a password may go on after the end of the text.
    pub(crate) fn is_unbounded(&self) -> bool {
        self.0.last().is_some_and(|s| s.form == Form::Unbounded)
    }

    /// A part of the text without the passwords.
    pub(crate) fn hide(&self, text: &str, part: Range<usize>) -> String {
        let (mut shown, mut at) = (String::new(), part.start);
        for secret in &self.0 {
            let Range { start, end } = secret.range;
            if start < part.end && start < end && at < end {
                shown.push_str(text.get(at..start).unwrap_or_default());
                match secret.form {
                    Form::Embedded => shown.push_str(HIDDEN),
                    Form::Value | Form::Unbounded => shown.extend(["(", HIDDEN, ")"]),
                }
                at = end;
            }
        }
        shown + text.get(at..part.end).unwrap_or_default()
    }
}

impl Secret {
    fn unbounded(self, text: &str) -> Self {
        Self {
            range: self.range.start..text.len(),
            form: Form::Unbounded,
            ..self
        }
    }
}

/// The keyword that an upper-case word is or resembles, and the length of the word without a password that may be attached to it.
fn keyword_of(word: &str) -> Option<(&'static str, usize)> {
    if let Some(keyword) = KEYWORDS.into_iter().find(|k| word.starts_with(k)) {
        return Some((keyword, keyword.len()));
    }
    let is_near = |keyword: &&str| {
        // Counting the missing letters rules out most words, and is much faster.
        let missing = keyword.bytes().filter(|it| !word.as_bytes().contains(it));
        word.len().abs_diff(keyword.len()) <= 2
            && missing.count() <= 2
            && strsim::osa_distance(word, keyword) <= 2
    };
    let is_hint = word == "PASS" || HINTS.iter().any(|hint| word.contains(hint));
    let keyword = is_hint
        .then_some(PASSWORD)
        .or_else(|| KEYWORDS.into_iter().find(is_near));
    keyword.map(|keyword| (keyword, word.len()))
}

/// The passwords of a clause, each with whether its end is in doubt if the command is invalid.
fn in_clause(text: &str, clause: &Clause, next: Option<&Clause>) -> Vec<(Secret, bool)> {
    if let Some((keyword, length)) = keyword_of(&clause.keyword) {
        let secret = Secret {
            keyword,
            range: clause.start.saturating_add(length)..clause.end,
            form: Form::Value,
        };
        let may_go_on = next.is_some_and(|next| next.items.is_none() || next.start == clause.end);
        let is_single = clause.items.as_ref().is_some_and(|items| items.len() == 1);
        return vec![(secret, !is_single || may_go_on)];
    }
    if let Some([attribute, _, ..]) = clause.items.as_deref()
        && clause.keyword == "WHERE"
        && let Some((keyword, _)) = keyword_of(&attribute.text.to_ascii_uppercase())
    {
        // The filter's value follows the attribute and an operator.
        let secret = Secret {
            keyword,
            range: attribute.end.saturating_add(1)..clause.end.saturating_sub(1),
            form: Form::Embedded,
        };
        return vec![(secret, true)];
    }
    let quoted = clause.items.iter().flatten().filter(|item| item.quoted);
    let embedded = quoted.filter_map(|item| {
        let end = item.end.saturating_sub(1);
        let mut secret = first_in(text.get(item.start..end)?, true)?;
        secret.range = item.start.saturating_add(secret.range.start)..end;
        Some((secret, true))
    });
    embedded.collect()
}

/// The first password in text of unknown structure, up to the end of the text. In prose, a keyword counts only before `(`, `=` or `:`.
fn first_in(text: &str, is_prose: bool) -> Option<Secret> {
    let found = |keyword, start| Secret {
        keyword,
        range: start..text.len(),
        form: Form::Embedded,
    };
    let (mut word, mut at) = (String::new(), 0);
    loop {
        let rest = text.get(at..)?;
        let step = match (rest.chars().next(), continuation(rest)) {
            (_, Some(length)) => length,
            (Some(c), None) if c.is_ascii_alphanumeric() => {
                word.push(c.to_ascii_uppercase());
                1
            }
            (next, None) => {
                if let Some((keyword, length)) = keyword_of(&word)
                    && (!is_prose || rest.trim_start().starts_with(['(', '=', ':']))
                {
                    let attached = word.len().saturating_sub(length);
                    return Some(found(keyword, at.saturating_sub(attached)));
                }
                if let Some(url) = rest.strip_prefix("://")
                    && has_credentials(url)
                {
                    return Some(found(PASSWORD, text.len().saturating_sub(url.len())));
                }
                word.clear();
                next?.len_utf8()
            }
        };
        at = at.saturating_add(step);
    }
}

/// The length of a line continuation at the start of `text`. A caller of the API may send one unjoined.
fn continuation(text: &str) -> Option<usize> {
    let rest = text.strip_prefix(['+', '-'])?;
    let rest = rest.trim_start_matches([' ', '\r']).strip_prefix('\n')?;
    Some(text.len().saturating_sub(rest.trim_start().len()))
}

/// Whether the part of a URL after `://` has a user.
fn has_credentials(url: &str) -> bool {
    let authority = url.split("://").next().unwrap_or_default();
    authority
        .split(char::is_whitespace)
        .next()
        .is_some_and(|authority| authority.contains('@'))
}

/// Whether a text begins with the verb of a command, and so is not the rest of a password.
pub(crate) fn begins_command(text: &str) -> bool {
    let word = text.split_whitespace().next().unwrap_or_default();
    let word = word.trim_end_matches(['+', '-', ';']).to_ascii_uppercase();
    words::verb(&word).is_some() || matches!(word.as_str(), "END" | "QUIT" | "EXIT")
}

/// Hides the passwords in the lines of a script.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SecretMask {
    /// The last word of a continued line, which may be the start of a keyword.
    carried: String,
    is_continued: bool,
    /// Lines are hidden until another command begins.
    is_hiding: bool,
    /// An earlier line of this command had a password.
    had_secret: bool,
}

impl SecretMask {
    /// A script line without passwords. A password, and its keyword too, may continue on the next line.
    pub(crate) fn hide_in_line(&mut self, line: &str) -> String {
        let text = line.trim();
        if text.is_empty() {
            return line.to_owned();
        }
        if line.starts_with('*') && !(self.is_hiding && self.is_continued) {
            let secret = first_in(line, true).map(|secret| secret.unbounded(line));
            return Secrets(Vec::from_iter(secret)).hide(line, 0..line.len());
        }
        let (indent, rest) = line.split_at(line.len().saturating_sub(line.trim_start().len()));
        let continued = text.strip_suffix(['+', '-']);
        let body = continued.or(text.strip_suffix(';')).unwrap_or(text);
        let ending = rest.get(body.len()..).unwrap_or_default();
        let was_continued = core::mem::replace(&mut self.is_continued, continued.is_some());
        let carried = core::mem::take(&mut self.carried);
        self.had_secret &= was_continued;
        self.is_hiding |= self.had_secret && lex(body).is_err();
        if self.is_hiding && (was_continued || !begins_command(body)) {
            self.is_continued |= line.starts_with('*');
            return format!("{indent}{HIDDEN}{ending}");
        }
        let joined = format!("{carried}{body}");
        let secrets = Secrets::of(&joined);
        self.is_hiding = secrets.is_unbounded();
        self.had_secret |= !secrets.0.is_empty();
        if self.is_continued {
            let before = joined.trim_end_matches(|c: char| c.is_ascii_alphanumeric());
            let start = before.len().max(joined.len().saturating_sub(CARRIED_MAX));
            joined
                .get(start..)
                .unwrap_or_default()
                .clone_into(&mut self.carried);
        }
        let shown = secrets.hide(&joined, carried.len()..joined.len());
        format!("{indent}{shown}{ending}")
    }
}

impl SyntaxError {
    /// Replaces an error that may quote a part of a password in `command`.
    pub(crate) fn without_secrets(self, command: &str) -> Self {
        let secrets = Secrets::of(command);
        // A missing quote is reported at the end, with text from before the password onwards.
        let reaches = |secret: &&Secret| {
            let Range { start, end } = secret.range;
            start < self.position && self.position <= end
        };
        let Some(secret) = secrets.0.iter().find(reaches) else {
            return self;
        };
        // An error about the keyword itself quotes no value.
        let before = command.get(..secret.range.start).unwrap_or_default();
        let keyword = before.rsplit(|c: char| !c.is_ascii_alphanumeric()).next();
        let names_keyword = keyword.is_some_and(|word| word.eq_ignore_ascii_case(&self.word));
        if names_keyword && secret.form != Form::Embedded && !self.word.is_empty() {
            return self;
        }
        let keyword = secret.keyword;
        let message = format!(
            "syntax error in or after a password, which is not shown; write {keyword}('value'), and double each single quote in the value"
        );
        Self::at(self.position, "", message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Answer, Report, ScriptReader, parse};

    #[test]
    fn passwords_are_hidden_across_continuation_lines() {
        let mut mask = SecretMask::default();
        for (line, expected) in [
            ("ALTER QMGR KEYR+", "ALTER QMGR KEYR+"),
            ("* was KEYRPWD('old')", "* was KEYRPWD(********)"),
            ("  PWD +", "  PWD(********)+"),
            ("  ('fir)st-", "  ********-"),
            ("second') FORCE", "********"),
            ("* needs a password.", "* needs a password."),
            ("ALTER QMGR +", "ALTER QMGR +"),
            ("  INITKEY(' ') +", "  INITKEY(********) +"),
            ("  DESCR('password')", "  DESCR('password')"),
            (
                "ALTER QMGR INITKEY('unclosed",
                "ALTER QMGR INITKEY(********)",
            ),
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
                "alter chl(A) password(********) userid(x)",
            ),
            ("ALTER QMGR SSLCRYP('never", "ALTER QMGR SSLCRYP(********)"),
            ("PASSWORD", "PASSWORD"),
            (
                "DIS CHL(*) WHERE(password EQ 'x') CONNAME",
                "DIS CHL(*) WHERE(password ********) CONNAME",
            ),
            ("DIS QMGR KEYRPWD DEADQ", "DIS QMGR KEYRPWD DEADQ"),
            (
                "DEF QL(PASSWORD) DESCR('Password resets')",
                "DEF QL(PASSWORD) DESCR('Password resets')",
            ),
            (
                "DEF QL(A) DESCR('https://u:p@h') PUT(ENABLED)",
                "DEF QL(A) DESCR('https://********') PUT(ENABLED)",
            ),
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

    #[test]
    fn errors_outside_a_password_are_kept() {
        for (command, expected) in [
            ("ALTER QMGR KEYRPWD('x') DEADQQ(A)", "did you mean DEADQ?"),
            ("ALTER QMGR KEYRPW('x')", "did you mean KEYRPWD?"),
            ("DEF QL(A) DESCR('A password') PUTT(X)", "did you mean PUT?"),
        ] {
            let error = parse(command).unwrap_err().to_string();
            assert!(error.contains(expected), "{command}: {error}");
        }
    }

    /// Every password here consists of the letter Z and punctuation.
    #[test]
    fn no_form_of_a_password_reaches_an_echo_an_error_or_a_log() {
        let keywords = [
            "KEYRPWD",
            "keyrPwd",
            "KEYRPW",
            "INTIKEY",
            "INIT+\n KEY",
            "X) PASSWD",
        ];
        let values = [
            "('Z')",
            "(Z!Z)",
            "(Z)Z)",
            "(Z(Z)Z)",
            "(Z)Z(Z)",
            "(Z Z)",
            "(Z) Z",
            "(Z;Z)",
            "('Z'Z')",
            "('Z')Z')",
            "('Z';Z')",
            "(\"Z)Z\")",
            "(\u{2018}Z)Z\u{2019})",
            "=Z",
            " Z",
            " 'Z'",
            "[Z]",
            "\u{ff08}Z\u{ff09}",
            "('Z",
            "('Z'Z) +\n Z')",
            "(Z)+\nZ)",
            "() Z",
            " +\n('Z')",
            "('Z-\n Z')",
            "('Z\nZ')",
            "\n('Z')",
            "\nZ",
            "(Z\nZ\nZ)",
            "\t(\tZ)",
            "('Z\u{7}Z')",
        ];
        for before in [
            "ALTER QMGR ",
            "ALTER QMGR DESCR('a) ",
            "DIS QMGR;ALTER QMGR +\n",
        ] {
            for (keyword, value) in keywords.iter().flat_map(|k| values.map(|v| (k, v))) {
                let script = format!("{before}{keyword}{value}");
                let (mut reader, mut report) = (ScriptReader::new(), Report::default());
                let mut commands = vec![script.clone()];
                for line in script.lines() {
                    report.echo(None, line);
                    commands.extend(reader.feed(line).commands.into_iter().flatten());
                }
                let mut shown = report.take();
                for command in commands {
                    shown.push(without_secrets(&command).0);
                    if let Err(error) = parse(&command) {
                        shown.extend(Answer::syntax(&command, &error).lines);
                        shown.extend(error.pointer(&command).map(|(line, _)| line));
                    }
                }
                assert!(!shown.concat().contains('Z'), "{script}\n{shown:#?}");
            }
        }
    }
}
