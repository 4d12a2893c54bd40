//! Gives members the retained publications that they have missed, as a new one has, and clears one on all of them.

use std::collections::BTreeSet;
use std::time::Duration;

use ferrymq_engine::{Failure, request};
use ferrymq_objects::TopicTree;
use ferrymq_proto::member_v1::topic_call::Question;
use ferrymq_proto::member_v1::{Clear, Listed};
use ferrymq_runtime::engine_thread::handle::Connection;
use ferrymq_types::{QueueManagerName, ReasonCode};
use futures::future::join_all;
use tokio::time::timeout;

use super::calls::call;
use super::flush;
use crate::homes::Homes;

/// After this time the sender gives up waiting. What it has queued still arrives.
const SEND_MAX: Duration = Duration::from_secs(10);

/// Sends a member those that are not in its list.
pub(super) async fn send(
    engine: &Connection,
    to: &QueueManagerName,
    listed: Vec<u64>,
) -> Result<(), Failure> {
    let known = BTreeSet::from_iter(listed.iter().copied());
    let own = engine.ask(request::ListRetained).await?;
    if own.iter().all(|it| known.contains(it)) {
        return Ok(());
    }
    let sending = async {
        // Otherwise each attempt would add its copies to a channel that is stuck.
        flush(engine, to).await?;
        match engine.ask(request::SendRetained(to.clone(), listed)).await {
            Ok(_) => flush(engine, to).await,
            Err(failure) if failure.reason == ReasonCode::NO_RETAINED_MSG => Ok(()),
            Err(failure) => Err(failure),
        }
    };
    timeout(SEND_MAX, sending)
        .await
        .map_err(|_| ReasonCode::Q_MGR_NOT_AVAILABLE)?
}

/// Afterwards both members have the newer retained publication of each topic.
pub(super) async fn exchange(homes: &Homes, member: &QueueManagerName) -> Result<(), Failure> {
    let engine = homes.handle().connect();
    let hashes = engine.ask(request::ListRetained).await?;
    let theirs = call(homes, member, Question::Exchange(Listed { hashes })).await?;
    send(&engine, member, theirs.hashes).await?;
    engine.ask(request::Exchanged(member.clone())).await
}

/// Exchanges with those of `members` with which this run has not. The next call repeats an exchange that fails.
pub(super) async fn exchange_once(homes: &Homes, members: &[QueueManagerName]) {
    for member in unexchanged(homes).await.unwrap_or_default() {
        if members.contains(&member) {
            drop(exchange(homes, &member).await);
        }
    }
}

pub(super) async fn unexchanged(homes: &Homes) -> Result<Vec<QueueManagerName>, Failure> {
    homes.handle().connect().ask(request::Unexchanged).await
}

/// Clears a cluster topic's retained publication on the other members, and returns whether any had one.
///
/// # Errors
/// The member that could not, which would later give it back to the others.
pub async fn clear_elsewhere(
    homes: &Homes,
    topic: &str,
    who: &str,
) -> Result<bool, (QueueManagerName, ReasonCode)> {
    let objects = homes.handle().objects();
    if homes.table().is_none()
        || !TopicTree::new(&objects)
            .attributes(topic)
            .publishes_elsewhere
    {
        return Ok(false);
    }
    let mut members = homes.others();
    members.retain(|member| objects.clusters.hear_of(topic).contains(member));
    let mut asked = Vec::new();
    for member in &members {
        if !homes.is_up(member) {
            return Err((member.clone(), ReasonCode::Q_MGR_NOT_AVAILABLE));
        }
        let (topic, who) = (topic.to_owned(), who.to_owned());
        asked.push(call(homes, member, Question::Clear(Clear { topic, who })));
    }
    if !members.is_empty() {
        let arrived = super::check_arrived(homes).await;
        arrived.map_err(|failure| (homes.handle().name().clone(), failure.reason))?;
    }
    let (answers, mut had_one) = (join_all(asked).await, false);
    for (member, answer) in members.iter().zip(answers) {
        match answer {
            Ok(_) => had_one = true,
            Err(failure) if failure.reason == ReasonCode::NO_RETAINED_MSG => {}
            Err(failure) => return Err((member.clone(), failure.reason)),
        }
    }
    Ok(had_one)
}
