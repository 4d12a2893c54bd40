//! From a configuration to a running node, and back.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_admin::autoconfig;
use ferrymq_admin::commands;
use ferrymq_admin::commands::CommandServer;
use ferrymq_admin::services::admin::auth::AuthService;
use ferrymq_admin::services::admin::{AdminService, Callers};
use ferrymq_admin::services::balancing::BalancingService;
use ferrymq_admin::services::cluster::ClusterService;
use ferrymq_admin::services::diagnostics::DiagnosticsService;
use ferrymq_admin::services::dlq::DlqService;
use ferrymq_admin::services::dlq::relay::RelayService;
use ferrymq_admin::services::keys::KeysService;
use ferrymq_admin::services::member::MemberService;
use ferrymq_admin::services::monitor::MonitorService;
use ferrymq_admin::services::placement::PlacementService;
use ferrymq_admin::services::plans::PlansService;
use ferrymq_admin::services::replication::ReplicationService;
use ferrymq_admin::services::site_recovery;
use ferrymq_admin::services::upgrades::UpgradesService;
use ferrymq_admin::services::xa::XaService;
use ferrymq_authority::PeerPattern;
use ferrymq_cluster::balancing;
use ferrymq_cluster::member_tasks;
use ferrymq_cluster::node::{Node, health};
use ferrymq_cluster::queue_managers::{QueueManagers, announcements};
use ferrymq_cluster::replication::{Replication, placement};
use ferrymq_messaging::amqp;
use ferrymq_messaging::application::Receipts;
use ferrymq_messaging::grpc::routes::{application_routes, messaging_routes};
use ferrymq_messaging::grpc::{bindings, relay};
use ferrymq_messaging::relay::Relays;
use ferrymq_metadata::{InitializeError, Joined, Member, Metadata, MetadataConfig, OpenError};
use ferrymq_proto::admin_v1::admin_server::AdminServer;
use ferrymq_proto::admin_v1::auth_server::AuthServer;
use ferrymq_proto::admin_v1::cluster_server::ClusterServer;
use ferrymq_runtime::channel_tls;
use ferrymq_runtime::clock::Clock;
use ferrymq_runtime::config::NodeConfig;
use ferrymq_runtime::connections::{Connections, certificates};
use ferrymq_runtime::data_directory::{self, metadata_directory};
use ferrymq_runtime::data_permissions;
use ferrymq_runtime::descriptors;
use ferrymq_runtime::encryption::Keys;
use ferrymq_runtime::error::RunError;
use ferrymq_runtime::host::Host;
use ferrymq_runtime::metadata_store;
use ferrymq_runtime::metadata_store::CopyDefinitions;
use ferrymq_runtime::migrate;
use ferrymq_runtime::network::Network;
use ferrymq_runtime::security::{self, Gateway, Security};
use ferrymq_runtime::store_format::follow_command_version;
use ferrymq_runtime::text::with_causes;
use ferrymq_store::{RecordLog as _, StoreError};
use ferrymq_transport::{
    CONNECTIONS_PER_ADDRESS_MAX, ListenError, Listener, ListenerHandle, ListenerSecurity,
    ServerLimits, listener_server,
};
use futures::future::LocalBoxFuture;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic_health::ServingStatus;
use tonic_health::server::{HealthReporter, health_reporter};
use tracing::{info, warn};

use crate::metrics;
use crate::services::channel::ChannelService;
use crate::services::discovery::DiscoveryService;
use crate::web::{WebApp, WebListener};

/// What a node that is up tells its caller.
#[derive(Debug, Clone)]
pub struct Ready {
    /// Where clients and channels connect.
    pub mq: SocketAddr,
    /// Where other nodes connect, if it is not alone.
    pub peer: Option<SocketAddr>,
    /// Where monitoring reads, if that is configured.
    pub metrics: Option<SocketAddr>,
    /// Where AMQP clients connect, if that is configured.
    pub amqp: Option<SocketAddr>,
}

fn patterns(texts: &[String]) -> Result<Vec<PeerPattern>, RunError> {
    let patterns = texts.iter().map(|text| {
        PeerPattern::parse(text).map_err(|e| RunError::Config(format!("{text:?}: {e}")))
    });
    patterns.collect()
}

/// Checks a configuration as far as that is possible without running it, and returns warnings. It writes nothing.
///
/// # Errors
/// What is wrong, naming key or file.
pub fn check(config: &NodeConfig) -> Result<Vec<String>, RunError> {
    let joined =
        Joined::read(&metadata_directory(config)).map_err(|error| RunError::metadata(&error))?;
    Security::check(config).map_err(RunError::Config)?;
    let mut warnings = certificates::check(config, joined.as_ref())?;
    warnings.extend(data_directory::check_without_writing(config)?);
    warnings.extend(Keys::new(config.storage.key_file.clone()).problem());
    let peer = (!config.cluster.peers.is_empty()).then_some(("listen.peer", config.listen.peer));
    let amqp = config.listen.amqp.map(|it| ("listen.amqp", it));
    for (key, address) in [Some(("listen.mq", config.listen.mq)), peer, amqp]
        .into_iter()
        .flatten()
    {
        // Bound and let go of again; plain or not was checked with the configuration.
        let security = ListenerSecurity::PlainLoopback;
        if address.ip().is_loopback() {
            match bind(key, address, security, ServerLimits::default()) {
                Ok(_) => {}
                Err(RunError::Listen {
                    source: ListenError::Bind { source, .. },
                    ..
                }) if source.kind() == std::io::ErrorKind::AddrInUse
                    && data_directory::is_in_use(config) =>
                {
                    warnings.push(format!(
                        "{key}: {address} is in use and this node is running; \
                         if you changed the address, check that no other program uses it"
                    ));
                }
                Err(error) => return Err(error),
            }
        }
    }
    Ok(warnings)
}

/// Runs a node until `shutdown` is cancelled, and serves `app` on `listen.https`. `on_ready` is called once it serves.
///
/// # Errors
/// [`RunError`]: nothing was lost; the error names what is wrong.
pub async fn run(
    config: NodeConfig,
    app: Option<&dyn WebApp>,
    shutdown: CancellationToken,
    on_ready: impl FnOnce(Ready),
) -> Result<(), RunError> {
    let launch = Launch {
        app,
        first_objects: None,
        // A developer's machine often has another broker on the AMQP ports.
        may_move_amqp: app.and_then(WebApp::development_port).is_some(),
        on_ready: Box::new(on_ready),
    };
    launch.run(config, shutdown).await
}

/// What a start needs beside the configuration.
pub(crate) struct Launch<'a> {
    pub(crate) app: Option<&'a dyn WebApp>,
    /// MQSC that is run when the queue manager is new.
    pub(crate) first_objects: Option<&'static str>,
    /// A free port is taken if that of `listen.amqp` is in use.
    pub(crate) may_move_amqp: bool,
    pub(crate) on_ready: Box<dyn FnOnce(Ready) + 'a>,
}

impl<'a> Launch<'a> {
    /// Boxed, so that the node is compiled once and in this crate, not for each caller.
    pub(crate) fn run(
        self,
        config: NodeConfig,
        shutdown: CancellationToken,
    ) -> LocalBoxFuture<'a, Result<(), RunError>> {
        Box::pin(run_node(config, self, shutdown))
    }
}

async fn run_node(
    mut config: NodeConfig,
    launch: Launch<'_>,
    shutdown: CancellationToken,
) -> Result<(), RunError> {
    let _log = ferrymq_runtime::logging::FlushOnDrop;
    data_directory::check(&config)?;
    data_directory::create_if_missing(&config.node.data_dir)?;
    data_permissions::restrict(&config.node.data_dir);
    let joined = joined(&mut config)?;
    let identity = certificates::load(&config, joined.as_ref())?;
    let has_peers = identity.is_some() && (joined.is_some() || !config.cluster.peers.is_empty());
    let connections = Connections::new(identity, config.limits.clone());
    let metrics_readers = [
        patterns(&config.auth.admin_peers)?,
        patterns(&config.metrics.peers)?,
    ]
    .concat();
    let network = Network::new(&config.cluster, connections.clone()).map_err(RunError::Config)?;
    let network = Arc::new(network);
    // Addresses first: a port that is in use is told before anything is opened or changed.
    let budget = descriptors::Budget::of(&config);
    let listen = |key, address, security| {
        let limits = ServerLimits {
            connections_max: budget.connections_max(key),
            ..connections.server_limits()
        };
        bind(key, address, security, limits).map(|listener| connections.manage(key, listener))
    };
    let mq = listen("listen.mq", config.listen.mq, connections.security())?;
    // Where the configuration says port 0, it is one that was free.
    config.listen.mq = mq.local_addr();
    let amqp = config.listen.amqp.map(|wanted| {
        let at = |address| listen("listen.amqp", address, connections.security());
        match at(wanted) {
            Err(_) if launch.may_move_amqp => at((wanted.ip(), 0).into()),
            bound => bound,
        }
    });
    let amqp = amqp.transpose()?;
    config.listen.amqp = amqp.as_ref().map(Listener::local_addr);
    let peer = has_peers.then(|| listen("listen.peer", config.listen.peer, connections.security()));
    // A limit that suits applications must not partition the cluster.
    let peer = peer.transpose()?.map(|peer| {
        peer.with_required_certificate()
            .with_connections_per_address(CONNECTIONS_PER_ADDRESS_MAX)
    });
    let metrics = config.listen.metrics.map(|address| {
        let security = if address.ip().is_loopback() {
            ListenerSecurity::PlainLoopback
        } else {
            connections.security()
        };
        listen("listen.metrics", address, security)
    });
    let metrics = metrics
        .transpose()?
        .map(|metrics| metrics.with_http1().with_anonymous_plain_text());
    let web = WebListener::bind(launch.app, &config, connections.security(), listen)?;
    let (node, server) = assemble(config, joined, network, connections, &shutdown).await?;
    let (host, queue_managers) = (node.host().clone(), node.queue_managers().clone());
    host.listener_limits()
        .watch("listen.mq", mq.stats(), budget);
    if let Some(amqp) = &amqp {
        host.listener_limits()
            .watch("listen.amqp", amqp.stats(), budget);
    }
    let mq = mq.with_channel_lookup(move |hint, options| {
        channel_tls::adapt_handshake(&host, queue_managers.present(), hint, options)
    });
    // From here on somebody can see how far the start is, and at the end until all is stored.
    let metrics = metrics.map(|listener| {
        let routes = Routes::from(metrics::routes(node.clone(), metrics_readers));
        listener.start(
            listener_server(&ServerLimits::default())
                .accept_http1(true)
                .add_routes(routes),
        )
    });
    let addresses = Ready {
        mq: mq.local_addr(),
        peer: peer.as_ref().map(Listener::local_addr),
        metrics: metrics.as_ref().map(ListenerHandle::local_addr),
        amqp: amqp.as_ref().map(Listener::local_addr),
    };
    let on_ready = || (launch.on_ready)(addresses);
    let listeners = Listeners {
        mq,
        amqp,
        peer,
        web,
    };
    let result = serve(&node, &server, listeners, launch.first_objects, on_ready).await;
    let running = node.queue_managers().all_local();
    let conditions = Vec::from_iter(running.into_iter().map(|it| it.condition));
    node.stop().await;
    drop(metrics);
    let failed_stop = conditions.iter().find_map(|it| it.failed_stop());
    match failed_stop.or_else(|| node.queue_managers().failure()) {
        Some(cause) => Err(RunError::Failed(cause)),
        None => result,
    }
}

/// Builds the floors below the listeners. No queue manager runs yet.
pub(crate) async fn assemble(
    config: NodeConfig,
    joined: Option<Joined>,
    network: Arc<Network>,
    connections: Arc<Connections>,
    shutdown: &CancellationToken,
) -> Result<(Arc<Node>, Arc<CommandServer>), RunError> {
    let metadata = open_metadata(&config, joined, network.clone()).await?;
    let definitions_log = metadata.1.log.clone();
    let shutdown = shutdown.child_token();
    let host = Host::new(
        config,
        Clock::start(),
        metadata,
        network,
        connections,
        shutdown,
    );
    let host = Arc::new(host);
    let queue_managers = Arc::new(QueueManagers::new(host.clone()));
    let running = queue_managers.clone();
    let security = match Security::open(host.clone(), move || running.definitions()) {
        Ok(security) => Arc::new(security),
        Err(cause) => {
            host.metadata().shutdown().await;
            return Err(RunError::Config(cause));
        }
    };
    let (first_roles, new_roles) = mpsc::unbounded_channel();
    let replication = Arc::new(Replication::new(queue_managers.clone(), first_roles));
    if host.config().is_without_other_site {
        replication.start_without_other_site();
    }
    let node = Node::start(security, replication.clone());
    host.tasks().spawn(balancing::run(replication));
    let server = Arc::new(CommandServer::new(node.clone()));
    MemberService::answer_own_node(&server);
    host.tasks()
        .spawn(member_tasks::run(server.replication().clone()));
    host.tasks()
        .spawn(autoconfig::follow_roles(server.clone(), new_roles));
    host.tasks()
        .spawn(commands::receivers::maintain(server.clone()));
    host.tasks().spawn(site_recovery::run(server.clone()));
    // An older release must not start at all: it could build a new replica, take over, and drop the newer fields.
    host.tasks().clone().spawn(async move {
        follow_command_version(&host, move |to| definitions_log.raise_revision(to)).await;
    });
    Ok((node, server))
}

/// What this node was told when it joined a cluster, if it did: from then on it has the number that it was given.
pub(crate) fn joined(config: &mut NodeConfig) -> Result<Option<Joined>, RunError> {
    let joined = Joined::read(&metadata_directory(config));
    let Some(joined) = joined.map_err(|error| RunError::metadata(&error))? else {
        return Ok(None);
    };
    let told = |what: &str| {
        RunError::Config(format!(
            "this node joined cluster {:?} as node {}: {what}",
            joined.cluster, joined.node
        ))
    };
    let is_own_replacement = config.own_peer_entry().is_some_and(|peer| {
        joined
            .members
            .iter()
            .any(|member| member.id == joined.node && member.name == peer.name)
    });
    if config.node.id.is_some_and(|id| id != joined.node) && !is_own_replacement {
        return Err(told("remove node.id, or set it to that id"));
    }
    if config.cluster.name != joined.cluster {
        return Err(told("set cluster.name to that name"));
    }
    if config.tls.is_none() {
        return Err(told("[tls] is missing"));
    }
    config.node.id = Some(joined.node);
    Ok(Some(joined))
}

fn bind(
    key: &'static str,
    address: SocketAddr,
    security: ListenerSecurity,
    limits: ServerLimits,
) -> Result<Listener, RunError> {
    Listener::bind(address, security, limits).map_err(|source| RunError::Listen { key, source })
}

/// Opens log and state of the definitions, and starts Raft.
async fn open_metadata(
    config: &NodeConfig,
    joined: Option<Joined>,
    network: Arc<Network>,
) -> Result<(Metadata, CopyDefinitions), RunError> {
    let directory = metadata_directory(config);
    let path = directory.clone();
    let opened = tokio::task::spawn_blocking(move || metadata_store::open(&path)).await;
    let metadata_config = metadata_config(config, joined);
    let is_alone = metadata_config.is_alone();
    let refused = |error: OpenError| open_failure(config, is_alone, &error);
    let (log, state) = opened
        .map_err(|error| RunError::Metadata(error.to_string()))?
        .map_err(|error| refused(error.into()))?;
    let state = Arc::new(state);
    let copy = CopyDefinitions {
        log: log.syncer(),
        state: Arc::clone(&state),
        directory,
    };
    let metadata = Metadata::open(metadata_config, log, state, network)
        .await
        .map_err(refused)?;
    Ok((metadata, copy))
}

/// Adds the next step to an error that damaged files can cause.
fn open_failure(config: &NodeConfig, is_alone: bool, error: &OpenError) -> RunError {
    let cause = with_causes(error);
    let may_be_damage = match error {
        OpenError::Store(error) => {
            matches!(
                error,
                StoreError::Corrupt { .. } | StoreError::Format { .. }
            )
        }
        OpenError::Raft(_) | OpenError::IdentityMissing { .. } => true,
        OpenError::Config(_) | OpenError::Io { .. } | OpenError::ForeignDirectory { .. } => false,
    };
    if !may_be_damage {
        return RunError::Metadata(cause);
    }
    let rejoin = format!(
        "move {} aside and join again with `ferrymq cluster token --replace {}` (\"Damaged definitions\" in docs/reference/nodes.md)",
        metadata_directory(config).display(),
        config.node.name
    );
    // The first node of a cluster that grew by tokens is configured as a standalone one is.
    RunError::Metadata(if is_alone {
        format!(
            "{cause}. If the files are damaged, see \"Lost definitions\" in docs/reference/backup.md; in a cluster, {rejoin}"
        )
    } else {
        format!("{cause}. If the files are damaged, {rejoin}")
    })
}

pub(crate) fn metadata_config(config: &NodeConfig, joined: Option<Joined>) -> MetadataConfig {
    let has_joined = joined.is_some();
    let members = if let Some(joined) = joined {
        joined.members
    } else if config.cluster.peers.is_empty() {
        vec![Member {
            id: config.node_id(),
            name: config.node.name.clone(),
            address: String::new(),
            certificate: String::new(),
        }]
    } else {
        let member = |peer: &ferrymq_runtime::config::PeerConfig| Member {
            id: peer.id,
            name: peer.name.clone(),
            address: peer.peer.clone(),
            certificate: String::new(),
        };
        config.cluster.peers.iter().map(member).collect()
    };
    // The first of the configured nodes makes the cluster, once.
    let first = members.iter().map(|m| m.id).min();
    let bootstrap = !has_joined && first == Some(config.node_id());
    let peers = config.cluster.peers.iter();
    let mut sites = BTreeMap::from_iter(peers.filter_map(|it| Some((it.id, it.site.clone()?))));
    sites.insert(config.node_id(), config.site().to_owned());
    MetadataConfig {
        bootstrap,
        sites,
        election_timeout: config.cluster.election_timeout.0,
        // Long enough for an election and its repetition.
        propose_timeout: config
            .cluster
            .election_timeout
            .0
            .max(Duration::from_secs(1))
            .saturating_mul(5),
        heartbeat: config.cluster.heartbeat.0,
        snapshot_every: config.cluster.snapshot_every,
        ..MetadataConfig::new(
            config.cluster.name.clone(),
            config.node_id(),
            members,
            metadata_directory(config),
        )
    }
}

/// Listeners that are bound and do not accept yet.
struct Listeners<'a> {
    mq: Listener,
    amqp: Option<Listener>,
    peer: Option<Listener>,
    web: Option<WebListener<'a>>,
}

async fn serve(
    node: &Node,
    server: &Arc<CommandServer>,
    Listeners {
        mq,
        amqp,
        peer,
        web,
    }: Listeners<'_>,
    first_objects: Option<&'static str>,
    on_ready: impl FnOnce(),
) -> Result<(), RunError> {
    let host = node.host();
    let (config, sites) = (host.config(), host.metadata().sites());
    if let Some(site) = sites.of(config.node_id()).filter(|it| *it != config.site()) {
        return Err(RunError::Config(format!(
            "placement.site is {:?}, but this node joined site {site:?}; set it back, or replace the node with a new one",
            config.site()
        )));
    }
    data_directory::end_first_start(&host.config().node.data_dir)
        .map_err(|error| RunError::metadata(&error))?;
    let (relays, receipts) = (Relays::new(node.replication()), Arc::default());
    let bindings = bindings::bind(server.security(), node.replication(), &receipts)?;
    // Replicas bound what they send ahead, and rely on windows that are larger.
    let peer_limits = ServerLimits::default();
    let peer = peer.map(|listener| {
        listener.start_with_relays(
            relays.service(),
            router(host, &peer_limits, peer_routes(server)),
        )
    });
    if peer.is_some() {
        match host.metadata().bootstrap().await {
            // A removed node starts, so that it can be drained.
            Ok(_) | Err(InitializeError::Removed { .. }) => {}
            Err(error) => return Err(RunError::metadata(&error)),
        }
        if let Some(own) = host.metadata().member(host.config().node_id()) {
            ferrymq_runtime::network::warn_if_moved(host.config(), &own);
        }
    }
    Box::pin(autoconfig::mark_new(node)).await?;
    Box::pin(migrate::wait_for_command_version(host)).await?;
    node.start_queue_managers().await?;
    if let Some(script) = first_objects {
        commands::run_once(server, script).await?;
    }
    if !host.is_removed() {
        autoconfig::run(server).await?;
        placement::replicate_configured(node.replication()).await?;
    }
    let (mut reporter, routes) = mq_routes(server, &receipts).await;
    let web = match web {
        Some(web) => {
            let placement = Arc::new(AdminService::new(server.clone(), Callers::Administrators));
            let gateway = Gateway::new(server.security().clone(), placement, routes.clone());
            Some(web.start(host, gateway).await?)
        }
        None => None,
    };
    let limits = host.memory().sizes().server_limits();
    let routes = host
        .connections()
        .limit_memory(routes, host.memory().clone());
    let servers = amqp::Servers::new(server.security(), &relays);
    let mq = servers.start_beside(
        mq,
        listener_server(&limits).add_routes(relay::apply(&relays, routes)),
    );
    let bindings = bindings.map(|(listener, routes)| listener.start(router(host, &limits, routes)));
    let amqp = amqp.map(|listener| servers.start(listener));
    relays.begin(mq.inlet(), amqp.as_ref().map(ListenerHandle::inlet));
    info!(id = "FMQ9043I", mq = %mq.local_addr(), "the node is ready");
    host.set_serving(true);
    host.tasks()
        .spawn(announcements::run(node.queue_managers().clone()));
    on_ready();
    health::report_until_shutdown(node, &mut reporter).await;
    info!(id = "FMQ9044I", "the node is shutting down");
    host.set_serving(false);
    // Who asked for it hears of the end (2161); the others go on for the grace period of the listener.
    node.queue_managers().quiesce();
    // Active replicas hand over while the listeners still relay and redirect their clients.
    tokio::join!(
        node.queue_managers().stop_channels(),
        node.replication().registry().stopped()
    );
    tokio::join!(
        stop_listener(Some(mq)),
        stop_listener(amqp),
        stop_listener(bindings),
        stop_listener(web),
        relays.announce_stop()
    );
    // The streams of the other nodes end with Raft.
    tokio::join!(stop_listener(peer), host.metadata().shutdown());
    Ok(())
}

async fn stop_listener(listener: Option<ListenerHandle>) {
    if let Some(listener) = listener
        && let Err(error) = listener.stop().await
    {
        warn!("a listener did not stop cleanly: {error}");
    }
}

fn router(host: &Host, limits: &ServerLimits, routes: Routes) -> tonic::transport::server::Router {
    let memory = host.memory().clone();
    listener_server(limits).add_routes(host.connections().limit_memory(routes, memory))
}

fn peer_routes(server: &Arc<CommandServer>) -> Routes {
    let (security, replication) = (server.security(), server.replication());
    let admin = AdminService::new(server.clone(), Callers::Nodes);
    let forwarded = security::accept_forwarded(security, messaging_routes(security, replication));
    with_administration(forwarded, &admin)
        .add_service(server.host().metadata().service())
        .add_service(server.host().gossip().service())
        .add_service(replication.replicas().service())
        .add_service(replication.replicas().batch_service())
        .add_service(MemberService::server(server))
        .add_service(RelayService::server(admin))
}

/// Adds the services that administrators call, and other nodes on their behalf.
fn with_administration(routes: Routes, admin: &AdminService) -> Routes {
    routes
        .add_service(AdminServer::new(admin.clone()))
        .add_service(AuthServer::new(AuthService(admin.clone())))
        .add_service(DiagnosticsService::server(admin))
        .add_service(DlqService(admin.clone()).into_server())
        .add_service(MonitorService::server(admin))
        .add_service(PlacementService::server(admin))
        .add_service(PlansService::server(admin))
        .add_service(ReplicationService::server(admin))
        .add_service(XaService::server(admin))
}

async fn mq_routes(
    server: &Arc<CommandServer>,
    receipts: &Arc<Receipts>,
) -> (HealthReporter, Routes) {
    let (security, replication) = (server.security(), server.replication());
    let (health, health_service) = health_reporter();
    let names = server.host().config().node.qmgrs.iter();
    let always = health::SERVICES.map(str::to_owned);
    for service in names.map(|name| format!("qmgr/{name}")).chain(always) {
        health
            .set_service_status(service, ServingStatus::Serving)
            .await;
    }
    let admin = AdminService::new(server.clone(), Callers::Administrators);
    let routes = with_administration(application_routes(security, replication, receipts), &admin)
        .add_service(ChannelService::server(security, replication))
        .add_service(KeysService::server(&admin))
        .add_service(UpgradesService::server(&admin))
        .add_service(ClusterServer::new(ClusterService(admin)));
    let routes = security::guard(security, routes)
        .add_service(health_service)
        .add_service(BalancingService::server(server.queue_managers()))
        .add_service(DiscoveryService::server(replication));
    (health, routes)
}
