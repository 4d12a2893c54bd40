//! Reads the values of clauses. The parsers of all commands share it.

use core::str::FromStr;

use ferrymq_objects::{
    AttributeForm, AttributeProblem, AttributeSpec, AttributeValue, Attributes, KeptName,
    ObjectKind, RedeliveryPattern, flag_switched_off,
};
use ferrymq_types::{ChannelName, NameError, ObjectName, QueueName};

use crate::error::SyntaxError;
use crate::lex::{Clause, Item};
use crate::statement::Statement;

/// The clauses that are not read yet.
pub(crate) struct Clauses {
    pub(crate) clauses: std::vec::IntoIter<Clause>,
}

impl Iterator for Clauses {
    type Item = Clause;
    fn next(&mut self) -> Option<Clause> {
        self.clauses.next()
    }
}

impl Clauses {
    /// Checks that only these keywords follow, each at most once.
    pub(crate) fn among(
        self,
        command: &str,
        keywords: &[&'static str],
    ) -> Result<Given, SyntaxError> {
        let mut given = Given(Vec::new());
        for clause in self {
            if !keywords.contains(&clause.keyword.as_str()) {
                let error = wrong(&clause, format!("not a keyword of {command}"));
                return Err(error.suggest(keywords.iter().copied()));
            }
            if given.get(&clause.keyword).is_some() {
                return Err(repeated(&clause));
            }
            given.0.push(clause);
        }
        Ok(given)
    }

    /// The value of the only keyword that `command` has, if it is given.
    pub(crate) fn only<T>(
        self,
        command: &str,
        keyword: &'static str,
        read: impl Fn(&Clause) -> Result<T, SyntaxError>,
    ) -> Result<Option<T>, SyntaxError> {
        self.among(command, &[keyword])?.read(keyword, read)
    }

    pub(crate) fn none_left(mut self) -> Result<(), SyntaxError> {
        match self.next() {
            None => Ok(()),
            Some(clause) => Err(wrong(&clause, "unexpected text after the command")),
        }
    }
}

/// The clauses of a command that has a fixed set of keywords.
pub(crate) struct Given(Vec<Clause>);

impl Given {
    pub(crate) fn get(&self, keyword: &str) -> Option<&Clause> {
        self.0.iter().find(|it| it.keyword == keyword)
    }

    /// The value of a keyword, if it is given.
    pub(crate) fn read<T>(
        &self,
        keyword: &str,
        read: impl FnOnce(&Clause) -> Result<T, SyntaxError>,
    ) -> Result<Option<T>, SyntaxError> {
        self.get(keyword).map(read).transpose()
    }

    /// The clause of one of two keywords that exclude each other.
    pub(crate) fn either(&self, keywords: [&str; 2]) -> Result<Option<&Clause>, SyntaxError> {
        let mut found = self
            .0
            .iter()
            .filter(|it| keywords.contains(&it.keyword.as_str()));
        match (found.next(), found.next()) {
            (_, Some(second)) => Err(repeated(second)),
            (first, None) => Ok(first),
        }
    }
}

pub(crate) fn repeated(clause: &Clause) -> SyntaxError {
    wrong(clause, "given more than once")
}

/// The error of a command that lacks `what`. `noun` is its second clause.
pub(crate) fn required(noun: &Clause, what: &str) -> SyntaxError {
    SyntaxError::at(noun.end, "", format!("{what} is required"))
}

pub(crate) fn wrong(clause: &Clause, message: impl Into<String>) -> SyntaxError {
    SyntaxError::at(clause.end, &clause.keyword, message)
}

/// The one value of a clause.
pub(crate) fn value(clause: &Clause) -> Result<&Item, SyntaxError> {
    match clause.items.as_deref() {
        Some([item]) => Ok(item),
        Some([]) => Err(wrong(clause, "the parentheses are empty")),
        Some([_, second, ..]) => Err(SyntaxError::at(
            second.end,
            &second.text,
            format!(
                "{} takes one value; spaces and commas need single quotes",
                clause.keyword
            ),
        )),
        None => Err(wrong(
            clause,
            format!("{} needs a value in parentheses", clause.keyword),
        )),
    }
}

/// The values of a clause that may have several.
pub(crate) fn several(clause: &Clause) -> Result<&[Item], SyntaxError> {
    let message = || format!("{} needs values in parentheses", clause.keyword);
    clause
        .items
        .as_deref()
        .filter(|items| !items.is_empty())
        .ok_or_else(|| wrong(clause, message()))
}

pub(crate) fn no_value(clause: &Clause) -> Result<(), SyntaxError> {
    if clause.items.is_some() {
        Err(wrong(clause, format!("{} takes no value", clause.keyword)))
    } else {
        Ok(())
    }
}

pub(crate) fn bad_name(item: &Item, error: &NameError) -> SyntaxError {
    SyntaxError::at(item.end, &item.text, error.to_string())
}

/// The one value of a clause, as text.
pub(crate) fn text_of(clause: &Clause) -> Result<String, SyntaxError> {
    Ok(value(clause)?.text.clone())
}

/// The one value of a clause, as the name of a queue, a channel or the like.
pub(crate) fn name_of<N: FromStr<Err = NameError>>(clause: &Clause) -> Result<N, SyntaxError> {
    let item = value(clause)?;
    item.text.parse().map_err(|e| bad_name(item, &e))
}

/// The name of an object of the noun.
pub(crate) fn object_name(noun: &str, clause: &Clause) -> Result<String, SyntaxError> {
    match noun {
        "CHANNEL" => name_of::<ChannelName>(clause).map(|n| n.to_string()),
        "REDELIVERY" => redelivery_pattern(clause),
        _ => match noun_kind(noun) {
            Some(ObjectKind::Kept(kind)) => {
                let item = value(clause)?;
                let name = KeptName::new(kind, &item.text).map_err(|e| bad_name(item, &e))?;
                Ok(name.as_str().to_owned())
            }
            Some(kind) if !kind.is_queue() => name_of::<ObjectName>(clause).map(|n| n.to_string()),
            Some(_) | None => name_of::<QueueName>(clause).map(|n| n.to_string()),
        },
    }
}

/// A pattern for names of queues.
pub(crate) fn redelivery_pattern(clause: &Clause) -> Result<String, SyntaxError> {
    let item = value(clause)?;
    RedeliveryPattern::new(&item.text)
        .map(|p| p.to_string())
        .map_err(|e| SyntaxError::at(item.end, &item.text, e.to_string()))
}

/// The value of `YES` or `NO`.
pub(crate) fn yes_no(clause: &Clause) -> Result<bool, SyntaxError> {
    let item = value(clause)?;
    match item.text.to_ascii_uppercase().as_str() {
        "YES" => Ok(true),
        "NO" => Ok(false),
        _ => Err(SyntaxError::at(item.end, &item.text, "expected YES, NO")),
    }
}

/// One of a fixed set of words.
pub(crate) fn choice<T: Copy>(
    clause: &Clause,
    all: &[T],
    word: impl Fn(T) -> &'static str,
) -> Result<T, SyntaxError> {
    let item = value(clause)?;
    let given = item.text.to_ascii_uppercase();
    all.iter()
        .copied()
        .find(|v| word(*v) == given)
        .ok_or_else(|| {
            let allowed: Vec<&str> = all.iter().map(|v| word(*v)).collect();
            let message = format!("expected {}", allowed.join(", "));
            SyntaxError::at(item.end, &item.text, message).suggest(allowed)
        })
}

/// One of these words.
pub(crate) fn word_of(clause: &Clause, all: &[&'static str]) -> Result<&'static str, SyntaxError> {
    choice(clause, all, core::convert::identity)
}

/// Sets a slot that may be set once.
pub(crate) fn once<T>(slot: &mut Option<T>, clause: &Clause, value: T) -> Result<(), SyntaxError> {
    if slot.is_some() {
        return Err(repeated(clause));
    }
    *slot = Some(value);
    Ok(())
}

/// The kind that a queue noun means.
pub(crate) fn queue_kind(noun: &str) -> Option<ObjectKind> {
    ObjectKind::from_type_word(noun).filter(|k| k.is_queue())
}

/// The kind that a noun means by itself: all but `CHANNEL`.
pub(crate) fn noun_kind(noun: &str) -> Option<ObjectKind> {
    ObjectKind::from_type_word(noun).filter(|k| k.channel_type().is_none())
}

/// The values of `CHLTYPE`.
pub(crate) fn channel_types() -> impl Iterator<Item = &'static str> {
    ObjectKind::ALL
        .into_iter()
        .filter_map(ObjectKind::channel_type)
}

/// The kind that `CHLTYPE` names. The inner error describes a type that only IBM MQ has.
pub(crate) fn channel_type(clause: &Clause) -> Result<Result<ObjectKind, String>, SyntaxError> {
    let item = value(clause)?;
    let word = item.text.to_ascii_uppercase();
    if let Some(kind) = ObjectKind::from_type_word(&word).filter(|k| k.channel_type().is_some()) {
        return Ok(Ok(kind));
    }
    if word == "MQTT" {
        return Ok(Err(format!("CHLTYPE({word})")));
    }
    let words: Vec<&str> = channel_types().collect();
    let message = format!("not a channel type: expected {}", words.join(", "));
    Err(SyntaxError::at(item.end, &item.text, message).suggest(words))
}

/// Transports that IBM MQ has and we do not. Source: IBM MQ, "DEFINE CHANNEL", "DEFINE LISTENER".
const OTHER_TRANSPORTS: [&str; 5] = ["DECNET", "LU62", "NETBIOS", "SPX", "UDP"];

/// Collects attributes; remembers the first that we do not have.
pub(crate) struct Collector {
    attributes: Attributes,
    not_supported: Option<String>,
    of: String,
}

impl Collector {
    pub(crate) fn new(of: String) -> Self {
        Self {
            attributes: Attributes::new(),
            not_supported: None,
            of,
        }
    }

    /// Reads one attribute. `find` is the table, `candidates` its words.
    pub(crate) fn read(
        &mut self,
        clause: &Clause,
        find: impl Fn(&str) -> Result<&'static AttributeSpec, AttributeProblem>,
        candidates: impl FnOnce() -> Vec<&'static str>,
    ) -> Result<(), SyntaxError> {
        let keyword = clause.keyword.as_str();
        let opposite = flag_switched_off(keyword)
            .and_then(|k| find(k).ok())
            .filter(|s| s.form == AttributeForm::Flag);
        let (spec, on) = match (opposite, find(keyword)) {
            (Some(spec), _) => (spec, false),
            (None, Ok(spec)) => (spec, true),
            (None, Err(AttributeProblem::NotSupported)) => {
                let what = format!("attribute {keyword} of {}", self.of);
                self.not_supported.get_or_insert(what);
                return Ok(());
            }
            (None, Err(AttributeProblem::Unknown)) => {
                let error = wrong(clause, format!("attribute {keyword} is not known"));
                return Err(error.suggest(candidates()));
            }
            (None, Err(problem)) => {
                return Err(wrong(clause, format!("attribute {keyword} {problem}")));
            }
        };
        if !spec.settable {
            return Err(wrong(clause, format!("{keyword} cannot be set")));
        }
        let read = if spec.form == AttributeForm::Flag {
            no_value(clause)?;
            AttributeValue::Flag(on)
        } else {
            let (read, at) = if spec.form.takes_several() {
                let items = several(clause)?.iter().map(|i| i.text.as_str());
                (spec.form.read_list(items), clause.end)
            } else {
                let item = value(clause)?;
                (spec.form.read(&item.text), item.end)
            };
            let transport = (keyword == "TRPTYPE").then(|| word_of(clause, &OTHER_TRANSPORTS).ok());
            match (read, transport.flatten()) {
                (Ok(read), _) => read,
                (Err(_), Some(word)) => {
                    let what = format!("{}({word}) of {}", spec.keyword, self.of);
                    self.not_supported.get_or_insert(what);
                    return Ok(());
                }
                (Err(problem), None) => {
                    let message = format!("{keyword} {problem}");
                    return Err(SyntaxError::at(at, keyword, message));
                }
            }
        };
        self.attributes
            .insert(spec.keyword, read)
            .map_err(|e| wrong(clause, e.to_string()))
    }

    /// Reads the attributes of an `ALTER`. Returns whether `FORCE` is among them.
    pub(crate) fn read_alterations(
        &mut self,
        clauses: impl Iterator<Item = Clause>,
        find: impl Fn(&str) -> Result<&'static AttributeSpec, AttributeProblem>,
        candidates: impl Fn() -> Vec<&'static str>,
    ) -> Result<bool, SyntaxError> {
        let mut force = None;
        for clause in clauses {
            if clause.keyword == "FORCE" {
                no_value(&clause)?;
                once(&mut force, &clause, ())?;
            } else {
                self.read(&clause, &find, || [candidates(), vec!["FORCE"]].concat())?;
            }
        }
        Ok(force.is_some())
    }

    pub(crate) fn finish(self, make: impl FnOnce(Attributes) -> Statement) -> Statement {
        match self.not_supported {
            Some(what) => Statement::NotSupported { what },
            None => make(self.attributes),
        }
    }
}
