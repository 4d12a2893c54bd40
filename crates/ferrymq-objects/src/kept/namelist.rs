//! The attribute table of `NAMELIST` objects.

use super::KindTable;
use crate::table::attributes;
use crate::table::forms::DESCRIPTION;
use crate::{
    AttributeForm, AttributeValue, KeptKind, KeptObject, KindMessages, NoEffect, ObjectKind,
};

const LISTS: NoEffect = NoEffect::new("namelists are used only by CLUSNL");

/// Source: IBM MQ, "DEFINE NAMELIST": 256 names.
pub(super) static KIND: KindTable = KindTable {
    noun: "NAMELIST",
    type_keyword: None,
    defaults: &[("", "SYSTEM.DEFAULT.NAMELIST")],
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
