//! Reads the values of clauses. The parsers of all commands share it.

use ferrymq_objects::{
    AmqpChannel, AttributeForm, AttributeProblem, AttributeSpec, AttributeValue, Attributes,
    KeptName, ObjectKind, RedeliveryPattern, flag_switched_off,
};
use ferrymq_types::{ChannelName, NameError, ObjectName, QueueName};

use crate::SyntaxError;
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
    /// The value of the only keyword that `command` has, if it is given.
    pub(crate) fn only<T>(
        self,
        command: &str,
        keyword: &'static str,
        read: impl Fn(&Clause) -> Result<T, SyntaxError>,
    ) -> Result<Option<T>, SyntaxError> {
        let mut given = None;
        for clause in self {
            if clause.keyword != keyword {
                return Err(
                    wrong(&clause, format!("not a keyword of {command}")).suggest([keyword])
                );
            }
            once(&mut given, &clause, read(&clause)?)?;
        }
        Ok(given)
    }

    pub(crate) fn none_left(mut self) -> Result<(), SyntaxError> {
        match self.next() {
            None => Ok(()),
            Some(clause) => Err(wrong(&clause, "unexpected text after the command")),
        }
    }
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

pub(crate) fn queue_name(clause: &Clause) -> Result<QueueName, SyntaxError> {
    let item = value(clause)?;
    QueueName::new(&item.text).map_err(|e| bad_name(item, &e))
}

pub(crate) fn channel_name(clause: &Clause) -> Result<ChannelName, SyntaxError> {
    let item = value(clause)?;
    ChannelName::new(&item.text).map_err(|e| bad_name(item, &e))
}

/// The name of an object of the noun.
pub(crate) fn object_name(noun: &str, clause: &Clause) -> Result<String, SyntaxError> {
    match noun {
        "CHANNEL" => channel_name(clause).map(|n| n.to_string()),
        "REDELIVERY" => redelivery_pattern(clause),
        _ => match noun_kind(noun) {
            Some(ObjectKind::Kept(kind)) => {
                let item = value(clause)?;
                let name = KeptName::new(kind, &item.text).map_err(|e| bad_name(item, &e))?;
                Ok(name.as_str().to_owned())
            }
            Some(kind) if !kind.is_queue() => {
                let item = value(clause)?;
                let name = ObjectName::new(&item.text).map_err(|e| bad_name(item, &e))?;
                Ok(name.to_string())
            }
            Some(_) | None => queue_name(clause).map(|n| n.to_string()),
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

/// Sets a slot that may be set once.
pub(crate) fn once<T>(slot: &mut Option<T>, clause: &Clause, value: T) -> Result<(), SyntaxError> {
    if slot.is_some() {
        return Err(wrong(clause, "given more than once"));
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

/// Types of channels that IBM MQ has and we do not.
const OTHER_CHANNEL_TYPES: [&str; 1] = ["MQTT"];

/// The values of `CHLTYPE`.
pub(crate) fn channel_types() -> impl Iterator<Item = &'static str> {
    ObjectKind::ALL
        .into_iter()
        .filter_map(ObjectKind::channel_type)
        .chain([AmqpChannel::TYPE])
}

pub(crate) enum ChannelType {
    Kind(ObjectKind),
    Amqp,
    NotSupported(String),
}

pub(crate) fn channel_type(clause: &Clause) -> Result<ChannelType, SyntaxError> {
    let item = value(clause)?;
    let word = item.text.to_ascii_uppercase();
    if let Some(kind) = ObjectKind::from_type_word(&word).filter(|k| k.channel_type().is_some()) {
        return Ok(ChannelType::Kind(kind));
    }
    if word == AmqpChannel::TYPE {
        return Ok(ChannelType::Amqp);
    }
    if OTHER_CHANNEL_TYPES.contains(&word.as_str()) {
        return Ok(ChannelType::NotSupported(format!("CHLTYPE({word})")));
    }
    let words: Vec<&str> = channel_types().collect();
    let message = format!("not a channel type: expected {}", words.join(", "));
    Err(SyntaxError::at(item.end, &item.text, message).suggest(words))
}

/// Values that IBM MQ has and we do not, by keyword. Source: IBM MQ, "DEFINE CHANNEL", "DEFINE LISTENER".
const OTHER_VALUES: [(&str, &[&str]); 1] =
    [("TRPTYPE", &["DECNET", "LU62", "NETBIOS", "SPX", "UDP"])];

/// The value of a clause, if it is one that IBM MQ has and we do not.
fn other_value(clause: &Clause) -> Option<String> {
    let given = value(clause).ok()?.text.to_ascii_uppercase();
    let mut all = OTHER_VALUES.iter();
    let (_, words) = all.find(|(keyword, _)| *keyword == clause.keyword)?;
    words.contains(&given.as_str()).then_some(given)
}

/// Collects attributes; remembers the first that we do not have.
pub(crate) struct Collector {
    pub(crate) attributes: Attributes,
    pub(crate) not_supported: Option<String>,
    pub(crate) of: String,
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
            match (read, other_value(clause)) {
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
