//! One message: its failure, body, properties and descriptor.

use axum::response::Response;
use ferrymq_authority::Permission;
use ferrymq_message::{Message, property_text};
use ferrymq_proto::{admin_v1 as pb, v1};

use super::params::{Params, queue_url, url};
use super::ui::{self, Html, Table, Tone, cells, format, labelled};
use super::{Page, Visit, body, dead_letters, edit, operations};
use crate::download::download_message;
use crate::error::Result;

const PREVIEW_BYTES: u32 = 64 * 1024;

/// The parameters that identify the message of this page.
pub(super) fn place(visit: &Visit) -> Params {
    visit
        .params
        .only(&["queue", "position"])
        .with("qmgr", visit.qmgr())
}

pub(super) async fn read(visit: &Visit, data_max: Option<u32>) -> Result<Message> {
    let filter = pb::MoveFilter {
        positions: vec![visit.params.required_number("position")?],
        ..Default::default()
    };
    visit
        .client()
        .message(
            visit.qmgr(),
            visit.params.required("queue")?,
            filter,
            data_max,
        )
        .await
}

pub(super) async fn download(visit: Visit) -> Result<Response> {
    Ok(download_message(read(&visit, None).await?))
}

pub(super) async fn show(visit: Visit) -> Result<Page> {
    let message = read(&visit, Some(PREVIEW_BYTES)).await?;
    let (queue, place) = (visit.params.text("queue"), place(&visit));
    let record = message.descriptor.failure.clone().unwrap_or_default();
    let summary = message.death.as_ref().map(|death| {
        let cause = ui::tag(
            "strong",
            "",
            dead_letters::cause_or_meaning(&death.cause, death.reason),
        );
        ui::notice(
            Tone::Bad,
            cause
                + ui::detail(
                    Html::from(format!(
                        "Failed on {} at {} · ",
                        death.queue, death.queue_manager
                    )) + ui::time(death.time_ms)
                        + " · "
                        + ui::reason(death.reason),
                ),
        )
    });
    let properties = message.shown_properties().map(|property| {
        let (kind, value) = property_text(property);
        cells![&property.name, kind, ui::mono(&value)]
    });
    let properties = Table::new("Properties", ["Name", "Type", "Value"], properties)
        .prose(&["Name", "Value"])
        .or_empty("No properties", "The sender set none.");
    let left = body::card(&visit, &message, &place.url("queues/download"))
        + ui::card("Properties", properties);
    let right = history(&visit, &message, &record) + ui::card("Descriptor", descriptor(&message));
    let body = Html::from(summary)
        + ui::columns(ui::tag("div", "stack", left) + ui::tag("div", "stack", right));
    let can_edit = message.death.is_some()
        && record.removed.is_none()
        && message.size <= edit::BYTES_MAX.into()
        && visit.may(Permission::ManageDeadLetters);
    Ok(Page::new(
        if message.death.is_some() {
            "Dead letter"
        } else {
            "Message"
        },
        body,
    )
    .under(
        &queue_url("queues/messages", visit.qmgr(), queue),
        &format!("{queue} on {}", visit.qmgr()),
    )
    .action(ui::button(&place.url("queues/edit"), "Edit and retry").only_if(can_edit))
    .action(operations::buttons(
        &visit,
        &place.with("id", message.id()),
        message.death.is_some(),
        "",
    )))
}

fn history(visit: &Visit, message: &Message, record: &v1::FailureRecord) -> Html {
    let death = message.death.clone().unwrap_or_default();
    let ruling = message.ruling.clone().unwrap_or_default();
    let facts = ui::facts(labelled![
        ("Failed deliveries", record.total_failed),
        ("Last consumer", death.last_consumer),
        ("Dead-lettered by", death.by),
        (
            "Retries",
            format!(
                "{} by operators, {} by the dead-letter service, {} by the poison service",
                record.redrive_count, record.cycles, record.poison_cycles
            )
        ),
        ("Matching rule", ruling.rule),
        (
            "Next automatic action",
            (Html::from(&ruling.next) + " at " + ui::time(ruling.due_ms))
                .only_if(!ruling.next.is_empty())
        ),
        (
            "Discarded",
            record.removed.as_ref().map(|removal| Html::from(format!(
                "from {} by {}; can be restored until ",
                removal.from, removal.by
            )) + ui::time(removal.until_ms))
        ),
    ]);
    let rows = record.deaths.iter().map(|past| {
        cells![
            Html::from(&past.queue) + ui::detail(ui::reason(past.reason)),
            past.count,
            ui::time(past.last_ms)
        ]
    });
    let table = Html::from(
        Table::new("Failures", ["Dead-lettered from", "Times", "Last"], rows).numeric(&["Times"]),
    )
    .only_if(!record.deaths.is_empty());
    let log = ui::button(
        &url(
            "dead-letters/log",
            &[("qmgr", visit.qmgr()), ("id", &message.id())],
        ),
        "Log entries",
    );
    ui::card_with("Failure history", log, facts + table)
        .only_if(message.death.is_some() || message.descriptor.failure.is_some())
}

fn descriptor(message: &Message) -> Html {
    let descriptor = &message.descriptor;
    let is_grouped = descriptor.group_id.iter().any(|byte| *byte != 0);
    ui::facts(labelled![
        ("Message id", ui::mono(&message.id())),
        (
            "Correlation id",
            message.correlation_id().as_deref().map(ui::mono)
        ),
        (
            "Group",
            is_grouped.then(|| ui::mono(&hex::encode(&descriptor.group_id))
                + format!(", number {}", descriptor.message_sequence_number))
        ),
        ("Put time", ui::time(descriptor.put_time_ms)),
        ("Application", &descriptor.put_application_name),
        ("User", &descriptor.user_identifier),
        ("Format", message.format()),
        (
            "Character set",
            if message.is_utf8() {
                "UTF-8".to_owned()
            } else {
                format!("CCSID {}", message.representation().coded_character_set_id)
            }
        ),
        (
            "Persistent",
            if message.is_persistent() { "Yes" } else { "No" }
        ),
        ("Priority", descriptor.priority),
        ("Expires in", message.expiry_ms().map(format::duration)),
        ("Backout count", descriptor.backout_count),
        ("Reply queue", &descriptor.reply_to_queue),
        ("Reply queue manager", &descriptor.reply_to_queue_manager),
    ])
}
