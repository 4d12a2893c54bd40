//! Keeps the commands that [`RunOrder`] postpones, while the report echoes the script as it is written.

use std::collections::VecDeque;

use ferrymq_mqsc::{Place, Report, ScriptError, without_secrets};
use ferrymq_scripts::RunOrder;

type Command = Result<String, ScriptError>;

#[derive(Default)]
pub(super) struct Postponed {
    order: RunOrder,
    /// Each with its position in the script.
    waiting: VecDeque<(usize, String, Place)>,
    /// The positions of the commands that have had their turn.
    positions: Vec<usize>,
}

impl Postponed {
    /// Takes each command once, as it is read.
    pub(super) fn arrange(&mut self, upcoming: &mut VecDeque<String>) {
        let ordered = self
            .order
            .arrange(core::mem::take(upcoming).into(), String::as_str);
        upcoming.extend(ordered.into_iter().map(|(_, it)| it));
    }

    /// Takes each command as it is echoed. Returns it unless another is `next` to run.
    pub(super) fn pass(
        &mut self,
        command: Command,
        place: Place,
        next: Option<&String>,
    ) -> Option<(Command, Place)> {
        let position = self.positions.len().saturating_add(self.waiting.len());
        match command {
            Ok(text) if next.is_some_and(|it| *it != text) => {
                self.waiting.push_back((position, text, place));
                None
            }
            Ok(_) | Err(_) => {
                self.positions.push(position);
                Some((command, place))
            }
        }
    }

    /// Returns the `next` command if it was postponed, and names it in the report.
    pub(super) fn resume(
        &mut self,
        next: Option<&String>,
        report: &mut Report,
    ) -> Option<(Command, Place)> {
        let index = self
            .waiting
            .iter()
            .position(|(_, it, _)| Some(it) == next)?;
        let (position, text, place) = self.waiting.remove(index)?;
        self.positions.push(position);
        report.remark(&format!(
            "Postponed command: {}",
            without_secrets(&text).0.trim()
        ));
        Some((Ok(text), place))
    }

    pub(super) fn into_written_order<T>(self, results: Vec<T>) -> Vec<T> {
        RunOrder::as_written(self.positions, results)
    }
}
