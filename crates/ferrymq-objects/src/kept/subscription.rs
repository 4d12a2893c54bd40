//! The attribute table of `SUB` objects.

use ferrymq_selector::CONSUMER_SELECTOR_LENGTH_MAX;
use ferrymq_types::PRIORITY_MAX;

use super::topic::LONG;
use super::{KeptObject, KindMessages, KindTable};
use crate::attribute::AttributeForm;
use crate::kind::{KeptKind, ObjectKind};
use crate::table::forms::{NAME, YES_NO, number, number_or, text, words};
use crate::table::{NoEffect, attributes};

/// Source: IBM MQ, "DEFINE SUB". The ids of the lines for what is changed and deleted are our own.
pub(super) static KIND: KindTable = KindTable {
    type_keyword: None,
    rows: ROWS,
    messages: KindMessages {
        created: ("AMQ8094I", "FerryMQ subscription created."),
        changed: ("FMQ8032I", "FerryMQ subscription changed."),
        deleted: ("FMQ8033I", "FerryMQ subscription deleted."),
        displayed: "AMQ8096I: FerryMQ subscription inquired.",
    },
    no_effect: None,
};

const PRIORITY: AttributeForm = AttributeForm::NumberOrWords {
    words: &["ASPUB", "ASQDEF"],
    min: 0,
    max: PRIORITY_MAX as u64,
};
const PROPERTIES: AttributeForm = words(&["MSGPROP", "COMPAT", "NONE", "RFH2"]);

const LEVELS: NoEffect = NoEffect::new("subscriptions cannot intercept publications");

attributes! {
    KeptObject, &[ObjectKind::Kept(KeptKind::Subscription)];
    TOPICSTR: LONG => sparse("");
    TOPICOBJ: AttributeForm::ObjectName => sparse("");
    DEST: NAME => sparse("");
    DESTCLAS: words(&["PROVIDED", "MANAGED"]) => sparse("PROVIDED");
    DESTCORL: text(48) => sparse("");
    DESTQMGR: AttributeForm::QueueManagerName => sparse("");
    EXPIRY: number_or("UNLIMITED", 0, 999_999_999) => sparse("UNLIMITED");
    PSPROP: PROPERTIES => sparse("MSGPROP");
    PUBACCT: text(64) => sparse("");
    PUBAPPID: text(32) => sparse("");
    PUBPRTY: PRIORITY => sparse("ASPUB");
    REQONLY: YES_NO => sparse("NO");
    SELECTOR: text(CONSUMER_SELECTOR_LENGTH_MAX) => sparse("");
    SUBLEVEL: number(0, 9) => ignored("1", LEVELS);
    SUBSCOPE: words(&["ALL", "QMGR"]) => sparse("ALL");
    SUBUSER: text(64) => sparse("");
    USERDATA: LONG => sparse("");
    VARUSER: words(&["ANY", "FIXED"]) => sparse("ANY");
    WSCHEMA: words(&["TOPIC", "CHAR"]) => sparse("TOPIC");
}
