//! Whole messages with their state, and their records for export and import.

use std::sync::Arc;

use ferrymq_engine::{DumpItem, Failure, MessageState, Ruling, request};
use ferrymq_proto::storage::StoredRow as _;
use ferrymq_proto::storage_v1::ExportedSchedule;
use ferrymq_proto::{admin_v1 as pb, convert, v1};
use ferrymq_runtime::engine_thread::handle::{Connection, unexpected};
use ferrymq_types::{
    BodyId, Message, MessageDescriptor, MessageRow, ReasonCode, Sequence, Timestamp,
};
use prost::Message as _;

use super::{asked, operation_text};

/// Messages of one import call.
const IMPORT_MAX: usize = 256;

/// Bytes after which [`load_first`] reads no further message.
const LOADED_BYTES_MAX: usize = 1 << 20;

/// The message that the engine has named; `None` if it has left its queue since.
pub(crate) async fn load(
    connection: &Connection,
    item: &DumpItem,
) -> Result<Option<Message>, Failure> {
    if let Some(message) = &item.message {
        return Ok(Some(Message::clone(message)));
    }
    let (id, name) = &item.queue;
    let read = connection.queue_manager().read(*id, item.sequence).await;
    read.map_err(|text| {
        Failure::new(
            ReasonCode::CORRUPT_STORE,
            Some(format!("{name} position {}: {text}", item.sequence)),
        )
    })
}

/// Reads the first messages in one blocking task. Returns their items, at least one, and the rest. A failure is left to [`load`].
async fn load_first(
    connection: &Connection,
    mut items: Vec<DumpItem>,
) -> Result<(Vec<DumpItem>, Vec<DumpItem>), Failure> {
    let reader = connection.queue_manager().reader();
    let loading = tokio::task::spawn_blocking(move || {
        let (mut count, mut bytes) = (0, 0);
        for item in &mut items {
            if item.message.is_none() {
                let read = reader.message(item.queue.0, item.sequence);
                item.message = read.ok().flatten().map(Arc::new);
            }
            count += 1;
            bytes += item.message.as_ref().map_or(0, |it| it.data_length());
            if bytes >= LOADED_BYTES_MAX {
                break;
            }
        }
        let rest = items.split_off(count);
        (items, rest)
    });
    loading.await.map_err(|_| unexpected())
}

/// A message that [`load`] returned for `item`, as callers see it.
pub(crate) fn to_wire(connection: &Connection, message: &Message, item: &DumpItem) -> v1::Message {
    let now = connection.queue_manager().clock().now();
    let mut descriptor = convert::descriptor_to_wire(&message.descriptor, item.backout_count, now);
    if let Some(dead) = message.dead_letter() {
        convert::add_facts(&dead, &mut descriptor.properties);
    }
    v1::Message {
        descriptor: Some(descriptor),
        data: message.data(),
    }
}

/// A position, and all that is known about its message unless that has left.
pub(super) type Described = (Sequence, Option<pb::ReadMessageResponse>);

/// Takes the first of `items`, at least one, and describes them with one blocking task and one request to the engine.
pub(super) async fn describe_first(
    connection: &Connection,
    items: &mut Vec<DumpItem>,
    export: bool,
) -> Result<Vec<Described>, Failure> {
    let first;
    (first, *items) = load_first(connection, std::mem::take(items)).await?;
    let places = first.iter().map(|it| (it.queue.0, it.sequence));
    let states = connection.ask(request::MessageStates(places.collect()));
    let (mut described, mut first) = (Vec::new(), first.into_iter());
    for state in states.await? {
        let Some(item) = first.next() else { break };
        let message = match load(connection, &item).await {
            // The caller gets the messages before one that cannot be read.
            Err(_) if !described.is_empty() => {
                items.splice(..0, [item].into_iter().chain(first));
                break;
            }
            loaded => loaded?,
        };
        let sequence = item.sequence;
        let both = state.zip(message);
        let read = both.map(|(state, it)| describe(connection, item, state, &it, export));
        described.push((sequence, read));
    }
    Ok(described)
}

fn describe(
    connection: &Connection,
    item: DumpItem,
    state: MessageState,
    message: &Message,
    export: bool,
) -> pb::ReadMessageResponse {
    let descriptor = &message.descriptor;
    let done = descriptor
        .failure
        .as_ref()
        .and_then(|record| record.intervention.as_deref());
    let schedule = state.schedule(descriptor);
    let mut wire = to_wire(connection, message, &item);
    let died = message.dead_letter().and_then(|dead| dead.time());
    if let (Some(shown), Some(died)) = (&mut wire.descriptor, died) {
        shown.expiry = expiry_after_retry(descriptor, died);
    }
    pb::ReadMessageResponse {
        queue: item.queue.1.to_string(),
        position: item.sequence.get(),
        message: Some(wire),
        held: item.held,
        data_length: message.data_length() as u64,
        ruling: item.ruling.map(|ruling| ruling_to_wire(*ruling)),
        state: state.word(descriptor).to_owned(),
        due_ms: state.due.map_or(0, Timestamp::as_millis),
        last_cause: state.last_cause,
        holder: state.holder,
        put_queue_manager: (descriptor.put_queue_manager.as_ref())
            .map(ToString::to_string)
            .unwrap_or_default(),
        operation: operation_text(done.and_then(|done| done.operation)),
        difference: done
            .and_then(|done| done.replaced.clone())
            .unwrap_or_default(),
        record: if export {
            record_of(message, item.backout_count, schedule)
        } else {
            Vec::new()
        }
        .into(),
    }
}

/// A dead letter does not expire. A retry gives it the tenths of a second that it had left when it failed, if it had any.
fn expiry_after_retry(descriptor: &MessageDescriptor, died: Timestamp) -> Option<u32> {
    let tenths = descriptor
        .expiry_at_failure()?
        .since(died)
        .as_millis()
        .div_ceil(100);
    (tenths > 0).then(|| u32::try_from(tenths).unwrap_or(u32::MAX))
}

fn ruling_to_wire(ruling: Ruling) -> pb::Ruling {
    let (due, next) = ruling.next.unwrap_or_default();
    pb::Ruling {
        rule: ruling.rule.map(|rule| rule.to_string()).unwrap_or_default(),
        next: next.to_owned(),
        due_ms: due.as_millis(),
    }
}

/// Everything but the body, in the format of the store, which later releases must read anyway.
fn record_of(message: &Message, backout_count: u32, due: Option<Timestamp>) -> Vec<u8> {
    let mut descriptor = message.descriptor.clone();
    if backout_count > 0 {
        descriptor
            .failure
            .get_or_insert_default()
            .carry(backout_count);
    }
    let row = MessageRow {
        descriptor,
        header: message.header.clone(),
        body: BodyId::new(0),
        body_length: u32::try_from(message.body.len()).unwrap_or(u32::MAX),
    };
    let due_ms = due.map(Timestamp::as_millis);
    [row.to_stored(), ExportedSchedule { due_ms }.encode_to_vec()].concat()
}

fn message_of(exported: pb::ExportedMessage) -> Result<(Message, Option<Timestamp>), Failure> {
    let row = MessageRow::from_stored(&exported.record).map_err(|_| ReasonCode::MD_ERROR)?;
    if !exported.data.starts_with(&row.header) {
        return Err(ReasonCode::MD_ERROR.into());
    }
    let schedule =
        ExportedSchedule::decode(&exported.record[..]).map_err(|_| ReasonCode::MD_ERROR)?;
    let message = Message {
        body: exported.data.slice(row.header.len()..),
        descriptor: row.descriptor,
        header: row.header,
    };
    Ok((message, schedule.due_ms.map(Timestamp::from_millis)))
}

pub(super) async fn import(
    connection: &Connection,
    request: pb::ImportMessagesRequest,
    who: String,
) -> Result<pb::ImportMessagesResponse, Failure> {
    if request.messages.len() > IMPORT_MAX {
        return Err(ReasonCode::LIMIT_EXCEEDED.into());
    }
    let queue = asked::queue(&request.queue)?;
    let messages = request
        .messages
        .into_iter()
        .map(message_of)
        .collect::<Result<_, _>>()?;
    let import = request::Import {
        queue,
        messages,
        who,
    };
    let (imported, refusal) = connection.ask(import).await?;
    Ok(pb::ImportMessagesResponse {
        imported,
        reason: refusal.map_or(0, ReasonCode::get),
    })
}
