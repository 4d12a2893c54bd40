//! Makes the AMQP clients of a member reconnect without a repeated delivery or a lost send.
//!
//! Such a client cannot ask for the outcome of a call, and acknowledges a message only after its application has had it. So its deliveries
//! stop, it acknowledges what it has, and then it is dismissed. All that comes before a move pauses puts, because a listener may need a put.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::Waker;
use std::time::Duration;

use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard};
use tokio::time::{Instant, sleep};

use super::{Entry, Sessions};
use crate::text::shorten;

const POLL: Duration = Duration::from_millis(20);

/// How long a client that is to move may go without an acknowledgement.
pub(crate) const ACKNOWLEDGEMENT_WAIT: Duration = Duration::from_secs(30);

/// The clients that must leave.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Those with a client id, a subscription or an ordered queue on this member.
    Tied,
    All,
}

/// What an evacuation and the listener of one session tell each other.
#[derive(Debug, Default)]
pub(crate) struct Notice(Mutex<NoticeState>);

#[derive(Debug, Default)]
struct NoticeState {
    scope: Option<Scope>,
    answer: Answer,
    waker: Option<Waker>,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Answer {
    #[default]
    Pending,
    Stays,
    Unacknowledged(usize),
}

impl Notice {
    fn state(&self) -> MutexGuard<'_, NoticeState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Calls `respond` with the scope of the current evacuation, and wakes the task when that changes. `respond` returns the deliveries
    /// that the client has yet to acknowledge, or `None` if the client stays.
    pub(crate) fn read(&self, waker: &Waker, respond: impl FnOnce(Option<Scope>) -> Option<usize>) {
        let mut state = self.state();
        let known = state.waker.get_or_insert_with(|| waker.clone());
        known.clone_from(waker);
        state.answer = respond(state.scope).map_or(Answer::Stays, Answer::Unacknowledged);
    }

    fn post(&self, scope: Option<Scope>) -> Answer {
        let mut state = self.state();
        if std::mem::replace(&mut state.scope, scope) != scope {
            state.answer = Answer::Pending;
            state.waker.iter().for_each(Waker::wake_by_ref);
        }
        state.answer
    }
}

/// Deliveries resume when it is dropped.
struct Evacuation<'a> {
    sessions: &'a Sessions,
    scope: Scope,
    patience: Duration,
}

impl Sessions {
    /// Waits while an evacuation keeps AMQP clients out. Keep the result until the session is listed, and can be dismissed.
    pub(crate) async fn enter(&self) -> OwnedRwLockReadGuard<()> {
        self.entrance.clone().read_owned().await
    }

    /// Returns when the AMQP clients in `scope` have left. New ones wait until the result is dropped.
    ///
    /// # Errors
    /// A client makes no progress. The text names it.
    pub(crate) async fn evacuate(&self, scope: Scope) -> Result<OwnedRwLockWriteGuard<()>, String> {
        let _turn = self.evacuating.lock().await;
        let evacuation = Evacuation {
            sessions: self,
            scope,
            patience: ACKNOWLEDGEMENT_WAIT,
        };
        // Until the slowest is ready, all stay connected and can send.
        evacuation.wait(|_| false).await?;
        let entrance = self.entrance.clone().write_owned().await;
        let dismiss = |entry: &Entry| {
            self.dismiss(entry.status.id);
            true
        };
        evacuation.wait(dismiss).await?;
        Ok(entrance)
    }
}

impl Evacuation<'_> {
    /// Waits until all is acknowledged. `on_ready` gets each client that is so far, and returns whether to wait for its end.
    async fn wait(&self, on_ready: impl Fn(&Entry) -> bool) -> Result<(), String> {
        let mut last_changes = BTreeMap::new();
        loop {
            let before = std::mem::take(&mut last_changes);
            for entry in self.sessions.entries() {
                let answer = (entry.dismissal.get()).map(|_| entry.notice.post(Some(self.scope)));
                let messages = match answer {
                    None | Some(Answer::Stays) => continue,
                    Some(Answer::Unacknowledged(0)) if !on_ready(&entry) => continue,
                    Some(Answer::Unacknowledged(messages)) => messages,
                    Some(Answer::Pending) => 0,
                };
                let since = match before.get(&entry.status.id) {
                    Some(&(earlier, since)) if earlier == messages => since,
                    _ => Instant::now(),
                };
                if Instant::now().duration_since(since) >= self.patience {
                    return Err(describe(&entry, messages));
                }
                last_changes.insert(entry.status.id, (messages, since));
            }
            if last_changes.is_empty() {
                return Ok(());
            }
            sleep(POLL).await;
        }
    }
}

impl Drop for Evacuation<'_> {
    fn drop(&mut self) {
        for entry in self.sessions.entries() {
            entry.notice.post(None);
        }
    }
}

fn describe(entry: &Entry, messages: usize) -> String {
    let (id, address) = (entry.status.id, &entry.status.address);
    let application = shorten(&entry.status.application, 100);
    let problem = match messages {
        0 => "does not finish its sends".to_owned(),
        _ => format!(
            "does not acknowledge its messages ({messages}), which a move would deliver again"
        ),
    };
    format!("the AMQP client {application:?} at {address}, CONN({id:016X}), {problem}")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ferrymq_mqsc::ConnectionStatus;
    use futures::FutureExt as _;
    use tokio::time::timeout;

    use super::*;
    use crate::movable::Mobility;
    use crate::sessions::Listed;

    fn client(sessions: &Arc<Sessions>, id: u64) -> Listed {
        let status = ConnectionStatus {
            id,
            application: "billing".to_owned(),
            user: String::new(),
            channel: None,
            address: "host".to_owned(),
        };
        let listed = sessions.list(status, None, Mobility::Unaware);
        assert!(!listed.dismissal().is_cancelled());
        listed
    }

    fn respond(client: &Listed, expected: Option<Scope>, answer: Option<usize>) {
        client.notice().read(Waker::noop(), |scope| {
            assert_eq!(scope, expected);
            answer
        });
    }

    #[tokio::test]
    async fn clients_leave_after_the_last_acknowledgement_and_cannot_return_before_the_move() {
        let (sessions, tied) = (Arc::default(), Some(Scope::Tied));
        let [slow, quick, other] = [1, 2, 3].map(|id| client(&sessions, id));
        let mut evacuation = Box::pin(sessions.evacuate(Scope::Tied));
        for left in (0..5).rev() {
            assert!(timeout(POLL * 3, &mut evacuation).await.is_err());
            assert!(!quick.dismissal().is_cancelled());
            assert!(sessions.enter().now_or_never().is_some());
            respond(&slow, tied, Some(left));
            respond(&quick, tied, Some(0));
            respond(&other, tied, None);
        }
        assert!(timeout(POLL * 3, &mut evacuation).await.is_err());
        let dismissed = [&slow, &quick, &other].map(|it| it.dismissal().is_cancelled());
        assert_eq!(dismissed, [true, true, false]);
        drop((slow, quick));
        let entrance = evacuation.await.expect("all have left");
        assert!(sessions.enter().now_or_never().is_none());
        drop(entrance);
        assert!(sessions.enter().now_or_never().is_some());
    }

    #[tokio::test]
    async fn a_client_that_acknowledges_nothing_is_named_and_goes_on() {
        let sessions = Arc::default();
        let stuck = client(&sessions, 10);
        let evacuation = Evacuation {
            sessions: &sessions,
            scope: Scope::All,
            patience: Duration::ZERO,
        };
        stuck.notice().post(Some(Scope::All));
        respond(&stuck, Some(Scope::All), Some(7));
        let refusal = evacuation
            .wait(|_| false)
            .await
            .expect_err("it has messages");
        drop(evacuation);
        let expected =
            "\"billing\" at host, CONN(000000000000000A), does not acknowledge its messages (7)";
        assert!(refusal.contains(expected), "{refusal}");
        assert!(!stuck.dismissal().is_cancelled());
        respond(&stuck, None, None);
    }
}
