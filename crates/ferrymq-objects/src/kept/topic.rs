//! The attribute table of `TOPIC` objects.

use ferrymq_types::PRIORITY_MAX;

use super::{KeptObject, KindMessages, KindTable};
use crate::attribute::AttributeForm;
use crate::kind::{KeptKind, ObjectKind};
use crate::table::forms::{DESCRIPTION, NAME, number_or, text, words};
use crate::table::reasons::{CUSTOM, MULTICAST};
use crate::table::{NoEffect, attributes};

/// Source: IBM MQ, "DEFINE TOPIC". The id of the line for what is deleted is our own.
pub(super) static KIND: KindTable = KindTable {
    type_keyword: Some("TYPE"),
    rows: ROWS,
    messages: KindMessages {
        created: ("AMQ8690I", "FerryMQ topic created."),
        changed: ("AMQ8691I", "FerryMQ topic changed."),
        deleted: ("FMQ8031I", "FerryMQ topic deleted."),
        displayed: "AMQ8633I: Display topic details.",
    },
    no_effect: None,
};

const SWITCH: AttributeForm = words(&["ASPARENT", "DISABLED", "ENABLED"]);
const CHOICE: AttributeForm = words(&["ASPARENT", "NO", "YES"]);
const DELIVERY: AttributeForm = words(&["ASPARENT", "ALL", "ALLAVAIL", "ALLDUR"]);
const SCOPE: AttributeForm = words(&["ASPARENT", "ALL", "QMGR"]);
const RESPONSE: AttributeForm = words(&["ASPARENT", "SYNC", "ASYNC"]);
const CAST: AttributeForm = words(&["ASPARENT", "DISABLED", "ENABLED", "ONLY"]);
const EXPIRY: AttributeForm = AttributeForm::NumberOrWords {
    words: &["ASPARENT", "NOLIMIT"],
    min: 1,
    max: 999_999_999,
};

/// Longest topic string, selector or user data, in characters.
///
/// Source: IBM MQ, `MQ_TOPIC_STR_LENGTH`, `MQ_SELECTOR_LENGTH`, `MQ_USER_DATA_LENGTH`.
pub(super) const LONG: AttributeForm = text(10_240);

const RESPONSES: NoEffect = NoEffect::new("every put is acknowledged when it completes");
const EVERY_MEMBER: NoEffect = NoEffect::new(
    "publications on a cluster topic go directly to every queue manager in the cluster",
);

attributes! {
    KeptObject, &[ObjectKind::Kept(KeptKind::Topic)];
    TYPE: words(&["LOCAL"]) => descriptive("LOCAL");
    TOPICSTR: LONG => sparse("");
    DESCR: DESCRIPTION => descriptive("");
    CAPEXPRY: EXPIRY => sparse("ASPARENT");
    CLROUTE: words(&["DIRECT", "TOPICHOST"]) => ignored("DIRECT", EVERY_MEMBER);
    CLUSTER: AttributeForm::ObjectName => sparse("");
    COMMINFO: AttributeForm::ObjectName => ignored("", MULTICAST);
    CUSTOM: text(128) => ignored("", CUSTOM);
    DEFPRTY: number_or("ASPARENT", 0, PRIORITY_MAX as u64) => sparse("ASPARENT");
    DEFPRESP: RESPONSE => ignored("ASPARENT", RESPONSES);
    DEFPSIST: CHOICE => sparse("ASPARENT");
    DURSUB: CHOICE => sparse("ASPARENT");
    MCAST: CAST => ignored("ASPARENT", MULTICAST);
    MDURMDL: NAME => sparse("");
    MNDURMDL: NAME => sparse("");
    NPMSGDLV: DELIVERY => sparse("ASPARENT");
    PMSGDLV: DELIVERY => sparse("ASPARENT");
    PROXYSUB: words(&["FIRSTUSE", "FORCE"]) => ignored("FIRSTUSE", EVERY_MEMBER);
    PUB: SWITCH => sparse("ASPARENT");
    PUBSCOPE: SCOPE => sparse("ASPARENT");
    SUB: SWITCH => sparse("ASPARENT");
    SUBSCOPE: SCOPE => sparse("ASPARENT");
    USEDLQ: CHOICE => sparse("ASPARENT");
    WILDCARD: words(&["PASSTHRU", "BLOCK"]) => sparse("PASSTHRU");
}
