//! A file in the data directory that says how far the scripts of a queue manager have run.

use std::path::{Path, PathBuf};
use std::{fs, io};

use ferrymq_journal::{Writers, replace_file, sync_parent};
use ferrymq_runtime::error::RunError;
use ferrymq_runtime::host::Host;
use ferrymq_types::QueueManagerName;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub(super) struct ProgressFile(PathBuf);

impl ProgressFile {
    pub(super) fn new(host: &Host, prefix: &str, name: &QueueManagerName) -> Self {
        let file = format!("{prefix}.{}.json", name.as_str().replace('/', "&"));
        Self(host.config().node.data_dir.join(file))
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }

    pub(super) fn load<T: DeserializeOwned>(&self) -> Result<Option<T>, RunError> {
        match fs::read(&self.0).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Err(cause) if cause.kind() == io::ErrorKind::NotFound => Ok(None),
            result => result.map_err(|cause| {
                self.failed(format!("{cause}; delete this file, and check the definitions with `ferrymq config diff`"))
            }),
        }
    }

    /// Replaces the file durably.
    pub(super) fn save(&self, progress: &impl Serialize) -> Result<(), RunError> {
        let saved = replace_file(&self.0, Writers::One, None, |file| {
            io::Write::write_all(file, &serde_json::to_vec(progress)?)
        });
        saved.map_err(|cause| self.failed(cause))
    }

    pub(super) fn remove(&self) -> Result<(), RunError> {
        if !self.0.exists() {
            return Ok(());
        }
        let removed = fs::remove_file(&self.0).and_then(|()| sync_parent(&self.0));
        removed.map_err(|cause| self.failed(cause))
    }

    fn failed(&self, cause: impl core::fmt::Display) -> RunError {
        RunError::Config(format!("autoconfig: {}: {cause}", self.0.display()))
    }
}
