//! Reading the message log.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use ferrymq_engine::{Failure, request};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_runtime::engine_thread::handle::Connection;
use ferrymq_runtime::failures::status;
use ferrymq_runtime::security::View;
use ferrymq_types::{AccountEntry, MessageId, PUBLISHED_AS, QueueName, ReasonCode, Timestamp};
use tonic::Status;

use super::operation_text;

/// Entries that the engine is asked for at once.
const PAGE: u32 = 1024;
/// Entries that one search returns.
const FOUND_MAX: u32 = 10_000;
const IDS_MAX: usize = 64;

/// The entries that match a request, the oldest first.
pub(crate) struct LogReader {
    connection: Connection,
    wanted: pb::ListAccountRequest,
    view: View,
    /// The further filters of a search.
    search: pb::SearchLogRequest,
    found: VecDeque<Arc<AccountEntry>>,
    /// The number of the last entry that was examined.
    examined: u64,
    /// The numbers up to that which have no entry.
    missed: u64,
    has_ended: bool,
}

impl LogReader {
    pub(crate) fn new(connection: Connection, wanted: pb::ListAccountRequest, view: View) -> Self {
        Self {
            connection,
            wanted,
            view,
            search: pb::SearchLogRequest::default(),
            found: VecDeque::new(),
            examined: 0,
            missed: 0,
            has_ended: false,
        }
    }

    pub(crate) async fn next(mut self) -> Result<Option<(pb::ListAccountResponse, Self)>, Status> {
        // Which entries are the newest is known only at the end.
        while !self.has_ended && (self.found.is_empty() || self.wanted.newest > 0) {
            let read = self.read_page().await;
            read.map_err(|failure| *status(failure, self.connection.queue_manager().name()))?;
        }
        Ok(self.found.pop_front().map(|entry| (to_wire(&entry), self)))
    }

    async fn read_page(&mut self) -> Result<(), Failure> {
        let since = Timestamp::from_millis(self.wanted.since_ms);
        let page = self
            .connection
            .ask(request::Account {
                after: self.examined,
                since,
                limit: PAGE,
            })
            .await?;
        self.has_ended = page.len() < PAGE as usize;
        if let Some(last) = page.last() {
            let numbers = last.number - std::mem::replace(&mut self.examined, last.number);
            self.missed += numbers - page.len() as u64;
        }
        self.found.extend(
            page.into_iter()
                .filter(|entry| is_wanted(&self.wanted, entry) && is_found(&self.search, entry))
                .filter(|entry| queues_of(entry).any(|queue| self.view.shows(queue))),
        );
        if self.wanted.newest > 0 {
            self.found
                .drain(..self.found.len().saturating_sub(self.wanted.newest as usize));
        }
        Ok(())
    }
}

/// The newest entries that match, the newest first.
pub(super) async fn search(
    connection: Connection,
    mut search: pb::SearchLogRequest,
    view: View,
) -> Result<pb::SearchLogResponse, Failure> {
    let mut wanted = search.entries.take().unwrap_or_default();
    if !(1..=FOUND_MAX).contains(&wanted.newest) || search.ids.len() > IDS_MAX {
        return Err(ReasonCode::OPTIONS_ERROR.into());
    }
    search.user = search.user.map(|user| user.to_lowercase());
    let extent = connection.ask(request::LogExtent).await?;
    let started_ms = connection.queue_manager().started().as_millis();
    let start = search.after.map(|place| match place.started_ms {
        0 => extent.last,
        same if same == started_ms => place.number,
        _ => place.number.min(extent.recovered),
    });
    // A follower gets the oldest entries, and asks again for the rest.
    let enough = start.map_or(u32::MAX, |_| std::mem::take(&mut wanted.newest));
    let mut reader = LogReader {
        search,
        examined: start.unwrap_or(0),
        ..LogReader::new(connection, wanted, view)
    };
    while !reader.has_ended && reader.found.len() < enough as usize {
        reader.read_page().await?;
    }
    let millis = |time: Option<Timestamp>| time.map_or(0, Timestamp::as_millis);
    Ok(pb::SearchLogResponse {
        entries: reader.found.iter().rev().map(|it| to_wire(it)).collect(),
        next: Some(pb::LogPlace {
            started_ms,
            number: reader.examined,
        }),
        missed: start.map_or(0, |_| reader.missed),
        complete_since_ms: millis(extent.complete_since),
        traffic_since_ms: millis(extent.traffic_since),
    })
}

fn is_found(search: &pb::SearchLogRequest, entry: &AccountEntry) -> bool {
    let (event, user) = (search.event.as_deref(), search.user.as_deref());
    let published = entry.detail.strip_prefix(PUBLISHED_AS);
    let published = published.and_then(|it| MessageId::from_hex(it.get(..2 * MessageId::LENGTH)?));
    let is_its_id = |id: &Bytes| {
        entry.message_id.as_bytes().ends_with(id)
            || entry.correlation_id.as_bytes() == &id[..]
            || published.is_some_and(|it| it.as_bytes().ends_with(id))
    };
    (search.ids.is_empty() || search.ids.iter().any(is_its_id))
        && search
            .until_ms
            .is_none_or(|end| entry.time.as_millis() < end)
        && event.is_none_or(|event| entry.reason.to_string() == event)
        && user.is_none_or(|user| entry.who.to_lowercase().contains(user))
}

fn queues_of(entry: &AccountEntry) -> impl Iterator<Item = &str> {
    entry.to.as_deref().into_iter().chain([entry.from.as_str()])
}

fn is_wanted(wanted: &pb::ListAccountRequest, entry: &AccountEntry) -> bool {
    let is_of = |queue: &str| queues_of(entry).any(|name| QueueName::are_same(name, queue));
    wanted
        .message_id
        .as_ref()
        .is_none_or(|id| id[..] == entry.message_id.as_bytes()[..])
        && wanted
            .cause_hash
            .is_none_or(|hash| hash == entry.cause_hash)
        && wanted.queue.as_deref().is_none_or(is_of)
        && (wanted.before == 0 || entry.number < wanted.before)
}

fn to_wire(entry: &AccountEntry) -> pb::ListAccountResponse {
    pb::ListAccountResponse {
        number: entry.number,
        message_id: Bytes::copy_from_slice(entry.message_id.as_bytes()),
        from: entry.from.to_string(),
        to: entry.to.clone().unwrap_or_default(),
        reason: entry.reason.to_string(),
        reason_code: entry.reason.code().map_or(0, ReasonCode::get),
        who: entry.who.clone(),
        time_ms: entry.time.as_millis(),
        cause_hash: entry.cause_hash,
        operation: operation_text(entry.operation),
        detail: entry.detail.clone(),
        cause: entry.cause.clone(),
        correlation_id: match entry.correlation_id {
            id if id.is_none() => Bytes::new(),
            id => Bytes::copy_from_slice(id.as_bytes()),
        },
    }
}
