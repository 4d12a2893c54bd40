//! A cluster as a release sets it up, with a choice of binary for each node and client.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use ferrymq_launcher::{Launcher, Process, retry};

use crate::release;
use crate::run::{Workspace, stdout};

pub(super) const NODES: [usize; 3] = [1, 2, 3];
const TIMEOUT: Duration = Duration::from_secs(180);

/// The cluster that an upgrade starts from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// The example in the first release's `cluster-config`.
    Example,
    /// Written by `ferrymq init`, with this many copies of each queue manager.
    Init { replicas: usize },
}

impl Origin {
    /// The clusters that a binary can set up. The first release has no `init`.
    pub(super) fn all_of(binary: &Path) -> Result<Vec<Self>, String> {
        let help = stdout(Command::new(binary).arg("--help"))?;
        if help.lines().any(|line| line.starts_with("  init ")) {
            return Ok(vec![Self::Init { replicas: 1 }, Self::Init { replicas: 3 }]);
        }
        Ok(vec![Self::Example])
    }

    pub(super) fn is_replicated(self) -> bool {
        matches!(self, Self::Init { replicas: 2.. })
    }

    /// The nodes that have a copy of queue manager `n`.
    pub(super) fn nodes_of(self, n: usize) -> Vec<usize> {
        if self.is_replicated() {
            NODES.to_vec()
        } else {
            vec![n]
        }
    }

    /// The configuration file of node `n`.
    pub(super) fn config(self, n: usize) -> String {
        match self {
            Self::Example => format!("qm{n}.toml"),
            Self::Init { .. } => format!("node{n}/ferrymq.toml"),
        }
    }
}

/// A `ferrymq` binary that runs in the cluster's directory.
#[derive(Clone, Copy)]
pub(super) struct Release<'a> {
    launcher: &'a Launcher,
    origin: Origin,
}

impl<'a> Release<'a> {
    pub(super) fn new(launcher: &'a Launcher, origin: Origin) -> Self {
        Self { launcher, origin }
    }

    /// Writes the configuration and the certificates.
    pub(super) fn configure(self, workspace: &Workspace) -> Result<(), String> {
        let address = address();
        if let Origin::Init { replicas } = self.origin {
            let hosts = NODES.map(|_| address.as_str()).join(",");
            self.run(&format!("init . --hosts {hosts} --replicas {replicas}"))?;
            // Under this load, the default election timeout causes constant failovers on a small machine.
            return NODES.into_iter().try_for_each(|n| {
                let name = self.origin.config(n);
                let text = fs::read_to_string(self.launcher.directory().join(&name));
                let text = text.map_err(|e| format!("read {name}: {e}"))?;
                let table = "[replication]\n";
                self.write(
                    &name,
                    &text.replace(table, &format!("{table}election_timeout = \"2s\"\n")),
                )
            });
        }
        let copy = |name: &str| {
            let object = format!("{}:cluster-config/{name}", release::FIRST);
            let text = release::git(workspace, &["show", &object])?;
            self.write(name, &text.replace("127.0.0.1", &address))
        };
        copy("cluster.toml")?;
        self.run("cert ca CN=authority --dir certs")?;
        self.run("cert client CN=admin,O=FerryMQ --dir certs --out certs/admin")?;
        self.run("cert client CN=app,OU=Applications,O=FerryMQ --dir certs --out certs/app")?;
        for n in NODES {
            copy(&format!("qm{n}.toml"))?;
            copy(&format!("objects-qm{n}.mqsc"))?;
            self.run(&format!(
                "cert server CN=QM{n},O=FerryMQ --dir certs --out certs/QM{n} --san {address}"
            ))?;
        }
        Ok(())
    }

    pub(super) fn read(self, name: &str) -> Result<Vec<u8>, String> {
        fs::read(self.launcher.directory().join(name)).map_err(|e| format!("read {name}: {e}"))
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
        let channel = match self.origin {
            Origin::Example => "",
            Origin::Init { .. } => "--channel ADMIN.SVRCONN",
        };
        self.client("admin", n, &[n], &format!("{channel} {arguments}"))
    }

    /// Runs a command as an administrator of queue manager `n`, on the node where it is active.
    pub(super) fn operate(self, n: usize, arguments: &str) -> Result<String, String> {
        let arguments = format!("--channel ADMIN.SVRCONN {arguments}");
        stdout(&mut self.client("admin", n, &self.origin.nodes_of(n), &arguments))
    }

    /// The command of an application of queue manager `n`.
    pub(super) fn app(self, n: usize, arguments: &str) -> Command {
        self.client(
            "app",
            n,
            &self.origin.nodes_of(n),
            &format!("--channel APP.SVRCONN {arguments}"),
        )
    }

    fn client(self, user: &str, qmgr: usize, nodes: &[usize], arguments: &str) -> Command {
        let mut command = self.command(&format!("{} {arguments}", login(user, nodes)));
        if self.origin.is_replicated() {
            command.env("FERRYMQ_QMGR", format!("QM{qmgr}"));
        }
        command
    }

    /// Sends a command for queue manager `qmgr` to node `via`.
    pub(super) fn mqsc(self, via: usize, qmgr: usize, text: &str) -> Result<String, String> {
        stdout(self.as_admin(via, &format!("mqsc QM{qmgr} -e")).arg(text))
    }

    pub(super) fn serve(self, n: usize) -> Result<Process, String> {
        let mut command = self.command(&format!("serve --config {}", self.origin.config(n)));
        self.launcher.start(&format!("node{n}"), &mut command)
    }

    pub(super) fn has_logged(self, n: usize, id: &str) -> bool {
        fs::read_to_string(self.launcher.log(&format!("node{n}"))).is_ok_and(|log| log.contains(id))
    }
}

/// A loopback address of this process, on which the example's ports are free.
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
