//! Gives the engine new definitions, and confirms them once all its queues and subscriptions follow them.

use std::fmt::Debug;
use std::sync::Arc;

use ferrymq_engine::{Engine, Input};
use ferrymq_objects::{KeptKind, QueueManager, TopicTree, changed_keys};
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;
use tokio::time::Instant;
use tracing::debug;

use super::EngineThread;
use super::commit::Commit;

/// Replaced structures that would take the engine thread too long to free.
pub(super) type Obsolete = Option<Box<dyn Debug + Send>>;

#[derive(Debug)]
pub struct NewDefinitions {
    objects: Arc<QueueManager>,
    /// Their tree, if a topic object has changed.
    topics: Option<TopicTree>,
    /// Their index in the metadata log.
    index: u64,
    answer: oneshot::Sender<Obsolete>,
}

impl NewDefinitions {
    /// Also returns the engine's confirmation.
    pub(super) async fn prepare(
        before: &QueueManager,
        objects: Arc<QueueManager>,
        index: u64,
    ) -> (Self, oneshot::Receiver<Obsolete>) {
        let has_topics =
            changed_keys(&before.kept, &objects.kept).any(|it| it.kind() == KeptKind::Topic);
        let topics = if has_topics {
            let objects = objects.clone();
            spawn_blocking(move || TopicTree::new(&objects)).await.ok()
        } else {
            None
        };
        let (answer, done) = oneshot::channel();
        let new = Self {
            objects,
            topics,
            index,
            answer,
        };
        (new, done)
    }
}

impl EngineThread {
    pub(super) fn adopt(&mut self, new: NewDefinitions, commit: &mut Commit) {
        // The engine may have started with newer ones.
        if new.index >= self.parts.note.definitions {
            self.parts.note.definitions = new.index;
            self.leave_note(commit);
            if let Some(tree) = new.topics {
                self.parts.engine.prepare_topics(tree);
            }
            self.step(Input::DefinitionsChanged(new.objects.clone()));
            self.objects.send_replace(new.objects);
        }
        self.adopting.push(new.answer);
        self.continue_adoption();
    }

    /// Runs after each batch of requests, for half of the time that the batch took. With one page each, slow syncs would make a command time out.
    pub(super) fn continue_adoption(&mut self) {
        let has_work = |engine: &Engine| engine.is_adopting_definitions() || engine.is_refiling();
        let previous = self.adopted_at.take();
        if has_work(&self.parts.engine) {
            let start = Instant::now();
            let end = start + (start - previous.unwrap_or(start)) / 2;
            self.polling.give_back_for_now();
            while has_work(&self.parts.engine) && Instant::now() < end {
                self.step(Input::Ticked);
            }
            self.adopted_at = has_work(&self.parts.engine).then(Instant::now);
        }
        // Refiling a deep queue can take longer than a command may. Its readers wait instead.
        if !self.adopting.is_empty() && !self.parts.engine.is_adopting_definitions() {
            self.confirm_definitions();
        }
    }

    pub(super) fn confirm_definitions(&mut self) {
        for answer in self.adopting.drain(..) {
            if answer.send(self.parts.engine.take_obsolete()).is_err() {
                debug!("the caller stopped waiting for the definition update");
            }
        }
    }
}
