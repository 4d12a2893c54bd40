//! The answers of one session: the engine's thread leaves them here, the session takes all that are there.

use std::task::Waker;

use ferrymq_engine::{Failure, HandleId, Reply, RequestId};
use ferrymq_types::UnitOfWorkId;
use parking_lot::Mutex;

use crate::conversion::Reading;

/// Which call of a session an answer belongs to, and what kind of answer it has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CallTag {
    pub call_id: u64,
    pub kind: Kind,
    pub unit: Option<CallUnit>,
    pub basis: Option<Basis>,
}

/// What gives a call its authority, for as long as that is not revoked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Basis {
    /// Its own check: it is an open, or a read by name that waits.
    Request(RequestId),
    Handle(HandleId),
    /// It closes this handle, which needs no authority.
    Closing(HandleId),
}

impl CallTag {
    /// For a call outside a unit of work.
    pub const fn new(call_id: u64, kind: Kind) -> Self {
        Self {
            call_id,
            kind,
            unit: None,
            basis: None,
        }
    }
}

/// The unit of work that a call names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CallUnit {
    /// The client's id, not the engine's.
    pub id: UnitOfWorkId,
    /// The call is a put or a join: if it fails, the unit of work is incomplete.
    pub adds_work: bool,
}

/// The kinds of calls.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Begin(UnitOfWorkId),
    /// A put of which only the message id is to be told.
    BriefPut,
    /// A get, and how its data is wanted.
    Get(Reading),
    Open {
        makes_queue: bool,
    },
    Inquire,
    /// A browse through a handle, and how its data is wanted.
    Browse(Reading),
    /// Any call whose reply says all that its answer needs.
    Done,
    /// The next messages of a consumer, and how their data is wanted.
    Consume(Reading),
    /// A unit of work that a consumer needs: nobody waits for that.
    Silent,
}

/// An answer and the call that it belongs to.
pub type Answered = (CallTag, Result<Reply, Failure>);

#[derive(Debug, Default)]
struct State {
    ready: Vec<Answered>,
    waker: Option<Waker>,
}

/// A place for answers. Its bound is that of the calls that a session may have under way.
#[derive(Debug, Default)]
pub struct Answers {
    state: Mutex<State>,
}

impl Answers {
    /// Leaves an answer. Says whether it is the first since the session took some: then [`Answers::wake`] is due.
    pub fn push(&self, tag: CallTag, answer: Result<Reply, Failure>) -> bool {
        let mut state = self.state.lock();
        let first = state.ready.is_empty();
        state.ready.push((tag, answer));
        first
    }

    /// Wakes the session.
    pub fn wake(&self) {
        let waker = self.state.lock().waker.take();
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Takes all answers into `into`, which is empty. If there are none `waker` is woken when there are.
    pub fn take(&self, into: &mut Vec<Answered>, waker: &Waker) {
        let mut state = self.state.lock();
        if !state.ready.is_empty() {
            std::mem::swap(&mut state.ready, into);
            return;
        }
        match &mut state.waker {
            Some(known) => known.clone_from(waker),
            none => *none = Some(waker.clone()),
        }
    }
}
