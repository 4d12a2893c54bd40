//! One node on loopback, with a monitoring listener.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use ferrymq_client::{Client, ConnectOptions};
use ferrymq_launcher::Process;
use ferrymq_tests::cluster::{PATIENCE, binary};
use ferrymq_tests::command_line::{Home, Served, check, http_get, json};
use ferrymq_tests::traffic::put_to;
use ferrymq_tests::wait::until;

/// Status and body of an HTTP GET.
pub(crate) fn http(address: &str, path: &str) -> (u16, String) {
    let (head, body) = http_get(address, path);
    (head[9..12].parse().expect("a status"), body)
}

/// The body of message `number`, which does not compress.
pub(crate) fn body(number: u32, length: usize) -> Vec<u8> {
    let mut state = u64::from(number).wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    let mut data = number.to_be_bytes().to_vec();
    while data.len() < length {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        data.extend_from_slice(&state.to_le_bytes());
    }
    data
}

/// Puts each message once. Puts wait whenever a checkpoint or a rebuild falls behind the small journal.
pub(crate) async fn put_all(
    client: &Client,
    queue: &str,
    numbers: std::ops::Range<u32>,
    length: usize,
) {
    for number in numbers {
        let put = client.put(put_to(queue, body(number, length))).await;
        put.unwrap_or_else(|error| panic!("put {number}: {error}"));
    }
}

pub(crate) struct Node {
    home: Home,
    child: Option<Process>,
    pub(crate) address: String,
    pub(crate) monitoring: String,
}

impl Node {
    /// `QM1` with a journal of 8 MiB; not started.
    pub(crate) fn new() -> Self {
        let node = Self {
            home: Home::new(),
            child: None,
            address: String::new(),
            monitoring: String::new(),
        };
        let config = "[node]\nname = 'n1'\ndata_dir = 'data'\nqmgrs = ['QM1']\n\
                      [listen]\nmq = '127.0.0.1:0'\nmetrics = '127.0.0.1:0'\n\
                      [storage]\nmax_message = '1MiB'\nsegment = '1MiB'\njournal = '8MiB'\n";
        fs::write(node.path("node.toml"), config).expect("write");
        node
    }

    /// Started, with queue `Q`.
    pub(crate) fn started() -> Self {
        let mut node = Self::new();
        node.start();
        node.mqsc("DEFINE QLOCAL(Q)");
        node
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.home.directory.path().join(name)
    }

    /// Replaces text in the configuration.
    pub(crate) fn configure(&self, old: &str, new: &str) {
        let config = fs::read_to_string(self.path("node.toml")).expect("read");
        fs::write(self.path("node.toml"), config.replace(old, new)).expect("write");
    }

    pub(crate) fn log_file(&self) -> Stdio {
        File::create(self.path("log"))
            .expect("create the log")
            .into()
    }

    /// The log of the last start.
    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.path("log")).unwrap_or_default()
    }

    /// Starts after a shell command; false if the node refuses.
    pub(crate) fn start_after(&mut self, shell: &str, log: Stdio) -> bool {
        let mut command = Command::new("sh");
        command
            .args(["-c", &format!("{shell} && exec \"$0\" \"$@\"")])
            .arg(binary())
            .args(["serve", "--config", "node.toml"])
            .current_dir(self.path(""))
            .env("FERRYMQ_CLOCK_SHIFT_FILE", self.path("clock"))
            .stderr(log);
        let started = Served::spawn(&mut command);
        let Ok(node) = started.inspect_err(|status| assert_eq!(status.code(), Some(1))) else {
            return false;
        };
        (self.address, self.monitoring) = (node.url.replace("http://", ""), node.metrics);
        self.child = Some(node.process);
        true
    }

    pub(crate) fn start(&mut self) {
        assert!(
            self.start_after("true", self.log_file()),
            "it does not start"
        );
    }

    #[track_caller]
    pub(crate) fn refuses_to_start(&mut self, why: &str) {
        assert!(!self.start_after("true", self.log_file()), "it started");
        let log = self.log();
        assert!(log.contains(why), "expected {why:?} in: {log}");
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.as_ref().expect("it runs").id()
    }

    pub(crate) fn stop(&mut self) {
        Process::stop(&mut [self.child.take().expect("it runs")], PATIENCE).expect("it stops");
    }

    pub(crate) fn kill(&mut self) {
        self.child = None;
    }

    /// Runs a command that must exit with `code`; returns stdout and stderr.
    #[track_caller]
    pub(crate) fn run(&self, arguments: &[&str], code: i32) -> String {
        let (out, err) = check(&self.output(arguments), code);
        out + &err
    }

    pub(crate) fn output(&self, arguments: &[&str]) -> std::process::Output {
        let mut command = self.home.command(arguments);
        command
            .current_dir(self.path(""))
            .env("FERRYMQ_URL", format!("http://{}", self.address));
        command.output().expect("run")
    }

    #[track_caller]
    pub(crate) fn mqsc(&self, command: &str) -> String {
        self.run(&["mqsc", "-e", command], 0)
    }

    pub(crate) async fn client(&self) -> Client {
        let server = format!("http://{}", self.address)
            .parse()
            .expect("an address");
        let options = ConnectOptions {
            timeout: Some(4 * PATIENCE),
            ..ConnectOptions::new(server)
        };
        Client::connect(&options).await.expect("connect")
    }

    /// The status of `/readyz`, if this check reports a problem.
    pub(crate) fn problem(&self, name: &str) -> Option<u16> {
        let (status, body) = http(&self.monitoring, "/readyz");
        let checks = json(&body);
        let mut checks = checks.as_array().expect("a list").iter();
        checks
            .any(|c| c["check"] == name && c["why"].is_string())
            .then_some(status)
    }

    pub(crate) async fn wait_problem(&self, name: &str, expected: Option<u16>) {
        until(&format!("{name} is {expected:?}"), async || {
            self.problem(name) == expected
        })
        .await;
    }

    pub(crate) fn table_bytes(&self) -> u64 {
        self.tables()
            .into_iter()
            .flat_map(fs::metadata)
            .map(|m| m.len())
            .sum()
    }

    /// The table files of `QM1`.
    pub(crate) fn tables(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.path("data/qmgrs/QM1/rows"))
            .expect("list")
            .flatten();
        entries
            .map(|e| e.path())
            .filter(|p| p.extension().is_some_and(|e| e == "sst"))
            .collect()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            let log = self.log();
            let lines: Vec<&str> = log.lines().collect();
            eprintln!("{}", lines[lines.len().saturating_sub(15)..].join("\n"));
        }
    }
}
