//! Three nodes as `ferrymq init --replicas 3` writes them, driven through the command line.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use ferrymq_client::{
    ClientFiles, Connection, ConnectionOptions, Get, Put, RevocationPolicy, Route,
};
use ferrymq_tests::cluster::PATIENCE;
use ferrymq_tests::command_line::{Home, check, json, text};
use ferrymq_tests::warnings::{NODE_STOPS, Warnings};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid;
use serde_json::Value;
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// The ways to lose an active replica. `None` is `ferrymq replica switch`.
pub(crate) const FAULTS: [Option<Signal>; 4] = [
    None,
    Some(Signal::SIGSTOP),
    Some(Signal::SIGTERM),
    Some(Signal::SIGKILL),
];

/// Repeats `attempt` until it succeeds.
pub(crate) async fn eventually<T>(mut attempt: impl AsyncFnMut() -> Result<T, String>) -> T {
    let started = Instant::now();
    loop {
        match attempt().await {
            Ok(value) => return value,
            Err(cause) => assert!(started.elapsed() < PATIENCE, "{cause}"),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Nodes are counted from 0.
pub(crate) struct Site {
    home: Home,
    addresses: Vec<String>,
    nodes: Vec<Child>,
}

impl Site {
    pub(crate) async fn start() -> Self {
        let mut site = Self {
            home: Home::new(),
            addresses: Vec::new(),
            nodes: Vec::new(),
        };
        let init = site
            .home
            .command(&["init", "--replicas=3", "--port=0", "-ojson"])
            .arg(site.path(""))
            .output();
        let layout = json(&check(&init.expect("run init"), 0).0);
        for (index, node) in layout["nodes"]
            .as_array()
            .expect("a list of nodes")
            .iter()
            .enumerate()
        {
            let config = node["config"].as_str().expect("a path");
            let storage = "\n[storage]\nsegment = \"8MiB\"\njournal = \"64MiB\"\n";
            fs::write(
                config,
                fs::read_to_string(config).expect("edit the configuration") + storage,
            )
            .expect("edit the configuration");
            site.addresses
                .push(node["address"].as_str().expect("an address").to_owned());
            site.nodes.push(site.spawn(index));
        }
        site.in_sync().await;
        for (node, name) in ["QM1", "QM2", "QM3"].into_iter().enumerate() {
            // The last of the first-start definitions.
            site.run(
                node,
                &[
                    "mqsc",
                    name,
                    "-e",
                    "DISPLAY CHANNEL(APP.ANY.SVRCONN) CHLTYPE(CLNTCONN)",
                ],
            )
            .await;
        }
        site
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.home.directory.path().join("c").join(name)
    }

    pub(crate) fn url(&self, node: usize) -> String {
        format!("https://{}", self.addresses[node])
    }

    /// The `CONNAME` of all nodes.
    pub(crate) fn connection_name(&self) -> String {
        format!("{})", self.addresses.join("),").replace(':', "("))
    }

    fn spawn(&self, node: usize) -> Child {
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.path(&format!("{node}.log")))
            .expect("open the log");
        let mut serve = self.home.command(&["serve", "--config"]);
        serve.arg(self.path(&format!("node{}/ferrymq.toml", node + 1)));
        serve
            .stdout(log.try_clone().expect("share the log"))
            .stderr(log)
            .spawn()
            .expect("start the node")
    }

    /// Gives a program the certificate of `admin` or `app`.
    pub(crate) fn identify(&self, command: &mut Command, user: &str) {
        command.env("FERRYMQ_CA", self.path("certs/ca.crt"));
        command.env("FERRYMQ_CERT", self.path(&format!("certs/{user}.crt")));
        command.env("FERRYMQ_KEY", self.path(&format!("certs/{user}.key")));
    }

    /// Runs a command as the administrator. An error has its output.
    pub(crate) async fn try_run(&self, node: usize, arguments: &[&str]) -> Result<String, String> {
        let mut command = self.home.command(arguments);
        self.identify(&mut command, "admin");
        command
            .env("FERRYMQ_URL", self.url(node))
            .env("FERRYMQ_CHANNEL", "ADMIN.SVRCONN");
        let output = tokio::process::Command::from(command)
            .output()
            .await
            .expect("run ferrymq");
        if output.status.success() {
            return Ok(text(&output.stdout));
        }
        Err(format!(
            "{arguments:?}: {}{}",
            text(&output.stdout),
            text(&output.stderr)
        ))
    }

    /// Repeats a command, because an election may be in progress.
    pub(crate) async fn run(&self, node: usize, arguments: &[&str]) -> String {
        eventually(async || self.try_run(node, arguments).await).await
    }

    /// Waits until every node sees all nine replicas in sync, and returns the active node of QM1.
    pub(crate) async fn in_sync(&self) -> usize {
        eventually(async || {
            let mut active = Vec::<Value>::new();
            for node in 0..3 {
                let status = json(
                    &self
                        .try_run(
                            node,
                            &["replica", "status", "--wait", "--timeout=20s", "-ojson"],
                        )
                        .await?,
                );
                if status["qmgrs"][2].is_null() {
                    return Err(status.to_string());
                }
                active.push(status["qmgrs"][0]["active"].clone());
            }
            let agreed = (0..3).find(|node| {
                active
                    .iter()
                    .all(|name| *name == format!("node{}", node + 1))
            });
            agreed.ok_or_else(|| format!("the nodes disagree: {active:?}"))
        })
        .await
    }

    pub(crate) fn signal(&mut self, node: usize, signal: Signal) {
        let process = &mut self.nodes[node];
        let pid = Pid::from_raw(process.id().cast_signed());
        kill(pid, signal).expect("signal the node");
        if signal == Signal::SIGSTOP {
            waitpid(pid, Some(WaitPidFlag::WUNTRACED)).expect("the node pauses");
        }
        if matches!(signal, Signal::SIGTERM | Signal::SIGKILL) {
            assert_eq!(
                process.wait().expect("the node exits").success(),
                signal == Signal::SIGTERM
            );
        }
    }

    /// Takes the active replica of QM1 away, and returns its node.
    pub(crate) async fn inject(&mut self, fault: Option<Signal>) -> usize {
        let node = self.in_sync().await;
        eprintln!("{fault:?} at node{}", node + 1);
        match fault {
            Some(signal) => self.signal(node, signal),
            None => drop(
                self.run((node + 1) % 3, &["replica", "switch", "QM1"])
                    .await,
            ),
        }
        node
    }

    /// Resumes or restarts a node.
    pub(crate) fn heal(&mut self, node: usize) {
        match self.nodes[node].try_wait().expect("poll the node") {
            Some(_) => self.nodes[node] = self.spawn(node),
            None => self.signal(node, Signal::SIGCONT),
        }
    }

    /// The options of an application that knows the address of one node only.
    pub(crate) fn options(&self, node: usize, queue_manager: &str) -> ConnectionOptions {
        let mut options =
            ConnectionOptions::new(Route::Url(self.url(node).parse().expect("a URL")));
        options.queue_manager = queue_manager.parse().expect("a name");
        options.channel = Some("APP.SVRCONN".parse().expect("a name"));
        options.in_doubt_timeout = Some(PATIENCE);
        options.tls = Some(ClientFiles {
            certificate_and_key: Some((self.path("certs/app.crt"), self.path("certs/app.key"))),
            authorities: self.path("certs/ca.crt"),
            revocation_lists: Vec::new(),
            revocation: RevocationPolicy::default(),
        });
        options
    }

    pub(crate) async fn connect(&self, node: usize, queue_manager: &str) -> Connection {
        let connect = || Box::pin(Connection::connect(self.options(node, queue_manager)));
        eventually(async || connect().await.map_err(|error| error.to_string())).await
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        let read = |node| fs::read_to_string(self.path(&format!("{node}.log"))).unwrap_or_default();
        let logs = [0, 1, 2].map(read).join("\n");
        for node in &mut self.nodes {
            drop(node.kill().and_then(|()| node.wait()));
        }
        for node in (0..3).filter(|_| std::thread::panicking()) {
            let log = fs::read_to_string(self.path(&format!("{node}.log"))).unwrap_or_default();
            eprintln!(
                "node{}:\n{}",
                node + 1,
                &log[log.floor_char_boundary(log.len().saturating_sub(8000))..]
            );
        }
        let warnings = Warnings::default();
        warnings.expect(NODE_STOPS);
        // A refused certificate; autoconfig and channels that a failover interrupts.
        warnings.expect(&["FMQ9420W", "FMQ9860E", "AMQ9999E"]);
        warnings.check(&logs);
    }
}

/// Numbered messages that travel continuously from one queue to another. Each must arrive once, in order.
pub(crate) struct Flow {
    name: &'static str,
    arrived: watch::Receiver<u64>,
    task: JoinHandle<()>,
}

impl Flow {
    /// Messages that are under way together.
    const WINDOW: u64 = 2;

    pub(crate) fn start(
        (from, source): (&Connection, &'static str),
        (to, target): (&Connection, &'static str),
    ) -> Self {
        let (from, to) = (from.clone(), to.clone());
        let (count, arrived) = watch::channel(0);
        let task = tokio::spawn(async move {
            while !count.is_closed() {
                let first = *count.borrow();
                let numbers = first..first + Self::WINDOW;
                for number in numbers.clone() {
                    from.put(Put::queue(source).text(number.to_string()).persistent())
                        .await
                        .expect("put");
                }
                for number in numbers {
                    let got = Box::pin(to.get(Get::queue(target).wait(PATIENCE)))
                        .await
                        .expect("get");
                    assert_eq!(got.expect(source).data, number.to_string(), "{source}");
                }
                count.send_replace(first + Self::WINDOW);
            }
            assert!(
                Box::pin(to.get(Get::queue(target)))
                    .await
                    .expect("get")
                    .is_none(),
                "{source}"
            );
        });
        Self {
            name: source,
            arrived,
            task,
        }
    }

    /// Waits for messages that are put after this call.
    pub(crate) async fn advance(&mut self) {
        let goal = *self.arrived.borrow() + 2 * Self::WINDOW;
        let arrival = self.arrived.wait_for(|count| *count >= goal);
        drop(
            tokio::time::timeout(PATIENCE, arrival)
                .await
                .expect(self.name)
                .expect(self.name),
        );
    }

    pub(crate) async fn finish(mut self) {
        self.advance().await;
        drop(self.arrived);
        self.task.await.expect("the traffic succeeds");
    }
}
