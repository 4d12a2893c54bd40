//! The command line of one release, as a client of the three nodes. Nodes and queue managers are numbered from 1.

use std::process::Command;
use std::time::Duration;

use ferrymq_launcher::{Launcher, Result, retry, stdout};

pub(super) const NODES: [usize; 3] = [1, 2, 3];
const TIMEOUT: Duration = Duration::from_secs(180);

/// A `ferrymq` binary that runs in the cluster's directory.
pub(super) struct Release {
    pub(super) launcher: Launcher,
    pub(super) addresses: Vec<String>,
    pub(super) is_replicated: bool,
}

impl Release {
    /// Runs a command as an administrator of node `n`.
    pub(super) fn admin(&self, n: usize, line: &str) -> Result<String> {
        stdout(&mut self.command("admin", n, &self.addresses[n - 1], line))
    }

    /// The command of an application of queue manager `n`.
    pub(super) fn app(&self, n: usize, line: &str) -> Command {
        if self.is_replicated {
            self.command("app", n, &self.addresses.join(","), line)
        } else {
            self.command("app", n, &self.addresses[n - 1], line)
        }
    }

    fn command(&self, user: &str, qmgr: usize, addresses: &str, line: &str) -> Command {
        let channel = format!("{}.SVRCONN", user.to_uppercase());
        let client = self.launcher.clone().with_login(user, &channel, addresses);
        let mut command = client.line(line);
        if self.is_replicated {
            command.env("FERRYMQ_QMGR", format!("QM{qmgr}"));
        }
        command
    }

    /// Sends a command for queue manager `qmgr` to node `via`.
    pub(super) fn mqsc(&self, via: usize, qmgr: usize, text: &str) -> Result<String> {
        self.admin(via, &format!("mqsc QM{qmgr} -e '{text}'"))
    }
}

/// Repeats `attempt` until it succeeds. After the timeout, returns its last error.
pub(super) fn eventually<T>(attempt: impl FnMut() -> Result<T>) -> Result<T> {
    retry(TIMEOUT, attempt)
}
