//! What the task of a channel waits for. Every wait can be cancelled, and never ends while there is nothing to wait for.

use std::collections::BTreeMap;
use std::future::{pending, ready};

use ferrymq_channel::{Answer, AskId};
use ferrymq_engine::{Failure, Request};
use ferrymq_runtime::engine_thread::handle::{Asked, Connection, stopping};
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use tokio::time::{Instant, sleep_until};

pub(super) type Requests = Vec<(AskId, Request)>;

/// The requests that the queue manager has not answered.
#[derive(Default)]
pub(super) struct Asks {
    answers: FuturesUnordered<BoxFuture<'static, (AskId, Answer)>>,
    asked: BTreeMap<AskId, Asked>,
}

impl Asks {
    /// Hands the requests to the queue manager together.
    pub(super) async fn start(&mut self, connection: &Connection, requests: Requests) {
        if requests.is_empty() {
            return;
        }
        let (asks, requests): (Vec<_>, Vec<_>) = requests.into_iter().unzip();
        match connection.start_together(requests).await {
            Ok(started) => {
                for (ask, (asked, answer)) in asks.into_iter().zip(started) {
                    self.asked.insert(ask, asked);
                    let answer = answer.map(move |a| (ask, a.unwrap_or(Err(stopping()))));
                    self.answers.push(answer.boxed());
                }
            }
            Err(failure) => asks
                .into_iter()
                .for_each(|ask| self.fail(ask, failure.clone())),
        }
    }

    /// Answers a request without the queue manager.
    pub(super) fn fail(&mut self, ask: AskId, failure: Failure) {
        self.answers.push(ready((ask, Err(failure))).boxed());
    }

    /// An answer that is under way still comes.
    pub(super) fn cancel(&mut self, ask: AskId) {
        self.asked.remove(&ask);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.answers.is_empty()
    }

    pub(super) async fn next(&mut self) -> (AskId, Answer) {
        let Some((ask, answer)) = self.answers.next().await else {
            return pending().await;
        };
        if let Some(asked) = self.asked.remove(&ask) {
            asked.answered();
        }
        (ask, answer)
    }
}

/// Waits for the earliest timer, and removes it.
pub(super) async fn next_timer<T: Ord + Copy>(timers: &mut BTreeMap<T, Instant>) -> T {
    let Some((&timer, &at)) = timers.iter().min_by_key(|(_, at)| **at) else {
        return pending().await;
    };
    sleep_until(at).await;
    timers.remove(&timer);
    timer
}

pub(super) async fn reached(at: Option<Instant>) {
    match at {
        Some(at) => sleep_until(at).await,
        None => pending().await,
    }
}

/// Waits for a future, and removes it.
pub(super) async fn finished<T>(future: &mut Option<BoxFuture<'static, T>>) -> T {
    let Some(running) = future else {
        return pending().await;
    };
    let result = running.await;
    *future = None;
    result
}
