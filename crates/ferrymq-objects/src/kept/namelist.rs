//! The attribute table of `NAMELIST` objects.

use ferrymq_types::AttributeValue;

use super::{KeptObject, KindMessages, KindTable};
use crate::attribute::AttributeForm;
use crate::kind::{KeptKind, ObjectKind};
use crate::table::forms::DESCRIPTION;
use crate::table::{NoEffect, attributes};

const LISTS: NoEffect = NoEffect::new("namelists are used only by CLUSNL");

/// Source: IBM MQ, "DEFINE NAMELIST": 256 names.
pub(super) static KIND: KindTable = KindTable {
    type_keyword: None,
    rows: ROWS,
    messages: KindMessages {
        created: ("AMQ8552I", "FerryMQ namelist created."),
        changed: ("AMQ8551I", "FerryMQ namelist changed."),
        deleted: ("AMQ8553I", "FerryMQ namelist deleted."),
        displayed: "AMQ8550I: Display namelist details.",
    },
    no_effect: Some(LISTS),
};

const NAMES: AttributeForm = AttributeForm::List {
    items: 256,
    item: 48,
};

attributes! {
    KeptObject, &[ObjectKind::Kept(KeptKind::NameList)];
    NAMES: NAMES => sparse("");
    DESCR: DESCRIPTION => ignored("", LISTS);
}

impl KeptObject {
    /// `NAMES` of a namelist.
    pub(crate) fn names(&self) -> &[String] {
        keys::NAMES
            .get(&self.kept)
            .and_then(AttributeValue::as_list)
            .unwrap_or_default()
    }
}
