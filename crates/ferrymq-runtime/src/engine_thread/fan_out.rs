//! Gives a publisher short turns in the engine. A publication makes all its copies in one step, for which everybody else waits.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The copies of one turn, unless a single publication has more.
const COPIES_MAX: usize = 512;

/// With this many publications in a turn, they are as cheap as puts, and need not wait for each other.
const PIPELINED_MIN: usize = COPIES_MAX / 2;

/// The turns of one session.
#[derive(Debug)]
pub struct FanOut {
    /// The publications that the last turn would have needed for [`COPIES_MAX`].
    puts_max: AtomicUsize,
    turn: Arc<Semaphore>,
}

/// Some publications on their way to the engine.
#[derive(Debug)]
pub struct Turn {
    of: Arc<FanOut>,
    puts: usize,
    _only_one: Option<OwnedSemaphorePermit>,
}

impl Default for FanOut {
    fn default() -> Self {
        Self {
            puts_max: AtomicUsize::new(1),
            turn: Arc::new(Semaphore::new(1)),
        }
    }
}

impl FanOut {
    /// The publications that the next turn may have.
    pub fn puts_max(&self) -> usize {
        self.puts_max.load(Relaxed)
    }

    /// Waits until the engine has taken the previous turn, if the publications have many copies. Cancel-safe.
    pub async fn turn(self: &Arc<Self>, puts: usize) -> Turn {
        let only_one = if self.puts_max() < PIPELINED_MIN {
            self.turn.clone().acquire_owned().await.ok()
        } else {
            None
        };
        Turn {
            of: self.clone(),
            puts,
            _only_one: only_one,
        }
    }
}

impl Turn {
    /// The engine has made this many messages.
    pub(super) fn end(self, messages: u64) {
        let messages = usize::try_from(messages).unwrap_or(usize::MAX);
        let fitting = COPIES_MAX * self.puts / messages.max(self.puts).max(1);
        self.of.puts_max.store(fitting.max(1), Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn a_turn_has_as_many_copies_with_ten_times_the_subscribers() {
        for (subscribers, copies, is_pipelined) in [
            (1, 512, true),
            (30, 510, false),
            (300, 300, false),
            (3000, 3000, false),
        ] {
            let fan_out = Arc::new(FanOut::default());
            assert_eq!(fan_out.puts_max(), 1, "the first turn finds out");
            fan_out
                .turn(1)
                .now_or_never()
                .unwrap()
                .end(subscribers as u64);
            assert_eq!(fan_out.puts_max() * subscribers, copies);
            let _first = fan_out.turn(1).now_or_never().unwrap();
            assert_eq!(fan_out.turn(1).now_or_never().is_some(), is_pipelined);
        }
    }
}
