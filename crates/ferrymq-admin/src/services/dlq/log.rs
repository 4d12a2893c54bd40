//! Reading the message log.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use ferrymq_engine::{Failure, request};
use ferrymq_proto::admin_v1 as pb;
use ferrymq_runtime::engine_thread::handle::Connection;
use ferrymq_runtime::failures::status;
use ferrymq_runtime::security::View;
use ferrymq_types::{AccountEntry, QueueName, ReasonCode, Timestamp};
use tonic::Status;

use super::operation_text;

/// Entries that the engine is asked for at once.
const PAGE: u32 = 1024;
/// Entries that one search returns.
const FOUND_MAX: u32 = 10_000;

/// The entries that match a request, the oldest first.
pub(crate) struct LogReader {
    connection: Connection,
    wanted: pb::ListAccountRequest,
    view: View,
    /// The further filters of a search.
    search: pb::SearchLogRequest,
    found: VecDeque<Arc<AccountEntry>>,
    /// The last entry that was examined; `None` at the end of the log.
    after: Option<u64>,
}

impl LogReader {
    pub(crate) fn new(connection: Connection, wanted: pb::ListAccountRequest, view: View) -> Self {
        Self {
            connection,
            wanted,
            view,
            search: pb::SearchLogRequest::default(),
            found: VecDeque::new(),
            after: Some(0),
        }
    }

    pub(crate) async fn next(mut self) -> Result<Option<(pb::ListAccountResponse, Self)>, Status> {
        // Which entries are the newest is known only at the end.
        while let Some(after) = self.after
            && (self.found.is_empty() || self.wanted.newest > 0)
        {
            let read = self.read_page(after).await;
            read.map_err(|failure| *status(failure, self.connection.queue_manager().name()))?;
        }
        Ok(self.found.pop_front().map(|entry| (to_wire(&entry), self)))
    }

    async fn read_page(&mut self, after: u64) -> Result<(), Failure> {
        let since = Timestamp::from_millis(self.wanted.since_ms);
        let page = self
            .connection
            .ask(request::Account {
                after,
                since,
                limit: PAGE,
            })
            .await?;
        self.after = page
            .last()
            .map(|entry| entry.number)
            .filter(|_| page.len() == PAGE as usize);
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
) -> Result<Vec<pb::ListAccountResponse>, Failure> {
    let wanted = search.entries.take().unwrap_or_default();
    if !(1..=FOUND_MAX).contains(&wanted.newest) {
        return Err(ReasonCode::OPTIONS_ERROR.into());
    }
    search.user = search.user.map(|user| user.to_lowercase());
    let mut reader = LogReader {
        search,
        ..LogReader::new(connection, wanted, view)
    };
    while let Some(after) = reader.after {
        reader.read_page(after).await?;
    }
    Ok(reader
        .found
        .iter()
        .rev()
        .map(|entry| to_wire(entry))
        .collect())
}

fn is_found(search: &pb::SearchLogRequest, entry: &AccountEntry) -> bool {
    let (event, user) = (search.event.as_deref(), search.user.as_deref());
    search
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
    }
}
