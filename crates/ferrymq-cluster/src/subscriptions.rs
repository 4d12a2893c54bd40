//! Keeps the topics and subscriptions of a member in step with its uniform cluster.

mod arrivals;
mod calls;
pub mod joining;
mod merge;
mod promises;
mod repeats;
mod retained;
mod transfer;

use ferrymq_engine::{Ask, Failure, SubscriptionExport, request};
use ferrymq_proto::member_v1::topic_call::Question;
use ferrymq_runtime::engine_thread::handle::Connection;
use ferrymq_types::{HomeKey, QueueManagerName, ReasonCode};

use crate::homes::Homes;
pub use arrivals::{check_arrived, check_arrived_at, forget_ended};
pub use calls::answer;
pub use promises::{CaughtUp, catch_up};
pub use retained::clear_elsewhere;
pub(crate) use transfer::hand_over;
pub use transfer::prepare_hand_over;

/// The background work of a queue manager. It never returns.
pub async fn run(homes: Homes) {
    tokio::join!(
        promises::renew(&homes),
        merge::run(&homes),
        Box::pin(joining::run(&homes)),
        Box::pin(arrivals::run(&homes))
    );
}

/// `None` if there is no such subscription.
async fn ask_subscription(
    engine: &Connection,
    request: impl Ask<Reply = Box<SubscriptionExport>>,
) -> Result<Option<Box<SubscriptionExport>>, Failure> {
    match engine.ask(request).await {
        Ok(found) => Ok(Some(found)),
        Err(failure) if failure.reason == ReasonCode::NO_SUBSCRIPTION => Ok(None),
        Err(failure) => Err(failure),
    }
}

pub async fn find(
    engine: &Connection,
    name: &str,
) -> Result<Option<Box<SubscriptionExport>>, Failure> {
    ask_subscription(engine, request::ExportSubscription(name.to_owned())).await
}

/// The home of a subscription that this member lacks, unless the home says that it lacks it too.
pub async fn other_holder(homes: &Homes, name: &str) -> Option<QueueManagerName> {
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
    let request = request::Flush(to.clone());
    engine.ask(request).await
}
