//! Keeps the last receiver of each channel and sender, so that the next one continues its count of fast messages.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use ferrymq_channel::{Bind, FastCount, ReceiverMca};
use ferrymq_types::{ChannelName, QueueManagerId};

use crate::channels::Shown;

/// Beyond this many, receivers that have ended are forgotten, as by a restart.
const RECEIVERS_MAX: usize = 4096;

type Receiver = Arc<Shown<ReceiverMca>>;

#[derive(Debug, Default)]
pub(super) struct FastCounts(Mutex<BTreeMap<(ChannelName, QueueManagerId), Receiver>>);

impl FastCounts {
    /// Makes `next` the receiver that counts for this bind's sender.
    pub(super) fn hand_to(&self, next: &Receiver, bind: &Bind, count: FastCount) {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (bind.channel.clone(), bind.queue_manager_id);
        let previous = last.insert(key, Arc::clone(next));
        next.with(|next| match previous {
            Some(previous) => previous.with(|it| next.continue_count(count, Some(it))),
            None => next.continue_count(count, None),
        });
        if last.len() > RECEIVERS_MAX {
            last.retain(|_, receiver| !receiver.with(|it| it.is_closed()));
        }
    }
}
