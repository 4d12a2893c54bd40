//! The task that replaces a lost link, or one that is asked to move. It ends when the connection is dropped, closed or given up.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::backoff::Backoff;
use super::{Link, Registry, State, homes, watchdog};
use crate::{ClientError, ConnectionError, Connector, Event};

/// The longest pause between two rounds of attempts.
const DELAY_MAX: Duration = Duration::from_secs(5);

/// A link that is lost sooner than this does not reset the backoff.
const STABLE_AFTER: Duration = Duration::from_secs(1);

/// How long the session that a move has left may take to end.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// `MQRC_CONNECTION_QUIESCING` and `MQRC_CONNECTION_STOPPING`: an operator ended this connection.
const STOPPED_BY_OPERATOR: [u32; 2] = [2202, 2203];

pub(super) async fn run(
    connector: Connector,
    mut link: Arc<Link>,
    handles: Arc<Registry>,
    state: watch::Sender<State>,
) {
    let options = connector.options();
    // A connection that the application has closed stays closed.
    let publish = |next: State| {
        state.send_modify(|state| {
            if state.is_ok() {
                *state = next;
            }
        });
    };
    let mut backoff = Backoff::up_to(DELAY_MAX);
    loop {
        let since = Instant::now();
        let next = tokio::select! {
            cause = link.session.ended() => Err(cause),
            cause = watchdog::superseded(&connector, &link) => {
                link.session.abort(&cause);
                Err(cause)
            }
            prepared = homes::next_move(&connector, &link, &handles) => Ok(prepared),
        };
        let cause = match next {
            Err(cause) => cause,
            Ok(prepared) => {
                let new = prepared.complete(&link);
                let old = std::mem::replace(&mut link, new);
                publish(Ok(link.clone()));
                options.report(&Event::Moved {
                    queue_manager: link.queue_manager().to_owned(),
                    address: link.client.address(),
                });
                drop(timeout(CLOSE_TIMEOUT, old.session.finish()).await);
                continue;
            }
        };
        let enabled = connector
            .reconnect_mode(link.origin.candidate())
            .is_enabled();
        if !enabled || STOPPED_BY_OPERATOR.contains(&cause.reason().get()) {
            return publish(Err(cause.into()));
        }
        if since.elapsed() > STABLE_AFTER {
            backoff = Backoff::up_to(DELAY_MAX);
        }
        options.report(&Event::Reconnecting {
            queue_manager: link.queue_manager().to_owned(),
            cause: cause.clone(),
        });
        let lost_epoch = epoch(&link);
        link = match reconnect(&connector, &link, cause, &mut backoff).await {
            Ok(link) => link,
            Err(error) => return publish(Err(error)),
        };
        // A new active replica explains the loss, however short the link's life was.
        if epoch(&link) > lost_epoch {
            backoff = Backoff::up_to(DELAY_MAX);
        }
        link = homes::restore(&connector, link, &handles).await;
        publish(Ok(link.clone()));
        options.report(&Event::Reconnected {
            queue_manager: link.queue_manager().to_owned(),
            address: link.client.address(),
        });
    }
}

fn epoch(link: &Link) -> Option<u64> {
    link.origin.location().map(|location| location.epoch)
}

async fn reconnect(
    connector: &Connector,
    lost: &Link,
    cause: ClientError,
    backoff: &mut Backoff,
) -> State {
    let mut last = ConnectionError::from(cause);
    let rounds = async {
        loop {
            backoff.wait().await;
            let round = Link::establish(connector, Some(&lost.origin));
            match connector.options().paced(round).await {
                Err(ConnectionError::Unavailable(attempts)) if attempts.are_final() => {
                    return Err(ConnectionError::Unavailable(attempts));
                }
                Err(error) => last = error,
                Ok(link) => return Ok(link),
            }
        }
    };
    let after = connector.options().reconnect_timeout;
    let result = timeout(after, rounds).await;
    result.unwrap_or_else(|_| {
        Err(ConnectionError::ReconnectTimedOut {
            after,
            last: Box::new(last),
        })
    })
}
