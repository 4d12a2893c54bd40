//! What an object's page shows besides its definition: its current state, and links to related pages.

use super::kind::Family;
use super::list;
use super::subject::Subject;
use crate::console::links;
use crate::console::params::{queue_url, url};
use crate::console::ui::{self, Html, Tone, labelled};
use crate::console::visit::Visit;
use crate::error::Result;
use crate::mqsc::Object;

pub(super) async fn card(subject: &Subject<'_>, object: &Object) -> Result<Html> {
    let (visit, kind) = (subject.visit, subject.kind);
    let facts = match kind.family {
        Family::Topic => topic(visit, object).await?,
        Family::Subscription => subscription(visit, object).await?,
        Family::Queue if kind.word == "QLOCAL" => return Ok(Html::default()),
        Family::Queue | Family::Channel | Family::ChannelRule => {
            let labels = list::columns(kind.family).into_iter().skip(1);
            let texts = list::summary(kind.family, object).map(Html::from);
            ui::facts(labels.zip(texts).collect())
        }
    };
    Ok(ui::card("Summary", facts))
}

/// The buttons beside the title.
pub(super) fn actions(subject: &Subject<'_>) -> Html {
    let (visit, name) = (subject.visit, subject.name);
    match subject.kind.word {
        "QALIAS" | "QREMOTE" if visit.is_administrator() => ui::button(
            &queue_url("queues/put", visit.qmgr(), name),
            "Put a message",
        ),
        "SDR" | "RCVR" | "SVR" | "RQSTR" | "CLUSRCVR" if !name.starts_with("SYSTEM.") => {
            ui::button(&links::channel(visit.qmgr(), name), "Status")
        }
        _ => Html::default(),
    }
}

async fn topic(visit: &Visit, topic: &Object) -> Result<Html> {
    let string = topic.get("TOPICSTR");
    let status = if string.is_empty() {
        Object::default()
    } else {
        let found = visit.client().all(visit.qmgr(), "TPSTATUS", string).await?;
        let found = found.into_iter().find(|it| it.get("TOPICSTR") == string);
        found.unwrap_or_default()
    };
    let subscriptions = [("qmgr", visit.qmgr()), ("search", string)];
    let subscriptions = url(Family::Subscription.list(), &subscriptions);
    let count = Some(status.get("SUBCOUNT")).filter(|count| !count.is_empty());
    Ok(ui::facts(labelled![
        (
            "Topic string",
            if string.is_empty() { "None" } else { string }
        ),
        (
            "Subscriptions",
            count.map(|count| ui::link(&subscriptions, format!("{count} on this exact string")))
        ),
        ("Publishers", status.get("PUBCOUNT")),
        ("Retained publication", status.get("RETAINED")),
    ]))
}

async fn subscription(visit: &Visit, subscription: &Object) -> Result<Html> {
    let (client, qmgr, name) = (visit.client(), visit.qmgr(), subscription.get("SUB"));
    if subscription.get("SUBID").is_empty() {
        let text = "This definition receives no publications: it is the default object, or its topic or destination is not valid.";
        return Ok(ui::notice(Tone::Warn, text));
    }
    let found = client.all(qmgr, "SBSTATUS", name).await?;
    let status = found.into_iter().find(|it| it.get("SUB") == name);
    let status = status.unwrap_or_default();
    let [_, destination, origin] = list::summary(Family::Subscription, subscription);
    let queue = match list::local_destination(qmgr, subscription) {
        Some(queue) => client.queue(qmgr, queue).await?,
        None => None,
    };
    let queue = queue.filter(crate::console::queue::holds_messages);
    let is_open = status.get("ACTCONN").bytes().any(|digit| digit != b'0');
    Ok(ui::facts(labelled![
        ("Topic", status.get("TOPICSTR")),
        ("Type", origin),
        (
            "Destination",
            match &queue {
                Some(queue) =>
                    ui::link(&queue_url("queues/status", qmgr, &queue.name), destination),
                None => destination.into(),
            }
        ),
        ("Messages waiting", queue.map(|queue| queue.depth)),
        ("Messages received", status.get("NUMMSGS")),
        ("Open in an application", if is_open { "Yes" } else { "No" }),
    ]))
}
