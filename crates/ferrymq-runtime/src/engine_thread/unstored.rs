//! At a stop, writes the failed persistent messages of temporary queues into the reserves that gets and commits no longer need.

use std::time::{Duration, Instant};

use tracing::error;

use super::EngineThread;
use super::commit::{Commit, log_bytes};
use super::handle::{Job, stopping};
use super::local_commit::LocalCommit;

/// Bytes that are read from the spill files before they are written.
const BATCH_BYTES: u64 = 256 * 1024;

/// How long one batch waits for room.
const ROOM_WAIT: Duration = Duration::from_secs(20);

const POLL_INTERVAL: Duration = Duration::from_millis(2);

impl EngineThread {
    /// The caller makes the write sets durable. After a failure, those that the store did not take are dropped.
    pub(super) fn store_failures(&mut self, commit: &mut Commit) -> Result<(), String> {
        let failures = self.parts.engine.unstored_failures();
        let mut messages = failures.len();
        let mut failures = failures.into_iter().peekable();
        let mut result = Ok(());
        while result.is_ok() && failures.peek().is_some() {
            let (mut moved, mut effects) = (0, Vec::new());
            for failure in failures.by_ref() {
                let read = |queue, sequence| self.reader.message(queue, sequence).ok().flatten();
                let (now, engine) = (self.parts.clock.now(), &mut self.parts.engine);
                moved += usize::from(engine.store_failure(now, failure, read, &mut effects));
                self.perform(&mut effects);
                if self.write_sets.iter().map(log_bytes).sum::<u64>() >= BATCH_BYTES {
                    break;
                }
            }
            result = self.write_batch(commit).map(|()| messages -= moved);
        }
        if messages > 0 {
            result = result.and(Err("a spill file cannot be read".to_owned()));
        }
        if let Err(cause) = &result {
            error!(id = "FMQ9039E", qmgr = %self.parts.name, messages, "failed persistent messages of temporary queues or non-durable subscriptions may not have been stored: {cause}; check the disk, and compare FMQ9023E with `ferrymq log messages` after the start");
            self.parts.condition.note_failed_stop(cause);
            self.write_sets.clear();
        }
        result
    }

    /// Submits the write sets, and lets checkpoints make room until the store has them.
    fn write_batch(&mut self, commit: &mut Commit) -> Result<(), String> {
        self.polling.give_back();
        let deadline = Instant::now() + ROOM_WAIT;
        loop {
            commit.submit(&mut self.write_sets, &mut self.gate, &mut self.parts.engine)?;
            while let Some(progress) = commit.poll() {
                self.release(progress?);
            }
            if commit.readable() >= self.parts.engine.position() {
                return Ok(());
            }
            if Instant::now() >= deadline {
                return Err(format!("the journal accepted nothing for {ROOM_WAIT:?}"));
            }
            // This starts a checkpoint.
            commit.room(&self.parts.engine)?;
            match self.jobs.try_recv() {
                Ok(Job::UpkeepDone) => commit.if_local(LocalCommit::upkeep_done)?,
                Ok(Job::Copied) => commit.if_local(LocalCommit::copied)?,
                Ok(Job::Ask { requests, .. }) => {
                    for asking in requests {
                        self.answer(asking.answer, Err(stopping()));
                    }
                }
                Ok(_) => {}
                Err(_) => std::thread::sleep(POLL_INTERVAL),
            }
        }
    }
}
