//! Clock steps that stored messages have lived through. Their rows keep the expiry time from before the step, and are corrected
//! when read, also after a restart. The file has one line per step: the highest sequence that it applies to, and milliseconds.

use std::path::{Path, PathBuf};

use ferrymq_store::StoreError;
use ferrymq_types::{MessageRow, Sequence};
use parking_lot::Mutex;

use crate::clock::shifted;
use crate::small_file;

pub(crate) const FILE: &str = "clock-steps";

/// Keeps the steps within the size of a group's note.
const STEPS_MAX: usize = 512;

#[derive(Debug)]
struct Step {
    up_to: u64,
    millis: i64,
    /// The highest sequence that it was applied to in this run.
    applied_to: Option<u64>,
}

#[derive(Debug)]
struct State {
    steps: Vec<Step>,
    is_saved: bool,
}

#[derive(Debug)]
pub struct ExpiryShifts {
    file: PathBuf,
    state: Mutex<State>,
}

impl ExpiryShifts {
    /// The steps of a group's note, if there is one, take the place of the file.
    pub fn read(directory: &Path, noted: Option<String>) -> Result<Self, StoreError> {
        let file = directory.join(FILE);
        let step = |line: &str| {
            let (up_to, millis) = line.split_once(' ')?;
            Some(Step {
                up_to: up_to.parse().ok()?,
                millis: millis.parse().ok()?,
                applied_to: None,
            })
        };
        let text = match noted {
            Some(text) => text,
            None => small_file::read(&file)?.unwrap_or_default(),
        };
        let Some(steps) = text.lines().map(step).collect::<Option<Vec<Step>>>() else {
            let what = "a line is not two numbers; without the file, messages put before a clock step may expire early";
            return Err(StoreError::corrupt(file.display(), None, what));
        };
        Ok(Self {
            file,
            state: Mutex::new(State {
                steps,
                is_saved: true,
            }),
        })
    }

    /// Corrects the expiry time of a stored row. It never moves back: the row may have been written again after a step.
    pub fn apply(&self, sequence: Sequence, row: &mut MessageRow) {
        let Some(at) = &mut row.descriptor.expires_at else {
            return;
        };
        let mut sum = 0_i64;
        for step in self
            .state
            .lock()
            .steps
            .iter_mut()
            .filter(|s| sequence.get() <= s.up_to)
        {
            step.applied_to = step.applied_to.max(Some(sequence.get()));
            sum = sum.saturating_add(step.millis);
        }
        *at = shifted(*at, sum.max(0));
    }

    /// After recovery has read all rows: drops the steps that none needs.
    pub(crate) fn prune(&self) {
        let mut state = self.state.lock();
        state.is_saved = state.steps.iter().all(|s| s.applied_to == Some(s.up_to));
        state.steps.retain_mut(|step| {
            step.up_to = step.applied_to.unwrap_or(0);
            step.applied_to.is_some()
        });
    }

    pub fn add(&self, up_to: Sequence, millis: i64) {
        let mut state = self.state.lock();
        state.steps.push(Step {
            up_to: up_to.get(),
            millis,
            applied_to: None,
        });
        while state.steps.len() > STEPS_MAX {
            // Some messages then live longer; none expires early.
            let oldest = state.steps.remove(0);
            state.steps[0].millis = state.steps[0].millis.saturating_add(oldest.millis.max(0));
        }
        state.is_saved = false;
        drop(state);
        self.save();
    }

    /// Writes the file if it is out of date. Called regularly, so that a failure is tried again.
    pub fn save(&self) {
        let mut state = self.state.lock();
        if !state.is_saved {
            state.is_saved = small_file::write(&self.file, &state.text()).is_ok();
        }
    }

    /// The content of the file.
    pub fn text(&self) -> String {
        self.state.lock().text()
    }
}

impl State {
    fn text(&self) -> String {
        let lines = self
            .steps
            .iter()
            .map(|s| format!("{} {}", s.up_to, s.millis));
        lines.collect::<Vec<_>>().join("\n")
    }
}
