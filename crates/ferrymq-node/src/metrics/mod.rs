//! What monitoring reads: metrics, and whether the node lives and serves. `listen.metrics`.

mod catalog;
mod node;
mod queue_manager;
mod queues;
mod reading;
mod subscriptions;

use std::sync::Arc;

use axum::Router;
use axum::extract::{Query, Request, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use ferrymq_authority::PeerPattern;
use ferrymq_cluster::node::{Node, health};
use ferrymq_runtime::security;
use ferrymq_transport::PeerInfo;
use serde::Serialize;
use tokio::sync::Mutex;

use reading::{Reading, Wanted};

/// What `prometheus-client` writes.
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Scrapes format their text one at a time, so that together they occupy one core at most.
static FORMATTING: Mutex<()> = Mutex::const_new(());

/// A thing that has to be so, as JSON.
#[derive(Debug, Serialize)]
struct Check {
    check: &'static str,
    ok: bool,
    /// There is a problem, which does not fail the probe.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    degraded: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    why: String,
}

/// `readers` may read the metrics over TLS.
pub(crate) fn routes(node: Arc<Node>, readers: Vec<PeerPattern>) -> Router {
    let for_metrics = (node.clone(), readers.into());
    Router::new()
        .route("/metrics", get(metrics).with_state(for_metrics))
        .route("/livez", get(live))
        .route("/startupz", get(started))
        .route("/readyz", get(ready))
        .with_state(node)
}

/// Off loopback, metrics are for administrators and for whom `metrics.peers` names: they tell the names of objects.
async fn metrics(
    State((node, readers)): State<(Arc<Node>, Arc<[PeerPattern]>)>,
    Query(wanted): Query<Wanted>,
    request: Request,
) -> Response {
    let host = node.host();
    let peer = request.extensions().get::<PeerInfo>();
    let is_local = host
        .config()
        .listen
        .metrics
        .is_some_and(|address| address.ip().is_loopback());
    let may_read = peer.is_some_and(|peer| is_local || security::is_administrator(&readers, peer));
    if !may_read {
        let why = "metrics need HTTPS with a certificate that matches metrics.peers or auth.admin_peers\n";
        return (StatusCode::FORBIDDEN, why).into_response();
    }
    match scrape(node, wanted).await {
        Ok(text) => ([(header::CONTENT_TYPE, OPEN_METRICS)], text).into_response(),
        Err(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")).into_response(),
    }
}

async fn scrape(node: Arc<Node>, wanted: Wanted) -> Result<String, String> {
    let mut reading = Reading::new(wanted, node.host().config().metrics.clone());
    let queues = queue_manager::read_all(node.queue_managers(), &mut reading).await?;
    node::read(&node, &mut reading);
    let turn = FORMATTING.lock().await;
    let format = move || {
        let _turn = turn;
        node::read_durability(node.replication(), &mut reading);
        for queues in queues {
            queues.add_to(&mut reading);
        }
        reading.into_text(&node.host().config().node.name)
    };
    let text = tokio::task::spawn_blocking(format).await;
    text.map_err(|error| error.to_string())?
}

/// Fails when only a restart helps: Raft has stopped after a failed write.
async fn live(State(node): State<Arc<Node>>) -> Response {
    let host = node.host();
    let stopped = host.metadata().status().stopped.filter(|_| host.serves());
    answer(vec![check("process", stopped)])
}

async fn started(State(node): State<Arc<Node>>) -> Response {
    let problem = (!node.host().serves()).then(|| "starting or stopping".to_owned());
    answer(vec![check("queue managers", problem)])
}

/// Whether clients can be sent here. Who leads the cluster does not matter, and a node alone goes on with its messages.
/// Checks named by `exclude` parameters are shown, and do not count. `require=replicas` adds the check of the first sync.
async fn ready(
    State(node): State<Arc<Node>>,
    Query(query): Query<Vec<(String, String)>>,
) -> Response {
    let mut checks = health::checks(&node);
    if query.contains(&("require".to_owned(), "replicas".to_owned())) {
        // A lost majority would make all pods unready, and take the console away when operators need it.
        for check in &mut checks {
            check.is_vital &= check.name != health::SERVICE;
        }
        checks.push(health::first_sync(&node));
    }
    let checks = checks.into_iter().map(|found| {
        let is_excluded = query
            .iter()
            .any(|(key, name)| key == "exclude" && name == found.name);
        let degraded = found.problem.is_some() && (is_excluded || !found.is_vital);
        Check {
            check: found.name,
            ok: found.problem.is_none() || degraded,
            degraded,
            why: found.problem.unwrap_or_default(),
        }
    });
    answer(checks.collect())
}

fn check(check: &'static str, problem: Option<String>) -> Check {
    Check {
        check,
        ok: problem.is_none(),
        degraded: false,
        why: problem.unwrap_or_default(),
    }
}

fn answer(checks: Vec<Check>) -> Response {
    let status = if checks.iter().all(|check| check.ok) {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    match serde_json::to_string(&checks) {
        Ok(text) => (status, [(header::CONTENT_TYPE, "application/json")], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}
