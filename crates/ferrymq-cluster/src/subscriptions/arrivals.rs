//! Makes sure that the publications which other members have accepted are here, before a subscription changes or is forgotten.

use std::time::Duration;

use ferrymq_engine::{Failure, request};
use ferrymq_proto::member_v1::topic_call::Question;
use ferrymq_types::{QueueManagerName, ReasonCode};
use futures::future::join_all;
use tokio::time::{sleep, timeout};

use super::calls::{ANSWER_MAX, call};
use crate::homes::Homes;

/// How often a member looks for ended subscriptions.
const REVIEW: Duration = Duration::from_secs(3);

pub(super) async fn run(homes: &Homes) {
    let mut views = homes.handle().homes().watch();
    // A queue manager outside a uniform cluster has none, unless it has just left.
    loop {
        sleep(REVIEW).await;
        if homes.others().iter().all(|it| homes.is_up(it)) {
            forget_ended(homes).await;
        }
        if homes
            .handle()
            .objects()
            .attributes
            .uniform_cluster()
            .is_none()
            && views.changed().await.is_err()
        {
            return;
        }
    }
}

/// Removes the ended subscriptions, unless a member may still hold publications for them.
pub async fn forget_ended(homes: &Homes) {
    let engine = homes.handle().connect();
    if let Ok(numbers) = engine.ask(request::ListEnded).await
        && !numbers.is_empty()
        && check_arrived(homes).await.is_ok()
    {
        drop(engine.ask(request::ForgetEnded(numbers)).await);
    }
}

/// Waits for the publications that other members have accepted. 9023 names a member that may still hold some.
pub async fn check_arrived(homes: &Homes) -> Result<(), Failure> {
    let objects = homes.handle().objects();
    let peers = objects.uniform_peers();
    let asked = Vec::from_iter(peers.map(|it| check_member(homes, it.queue_manager.clone())));
    join_all(asked).await.into_iter().collect()
}

/// As [`check_arrived`] on any member.
pub async fn check_arrived_at(homes: &Homes, member: &QueueManagerName) -> Result<(), Failure> {
    call(homes, member, Question::Arrived(())).await.map(drop)
}

async fn check_member(homes: &Homes, member: QueueManagerName) -> Result<(), Failure> {
    let answer = timeout(ANSWER_MAX, call(homes, &member, Question::Withdraw(()))).await;
    if matches!(answer, Ok(Ok(it)) if it.is_flushed) {
        return Ok(());
    }
    let text = format!(
        "member {member} may still hold earlier publications; check `ferrymq cluster health`, and try again"
    );
    Err(Failure::from(ReasonCode::HOME_NOT_AVAILABLE).explained(&text))
}
