//! A model of a Raft group of three. Elections and log replication are modelled; commands and the fence are the product's.

use std::rc::Rc;

use ferrymq_replica::{AppliedState, Command, Fence, Verdict};
use ferrymq_types::{Epoch, Position, WriteSet};

use crate::sim::Fault;
use crate::sim::dice::Dice;

#[derive(Debug, Clone)]
struct Entry {
    term: u64,
    command: Command,
    /// The write sets of the submission that the command belongs to.
    sets: Rc<[WriteSet]>,
}

/// What happens to the active replica's proposals.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Trouble {
    /// It is cut off and the other two have taken over, which it does not know.
    Superseded,
    /// Raft refuses some proposals and accepts others, as with a lease that keeps expiring.
    Refusing,
    /// Proposals are held up until after its next takeover.
    Delayed,
}

/// What the group reports to the engine.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Progress {
    pub(crate) committed: Position,
    pub(crate) proved: u64,
}

#[derive(Debug)]
pub(crate) struct Group {
    fault: Option<Fault>,
    /// The synced log of each replica.
    disks: [Vec<Entry>; 3],
    term: u64,
    leader: usize,
    /// The leader's log in memory.
    log: Vec<Entry>,
    /// The index of the current engine's first proposal.
    first_own: usize,
    applied: usize,
    fence: Fence<()>,
    /// The write sets that have been applied.
    history: Vec<WriteSet>,
    trouble: Option<Trouble>,
    delayed: Vec<Entry>,
    tickets: u64,
    progress: Progress,
    skipped: u64,
}

impl Group {
    pub(crate) fn new(fault: Option<Fault>) -> Self {
        Self {
            fault,
            disks: Default::default(),
            term: 0,
            leader: 0,
            log: Vec::new(),
            first_own: 0,
            applied: 0,
            fence: Fence::new(AppliedState::default()),
            history: Vec::new(),
            trouble: None,
            delayed: Vec::new(),
            tickets: 0,
            progress: Progress::default(),
            skipped: 0,
        }
    }

    pub(crate) fn epoch(&self) -> Epoch {
        self.fence.state().epoch
    }

    pub(crate) fn history(&self) -> &[WriteSet] {
        &self.history
    }

    pub(crate) fn progress(&self) -> Progress {
        self.progress
    }

    pub(crate) fn trouble(&self) -> Option<Trouble> {
        self.trouble
    }

    pub(crate) fn is_proving(&self) -> bool {
        self.progress.proved < self.tickets
    }

    /// The number of commands that the fence has skipped since the last call.
    pub(crate) fn take_skipped(&mut self) -> u64 {
        std::mem::take(&mut self.skipped)
    }

    pub(crate) fn begin_trouble(&mut self, trouble: Trouble) {
        self.trouble = Some(trouble);
        if trouble == Trouble::Superseded {
            self.elect_without(self.leader);
        }
    }

    /// Begins the epoch of the next engine. Returns whether it runs on another replica.
    pub(crate) fn take_over(&mut self, dice: &mut Dice) -> bool {
        let (before, trouble) = (self.leader, self.trouble.take());
        match trouble {
            Some(Trouble::Superseded) => {}
            Some(Trouble::Refusing | Trouble::Delayed) => self.commit_takeover((before + 1) % 3),
            None if dice.percent(30) => self.elect_without(dice.index(3)),
            None => {
                self.elect_without(before);
                if dice.percent(50) {
                    // Its disk is lost. The replacement votes once it has caught up.
                    self.disks[before] = self.log.clone();
                }
            }
        }
        self.log.append(&mut self.delayed);
        self.first_own = self.log.len();
        self.progress = Progress {
            committed: self.position(),
            proved: self.tickets,
        };
        self.leader != before || trouble == Some(Trouble::Superseded)
    }

    /// Two replicas elect the one with the more recent log. What the old leader had only in memory is lost.
    fn elect_without(&mut self, absent: usize) {
        let mut voters = [(absent + 1) % 3, (absent + 2) % 3];
        voters.sort_by_key(|voter| {
            (
                self.disks[*voter].last().map(|entry| entry.term),
                self.disks[*voter].len(),
            )
        });
        (self.term, self.leader) = (self.term + 1, voters[1]);
        self.log = self.disks[self.leader].clone();
        self.commit_takeover(voters[0]);
    }

    fn commit_takeover(&mut self, follower: usize) {
        self.log.push(Entry {
            term: self.term,
            command: Command::takeover(1),
            sets: Rc::new([]),
        });
        for replica in [self.leader, follower] {
            self.sync(replica, self.log.len());
        }
        self.apply_committed();
    }

    /// Proposes write sets that follow position `after`.
    pub(crate) fn propose(&mut self, sets: Vec<WriteSet>, after: Position, dice: &mut Dice) {
        let commands = Command::batch(&sets, self.epoch(), after, None, u64::MAX)
            .expect("the engine's positions have no gap");
        let sets: Rc<[WriteSet]> = sets.into();
        for command in commands {
            let entry = Entry {
                term: self.term,
                command,
                sets: sets.clone(),
            };
            match self.trouble {
                Some(Trouble::Superseded) => {}
                Some(Trouble::Refusing) if dice.percent(40) => {}
                Some(Trouble::Delayed) => self.delayed.push(entry),
                Some(Trouble::Refusing) | None => self.log.push(entry),
            }
        }
    }

    /// Begins a leadership proof and returns its ticket.
    pub(crate) fn prove(&mut self) -> u64 {
        self.tickets += 1;
        self.tickets
    }

    /// One replica syncs more of the leader's log and answers. The leader's disk is the fastest, and one follower lags.
    pub(crate) fn replicate(&mut self, dice: &mut Dice) {
        if self.trouble == Some(Trouble::Superseded) {
            return;
        }
        let replica = (self.leader + dice.pick(&[0, 0, 0, 1, 1, 2])) % 3;
        self.sync(replica, self.log.len() - dice.pick(&[0, 0, 0, 1]));
        self.apply_committed();
        if replica != self.leader {
            self.progress.proved = self.tickets;
        }
        let mut committed = self.position();
        if self.fault == Some(Fault::AcknowledgedBeforeMajority) && self.trouble.is_none() {
            let local = self.disks[self.leader]
                .iter()
                .skip(self.first_own)
                .next_back()
                .and_then(|entry| entry.sets.last());
            committed = committed.max(local.map_or(Position::ZERO, |set| set.position));
        }
        self.progress.committed = self.progress.committed.max(committed);
    }

    fn position(&self) -> Position {
        self.history
            .last()
            .map_or(Position::ZERO, |set| set.position)
    }

    /// The length of the prefix of the leader's log that a replica has synced.
    fn matched(&self, replica: usize) -> usize {
        let mut pairs = self.disks[replica].iter().zip(&self.log);
        pairs
            .rposition(|(own, leaders)| own.term == leaders.term)
            .map_or(0, |index| index + 1)
    }

    fn sync(&mut self, replica: usize, end: usize) {
        let matched = self.matched(replica);
        if matched < end {
            self.disks[replica].truncate(matched);
            self.disks[replica].extend_from_slice(&self.log[matched..end]);
        }
    }

    fn apply_committed(&mut self) {
        let mut matched = [0, 1, 2].map(|replica| self.matched(replica));
        matched.sort_unstable();
        for Entry { command, sets, .. } in &self.log[self.applied..matched[1]] {
            match self.fence.admit(command, ()) {
                Verdict::Batch { first, last, .. } => {
                    let batch = sets
                        .iter()
                        .filter(|set| (first..=last).contains(&set.position));
                    self.history.extend(batch.cloned());
                }
                Verdict::Skipped if self.fault == Some(Fault::BatchesNotFenced) => {
                    self.history.extend_from_slice(sets)
                }
                Verdict::Skipped => self.skipped += 1,
                Verdict::Accepted => {}
            }
        }
        self.applied = matched[1];
    }
}
