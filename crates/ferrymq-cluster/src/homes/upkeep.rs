//! Removes the homes that a member no longer needs, and completes those that were left half changed.

use std::time::Duration;

use ferrymq_engine::{Failure, HomeUse, InputUse, request};
use ferrymq_objects::{DefaultInputUse, Queue};
use ferrymq_runtime::engine_thread::handle::stopping;
use ferrymq_runtime::home_view::HomeView;
use ferrymq_types::{Home, HomeChange, HomeKey, HomeState};
use tokio::task::coop::consume_budget;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::debug;

use super::Homes;
use super::uses::{PAGE, local_uses};

/// Until its home is removed, an unused name depends on that member being up.
const INTERVAL: Duration = Duration::from_secs(15);

/// Runs until it is dropped.
pub async fn run(homes: Homes) {
    let mut views = homes.handle.homes().watch();
    while views.wait_for(Option::is_some).await.is_ok() {
        claim_open_queues(&homes).await;
        let settled = homes.handle.homes().index();
        sleep(INTERVAL).await;
        if let Err(failure) = sweep(&homes, settled).await {
            debug!(qmgr = %homes.handle.name(), "unused homes stay for now: {}", failure.reason);
        }
    }
}

/// Exclusive input may be older than the cluster's homes, or than the membership.
async fn claim_open_queues(homes: &Homes) {
    let Ok(open) = homes.handle.connect().ask(request::OpenQueues).await else {
        return;
    };
    for (_, queue, options) in open {
        consume_budget().await;
        if options.input == Some(InputUse::Exclusive)
            && homes.handle.objects().has_input_home(&queue)
        {
            // The next round tries again.
            drop(homes.acquire(&HomeKey::Input(queue), false).await);
        }
    }
}

/// Reviews the member's rows up to the revision `settled`. A removal takes two passes: one closes the name, the next finds it unused.
pub async fn sweep(homes: &Homes, settled: u64) -> Result<(), Failure> {
    for _ in 0..2 {
        // A successor of this replica may not know a later row.
        let index = homes.handle.homes().index();
        let Some(view) = homes.handle.homes().view() else {
            break;
        };
        let (table, me) = (view.table().clone(), homes.handle.name().clone());
        let list = move || {
            let mut own = Vec::new();
            for (key, home) in table.iter() {
                let is_active = *home.state() == HomeState::Active;
                let is_due = home.revision() <= if is_active { settled } else { index };
                if is_due && *home.member() == me && home.successor().is_none() {
                    own.push((key, home.clone()));
                }
            }
            Vec::from_iter(own.chunks(PAGE).map(<[_]>::to_vec))
        };
        let pages: Vec<Vec<(HomeKey, Home)>> =
            spawn_blocking(list).await.map_err(|_| stopping())?;
        let mut changes = Vec::new();
        for page in pages {
            let keys: Vec<HomeKey> = page.iter().map(|(key, _)| key.clone()).collect();
            let uses = local_uses(&homes.handle, keys).await?;
            for ((key, home), found) in page.iter().zip(uses) {
                changes.extend(review(&view, key, home, found));
            }
        }
        if changes.is_empty() {
            break;
        }
        homes.change_in_batches(changes).await?;
    }
    Ok(())
}

fn review(view: &HomeView, key: &HomeKey, home: &Home, found: HomeUse) -> Option<HomeChange> {
    let to = |state| HomeChange::set(key.clone(), Some(home), home.member().clone(), state);
    let removal = || HomeChange::remove(key.clone(), home);
    let (is_needed, closed) = match key {
        HomeKey::Queue(name) if !view.ordered().contains(name) => return Some(removal()),
        HomeKey::Queue(_) => (true, HomeState::Releasing),
        HomeKey::Input(name) if !view.objects().has_input_home(name) => return Some(removal()),
        HomeKey::Input(name) => {
            // With its row, the next exclusive open needs no answer from the other members.
            let is_usual = matches!(
                view.objects().queue(name),
                Some(Queue::Local(q)) if q.default_input_use == DefaultInputUse::Exclusive
            );
            let is_kept = is_usual && *home.state() != HomeState::Claiming;
            (is_kept || found == HomeUse::Exclusive, HomeState::Claiming)
        }
        HomeKey::Subscription(_) | HomeKey::ClientId(_) => {
            (found != HomeUse::Unused, HomeState::Releasing)
        }
        _ => return None,
    };
    if is_needed {
        (*home.state() == HomeState::Releasing).then(|| to(HomeState::Active))
    } else if *home.state() == closed {
        Some(removal())
    } else {
        Some(to(closed))
    }
}
