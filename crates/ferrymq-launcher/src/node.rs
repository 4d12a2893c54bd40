//! One server process, and the way to reach it.

use std::fs::File;
use std::path::PathBuf;

use crate::{Launcher, PATIENCE, Process, Result, cpu_seconds, retry, run};

/// A node, or another server of the `ferrymq` binary. It is killed when this is dropped.
#[derive(Debug)]
pub struct Node {
    /// The name of its folder and its log.
    pub name: String,
    /// The queue managers that it creates.
    pub qmgrs: Vec<String>,
    /// Where it listens for applications, as of its last start.
    pub address: String,
    /// The address of its [further listener](crate::Builder::listener).
    pub listener: String,
    /// Runs the server. Another binary or environment takes effect at the next start.
    pub server: Launcher,
    /// The command line of the server.
    pub arguments: String,
    /// The channel of its administrator, if it has TLS.
    channel: Option<&'static str>,
    client: Launcher,
    process: Option<Process>,
}

impl Node {
    /// A server that is not started yet. With `channel`, its clients use TLS.
    pub fn new(
        launcher: &Launcher,
        name: &str,
        arguments: &str,
        channel: Option<&'static str>,
    ) -> Self {
        Self {
            name: name.to_owned(),
            qmgrs: Vec::new(),
            address: String::new(),
            listener: String::new(),
            server: launcher.clone(),
            arguments: arguments.to_owned(),
            channel,
            client: launcher.clone(),
            process: None,
        }
    }

    /// Starts the process, after killing one that runs. Its standard output goes to `NAME.out`.
    pub fn spawn(&mut self) -> Result<()> {
        self.kill();
        let output = self.server.path(&self.output());
        let output = File::create(&output).map_err(|e| format!("{}: {e}", output.display()))?;
        let mut command = self.server.line(&self.arguments);
        command
            .stdout(output)
            .stderr(self.server.open_log(&self.name)?);
        self.process = Some(Process::spawn(&mut command)?);
        Ok(())
    }

    fn output(&self) -> String {
        format!("{}.out", self.name)
    }

    /// Waits until the process serves, which it reports with a line that ends in its address.
    pub fn wait(&mut self) -> Result<()> {
        let output = self.output();
        let process = self.process.as_mut().ok_or("the node is not started")?;
        // The inner error ends the wait.
        let line = retry(PATIENCE, || {
            match self.server.read(&output)?.split_once('\n') {
                Some((line, _)) => Ok(Ok(line.to_owned())),
                None => process.exited().map(Err),
            }
        });
        let log = || std::fs::read_to_string(self.log()).unwrap_or_default();
        let line = line
            .map_err(|_| format!("{} did not start in time\n{}", self.name, log()))?
            .map_err(|status| format!("{} ended with {status}\n{}", self.name, log()))?;
        self.address = line.rsplit(' ').next().unwrap_or_default().to_owned();
        Ok(())
    }

    /// Starts or restarts it, and waits until it serves.
    pub fn start(&mut self) -> Result<()> {
        self.spawn()?;
        self.wait()
    }

    /// Ends it with signal 9.
    pub fn kill(&mut self) {
        self.process = None;
    }

    /// Stops it as a service manager does, and checks that it exits successfully.
    pub fn stop(&mut self) -> Result<()> {
        Process::stop(self.process.take().as_mut_slice(), PATIENCE)
    }

    /// Its process, if it runs, which the caller must now end.
    pub fn take_process(&mut self) -> Option<Process> {
        self.process.take()
    }

    /// Its process.
    ///
    /// # Panics
    /// If it is not started, or was stopped.
    pub fn process(&self) -> &Process {
        self.process.as_ref().expect("the node is started")
    }

    /// The user and system time of its process so far.
    pub fn cpu_seconds(&self) -> f64 {
        cpu_seconds(self.process().id())
    }

    /// Its data directory.
    pub fn data(&self) -> PathBuf {
        self.server.path(&self.name).join("data")
    }

    /// Its log file.
    pub fn log(&self) -> PathBuf {
        self.server.log(&self.name)
    }

    /// Runs commands as its administrator.
    pub fn client(&self) -> Launcher {
        let client = self.client.clone();
        match self.channel {
            Some(channel) => client.with_login("admin", channel, &self.address),
            None => client.with_options(&format!("--url http://{}", self.address)),
        }
    }

    /// Runs a script on each of its queue managers, and repeats it until it succeeds.
    pub fn mqsc(&self, script: &str) -> Result<()> {
        self.qmgrs.iter().try_for_each(|qmgr| {
            let mut command = self.client().command(["mqsc", qmgr]);
            retry(PATIENCE, || run(&mut command, script)).map(drop)
        })
    }
}
