//! Puts wait for a checkpoint that has fallen behind, instead of failing with 2192 (rule U19).

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use super::commit::Room;

/// How long puts wait for a full journal. From then on they are refused until it has room.
const CHECKPOINT_WAIT_MAX: Duration = Duration::from_secs(20);

/// Decides, on the engine's thread, whether puts wait before they are sent to it.
#[derive(Debug)]
pub(super) struct CheckpointWait {
    is_waiting: watch::Sender<bool>,
    full_since: Option<Instant>,
}

impl CheckpointWait {
    pub(super) const fn new(is_waiting: watch::Sender<bool>) -> Self {
        Self {
            is_waiting,
            full_since: None,
        }
    }

    pub(super) fn is_waiting(&self) -> bool {
        *self.is_waiting.borrow()
    }

    pub(super) fn review(&mut self, room: &Room, now: Instant) {
        self.full_since = (!room.takes_puts).then(|| self.full_since.unwrap_or(now));
        let is_in_time = |since| now - since < CHECKPOINT_WAIT_MAX;
        let waits = room.awaits_checkpoint && self.full_since.is_some_and(is_in_time);
        if waits != self.is_waiting() {
            self.is_waiting.send_replace(waits);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn u19_puts_wait_only_for_a_checkpoint_and_within_the_limit() {
        let (mut wait, start) = (
            CheckpointWait::new(watch::Sender::default()),
            Instant::now(),
        );
        for (seconds, takes_puts, awaits_checkpoint, waits) in [
            (0, false, true, true),
            (19, false, true, true),
            (20, false, true, false),
            (21, true, false, false),
            (22, false, true, true),
            (23, false, false, false),
        ] {
            let room = Room {
                slowdown: 1.0,
                takes_puts,
                awaits_checkpoint,
            };
            wait.review(&room, start + Duration::from_secs(seconds));
            assert_eq!(wait.is_waiting(), waits, "after {seconds} s");
        }
    }
}
