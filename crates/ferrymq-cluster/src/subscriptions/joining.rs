//! A new member takes no subscription until every other member knows its receiver, and so sends it publications.
//!
//! A row of the homes records that wait, so that it outlasts a restart.

use std::time::Duration;

use ferrymq_engine::{Failure, lacks_receiver};
use ferrymq_types::{HomeChange, HomeKey, HomeState, QueueManagerName, ReasonCode};
use tokio::time::{sleep, timeout};

use super::retained;
use crate::homes::Homes;

/// How long a call waits for the receiver, or for the other members.
const WAIT_MAX: Duration = Duration::from_secs(10);

const RETRY: Duration = Duration::from_secs(1);

fn key(homes: &Homes) -> HomeKey {
    HomeKey::Joining(homes.handle().name().clone())
}

/// The change that precedes a member's first receiver.
pub fn begin(member: &QueueManagerName) -> HomeChange {
    HomeChange::set(
        HomeKey::Joining(member.clone()),
        None,
        member.clone(),
        HomeState::Active,
    )
}

/// Removes the row once all members have confirmed.
pub(super) async fn run(homes: &Homes) {
    let mut views = homes.handle().homes().watch();
    loop {
        if let Some(row) = homes.home_of(&key(homes))
            && homes.handle().objects().uniform_receiver().is_some()
        {
            if confirm(homes).await.is_ok() {
                // The next round repeats a removal that has failed.
                drop(
                    homes
                        .change(vec![HomeChange::remove(key(homes), &row)])
                        .await,
                );
            }
            sleep(RETRY).await;
        } else if views.changed().await.is_err() {
            return;
        }
    }
}

/// 9023 if the member still cannot exchange publications with the others.
pub async fn wait_for_receiver(homes: &Homes) -> Result<(), Failure> {
    let mut views = homes.handle().homes().watch();
    let defined =
        views.wait_for(|view| view.as_ref().is_none_or(|it| !lacks_receiver(it.objects())));
    if timeout(WAIT_MAX, defined).await.is_ok() {
        return Ok(());
    }
    let text = "this member has no cluster receiver yet, so it reaches no other member; try again, or see FMQ9662W in its log";
    Err(Failure::home_unavailable(&key(homes), text))
}

/// 9023 if a new subscription here could miss publications.
pub async fn check(homes: &Homes) -> Result<(), Failure> {
    wait_for_receiver(homes).await?;
    if homes.home_of(&key(homes)).is_none() || homes.handle().objects().clusters.topics.is_empty() {
        return Ok(());
    }
    Box::pin(confirm(homes)).await
}

/// A member answers an exchange only when it has this node's definitions.
async fn confirm(homes: &Homes) -> Result<(), Failure> {
    let members = homes.others();
    let exchanges = Box::pin(retained::exchange_once(homes, &members));
    timeout(WAIT_MAX, exchanges).await.unwrap_or_default();
    let Some(member) = retained::unexchanged(homes).await?.pop() else {
        return Ok(());
    };
    let me = homes.handle().name();
    let text = format!(
        "{me} has joined the cluster, and member {member} has yet to confirm that it sends publications there; check `ferrymq cluster health`, or subscribe on another member"
    );
    Err(Failure::from(ReasonCode::HOME_NOT_AVAILABLE).explained(&text))
}
