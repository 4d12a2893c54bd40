//! Finds the publications that two copies of a subscription both hold.
//!
//! Each copy of a publication has its own message id, so they are compared by origin, put time, context, properties and body.
//! Publications that agree in all of these are counted, and are dropped only if the home holds at least as many.

use std::collections::BTreeMap;
use std::time::Duration;

use ferrymq_engine::{
    Browse, BrowseStep, Browsed, Cursor, Failure, Reply, Request, SubscriptionExport,
};
use ferrymq_proto::member_v1::Page;
use ferrymq_proto::member_v1::topic_call::Question;
use ferrymq_runtime::engine_thread::handle::{Connection, unexpected};
use ferrymq_types::amqp::JmsView;
use ferrymq_types::{Message, Priority, QueueManagerName, QueueName, ReasonCode, Sequence};
use tokio::time::Instant;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::calls::call;
use crate::homes::Homes;

/// How long the home reads for one answer.
const PAGE_TIME: Duration = Duration::from_secs(3);

/// The messages at the home among which a merge looks for repeats. It bounds the memory.
const COMPARED_MAX: usize = 1_000_000;

/// A hash of what all copies of a publication share, and one that adds the ids which a subscription may replace.
fn fingerprints(message: &Message, here: &QueueManagerName) -> [u64; 2] {
    let d = &message.descriptor;
    let mut properties = Vec::from_iter(d.properties.iter());
    properties.sort_by(|one, other| one.name.cmp(&other.name));
    let texts = [
        &d.format,
        &d.reply_to_queue,
        &d.user_identifier,
        &d.application_identity_data,
        &d.put_application_name,
        &d.application_origin_data,
    ];
    let fields = (
        d.put_queue_manager.as_ref().unwrap_or(here),
        // A channel carries the time in hundredths.
        d.put_time.as_millis() / 10,
        (
            d.message_type,
            d.feedback,
            d.priority,
            d.persistence,
            d.accounting_token,
        ),
        texts.map(|text| text.trim_end()),
        properties,
        [xxh3_64(&message.header), xxh3_64(&message.body)],
    );
    let content = xxh3_64(format!("{fields:?}").as_bytes());
    let mut with_ids = xxh3_64_with_seed(d.correlation_id.as_bytes(), content);
    // The id of an AMQP sender is among the properties.
    if !JmsView::new(d).has_senders_id() {
        with_ids = xxh3_64_with_seed(d.message_id.as_bytes(), with_ids);
    }
    [content, with_ids]
}

async fn next(
    engine: &Connection,
    queue: &QueueName,
    after: Option<Cursor>,
) -> Result<Option<Browsed>, Failure> {
    let step = match after {
        Some(cursor) => BrowseStep::After(queue.clone(), cursor),
        None => BrowseStep::First(queue.clone()),
    };
    match engine.ask(Request::Browse(Browse::of(step))).await {
        Ok(Reply::Browsed(found)) => Ok(Some(found)),
        Err(failure)
            if [ReasonCode::NO_MSG_AVAILABLE, ReasonCode::GET_INHIBITED]
                .contains(&failure.reason) =>
        {
            Ok(None)
        }
        other => Err(other.err().unwrap_or_else(unexpected)),
    }
}

/// The home's answer, and the next page.
pub(super) async fn list(
    engine: &Connection,
    mut page: Page,
) -> Result<(Vec<u64>, Option<Page>), Failure> {
    let queue = QueueName::new(&page.queue).map_err(|_| unexpected())?;
    let priority = u8::try_from(page.priority).ok().and_then(Priority::new);
    let place = priority.zip(page.sequence.map(Sequence::new));
    let mut after = place.map(|(priority, sequence)| Cursor { priority, sequence });
    let (mut hashes, began) = (Vec::new(), Instant::now());
    while let Some(Browsed {
        message, cursor, ..
    }) = next(engine, &queue, after).await?
    {
        // What an interrupted merge has brought from the caller says nothing about the rest.
        if message.descriptor.correlation_id.as_bytes().as_slice() != page.caller.as_slice() {
            hashes.extend(fingerprints(&message, engine.queue_manager().name()));
        }
        if began.elapsed() >= PAGE_TIME {
            (page.priority, page.sequence) =
                (cursor.priority.get().into(), Some(cursor.sequence.get()));
            return Ok((hashes, Some(page)));
        }
        after = Some(cursor);
    }
    Ok((hashes, None))
}

/// The messages of a detached subscription that the queue `target` at its home holds too.
pub(super) async fn find(
    homes: &Homes,
    found: &SubscriptionExport,
    home: &QueueManagerName,
    target: &str,
) -> Result<Vec<Sequence>, Failure> {
    let Some(queue) = &found.queue else {
        return Ok(Vec::new());
    };
    let mut held: Vec<u64> = Vec::new();
    let mut page = Some(Page {
        queue: target.to_owned(),
        caller: found.row.id.as_bytes().to_vec(),
        ..Page::default()
    });
    while let Some(asked) = page.filter(|_| held.len() / 2 < COMPARED_MAX) {
        let answer = call(homes, home, Question::Backlog(asked)).await?;
        held.extend(answer.hashes);
        page = answer.next;
    }
    held.sort_unstable();
    let count =
        |hash: u64| held.partition_point(|it| *it <= hash) - held.partition_point(|it| *it < hash);
    let (engine, mut after) = (homes.handle().connect(), None);
    let mut own: BTreeMap<u64, Vec<Sequence>> = BTreeMap::new();
    while let Some(Browsed {
        message, cursor, ..
    }) = next(&engine, queue, after).await?
    {
        let [content, with_ids] = fingerprints(&message, homes.handle().name());
        // Only with this id can the home tell the messages that it already got from here.
        let hash = if message.descriptor.correlation_id == found.row.id {
            content
        } else {
            with_ids
        };
        if count(hash) > 0 {
            own.entry(hash).or_default().push(cursor.sequence);
        }
        after = Some(cursor);
    }
    // If only some were dropped, the next attempt would drop more.
    own.retain(|hash, equal| equal.len() <= count(*hash));
    Ok(own.into_values().flatten().collect())
}
