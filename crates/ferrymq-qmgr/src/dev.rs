//! `ferrymq dev`: one queue manager, QM1, with the DEV.* objects, on loopback without certificates, to try things.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::LazyLock;

use tokio_util::sync::CancellationToken;

use crate::config::{
    AdvertiseSection, AmqpAddress, AuthConfig, AutoconfigSection, ByteSize, ClusterConfig,
    LimitsSection, ListenConfig, LogConfig, MetricsSection, NodeConfig, NodeSection,
    PlacementSection, ReplicationSection, SessionsSection, StorageConfig,
};
use crate::error::RunError;
use crate::run::{Ready, run_with};
use crate::web::WebApp;

/// What `ferrymq dev` was told.
#[derive(Debug, Clone)]
pub struct DevOptions {
    /// Where to keep data.
    pub data_dir: PathBuf,
    /// The port of the listener on 127.0.0.1; 0 takes a free one.
    pub port: u16,
}

/// The queue manager's name.
pub const QUEUE_MANAGER: &str = "QM1";

const AMQP_PORT: u16 = 5672;

/// Objects of a try-out queue manager; defined once, so that what was changed stays. `init` orders subscriptions in the same way.
///
/// Source: IBM MQ, developer defaults of the container image.
const OBJECTS: &str = "\
DEFINE QLOCAL(DEV.QUEUE.1) MAXDEPTH(999999999) ORDERKEY('JMSXGroupID')
DEFINE QLOCAL(DEV.QUEUE.2) MAXDEPTH(999999999) ORDERKEY('JMSXGroupID')
DEFINE QLOCAL(DEV.QUEUE.3) MAXDEPTH(999999999) ORDERKEY('JMSXGroupID')
DEFINE QLOCAL(DEV.DEAD.LETTER.QUEUE) MAXDEPTH(999999999)
DEFINE QMODEL(DEV.APP.MODEL.QUEUE)
DEFINE QMODEL(DEV.AUTO.MODEL.QUEUE) DEFTYPE(PERMDYN) SHARE DEFSOPT(SHARED) MAXDEPTH(999999999) ORDERKEY('JMSXGroupID')
DEFINE CHANNEL(DEV.APP.AMQP) CHLTYPE(AMQP) MCAUSER('app') AUTOQ(DEV.AUTO.MODEL.QUEUE)
DEFINE CHANNEL(DEV.APP.SVRCONN) CHLTYPE(SVRCONN) MCAUSER('app')
DEFINE CHANNEL(DEV.ADMIN.SVRCONN) CHLTYPE(SVRCONN) MCAUSER('admin')
ALTER QMODEL(SYSTEM.DURABLE.MODEL.QUEUE) ORDERKEY('JMSXGroupID')
ALTER QMODEL(SYSTEM.NDURABLE.MODEL.QUEUE) ORDERKEY('JMSXGroupID')
ALTER QMGR DEADQ(DEV.DEAD.LETTER.QUEUE)
";

static SCRIPT: LazyLock<String> =
    LazyLock::new(|| [OBJECTS, ferrymq_scripts::DEFAULT_POLICY].concat());

/// The configuration of a try-out node.
#[must_use]
pub fn config(options: &DevOptions) -> NodeConfig {
    NodeConfig {
        node: NodeSection {
            name: "dev".into(),
            id: None,
            data_dir: options.data_dir.clone(),
            qmgrs: vec![QUEUE_MANAGER.into()],
        },
        listen: ListenConfig {
            mq: SocketAddr::from(([127, 0, 0, 1], options.port)),
            ..ListenConfig::default()
        },
        tls: None,
        auth: AuthConfig::default(),
        cluster: ClusterConfig {
            name: "dev".into(),
            ..ClusterConfig::default()
        },
        storage: StorageConfig {
            segment: ByteSize(16 << 20),
            journal: ByteSize(128 << 20),
            ..StorageConfig::default()
        },
        sessions: SessionsSection::default(),
        limits: LimitsSection::default(),
        log: LogConfig::default(),
        autoconfig: AutoconfigSection::default(),
        metrics: MetricsSection::default(),
        replication: ReplicationSection::default(),
        trust: Vec::new(),
        advertise: AdvertiseSection::default(),
        placement: PlacementSection::default(),
    }
}

/// Runs a try-out node until `shutdown` is cancelled.
///
/// # Errors
/// As [`crate::run`].
pub async fn run(
    options: &DevOptions,
    shutdown: CancellationToken,
    on_ready: impl FnOnce(Ready) + Send,
) -> Result<(), RunError> {
    run_with(
        config(options),
        Some(SCRIPT.as_str()),
        None,
        shutdown,
        |ready, _| on_ready(ready),
    )
    .await
}

/// As [`run`], and serves `app` on its development port, and AMQP at `amqp`. By default that is port 5672 of 127.0.0.1, or a free one if it is in use or
/// `options.port` is 0. `on_ready` also gets that address.
///
/// # Errors
/// As [`crate::run`].
pub async fn run_with_amqp(
    options: &DevOptions,
    amqp: Option<SocketAddr>,
    app: &dyn WebApp,
    shutdown: CancellationToken,
    on_ready: impl FnOnce(Ready, Option<SocketAddr>) + Send,
) -> Result<(), RunError> {
    let mut config = config(options);
    let port = if options.port == 0 { 0 } else { AMQP_PORT };
    let by_default = AmqpAddress::Preferably(([127, 0, 0, 1], port).into());
    config.listen.amqp = Some(amqp.map_or(by_default, AmqpAddress::Exactly));
    run_with(config, Some(SCRIPT.as_str()), Some(app), shutdown, on_ready).await
}
