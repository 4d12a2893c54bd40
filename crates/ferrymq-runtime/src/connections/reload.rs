//! Reloads the TLS files when they change or on request, and reports their problems.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use ferrymq_metadata::Metadata;
use ferrymq_tls::{TlsIdentity, TlsReloader};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::{error, warn};

use crate::config::NodeConfig;
use crate::connections::certificates;
use crate::text::with_causes;

/// How often the files are polled. A change is loaded when two polls agree.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How often a failed reload is retried and dates are checked. A failure is logged only at its first retry, because a certificate
/// and its key are rarely replaced in the same instant.
const REVIEW_INTERVAL: Duration = Duration::from_secs(3);
/// How often a lasting problem is logged again.
const REMINDER_INTERVAL: Duration = Duration::from_secs(6 * 3600);

/// Process-wide, like the signal that it stands for.
static REQUESTS: LazyLock<watch::Sender<()>> = LazyLock::new(|| watch::Sender::new(()));

/// Makes every node of this process read its certificates, keys and revocation lists again. `ferrymq serve` calls it on SIGHUP.
pub fn request_reload() {
    REQUESTS.send_replace(());
}

/// Changes at each [`request_reload`].
pub fn requests() -> watch::Receiver<()> {
    REQUESTS.subscribe()
}

/// A node's TLS files and their condition.
#[derive(Debug)]
pub struct TlsWatcher {
    reloader: Arc<TlsReloader>,
    /// The files as they were at the start, which can precede the first poll by a long recovery.
    initial: Vec<Stamp>,
    status: Mutex<TlsStatus>,
}

/// The condition of the TLS files, for metrics and `/readyz`.
#[derive(Debug, Clone, Default)]
pub struct TlsStatus {
    /// Why the files on disk are not the ones in force.
    pub reload_failure: Option<String>,
    /// The problem that keeps clients from connecting.
    pub outage: Option<String>,
}

impl TlsWatcher {
    pub fn new(identity: TlsIdentity) -> Self {
        let reloader = Arc::new(TlsReloader::from(identity));
        Self {
            initial: stamps(&reloader),
            reloader,
            status: Mutex::default(),
        }
    }

    pub fn reloader(&self) -> &Arc<TlsReloader> {
        &self.reloader
    }

    pub fn status(&self) -> TlsStatus {
        self.status.lock().clone()
    }

    /// Reloads now, blocking, and returns the failure if there is one.
    pub fn reload(&self) -> Option<String> {
        let failure = self
            .reloader
            .reload()
            .err()
            .map(|error| with_causes(&error));
        self.status.lock().reload_failure.clone_from(&failure);
        failure
    }
}

/// A file's inode, length and change time. Unlike the modification time, these follow `chmod`, `cp -p` and a swapped symbolic link.
type Stamp = Option<(u64, u64, i64, i64)>;

fn stamps(reloader: &TlsReloader) -> Vec<Stamp> {
    let metadata = reloader
        .paths()
        .into_iter()
        .map(|path| path.metadata().ok());
    metadata
        .map(|m| m.map(|m| (m.ino(), m.len(), m.ctime(), m.ctime_nsec())))
        .collect()
}

#[derive(Default)]
struct Poller {
    seen: Vec<Stamp>,
    loaded: Vec<Stamp>,
    reviewed: Option<Instant>,
    /// When each current problem was last logged.
    logged: BTreeMap<String, Instant>,
}

impl Poller {
    fn poll(&mut self, node: &(NodeConfig, Metadata), tls: &TlsWatcher, requested: bool) {
        let previous = std::mem::replace(&mut self.seen, stamps(&tls.reloader));
        let changed = self.seen == previous && self.seen != self.loaded;
        if !requested
            && !changed
            && self
                .reviewed
                .is_some_and(|at| at.elapsed() < REVIEW_INTERVAL)
        {
            return;
        }
        let mut failure = None;
        if requested || changed || tls.status().reload_failure.is_some() {
            self.loaded.clone_from(&self.seen);
            failure = tls.reload().filter(|_| requested || !changed);
        }
        if requested {
            self.logged.clear();
        }
        self.review(node, tls, failure);
        self.reviewed = Some(Instant::now());
    }

    fn review(
        &mut self,
        (config, metadata): &(NodeConfig, Metadata),
        tls: &TlsWatcher,
        failure: Option<String>,
    ) {
        let before = std::mem::take(&mut self.logged);
        let mut is_news = |text: String| {
            let recent = before
                .get(&text)
                .copied()
                .filter(|at| at.elapsed() < REMINDER_INTERVAL);
            self.logged
                .insert(text, recent.unwrap_or_else(Instant::now));
            recent.is_none()
        };
        let identity = tls.reloader.current();
        let problems = identity.problems();
        let outage = problems
            .iter()
            .find(|problem| certificates::blocks_clients(problem, &identity, config));
        tls.status.lock().outage = outage.map(ToString::to_string);
        if let Some(text) = failure.filter(|text| is_news(text.clone())) {
            error!(
                id = "FMQ9047E",
                "changed TLS files were refused; the previous ones stay in force: {text}"
            );
        }
        for problem in problems
            .iter()
            .filter(|problem| is_news(problem.to_string()))
        {
            if certificates::is_error(problem, metadata.nodes().len() > 1) {
                error!(id = "FMQ9402E", "{problem}");
            } else {
                warn!(id = "FMQ9401W", "{problem}");
            }
        }
    }
}

/// Watches the files until the node ends.
pub async fn run(
    tls: Arc<TlsWatcher>,
    config: NodeConfig,
    metadata: Metadata,
    shutdown: CancellationToken,
) {
    let node = Arc::new((config, metadata));
    let mut poller = Poller {
        loaded: tls.initial.clone(),
        ..Poller::default()
    };
    let (mut requests, mut requested) = (requests(), false);
    loop {
        let (polled_node, tls) = (node.clone(), tls.clone());
        let polled = tokio::task::spawn_blocking(move || {
            poller.poll(&polled_node, &tls, requested);
            poller
        });
        poller = polled.await.unwrap_or_default();
        requested = tokio::select! {
            () = shutdown.cancelled() => return,
            Ok(()) = requests.changed() => true,
            () = tokio::time::sleep(POLL_INTERVAL) => false,
        };
    }
}
