//! The member of a uniform cluster that each JMS connection belongs to.
//!
//! After a reconnect Qpid JMS repeats an unanswered send, which the same member recognises without asking another. It also ignores a redirect to an
//! address that it knows, and tries its addresses in turn. So every node must know the member: the node that serves a connection
//! gossips it, and all remember that after the entry has gone.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ferrymq_metadata::gossip::{Entries, Gossip};
use ferrymq_types::QueueManagerName;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::spawn_blocking;

/// The gossip topic. Its keys are digests of container ids, and its values are [`Affinity`].
const TOPIC: &str = "jms";

/// Entries that a node publishes: about half of its share of the gossip.
pub(super) const PUBLISHED_MAX: usize = 10_000;

/// An entry without a connection stays published for this long, so that every node sees it.
const LINGER: Duration = Duration::from_secs(3);

/// As long as a queue manager recognises a repeated send.
const REMEMBERED_FOR: Duration = Duration::from_secs(600);
const REMEMBERED_MAX: usize = 50_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Affinity {
    pub(super) member: QueueManagerName,
    /// The redirects to a home that led there, one after the other.
    pub(super) hops: u8,
}

impl Affinity {
    fn encode(&self) -> Bytes {
        format!("{} {}", self.member, self.hops).into()
    }

    fn decode(value: &[u8]) -> Option<Self> {
        let mut words = str::from_utf8(value).ok()?.split(' ');
        Some(Self {
            member: QueueManagerName::new(words.next()?).ok()?,
            hops: words.next()?.parse().ok()?,
        })
    }
}

/// The entries of all nodes, and those that have gone.
#[derive(Debug, Default)]
struct Memory {
    /// As of the last [`Memory::update`].
    live: Entries,
    gone: BTreeMap<String, (Affinity, Instant)>,
    /// The oldest first.
    order: VecDeque<(String, Instant)>,
}

impl Memory {
    /// Passes over all entries, and holds the lock for one at a time.
    fn update(this: &Mutex<Self>, live: Entries, now: Instant) {
        let before = this.lock().live.clone();
        for (key, entry) in before.iter() {
            if !live.contains_key(key)
                && let Some(affinity) = Affinity::decode(&entry.value)
            {
                let mut memory = this.lock();
                memory.gone.insert(key.clone(), (affinity, now));
                memory.order.push_back((key.clone(), now));
            }
        }
        this.lock().live = live;
        while this.lock().forget_oldest(now) {}
    }

    /// Returns whether an entry was too old, or one too many.
    fn forget_oldest(&mut self, now: Instant) -> bool {
        let is_full = self.order.len() > REMEMBERED_MAX;
        let Some((key, since)) = self
            .order
            .front()
            .filter(|it| is_full || now.duration_since(it.1) > REMEMBERED_FOR)
        else {
            return false;
        };
        if self.gone.get(key).is_some_and(|(_, at)| at == since) {
            self.gone.remove(key);
        }
        self.order.pop_front().is_some()
    }

    /// The last value of an entry, even if no update has noticed yet that it has gone.
    fn last(&self, key: &str, now: Instant) -> Option<Affinity> {
        if let Some(entry) = self.live.get(key) {
            return Affinity::decode(&entry.value);
        }
        let (affinity, since) = self.gone.get(key)?;
        (now.duration_since(*since) <= REMEMBERED_FOR).then(|| affinity.clone())
    }
}

/// The entries of this node.
#[derive(Debug, Default)]
struct Published {
    /// The connections of each, and when it was last published.
    entries: BTreeMap<String, (usize, Instant)>,
    /// Those without a connection.
    unused: BTreeSet<(Instant, String)>,
}

impl Published {
    fn set(&mut self, key: &str, connections: usize, changed: Instant) {
        if let Some((0, since)) = self.entries.insert(key.to_owned(), (connections, changed)) {
            self.unused.remove(&(since, key.to_owned()));
        }
        if connections == 0 {
            self.unused.insert((changed, key.to_owned()));
        }
    }

    fn pop_lingered(&mut self, now: Instant) -> Option<String> {
        self.unused
            .first()
            .filter(|(since, _)| now.duration_since(*since) >= LINGER)?;
        let (_, key) = self.unused.pop_first()?;
        self.entries.remove(&key);
        Some(key)
    }
}

#[derive(Debug)]
pub(super) struct Affinities {
    gossip: Gossip,
    entries: watch::Receiver<Entries>,
    memory: Arc<Mutex<Memory>>,
    published: Mutex<Published>,
}

impl Affinities {
    pub(super) fn new(gossip: &Gossip) -> Self {
        Self {
            gossip: gossip.clone(),
            entries: gossip.watch(TOPIC),
            memory: Arc::default(),
            published: Mutex::default(),
        }
    }

    /// Sees every entry, however soon its node fails.
    pub(super) async fn follow(&self) {
        let mut entries = self.entries.clone();
        entries.mark_changed();
        while entries.changed().await.is_ok() {
            let (memory, live) = (self.memory.clone(), entries.borrow_and_update().clone());
            // A failure means that the node stops.
            drop(spawn_blocking(move || Memory::update(&memory, live, Instant::now())).await);
        }
    }

    /// The entry that some node publishes now.
    pub(super) fn current(&self, key: &str) -> Option<Affinity> {
        Affinity::decode(&self.entries.borrow().get(key)?.value)
    }

    /// An entry that has gone. It is published again, for the nodes that have restarted since.
    pub(super) fn recall(&self, key: &str) -> Option<Affinity> {
        let affinity = self.memory.lock().last(key, Instant::now())?;
        self.publish(key, &affinity, 0);
        Some(affinity)
    }

    /// Publishes an entry, until each of these further `connections` is released. Returns false at [`PUBLISHED_MAX`].
    pub(super) fn publish(&self, key: &str, affinity: &Affinity, connections: usize) -> bool {
        let mut published = self.published.lock();
        let before = published
            .entries
            .get(key)
            .map(|(connections, _)| *connections);
        if before.is_none() && published.entries.len() >= PUBLISHED_MAX {
            return false;
        }
        published.set(key, before.unwrap_or(0) + connections, Instant::now());
        self.gossip.publish(TOPIC, key, Some(affinity.encode()));
        true
    }

    pub(super) fn release(&self, key: &str) {
        let mut published = self.published.lock();
        if let Some(&(connections, changed)) = published.entries.get(key) {
            published.set(key, connections.saturating_sub(1), changed);
        }
    }

    /// Withdraws the entries that have lingered.
    pub(super) fn sweep(&self) {
        let (mut published, now) = (self.published.lock(), Instant::now());
        while let Some(key) = published.pop_lingered(now) {
            self.gossip.publish(TOPIC, &key, None);
        }
    }
}

#[cfg(test)]
mod tests {
    use ferrymq_metadata::gossip::Entry;

    use super::*;

    #[test]
    fn only_an_entry_without_a_connection_is_withdrawn() {
        let (mut published, start) = (Published::default(), Instant::now());
        for (key, connections) in [("back", 0), ("back", 1), ("gone", 1), ("gone", 0)] {
            published.set(key, connections, start);
        }
        assert_eq!(published.pop_lingered(start), None);
        assert_eq!(
            published.pop_lingered(start + LINGER).as_deref(),
            Some("gone")
        );
        assert_eq!(published.pop_lingered(start + LINGER), None);
    }

    #[test]
    fn the_last_member_of_a_connection_is_remembered_for_ten_minutes_after_its_entry_has_gone() {
        let (memory, start) = (Mutex::default(), Instant::now());
        let at = |seconds, value: Option<&'static str>| {
            let entry = value.map(|it| ("key".to_owned(), Entry::new(1, it.into())));
            Memory::update(
                &memory,
                Entries::new(entry.into_iter().collect()),
                start + Duration::from_secs(seconds),
            );
            memory
                .lock()
                .gone
                .get("key")
                .map(|(it, _)| it.member.to_string())
        };
        assert_eq!(at(0, Some("QM1 0")), None);
        assert_eq!(at(1, None).as_deref(), Some("QM1"));
        at(2, Some("QM2 1"));
        // A connect runs no update, and must still find the latest member.
        let last = |seconds| {
            memory
                .lock()
                .last("key", start + Duration::from_secs(seconds))
                .map(|it| it.hops)
        };
        assert_eq!(last(3), Some(1));
        assert_eq!(at(300, None).as_deref(), Some("QM2"));
        assert_eq!(at(900, None).as_deref(), Some("QM2"));
        assert_eq!([last(900), last(901)], [Some(1), None]);
        assert_eq!(at(901, None), None);
    }
}
