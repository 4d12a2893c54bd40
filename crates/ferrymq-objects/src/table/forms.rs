//! Short names for the value forms in attribute tables.

use ferrymq_types::{ATTRIBUTE_MAX, DESCRIPTION_LENGTH_MAX, MESSAGE_LENGTH_MAX, PRIORITY_MAX};

use super::Words;
use crate::attribute::{AttributeForm, WordNumbers};

pub(crate) const ON_OFF: AttributeForm = AttributeForm::Words(&["DISABLED", "ENABLED"]);
pub(crate) const YES_NO: AttributeForm = AttributeForm::Words(&["NO", "YES"]);
pub(crate) const NAME: AttributeForm = AttributeForm::QueueName;
pub(crate) const NINES: AttributeForm = number(0, ATTRIBUTE_MAX as u64);
pub(crate) const POSITIVE: AttributeForm = number(1, ATTRIBUTE_MAX as u64);
pub(crate) const PRIORITY: AttributeForm = number(0, PRIORITY_MAX as u64);
pub(crate) const MESSAGE_LENGTH: AttributeForm = number(0, MESSAGE_LENGTH_MAX as u64);
pub(crate) const DESCRIPTION: AttributeForm = text(DESCRIPTION_LENGTH_MAX);
/// The form of read-only attributes.
pub(crate) const SHOWN: AttributeForm = text(48);

/// How programs know whether an event is reported.
pub(crate) const EVENT_NUMBERS: WordNumbers = &[("DISABLED", 0), ("ENABLED", 1)];

/// The highest `MAXFSIZE`. Source: IBM MQ, "DEFINE queues".
pub(crate) const MEGABYTES_MAX: u32 = 267_386_880;

pub(super) const NO_LIMIT: &str = "NOLIMIT";

/// A number or `NOLIMIT`.
pub(crate) const fn limit(min: u64, max: u32) -> AttributeForm {
    number_or(NO_LIMIT, min, max as u64)
}

pub(crate) const fn one_of<W: Words>() -> AttributeForm {
    words(W::WORDS)
}

pub(crate) const fn words(words: &'static [&'static str]) -> AttributeForm {
    AttributeForm::Words(words)
}

pub(crate) const fn number(min: u64, max: u64) -> AttributeForm {
    AttributeForm::Number { min, max }
}

pub(crate) const fn number_or(word: &'static str, min: u64, max: u64) -> AttributeForm {
    AttributeForm::NumberOr { word, min, max }
}

pub(crate) const fn text(max: usize) -> AttributeForm {
    AttributeForm::Text { max }
}
