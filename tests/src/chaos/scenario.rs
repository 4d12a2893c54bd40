//! Faults with several steps, during which a node has to keep serving.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::time::Duration;

use ferrymq_types::ReasonCode;
use futures::future::join_all;
use nix::fcntl::OFlag;
use nix::sys::stat::Mode;
use rand::RngExt as _;
use tokio::time::timeout;

use super::history::{Flow, Name, Outcome};
use super::poison::{self, Symptom};
use super::workload::World;
use super::{Chaos, HOSTS, Verdict};
use crate::cluster::{Nodes, PATIENCE, wall_clock};
use crate::traffic::{get_from, put_to};

const BACKLOG_MESSAGE_BYTES: usize = 1_000_000;

/// A ballast file shrinks the disk to this much free space, which keeps the backlog short.
const BACKLOG_ROOM_BYTES: u64 = 120 << 20;

/// The hard limit of a node, and the number of connections that then try to exhaust it.
const DESCRIPTORS: usize = 256;

/// Two hours either way, and a day, which stays within the validity of the certificates.
const CLOCK_STEPS_S: [i64; 3] = [7200, -7200, 86_400];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scenario {
    Backlog,
    DescriptorLimit,
    BlockedLog,
    ClockStep,
    Poison(Symptom),
}

impl Scenario {
    pub(super) const ALL: [Self; 7] = [
        Self::Backlog,
        Self::DescriptorLimit,
        Self::BlockedLog,
        Self::ClockStep,
        Self::Poison(Symptom::ConsumerCrashes),
        Self::Poison(Symptom::ConsumerHangs),
        Self::Poison(Symptom::NodeCrashes),
    ];

    const fn kind(self) -> &'static str {
        match self {
            Self::Backlog => "disk filled by the backlog",
            Self::DescriptorLimit => "low descriptor limit",
            Self::BlockedLog => "blocked log",
            Self::ClockStep => "clock step while running",
            Self::Poison(Symptom::ConsumerCrashes) => "consumer crash with prefetched messages",
            Self::Poison(Symptom::ConsumerHangs) => "consumer hang with prefetched messages",
            Self::Poison(Symptom::NodeCrashes) => "node crash with prefetched messages",
        }
    }

    /// Runs it on a random node, until all flows have recovered.
    pub(super) async fn run(self, chaos: &mut Chaos, nodes: &mut Nodes) {
        let possible = self != Self::Backlog || !chaos.equipment.disks.is_empty();
        chaos
            .injected
            .entry(self.kind())
            .or_default()
            .count(possible);
        if !possible {
            return;
        }
        let node = chaos.random.random_range(1..=HOSTS);
        eprintln!("{:7.1?} {self:?} at node {node}", chaos.world.now());
        let verdict = match self {
            Self::Backlog => Box::pin(backlog(chaos, nodes, node)).await,
            Self::DescriptorLimit => Box::pin(descriptor_limit(chaos, nodes, node)).await,
            Self::BlockedLog => Box::pin(blocked_log(chaos, nodes, node)).await,
            Self::ClockStep => Box::pin(clock_step(chaos, nodes, node)).await,
            Self::Poison(symptom) => {
                Box::pin(poison::run(
                    symptom,
                    nodes,
                    node,
                    &chaos.world,
                    &mut chaos.random,
                ))
                .await
            }
        };
        if let Err(error) = verdict {
            chaos
                .world
                .complain(format!("{} at node {node}: {error}", self.kind()));
        }
        chaos.recover(nodes).await;
    }
}

/// Puts until the node refuses, sometimes crashes it, and drains it. Nobody else makes room.
async fn backlog(chaos: &mut Chaos, nodes: &mut Nodes, node: usize) -> Verdict {
    nodes
        .define(node, "DEFINE QLOCAL(BACKLOG) REPLACE MAXDEPTH(1000000)")
        .await;
    let disk = nix::sys::statvfs::statvfs(&nodes.data(node))?;
    let excess =
        (disk.blocks_available() * disk.fragment_size()).saturating_sub(BACKLOG_ROOM_BYTES);
    let ballast = tempfile::tempfile_in(nodes.data(node))?;
    nix::fcntl::posix_fallocate(&ballast, 0, i64::try_from(excess.max(1))?)?;
    let world = &chaos.world;
    let connection = world.connect(node).await;
    for count in 0.. {
        let name = Name {
            flow: Flow::BACKLOG,
            number: chaos.random.random(),
        };
        let put = put_to("BACKLOG", name.data(BACKLOG_MESSAGE_BYTES));
        match timeout(PATIENCE, connection.session.put(put, None)).await? {
            Ok(_) => world.was_put([name], Outcome::Done),
            Err(error) if error.reason() == ReasonCode::STORAGE_MEDIUM_FULL => {
                world.was_put([name], Outcome::NotDone);
                eprintln!("{:7.1?} full after {count} messages", world.now());
                break;
            }
            Err(error) => return Err(error.into()),
        }
    }
    if chaos.random.random_bool(0.5) {
        restart(nodes, node).await;
    }
    let connection = world.connect(node).await;
    while let Some(message) =
        timeout(PATIENCE, connection.session.get(get_from("BACKLOG"), None)).await??
    {
        world.was_got(&message.data, Outcome::Done);
    }
    chaos.recover(nodes).await;
    Ok(())
}

/// The node must survive idle connections that use up its limit, and serve again when they are gone.
async fn descriptor_limit(chaos: &mut Chaos, nodes: &mut Nodes, node: usize) -> Verdict {
    restart_after(nodes, node, &format!("ulimit -n {DESCRIPTORS}")).await;
    chaos.recover(nodes).await;
    let idle = join_all((0..DESCRIPTORS).map(|_| chaos.world.try_connect(node))).await;
    // These fill journal segments, so the store has to open files.
    chaos
        .world
        .want_longest(super::flows().filter(|flow| flow.persistent));
    tokio::time::sleep(Duration::from_secs(3)).await;
    let all_admitted = idle.iter().all(Option::is_some);
    drop(idle);
    chaos.recover(nodes).await;
    restart(nodes, node).await;
    if all_admitted {
        Err("the limit had no effect".into())
    } else {
        Ok(())
    }
}

/// The node starts, changes a definition and carries every flow with stderr on a full pipe.
async fn blocked_log(chaos: &mut Chaos, nodes: &mut Nodes, node: usize) -> Verdict {
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("log");
    nix::unistd::mkfifo(&path, Mode::S_IRWXU)?;
    let mut pipe = OpenOptions::new()
        .read(true)
        .write(true)
        .custom_flags(OFlag::O_NONBLOCK.bits())
        .open(&path)?;
    while pipe.write_all(&[b'\n'; 4096]).is_ok() {}
    restart_after(nodes, node, &format!("exec 2>'{}'", path.display())).await;
    nodes
        .define(node, "ALTER QLOCAL(IN) DESCR('log blocked')")
        .await;
    chaos.recover(nodes).await;
    drop(pipe);
    nodes
        .define(node, "ALTER QLOCAL(IN) DESCR('log closed')")
        .await;
    chaos.recover(nodes).await;
    restart(nodes, node).await;
    Ok(())
}

/// Steps the wall clock of a running node away and back.
async fn clock_step(chaos: &mut Chaos, nodes: &mut Nodes, node: usize) -> Verdict {
    let path = nodes.log(node).with_extension("clock");
    let executable = chaos.equipment.crash_points.clone();
    nodes.define(node, "DEFINE QLOCAL(CLOCK) REPLACE").await;
    nodes.kill(node);
    nodes.start_with(
        node,
        &executable,
        &[("FERRYMQ_CLOCK_SHIFT_FILE", &path.to_string_lossy())],
    );
    let step = CLOCK_STEPS_S[chaos.random.random_range(0..CLOCK_STEPS_S.len())];
    for shift_s in [step, 0] {
        chaos.recover(nodes).await;
        let staged = path.with_extension("new");
        std::fs::write(&staged, shift_s.to_string())?;
        std::fs::rename(staged, &path)?;
        let followed = timeout(PATIENCE, put_time_follows(&chaos.world, node, shift_s)).await;
        followed.map_err(|_| format!("put times do not follow a shift to {shift_s} s"))??;
    }
    Ok(())
}

async fn put_time_follows(world: &World, node: usize, shift_s: i64) -> Verdict {
    const TOLERANCE_MS: u64 = 600_000;
    let connection = world.connect(node).await;
    loop {
        connection
            .session
            .put(put_to("CLOCK", "tick"), None)
            .await?;
        let message = connection.session.get(get_from("CLOCK"), None).await?;
        let descriptor = message
            .and_then(|m| m.descriptor)
            .ok_or("a message was lost")?;
        let expected = wall_clock()
            .as_millis()
            .saturating_add_signed(shift_s * 1000);
        if descriptor.put_time_ms.abs_diff(expected) < TOLERANCE_MS {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

async fn restart(nodes: &mut Nodes, node: usize) {
    nodes.kill(node);
    nodes.start(node);
    nodes.wait_up(node).await;
}

async fn restart_after(nodes: &mut Nodes, node: usize, shell_command: &str) {
    nodes.kill(node);
    nodes.start_after(node, shell_command);
    nodes.wait_up(node).await;
}
