//! Several commands in one entry of the log.

use crate::{Command, Definitions};

impl Definitions {
    /// Applies all commands at `index`, or none if one is refused. They may overwrite each other, but nothing that their author had
    /// not seen before.
    ///
    /// Only the command that decides is remembered: the refused one, or else the last. The caller must look for it before it
    /// repeats a plan, and must pass only commands that this release [understands](Command::understands).
    pub fn apply_plan(&mut self, index: u64, commands: impl IntoIterator<Item = Command>) {
        let (before, next_id) = (self.queue_managers.clone(), self.next_object_id);
        self.applied_index = index;
        let mut last = None;
        for mut command in commands {
            let mut is_seen = Ok(());
            if let Some(author) = &mut command.author {
                if let Some(old) = before.get(&command.queue_manager) {
                    is_seen = old.check_seen(&command.action, author);
                }
                author.seen = index;
            }
            let outcome = is_seen.and_then(|()| self.run(index, &command));
            let is_refused = outcome.is_err();
            last = Some((command.request, outcome));
            if is_refused {
                (self.queue_managers, self.next_object_id) = (before, next_id);
                break;
            }
        }
        if let Some((request, outcome)) = last {
            self.remember(index, request, outcome);
        }
    }
}
