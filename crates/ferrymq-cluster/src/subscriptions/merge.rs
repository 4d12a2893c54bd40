//! Finds homes for the subscriptions that a member had before an upgrade or a join, and merges those that exist twice.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ferrymq_engine::{Failure, SubscriptionExport, request};
use ferrymq_proto::member_v1::topic_call::Question;
use ferrymq_runtime::engine_thread::handle::Connection;
use ferrymq_types::{HomeChange, HomeKey, HomeState, QueueManagerName, ReasonCode};
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use super::calls::call;
use super::transfer::{check_movable, detach, disconnect_users, empty_into, rows};
use super::{check_arrived, find, repeats, retained};
use crate::homes::Homes;

/// How often a member looks for such subscriptions, and for members that lack its retained publications.
const REVIEW: Duration = Duration::from_secs(3);

/// A move pauses publishers, so one that has failed is repeated only after so many reviews.
const REVIEWS_PER_MOVE: u32 = 20;

/// How long a merge waits for those of other members, and how often it asks.
const TURN_MAX: Duration = Duration::from_secs(10);
const TURN_POLL: Duration = Duration::from_millis(100);

pub(super) async fn run(homes: &Homes) {
    let (engine, mut view) = (homes.handle().connect(), homes.handle().homes().watch());
    let (mut conflicts, mut round) = (BTreeSet::new(), 0);
    // A copy stays closed to publications while its connection lives, so that it collects no repeats while its subscribers finish.
    let mut closed = BTreeMap::new();
    while view.wait_for(Option::is_some).await.is_ok() {
        if let Ok(strays) = engine.ask(request::StraySubscriptions).await {
            conflicts.retain(|name| strays.contains(name));
            let mut earlier = std::mem::take(&mut closed);
            for name in strays {
                let own = earlier
                    .remove(&name)
                    .unwrap_or_else(|| homes.handle().connect());
                let Err(failure) = Box::pin(settle(homes, &own, &name, round == 0)).await else {
                    continue;
                };
                if failure.reason == ReasonCode::SUBSCRIPTION_IN_USE {
                    closed.insert(name.clone(), own);
                }
                let qmgr = homes.handle().name();
                debug!(%qmgr, "subscription {name:?} has no home here yet: {}", failure.reason);
                if failure.reason == ReasonCode::SUB_ALREADY_EXISTS
                    && conflicts.insert(name.clone())
                {
                    warn!(id = "FMQ9723W", %qmgr, "subscription {name:?} also exists on another member, with other attributes. Both get publications, but applications resume only the other; define this one under a new name");
                }
            }
        }
        Box::pin(share_retained(homes)).await;
        round = (round + 1) % REVIEWS_PER_MOVE;
        sleep(REVIEW).await;
        if view.borrow().is_none() {
            closed.clear();
        }
    }
}

/// A suspended member is left alone, so that its channels run dry.
async fn share_retained(homes: &Homes) {
    let (mut members, objects) = (homes.others(), homes.handle().objects());
    members.retain(|it| {
        homes.is_up(it)
            && objects
                .uniform_peers()
                .any(|peer| peer.queue_manager == *it && !peer.is_suspended)
    });
    if objects.attributes.suspended.is_empty() {
        retained::exchange_once(homes, &members).await;
    }
}

pub(super) fn home_of(homes: &Homes, key: &HomeKey) -> Option<QueueManagerName> {
    Some(homes.table()?.get(key)?.member().clone())
}

async fn settle(
    homes: &Homes,
    engine: &Connection,
    name: &str,
    may_move: bool,
) -> Result<(), Failure> {
    let key = HomeKey::Subscription(name.to_owned());
    let Some(found) = find(engine, name).await? else {
        return Ok(());
    };
    match homes.home_of(&key) {
        None => Box::pin(choose_home(homes, name, &found)).await?,
        Some(home) if home.successor().is_some() => return Ok(()),
        Some(_) => {}
    }
    match homes.acquire(&key, false).await.map(drop) {
        Err(failure) if failure.reason == ReasonCode::HOME_ELSEWHERE => {
            let home = home_of(homes, &key).filter(|home| home != homes.handle().name());
            Box::pin(merge(homes, engine, name, &found, &home.ok_or(failure)?)).await
        }
        Ok(()) if may_move => Box::pin(join_client(homes, name, &found)).await,
        acquired => acquired,
    }
}

/// One connection must reach all its subscriptions, so copies meet on one member: that of their client id, or the default home.
async fn choose_home(homes: &Homes, name: &str, found: &SubscriptionExport) -> Result<(), Failure> {
    let (key, me) = (
        HomeKey::Subscription(name.to_owned()),
        homes.handle().name(),
    );
    let preferred = match found.client_id.clone().map(HomeKey::ClientId) {
        Some(client) => {
            homes.ensure(&client, false).await?;
            home_of(homes, &client).ok_or(ReasonCode::HOME_NOT_AVAILABLE)?
        }
        None => homes.default_home().await?,
    };
    if preferred != *me
        && homes.is_up(&preferred)
        && call(homes, &preferred, Question::Find(name.to_owned()))
            .await
            .is_ok()
    {
        homes
            .change(vec![HomeChange::set(
                key,
                None,
                preferred,
                HomeState::Active,
            )])
            .await?;
    }
    Ok(())
}

/// Begins to move a subscription to the member that serves its client id.
async fn join_client(homes: &Homes, name: &str, found: &SubscriptionExport) -> Result<(), Failure> {
    let (key, me) = (
        HomeKey::Subscription(name.to_owned()),
        homes.handle().name(),
    );
    let to = found
        .client_id
        .clone()
        .and_then(|id| home_of(homes, &HomeKey::ClientId(id)));
    if let Some(to) = to.filter(|to| to != me)
        && homes.others().iter().all(|it| homes.is_up(it))
        && check_movable(homes, name, &to).await.is_ok()
        && let Some(seen) = homes.home_of(&key).filter(|it| it.is_active_on(me))
    {
        let _entrance = if found.users.is_empty() {
            None
        } else {
            let users = found.users.iter().map(|it| it.0).collect();
            let evacuated = homes.handle().sessions().evacuate(users).await;
            Some(evacuated.map_err(|why| Failure::home_unavailable(&key, &why))?)
        };
        homes
            .change(vec![HomeChange::set(
                key,
                Some(&seen),
                me.clone(),
                HomeState::Paused(to),
            )])
            .await?;
    }
    Ok(())
}

async fn merge(
    homes: &Homes,
    engine: &Connection,
    name: &str,
    found: &SubscriptionExport,
    home: &QueueManagerName,
) -> Result<(), Failure> {
    let qmgr = homes.handle().name();
    if !found.is_durable {
        return disconnect_users(engine, name).await.map(drop);
    }
    let target = match call(homes, home, Question::Match(rows(found))).await {
        Err(failure)
            if failure.reason == ReasonCode::SUB_ALREADY_EXISTS && found.row.object.is_none() =>
        {
            let new = format!("{name}@{qmgr}");
            disconnect_users(engine, name).await?;
            engine
                .ask(request::RenameSubscription(name.to_owned(), new.clone()))
                .await?;
            warn!(id = "FMQ9722W", %qmgr, "subscription {name:?} is now called {new:?} and keeps its messages, because the one on member {home} has another topic, selector, destination or owner. Resume it under the new name, or run DELETE SUB");
            return Ok(());
        }
        matched => matched?.queue,
    };
    // What is on its way here may be older than the subscription at the home.
    check_arrived(homes).await?;
    detach(engine, name).await?;
    timeout(TURN_MAX, Box::pin(wait_for_turn(homes, found)))
        .await
        .unwrap_or_default();
    let repeats = Box::pin(repeats::find(homes, found, home, &target)).await?;
    let dropped = repeats.len();
    engine
        .ask(request::DropRepeats(name.to_owned(), repeats))
        .await?;
    if let Some(found) = find(engine, name).await? {
        empty_into(homes, name, &found, home, &target).await?;
        let moved = found.depth;
        warn!(id = "FMQ9721W", %qmgr, "subscription {name:?} also existed on member {home}, and was merged into that one. Messages moved: {moved}; dropped because {home} holds the same publication: {dropped}. A moved one may repeat a publication that was consumed on another member or, with JMS or DESTCORL, one that {home} holds under another id");
    }
    Ok(())
}

/// Copies merge in the order of their members' names, so that each is compared with the messages of the earlier ones too.
async fn wait_for_turn(homes: &Homes, found: &SubscriptionExport) {
    for member in homes.others() {
        while member < *homes.handle().name()
            && call(homes, &member, Question::Match(rows(found)))
                .await
                .is_err_and(|failure| failure.reason == ReasonCode::HOME_ELSEWHERE)
        {
            sleep(TURN_POLL).await;
        }
    }
}
