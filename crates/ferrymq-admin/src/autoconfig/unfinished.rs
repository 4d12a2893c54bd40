//! Keeps a queue manager from serving while its scripts may have granted access without restricting it.
//!
//! The file is separate from the progress, so that an operator who deletes it does not unprotect the queues of a `MOVE`.

use std::path::Path;

use ferrymq_mqsc::{parse, without_secrets};
use ferrymq_runtime::error::RunError;
use ferrymq_runtime::host::Host;
use ferrymq_types::QueueManagerName;

use super::progress_file::ProgressFile;
use super::runner::Scripts;

pub(super) struct Unfinished {
    file: ProgressFile,
    /// The definitions that lead to a safe state. Empty if any scripts will do, once they have run to their end.
    commands: Option<Vec<String>>,
}

impl Unfinished {
    pub(super) fn load(
        host: &Host,
        scripts: Scripts,
        name: &QueueManagerName,
    ) -> Result<Self, RunError> {
        let file = ProgressFile::new(host, &format!("{}-unfinished", scripts.prefix()), name);
        Ok(Self {
            commands: file.load()?,
            file,
        })
    }

    pub(super) const fn exists(&self) -> bool {
        self.commands.is_some()
    }

    pub(super) fn path(&self) -> &Path {
        self.file.path()
    }

    /// The saved definitions, unless `commands` has the same.
    pub(super) fn replaced_by(&self, commands: &[String]) -> Vec<String> {
        self.commands
            .clone()
            .filter(|it| *it != definitions(commands))
            .unwrap_or_default()
    }

    pub(super) fn save(&mut self, commands: &[String]) -> Result<(), RunError> {
        self.set(Some(definitions(commands)))
    }

    pub(super) fn remove(&mut self) -> Result<(), RunError> {
        self.set(None)
    }

    pub(super) fn commands(&self) -> Option<Vec<String>> {
        self.commands.clone()
    }

    /// Takes a result of [`Self::commands`]. Needs no disk space if that is saved already.
    pub(super) fn set(&mut self, commands: Option<Vec<String>>) -> Result<(), RunError> {
        match &commands {
            _ if commands == self.commands => {}
            Some(commands) => self.file.save(commands)?,
            None => self.file.remove()?,
        }
        self.commands = commands;
        Ok(())
    }
}

fn definitions(commands: &[String]) -> Vec<String> {
    let defines = |command: &&String| parse(command).is_ok_and(|it| it.action().is_some());
    commands
        .iter()
        .filter(defines)
        .map(|it| without_secrets(it).0)
        .collect()
}
