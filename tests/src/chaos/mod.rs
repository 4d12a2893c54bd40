//! Real nodes in a network that fails: each `ferrymq serve` is a host of its own, and a relay carries what they say to each
//! other.
//!
//! Three queue managers, a channel between each two in either direction, half of them with `NPMSPEED(FAST)`; producers and
//! consumers that go on through every fault. At the end everything is healed and drained, and what was seen is judged.

mod applications;
pub mod checker;
pub mod fault;
pub mod history;
mod jms;
pub mod load;
pub mod namespace;
pub mod packet;
mod poison;
mod program;
mod python;
pub mod relay;
pub mod replicated;
pub mod report;
mod routed;
mod scenario;
pub mod workload;

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_client::admin_wire::DumpResponse;
use ferrymq_client::{Client, ClientError};
use ferrymq_operations::Operations as _;
use ferrymq_types::DeadLetterHeader;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::cluster::{Nodes, PATIENCE};
use crate::power::PoweredDisk;
use applications::Applications;
use fault::{Equipment, NetworkFault, ProcessFault};
use history::{DeadLetter, Flow, Name, Remaining};
use load::Load;
use namespace::Namespace;
use relay::Relay;
use report::{Injected, Report};
use scenario::Scenario;
use workload::World;

/// Queue managers.
pub const HOSTS: usize = 3;

/// Size of a node's disk.
const DISK_MIB: u64 = 320;

/// Longest time that a process stands still.
const PAUSE_MAX: Duration = Duration::from_secs(15);

/// When it is said what has not come yet.
const LATE: Duration = Duration::from_secs(15);

/// How long messages may take to flow everywhere again after everything is healed.
const RECOVERY_MAX: Duration = Duration::from_secs(60);

/// How long queues may take to be drained at the end.
const DRAIN_MAX: Duration = Duration::from_secs(120);

/// An error is a violation.
type Verdict<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// A run.
#[derive(Debug, Clone)]
pub struct Plan {
    /// Chooses faults, sizes, moments. Threads and the network are not repeated exactly.
    pub seed: u64,
    /// How long random faults go on, after one pass through the scenarios. In a replicated run it includes that pass.
    pub time: Duration,
    /// A binary with crash points.
    pub crash_points: PathBuf,
}

/// The address of a host: 0 is where clients are.
fn address(number: usize) -> Ipv4Addr {
    let last = u8::try_from(number).expect("few hosts");
    Ipv4Addr::new(10, 99, 0, last + 1)
}

/// Runs real nodes through faults.
///
/// # Errors
/// The system allows no network namespaces.
///
/// # Panics
/// If nodes cannot be started at all, or do not come to rest when everything is healed.
pub fn run(plan: &Plan) -> io::Result<Report> {
    let plan = plan.clone();
    in_network(plan.seed, HOSTS, move |hosts, relay| {
        run_in(plan, hosts, relay)
    })
}

/// Builds the network, and runs `run` on the clients' host.
///
/// # Errors
/// The system allows no network namespaces.
pub fn in_network<T: Send + 'static, F: Future<Output = T>>(
    seed: u64,
    nodes: usize,
    run: impl FnOnce(Vec<Namespace>, Relay) -> F + Send + 'static,
) -> io::Result<T> {
    let mut devices = Vec::new();
    let mut hosts = Vec::new();
    for number in 0..=nodes {
        let (host, device) = Namespace::create(address(number))?;
        devices.push((host.address(), device));
        hosts.push(host);
    }
    let relay = Relay::start(devices, seed)?;
    let clients = hosts.remove(0);
    let over = clients.run(move || {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .expect("a runtime");
        runtime.block_on(Box::pin(run(hosts, relay)))
    });
    Ok(over.expect("the run came to its end"))
}

/// All flows: each queue manager to each other, persistent and not.
fn flows() -> impl Iterator<Item = Flow> {
    let pairs = (1..=HOSTS).flat_map(|from| (1..=HOSTS).map(move |to| (from, to)));
    pairs
        .filter(|(from, to)| from != to)
        .flat_map(|(from, to)| {
            [true, false].map(|persistent| Flow {
                from,
                to,
                persistent,
            })
        })
}

/// Whether non-persistent messages travel fast on a channel.
fn is_fast(from: usize, to: usize) -> bool {
    to == from % HOSTS + 1
}

/// Gives each node a disk of its own, if the system allows it.
fn make_disks(nodes: &Nodes, mebibytes: u64) -> Vec<PoweredDisk> {
    let disks = nodes.numbers().map(|number| {
        let image = nodes.data(number).with_extension("ext4");
        PoweredDisk::make(image, &nodes.data(number), mebibytes)
    });
    let disks: io::Result<Vec<PoweredDisk>> = disks.collect();
    disks.unwrap_or_else(|error| {
        crate::skip::skipped_as("chaos: power loss and full disk faults", error);
        Vec::new()
    })
}

async fn run_in(plan: Plan, hosts: Vec<Namespace>, relay: Relay) -> Report {
    let mut nodes = Nodes::prepare_on(hosts.into_iter().map(Some).collect(), false).await;
    nodes.declare_fault(crate::warnings::ANYTHING);
    let disks = make_disks(&nodes, DISK_MIB);
    for number in 1..=HOSTS {
        // Longer than any well-behaved application of a run holds a unit of work.
        nodes.configure(number, "sessions", "unit_of_work_idle = \"10s\"");
        nodes.start(number);
    }
    for number in 1..=HOSTS {
        nodes.wait_up(number).await;
    }
    for flow in flows().filter(|flow| flow.persistent) {
        link(&nodes, flow.from, flow.to).await;
    }
    for number in 1..=HOSTS {
        let next = number % HOSTS + 1;
        let round = format!("DEFINE QREMOTE(ROUND) RNAME(ROUND) RQMNAME(QM{next}) XMITQ(QM{next})");
        nodes.define(number, &round).await;
    }
    let options = (1..=HOSTS).map(|n| (n, nodes.application(n))).collect();
    let world = Arc::new(World::new(options, plan.seed));
    let mut applications = Applications::new(&world);
    let ccdt = routed::prepare(&nodes).await;
    Box::pin(applications.start_routed(&nodes, &ccdt, plan.seed)).await;
    for number in 1..=HOSTS {
        applications.add_consumer(workload::consume(Arc::clone(&world), number));
    }
    for flow in flows() {
        applications.add_producer(flow, workload::produce(Arc::clone(&world), flow));
    }
    let mut chaos = Chaos::new(plan, world, relay, disks);
    chaos.flows = applications.flows();
    chaos.recover(&mut nodes).await;
    // Every run has each scenario at least once, however short it is.
    for scenario in Scenario::ALL {
        scenario.run(&mut chaos, &mut nodes).await;
    }
    let end = chaos.world.now() + chaos.plan.time;
    while chaos.world.now() < end {
        chaos.round(&mut nodes).await;
    }
    applications.stop_producers().await;
    chaos.drain(&nodes).await;
    applications.stop_consumers().await;
    let dead_letters = chaos.dump(&nodes).await;
    chaos.report(&dead_letters)
}

async fn join(task: tokio::task::JoinHandle<()>, who: &str) {
    let ended = tokio::time::timeout(PATIENCE, task).await;
    let ended = ended.unwrap_or_else(|_| panic!("{who} does not come to its end"));
    ended.unwrap_or_else(|error| panic!("{who}: {error}"));
}

async fn link(nodes: &Nodes, from: usize, to: usize) {
    nodes.link(from, to).await;
    let speed = if is_fast(from, to) { "FAST" } else { "NORMAL" };
    for (on, kind) in [(from, "SDR"), (to, "RCVR")] {
        let channel = format!("ALTER CHANNEL(QM{from}.TO.QM{to}) CHLTYPE({kind})");
        nodes
            .define(on, &format!("{channel} HBINT(3) NPMSPEED({speed})"))
            .await;
    }
}

/// Kinds in a random order: each comes once before one comes again.
struct Deck {
    kinds: usize,
    left: Vec<usize>,
}

impl Deck {
    const fn new(kinds: usize) -> Self {
        Self {
            kinds,
            left: Vec::new(),
        }
    }

    fn draw(&mut self, random: &mut StdRng) -> usize {
        if self.left.is_empty() {
            self.left.extend(0..self.kinds);
        }
        let at = random.random_range(0..self.left.len());
        self.left.swap_remove(at)
    }
}

struct Chaos {
    plan: Plan,
    /// The flows that have to recover after each fault.
    flows: Vec<Flow>,
    scenarios: Deck,
    equipment: Equipment,
    process_faults: Deck,
    network_faults: Deck,
    loads: Deck,
    random: StdRng,
    world: Arc<World>,
    relay: Relay,
    injected: BTreeMap<&'static str, Injected>,
    longest_recovery: Duration,
}

impl Chaos {
    fn new(plan: Plan, world: Arc<World>, relay: Relay, disks: Vec<PoweredDisk>) -> Self {
        Self {
            random: StdRng::seed_from_u64(plan.seed),
            flows: Vec::new(),
            scenarios: Deck::new(Scenario::ALL.len()),
            equipment: Equipment {
                crash_points: plan.crash_points.clone(),
                disks,
                nodes: relay.nodes(),
            },
            process_faults: Deck::new(ProcessFault::KINDS),
            network_faults: Deck::new(NetworkFault::KINDS),
            loads: Deck::new(load::KINDS),
            plan,
            world,
            relay,
            injected: BTreeMap::new(),
            longest_recovery: Duration::ZERO,
        }
    }

    /// One or two faults, healing, and recovery.
    async fn round(&mut self, nodes: &mut Nodes) {
        let random = &mut self.random;
        let which = random.random_range(0..5);
        if which == 4 {
            return Scenario::ALL[self.scenarios.draw(random)]
                .run(self, nodes)
                .await;
        }
        if which == 3 {
            let load = Load::choose(self.loads.draw(random), random);
            eprintln!("{:7.1?} {load:?}", self.world.now());
            let took_hold = Box::pin(load.happen(nodes, &self.world, random)).await;
            self.injected
                .entry(load.kind())
                .or_default()
                .count(took_hold);
            self.recover(nodes).await;
            return;
        }
        let network = (which != 0)
            .then(|| NetworkFault::choose(self.network_faults.draw(random), random, HOSTS));
        // A short run has time for short pauses only.
        let pause_max = PAUSE_MAX.min(self.plan.time / 6);
        let process = (which != 1).then(|| self.process_faults.draw(random));
        let process =
            process.and_then(|kind| ProcessFault::choose(kind, random, &self.equipment, pause_max));
        self.inject(nodes, network, process).await;
    }

    /// Injects the faults together, heals them, and waits for recovery.
    async fn inject(
        &mut self,
        nodes: &mut Nodes,
        network: Option<NetworkFault>,
        process: Option<ProcessFault>,
    ) {
        let before = self.relay.counts().touched();
        if let Some(fault) = &network {
            eprintln!("{:7.1?} {fault:?}", self.world.now());
            fault.begin(&self.relay);
        }
        let hold = Duration::from_millis(self.random.random_range(500..6_000));
        if let Some(fault) = &process {
            tokio::time::sleep(hold / 4).await;
            eprintln!("{:7.1?} {fault:?}", self.world.now());
            let took_hold = tokio::task::block_in_place(|| fault.happen(nodes, &self.equipment));
            self.injected
                .entry(fault.kind())
                .or_default()
                .count(took_hold);
        }
        if let Some(fault) = &network {
            tokio::time::sleep(hold).await;
            self.relay.heal();
            let took_hold = self.relay.counts().touched() > before;
            self.injected
                .entry(fault.kind())
                .or_default()
                .count(took_hold);
        }
        self.recover(nodes).await;
        let quiet = Duration::from_millis(self.random.random_range(0..2_000));
        tokio::time::sleep(quiet).await;
    }

    /// Waits until messages of every flow arrive again, which takes no longer than [`RECOVERY_MAX`].
    async fn recover(&mut self, nodes: &mut Nodes) {
        self.recover_on(nodes, &Vec::from_iter(nodes.numbers()))
            .await;
    }

    /// As [`Chaos::recover`], with only the nodes in `up`.
    async fn recover_on(&mut self, nodes: &mut Nodes, up: &[usize]) {
        let healed = self.world.now();
        let mut told = false;
        loop {
            let reached = self.world.reached();
            let late: Vec<String> = self
                .flows
                .iter()
                .filter(|flow| reached.get(flow).is_none_or(|at| *at < healed))
                .map(|flow| flow.to_string())
                .collect();
            if late.is_empty() {
                let took = self.world.now().saturating_sub(healed);
                self.longest_recovery = self.longest_recovery.max(took);
                return;
            }
            for &number in up {
                if !nodes.runs(number) {
                    let log = std::fs::read_to_string(nodes.log(number)).unwrap_or_default();
                    let last: Vec<_> = log.lines().rev().take(3).collect();
                    self.world
                        .complain(format!("node {number} ended by itself: {last:?}"));
                    nodes.start(number);
                }
            }
            if !told && self.world.now().saturating_sub(healed) > LATE {
                told = true;
                eprintln!("{:7.1?} nothing yet of {late:?}", self.world.now());
                for &number in up {
                    let display = "DISPLAY QSTATUS(*) CURDEPTH MSGAGE WHERE(CURDEPTH GT 0)";
                    let status = nodes.run(number, &["mqsc", "-e", display]);
                    let text = String::from_utf8_lossy(&status.stdout);
                    for line in text.lines().filter(|line| line.starts_with("   ")) {
                        eprintln!("        QM{number} {line}");
                    }
                }
            }
            if self.world.now().saturating_sub(healed) > RECOVERY_MAX {
                self.world.complain(format!(
                    "after {RECOVERY_MAX:?} without a fault nothing of {late:?} arrives"
                ));
                return;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Waits until nothing is on its way. A message is first on a transmission queue, then on its queue.
    async fn drain(&self, nodes: &Nodes) {
        let start = self.world.now();
        for &Flow { from, to, .. } in self.flows.iter().filter(|f| f.persistent && !f.is_local()) {
            self.wait_empty(nodes, from, &format!("QM{to}"), start)
                .await;
        }
        for number in 1..=HOSTS {
            for queue in ["IN"].into_iter().chain(routed::QUEUES) {
                self.wait_empty(nodes, number, queue, start).await;
            }
        }
    }

    async fn wait_empty(&self, nodes: &Nodes, number: usize, queue: &str, start: Duration) {
        let display = format!("DISPLAY QLOCAL({queue}) CURDEPTH");
        loop {
            let depth = nodes.attribute(number, &display, "CURDEPTH").await;
            if depth.as_deref() == Some("0") {
                return;
            }
            if self.world.now().saturating_sub(start) > DRAIN_MAX {
                self.world
                    .complain(format!("{queue} of QM{number} is not drained: {depth:?}"));
                return;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Writes down what is on all queues, and returns the dead letters.
    async fn dump(&self, nodes: &Nodes) -> Vec<DeadLetter> {
        let mut dead_letters = Vec::new();
        for number in 1..=HOSTS {
            // An election may interrupt the dump of a replicated queue manager.
            let dump = eventually(async || Ok(Box::pin(dump_of(nodes, number)).await?)).await;
            for item in dump.expect("a dump") {
                // Events of the queue manager are there, too.
                if item.queue.starts_with("SYSTEM.") {
                    continue;
                }
                let data = item.message.unwrap_or_default().data;
                let Some(name) = name_in(&data) else {
                    self.world.complain(format!(
                        "C6: {} of QM{number} has a message that nobody put",
                        item.queue
                    ));
                    continue;
                };
                if ["DLQ", "WORK.FAILED"].contains(&item.queue.as_str()) {
                    let reason = DeadLetterHeader::read(&data)
                        .ok()
                        .map(|header| header.reason);
                    dead_letters.push(DeadLetter { name, reason });
                }
                self.world.history().remaining.push(Remaining {
                    queue_manager: number,
                    queue: item.queue,
                    name,
                });
            }
        }
        dead_letters
    }

    fn report(self, dead_letters: &[DeadLetter]) -> Report {
        let history = std::mem::take(&mut *self.world.history());
        let mut violations = checker::check(&history);
        violations.extend(dead_letters.iter().filter_map(checker::check_dead_letter));
        Report {
            violations,
            history,
            injected: self.injected,
            longest_recovery: self.longest_recovery,
            packets: self.relay.counts(),
            seed: self.plan.seed,
            time: self.world.now(),
        }
    }
}

async fn dump_of(nodes: &Nodes, number: usize) -> Result<Vec<DumpResponse>, ClientError> {
    let client = Client::connect(&nodes.administrator(number)).await?;
    let mut dump = client.admin().dump(&format!("QM{number}"), "").await?;
    let mut items = Vec::new();
    while let Some(item) = dump.next().await? {
        items.push(item);
    }
    Ok(items)
}

/// Repeats `attempt` until it succeeds; at the time limit, returns its last error.
async fn eventually<T>(attempt: impl AsyncFnMut() -> Verdict<T>) -> Verdict<T> {
    crate::wait::poll(attempt).await
}

/// The message whose data this is, perhaps behind a header (dead-letter, transmission).
fn name_in(data: &[u8]) -> Option<Name> {
    const HEADERS_MAX: usize = 2_000;
    (0..data.len().min(HEADERS_MAX)).find_map(|at| Name::of(&data[at..]))
}
