//! The attribute table of `COMMINFO` objects.

use super::{KeptObject, KindMessages, KindTable};
use crate::attribute::AttributeForm;
use crate::kind::{KeptKind, ObjectKind};
use crate::table::attributes;
use crate::table::forms::{DESCRIPTION, NINES, ON_OFF, number, number_or, text, words};
use crate::table::reasons::MULTICAST;

/// Source: IBM MQ, "DEFINE COMMINFO". The message ids are our own.
pub(super) static KIND: KindTable = KindTable {
    type_keyword: Some("TYPE"),
    rows: ROWS,
    messages: KindMessages {
        created: (
            "FMQ8020I",
            "FerryMQ communication information object created.",
        ),
        changed: (
            "FMQ8021I",
            "FerryMQ communication information object changed.",
        ),
        deleted: (
            "FMQ8022I",
            "FerryMQ communication information object deleted.",
        ),
        displayed: "FMQ8023I: Display communication information details.",
    },
    no_effect: Some(MULTICAST),
};

const ENCODING: AttributeForm = AttributeForm::NumberOrWords {
    words: &["ASPUB", "NORMAL", "REVERSED", "S390", "TNS"],
    min: 0,
    max: 999_999_999,
};

attributes! {
    KeptObject, &[ObjectKind::Kept(KeptKind::CommunicationInformation)];
    TYPE: words(&["MULTICAST"]) => ignored("MULTICAST", MULTICAST);
    BRIDGE: ON_OFF => ignored("ENABLED", MULTICAST);
    CCSID: number_or("ASPUB", 1, 65_535) => ignored("ASPUB", MULTICAST);
    COMMEV: words(&["DISABLED", "ENABLED", "EXCEPTION"]) => ignored("DISABLED", MULTICAST);
    DESCR: DESCRIPTION => ignored("", MULTICAST);
    ENCODING: ENCODING => ignored("ASPUB", MULTICAST);
    GRPADDR: text(264) => ignored("239.0.0.0", MULTICAST);
    MCHBINT: number(0, 999_999) => ignored("20000", MULTICAST);
    MCPROP: words(&["ALL", "REPLY", "USER", "NONE", "COMPAT"]) => ignored("ALL", MULTICAST);
    MONINT: number(0, 999_999) => ignored("60", MULTICAST);
    MSGHIST: NINES => ignored("100", MULTICAST);
    NSUBHIST: words(&["NONE", "ALL"]) => ignored("NONE", MULTICAST);
    PORT: number(0, 65_535) => ignored("1414", MULTICAST);
}
