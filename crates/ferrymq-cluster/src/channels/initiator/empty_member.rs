//! Restarts the numbering between two members of a uniform cluster when one of them has started with an empty store.
//!
//! That repeats no message. A reset after a restore, or with a batch in doubt, may do so, and is left to `ferrymq cluster repair`.

use std::collections::BTreeSet;

use ferrymq_channel::Event;
use ferrymq_engine::{ChannelRecords, Failure, request};
use ferrymq_runtime::engine_thread::handle::Connection;
use ferrymq_types::{ChannelName, SenderRow};
use tracing::{debug, warn};

use super::{ChannelCommandError, ChannelInitiator};
use crate::channels::Status as _;

/// The senders to other members that have neither a row among `rows` nor a message to send.
pub(super) async fn unused_senders(
    connection: &Connection,
    rows: &ChannelRecords,
) -> Result<BTreeSet<ChannelName>, Failure> {
    let objects = connection.queue_manager().objects();
    let peers = Vec::from_iter(objects.uniform_peers().map(|peer| peer.channel.clone()));
    let mut unused = BTreeSet::new();
    for channel in peers {
        if sender_row(rows, &channel.base.name).is_some() {
            continue;
        }
        let beginning = channel.transmission_queue.to_string();
        let queues = connection
            .ask(request::QueueStatistics { beginning })
            .await?;
        if queues
            .get(&channel.transmission_queue)
            .is_none_or(|queue| queue.depth == 0)
        {
            unused.insert(channel.base.name.clone());
        }
    }
    Ok(unused)
}

fn sender_row<'a>(rows: &'a ChannelRecords, channel: &ChannelName) -> Option<&'a SenderRow> {
    rows.senders.iter().find(|row| row.channel == *channel)
}

/// Whether the numbers differ because one end began empty, and nothing is in doubt. `there` is the receiver's last number.
fn may_reset(row: &SenderRow, began_empty: bool, there: u64) -> bool {
    let has_sent = row.last_confirmed > row.start;
    let one_end_is_empty = if has_sent {
        there == row.start
    } else {
        began_empty
    };
    one_end_is_empty && row.in_doubt.is_empty()
}

impl ChannelInitiator {
    /// A sender has stopped. If the receiver remembers a later generation, the sender stops and is reset again until it has passed that.
    pub(super) fn reset_for_empty_member(&self, channel: &ChannelName) {
        let objects = self.handle.objects();
        if !objects
            .uniform_peers()
            .any(|peer| peer.channel.base.name == *channel)
        {
            return;
        }
        let fault = self
            .state()
            .senders
            .get(channel)
            .and_then(|sender| sender.status.get().fault);
        let (Some(Event::SequenceError { there, .. }), Some(this)) =
            (fault.map(|fault| fault.event), self.this.upgrade())
        else {
            return;
        };
        let channel = channel.clone();
        self.dialer.host.tasks().spawn(async move {
            if let Err(error) = Box::pin(this.reset_if_safe(&channel, there)).await {
                // The channel stays stopped, and `cluster health` reports it.
                debug!(%channel, %error, "reset a channel to another member");
            }
        });
    }

    async fn reset_if_safe(
        &self,
        channel: &ChannelName,
        there: u64,
    ) -> Result<(), ChannelCommandError> {
        let rows = self.connection.ask(request::ChannelRows).await;
        let rows = rows.map_err(ChannelCommandError::Engine)?;
        let began_empty = self.began_empty.contains(channel);
        if self.is_stopped(channel)
            || !sender_row(&rows, channel).is_some_and(|row| may_reset(row, began_empty, there))
        {
            return Ok(());
        }
        self.reset_channel(channel, 1).await?;
        warn!(
            id = "FMQ9750W", qmgr = %self.handle.name(), %channel,
            "reset the channel, because one of its members has lost its store; the messages that were only in that store are gone"
        );
        self.start_channel(channel).await
    }
}

#[cfg(test)]
mod tests {
    use ferrymq_types::{BatchInDoubt, ObjectId, UnitOfWorkId};

    use super::*;

    #[test]
    fn u6_only_an_empty_end_without_a_batch_in_doubt_is_reset() {
        for (last_confirmed, began_empty, there, expected) in [
            (7, false, 0, true),
            (0, true, 7, true),
            // Restored from a backup: the receiver, the sender, and a sender that had not connected yet.
            (7, true, 3, false),
            (3, false, 7, false),
            (0, false, 7, false),
        ] {
            let mut row = SenderRow {
                channel: ChannelName::new("UC.QM2").unwrap(),
                transmission_queue: ObjectId::ZERO,
                generation: 1,
                last_confirmed,
                last_batch: UnitOfWorkId::NONE,
                in_doubt: Vec::new(),
                partner: None,
                start: 0,
                reset_to: None,
            };
            assert_eq!(may_reset(&row, began_empty, there), expected, "{row:?}");
            row.in_doubt.push(BatchInDoubt {
                id: UnitOfWorkId::new([1; 16]),
                first_number: last_confirmed + 1,
                last_number: last_confirmed + 1,
                messages: Vec::new(),
            });
            assert!(!may_reset(&row, began_empty, there), "{row:?}");
        }
    }
}
