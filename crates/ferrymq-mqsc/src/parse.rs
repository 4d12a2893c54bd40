//! From words to statements.

use ferrymq_objects::{
    DeleteKind, KeptKind, ObjectKind, queue_manager_attribute, queue_manager_attributes,
};

use crate::authority_commands::{
    delete_authorities, display_authorities, display_rights, set_authorities,
};
use crate::channel_commands::{
    ping_channel, reset_channel, resolve_channel, start_channel, stop_channel, stop_connection,
};
use crate::channel_rule_commands::{refresh_security, set_channel_rule};
use crate::clauses::{
    Clauses, Collector, channel_type, name_of, no_value, noun_kind, object_name, once, required,
    value, word_of, wrong, yes_no,
};
use crate::cluster_commands::{refresh_cluster, remove_from_cluster, suspension};
use crate::display_commands::display;
use crate::dumps::{is_blank_filler, skipped_template};
use crate::error::SyntaxError;
use crate::kept_commands::{act_on_listener, set_policy};
use crate::lex::{Clause, lex};
use crate::statement::{Statement, settable_words};
use crate::topic_commands::clear_topic;
use crate::words;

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
        ("DEFINE" | "ALTER", _) if is_object => define_or_alter(verb, noun, second, rest),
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
            let name = name_of(second)?;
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

/// Source: IBM MQ, "MOVE QLOCAL".
fn move_queue(second: &Clause, rest: Clauses) -> Result<Statement, SyntaxError> {
    let from = name_of(second)?;
    let given = rest.among("MOVE QLOCAL", &["TOQLOCAL", "TYPE"])?;
    let add = given.read("TYPE", |it| word_of(it, &["MOVE", "ADD"]))? == Some("ADD");
    let to = given
        .read("TOQLOCAL", name_of)?
        .ok_or_else(|| required(second, "TOQLOCAL"))?;
    Ok(Statement::MoveQueue { from, to, add })
}

/// Finds the kind of object first, so that the attributes can be read. `CHLTYPE` may stand anywhere.
fn define_or_alter(
    verb: &str,
    noun: &str,
    second: &Clause,
    rest: Clauses,
) -> Result<Statement, SyntaxError> {
    value(second)?;
    let (mut found, mut clauses) = (noun_kind(noun).map(Ok), Vec::new());
    for clause in rest {
        if noun == "CHANNEL" && clause.keyword == "CHLTYPE" {
            once(&mut found, &clause, channel_type(&clause)?)?;
        } else {
            clauses.push(clause);
        }
    }
    let kind = match found.ok_or_else(|| required(second, "CHLTYPE"))? {
        Ok(kind) => kind,
        Err(what) => return Ok(Statement::NotSupported { what }),
    };
    if let ObjectKind::Kept(kept) = kind
        && let Some(spec) = kept.type_attribute().filter(|_| kept.requires_type())
        && clauses.iter().all(|c| !spec.is(&c.keyword))
    {
        return Err(required(second, spec.keyword));
    }
    let name = object_name(noun, second)?;
    let clauses = clauses.into_iter().filter(|c| !is_blank_filler(kind, c));
    let (find, words) = (
        |word: &str| kind.attribute(word),
        || settable_words(kind.attributes()),
    );
    let mut collector = Collector::new(kind.to_string());
    if verb == "ALTER" {
        let force = collector.read_alterations(clauses, find, words)?;
        return Ok(collector.finish(|attributes| Statement::Alter {
            kind,
            name,
            attributes,
            force,
        }));
    }
    let (mut like, mut replace) = (None, None);
    for clause in clauses {
        match clause.keyword.as_str() {
            "LIKE" => once(&mut like, &clause, object_name(noun, &clause)?)?,
            "REPLACE" | "NOREPLACE" => {
                no_value(&clause)?;
                once(&mut replace, &clause, clause.keyword == "REPLACE")?;
            }
            _ => collector.read(&clause, find, || {
                [words(), vec!["LIKE", "REPLACE", "NOREPLACE"]].concat()
            })?,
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

fn alter_queue_manager(second: &Clause, rest: Clauses) -> Result<Statement, SyntaxError> {
    no_value(second)?;
    let mut collector = Collector::new("QMGR".to_owned());
    let words = || settable_words(queue_manager_attributes());
    let force = collector.read_alterations(rest, queue_manager_attribute, words)?;
    Ok(collector.finish(|attributes| Statement::AlterQueueManager { attributes, force }))
}

fn delete(noun: &str, second: &Clause, rest: Clauses) -> Result<Statement, SyntaxError> {
    let name = object_name(noun, second)?;
    let keywords: &[&str] = match noun {
        "QLOCAL" => &["PURGE", "NOPURGE", "IGNSTATE", "AUTHREC"],
        "CHANNEL" => &["CHLTABLE", "IGNSTATE", "AUTHREC"],
        _ => &["IGNSTATE", "AUTHREC"],
    };
    let given = rest.among("DELETE", keywords)?;
    given
        .either(["PURGE", "NOPURGE"])?
        .map(no_value)
        .transpose()?;
    let kind = match given.read("CHLTABLE", |it| word_of(it, &["QMGRTAB", "CLNTTAB"]))? {
        Some("CLNTTAB") => Some(ObjectKind::Kept(KeptKind::ClientConnection)),
        Some(_) | None => noun_kind(noun),
    };
    Ok(Statement::Delete {
        kind: kind.map_or(DeleteKind::Channel, DeleteKind::Kind),
        name,
        purge: given.get("PURGE").is_some(),
        ignore_state: given.read("IGNSTATE", yes_no)? == Some(true),
        keep_authorities: given.read("AUTHREC", yes_no)? == Some(false),
    })
}
