//! Stops a node whose committed definitions contradict the leader's log.
//!
//! openraft treats every index up to a follower's commit index as matching, so the comparison is made before Raft sees a request.
//! Applied definitions cannot be taken back, and local message stores may depend on them. The node therefore has to join again.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use ferrymq_journal::sync_parent;

use crate::error::{OpenError, io_error};
use crate::files;

/// Holds the problem, so that a restart does not make the node a voter again.
const FILE: &str = "diverged";

/// Whether this node's definitions have contradicted a leader's.
#[derive(Debug)]
pub(crate) struct Divergence {
    file: PathBuf,
    problem: OnceLock<String>,
}

impl Divergence {
    pub(crate) fn read(directory: &Path) -> Result<Self, OpenError> {
        let file = directory.join(FILE);
        let problem = match fs::read(&file) {
            Ok(text) => {
                let problem = String::from_utf8_lossy(&text).into_owned();
                report(&problem);
                OnceLock::from(problem)
            }
            Err(e) if e.kind() == io::ErrorKind::NotFound => OnceLock::new(),
            Err(e) => return Err(io_error("read", &file, e)),
        };
        Ok(Self { file, problem })
    }

    /// The difference, and the way out.
    pub(crate) fn problem(&self) -> Option<String> {
        self.problem.get().cloned()
    }

    /// Forgets the divergence on disk: a forced recovery has made these definitions the cluster's.
    pub(crate) fn clear(self) -> Result<(), OpenError> {
        if self.problem.get().is_none() {
            return Ok(());
        }
        let removed = fs::remove_file(&self.file).and_then(|()| sync_parent(&self.file));
        removed.map_err(|e| io_error("remove", &self.file, e))
    }

    pub(crate) fn record(&self, problem: &str) {
        if self.problem.set(problem.to_owned()).is_err() {
            return;
        }
        report(problem);
        if let Err(error) = files::replace(&self.file, problem.as_bytes()) {
            tracing::error!(%error, file = %self.file.display(), "cannot record the divergence");
        }
    }
}

fn report(problem: &str) {
    tracing::error!(
        id = "FMQ9514E",
        "this node takes no further part in the cluster's definitions: {problem}"
    );
}
