//! Keeps the last receiver of each channel and sender, so that the next one continues its count of fast messages.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrymq_channel::{Bind, FastCount, ReceiverMca};
use ferrymq_types::{ChannelName, QueueManagerId, QueueManagerName};
use parking_lot::Mutex;
use tracing::warn;

use crate::channels::Shown;

/// Beyond this many, receivers that have ended are forgotten, as by a crash.
const RECEIVERS_MAX: usize = 4096;

type Receiver = Arc<Shown<ReceiverMca>>;
type Key = (ChannelName, QueueManagerId);

#[derive(Debug)]
enum Last {
    Receiver(Receiver),
    /// From the queue manager's previous run.
    Saved(FastCount),
}

impl Last {
    /// `None` while it can still rise.
    fn final_count(&self) -> Option<FastCount> {
        match self {
            Self::Receiver(receiver) => {
                receiver.with(|it| it.fast_count().filter(|_| it.is_closed()))
            }
            Self::Saved(count) => Some(*count),
        }
    }
}

#[derive(Debug)]
pub(super) struct FastCounts(Mutex<BTreeMap<Key, Last>>);

impl FastCounts {
    pub(super) fn new(saved: impl Iterator<Item = (Key, FastCount)>) -> Self {
        let saved = saved.map(|(key, count)| (key, Last::Saved(count)));
        Self(Mutex::new(saved.collect()))
    }

    /// Makes `next` the receiver that counts for this bind's sender.
    pub(super) fn hand_to(&self, next: &Receiver, bind: &Bind) {
        let Some(count) = bind.fast_count else { return };
        let mut last = self.0.lock();
        let key = (bind.channel.clone(), bind.queue_manager_id);
        let previous = last.insert(key, Last::Receiver(Arc::clone(next)));
        next.with(|next| match previous {
            Some(Last::Receiver(previous)) => {
                previous.with(|it| next.continue_count(count, Some(it)))
            }
            Some(Last::Saved(saved)) => next.continue_saved_count(count, Some(saved)),
            None => next.continue_count(count, None),
        });
        if last.len() > RECEIVERS_MAX {
            last.retain(|_, it| it.final_count().is_none());
        }
    }

    pub(super) fn are_final(&self) -> bool {
        self.0.lock().values().all(|it| it.final_count().is_some())
    }

    /// The counts of the receivers that have ended.
    pub(super) fn final_counts(&self) -> Vec<(Key, FastCount)> {
        let last = self.0.lock();
        last.iter()
            .filter_map(|(key, it)| Some((key.clone(), it.final_count()?)))
            .collect()
    }
}

/// Logs fast messages whose counts the two ends could not compare.
pub(super) fn warn_of_doubt(
    qmgr: &QueueManagerName,
    channel: &ChannelName,
    count: Option<u64>,
    cause: &str,
) {
    let number = count.map_or("an unknown number of ", |_| "");
    warn!(id = "FMQ9805W", qmgr = %qmgr, channel = %channel, count, "{number}fast non-persistent messages may be lost: {cause}");
}
