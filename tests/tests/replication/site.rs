//! Three nodes as `ferrymq init --replicas 3` writes them, driven through the command line.

use std::process::Command;

use ferrymq_client::{Connection, ConnectionOptions, Get, Put, Route};
use ferrymq_tests::cluster::{Nodes, PATIENCE};
use ferrymq_tests::command_line::{json, text};
use ferrymq_tests::wait::eventually;
use nix::sys::signal::Signal;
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

/// Its methods count nodes from 0.
pub(crate) struct Site {
    pub(crate) nodes: Nodes,
}

impl Site {
    pub(crate) async fn start() -> Self {
        let mut nodes = Nodes::init(&["--replicas=3"]).await.with_elections();
        // A refused certificate; autoconfig and channels that a failover interrupts.
        nodes.expect_logged(&["FMQ9420W", "FMQ9105W", "AMQ9999E"]);
        for number in nodes.numbers() {
            nodes.configure(number, "storage", "segment = '8MiB'\njournal = '64MiB'");
            nodes.configure(number, "replication", "election_timeout = '1s'");
        }
        nodes.start_each(Nodes::start).await;
        let site = Self { nodes };
        site.in_sync().await;
        for (node, name) in ["QM1", "QM2", "QM3"].into_iter().enumerate() {
            // The last of the first-start definitions.
            let display = "DISPLAY CHANNEL(APP.ANY.SVRCONN) CHLTYPE(CLNTCONN)";
            site.run(node, &["mqsc", name, "-e", display]).await;
        }
        site
    }

    /// The `CONNAME` of all nodes.
    pub(crate) fn connection_name(&self) -> String {
        [1, 2, 3].map(|n| self.nodes.connection_name(n)).join(",")
    }

    /// Gives a program the certificate of `admin` or `app`.
    pub(crate) fn identify(&self, command: &mut Command, user: &str) {
        command.env("FERRYMQ_CA", self.nodes.path("certs/ca.crt"));
        command.env(
            "FERRYMQ_CERT",
            self.nodes.path(&format!("certs/{user}.crt")),
        );
        command.env("FERRYMQ_KEY", self.nodes.path(&format!("certs/{user}.key")));
    }

    /// Runs a command as the administrator. An error has its output.
    pub(crate) async fn try_run(&self, node: usize, arguments: &[&str]) -> Result<String, String> {
        let command = self.nodes.command(node + 1, arguments);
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

    /// Takes the active replica of QM1 away, and returns its node.
    pub(crate) async fn inject(&mut self, fault: Option<Signal>) -> usize {
        let node = self.in_sync().await;
        eprintln!("{fault:?} at node{}", node + 1);
        match fault {
            Some(Signal::SIGSTOP) => self.nodes.pause(node + 1),
            Some(Signal::SIGTERM) => self.nodes.terminate(node + 1),
            Some(_) => self.nodes.kill(node + 1),
            None => drop(
                self.run((node + 1) % 3, &["replica", "switch", "QM1"])
                    .await,
            ),
        }
        node
    }

    /// Resumes or restarts a node.
    pub(crate) fn heal(&mut self, node: usize) {
        if self.nodes.runs(node + 1) {
            self.nodes.signal(node + 1, Signal::SIGCONT);
        } else {
            self.nodes.start(node + 1);
        }
    }

    /// The options of an application that knows the address of one node only.
    pub(crate) fn options(&self, node: usize, queue_manager: &str) -> ConnectionOptions {
        let mut options =
            ConnectionOptions::new(Route::Url(self.nodes.url(node + 1).parse().expect("a URL")));
        options.queue_manager = queue_manager.parse().expect("a name");
        options.channel = Some("APP.SVRCONN".parse().expect("a name"));
        options.in_doubt_timeout = Some(PATIENCE);
        options.tls = self.nodes.application(1).tls;
        options
    }

    pub(crate) async fn connect(&self, node: usize, queue_manager: &str) -> Connection {
        let connect = || Box::pin(Connection::connect(self.options(node, queue_manager)));
        eventually(async || connect().await.map_err(|error| error.to_string())).await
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
