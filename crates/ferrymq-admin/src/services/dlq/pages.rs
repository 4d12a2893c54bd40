//! A queue's messages page by page: moved at a pace, or looked at.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use ferrymq_engine::{
    DumpItem, Failure, Move, MoveTo, MovedPage, Operation, REMOVED_QUEUE, Survey, request,
};
use ferrymq_objects::Authority;
use ferrymq_proto::admin_v1 as pb;
use ferrymq_runtime::engine_thread::handle::{Connection, unexpected};
use ferrymq_types::{MessageId, QueueName, ReasonCode, Sequence};
use tokio::time::{Instant, sleep_until};
use tonic::Status;

use super::asked::Asked;
use super::{operation_text, reading, refused};

/// Messages that a page looks at, and moves at most: one write set.
const PAGE: u32 = 256;

/// Bytes that take less time to search than to hand to another thread.
const SEARCHED_INLINE_MAX: usize = 4096;

/// Has the engine carry out one page of an operation.
pub(super) async fn page(
    connection: &Connection,
    order: Move,
    operation: &mut Operation,
) -> Result<MovedPage, Failure> {
    let request = request::MovePage(Box::new(order), Some(Box::new(operation.clone())));
    let (page, continued) = connection.ask(request).await?;
    *operation = *continued;
    Ok(page)
}

/// Pages of an order, one after the other.
pub(super) struct Pages {
    connection: Connection,
    asked: Asked,
    /// What is left of the limit.
    left: u64,
    /// Messages that were on the source queues before their first pages.
    depth: u64,
    /// Source queues that come after the present one.
    sources: VecDeque<QueueName>,
    /// For a move that can be continued: the source queue where it was, or an empty name.
    continues_at: Option<String>,
}

impl Pages {
    pub(super) fn new(connection: Connection, asked: Asked) -> Self {
        Self {
            connection,
            left: asked.limit.unwrap_or(u64::MAX),
            depth: 0,
            sources: VecDeque::new(),
            continues_at: None,
            asked,
        }
    }

    fn fail(&self, failure: Failure) -> Status {
        refused(failure, self.connection.queue_manager().name(), |_| None)
    }

    /// Asks the engine for the source queues.
    async fn find_sources(&mut self) -> Result<(), Failure> {
        let queues = if self.asked.order.to == MoveTo::Back {
            let undone = self.asked.operation.of_operation;
            self.connection.ask(request::UndoSources(undone)).await?
        } else {
            self.connection.ask(request::RetrySources).await?
        };
        self.sources = queues.into();
        let view = &self.asked.view;
        self.sources
            .retain(|queue| view.allows(queue.as_str(), Authority::Get));
        if let Some(at) = &self.continues_at {
            // The order must be the same on every replica, whichever queues are empty by then.
            self.sources.retain(|queue| queue.as_str() >= at.as_str());
            let sources = self.sources.make_contiguous();
            sources.sort_by(|a, b| a.as_str().cmp(b.as_str()));
        }
        Ok(())
    }

    /// Turns to the next source queue, if there is one. `last` stays, so that a message that fails again is not picked up there.
    fn next_source(&mut self) -> bool {
        let Some(queue) = self.sources.pop_front() else {
            return false;
        };
        if self.continues_at.as_deref() != Some(queue.as_str()) {
            self.asked.order.after = Sequence::ZERO;
        }
        self.asked.order.from = queue;
        true
    }

    /// The next page, and what a survey that begins as `survey` has counted on it.
    pub(super) async fn survey(&mut self, survey: &Survey) -> Result<(MovedPage, Survey), Status> {
        self.asked.operation.survey = Some(Box::new(survey.clone()));
        let page = self.next(PAGE).await?;
        let counted = self.asked.operation.survey.take().unwrap_or_default();
        Ok((page, *counted))
    }

    /// The next page, in which no more than so many are moved.
    async fn next(&mut self, moved_max: u32) -> Result<MovedPage, Status> {
        if std::mem::take(&mut self.asked.all_queues) {
            let found = self.find_sources().await;
            found.map_err(|failure| self.fail(failure))?;
            if !self.next_source() {
                return Ok(MovedPage {
                    end: true,
                    ..MovedPage::default()
                });
            }
        }
        let order = &mut self.asked.order;
        let left = u32::try_from(self.left).unwrap_or(u32::MAX);
        order.moved_max = moved_max.min(left).max(1);
        order.examined_max = order.examined_max.clamp(order.moved_max, PAGE);
        let page = match self.asked.contains.clone() {
            None => self.ask(self.asked.order.clone()).await,
            Some(text) => self.ask_for_text(&text).await,
        };
        let mut page = page.map_err(|failure| self.fail(failure))?;
        self.left = self.left.saturating_sub(page.moved);
        if self.depth == 0 || self.asked.order.after == Sequence::ZERO {
            self.depth = self.depth.saturating_add(page.depth);
        }
        let order = &mut self.asked.order;
        order.after = order.after.max(page.next);
        order.last = Some(page.last);
        // Twice as many as this page had to look at: few are soon found among many, and few are read in vain.
        let examined = u32::try_from(page.examined).unwrap_or(PAGE);
        order.examined_max = examined.saturating_mul(2);
        page.end = page.end && !self.next_source();
        Ok(page)
    }

    async fn ask(&mut self, order: Move) -> Result<MovedPage, Failure> {
        page(&self.connection, order, &mut self.asked.operation).await
    }

    /// A page of messages with a text: they are read whole first, since the engine judges no data.
    async fn ask_for_text(&mut self, text: &Bytes) -> Result<MovedPage, Failure> {
        let survey = self.asked.operation.survey.take();
        let fitting = self
            .ask(Move {
                to: MoveTo::Here,
                moved_max: PAGE,
                ..self.asked.order.clone()
            })
            .await?;
        self.asked.operation.survey = survey;
        let mut places = BTreeSet::new();
        for item in fitting.found {
            let place = item.sequence;
            let read = reading::load(&self.connection, &item).await?;
            let data = read.map(|message| message.data());
            if let Some(data) = data
                && has(data, text.clone()).await?
            {
                places.insert(place);
            }
        }
        let mut order = self.asked.order.clone();
        order.examined_max = PAGE;
        order.last = Some(fitting.next);
        self.asked.operation.is_text_search = order.filter.places.is_none();
        order.filter.places = Some(places);
        let page = self.ask(order).await?;
        Ok(MovedPage {
            next: if page.end { fitting.next } else { page.next },
            last: fitting.last,
            end: page.end && fitting.end,
            ..page
        })
    }

    const fn is_over(&self, page: &MovedPage) -> bool {
        page.end || self.left == 0
    }
}

/// Whether data has these bytes. Long data is searched on another thread.
pub(super) async fn has(data: Bytes, text: Bytes) -> Result<bool, Failure> {
    let is_short = data.len() <= SEARCHED_INLINE_MAX;
    let search = move || data.windows(text.len().max(1)).any(|part| part == text);
    if is_short {
        return Ok(search());
    }
    let found = tokio::task::spawn_blocking(search);
    found.await.map_err(|_| unexpected())
}

/// Lets no more than so many messages go in a second.
struct Pace {
    /// `None`: as many as there are.
    rate: Option<u32>,
    due: Instant,
}

impl Pace {
    fn new(rate: Option<u32>) -> Self {
        Self {
            rate,
            due: Instant::now(),
        }
    }

    /// Messages that the next page moves, so that it is no more than a tenth of a second's.
    fn page(&self) -> u32 {
        match self.rate {
            None => PAGE,
            Some(rate) => rate.div_ceil(10).clamp(1, PAGE),
        }
    }

    /// Waits until the next page may go.
    async fn wait(&self) {
        if self.rate.is_some() {
            sleep_until(self.due).await;
        }
    }

    /// So many have gone.
    fn gone(&mut self, messages: u64) {
        if let Some(rate) = self.rate {
            let messages = u32::try_from(messages).unwrap_or(u32::MAX);
            let takes = Duration::from_secs(1).saturating_mul(messages) / rate;
            self.due = self.due.max(Instant::now()) + takes;
        }
    }
}

/// A move that is under way.
pub(super) struct Moving {
    pages: Pages,
    pace: Pace,
    sum: pb::MoveMessagesResponse,
    /// By reason: how many, and one of them.
    refusals: BTreeMap<u32, (u64, MessageId)>,
}

impl Moving {
    pub(super) fn new(pages: Pages) -> Self {
        Self {
            pace: Pace::new(pages.asked.rate),
            pages,
            sum: pb::MoveMessagesResponse::default(),
            refusals: BTreeMap::new(),
        }
    }

    /// Continues where a checkpoint says, under its operation id.
    pub(super) fn from_checkpoint(mut pages: Pages, checkpoint: &pb::MoveCheckpoint) -> Self {
        let order = &mut pages.asked.order;
        order.after = order.after.max(Sequence::new(checkpoint.after_position));
        let last = Sequence::new(checkpoint.last_position);
        for bound in [&mut order.last, &mut pages.asked.operation.began_at] {
            *bound = Some(bound.map_or(last, |given| given.min(last)));
        }
        pages.asked.operation.id = Some(checkpoint.operation);
        pages.asked.operation.log_number = Some(checkpoint.log_number);
        pages.continues_at = Some(checkpoint.queue.clone());
        Self::new(pages)
    }

    /// Sets a checkpoint to where the next page begins.
    pub(super) fn advance(&self, checkpoint: &mut pb::MoveCheckpoint) {
        let Asked {
            order, operation, ..
        } = &self.pages.asked;
        checkpoint.queue = order.from.to_string();
        checkpoint.after_position = order.after.get();
        checkpoint.log_number = operation.log_number.unwrap_or(checkpoint.log_number);
    }

    /// Takes messages that an earlier attempt has moved off the limit. Returns whether it is used up.
    pub(super) const fn deduct(&mut self, moved: u64) -> bool {
        self.pages.left = self.pages.left.saturating_sub(moved);
        self.pages.left == 0
    }

    pub(super) async fn next(mut self) -> Result<Option<(pb::MoveMessagesResponse, Self)>, Status> {
        if self.sum.done {
            return Ok(None);
        }
        self.pace.wait().await;
        let handle = self.pages.connection.queue_manager().clone();
        // Somebody waits for the first page.
        let turn = if self.pages.asked.order.dry_run && self.sum.examined > 0 {
            Some(handle.scan_turn().await)
        } else {
            None
        };
        let page = self.pages.next(self.pace.page()).await?;
        drop(turn);
        self.pace.gone(page.moved);
        self.take(page);
        Ok(Some((self.sum.clone(), self)))
    }

    fn take(&mut self, page: MovedPage) {
        let sum = &mut self.sum;
        sum.done = self.pages.is_over(&page);
        sum.depth = self.pages.depth;
        sum.examined = sum.examined.saturating_add(page.examined);
        sum.matched = sum.matched.saturating_add(page.matched);
        sum.moved = sum.moved.saturating_add(page.moved);
        sum.skipped = sum.skipped.saturating_add(page.skipped);
        if self.pages.asked.order.filter.places.is_some() {
            let code = |result: Result<(), ReasonCode>| result.err().map_or(0, ReasonCode::get);
            let results = page.results.into_iter();
            sum.results
                .extend(results.map(|(at, result)| (at.get(), code(result))));
        }
        for (message_id, reason) in page.refused {
            let (count, _) = self.refusals.entry(reason.get()).or_insert((0, message_id));
            *count = count.saturating_add(1);
        }
        let Asked {
            order, operation, ..
        } = &self.pages.asked;
        let is_undoable = match order.to {
            MoveTo::Nowhere { undo } => !undo.is_zero() && order.from.as_str() != REMOVED_QUEUE,
            MoveTo::Back => false,
            _ => operation.targets.keys().any(|target| {
                target != order.from.as_str() && !operation.published.contains(target)
            }),
        };
        // An undo needs a role. The message log has the id.
        let is_undoable = is_undoable && !self.pages.asked.view.is_limited();
        sum.operation = operation_text(
            operation
                .id
                .filter(|_| is_undoable && sum.moved > 0 && !order.dry_run),
        );
        sum.last_position = operation.began_at.unwrap_or(page.last).get();
        sum.replaced = operation.replaced;
        sum.reserved = operation
            .reserved
            .iter()
            .map(|(queue, places)| (queue.get(), *places))
            .collect();
        let targets = operation.targets.iter();
        sum.targets = targets
            .map(|(queue, count)| pb::MoveTarget {
                queue: queue.clone(),
                count: *count,
            })
            .collect();
        sum.refusals = self
            .refusals
            .iter()
            .map(|(reason, (count, message_id))| pb::MoveRefusal {
                reason: *reason,
                target: operation.refused_by(ReasonCode::new(*reason)).to_owned(),
                count: *count,
                message_id: Bytes::copy_from_slice(message_id.as_bytes()),
            })
            .collect();
    }
}

/// A browse that is under way.
pub(super) struct Browsing {
    pages: Pages,
    export: bool,
    data_max: usize,
    /// No further page is asked for after this time.
    deadline: Option<Instant>,
    next_position: u64,
    found: Vec<DumpItem>,
    described: VecDeque<pb::ReadMessageResponse>,
    examined: u64,
    skipped: u64,
    /// No page comes any more; the last answer has been given.
    end: bool,
    done: bool,
}

impl Browsing {
    pub(super) fn new(pages: Pages, request: &pb::BrowseMessagesRequest) -> Self {
        Self {
            pages,
            export: request.export,
            data_max: request.data_max.map_or(usize::MAX, |max| max as usize),
            deadline: (request.scan_ms > 0)
                .then(|| Instant::now() + Duration::from_millis(request.scan_ms.into())),
            next_position: 0,
            found: Vec::new(),
            described: VecDeque::new(),
            examined: 0,
            skipped: 0,
            end: false,
            done: false,
        }
    }

    pub(super) async fn next(
        mut self,
    ) -> Result<Option<(pb::BrowseMessagesResponse, Self)>, Status> {
        while !self.done {
            let found = match self.described.pop_front() {
                Some(mut read) => {
                    if let Some(message) = &mut read.message {
                        message.data.truncate(self.data_max);
                    }
                    Some(read)
                }
                None if !self.found.is_empty() => {
                    let connection = &self.pages.connection;
                    let reads = reading::describe_first(connection, &mut self.found, self.export);
                    let reads = reads.await.map_err(|failure| self.pages.fail(failure))?;
                    self.described
                        .extend(reads.into_iter().filter_map(|it| it.1));
                    continue;
                }
                None if self.end => None,
                None => {
                    let page = self.pages.next(PAGE).await?;
                    self.examined = self.examined.saturating_add(page.examined);
                    self.skipped = self.skipped.saturating_add(page.skipped);
                    self.end = self.pages.is_over(&page)
                        || self.deadline.is_some_and(|end| end <= Instant::now());
                    self.next_position = if page.end { 0 } else { page.next.get() };
                    self.found = page.found;
                    continue;
                }
            };
            self.done = found.is_none();
            let answer = pb::BrowseMessagesResponse {
                found,
                examined: self.examined,
                skipped: self.skipped,
                next_position: self.next_position,
                depth: self.pages.depth,
            };
            return Ok(Some((answer, self)));
        }
        Ok(None)
    }
}
