//! The attribute table of `LISTENER` objects.

use super::KindTable;
use crate::table::attributes;
use crate::table::forms::{DESCRIPTION, NINES, number, text, words};
use crate::{AttributeForm, KeptKind, KeptObject, KindMessages, NoEffect, ObjectKind};

const LISTENERS: NoEffect = NoEffect::missed(
    "listen.mq in the node's configuration sets the listener for all of its queue managers",
);

/// Source: IBM MQ, "DEFINE LISTENER".
pub(super) static KIND: KindTable = KindTable {
    noun: "LISTENER",
    type_keyword: Some("TRPTYPE"),
    defaults: &[("TCP", "SYSTEM.DEFAULT.LISTENER.TCP")],
    rows: ROWS,
    messages: KindMessages {
        created: ("AMQ8626I", "FerryMQ listener created."),
        changed: ("AMQ8623I", "FerryMQ listener changed."),
        deleted: ("AMQ8628I", "FerryMQ listener deleted."),
        displayed: "AMQ8630I: Display listener information details.",
    },
    no_effect: Some(LISTENERS),
};

pub(super) const CONTROL: AttributeForm = words(&["MANUAL", "QMGR", "STARTONLY"]);

attributes! {
    KeptObject, &[ObjectKind::Kept(KeptKind::Listener)];
    CONTROL: CONTROL => ignored("MANUAL", LISTENERS);
    TRPTYPE: words(&["TCP"]) => ignored("TCP", LISTENERS);
    PORT: number(0, 65_535) => ignored("0", LISTENERS);
    IPADDR: text(48) => ignored("", LISTENERS);
    BACKLOG: NINES => ignored("0", LISTENERS);
    DESCR: DESCRIPTION => ignored("", LISTENERS);
}
