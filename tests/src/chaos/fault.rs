//! What goes wrong in a run. The letters are those of the list of faults.

use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use rand::RngExt as _;
use rand::rngs::StdRng;

use super::relay::{Link, Relay};
use crate::cluster::{Nodes, binary};
use crate::power::PoweredDisk;
use crate::small_disk::fill;

/// How long a node may take to come to a crash point.
const CRASH_WITHIN: Duration = Duration::from_secs(10);

/// Points at which a node of a run aborts: those that messages bring it to.
const CRASH_POINTS: [&str; 16] = [
    "journal.before_write",
    "journal.after_write",
    "journal.before_sync",
    "journal.after_sync",
    "journal.before_rotate",
    "journal.after_guard_write",
    "store.before_append",
    "store.after_append",
    "store.recovery_start",
    "store.recovery_end",
    "engine.before_sync",
    "engine.before_reply",
    "channel.before_send",
    "channel.after_send",
    "channel.before_confirm",
    "channel.after_confirm",
];

/// Descriptors that a node has open anyway.
const DESCRIPTORS_FEW: u64 = 32;

/// How many files and connections a process may have open.
fn descriptors_max(id: &str) -> Option<u64> {
    let limits = std::fs::read_to_string(format!("/proc/{id}/limits")).ok()?;
    let line = limits
        .lines()
        .find_map(|l| l.strip_prefix("Max open files"))?;
    line.split_whitespace().next()?.parse().ok()
}

/// What happens to processes.
#[derive(Debug, Clone)]
pub enum ProcessFault {
    /// P1: these are killed at once.
    Kill(Vec<usize>),
    /// P2: one aborts when it comes to a point for the n-th time.
    CrashPoint(usize, String),
    /// P3: one is killed again so soon after its start.
    KilledInRecovery(usize, [Duration; 3]),
    /// P4: one stands still for a time, and goes on as if nothing had happened.
    Pause(usize, Duration),
    /// P7: one can open no more files and connections for a time.
    FewDescriptors(usize, Duration),
    /// D1, D2: these lose their power at once: what they had not synced is gone.
    PowerLoss(Vec<usize>),
    /// D5: the disk of one is full for a time.
    FullDisk(usize, Duration),
    /// T1: one starts again with a wall clock that is off by so many seconds.
    ClockJump(usize, i64),
}

/// What a run has beside its nodes.
#[derive(Debug)]
pub struct Equipment {
    /// A binary with crash points.
    pub crash_points: PathBuf,
    /// The disk of each node, if it has one of its own.
    pub disks: Vec<PoweredDisk>,
    /// The number of nodes.
    pub nodes: usize,
}

/// What happens to the network.
#[derive(Debug, Clone)]
pub enum NetworkFault {
    /// W1: nothing passes between two hosts.
    Partition(usize, usize),
    /// W1: one hears nobody and nobody hears it, its clients included (W4: their connections are half open).
    Isolate(usize),
    /// W2: nothing passes in one direction.
    OneWay(usize, usize),
    /// W3: packets are lost, doubled, changed, late and out of order, everywhere.
    Noise(Link),
    /// W5: connections are ended again and again, everywhere.
    Resets(f64),
    /// W6: what one is asked arrives, and nobody gets its answer.
    NoAnswers(usize),
    /// W7: one direction is slow.
    Slow(usize, usize, u64),
}

impl ProcessFault {
    /// Kinds that there are.
    pub const KINDS: usize = 8;

    /// The one of a number below [`ProcessFault::KINDS`]; `None` if there is nothing to do it with.
    pub fn choose(
        kind: usize,
        random: &mut StdRng,
        equipment: &Equipment,
        pause_max: Duration,
    ) -> Option<Self> {
        let node = random.random_range(1..=equipment.nodes);
        let some = |random: &mut StdRng| {
            // Sometimes two, or all.
            let others = (1..=equipment.nodes).filter(|n| *n != node && random.random_bool(0.3));
            core::iter::once(node).chain(others).collect()
        };
        let moment = |random: &mut StdRng| {
            let longest = pause_max.max(Duration::from_secs(3));
            random.random_range(Duration::from_secs(2)..longest)
        };
        Some(match kind {
            0 => Self::Kill(some(random)),
            1 => {
                let mut after = || Duration::from_millis(random.random_range(10..500));
                Self::KilledInRecovery(node, [after(), after(), after()])
            }
            2 => Self::Pause(node, moment(random)),
            3 => Self::FewDescriptors(node, moment(random)),
            4 | 5 if equipment.disks.is_empty() => return None,
            4 => Self::PowerLoss(some(random)),
            5 => Self::FullDisk(node, moment(random)),
            6 => {
                let hour = 3600;
                let jumps = [2 * hour, -2 * hour, 24 * 365 * hour];
                Self::ClockJump(node, jumps[random.random_range(0..jumps.len())])
            }
            _ => {
                let point = CRASH_POINTS[random.random_range(0..CRASH_POINTS.len())];
                let once = point.contains("recovery") || point.contains("rotate");
                let times = if once { 1 } else { random.random_range(1..60) };
                Self::CrashPoint(node, format!("{point}:{times}"))
            }
        })
    }

    /// Its kind.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Kill(_) => "P1 kill",
            Self::CrashPoint(..) => "P2 crash point",
            Self::KilledInRecovery(..) => "P3 kill in recovery",
            Self::Pause(..) => "P4 pause",
            Self::FewDescriptors(..) => "P7 no descriptors",
            Self::PowerLoss(nodes) if nodes.len() == 1 => "D1 power loss",
            Self::PowerLoss(_) => "D2 power loss of several",
            Self::FullDisk(..) => "D5 full disk",
            Self::ClockJump(..) => "T1 clock jump",
        }
    }

    /// Lets it happen, from its start to its end: afterwards every node runs. Says whether it took hold.
    ///
    /// # Panics
    /// If a signal cannot be sent, or a disk does not come back.
    pub fn happen(&self, nodes: &mut Nodes, equipment: &Equipment) -> bool {
        let crash_points = &equipment.crash_points;
        match self {
            Self::Kill(which) => {
                for node in which {
                    nodes.kill(*node);
                }
                for node in which {
                    nodes.start(*node);
                }
                true
            }
            Self::CrashPoint(node, point) => {
                nodes.kill(*node);
                nodes.start_with(*node, crash_points, &[("FERRYMQ_CRASH_AT", point)]);
                let start = Instant::now();
                while nodes.runs(*node) && start.elapsed() < CRASH_WITHIN {
                    std::thread::sleep(Duration::from_millis(10));
                }
                let took_hold = !nodes.runs(*node);
                if !took_hold {
                    nodes.kill(*node);
                }
                nodes.start(*node);
                took_hold
            }
            Self::KilledInRecovery(node, times) => {
                nodes.kill(*node);
                for after in times {
                    nodes.start_with(*node, &binary(), &[]);
                    std::thread::sleep(*after);
                    nodes.kill(*node);
                }
                nodes.start(*node);
                true
            }
            Self::Pause(node, time) => {
                nodes.signal(*node, Signal::SIGSTOP);
                std::thread::sleep(*time);
                nodes.signal(*node, Signal::SIGCONT);
                true
            }
            Self::FewDescriptors(node, time) => {
                let id = nodes.process_id(*node).to_string();
                let before = descriptors_max(&id);
                let limit = |soft: u64| {
                    let limits = format!("--nofile={soft}:");
                    let changed = Command::new("prlimit")
                        .args(["--pid", &id, &limits])
                        .status();
                    changed.is_ok_and(|status| status.success())
                };
                let took_hold = before.is_some() && limit(DESCRIPTORS_FEW);
                std::thread::sleep(*time);
                if nodes.runs(*node) {
                    assert!(
                        !took_hold || before.is_some_and(limit),
                        "it has as many again"
                    );
                }
                took_hold
            }
            Self::PowerLoss(which) => {
                for node in which {
                    equipment.disks[*node - 1]
                        .cut()
                        .expect("its disk has power");
                }
                for node in which {
                    // It may have ended by itself in the meantime: nothing it writes succeeds.
                    if nodes.runs(*node) {
                        nodes.kill(*node);
                    }
                    equipment.disks[*node - 1]
                        .restore()
                        .expect("the disk comes back");
                    nodes.start(*node);
                }
                true
            }
            Self::FullDisk(node, time) => {
                let filler = fill(equipment.disks[*node - 1].directory());
                std::thread::sleep(*time);
                std::fs::remove_file(filler).expect("make room");
                true
            }
            Self::ClockJump(node, seconds) => {
                let shift = seconds.to_string();
                nodes.kill(*node);
                nodes.start_with(*node, crash_points, &[("FERRYMQ_CLOCK_SHIFT_S", &shift)]);
                true
            }
        }
    }
}

impl NetworkFault {
    /// Kinds that there are.
    pub const KINDS: usize = 7;

    /// The one of a number below [`NetworkFault::KINDS`].
    pub fn choose(kind: usize, random: &mut StdRng, nodes: usize) -> Self {
        let one = random.random_range(1..=nodes);
        let other = (one % nodes) + 1;
        match kind {
            0 => Self::Partition(one, other),
            1 => Self::Isolate(one),
            2 if random.random_bool(0.5) => Self::OneWay(one, other),
            2 => Self::OneWay(other, one),
            3 => {
                let mut some = || random.random_range(0.0..0.1);
                let (loss, duplicate, corrupt, reorder) = (some(), some(), some(), some());
                Self::Noise(Link {
                    loss,
                    duplicate,
                    corrupt,
                    reorder,
                    delay: Duration::from_millis(random.random_range(0..100)),
                    jitter: Duration::from_millis(random.random_range(0..50)),
                    ..Link::CLEAR
                })
            }
            4 => Self::Resets(random.random_range(0.001..0.02)),
            5 => Self::NoAnswers(one),
            _ => Self::Slow(one, other, random.random_range(8_000..64_000)),
        }
    }

    /// Its kind.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Partition(..) => "W1 partition",
            Self::Isolate(_) => "W1 isolated, W4 half open",
            Self::OneWay(..) => "W2 one-way",
            Self::Noise(_) => "W3 loss, doubles, corruption, delay",
            Self::Resets(_) => "W5 resets",
            Self::NoAnswers(_) => "W6 answers lost",
            Self::Slow(..) => "W7 slow link",
        }
    }

    /// Begins. It ends when the network is healed.
    pub fn begin(&self, relay: &Relay) {
        let cut = Link {
            cut: true,
            ..Link::CLEAR
        };
        let set = |from: usize, to: usize, link: Link| {
            relay.set(super::address(from), super::address(to), link);
        };
        let everywhere = |link: Link| {
            for from in 0..=relay.nodes() {
                for to in (0..=relay.nodes()).filter(|to| *to != from) {
                    set(from, to, link);
                }
            }
        };
        match *self {
            Self::Partition(a, b) => {
                set(a, b, cut);
                set(b, a, cut);
            }
            Self::Isolate(a) => {
                for other in (0..=relay.nodes()).filter(|other| *other != a) {
                    set(a, other, cut);
                    set(other, a, cut);
                }
            }
            Self::OneWay(from, to) => set(from, to, cut),
            Self::NoAnswers(from) => {
                for to in (0..=relay.nodes()).filter(|to| *to != from) {
                    set(from, to, cut);
                }
            }
            Self::Noise(link) => everywhere(link),
            Self::Resets(reset) => everywhere(Link {
                reset,
                ..Link::CLEAR
            }),
            Self::Slow(from, to, bandwidth) => set(
                from,
                to,
                Link {
                    bandwidth,
                    ..Link::CLEAR
                },
            ),
        }
    }
}
