//! Servers for benchmarks: on a free port, with or without mutual TLS.

use std::process::Command;
use std::time::Duration;

use crate::{Launcher, Process, retry, run};

/// How long a server may take to start.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// The channel by which a load with TLS comes in.
pub const CHANNEL: &str = "BENCH.SVRCONN";

impl Launcher {
    /// Issues certificates for these queue managers and for `admin`, each in files of that name.
    pub fn issue_certificates(&self, qmgrs: &[&str]) -> Result<(), String> {
        let issue = |arguments: &[&str]| {
            run(
                self.command(["cert"]).args(arguments).args(["--dir", "."]),
                "",
            )
            .map(drop)
        };
        issue(&["ca", "CN=Bench authority,O=FerryMQ"])?;
        for name in qmgrs {
            let subject = format!("CN={name},O=FerryMQ");
            issue(&["server", &subject, "--out", name, "--san", "127.0.0.1"])?;
        }
        issue(&["client", "CN=admin,O=FerryMQ", "--out", "admin"])
    }
}

/// The sections that make a node use the certificate of `qmgr`.
pub fn tls_config(qmgr: &str) -> String {
    format!(
        "[tls]\ncert = \"{qmgr}.crt\"\nkey = \"{qmgr}.key\"\nca = \"ca.crt\"\n\
         [auth]\nadmin_peers = [\"CN=admin,O=FerryMQ\"]\n"
    )
}

/// The options of a server or client with the certificate `name`, separated by spaces.
pub fn tls_options(name: &str) -> String {
    format!("--cert {name}.crt --key {name}.key --ca ca.crt")
}

/// The options with which the command line reaches `address`, separated by spaces.
pub fn client_options(address: &str, tls: bool) -> String {
    if tls {
        format!(
            "--url https://{address} {} --channel {CHANNEL}",
            tls_options("admin")
        )
    } else {
        format!("--url http://{address}")
    }
}

/// A process that listens for applications.
#[derive(Debug)]
pub struct Server {
    /// Its process.
    pub process: Process,
    /// Where it listens.
    pub address: String,
    /// Runs the commands that are sent to it.
    pub client: Launcher,
    tls: bool,
}

impl Server {
    /// Starts the server `name`, and reads from its first line where it listens. `arguments` are separated by spaces.
    pub fn start(
        launcher: &Launcher,
        name: &str,
        arguments: &str,
        tls: bool,
    ) -> Result<Self, String> {
        let mut command = launcher.command(arguments.split_whitespace());
        let (process, line) = Process::with_first_line(command.stderr(launcher.open_log(name)?))?;
        let Some(address) = line.split_whitespace().last().filter(|a| a.contains(':')) else {
            let log = std::fs::read_to_string(launcher.log(name)).unwrap_or_default();
            return Err(format!(
                "{name} printed {line:?} instead of an address\n{log}"
            ));
        };
        Ok(Self {
            process,
            address: address.to_owned(),
            client: launcher.clone(),
            tls,
        })
    }

    /// Starts a node that is a cluster by itself, with one queue manager and default settings. It keeps the data of an earlier start.
    pub fn standalone(launcher: &Launcher, qmgr: &str, tls: bool) -> Result<Self, String> {
        let mut config = format!(
            "[cluster]\nname = \"bench-{qmgr}\"\n\
             [node]\nname = \"{qmgr}\"\nid = 1\ndata_dir = \"{qmgr}.data\"\nqmgrs = [\"{qmgr}\"]\n\
             [listen]\nmq = \"127.0.0.1:0\"\n"
        );
        if tls {
            config += &format!("peer = \"127.0.0.1:0\"\n{}", tls_config(qmgr));
        }
        launcher.write(&format!("{qmgr}.toml"), &config)?;
        Self::start(launcher, qmgr, &format!("serve --config {qmgr}.toml"), tls)
    }

    /// A command that connects to it.
    pub fn command(&self, arguments: &[&str]) -> Command {
        let options = client_options(&self.address, self.tls);
        (self.client).command(options.split(' ').chain(arguments.iter().copied()))
    }

    /// Runs a script as soon as `qmgr` obeys.
    pub fn mqsc(&self, qmgr: &str, script: &str) -> Result<(), String> {
        retry(PATIENCE, || run(&mut self.command(&["mqsc", qmgr]), script)).map(drop)
    }
}
