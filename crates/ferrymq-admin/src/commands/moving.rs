//! `MOVE QLOCAL`.

use ferrymq_cluster::queue_managers::LocalQueueManager;
use ferrymq_engine::{Failure, Move, MoveExpiry, MoveFilter, MoveTo, request};
use ferrymq_mqsc::Answer;
use ferrymq_objects::{CommandError, Queue};
use ferrymq_types::{QueueName, ReasonCode, Sequence};

use super::Executor;

/// Messages that go in one write set.
const PAGE: u32 = 256;

/// The result of moving all messages of a queue.
#[derive(Default)]
pub(super) struct Moved {
    pub(super) count: u64,
    locked: u64,
    /// Their number, and the first reason.
    pub(super) refused: Option<(u64, ReasonCode)>,
}

impl Executor<'_> {
    /// The answer to a failed `MOVE` or `CLEAR`. It is about `queue` unless the failure names another.
    pub(super) fn queue_failure(&self, failure: Failure, queue: &QueueName) -> Answer {
        let object = failure.object.unwrap_or_else(|| queue.to_string());
        let objects = self.local.handle.objects();
        if matches!(
            failure.reason,
            ReasonCode::OBJECT_TYPE_ERROR | ReasonCode::UNKNOWN_OBJECT_NAME
        ) && let Ok(name) = QueueName::new(&object)
            && let Some(other) = objects
                .queues
                .get(&name)
                .filter(|it| !matches!(it, Queue::Local(_)))
        {
            let mut message = CommandError::WrongType {
                name: object,
                found: other.kind(),
            }
            .message();
            message.text.push_str(" Name a local queue.");
            return Answer::message(&message, failure.reason);
        }
        Answer::failed(failure.reason, &object)
    }

    /// Moves all messages of a queue to another one, which has to be empty unless messages are to be added to its own.
    pub(super) async fn move_queue(&self, from: &QueueName, to: &QueueName, add: bool) -> Answer {
        if !add && let Some(refusal) = self.refusal_unless_empty(from, to).await {
            return refusal;
        }
        match self.move_all(from, MoveTo::Queue(to.clone())).await {
            Ok(moved) => Answer::queue_moved(moved.count, moved.locked, moved.refused),
            Err(failure) => self.queue_failure(failure, to),
        }
    }

    pub(super) async fn move_all(&self, from: &QueueName, to: MoveTo) -> Result<Moved, Failure> {
        let connection = self.local.handle.connect();
        let mut order = Move {
            from: from.clone(),
            to,
            filter: MoveFilter::default(),
            after: Sequence::ZERO,
            last: None,
            examined_max: PAGE,
            moved_max: PAGE,
            dry_run: false,
            expiry: MoveExpiry::default(),
            who: self.who.to_owned(),
            keeps_cycles: false,
            job: None,
        };
        let mut moved = Moved::default();
        loop {
            let request = request::MovePage(Box::new(order.clone()), None);
            let (page, _) = connection.ask(request).await?;
            ferrymq_store::crash_point("move.after_page");
            moved.count = moved.count.saturating_add(page.moved);
            moved.locked = moved.locked.saturating_add(page.skipped);
            for (_, reason) in page.refused {
                let (count, _) = moved.refused.get_or_insert((0, reason));
                *count = count.saturating_add(1);
            }
            if page.end {
                return Ok(moved);
            }
            order.after = order.after.max(page.next);
            order.last = Some(page.last);
        }
    }

    pub(super) async fn refusal_unless_empty(
        &self,
        source: &QueueName,
        target: &QueueName,
    ) -> Option<Answer> {
        match depth(self.local, target).await {
            Ok(0) => None,
            Ok(_) => {
                let is_empty = match depth(self.local, source).await {
                    Ok(count) => count == 0 && !self.has_messages_elsewhere(source.clone()).await,
                    Err(failure) => return Some(self.queue_failure(failure, source)),
                };
                let mut refusal = Answer::failed(ReasonCode::Q_NOT_EMPTY, target.as_str());
                let advice = "FMQ8316I: To add to its messages, or to finish an interrupted MOVE, use TYPE(ADD).";
                refusal.lines.push(advice.to_owned());
                refusal.lines.extend(
                    is_empty.then(|| format!("FMQ8339I: {source} has no messages to move.")),
                );
                Some(refusal)
            }
            Err(failure) => Some(self.queue_failure(failure, target)),
        }
    }
}

pub async fn depth(local: &LocalQueueManager, queue: &QueueName) -> Result<u64, Failure> {
    let beginning = queue.to_string();
    let queues = local
        .handle
        .connect()
        .ask(request::QueueStatistics { beginning })
        .await?;
    match queues.get(queue) {
        Some(found) => Ok(found.depth),
        None => Err(Failure::of(ReasonCode::UNKNOWN_OBJECT_NAME, &queue)),
    }
}
