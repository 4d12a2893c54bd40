//! Follows the requests of a uniform cluster to move to another member.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use ferrymq_proto::v1::{AwaitMoveRequest, ConfirmArrivalRequest, Move, Obstacle};

use super::gate::Armed;
use super::handle::Reopened;
use super::{Link, Registry};
use crate::connector::Admitted;
use crate::{ClientError, Connector};

/// A connection that ends sooner is never asked to move.
const FIRST_CALL_AFTER: Duration = Duration::from_secs(1);

/// How often the open handles are checked for a change that the queue manager should know.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

const PAUSE_AFTER_ERROR: Duration = Duration::from_secs(5);

/// How long a move waits for a transaction to end, before the queue manager may ask another instance.
const TRANSACTION_WAIT: Duration = Duration::from_secs(10);

/// How long new work is delayed while other work ends.
const DRAIN_TIME_MAX: Duration = Duration::from_secs(2);

/// How long new work is delayed while the session and the handles are opened on the target.
const ARRIVAL_TIME_MAX: Duration = Duration::from_secs(3);

/// Why a connection moves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Balance,
    /// A call needs the target, so only a loss prevents the move.
    Home,
}

/// Why a connection stays.
#[derive(Debug)]
pub(super) enum Declined {
    Obstacle(Obstacle),
    Target(ClientError),
}

impl From<Obstacle> for Declined {
    fn from(obstacle: Obstacle) -> Self {
        Self::Obstacle(obstacle)
    }
}

/// A move that can no longer fail. The old link is idle, and its gate is closed.
pub(super) struct Prepared {
    gate: Armed,
    link: Arc<Link>,
    handles: Reopened,
}

impl Prepared {
    /// Retires the old link and returns the new one.
    pub(super) fn complete(self, old: &Link) -> Arc<Link> {
        old.release(self.gate.retire());
        self.handles.adopt();
        self.link
    }
}

/// Returns when the link is ready to be replaced. If the future is dropped, the connection stays.
pub(super) async fn next_move(connector: &Connector, link: &Link, handles: &Registry) -> Prepared {
    let Some(instance) = link.instance() else {
        return std::future::pending().await;
    };
    let mut report = AwaitMoveRequest {
        queue_manager: link.queue_manager().to_owned(),
        instance: instance.to_owned(),
        ..AwaitMoveRequest::default()
    };
    sleep(FIRST_CALL_AFTER).await;
    loop {
        let obstacle = handles.obstacle();
        report.set_obstacle(obstacle.unwrap_or_default());
        let changed = async {
            while handles.obstacle() == obstacle {
                sleep(CHECK_INTERVAL).await;
            }
        };
        let answer = tokio::select! {
            answer = link.client.await_move(report.clone()) => answer,
            () = changed => continue,
        };
        let request = match answer {
            Ok(answer) => {
                sleep(Duration::from_millis(answer.pause_ms.into())).await;
                answer.r#move
            }
            Err(_) => {
                sleep(PAUSE_AFTER_ERROR).await;
                None
            }
        };
        let Some(request) = request else { continue };
        let preparing = prepare(connector, link, handles, &request, Purpose::Balance);
        let obstacle = match preparing.boxed().await {
            Ok(prepared) => return prepared,
            Err(Declined::Obstacle(obstacle)) => obstacle,
            Err(Declined::Target(error)) => {
                connector.report_failed_move(&request, &error);
                Obstacle::TargetUnusable
            }
        };
        report.declined = request.id;
        report.set_declined_because(obstacle);
    }
}

pub(super) async fn prepare(
    connector: &Connector,
    link: &Link,
    handles: &Registry,
    request: &Move,
    purpose: Purpose,
) -> Result<Prepared, Declined> {
    let leaves_replies = purpose == Purpose::Home && !handles.has_requester();
    let check_handles = || {
        let obstacle = match purpose {
            Purpose::Balance => handles.obstacle(),
            Purpose::Home if leaves_replies && handles.has_requester() => Some(Obstacle::Reply),
            Purpose::Home => handles.loss_on_leaving(link),
        };
        obstacle.map_or(Ok(()), Err)
    };
    check_handles()?;
    let via = link.origin.candidate();
    let admitted = connector.member(via, request).boxed().await;
    let admitted = admitted.map_err(Declined::Target)?;
    let gate = link
        .gate
        .arm(leaves_replies)
        .ok_or(Obstacle::TargetUnusable)?;
    let deadline = Instant::now() + TRANSACTION_WAIT;
    loop {
        if Instant::now() >= deadline || timeout_at(deadline, gate.closed()).await.is_err() {
            return Err(gate.obstacle().into());
        }
        let drained = timeout(DRAIN_TIME_MAX, gate.drained()).await;
        if drained.map_err(|_| Obstacle::ConcurrentWork)? {
            break;
        }
    }
    check_handles()?;
    let arrival = arrive(connector, link, admitted, handles, request, purpose);
    let arrived = timeout(ARRIVAL_TIME_MAX, arrival).await;
    let arrived = arrived.unwrap_or(Err(ClientError::TimedOut(ARRIVAL_TIME_MAX)));
    let (link, handles) = arrived
        .map_err(Declined::Target)?
        .ok_or(Obstacle::TargetFull)?;
    Ok(Prepared {
        gate,
        link,
        handles,
    })
}

/// Opens a session and the handles on the target; `None` if it has enough instances.
async fn arrive(
    connector: &Connector,
    from: &Link,
    admitted: Admitted,
    handles: &Registry,
    request: &Move,
    purpose: Purpose,
) -> Result<Option<(Arc<Link>, Reopened)>, ClientError> {
    let link = Link::open(connector, admitted, None).boxed().await?;
    let arrival = ConfirmArrivalRequest {
        instance: link.instance().unwrap_or_default().to_owned(),
        r#move: Some(request.clone()),
    };
    if purpose == Purpose::Balance && !link.client.confirm_arrival(arrival).await? {
        return Ok(None);
    }
    let reopened = handles.reopen(from, &link).await?;
    Ok(Some((link, reopened)))
}
