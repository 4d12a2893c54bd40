//! The end of an engine's use of its store: a stop, or a conversion to replicas.

use ferrymq_engine::Input;
use tracing::warn;

use super::commit::Commit;
use super::{Backing, Conversion, EngineThread, saved_messages};

impl EngineThread {
    /// Makes all write sets durable and releases all answers, without taking new input.
    fn settle(&mut self, commit: &mut Commit) -> Result<(), String> {
        self.polling.give_back();
        match commit {
            Commit::Local(local) => {
                let progress = local.finish(&mut self.write_sets)?;
                self.release(progress);
                local.sync_guard()
            }
            Commit::Group(group) => loop {
                group.submit(&mut self.write_sets, &mut self.gate, drop)?;
                if group.is_idle() && self.gate.is_empty() {
                    return Ok(());
                }
                self.release(self.background.runtime.block_on(group.next())?);
            },
        }
    }

    /// Swaps the store under the engine, so sessions, open units of work and non-persistent messages stay.
    pub(super) fn convert(
        &mut self,
        mut commit: Commit,
        conversion: Conversion,
    ) -> Result<Commit, String> {
        self.settle(&mut commit)?;
        self.reader.suspend();
        drop(commit);
        let closed = conversion.closed.send(()).ok();
        let group = closed.and_then(|()| conversion.group.blocking_recv().ok());
        let group = group.filter(|group| group.committed == self.parts.engine.position());
        Ok(self.attach(Backing::Group(
            group.ok_or("its conversion to replicas was interrupted")?,
        )))
    }

    /// Says how many non-persistent messages each queue loses with this engine. Only a single copy `saves_some`.
    fn log_dropped_messages(&self, saves_some: bool) {
        for (queue, messages) in self.parts.engine.non_persistent_depths() {
            if !(saves_some
                && queue.non_persistent_class == ferrymq_objects::NonPersistentClass::High)
            {
                tracing::info!(id = "FMQ9858I", qmgr = %self.parts.name, queue = %queue.base.name, messages, "non-persistent messages are dropped, because the queue manager stops on this node");
            }
        }
    }

    /// A stop in good order: everything that was answered or will be is durable first.
    pub(super) fn stop(&mut self, commit: &mut Commit) -> Result<(), String> {
        self.end_all_pages();
        self.step(Input::Stopping);
        let stored = self.store_failures(commit);
        if stored.is_ok() || matches!(commit, Commit::Local(_)) {
            self.settle(commit)?;
        }
        self.log_dropped_messages(matches!(commit, Commit::Local(_)));
        if let Commit::Local(_) = commit {
            let read = |queue, sequence| self.reader.message(queue, sequence);
            let (parts, last) = (&self.parts, commit.readable());
            saved_messages::save(&parts.directory, &parts.engine, last, &parts.spill, &read);
        } else if let messages @ 1.. = self.parts.engine.kept_over_restart().count() {
            warn!(id = "FMQ9858W", qmgr = %self.parts.name, messages, "non-persistent messages of NPMCLASS(HIGH) queues are discarded: only persistent messages are replicated");
        }
        stored
    }
}
