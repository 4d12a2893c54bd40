//! Passes a subscription and its backlog to another member. Every step can be repeated after a crash.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_engine::{Failure, SubscriptionExport, request};
use ferrymq_objects::{Action, DeleteKind, KeptKind, KeptName, ObjectKind};
use ferrymq_proto::member_v1::Rows;
use ferrymq_proto::member_v1::topic_call::Question;
use ferrymq_proto::storage::StoredRow as _;
use ferrymq_runtime::engine_thread::handle::{Connection, QueueManagerHandle, unexpected};
use ferrymq_types::{HomeKey, QueueManagerName, QueueName, QueueRow, ReasonCode, mqrccf};
use tokio::time::sleep;

use super::calls::call;
use super::{ask_subscription, find, retained};
use crate::homes::Homes;
use crate::replication::Replication;

const SUBSCRIPTION: ObjectKind = ObjectKind::Kept(KeptKind::Subscription);

/// The engine hears of the end of a session shortly after its listener.
const USERS_POLL: Duration = Duration::from_millis(20);
const USERS_POLLS_MAX: usize = 250;

/// Gives each durable subscription of a member that is to hand over a home there, and the heir its retained publications.
/// Returns what stands against the hand-over.
pub async fn prepare_hand_over(
    replication: &Arc<Replication>,
    handle: &QueueManagerHandle,
    heir: &QueueManagerName,
) -> Vec<String> {
    let (homes, engine) = (Homes::new(replication, handle), handle.connect());
    let Ok(status) = engine.ask(request::TopicStatus).await else {
        return vec![format!("{} does not answer", handle.name())];
    };
    let mut obstacles = Vec::new();
    if !status.retained.is_empty()
        && let Err(failure) = Box::pin(retained::exchange(&homes, heir)).await
    {
        obstacles.push(format!("the retained publications did not reach {heir} ({}); check the channels between the two", failure.reason));
    }
    for subscription in &status.subscriptions {
        let name = subscription.definition.name.as_str();
        if subscription.is_durable
            && let Err(why) = Box::pin(check_movable(&homes, name, heir)).await
        {
            obstacles.push(format!(
                "subscription {name:?} cannot move to {heir}: {why}"
            ));
        }
    }
    obstacles
}

pub(super) async fn check_movable(
    homes: &Homes,
    name: &str,
    heir: &QueueManagerName,
) -> Result<(), String> {
    let (key, failed) = (
        HomeKey::Subscription(name.to_owned()),
        |failure: Failure| failure.reason.to_string(),
    );
    let table = homes.table().unwrap_or_default();
    let is_moving = table
        .get(&key)
        .is_some_and(|home| home.successor().is_some());
    let found = find(&homes.handle().connect(), name)
        .await
        .map_err(failed)?;
    let Some(found) = found.filter(|_| !is_moving) else {
        return Ok(());
    };
    if !found.spans_cluster {
        return Err(
            "its SUBSCOPE, topic or DEST queue ties it to this member; consume its messages and run DELETE SUB".to_owned(),
        );
    }
    match call(homes, heir, Question::Find(name.to_owned())).await {
        Err(failure) if failure.reason == ReasonCode::NO_SUBSCRIPTION => {}
        Err(failure) => return Err(failed(failure)),
        Ok(_) => {
            return Err(
                "that member has one of this name; consume one of the two, and run DELETE SUB"
                    .to_owned(),
            );
        }
    }
    if found.queue.is_some() {
        call(homes, heir, Question::CheckRoom(found.topic.clone()))
            .await
            .map_err(failed)?;
    }
    homes.acquire(&key, false).await.map(drop).map_err(failed)
}

/// Moves a subscription while publications are paused, and both members have had all earlier ones.
pub(crate) async fn hand_over(
    replication: &Arc<Replication>,
    handle: &QueueManagerHandle,
    name: &str,
    heir: &QueueManagerName,
) -> Result<(), Failure> {
    let (homes, engine) = (Homes::new(replication, handle), handle.connect());
    let Some(found) = detach(&engine, name).await? else {
        return Ok(());
    };
    if found.row.object.is_some() {
        let kept = KeptName::new(KeptKind::Subscription, name).map_err(|_| unexpected())?;
        let attributes = handle
            .objects()
            .kept
            .get(&kept)
            .ok_or_else(unexpected)?
            .settings();
        let define = Action::Define {
            kind: SUBSCRIPTION,
            name: name.to_owned(),
            attributes,
            like: None,
            replace: false,
        };
        match Box::pin(replication.queue_managers().alter_anywhere(heir, define)).await {
            // An earlier attempt may have defined it.
            Err(reason) if reason != mqrccf::OBJECT_ALREADY_EXISTS => return Err(reason.into()),
            Ok(()) | Err(_) => {}
        }
    }
    let target = call(&homes, heir, Question::Adopt(rows(&found)))
        .await?
        .queue;
    Box::pin(empty_into(&homes, name, &found, heir, &target)).await
}

pub(super) fn rows(found: &SubscriptionExport) -> Rows {
    let settings = found.queue_settings.iter();
    let queue = found.queue.clone().map(|name| QueueRow {
        name,
        closed: false,
        trigger_used: None,
        faulted: None,
        purge: None,
        definition: Some(settings.map(|(k, v)| (k.to_owned(), v.clone())).collect()),
    });
    Rows {
        subscription: found.row.to_stored(),
        queue: queue.map(|row| row.to_stored()),
    }
}

/// Closes a subscription for as long as `engine` lives, and disconnects its users. `None` if it has ended with them.
pub(super) async fn detach(
    engine: &Connection,
    name: &str,
) -> Result<Option<Box<SubscriptionExport>>, Failure> {
    ask_subscription(engine, request::DetachSubscription(name.to_owned())).await?;
    disconnect_users(engine, name).await
}

pub(super) async fn disconnect_users(
    engine: &Connection,
    name: &str,
) -> Result<Option<Box<SubscriptionExport>>, Failure> {
    for _ in 0..USERS_POLLS_MAX {
        let found = find(engine, name).await?;
        let Some(used) = found.as_ref().filter(|it| !it.users.is_empty()) else {
            return Ok(found);
        };
        for user in &used.users {
            engine.queue_manager().sessions().disconnect(user.0);
        }
        sleep(USERS_POLL).await;
    }
    Err(ReasonCode::SUBSCRIPTION_IN_USE.into())
}

/// Sends the backlog of a detached subscription to the queue `target` of a member, and ends the subscription.
pub(super) async fn empty_into(
    homes: &Homes,
    name: &str,
    found: &SubscriptionExport,
    to: &QueueManagerName,
    target: &str,
) -> Result<(), Failure> {
    let engine = homes.handle().connect();
    if let Some(queue) = found.queue.clone() {
        let (to, target) = (
            to.clone(),
            QueueName::new(target).map_err(|_| unexpected())?,
        );
        engine.ask(request::SendQueue { queue, to, target }).await?;
    }
    engine
        .ask(request::EndEmptySubscription(name.to_owned()))
        .await?;
    if found.row.object.is_some() {
        let (kind, name) = (DeleteKind::Kind(SUBSCRIPTION), name.to_owned());
        let queue_managers = homes.replication().queue_managers();
        Box::pin(queue_managers.alter(homes.handle().name(), Action::Delete { kind, name }))
            .await?;
    }
    Ok(())
}
