//! Keeps the topics and subscriptions of a member in step with its uniform cluster.

mod arrivals;
mod calls;
pub(crate) mod joining;
mod merge;
mod promises;
mod repeats;
mod retained;
mod transfer;

use ferrymq_engine::{
    ClientReply, ClientRequest, Failure, Reply, Request, SubscriptionExport, TopicReply,
    TopicRequest,
};
use ferrymq_proto::member_v1::topic_call::Question;
use ferrymq_types::{HomeKey, QueueManagerName, ReasonCode};

use crate::engine_thread::handle::{Connection, unexpected};
use crate::homes::Homes;

pub(crate) use arrivals::{check_arrived, check_arrived_at, forget_ended};
pub(crate) use calls::answer;
pub(crate) use promises::{CaughtUp, catch_up};
pub(crate) use retained::clear_elsewhere;
pub(crate) use transfer::{hand_over, prepare_hand_over};

/// The background work of a queue manager. It never returns.
pub(crate) async fn run(homes: Homes) {
    tokio::join!(
        promises::renew(&homes),
        merge::run(&homes),
        Box::pin(joining::run(&homes)),
        Box::pin(arrivals::run(&homes))
    );
}

/// `None` if the engine only confirms the request.
pub(crate) async fn ask(
    engine: &Connection,
    request: TopicRequest,
) -> Result<Option<TopicReply>, Failure> {
    let request = Request::Client(ClientRequest::Topics(Box::new(request)));
    match engine.ask(request).await? {
        Reply::Client(ClientReply::Topics(reply)) => Ok(Some(reply)),
        _ => Ok(None),
    }
}

async fn ask_hashes(engine: &Connection, request: TopicRequest) -> Result<Vec<u64>, Failure> {
    match ask(engine, request).await? {
        Some(TopicReply::Hashes(hashes)) => Ok(hashes),
        _ => Err(unexpected()),
    }
}

/// `None` if there is no such subscription.
async fn ask_subscription(
    engine: &Connection,
    request: TopicRequest,
) -> Result<Option<Box<SubscriptionExport>>, Failure> {
    match ask(engine, request).await {
        Ok(Some(TopicReply::Subscription(found))) => Ok(Some(found)),
        Err(failure) if failure.reason == ReasonCode::NO_SUBSCRIPTION => Ok(None),
        other => Err(other.err().unwrap_or_else(unexpected)),
    }
}

pub(crate) async fn find(
    engine: &Connection,
    name: &str,
) -> Result<Option<Box<SubscriptionExport>>, Failure> {
    ask_subscription(engine, TopicRequest::Find(name.to_owned())).await
}

/// The home of a subscription that this member lacks, unless the home says that it lacks it too.
pub(crate) async fn other_holder(homes: &Homes, name: &str) -> Option<QueueManagerName> {
    let home = merge::home_of(homes, &HomeKey::Subscription(name.to_owned()))?;
    if home == *homes.handle().name() || find(&homes.handle().connect(), name).await.ok()?.is_some()
    {
        return None;
    }
    match calls::call(homes, &home, Question::Find(name.to_owned())).await {
        Err(failure) if failure.reason == ReasonCode::NO_SUBSCRIPTION => None,
        _ => Some(home),
    }
}

/// Waits until a member has all that was committed for it. The caller bounds the wait.
async fn flush(engine: &Connection, to: &QueueManagerName) -> Result<(), Failure> {
    let request = Request::Client(ClientRequest::Flush(to.clone()));
    engine.ask(request).await.map(drop)
}
