//! Whether each channel is started, stopped or idle.

use ferrymq_types::{Change, ChannelName, Position, Standing, StandingRow};

use super::Routes;
use crate::api::{Reply, Step};
use crate::journal::Journal;

/// How a channel stands, and the write set that says so.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Stands {
    pub(crate) standing: Standing,
    pub(crate) position: Position,
}

impl Routes {
    pub(crate) fn set_channel_stopped(
        &mut self,
        journal: &mut Journal,
        step: &mut Step<'_>,
        channel: &ChannelName,
        stopped: bool,
    ) -> (Position, Reply) {
        let standing = match (stopped, self.standing(channel)) {
            (true, _) => Standing::Stopped,
            (false, Standing::Stopped) => Standing::Idle,
            (false, known) => known,
        };
        self.stands(journal, step, channel, standing)
    }

    pub(crate) fn set_channel_started(
        &mut self,
        journal: &mut Journal,
        step: &mut Step<'_>,
        channel: &ChannelName,
        started: bool,
    ) -> (Position, Reply) {
        let standing = match (started, self.standing(channel)) {
            (_, Standing::Stopped) => Standing::Stopped,
            (true, _) => Standing::Started,
            (false, _) => Standing::Idle,
        };
        self.stands(journal, step, channel, standing)
    }

    /// How a channel stands.
    pub(super) fn standing(&self, channel: &ChannelName) -> Standing {
        let known = self.standings.get(channel);
        known.map_or(Standing::Idle, |known| known.standing)
    }

    fn stands(
        &mut self,
        journal: &mut Journal,
        step: &mut Step<'_>,
        channel: &ChannelName,
        standing: Standing,
    ) -> (Position, Reply) {
        let known = self.standings.get(channel).copied().unwrap_or_default();
        if known.standing == standing {
            return (known.position, Reply::Done);
        }
        let row = StandingRow {
            channel: channel.clone(),
            standing,
        };
        let position = journal.write(step, vec![Change::SetStanding(row)]);
        let stands = Stands { standing, position };
        self.standings.insert(channel.clone(), stands);
        (position, Reply::Done)
    }

    pub(crate) fn standings(&self) -> impl Iterator<Item = (&ChannelName, &Stands)> {
        self.standings.iter()
    }

    /// Forgets a deleted channel. Returns whether it had a row.
    pub(crate) fn forget(&mut self, channel: &ChannelName) -> bool {
        self.standings.remove(channel).is_some()
    }

    pub(crate) fn recover(&mut self, row: StandingRow) {
        let stands = Stands {
            standing: row.standing,
            position: Position::ZERO,
        };
        self.standings.insert(row.channel, stands);
    }
}
