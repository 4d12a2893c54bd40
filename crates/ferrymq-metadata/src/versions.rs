//! New versions of commands: they are used once every node understands them, an upgrade is confirmed, and the log says so (docs/adr/0005).

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::time::{Instant, sleep, timeout};

use ferrymq_objects::{Command, CommandError, Definitions};

use crate::codec;
use crate::error::ProposeError;
use crate::handle::{Inner, Metadata};

/// How long the leader waits before it asks nodes again that are down or run an older release.
const ASK_PAUSE: Duration = Duration::from_secs(2);

/// The first pause, which doubles up to [`ASK_PAUSE`]: the nodes of a new cluster start within moments of each other.
const FIRST_ASK_PAUSE: Duration = Duration::from_millis(50);

/// The version of release 0.2.0, the oldest to which an upgrade can be taken back.
const OLDEST_TO_RETURN_TO: u32 = 12;

/// The version that the leader enables by itself. Every release enables one at once, so only a new cluster has the first.
fn automatic(enabled: u32) -> u32 {
    if enabled == Command::VERSION_AT_FIRST {
        Command::VERSION
    } else {
        enabled.max(OLDEST_TO_RETURN_TO)
    }
}

/// The newest version of commands that a node understands, by what it says. Releases that say nothing understand the first ones.
pub(crate) fn understood(said: u32) -> u32 {
    said.max(Command::VERSION_AT_FIRST)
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
        if self.inner.understood_by_all().await != Some(version) {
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

    /// Enables this release's commands if no queue manager exists yet, so that the first ones get its defaults even while a node is down.
    ///
    /// # Errors
    /// As [`Self::propose`].
    pub async fn enable_in_new_cluster(&self) -> Result<(), ProposeError> {
        let is_new = |it: &Definitions| {
            it.command_version == Command::VERSION_AT_FIRST && it.queue_managers.is_empty()
        };
        if is_new(&self.definitions()) {
            let current = Box::pin(self.current()).await;
            let current = current.map_err(|error| ProposeError::NoQuorum(error.to_string()))?;
            if is_new(&current) {
                let raised = codec::encode_raised_version(Command::VERSION);
                Box::pin(self.inner.propose_encoded(raised)).await?;
            }
        }
        Ok(())
    }

    /// If every node is up and runs this release, waits until the commands that need no confirmation are enabled, for at most
    /// `propose_timeout`.
    pub async fn wait_newest_commands(&self) {
        let inner = &self.inner;
        let due = automatic(inner.command_version());
        if inner.command_version() < due && inner.understood_by_all().await >= Some(due) {
            let mut applied = self.watch();
            let raised = applied.wait_for(|a| a.definitions.command_version >= due);
            // A node with a full disk has to start without it, so that it can be drained.
            drop(timeout(inner.config.propose_timeout, raised).await);
        }
    }

    /// Spares commands a refusal with 9015 in the moments after the last node of a cluster has started or was upgraded.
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
        let others = self.nodes().into_iter();
        let others = others.filter(|(id, _)| *id != self.config.node);
        let others = others.map(|(id, node)| node.member(id)).collect();
        let answers = self.probe_all(others).await.into_iter();
        answers
            .map(|(node, answer)| {
                (
                    node.name,
                    answer.ok().map(|it| understood(it.command_version)),
                )
            })
            .collect()
    }

    /// The newest version that every node understands. `None` if one does not answer.
    async fn understood_by_all(&self) -> Option<u32> {
        let mut others = self.versions_of_others().await.into_iter();
        others.try_fold(Command::VERSION, |lowest, (_, version)| {
            Some(lowest.min(version?))
        })
    }

    /// The version that this node is to enable as the leader.
    async fn version_due(&self) -> Option<u32> {
        let understood = self.understood_by_all().await?;
        // A node that has yet to apply its log would take an upgraded cluster for a new one.
        let time = self.config.propose_timeout;
        let index = self.read_index_here(time).await.ok()?;
        self.wait_applied(index, Instant::now() + time).await.ok()?;
        let enabled = self.command_version();
        Some(understood.min(automatic(enabled))).filter(|due| *due > enabled)
    }

    /// While this node leads, it enables the commands that all nodes understand and that need no confirmation.
    pub(crate) async fn raise_version(self: Arc<Self>) {
        let mut metrics = self.raft.metrics();
        let mut pause = FIRST_ASK_PAUSE;
        while self.command_version() < automatic(self.command_version()) {
            if metrics.borrow_watched().current_leader != Some(self.config.node) {
                if metrics.changed().await.is_err() {
                    return;
                }
                continue;
            }
            let before = self.command_version();
            if let Some(version) = self.version_due().await {
                let raised = codec::encode_raised_version(version);
                // Whether it was taken shows in what is applied.
                drop(self.propose_here(raised, self.config.propose_timeout).await);
            }
            if self.command_version() == before {
                sleep(pause).await;
                pause = pause.saturating_mul(2).min(ASK_PAUSE);
            } else if self.command_version() == Command::VERSION {
                log_enabled(Command::VERSION);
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
        "every node supports this release's commands; they are now enabled"
    );
}
