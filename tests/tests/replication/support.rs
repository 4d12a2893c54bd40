//! Three nodes with `QM1` replicated on all of them. A busy machine can cause an election at any time, so every helper looks for
//! the active replica and repeats what a failover interrupts.

use std::fs;
use std::ops::Range;
use std::time::{Duration, Instant};

use ferrymq_client::{Client, ClientError, wire};
use ferrymq_proto::admin_v1::ReplicaSet;
use ferrymq_tests::cluster::{Nodes, PATIENCE};
use ferrymq_tests::command_line::check;
use ferrymq_tests::slow_disk::SlowDisks;
use ferrymq_tests::traffic::put_to;
use nix::sys::signal::Signal;
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid;

/// What a call may fail with while the active replica changes.
const FAILOVER_REASONS: [u32; 8] = [2009, 2059, 2161, 2162, 2538, 2543, 9002, 9007];

pub(crate) fn is_failover(error: &ClientError) -> bool {
    FAILOVER_REASONS.contains(&error.reason().get())
}

/// Repeats `attempt` until it succeeds.
pub(crate) async fn eventually<T>(mut attempt: impl AsyncFnMut() -> Result<T, String>) -> T {
    let start = Instant::now();
    loop {
        match attempt().await {
            Ok(value) => return value,
            Err(state) => assert!(start.elapsed() < PATIENCE, "timed out: {state}"),
        }
        tokio::time::sleep(Duration::from_millis(25)).await;
    }
}

/// A put of message `number` with a token, so that repeating it has no effect.
pub(crate) fn numbered(queue: &str, number: u32) -> wire::PutRequest {
    wire::PutRequest {
        unit_of_work_id: format!("{queue:>8.8}{number:08}").into(),
        ..put_to(queue, format!("message {number}"))
    }
}

pub(crate) fn number_of(message: &wire::Message) -> u32 {
    let text = String::from_utf8_lossy(&message.data);
    text.trim_start_matches("message ")
        .parse()
        .expect("a number")
}

pub(crate) struct Group {
    pub(crate) nodes: Nodes,
    /// The nodes that run and are not paused.
    up: Vec<usize>,
}

impl Group {
    /// `QM1` with queue `Q`, replicated through `replication.nodes`.
    pub(crate) async fn start() -> Self {
        Self::start_with(Nodes::prepare(3, true).await, Nodes::start).await
    }

    /// As [`Group::start`], on disks that the test can slow down.
    pub(crate) async fn start_on_slow_disks(election_timeout: &str) -> (Self, SlowDisks) {
        let (nodes, disks) = (Nodes::prepare(3, true).await, SlowDisks::build());
        let setting = format!("election_timeout = '{election_timeout}'");
        let start = |nodes: &mut Nodes, number: usize| {
            nodes.configure(number, "replication", &setting);
            disks.start(nodes, number);
        };
        let group = Self::start_with(nodes, start).await;
        (group, disks)
    }

    /// As [`Group::start`], with three prepared nodes that `start` starts.
    pub(crate) async fn start_with(mut nodes: Nodes, start: impl Fn(&mut Nodes, usize)) -> Self {
        for number in 1..=3 {
            configure_replica(&nodes, number);
            start(&mut nodes, number);
        }
        let up = vec![1, 2, 3];
        let group = Self { nodes, up }.with_objects().await;
        group.in_sync().await;
        group
    }

    /// Starts the nodes as they are configured, and defines `Q` and the channel of applications on `QM1`.
    pub(crate) async fn start_on(nodes: Nodes, numbers: &[usize]) -> Self {
        let mut group = Self {
            nodes,
            up: Vec::new(),
        };
        for number in numbers {
            group.restart(*number);
        }
        group.with_objects().await
    }

    async fn with_objects(self) -> Self {
        self.mqsc("DEFINE QLOCAL(Q) REPLACE").await;
        self.mqsc("DEFINE CHANNEL(APP.SVRCONN) CHLTYPE(SVRCONN) REPLACE SSLCIPH(ANY_TLS12_OR_HIGHER) SSLPEER('OU=Applications,O=FerryMQ')").await;
        self
    }

    pub(crate) fn restart(&mut self, number: usize) {
        self.nodes.start(number);
        self.up.push(number);
    }

    pub(crate) fn kill(&mut self, number: usize) {
        self.nodes.kill(number);
        self.up.retain(|n| *n != number);
    }

    pub(crate) fn terminate(&mut self, number: usize) {
        self.nodes.terminate(number);
        self.up.retain(|n| *n != number);
    }

    pub(crate) fn pause(&mut self, number: usize) {
        self.nodes.signal(number, Signal::SIGSTOP);
        let pid = Pid::from_raw(self.nodes.process_id(number).cast_signed());
        waitpid(pid, Some(WaitPidFlag::WUNTRACED)).expect("it stops");
        self.up.retain(|n| *n != number);
    }

    pub(crate) fn resume(&mut self, number: usize) {
        self.nodes.signal(number, Signal::SIGCONT);
        self.up.push(number);
    }

    /// The nodes that are up, except `number`.
    pub(crate) fn others(&self, number: usize) -> Vec<usize> {
        self.up.iter().copied().filter(|n| *n != number).collect()
    }

    pub(crate) fn log(&self, number: usize) -> String {
        fs::read_to_string(self.nodes.log(number)).expect("read the log")
    }

    pub(crate) async fn wait_logged(&self, number: usize, id: &str) {
        eventually(async || {
            self.log(number)
                .find(id)
                .ok_or_else(|| format!("no {id} on node {number}"))
        })
        .await;
    }

    /// An application's connection to `QM1` on one node, whatever its role.
    pub(crate) async fn client(&self, number: usize) -> Client {
        let options = self.nodes.application(number);
        let client =
            eventually(async || Client::connect(&options).await.map_err(|e| e.to_string())).await;
        client.with_queue_manager("QM1")
    }

    /// The node that serves `QM1`, and a connection to it.
    pub(crate) async fn active(&self) -> (usize, Client) {
        eventually(async || {
            let mut refusals = String::new();
            for number in &self.up {
                let client = self.client(*number).await;
                match client.handshake().await {
                    Ok(_) => return Ok((*number, client)),
                    Err(error) => refusals += &format!("\nnode {number}: {error}"),
                }
            }
            Err(refusals)
        })
        .await
    }

    /// The result of the first call that no failover interrupts.
    pub(crate) async fn call<T>(
        &self,
        call: impl AsyncFn(&Client) -> Result<T, ClientError>,
    ) -> Result<T, ClientError> {
        eventually(async || match call(&self.active().await.1).await {
            Err(error) if is_failover(&error) => Err(error.to_string()),
            result => Ok(result),
        })
        .await
    }

    pub(crate) async fn put_all(&self, queue: &str, numbers: Range<u32>) {
        let put = async |client: &Client| {
            for number in numbers.clone() {
                client.put(numbered(queue, number)).await?;
            }
            Ok(())
        };
        self.call(put).await.expect("put");
    }

    pub(crate) async fn browse(&self, queue: &str) -> Vec<wire::Message> {
        let browse = async |client: &Client| {
            let request = wire::BrowseRequest {
                queue: queue.to_owned(),
                ..Default::default()
            };
            let (mut stream, mut messages) = (client.browse(request).await?, Vec::new());
            while let Some(response) = stream.next().await? {
                messages.extend(response.message);
            }
            Ok(messages)
        };
        self.call(browse).await.expect("browse")
    }

    /// The numbers of the messages on a queue, in order.
    pub(crate) async fn numbers(&self, queue: &str) -> Vec<u32> {
        self.browse(queue).await.iter().map(number_of).collect()
    }

    /// Repeats a command on `QM1` until it succeeds. The last node that came up passes it on if it is not the active one.
    pub(crate) async fn mqsc(&self, command: &str) -> String {
        self.mqsc_on(*self.up.last().expect("a node is up"), command)
            .await
    }

    pub(crate) async fn mqsc_on(&self, on: usize, command: &str) -> String {
        eventually(async || self.nodes.mqsc(on, 1, command).await).await
    }

    /// Runs a command line that must succeed.
    #[track_caller]
    pub(crate) fn run(&self, on: usize, line: &str) -> String {
        check(&self.nodes.run(on, &Vec::from_iter(line.split(' '))), 0).0
    }

    /// The output of a command line, or its error text.
    pub(crate) fn try_run(&self, on: usize, line: &str) -> Result<String, String> {
        let output = self.nodes.run(on, &Vec::from_iter(line.split(' ')));
        if output.status.success() {
            Ok(String::from_utf8_lossy(&output.stdout).into_owned())
        } else {
            Err(String::from_utf8_lossy(&output.stderr).into_owned())
        }
    }

    /// Makes node `number` the active one, and connects to it.
    pub(crate) async fn switch_to(&self, number: usize) -> Client {
        eventually(async || {
            self.try_run(number, &format!("replica switch QM1 --to n{number}"))?;
            match self.active().await {
                (active, client) if active == number => Ok(client),
                (active, _) => Err(format!("node {active} is active")),
            }
        })
        .await
    }

    async fn replica_set(&self, on: usize) -> Result<Option<ReplicaSet>, ClientError> {
        let client = Client::connect(&self.nodes.administrator(on)).await?;
        Ok(client.replication().list("QM1").await?.pop())
    }

    /// Waits until every node says that exactly the replicas of `REPLICAS` vote and are in sync.
    pub(crate) async fn in_sync(&self) {
        let is_whole = |set: &ReplicaSet| {
            set.quorum
                && set.settled
                && set.replicas.len() == set.configured_nodes.len()
                && set.replicas.iter().all(|r| r.in_sync)
        };
        for number in &self.up {
            eventually(async || match self.replica_set(*number).await {
                Ok(Some(set)) if is_whole(&set) => Ok(()),
                other => Err(format!("node {number}: {other:?}")),
            })
            .await;
        }
    }
}

/// Replaces text in the configuration of a node.
pub(crate) fn reconfigure(nodes: &Nodes, number: usize, old: &str, new: &str) {
    let path = nodes.log(number).with_extension("toml");
    let text = fs::read_to_string(&path).expect("read the configuration");
    assert!(text.contains(old), "{text}");
    fs::write(path, text.replace(old, new)).expect("write the configuration");
}

/// Makes `QM1`, replicated on three nodes, the only queue manager of a node.
pub(crate) fn configure_replica(nodes: &Nodes, number: usize) {
    let new = "qmgrs = ['QM1']\n[replication]\nnodes = ['n1', 'n2', 'n3']";
    reconfigure(nodes, number, &format!("qmgrs = [\"QM{number}\"]"), new);
}
