//! Putting a test message to a local, alias or remote queue.

use axum::response::Redirect;
use ferrymq_authority::Permission;
use ferrymq_operations::parse_assignment;
use ferrymq_proto::{properties_to_wire, v1};
use ferrymq_types::{ATTRIBUTE_MAX, MessageDescriptor, PRIORITY_MAX, Properties};

use super::correlation;
use super::page::Page;
use super::params::{Params, queue_url};
use super::queue;
use super::ui::{self, Field};
use super::visit::Visit;
use crate::error::{Error, Result};
use crate::put_once;

const PERSISTENCES: [(&str, &str); 3] = [
    ("", "The queue's default"),
    ("yes", "Persistent"),
    ("no", "Non-persistent"),
];

async fn is_local(visit: &Visit, name: &str) -> Result<bool> {
    let found = visit.client().queue(visit.qmgr(), name).await?;
    Ok(found.as_ref().is_some_and(queue::holds_messages))
}

pub(super) async fn show(visit: Visit) -> Result<Page> {
    visit.session.user.require(Permission::Administer)?;
    let name = visit.params.required("queue")?;
    let field = |name, label| Field::new(name, label, "");
    let form = visit
        .form(&visit.page, visit.qmgr())
        .hidden([("queue", name)])
        .field(field("body", "Body").area(8))
        .field(field("correl", "Correlation id").example("Text, or 48 hexadecimal digits"))
        .field(field("persistent", "Persistence").select(&PERSISTENCES))
        .field(field("priority", "Priority, 0 to 9").example("The queue's default"))
        .field(field("expiry", "Expiry in seconds").example("Never"))
        .field(field("reply", "Reply queue"))
        .field(
            field(
                "properties",
                "Properties, one NAME=VALUE or NAME=VALUE:TYPE on each line",
            )
            .area(3)
            .example("region=EU\nattempt=3:int32"),
        )
        .primary("Put message", "");
    let card = ui::card(
        "New message",
        ui::note("The body is sent as UTF-8 text.") + form,
    );
    Ok(if is_local(&visit, name).await? {
        queue::page(&visit, name, card)
    } else {
        Page::new(format!("Put a message to {name}"), card)
            .under(&queue_url("queues/settings", visit.qmgr(), name), name)
    })
}

pub(super) async fn put(visit: Visit) -> Result<Redirect> {
    let name = visit.params.required("queue")?;
    let descriptor = descriptor(&visit.params)?;
    let data = visit.params.raw("body").replace("\r\n", "\n").into();
    let put = put_once::put(&*visit.session.user, visit.qmgr(), name, descriptor, data).await?;
    // The message has been put, so a failure to look up the queue must not be reported as its failure.
    let next = match is_local(&visit, name).await {
        Ok(true) => "queues/messages",
        Ok(false) | Err(_) => "queues/put",
    };
    visit
        .done(
            format!("Put message {}.", hex::encode(put.message_id)),
            &queue_url(next, visit.qmgr(), name),
        )
        .await
}

fn descriptor(params: &Params) -> Result<v1::MessageDescriptor> {
    let persistence = match params.text("persistent") {
        "" => v1::Persistence::Unspecified,
        "yes" => v1::Persistence::Persistent,
        "no" => v1::Persistence::NonPersistent,
        _ => return Err(Error::invalid("the field \"persistent\" must be yes or no")),
    };
    let priority = params.number::<u8>("priority")?;
    if priority > Some(PRIORITY_MAX) {
        return Err(Error::invalid("the priority must be between 0 and 9"));
    }
    let seconds = params.number::<u32>("expiry")?;
    let seconds_max = ATTRIBUTE_MAX / 10;
    if seconds.is_some_and(|seconds| !(1..=seconds_max).contains(&seconds)) {
        return Err(Error::invalid(format!(
            "the expiry must be between 1 and {seconds_max} seconds, or empty for never"
        )));
    }
    let correlation_id = params.get("correl").map(correlation::parse).transpose()?;
    Ok(v1::MessageDescriptor {
        format: MessageDescriptor::FORMAT_STRING.to_owned(),
        persistence: persistence.into(),
        priority: priority.map(u32::from),
        expiry: seconds.map(|seconds| seconds * 10),
        correlation_id: correlation_id.unwrap_or_default(),
        reply_to_queue: params.text("reply").to_owned(),
        properties: properties(params.raw("properties"))?,
        ..Default::default()
    })
}

fn properties(text: &str) -> Result<Vec<v1::Property>> {
    let mut properties = Vec::new();
    for (line, number) in text.lines().zip(1_u32..) {
        if !line.trim().is_empty() {
            properties.push(parse_assignment(line.trim()).map_err(|error| {
                Error::invalid(format!("line {number} of the properties: {error}"))
            })?);
        }
    }
    if let Some(text) = Properties::explain_names(properties.iter().map(|p| p.name.as_str())) {
        return Err(Error::invalid(text));
    }
    let properties = Properties::new(properties).map_err(|reason| {
        Error::of(reason, "the properties are too many, too long or not valid")
    })?;
    Ok(properties_to_wire(&properties))
}
