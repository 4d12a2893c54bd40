//! What the members ask each other about topics, and how they answer.

use std::time::Duration;

use ferrymq_engine::{Ask, Failure, SubscriptionExport, request};
use ferrymq_proto::storage::StoredRow as _;
use ferrymq_types::{QueueManagerName, QueueRow, ReasonCode, SubscriptionRow};
use tokio::time::timeout;

use super::{ask_subscription, check_arrived, flush, repeats, retained};
use crate::engine_thread::handle::{QueueManagerHandle, unexpected};
use crate::homes::Homes;
use crate::replication::MemberCall;

/// How long a member waits for its channel to deliver earlier publications.
const FLUSH_MAX: Duration = Duration::from_secs(4);

/// How long a subscriber waits for a member that seems to be up.
pub(super) const ANSWER_MAX: Duration = FLUSH_MAX.saturating_add(Duration::from_secs(1));

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct TopicCall {
    /// The member that asks.
    #[prost(string, tag = "1")]
    from: String,
    #[prost(oneof = "Question", tags = "2, 3, 4, 5, 6, 7, 8, 9, 10, 11")]
    question: Option<Question>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum Question {
    #[prost(message, tag = "2")]
    Promise(()),
    /// Stop relying on the caller's promise, and deliver what is on its way there.
    #[prost(message, tag = "3")]
    Withdraw(()),
    /// Send the retained publications that are not in this list, and list your own.
    #[prost(message, tag = "4")]
    Exchange(Listed),
    #[prost(message, tag = "5")]
    Clear(Clear),
    #[prost(string, tag = "6")]
    Find(String),
    #[prost(string, tag = "7")]
    CheckRoom(String),
    #[prost(message, tag = "8")]
    Adopt(Rows),
    #[prost(message, tag = "9")]
    Match(Rows),
    #[prost(message, tag = "10")]
    Backlog(repeats::Page),
    /// Wait for the publications that are on their way to you.
    #[prost(message, tag = "11")]
    Arrived(()),
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Listed {
    #[prost(fixed64, repeated, tag = "1")]
    pub(super) hashes: Vec<u64>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Clear {
    #[prost(string, tag = "1")]
    pub(super) topic: String,
    #[prost(string, tag = "2")]
    pub(super) who: String,
}

/// A subscription and its managed queue, as the store encodes them.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Rows {
    #[prost(bytes = "vec", tag = "1")]
    pub(super) subscription: Vec<u8>,
    #[prost(bytes = "vec", optional, tag = "2")]
    pub(super) queue: Option<Vec<u8>>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct TopicAnswer {
    #[prost(fixed64, repeated, tag = "1")]
    pub(super) hashes: Vec<u64>,
    /// The managed queue of the subscription, if it has one.
    #[prost(string, tag = "2")]
    pub(super) queue: String,
    /// The caller has every earlier publication of this member.
    #[prost(bool, tag = "3")]
    pub(super) is_flushed: bool,
    /// The rest of a backlog.
    #[prost(message, optional, tag = "4")]
    pub(super) next: Option<repeats::Page>,
}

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

pub(crate) async fn answer(homes: Homes, call: TopicCall) -> Result<TopicAnswer, Failure> {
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
