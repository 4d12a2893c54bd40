//! Three nodes with `QM1` replicated on all of them. The helpers repeat a call only after a fault, and the test fails if the queue
//! manager was taken over more often than its faults explain.

use std::cell::Cell;
use std::fs;
use std::ops::Range;
use std::process::Output;

use ferrymq_client::{Client, ClientError, wire};
use ferrymq_operations::Operations as _;
use ferrymq_proto::admin_v1::ReplicaSet;
use ferrymq_tests::cluster::{APPLICATION_CHANNEL, Nodes};
use ferrymq_tests::command_line::{check, json, text};
use ferrymq_tests::slow_disk::SlowDisks;
use ferrymq_tests::traffic::{browse_of, put_to};
use ferrymq_tests::wait::eventually;
use ferrymq_tests::warnings::{NODE_STOPS, REPLICA_REBUILT};
use nix::sys::signal::Signal;

/// What a call may fail with while the active replica changes.
const FAILOVER_REASONS: [u32; 8] = [2009, 2059, 2161, 2162, 2538, 2543, 9002, 9007];

/// An election timeout that no busy machine reaches. Only a handover changes the active replica.
pub(crate) const STEADY: &str = "10s";

/// A short election timeout, for tests that wait for an election. A forced recovery does.
pub(crate) const QUICK: &str = "1s";

/// A replica has taken over, in a new epoch.
const TOOK_OVER: &str = "FMQ9850I";

/// The active replica has lost its majority, or has handed over because its disk is slow.
const GAVE_UP: [&str; 2] = ["FMQ9851W", "FMQ9862W"];

pub(crate) fn is_failover(error: &ClientError) -> bool {
    FAILOVER_REASONS.contains(&error.reason().get())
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
    /// Whether the election timeout is [`STEADY`]. With a shorter one, a stall of the machine is a fault too.
    is_steady: bool,
    /// The takeovers that the start and the test's faults explain.
    takeovers: Cell<usize>,
}

impl Group {
    /// `QM1` with queue `Q`, replicated through `replication.nodes`. No election is expected.
    pub(crate) async fn start() -> Self {
        Self::start_with(Nodes::prepare(3, true).await, STEADY, Nodes::start).await
    }

    /// As [`Group::start`], for a test that waits for an election.
    pub(crate) async fn start_for_elections() -> Self {
        Self::start_with(Nodes::prepare(3, true).await, QUICK, Nodes::start).await
    }

    /// As [`Group::start`], on disks that the test can slow down.
    pub(crate) async fn start_on_slow_disks(election_timeout: &str) -> (Self, SlowDisks) {
        let (nodes, disks) = (Nodes::prepare(3, true).await, SlowDisks::build());
        let start = |nodes: &mut Nodes, number: usize| disks.start(nodes, number);
        let group = Self::start_with(nodes, election_timeout, start).await;
        (group, disks)
    }

    /// As [`Group::start`], with three prepared nodes that `start` starts.
    pub(crate) async fn start_with(
        nodes: Nodes,
        election_timeout: &str,
        start: impl Fn(&mut Nodes, usize),
    ) -> Self {
        let mut nodes = nodes.with_elections();
        let setting = format!("election_timeout = '{election_timeout}'");
        for number in 1..=3 {
            configure_replica(&nodes, number);
            nodes.configure(number, "replication", &setting);
        }
        nodes.start_each(start).await;
        let group = Self::of(nodes, &[1, 2, 3], election_timeout);
        group.in_sync().await;
        group.with_objects().await
    }

    /// Starts the nodes, each with a single copy of its queue manager, and defines `Q` and the channel of applications on `QM1`.
    pub(crate) async fn start_on(nodes: Nodes) -> Self {
        let mut nodes = nodes.with_elections();
        let setting = format!("election_timeout = '{STEADY}'");
        let numbers = Vec::from_iter(nodes.numbers());
        for number in &numbers {
            nodes.configure(*number, "replication", &setting);
        }
        nodes.start_each(Nodes::start).await;
        Self::of(nodes, &numbers, STEADY).with_objects().await
    }

    /// The nodes `up`, which have been started.
    pub(crate) fn of(nodes: Nodes, up: &[usize], election_timeout: &str) -> Self {
        if election_timeout != STEADY {
            // After a stall, the engine stops as its node would.
            nodes.expect_logged(NODE_STOPS);
        }
        Self {
            nodes,
            up: up.to_vec(),
            is_steady: election_timeout == STEADY,
            takeovers: Cell::new(1),
        }
    }

    /// Waits until every node knows where `QM1` runs, and defines `Q` and the channel of applications.
    pub(crate) async fn with_objects(self) -> Self {
        for number in &self.up {
            eventually(async || self.nodes.mqsc(*number, 1, "PING QMGR").await).await;
        }
        self.mqsc("DEFINE QLOCAL(Q) REPLACE").await;
        self.mqsc(APPLICATION_CHANNEL).await;
        self
    }

    /// Declares a fault or a planned change: how many takeovers it explains, and what the nodes may log.
    pub(crate) fn declare_fault(&self, takeovers: usize, lines: &[&str]) {
        // An engine that hands over stops as its node would.
        self.nodes.declare_fault(&[NODE_STOPS, lines].concat());
        self.takeovers.update(|explained| explained + takeovers);
    }

    /// Losing a node explains a takeover only if it was the active one.
    fn lose(&mut self, number: usize) {
        self.up.retain(|n| *n != number);
        let logs = self.nodes.logs();
        let is_takeover = |line: &&str| line.contains(TOOK_OVER) && line.ends_with('}');
        let takeovers = logs.lines().filter(is_takeover).map(json);
        let latest = takeovers.max_by_key(|line| line["ts"].to_string());
        let was_active = latest.is_some_and(|line| line["node"] == format!("n{number}"));
        self.declare_fault(usize::from(was_active), &[]);
    }

    /// How often the active replica gave up for a reason that a stall of the machine can cause.
    fn stalls(&self, logs: &str) -> usize {
        let count = |id: &&str| logs.matches(id).count();
        let possible = GAVE_UP.iter().filter(|_| !self.is_steady);
        possible.map(count).sum()
    }

    /// Repeats `attempt` until it succeeds, if there was a fault. Otherwise its first failure fails the test.
    pub(crate) async fn after_faults<T>(
        &self,
        mut attempt: impl AsyncFnMut() -> Result<T, String>,
    ) -> T {
        let error = match attempt().await {
            Ok(value) => return value,
            Err(error) => error,
        };
        if !self.nodes.has_fault() {
            let unexplained = format!("no fault explains this: {error}");
            assert!(!self.is_steady, "{unexplained}");
            // The log may be behind the answer.
            eventually(async || match self.stalls(&self.nodes.logs()) {
                0 => Err(unexplained.clone()),
                _ => Ok(()),
            })
            .await;
        }
        eventually(attempt).await
    }

    pub(crate) fn restart(&mut self, number: usize) {
        self.nodes.start(number);
        self.up.push(number);
    }

    pub(crate) fn kill(&mut self, number: usize) {
        self.nodes.kill(number);
        self.lose(number);
    }

    pub(crate) fn terminate(&mut self, number: usize) {
        // Its successor may have taken over by the time it has ended.
        self.lose(number);
        self.nodes.terminate(number);
    }

    pub(crate) fn pause(&mut self, number: usize) {
        self.nodes.pause(number);
        self.lose(number);
    }

    pub(crate) fn resume(&mut self, number: usize) {
        self.nodes.signal(number, Signal::SIGCONT);
        self.up.push(number);
    }

    /// The nodes that are up, except `number`.
    pub(crate) fn others(&self, number: usize) -> Vec<usize> {
        self.up.iter().copied().filter(|n| *n != number).collect()
    }

    /// An application's connection to `QM1` on one node, whatever its role. It is not relayed.
    pub(crate) async fn client(&self, number: usize) -> Client {
        let options = self.nodes.application(number);
        let connect = async || Client::connect(&options).await.map_err(|e| e.to_string());
        self.after_faults(connect)
            .await
            .with_queue_manager("QM1")
            .with_redirect(true)
    }

    /// The node that serves `QM1`, and a connection to it.
    pub(crate) async fn active(&self) -> (usize, Client) {
        self.after_faults(async || {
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
        self.after_faults(async || match call(&self.active().await.1).await {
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
            let request = browse_of(queue);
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

    /// Runs a command that must succeed on `QM1`. The last node that came up passes it on if it is not the active one.
    pub(crate) async fn mqsc(&self, command: &str) -> String {
        self.mqsc_on(*self.up.last().expect("a node is up"), command)
            .await
    }

    pub(crate) async fn mqsc_on(&self, on: usize, command: &str) -> String {
        self.after_faults(async || self.nodes.mqsc(on, 1, command).await)
            .await
    }

    /// Runs a command line. One that has moved the queue manager, or has begun to, explains a takeover.
    pub(crate) fn output(&self, on: usize, line: &str) -> Output {
        let output = self.nodes.run_line(on, line);
        let has_moved = output.status.success() || !is_refusal(&text(&output.stderr));
        if line.starts_with("replica switch") {
            self.declare_fault(usize::from(has_moved), &[]);
        } else if line.starts_with("replica recover") {
            self.declare_fault(usize::from(has_moved), REPLICA_REBUILT);
            self.nodes.expect_logged(&["FMQ9856W"]);
        }
        output
    }

    /// Runs a command line that must succeed.
    #[track_caller]
    pub(crate) fn run(&self, on: usize, line: &str) -> String {
        check(&self.output(on, line), 0).0
    }

    /// The output of a command line, or its error text.
    pub(crate) fn try_run(&self, on: usize, line: &str) -> Result<String, String> {
        let output = self.output(on, line);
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
        Ok(client.admin().replica_sets("QM1").await?.pop())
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

impl Drop for Group {
    fn drop(&mut self) {
        let logs = self.nodes.logs();
        let takeovers = Vec::from_iter(logs.lines().filter(|line| line.contains(TOOK_OVER)));
        let explained = self.takeovers.get() + self.stalls(&logs);
        assert!(
            takeovers.len() <= explained || std::thread::panicking(),
            "the faults explain {explained} epochs, but there were more:\n{}",
            takeovers.join("\n")
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[should_panic(expected = "the faults explain 1 epochs")]
async fn a_takeover_that_no_fault_explains_fails_the_test() {
    let group = Group::start_on(Nodes::prepare(1, false).await).await;
    let log = fs::File::options().append(true).open(group.nodes.log(1));
    let lines = format!("{TOOK_OVER}\n").repeat(2);
    std::io::Write::write_all(&mut log.unwrap(), lines.as_bytes()).unwrap();
}

/// Whether a switch or a recovery failed before it changed anything.
fn is_refusal(error: &str) -> bool {
    const REFUSALS: [&str; 5] = [
        "that is in sync and can take over",
        "is not active on node",
        "has a later copy",
        "has a majority",
        "(2538)",
    ];
    REFUSALS.iter().any(|refusal| error.contains(refusal))
}

/// Makes `QM1`, replicated on three nodes, the only queue manager of a node.
pub(crate) fn configure_replica(nodes: &Nodes, number: usize) {
    let new = "qmgrs = ['QM1']\n[replication]\nnodes = ['n1', 'n2', 'n3']";
    nodes.reconfigure(number, &format!("qmgrs = [\"QM{number}\"]"), new);
}
