//! Carries the causes of stops, the closed senders and the counts of fast messages to the queue manager's next run (docs/adr/0020).
//!
//! No running channel waits for a write. Counts are saved only at a clean stop, and removed at the next start.

mod record;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ferrymq_channel::{ChannelState, SenderMca};
use ferrymq_engine::Failure;
use ferrymq_runtime::engine_thread::handle::Connection;
use ferrymq_types::{ChannelName, ObjectId, QueueManagerId};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tracing::info;

use crate::channels::fast_counts::{FastCounts, warn_of_doubt};
use crate::channels::{Shown, Status as _, is_idle};
pub use record::SYNC_QUEUE;
use record::{Count, Record, Sent};

const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// How long a start waits for the removal of the saved counts.
const START_WAIT_MAX: Duration = Duration::from_secs(10);

/// How often a clean stop checks whether the channels have ended.
const END_POLL_INTERVAL: Duration = Duration::from_millis(5);

#[derive(Debug)]
struct Senders {
    /// Those that have ended for a shutdown stay here.
    machines: BTreeMap<ChannelName, Arc<Shown<SenderMca>>>,
    /// The entries of the previous run that no machine has taken.
    inherited: Record,
    /// As [`Record::closed`].
    closed: BTreeMap<String, u64>,
}

#[derive(Debug)]
pub(super) struct SavedState {
    connection: Connection,
    senders: Mutex<Senders>,
    receivers: FastCounts,
    /// `None` after a write that failed.
    stored: tokio::sync::Mutex<Option<Record>>,
    changed: Notify,
    is_shutting_down: AtomicBool,
}

impl SavedState {
    pub(super) async fn load(connection: Connection) -> Self {
        let mut inherited = Record::load(&connection).await;
        let running = inherited.without_counts();
        // Counts that stay stored would be outdated after a crash, so they are used only once they are removed.
        let is_stored = running == inherited || {
            let store = tokio::time::timeout(START_WAIT_MAX, running.store(&connection));
            matches!(store.await, Ok(Ok(())))
        };
        if !is_stored {
            inherited.clone_from(&running);
        }
        let receivers =
            FastCounts::new(inherited.receivers.iter().flat_map(|(channel, counts)| {
                counts.iter().filter_map(move |(sender, count)| {
                    let key = (
                        ChannelName::new(channel).ok()?,
                        QueueManagerId::from_hex(sender)?,
                    );
                    Some((key, count.get()))
                })
            }));
        Self {
            connection,
            receivers,
            stored: tokio::sync::Mutex::new(is_stored.then_some(running)),
            senders: Mutex::new(Senders {
                machines: BTreeMap::new(),
                closed: std::mem::take(&mut inherited.closed),
                inherited,
            }),
            changed: Notify::new(),
            is_shutting_down: AtomicBool::new(false),
        }
    }

    pub(super) const fn receivers(&self) -> &FastCounts {
        &self.receivers
    }

    /// Gives a new sender its saved state, and follows it from now on.
    pub(super) fn adopt(&self, sender: &Arc<Shown<SenderMca>>) {
        let channel = sender.with(|it| it.config().channel.base.name.clone());
        let mut senders = self.senders.lock();
        if let Some(stop) = senders.inherited.stops.remove(channel.as_str()) {
            sender.inner.lock().history.restore(stop);
        }
        match senders.inherited.senders.remove(channel.as_str()) {
            Some(Sent::Unconfirmed { count, messages }) => {
                sender.with(|it| it.continue_saved_count(count.get(), messages));
            }
            Some(Sent::Counting) => {
                let qmgr = self.connection.queue_manager().name();
                let cause = "their count did not survive the queue manager's restart";
                warn_of_doubt(qmgr, &channel, None, cause);
            }
            None => {}
        }
        senders.machines.insert(channel, Arc::clone(sender));
    }

    /// [`SenderMca::fast_perhaps_lost`]; 0 for other channel types.
    pub(super) fn fast_perhaps_lost(&self, channel: &ChannelName) -> u64 {
        let sender = self.senders.lock().machines.get(channel).cloned();
        sender.map_or(0, |sender| sender.with(|it| it.fast_perhaps_lost()))
    }

    /// `id` is that of the closed sender, or `None` if it is open.
    pub(super) fn set_closed(&self, channel: &ChannelName, id: Option<ObjectId>) {
        let closed = &mut self.senders.lock().closed;
        match id {
            Some(id) => closed.insert(channel.to_string(), id.get()),
            None => closed.remove(channel.as_str()),
        };
        self.note_change();
    }

    pub(super) fn has_closed(&self, channel: &ChannelName, id: ObjectId) -> bool {
        self.senders.lock().closed.get(channel.as_str()) == Some(&id.get())
    }

    pub(super) fn closed_senders(&self) -> BTreeSet<ChannelName> {
        let senders = self.senders.lock();
        let names = senders.closed.keys();
        names.filter_map(|it| ChannelName::new(it).ok()).collect()
    }

    /// Stores that a sender is closed, and returns whether that succeeded. Concurrent calls share a write.
    pub(super) async fn save_closed(&self, channel: &ChannelName) -> bool {
        if !self.has_usable_queue() {
            return false;
        }
        let mut stored = self.stored.lock().await;
        let wanted = self.senders.lock().closed.get(channel.as_str()).copied();
        let found = stored
            .as_ref()
            .and_then(|it| it.closed.get(channel.as_str()).copied());
        found == wanted || self.replace(&mut stored).await.is_ok()
    }

    pub(super) fn has_usable_queue(&self) -> bool {
        record::has_usable_queue(&self.connection)
    }

    /// Has the record written soon, if it differs.
    pub(super) fn note_change(&self) {
        self.changed.notify_one();
    }

    /// Writes the changes. It never returns.
    pub(super) async fn keep_current(&self) {
        loop {
            if let Err(failure) = self.save().await {
                self.report(&failure.reason);
                while self.save().await.is_err() {
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
            }
            self.changed.notified().await;
        }
    }

    /// Whether the counts are final, so that no conversation may begin.
    pub(super) fn is_shutting_down(&self) -> bool {
        self.is_shutting_down.load(Ordering::SeqCst)
    }

    /// Saves the counts, after all channels were told to end.
    pub(super) async fn shut_down(&self, limit: Duration) {
        self.is_shutting_down.store(true, Ordering::SeqCst);
        let ended = async {
            while !self.have_all_ended() {
                tokio::time::sleep(END_POLL_INTERVAL).await;
            }
        };
        // A channel that does not end is treated as in a crash.
        drop(tokio::time::timeout(limit / 2, ended).await);
        match tokio::time::timeout(limit, self.save()).await {
            Ok(Ok(())) => {}
            Ok(Err(failure)) => self.report(&failure.reason),
            Err(elapsed) => self.report(&elapsed),
        }
    }

    fn have_all_ended(&self) -> bool {
        self.receivers.are_final()
            && self
                .senders
                .lock()
                .machines
                .values()
                .all(|it| is_idle(it.state()))
    }

    fn report(&self, cause: &dyn std::fmt::Display) {
        let qmgr = self.connection.queue_manager().name();
        info!(id = "FMQ9810I", qmgr = %qmgr, "the causes of channel stops and the counts of fast messages were not saved on {SYNC_QUEUE}: {cause}");
    }

    async fn save(&self) -> Result<(), Failure> {
        self.replace(&mut *self.stored.lock().await).await
    }

    async fn replace(&self, stored: &mut Option<Record>) -> Result<(), Failure> {
        let record = self.current();
        if stored.as_ref() != Some(&record) {
            *stored = None;
            Box::pin(record.store(&self.connection)).await?;
            *stored = Some(record);
        }
        Ok(())
    }

    fn current(&self) -> Record {
        let (mut record, is_shutting_down) = (Record::default(), self.is_shutting_down());
        let mut senders = self.senders.lock();
        // Read under the lock, so that they include every sender that was closed.
        let objects = self.connection.queue_manager().objects();
        let id_of = |name: &str| Some(objects.sender(&ChannelName::new(name).ok()?)?.base.id.get());
        senders.closed.retain(|name, id| id_of(name) == Some(*id));
        record.closed.clone_from(&senders.closed);
        senders
            .machines
            .retain(|name, _| objects.sender(name).is_some());
        for (name, sender) in &senders.machines {
            if sender.state() == ChannelState::Stopped {
                record
                    .stops
                    .extend(sender.get().stop().map(|stop| (name.to_string(), stop)));
            }
            let sent = if is_shutting_down && is_idle(sender.state()) {
                let (count, messages) =
                    sender.with(|it| (Count::of(it.fast_count()), it.unconfirmed_fast()));
                (messages > 0).then_some(Sent::Unconfirmed { count, messages })
            } else {
                sender
                    .with(|it| it.carries_fast())
                    .then_some(Sent::Counting)
            };
            record
                .senders
                .extend(sent.map(|sent| (name.to_string(), sent)));
        }
        drop(senders);
        if is_shutting_down {
            for ((channel, sender), count) in self.receivers.final_counts() {
                if count.received > 0 && objects.has_channel(&channel) {
                    let counts = record.receivers.entry(channel.to_string()).or_default();
                    counts.insert(sender.to_string(), Count::of(count));
                }
            }
        }
        record
    }
}
