//! Parts of every `dmpmqcfg` dump that have no counterpart here and can be skipped without loss.

use ferrymq_objects::{ObjectKind, OperatorMessage};

use crate::clauses::value;
use crate::lex::Clause;

/// Templates for channel types and transports that FerryMQ does not have.
const TEMPLATES: [&str; 5] = [
    "SYSTEM.DEF.MQTT",
    "SYSTEM.DEFAULT.LISTENER.LU62",
    "SYSTEM.DEFAULT.LISTENER.NETBIOS",
    "SYSTEM.DEFAULT.LISTENER.SPX",
    "SYSTEM.DEFAULT.LISTENER.UDP",
];

/// The warning that replaces the failure, if the unsupported thing is one of these templates.
#[must_use]
pub fn skipped_template(name: &str) -> Option<OperatorMessage> {
    TEMPLATES.contains(&name).then(|| OperatorMessage {
        id: "FMQ8029W",
        text: format!(
            "{name} is skipped: it is a template for a protocol that FerryMQ does not have."
        ),
    })
}

/// What replaces an unsupported command that is usual in scripts for IBM MQ, or why it can be removed.
#[must_use]
pub fn remedy(what: &str) -> Option<&'static str> {
    Some(match what.split_once(' ')? {
        ("START" | "STOP", "SERVICE") => "Run the program as a service of the operating system.",
        ("START" | "STOP", "CHINIT" | "CMDSERV") => {
            "It is part of the queue manager, so remove this command."
        }
        ("START" | "STOP", "QMGR") => "Start or stop its node instead.",
        ("REFRESH", "QMGR") => "Changes apply at once, so remove this command.",
        ("RESET", "QMGR") => "The node manages its journal and statistics, so remove this command.",
        (verb, _) if crate::words::verb(verb).is_some() => {
            "Nothing replaces it, so remove this command."
        }
        _ => return None,
    })
}

/// `CLCHNAME(' ')`, which dumps write for model queues too.
pub(crate) fn is_blank_filler(kind: ObjectKind, clause: &Clause) -> bool {
    kind == ObjectKind::ModelQueue
        && clause.keyword == "CLCHNAME"
        && value(clause).is_ok_and(|item| item.text.trim().is_empty())
}
