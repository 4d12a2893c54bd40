//! Moves an ordered queue, a subscription or a client id from its home to another member of the uniform cluster.
//!
//! The row of the name says which step is next, so the home goes on after any crash:
//! 1. `Paused`: every member stops its puts for the name, and delivers what is on its way. If that fails, the name stays.
//! 2. `Moving`: the home sends the messages. From here on there is no way back, because it would reorder them.
//! 3. `Active` on the other member.

pub mod calls;
pub mod outcomes;

use std::collections::BTreeMap;
use std::time::Duration;

use ferrymq_engine::{Failure, HomeUse, QueueStatistics, request};
use ferrymq_objects::HomeTable;
use ferrymq_proto::member_v1::{Flush, Prepare};
use ferrymq_runtime::sessions::Entry;
use ferrymq_types::{
    Home, HomeChange, HomeKey, HomeState, QueueManagerName, QueueName, ReasonCode,
};
use futures::future::{BoxFuture, join_all};
use tokio::time::{Instant, sleep, timeout};
use tracing::info;

use crate::homes::Homes;
use crate::homes::uses::{PAGE, local_uses};
use crate::subscriptions;

/// How often a failed step is repeated, and queues without a home are checked for messages.
const INTERVAL: Duration = Duration::from_secs(1);

/// After this time the successor ends a pause that the home has not ended.
const PAUSE_MAX: Duration = Duration::from_secs(12);

/// After this time the sending of a name starts again, with the current row.
const SEND_MAX: Duration = Duration::from_secs(30);

const SENT_AT_ONCE: usize = 16;

pub type Row = (HomeKey, Home);

/// The rows that fit, of names that a member must pass on before it leaves.
pub fn rows(homes: &Homes, fits: impl Fn(&Home) -> bool) -> Vec<Row> {
    rows_of(&homes.table().unwrap_or_default(), fits)
}

/// As [`rows`], of those that have a successor. It does not pass the others.
fn moving_rows(homes: &Homes, fits: impl Fn(&Home) -> bool) -> Vec<Row> {
    let view = homes.handle().homes().view();
    view.map(|it| rows_of(it.moving(), fits))
        .unwrap_or_default()
}

fn rows_of(table: &HomeTable, fits: impl Fn(&Home) -> bool) -> Vec<Row> {
    let found = table.iter().filter(|(key, home)| {
        matches!(
            key,
            HomeKey::Queue(_) | HomeKey::Subscription(_) | HomeKey::ClientId(_)
        ) && fits(home)
    });
    found.map(|(key, home)| (key, home.clone())).collect()
}

fn is_paused(home: &Home) -> bool {
    matches!(home.state(), HomeState::Paused(_))
}

fn with_state((key, home): &Row, state: HomeState) -> HomeChange {
    HomeChange::set(key.clone(), Some(home), home.member().clone(), state)
}

/// A failure as a sentence for an operator.
pub fn cause(failure: Failure) -> String {
    let reason = failure.reason;
    match (failure.object, failure.explanation) {
        (_, Some(text)) => text,
        (Some(object), None) => format!("{object}: {reason}"),
        (None, None) => reason.to_string(),
    }
}

/// Carries out the moves from this member, until it is dropped.
pub async fn run(homes: Homes) {
    let (me, mut views) = (homes.handle().name(), homes.handle().homes().watch());
    let (mut incoming, mut since, mut logged) = (Vec::new(), Instant::now(), None);
    loop {
        let has_homeless =
            (views.borrow_and_update().as_ref()).is_some_and(|it| it.has_homeless_queue());
        let paused = moving_rows(&homes, |it| is_paused(it) && it.successor() == Some(me));
        if paused != incoming {
            (incoming, since) = (paused, Instant::now());
        }
        let overdue = if since.elapsed() >= PAUSE_MAX {
            &incoming[..]
        } else {
            &[]
        };
        let failure = advance(&homes, overdue).await.err();
        if let Some(new) = failure.clone().filter(|_| failure != logged) {
            info!(id = "FMQ9711I", qmgr = %me, "a name cannot move to another member now: {}", cause(new));
        }
        logged = failure;
        tokio::select! {
            changed = views.changed() => if changed.is_err() { return },
            () = sleep(INTERVAL), if has_homeless || logged.is_some() || !incoming.is_empty() => {}
        }
    }
}

fn advance<'a>(homes: &'a Homes, overdue: &'a [Row]) -> BoxFuture<'a, Result<(), Failure>> {
    Box::pin(async move {
        let undone = Vec::from_iter(overdue.iter().map(|row| with_state(row, HomeState::Active)));
        homes.change_in_batches(undone).await?;
        let paused = end_pause(homes).await;
        send_all(homes).await?;
        claim_backlogs(homes).await?;
        paused
    })
}

/// An ordered queue gets messages without a home from a channel or a subscription, or has them from before it needed one.
async fn claim_backlogs(homes: &Homes) -> Result<(), Failure> {
    let view = homes.handle().homes().view();
    let Some(view) = view.filter(|it| it.has_homeless_queue()) else {
        return Ok(());
    };
    let mut names = view.ordered().iter();
    while names.len() > 0 {
        let mut keys = Vec::new();
        for name in names.by_ref().take(PAGE) {
            if view.table().of_queue(name).is_none() {
                keys.push(HomeKey::Queue(name.clone()));
            }
        }
        let uses = local_uses(homes.handle(), keys.clone()).await?;
        for (key, found) in keys.iter().zip(uses) {
            if found != HomeUse::Unused {
                homes.ensure(key, false).await?;
            }
        }
    }
    Ok(())
}

/// Begins to move every name of this member to `heir`. [`run`] completes it.
pub async fn begin(homes: &Homes, heir: &QueueManagerName) -> Result<(), Failure> {
    claim_backlogs(homes).await?;
    let me = homes.handle().name();
    let own = rows(homes, |it| it.member() == me && it.successor().is_none());
    let changes = Vec::from_iter(
        own.iter()
            .map(|row| with_state(row, HomeState::Paused(heir.clone()))),
    );
    homes.change_in_batches(changes).await?;
    end_pause(homes).await
}

/// Takes the paused names of this member to the next step, or back.
async fn end_pause(homes: &Homes) -> Result<(), Failure> {
    let me = homes.handle().name();
    let paused = moving_rows(homes, |it| it.member() == me && is_paused(it));
    let Some(index) = paused.iter().map(|(_, home)| home.revision()).max() else {
        return Ok(());
    };
    let fits = paused
        .iter()
        .filter_map(|it| it.1.successor())
        .try_for_each(|heir| check_channel(homes, heir));
    let flushed = match fits {
        Ok(()) => flush_members(homes, index).await,
        refused => refused,
    };
    let flushed = flushed.and(Box::pin(check_evacuated(homes, &paused)).await);
    let changes = Vec::from_iter(paused.iter().map(|row| {
        let heir = row.1.successor().filter(|_| flushed.is_ok()).cloned();
        with_state(row, heir.map_or(HomeState::Active, HomeState::Moving))
    }));
    homes.change_in_batches(changes).await?;
    flushed
}

/// Fails if an AMQP client has begun to use a name since the evacuation, and dismisses it. Puts must not wait for its acknowledgements.
async fn check_evacuated(homes: &Homes, paused: &[Row]) -> Result<(), Failure> {
    let (sessions, engine) = (homes.handle().sessions(), homes.handle().connect());
    let (clients, mut result) = (sessions.by_client_id(), Ok(()));
    for (key, _) in paused {
        let users = match key {
            HomeKey::ClientId(id) => Vec::from_iter(clients.get(id).copied()),
            HomeKey::Subscription(name) => {
                let found = subscriptions::find(&engine, name).await?;
                Vec::from_iter(found.iter().flat_map(|it| &it.users).map(|user| user.0))
            }
            _ => continue,
        };
        for user in users {
            if sessions.with_id(user).is_some_and(|it| it.winds_down()) {
                sessions.dismiss(user);
                result = Err(Failure::home_unavailable(
                    key,
                    &format!("an AMQP client still uses {key}"),
                ));
            }
        }
    }
    result
}

/// 2218 if the channel to `heir` would dead-letter a long message.
pub fn check_channel(homes: &Homes, heir: &QueueManagerName) -> Result<(), Failure> {
    let objects = homes.handle().objects();
    let needed = objects.attributes.max_message_length;
    let narrow = objects.uniform_peers().find(|it| {
        it.queue_manager == *heir && (1..needed).contains(&it.channel.base.max_message_length)
    });
    narrow.map_or(Ok(()), |peer| {
        let channel = peer.channel_name();
        let text = format!(
            "channel {channel} on {heir} does not take every message; raise its MAXMSGL to {needed}"
        );
        Err(Failure::from(ReasonCode::MSG_TOO_BIG_FOR_CHANNEL).explained(&text))
    })
}

async fn flush_members(homes: &Homes, index: u64) -> Result<(), Failure> {
    let mut members = homes.others();
    members.push(homes.handle().name().clone());
    // A publication may pass one member on its way to an ordered queue.
    for _ in 0..2 {
        let answers = homes
            .replication()
            .ask_members(&members, index, &Flush {})
            .await;
        for (member, answer) in members.iter().zip(answers) {
            answer.map_err(|failure| match failure.reason {
                ReasonCode::Q_MGR_NOT_AVAILABLE => failure.explained(&format!(
                    "{member} does not answer, or a unit of work on the name stays open there; see DISPLAY CONN(*) and `ferrymq xa list` on {member}"
                )),
                _ => failure,
            })?;
        }
    }
    Ok(())
}

async fn send_all(homes: &Homes) -> Result<(), Failure> {
    let me = homes.handle().name();
    let moving = moving_rows(homes, |it| {
        it.member() == me && matches!(it.state(), HomeState::Moving(_))
    });
    let (mut changes, mut result) = (Vec::new(), Ok(()));
    for some in moving.chunks(SENT_AT_ONCE) {
        let sending = Vec::from_iter(some.iter().map(|row| timeout(SEND_MAX, send(homes, row))));
        for ((key, home), sent) in some.iter().zip(join_all(sending).await) {
            let slow = || Failure::home_unavailable(key, &format!("{key} is still being sent"));
            match sent.unwrap_or_else(|_| Err(slow())) {
                Ok(to) => {
                    info!(id = "FMQ9710I", qmgr = %me, "{to} now serves {key}");
                    changes.push(HomeChange::set(
                        key.clone(),
                        Some(home),
                        to,
                        HomeState::Active,
                    ));
                }
                Err(failure) => result = Err(failure),
            }
        }
    }
    if !changes.is_empty() {
        ferrymq_store::crash_point("moving.before_switch");
    }
    homes.change_in_batches(changes).await?;
    result
}

/// Sends what this member holds for a name, and returns its next home.
fn send<'a>(
    homes: &'a Homes,
    (key, home): &'a Row,
) -> BoxFuture<'a, Result<QueueManagerName, Failure>> {
    Box::pin(async move {
        let (handle, replication) = (homes.handle(), homes.replication());
        let Some(heir) = home.successor().filter(|it| homes.others().contains(*it)) else {
            return Ok(handle.name().clone());
        };
        // Until it has this row, it would send the messages back.
        replication
            .ask_member(heir, home.revision(), &Prepare::default())
            .await?;
        match key {
            HomeKey::Queue(name) if handle.objects().queue(name).is_some() => {
                send_queue(homes, name, heir).await?
            }
            HomeKey::Subscription(name) => {
                Box::pin(subscriptions::hand_over(replication, handle, name, heir)).await?;
            }
            _ => {}
        }
        Ok(heir.clone())
    })
}

/// Sends the messages of a queue to the queue of that name on `heir`.
pub async fn send_queue(
    homes: &Homes,
    name: &QueueName,
    heir: &QueueManagerName,
) -> Result<(), Failure> {
    let request = request::SendQueue {
        queue: name.clone(),
        to: heir.clone(),
        target: name.clone(),
    };
    let engine = homes.handle().connect();
    engine.ask(request).await
}

/// The queues of this member that hold messages.
pub async fn filled_queues(homes: &Homes) -> Result<BTreeMap<QueueName, QueueStatistics>, Failure> {
    let request = request::QueueStatistics {
        beginning: String::new(),
    };
    let mut queues = homes.handle().connect().ask(request).await?;
    queues.retain(|_, it| it.depth > 0);
    Ok(queues)
}

/// Cuts the connections of a kind, so that their clients reconnect.
pub fn disconnect(homes: &Homes, fits: impl Fn(&Entry) -> bool) {
    let sessions = homes.handle().sessions();
    for session in sessions.entries() {
        if fits(&session) {
            sessions.dismiss(session.status().id);
        }
    }
}
