//! Parts of every `dmpmqcfg` dump that have no counterpart here and can be skipped without loss.

use ferrymq_objects::{ObjectKind, OperatorMessage};

use crate::lex::Clause;
use crate::parse::value;

/// Templates for channel types and transports that FerryMQ does not have.
const TEMPLATES: [&str; 5] = [
    "SYSTEM.DEF.MQTT",
    "SYSTEM.DEFAULT.LISTENER.LU62",
    "SYSTEM.DEFAULT.LISTENER.NETBIOS",
    "SYSTEM.DEFAULT.LISTENER.SPX",
    "SYSTEM.DEFAULT.LISTENER.UDP",
];

/// The warning that replaces the failure, if the unsupported thing is one of these templates.
pub(crate) fn skipped_template(name: &str) -> Option<OperatorMessage> {
    TEMPLATES.contains(&name).then(|| OperatorMessage {
        id: "FMQ8029W",
        text: format!(
            "{name} is skipped: it is a template for a protocol that FerryMQ does not have."
        ),
    })
}

/// `CLCHNAME(' ')`, which dumps write for model queues too.
pub(crate) fn is_blank_filler(kind: ObjectKind, clause: &Clause) -> bool {
    kind == ObjectKind::ModelQueue
        && clause.keyword == "CLCHNAME"
        && value(clause).is_ok_and(|item| item.text.trim().is_empty())
}
