//! A cluster as a release sets it up, with a choice of binary for each node and client.

use std::fs;
use std::process::Command;
use std::time::Duration;

use ferrymq_launcher::{Launcher, Process, retry};

use crate::run::stdout;

pub(super) const NODES: [usize; 3] = [1, 2, 3];
const TIMEOUT: Duration = Duration::from_secs(180);

/// The configuration file of node `n`.
pub(super) fn config(n: usize) -> String {
    format!("node{n}/ferrymq.toml")
}

/// A `ferrymq` binary that runs in the cluster's directory.
#[derive(Clone, Copy)]
pub(super) struct Release<'a> {
    launcher: &'a Launcher,
    /// The copies of each queue manager.
    replicas: usize,
}

impl<'a> Release<'a> {
    pub(super) fn new(launcher: &'a Launcher, replicas: usize) -> Self {
        Self { launcher, replicas }
    }

    /// Writes the configuration and the certificates.
    pub(super) fn configure(self) -> Result<(), String> {
        let (hosts, replicas) = (NODES.map(|_| address()).join(","), self.replicas);
        self.run(&format!("init . --hosts {hosts} --replicas {replicas}"))?;
        // Under this load, the default election timeout causes constant failovers on a small machine.
        NODES.into_iter().map(config).try_for_each(|name| {
            let text = fs::read_to_string(self.launcher.directory().join(&name));
            let text = text.map_err(|e| format!("read {name}: {e}"))?;
            let table = "[replication]\n";
            let longer = format!("{table}election_timeout = \"2s\"\n");
            self.write(&name, &text.replace(table, &longer))
        })
    }

    pub(super) fn is_replicated(self) -> bool {
        self.replicas > 1
    }

    pub(super) fn write(self, name: &str, text: &str) -> Result<(), String> {
        self.launcher.write(name, text)
    }

    /// `arguments` are separated by spaces.
    fn command(self, arguments: &str) -> Command {
        let mut command = self.launcher.command(arguments.split_whitespace());
        command.env_clear().env("HOME", self.launcher.directory());
        command
    }

    pub(super) fn run(self, arguments: &str) -> Result<String, String> {
        stdout(&mut self.command(arguments))
    }

    /// Runs a command as an administrator of node `n`.
    pub(super) fn admin(self, n: usize, arguments: &str) -> Result<String, String> {
        stdout(&mut self.as_admin(n, arguments))
    }

    fn as_admin(self, n: usize, arguments: &str) -> Command {
        self.client(
            "admin",
            n,
            &[n],
            &format!("--channel ADMIN.SVRCONN {arguments}"),
        )
    }

    /// The command of an application of queue manager `n`.
    pub(super) fn app(self, n: usize, arguments: &str) -> Command {
        let nodes = if self.is_replicated() {
            &NODES[..]
        } else {
            &[n]
        };
        self.client(
            "app",
            n,
            nodes,
            &format!("--channel APP.SVRCONN {arguments}"),
        )
    }

    fn client(self, user: &str, qmgr: usize, nodes: &[usize], arguments: &str) -> Command {
        let mut command = self.command(&format!("{} {arguments}", login(user, nodes)));
        if self.is_replicated() {
            command.env("FERRYMQ_QMGR", format!("QM{qmgr}"));
        }
        command
    }

    /// Sends a command for queue manager `qmgr` to node `via`.
    pub(super) fn mqsc(self, via: usize, qmgr: usize, text: &str) -> Result<String, String> {
        stdout(self.as_admin(via, &format!("mqsc QM{qmgr} -e")).arg(text))
    }

    pub(super) fn serve(self, n: usize) -> Result<Process, String> {
        let mut command = self.command(&format!("serve --config {}", config(n)));
        self.launcher.start(&format!("node{n}"), &mut command)
    }
}

/// A loopback address of this process, on which the default ports are free.
fn address() -> String {
    let [_, a, b, c] = std::process::id().to_be_bytes();
    format!("127.{}.{b}.{c}", 128 | a)
}

/// The options that connect to one of `nodes` with the certificate `user`.
fn login(user: &str, nodes: &[usize]) -> String {
    let targets = Vec::from_iter(nodes.iter().map(|n| format!("{}:{}", address(), 1413 + n)));
    format!(
        "--url https://{} --ca certs/ca.crt --cert certs/{user}.crt --key certs/{user}.key",
        targets.join(",")
    )
}

/// Repeats `attempt` until it succeeds. After the timeout, returns its last error.
pub(super) fn eventually<T>(attempt: impl FnMut() -> Result<T, String>) -> Result<T, String> {
    retry(TIMEOUT, attempt)
}

/// Stops a node as a service manager does.
pub(super) fn stop(node: &mut Process) -> Result<(), String> {
    Process::stop(std::slice::from_mut(node), TIMEOUT)
}
