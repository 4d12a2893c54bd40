//! One message: its failure, body, properties and descriptor.

use axum::response::Response;
use ferrymq_operations::{FactValue, Message, property_text, queue_text};
use ferrymq_proto::{admin_v1 as pb, v1};

use super::actions::{self, Offer};
use super::body;
use super::correlation;
use super::dead_letters;
use super::links;
use super::messages;
use super::page::Page;
use super::params::{Params, url};
use super::states;
use super::transmission;
use super::ui::{self, Html, Table, Tone, cause, cells, format, labelled};
use super::visit::Visit;
use crate::download::download_message;
use crate::error::Result;

const PREVIEW_BYTES: u32 = 64 * 1024;
/// The longest body that the console edits.
pub(super) const EDIT_BYTES_MAX: u32 = 256 * 1024;

/// The parameters that identify the message of this page.
pub(super) fn place(visit: &Visit) -> Params {
    visit
        .params
        .only(&["queue", "position"])
        .with("qmgr", visit.qmgr())
}

fn filter(visit: &Visit) -> Result<pb::MoveFilter> {
    Ok(pb::MoveFilter {
        positions: vec![visit.params.required_number("position")?],
        ..Default::default()
    })
}

/// The message of this page, unless it is locked.
pub(super) async fn read(visit: &Visit, data_max: Option<u32>) -> Result<Message> {
    let queue = visit.params.required("queue")?;
    visit
        .client()
        .message(visit.qmgr(), queue, filter(visit)?, data_max)
        .await
}

async fn read_in_any_state(visit: &Visit, data_max: Option<u32>) -> Result<Message> {
    let queue = visit.params.required("queue")?;
    visit
        .client()
        .queued(visit.qmgr(), queue, filter(visit)?, data_max)
        .await
}

pub(super) async fn download(visit: Visit) -> Result<Response> {
    let queued = read_in_any_state(&visit, None).await?;
    Ok(download_message(transmission::unwrap(&queued).0))
}

pub(super) async fn show(visit: Visit) -> Result<Page> {
    let queued = read_in_any_state(&visit, Some(PREVIEW_BYTES)).await?;
    let (message, destination) = transmission::unwrap(&queued);
    let record = message.descriptor.failure.clone().unwrap_or_default();
    let properties = message.shown_properties().map(|property| {
        let (kind, value) = property_text(property);
        cells![&property.name, kind, ui::mono(&value)]
    });
    let properties = Table::new("Properties", ["Name", "Type", "Value"], properties)
        .prose(&["Name", "Value"])
        .or_empty("No properties", "The sender set none.");
    let left = body::card(&visit, &message, &place(&visit).url("queues/download"))
        + ui::card("Properties", properties);
    let related = message
        .correlation_id()
        .map(|id| links::find_button(&visit, &id, "Find related messages"));
    let right = history(&visit, &message, &record)
        + ui::card_with("Descriptor", related, descriptor(&message));
    let destination = destination.map(|name| {
        ui::notice(
            Tone::Info,
            Html::from("Destination: ") + ui::tag("strong", "", name),
        )
    });
    let state = states::notice(&visit, &queued).await;
    let body = neighbours(&visit, message.position)
        + states::replacement(&queued)
        + state
        + message.death.as_ref().map(|death| failure(&message, death))
        + destination
        + ui::columns(ui::tag("div", "stack", left) + ui::tag("div", "stack", right));
    let title = if message.death.is_some() {
        "Dead letter"
    } else {
        "Message"
    };
    Ok(Page::new(title, body)
        .under(
            &messages::view(&visit).url("queues/messages"),
            &format!("{} on {}", queued.queue, visit.qmgr()),
        )
        .action(states::badge(&queued))
        .action(actions(&visit, &queued).only_if(queued.state != "locked")))
}

/// They follow the filter and the order of the list that led here.
fn neighbours(visit: &Visit, position: u64) -> Html {
    let link = |side, label| {
        let params = messages::view(visit).with(side, position);
        ui::button(&params.url("queues/neighbour"), label)
    };
    ui::row(link("before", "Previous message") + link("after", "Next message"))
}

fn actions(visit: &Visit, message: &Message) -> Html {
    let place = place(visit);
    let record = message.descriptor.failure.as_ref();
    let can_edit = message.death.is_some()
        && record.is_none_or(|record| record.removed.is_none())
        && !message.is_replaced()
        && message.size <= EDIT_BYTES_MAX.into()
        && visit.may_move(visit.qmgr(), &message.queue);
    let offer = Offer {
        retry: message.death.is_some(),
        deliver: message.is_waiting(),
        is_replaced: message.is_replaced(),
    };
    ui::button(&place.url("queues/edit"), "Edit and retry").only_if(can_edit)
        + actions::offered(visit, &place.with("id", message.id()), offer, "")
}

fn failure(message: &Message, death: &v1::Death) -> Html {
    let place = format!(
        "Failed on {} at {} · ",
        message.origin(),
        death.queue_manager
    );
    ui::notice(
        Tone::Bad,
        cause::full(dead_letters::cause_or_meaning(&death.cause, death.reason))
            + ui::detail(
                Html::from(place) + ui::time(death.time_ms) + " · " + ui::reason(death.reason),
            ),
    )
}

fn history(visit: &Visit, message: &Message, record: &v1::FailureRecord) -> Html {
    let death = message.death.clone().unwrap_or_default();
    let ruling = message.ruling.clone().unwrap_or_default();
    let facts = ui::facts(labelled![
        (
            "Failed deliveries",
            message
                .descriptor
                .failure
                .as_ref()
                .map(|it| it.total_failed)
        ),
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
        let is_origin = message
            .death
            .as_ref()
            .is_some_and(|it| it.queue == past.queue);
        let queue = if is_origin {
            message.origin()
        } else {
            queue_text(&past.queue).to_owned()
        };
        cells![
            Html::from(queue) + ui::detail(ui::reason(past.reason)),
            past.count,
            ui::time(past.last_ms)
        ]
    });
    let table = Html::from(
        Table::new("Failures", ["Dead-lettered from", "Times", "Last"], rows)
            .prose(&["Dead-lettered from"])
            .numeric(&["Times"]),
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
    let mut facts = labelled![
        ("Message id", ui::mono(&message.id())),
        ("JMS message id", message.jms_id().as_deref().map(ui::mono)),
        ("Correlation id", correlation::show(message)),
        ("Trace id", message.trace_id().as_deref().map(ui::mono)),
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
        (
            if message.death.is_some() {
                "Expiry after a retry"
            } else {
                "Expires in"
            },
            message.expiry_ms().map(format::duration)
        ),
    ];
    facts.extend(message.facts.labelled().map(|(label, value)| match value {
        FactValue::Text(text) => (label, Html::from(text)),
        FactValue::Time(time) => (label, ui::time(time.as_millis())),
    }));
    facts.extend(labelled![
        ("Backout count", descriptor.backout_count),
        ("Reply queue", &descriptor.reply_to_queue),
        ("Reply queue manager", &descriptor.reply_to_queue_manager),
    ]);
    ui::facts(facts)
}
