//! Values that the front ends derive from a response.

use ferrymq_objects::flag_switched_off;
use ferrymq_proto::admin_v1::{Attribute, DeadGroup, MoveMessagesResponse};

/// The keyword and the value of a displayed attribute. `NOSHARE` is `SHARE` with the value `NO`.
#[must_use]
pub fn attribute_pair(attribute: &Attribute) -> (&str, &str) {
    match (&attribute.value, flag_switched_off(&attribute.keyword)) {
        (Some(value), _) => (&attribute.keyword, value.trim_end()),
        (None, Some(flag)) => (flag, "NO"),
        (None, None) => (&attribute.keyword, "YES"),
    }
}

/// A group's cause, with `<number>` for the parts that may differ between its messages.
#[must_use]
pub fn group_label(group: &DeadGroup) -> String {
    match group.count {
        1 => group.cause.clone(),
        _ => ferrymq_deadletter::cause_label(&group.cause),
    }
}

/// A group's cause hash as filters take it; `None` for the group of all further causes.
#[must_use]
pub fn cause_hash_text(group: &DeadGroup) -> Option<String> {
    group.cause_hash.map(|hash| format!("{hash:016x}"))
}

/// The matching messages that their targets refused.
#[must_use]
pub fn refused_count(counts: &MoveMessagesResponse) -> u64 {
    counts.refusals.iter().map(|refusal| refusal.count).sum()
}
