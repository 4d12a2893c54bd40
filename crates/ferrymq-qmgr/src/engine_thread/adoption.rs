//! Gives the engine new definitions, and confirms them once all its queues and subscriptions follow them.

use std::sync::Arc;

use ferrymq_engine::Input;
use ferrymq_objects::QueueManager;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::debug;

use super::EngineThread;
use super::commit::Commit;

impl EngineThread {
    pub(super) fn adopt(
        &mut self,
        objects: Arc<QueueManager>,
        index: u64,
        answer: oneshot::Sender<()>,
        commit: &mut Commit,
    ) {
        // The engine may have started with newer ones.
        if index >= self.parts.note.definitions {
            self.parts.note.definitions = index;
            self.leave_note(commit);
            self.step(Input::DefinitionsChanged(objects.clone()));
            self.objects.send_replace(objects);
        }
        self.adopting.push(answer);
        self.continue_adoption();
    }

    /// Runs after each batch of requests, for half of the time that the batch took. With one page each, slow syncs would make a command time out.
    pub(super) fn continue_adoption(&mut self) {
        if self.adopting.is_empty() {
            return;
        }
        let start = Instant::now();
        let end = start + (start - self.adopted_at.take().unwrap_or(start)) / 2;
        while self.parts.engine.is_adopting_definitions() {
            self.polling.give_back_for_now();
            if Instant::now() >= end {
                self.adopted_at = Some(Instant::now());
                return;
            }
            self.step(Input::Ticked);
        }
        self.confirm_definitions();
    }

    pub(super) fn confirm_definitions(&mut self) {
        for answer in self.adopting.drain(..) {
            if answer.send(()).is_err() {
                debug!("the caller stopped waiting for the definition update");
            }
        }
    }
}
