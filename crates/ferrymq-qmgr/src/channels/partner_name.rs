//! Detects a partner that has the name, but not the identity, of a queue manager of this cluster.

use ferrymq_types::{ChannelName, QueueManagerId, QueueManagerName};
use tracing::warn;

use super::Dialer;

impl Dialer {
    /// Whether the partner is a queue manager of this cluster. Logs a warning if it only has the name of one.
    pub(super) fn check_partner_name(
        &self,
        channel: &ChannelName,
        partner: &QueueManagerName,
        id: QueueManagerId,
    ) -> bool {
        let ours = self.host.id_of(partner);
        if ours.is_some_and(|ours| ours != id) {
            warn!(
                id = "FMQ9819W", qmgr = %self.handle.name(), channel = %channel, partner = %partner,
                "the partner is named {partner}, but is not this cluster's {partner}: replies and reports for it go to the wrong queue manager; \
                 create one of them under another name (`ferrymq qmgr create`, or `ferrymq init --qmgrs`)"
            );
        }
        ours == Some(id)
    }
}
