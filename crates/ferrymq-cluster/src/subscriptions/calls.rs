//! What the members ask each other about topics, and how they answer.

use std::time::Duration;

use ferrymq_engine::{Ask, Failure, SubscriptionExport, request};
use ferrymq_proto::member_v1::topic_call::Question;
use ferrymq_proto::member_v1::{Clear, Rows, TopicAnswer, TopicCall};
use ferrymq_proto::storage::StoredRow as _;
use ferrymq_runtime::engine_thread::handle::{QueueManagerHandle, unexpected};
use ferrymq_types::{QueueManagerName, QueueRow, ReasonCode, SubscriptionRow};
use tokio::time::timeout;

use super::{ask_subscription, check_arrived, flush, repeats, retained};
use crate::homes::Homes;
use crate::replication::MemberCall;

/// How long a member waits for its channel to deliver earlier publications.
const FLUSH_MAX: Duration = Duration::from_secs(4);

/// How long a subscriber waits for a member that seems to be up.
pub(super) const ANSWER_MAX: Duration = FLUSH_MAX.saturating_add(Duration::from_secs(1));

impl MemberCall for TopicCall {
    const KIND: &'static str = "topics";
    type Reply = TopicAnswer;
}

/// The member answers once it has all definitions that this node has.
pub(super) async fn call(
    homes: &Homes,
    member: &QueueManagerName,
    question: Question,
) -> Result<TopicAnswer, Failure> {
    let index = homes.replication().host().applied();
    let call = TopicCall {
        from: homes.handle().name().to_string(),
        question: Some(question),
    };
    Box::pin(homes.replication().ask_member(member, index, &call)).await
}

pub async fn answer(homes: Homes, call: TopicCall) -> Result<TopicAnswer, Failure> {
    let from = QueueManagerName::new(&call.from).map_err(|_| unexpected())?;
    let (handle, engine) = (homes.handle(), homes.handle().connect());
    let row = |rows: &Rows| {
        SubscriptionRow::from_stored(&rows.subscription)
            .map(Box::new)
            .map_err(|_| unexpected())
    };
    let mut answer = TopicAnswer::default();
    match call.question.ok_or_else(unexpected)? {
        Question::Promise(()) => answer.hashes = engine.ask(request::MakePromise(from)).await?,
        Question::Withdraw(()) => {
            engine.ask(request::WithdrawPromise(from.clone())).await?;
            // What a stopped or slow channel holds arrives later.
            answer.is_flushed =
                matches!(timeout(FLUSH_MAX, flush(&engine, &from)).await, Ok(Ok(())));
        }
        Question::Exchange(listed) => {
            // A promise from the time of a suspension leaves out the retained publications.
            engine.ask(request::WithdrawPromise(from.clone())).await?;
            retained::send(&engine, &from, listed.hashes).await?;
            answer.hashes = engine.ask(request::ListRetained).await?;
        }
        Question::Clear(Clear { topic, who }) => {
            check_arrived(&homes).await?;
            engine.ask(request::ClearRetained { topic, who }).await?;
        }
        Question::Arrived(()) => check_arrived(&homes).await?,
        Question::Backlog(page) => {
            check_arrived(&homes).await?;
            (answer.hashes, answer.next) = Box::pin(repeats::list(&engine, page)).await?;
        }
        Question::CheckRoom(topic) => engine.ask(request::CheckRoom(topic)).await?,
        Question::Find(name) => {
            answer.queue = queue_of(handle, request::ExportSubscription(name)).await?
        }
        Question::Match(rows) => {
            answer.queue = queue_of(handle, request::MatchSubscription(row(&rows)?)).await?
        }
        Question::Adopt(rows) => {
            let queue = rows.queue.as_deref().map(QueueRow::from_stored);
            let queue = queue.transpose().map_err(|_| unexpected())?;
            let settings = queue.and_then(|queue| queue.definition).unwrap_or_default();
            super::promises::withdraw(&homes, &engine).await?;
            let adopt = request::AdoptSubscription(row(&rows)?, settings.into_iter().collect());
            answer.queue = queue_of(handle, adopt).await?;
        }
    }
    Ok(answer)
}

async fn queue_of(
    handle: &QueueManagerHandle,
    request: impl Ask<Reply = Box<SubscriptionExport>>,
) -> Result<String, Failure> {
    let found = ask_subscription(&handle.connect(), request).await?;
    let queue = found.ok_or(ReasonCode::NO_SUBSCRIPTION)?.queue;
    Ok(queue.map(|queue| queue.to_string()).unwrap_or_default())
}
