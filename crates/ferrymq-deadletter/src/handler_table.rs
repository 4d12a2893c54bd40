//! Rules tables of IBM MQ's dead-letter queue handler, `runmqdlq`. Source: IBM MQ, "The DLQ handler rules table".

use core::time::Duration;

use ferrymq_types::{QueueManagerName, QueueName};

use crate::{Code, Conditions, Subject};

/// Longest table, in bytes.
pub const TABLE_LENGTH_MAX: usize = 1024 * 1024;

/// What a table says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HandlerTable {
    /// `INPUTQ`: the queue where the messages are; `None` is the dead-letter queue of the queue manager.
    pub input_queue: Option<QueueName>,
    /// `INPUTQM`.
    pub input_queue_manager: Option<QueueManagerName>,
    /// `RETRYINT`: the time between two attempts. Default 60 seconds.
    pub retry_interval: Duration,
    /// `WAIT`.
    pub wait: Wait,
    /// The rules, in their order; there is at least one.
    pub rules: Vec<HandlerRule>,
}

/// What a handler does when there is nothing to do. `WAIT`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Wait {
    /// `YES`: it waits for messages.
    #[default]
    Always,
    /// `NO`: it ends.
    Never,
    /// It ends if none comes for so long.
    For(Duration),
}

/// A rule of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HandlerRule {
    /// The line where it begins.
    pub line: usize,
    /// Which messages it is for.
    pub conditions: Conditions,
    /// `ACTION`.
    pub action: HandlerAction,
    /// `RETRY`: how often it is tried before the next rule that fits has its turn. Default 1.
    pub attempts: u32,
}

/// What a rule does with a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HandlerAction {
    /// `DISCARD`: it is removed.
    Discard,
    /// `IGNORE`: it stays.
    Ignore,
    /// `RETRY`: it goes back to the queue for which it was.
    Retry,
    /// `FWD`.
    Forward {
        /// `FWDQ`.
        queue: Target,
        /// `FWDQM`; `None` is the queue manager where the handler works.
        queue_manager: Option<Target>,
        /// `HEADER`: whether it keeps its dead-letter header. Default `YES`.
        header: bool,
    },
}

/// A name, or where a message has one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    /// This one.
    Named(String),
    /// `&DESTQ`, `&DESTQM`: that for which the message was.
    Destination,
    /// `&REPLYQ`, `&REPLYQM`: that where replies to it go.
    Reply,
}

/// A table that cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {what}")]
pub struct TableError {
    /// The line, from 1 on.
    pub line: usize,
    /// What is wrong.
    pub what: String,
}

impl HandlerTable {
    /// Reads a table.
    ///
    /// # Errors
    /// The first line that cannot be meant, and why.
    pub fn read(text: &str) -> Result<Self, TableError> {
        let fail = |line, what: &str| {
            let what = what.to_owned();
            Err(TableError { line, what })
        };
        if text.len() > TABLE_LENGTH_MAX {
            return fail(1, "the table is longer than 1 MiB");
        }
        let mut table = Self {
            input_queue: None,
            input_queue_manager: None,
            retry_interval: Duration::from_mins(1),
            wait: Wait::default(),
            rules: Vec::new(),
        };
        for (number, (line, entry)) in entries(text)?.into_iter().enumerate() {
            let pairs = pairs(&entry).map_err(|what| TableError { line, what })?;
            let is_control = pairs
                .iter()
                .any(|(keyword, _)| CONTROL.contains(&&**keyword));
            let read = match (is_control, number) {
                (true, 0) => table.control(&pairs),
                (true, _) => {
                    Err("INPUTQ, INPUTQM, RETRYINT and WAIT must precede the first rule".to_owned())
                }
                (false, _) => rule(line, &pairs).map(|rule| table.rules.push(rule)),
            };
            read.map_err(|what| TableError { line, what })?;
        }
        if table.rules.is_empty() {
            let last = text.lines().count().max(1);
            return fail(last, "the table has no rule");
        }
        Ok(table)
    }

    fn control(&mut self, pairs: &[(String, String)]) -> Result<(), String> {
        for (keyword, value) in pairs {
            let bad = |expected: &str| format!("{keyword}({}) is not {expected}", excerpt(value));
            match (keyword.as_str(), value.trim()) {
                ("INPUTQ", "") => self.input_queue = None,
                ("INPUTQ", name) => {
                    let name = QueueName::new(name).map_err(|_| bad("the name of a queue"))?;
                    self.input_queue = Some(name);
                }
                ("INPUTQM", "") => self.input_queue_manager = None,
                ("INPUTQM", name) => {
                    let name = QueueManagerName::new(name);
                    self.input_queue_manager =
                        Some(name.map_err(|_| bad("the name of a queue manager"))?);
                }
                ("RETRYINT", value) => {
                    let seconds = positive(value).ok_or_else(|| bad("1 to 999999999 seconds"))?;
                    self.retry_interval = Duration::from_secs(seconds.into());
                }
                ("WAIT", "YES") => self.wait = Wait::Always,
                ("WAIT", "NO" | "0") => self.wait = Wait::Never,
                ("WAIT", value) => {
                    let seconds = positive(value).ok_or_else(|| bad("YES, NO or seconds"))?;
                    self.wait = Wait::For(Duration::from_secs(seconds.into()));
                }
                _ => {
                    return Err(format!(
                        "{keyword} cannot be combined with {}",
                        CONTROL.join(", ")
                    ));
                }
            }
        }
        Ok(())
    }

    /// The first rule that fits a message, from one on.
    #[must_use]
    pub fn rule_for(&self, subject: &Subject<'_>, from: usize) -> Option<(usize, &HandlerRule)> {
        let rules = self.rules.iter().enumerate().skip(from);
        rules
            .into_iter()
            .find(|(_, rule)| rule.conditions.fit(subject))
    }
}

/// Characters of a word that an error message repeats.
const EXCERPT_LENGTH: usize = 60;

/// Keywords of one entry; there are fewer than this.
const KEYWORDS_MAX: usize = 32;

/// Keywords of the control data.
const CONTROL: [&str; 4] = ["INPUTQ", "INPUTQM", "RETRYINT", "WAIT"];

fn positive(text: &str) -> Option<u32> {
    let number = text
        .bytes()
        .all(|b| b.is_ascii_digit())
        .then(|| text.parse().ok())?;
    number.filter(|n| (1..=999_999_999).contains(n))
}

/// Lines that belong together, each with the number of its first one. `+` at the end of a line goes on with the first character that
/// is no blank, `-` with the first one.
fn entries(text: &str) -> Result<Vec<(usize, String)>, TableError> {
    let mut entries: Vec<(usize, String)> = Vec::new();
    let mut goes_on = None;
    for (line, number) in text.lines().zip(1..) {
        if line.starts_with('*') || line.trim().is_empty() {
            continue;
        }
        let line = match goes_on {
            Some('+') => line.trim_start(),
            Some(_) | None => line,
        };
        let end = line.trim_end();
        let next = end.chars().next_back().filter(|c| ['+', '-'].contains(c));
        let line = next.map_or(line, |c| end.strip_suffix(c).unwrap_or(end));
        match (goes_on, entries.last_mut()) {
            (Some(_), Some((_, entry))) => entry.push_str(line),
            _ => entries.push((number, line.to_owned())),
        }
        goes_on = next;
    }
    if let (Some(mark), Some((line, _))) = (goes_on, entries.last()) {
        let what =
            format!("the entry ends in `{mark}`, but no line follows; the file may be cut off");
        return Err(TableError { line: *line, what });
    }
    Ok(entries)
}

/// The beginning of a word, for an error message.
fn excerpt(text: &str) -> String {
    match text.char_indices().nth(EXCERPT_LENGTH) {
        Some((end, _)) => format!("{}...", text.split_at(end).0),
        None => text.to_owned(),
    }
}

/// Refuses a name or pattern that can match nothing: the rule would be skipped, and a later one might discard the message.
fn check_value(keyword: &str, value: &str) -> Result<(), String> {
    let (length_max, is_name, is_pattern) = match keyword {
        "DESTQ" | "REPLYQ" => (QueueName::FULL_LENGTH_MAX, true, true),
        "DESTQM" | "REPLYQM" => (QueueName::LENGTH_MAX, true, true),
        "FWDQ" if ["&DESTQ", "&REPLYQ"].contains(&value.trim()) => return Ok(()),
        "FWDQM" if ["&DESTQM", "&REPLYQM"].contains(&value.trim()) => return Ok(()),
        "FWDQ" => (QueueName::FULL_LENGTH_MAX, true, false),
        "FWDQM" => (QueueName::LENGTH_MAX, true, false),
        "APPLIDAT" => (32, false, true),
        "APPLNAME" => (28, false, true),
        "USERID" => (12, false, true),
        "FORMAT" => (8, false, true),
        _ => return Ok(()),
    };
    let value = if is_pattern {
        value.trim_end()
    } else {
        value.trim()
    };
    let shown = excerpt(value);
    let signs = if keyword.ends_with('Q') {
        "./_%-:"
    } else {
        "./_%"
    };
    let is_valid =
        |c: char| c.is_ascii_alphanumeric() || signs.contains(c) || is_pattern && "*?".contains(c);
    let name = value.strip_suffix(";POISON").unwrap_or(value);
    if is_name && let Some(c) = name.chars().find(|c| !is_valid(*c)) {
        return Err(format!(
            "{keyword}({shown}): {c:?} cannot be part of a name (A-Z a-z 0-9 . / _ %)"
        ));
    }
    if name.chars().filter(|c| *c != '*').count() > length_max {
        return Err(format!(
            "{keyword}({shown}) is longer than {length_max} characters"
        ));
    }
    Ok(())
}

/// Keywords, in upper case, and their values.
fn pairs(entry: &str) -> Result<Vec<(String, String)>, String> {
    let mut pairs: Vec<(String, String)> = Vec::new();
    let is_separator = |c: char| c.is_whitespace() || c == ',';
    let mut rest = entry.trim_start_matches(is_separator);
    while !rest.is_empty() {
        let end = rest
            .find(|c: char| !c.is_ascii_alphanumeric())
            .unwrap_or(rest.len());
        let (keyword, after) = rest.split_at(end);
        let Some(value) = after.trim_start().strip_prefix('(') else {
            return Err(format!(
                "a keyword with its value in brackets was expected at {:?}",
                excerpt(rest)
            ));
        };
        let keyword = excerpt(keyword).to_ascii_uppercase();
        if value.trim_start().starts_with([
            '"', '\u{2018}', '\u{2019}', '\u{201c}', '\u{201d}', '\u{201e}',
        ]) {
            return Err(format!(
                "the value of {keyword} must be in single quotes (') or none"
            ));
        }
        if pairs.len() >= KEYWORDS_MAX {
            return Err(format!("the entry has more than {KEYWORDS_MAX} keywords"));
        }
        let (value, after) =
            value_of(value).ok_or_else(|| format!("{keyword}( has no closing parenthesis"))?;
        if pairs.iter().any(|(other, _)| *other == keyword) {
            return Err(format!("{keyword} is given twice"));
        }
        pairs.push((keyword, value));
        rest = after.trim_start_matches(is_separator);
    }
    Ok(pairs)
}

/// What is in brackets up to `)`, and what follows. Without apostrophes it is in upper case.
fn value_of(text: &str) -> Option<(String, &str)> {
    let text = text.trim_start();
    let Some(mut quoted) = text.strip_prefix('\'') else {
        let (value, after) = text.split_once(')')?;
        return Some((value.trim().to_uppercase(), after));
    };
    let mut value = String::new();
    loop {
        let (part, after) = quoted.split_once('\'')?;
        value.push_str(part);
        let Some(more) = after.strip_prefix('\'') else {
            return Some((value, after.trim_start().strip_prefix(')')?));
        };
        value.push('\'');
        quoted = more;
    }
}

/// A pattern; `*` alone asks for nothing.
fn pattern(value: &str) -> Option<String> {
    let value = value.trim_end();
    (value != "*").then(|| value.to_owned())
}

fn rule(line: usize, pairs: &[(String, String)]) -> Result<HandlerRule, String> {
    let mut conditions = Conditions::default();
    let (mut action, mut attempts, mut header) = (None, 1, true);
    let (mut queue, mut queue_manager) = (None, None);
    for (keyword, value) in pairs {
        let bad = |expected: &str| format!("{keyword}({}) is not {expected}", excerpt(value));
        check_value(keyword, value)?;
        let code = |code: Code| match value.trim() {
            "*" => Ok(None),
            text => match code.read(text) {
                Some(number) => Ok(Some(number)),
                None => Err(bad(&format!(
                    "a number or a constant such as {}",
                    code.example()
                ))),
            },
        };
        match keyword.as_str() {
            "APPLIDAT" => conditions.application_identity_data = pattern(value),
            "APPLNAME" => conditions.application_name = pattern(value),
            "APPLTYPE" => conditions.application_type = code(Code::ApplicationType)?,
            "DESTQ" => conditions.origin_queue = pattern(value),
            "DESTQM" => conditions.origin_queue_manager = pattern(value),
            "FEEDBACK" => conditions.feedback = code(Code::Reason)?,
            "FORMAT" => conditions.format = pattern(value),
            "MSGTYPE" => conditions.message_type = code(Code::MessageType)?,
            "PERSIST" => conditions.persistence = code(Code::Persistence)?,
            "REASON" => conditions.reason = code(Code::Reason)?,
            "REPLYQ" => conditions.reply_queue = pattern(value),
            "REPLYQM" => conditions.reply_queue_manager = pattern(value),
            "USERID" => conditions.user = pattern(value),
            "ACTION" => action = Some(value.trim()),
            "FWDQ" => queue = target(value, "&DESTQ", "&REPLYQ"),
            "FWDQM" => queue_manager = target(value, "&DESTQM", "&REPLYQM"),
            "HEADER" => {
                header = match value.trim() {
                    "YES" => true,
                    "NO" => false,
                    _ => return Err(bad("YES or NO")),
                }
            }
            "PUTAUT" if value.trim() == "DEF" => {}
            "PUTAUT" if value.trim() == "CTX" => {
                return Err("PUTAUT(CTX) cannot be enforced, because messages move with the authority of the user who runs the table; remove it".to_owned());
            }
            "PUTAUT" => return Err(bad("DEF")),
            "RETRY" => {
                attempts = positive(value.trim()).ok_or_else(|| bad("1 to 999999999"))?;
            }
            _ => return Err(format!("{keyword} is not a valid rule keyword")),
        }
    }
    let action = match action {
        Some("DISCARD") => HandlerAction::Discard,
        Some("IGNORE") => HandlerAction::Ignore,
        Some("RETRY") => HandlerAction::Retry,
        Some("FWD") => HandlerAction::Forward {
            queue: queue.take().ok_or("ACTION(FWD) needs FWDQ")?,
            queue_manager: queue_manager.take(),
            header,
        },
        Some(other) => {
            return Err(format!(
                "ACTION({}) is not DISCARD, IGNORE, RETRY or FWD",
                excerpt(other)
            ));
        }
        None => return Err("the rule has no ACTION".to_owned()),
    };
    if queue.is_some() || queue_manager.is_some() {
        return Err("FWDQ and FWDQM require ACTION(FWD)".to_owned());
    }
    Ok(HandlerRule {
        line,
        conditions,
        action,
        attempts,
    })
}

fn target(value: &str, destination: &str, reply: &str) -> Option<Target> {
    match value.trim() {
        "" => None,
        name if name == destination => Some(Target::Destination),
        name if name == reply => Some(Target::Reply),
        name => Some(Target::Named(name.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use ferrymq_types::MessageDescriptor;

    use super::*;

    /// The example of IBM's documentation in its shape, with our names.
    const TABLE: &str = "\
*************************************************************************
*      A table as sites have it                                         *
*************************************************************************
inputqm(QM1) inputq(' ') +
  RETRYINT(30), WAIT(NO)

";

    const RULES: &str = "\
* The queue is full: it has time.
REASON(MQRC_Q_FULL) ACTION(RETRY) RETRY(5)
REASON(MQRC_PUT_INHIBITED) ACTION(RETRY) RETRY(5)

DESTQM(bob.com) REPLYQ(?*) +
   ACTION(FWD) FWDQ(&REPLYQ) FWDQM(&REPLYQM)
PERSIST(MQPER_NOT_PERSISTENT) ACTION(DISCARD)
USERID('it''s') APPLNAME('ABC+
   D') ACTION (FWD) FWDQ ( 'parked' ) HEADER(NO)
APPLNAME('ABC-
   D') ACTION(IGNORE)
ACTION(FWD) FWDQ(REALLY.DEAD) HEADER(YES)
";

    #[test]
    fn a_table_as_sites_have_it_is_read() {
        let text = TABLE.to_owned() + RULES;
        let table = HandlerTable::read(&text).unwrap();
        assert_eq!(table.input_queue, None);
        assert_eq!(table.input_queue_manager.as_ref().unwrap().as_str(), "QM1");
        assert_eq!(table.retry_interval, Duration::from_secs(30));
        assert_eq!(table.wait, Wait::Never);
        let lines: Vec<usize> = table.rules.iter().map(|rule| rule.line).collect();
        assert_eq!(lines, [8, 9, 11, 13, 14, 16, 18]);
        assert_eq!(table.rules[0].attempts, 5);
        assert_eq!(table.rules[0].conditions.reason, Some(2053));
        assert_eq!(
            table.rules[2].action,
            HandlerAction::Forward {
                queue: Target::Reply,
                queue_manager: Some(Target::Reply),
                header: true
            }
        );
        let names = [4, 5].map(|n| table.rules[n].conditions.application_name.clone().unwrap());
        assert_eq!(names, ["ABCD", "ABC   D"]);
        assert_eq!(table.rules[4].conditions.user.as_deref(), Some("it's"));
        let HandlerAction::Forward { queue, header, .. } = &table.rules[4].action else {
            panic!("{table:?}");
        };
        assert_eq!(
            (queue, header),
            (&Target::Named("parked".to_owned()), &false)
        );
    }

    #[test]
    fn rules_have_their_turn_in_their_order() {
        let table = HandlerTable::read(RULES).unwrap();
        let descriptor = MessageDescriptor::default();
        let subject = Subject {
            operation: "",
            origin_queue: "ORDERS",
            origin_queue_manager: "QM1",
            reason: 2053,
            cause: "",
            format: "MQSTR",
            descriptor: &descriptor,
        };
        let mut turns = Vec::new();
        let mut from = 0;
        while let Some((number, _)) = table.rule_for(&subject, from) {
            turns.push(number);
            from = number + 1;
        }
        assert_eq!(turns, [0, 3, 6]);
    }

    #[test]
    fn what_cannot_be_meant_is_refused_with_its_line() {
        for (text, expected) in [
            ("", "line 1: the table has no rule"),
            ("* nothing\n\n", "line 2: the table has no rule"),
            ("INPUTQ(Q)", "line 1: the table has no rule"),
            ("\nREASON(MQRC_Q_FULL)", "line 2: the rule has no ACTION"),
            (
                "ACTION(SEND)",
                "line 1: ACTION(SEND) is not DISCARD, IGNORE, RETRY or FWD",
            ),
            ("ACTION(FWD)", "line 1: ACTION(FWD) needs FWDQ"),
            ("ACTION(FWD) FWDQ(' ')", "line 1: ACTION(FWD) needs FWDQ"),
            (
                "ACTION(RETRY) FWDQ(Q)",
                "line 1: FWDQ and FWDQM require ACTION(FWD)",
            ),
            (
                "ACTION(RETRY) ACTION(RETRY)",
                "line 1: ACTION is given twice",
            ),
            (
                "ACTION(RETRY) RETRY(0)",
                "line 1: RETRY(0) is not 1 to 999999999",
            ),
            ("ACTION(RETRY", "line 1: ACTION( has no closing parenthesis"),
            (
                "USERID('x) ACTION(RETRY)",
                "line 1: USERID( has no closing parenthesis",
            ),
            (
                "ACTION(RETRY)\nWAIT(NO)",
                "line 2: INPUTQ, INPUTQM, RETRYINT and WAIT must precede the first rule",
            ),
            (
                "WAIT(NO) ACTION(RETRY)",
                "line 1: ACTION cannot be combined with INPUTQ, INPUTQM, RETRYINT, WAIT",
            ),
            (
                "REASON(MQRC_NONSENSE) ACTION(RETRY)",
                "line 1: REASON(MQRC_NONSENSE) is not a number or a constant such as MQRC_Q_FULL",
            ),
            (
                "ü ACTION(RETRY)",
                "line 1: a keyword with its value in brackets was expected at \"ü ACTION(RETRY)\"",
            ),
        ] {
            let error = HandlerTable::read(text).unwrap_err();
            assert_eq!(error.to_string(), expected, "{text}");
        }
    }

    #[test]
    fn a_rule_that_is_cut_off_or_can_match_nothing_is_refused() {
        for (rule, cause) in [
            ("ACTION(DISCARD) +", "cut off"),
            ("ACTION(DISCARD) -\n* end", "cut off"),
            ("DESTQ(\"CARGO\") ACTION(IGNORE)", "single quotes"),
            ("USERID(\u{2018}a\u{2019}) ACTION(IGNORE)", "single quotes"),
            ("DESTQ(A, B) ACTION(IGNORE)", "part of a name"),
            ("ACTION(FWD) FWDQ(A*)", "part of a name"),
            ("ACTION(FWD) FWDQ(&DESTQM)", "part of a name"),
            ("FORMAT(MQFMT_STRING) ACTION(IGNORE)", "longer than 8"),
        ] {
            let error = HandlerTable::read(&format!("WAIT(NO)\n{rule}\n")).unwrap_err();
            assert!(
                error.line == 2 && error.what.contains(cause),
                "{rule}: {error}"
            );
        }
    }

    #[test]
    fn an_error_repeats_only_the_beginning_of_a_long_word() {
        let word = "X".repeat(900_000);
        for shape in [
            "#",
            "#(A)",
            "#(",
            "ACTION(#)",
            "REASON(#)",
            "DESTQ(#)",
            "WAIT(#)",
            "WAIT(NO) #(A)",
        ] {
            let error = HandlerTable::read(&shape.replace('#', &word)).unwrap_err();
            assert!(
                error.what.contains("XXX...") && error.what.len() < 200,
                "{shape}"
            );
        }
    }

    proptest::proptest! {
        #[test]
        fn no_text_makes_it_panic(text in "[-+*' ,()\n&?A-Zaü0-9]{0,80}") {
            drop(HandlerTable::read(&text));
        }
    }
}
