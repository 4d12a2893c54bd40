//! New versions of commands: they are used once every node understands them and the log says so (docs/adr/0005).

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::time::{sleep, timeout};

use ferrymq_objects::{Command, CommandError};

use crate::codec;
use crate::handle::{Inner, Metadata};

/// How long the leader waits before it asks nodes again that are down or run an older release.
const ASK_PAUSE: Duration = Duration::from_secs(2);

/// The first pause, which doubles up to [`ASK_PAUSE`]: the nodes of a new cluster start within moments of each other.
const FIRST_ASK_PAUSE: Duration = Duration::from_millis(50);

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
    /// If every node is up and runs this release, waits until its commands are enabled, for at most `propose_timeout`.
    pub async fn wait_newest_commands(&self) {
        let inner = &self.inner;
        if inner.command_version() < Command::VERSION
            && inner.understood_by_all().await == Some(Command::VERSION)
        {
            let mut applied = self.watch();
            let raised = applied.wait_for(|a| a.definitions.command_version >= Command::VERSION);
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

    /// The newest version that every node understands. `None` if one does not answer.
    async fn understood_by_all(&self) -> Option<u32> {
        let others = self.nodes().into_iter();
        let others = others.filter(|(id, _)| *id != self.config.node);
        let others = others.map(|(id, node)| node.member(id)).collect();
        let mut version = Command::VERSION;
        for (_, answer) in self.probe_all(others).await {
            version = version.min(understood(answer.ok()?.command_version));
        }
        Some(version)
    }

    /// While this node leads, it notes in the log which commands all nodes understand, until those are all that it knows itself.
    pub(crate) async fn raise_version(self: Arc<Self>) {
        let mut metrics = self.raft.metrics();
        let mut pause = FIRST_ASK_PAUSE;
        while self.command_version() < Command::VERSION {
            if metrics.borrow_watched().current_leader != Some(self.config.node) {
                if metrics.changed().await.is_err() {
                    return;
                }
                continue;
            }
            let before = self.command_version();
            if let Some(version) = self.understood_by_all().await.filter(|v| *v > before) {
                let raised = codec::encode_raised_version(version);
                // Whether it was taken shows in what is applied.
                drop(self.propose_here(raised, self.config.propose_timeout).await);
            }
            if self.command_version() == before {
                sleep(pause).await;
                pause = pause.saturating_mul(2).min(ASK_PAUSE);
            } else {
                let version = self.command_version();
                tracing::info!(
                    id = "FMQ9077I",
                    version,
                    "every node supports this release's commands; they are now enabled"
                );
            }
        }
    }
}
