//! A server under load, and what one load on it came to.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use ferrymq_launcher::{CHANNEL, Launcher, PATIENCE, Process, retry, run, tls_options};
use serde_json::Value;

/// The queue manager of every server.
pub(super) const QMGR: &str = "QM1";

/// Less CPU than this in a tenth of a second is idle: one tick of the system's clock at most.
const IDLE_SECONDS: f64 = 0.015;

/// What one load came to.
#[derive(Clone, Copy)]
pub(super) struct Sample {
    pub(super) rate: f64,
    pub(super) p50: f64,
    pub(super) p99: f64,
    pub(super) p999: f64,
    pub(super) client_us: f64,
    pub(super) server_us: f64,
}

/// A server under load.
pub(super) struct Server {
    server: ferrymq_launcher::Server,
    is_floor: bool,
}

impl From<ferrymq_launcher::Server> for Server {
    fn from(server: ferrymq_launcher::Server) -> Self {
        let is_floor = false;
        Self { server, is_floor }
    }
}

impl Server {
    /// Starts a node without TLS in `directory`, and waits until it answers.
    pub(super) fn plain(binary: &Path, directory: &Path) -> Result<Self, String> {
        let launcher = Launcher::new(binary, directory)?;
        let server = Self::from(ferrymq_launcher::Server::standalone(
            &launcher, QMGR, false,
        )?);
        server.mqsc("PING QMGR\n")?;
        Ok(server)
    }

    /// Starts a node with mutual TLS, and defines the channel of the load. `launcher` is from [`with_certificates`].
    pub(super) fn with_tls(launcher: &Launcher) -> Result<Self, String> {
        let server = Self::from(ferrymq_launcher::Server::standalone(launcher, QMGR, true)?);
        server.mqsc(&channel())?;
        Ok(server)
    }

    /// With `tls`, `directory` must have certificates.
    pub(super) fn floor(binary: &Path, directory: &Path, tls: bool) -> Result<Self, String> {
        let launcher = Launcher::new(binary, directory)?;
        let certificate = if tls {
            tls_options(QMGR)
        } else {
            String::new()
        };
        let arguments = format!("{certificate} bench floor --file floor --backlog 16MiB");
        Ok(Self {
            server: ferrymq_launcher::Server::start(&launcher, "floor", &arguments, tls)?,
            is_floor: true,
        })
    }

    pub(super) fn is_floor(&self) -> bool {
        self.is_floor
    }

    /// Waits, for five seconds at most, until it uses next to no CPU.
    pub(super) fn wait_until_idle(&self) {
        for _ in 0..50 {
            let before = self.cpu();
            std::thread::sleep(Duration::from_millis(100));
            if self.cpu() - before < IDLE_SECONDS {
                return;
            }
        }
    }

    pub(super) fn mqsc(&self, script: &str) -> Result<(), String> {
        self.mqsc_at(QMGR, script)
    }

    pub(super) fn mqsc_at(&self, qmgr: &str, script: &str) -> Result<(), String> {
        self.server.mqsc(qmgr, script)
    }

    /// Starts `clients` consumers that get `messages` each, and waits until all have the queue open.
    pub(super) fn consumers(
        &self,
        queue: &str,
        clients: u64,
        messages: u64,
    ) -> Result<Process, String> {
        let mut get = self.command(&["bench", "get", "--queue", queue, "--idle", "10m"]);
        get.args(["--clients", &clients.to_string()]);
        get.args(["--messages", &messages.to_string()]);
        let consumers = Process::spawn(get.stdout(Stdio::null()))?;
        let display = format!("DISPLAY QLOCAL({queue}) IPPROCS");
        retry(PATIENCE, || {
            let shown = run(&mut self.command(&["mqsc", "-e", &display]), "")?;
            if shown.contains(&format!("IPPROCS({clients})")) {
                return Ok(());
            }
            Err(format!("{clients} consumers did not connect: {shown}"))
        })?;
        Ok(consumers)
    }

    pub(super) fn address(&self) -> &str {
        &self.server.address
    }

    /// Its process id.
    pub(super) fn id(&self) -> u32 {
        self.server.process.id()
    }

    pub(super) fn command(&self, arguments: &[&str]) -> Command {
        self.server.command(arguments)
    }

    pub(super) fn process(&mut self) -> &mut Process {
        &mut self.server.process
    }

    /// User and system time so far, in seconds.
    pub(super) fn cpu(&self) -> f64 {
        self.server.process.cpu_seconds()
    }

    /// Resident memory in bytes.
    pub(super) fn resident(&self) -> f64 {
        self.server.process.resident_bytes().unwrap_or(0.0)
    }

    pub(super) fn bench(
        &self,
        queue: &str,
        messages: u64,
        arguments: &[&str],
    ) -> Result<Sample, String> {
        let before = self.cpu();
        let messages = messages.max(10).to_string();
        let (verb, options) = arguments.split_first().ok_or("no workload")?;
        let mut command = self.command(&["-o", "json", "bench", verb]);
        command.args(["--queue", queue, "--messages", &messages]);
        let report = json(command.args(options))?;
        let number = |v: &Value| v.as_f64().unwrap_or(0.0);
        let count = number(&report["messages"]).max(1.0);
        Ok(Sample {
            rate: number(&report["rate"]),
            p50: number(&report["latency_us"]["p50"]),
            p99: number(&report["latency_us"]["p99"]),
            p999: number(&report["latency_us"]["p999"]),
            client_us: number(&report["cpu_us_per_message"]),
            server_us: (self.cpu() - before) / count * 1e6,
        })
    }
}

/// Runs a command that prints one JSON document.
pub(super) fn json(command: &mut Command) -> Result<Value, String> {
    let text = run(command, "")?;
    serde_json::from_str(&text).map_err(|e| format!("{text}: {e}"))
}

/// A launcher for servers with mutual TLS.
pub(super) fn with_certificates(binary: &Path, directory: &Path) -> Result<Launcher, String> {
    let launcher = Launcher::new(binary, directory)?;
    launcher.issue_certificates(&[QMGR])?;
    Ok(launcher)
}

/// Defines the channel of a load with TLS; an operator needs none.
pub(super) fn channel() -> String {
    format!(
        "DEFINE CHANNEL({CHANNEL}) CHLTYPE(SVRCONN) REPLACE SSLCIPH(ANY_TLS12_OR_HIGHER) SSLPEER('CN=admin,O=FerryMQ')\n"
    )
}
