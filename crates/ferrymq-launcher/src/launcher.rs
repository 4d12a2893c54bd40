//! A binary and the directory in which it runs.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::Process;

/// Runs a `ferrymq` binary in a directory that has the certificates, configuration, data and logs of its nodes.
#[derive(Debug, Clone)]
pub struct Launcher {
    binary: PathBuf,
    directory: PathBuf,
    variables: Vec<(OsString, OsString)>,
}

impl Launcher {
    /// Creates the directory if it is missing.
    pub fn new(binary: &Path, directory: &Path) -> Result<Self, String> {
        let created = fs::create_dir_all(directory).and_then(|()| directory.canonicalize());
        Ok(Self {
            // A name that is no file here is looked up in `PATH`.
            binary: binary.canonicalize().unwrap_or_else(|_| binary.to_owned()),
            directory: created.map_err(|e| format!("{}: {e}", directory.display()))?,
            variables: Vec::new(),
        })
    }

    /// Adds a variable to the environment of its commands.
    #[must_use]
    pub fn with_variable(mut self, name: &str, value: impl Into<OsString>) -> Self {
        self.variables.push((name.into(), value.into()));
        self
    }

    /// The executable.
    pub fn binary(&self) -> &Path {
        &self.binary
    }

    /// The directory, as an absolute path.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Writes a file in the directory.
    pub fn write(&self, name: &str, text: &str) -> Result<(), String> {
        fs::write(self.directory.join(name), text).map_err(|e| format!("write {name}: {e}"))
    }

    /// A command that runs in the directory. It sees neither the user's contexts nor their variables, which are for other queue managers.
    pub fn command(&self, arguments: impl IntoIterator<Item: AsRef<OsStr>>) -> Command {
        let mut command = Command::new(&self.binary);
        command
            .args(arguments)
            .current_dir(&self.directory)
            .env("XDG_CONFIG_HOME", self.directory.join("config"))
            .stdin(Stdio::null());
        for (name, _) in std::env::vars_os() {
            let text = name.to_string_lossy();
            if text.starts_with("FERRYMQ_") || text.starts_with("MQ") {
                command.env_remove(name);
            }
        }
        command.envs(self.variables.iter().cloned());
        command
    }

    /// Starts the node `name` with all its output in its log. It is up when it answers.
    pub fn start(&self, name: &str, command: &mut Command) -> Result<Process, String> {
        Process::spawn(
            command
                .stdout(self.open_log(name)?)
                .stderr(self.open_log(name)?),
        )
    }

    /// Where the node `name` logs.
    pub fn log(&self, name: &str) -> PathBuf {
        self.directory.join(format!("{name}.log"))
    }

    /// Opens the log of `name` for appending.
    pub fn open_log(&self, name: &str) -> Result<File, String> {
        let file = File::options()
            .create(true)
            .append(true)
            .open(self.log(name));
        file.map_err(|e| format!("open {}: {e}", self.log(name).display()))
    }
}
