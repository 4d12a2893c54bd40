//! From words to statements.

use ferrymq_objects::{
    AmqpChannel, AttributeForm, AttributeProblem, AttributeSpec, AttributeValue, Attributes,
    DeleteKind, KeptKind, KeptName, ObjectKind, RedeliveryPattern, flag_switched_off,
    queue_manager_attribute, queue_manager_attributes,
};
use ferrymq_types::{ChannelName, NameError, ObjectName, QueueName};

use crate::authority_commands::{
    delete_authorities, display_authorities, display_rights, set_authorities,
};
use crate::channel_commands::{
    ping_channel, reset_channel, resolve_channel, start_channel, stop_channel, stop_connection,
};
use crate::channel_rule_commands::{refresh_security, set_channel_rule};
use crate::cluster_commands::{refresh_cluster, remove_from_cluster, suspension};
use crate::display_commands::display;
use crate::dumps::{is_blank_filler, skipped_template};
use crate::kept_commands::{act_on_listener, set_policy};
use crate::lex::{Clause, Item, lex};
use crate::statement::{Statement, settable_words};
use crate::topic_commands::clear_topic;
use crate::{SyntaxError, words};

/// Reads one command, its lines joined.
///
/// # Errors
/// [`SyntaxError`] with the place, the word and, if one is near, the word that was probably meant. A command or an attribute
/// of IBM MQ that we do not have is no error here but [`Statement::NotSupported`].
pub fn parse(command: &str) -> Result<Statement, SyntaxError> {
    parse_command(command).map_err(|error| error.without_secrets(command))
}

pub(crate) fn parse_command(command: &str) -> Result<Statement, SyntaxError> {
    let clauses = lex(command)?;
    let mut rest = Clauses {
        clauses: clauses.into_iter(),
    };
    let Some(first) = rest.next() else {
        return Err(SyntaxError::at(0, "", "the command is empty"));
    };
    if matches!(first.keyword.as_str(), "END" | "QUIT" | "EXIT") && first.items.is_none() {
        return rest.none_left().map(|()| Statement::End);
    }
    let Some(verb) = words::verb(&first.keyword).filter(|_| first.items.is_none()) else {
        return Err(wrong(&first, "not a command").suggest(words::verbs()));
    };
    let Some(second) = rest.next() else {
        let message = format!("{verb} needs an object type");
        return Err(SyntaxError::at(first.end, "", message));
    };
    let nouns = words::nouns(verb);
    let Some(noun) = words::noun(&second.keyword).filter(|n| nouns.contains(n)) else {
        let message = format!("not a valid object type for {verb}");
        return Err(wrong(&second, message).suggest(nouns));
    };
    if let ("DEFINE" | "ALTER", "CHANNEL" | "LISTENER", Ok(name)) = (verb, noun, value(&second))
        && skipped_template(&name.text).is_some()
    {
        return Ok(Statement::NotSupported {
            what: name.text.clone(),
        });
    }
    statement(verb, noun, &second, rest)
}

/// The clauses that are not read yet.
pub(crate) struct Clauses {
    clauses: std::vec::IntoIter<Clause>,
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

    fn none_left(mut self) -> Result<(), SyntaxError> {
        match self.next() {
            None => Ok(()),
            Some(clause) => Err(wrong(&clause, "unexpected text after the command")),
        }
    }
}

pub(crate) fn wrong(clause: &Clause, message: impl Into<String>) -> SyntaxError {
    SyntaxError::at(clause.end, &clause.keyword, message)
}

fn statement(
    verb: &'static str,
    noun: &'static str,
    second: &Clause,
    rest: Clauses,
) -> Result<Statement, SyntaxError> {
    let is_object = noun == "CHANNEL" || noun_kind(noun).is_some();
    match (verb, noun) {
        ("DEFINE", _) if is_object => define(noun, second, rest),
        ("ALTER", _) if is_object => alter(noun, second, rest),
        ("ALTER", "QMGR") => alter_queue_manager(second, rest),
        ("DELETE", _) if is_object => delete(noun, second, rest),
        ("DELETE", "AUTHREC") => delete_authorities(second, rest),
        ("DISPLAY", "AUTHREC") => display_authorities(second, rest),
        ("DISPLAY", "ENTAUTH") => display_rights(second, rest),
        (
            "DISPLAY",
            "QUEUE" | "QCLUSTER" | "CLUSQMGR" | "QMGR" | "QSTATUS" | "CHSTATUS" | "CHLAUTH"
            | "TPSTATUS" | "SBSTATUS" | "CONN" | "LSSTATUS" | "QMSTATUS" | "APSTATUS",
        ) => display(noun, second, rest),
        ("DISPLAY", "CMDSERV") => display_command_server(second, rest),
        ("DISPLAY", _) if is_object => display(noun, second, rest),
        ("SET", "AUTHREC") => set_authorities(second, rest),
        ("SET", "POLICY") => set_policy(second, rest),
        ("START" | "STOP", "LISTENER") => act_on_listener(verb, second, rest),
        ("SET", "CHLAUTH") => set_channel_rule(second, rest),
        ("SUSPEND" | "RESUME", "QMGR") => suspension(verb == "SUSPEND", second, rest),
        ("REFRESH", "CLUSTER") => refresh_cluster(second, rest),
        ("REFRESH", "SECURITY") => refresh_security(second, rest),
        ("START", "CHANNEL") => start_channel(second, rest),
        ("STOP", "CHANNEL") => stop_channel(second, rest),
        ("STOP", "CONN") => stop_connection(second, rest),
        ("RESET", "CLUSTER") => remove_from_cluster(second, rest),
        ("RESET", "CHANNEL") => reset_channel(second, rest),
        ("RESOLVE", "CHANNEL") => resolve_channel(second, rest),
        ("PING", "CHANNEL") => ping_channel(second, rest),
        ("CLEAR", "QLOCAL") => {
            let name = queue_name(second)?;
            rest.none_left()?;
            Ok(Statement::ClearQueue { name })
        }
        ("CLEAR", "TOPICSTR") => clear_topic(second, rest),
        ("MOVE", "QLOCAL") => move_queue(second, rest),
        ("PING", "QMGR") => {
            no_value(second)?;
            rest.none_left()?;
            Ok(Statement::PingQueueManager)
        }
        _ => Ok(Statement::NotSupported {
            what: format!("{verb} {noun}"),
        }),
    }
}

/// The command server is part of the queue manager, so this is `DISPLAY QMSTATUS CMDSERV`.
fn display_command_server(second: &Clause, rest: Clauses) -> Result<Statement, SyntaxError> {
    no_value(second)?;
    rest.only("DISPLAY CMDSERV", "ALL", no_value)?;
    parse("DISPLAY QMSTATUS CMDSERV")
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

/// What `DEFINE` and `ALTER` say of an object besides its attributes.
struct Given {
    of_type: ObjectType,
    attributes: Vec<Clause>,
}

/// Selects the attributes that a command can have.
#[derive(Clone, Copy)]
enum ObjectType {
    Kind(ObjectKind),
    AmqpChannel,
}

impl ObjectType {
    const fn kind(self) -> ObjectKind {
        match self {
            Self::Kind(kind) => kind,
            Self::AmqpChannel => ObjectKind::ServerConnectionChannel,
        }
    }

    fn attribute(self, word: &str) -> Result<&'static AttributeSpec, AttributeProblem> {
        match self {
            Self::Kind(kind) => kind.attribute(word),
            Self::AmqpChannel => AmqpChannel::attribute(word),
        }
    }

    fn words(self) -> Vec<&'static str> {
        settable_words(match self {
            Self::Kind(kind) => kind.attributes(),
            Self::AmqpChannel => AmqpChannel::attributes(),
        })
    }

    fn collector(self) -> Collector {
        match self {
            Self::Kind(kind) => Collector::new(kind.to_string()),
            Self::AmqpChannel => {
                let word = AttributeValue::Word(AmqpChannel::TYPE.to_owned());
                Collector {
                    attributes: [("CHLTYPE", word)].into_iter().collect(),
                    ..Collector::new("CHANNEL CHLTYPE(AMQP)".to_owned())
                }
            }
        }
    }
}

/// Finds the kind of object, so that the attributes can be read. `CHLTYPE` may stand anywhere.
///
/// The outer error is the user's, the inner one what we do not have.
fn kind_and_rest(
    noun: &str,
    second: &Clause,
    rest: Clauses,
) -> Result<Result<Given, String>, SyntaxError> {
    if let Some(kind) = noun_kind(noun) {
        let attributes: Vec<Clause> = rest.collect();
        if let ObjectKind::Kept(kept) = kind
            && let Some(spec) = kept.type_attribute().filter(|_| kept.requires_type())
            && attributes.iter().all(|c| !spec.is(&c.keyword))
        {
            let message = format!("{} is required", spec.keyword);
            return Err(SyntaxError::at(second.end, "", message));
        }
        let of_type = ObjectType::Kind(kind);
        return Ok(Ok(Given {
            of_type,
            attributes,
        }));
    }
    let mut found = None;
    let mut attributes = Vec::new();
    for clause in rest {
        if clause.keyword == "CHLTYPE" {
            let kind = channel_type(&clause)?;
            once(&mut found, &clause, kind)?;
        } else {
            attributes.push(clause);
        }
    }
    let of_type = match found {
        Some(ChannelType::Kind(kind)) => ObjectType::Kind(kind),
        Some(ChannelType::Amqp) => ObjectType::AmqpChannel,
        Some(ChannelType::NotSupported(what)) => return Ok(Err(what)),
        None => return Err(SyntaxError::at(second.end, "", "CHLTYPE is required")),
    };
    Ok(Ok(Given {
        of_type,
        attributes,
    }))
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
    fn read_alterations(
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

/// Source: IBM MQ, "MOVE QLOCAL".
fn move_queue(second: &Clause, rest: Clauses) -> Result<Statement, SyntaxError> {
    let from = queue_name(second)?;
    let (mut to, mut kind) = (None, None);
    for clause in rest {
        match clause.keyword.as_str() {
            "TOQLOCAL" => once(&mut to, &clause, queue_name(&clause)?)?,
            "TYPE" => {
                let word = choice(&clause, &["MOVE", "ADD"], core::convert::identity)?;
                once(&mut kind, &clause, word)?;
            }
            _ => {
                let error = wrong(&clause, "not a keyword of MOVE QLOCAL");
                return Err(error.suggest(["TOQLOCAL", "TYPE"]));
            }
        }
    }
    let missing = || SyntaxError::at(second.end, "", "TOQLOCAL is required");
    Ok(Statement::MoveQueue {
        from,
        to: to.ok_or_else(missing)?,
        add: kind == Some("ADD"),
    })
}

fn define(noun: &str, second: &Clause, rest: Clauses) -> Result<Statement, SyntaxError> {
    value(second)?;
    let Given {
        of_type,
        attributes,
    } = match kind_and_rest(noun, second, rest)? {
        Ok(given) => given,
        Err(what) => return Ok(Statement::NotSupported { what }),
    };
    let name = object_name(noun, second)?;
    let (mut like, mut replace) = (None, None);
    let (kind, mut collector) = (of_type.kind(), of_type.collector());
    for clause in attributes {
        match clause.keyword.as_str() {
            _ if is_blank_filler(kind, &clause) => {}
            "LIKE" => once(&mut like, &clause, object_name(noun, &clause)?)?,
            "REPLACE" | "NOREPLACE" => {
                no_value(&clause)?;
                once(&mut replace, &clause, clause.keyword == "REPLACE")?;
            }
            _ => collector.read(
                &clause,
                |w| of_type.attribute(w),
                || [of_type.words(), vec!["LIKE", "REPLACE", "NOREPLACE"]].concat(),
            )?,
        }
    }
    Ok(collector.finish(|attributes| Statement::Define {
        kind,
        name,
        attributes,
        like,
        replace: replace.unwrap_or(false),
    }))
}

fn alter(noun: &str, second: &Clause, rest: Clauses) -> Result<Statement, SyntaxError> {
    value(second)?;
    let Given {
        of_type,
        attributes,
    } = match kind_and_rest(noun, second, rest)? {
        Ok(given) => given,
        Err(what) => return Ok(Statement::NotSupported { what }),
    };
    let name = object_name(noun, second)?;
    let (kind, mut collector) = (of_type.kind(), of_type.collector());
    let clauses = attributes.into_iter().filter(|c| !is_blank_filler(kind, c));
    let words = || of_type.words();
    let force = collector.read_alterations(clauses, |w| of_type.attribute(w), words)?;
    Ok(collector.finish(|attributes| Statement::Alter {
        kind,
        name,
        attributes,
        force,
    }))
}

fn alter_queue_manager(second: &Clause, rest: Clauses) -> Result<Statement, SyntaxError> {
    no_value(second)?;
    let mut collector = Collector::new("QMGR".to_owned());
    let words = || settable_words(queue_manager_attributes());
    let force = collector.read_alterations(rest, queue_manager_attribute, words)?;
    Ok(collector.finish(|attributes| Statement::AlterQueueManager { attributes, force }))
}

fn delete(noun: &str, second: &Clause, rest: Clauses) -> Result<Statement, SyntaxError> {
    let name = object_name(noun, second)?;
    let mut kind = noun_kind(noun).map_or(DeleteKind::Channel, DeleteKind::Kind);
    let holds_messages = noun == "QLOCAL";
    let (mut purge, mut ignore, mut records, mut chosen) = (None, None, None, None);
    for clause in rest {
        match clause.keyword.as_str() {
            "PURGE" | "NOPURGE" if holds_messages => {
                no_value(&clause)?;
                once(&mut purge, &clause, clause.keyword == "PURGE")?;
            }
            "CHLTABLE" if noun == "CHANNEL" => {
                let table = choice(&clause, &["QMGRTAB", "CLNTTAB"], core::convert::identity)?;
                once(&mut chosen, &clause, ())?;
                if table == "CLNTTAB" {
                    kind = DeleteKind::Kind(ObjectKind::Kept(KeptKind::ClientConnection));
                }
            }
            "IGNSTATE" => once(&mut ignore, &clause, yes_no(&clause)?)?,
            "AUTHREC" => once(&mut records, &clause, yes_no(&clause)?)?,
            _ => {
                let words: &[&str] = if holds_messages {
                    &["PURGE", "NOPURGE", "IGNSTATE", "AUTHREC"]
                } else if noun == "CHANNEL" {
                    &["CHLTABLE", "IGNSTATE", "AUTHREC"]
                } else {
                    &["IGNSTATE", "AUTHREC"]
                };
                let error = wrong(&clause, "not a keyword of DELETE");
                return Err(error.suggest(words.iter().copied()));
            }
        }
    }
    Ok(Statement::Delete {
        kind,
        name,
        purge: purge.unwrap_or(false),
        ignore_state: ignore.unwrap_or(false),
        keep_authorities: records == Some(false),
    })
}
