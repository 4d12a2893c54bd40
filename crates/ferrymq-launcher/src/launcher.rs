//! A binary and the directory in which it runs.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::command::words;
use crate::{PATIENCE, Process, Result, retry, stdout};

/// Runs a `ferrymq` binary in a directory that has the certificates, configuration, data and logs of its nodes.
#[derive(Debug, Clone)]
pub struct Launcher {
    binary: PathBuf,
    directory: PathBuf,
    variables: Vec<(OsString, OsString)>,
    options: Vec<String>,
    process_group: Option<i32>,
}

impl Launcher {
    /// Creates the directory if it is missing.
    pub fn new(binary: &Path, directory: &Path) -> Result<Self> {
        let created = fs::create_dir_all(directory).and_then(|()| directory.canonicalize());
        Ok(Self {
            // A name that is no file here is looked up in `PATH`.
            binary: binary.canonicalize().unwrap_or_else(|_| binary.to_owned()),
            directory: created.map_err(|e| format!("{}: {e}", directory.display()))?,
            variables: Vec::new(),
            options: Vec::new(),
            process_group: None,
        })
    }

    /// Adds a variable to the environment of its commands.
    #[must_use]
    pub fn with_variable(mut self, name: &str, value: impl Into<OsString>) -> Self {
        self.variables.push((name.into(), value.into()));
        self
    }

    /// Adds options that precede the arguments of its commands.
    #[must_use]
    pub fn with_options(mut self, line: &str) -> Self {
        self.options.extend(words(line));
        self
    }

    /// Connects its commands to one of `addresses`, with the certificate `certs/USER.crt`.
    #[must_use]
    pub fn with_login(self, user: &str, channel: &str, addresses: &str) -> Self {
        self.with_options(&format!(
            "--url https://{addresses} --channel {channel} --ca certs/ca.crt --cert certs/{user}.crt --key certs/{user}.key"
        ))
    }

    /// Runs its commands in the process group of `leader`.
    #[must_use]
    pub fn in_group_of(mut self, leader: &Process) -> Self {
        self.process_group = Some(leader.id().cast_signed());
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

    /// The path of a file in the directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    /// Reads a file in the directory.
    pub fn read(&self, name: &str) -> Result<String> {
        fs::read_to_string(self.path(name)).map_err(|e| format!("read {name}: {e}"))
    }

    /// Writes a file in the directory.
    pub fn write(&self, name: &str, text: &str) -> Result<()> {
        fs::write(self.path(name), text).map_err(|e| format!("write {name}: {e}"))
    }

    /// A command that runs in the directory. It sees neither the user's contexts nor their variables, which are for other queue managers.
    pub fn command(&self, arguments: impl IntoIterator<Item: AsRef<OsStr>>) -> Command {
        let mut command = Command::new(&self.binary);
        command
            .args(&self.options)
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
        if let Some(group) = self.process_group {
            command.process_group(group);
        }
        command
    }

    /// As [`Self::command`], with the arguments as one would type them.
    pub fn line(&self, line: &str) -> Command {
        self.command(words(line))
    }

    /// Runs a command that must succeed, and returns its output.
    pub fn run(&self, line: &str) -> Result<String> {
        stdout(&mut self.line(line))
    }

    /// Runs a command with `-o json`.
    pub fn json(&self, line: &str) -> Result<Value> {
        let text = self.run(&format!("-o json {line}"))?;
        text.parse().map_err(|e| format!("{e} in {text}"))
    }

    /// Starts a command whose output is not needed.
    pub fn spawn(&self, line: &str) -> Result<Process> {
        Process::spawn(self.line(line).stdout(Stdio::null()))
    }

    /// Waits until the replicas of `qmgr` are in sync, and returns the index of the node with the active one.
    pub fn active_node(&self, qmgr: &str) -> Result<usize> {
        retry(PATIENCE, || {
            let status = self.json(&format!("--timeout 30s replica status {qmgr} --wait"))?;
            let name = status["qmgrs"][0]["active"].as_str();
            let number = name.and_then(|name| name.strip_prefix("node")?.parse::<usize>().ok());
            (number.map(|number| number - 1))
                .ok_or_else(|| format!("no active replica in {status}"))
        })
    }

    /// Starts the node `name` with all its output in its log. It is up when it answers.
    pub fn start(&self, name: &str, command: &mut Command) -> Result<Process> {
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
    pub fn open_log(&self, name: &str) -> Result<File> {
        let file = File::options()
            .create(true)
            .append(true)
            .open(self.log(name));
        file.map_err(|e| format!("open {}: {e}", self.log(name).display()))
    }
}
