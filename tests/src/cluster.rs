//! Real nodes: `ferrymq serve` processes with real certificates, real sockets and real disks, each on an address of its own.

use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use ferrymq_client::{Client, ClientFiles, ConnectOptions, RevocationPolicy};
use ferrymq_tls::authority::{Authority, CertificatePaths, Validity, parse_subject};
use ferrymq_types::{ChannelName, Timestamp};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::sync::{Mutex, OwnedMutexGuard};

use crate::chaos::namespace::Namespace;
use crate::warnings::{NODE_STOPS, Warnings};

/// How long a state may take to come, on a slow and busy machine.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Whose turn it is: each test has several nodes, and they need the machine's few cores for themselves.
static TURN: LazyLock<Arc<Mutex<()>>> = LazyLock::new(Arc::default);

/// Ports of this process, each used once.
static NEXT_PORT: AtomicU16 = AtomicU16::new(21_000);

/// An address of `127.0.0.0/8` that belongs to this process alone: its process id is in it.
fn address() -> IpAddr {
    let id = std::process::id();
    let [_, a, b, c] = id.to_be_bytes();
    // A process id has at most 22 bits. In a /8 network, a last byte of 0 or 255 is an ordinary host.
    IpAddr::V4(Ipv4Addr::new(127, 64 | a, b, c))
}

fn port() -> u16 {
    NEXT_PORT.fetch_add(1, Ordering::Relaxed)
}

/// A loopback address and port that nothing else takes, even while its listener is stopped.
#[must_use]
pub fn private_address() -> SocketAddr {
    SocketAddr::new(address(), port())
}

/// The executable under test: `FERRYMQ_BIN`, or `ferrymq` beside the test executable.
///
/// # Panics
/// If there is none: build it first.
#[must_use]
pub fn binary() -> PathBuf {
    if let Some(path) = std::env::var_os("FERRYMQ_BIN") {
        return path.into();
    }
    let test = std::env::current_exe().expect("a test knows its own path");
    let beside = test
        .parent()
        .and_then(Path::parent)
        .expect("target/debug/deps/test")
        .join("ferrymq");
    assert!(
        beside.exists(),
        "build the binary first, or set FERRYMQ_BIN: {}",
        beside.display()
    );
    beside
}

/// [`binary`], for a test that uses its crash points.
///
/// # Panics
/// If it has none.
#[must_use]
pub fn crash_points_binary() -> PathBuf {
    let listed = Command::new(binary())
        .args(["rc", "--crash-points"])
        .output();
    assert!(
        listed.expect("run ferrymq").status.success(),
        "{} has no crash points; build it with --features ferrymq/crash-points",
        binary().display()
    );
    binary()
}

/// Certificates, configuration and processes of some nodes, in a directory of their own.
///
/// Dropping them fails the test if a node has logged a warning or an error that was not [declared](Nodes::expect_logged).
#[derive(Debug)]
pub struct Nodes {
    directory: tempfile::TempDir,
    nodes: Vec<Node>,
    warnings: Warnings,
    has_fault: AtomicBool,
    has_tls: bool,
    _turn: OwnedMutexGuard<()>,
}

/// One node: `QM1` is on the first, `QM2` on the second, and so on.
#[derive(Debug)]
pub struct Node {
    number: usize,
    mq: SocketAddr,
    peer: SocketAddr,
    amqp: SocketAddr,
    /// The host that it runs on, if not on this one.
    host: Option<Namespace>,
    child: Option<Child>,
}

impl Nodes {
    /// `count` nodes, once no other test of this process has any. `together`: as one cluster; else each is alone with its own definitions.
    ///
    /// # Panics
    /// If files cannot be written.
    #[must_use]
    pub async fn prepare(count: usize, together: bool) -> Self {
        Self::prepare_on((0..count).map(|_| None).collect(), together).await
    }

    /// `count` nodes without TLS, each alone with its own definitions.
    #[must_use]
    pub async fn prepare_plain(count: usize) -> Self {
        let mut nodes = Self::prepare(count, false).await;
        nodes.has_tls = false;
        nodes.write_configuration(false);
        nodes
    }

    /// `QM1` and `QM2`, each alone with its own definitions, and a channel from the first to the second as [`Nodes::link`] makes it.
    pub async fn pair() -> Self {
        let mut nodes = Self::prepare(2, false).await;
        for number in [1, 2] {
            nodes.start(number);
        }
        for number in [1, 2] {
            nodes.wait_up(number).await;
        }
        nodes.link(1, 2).await;
        nodes
    }

    /// As [`Nodes::prepare`], each node on a host of its own.
    ///
    /// # Panics
    /// If files cannot be written.
    #[must_use]
    pub async fn prepare_on(hosts: Vec<Option<Namespace>>, together: bool) -> Self {
        let turn = TURN.clone().lock_owned().await;
        let directory = tempfile::tempdir().expect("a temporary directory");
        let nodes: Vec<Node> = (1..)
            .zip(hosts)
            .map(|(number, host)| {
                let ip = host.as_ref().map_or_else(address, |h| h.address().into());
                Node {
                    number,
                    mq: SocketAddr::new(ip, port()),
                    peer: SocketAddr::new(ip, port()),
                    amqp: SocketAddr::new(ip, port()),
                    host,
                    child: None,
                }
            })
            .collect();
        let this = Self {
            directory,
            nodes,
            warnings: Warnings::default(),
            has_fault: AtomicBool::new(false),
            has_tls: true,
            _turn: turn,
        };
        this.write_certificates();
        this.write_configuration(together);
        this
    }

    fn write_certificates(&self) {
        let validity = Validity::days(wall_clock(), 2);
        let subject = |text: &str| parse_subject(text).expect("a subject");
        let ca =
            Authority::create(&subject("CN=Test authority,O=FerryMQ"), validity).expect("a CA");
        let ca_paths = self.certificate("ca");
        ca.write(&ca_paths).expect("write the CA");
        let authority = Authority::load(&ca_paths).expect("read the CA");
        for node in &self.nodes {
            self.write_node_certificate(&authority, node);
        }
        for (name, dn) in [
            ("admin", "CN=admin,O=FerryMQ"),
            ("app", "CN=app,OU=Applications,O=FerryMQ"),
            ("other", "CN=other,OU=Applications,O=FerryMQ"),
        ] {
            let issued = authority
                .issue_client(&subject(dn), validity)
                .expect("a certificate");
            issued.write(&self.certificate(name)).expect("write it");
        }
    }

    fn write_node_certificate(&self, authority: &Authority, node: &Node) {
        let name = format!("QM{}", node.number);
        let dn = parse_subject(&format!("CN={name},O=FerryMQ")).expect("a subject");
        let hosts = [node.mq.ip().to_string()];
        let validity = Validity::days(wall_clock(), 2);
        let issued = authority.issue_server(&dn, &hosts, validity);
        let issued = issued.expect("a certificate");
        issued.write(&self.certificate(&name)).expect("write it");
    }

    /// Adds a machine that is in no configuration of the others, and returns its number here: the cluster may give it another.
    ///
    /// # Panics
    /// If files cannot be written.
    pub fn add_machine(&mut self) -> usize {
        let number = self.nodes.len() + 1;
        let node = Node {
            number,
            mq: private_address(),
            peer: private_address(),
            amqp: private_address(),
            host: None,
            child: None,
        };
        let authority = Authority::load(&self.certificate("ca")).expect("read the CA");
        self.write_node_certificate(&authority, &node);
        self.write_node(&node, "");
        self.nodes.push(node);
        number
    }

    /// Empties the disk of node `number`, which does not run, and makes it a machine that has yet to join.
    ///
    /// # Panics
    /// If files cannot be written.
    pub fn lose_disk(&self, number: usize) {
        std::fs::remove_dir_all(self.data(number)).expect("remove its data");
        self.write_node(self.node(number), "");
    }

    /// Runs the binary to its end as an administrator of node `on`.
    ///
    /// # Panics
    /// If it cannot be started.
    #[must_use]
    pub fn run(&self, on: usize, arguments: &[&str]) -> Output {
        let mut command = Command::new(binary());
        command
            .args(arguments)
            .current_dir(self.directory.path())
            .envs(self.admin_environment(on))
            .stdin(Stdio::null());
        command.output().expect("run ferrymq")
    }

    /// The variables with which the command line is an administrator of node `on`.
    #[must_use]
    pub fn admin_environment(&self, on: usize) -> Vec<(&'static str, OsString)> {
        let mut variables = vec![
            ("HOME", self.directory.path().into()),
            ("FERRYMQ_URL", self.url(on).into()),
        ];
        if self.has_tls {
            let admin = self.certificate("admin");
            variables.extend([
                ("FERRYMQ_CA", self.certificate("ca").certificate.into()),
                ("FERRYMQ_CERT", admin.certificate.into()),
                ("FERRYMQ_KEY", admin.key.into()),
            ]);
        }
        variables
    }

    fn url(&self, number: usize) -> String {
        let scheme = if self.has_tls { "https" } else { "http" };
        format!("{scheme}://{}", self.node(number).mq)
    }

    fn certificate(&self, name: &str) -> CertificatePaths {
        CertificatePaths::in_directory(self.directory.path(), name)
    }

    fn write_configuration(&self, together: bool) {
        let mut cluster = String::from(
            "[cluster]\nname = \"test\"\nelection_timeout = \"600ms\"\nheartbeat = \"100ms\"\n",
        );
        for node in self.nodes.iter().filter(|_| together) {
            let (number, peer) = (node.number, node.peer);
            cluster.push_str(&format!(
                "[[cluster.peers]]\nid = {number}\nname = \"n{number}\"\npeer = \"{peer}\"\nssl_peer = \"CN=QM{number},O=FerryMQ\"\n"
            ));
        }
        std::fs::write(self.directory.path().join("cluster.toml"), cluster).expect("write");
        for node in &self.nodes {
            let id = if together { node.number } else { 1 };
            self.write_node(node, &format!("id = {id}\n"));
        }
    }

    fn write_node(&self, node: &Node, id: &str) {
        let (number, mq, peer) = (node.number, node.mq, node.peer);
        let tls = format!(
            "[tls]\ncert = \"QM{number}.crt\"\nkey = \"QM{number}.key\"\nca = \"ca.crt\"\n[auth]\nadmin_peers = [\"CN=admin,O=FerryMQ\"]\n"
        );
        let tls = if self.has_tls { &tls } else { "" };
        let config = format!(
            "include = \"cluster.toml\"\n[node]\nname = \"n{number}\"\n{id}data_dir = \"data{number}\"\nqmgrs = [\"QM{number}\"]\n\
             [listen]\nmq = \"{mq}\"\npeer = \"{peer}\"\n{tls}[sessions]\n[storage]\nsegment = \"8MiB\"\njournal = \"64MiB\"\n"
        );
        std::fs::write(self.config(number), config).expect("write");
    }

    fn config(&self, number: usize) -> PathBuf {
        self.directory.path().join(format!("n{number}.toml"))
    }

    /// Gives node `number` another `[storage]`, before its next start.
    ///
    /// # Panics
    /// If its configuration cannot be read or written.
    pub fn set_storage(&self, number: usize, lines: &str) {
        let path = self.config(number);
        let config = std::fs::read_to_string(&path).expect("read");
        let (before, _) = config.split_once("[storage]").expect("it has one");
        std::fs::write(path, format!("{before}[storage]\n{lines}")).expect("write");
    }

    /// Adds lines to a section of the configuration of node `number`, before its next start.
    ///
    /// # Panics
    /// If its configuration cannot be read or written, or has no such section.
    pub fn configure(&self, number: usize, section: &str, lines: &str) {
        let path = self.config(number);
        let config = std::fs::read_to_string(&path).expect("read");
        let heading = format!("[{section}]\n");
        assert!(config.contains(&heading), "{config}");
        let config = config.replace(&heading, &format!("{heading}{lines}\n"));
        std::fs::write(path, config).expect("write");
    }

    /// Gives node `number` an AMQP listener, before its next start.
    pub fn listen_amqp(&self, number: usize) {
        let address = self.amqp_address(number);
        self.configure(number, "listen", &format!("amqp = \"{address}\""));
    }

    /// The address of that listener.
    #[must_use]
    pub fn amqp_address(&self, number: usize) -> SocketAddr {
        self.node(number).amqp
    }

    /// The process id of node `number`.
    ///
    /// # Panics
    /// If it does not run.
    #[must_use]
    pub fn process_id(&self, number: usize) -> u32 {
        self.node(number)
            .child
            .as_ref()
            .expect("the node runs")
            .id()
    }

    /// The numbers of all nodes.
    #[must_use]
    pub fn numbers(&self) -> std::ops::RangeInclusive<usize> {
        1..=self.nodes.len()
    }

    /// Where node `number` keeps its data.
    #[must_use]
    pub fn data(&self, number: usize) -> PathBuf {
        self.directory.path().join(format!("data{number}"))
    }

    /// Where node `number` logs.
    #[must_use]
    pub fn log(&self, number: usize) -> PathBuf {
        self.directory.path().join(format!("n{number}.log"))
    }

    /// Where clients and channels of node `number` connect, as `CONNAME` has it.
    #[must_use]
    pub fn connection_name(&self, number: usize) -> String {
        let mq = self.node(number).mq;
        format!("{}({})", mq.ip(), mq.port())
    }

    fn node(&self, number: usize) -> &Node {
        &self.nodes[number - 1]
    }

    /// Starts node `number`, with more variables in its environment.
    ///
    /// # Panics
    /// If the process cannot be started.
    pub fn start_with(&mut self, number: usize, binary: &Path, environment: &[(&str, &str)]) {
        let mut command = Command::new(binary);
        command.envs(environment.iter().copied());
        self.serve(number, command);
    }

    /// Starts node `number` from a shell that first runs `setup`, such as `ulimit -n 256`.
    pub fn start_after(&mut self, number: usize, setup: &str) {
        let mut shell = Command::new("sh");
        let script = format!("{setup} && exec \"$0\" \"$@\"");
        shell.args(["-c", &script]).arg(binary());
        self.serve(number, shell);
    }

    fn serve(&mut self, number: usize, mut command: Command) {
        let open = || {
            let mut options = std::fs::OpenOptions::new();
            options
                .create(true)
                .append(true)
                .open(self.log(number))
                .expect("the log file")
        };
        command
            .args(["serve", "--config"])
            .arg(self.config(number))
            .stdin(Stdio::null())
            .stdout(open())
            .stderr(open());
        let child = match &self.node(number).host {
            Some(host) => host.spawn(command),
            None => command.spawn(),
        };
        self.nodes[number - 1].child = Some(child.expect("start ferrymq serve"));
    }

    /// Starts node `number`.
    pub fn start(&mut self, number: usize) {
        self.start_with(number, &binary(), &[]);
    }

    /// Declares warnings and errors that the nodes may log, as [`Warnings::expect`] does.
    pub fn expect_logged(&self, patterns: &[&str]) {
        self.warnings.expect(patterns);
    }

    /// Declares a fault that the test injects, and the lines that it may cause. Stopping or signalling a node declares itself.
    pub fn declare_fault(&self, patterns: &[&str]) {
        self.has_fault.store(true, Ordering::Relaxed);
        self.expect_logged(patterns);
    }

    /// Whether the test has injected a fault. Only then may a helper repeat a call.
    #[must_use]
    pub fn has_fault(&self) -> bool {
        self.has_fault.load(Ordering::Relaxed)
    }

    /// What all nodes have logged so far, one node after the other.
    #[must_use]
    pub fn logs(&self) -> String {
        let read = |number| std::fs::read(self.log(number)).unwrap_or_default();
        let logs = Vec::from_iter(self.numbers().map(read));
        String::from_utf8_lossy(&logs.join(&b'\n')).into_owned()
    }

    /// Kills node `number` with signal 9.
    ///
    /// # Panics
    /// If it does not run.
    pub fn kill(&mut self, number: usize) {
        self.declare_fault(NODE_STOPS);
        let mut child = self.nodes[number - 1].child.take().expect("the node runs");
        child.kill().expect("kill");
        child.wait().expect("wait");
    }

    /// Tells node `number` to stop, as a service manager does (SIGTERM), and waits until it has.
    ///
    /// # Panics
    /// If it does not run, or does not end well, or not in time.
    pub fn terminate(&mut self, number: usize) {
        self.signal(number, Signal::SIGTERM);
        let status = self.wait_ended(number);
        assert!(status.success(), "node {number} stopped badly: {status}");
    }

    /// Sends a signal to node `number`.
    ///
    /// # Panics
    /// If it does not run.
    pub fn signal(&self, number: usize, signal: Signal) {
        if signal != Signal::SIGHUP {
            self.declare_fault(NODE_STOPS);
        }
        let child = self.node(number).child.as_ref().expect("the node runs");
        let id = i32::try_from(child.id()).expect("a process id");
        kill(Pid::from_raw(id), signal).expect("it is our child");
    }

    /// Waits until node `number` has ended by itself.
    ///
    /// # Panics
    /// If it does not, in time.
    pub fn wait_ended(&mut self, number: usize) -> std::process::ExitStatus {
        self.declare_fault(NODE_STOPS);
        let start = Instant::now();
        let child = self.nodes[number - 1]
            .child
            .as_mut()
            .expect("the node runs");
        loop {
            if let Some(status) = child.try_wait().expect("wait") {
                self.nodes[number - 1].child = None;
                return status;
            }
            assert!(start.elapsed() < PATIENCE, "node {number} did not end");
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Whether node `number` runs.
    ///
    /// # Panics
    /// If the operating system does not say.
    pub fn runs(&mut self, number: usize) -> bool {
        let child = self.nodes[number - 1].child.as_mut();
        child.is_some_and(|child| child.try_wait().expect("wait").is_none())
    }

    fn options(&self, number: usize, name: &str) -> ConnectOptions {
        let server = self.url(number).parse().expect("an address");
        let paths = self.certificate(name);
        ConnectOptions {
            tls: self.has_tls.then(|| ClientFiles {
                certificate_and_key: Some((paths.certificate, paths.key)),
                authorities: self.certificate("ca").certificate,
                revocation_lists: Vec::new(),
                revocation: RevocationPolicy::default(),
            }),
            ..ConnectOptions::new(server)
        }
    }

    /// How an application connects to node `number`.
    ///
    /// # Panics
    /// Never: the names are good.
    #[must_use]
    pub fn application(&self, number: usize) -> ConnectOptions {
        self.application_as(number, "app")
    }

    /// As [`Nodes::application`], with the certificate of `app` or `other`.
    ///
    /// # Panics
    /// Never: the names are good.
    #[must_use]
    pub fn application_as(&self, number: usize, name: &str) -> ConnectOptions {
        // One deadline for all calls of the client. It is short only where a faulty network can swallow a connection attempt.
        let timeout = match self.node(number).host {
            Some(_) => Duration::from_secs(10),
            None => 4 * PATIENCE,
        };
        ConnectOptions {
            channel: (self.has_tls).then(|| ChannelName::new("APP.SVRCONN").expect("a name")),
            application: Some("test".into()),
            timeout: Some(timeout),
            ..self.options(number, name)
        }
    }

    /// How an administrator connects to node `number`.
    #[must_use]
    pub fn administrator(&self, number: usize) -> ConnectOptions {
        ConnectOptions {
            timeout: Some(Duration::from_secs(20)),
            ..self.options(number, "admin")
        }
    }

    /// Runs one MQSC command of `QM<number>` on node `on`.
    ///
    /// # Errors
    /// The report, if the command was not done; what the connection said.
    pub async fn mqsc(&self, on: usize, number: usize, command: &str) -> Result<String, String> {
        if command.starts_with("STOP CHANNEL") {
            self.expect_logged(&["FMQ9805W"]);
        }
        let client = Client::connect(&self.administrator(on))
            .await
            .map_err(|error| error.to_string())?;
        let queue_manager = format!("QM{number}");
        let answer = client.admin().run_mqsc(&queue_manager, command).await;
        let answer = answer.map_err(|error| error.to_string())?;
        let report = answer.lines.join("\n");
        if answer.completion_code == 0 {
            Ok(report)
        } else {
            Err(report)
        }
    }

    /// Runs a command that has to succeed on `QM<number>`. After a fault, it is repeated while the nodes elect a leader.
    ///
    /// # Panics
    /// If it does not.
    pub async fn define(&self, number: usize, command: &str) -> String {
        let start = Instant::now();
        loop {
            let report = match self.mqsc(number, number, command).await {
                Ok(report) => return report,
                Err(report) => report,
            };
            let is_electing = self.has_fault() && report.contains("FMQRC_NO_QUORUM");
            assert!(
                is_electing && start.elapsed() < PATIENCE,
                "{command}: {report}"
            );
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Waits until the output of node `number` contains `text`, which the test thereby expects, and returns all of it.
    ///
    /// # Panics
    /// If it does not, in time.
    pub async fn wait_logged(&self, number: usize, text: &str) -> String {
        self.expect_logged(&[text]);
        let start = Instant::now();
        loop {
            let log = std::fs::read_to_string(self.log(number)).expect("read the log");
            if log.contains(text) {
                return log;
            }
            assert!(start.elapsed() < PATIENCE, "{text} is not in the log");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// An attribute that DISPLAY shows.
    pub async fn attribute(&self, number: usize, display: &str, keyword: &str) -> Option<String> {
        let report = self.mqsc(number, number, display).await.ok()?;
        let start = report.find(&format!(" {keyword}("))?;
        let value = report.get(start..)?.split_once('(')?.1;
        Some(value.split(')').next()?.trim().to_owned())
    }

    /// Waits until an attribute that DISPLAY shows has a value.
    ///
    /// # Panics
    /// If it does not get it, in time.
    pub async fn wait_for(&self, number: usize, display: &str, keyword: &str, wanted: &str) {
        let start = Instant::now();
        loop {
            let found = self.attribute(number, display, keyword).await;
            if found.as_deref() == Some(wanted) {
                return;
            }
            assert!(
                start.elapsed() < PATIENCE,
                "QM{number}: {display}: {keyword} is {found:?}, {wanted} is wanted"
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until `QM<number>` answers.
    pub async fn wait_up(&mut self, number: usize) {
        let start = Instant::now();
        loop {
            if self.mqsc(number, number, "PING QMGR").await.is_ok() {
                return;
            }
            // The log is printed when the test fails.
            assert!(start.elapsed() < PATIENCE, "QM{number} does not answer");
            assert!(self.runs(number), "node {number} has ended");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Defines a channel from `QM<from>` to `QM<to>` with quick retries, its transmission queue, queue `IN` at the target and
    /// `OUT.<to>` that leads to it, and the channel of applications.
    pub async fn link(&self, from: usize, to: usize) {
        let name = format!("QM{from}.TO.QM{to}");
        for number in [from, to] {
            self.define(number, "DEFINE CHANNEL(APP.SVRCONN) CHLTYPE(SVRCONN) REPLACE SSLCIPH(ANY_TLS12_OR_HIGHER) SSLPEER('OU=Applications,O=FerryMQ')").await;
        }
        self.define(
            to,
            "DEFINE QLOCAL(IN) REPLACE DEFPSIST(YES) MAXDEPTH(1000000)",
        )
        .await;
        self.define(to, "DEFINE QLOCAL(DLQ) REPLACE MAXDEPTH(1000000)")
            .await;
        self.define(to, "ALTER QMGR DEADQ(DLQ)").await;
        self.define(to, &format!("DEFINE CHANNEL({name}) CHLTYPE(RCVR) REPLACE SSLCIPH(ANY_TLS12_OR_HIGHER) SSLPEER('CN=QM{from},O=FerryMQ')")).await;
        self.define(from, &format!("DEFINE QLOCAL(QM{to}) REPLACE USAGE(XMITQ) MAXDEPTH(1000000) TRIGGER TRIGDATA({name}) INITQ(SYSTEM.CHANNEL.INITQ)")).await;
        self.define(from, &format!("DEFINE QREMOTE(OUT.{to}) REPLACE RNAME(IN) RQMNAME(QM{to}) XMITQ(QM{to}) DEFPSIST(YES)")).await;
        self.define(from, &format!("DEFINE CHANNEL({name}) CHLTYPE(SDR) REPLACE CONNAME('{}') XMITQ(QM{to}) SSLCIPH(ANY_TLS12_OR_HIGHER) SSLPEER('CN=QM{to},O=FerryMQ') SHORTTMR(1) SHORTRTY(100000)", self.connection_name(to))).await;
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        // Read first: the nodes that are killed last complain about the others.
        let logs = self.logs();
        for node in &mut self.nodes {
            if let Some(mut child) = node.child.take() {
                // A failure means that it has ended already.
                drop(child.kill());
                drop(child.wait());
            }
        }
        if std::thread::panicking() {
            for node in &self.nodes {
                let log = std::fs::read_to_string(self.log(node.number)).unwrap_or_default();
                let tail: Vec<&str> = log.lines().rev().take(25).collect();
                eprintln!("--- last lines of node {}:", node.number);
                tail.iter().rev().for_each(|line| eprintln!("{line}"));
            }
        }
        self.warnings.check(&logs);
    }
}

/// The wall clock, for certificates.
///
/// # Panics
/// If the clock is before 1970.
#[must_use]
pub fn wall_clock() -> Timestamp {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    let ms = since.expect("a clock after 1970").as_millis();
    Timestamp::from_millis(u64::try_from(ms).expect("a clock before the year 500 million"))
}
