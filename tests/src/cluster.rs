//! Real nodes: `ferrymq serve` processes with real certificates, real sockets and real disks, each on an address of its own.

mod commands;
mod environment;

use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use ferrymq_client::{Client, ClientFiles, ConnectOptions, RevocationPolicy};
use ferrymq_launcher::{Launcher, Process};
use ferrymq_tls::authority::{Authority, CertificatePaths, Validity, parse_subject};
use ferrymq_types::{ChannelName, Timestamp};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid;
use tokio::sync::{Mutex, OwnedMutexGuard};

use crate::chaos::namespace::Namespace;
use crate::command_line::check;
use crate::wait::{block_until, until};
use crate::warnings::{NODE_STOPS, Warnings};
pub(crate) use environment::Environment;
pub use environment::network_threads;

/// How long a state may take to come, on a slow and busy machine.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Defines the channel of [`Nodes::application`].
pub const APPLICATION_CHANNEL: &str = "DEFINE CHANNEL(APP.SVRCONN) CHLTYPE(SVRCONN) REPLACE SSLCIPH(ANY_TLS12_OR_HIGHER) SSLPEER('OU=Applications,O=FerryMQ')";

/// The timing of `[cluster]`. A definition fails with 9001 or 9002 after five election timeouts, so a short one fails a starved node.
const STEADY: &str = "election_timeout = '10s'\nheartbeat = '300ms'";

/// For [tests that wait for an election](Nodes::with_elections).
const QUICK: &str = "election_timeout = '2s'\nheartbeat = '300ms'";

/// For chaos runs, which count a stall as one more fault.
const CHAOTIC: &str = "election_timeout = '600ms'\nheartbeat = '100ms'";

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
    launcher: Launcher,
    nodes: Vec<Node>,
    warnings: Warnings,
    has_fault: AtomicBool,
    has_tls: bool,
    /// Whether the files are laid out as `ferrymq init` writes them.
    is_from_init: bool,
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
    environment: Environment,
    child: Option<Process>,
}

impl Node {
    fn new(number: usize, host: Option<Namespace>) -> Self {
        let ip = host.as_ref().map_or_else(address, |h| h.address().into());
        let [mq, peer, amqp] = [(); 3].map(|()| SocketAddr::new(ip, port()));
        Self {
            number,
            mq,
            peer,
            amqp,
            host,
            environment: Environment::of_node(number),
            child: None,
        }
    }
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

    /// Three nodes as `ferrymq init` writes them with these options, or six with `--recovery-nodes=3`. They are open unless the
    /// options say `--closed`, and not yet started.
    /// So that no test waits for a redelivery,
    /// a threshold on `ORDERS` replaces the policy.
    ///
    /// # Panics
    /// If files cannot be written.
    pub async fn init(options: &[&str]) -> Self {
        let mut this = Self::prepare(0, false).await;
        this.is_from_init = true;
        std::fs::remove_dir_all(this.path("")).expect("empty the directory");
        // The other listeners are thousands of ports above, and at most 300 apart.
        let first = NEXT_PORT.fetch_add(300, Ordering::Relaxed);
        let hosts = format!("--hosts={0},{0},{0}", address());
        let mut init = Command::new(binary());
        init.args(["init", &hosts, &format!("--port={first}")]);
        let has_sites = options.contains(&"--recovery-nodes=3");
        init.args(has_sites.then(|| hosts.replace("--", "--recovery-")));
        init.args((!options.contains(&"--closed")).then_some("--open"));
        let written = init.args(options).arg(this.directory.path()).output();
        check(&written.expect("run init"), 0);
        let threshold = "DEFINE QLOCAL(ORDERS.BACKOUT) REPLACE\nALTER QLOCAL(ORDERS) BOTHRESH(3) BOQNAME(ORDERS.BACKOUT)\n*";
        for (number, port) in (1..=if has_sites { 6 } else { 3 }).zip(first..) {
            let mut node = Node::new(number, None);
            node.mq.set_port(port);
            node.amqp.set_port(port + 5671 - 1414);
            node.peer.set_port(port + 9414 - 1414);
            this.nodes.push(node);
            this.configure(number, "cluster", STEADY);
            let script = this.path(&format!("node{number}/objects.mqsc"));
            replace_in(&script, "DEFINE REDELIVERY", threshold);
        }
        this
    }

    /// Shortens the election timeout of the definitions, for a test that stops their leader, node 1, or takes their majority away.
    #[must_use]
    pub fn with_elections(self) -> Self {
        if self.is_from_init {
            self.numbers()
                .for_each(|n| self.reconfigure(n, STEADY, QUICK));
        } else {
            replace_in(&self.path("cluster.toml"), STEADY, QUICK);
        }
        self
    }

    /// As [`Nodes::prepare`], and started.
    pub async fn started(count: usize, together: bool) -> Self {
        let mut nodes = Self::prepare(count, together).await;
        nodes.start_all().await;
        nodes
    }

    /// A started cluster [with elections](Nodes::with_elections).
    pub async fn started_for_elections(count: usize) -> Self {
        let mut nodes = Self::prepare(count, true).await.with_elections();
        nodes.start_all().await;
        nodes
    }

    /// `QM1` alone, with these definitions and a connected application.
    pub async fn single(definitions: &[&str]) -> (Self, Client) {
        let nodes = Self::started(1, false).await;
        for command in definitions.iter().chain(&[APPLICATION_CHANNEL]) {
            nodes.define(1, command).await;
        }
        let client = nodes.client(1).await;
        (nodes, client)
    }

    /// `QM1` and `QM2`, each alone with its own definitions, and a channel from the first to the second as [`Nodes::link`] makes it.
    pub async fn pair() -> Self {
        let nodes = Self::started(2, false).await;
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
            .map(|(number, host)| Node::new(number, host))
            .collect();
        let this = Self {
            launcher: Launcher::new(&binary(), directory.path()).expect("it exists"),
            directory,
            nodes,
            warnings: Warnings::default(),
            has_fault: AtomicBool::new(false),
            has_tls: true,
            is_from_init: false,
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
        let node = Node::new(number, None);
        if self.is_from_init {
            self.write_joining_node(&node);
        } else {
            let authority = Authority::load(&self.certificate("ca")).expect("read the CA");
            self.write_node_certificate(&authority, &node);
            self.write_node(&node, "");
        }
        self.nodes.push(node);
        number
    }

    /// A further node for a cluster from `ferrymq init`. It has no `node.qmgrs`.
    fn write_joining_node(&self, node: &Node) {
        let (name, mq, peer) = (format!("node{}", node.number), node.mq, node.peer);
        std::fs::create_dir(self.path(&name)).expect("create its directory");
        let server = format!("CN={name},OU=Nodes,O=FerryMQ --san {}", mq.ip());
        let issue = format!("cert server {server} --dir certs --out {name}/node");
        check(&self.run_line(1, &issue), 0);
        let config = format!(
            "[node]\nname = '{name}'\ndata_dir = 'data'\n[listen]\nmq = '{mq}'\npeer = '{peer}'\n\
             [tls]\ncert = 'node.crt'\nkey = 'node.key'\nca = '../certs/ca.crt'\n\
             [auth]\nadmin_peers = ['OU=Administrators,O=FerryMQ']\n[cluster]\n{STEADY}\n"
        );
        std::fs::write(self.config(node.number), config).expect("write");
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
        self.command(on, arguments).output().expect("run ferrymq")
    }

    /// As [`Nodes::run`], with arguments that are separated by blanks.
    #[must_use]
    pub fn run_line(&self, on: usize, line: &str) -> Output {
        self.run(on, &Vec::from_iter(line.split_whitespace()))
    }

    /// The command of [`Nodes::run`], not yet started.
    #[must_use]
    pub fn command(&self, on: usize, arguments: &[&str]) -> Command {
        let mut command = self.launcher.command(arguments);
        command.envs(self.admin_environment(on));
        command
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
        if self.is_from_init {
            variables.push(("FERRYMQ_CHANNEL", "ADMIN.SVRCONN".into()));
        }
        variables
    }

    /// A file in the directory of the nodes.
    #[must_use]
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// The address of the client listener of node `number`.
    #[must_use]
    pub fn address(&self, number: usize) -> SocketAddr {
        self.node(number).mq
    }

    /// The URL of that listener.
    #[must_use]
    pub fn url(&self, number: usize) -> String {
        let scheme = if self.has_tls { "https" } else { "http" };
        format!("{scheme}://{}", self.node(number).mq)
    }

    fn certificate(&self, name: &str) -> CertificatePaths {
        let folder = if self.is_from_init { "certs" } else { "" };
        CertificatePaths::in_directory(&self.path(folder), name)
    }

    fn write_configuration(&self, together: bool) {
        let has_hosts = self.nodes.iter().any(|node| node.host.is_some());
        let timing = if has_hosts { CHAOTIC } else { STEADY };
        let mut cluster = format!("[cluster]\nname = \"test\"\n{timing}\n");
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
        self.path(&if self.is_from_init {
            format!("node{number}/ferrymq.toml")
        } else {
            format!("n{number}.toml")
        })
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

    /// Adds lines to a new or existing section of the configuration of node `number`, before its next start.
    ///
    /// # Panics
    /// If its configuration cannot be read or written.
    pub fn configure(&self, number: usize, section: &str, lines: &str) {
        let path = self.config(number);
        let config = std::fs::read_to_string(&path).expect("read");
        let heading = format!("[{section}]\n");
        let (before, after) = config.split_once(&heading).unwrap_or((&config, ""));
        std::fs::write(path, format!("{before}\n{heading}{lines}\n{after}")).expect("write");
    }

    /// Replaces text in the configuration of node `number`.
    pub fn reconfigure(&self, number: usize, old: &str, new: &str) {
        replace_in(&self.config(number), old, new);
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
        self.path(&if self.is_from_init {
            format!("node{number}/data")
        } else {
            format!("data{number}")
        })
    }

    /// Where node `number` logs.
    #[must_use]
    pub fn log(&self, number: usize) -> PathBuf {
        self.launcher.log(&format!("n{number}"))
    }

    /// The log of node `number` so far.
    #[must_use]
    pub fn logged(&self, number: usize) -> String {
        String::from_utf8_lossy(&std::fs::read(self.log(number)).unwrap_or_default()).into_owned()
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
        command.args(["serve", "--config"]).arg(self.config(number));
        self.node(number).environment.apply(&mut command);
        let launcher = self.launcher.clone();
        let mut start = move || launcher.start(&format!("n{number}"), command.stdin(Stdio::null()));
        let child = match &self.node(number).host {
            Some(host) => host.run(start).expect("its host runs"),
            None => start(),
        };
        self.nodes[number - 1].child = Some(child.expect("start ferrymq serve"));
    }

    /// Starts node `number`.
    pub fn start(&mut self, number: usize) {
        self.start_with(number, &binary(), &[]);
    }

    /// Starts node `number`, and waits until its queue manager answers.
    pub async fn bring_up(&mut self, number: usize) {
        self.start(number);
        self.wait_up(number).await;
    }

    /// Kills node `number`, starts it, and waits until its queue manager answers.
    pub async fn restart(&mut self, number: usize) {
        self.kill(number);
        self.bring_up(number).await;
    }

    /// Starts all nodes, and waits until their queue managers answer.
    pub async fn start_all(&mut self) {
        self.start_each(Self::start).await;
        for number in self.numbers() {
            self.wait_up(number).await;
        }
    }

    /// Calls `start` for all nodes, and last for node 1. That node of a new cluster asks for votes at once, and would lose an election
    /// timeout if the others did not listen yet.
    pub async fn start_each(&mut self, start: impl Fn(&mut Self, usize)) {
        self.numbers()
            .skip(1)
            .for_each(|number| start(self, number));
        let shared = std::fs::read_to_string(self.path("cluster.toml")).unwrap_or_default();
        if self.is_from_init || shared.contains("cluster.peers") {
            for node in &self.nodes[1..] {
                let listens = async || TcpStream::connect(node.peer).is_ok();
                until(&format!("node {} listens", node.number), listens).await;
            }
        }
        start(self, 1);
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
        Vec::from_iter(self.numbers().map(|number| self.logged(number))).join("\n")
    }

    /// Kills node `number` with signal 9.
    ///
    /// # Panics
    /// If it does not run.
    pub fn kill(&mut self, number: usize) {
        self.declare_fault(NODE_STOPS);
        drop(self.nodes[number - 1].child.take().expect("the node runs"));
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
        kill(self.pid(number), signal).expect("it is our child");
    }

    /// Stops node `number` with SIGSTOP, and waits until all its threads have stopped.
    ///
    /// # Panics
    /// If it does not run.
    pub fn pause(&self, number: usize) {
        self.signal(number, Signal::SIGSTOP);
        waitpid(self.pid(number), Some(WaitPidFlag::WUNTRACED)).expect("it stops");
    }

    fn pid(&self, number: usize) -> Pid {
        Pid::from_raw(self.process_id(number).cast_signed())
    }

    /// Waits until node `number` has ended by itself.
    ///
    /// # Panics
    /// If it does not, in time.
    pub fn wait_ended(&mut self, number: usize) -> std::process::ExitStatus {
        self.declare_fault(NODE_STOPS);
        let mut child = self.nodes[number - 1].child.take().expect("the node runs");
        block_until(|| child.exited())
    }

    /// Whether node `number` runs.
    pub fn runs(&mut self, number: usize) -> bool {
        let child = self.nodes[number - 1].child.as_mut();
        child.is_some_and(|child| child.exited().is_err())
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

    /// Where other nodes reach node `number`.
    #[must_use]
    pub fn peer_address(&self, number: usize) -> SocketAddr {
        self.node(number).peer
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
        let timeout = match self.node(number).host {
            Some(_) => Duration::from_secs(20),
            None => 4 * PATIENCE,
        };
        ConnectOptions {
            timeout: Some(timeout),
            ..self.options(number, "admin")
        }
    }
}

fn replace_in(file: &Path, old: &str, new: &str) {
    let text = std::fs::read_to_string(file).expect("read the configuration");
    assert!(text.contains(old), "{old:?} is not in:\n{text}");
    std::fs::write(file, text.replace(old, new)).expect("write the configuration");
}

impl Drop for Nodes {
    fn drop(&mut self) {
        // Read first: the nodes that are killed last complain about the others.
        let logs = self.logs();
        for node in &mut self.nodes {
            node.child = None;
        }
        if std::thread::panicking() {
            for node in &self.nodes {
                let log = self.logged(node.number);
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
