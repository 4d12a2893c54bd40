//! Child processes: running them, waiting for them and measuring them.

use std::fs;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(100);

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
    pub fn spawn(command: &mut Command) -> Result<Self, String> {
        command.spawn().map(Self).map_err(|e| failed(command, &e))
    }

    /// Starts a command whose input the caller writes and whose output it reads.
    pub fn piped(
        command: &mut Command,
    ) -> Result<(Self, ChildStdin, BufReader<ChildStdout>), String> {
        let mut process = Self::spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped()))?;
        let input = process.0.stdin.take().ok_or("no stdin")?;
        let output = process.0.stdout.take().ok_or("no stdout")?;
        Ok((process, input, BufReader::new(output)))
    }

    /// Starts a server and waits for the first line of its output, which is empty if it has exited.
    pub fn with_first_line(command: &mut Command) -> Result<(Self, String), String> {
        let mut process = Self::spawn(command.stdout(Stdio::piped()))?;
        let mut output = BufReader::new(process.0.stdout.take().ok_or("no stdout")?);
        let mut line = String::new();
        let read = output.read_line(&mut line);
        read.map_err(|e| failed(command, &e))?;
        // The rest is read so that it never waits for a reader.
        std::thread::spawn(move || io::copy(&mut output, &mut io::sink()));
        Ok((process, line))
    }

    /// Its process id.
    pub fn id(&self) -> u32 {
        self.0.id()
    }

    /// Sends a signal, named as for `kill`: `-TERM`.
    pub fn signal(&self, signal: &str) -> Result<(), String> {
        run(
            Command::new("kill").args([signal, &self.id().to_string()]),
            "",
        )
        .map(drop)
    }

    /// Ends it with signal 9.
    pub fn kill(&mut self) {
        // A failure means that it has ended already.
        drop(self.0.kill());
        drop(self.0.wait());
    }

    /// Waits until it has exited.
    pub fn wait(&mut self) -> Result<ExitStatus, String> {
        self.0.wait().map_err(|e| e.to_string())
    }

    /// Its exit status, or an error while it runs.
    pub fn exited(&mut self) -> Result<ExitStatus, String> {
        let status = self.0.try_wait().map_err(|e| e.to_string())?;
        status.ok_or_else(|| format!("process {} has not exited", self.id()))
    }

    /// Stops nodes as a service manager does, and checks that each exits successfully within `patience`.
    pub fn stop(nodes: &mut [Self], patience: Duration) -> Result<(), String> {
        nodes.iter().try_for_each(|node| node.signal("-TERM"))?;
        for node in nodes {
            let status = retry(patience, || {
                let status = node.0.try_wait().map_err(|e| e.to_string())?;
                status.ok_or_else(|| "a node ignores SIGTERM".to_owned())
            })?;
            if !status.success() {
                return Err(format!("a node ended with {status}"));
            }
        }
        Ok(())
    }

    /// User and system time so far.
    pub fn cpu_seconds(&self) -> f64 {
        cpu_seconds(self.id())
    }

    /// Its resident memory now.
    pub fn resident_bytes(&self) -> Result<f64, String> {
        let path = format!("/proc/{}/status", self.id());
        let status = fs::read_to_string(&path).map_err(|e| format!("{path}: {e}"))?;
        let kib = status
            .split_whitespace()
            .skip_while(|w| *w != "VmRSS:")
            .nth(1);
        let kib = kib.unwrap_or_default().parse::<f64>();
        Ok(kib.map_err(|e| format!("{path}: {e}"))? * 1024.0)
    }
}

/// User and system time of a process so far; 0 where the system does not say.
pub fn cpu_seconds(process: u32) -> f64 {
    /// Ticks a second of `/proc/PID/stat`, the same on every Linux.
    const TICKS: f64 = 100.0;
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    let after_name = stat.rsplit(')').next().unwrap_or_default();
    let ticks = after_name.split_whitespace().skip(11).take(2);
    ticks.filter_map(|t| t.parse::<f64>().ok()).sum::<f64>() / TICKS
}

/// Runs a command to its end with `input` on stdin. Returns its output, or all that it printed and how it ended.
pub fn run(command: &mut Command, input: &str) -> Result<String, String> {
    let stdin = if input.is_empty() {
        Stdio::null()
    } else {
        Stdio::piped()
    };
    command
        .stdin(stdin)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn().map_err(|e| failed(command, &e))?;
    // In a thread, because the command may print more than a pipe holds before it has read everything.
    let writer = child.stdin.take().map(|mut stdin| {
        let input = input.to_owned();
        std::thread::spawn(move || stdin.write_all(input.as_bytes()))
    });
    let output = child.wait_with_output().map_err(|e| failed(command, &e))?;
    let [out, err] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    if !output.status.success() {
        return Err(format!(
            "{out}{err}{} ended with {}",
            shown(command),
            output.status
        ));
    }
    if let Some(writer) = writer {
        let written = writer.join().map_err(|_| "the writer panicked")?;
        written.map_err(|e| failed(command, &e))?;
    }
    Ok(out.into_owned())
}

/// Repeats `attempt` until it succeeds. After `patience`, returns its last error.
pub fn retry<T, E>(patience: Duration, mut attempt: impl FnMut() -> Result<T, E>) -> Result<T, E> {
    let start = Instant::now();
    loop {
        match attempt() {
            Err(_) if start.elapsed() < patience => std::thread::sleep(PAUSE),
            result => return result,
        }
    }
}

/// Arguments as one would type them.
pub fn quote(arguments: impl IntoIterator<Item: AsRef<str>>) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:=@,".contains(c);
    let quoted = arguments
        .into_iter()
        .map(|argument| match argument.as_ref() {
            plain if !plain.is_empty() && plain.chars().all(is_plain) => plain.to_owned(),
            other => format!("'{}'", other.replace('\'', "'\\''")),
        });
    quoted.collect::<Vec<_>>().join(" ")
}

fn shown(command: &Command) -> String {
    let program = Path::new(command.get_program()).file_name().into_iter();
    quote(
        program
            .chain(command.get_args())
            .map(|a| a.to_string_lossy()),
    )
}

fn failed(command: &Command, error: &io::Error) -> String {
    format!("{}: {error}", command.get_program().display())
}
