//! The search for a message id or correlation id on every queue of the cluster.

use std::time::Duration;

use bytes::Bytes;
use ferrymq_authority::Permission;
use ferrymq_message::parse_full_id;
use ferrymq_proto::admin_v1 as pb;
use futures::future::{join_all, try_join};

use super::params::{queue_url, url};
use super::ui::{self, Html, Table, Tone, cells, format};
use super::visit::ROWS;
use super::{Page, Visit, correlation, dead_letters, messages, states};
use crate::error::{Error, Result};
use crate::listing::Queued;

const PAGE: &str = "queues/find";
/// A queue manager that takes longer is reported as not searched.
const ANSWER_TIME: Duration = Duration::from_secs(5);

/// A link to the search for `id`, or to its form, if the user may read any message.
pub(super) fn button(visit: &Visit, id: &str, label: &str) -> Html {
    ui::button(&url(PAGE, &[("id", id)]), label).only_if(visit.may(Permission::ReadDeadLetters))
}

pub(super) async fn show(visit: Visit) -> Result<Page> {
    visit.session.user.require(Permission::ReadDeadLetters)?;
    let form = visit
        .filter(&[])
        .field(visit.field("id", "Message id or correlation id").required())
        .button("Find", "");
    let results = match visit.params.get("id").map(correlation::parse) {
        None => ui::note(
            "Searches all queue managers. An id is 48 hexadecimal digits or a JMSMessageID; a correlation id can also be text.",
        ),
        Some(Err(error)) => ui::error_notice(&error),
        Some(Ok(id)) => results(&visit, &id).await,
    };
    Ok(Page::new("Find a message", Html::from(form) + results).under("/console/queues", "Queues"))
}

/// The messages of one queue manager that have `id` as either id, and whether more may.
async fn search(visit: &Visit, qmgr: &str, id: &Bytes) -> Result<(Vec<Queued>, bool)> {
    let request = pb::FindMessagesRequest {
        queue_manager: qmgr.to_owned(),
        dead_letters_only: !visit.may(Permission::ReadMessages),
        limit: ROWS.into(),
        data_max: messages::EXCERPT_BYTES,
        ..Default::default()
    };
    let client = visit.client();
    let by_message = client.find(pb::FindMessagesRequest {
        message_id: Some(id.clone()),
        ..request.clone()
    });
    let by_correlation = client.find(pb::FindMessagesRequest {
        correlation_id: Some(id.clone()),
        ..request
    });
    let both = tokio::time::timeout(ANSWER_TIME, try_join(by_message, by_correlation));
    let ((mut found, is_partial), (mut correlated, is_also_partial)) = Box::pin(both)
        .await
        .map_err(|_| Error::unavailable("it did not answer in time"))??;
    correlated.retain(|queued| queued.message.descriptor.message_id != id);
    found.append(&mut correlated);
    Ok((found, is_partial || is_also_partial))
}

async fn results(visit: &Visit, id: &Bytes) -> Html {
    let snapshot = visit.app.monitor.snapshot();
    let names: Vec<&str> = snapshot.names().collect();
    let answers = join_all(names.iter().map(|qmgr| search(visit, qmgr, id))).await;
    let (mut rows, mut gaps) = (Vec::new(), Html::default());
    for (qmgr, answer) in names.into_iter().zip(answers) {
        let gap = match answer {
            Ok((found, is_partial)) => {
                rows.extend(found.iter().map(|queued| row(qmgr, queued)));
                is_partial.then(|| {
                    format!("The search on {qmgr} is incomplete, so more messages may match. Filter a queue's messages to see them all.")
                })
            }
            Err(error) => Some(format!("{qmgr} was not searched: {error}")),
        };
        gaps += gap.map(|gap| ui::notice(Tone::Warn, gap));
    }
    let scope = ui::note("Your role allows a search of dead-letter and backout queues only.")
        .only_if(!visit.may(Permission::ReadMessages));
    let (headline, count) = if gaps.is_empty() {
        ("No message has this id", "")
    } else {
        ("No match in what could be searched", "At least ")
    };
    let title = format!("{count}{}", format::plural(rows.len() as u64, "message"));
    let text = visit.params.text("id");
    let log = ui::link(
        &url("dead-letters/log", &[("id", &hex::encode(id))]),
        "message log",
    );
    let advice = Html::from("An application may have got it already.")
        + (Html::from(" The ") + log + " has messages that failed, expired or were removed.")
            .only_if(parse_full_id(text).is_ok());
    let columns = ["Message", "Queue", "State", "Time", "Body", "Failure"];
    let table = Table::new("Messages found", columns, rows)
        .prose(&["Body", "Failure"])
        .or_empty(headline, advice);
    gaps + scope + ui::card(&title, table)
}

fn row(qmgr: &str, queued: &Queued) -> [Html; 6] {
    let message = &queued.message;
    let position = message.position.to_string();
    let place = [
        ("qmgr", qmgr),
        ("queue", queued.queue.as_str()),
        ("position", position.as_str()),
    ];
    cells![
        ui::link(
            &url("queues/message", &place),
            dead_letters::short_id(&message.id())
        ),
        ui::link(
            &queue_url("queues/messages", qmgr, &queued.queue),
            &queued.queue
        ) + ui::detail(qmgr),
        states::cell(queued),
        messages::time(message),
        messages::excerpt(message),
        states::failure(queued),
    ]
}
