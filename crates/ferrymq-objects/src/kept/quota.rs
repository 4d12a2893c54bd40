//! The attribute table of `QUOTA` objects, which limit the bytes of all queues whose names match their patterns.

use ferrymq_types::{AttributeValue, QueueName};

use super::{KeptObject, KindMessages, KindTable};
use crate::attribute::AttributeForm;
use crate::kind::{KeptKind, ObjectKind};
use crate::table::attributes;
use crate::table::forms::{DESCRIPTION, MEGABYTES_MAX, limit};

/// Quotas are FerryMQ's own.
pub(super) static KIND: KindTable = KindTable {
    type_keyword: None,
    rows: ROWS,
    messages: KindMessages {
        created: ("FMQ8040I", "FerryMQ quota created."),
        changed: ("FMQ8041I", "FerryMQ quota changed."),
        deleted: ("FMQ8042I", "FerryMQ quota deleted."),
        displayed: "FMQ8043I: Display quota details.",
    },
    no_effect: None,
};

const PATTERNS: AttributeForm = AttributeForm::List {
    items: 32,
    item: QueueName::FULL_LENGTH_MAX,
};

attributes! {
    KeptObject, &[ObjectKind::Kept(KeptKind::Quota)];
    MATCH: PATTERNS => sparse("");
    MAXFSIZE: limit(1, MEGABYTES_MAX) => sparse("NOLIMIT");
    DESCR: DESCRIPTION => descriptive("");
}

impl KeptObject {
    /// `MATCH` of a quota.
    pub(crate) fn patterns(&self) -> &[String] {
        let list = keys::MATCH.get(&self.kept);
        list.and_then(AttributeValue::as_list).unwrap_or_default()
    }

    /// `MAXFSIZE` of a quota, in megabytes. `None`, the default, only counts.
    #[must_use]
    pub fn max_megabytes(&self) -> Option<u64> {
        keys::MAXFSIZE.get(&self.kept)?.as_u64()
    }
}
