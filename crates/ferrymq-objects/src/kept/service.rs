//! The attribute table of `SERVICE` objects.

use super::listener::CONTROL;
use super::{KeptObject, KindMessages, KindTable};
use crate::attribute::AttributeForm;
use crate::kind::{KeptKind, ObjectKind};
use crate::table::forms::{DESCRIPTION, text, words};
use crate::table::{NoEffect, attributes};

const PROGRAMS: NoEffect =
    NoEffect::missed("FerryMQ does not start programs; use the operating system's service manager");

/// Source: IBM MQ, "DEFINE SERVICE".
pub(super) static KIND: KindTable = KindTable {
    type_keyword: None,
    rows: ROWS,
    messages: KindMessages {
        created: ("AMQ8625I", "FerryMQ service created."),
        changed: ("AMQ8622I", "FerryMQ service changed."),
        deleted: ("AMQ8627I", "FerryMQ service deleted."),
        displayed: "AMQ8629I: Display service information details.",
    },
    no_effect: Some(PROGRAMS),
};

const COMMAND: AttributeForm = text(255);

attributes! {
    KeptObject, &[ObjectKind::Kept(KeptKind::Service)];
    CONTROL: CONTROL => ignored("MANUAL", PROGRAMS);
    SERVTYPE: words(&["COMMAND", "SERVER"]) => ignored("COMMAND", PROGRAMS);
    STARTCMD: COMMAND => ignored("", PROGRAMS);
    STARTARG: COMMAND => ignored("", PROGRAMS);
    STOPCMD: COMMAND => ignored("", PROGRAMS);
    STOPARG: COMMAND => ignored("", PROGRAMS);
    STDOUT: COMMAND => ignored("", PROGRAMS);
    STDERR: COMMAND => ignored("", PROGRAMS);
    DESCR: DESCRIPTION => ignored("", PROGRAMS);
}
