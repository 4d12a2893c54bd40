//! The attribute table of `LISTENER` objects.

use super::{KeptObject, KindMessages, KindTable};
use crate::attribute::AttributeForm;
use crate::kind::{KeptKind, ObjectKind};
use crate::table::forms::{DESCRIPTION, NINES, number, text, words};
use crate::table::{NoEffect, attributes};

const LISTENERS: NoEffect = NoEffect::missed(
    "listen.mq in the node's configuration sets the listener for all of its queue managers",
);

/// Source: IBM MQ, "DEFINE LISTENER".
pub(super) static KIND: KindTable = KindTable {
    type_keyword: Some("TRPTYPE"),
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
