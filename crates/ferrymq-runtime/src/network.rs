//! How nodes reach and recognise each other: mutual TLS, and the certificate that a node joined with or that `cluster.peers` says.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_authority::{PATTERN_LENGTH_MAX, PeerPattern};
use ferrymq_metadata::{BoxError, Connecting, Member, PeerNetwork};
use ferrymq_tls::{ClientTls, PeerCertificate, Purpose, ServerRule};
use ferrymq_transport::{PeerInfo, Target};
use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tonic::Extensions;
use tonic::transport::Channel;

use crate::config::{ClusterConfig, NodeConfig, PeerConfig};
use crate::connections::Connections;

/// How long connecting to another node and the TLS handshake may take.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the connection of [`Network::shared_connection`] takes further calls.
const SHARED_FOR: Duration = Duration::from_secs(2);

type SharedConnection = Shared<BoxFuture<'static, Result<Channel, String>>>;

/// The network between nodes.
pub struct Network {
    connections: Arc<Connections>,
    /// `ssl_peer` of the configuration, by node id.
    patterns: Vec<(u64, PeerPattern)>,
    configured: Vec<PeerConfig>,
    /// By node id.
    shared: Mutex<BTreeMap<u64, SharedConnection>>,
}

/// Which certificate is a node's. An authority signs for applications too, so its signature alone makes no node.
enum Known<'a> {
    /// The one whose subject it joined with.
    Joined(PeerPattern),
    /// The one that `ssl_peer` says.
    Configured(&'a PeerPattern),
    /// One for the host where the node is reached.
    Host(Target),
}

impl Known<'_> {
    fn check(&self, certificate: &PeerCertificate) -> Result<(), String> {
        let subject = &certificate.subject;
        match self {
            Self::Joined(joined) => (PeerPattern::of_subject(subject).as_ref() == Some(joined))
                .then_some(())
                .ok_or_else(|| format!("the subject {subject} differs from {joined}, which the node joined with")),
            Self::Configured(pattern) => pattern
                .matches(subject, &certificate.serial)
                .map_err(|mismatch| format!("{subject}: {mismatch}")),
            Self::Host(target) => certificate.is_for_host(&target.host).then_some(()).ok_or_else(|| {
                format!("the certificate of {subject} is not for {}, the node's address; reissue it, \
                 or set the node's ssl_peer in cluster.peers", target.host)
            }),
        }
    }
}

impl fmt::Debug for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Network").finish_non_exhaustive()
    }
}

impl Network {
    /// From the configuration.
    pub fn new(cluster: &ClusterConfig, connections: Arc<Connections>) -> Result<Self, String> {
        let mut patterns = Vec::new();
        for peer in &cluster.peers {
            let pattern = PeerPattern::parse_attribute(&peer.ssl_peer);
            let pattern = pattern.map_err(|e| format!("ssl_peer of node {}: {e}", peer.id))?;
            patterns.extend(pattern.map(|p| (peer.id, p)));
        }
        Ok(Self {
            connections,
            patterns,
            configured: cluster.peers.clone(),
            shared: Mutex::default(),
        })
    }

    /// One connection for a burst of calls to a node. It may have been lost since it was opened.
    pub fn shared_connection(self: &Arc<Self>, member: &Member) -> SharedConnection {
        let open = || {
            let connecting = self.connect(member);
            let opening = connecting.map(|result| result.map_err(|error| error.to_string()));
            let opening = opening.boxed().shared();
            let (network, opened, id) = (self.clone(), opening.clone(), member.id);
            tokio::spawn(async move {
                if opened.await.is_ok() {
                    tokio::time::sleep(SHARED_FOR).await;
                }
                network.shared.lock().remove(&id);
            });
            opening
        };
        self.shared
            .lock()
            .entry(member.id)
            .or_insert_with(open)
            .clone()
    }

    fn known(&self, member: &Member) -> Result<Known<'_>, String> {
        if !member.certificate.is_empty() {
            let joined = PeerPattern::parse(&member.certificate);
            return joined.map(Known::Joined).map_err(|e| e.to_string());
        }
        let configured = self.patterns.iter().find(|(id, _)| *id == member.id);
        match configured {
            Some((_, pattern)) => Ok(Known::Configured(pattern)),
            None => {
                let target = member.address.parse::<Target>();
                target.map(Known::Host).map_err(|e| e.to_string())
            }
        }
    }

    /// The peer listener of a node, and the TLS settings that recognise it.
    pub fn prepare(&self, member: &Member) -> Result<(Target, ClientTls), BoxError> {
        let tls = self.connections.tls().ok_or("[tls] is missing")?;
        let rule = match self.known(member)? {
            Known::Joined(pattern) => ServerRule::Name(pattern),
            Known::Configured(pattern) => ServerRule::Name(pattern.clone()),
            Known::Host(_) => ServerRule::HostName,
        };
        let client = tls.current().client_for(Purpose::Node, None, rule)?;
        Ok((member.address.parse()?, client))
    }

    /// Whether the caller is one of the nodes: for what nodes ask of each other beside Raft.
    pub fn is_a_node(&self, nodes: &[Member], peer: Option<&PeerInfo>) -> bool {
        certificate(peer).is_ok_and(|certificate| {
            nodes.iter().any(|node| {
                self.known(node)
                    .is_ok_and(|known| known.check(certificate).is_ok())
            })
        })
    }
}

/// By what the certificate of a node that joins is known from then on.
pub fn subject_pattern(certificate: &PeerCertificate) -> Result<String, String> {
    PeerPattern::of_subject(&certificate.subject)
        .map(|pattern| pattern.to_string())
        .filter(|text| text.len() <= PATTERN_LENGTH_MAX)
        .ok_or_else(|| {
            format!(
                "the subject of its certificate ({}) is empty or ambiguous",
                certificate.subject
            )
        })
}

/// The caller's certificate, if its CA is trusted for nodes.
fn certificate(peer: Option<&PeerInfo>) -> Result<&PeerCertificate, String> {
    match peer.and_then(|peer| Some((peer.certificate.as_deref()?, &peer.scope))) {
        Some((certificate, scope)) if scope.nodes => Ok(certificate),
        Some(_) => Err(Purpose::Node.refusal()),
        None => Err("no certificate".to_owned()),
    }
}

/// Warns if a node without an entry in `cluster.peers` listens elsewhere than the others call it. Only such an entry changes the stored
/// address, because `listen.peer` may be behind address translation.
pub fn warn_if_moved(config: &NodeConfig, own: &Member) {
    let listener = config.listen.peer;
    let is_elsewhere = |stored: Target| {
        let is_other_host = stored
            .host
            .parse()
            .is_ok_and(|ip: IpAddr| ip != listener.ip());
        stored.port != listener.port() || (is_other_host && !listener.ip().is_unspecified())
    };
    let is_listed = config.cluster.peers.iter().any(|peer| describes(peer, own));
    if !is_listed && own.address.parse().is_ok_and(is_elsewhere) {
        tracing::warn!(
            id = "FMQ9519W",
            "listen.peer is {listener}, but the other nodes call this node at {}. To change or confirm that address, give it as `peer` \
             in a [[cluster.peers]] entry with id = {} and name = {:?}, and restart this node",
            own.address,
            own.id,
            own.name
        );
    }
}

fn describes(entry: &PeerConfig, member: &Member) -> bool {
    entry.id == member.id && entry.name == member.name
}

impl PeerNetwork for Network {
    fn configured_address(&self, member: &Member) -> Option<String> {
        let entry = self.configured.iter().find(|peer| describes(peer, member));
        entry.map(|entry| entry.peer.clone())
    }

    fn connect(&self, member: &Member) -> Connecting {
        let prepared = self.prepare(member);
        let connections = self.connections.clone();
        async move {
            let (target, tls) = prepared?;
            let connection = connections
                .connect(target, Some(&tls), CONNECT_TIMEOUT)
                .await?;
            Ok(connection.channel())
        }
        .boxed()
    }

    fn admit(&self, member: &Member, extensions: &Extensions) -> Result<(), String> {
        self.known(member)?.check(certificate(extensions.get())?)
    }

    fn identify(&self, extensions: &Extensions) -> Result<String, String> {
        subject_pattern(certificate(extensions.get())?)
    }
}
