//! The directory and the process group in which the servers run.

use std::fs::{self, File};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{ChildStdin, Command};
use std::sync::atomic::{AtomicU32, Ordering};

use ferrymq_launcher::{Launcher, PATIENCE, Process, retry};

use crate::Result;
use crate::plan::Name;
use crate::system::listens;

/// The name of a server's log in its directory, without the extension.
const LOG: &str = "server";

pub(crate) struct Site {
    directory: PathBuf,
    binary: PathBuf,
    baseline: Option<PathBuf>,
    /// Leads the process group of all servers, and kills that group when its input ends. So the servers stop however this
    /// program ends, even by `kill -9`.
    watchdog: Process,
    _watchdog_input: ChildStdin,
    /// Keeps a second comparison out of the directory.
    _lock: File,
    launchers: AtomicU32,
}

impl Site {
    /// Deletes the data of an earlier comparison.
    pub(crate) fn new(directory: &Path, binary: &Path, baseline: Option<&Path>) -> Result<Self> {
        let failed = |path: &Path, error| format!("{}: {error}", path.display());
        let absolute = |path: &Path| path.canonicalize().map_err(|error| failed(path, error));
        let (binary, baseline) = (absolute(binary)?, baseline.map(absolute).transpose()?);
        let lock = fs::create_dir_all(directory)
            .and_then(|()| File::create(directory.join("compare.lock")))
            .map_err(|error| failed(directory, error))?;
        lock.try_lock().map_err(|error| {
            let directory = directory.display();
            format!("lock {directory}: {error}; is another comparison running?")
        })?;
        let mut watchdog = Command::new("sh");
        watchdog.args(["-c", "read -r line; kill -s KILL 0"]);
        let (watchdog, input, _) = Process::piped(watchdog.process_group(0))?;
        let site = Self {
            directory: absolute(directory)?,
            binary,
            baseline,
            watchdog,
            _watchdog_input: input,
            _lock: lock,
            launchers: AtomicU32::new(0),
        };
        site.tidy(true)?;
        Ok(site)
    }

    /// Where the servers' directories are.
    pub(crate) fn data(&self) -> PathBuf {
        self.directory.join("compare-data")
    }

    pub(super) fn tools(&self) -> PathBuf {
        self.directory.join("compare-tools")
    }

    /// Deletes the servers' data, and their logs too if `with_logs`.
    pub(crate) fn tidy(&self, with_logs: bool) -> Result<()> {
        let list = |folder: PathBuf| fs::read_dir(folder).into_iter().flatten().flatten();
        for server in list(self.data()).map(|entry| entry.path()) {
            let files = list(server.clone()).map(|entry| entry.path());
            let logs = files.filter(|file| !with_logs && file.extension() == Some("log".as_ref()));
            let logs = Vec::from_iter(logs.map(|log| (fs::read(&log), log)));
            // A killed server's children may still be writing.
            retry(crate::PATIENCE, || fs::remove_dir_all(&server))?;
            for (text, log) in logs {
                fs::create_dir_all(&server)?;
                fs::write(log, text?)?;
            }
        }
        Ok(())
    }

    /// Runs `program` in a new directory.
    pub(super) fn launcher(&self, name: Name, program: &Path) -> Result<Launcher> {
        let number = self.launchers.fetch_add(1, Ordering::Relaxed);
        let directory = self.data().join(format!("{}-{number}", name.title()));
        Ok(Launcher::new(program, &directory)?.in_group_of(&self.watchdog))
    }

    /// Runs FerryMQ or the baseline in a new directory.
    pub(super) fn ferrymq(&self, name: Name) -> Result<Launcher> {
        let baseline = self.baseline.as_ref().filter(|_| name == Name::Baseline);
        self.launcher(name, baseline.unwrap_or(&self.binary))
    }
}

pub(super) fn spawn(launcher: &Launcher, command: &mut Command) -> Result<Process> {
    Ok(launcher.start(LOG, command)?)
}

/// Spawns a server and waits until it listens.
pub(super) fn start(launcher: &Launcher, command: &mut Command, port: u16) -> Result<Process> {
    let mut process = spawn(launcher, command)?;
    wait_for_listener(launcher, &mut process, port)?;
    Ok(process)
}

/// Waits until this very process listens on the port, so that no client reaches a stranger who took it first.
pub(super) fn wait_for_listener(
    launcher: &Launcher,
    process: &mut Process,
    port: u16,
) -> Result<()> {
    let log = launcher.log(LOG);
    let failed = |problem| -> Result<()> {
        Err(format!("the server {problem}; see {}", log.display()).into())
    };
    // The inner result ends the wait.
    retry(PATIENCE, || match process.exited() {
        Ok(status) => Ok(failed(format!("ended with {status}"))),
        Err(_) if listens(process.id(), port)? => Ok(Ok(())),
        Err(_) => failed(format!("does not listen on port {port}")).map(Ok),
    })?
}
