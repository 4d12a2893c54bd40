//! Exchanges consumer presence between the members of a uniform cluster, through gossip. The engines move the messages.

mod encoding;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ferrymq_engine::{Ask as _, Failure, Presence, request};
use ferrymq_metadata::gossip::{Entries, Gossip};
use ferrymq_runtime::engine_thread::handle::{Connection, QueueManagerHandle, unexpected};
use ferrymq_types::QueueManagerName;
use tracing::debug;

/// The gossip topic. Its keys are the names of queue managers.
const TOPIC: &str = "consumers";

/// Runs until the queue manager has stopped.
pub(crate) async fn exchange(gossip: Gossip, handle: QueueManagerHandle) {
    let mut exchange = Exchange {
        connection: handle.connect(),
        handle: handle.clone(),
        given: BTreeMap::new(),
        replaced: None,
    };
    let ended = handle.ended();
    if let Some(Err(failure)) = ended.run_until_cancelled(exchange.run(&gossip)).await {
        debug!(qmgr = %handle.name(), "consumer presence ends: {}", failure.reason);
    }
    gossip.publish(TOPIC, handle.name().as_str(), None);
}

/// Whether a member has announced that its disk has no room for persistent messages.
pub fn lacks_space(gossip: &Gossip, member: &QueueManagerName) -> bool {
    let entries = gossip.watch(TOPIC).borrow().clone();
    let entry = entries.get(member.as_str());
    entry.is_some_and(|entry| encoding::lacks_space(&entry.value))
}

struct Exchange {
    connection: Connection,
    handle: QueueManagerHandle,
    /// The entries of other queue managers that the engine has.
    given: BTreeMap<String, (Bytes, Option<Arc<Presence>>)>,
    /// Kept until the next change, so that the engine's thread does not have to free it.
    replaced: Option<Arc<Presence>>,
}

/// Keeps work that grows with the number of queues off the network threads.
async fn in_background<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Failure> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(|_| unexpected())
}

impl Exchange {
    async fn run(&mut self, gossip: &Gossip) -> Result<(), Failure> {
        let handle = self.handle.clone();
        let mut entries = gossip.watch(TOPIC);
        let mut own: Option<Arc<Presence>> = None;
        loop {
            let watch = request::WatchPresence(own.clone());
            let (asked, mut answer) = self.connection.start(watch).await?;
            let reply = loop {
                tokio::select! {
                    reply = &mut answer => break reply,
                    Ok(()) = entries.changed(), if own.is_some() => {
                        let current = entries.borrow_and_update().clone();
                        self.follow(&current).await?;
                    }
                }
            };
            asked.answered();
            let reply = reply.map_err(|_| unexpected())??;
            let presence = request::WatchPresence::reply(reply).ok_or_else(unexpected)?;
            if presence.as_ref().map(|p| &p.cluster) != own.as_ref().map(|p| &p.cluster) {
                // The engine has forgotten the members of its previous cluster.
                self.given.clear();
                entries.mark_changed();
            }
            let (before, started) = (
                std::mem::replace(&mut own, presence.clone()),
                handle.started(),
            );
            let encode = move || {
                drop(before);
                presence.map(|p| encoding::encode(&p, started))
            };
            let value = in_background(encode).await?;
            gossip.publish(TOPIC, handle.name().as_str(), value);
        }
    }

    /// Gives the engine the entries that have changed.
    async fn follow(&mut self, entries: &Entries) -> Result<(), Failure> {
        let me = self.handle.name().as_str();
        let gone = self.given.keys().filter(|key| !entries.contains_key(*key));
        let mut changed: Vec<(String, Option<Bytes>)> = gone.map(|k| (k.clone(), None)).collect();
        for (key, entry) in entries.iter() {
            if key != me && self.given.get(key).map(|it| &it.0) != Some(&entry.value) {
                changed.push((key.clone(), Some(entry.value.clone())));
            }
        }
        for (key, value) in changed {
            let (bytes, replaced) = (value.clone(), self.replaced.take());
            let decode = move || {
                let presence = bytes.as_deref().and_then(encoding::decode);
                drop(replaced);
                presence.map(Arc::new)
            };
            let presence = in_background(decode).await?;
            if let Ok(member) = QueueManagerName::new(&key) {
                let request = request::SetPresence(member, presence.clone());
                self.connection.tell(request);
            }
            let before = match value {
                Some(value) => self.given.insert(key, (value, presence)),
                None => self.given.remove(&key),
            };
            self.replaced = before.and_then(|it| it.1);
        }
        Ok(())
    }
}
