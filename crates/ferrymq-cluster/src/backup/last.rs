//! When this node last backed up each queue manager: `last-backups.json` in its data directory. Everything here blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use ferrymq_runtime::host::Host;
use ferrymq_runtime::small_file;
use ferrymq_store::StoreError;
use ferrymq_types::QueueManagerName;
use parking_lot::Mutex;

/// Two backups may end at once.
static WRITING: Mutex<()> = Mutex::new(());

/// Start times in milliseconds since 1970. The keys are ids, because a new queue manager may reuse a name.
#[derive(Debug)]
pub struct LastBackups(BTreeMap<String, u64>);

impl LastBackups {
    /// An unreadable file counts as no backup, and the next backup replaces it.
    pub fn read(host: &Host) -> Self {
        let text = small_file::read(&path(host)).ok().flatten();
        Self(
            text.and_then(|it| serde_json::from_str(&it).ok())
                .unwrap_or_default(),
        )
    }

    /// 0 if there was none.
    pub fn begun_ms(&self, host: &Host, name: &QueueManagerName) -> u64 {
        let time = host.id_of(name).and_then(|id| self.0.get(&id.to_string()));
        time.copied().unwrap_or_default()
    }

    /// Records a backup of `names`, and forgets deleted queue managers.
    pub(super) fn record(
        host: &Host,
        names: &BTreeSet<&str>,
        begun_ms: u64,
    ) -> Result<(), StoreError> {
        let _turn = WRITING.lock();
        let (before, mut times) = (Self::read(host), BTreeMap::new());
        for (name, defined) in &host.metadata().definitions().queue_managers {
            let id = defined.attributes.id.to_string();
            let new = names.contains(name.as_str()).then_some(begun_ms);
            if let Some(time) = new.or(before.0.get(&id).copied()) {
                times.insert(id, time);
            }
        }
        small_file::write_with(&path(host), |file| Ok(serde_json::to_writer(file, &times)?))
    }
}

fn path(host: &Host) -> PathBuf {
    host.config().node.data_dir.join("last-backups.json")
}
