//! Lets the consumers of a session go on while its puts wait for room. See [`super::SessionOptions::parks_puts`].

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ferrymq_engine::{Failure, Object, Request};
use tokio::sync::Notify;

use super::{Asked, Session, Slice};

/// During a shorter wait all calls keep their order.
pub(super) const PARK_AFTER: Duration = Duration::from_millis(500);

/// With this many calls parked, a further one holds up the whole session (limit L3). The listener limits their bytes.
const PARKED_MAX: usize = 8192;

/// Puts that wait, and the calls that must follow them. A task sends them while there are any.
#[derive(Debug, Default)]
pub(super) struct Parked {
    calls: Mutex<VecDeque<Asked>>,
    sent: Notify,
}

impl Parked {
    fn calls(&self) -> MutexGuard<'_, VecDeque<Asked>> {
        self.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.calls().is_empty()
    }

    fn is_full(&self) -> bool {
        self.calls().len() >= PARKED_MAX
    }

    /// The calls that may pass the parked ones, and those that may not.
    fn divide(&self, calls: VecDeque<Asked>) -> (VecDeque<Asked>, Vec<Asked>) {
        let (parked, mut passing, mut waiting) = (self.calls(), VecDeque::new(), Vec::new());
        for call in calls {
            if must_wait(&call, parked.iter().chain(&waiting)) {
                waiting.push(call);
            } else {
                passing.push_back(call);
            }
        }
        (passing, waiting)
    }
}

/// Whether `call` is a put, or ends the handle or the unit of work of an `earlier` one.
fn must_wait<'a>(call: &Asked, mut earlier: impl Iterator<Item = &'a Asked>) -> bool {
    match (&call.request, call.unit) {
        (Request::Put(_), _) => true,
        (Request::Close { handle, .. }, _) => earlier.any(
            |it| matches!(&it.request, Request::Put(put) if put.object == Object::Handle(*handle)),
        ),
        (_, Some(unit)) if !unit.adds_work => {
            earlier.any(|it| it.unit.is_some_and(|of| of.id == unit.id))
        }
        _ => false,
    }
}

impl Session {
    /// Sends the calls that do not depend on a waiting put, and parks the others.
    pub(super) async fn park(self: &Arc<Self>, calls: VecDeque<Asked>) -> Result<(), Failure> {
        // These go first: a parked commit must follow the settlements of its unit of work.
        let (mut passing, waiting) = self.parked.divide(calls);
        while let Some(slice) = Slice::first_of(&passing) {
            let permit = self.permit(slice).await?;
            self.send(passing.drain(..slice.calls), permit)?;
        }
        while !waiting.is_empty() && self.parked.is_full() {
            self.parked.sent.notified().await;
        }
        let mut parked = self.parked.calls();
        if parked.is_empty() && !waiting.is_empty() {
            // The task counts as a call, so that an orderly close waits for it.
            self.calls().under_way += 1;
            let session = self.clone();
            tokio::spawn(async move {
                // A failure means that the queue manager stops, which ends the session.
                drop(
                    session
                        .gone
                        .run_until_cancelled(session.send_parked())
                        .await,
                );
            });
        }
        parked.extend(waiting);
        Ok(())
    }

    async fn send_parked(&self) -> Result<(), Failure> {
        let mut next = Slice::first_of(&self.parked.calls());
        while let Some(slice) = next {
            let permit = self.permit(slice).await?;
            let mut parked = self.parked.calls();
            self.send(parked.drain(..slice.calls), permit)?;
            next = Slice::first_of(&parked);
            self.parked.sent.notify_one();
        }
        self.calls().under_way -= 1;
        self.answers.wake();
        Ok(())
    }
}
