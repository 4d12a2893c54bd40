//! New versions of commands: they are used once the log enables them (docs/adr/0005).

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::time::{Instant, sleep, timeout};

use ferrymq_objects::{Command, CommandError};

use crate::codec;
use crate::error::ProposeError;
use crate::node::{Inner, Metadata};

/// How long the leader waits before it asks again while a node runs an older release.
const ASK_PAUSE: Duration = Duration::from_millis(500);

/// The version that the leader enables without a confirmation. Every release enables one at once, so only a new cluster has the first.
fn automatic(enabled: u32) -> u32 {
    if enabled == Command::VERSION_AT_FIRST {
        Command::VERSION
    } else {
        enabled.max(Command::VERSION_MIN)
    }
}

/// A newer command must stay out of the log: an older node stops at an entry that it does not understand.
pub(crate) const fn check_enabled(command: &Command, enabled: u32) -> Result<(), CommandError> {
    let version = command.version;
    // An unknown version has its own refusal.
    if version > enabled && Command::understands(version) {
        return Err(CommandError::NotYet { version });
    }
    Ok(())
}

impl Metadata {
    /// Whether an older release has made this cluster's data, and the commands of this one wait for [`Self::confirm_upgrade`].
    #[must_use]
    pub fn awaits_confirmation(&self) -> bool {
        automatic(self.inner.command_version()) < Command::VERSION
    }

    /// Why this release's commands cannot be enabled: a sentence for each node that is older or does not answer.
    pub async fn upgrade_obstacles(&self) -> Vec<String> {
        let others = self.inner.versions_of_others().await.into_iter();
        let mut obstacles = Vec::from_iter(others.filter_map(|(node, version)| match version {
            None => Some(format!("{node} does not answer")),
            Some(version) => {
                (version < Command::VERSION).then(|| format!("{node} runs an older release"))
            }
        }));
        obstacles.sort();
        obstacles
    }

    /// Enables this release's commands, unless they are enabled. No older release can run afterwards.
    ///
    /// # Errors
    /// 9015 while there are [obstacles](Self::upgrade_obstacles); otherwise as [`Self::propose`].
    pub async fn confirm_upgrade(&self) -> Result<(), ProposeError> {
        let version = Command::VERSION;
        // This node must know every member.
        let current = Box::pin(self.current()).await;
        let current = current.map_err(|error| ProposeError::NoQuorum(error.to_string()))?;
        if current.command_version >= version {
            return Ok(());
        }
        if !self.upgrade_obstacles().await.is_empty() {
            return Err(CommandError::NotYet { version }.into());
        }
        Box::pin(
            self.inner
                .propose_encoded(codec::encode_raised_version(version)),
        )
        .await?;
        log_enabled(version);
        Ok(())
    }

    /// Waits until the commands that need no confirmation are enabled, for at most `propose_timeout`.
    pub async fn wait_newest_commands(&self) {
        let due = automatic(self.inner.command_version());
        let mut applied = self.watch();
        let raised = applied.wait_for(|a| a.definitions.command_version >= due);
        drop(timeout(self.inner.config.propose_timeout, raised).await);
    }

    /// Spares commands a refusal with 9015 in the moments after a cluster was made or its upgrade confirmed.
    /// Returns the enabled version.
    pub(crate) async fn wait_enabled(&self, commands: &[Command]) -> u32 {
        let enabled = self.inner.command_version();
        if commands.iter().any(|command| command.version > enabled) {
            Box::pin(self.wait_newest_commands()).await;
            // This node may not have applied the enabling entry yet. Without a majority, what it has applied counts.
            drop(Box::pin(self.current()).await);
        }
        self.inner.command_version()
    }
}

impl Inner {
    /// The newest version of commands that may be used, by what this node has applied.
    pub(crate) fn command_version(&self) -> u32 {
        self.applied.borrow().definitions.command_version
    }

    /// The name of each other node, and the newest version that it understands if it answers.
    async fn versions_of_others(&self) -> Vec<(String, Option<u32>)> {
        let answers = self.probe_all(self.others()).await.into_iter();
        answers
            .map(|(node, answer)| (node.name, answer.ok().map(|it| it.command_version)))
            .collect()
    }

    /// The version that this node is to enable as the leader. A node that does not answer is no obstacle, because it may be lost for
    /// good. If it returns with an older release, it stops applying the log and says why.
    async fn version_due(&self) -> Option<u32> {
        // A node that has yet to apply its log would take an upgraded cluster for a new one.
        let time = self.config.propose_timeout;
        let index = self.read_index_here(time).await.ok()?;
        self.wait_applied(index, Instant::now() + time).await.ok()?;
        let definitions = Arc::clone(&self.applied.borrow().definitions);
        let mut due = automatic(definitions.command_version);
        if !definitions.queue_managers.is_empty() {
            let others = self.versions_of_others().await.into_iter();
            due = others
                .filter_map(|(_, version)| version)
                .fold(due, u32::min);
        }
        (due >= Command::VERSION_MIN && due > definitions.command_version).then_some(due)
    }

    /// While this node leads, it enables the commands that need no confirmation.
    pub(crate) async fn raise_version(self: Arc<Self>) {
        let mut metrics = self.raft.metrics();
        while self.command_version() < automatic(self.command_version()) {
            if metrics.borrow_watched().current_leader != Some(self.config.node) {
                if metrics.changed().await.is_err() {
                    return;
                }
            } else if let Some(version) = self.version_due().await
                && let raised = codec::encode_raised_version(version)
                && self
                    .propose_here(raised, self.config.propose_timeout)
                    .await
                    .is_ok()
            {
                log_enabled(version);
            } else {
                sleep(ASK_PAUSE).await;
            }
        }
        if self.command_version() < Command::VERSION {
            tracing::info!(
                id = "FMQ9079I",
                "the upgrade can be taken back; once all nodes run this release, enable its new features with `ferrymq cluster upgrade --confirm`"
            );
        }
    }
}

fn log_enabled(version: u32) {
    tracing::info!(
        id = "FMQ9077I",
        version,
        "a newer command version is enabled"
    );
}
