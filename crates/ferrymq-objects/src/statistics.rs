//! Of which channels statistics are written, and how often. `STATCHL`, `STATINT`.

use core::time::Duration;

use ferrymq_types::ChannelName;

use crate::channel;
use crate::queue_manager::{self, QueueManager};

impl QueueManager {
    /// Whether what a channel does is written to [`STATISTICS_QUEUE`](crate::STATISTICS_QUEUE). `LOW`, `MEDIUM` and `HIGH` are the same
    /// here: everything is counted, and costs nothing.
    ///
    /// Source: IBM MQ, `STATCHL`: `NONE` of the queue manager is off for every channel, whatever that says.
    #[must_use]
    pub fn writes_statistics_of(&self, channel: &ChannelName) -> bool {
        let own = queue_manager::keys::STATCHL.text(&self.attributes.kept);
        let defined = self.channels.get(channel).map(|c| &c.base().kept);
        let kept = defined.or_else(|| Some(&self.clusters.senders.get(channel)?.base.kept));
        let is_on = |level: &str| matches!(level, "LOW" | "MEDIUM" | "HIGH");
        match kept.and_then(|kept| channel::keys::STATCHL.get(kept)?.as_str()) {
            _ if own == "NONE" => false,
            Some(level) => is_on(level),
            None => kept.is_some() && is_on(own),
        }
    }

    /// `STATINT`: how much time statistics are about.
    #[must_use]
    pub fn statistics_interval(&self) -> Duration {
        let seconds = queue_manager::keys::STATINT.number(&self.attributes.kept);
        Duration::from_secs(seconds.into())
    }
}
