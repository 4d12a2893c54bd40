//! Takes a group connection to the home of a name: the one member of a uniform cluster that serves it.
//!
//! A call that gets 9022 or 9023 has done nothing. It asks the supervisor for a move, or waits for the home, and is repeated.
//! A put leaves a member with a full disk in the same way.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::time::Instant;

use ferrymq_proto::v1::{Move, Obstacle};
use ferrymq_types::ReasonCode;

use super::Registry;
use super::backoff::Backoff;
use super::balancing::{self, Declined, Prepared, Purpose};
use super::link::{Fault, Link};
use crate::connector::home_of;
use crate::{ClientError, Connector};

/// Moves for one call. More mean that other calls of the connection need another member.
const MOVES_MAX: u32 = 5;

/// A call that has run for so long without a refusal had found its home.
const SETTLED_AFTER: Duration = Duration::from_secs(30);

/// For so long after a failed move, puts to a full disk fail at once.
const STAY_TIME: Duration = Duration::from_secs(10);

const DELAY_MAX: Duration = Duration::from_secs(1);

type Request = (Move, oneshot::Sender<Declined>);

/// The moves that the calls of one link ask for.
#[derive(Debug)]
pub(super) struct Requests {
    sender: mpsc::Sender<Request>,
    receiver: Mutex<mpsc::Receiver<Request>>,
    /// When the link last failed to leave a full disk.
    stayed_full: parking_lot::Mutex<Option<Instant>>,
}

impl Default for Requests {
    fn default() -> Self {
        let (sender, receiver) = mpsc::channel(1);
        Self {
            sender,
            receiver: Mutex::new(receiver),
            stayed_full: parking_lot::Mutex::default(),
        }
    }
}

/// Returns when the link is ready to be replaced, for a call or for balancing. A call goes first.
pub(super) async fn next_move(connector: &Connector, link: &Link, handles: &Registry) -> Prepared {
    let mut requests = link.home_requests.receiver.lock().await;
    loop {
        let (home, mut answer) = tokio::select! {
            Some(request) = requests.recv() => request,
            prepared = balancing::next_move(connector, link, handles) => return prepared,
        };
        let result = tokio::select! {
            result = balancing::prepare(connector, link, handles, &home, Purpose::Home).boxed() => result,
            () = answer.closed() => continue,
        };
        match result {
            Ok(prepared) => return prepared,
            Err(declined) => drop(answer.send(declined)),
        }
    }
}

/// Opens the handles after a reconnect, at their home if they have one. Nothing has used `link` yet, so leaving it loses nothing.
pub(super) async fn restore(
    connector: &Connector,
    link: Arc<Link>,
    handles: &Registry,
) -> Arc<Link> {
    if let Some(home) = handles.restore(&link).await
        && link.instance().is_some()
        && let Ok(admitted) = connector
            .member(link.origin.candidate(), &home)
            .boxed()
            .await
        && let Ok(at_home) = Link::open(connector, admitted, None).boxed().await
    {
        let limit = connector.options().connect_timeout;
        drop(tokio::time::timeout(limit, link.session.finish()).await);
        handles.restore(&at_home).await;
        return at_home;
    }
    link
}

/// Returns `None` once the link is replaced or lost.
async fn ask(link: &Link, home: Move) -> Option<Declined> {
    let asking = async {
        let (answer, declined) = oneshot::channel();
        link.home_requests.sender.send((home, answer)).await.ok()?;
        declined.await.ok()
    };
    tokio::select! {
        Some(declined) = asking => Some(declined),
        () = link.gate.retired() => None,
        _ = link.session.ended() => None,
    }
}

/// The attempts of one call to reach a home.
#[derive(Debug, Default)]
pub(super) struct Search(Option<Box<Attempts>>);

/// Who makes a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Seeker {
    /// It waits for a home as long as for a restart.
    Call,
    /// A call in a unit of work that has work, and so cannot move.
    Transaction,
    /// A consumer or handle that has worked before. It waits as long as for a reconnect.
    Established,
}

#[derive(Debug)]
struct Attempts {
    started: Instant,
    latest: Instant,
    backoff: Backoff,
    moves: u32,
    has_stayed: bool,
}

impl Search {
    pub(super) fn may_help(link: &Link, error: &ClientError) -> bool {
        link.instance().is_some()
            && (error.reason() == ReasonCode::HOME_NOT_AVAILABLE || home_of(error).is_some())
    }

    pub(super) const fn has_begun(&self) -> bool {
        self.0.is_some()
    }

    /// `Ok` if the call is to be repeated, on the connection's current link.
    pub(super) async fn retry(
        &mut self,
        link: &Link,
        error: ClientError,
        seeker: Seeker,
    ) -> Result<(), ClientError> {
        if !Self::may_help(link, &error) {
            return Err(error);
        }
        self.0.take_if(|it| it.latest.elapsed() > SETTLED_AFTER);
        let attempts = self.0.get_or_insert_with(|| {
            Box::new(Attempts {
                started: Instant::now(),
                latest: Instant::now(),
                backoff: Backoff::up_to(DELAY_MAX),
                moves: 0,
                has_stayed: false,
            })
        });
        let result = attempts.next(link, error, seeker).boxed().await;
        attempts.latest = Instant::now();
        result
    }

    /// As [`Search::retry`], and `Ok` also if the link is lost.
    pub(super) async fn retry_fault(
        &mut self,
        link: &Link,
        fault: Fault,
        seeker: Seeker,
    ) -> Result<(), ClientError> {
        match fault {
            Fault::Refused(error) => self.retry(link, error, seeker).await,
            Fault::Lost => Ok(()),
        }
    }
}

impl Attempts {
    async fn next(
        &mut self,
        link: &Link,
        mut error: ClientError,
        seeker: Seeker,
    ) -> Result<(), ClientError> {
        if let Some(home) = home_of(&error) {
            let is_full = error.reason() == ReasonCode::STORAGE_MEDIUM_FULL;
            let stayed_full = &link.home_requests.stayed_full;
            if is_full
                && stayed_full
                    .lock()
                    .is_some_and(|at| at.elapsed() < STAY_TIME)
            {
                return Err(error);
            }
            let declined = if seeker == Seeker::Transaction {
                Some(Obstacle::Transaction.into())
            } else if self.moves == MOVES_MAX {
                Some(Obstacle::Binding.into())
            } else {
                ask(link, home).await
            };
            let Some(declined) = declined else {
                self.moves += 1;
                // The members may not agree on a new home yet.
                if self.moves > 1 {
                    self.backoff.wait().await;
                }
                return Ok(());
            };
            if let ClientError::Refused(refusal) = &mut error {
                refusal.text = format!(
                    "{} (this connection cannot move: {})",
                    refusal.text,
                    cause(&declined)
                );
            }
            if is_full {
                *stayed_full.lock() = Some(Instant::now());
                return Err(error);
            }
            if !may_pass(&declined) {
                // A repeated call brings a new or unused name to this member.
                let has_stayed = std::mem::replace(&mut self.has_stayed, true);
                return if has_stayed { Err(error) } else { Ok(()) };
            }
        }
        let options = link.origin.options();
        let limit = match seeker {
            Seeker::Established => options.reconnect_timeout,
            Seeker::Call | Seeker::Transaction => {
                options.restart_timeout.min(options.reconnect_timeout)
            }
        };
        if self.started.elapsed() >= limit {
            return Err(error);
        }
        self.backoff.wait().await;
        Ok(())
    }
}

/// Whether the home seems to be restarting or failing over.
fn may_pass(declined: &Declined) -> bool {
    let passing = [
        ReasonCode::CONNECTION_BROKEN,
        ReasonCode::HOME_NOT_AVAILABLE,
        ReasonCode::HOST_NOT_AVAILABLE,
        ReasonCode::Q_MGR_NOT_AVAILABLE,
        ReasonCode::Q_MGR_QUIESCING,
        ReasonCode::Q_MGR_STOPPING,
        ReasonCode::STANDBY_Q_MGR,
        ReasonCode::STOPPING,
    ];
    matches!(declined, Declined::Target(error) if passing.contains(&error.reason()))
}

fn cause(declined: &Declined) -> String {
    let text = match declined {
        Declined::Target(error) => return error.with_causes(),
        Declined::Obstacle(Obstacle::Transaction | Obstacle::ConcurrentWork) => {
            "a transaction is open"
        }
        Declined::Obstacle(Obstacle::Reply) => "it waits for a reply",
        Declined::Obstacle(Obstacle::Group) => "a message group is unfinished",
        Declined::Obstacle(Obstacle::DynamicQueue) => "it has a dynamic queue open",
        Declined::Obstacle(Obstacle::Subscription) => "it has a non-durable subscription",
        Declined::Obstacle(Obstacle::ExclusiveInput) => "it has a queue open for exclusive input",
        Declined::Obstacle(Obstacle::Browse) => "it is browsing a queue",
        Declined::Obstacle(_) => "it uses a queue of this member",
    };
    text.to_owned()
}
