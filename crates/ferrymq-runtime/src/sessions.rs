//! The sessions of applications with one queue manager, for `DISPLAY CONN`, `STOP CONN` and application balancing.

pub mod evacuation;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use ferrymq_authority::{EVERYBODY, User};
use ferrymq_mqsc::ConnectionStatus;
use ferrymq_objects::{Entity, ObjectMap, QueueManager, changed_keys};
use ferrymq_transport::PeerInfo;
use ferrymq_types::Timestamp;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use crate::movable::Mobility;
use evacuation::Notice;

/// How long a stopped session may take to end. A client that does not read blocks its stream, and then loses its whole connection.
const STOP_GRACE: Duration = Duration::from_secs(2);

/// Longer than a put waits for a name to move.
const DISMISSAL_GRACE: Duration = Duration::from_secs(60);

/// Sessions by the number of their connection.
#[derive(Debug, Default)]
pub struct Sessions {
    running: Mutex<ObjectMap<u64, Arc<Entry>>>,
    /// The movable ones by a keyed hash of their secret, so that the time of a search reveals nothing.
    by_secret: Mutex<BTreeSet<(u64, u64)>>,
    /// The numbers of each application's sessions, in ascending order.
    by_application: Mutex<BTreeMap<String, VecDeque<u64>>>,
    hasher: RandomState,
    /// See [`Self::enter`].
    entrance: Arc<tokio::sync::RwLock<()>>,
    evacuating: tokio::sync::Mutex<()>,
    started: AtomicU64,
    round: AtomicU64,
}

/// A session that can repeat its authority checks.
pub trait Recheck: Send + Sync + std::fmt::Debug {
    fn user(&self) -> &User;

    /// Ends the readers that would be refused now. The engine hears of that before any later request.
    fn recheck(&self);
}

/// The users and groups whose authority records differ. If the enforcement does, that is everybody.
pub(crate) fn with_changed_records(
    before: &QueueManager,
    after: &QueueManager,
) -> BTreeSet<Entity> {
    let mut entities = BTreeSet::new();
    if before.attributes.authority_checks != after.attributes.authority_checks {
        entities.insert(Entity::Group(EVERYBODY.to_owned()));
    }
    for profile in changed_keys(&before.authorities, &after.authorities) {
        let [old, new] = [before, after].map(|it| it.authorities.get(profile));
        let named = old.into_iter().chain(new).flat_map(|it| it.keys());
        let differs = |entity: &&Entity| {
            old.and_then(|it| it.get(*entity)) != new.and_then(|it| it.get(*entity))
        };
        entities.extend(named.filter(differs).cloned());
    }
    entities
}

pub(crate) fn is_among(user: &User, entities: &BTreeSet<Entity>) -> bool {
    entities.iter().any(|entity| match entity {
        Entity::Principal(name) => *name == user.name,
        Entity::Group(name) => name == EVERYBODY || user.groups.contains(name),
    })
}

/// A running session.
#[derive(Debug)]
pub struct Entry {
    status: ConnectionStatus,
    /// Its place in the order in which sessions were listed.
    number: u64,
    connected: Timestamp,
    mobility: Mobility,
    peer: Option<PeerInfo>,
    /// Cancelled by `STOP CONN`.
    pub stop: CancellationToken,
    /// Set if the listener can end the session in good order.
    dismissal: OnceLock<CancellationToken>,
    pub notice: Notice,
    pub checker: OnceLock<Weak<dyn Recheck>>,
    /// The JMS client id whose home it holds.
    client_id: OnceLock<String>,
    /// Since when all the messages of a client that is to move have arrived.
    drained: OnceLock<Instant>,
    ended: CancellationToken,
}

/// A session that is listed until this is dropped.
#[derive(Debug)]
pub struct Listed {
    sessions: Arc<Sessions>,
    entry: Arc<Entry>,
}

impl Sessions {
    /// It shares the map's memory, so a pass over all sessions needs no lock.
    fn snapshot(&self) -> ObjectMap<u64, Arc<Entry>> {
        self.running.lock().clone()
    }

    fn secret_key(&self, entry: &Entry) -> Option<(u64, u64)> {
        Some((
            entry.mobility.movable()?.secret_hash(&self.hasher),
            entry.status.id,
        ))
    }

    pub fn count(&self) -> usize {
        self.running.lock().len()
    }

    /// Rises after each change of definitions. An authority check of an earlier round is out of date.
    pub fn round(&self) -> u64 {
        self.round.load(Ordering::SeqCst)
    }

    pub fn begin_round(&self) {
        self.round.fetch_add(1, Ordering::SeqCst);
    }

    /// Ends the readers whose authority is gone, in the sessions of the users that are `concerned`. It may take long.
    pub fn recheck(&self, concerned: impl Fn(&User) -> bool) {
        let all = self.snapshot();
        let sessions = all.values().filter_map(|it| it.checker.get()?.upgrade());
        for session in sessions.filter(|it| concerned(it.user())) {
            session.recheck();
        }
    }

    /// Lists a session.
    pub fn list(
        self: &Arc<Self>,
        status: ConnectionStatus,
        peer: Option<PeerInfo>,
        mobility: Mobility,
    ) -> Listed {
        let mut running = self.running.lock();
        let entry = Arc::new(Entry {
            status,
            number: self.started.fetch_add(1, Ordering::Relaxed),
            connected: crate::clock::wall(),
            mobility,
            peer,
            stop: CancellationToken::new(),
            dismissal: OnceLock::new(),
            notice: Notice::default(),
            checker: OnceLock::new(),
            client_id: OnceLock::new(),
            drained: OnceLock::new(),
            ended: CancellationToken::new(),
        });
        running.insert(entry.status.id, entry.clone());
        self.by_application
            .lock()
            .entry(entry.status.application.clone())
            .or_default()
            .push_back(entry.number);
        self.by_secret.lock().extend(self.secret_key(&entry));
        Listed {
            sessions: self.clone(),
            entry,
        }
    }

    /// Those that run now.
    pub fn all(&self) -> Vec<ConnectionStatus> {
        self.snapshot()
            .values()
            .map(|entry| entry.status.clone())
            .collect()
    }

    pub fn with_id(&self, id: u64) -> Option<Arc<Entry>> {
        self.running.lock().get(&id).cloned()
    }

    pub fn entries(&self) -> Vec<Arc<Entry>> {
        self.snapshot().values().cloned().collect()
    }

    /// The ids of the sessions that hold the home of a JMS client id.
    pub fn by_client_id(&self) -> BTreeMap<String, u64> {
        let named = |it: &Arc<Entry>| Some((it.client_id.get()?.clone(), it.status.id));
        self.snapshot().values().filter_map(named).collect()
    }

    /// The movable session whose client has this secret.
    pub fn with_secret(&self, secret: &str) -> Option<Arc<Entry>> {
        let has_secret = |entry: &Arc<Entry>| {
            let movable = entry.mobility.movable();
            movable.is_some_and(|movable| movable.has_secret(secret))
        };
        let hash = self.hasher.hash_one(secret);
        let keys = Vec::from_iter(
            self.by_secret
                .lock()
                .range((hash, 0)..=(hash, u64::MAX))
                .copied(),
        );
        keys.into_iter()
            .filter_map(|(_, id)| self.with_id(id))
            .find(has_secret)
    }

    /// How many running sessions of the same application were listed before this one.
    pub fn instances_before(&self, session: &Entry) -> usize {
        self.by_application
            .lock()
            .get(&session.status.application)
            .map_or(0, |numbers| {
                numbers.partition_point(|it| *it < session.number)
            })
    }

    fn forget_instance(&self, session: &Entry) {
        let (mut all, application) = (self.by_application.lock(), &session.status.application);
        if let Some(numbers) = all.get_mut(application)
            && let Ok(at) = numbers.binary_search(&session.number)
        {
            numbers.remove(at);
            if numbers.is_empty() {
                all.remove(application);
            }
        }
    }

    /// Makes a subscriber reconnect; call it until the subscription is free. The subscriber's puts may wait for the move that waits for
    /// it, so they get little time; the engine then drops them.
    pub fn disconnect(&self, id: u64) {
        self.dismiss(id);
        if let Some(entry) = self.with_id(id) {
            entry.stop_if_drained_for(STOP_GRACE);
        }
    }

    /// Makes a client reconnect. An AMQP client first acknowledges its messages and gets all its answers, so that neither is repeated.
    pub fn dismiss(&self, id: u64) {
        let Some(entry) = self.with_id(id) else {
            return;
        };
        if let Some(dismissal) = entry.dismissal.get() {
            if dismissal.is_cancelled() {
                return;
            }
            dismissal.cancel();
            tokio::spawn(async move {
                while timeout(STOP_GRACE, entry.ended()).await.is_err() {
                    entry.stop_if_drained_for(DISMISSAL_GRACE);
                }
            });
        } else if let Some(peer) = &entry.peer {
            peer.disconnect();
        } else {
            entry.stop.cancel();
        }
    }

    /// Ends a session. Returns false if there is none with this id.
    pub async fn stop(&self, id: u64) -> bool {
        let Some(entry) = self.with_id(id) else {
            return false;
        };
        entry.stop.cancel();
        if timeout(STOP_GRACE, entry.ended.cancelled()).await.is_err()
            && let Some(peer) = &entry.peer
        {
            peer.disconnect();
        }
        true
    }
}

impl Entry {
    fn stop_if_drained_for(&self, grace: Duration) {
        if self.drained.get().is_some_and(|it| it.elapsed() >= grace) {
            self.stop.cancel();
        }
    }

    /// Whether a dismissal waits for its client, as it does over AMQP.
    pub fn winds_down(&self) -> bool {
        self.dismissal.get().is_some()
    }

    pub fn status(&self) -> &ConnectionStatus {
        &self.status
    }

    pub const fn connected(&self) -> Timestamp {
        self.connected
    }

    /// The subject of the client's certificate.
    pub fn peer_name(&self) -> Option<String> {
        let certificate = self.peer.as_ref()?.certificate.as_ref()?;
        Some(certificate.subject.to_string())
    }

    pub fn mobility(&self) -> &Mobility {
        &self.mobility
    }

    /// Cancelled by [`Sessions::disconnect`] and [`Sessions::dismiss`], which leave the listener time to answer the calls under way.
    pub fn dismissal(&self) -> &CancellationToken {
        self.dismissal.get_or_init(CancellationToken::new)
    }

    pub fn note_client_id(&self, id: &str) {
        self.client_id.get_or_init(|| id.to_owned());
    }

    /// The client will send no more messages, so a dismissal may end the session by force.
    pub fn note_drained(&self) {
        self.drained.get_or_init(Instant::now);
    }

    pub async fn ended(&self) {
        self.ended.cancelled().await;
    }
}

impl std::ops::Deref for Listed {
    type Target = Entry;

    fn deref(&self) -> &Entry {
        &self.entry
    }
}

impl Drop for Listed {
    fn drop(&mut self) {
        self.sessions.running.lock().remove(&self.entry.status.id);
        if let Some(key) = self.sessions.secret_key(&self.entry) {
            self.sessions.by_secret.lock().remove(&key);
        }
        self.sessions.forget_instance(&self.entry);
        self.entry.ended.cancel();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_instances_are_counted_without_the_list_of_all_sessions() {
        let sessions = Arc::new(Sessions::default());
        let [first, other, second, third] =
            [(9, "a"), (8, "b"), (7, "a"), (6, "a")].map(|(id, name)| {
                let status = ConnectionStatus {
                    id,
                    application: name.to_owned(),
                    host: None,
                    user: String::new(),
                    channel: None,
                    address: String::new(),
                };
                sessions.list(status, None, Mobility::Fixed)
            });
        sessions.running.lock().clear();
        assert_eq!(sessions.instances_before(&third.entry), 2);
        drop(second);
        assert_eq!(
            [&first, &other, &third].map(|it| sessions.instances_before(&it.entry)),
            [0, 0, 1]
        );
        drop((first, other, third));
        assert!(sessions.by_application.lock().is_empty());
    }
}
