//! The command line as its users see it: run in a home of its own, and judged by what it prints and how it ends.

use std::io::{Read as _, Write as _};
use std::net::{TcpStream, ToSocketAddrs};
use std::process::{Command, ExitStatus, Output, Stdio};

use ferrymq_launcher::Process;
use tempfile::TempDir;

use crate::cluster::{Environment, PATIENCE, binary};

/// A home without contexts, and the binary in it.
#[derive(Debug)]
pub struct Home {
    /// Where it is.
    pub directory: TempDir,
}

impl Default for Home {
    fn default() -> Self {
        Self::new()
    }
}

impl Home {
    /// An empty home.
    ///
    /// # Panics
    /// If there can be none.
    #[must_use]
    pub fn new() -> Self {
        Self {
            directory: tempfile::tempdir().expect("create a temporary directory"),
        }
    }

    /// The binary with these arguments, not yet started.
    #[must_use]
    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(binary());
        command.args(arguments).env_clear().stdin(Stdio::null());
        command.env("HOME", self.directory.path());
        command.env("TMPDIR", self.directory.path());
        command
    }

    /// Runs it to its end.
    ///
    /// # Panics
    /// If it cannot be started.
    #[must_use]
    pub fn run(&self, arguments: &[&str]) -> Output {
        self.command(arguments).output().expect("run ferrymq")
    }

    /// Runs it to its end with `input` on stdin.
    ///
    /// # Panics
    /// If it cannot be started.
    #[must_use]
    pub fn run_with_input(&self, arguments: &[&str], input: &[u8]) -> Output {
        let mut command = self.command(arguments);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = command.spawn().expect("run ferrymq");
        let written = child.stdin.take().expect("stdin is piped").write_all(input);
        // A command that refuses its arguments may exit before the write. The caller checks its status.
        if let Err(error) = written {
            assert_eq!(error.kind(), std::io::ErrorKind::BrokenPipe, "{error}");
        }
        child.wait_with_output().expect("wait for ferrymq")
    }

    /// Writes a file in it, and returns the path.
    ///
    /// # Panics
    /// If it cannot be written.
    pub fn file(&self, name: &str, content: impl AsRef<[u8]>) -> String {
        let path = self.directory.path().join(name);
        std::fs::write(&path, content).expect("write a file");
        path.display().to_string()
    }

    /// A free port is nobody's at this moment; 1 is nobody's at all.
    #[must_use]
    pub const fn url_of_nobody() -> &'static str {
        "http://127.0.0.1:1"
    }
}

/// The exit code.
///
/// # Panics
/// If a signal ended it.
#[must_use]
pub fn code(output: &Output) -> i32 {
    output
        .status
        .code()
        .unwrap_or_else(|| panic!("ended by a signal: {output:?}"))
}

/// Output as text.
///
/// # Panics
/// If it is none.
#[must_use]
pub fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).expect("output is UTF-8")
}

/// What was printed on stdout and stderr, if it ended with `expected_code`.
///
/// # Panics
/// If it ended in another way.
#[track_caller]
pub fn check(output: &Output, expected_code: i32) -> (String, String) {
    let (out, err) = (text(&output.stdout), text(&output.stderr));
    assert_eq!(code(output), expected_code, "stdout: {out}\nstderr: {err}");
    (out, err)
}

/// JSON that was printed.
///
/// # Panics
/// If it is none.
#[must_use]
#[track_caller]
pub fn json(text: &str) -> serde_json::Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text}"))
}

/// Checks that `text` contains `part`.
///
/// # Panics
/// If it does not.
#[track_caller]
pub fn assert_has(text: &(impl AsRef<str> + ?Sized), part: &str) {
    let text = text.as_ref();
    assert!(text.contains(part), "{part:?} is not in:\n{text}");
}

/// The head and the body of the response to a plain HTTP GET.
///
/// # Panics
/// If there is no response.
pub fn http_get(address: impl ToSocketAddrs, path: &str) -> (String, String) {
    let mut stream = TcpStream::connect(address).expect("connect");
    stream.set_read_timeout(Some(PATIENCE)).expect("a timeout");
    let request = format!("GET {path} HTTP/1.1\r\nHost: n1\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).expect("send");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("receive");
    let (head, body) = answer.split_once("\r\n\r\n").expect("a head");
    (head.to_owned(), body.to_owned())
}

/// A node without TLS, which runs until this is dropped.
#[derive(Debug)]
pub struct Served {
    /// Its process.
    pub process: Process,
    /// Where clients connect.
    pub url: String,
    /// The address of `listen.metrics`; empty without one.
    pub metrics: String,
}

impl Served {
    /// Starts `ferrymq serve`.
    ///
    /// # Panics
    /// If it does not start.
    #[must_use]
    pub fn start(home: &Home, config: &str) -> Self {
        Self::spawn(&mut home.command(&["serve", "--config", config])).expect("the node starts")
    }

    /// Runs a `serve` or `dev` command, and returns when the node is ready.
    ///
    /// # Errors
    /// The exit status of a node that refuses to start.
    ///
    /// # Panics
    /// If the command cannot be run.
    pub fn spawn(command: &mut Command) -> Result<Self, ExitStatus> {
        Environment::of_node(1).apply(command);
        let (mut process, line) = Process::with_first_line(command.arg("-ondjson")).expect("run");
        if line.is_empty() {
            return Err(process.wait().expect("wait for the node"));
        }
        let address = |key| json(&line)[key].as_str().unwrap_or_default().to_owned();
        Ok(Self {
            process,
            url: format!("http://{}", address("address")),
            metrics: address("metrics_address"),
        })
    }
}

/// `ferrymq dev` on free ports, ended when this is dropped.
#[derive(Debug)]
pub struct Dev<'a> {
    home: &'a Home,
    _process: Process,
    /// Where it listens.
    pub url: String,
}

impl<'a> Dev<'a> {
    /// Starts it, and returns when it is ready.
    ///
    /// # Panics
    /// If it does not become ready.
    #[must_use]
    pub fn start(home: &'a Home) -> Self {
        let mut command = home.command(&["dev", "--ephemeral", "--port=0", "--amqp=127.0.0.1:0"]);
        let node = Served::spawn(&mut command).expect("dev starts");
        Self {
            home,
            _process: node.process,
            url: node.url,
        }
    }

    /// Runs a command to its end and returns what was printed, if it ended with `expected_code`.
    ///
    /// # Panics
    /// If it ended in another way.
    #[track_caller]
    pub fn check(&self, arguments: &[&str], expected_code: i32) -> (String, String) {
        check(&self.home.run(arguments), expected_code)
    }

    /// Runs MQSC commands that have to succeed.
    #[track_caller]
    pub fn define(&self, commands: &[&str]) {
        let mut arguments = vec!["mqsc"];
        arguments.extend(commands.iter().flat_map(|command| ["-e", *command]));
        self.check(&arguments, 0);
    }
}
