//! `UNIFORM`, which queues and channels have.

use ferrymq_types::AttributeValue;

use crate::attribute::Attributes;

/// The attribute of queues and channels. It is stored and shown only where it is not the default: `NO` keeps a definition on one
/// member, and `YES` marks an automatic cluster receiver.
pub(crate) const UNIFORM: &str = "UNIFORM";

pub(crate) fn has_mark(attributes: &Attributes, mark: &str) -> bool {
    attributes.get(UNIFORM).and_then(AttributeValue::as_str) == Some(mark)
}

/// The getter of `UNIFORM`.
pub(crate) fn mark(kept: &Attributes) -> Option<AttributeValue> {
    kept.get(UNIFORM).cloned()
}

/// The setter of `UNIFORM`.
pub(crate) fn set_mark(kept: &mut Attributes, value: &AttributeValue, default: &str) -> Option<()> {
    kept.put(UNIFORM, (value.as_str()? != default).then(|| value.clone()));
    Some(())
}
