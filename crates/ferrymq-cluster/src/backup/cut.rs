//! The consistent cut that a backup belongs to (`cut.json`), and the changes of the definitions that spoil it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use ferrymq_objects::{Definitions, HomeTable};
use ferrymq_runtime::host::Host;

use ferrymq_types::{ClusterName, HomeKey, QueueManagerName};
use serde::{Deserialize, Serialize};

use super::{BackupError, read_json};

pub(super) const NAME: &str = "cut.json";

/// One moment at which several queue managers were copied, with each message between them in exactly one place.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cut {
    /// In milliseconds since 1970. It is the same in all parts of a cluster backup.
    pub taken_ms: u64,
    /// The nodes that have written a part.
    pub nodes: Vec<String>,
}

impl Cut {
    /// Reads it from a backup. `None` if the queue managers were copied one after the other.
    ///
    /// # Errors
    /// [`BackupError::Manifest`] if the file is malformed; what the disk says.
    pub fn read(backup: &Path) -> Result<Option<Self>, BackupError> {
        read_json(backup.join(NAME))
    }
}

/// All members of the uniform clusters that have one of `own` and at least one more.
pub(super) fn exchanging_members(
    definitions: &Definitions,
    own: &BTreeSet<QueueManagerName>,
) -> BTreeSet<QueueManagerName> {
    let mut all = BTreeSet::new();
    let defined = own
        .iter()
        .filter_map(|name| definitions.queue_managers.get(name));
    for cluster in defined.filter_map(|qmgr| qmgr.attributes.uniform_cluster()) {
        let members = Vec::from_iter(definitions.uniform_members(&cluster));
        if members.len() > 1 {
            all.extend(members.iter().map(|member| member.attributes.name.clone()));
        }
    }
    all
}

/// A member that joined during the preparation may have got messages, and the store of a deleted one would not open.
pub(super) fn has_same_members(definitions: &Definitions, copied: Vec<QueueManagerName>) -> bool {
    let copied = BTreeSet::from_iter(copied);
    copied
        .iter()
        .all(|name| definitions.queue_managers.contains_key(name))
        && exchanging_members(definitions, &copied).is_subset(&copied)
}

pub(super) fn home_tables(host: &Host) -> BTreeMap<ClusterName, Arc<HomeTable>> {
    let (definitions, placements) = (host.metadata().definitions(), host.metadata().placements());
    let clusters = definitions
        .queue_managers
        .values()
        .filter_map(|qmgr| qmgr.attributes.uniform_cluster());
    clusters
        .map(|cluster| (cluster.clone(), placements.homes(&cluster)))
        .collect()
}

/// Whether a name with stored messages was changing its home. Members do that by calls, which the pause does not hold.
pub(super) fn has_moved(before: &HomeTable, after: &HomeTable) -> bool {
    after.iter().any(|(key, home)| {
        let was_elsewhere = before
            .get(&key)
            .is_some_and(|was| was.member() != home.member());
        matches!(key, HomeKey::Queue(_) | HomeKey::Subscription(_))
            && (was_elsewhere || home.successor().is_some())
    })
}

#[cfg(test)]
mod tests {
    use ferrymq_types::{Home, HomeState};

    use super::*;

    #[test]
    fn a_subscription_that_changes_its_home_spoils_a_cut_and_a_new_one_does_not() {
        let member = |name: &str| QueueManagerName::new(name).unwrap();
        let table = |home: &str, state| {
            let mut table = HomeTable::default();
            table.set(
                HomeKey::Subscription("S".to_owned()),
                Some(Home::new(member(home), state, 1)),
            );
            table
        };
        let settled = table("QM1", HomeState::Active);
        assert!(!has_moved(&settled, &settled));
        assert!(!has_moved(&HomeTable::default(), &settled));
        assert!(has_moved(&settled, &table("QM2", HomeState::Active)));
        assert!(has_moved(
            &settled,
            &table("QM1", HomeState::Moving(member("QM2")))
        ));
    }
}
