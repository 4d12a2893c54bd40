//! A cluster as `ferrymq init` writes it, with any names. Several can run in one test.
#![allow(clippy::unwrap_used, reason = "helpers of tests fail as tests do")]

use std::fs::{self, File};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Output};

use ferrymq_client::{Client, ConnectOptions};
use ferrymq_tests::cluster::{PATIENCE, private_address};
use ferrymq_tests::command_line::{Home, check, json};
use ferrymq_tests::wait::{block_until, require};
use ferrymq_tests::warnings::{NODE_STOPS, Warnings};
use ferrymq_tls::{ClientFiles, RevocationPolicy};
use ferrymq_types::ChannelName;

/// From a node's client port to its peer port.
const PEER_OFFSET: u16 = 8000;

/// Nodes are counted from 1.
pub(super) struct Installation {
    home: Home,
    directory: PathBuf,
    nodes: Vec<(String, SocketAddr)>,
    processes: Vec<Child>,
    warnings: Warnings,
}

impl Installation {
    /// Runs `ferrymq init DIR --open ...` with local addresses for `count` nodes.
    pub(super) fn create(command: &str, count: usize) -> Self {
        let home = Home::new();
        let addresses: Vec<_> = (0..count).map(|_| private_address()).collect();
        let hosts = vec![addresses[0].ip().to_string(); count].join(",");
        let line = format!(
            "{command} --open --hosts={hosts} --port={} -ojson",
            addresses[0].port()
        );
        let words: Vec<_> = line.split_whitespace().skip(1).collect();
        let output = home.command(&words).current_dir(&home.directory).output();
        let written = json(&check(&output.unwrap(), 0).0);
        let nodes = written["nodes"].as_array().unwrap().iter().map(|node| {
            let text = |key: &str| node[key].as_str().unwrap().to_owned();
            (text("qmgr"), text("address").parse().unwrap())
        });
        let this = Self {
            directory: home.directory.path().join(words[1]),
            home,
            nodes: nodes.collect(),
            processes: Vec::new(),
            warnings: Warnings::default(),
        };
        // A small journal is quick to create, and a busy machine must not cause elections.
        let small = "[storage]\nsegment = '8MiB'\njournal = '64MiB'";
        let tuned = "[cluster]\nelection_timeout = '10s'\nheartbeat = '300ms'";
        for node in 1..=count {
            this.configure(node, |text| {
                text.replace("[storage]", small).replace("[cluster]", tuned)
            });
        }
        this
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    pub(super) fn name(&self, node: usize) -> &str {
        &self.nodes[node - 1].0
    }

    pub(super) fn address(&self, node: usize) -> SocketAddr {
        self.nodes[node - 1].1
    }

    pub(super) fn configure(&self, node: usize, change: impl FnOnce(String) -> String) {
        let path = self.path(&format!("node{node}/ferrymq.toml"));
        fs::write(&path, change(fs::read_to_string(&path).unwrap())).unwrap();
    }

    pub(super) fn expect_logged(&self, patterns: &[&str]) {
        self.warnings.expect(patterns);
    }

    pub(super) fn logged(&self, node: usize) -> String {
        fs::read_to_string(self.path(&format!("{node}.log"))).unwrap_or_default()
    }

    /// Starts all nodes. The first is last: it would lose an election timeout if nobody listened.
    pub(super) fn start(&mut self) {
        let starts = |this: &Self, node| this.logged(node).matches("FMQ9043I").count();
        let before = starts(self, 1);
        for node in (1..=self.nodes.len()).rev() {
            let log = self.path(&format!("{node}.log"));
            let log = File::options().create(true).append(true).open(log).unwrap();
            let mut serve = self.home.command(&["serve", "--config"]);
            serve.arg(self.path(&format!("node{node}/ferrymq.toml")));
            serve.envs([ferrymq_tests::cluster::network_threads(node)]);
            serve.stdout(log.try_clone().unwrap()).stderr(log);
            self.processes.push(serve.spawn().unwrap());
            let address = self.address(node);
            let peer = (address.ip(), address.port() + PEER_OFFSET);
            block_until(|| require(TcpStream::connect(peer).is_ok(), "no peer listener"));
        }
        for node in 1..=self.nodes.len() {
            block_until(|| require(starts(self, node) > before, "a node is not ready"));
        }
    }

    pub(super) fn kill(&mut self) {
        self.expect_logged(NODE_STOPS);
        for mut process in self.processes.drain(..) {
            process.kill().unwrap();
            process.wait().unwrap();
        }
    }

    /// Runs a command with the variables of `admin.env` or `app.env`.
    pub(super) fn run_as(&self, user: &str, arguments: &[&str]) -> Output {
        let script = fs::read_to_string(self.path(&format!("{user}.env"))).unwrap();
        let variables = script.lines().filter_map(|line| {
            let (name, value) = line.strip_prefix("export ")?.split_once('=')?;
            Some((name, value.trim_matches('\'')))
        });
        let mut command = self.home.command(arguments);
        command
            .envs(variables)
            .current_dir(&self.directory)
            .output()
            .unwrap()
    }

    #[track_caller]
    pub(super) fn admin(&self, line: &str) -> String {
        check(&self.run_as("admin", &Vec::from_iter(line.split(' '))), 0).0
    }

    #[track_caller]
    pub(super) fn app(&self, line: &str) -> String {
        check(&self.run_as("app", &Vec::from_iter(line.split(' '))), 0).0
    }

    #[track_caller]
    pub(super) fn mqsc(&self, node: usize, script: &str) -> String {
        fs::write(self.path("script.mqsc"), script).unwrap();
        self.admin(&format!("mqsc {} -f script.mqsc", self.name(node)))
    }

    pub(super) fn wait_depth(&self, node: usize, queue: &str, depth: usize) {
        block_until(|| {
            let shown = self.mqsc(node, &format!("DISPLAY QLOCAL({queue}) CURDEPTH"));
            let state = format!("{}: {depth} expected: {shown}", self.name(node));
            require(shown.contains(&format!("CURDEPTH({depth})")), state)
        });
    }

    /// An application's connection to the first node.
    pub(super) async fn client(&self) -> Client {
        self.client_as("app").await
    }

    /// The same with the certificate `app` or `admin`.
    pub(super) async fn client_as(&self, user: &str) -> Client {
        let file = |kind| self.path(&format!("certs/{user}.{kind}"));
        let options = ConnectOptions {
            tls: Some(ClientFiles {
                certificate_and_key: Some((file("crt"), file("key"))),
                authorities: self.path("certs/ca.crt"),
                revocation_lists: Vec::new(),
                revocation: RevocationPolicy::default(),
            }),
            channel: Some(ChannelName::new(&format!("{}.SVRCONN", user.to_uppercase())).unwrap()),
            timeout: Some(4 * PATIENCE),
            ..ConnectOptions::new(format!("https://{}", self.address(1)).parse().unwrap())
        };
        Client::connect(&options).await.unwrap()
    }
}

impl Drop for Installation {
    fn drop(&mut self) {
        let logs: String = (1..=self.nodes.len()).map(|n| self.logged(n)).collect();
        let unexpected = self.warnings.unexpected(&logs);
        self.kill();
        if std::thread::panicking() {
            eprintln!("{logs}");
        } else {
            assert!(unexpected.is_empty(), "{unexpected:#?}");
        }
    }
}
