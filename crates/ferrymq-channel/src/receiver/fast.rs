//! The receiver's part in counting each lost fast message once (invariant N2).
//!
//! A message in the tally is this end's to put, or to count as lost. The sender counts all others.

use core::time::Duration;

use ferrymq_engine::Reply;
use ferrymq_types::Timestamp;

use super::deliver::Current;
use super::refusal::SUPERSEDED;
use super::{Effects, ReceiverInput, ReceiverMca, ReceiverTimer};
use crate::{Close, CloseReason, FastCount, StopMode};

/// The sender learns of a fast message's arrival within this time. Only that knowledge survives a crash of this end.
const REPORT_DELAY: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) struct Tally {
    count: FastCount,
    /// The count includes every message of the sender's previous connection.
    pub(super) is_complete: bool,
    is_reported: bool,
    /// A newer conversation continues the count.
    is_handed_on: bool,
}

impl ReceiverMca {
    /// Takes the count that came with the bind, before the bind is handed in.
    ///
    /// `previous` is the last machine for the same channel and sender. It accepts no more fast messages of this count.
    pub fn continue_count(&mut self, count: FastCount, previous: Option<&mut Self>) {
        let previous = previous.and_then(|machine| machine.tally.as_mut());
        let known = previous.map(|tally| {
            tally.is_handed_on |= tally.count.id == count.id;
            tally.count
        });
        self.continue_saved_count(count, known);
    }

    /// Its count of fast messages, if the sender keeps one. The number received travels with each of its frames.
    #[must_use]
    pub fn fast_count(&self) -> Option<FastCount> {
        self.tally.as_ref().map(|tally| tally.count)
    }

    /// As [`ReceiverMca::continue_count`], from the final count of a machine that no longer exists.
    pub fn continue_saved_count(&mut self, mut count: FastCount, saved: Option<FastCount>) {
        let saved = saved.filter(|saved| saved.id == count.id);
        let is_complete = saved.is_some_and(|saved| saved.binds < count.binds);
        if let Some(saved) = saved {
            count.received = count.received.max(saved.received);
            count.binds = count.binds.min(saved.binds);
        }
        self.tally = Some(Tally {
            count,
            is_complete,
            is_reported: true,
            is_handed_on: false,
        });
    }

    /// Adds a fast message to the tally. `false` if the sender has already counted it as lost; the conversation then ends.
    pub(super) fn tally_fast(&mut self, now: Timestamp, effects: &mut Effects) -> bool {
        let Some(tally) = &mut self.tally else {
            return true;
        };
        if tally.is_handed_on {
            self.close(Close::new(CloseReason::Superseded, SUPERSEDED), effects);
            return false;
        }
        tally.count.received = tally.count.received.saturating_add(1);
        if core::mem::take(&mut tally.is_reported) {
            let at = now.saturating_add(REPORT_DELAY);
            self.set_timer(ReceiverTimer::Heartbeat, at, effects);
        }
        true
    }

    /// Whether the tally has risen since the last call. The caller then sends a frame, which carries it.
    pub(super) fn take_unreported(&mut self) -> bool {
        let tally = self.tally.as_mut();
        tally.is_some_and(|tally| !core::mem::replace(&mut tally.is_reported, true))
    }

    /// Waits for the last answer, so that a message which was put is not counted as lost.
    pub(super) fn handle_while_closing(&mut self, input: ReceiverInput, effects: &mut Effects) {
        match input {
            ReceiverInput::Answered { ask, result } if self.waiting == Some(ask) => {
                match (&mut self.current, result) {
                    (Some(Current::Together(together)), Ok(Reply::PutsDone(done))) => {
                        together.remove_done(done)
                    }
                    (Some(Current::Deliver(d)), Ok(_))
                        if d.disposal.as_ref().is_none_or(|it| !it.is_reporting()) =>
                    {
                        self.current = None
                    }
                    _ => {}
                }
                self.finish(effects);
            }
            ReceiverInput::StopRequested { mode, status } => {
                self.stop = Some(status);
                if mode != StopMode::Quiesce {
                    self.finish(effects);
                }
            }
            ReceiverInput::Answered { .. }
            | ReceiverInput::FrameReceived(_)
            | ReceiverInput::FramesReceived(_)
            | ReceiverInput::TimerFired(_)
            | ReceiverInput::Disconnected { .. } => {}
        }
    }
}
