//! Accepts the relays of other nodes, and gives each to the listener that its client dialled there.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_proto::member_v1::{RelayAnswer, RelayClient, RelayKind, RelayRequest};
use ferrymq_runtime::network::CONNECT_TIMEOUT;
use ferrymq_runtime::security::subject;
use ferrymq_runtime::text::shorten;
use ferrymq_transport::{Arriving, PeerIo, Relayed, RelayedClient, ServeStream};
use ferrymq_types::QueueManagerName;
use tokio::time::{Instant, timeout};
use tracing::warn;

use super::{Relays, read_header, write_header};

/// How long a relay waits for a takeover to finish before the entry node must ask again.
const START_WAIT: Duration = Duration::from_secs(1);

/// A refused client may try again with each call.
const LOG_INTERVAL: Duration = Duration::from_secs(1);

fn refusal(text: impl Into<String>, may_pass: bool) -> RelayAnswer {
    let refusal = text.into();
    RelayAnswer { refusal, may_pass }
}

impl Relays {
    /// For the peer listener.
    pub fn service(self: &Arc<Self>) -> ServeStream {
        let relays = self.clone();
        Box::new(move |io, stop| {
            let accepting = timeout(CONNECT_TIMEOUT, relays.clone().accept(io));
            Box::pin(async move { drop(stop.run_until_cancelled(accepting).await) })
        })
    }

    async fn accept(self: Arc<Self>, mut io: PeerIo) -> std::io::Result<()> {
        let host = self.replication.host();
        let request: RelayRequest = read_header(&mut io).await?;
        let is_amqp = request.client.as_ref().map(RelayClient::kind) != Some(RelayKind::Grpc);
        let client = request.client.as_ref().map(|it| shorten(&it.address, 64));
        let other = Some(request.node).filter(|id| *id != host.config().node_id());
        let member = other.and_then(|id| host.metadata().member(id));
        let admitted = if !host.network().is_a_node(member.as_slice(), Some(io.peer())) {
            Err(refusal("only another node of the cluster may relay", false))
        } else if let Some(client) = request.client {
            self.admit(request.node, client).await
        } else {
            let stops = self.entry_stops.lock().remove(&request.node);
            stops.unwrap_or_default().cancel();
            return write_header(&mut io, &RelayAnswer::default()).await;
        };
        match admitted {
            Ok(arriving) => {
                write_header(&mut io, &RelayAnswer::default()).await?;
                arriving.serve(io, is_amqp).await;
                Ok(())
            }
            Err(answer) => {
                if !answer.may_pass && self.may_log() {
                    let (address, subject) = (io.peer().address, subject(io.peer()));
                    warn!(id = "FMQ9423W", %address, subject, client, cause = answer.refusal, "relay refused");
                }
                write_header(&mut io, &answer).await
            }
        }
    }

    fn may_log(&self) -> bool {
        let mut logged_at = self.logged_at.lock();
        let is_due = logged_at.is_none_or(|at| at.elapsed() >= LOG_INTERVAL);
        if is_due {
            *logged_at = Some(Instant::now());
        }
        is_due
    }

    async fn admit(&self, node: u64, client: RelayClient) -> Result<Arriving, RelayAnswer> {
        let malformed = || refusal("the header of the relay is not valid", false);
        let name = QueueManagerName::new(&client.queue_manager).map_err(|_| malformed())?;
        let address = client.address.parse().map_err(|_| malformed())?;
        let mut changes = self.replication.queue_managers().role_changes();
        let started = async { while !self.runs_here(&name) && changes.changed().await.is_ok() {} };
        timeout(START_WAIT, started).await.unwrap_or_default();
        let is_serving = self
            .inlet(RelayKind::Grpc)
            .is_some_and(|it| !it.is_stopping());
        if !is_serving || !self.runs_here(&name) {
            return Err(refusal("it does not run there now; try again", true));
        }
        let inlet = self.inlet(client.kind());
        let inlet = inlet.ok_or_else(|| refusal("set listen.amqp on that node", false))?;
        let relayed = Relayed {
            queue_manager: client.queue_manager,
            authorization: client.authorization,
            entry_stops: self.entry_stops.lock().entry(node).or_default().clone(),
        };
        let client = RelayedClient {
            address,
            chain: client.chain,
            cipher_suite: client.cipher_suite,
            certificate_label: client.certificate_label,
        };
        inlet
            .admit(client, relayed)
            .map_err(|cause| refusal(cause, false))
    }
}
