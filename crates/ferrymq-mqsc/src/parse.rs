//! From words to statements.

use ferrymq_objects::{
    AmqpChannel, AttributeProblem, AttributeSpec, AttributeValue, DeleteKind, KeptKind, ObjectKind,
    queue_manager_attribute, queue_manager_attributes,
};

use crate::authority_commands::{
    delete_authorities, display_authorities, display_rights, set_authorities,
};
use crate::channel_commands::{
    ping_channel, reset_channel, resolve_channel, start_channel, stop_channel, stop_connection,
};
use crate::channel_rule_commands::{refresh_security, set_channel_rule};
use crate::clauses::{
    ChannelType, Clauses, Collector, channel_type, choice, no_value, noun_kind, object_name, once,
    queue_name, value, wrong, yes_no,
};
use crate::cluster_commands::{refresh_cluster, remove_from_cluster, suspension};
use crate::display_commands::display;
use crate::dumps::{is_blank_filler, skipped_template};
use crate::kept_commands::{act_on_listener, set_policy};
use crate::lex::{Clause, lex};
use crate::statement::{Statement, settable_words};
use crate::topic_commands::clear_topic;
use crate::{SyntaxError, words};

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
    parse_command("DISPLAY QMSTATUS CMDSERV")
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
