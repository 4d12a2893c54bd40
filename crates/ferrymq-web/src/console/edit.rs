//! Editing a dead letter: the form, the diff, and the retry of the corrected message.

use axum::response::Redirect;
use bytes::Bytes;
use ferrymq_operations::{
    Message, Operations as _, Transport as _, is_shown, parse_property, property_text,
};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_types::DeadLetterHeader;
use similar::{ChangeTag, TextDiff};

use super::message;
use super::page::Page;
use super::params::{Params, queue_url};
use super::ui::{self, Field, Html, Tone, format};
use super::visit::Visit;
use crate::error::{Error, Result};
use crate::operations::UNDO_SECONDS;

/// After this the diff is still correct, but no longer minimal.
const DIFF_TIMEOUT: std::time::Duration = std::time::Duration::from_millis(100);

/// How a body passes through a text area, in which browsers rewrite line ends, with every untouched byte intact.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Notation {
    Text { line_end: &'static str },
    Hex,
}

impl Notation {
    fn of(message: &Message) -> Self {
        match message.text().filter(|_| message.is_utf8()) {
            Some(text) if !text.contains('\r') => Self::Text { line_end: "\n" },
            Some(text) if !text.replace("\r\n", "").contains(['\r', '\n']) => {
                Self::Text { line_end: "\r\n" }
            }
            _ => Self::Hex,
        }
    }

    fn write(self, body: &[u8]) -> String {
        match self {
            Self::Text { .. } => String::from_utf8_lossy(body).into_owned(),
            Self::Hex => body
                .chunks(1)
                .map(hex::encode)
                .collect::<Vec<_>>()
                .join(" "),
        }
    }

    fn read(self, input: &str) -> Result<Bytes> {
        match self {
            Self::Text { line_end } => {
                Ok(input.replace("\r\n", "\n").replace('\n', line_end).into())
            }
            Self::Hex => hex::decode(input.split_whitespace().collect::<String>())
                .map(Bytes::from)
                .map_err(|error| {
                    Error::invalid(format!("the body is not valid hexadecimal: {error}"))
                }),
        }
    }
}

async fn original(visit: &Visit) -> Result<Message> {
    let message = message::read(
        visit,
        u32::try_from(DeadLetterHeader::LENGTH)
            .ok()
            .map(|header| header + message::EDIT_BYTES_MAX),
    )
    .await?;
    if message.is_truncated() {
        return Err(Error::invalid(format!(
            "the console edits bodies up to {}; use `ferrymq dlq edit {}`",
            format::bytes(message::EDIT_BYTES_MAX.into()),
            message.id()
        )));
    }
    Ok(message)
}

/// A value as a single-line field returns it.
fn single_line(value: &str) -> String {
    value.replace(char::is_control, "")
}

pub(super) async fn show(visit: Visit) -> Result<Page> {
    visit.require_move()?;
    let message = original(&visit).await?;
    let mut values = Params::default().with("body", Notation::of(&message).write(&message.body));
    for (index, property) in message.shown_properties().enumerate() {
        values = values.with(
            &format!("value{index}"),
            single_line(&property_text(property).1),
        );
    }
    Ok(page(&visit, editor(&visit, &message, &values)))
}

pub(super) async fn review(visit: Visit) -> Result<Page> {
    let message = original(&visit).await?;
    let editor = editor(&visit, &message, &visit.params);
    let body = match visit.params.text("action") {
        "back" => editor,
        _ => changes(&visit, &message)
            .await
            .unwrap_or_else(|error| ui::error_notice(&error) + editor),
    };
    Ok(page(&visit, body))
}

pub(super) async fn resubmit(visit: Visit) -> Result<Redirect> {
    let request = request(&visit, &original(&visit).await?)?;
    let next = queue_url("queues/messages", visit.qmgr(), &request.queue);
    visit.client().call(request).await?;
    visit.done("The edited message was sent. The original stays among the discarded messages for 24 hours.".to_owned(), &next).await
}

fn page(visit: &Visit, body: Html) -> Page {
    Page::new("Edit and retry", body).under(
        &message::place(visit).url("queues/message"),
        &format!("Dead letter on {}", visit.params.text("queue")),
    )
}

fn editor(visit: &Visit, message: &Message, values: &Params) -> Html {
    let label = if Notation::of(message) == Notation::Hex {
        "Body in hexadecimal"
    } else {
        "Body"
    };
    let field = |name, label| Field::new(name, label, values.raw(name));
    let mut form = visit
        .form("queues/edit", visit.qmgr())
        .navigating()
        .hidden(visit.params.only(&["queue", "position"]).pairs())
        .field(field("body", label).area(10));
    form = form.field(
        ui::tag("h3", "", "Properties").only_if(message.shown_properties().next().is_some()),
    );
    for (index, property) in message.shown_properties().enumerate() {
        let (value, remove) = (format!("value{index}"), format!("remove{index}"));
        let label = format!("{} ({})", property.name, property_text(property).0);
        form = form.field(ui::tag(
            "div",
            "",
            Html::from(Field::new(&value, &label, values.raw(&value)))
                + Field::checkbox(&remove, "Remove", values.has(&remove)),
        ));
    }
    let origin = message.origin();
    let form = form
        .field(ui::tag("h3", "", "Add a string property"))
        .field(field("new_name", "Name"))
        .field(field("new_value", "Value"))
        .field(ui::tag("h3", "", "Destination"))
        .field(field("target", "Queue, if not the origin").example(&origin))
        .primary("Review changes", "");
    ui::card("Message", form)
}

fn request(visit: &Visit, message: &Message) -> Result<pb::EditMessageRequest> {
    let params = &visit.params;
    let mut properties = Vec::new();
    let mut fields = 0_usize..;
    for property in &message.descriptor.properties {
        let Some(index) = is_shown(property).then(|| fields.next()).flatten() else {
            properties.push(property.clone());
            continue;
        };
        if params.has(&format!("remove{index}")) {
            continue;
        }
        let (kind, old) = property_text(property);
        let new = params.raw(&format!("value{index}"));
        properties.push(if new == single_line(&old) {
            property.clone()
        } else {
            parse_property(&property.name, kind, new)?
        });
    }
    if params.has("new_name") || params.has("new_value") {
        properties.push(parse_property(
            params.required("new_name")?,
            "string",
            params.raw("new_value"),
        )?);
    }
    let data = Notation::of(message).read(params.raw("body"))?;
    message.check_edited(&data)?;
    if data == message.body && properties == message.descriptor.properties {
        return Err(Error::invalid(
            "nothing was changed. To send the message as it is, use Retry.",
        ));
    }
    Ok(pb::EditMessageRequest {
        queue_manager: visit.qmgr().to_owned(),
        queue: params.text("queue").to_owned(),
        position: message.position,
        message_id: message.descriptor.message_id.clone(),
        target: params.text("target").to_owned(),
        data,
        properties,
        undo_s: UNDO_SECONDS,
    })
}

async fn changes(visit: &Visit, message: &Message) -> Result<Html> {
    let edit = request(visit, message)?;
    let notation = Notation::of(message);
    let [old, new] = [&message.descriptor.properties, &edit.properties].map(|properties| {
        properties
            .iter()
            .filter(|property| is_shown(property))
            .map(|property| format!("{} = {}", property.name, property_text(property).1))
            .collect::<Vec<_>>()
            .join("\n")
    });
    let diffs = diff(
        "Body",
        &notation.write(&message.body),
        &notation.write(&edit.data),
    ) + diff("Properties", &old, &new);
    let is_json = |body: &[u8]| serde_json::from_slice::<serde::de::IgnoredAny>(body).is_ok();
    let warning = ui::notice(
        Tone::Warn,
        "The original body is valid JSON, but the edited body is not.",
    )
    .only_if(is_json(&message.body) && !is_json(&edit.data));
    let target = visit.client().preview_edit(edit).await?.target;
    let values = visit.params.without(&["qmgr", "action"]);
    let form = |page| visit.form(page, visit.qmgr()).hidden(values.pairs());
    let send = form("queues/resubmit").primary(&format!("Send edited message to {target}"), "");
    Ok(warning
        + diffs
        + ui::row(
            Html::from(send)
                + form("queues/edit")
                    .navigating()
                    .button("Continue editing", "back"),
        ))
}

/// Both versions side by side. It compares words, because a JSON or XML body is often a single line.
fn diff(title: &str, old: &str, new: &str) -> Html {
    // A marked carriage return would be a line break of its own. All line ends of a text are alike, so no change is hidden.
    let texts = [old, new].map(|text| text.replace("\r\n", "\n"));
    let [old_words, new_words] = texts.each_ref().map(|text| {
        text.split_inclusive(|c: char| !c.is_alphanumeric())
            .collect::<Vec<_>>()
    });
    let diff = TextDiff::configure()
        .timeout(DIFF_TIMEOUT)
        .diff_slices(&old_words, &new_words);
    let (mut before, mut after) = (Html::default(), Html::default());
    for change in diff.iter_all_changes() {
        match change.tag() {
            ChangeTag::Delete => before += ui::tag("del", "", change.value()),
            ChangeTag::Insert => after += ui::tag("ins", "", change.value()),
            ChangeTag::Equal => {
                before += change.value();
                after += change.value();
            }
        }
    }
    ui::columns(
        ui::card(&format!("{title} before"), ui::code_block(before))
            + ui::card(&format!("{title} after"), ui::code_block(after)),
    )
    .only_if(old != new)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_untouched_body_survives_the_browsers_line_ends() {
        for body in [
            &b"\na\nb\n"[..],
            b"a\r\nb",
            b"a\r\nb\nc\r",
            b"\x00\xff",
            b"",
        ] {
            let notation = Notation::of(&Message::new(ferrymq_proto::v1::Message {
                descriptor: None,
                data: body.into(),
            }));
            let submitted = notation
                .write(body)
                .replace("\r\n", "\n")
                .replace(['\r', '\n'], "\r\n");
            assert_eq!(notation.read(&submitted).unwrap(), body);
        }
    }
}
