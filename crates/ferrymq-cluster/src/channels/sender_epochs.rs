//! Keeps a former active replica that wakes up from displacing its successor's channel.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use ferrymq_channel::{Close, CloseReason};
use ferrymq_types::{ChannelName, QueueManagerId};
use parking_lot::Mutex;

/// Metadata key of `Channel.Run` with the sender's epoch.
pub const EPOCH_KEY: &str = "ferrymq-epoch";

/// The epoch of each sender that is bound to this node.
#[derive(Debug, Default)]
pub struct SenderEpochs(Mutex<BTreeMap<(QueueManagerId, ChannelName), Weak<u64>>>);

impl SenderEpochs {
    /// Refuses lower epochs until the result is dropped. A queue manager restored from a backup may return with a lower one.
    pub fn bind(
        &self,
        sender: QueueManagerId,
        channel: &ChannelName,
        epoch: u64,
    ) -> Result<Arc<u64>, Close> {
        let mut bound = self.0.lock();
        bound.retain(|_, epoch| epoch.strong_count() > 0);
        let slot = bound.entry((sender, channel.clone())).or_default();
        match slot.upgrade() {
            Some(current) if *current > epoch => {
                let text = format!(
                    "the sender has epoch {epoch}, but its successor with epoch {current} runs the channel"
                );
                Err(Close::new(CloseReason::Superseded, text))
            }
            Some(current) if *current == epoch => Ok(current),
            Some(_) | None => {
                let hold = Arc::new(epoch);
                *slot = Arc::downgrade(&hold);
                Ok(hold)
            }
        }
    }
}
