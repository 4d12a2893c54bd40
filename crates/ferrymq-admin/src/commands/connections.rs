//! `STOP CONN`, and the parts of other commands that concern the node's TLS files.

use ferrymq_mqsc::{Answer, Statement};
use ferrymq_objects::{ObjectKind, OperatorMessage};
use ferrymq_runtime::channel_tls;
use tracing::info;

use super::Executor;

impl Executor<'_> {
    pub(super) async fn stop_connection(&self, id: u64) -> Answer {
        if !self.local.handle.sessions().stop(id).await {
            return Answer::connection_not_found(id);
        }
        info!(id = "FMQ9411I", qmgr = %self.name(), who = self.who, "connection {id:016X} was ended by STOP CONN");
        Answer::connection_stopped()
    }

    /// Reloads the TLS files, and returns a warning if they are refused.
    pub(super) async fn reload_tls(&self) -> Option<OperatorMessage> {
        let tls = self.server.host().connections().tls_watcher()?.clone();
        let reloaded = tokio::task::spawn_blocking(move || tls.reload()).await;
        let why = reloaded.unwrap_or_else(|error| Some(error.to_string()))?;
        Some(OperatorMessage {
            id: "FMQ8202W",
            text: format!("The previous TLS files stay in force: {why}."),
        })
    }

    /// The warning for a `CERTLABL` without a certificate. A client-connection channel's label names a certificate of the client.
    pub(super) fn unknown_label(&self, statement: &Statement) -> Option<OperatorMessage> {
        let (kind, attributes) = statement.attributes()?;
        let label = attributes
            .text("CERTLABL")
            .filter(|_| !matches!(kind, Some(ObjectKind::Kept(_))))?;
        (!channel_tls::has_label(self.server.host(), label)).then(|| OperatorMessage {
            id: "FMQ8201W",
            text: format!("This node has no certificate for this CERTLABL, so TLS channels that use it admit nobody. Add [tls.labels.{label:?}] to its configuration and restart it, or set CERTLABL(' ')."),
        })
    }
}
