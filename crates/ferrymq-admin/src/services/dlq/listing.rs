//! Pages of messages in any state and either order, their counts, and the search for an id on all queues.

use std::collections::BTreeSet;
use std::time::Duration;

use ferrymq_engine::{Availability, DumpItem, Failure, Listing, MatchIds, Move, request};
use ferrymq_objects::Authority;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_runtime::authorities::is_dead_letter_queue;
use ferrymq_runtime::engine_thread::handle::Connection;
use ferrymq_types::{MessageId, QueueName, ReasonCode, Sequence};
use tokio::time::Instant;

use super::asked::{self, Asked};
use super::{pages, reading};
use crate::services::admin::Operator;

const MESSAGES_MAX: u32 = 500;
const IDS_MAX: usize = 32;
/// Messages that the engine filters at once.
const STEP: u32 = 256;
/// Data that is returned for each message, if more than one is asked for.
const EXCERPT_MAX: u32 = 64 * 1024;
/// The store reads whole bodies even for an excerpt, so a page ends after this many bytes.
const READ_BYTES_MAX: u64 = 64 << 20;
const SCAN_TIME: Duration = Duration::from_millis(100);
/// Queues that a search reads however long it takes, so that a busy node still finds a single message.
const SEARCHED_QUEUES_MIN: usize = 8;

pub(super) async fn count(
    connection: &Connection,
    queue: &str,
) -> Result<pb::CountMessagesResponse, Failure> {
    let request = request::CountStates(asked::queue(queue)?);
    let counts = connection.ask(request).await?;
    Ok(pb::CountMessagesResponse {
        ready: counts.ready,
        locked: counts.locked,
        delayed: counts.delayed,
        scheduled: counts.scheduled,
        held: counts.held,
        blocked: counts.is_blocked,
    })
}

pub(super) async fn list(
    connection: &Connection,
    request: pb::ListMessagesRequest,
    who: String,
) -> Result<pb::ListMessagesResponse, Failure> {
    Box::pin(Reader::new(connection, who).list(request)).await
}

pub(super) async fn find(
    connection: &Connection,
    request: pb::FindMessagesRequest,
    who: Operator,
) -> Result<pb::FindMessagesResponse, Failure> {
    if !(1..=MESSAGES_MAX).contains(&request.limit) || request.ids.len() > IDS_MAX {
        return Err(ReasonCode::OPTIONS_ERROR.into());
    }
    let mut places = Vec::new();
    for filter in filters(connection, &request).await? {
        let ids = ids_of(&asked::filter_of(filter.clone())?);
        if ids.message_id.is_none_or(|id| id.is_none())
            && ids.correlation_id.is_none_or(|id| id.is_none())
        {
            return Err(ReasonCode::MATCH_OPTIONS_ERROR.into());
        }
        let queues = locate(connection, ids).await?.into_iter();
        let queues = queues.filter(|queue| who.view.allows(queue.as_str(), Authority::Browse));
        places.extend(queues.map(|queue| (queue, filter.clone())));
    }
    let mut reader = Reader::new(connection, who.name);
    let objects = connection.queue_manager().objects();
    let (mut found, mut known) = (pb::FindMessagesResponse::default(), BTreeSet::new());
    for (searched, (queue, filter)) in places.into_iter().enumerate() {
        if searched >= SEARCHED_QUEUES_MIN && reader.is_late() {
            found.partial = true;
            break;
        }
        if request.dead_letters_only && !is_dead_letter_queue(&objects, queue.as_str()) {
            continue;
        }
        let have = u32::try_from(found.messages.len()).unwrap_or(u32::MAX);
        let limit = request.limit.saturating_sub(have);
        if limit == 0 || reader.bytes > READ_BYTES_MAX {
            found.partial = true;
            break;
        }
        let page = Box::pin(reader.list(pb::ListMessagesRequest {
            queue: queue.to_string(),
            filter: Some(filter),
            limit,
            data_max: Some(request.data_max),
            ..Default::default()
        }))
        .await;
        match page {
            Ok(page) => {
                found.partial |= page.next_position != 0 || page.skipped > 0;
                let messages = page.messages.into_iter();
                found
                    .messages
                    .extend(messages.filter(|it| known.insert(it.position)));
            }
            // The queue was deleted during the search.
            Err(failure) if failure.reason == ReasonCode::UNKNOWN_OBJECT_NAME => {}
            Err(failure) => return Err(failure),
        }
    }
    Ok(found)
}

/// The filters of which a message must match one.
async fn filters(
    connection: &Connection,
    request: &pb::FindMessagesRequest,
) -> Result<Vec<pb::MoveFilter>, Failure> {
    let filter = |message_id, correlation_id| pb::MoveFilter {
        message_id,
        correlation_id,
        ..Default::default()
    };
    if request.ids.is_empty() {
        let (message, correlation) = (&request.message_id, &request.correlation_id);
        return Ok(vec![filter(message.clone(), correlation.clone())]);
    }
    let mut filters = Vec::new();
    for id in &request.ids {
        if id.len() >= MessageId::LENGTH {
            filters.extend([
                filter(Some(id.clone()), None),
                filter(None, Some(id.clone())),
            ]);
            continue;
        }
        let (ending, limit) = (id.to_vec(), request.limit as usize);
        let whole = connection.ask(request::IdsEnding { ending, limit }).await?;
        let whole = whole.iter().map(|id| id.as_bytes().to_vec().into());
        filters.extend(whole.map(|id| filter(Some(id), None)));
    }
    Ok(filters)
}

/// The queues that may hold a message with these ids.
async fn locate(connection: &Connection, ids: MatchIds) -> Result<Vec<QueueName>, Failure> {
    let (mut queues, mut after) = (Vec::new(), None);
    loop {
        let request = request::LocateMessage(ids, after);
        let (found, next) = connection.ask(request).await?;
        queues.extend(found);
        after = next;
        if after.is_none() {
            return Ok(queues);
        }
    }
}

fn ids_of(filter: &ferrymq_engine::MoveFilter) -> MatchIds {
    MatchIds {
        message_id: filter.message_id,
        correlation_id: filter.correlation_id,
        ..MatchIds::default()
    }
}

fn availability(state: &str) -> Result<Option<Availability>, Failure> {
    Ok(Some(match state {
        "" => return Ok(None),
        "ready" => Availability::Ready,
        "locked" => Availability::Locked,
        "delayed" => Availability::Delayed,
        "scheduled" => Availability::Scheduled,
        "held" => Availability::Held,
        _ => {
            return Err(Failure::from(ReasonCode::OPTIONS_ERROR)
                .explained("the state must be ready, locked, delayed, scheduled or held"));
        }
    }))
}

/// Reads messages within one call's budget of time and bytes.
struct Reader<'a> {
    connection: &'a Connection,
    who: String,
    deadline: Instant,
    bytes: u64,
}

impl<'a> Reader<'a> {
    fn new(connection: &'a Connection, who: String) -> Self {
        Self {
            connection,
            who,
            deadline: Instant::now() + SCAN_TIME,
            bytes: 0,
        }
    }

    fn is_late(&self) -> bool {
        self.deadline <= Instant::now()
    }

    async fn list(
        &mut self,
        request: pb::ListMessagesRequest,
    ) -> Result<pb::ListMessagesResponse, Failure> {
        let data_max = match request.limit {
            1 => request.data_max.unwrap_or(u32::MAX),
            2..=MESSAGES_MAX => request.data_max.unwrap_or(u32::MAX).min(EXCERPT_MAX),
            _ => return Err(ReasonCode::OPTIONS_ERROR.into()),
        };
        let browse = pb::BrowseMessagesRequest {
            queue: request.queue,
            filter: request.filter,
            ..Default::default()
        };
        let asked = asked::browse(browse, self.who.clone())?;
        let mut listing = Listing::new(asked.order.from.clone());
        listing.after = asked.order.after;
        listing.last = asked.order.last.unwrap_or(listing.last);
        listing.newest_first = request.newest_first;
        listing.availability = availability(&request.state)?;
        listing.ids = ids_of(&asked.order.filter);
        listing.max = request.limit as usize;
        let mut page = pb::ListMessagesResponse::default();
        loop {
            let step = request::ListMessages(Box::new(listing.clone()));
            let listed = self.connection.ask(step).await?;
            page.depth = listed.depth;
            page.examined = page.examined.saturating_add(listed.examined);
            let (mut items, skipped) = self.matching(&asked, listed.positions).await?;
            page.skipped = page.skipped.saturating_add(skipped);
            if listing.newest_first {
                items.reverse();
            }
            while !items.is_empty() {
                let failed = items.iter().filter(|it| it.backout_count > 0);
                let failed = BTreeSet::from_iter(failed.map(|it| it.sequence));
                let reads = reading::describe_first(self.connection, &mut items, false).await?;
                let last = reads.last().map(|it| it.0);
                for (position, read) in reads {
                    if let Some(read) = read {
                        self.bytes = self.bytes.saturating_add(read.data_length);
                        let has_failed = failed.contains(&position);
                        page.messages
                            .extend(shown(&asked, read, has_failed, data_max).await?);
                    }
                    let is_last = Some(position) == last;
                    if page.messages.len() >= request.limit as usize
                        || self.bytes > READ_BYTES_MAX
                        || is_last
                            && !items.is_empty()
                            && asked.contains.is_some()
                            && self.is_late()
                    {
                        if !is_last || !items.is_empty() || listed.next.is_some() {
                            page.next_position = position.get();
                        }
                        return Ok(page);
                    }
                }
            }
            match listed.next {
                Some(next) if !self.is_late() => listing.continue_from(next),
                next => {
                    page.next_position = next.map_or(0, Sequence::get);
                    return Ok(page);
                }
            }
            listing.max = STEP as usize;
        }
    }

    /// Those of the messages whose descriptors match, oldest first, and how many could not be examined.
    async fn matching(
        &self,
        asked: &Asked,
        positions: Vec<Sequence>,
    ) -> Result<(Vec<DumpItem>, u64), Failure> {
        let mut places: BTreeSet<_> = positions.into_iter().collect();
        if let Some(named) = &asked.order.filter.places {
            places.retain(|place| named.contains(place));
        }
        if places.is_empty() {
            return Ok((Vec::new(), 0));
        }
        let mut order = Move {
            examined_max: STEP,
            moved_max: STEP,
            ..asked.order.clone()
        };
        order.filter.places = Some(places);
        let mut operation = asked.operation.clone();
        operation.is_listing = true;
        let page = pages::page(self.connection, order, &mut operation).await?;
        Ok((page.found, page.skipped))
    }
}

/// A message as a listing shows it; `None` if it lacks the text that is wanted.
async fn shown(
    asked: &Asked,
    mut read: pb::ReadMessageResponse,
    has_failed: bool,
    data_max: u32,
) -> Result<Option<pb::ReadMessageResponse>, Failure> {
    if read.state == "delayed" && !has_failed {
        "scheduled".clone_into(&mut read.state);
    }
    if let Some(message) = &mut read.message {
        if let Some(text) = &asked.contains
            && !pages::has(message.data.clone(), text.clone()).await?
        {
            return Ok(None);
        }
        message.data.truncate(data_max as usize);
    }
    Ok(Some(read))
}
