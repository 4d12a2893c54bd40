//! The first release's example cluster, with a choice of binary for each node and client.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use crate::run::Workspace;

/// The commit of the first release.
const FIRST_RELEASE: &str = "e610faf";

pub(super) const NODES: [usize; 3] = [1, 2, 3];
pub(super) const PAUSE: Duration = Duration::from_millis(500);
const TIMEOUT: Duration = Duration::from_secs(180);

/// A `ferrymq` binary that runs in the cluster's directory.
#[derive(Clone, Copy)]
pub(super) struct Release<'a> {
    binary: &'a Path,
    directory: &'a Path,
}

impl<'a> Release<'a> {
    pub(super) fn new(binary: &'a Path, directory: &'a Path) -> Self {
        Self { binary, directory }
    }

    /// Writes the configuration and the certificates.
    pub(super) fn configure(self, workspace: &Workspace) -> Result<(), String> {
        let address = address();
        let copy = |name: &str| {
            let object = format!("{FIRST_RELEASE}:cluster-config/{name}");
            let text = stdout(workspace.command("git").args(["show", &object]))?;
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

    pub(super) fn write(self, name: &str, text: &str) -> Result<(), String> {
        fs::write(self.directory.join(name), text).map_err(|e| format!("write {name}: {e}"))
    }

    /// `arguments` are separated by spaces.
    fn command(self, arguments: &str) -> Command {
        let mut command = Command::new(self.binary);
        command
            .args(arguments.split_whitespace())
            .current_dir(self.directory)
            .env_clear()
            .env("HOME", self.directory)
            .stdin(Stdio::null());
        command
    }

    pub(super) fn run(self, arguments: &str) -> Result<String, String> {
        stdout(&mut self.command(arguments))
    }

    /// Runs a command as an administrator of node `n`.
    pub(super) fn admin(self, n: usize, arguments: &str) -> Result<String, String> {
        self.run(&format!("{} {arguments}", login("admin", n)))
    }

    /// The command of an application at node `n`.
    pub(super) fn app(self, n: usize, arguments: &str) -> Command {
        let login = login("app", n);
        self.command(&format!("{login} --channel APP.SVRCONN {arguments}"))
    }

    /// Sends a command for queue manager `qmgr` to node `via`.
    pub(super) fn mqsc(self, via: usize, qmgr: usize, text: &str) -> Result<String, String> {
        stdout(
            self.command(&format!("{} mqsc QM{qmgr} -e", login("admin", via)))
                .arg(text),
        )
    }

    pub(super) fn serve(self, n: usize) -> Result<Node, String> {
        let log = self.directory.join(format!("node{n}.log"));
        let file = File::options().create(true).append(true).open(&log);
        let process = self
            .command(&format!("serve --config qm{n}.toml"))
            .stdout(Stdio::null())
            .stderr(file.map_err(|e| format!("open {}: {e}", log.display()))?)
            .spawn()
            .map_err(|e| format!("run {}: {e}", self.binary.display()))?;
        Ok(Node { process, log })
    }
}

/// A node's process, killed when dropped.
pub(super) struct Node {
    process: Child,
    log: PathBuf,
}

impl Node {
    /// Stops the node as a service manager does.
    pub(super) fn stop(&mut self) -> Result<(), String> {
        stdout(Command::new("kill").args(["-TERM", &self.process.id().to_string()]))?;
        let status = eventually(|| {
            let status = self.process.try_wait().map_err(|e| e.to_string())?;
            status.ok_or_else(|| "the node ignores SIGTERM".to_owned())
        })?;
        if status.success() {
            return Ok(());
        }
        Err(format!(
            "the node ended with {status}; see {}",
            self.log.display()
        ))
    }

    pub(super) fn has_logged(&self, id: &str) -> bool {
        fs::read_to_string(&self.log).is_ok_and(|log| log.contains(id))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // A failure means that it has ended already.
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

/// A loopback address of this process, on which the example's ports are free.
fn address() -> String {
    let [_, a, b, c] = std::process::id().to_be_bytes();
    format!("127.{}.{b}.{c}", 128 | a)
}

/// The options that connect to node `n` with the certificate `user`.
fn login(user: &str, n: usize) -> String {
    format!(
        "--url https://{}:{} --ca certs/ca.crt --cert certs/{user}.crt --key certs/{user}.key",
        address(),
        1413 + n
    )
}

/// Repeats `attempt` until it succeeds. After the timeout, returns its last error.
pub(super) fn eventually<T>(mut attempt: impl FnMut() -> Result<T, String>) -> Result<T, String> {
    let start = Instant::now();
    loop {
        match attempt() {
            Err(_) if start.elapsed() < TIMEOUT => std::thread::sleep(PAUSE),
            result => return result,
        }
    }
}

/// The output of a command that may fail.
pub(super) fn output(command: &mut Command) -> Result<Output, String> {
    command.output().map_err(|e| format!("{command:?}: {e}"))
}

/// The standard output of a command that must succeed.
pub(super) fn stdout(command: &mut Command) -> Result<String, String> {
    let output = output(command)?;
    let [out, err] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    if output.status.success() {
        return Ok(out.into_owned());
    }
    Err(format!("{command:?}: {}\n{out:.2000}{err}", output.status))
}
