//! The web console: server-rendered pages that htmx keeps up to date.

mod access;
mod actions;
mod applications;
mod assets;
mod attention;
mod audit;
mod backups;
mod body;
mod causes;
mod change_preview;
mod channel_map;
mod channels;
mod clients;
mod cluster;
mod compose;
mod connections;
mod correlation;
mod coverage;
mod dead_letters;
mod edit;
pub(crate) mod find;
mod history;
mod jobs;
mod links;
mod log;
mod message;
mod messages;
mod middleware;
mod mqsc;
mod objects;
mod operations;
mod overview;
pub(crate) mod page;
mod params;
mod policies;
mod queue;
mod queue_activity;
mod queues;
mod replicas;
mod rules;
mod security;
mod settings;
mod sign_in;
mod states;
mod system;
mod transmission;
pub(crate) mod ui;
mod uniform;
mod visit;

use std::sync::Arc;

use axum::Router;
use axum::middleware::from_fn_with_state;
use axum::response::sse::{Event, Sse};
use axum::response::{IntoResponse, Redirect};
use axum::routing::{any, get, post};
use futures::StreamExt as _;

use crate::app::App;
use crate::error::Error;
use crate::monitor::LIVE_INTERVAL;
use visit::Visit;

pub(crate) fn routes(app: &Arc<App>) -> Router {
    let definition = || get(objects::show).post(objects::save);
    let pages = [
        ("", get(overview::show)),
        ("dead-letters", get(dead_letters::groups)),
        ("dead-letters/poison", get(dead_letters::poison)),
        ("dead-letters/log", get(log::show)),
        ("dead-letters/log/export", get(log::export)),
        ("dead-letters/jobs", get(jobs::list)),
        ("dead-letters/job", get(jobs::show).post(jobs::control)),
        ("dead-letters/preview", post(operations::preview)),
        ("dead-letters/move", get(operations::choose_target)),
        (
            "dead-letters/operation",
            get(operations::show).post(operations::control),
        ),
        ("rules", get(rules::list)),
        ("rules/rule", get(rules::edit).post(rules::check)),
        ("rules/rule/preview", get(rules::preview).post(rules::save)),
        (
            "rules/policy/preview",
            get(policies::preview).post(policies::save),
        ),
        ("rules/policies", get(policies::list)),
        ("rules/policy", get(policies::edit).post(policies::check)),
        ("queues", get(queues::list)),
        ("queues/new", get(objects::show)),
        ("queues/status", get(queue::status).post(queue::control)),
        ("queues/uniform", get(uniform::show)),
        ("queues/settings", definition()),
        ("queues/put", get(compose::show).post(compose::put)),
        ("queues/messages", get(messages::list)),
        ("queues/neighbour", get(messages::neighbour)),
        ("queues/find", get(find::show)),
        ("queues/export", get(messages::export)),
        ("queues/message", get(message::show)),
        ("queues/download", get(message::download)),
        ("queues/edit", get(edit::show).post(edit::review)),
        ("queues/resubmit", post(edit::resubmit)),
        ("channels", get(channels::list).post(channels::control)),
        ("channels/channel", get(channels::show)),
        ("channels/definitions", get(objects::list)),
        ("channels/definition", definition()),
        ("topics", get(objects::list)),
        ("topics/topic", definition()),
        ("topics/subscriptions", get(objects::list)),
        ("topics/subscription", definition()),
        ("search", get(objects::search)),
        ("clients", get(clients::list).post(clients::disconnect)),
        ("clients/ccdt.json", get(clients::ccdt)),
        ("clients/applications", get(applications::list)),
        ("clients/application", get(applications::show)),
        ("cluster", get(cluster::show).post(cluster::transfer)),
        ("cluster/switch", post(replicas::switch)),
        ("security", get(security::users)),
        (
            "security/user",
            get(security::edit_user).post(security::save_user),
        ),
        ("security/channel-rules", get(objects::list)),
        ("security/channel-rule", definition()),
        ("security/authorities", get(objects::authorities::list)),
        (
            "security/authority",
            get(objects::authorities::show).post(objects::authorities::save),
        ),
        ("security/explain", get(security::explain)),
        ("security/audit", get(audit::list).post(audit::verify)),
        ("mqsc", get(mqsc::show).post(mqsc::run)),
        ("settings", get(system::show)),
        ("settings/export", get(system::export)),
        ("settings/backups", get(backups::list).post(backups::create)),
        ("events", get(ticks)),
        ("sign-out", post(sign_in::sign_out)),
        (
            "{*unknown}",
            any(async || Error::not_found("there is no such page")),
        ),
    ];
    let home = get(async || Redirect::to("/console/"));
    pages
        .into_iter()
        .fold(Router::new(), |router, (page, handler)| {
            router.route(&format!("/console/{page}"), handler)
        })
        .route_layer(from_fn_with_state(Arc::clone(app), middleware::serve))
        .route("/console/sign-in", get(sign_in::show).post(sign_in::submit))
        .route("/console/oidc", get(sign_in::go_to_provider))
        .route("/console/oidc-callback", get(sign_in::return_from_provider))
        .route("/console/assets/{name}", get(assets::serve))
        .route("/console", home.clone())
        .route("/", home)
        .with_state(Arc::clone(app))
}

/// Tells a live page when to update. The events carry no data, and their absence shows that the node is down.
async fn ticks(visit: Visit) -> impl IntoResponse {
    let stopped = visit.app.tasks.stopping();
    let ticks = futures::stream::unfold(visit, |visit| async {
        visit.app.monitor.watch();
        tokio::time::sleep(LIVE_INTERVAL).await;
        visit
            .session
            .user
            .is_current()
            .then(|| (Ok::<_, !>(Event::default().data("refresh")), visit))
    });
    Sse::new(ticks.take_until(stopped))
}
