//! Counts without moving: the effects of a changed rule or policy, and the exact causes of a selection.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_engine::{Consequence, Survey, request};
use ferrymq_objects::QueueManager;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_runtime::engine_thread::handle::QueueManagerHandle;
use ferrymq_types::Timestamp;
use tokio::time::Instant;
use tonic::Status;

use super::pages::Pages;
use super::{asked, refused};

const SCAN_TIME_MAX: Duration = Duration::from_secs(60);
/// Pages that a small preview reads however long they take, so that it is complete on a busy node.
const PAGES_MIN: usize = 24;
/// A preview of more messages than those pages hold is not small.
const SMALL_MAX: u64 = 24 * 256;
/// A preview that has this many effects ends as partial, so that its response stays small.
const EFFECTS_MAX: usize = 20_000;
const CAUSES_SHOWN: usize = 10;
/// Beyond this many different causes, the rarer half is forgotten.
const CAUSES_KEPT_MAX: usize = 20_000;

fn pages(
    handle: &QueueManagerHandle,
    queue: String,
    filter: Option<pb::MoveFilter>,
) -> Result<Pages, Status> {
    let request = pb::BrowseMessagesRequest {
        queue,
        filter,
        ..Default::default()
    };
    let asked = asked::browse(request, String::new());
    let asked = asked.map_err(|failure| refused(failure, handle.name(), |_| None))?;
    Ok(Pages::new(handle.connect(), asked))
}

/// What `proposed` would do to the messages of a queue manager.
pub(super) async fn effects(
    handle: &QueueManagerHandle,
    proposed: Arc<QueueManager>,
    scan_ms: u32,
) -> Result<pb::PreviewDefinitionResponse, Status> {
    let deadline = Instant::now() + Duration::from_millis(scan_ms.into()).min(SCAN_TIME_MAX);
    let fail = |failure| refused(failure, handle.name(), |_| None);
    let request = request::AffectedBy(Arc::clone(&proposed));
    let queues = handle.connect().ask(request).await.map_err(fail)?;
    let survey = Survey::of_definitions(proposed);
    let mut preview = pb::PreviewDefinitionResponse {
        total: queues.iter().map(|(_, depth)| depth).sum(),
        ..Default::default()
    };
    let mut found: BTreeMap<(&str, Consequence), (u64, Option<Timestamp>)> = BTreeMap::new();
    let pages_min = if preview.total <= SMALL_MAX {
        PAGES_MIN
    } else {
        1
    };
    let mut read = 0;
    'queues: for (queue, _) in &queues {
        let mut pages = pages(handle, queue.to_string(), None)?;
        loop {
            if read >= pages_min && deadline <= Instant::now() || found.len() >= EFFECTS_MAX {
                preview.partial = true;
                break 'queues;
            }
            let (page, counted) = pages.survey(&survey).await?;
            read += 1;
            preview.examined += page.examined;
            preview.skipped += page.skipped;
            for (consequence, (count, due)) in counted.consequences {
                let key = (queue.as_str(), consequence);
                let (total, first) = found.entry(key).or_insert((0, due));
                (*total, *first) = (*total + count, due.min(*first));
            }
            if page.end {
                break;
            }
        }
    }
    for ((queue, consequence), (count, due)) in found {
        preview.effects.push(pb::DefinitionEffect {
            queue: queue.to_owned(),
            rule: consequence
                .rule
                .map(|rule| rule.to_string())
                .unwrap_or_default(),
            action: consequence.action.to_owned(),
            previous_action: consequence.previous_action.to_owned(),
            count,
            immediate: consequence.is_immediate,
            first_due_ms: due.map_or(0, Timestamp::as_millis),
        });
    }
    Ok(preview)
}

pub(super) async fn causes(
    handle: &QueueManagerHandle,
    request: pb::CountCausesRequest,
) -> Result<pb::CountCausesResponse, Status> {
    let deadline = Instant::now() + SCAN_TIME_MAX;
    let mut pages = pages(handle, request.queue, request.filter)?;
    let mut response = pb::CountCausesResponse::default();
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    loop {
        let turn = handle.scan_turn().await;
        let (page, counted) = pages.survey(&Survey::default()).await?;
        drop(turn);
        response.matched += page.matched;
        for (cause, count) in counted.causes {
            *counts.entry(cause).or_default() += count;
        }
        if counts.len() > CAUSES_KEPT_MAX {
            counts = most_frequent(counts, CAUSES_KEPT_MAX / 2).collect();
            response.partial = true;
        }
        if page.end || deadline <= Instant::now() {
            response.partial |= !page.end;
            break;
        }
    }
    response.causes = most_frequent(counts, CAUSES_SHOWN)
        .map(|(cause, count)| pb::CauseCount { cause, count })
        .collect();
    Ok(response)
}

fn most_frequent(
    counts: BTreeMap<String, u64>,
    number: usize,
) -> impl Iterator<Item = (String, u64)> {
    let mut counts: Vec<_> = counts.into_iter().collect();
    counts.sort_by_key(|(_, count)| Reverse(*count));
    counts.into_iter().take(number)
}
