//! Whether a session can move to another member of a uniform cluster, and the move that it has been asked to make.

use std::collections::BTreeMap;
use std::time::Duration;

use ferrymq_proto::v1::{AwaitMoveRequest, Move, Obstacle};
use ferrymq_types::Timestamp;
use tokio::sync::watch;

/// A client that neither moves nor declines within this time is not listening.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(45);

/// The pause after a failed move. It doubles with each further failure.
const PAUSE_FIRST: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// Hexadecimal digits of `ferrymq-instance`.
const SECRET_LENGTH: usize = 32;

/// What a client has said about itself when it opened its session.
#[derive(Debug, Default)]
pub enum Mobility {
    /// It knows nothing of balancing: an older client, AMQP, REST or plain gRPC.
    #[default]
    Unaware,
    /// It uses the Unix socket.
    Bindings,
    /// It named a queue manager, or may not reconnect to another one.
    Fixed,
    Movable(Box<Movable>),
}

impl Mobility {
    /// Reads the metadata `ferrymq-instance`.
    pub fn of_instance(value: Option<&str>) -> Self {
        match value {
            Some("fixed") => Self::Fixed,
            Some(secret) if secret.len() == SECRET_LENGTH => Self::Movable(Box::new(Movable {
                secret: secret.to_owned(),
                state: watch::Sender::default(),
            })),
            Some(_) | None => Self::Unaware,
        }
    }

    pub fn movable(&self) -> Option<&Movable> {
        match self {
            Self::Movable(movable) => Some(movable),
            Self::Unaware | Self::Bindings | Self::Fixed => None,
        }
    }
}

/// A session whose client follows requests to move.
pub struct Movable {
    secret: String,
    /// Notifies only of new requests and new calls.
    state: watch::Sender<MoveState>,
}

impl std::fmt::Debug for Movable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Movable").finish_non_exhaustive()
    }
}

/// The progress of a session's moves.
#[derive(Debug, Clone, Default)]
pub struct MoveState {
    /// How often the client has called `AwaitMove`.
    calls: u64,
    reported: Obstacle,
    has_exclusive_input: bool,
    reads_at_home: bool,
    request: Option<(Move, Timestamp)>,
    requests: u64,
    /// The moves that it declined, and the cause of the last.
    failures: u32,
    last_failure: Obstacle,
    paused_until: Option<Timestamp>,
    /// Targets that it could not use, and when it may try each again.
    unusable: BTreeMap<String, Timestamp>,
}

impl MoveState {
    /// What keeps it from being asked to move.
    pub fn obstacle(&self) -> Option<Obstacle> {
        if self.reported != Obstacle::Unspecified {
            Some(self.reported)
        } else if self.has_exclusive_input {
            Some(Obstacle::ExclusiveInput)
        } else if self.reads_at_home {
            Some(Obstacle::Binding)
        } else {
            self.paused_until.map(|_| self.last_failure)
        }
    }

    /// The member that it has been asked to move to.
    pub fn target(&self) -> Option<&str> {
        let (request, _) = self.request.as_ref()?;
        Some(&request.queue_manager)
    }

    pub fn can_be_asked(&self) -> bool {
        self.calls > 0 && self.request.is_none() && self.obstacle().is_none()
    }

    pub fn can_use(&self, target: &str) -> bool {
        !self.unusable.contains_key(target)
    }

    pub fn has_exclusive_input(&self) -> bool {
        self.has_exclusive_input
    }

    pub fn reads_at_home(&self) -> bool {
        self.reads_at_home
    }

    pub fn failures(&self) -> u32 {
        self.failures
    }

    /// Why the last move failed, while that may still apply.
    pub fn recent_failure(&self) -> Option<Obstacle> {
        let is_unfinished = matches!(
            self.last_failure,
            Obstacle::Transaction | Obstacle::Reply | Obstacle::Group
        );
        if is_unfinished && self.request.is_some() {
            return Some(self.last_failure);
        }
        (!self.unusable.is_empty()).then_some(Obstacle::TargetUnusable)
    }

    /// When a move is next tried, after a failure.
    pub fn next_attempt(&self) -> Option<Timestamp> {
        self.paused_until
            .or_else(|| self.unusable.values().min().copied())
    }

    fn fail(&mut self, cause: Obstacle, now: Timestamp) {
        let Some((request, _)) = self.request.take() else {
            return;
        };
        if cause == Obstacle::TargetFull {
            return;
        }
        let pause = PAUSE_FIRST.saturating_mul(2u32.saturating_pow(self.failures));
        let until = now.saturating_add(pause.min(PAUSE_MAX));
        self.failures = self.failures.saturating_add(1);
        self.last_failure = cause;
        match cause {
            Obstacle::TargetUnusable => drop(self.unusable.insert(request.queue_manager, until)),
            // Waiting for the end of this work costs the application nothing.
            Obstacle::Transaction | Obstacle::Reply | Obstacle::Group => {}
            _ => self.paused_until = Some(until),
        }
    }

    fn expire(&mut self, now: Timestamp) {
        let is_late = |(_, asked): &(Move, Timestamp)| now.since(*asked) > ANSWER_TIMEOUT;
        if self.request.as_ref().is_some_and(is_late) {
            self.fail(Obstacle::Unspecified, now);
        }
        self.paused_until.take_if(|until| *until <= now);
        self.unusable.retain(|_, until| *until > now);
    }
}

impl Movable {
    pub(crate) fn has_secret(&self, secret: &str) -> bool {
        // In constant time.
        let pairs = self.secret.bytes().zip(secret.bytes());
        secret.len() == SECRET_LENGTH && pairs.fold(0, |differ, (a, b)| differ | (a ^ b)) == 0
    }

    pub(crate) fn secret_hash(&self, hasher: &impl std::hash::BuildHasher) -> u64 {
        hasher.hash_one(self.secret.as_str())
    }

    fn update(&self, change: impl FnOnce(&mut MoveState)) {
        self.state.send_if_modified(|state| {
            change(state);
            false
        });
    }

    pub fn state(&self, now: Timestamp) -> MoveState {
        self.update(|state| state.expire(now));
        self.state.borrow().clone()
    }

    /// Whether one of its queues is open for exclusive input, which a queue's definition can cause without the client's knowledge.
    pub fn set_exclusive_input(&self, is_exclusive: bool) {
        self.update(|state| state.has_exclusive_input = is_exclusive);
    }

    /// Whether it has read an ordered queue whose home is here. After a move it would come back.
    pub fn set_reads_at_home(&self, reads: bool) {
        self.update(|state| state.reads_at_home = reads);
    }

    /// Asks the client to move. The id of `request` is set here.
    pub fn ask(&self, request: Move, now: Timestamp) {
        self.state.send_modify(|state| {
            state.requests += 1;
            let id = state.requests;
            state.request = Some((Move { id, ..request }, now));
        });
    }

    /// Takes a client's report, and waits until it is asked to move; `None` if a later call has replaced this one.
    pub async fn await_move(&self, report: &AwaitMoveRequest, now: Timestamp) -> Option<Move> {
        let mut call = 0;
        self.state.send_modify(|state| {
            state.calls += 1;
            call = state.calls;
            state.reported = report.obstacle();
            if matches!(&state.request, Some((request, _)) if request.id == report.declined) {
                state.fail(report.declined_because(), now);
            }
        });
        let mut changes = self.state.subscribe();
        let state = changes.wait_for(|state| state.request.is_some() || state.calls != call);
        let request = state.await.ok()?.request.clone();
        request.map(|(request, _)| request)
    }
}
