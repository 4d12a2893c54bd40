//! Carries the promises by which members without a subscriber are spared publications. The engine keeps them and their times.

use std::time::Duration;

use ferrymq_engine::{Failure, hears_cluster, request, spans_cluster};
use ferrymq_objects::SubscriptionTerms;
use ferrymq_proto::member_v1::topic_call::Question;
use ferrymq_runtime::engine_thread::handle::Connection;
use ferrymq_types::{QueueManagerName, ReasonCode};
use futures::future::join_all;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::error;

use super::calls::{ANSWER_MAX, call};
use super::retained;
use crate::homes::Homes;

/// How often a member with publishers asks for promises.
const RENEWAL: Duration = Duration::from_secs(1);

/// How long it waits for one. The promises of the other members must be renewed before they lapse.
const PROMISE_MAX: Duration = Duration::from_secs(2);

/// Asks for promises while applications publish here, and logs the subscriptions that got no queue.
pub(super) async fn renew(homes: &Homes) {
    let engine = homes.handle().connect();
    loop {
        let mut asked = Vec::new();
        if let Ok((members, without_queue)) = engine.ask(request::WatchTopics).await {
            for (name, reason) in without_queue {
                error!(id = "FMQ9720E", qmgr = %homes.handle().name(), "subscription {name:?} takes no publications, because its managed queue cannot be created: {reason}. Free disk space, delete dynamic queues or correct the topic's MDURMDL; it then starts by itself");
            }
            for member in members {
                if homes.is_up(&member) {
                    asked.push(obtain(homes, &engine, member));
                }
            }
        }
        tokio::join!(join_all(asked), sleep(RENEWAL));
    }
}

/// Without an answer, the member gets every publication.
async fn obtain(homes: &Homes, engine: &Connection, member: QueueManagerName) {
    let answer = timeout(PROMISE_MAX, call(homes, &member, Question::Promise(()))).await;
    if let Ok(Ok(answer)) = answer {
        drop(
            engine
                .ask(request::TrustPromise(member, answer.hashes))
                .await,
        );
    }
}

/// While it lives, this member is sent every publication.
pub struct CaughtUp {
    engine: Connection,
    /// A member whose earlier publications may not all be here.
    lagging: Option<QueueManagerName>,
}

impl CaughtUp {
    /// 9023 if a non-durable subscription could repeat publications on its `DEST` queue. Its predecessor may be on a member that has
    /// crashed, where it ends only at the restart.
    pub fn check_predecessor(&self, terms: &SubscriptionTerms) -> Result<(), Failure> {
        let is_shared = terms.destination.is_some()
            && spans_cluster(&self.engine.queue_manager().objects(), terms);
        let Some(member) = self.lagging.as_ref().filter(|_| is_shared) else {
            return Ok(());
        };
        let text = format!(
            "member {member} may still deliver these publications to the DEST queue; check `ferrymq cluster health` and try again, or subscribe without DEST"
        );
        Err(Failure::from(ReasonCode::HOME_NOT_AVAILABLE).explained(&text))
    }

    /// 9023 if the retained publications for these terms may be outdated. If there is none here, a new subscription gets one that
    /// is on its way as a publication; a call that `needs_all` cannot wait for that.
    pub async fn check_retained(
        &self,
        terms: SubscriptionTerms,
        needs_all: bool,
    ) -> Result<(), Failure> {
        let objects = self.engine.queue_manager().objects();
        let Some(member) = self
            .lagging
            .as_ref()
            .filter(|_| hears_cluster(&objects, &terms))
        else {
            return Ok(());
        };
        let text = format!(
            "member {member} may hold a newer retained publication; check `ferrymq cluster health` and try again, or subscribe to new publications only"
        );
        let refusal = Failure::from(ReasonCode::HOME_NOT_AVAILABLE).explained(&text);
        // A suspended member is not sent the retained publications.
        if needs_all
            || !objects.attributes.suspended.is_empty()
            || self
                .engine
                .ask(request::FindRetained(Box::new(terms)))
                .await
                .is_ok()
        {
            return Err(refusal);
        }
        Ok(())
    }
}

/// Precedes a change of subscriptions. Afterwards this member has the earlier publications of all members that it can reach.
pub async fn catch_up(homes: &Homes) -> Result<CaughtUp, Failure> {
    let engine = homes.handle().connect();
    let flushed = withdraw(homes, &engine).await?;
    let exchanges = Box::pin(retained::exchange_once(homes, &flushed));
    timeout(ANSWER_MAX, exchanges).await.unwrap_or_default();
    let (unexchanged, objects) = (
        retained::unexchanged(homes).await?,
        homes.handle().objects(),
    );
    let mut members = objects.uniform_peers().map(|it| &it.queue_manager);
    let lagging = members.find(|it| !flushed.contains(it) || unexchanged.contains(it));
    Ok(CaughtUp {
        engine,
        lagging: lagging.cloned(),
    })
}

/// Ends this member's promises for as long as `engine` lives. Returns the members whose earlier publications have arrived.
pub(super) async fn withdraw(
    homes: &Homes,
    engine: &Connection,
) -> Result<Vec<QueueManagerName>, Failure> {
    let members = engine.ask(request::ExpectSubscription).await?;
    let mut asked = Vec::new();
    for (member, left) in members {
        asked.push(withdraw_from(homes, member, left));
    }
    Ok(join_all(asked).await.into_iter().flatten().collect())
}

async fn withdraw_from(
    homes: &Homes,
    member: QueueManagerName,
    left: Duration,
) -> Option<QueueManagerName> {
    let lapses = Instant::now() + left;
    let wait = if homes.is_up(&member) {
        ANSWER_MAX
    } else {
        left
    };
    if !wait.is_zero()
        && let Ok(Ok(answer)) = timeout(wait, call(homes, &member, Question::Withdraw(()))).await
    {
        return answer.is_flushed.then_some(member);
    }
    sleep_until(lapses).await;
    None
}
