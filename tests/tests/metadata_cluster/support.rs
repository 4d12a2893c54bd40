//! Nodes of a cluster in one process, and what is asked of them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ferrymq_authority::PeerPattern;
use ferrymq_journal::{Journal, JournalOptions, OsDisk};
use ferrymq_metadata::{
    Committed, Connecting, Member, MembershipError, Metadata, MetadataConfig, Newcomer,
    PeerNetwork, ProposeError, Role, StateBatch, StateStore, TokenTerms, VisitRow, join,
};
use ferrymq_objects::{Action, AttributeValue, Command, Definitions, ObjectKind};
use ferrymq_store::StoreError;
use ferrymq_store_rocksdb::Kv;
use ferrymq_tests::cluster::private_address;
use ferrymq_tests::warnings::{MEMBERS_CHANGE, NODE_STOPS};
use ferrymq_tls::authority::{Authority, CertificatePaths, Validity, parse_subject};
use ferrymq_tls::{ClientVerification, RevocationPolicy, ServerRule, TlsFiles, TlsReloader};
use ferrymq_transport::{
    Listener, ListenerHandle, ListenerSecurity, PeerInfo, ServerLimits, Target, connect,
    listener_server,
};
use ferrymq_types::{QueueManagerId, QueueManagerName, Timestamp};
use tonic::transport::Channel;

use crate::metadata_cluster::log::Log;

/// Long enough for any machine: a test that waits so long has failed.
pub(crate) const LONG: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(crate) struct RocksState(Kv);

impl StateStore for RocksState {
    fn scan(&self, visit: &mut VisitRow<'_>) -> Result<(), StoreError> {
        self.0.scan(visit)
    }

    fn write(&self, batch: StateBatch) -> Result<(), StoreError> {
        self.0.write(&batch.deletes, &batch.puts)
    }
}

pub(crate) fn open_stores(directory: &Path) -> (Journal<OsDisk>, Arc<RocksState>) {
    let options = JournalOptions {
        segment_bytes: 256 * 1024,
        segments_max: 8,
        reserve_bytes: 0,
        ..JournalOptions::DEFAULTS
    };
    let log = Journal::open_directory(&directory.join("log"), options).unwrap();
    let kv = Kv::open(&directory.join("state"), "definitions").unwrap();
    (log, Arc::new(RocksState(kv)))
}

/// Certificates, and which nodes cannot hear each other.
pub(crate) struct Site {
    pub(crate) directory: tempfile::TempDir,
    pub(crate) authority: Authority,
    pub(crate) cut: Cut,
    log: Log,
}

pub(crate) type Cut = Arc<Mutex<BTreeSet<(u64, u64)>>>;

pub(crate) fn validity() -> Validity {
    Validity {
        not_before: Timestamp::from_millis(1_700_000_000_000),
        not_after: Timestamp::from_millis(4_000_000_000_000),
    }
}

impl Site {
    pub(crate) fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let paths = CertificatePaths::in_directory(directory.path(), "ca");
        Authority::create(
            &parse_subject("CN=Cluster CA,O=FerryMQ").unwrap(),
            validity(),
        )
        .unwrap()
        .write(&paths)
        .unwrap();
        Self {
            authority: Authority::load(&paths).unwrap(),
            directory,
            cut: Cut::default(),
            log: Log::start(),
        }
    }

    pub(crate) fn tls(&self, name: &str) -> Arc<TlsReloader> {
        let paths = CertificatePaths::in_directory(self.directory.path(), name);
        if !paths.key.exists() {
            let subject = parse_subject(&format!("CN={name},OU=Nodes,O=FerryMQ")).unwrap();
            let hosts = [private_address().ip().to_string()];
            let issued = self.authority.issue_server(&subject, &hosts, validity());
            issued.unwrap().write(&paths).unwrap();
        }
        let files = TlsFiles {
            certificate: paths.certificate,
            key: paths.key,
            authorities: self.directory.path().join("ca.crt"),
            revocation_lists: Vec::new(),
            revocation: RevocationPolicy::default(),
        };
        Arc::new(TlsReloader::load(files, ClientVerification::Required).unwrap())
    }
}

/// Mutual TLS in which each node's certificate must carry its name.
pub(crate) struct TlsNetwork {
    pub(crate) node: u64,
    pub(crate) tls: Arc<TlsReloader>,
    pub(crate) cut: Cut,
    pub(crate) callers: Mutex<BTreeMap<u64, Vec<PeerInfo>>>,
}

impl std::fmt::Debug for TlsNetwork {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "TlsNetwork({})", self.node)
    }
}

pub(crate) fn pattern(member: &Member) -> PeerPattern {
    PeerPattern::parse(&format!("CN={},OU=Nodes", member.name)).unwrap()
}

impl TlsNetwork {
    pub(crate) fn is_cut(&self, other: u64) -> bool {
        let pair = (self.node.min(other), self.node.max(other));
        self.cut.lock().unwrap().contains(&pair)
    }

    /// Ends what others have open to this node.
    pub(crate) fn hang_up(&self) {
        for peer in self.callers.lock().unwrap().values().flatten() {
            peer.disconnect();
        }
    }
}

impl PeerNetwork for TlsNetwork {
    fn connect(&self, member: &Member) -> Connecting {
        let cut = self.is_cut(member.id);
        let target: Target = member.address.parse().unwrap();
        let tls = self
            .tls
            .current()
            .client(ServerRule::HostNameAndName(pattern(member)));
        Box::pin(async move {
            if cut {
                return Err("the wire is cut".into());
            }
            Ok(connect(&[target], Some(&tls?), LONG).await?.channel())
        })
    }

    fn admit(&self, member: &Member, extensions: &tonic::Extensions) -> Result<(), String> {
        let peer = extensions.get::<PeerInfo>().ok_or("no connection")?;
        if self.is_cut(member.id) {
            peer.disconnect();
            return Err("the wire is cut".to_owned());
        }
        let certificate = peer.certificate.as_ref().ok_or("no certificate")?;
        let matched = pattern(member).matches(&certificate.subject, &certificate.serial);
        matched.map_err(|e| e.to_string())?;
        let mut callers = self.callers.lock().unwrap();
        let known = callers.entry(member.id).or_default();
        if !known.iter().any(|p| p.address == peer.address) {
            known.push(peer.clone());
        }
        Ok(())
    }

    fn identify(&self, extensions: &tonic::Extensions) -> Result<String, String> {
        let peer = extensions.get::<PeerInfo>().ok_or("no connection")?;
        let certificate = peer.certificate.as_ref().ok_or("no certificate")?;
        Ok(certificate.subject.to_string())
    }
}

pub(crate) struct Node {
    pub(crate) metadata: Metadata,
    pub(crate) listener: ListenerHandle,
    pub(crate) network: Arc<TlsNetwork>,
}

impl Node {
    pub(crate) async fn stop(self) {
        self.metadata.shutdown().await;
        self.listener.stop().await.unwrap();
    }
}

/// A cluster, some of whose nodes run.
pub(crate) struct Cluster {
    pub(crate) site: Site,
    pub(crate) members: Vec<Member>,
    pub(crate) nodes: BTreeMap<u64, Node>,
    pub(crate) tune: fn(&mut MetadataConfig),
}

pub(crate) fn bind(tls: Arc<TlsReloader>, address: &str) -> Listener {
    let address: SocketAddr = address.parse().unwrap();
    Listener::bind(address, ListenerSecurity::Tls(tls), ServerLimits::default()).unwrap()
}

pub(crate) fn name(id: u64) -> String {
    format!("node{id}")
}

impl Cluster {
    /// Starts `count` nodes; the first makes the cluster.
    pub(crate) async fn start(count: u64, tune: fn(&mut MetadataConfig)) -> Self {
        let mut cluster = Self::cold(count, tune);
        let listeners = std::mem::take(&mut cluster.listeners);
        let mut cluster = cluster.cluster;
        for (id, listener) in (1..).zip(listeners) {
            cluster.run(id, listener).await;
        }
        let made = cluster.node(1).bootstrap().await;
        // One that is alone has made it when it was opened.
        assert_eq!(made, Ok(count > 1));
        for id in 1..=count {
            cluster.has_leader(id).await;
            cluster.is_upgraded(id).await;
        }
        cluster
    }

    /// Waits until a node knows that the commands of this release can be used.
    pub(crate) async fn is_upgraded(&self, id: u64) {
        let mut applied = self.node(id).watch();
        let raised = applied.wait_for(|a| a.definitions.command_version == Command::VERSION);
        drop(tokio::time::timeout(LONG, raised).await.unwrap().unwrap());
    }

    /// Binds listeners and starts nothing.
    pub(crate) fn cold(count: u64, tune: fn(&mut MetadataConfig)) -> Cold {
        let site = Site::new();
        let listeners: Vec<Listener> = (1..=count)
            .map(|id| bind(site.tls(&name(id)), &private_address().to_string()))
            .collect();
        let members = (1..)
            .zip(&listeners)
            .map(|(id, listener)| Member {
                id,
                name: name(id),
                address: listener.local_addr().to_string(),
                certificate: String::new(),
            })
            .collect();
        Cold {
            cluster: Self {
                site,
                members,
                nodes: BTreeMap::new(),
                tune,
            },
            listeners,
        }
    }

    pub(crate) fn directory(&self, id: u64) -> PathBuf {
        self.site.directory.path().join(format!("data{id}"))
    }

    pub(crate) fn config(&self, id: u64) -> MetadataConfig {
        let members = self.members.clone();
        let mut config = MetadataConfig::new("harbour", id, members, self.directory(id));
        config.bootstrap = id == 1;
        config.propose_timeout = Duration::from_secs(20);
        (self.tune)(&mut config);
        config
    }

    pub(crate) async fn run(&mut self, id: u64, listener: Listener) {
        let config = self.config(id);
        self.run_as(id, listener, config, &name(id)).await;
    }

    pub(crate) async fn run_as(
        &mut self,
        id: u64,
        listener: Listener,
        config: MetadataConfig,
        certificate: &str,
    ) {
        let network = Arc::new(TlsNetwork {
            node: id,
            tls: self.site.tls(certificate),
            cut: Arc::clone(&self.site.cut),
            callers: Mutex::default(),
        });
        let (log, state) = open_stores(&self.directory(id));
        let peers = Arc::clone(&network) as Arc<dyn PeerNetwork>;
        let metadata = Metadata::open(config, log, state, peers).await.unwrap();
        let router = listener_server(&ServerLimits::default()).add_service(metadata.service());
        let node = Node {
            listener: listener.start(router),
            metadata,
            network,
        };
        self.nodes.insert(id, node);
    }

    /// Has a machine with this certificate join at a node, which gives it the number `id`, and starts it.
    pub(crate) async fn join(
        &mut self,
        id: u64,
        certificate: &str,
        at: u64,
        replaces: Option<u64>,
    ) {
        self.expect_logged(MEMBERS_CHANGE);
        let listener = bind(self.site.tls(certificate), &private_address().to_string());
        let terms = TokenTerms {
            valid_for: LONG,
            replaces,
            certificate: name(at),
            authorities: Vec::new(),
        };
        let token = self.node(at).create_token(&terms).await.unwrap();
        let newcomer = Newcomer {
            name: certificate.to_owned(),
            address: listener.local_addr().to_string(),
            stays_learner: false,
            site: String::new(),
        };
        let channel = self.channel(certificate, at).await;
        let joined = join(&self.directory(id), &token, newcomer, channel).await;
        let joined = joined.unwrap();
        assert_eq!(joined.node, id);
        let mut config = self.config(1);
        (config.node, config.members, config.bootstrap) = (id, joined.members, false);
        config.directory = self.directory(id);
        self.run_as(id, listener, config, certificate).await;
    }

    /// A connection of a machine that is no node.
    pub(crate) async fn channel(&self, certificate: &str, to: u64) -> Channel {
        let known = self
            .nodes
            .get(&to)
            .map(|node| node.metadata.nodes())
            .unwrap_or_default();
        let member = self
            .members
            .iter()
            .chain(&known)
            .find(|m| m.id == to)
            .unwrap();
        let tls = self.site.tls(certificate).current();
        let tls = tls.client(ServerRule::HostNameAndName(pattern(member)));
        let target = member.address.parse().unwrap();
        let connection = connect(&[target], Some(&tls.unwrap()), LONG).await;
        connection.unwrap().channel()
    }

    pub(crate) fn rebind(&self, id: u64, certificate: &str) -> Listener {
        let member = self.members.iter().find(|m| m.id == id).unwrap();
        bind(self.site.tls(certificate), &member.address)
    }

    pub(crate) async fn restart(&mut self, id: u64) {
        let listener = self.rebind(id, &name(id));
        self.run(id, listener).await;
    }

    /// Declares warnings and errors that the nodes may log.
    pub(crate) fn expect_logged(&self, patterns: &[&str]) {
        self.site.log.warnings.expect(patterns);
    }

    pub(crate) async fn stop(&mut self, id: u64) {
        self.expect_logged(NODE_STOPS);
        self.nodes.remove(&id).unwrap().stop().await;
    }

    pub(crate) fn node(&self, id: u64) -> &Metadata {
        &self.nodes.get(&id).unwrap().metadata
    }

    pub(crate) async fn has_leader(&self, id: u64) -> u64 {
        let status = self
            .node(id)
            .wait_status(LONG, |s| s.leader.is_some())
            .await;
        status.unwrap().leader.unwrap()
    }

    /// The leader that these nodes agree on.
    pub(crate) async fn leader_of(&self, ids: &[u64]) -> u64 {
        for id in ids {
            let among =
                |s: &ferrymq_metadata::ClusterStatus| s.leader.is_some_and(|l| ids.contains(&l));
            self.node(*id).wait_status(LONG, among).await.unwrap();
        }
        self.has_leader(ids[0]).await
    }

    /// Hands leadership to a node, again if it does not take it: a node that is slow is passed over.
    pub(crate) async fn lead_by(&self, id: u64) {
        let led = async {
            loop {
                let leader = self.has_leader(id).await;
                if leader != id {
                    match self.node(id).lead(id).await {
                        Ok(())
                        | Err(MembershipError::NoQuorum(_) | MembershipError::InDoubt(_)) => {}
                        Err(other) => panic!("{other}"),
                    }
                }
                let leads = |s: &ferrymq_metadata::ClusterStatus| s.role == Role::Leader;
                let patience = Duration::from_secs(3);
                if self.node(id).wait_status(patience, leads).await.is_ok() {
                    return;
                }
            }
        };
        tokio::time::timeout(LONG, led).await.unwrap();
    }

    /// Cuts or heals every wire of a node.
    pub(crate) fn isolate(&self, id: u64, cut: bool) {
        self.expect_logged(&["the wire is cut"]);
        for other in self.members.iter().map(|m| m.id).filter(|o| *o != id) {
            let pair = (id.min(other), id.max(other));
            let mut pairs = self.site.cut.lock().unwrap();
            if cut {
                pairs.insert(pair);
            } else {
                pairs.remove(&pair);
            }
        }
        if cut {
            for node in self.nodes.values() {
                node.network.hang_up();
            }
        }
    }

    /// Waits until all running nodes have applied the same, at least up to `index`, checks that it is the same, and returns it.
    pub(crate) async fn agreed(&self, index: u64) -> Arc<Definitions> {
        let mut wanted = index;
        loop {
            let mut all = Vec::new();
            for node in self.nodes.values() {
                node.metadata.wait_applied(wanted, LONG).await.unwrap();
                all.push(node.metadata.watch().borrow().clone());
            }
            let most = all.iter().map(|a| a.index).max().unwrap();
            if all.iter().all(|a| a.index == most) {
                let first = all.first().unwrap();
                assert!(all.iter().all(|a| a.definitions == first.definitions));
                return Arc::clone(&first.definitions);
            }
            wanted = most;
        }
    }

    pub(crate) async fn end(self) {
        self.expect_logged(NODE_STOPS);
        for node in self.nodes.into_values() {
            node.stop().await;
        }
    }
}

pub(crate) struct Cold {
    pub(crate) cluster: Cluster,
    pub(crate) listeners: Vec<Listener>,
}

pub(crate) fn as_configured(_: &mut MetadataConfig) {}

pub(crate) fn impatient(config: &mut MetadataConfig) {
    config.propose_timeout = Duration::from_secs(6);
}

pub(crate) fn queue_manager() -> QueueManagerName {
    QueueManagerName::new("QM1").unwrap()
}

pub(crate) fn command(number: u32, action: Action) -> Command {
    let mut request = [0; 16];
    request[..4].copy_from_slice(&number.to_be_bytes());
    Command::new(
        queue_manager(),
        Timestamp::from_millis(1_800_000_000_000),
        request,
        None,
        action,
    )
}

pub(crate) fn create() -> Command {
    let id = QueueManagerId::new([7; 16]);
    command(0, Action::CreateQueueManager { id, node: 1 })
}

pub(crate) fn define(number: u32) -> Command {
    let attributes = [("DESCR", AttributeValue::Text(format!("queue {number}")))];
    command(
        number,
        Action::Define {
            kind: ObjectKind::LocalQueue,
            name: format!("Q{number}"),
            attributes: attributes.into_iter().collect(),
            like: None,
            replace: false,
        },
    )
}

pub(crate) fn has(definitions: &Definitions, number: u32) -> bool {
    let wanted = format!("Q{number}");
    definitions
        .queue_managers
        .get(&queue_manager())
        .is_some_and(|q| q.queues.keys().any(|name| name.as_str() == wanted))
}

/// Proposes until the cluster takes it: while it elects a leader, a change is refused or in doubt.
pub(crate) async fn taken(node: &Metadata, command: &Command) -> Committed {
    let asked = async {
        loop {
            match node.propose(command).await {
                Ok(done) => return done,
                Err(ProposeError::NoQuorum(_) | ProposeError::InDoubt(_)) => {}
                Err(other) => panic!("{other}"),
            }
        }
    };
    tokio::time::timeout(LONG, asked).await.unwrap()
}

/// Proposes until it is surely refused: while the lease of a leader runs, a change may be taken whose end is not known.
pub(crate) async fn surely_refused(node: &Metadata, command: &Command) -> ProposeError {
    let asked = async {
        loop {
            match node.propose(command).await.unwrap_err() {
                ProposeError::InDoubt(_) => {}
                refused => return refused,
            }
        }
    };
    tokio::time::timeout(LONG, asked).await.unwrap()
}
