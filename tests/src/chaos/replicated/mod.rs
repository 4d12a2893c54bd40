//! Chaos runs with three queue managers, each replicated on all of three or five nodes.
//!
//! QM1 and QM2 exchange pipelined messages over channels in both directions, and the Rust and Python clients use all three. Qpid JMS
//! and the Java library use the first two. The queue managers start as single copies and are converted under load. Then each case runs
//! once, followed by random faults. At the end the stores of all nodes are compared.

mod case;
mod cluster;
mod comparison;
mod crashes;
mod damage;
mod definitions;
mod failover;
mod followers;
mod pipeline;
mod rollback;
mod slow_disks;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use rand::RngExt as _;

use super::applications::Applications;
use super::fault::{NetworkFault, ProcessFault};
use super::history::Flow;
use super::report::Report;
use super::workload::{self, Copies, World};
use super::{Chaos, HOSTS, Plan, Verdict, in_network, jms, make_disks, routed};
use crate::cluster::Nodes;
use crate::slow_disk::SlowDisks;
use case::Case;
pub use case::Cases;
use cluster::Cluster;
use pipeline::Pace;

/// The queue managers at the two ends of each channel.
const CHANNELS: [(usize, usize); 2] = [(1, 2), (2, 1)];

/// Room for the journals that a message of 100 MiB needs. The images are sparse.
const DISK_MIB: u64 = 3072;

/// How often a case may fail to take hold, as when an unplanned election gets in its way.
const ATTEMPTS: usize = 5;

/// Runs the cases, then random faults until [`Plan::time`] has passed and `messages` persistent messages are acknowledged.
///
/// # Errors
/// The system allows no network namespaces.
///
/// # Panics
/// If no case matches, or the cluster does not recover from a fault.
pub fn run(plan: &Plan, nodes: usize, cases: Cases, messages: usize) -> io::Result<Report> {
    let plan = plan.clone();
    let cases = cases.select();
    in_network(plan.seed, nodes, move |hosts, relay| async move {
        let nodes = Nodes::prepare_on(hosts.into_iter().map(Some).collect(), true).await;
        nodes.declare_fault(crate::warnings::ANYTHING);
        nodes.numbers().for_each(|node| nodes.listen_amqp(node));
        let disks = make_disks(&nodes, DISK_MIB);
        let options = nodes.numbers().map(|n| (n, nodes.application(n))).collect();
        let world = Arc::new(World::new(options, plan.seed).replicated());
        let mut logs = Logs::link(&nodes).expect("link the logs");
        let mut cluster = Cluster {
            chaos: Chaos::new(plan, Arc::clone(&world), relay, disks),
            nodes,
            slow_disks: SlowDisks::build().into(),
        };
        let mut applications = Applications::new(&world);
        if let Err(error) =
            Box::pin(exercise(&mut cluster, &mut applications, cases, messages)).await
        {
            panic!("{error}");
        }
        applications.stop_producers().await;
        cluster.chaos.drain(&cluster.nodes).await;
        applications.stop_consumers().await;
        let dead_letters = cluster.chaos.dump(&cluster.nodes).await;
        if let Err(error) = Box::pin(comparison::stop_and_compare(&mut cluster)).await {
            world.complain(error.to_string());
        }
        let report = cluster.chaos.report(&dead_letters);
        logs.keep = !report.violations.is_empty();
        report
    })
}

async fn exercise(
    cluster: &mut Cluster,
    applications: &mut Applications,
    cases: Vec<Case>,
    messages: usize,
) -> Verdict {
    let world = Arc::clone(&cluster.chaos.world);
    // Before the nodes start, so that the compiler takes no CPU time from them.
    let stock = jms::Client::stock(&cluster.nodes, cluster.chaos.plan.seed);
    for node in cluster.nodes.numbers() {
        cluster.slow_disks.start(&mut cluster.nodes, node);
    }
    definitions::define_all(cluster).await?;
    let pace = if messages > 0 {
        Pace::FULL
    } else {
        Pace::LIGHT
    };
    for (from, to) in CHANNELS {
        cluster.put_backlog(from).await?;
        let flow = Flow {
            from,
            to,
            persistent: true,
        };
        applications.add_producer(flow, pipeline::produce(Arc::clone(&world), flow, pace));
        applications.add_consumer(pipeline::consume(Arc::clone(&world), to, pace));
    }
    cluster.chaos.flows = applications.flows();
    cluster.recover().await;

    let stage = |stage| cases.iter().filter(move |case| case.stage() == stage);
    for case in stage(case::Stage::Conversion) {
        run_case(cluster, case).await?;
    }
    for qmgr in 1..=HOSTS {
        cluster.mqsc(qmgr, &crashes::conversion(cluster)).await?;
    }
    cluster.settle().await?;

    let flow = Flow {
        from: 2,
        to: 1,
        persistent: false,
    };
    applications.add_producer(flow, workload::produce(Arc::clone(&world), flow));
    let ccdt = routed::write_ccdt(&cluster.nodes, Copies::Replicated);
    Box::pin(applications.start_routed(&cluster.nodes, &ccdt, cluster.chaos.plan.seed)).await;
    cluster.chaos.flows = applications.flows();
    cluster.recover().await;
    // Last, and one at a time: a starting JVM may cause an election, which only its own first connect survives.
    let library = jms::Client::library(&cluster.nodes, &ccdt, cluster.chaos.plan.seed);
    for client in [library, stock].into_iter().flatten() {
        applications.start_jms(client);
        cluster.chaos.flows = applications.flows();
        cluster.recover().await;
    }

    let repeatable: Vec<_> = stage(case::Stage::Repeatable).collect();
    for case in &repeatable {
        run_case(cluster, case).await?;
    }
    while world.now() < cluster.chaos.plan.time || world.history().acknowledged() < messages {
        match repeatable.get(cluster.chaos.random.random_range(0..=2 * repeatable.len())) {
            Some(case) => run_case(cluster, case).await?,
            None => random_faults(cluster).await?,
        }
    }
    for case in stage(case::Stage::Last) {
        run_case(cluster, case).await?;
    }
    // The clients may never have chosen QM3, and the comparison needs rows.
    for qmgr in 1..=HOSTS {
        cluster.put(qmgr, cluster::PROBE, 0).await?;
    }
    Ok(())
}

async fn run_case(cluster: &mut Cluster, case: &Case) -> Verdict {
    let name = case.name();
    // The run has already reported what it lacks as a skip.
    if !case.is_possible(&cluster.chaos.equipment) {
        cluster.chaos.injected.entry(name).or_default().count(false);
        return Ok(());
    }
    for _ in 0..ATTEMPTS {
        let qmgr = CHANNELS[cluster.chaos.random.random_range(0..CHANNELS.len())].0;
        let world = &cluster.chaos.world;
        eprintln!(
            "{:7.1?} {name} ({} acknowledged)",
            world.now(),
            world.history().acknowledged()
        );
        let took_hold = case
            .inject(cluster, qmgr)
            .await
            .map_err(|error| format!("{name}: {error}"))?;
        cluster
            .chaos
            .injected
            .entry(name)
            .or_default()
            .count(took_hold);
        cluster.chaos.relay.heal();
        cluster.recover().await;
        if case.stage() != case::Stage::Conversion {
            cluster
                .settle()
                .await
                .map_err(|error| format!("after {name}: {error}"))?;
        }
        if took_hold {
            return Ok(());
        }
    }
    cluster
        .chaos
        .world
        .complain(format!("{name}: did not take hold in {ATTEMPTS} attempts"));
    Ok(())
}

/// A network fault and a process fault of single-copy runs, at the same time. Some disks may be slow meanwhile.
async fn random_faults(cluster: &mut Cluster) -> Verdict {
    const PAUSE_MAX: Duration = Duration::from_secs(5);
    let chaos = &mut cluster.chaos;
    let random = &mut chaos.random;
    let network = NetworkFault::choose(
        chaos.network_faults.draw(random),
        random,
        chaos.equipment.nodes,
    );
    let process = ProcessFault::choose(
        chaos.process_faults.draw(random),
        random,
        &chaos.equipment,
        PAUSE_MAX,
    );
    // Replicas require synchronised clocks, and a full disk has its own case.
    let process = process.filter(|fault| {
        !matches!(
            fault,
            ProcessFault::ClockJump(..) | ProcessFault::FullDisk(..)
        )
    });
    let slow = Vec::from_iter(cluster.nodes.numbers().filter(|_| random.random_bool(0.3)));
    let delay = Duration::from_millis(random.random_range(10..100));
    if !slow.is_empty() {
        eprintln!("{:7.1?} SlowSyncs({slow:?}, {delay:?})", chaos.world.now());
    }
    cluster.delay_syncs(&slow, delay);
    cluster
        .chaos
        .inject(&mut cluster.nodes, Some(network), process)
        .await;
    cluster.heal_disks(&slow);
    cluster.settle().await
}

/// Hard links to the nodes' logs, which outlive a failed run.
struct Logs {
    directory: tempfile::TempDir,
    keep: bool,
}

impl Logs {
    fn link(nodes: &Nodes) -> io::Result<Self> {
        let directory = tempfile::TempDir::with_prefix("ferrymq-chaos-")?;
        for node in nodes.numbers() {
            std::fs::File::create(nodes.log(node))?;
            std::fs::hard_link(
                nodes.log(node),
                directory.path().join(format!("n{node}.log")),
            )?;
        }
        Ok(Self {
            directory,
            keep: true,
        })
    }
}

impl Drop for Logs {
    fn drop(&mut self) {
        if self.keep {
            self.directory.disable_cleanup(true);
            eprintln!("the nodes' logs are in {}", self.directory.path().display());
        }
    }
}
