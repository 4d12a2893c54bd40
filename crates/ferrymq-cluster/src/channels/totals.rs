//! What channels have done since their queue manager started: conversations end, and what they counted does not.

use std::collections::BTreeMap;

use ferrymq_channel::{ChannelStatus, Counters};
use ferrymq_types::{ChannelName, QueueManagerName};

/// Of one channel.
#[derive(Debug, Clone, Default)]
pub struct Total {
    /// The queue manager at the other end, the last one if there were several.
    pub partner: Option<QueueManagerName>,
    /// Where it is.
    pub connection_name: String,
    pub counters: Counters,
    /// Fast messages of which the partner could not say whether they arrived.
    pub fast_unconfirmed: u64,
}

/// Of all channels that did something.
#[derive(Debug, Clone, Default)]
pub struct Totals(pub BTreeMap<ChannelName, Total>);

impl Totals {
    /// Adds what an MCA has done.
    pub(super) fn add(&mut self, status: ChannelStatus) {
        let total = self.0.entry(status.channel).or_default();
        total.partner = status.partner.or_else(|| total.partner.take());
        total.connection_name = status.connection_name;
        total.counters.add(&status.counters);
    }
}
