//! The nodes that `ferrymq init` writes and any number that join later, driven through the command line.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Child, Command, Output};
use std::time::{Duration, Instant};

use ferrymq_tests::cluster::PATIENCE;
use ferrymq_tests::command_line::{Home, check, json};
use ferrymq_tests::warnings::{MEMBERS_CHANGE, NODE_STOPS, Warnings};
use serde_json::Value;

const STORAGE: &str =
    "\n[storage]\nmax_message = \"1MiB\"\nsegment = \"2MiB\"\njournal = \"16MiB\"\n";

/// Repeats `attempt` until it succeeds.
pub(super) fn eventually<T>(mut attempt: impl FnMut() -> Result<T, String>) -> T {
    let started = Instant::now();
    loop {
        match attempt() {
            Ok(value) => return value,
            Err(cause) => assert!(started.elapsed() < PATIENCE, "{cause}"),
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Nodes are counted from 1. Commands go to node 1.
pub(super) struct Site {
    home: Home,
    /// A loopback address of this site alone, so that nobody takes the port of a stopped node.
    host: String,
    url: String,
    nodes: BTreeMap<usize, Child>,
    pub(super) warnings: Warnings,
}

impl Site {
    /// Starts three nodes. `zones` has a letter for each of them, or is empty.
    pub(super) fn start(options: &[&str], zones: &str) -> Self {
        let [a, b, c]: [u8; 3] = rand::random();
        let mut site = Self {
            home: Home::new(),
            host: format!("127.{}.{b}.{}", a | 128, c.clamp(1, 254)),
            url: String::new(),
            nodes: BTreeMap::new(),
            warnings: Warnings::default(),
        };
        site.warnings.expect(&[NODE_STOPS, MEMBERS_CHANGE].concat());
        let hosts = [site.host.as_str(); 3].join(",");
        let mut init = site
            .home
            .command(&["init", "--port=0", "-ojson", "--hosts", &hosts]);
        let written = init.args(options).arg(site.path("")).output();
        let layout = json(&check(&written.expect("run init"), 0).0);
        let address = layout["nodes"][0]["address"].as_str().expect("an address");
        site.url = format!("https://{address}");
        for node in 1..=3 {
            let config = fs::read_to_string(site.config(node)).expect("read the configuration");
            site.configure(node, &config, zones.chars().nth(node - 1));
            site.start_node(node);
        }
        for node in 1..=3 {
            site.wait_ready(node, 1);
        }
        site
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.home.directory.path().join("c").join(name)
    }

    fn config(&self, node: usize) -> PathBuf {
        self.path(&format!("node{node}/ferrymq.toml"))
    }

    fn configure(&self, node: usize, config: &str, zone: Option<char>) {
        let zone = zone.map(|zone| format!("\n[placement]\nzone = \"{zone}\"\n"));
        let mut text = format!("{config}{STORAGE}{}", zone.unwrap_or_default());
        if !text.contains("[replication]") {
            text += "\n[replication]\n";
        }
        // Few spontaneous elections on an overloaded machine.
        let text = text.replace(
            "[replication]",
            "[replication]\nelection_timeout = \"1500ms\"",
        );
        fs::write(self.config(node), text).expect("write the configuration");
    }

    /// Joins and starts a node that has no `node.qmgrs`.
    pub(super) fn add_node(&mut self, node: usize, zone: Option<char>) {
        fs::create_dir_all(self.path(&format!("node{node}"))).expect("create its directory");
        let (host, certs) = (&self.host, self.path("certs").display().to_string());
        self.run(&format!(
            "cert server CN=node{node},OU=Nodes,O=FerryMQ --san {host} --dir {certs} --out {certs}/node{node}"
        ));
        let free = || TcpListener::bind((host.as_str(), 0)).expect("find a port");
        let [mq, peer] = [free(), free()].map(|port| port.local_addr().expect("its address"));
        let config = format!(
            "[node]\nname = \"node{node}\"\ndata_dir = \"data\"\n\
             [listen]\nmq = \"{mq}\"\npeer = \"{peer}\"\n\
             [tls]\ncert = \"{certs}/node{node}.crt\"\nkey = \"{certs}/node{node}.key\"\nca = \"{certs}/ca.crt\"\n\
             [auth]\nadmin_peers = [\"OU=Administrators,O=FerryMQ\"]\n"
        );
        self.configure(node, &config, zone);
        let config = self.config(node);
        self.run(&format!(
            "cluster join --unattended --config {}",
            config.display()
        ));
        self.restart(node);
    }

    fn start_node(&mut self, node: usize) {
        let log = self.path(&format!("{node}.log"));
        let log = File::options().create(true).append(true).open(log);
        let log = log.expect("open the log");
        let mut serve = self.home.command(&["serve", "--config"]);
        serve.arg(self.config(node));
        serve
            .stdout(log.try_clone().expect("share the log"))
            .stderr(log);
        self.nodes
            .insert(node, serve.spawn().expect("start the node"));
    }

    pub(super) fn log(&self, node: usize) -> String {
        fs::read_to_string(self.path(&format!("{node}.log"))).unwrap_or_default()
    }

    fn starts(&self, node: usize) -> usize {
        self.log(node).matches("FMQ9043I").count()
    }

    fn wait_ready(&self, node: usize, starts: usize) {
        eventually(|| {
            (self.starts(node) >= starts)
                .then_some(())
                .ok_or(format!("node{node} is not ready"))
        });
    }

    pub(super) fn kill(&mut self, node: usize) {
        if let Some(mut process) = self.nodes.remove(&node) {
            process
                .kill()
                .and_then(|()| process.wait())
                .expect("kill the node");
        }
    }

    /// Kills a node if it runs, starts it, and waits until it is ready.
    pub(super) fn restart(&mut self, node: usize) {
        self.kill(node);
        let starts = self.starts(node);
        self.start_node(node);
        self.wait_ready(node, starts + 1);
    }

    /// A command of the administrator, not yet started.
    pub(super) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = self.home.command(arguments);
        command.env("FERRYMQ_URL", &self.url);
        command.env("FERRYMQ_CHANNEL", "ADMIN.SVRCONN");
        command.env("FERRYMQ_CA", self.path("certs/ca.crt"));
        command.env("FERRYMQ_CERT", self.path("certs/admin.crt"));
        command.env("FERRYMQ_KEY", self.path("certs/admin.key"));
        command
    }

    /// Runs a command line whose arguments have no blanks.
    pub(super) fn output(&self, line: &str) -> Output {
        eprintln!("$ ferrymq {line}");
        let mut command = self.command(&Vec::from_iter(line.split(' ')));
        command.output().expect("run ferrymq")
    }

    pub(super) fn run(&self, line: &str) -> String {
        check(&self.output(line), 0).0
    }

    /// Checks that a command exits with `code`, and that its error has each of `parts`.
    pub(super) fn refuse(&self, line: &str, code: i32, parts: &[&str]) {
        let (_, error) = check(&self.output(line), code);
        for part in parts {
            assert!(error.contains(part), "{part}: {error}");
        }
    }

    pub(super) fn mqsc(&self, queue_manager: &str, command: &str) -> String {
        let output = self
            .command(&["mqsc", queue_manager, "-e", command])
            .output();
        check(&output.expect("run ferrymq"), 0).0
    }

    /// The entry of `qmgr list` for a queue manager or a node; null if there is none.
    pub(super) fn listed(&self, name: &str) -> Value {
        let list = json(&self.run("qmgr list -ojson"));
        let all = ["qmgrs", "nodes"].map(|key| list[key].as_array().expect("a list"));
        let mut all = all.into_iter().flatten();
        let found = all.find(|entry| entry["qmgr"] == name || entry["node"] == name);
        found.cloned().unwrap_or_default()
    }

    /// Waits until a queue has this depth. Its queue manager may be failing over.
    pub(super) fn wait_depth(&self, queue_manager: &str, queue: &str, depth: usize) {
        let display = format!("DISPLAY QLOCAL({queue}) CURDEPTH");
        eventually(|| {
            let output = self
                .command(&["mqsc", queue_manager, "-e", &display])
                .output();
            let shown = format!("{:?}", output.expect("run ferrymq"));
            shown
                .contains(&format!("CURDEPTH({depth})"))
                .then_some(())
                .ok_or(shown)
        });
    }

    pub(super) fn has_store(&self, node: usize, queue_manager: &str) -> bool {
        self.path(&format!("node{node}/data/qmgrs/{queue_manager}"))
            .exists()
    }

    pub(super) fn wait_no_store(&self, node: usize, queue_manager: &str) {
        let left = || format!("node{node} still has a store of {queue_manager}");
        eventually(|| {
            (!self.has_store(node, queue_manager))
                .then_some(())
                .ok_or_else(left)
        });
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        let logs = Vec::from_iter((1..=5).map(|node| self.log(node)));
        for node in self.nodes.values_mut() {
            drop(node.kill().and_then(|()| node.wait()));
        }
        for (node, log) in (1..).zip(&logs).filter(|_| std::thread::panicking()) {
            let tail = log.floor_char_boundary(log.len().saturating_sub(6000));
            eprintln!("node{node}:\n{}", &log[tail..]);
        }
        self.warnings.check(&logs.join("\n"));
    }
}
