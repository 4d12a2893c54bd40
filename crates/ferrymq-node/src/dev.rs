//! `ferrymq dev`: one queue manager, QM1, with the DEV.* objects, on loopback without certificates, to try things.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::LazyLock;

use ferrymq_runtime::config::{
    ByteSize, ClusterConfig, ListenConfig, NodeConfig, NodeSection, StorageConfig,
};
use ferrymq_runtime::error::RunError;
use tokio_util::sync::CancellationToken;

use crate::run::{Launch, Ready};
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
        cluster: ClusterConfig {
            name: "dev".into(),
            ..ClusterConfig::default()
        },
        storage: StorageConfig {
            segment: ByteSize(16 << 20),
            journal: ByteSize(128 << 20),
            ..StorageConfig::default()
        },
        ..NodeConfig::default()
    }
}

/// Runs a try-out node until `shutdown` is cancelled. It serves `app` on its development port, and AMQP at `amqp`. By default that is
/// port 5672 of 127.0.0.1, or a free one if it is in use or `options.port` is 0.
///
/// # Errors
/// As [`crate::run`].
pub async fn run(
    options: &DevOptions,
    amqp: Option<SocketAddr>,
    app: Option<&dyn WebApp>,
    shutdown: CancellationToken,
    on_ready: impl FnOnce(Ready),
) -> Result<(), RunError> {
    let mut config = config(options);
    let port = if options.port == 0 { 0 } else { AMQP_PORT };
    config.listen.amqp = amqp.or(Some(([127, 0, 0, 1], port).into()));
    let launch = Launch {
        app,
        first_objects: Some(SCRIPT.as_str()),
        may_move_amqp: amqp.is_none(),
        on_ready: Box::new(on_ready),
    };
    launch.run(config, shutdown).await
}
