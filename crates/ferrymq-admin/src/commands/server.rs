//! The command server: what MQSC commands act on, and the results of the scripts that ran at the start.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use ferrymq_cluster::node::Node;
use ferrymq_cluster::queue_managers::QueueManagers;
use ferrymq_cluster::replication::Replication;
use ferrymq_objects::{DeleteKind, QueueManager};
use ferrymq_runtime::host::Host;
use ferrymq_runtime::security::Security;
use ferrymq_scripts::Dependants;
use ferrymq_types::QueueManagerName;
use parking_lot::RwLock;
use tokio::sync::{Mutex, OwnedMutexGuard};

/// What became of a script.
#[derive(Debug, Clone, Default)]
pub struct ScriptReport {
    pub(crate) path: PathBuf,
    /// Commands that were run, and those that were refused or not understood.
    pub(crate) commands: u64,
    pub(crate) failed: u64,
    pub(crate) failures: Vec<FailedCommand>,
    /// Why it could not be read at all.
    pub(crate) unreadable: Option<String>,
}

/// A command that was not done.
#[derive(Debug, Clone)]
pub(crate) struct FailedCommand {
    /// Where it begins in its file.
    pub(crate) line: u64,
    /// The beginning of it, without passwords.
    pub(crate) command: String,
    pub(crate) answer: Vec<String>,
}

/// Runs the commands of operators and scripts.
#[derive(Debug)]
pub struct CommandServer {
    node: Arc<Node>,
    reports: RwLock<BTreeMap<QueueManagerName, Vec<ScriptReport>>>,
    script_turns: Mutex<BTreeMap<QueueManagerName, Arc<Mutex<()>>>>,
    /// Of the queue manager that had the last deletion.
    dependants: parking_lot::Mutex<Dependants>,
}

impl CommandServer {
    pub fn new(node: Arc<Node>) -> Self {
        Self {
            node,
            reports: RwLock::default(),
            script_turns: Mutex::default(),
            dependants: parking_lot::Mutex::default(),
        }
    }

    /// The warning for the deletion of an object that other definitions name.
    pub(super) fn dependants_warning(
        &self,
        objects: &QueueManager,
        (kind, name): (DeleteKind, &str),
    ) -> Option<String> {
        self.dependants
            .lock()
            .follow(objects)
            .warning(kind.class(), name)
    }

    pub fn node(&self) -> &Node {
        &self.node
    }

    pub fn host(&self) -> &Arc<Host> {
        self.node.host()
    }

    pub fn security(&self) -> &Arc<Security> {
        self.node.security()
    }

    pub fn queue_managers(&self) -> &Arc<QueueManagers> {
        self.node.queue_managers()
    }

    pub fn replication(&self) -> &Arc<Replication> {
        self.node.replication()
    }

    /// Waits until no other stage of a script runs on the queue manager.
    pub(super) async fn script_turn(&self, name: &QueueManagerName) -> OwnedMutexGuard<()> {
        let turn = self
            .script_turns
            .lock()
            .await
            .entry(name.clone())
            .or_default()
            .clone();
        turn.lock_owned().await
    }

    /// True for the first caller since the node started, who then runs the queue manager's scripts.
    pub(crate) fn claim_autoconfig(&self, name: &QueueManagerName) -> bool {
        let mut all = self.reports.write();
        let is_first = !all.contains_key(name);
        all.entry(name.clone()).or_default();
        is_first
    }

    pub(crate) fn is_autoconfig_claimed(&self, name: &QueueManagerName) -> bool {
        let all = self.reports.read();
        all.contains_key(name)
    }

    /// The scripts that are run at the start were run.
    pub(crate) fn configured(&self, name: &QueueManagerName, reports: Vec<ScriptReport>) {
        let mut all = self.reports.write();
        all.insert(name.clone(), reports);
    }

    /// What became of the scripts that were run on a queue manager at the start.
    pub fn autoconfig(&self, name: &QueueManagerName) -> Vec<ScriptReport> {
        let all = self.reports.read();
        all.get(name).cloned().unwrap_or_default()
    }
}
