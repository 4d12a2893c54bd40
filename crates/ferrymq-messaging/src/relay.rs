//! Carries a client's connection to the node that runs its queue manager. This module is the entry node's side; `accept` is the other.

mod accept;

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ferrymq_cluster::replication::Replication;
use ferrymq_metadata::Member;
use ferrymq_proto::member_v1::{RelayAnswer, RelayClient, RelayKind, RelayRequest};
use ferrymq_proto::status::CallError;
use ferrymq_runtime::network::CONNECT_TIMEOUT;
use ferrymq_transport::{Inlet, PeerInfo, PeerIo, open_relay};
use ferrymq_types::{QueueManagerName, ReasonCode};
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

/// How long a call or a connection waits for its queue manager to run somewhere.
pub(crate) const HOLD: Duration = Duration::from_secs(5);

/// How often the place of a queue manager is looked up in this node's memory.
pub const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long the relays to a queue manager's former node stay open for its last answers.
const LAST_ANSWERS: Duration = Duration::from_millis(500);

/// Holds a certificate chain and a token.
const HEADER_BYTES_MAX: u32 = 256 * 1024;

/// The relays of a node, in both directions.
#[derive(Debug)]
pub struct Relays {
    replication: Arc<Replication>,
    /// `listen.mq` and `listen.amqp`, once they serve.
    inlets: OnceLock<(Inlet, Option<Inlet>)>,
    /// By queue manager and node id.
    routes: Mutex<BTreeMap<(QueueManagerName, u64), Route>>,
    /// By the id of the node that relays to this one.
    entry_stops: Mutex<BTreeMap<u64, CancellationToken>>,
}

/// What the relays to one queue manager on one node share.
#[derive(Debug, Clone, Default)]
struct Route {
    /// Cancelled when the queue manager runs elsewhere.
    moved: CancellationToken,
    cut: CancellationToken,
}

/// An open relay.
#[derive(Debug)]
pub(crate) struct Relay {
    pub(crate) io: PeerIo,
    /// Cancelled when new work needs another relay.
    pub(crate) outdated: CancellationToken,
}

/// Why a client got no relay.
#[derive(Debug)]
pub(crate) enum Unrelayed {
    /// This node answers: the queue manager runs here, or nowhere.
    Here,
    Failed(CallError),
}

impl Relays {
    pub fn new(replication: &Arc<Replication>) -> Arc<Self> {
        Arc::new(Self {
            replication: replication.clone(),
            inlets: OnceLock::new(),
            routes: Mutex::default(),
            entry_stops: Mutex::default(),
        })
    }

    /// Relays are refused until this call.
    pub fn begin(&self, mq: Inlet, amqp: Option<Inlet>) {
        self.inlets.get_or_init(|| (mq, amqp));
    }

    pub const fn replication(&self) -> &Arc<Replication> {
        &self.replication
    }

    fn inlet(&self, kind: RelayKind) -> Option<&Inlet> {
        let (mq, amqp) = self.inlets.get()?;
        match kind {
            RelayKind::Grpc | RelayKind::Library => Some(mq),
            RelayKind::Amqp => amqp.as_ref(),
            RelayKind::Unspecified => None,
        }
    }

    fn runs_here(&self, name: &QueueManagerName) -> bool {
        self.replication.queue_managers().local(name).is_some()
    }

    /// Whether a client's work for this queue manager is for [`Self::open`]. A relay is never relayed again.
    pub(crate) fn is_needed(&self, peer: &PeerInfo, name: &QueueManagerName) -> bool {
        let host = self.replication.host();
        peer.tls
            && peer.relayed.is_none()
            && !self.runs_here(name)
            && !host.is_removed()
            && host.id_of(name).is_some()
    }

    /// The other node that runs a queue manager, as far as this one knows.
    pub fn other_node(&self, name: &QueueManagerName) -> Option<Member> {
        let host = self.replication.host();
        let home = host.metadata().definitions().queue_managers.get(name)?.node;
        let status = self.replication.status(name);
        let is_active = |member: &Member| match &status {
            Some(status) => status.quorum && status.active.as_ref() == Some(&member.name),
            None => member.id == home,
        };
        let found = host.metadata().nodes().into_iter().find(is_active);
        found.filter(|member| member.id != host.config().node_id() && !host.is_removed())
    }

    /// Opens a relay for a client. It tries once, and again until `until`.
    pub(crate) async fn open(
        self: &Arc<Self>,
        name: &QueueManagerName,
        peer: &PeerInfo,
        (kind, authorization): (RelayKind, Option<String>),
        until: Instant,
    ) -> Result<Relay, Unrelayed> {
        let client = RelayClient {
            queue_manager: name.to_string(),
            kind: kind.into(),
            address: peer.address.to_string(),
            chain: peer.chain.iter().map(|der| der.to_vec()).collect(),
            cipher_suite: peer.cipher_suite.unwrap_or_default().to_owned(),
            certificate_label: peer.certificate_label.as_deref().map(str::to_owned),
            authorization,
        };
        while !self.runs_here(name) {
            let mut failure = Unrelayed::Here;
            if let Some(node) = self.other_node(name) {
                let route = self.route(name, node.id);
                let attempt = self.request(&node, Some(client.clone()), &route.cut);
                let (cause, may_pass) = match route.moved.run_until_cancelled(attempt).await {
                    Some(Ok(Some((io, answer)))) if answer.refusal.is_empty() => {
                        let outdated = route.moved.child_token();
                        return Ok(Relay { io, outdated });
                    }
                    Some(Ok(Some((_, answer)))) => (answer.refusal, answer.may_pass),
                    // During an upgrade the client is told to connect there.
                    Some(Ok(None)) => break,
                    Some(Err(cause)) => (cause, true),
                    None => continue,
                };
                let text = format!(
                    "this node cannot relay to {name} on node {}: {cause}",
                    node.name
                );
                failure = Unrelayed::Failed(CallError {
                    text,
                    ..CallError::new(
                        ReasonCode::Q_MGR_NOT_AVAILABLE,
                        None,
                        Some(name.to_string()),
                    )
                });
                if !may_pass {
                    return Err(failure);
                }
            }
            if Instant::now() >= until || self.inlet(kind).is_none_or(Inlet::is_stopping) {
                return Err(failure);
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(Unrelayed::Here)
    }

    /// `None` if the node's release has no relays. The error is for a client that is not admitted yet, so it has no address.
    async fn request(
        &self,
        node: &Member,
        client: Option<RelayClient>,
        cut: &CancellationToken,
    ) -> Result<Option<(PeerIo, RelayAnswer)>, String> {
        let host = self.replication.host();
        let kind = client.as_ref().map_or(RelayKind::Grpc, RelayClient::kind);
        let slot = self.inlet(kind).ok_or("this node is starting")?.reserve()?;
        let exchange = async {
            let (target, tls) = host.network().prepare(node)?;
            let registry = host.connections().registry();
            let opened = open_relay((&target, &tls), CONNECT_TIMEOUT, registry, slot, cut);
            let Some(mut io) = Box::pin(opened).await? else {
                return Ok(None);
            };
            let node = host.config().node_id();
            write_header(&mut io, &RelayRequest { node, client }).await?;
            let answer = read_header(&mut io).await?;
            Ok::<_, ferrymq_metadata::BoxError>(Some((io, answer)))
        };
        let result = timeout(CONNECT_TIMEOUT, exchange).await;
        result.map_err(Into::into).flatten().map_err(|error| {
            tracing::debug!(node = node.name, %error, "open a relay");
            "that node does not answer; try again, and check `ferrymq status`".to_owned()
        })
    }

    fn route(self: &Arc<Self>, name: &QueueManagerName, node: u64) -> Route {
        let mut routes = self.routes.lock();
        let route = routes.entry((name.clone(), node)).or_insert_with(|| {
            tokio::spawn(follow(Arc::downgrade(self), name.clone(), node));
            Route::default()
        });
        route.clone()
    }

    /// Asks the other nodes to end this node's relays in good order, so that no commit is left in doubt.
    pub async fn announce_stop(&self) {
        let mut nodes = self.replication.host().metadata().nodes();
        nodes.retain(|member| self.routes.lock().keys().any(|(_, id)| *id == member.id));
        let never = CancellationToken::new();
        join_all(nodes.iter().map(|node| self.request(node, None, &never))).await;
    }
}

/// Ends a route when its queue manager has moved. A frozen or isolated node would not close the relays itself.
async fn follow(relays: std::sync::Weak<Relays>, name: QueueManagerName, node: u64) {
    let route = loop {
        sleep(POLL_INTERVAL).await;
        let Some(relays) = relays.upgrade() else {
            return;
        };
        let is_elsewhere = relays.other_node(&name).is_some_and(|it| it.id != node);
        let is_deleted = relays.replication.host().id_of(&name).is_none();
        if is_elsewhere || is_deleted || relays.runs_here(&name) {
            break relays.routes.lock().remove(&(name, node));
        }
    };
    if let Some(route) = route {
        route.moved.cancel();
        sleep(LAST_ANSWERS).await;
        route.cut.cancel();
    }
}

async fn write_header(io: &mut PeerIo, header: &impl prost::Message) -> io::Result<()> {
    let body = header.encode_to_vec();
    let length = u32::try_from(body.len()).map_err(io::Error::other)?;
    io.write_all(&[&length.to_be_bytes(), body.as_slice()].concat())
        .await?;
    io.flush().await
}

async fn read_header<M: prost::Message + Default>(io: &mut PeerIo) -> io::Result<M> {
    let length = io.read_u32().await?;
    if length > HEADER_BYTES_MAX {
        return Err(io::Error::other("the header is too long"));
    }
    let mut body = vec![0; length as usize];
    io.read_exact(&mut body).await?;
    Ok(M::decode(body.as_slice())?)
}
