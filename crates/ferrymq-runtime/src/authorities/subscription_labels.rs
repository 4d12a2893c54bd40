//! Closes the poison queues of subscriptions. Release 0.2.0 had them under `SYSTEM.MANAGED.`, so a generic profile that covers their
//! present names may never have been meant for them.

use ferrymq_authority::{Refusal, User, grants};
use ferrymq_objects::{Authority, AuthorityObject, QueueManager};

/// Refuses unless an exact profile lets the user read `label`.
pub(super) fn check_label(objects: &QueueManager, user: &User, label: &str) -> Result<(), Refusal> {
    let records = grants(objects, user, AuthorityObject::Queue, label);
    let is_granted = records
        .iter()
        .filter(|record| !record.profile.is_generic())
        .flat_map(|record| record.authorities)
        .any(|authority| matches!(authority, Authority::Browse | Authority::Get));
    if is_granted {
        return Ok(());
    }
    Err(Refusal {
        user: user.name.clone(),
        object: (AuthorityObject::Queue, label.to_owned()),
        missing: [Authority::Browse].into(),
        records: vec![format!(
            "generic profiles do not open a subscription's poison queue; set a record with PROFILE('{label}')"
        )],
    })
}
