//! The list of cases.

use futures::FutureExt as _;
use futures::future::LocalBoxFuture;

use super::cluster::Cluster;
use super::damage::{self, FileKind};
use super::definitions::{self, Change};
use super::failover::{self, Loss};
use super::rollback::{self, Damage, Target};
use super::{crashes, followers, slow_disks};
use crate::chaos::Verdict;
use crate::chaos::fault::Equipment;

/// Which cases a run has.
#[derive(Debug)]
pub enum Cases {
    /// The few that CI has time for.
    Short,
    /// Those whose name contains one of these comma-separated texts; all if it is empty.
    Matching(String),
}

impl Cases {
    pub(super) fn select(self) -> Vec<Case> {
        let texts = match &self {
            Self::Short => {
                "active killed,active paused,active cut off,power loss,wiped disk,replica: newest record"
            }
            Self::Matching(texts) => texts,
        };
        let names: Vec<_> = ALL.iter().map(Case::name).collect();
        for text in texts.split(',') {
            assert!(
                names.iter().any(|name| name.contains(text)),
                "no case matches {text:?}; the cases are {names:#?}"
            );
        }
        ALL.iter()
            .copied()
            .filter(|case| texts.split(',').any(|text| case.name().contains(text)))
            .collect()
    }
}

/// When a case can run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Conversion,
    Repeatable,
    /// It leaves larger journals, which would make checkpoints and snapshots rare.
    Last,
}

#[derive(Debug, Clone, Copy)]
enum Fault {
    FounderCrashes,
    LearnerCrashes,
    InstallCrashes,
    CheckpointCrashes,
    Lose(Loss),
    Handover,
    PowerLoss,
    FailoverAfter(Change),
    LargeMessage,
    LargestMessage,
    SlowDisks,
    StandbyDisksPause,
    CheckpointsPause,
    ActiveDiskHangs,
    SlowFollower,
    FullFollower,
    FullLeader,
    WipedDisk,
    WipedStore,
    FlippedBit(FileKind),
    Rollback(Target, Damage),
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Case(&'static str, Fault);

const ALL: &[Case] = &[
    Case("conversion: founder crashes", Fault::FounderCrashes),
    Case("conversion: learner crashes", Fault::LearnerCrashes),
    Case("active killed", Fault::Lose(Loss::Kill)),
    Case("active paused", Fault::Lose(Loss::Pause)),
    Case("active cut off", Fault::Lose(Loss::Partition)),
    Case("active terminated", Fault::Handover),
    Case("majority lost and regained", Fault::Lose(Loss::Majority)),
    Case("slow disk: all nodes", Fault::SlowDisks),
    Case("slow disk: standbys pause", Fault::StandbyDisksPause),
    Case("slow disk: row stores pause", Fault::CheckpointsPause),
    Case("slow disk: leader hangs", Fault::ActiveDiskHangs),
    Case("power loss on all nodes", Fault::PowerLoss),
    Case(
        "failover after DEFINE",
        Fault::FailoverAfter(Change::Define),
    ),
    Case(
        "failover after DELETE",
        Fault::FailoverAfter(Change::Delete),
    ),
    Case(
        "failover after a revoked right",
        Fault::FailoverAfter(Change::Revoke),
    ),
    Case("failover within a 4 MB message", Fault::LargeMessage),
    Case("snapshot install crashes", Fault::InstallCrashes),
    Case("checkpoint crashes", Fault::CheckpointCrashes),
    Case("slow follower", Fault::SlowFollower),
    Case("full follower", Fault::FullFollower),
    Case("full leader", Fault::FullLeader),
    Case("wiped disk", Fault::WipedDisk),
    Case("wiped store", Fault::WipedStore),
    Case("flipped bit: segment", Fault::FlippedBit(FileKind::Segment)),
    Case(
        "flipped bit: journal.meta",
        Fault::FlippedBit(FileKind::JournalMeta),
    ),
    Case("flipped bit: guard.bin", Fault::FlippedBit(FileKind::Guard)),
    Case(
        "flipped bit: replica.state",
        Fault::FlippedBit(FileKind::State),
    ),
    Case("flipped bit: table", Fault::FlippedBit(FileKind::Table)),
    Case(
        "flipped bit: stored body",
        Fault::FlippedBit(FileKind::Body),
    ),
    Case(
        "flipped bit: MANIFEST",
        Fault::FlippedBit(FileKind::Manifest),
    ),
    Case("flipped bit: CURRENT", Fault::FlippedBit(FileKind::Current)),
    Case("flipped bit: qmid", Fault::FlippedBit(FileKind::Identity)),
    Case(
        "rollback of replica: newest record flipped",
        Fault::Rollback(Target::Replica, Damage::FlippedBit),
    ),
    Case(
        "rollback of replica: lost write",
        Fault::Rollback(Target::Replica, Damage::LostWrite),
    ),
    Case(
        "rollback of replica: misdirected write",
        Fault::Rollback(Target::Replica, Damage::MisdirectedWrite),
    ),
    Case(
        "rollback of replica: older file",
        Fault::Rollback(Target::Replica, Damage::OlderFile),
    ),
    Case(
        "rollback of replica: older directory",
        Fault::Rollback(Target::Replica, Damage::OlderDirectory),
    ),
    Case(
        "rollback of definitions: newest record flipped",
        Fault::Rollback(Target::Definitions, Damage::FlippedBit),
    ),
    Case(
        "rollback of definitions: lost write",
        Fault::Rollback(Target::Definitions, Damage::LostWrite),
    ),
    Case(
        "rollback of definitions: misdirected write",
        Fault::Rollback(Target::Definitions, Damage::MisdirectedWrite),
    ),
    Case(
        "rollback of definitions: older file",
        Fault::Rollback(Target::Definitions, Damage::OlderFile),
    ),
    Case(
        "rollback of definitions: older directory",
        Fault::Rollback(Target::Definitions, Damage::OlderDirectory),
    ),
    Case(
        "rollback of node: older directory",
        Fault::Rollback(Target::Node, Damage::OlderDirectory),
    ),
    Case("failover within a 100 MiB message", Fault::LargestMessage),
];

impl Case {
    pub(super) const fn name(&self) -> &'static str {
        self.0
    }

    pub(super) const fn stage(&self) -> Stage {
        match self.1 {
            Fault::FounderCrashes | Fault::LearnerCrashes => Stage::Conversion,
            Fault::LargestMessage => Stage::Last,
            _ => Stage::Repeatable,
        }
    }

    pub(super) fn is_possible(&self, equipment: &Equipment) -> bool {
        match self.1 {
            Fault::PowerLoss | Fault::FullFollower | Fault::FullLeader => {
                !equipment.disks.is_empty()
            }
            _ => true,
        }
    }

    /// Returns whether the fault took hold. Afterwards every node runs.
    pub(super) fn inject<'a>(
        &self,
        cluster: &'a mut Cluster,
        qmgr: usize,
    ) -> LocalBoxFuture<'a, Verdict<bool>> {
        match self.1 {
            Fault::FounderCrashes => crashes::founder(cluster).boxed_local(),
            Fault::LearnerCrashes => crashes::learner(cluster).boxed_local(),
            Fault::InstallCrashes => crashes::install(cluster, qmgr).boxed_local(),
            Fault::CheckpointCrashes => crashes::checkpoint(cluster, qmgr).boxed_local(),
            Fault::Lose(loss) => failover::lose(cluster, qmgr, loss).boxed_local(),
            Fault::Handover => failover::terminate(cluster, qmgr).boxed_local(),
            Fault::PowerLoss => failover::power_loss(cluster, qmgr).boxed_local(),
            Fault::FailoverAfter(change) => {
                definitions::fail_over_after(cluster, qmgr, change).boxed_local()
            }
            Fault::LargeMessage => failover::within_message(cluster, qmgr, 4_000_000).boxed_local(),
            Fault::LargestMessage => failover::within_largest_message(cluster, qmgr).boxed_local(),
            Fault::SlowDisks => slow_disks::all_slow(cluster, qmgr).boxed_local(),
            Fault::StandbyDisksPause => slow_disks::standbys_pause(cluster, qmgr).boxed_local(),
            Fault::CheckpointsPause => slow_disks::checkpoints_pause(cluster, qmgr).boxed_local(),
            Fault::ActiveDiskHangs => slow_disks::active_hangs(cluster, qmgr).boxed_local(),
            Fault::SlowFollower => followers::slow(cluster, qmgr).boxed_local(),
            Fault::FullFollower => followers::full(cluster, qmgr).boxed_local(),
            Fault::FullLeader => followers::full_leader(cluster, qmgr).boxed_local(),
            Fault::Rollback(target, damage) => {
                rollback::inject(cluster, qmgr, target, damage).boxed_local()
            }
            Fault::WipedDisk => damage::wipe_disk(cluster, qmgr).boxed_local(),
            Fault::WipedStore => damage::wipe_store(cluster, qmgr).boxed_local(),
            Fault::FlippedBit(kind) => damage::flip_bit(cluster, qmgr, kind).boxed_local(),
        }
    }
}
