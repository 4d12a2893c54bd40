//! Whether puts fit in the journal, wait for a checkpoint, or fail with 2192 (rule U19).

use std::time::Duration;

use tokio::time::Instant;

use crate::engine_thread::commit::Room;

/// How long puts wait for a checkpoint. From then on those that do not fit are refused, until one has made room.
const CHECKPOINT_WAIT_MAX: Duration = Duration::from_secs(20);

/// A test that holds up checkpoints lifts the limit, because its steps have none. Release builds ignore the variable.
fn waits_without_limit() -> bool {
    cfg!(feature = "crash-points") && std::env::var_os("FERRYMQ_AWAIT_CHECKPOINTS").is_some()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Fits,
    Waits,
    Refused,
}

#[derive(Debug, Default)]
pub(super) struct JournalRoom {
    /// `None` until the engine's thread runs.
    room: Option<Room>,
    /// Since when puts have needed a checkpoint, and the bytes that the largest needs.
    shortage: Option<(Instant, u64)>,
}

impl JournalRoom {
    pub(super) fn update(&mut self, room: Room) {
        self.room = Some(room);
        self.shortage
            .take_if(|(_, needed)| room.free >= *needed || !room.checkpoint_helps);
    }

    pub(super) fn short_since(&self) -> Option<Instant> {
        self.shortage.map(|(since, _)| since)
    }

    /// Decides on puts of `bytes`, while others have reserved `reserved`.
    pub(super) fn check(&mut self, bytes: u64, reserved: u64, now: Instant) -> Verdict {
        let Some(room) = self.room else {
            return Verdict::Waits;
        };
        // The engine refuses a larger write set. A record can leave as much unused as it takes, at the end of a segment.
        let bytes = bytes.min(room.limit / 3);
        let needed = bytes + bytes.min(room.limit / 32);
        if room.free >= needed + 2 * reserved {
            Verdict::Fits
        } else if room.free >= needed {
            Verdict::Waits
        } else if room.checkpoint_helps {
            let (since, largest) = self.shortage.get_or_insert((now, 0));
            *largest = needed.max(*largest);
            if now - *since < CHECKPOINT_WAIT_MAX || waits_without_limit() {
                Verdict::Waits
            } else {
                Verdict::Refused
            }
        } else if bytes > room.with_overdraft() {
            Verdict::Refused
        } else if reserved > 0 {
            Verdict::Waits
        } else {
            // Open units of work hold the room, and this may be the put that lets one commit.
            Verdict::Fits
        }
    }
}
