//! What can follow the beginning of a command, for those who type it.

use ferrymq_objects::{
    AttributeForm, AttributeSpec, Authority, AuthorityObject, ChannelRuleType, ObjectKind,
    RuleChange, channel_rule_attributes, flag_word, queue_manager_attributes,
};

use crate::clauses::{channel_types, noun_kind};
use crate::display_commands::display_noun;
use crate::display_table::shown_words;
use crate::words;

/// What can stand where a command ends so far.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Completion {
    /// Where the word that is begun starts, in bytes.
    pub start: usize,
    /// Words that begin like it, in alphabetical order. One that takes a value ends with its bracket.
    pub candidates: Vec<Candidate>,
    /// The noun whose objects can be named here, as `DISPLAY` has it.
    pub names_of: Option<&'static str>,
}

/// A word that fits.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Candidate {
    /// The word.
    pub text: String,
    /// What it takes, in words; empty if nothing is to be said.
    pub meaning: String,
}

fn word(text: impl Into<String>) -> Candidate {
    Candidate {
        text: text.into(),
        meaning: String::new(),
    }
}

/// Nouns without a name behind them.
const NAMELESS: [&str; 12] = [
    "ARCHIVE", "AUTHREC", "AUTHSERV", "CHINIT", "CMDSERV", "LOG", "PUBSUB", "QMGR", "QMSTATUS",
    "SECURITY", "SYSTEM", "USAGE",
];

/// Words that a command has beside the attributes of an object; a bracket says that a value follows. `*` is any noun.
const MORE_WORDS: &[(&str, &str, &[&str])] = &[
    ("ALTER", "*", &["FORCE"]),
    ("DEFINE", "*", &["LIKE(", "NOREPLACE", "REPLACE"]),
    (
        "DELETE",
        "AUTHREC",
        &["GROUP(", "OBJTYPE(", "PRINCIPAL(", "PROFILE("],
    ),
    (
        "DELETE",
        "QLOCAL",
        &["AUTHREC(", "IGNSTATE(", "NOPURGE", "PURGE"],
    ),
    ("DELETE", "CHANNEL", &["AUTHREC(", "CHLTABLE(", "IGNSTATE("]),
    ("DELETE", "*", &["AUTHREC(", "IGNSTATE("]),
    ("PING", "CHANNEL", &["DATALEN("]),
    ("REFRESH", "SECURITY", &["TYPE("]),
    ("RESET", "CHANNEL", &["SEQNUM("]),
    (
        "RESET",
        "CLUSTER",
        &["ACTION(FORCEREMOVE)", "QMID(", "QMNAME(", "QUEUES("],
    ),
    ("RESOLVE", "CHANNEL", &["ACTION(", "LUWID("]),
    (
        "SET",
        "AUTHREC",
        &[
            "AUTHADD(",
            "AUTHRMV(",
            "GROUP(",
            "OBJTYPE(",
            "PRINCIPAL(",
            "PROFILE(",
        ],
    ),
    ("SET", "CHLAUTH", &["ACTION(", "TYPE("]),
    ("START", "CHANNEL", &["IGNSTATE("]),
    (
        "STOP",
        "CHANNEL",
        &["CONNAME(", "IGNSTATE(", "MODE(", "QMNAME(", "STATUS("],
    ),
];

/// A command as far as it is typed.
#[derive(Debug, Default)]
struct Typed<'a> {
    /// Whole words, and what their brackets hold.
    clauses: Vec<(String, &'a str)>,
    /// The word whose brackets are open.
    inside: Option<String>,
    /// Where the word that is begun starts.
    start: usize,
}

impl<'a> Typed<'a> {
    fn read(text: &'a str) -> Self {
        let mut typed = Self::default();
        let (mut quoted, mut opened) = (false, 0);
        for (at, c) in text.char_indices() {
            let next = at.saturating_add(c.len_utf8());
            match c {
                '\'' => {
                    quoted = !quoted;
                    typed.start = next;
                }
                _ if quoted => {}
                '(' if typed.inside.is_none() => {
                    let keyword = text.get(typed.start..at).unwrap_or_default();
                    let keyword = if keyword.is_empty() {
                        typed.clauses.pop().map(|(k, _)| k).unwrap_or_default()
                    } else {
                        keyword.to_ascii_uppercase()
                    };
                    typed.inside = Some(keyword);
                    (typed.start, opened) = (next, next);
                }
                ')' => {
                    let keyword = typed.inside.take().unwrap_or_default();
                    let value = text.get(opened..at).unwrap_or_default();
                    typed.clauses.push((keyword, value));
                    typed.start = next;
                }
                ' ' | '\t' | ',' | '\n' | '\r' => {
                    let keyword = text.get(typed.start..at).unwrap_or_default();
                    if typed.inside.is_none() && !keyword.is_empty() {
                        typed.clauses.push((keyword.to_ascii_uppercase(), ""));
                    }
                    typed.start = next;
                }
                _ => {}
            }
        }
        typed
    }

    /// What the brackets behind a keyword hold.
    fn value(&self, keyword: &str) -> Option<String> {
        let mut clauses = self.clauses.iter();
        let (_, value) = clauses.find(|(k, _)| k == keyword)?;
        Some(value.trim_matches([' ', '\'']).to_ascii_uppercase())
    }
}

/// What can follow `command`, whose lines are joined. Never an error: where nothing is known nothing is offered.
#[must_use]
pub fn complete(command: &str) -> Completion {
    let typed = Typed::read(command);
    let mut completion = Completion {
        start: typed.start,
        ..Completion::default()
    };
    let begun = command.get(typed.start..).unwrap_or_default();
    let mut clauses = typed.clauses.iter();
    let verb = clauses.next().and_then(|(v, _)| words::verb(v));
    let second = clauses.next().map(|(n, _)| n).or(typed.inside.as_ref());
    let noun = second.and_then(|n| words::noun(n));
    let mut candidates = match (verb, noun, &typed.inside) {
        (None, _, None) if typed.clauses.is_empty() => {
            words::verbs().chain(["END"]).map(word).collect()
        }
        (Some(verb), None, None) if typed.clauses.len() == 1 => {
            words::nouns(verb).into_iter().map(named).collect()
        }
        (Some(_), Some(noun), Some(_)) if typed.clauses.len() == 1 => {
            completion.names_of = Some(noun);
            Vec::new()
        }
        (Some(verb), Some(noun), None) => following(verb, noun, &typed),
        (Some(verb), Some(noun), Some(keyword)) => {
            completion.names_of = names(verb, noun, keyword, &typed);
            let values = values(verb, noun, keyword, &typed);
            values.into_iter().map(|v| word(format!("{v})"))).collect()
        }
        (..) => Vec::new(),
    };
    let begun = begun.to_ascii_uppercase();
    candidates.retain(|c| c.text.starts_with(&begun));
    candidates.sort();
    candidates.dedup_by(|a, b| a.text == b.text);
    completion.candidates = candidates;
    completion
}

/// A noun, with its bracket if a name follows.
fn named(noun: &str) -> Candidate {
    let bracket = if NAMELESS.contains(&noun) { "" } else { "(" };
    word(format!("{noun}{bracket}"))
}

/// The attributes that a command may have for its object, as far as it says what that is.
fn attributes(noun: &str, typed: &Typed<'_>) -> Vec<&'static AttributeSpec> {
    match noun {
        "QMGR" => queue_manager_attributes().collect(),
        "CHANNEL" => {
            let of_type = typed.value("CHLTYPE");
            let kind = of_type.and_then(|t| ObjectKind::from_type_word(&t));
            let kind = kind.filter(|k| k.channel_type().is_some());
            kind.map(ObjectKind::attributes).unwrap_or_default()
        }
        "CHLAUTH" => {
            let of_type = typed.value("TYPE");
            let of_type = of_type.and_then(|t| ChannelRuleType::from_type_word(&t));
            channel_rule_attributes(of_type).collect()
        }
        _ => noun_kind(noun)
            .map(ObjectKind::attributes)
            .unwrap_or_default(),
    }
}

/// Words that can follow the name of the object.
fn following(verb: &str, noun: &'static str, typed: &Typed<'_>) -> Vec<Candidate> {
    let is_given = |c: &Candidate| {
        let keyword = c.text.trim_end_matches('(');
        typed.clauses.iter().skip(2).any(|(k, _)| k == keyword)
    };
    let mut found = Vec::new();
    if verb == "DISPLAY" {
        if words::nouns(verb).contains(&noun) && is_displayed(noun) {
            let of_noun = shown_words(display_noun(noun)).into_iter();
            found.extend(of_noun.map(|w| match w {
                "WHERE" | "MATCH" | "EFFECTIVE" if (noun, w) != ("QUOTA", "MATCH") => {
                    word(format!("{w}("))
                }
                _ => word(w),
            }));
        }
        found.retain(|c| !is_given(c) && (c.text != "CLUSINFO" || noun == "QUEUE"));
        return found;
    }
    let takes_attributes = matches!((verb, noun), ("DEFINE" | "ALTER", _) | ("SET", "CHLAUTH"));
    if takes_attributes {
        for spec in attributes(noun, typed).into_iter().filter(|s| s.settable) {
            if spec.form == AttributeForm::Flag {
                let both = [true, false].map(|on| word(flag_word(spec.keyword, on)));
                found.extend(both);
            } else {
                found.push(Candidate {
                    text: format!("{}(", spec.keyword),
                    meaning: spec.form.allowed(),
                });
            }
        }
        if noun == "CHANNEL" {
            found.push(word("CHLTYPE("));
        }
    }
    let mut more = MORE_WORDS.iter().filter(|(v, _, _)| *v == verb);
    let words = more.find(|(_, n, _)| *n == noun || *n == "*");
    found.extend(
        words
            .into_iter()
            .flat_map(|(.., w)| w.iter().copied().map(word)),
    );
    found.retain(|c| !is_given(c));
    found
}

/// Nouns whose `DISPLAY` we have.
fn is_displayed(noun: &str) -> bool {
    noun_kind(noun).is_some()
        || matches!(
            noun,
            "CHANNEL" | "CHLAUTH" | "CHSTATUS" | "QMGR" | "QSTATUS" | "QUEUE"
        )
}

/// The form of an attribute's value.
fn form(noun: &str, keyword: &str, typed: &Typed<'_>) -> Option<AttributeForm> {
    let mut specs = attributes(noun, typed).into_iter();
    specs.find(|s| s.is(keyword)).map(|s| s.form)
}

/// Whose names a value can be.
fn names(verb: &str, noun: &'static str, keyword: &str, typed: &Typed<'_>) -> Option<&'static str> {
    if (verb, keyword) == ("DEFINE", "LIKE") {
        return Some(noun);
    }
    let form = form(noun, keyword, typed)?;
    let all = [
        (AttributeForm::QueueName, "QUEUE"),
        (AttributeForm::ProcessName, "PROCESS"),
    ];
    let mut all = all.into_iter();
    all.find(|(f, _)| *f == form).map(|(_, noun)| noun)
}

/// The values that a word can have, where they are words.
fn values(verb: &str, noun: &str, keyword: &str, typed: &Typed<'_>) -> Vec<&'static str> {
    match (verb, noun, keyword) {
        (_, "CHANNEL", "CHLTYPE") => channel_types().collect(),
        ("DELETE", "CHANNEL", "CHLTABLE") => vec!["CLNTTAB", "QMGRTAB"],
        ("SET" | "DISPLAY", "CHLAUTH", "TYPE") => ChannelRuleType::ALL
            .map(ChannelRuleType::type_word)
            .to_vec(),
        ("SET", "CHLAUTH", "ACTION") => RuleChange::ALL.map(RuleChange::type_word).to_vec(),
        (_, "AUTHREC", "OBJTYPE") => AuthorityObject::ALL
            .map(AuthorityObject::type_word)
            .to_vec(),
        ("SET", "AUTHREC", "AUTHADD" | "AUTHRMV") => Authority::words().collect(),
        ("REFRESH", "SECURITY", "TYPE") => vec!["AUTHSERV", "CONNAUTH", "SSL"],
        ("RESOLVE", "CHANNEL", "ACTION") => vec!["BACKOUT", "COMMIT"],
        ("STOP", "CHANNEL", "MODE") => vec!["FORCE", "QUIESCE", "TERMINATE"],
        ("STOP", "CHANNEL", "STATUS") => vec!["INACTIVE", "STOPPED"],
        ("DELETE", _, "AUTHREC" | "IGNSTATE") | ("START" | "STOP", "CHANNEL", "IGNSTATE") => {
            vec!["NO", "YES"]
        }
        ("DEFINE" | "ALTER" | "SET", ..) => match form(noun, keyword, typed) {
            Some(
                AttributeForm::Words(words)
                | AttributeForm::WordList(words)
                | AttributeForm::NumberOrWords { words, .. },
            ) => words.to_vec(),
            Some(AttributeForm::NumberOr { word, .. }) => vec![word],
            _ => Vec::new(),
        },
        _ => Vec::new(),
    }
}
