//! Keeps a sender from starting while its deletion is decided. Its triggers, commands and callers wait until it reopens.

use std::collections::BTreeSet;

use ferrymq_types::{ChannelName, ObjectId, ReasonCode, mqrccf};

use super::{ChannelInitiator, is_idle};
use crate::channels::Status as _;

impl ChannelInitiator {
    fn id_of(&self, channel: &ChannelName) -> Option<ObjectId> {
        Some(self.handle.objects().channels.get(channel)?.base().id)
    }

    /// Fails unless the sender is inactive or stopped.
    pub fn close_sender(&self, channel: &ChannelName) -> Result<(), ReasonCode> {
        let state = self.state();
        if let Some(sender) = state.senders.get(channel) {
            // The task handles each input under this lock. The displayed state lags behind the machine's, so both must be idle.
            let is_closed = sender.is_closed.send_if_modified(|is_closed| {
                *is_closed =
                    is_idle(sender.status.state()) && is_idle(sender.status.with(|it| it.state()));
                *is_closed
            });
            if !is_closed {
                return Err(mqrccf::CHANNEL_IN_USE);
            }
        }
        self.saved.set_closed(channel, self.id_of(channel));
        drop(state);
        Ok(())
    }

    /// Waits until the next run would find the sender closed. Fails with 2102 if it would not.
    pub async fn save_closed(&self, channel: &ChannelName) -> Result<(), ReasonCode> {
        if self.saved.save_closed(channel).await {
            Ok(())
        } else if self.handle.confirm().await {
            Err(ReasonCode::RESOURCE_PROBLEM)
        } else {
            Err(ReasonCode::Q_MGR_NOT_AVAILABLE)
        }
    }

    /// Whether [`Self::save_closed`] can succeed, given space on the disk.
    pub fn has_usable_sync_queue(&self) -> bool {
        self.saved.has_usable_queue()
    }

    /// A deleted sender stays closed until its task is removed.
    pub(crate) fn reopen_sender(&self, channel: &ChannelName) {
        let state = self.state();
        if self
            .id_of(channel)
            .is_some_and(|id| self.saved.has_closed(channel, id))
        {
            self.saved.set_closed(channel, None);
            if let Some(sender) = state.senders.get(channel) {
                sender.is_closed.send_replace(false);
            }
        }
    }

    pub fn closed_senders(&self) -> BTreeSet<ChannelName> {
        self.saved.closed_senders()
    }
}
