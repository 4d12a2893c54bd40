//! Child processes, and waiting for them.

use std::fs;
use std::io::{self, BufRead as _, BufReader};
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use crate::command::failed;
use crate::{Result, stdout};

/// How long a server may take to start or stop.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// The pause between two attempts. It is short at first, because restarts are timed with it.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// A process that is killed when this is dropped.
#[derive(Debug)]
pub struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

impl Process {
    /// Starts `command`.
    pub fn spawn(command: &mut Command) -> Result<Self> {
        command.spawn().map(Self).map_err(|e| failed(command, &e))
    }

    /// Starts a command whose input the caller writes and whose output it reads.
    pub fn piped(command: &mut Command) -> Result<(Self, ChildStdin, BufReader<ChildStdout>)> {
        let mut process = Self::spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped()))?;
        let input = process.0.stdin.take().ok_or("no stdin")?;
        let output = process.0.stdout.take().ok_or("no stdout")?;
        Ok((process, input, BufReader::new(output)))
    }

    /// Starts a server and waits for the first line of its output, which is empty if it has exited.
    pub fn with_first_line(command: &mut Command) -> Result<(Self, String)> {
        let mut process = Self::spawn(command.stdout(Stdio::piped()))?;
        let mut output = BufReader::new(process.0.stdout.take().ok_or("no stdout")?);
        let mut line = String::new();
        let read = output.read_line(&mut line);
        read.map_err(|e| failed(command, &e))?;
        // The rest is read so that it never waits for a reader.
        thread::spawn(move || io::copy(&mut output, &mut io::sink()));
        Ok((process, line))
    }

    /// Its process id.
    pub fn id(&self) -> u32 {
        self.0.id()
    }

    /// Sends a signal, named as for `kill`: `-TERM`.
    pub fn signal(&self, signal: &str) -> Result<()> {
        stdout(Command::new("kill").args([signal, &self.id().to_string()])).map(drop)
    }

    /// Ends it with signal 9.
    pub fn kill(&mut self) {
        // A failure means that it has ended already.
        drop(self.0.kill());
        drop(self.0.wait());
    }

    /// Waits until it has exited.
    pub fn wait(&mut self) -> Result<ExitStatus> {
        self.0.wait().map_err(|e| e.to_string())
    }

    /// Its exit status, or an error while it runs.
    pub fn exited(&mut self) -> Result<ExitStatus> {
        let status = self.0.try_wait().map_err(|e| e.to_string())?;
        status.ok_or_else(|| format!("process {} has not exited", self.id()))
    }

    /// Stops nodes as a service manager does, and checks that each exits successfully within `patience`.
    pub fn stop(nodes: &mut [Self], patience: Duration) -> Result<()> {
        nodes.iter().try_for_each(|node| node.signal("-TERM"))?;
        for node in nodes {
            let status = retry(patience, || node.exited())?;
            if !status.success() {
                return Err(format!("a node ended with {status}"));
            }
        }
        Ok(())
    }

    /// A number in `/proc/PID/status`, such as `Threads` or `RssAnon`. Sizes are in KiB.
    pub fn status(&self, name: &str) -> Result<f64> {
        let path = format!("/proc/{}/status", self.id());
        let status = fs::read_to_string(&path).map_err(|e| format!("{path}: {e}"))?;
        let line = status.lines().find_map(|line| line.strip_prefix(name));
        let value = line.and_then(|line| line.split_whitespace().nth(1)?.parse().ok());
        value.ok_or_else(|| format!("{path} has no {name}; the process may have exited"))
    }

    /// Its resident memory now.
    pub fn resident_bytes(&self) -> Result<f64> {
        Ok(self.status("VmRSS")? * 1024.0)
    }
}

/// Repeats `attempt` until it succeeds. After `patience`, returns its last error.
pub fn retry<T, E>(patience: Duration, mut attempt: impl FnMut() -> Result<T, E>) -> Result<T, E> {
    let start = Instant::now();
    loop {
        match attempt() {
            Err(_) if start.elapsed() < patience => {}
            result => return result,
        }
        thread::sleep((start.elapsed() / 50).clamp(PAUSE_MIN, PAUSE_MAX));
    }
}

/// Runs `work` for each item, all at the same time, and returns the results in order.
pub fn in_parallel<I: Send, T: Send>(
    items: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> T + Sync,
) -> Vec<T> {
    thread::scope(|scope| {
        let work = &work;
        let threads = Vec::from_iter(items.into_iter().map(|i| scope.spawn(move || work(i))));
        let joined = threads.into_iter().map(thread::ScopedJoinHandle::join);
        Vec::from_iter(joined.map(|result| result.unwrap_or_else(|p| std::panic::resume_unwind(p))))
    })
}
