//! The sequence numbers and batches of sender and receiver channels.
//!
//! Invariants:
//! - At most one connection runs a sender (invariant H5), and only the newest bind of a receiver commits (rule U5).
//! - The messages of a batch in doubt stay locked until it is settled, also after a restart (rule U4).
//! - A reset takes effect only when no batch is in doubt (rule U6).

mod batch;
mod generation;
mod operator;
mod receiver;
mod sender;

use ferrymq_types::{Change, ChannelName, Position, QueueManagerId, Standing};

use crate::api::{ChannelRecords, ConnectionId, Reply, Step};
use crate::journal::Journal;
use crate::routes::Routes;
use crate::work::{BTreeMap, BTreeSet};
use receiver::Receiver;
use sender::Sender;

pub(crate) use batch::Settled;
pub use generation::sender_row_at_start;

#[derive(Debug, Default)]
pub(crate) struct Channels {
    senders: BTreeMap<ChannelName, Sender>,
    receivers: BTreeMap<(ChannelName, QueueManagerId), Receiver>,
    /// Connections of receivers that a newer bind has taken the place of: they put nothing any more (rule U5).
    superseded: BTreeSet<ConnectionId>,
}

impl Channels {
    pub(crate) fn channel_rows(&self, routes: &Routes) -> (Position, Reply) {
        let positions = self
            .senders
            .values()
            .map(|s| s.position)
            .chain(self.receivers.values().map(|r| r.position))
            .chain(routes.standings().map(|(_, s)| s.position));
        let position = positions.max().unwrap_or(Position::ZERO);
        let all = |standing: Standing| {
            let standings = routes.standings();
            let those = standings.filter(|(_, s)| s.standing == standing);
            those.map(|(channel, _)| channel.clone()).collect()
        };
        let reply = Reply::Channels(ChannelRecords {
            senders: self.senders.values().map(|s| s.row.clone()).collect(),
            receivers: self.receivers.values().map(|r| r.row.clone()).collect(),
            stopped: all(Standing::Stopped),
            started: all(Standing::Started),
        });
        (position, reply)
    }

    /// Deletes all rows of a channel.
    pub(crate) fn delete(
        &mut self,
        journal: &mut Journal,
        routes: &mut Routes,
        step: &mut Step<'_>,
        channel: ChannelName,
    ) {
        let known = self.senders.remove(&channel).is_some();
        let receivers = self.receivers.len();
        self.receivers.retain(|(name, _), _| *name != channel);
        let stands = routes.forget(&channel);
        if known || stands || self.receivers.len() != receivers {
            journal.write(step, vec![Change::DeleteChannel { channel }]);
        }
    }
}
