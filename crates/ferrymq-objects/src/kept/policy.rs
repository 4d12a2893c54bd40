//! The attribute table of `POLICY` objects.

use super::{KeptObject, KindMessages, KindTable};
use crate::attribute::AttributeForm;
use crate::kind::{KeptKind, ObjectKind};
use crate::table::forms::words;
use crate::table::{NoEffect, attributes};

const PROTECTION: NoEffect = NoEffect::missed(
    "messages are neither signed nor encrypted by policies; applications cannot open a queue whose policy requires either",
);

/// Source: IBM MQ, "SET POLICY". The message ids are our own.
pub(super) static KIND: KindTable = KindTable {
    type_keyword: None,
    rows: ROWS,
    messages: KindMessages {
        created: ("FMQ8024I", "FerryMQ security policy set."),
        changed: ("FMQ8024I", "FerryMQ security policy set."),
        deleted: ("FMQ8025I", "FerryMQ security policy deleted."),
        displayed: "FMQ8026I: Display security policy details.",
    },
    no_effect: Some(PROTECTION),
};

const SIGNATURES: AttributeForm = words(&["NONE", "MD5", "SHA1", "SHA256", "SHA384", "SHA512"]);
const CIPHERS: AttributeForm = words(&["NONE", "RC2", "DES", "3DES", "AES128", "AES256"]);
const SUBJECTS: AttributeForm = AttributeForm::List {
    items: 256,
    item: 1024,
};
const REUSE: AttributeForm = AttributeForm::NumberOrWords {
    words: &["DISABLED", "UNLIMITED"],
    min: 1,
    max: 9_999_999,
};

attributes! {
    KeptObject, &[ObjectKind::Kept(KeptKind::Policy)];
    SIGNALG: SIGNATURES => ignored("NONE", PROTECTION);
    ENCALG: CIPHERS => ignored("NONE", PROTECTION);
    SIGNER: SUBJECTS => ignored("", PROTECTION);
    RECIP: SUBJECTS => ignored("", PROTECTION);
    KEYREUSE: REUSE => ignored("DISABLED", PROTECTION);
    ENFORCE: AttributeForm::Flag => ignored("ENFORCE", PROTECTION);
}
