//! Makes the AMQP clients of a member reconnect without a repeated delivery or a lost send.
//!
//! Such a client cannot ask for the outcome of a call, and acknowledges a message only after its application has had it. So its deliveries
//! stop, it acknowledges what it has, and then it is dismissed. All that comes before a move pauses puts, because a listener may need a put.

use std::collections::{BTreeMap, BTreeSet};
use std::task::Waker;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard};
use tokio::time::{Instant, sleep};

use super::{Entry, Sessions};
use crate::text::shorten;

const POLL: Duration = Duration::from_millis(20);

/// How long a client that is to move may go without an acknowledgement.
pub const ACKNOWLEDGEMENT_WAIT: Duration = Duration::from_secs(30);

/// The clients that must leave.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// Those with a client id, a subscription or an ordered queue on this member.
    Tied,
    All,
    /// Those whose ids the evacuation lists.
    Listed,
}

/// What an evacuation and the listener of one session tell each other.
#[derive(Debug, Default)]
pub struct Notice(Mutex<NoticeState>);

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
    /// Calls `respond` with the scope of the current evacuation, and wakes the task when that changes. `respond` returns the deliveries
    /// that the client has yet to acknowledge, or `None` if the client stays.
    pub fn read(&self, waker: &Waker, respond: impl FnOnce(Option<Scope>) -> Option<usize>) {
        let mut state = self.0.lock();
        let known = state.waker.get_or_insert_with(|| waker.clone());
        known.clone_from(waker);
        state.answer = respond(state.scope).map_or(Answer::Stays, Answer::Unacknowledged);
    }

    fn post(&self, scope: Option<Scope>) -> Answer {
        let mut state = self.0.lock();
        if std::mem::replace(&mut state.scope, scope) != scope {
            state.answer = Answer::Pending;
            state.waker.iter().for_each(Waker::wake_by_ref);
        }
        state.answer
    }
}

/// Deliveries resume when it is dropped.
#[derive(Debug)]
pub struct Evacuation<'a> {
    sessions: &'a Sessions,
    scope: Scope,
    listed: BTreeSet<u64>,
    patience: Duration,
    _turn: tokio::sync::MutexGuard<'a, ()>,
}

impl Sessions {
    /// Waits while an evacuation keeps AMQP clients out. Keep the result until the session is listed, and can be dismissed.
    pub async fn enter(&self) -> OwnedRwLockReadGuard<()> {
        self.entrance.clone().read_owned().await
    }

    /// Returns when the AMQP clients in `scope` have acknowledged their messages. Until the slowest has, all stay connected and can send.
    ///
    /// # Errors
    /// A client makes no progress. The text names it.
    pub async fn wind_down(&self, scope: Scope) -> Result<Evacuation<'_>, String> {
        let evacuation = Evacuation::new(self, scope, BTreeSet::new()).await;
        evacuation.wait(|_| false).await?;
        Ok(evacuation)
    }

    /// [`Self::wind_down`] and [`Evacuation::dismiss`] for the sessions with these ids.
    pub async fn evacuate(&self, ids: BTreeSet<u64>) -> Result<OwnedRwLockWriteGuard<()>, String> {
        let evacuation = Evacuation::new(self, Scope::Listed, ids).await;
        evacuation.wait(|_| false).await?;
        evacuation.dismiss().await
    }
}

impl<'a> Evacuation<'a> {
    async fn new(sessions: &'a Sessions, scope: Scope, listed: BTreeSet<u64>) -> Self {
        Self {
            _turn: sessions.evacuating.lock().await,
            sessions,
            scope,
            listed,
            patience: ACKNOWLEDGEMENT_WAIT,
        }
    }

    pub fn has_clients(&self) -> bool {
        let entries = self.sessions.entries();
        entries.iter().any(|it| self.ask(it) != Answer::Stays)
    }

    /// Returns when the clients have left. New ones wait until the result is dropped.
    pub async fn dismiss(self) -> Result<OwnedRwLockWriteGuard<()>, String> {
        let entrance = self.sessions.entrance.clone().write_owned().await;
        // All leave at once, so that none gets a message that another has returned to a shared non-durable subscription.
        self.wait(|_| false).await?;
        let dismiss = |entry: &Entry| {
            self.sessions.dismiss(entry.status.id);
            true
        };
        self.wait(dismiss).await?;
        Ok(entrance)
    }

    fn ask(&self, entry: &Entry) -> Answer {
        let is_meant = self.scope != Scope::Listed || self.listed.contains(&entry.status.id);
        if is_meant && entry.winds_down() {
            entry.notice.post(Some(self.scope))
        } else {
            Answer::Stays
        }
    }

    /// Waits until all is acknowledged. `on_ready` gets each client that is so far, and returns whether to wait for its end.
    async fn wait(&self, on_ready: impl Fn(&Entry) -> bool) -> Result<(), String> {
        let mut last_changes = BTreeMap::new();
        loop {
            let before = std::mem::take(&mut last_changes);
            for entry in self.sessions.entries() {
                let messages = match self.ask(&entry) {
                    Answer::Stays => continue,
                    Answer::Unacknowledged(0) if !on_ready(&entry) => continue,
                    Answer::Unacknowledged(messages) => messages,
                    Answer::Pending => 0,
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
            host: None,
            user: String::new(),
            channel: None,
            address: "host".to_owned(),
        };
        let listed = sessions.list(status, None, Mobility::Unaware);
        assert!(!listed.dismissal().is_cancelled());
        listed
    }

    fn respond(client: &Listed, expected: Option<Scope>, answer: Option<usize>) {
        client.notice.read(Waker::noop(), |scope| {
            assert_eq!(scope, expected);
            answer
        });
    }

    #[tokio::test]
    async fn clients_leave_after_the_last_acknowledgement_and_cannot_return_before_the_move() {
        let (sessions, tied) = (Arc::default(), Some(Scope::Tied));
        let [slow, quick, other] = [1, 2, 3].map(|id| client(&sessions, id));
        let mut evacuation =
            Box::pin(async { sessions.wind_down(Scope::Tied).await?.dismiss().await });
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
    async fn regression_the_move_of_one_subscription_leaves_other_clients_alone() {
        let sessions = Arc::default();
        let [user, other] = [1, 2].map(|id| client(&sessions, id));
        let mut evacuation = Box::pin(sessions.evacuate([1].into()));
        assert!(timeout(POLL * 3, &mut evacuation).await.is_err());
        respond(&user, Some(Scope::Listed), Some(0));
        respond(&other, None, None);
        assert!(timeout(POLL * 3, &mut evacuation).await.is_err());
        assert!(user.dismissal().is_cancelled());
        drop(user);
        assert!(evacuation.await.is_ok() && !other.dismissal().is_cancelled());
    }

    #[tokio::test]
    async fn a_client_that_acknowledges_nothing_is_named_and_goes_on() {
        let sessions = Arc::default();
        let stuck = client(&sessions, 10);
        let mut evacuation = Evacuation::new(&sessions, Scope::All, BTreeSet::new()).await;
        evacuation.patience = Duration::ZERO;
        stuck.notice.post(Some(Scope::All));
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
