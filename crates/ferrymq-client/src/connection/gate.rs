//! Finds the moment at which a link can be replaced without the application noticing.
//!
//! Work enters through the gate and holds a [`Ticket`] until it ends. A move *arms* the gate. It closes at once if no transaction
//! is open, otherwise when the next one ends, so that a busy application cannot begin another in between. New work then waits,
//! and the link is retired when the last ticket is gone. A get or consumer that only waits for a message holds no ticket.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

use ferrymq_proto::v1::Obstacle;
use ferrymq_types::UnitOfWorkId;

use super::exchanges::Exchanges;
use super::link::Fault;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Work {
    /// Ends without any further action of the application.
    Call,
    /// A unit of work with a put or a message.
    Transaction,
    /// A get that waits for one particular message.
    Reply,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Phase {
    #[default]
    Open,
    Armed,
    Closed,
    Retired,
}

#[derive(Debug, Default)]
struct State {
    phase: Phase,
    calls: usize,
    transactions: usize,
    replies: usize,
    exchanges: Exchanges,
    /// The move does not wait for replies, because they follow the connection.
    leaves_replies: bool,
    /// All open units of work, also the empty ones.
    units: BTreeSet<UnitOfWorkId>,
}

impl State {
    fn count(&mut self, work: Work) -> &mut usize {
        match work {
            Work::Call => &mut self.calls,
            Work::Transaction => &mut self.transactions,
            Work::Reply => &mut self.replies,
        }
    }

    /// What only further calls of the application can end. The gate must be open for those.
    fn unfinished(&mut self) -> Option<Obstacle> {
        let awaits_reply = (self.replies > 0).then_some(Obstacle::Reply);
        let leaves_replies = self.leaves_replies;
        let mut all = awaits_reply.into_iter().chain(self.exchanges.unfinished());
        all.find(|it| !leaves_replies || *it != Obstacle::Reply)
    }

    /// Closes or opens an armed gate after a change.
    fn review(&mut self, transaction_ended: bool) {
        if !matches!(self.phase, Phase::Armed | Phase::Closed) {
            return;
        }
        if self.unfinished().is_some() {
            self.phase = Phase::Armed;
        } else if transaction_ended || self.transactions == 0 {
            self.phase = Phase::Closed;
        }
    }
}

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    changed: Notify,
}

impl Shared {
    async fn until<T>(&self, mut check: impl FnMut(&mut State) -> Option<T>) -> T {
        loop {
            let mut changed = pin!(self.changed.notified());
            changed.as_mut().enable();
            let result = check(&mut self.state.lock());
            match result {
                Some(result) => return result,
                None => changed.await,
            }
        }
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.state.lock();
        let was_open = state.phase == Phase::Open;
        change(&mut state);
        if !was_open {
            self.changed.notify_waiters();
        }
    }
}

/// The gate of one link. That of a link that never moves does nothing.
#[derive(Debug)]
pub(super) struct Gate(Option<Arc<Shared>>);

/// Keeps the link from being retired.
#[derive(Debug)]
pub(super) struct Ticket(Option<(Arc<Shared>, Work)>);

impl Drop for Ticket {
    fn drop(&mut self) {
        if let Some((shared, work)) = &self.0 {
            shared.change(|state| {
                *state.count(*work) -= 1;
                state.review(*work == Work::Transaction);
            });
        }
    }
}

impl Gate {
    pub(super) fn new(is_movable: bool) -> Self {
        Self(is_movable.then(Arc::default))
    }

    /// Waits while the gate is closed. [`Fault::Lost`] means that the work belongs on the next link.
    pub(super) async fn enter(&self, work: Work) -> Result<Ticket, Fault> {
        let Some(shared) = &self.0 else {
            return Ok(Ticket(None));
        };
        let admit = |state: &mut State| match state.phase {
            Phase::Closed => None,
            Phase::Retired => Some(Err(Fault::Lost)),
            Phase::Open | Phase::Armed => {
                *state.count(work) += 1;
                Some(Ok(Ticket(Some((shared.clone(), work)))))
            }
        };
        shared.until(admit).await
    }

    pub(super) fn is_retired(&self) -> bool {
        self.unless_retired(|| ()).is_none()
    }

    pub(super) async fn retired(&self) {
        let retired = |state: &mut State| (state.phase == Phase::Retired).then_some(());
        match &self.0 {
            Some(shared) => shared.until(retired).await,
            None => std::future::pending().await,
        }
    }

    /// Runs `send` before the link is retired, or not at all.
    pub(super) fn unless_retired<T>(&self, send: impl FnOnce() -> T) -> Option<T> {
        let state = self.0.as_ref().map(|shared| shared.state.lock());
        let is_retired = state.as_ref().is_some_and(|it| it.phase == Phase::Retired);
        (!is_retired).then(send)
    }

    /// Records a put or a received message. The caller holds a ticket.
    pub(super) fn note(&self, note: impl FnOnce(&mut Exchanges)) {
        if let Some(shared) = &self.0 {
            note(&mut shared.state.lock().exchanges);
        }
    }

    pub(super) fn unit_begins(&self, id: UnitOfWorkId) {
        if let Some(shared) = &self.0 {
            shared.state.lock().units.insert(id);
        }
    }

    pub(super) fn unit_ended(&self, id: UnitOfWorkId) {
        if let Some(shared) = &self.0 {
            shared.state.lock().units.remove(&id);
        }
    }

    /// Begins a move; `None` for a link that never moves.
    pub(super) fn arm(&self, leaves_replies: bool) -> Option<Armed> {
        let shared = self.0.clone()?;
        shared.change(|state| {
            state.phase = Phase::Armed;
            state.leaves_replies = leaves_replies;
            state.review(false);
        });
        Some(Armed(shared))
    }
}

/// A gate during a move. Dropping this opens the gate, unless the link was retired.
#[derive(Debug)]
pub(super) struct Armed(Arc<Shared>);

impl Armed {
    pub(super) async fn closed(&self) {
        let closed = |state: &mut State| (state.phase == Phase::Closed).then_some(());
        self.0.until(closed).await;
    }

    /// Waits until all work has ended. Returns false if the gate has opened again for a reply or a group.
    pub(super) async fn drained(&self) -> bool {
        let drained = |state: &mut State| {
            if state.phase == Phase::Closed {
                (state.calls + state.transactions == 0).then_some(true)
            } else {
                Some(false)
            }
        };
        self.0.until(drained).await
    }

    /// Why the gate has not closed.
    pub(super) fn obstacle(&self) -> Obstacle {
        let unfinished = self.0.state.lock().unfinished();
        unfinished.unwrap_or(Obstacle::Transaction)
    }

    /// Retires a drained link. Returns its open units of work, in which the application has neither put nor seen anything.
    pub(super) fn retire(self) -> BTreeSet<UnitOfWorkId> {
        let mut state = self.0.state.lock();
        state.phase = Phase::Retired;
        std::mem::take(&mut state.units)
    }
}

impl Drop for Armed {
    fn drop(&mut self) {
        self.0.change(|state| {
            if state.phase != Phase::Retired {
                state.phase = Phase::Open;
            }
        });
    }
}
