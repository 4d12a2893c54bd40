//! The rules for a voter that may have forgotten entries or its vote. They do no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

/// After a power cut that left no sign of damage, how long a majority waits for the other voters.
pub const POWER_CUT_WAIT: Duration = Duration::from_secs(120);

/// The id of a log entry. The order is that of Raft's election restriction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogPoint {
    /// The term of the leader that made it.
    pub term: u64,
    /// Its index in the log.
    pub index: u64,
}

impl LogPoint {
    /// From its fields.
    #[must_use]
    pub const fn new(term: u64, index: u64) -> Self {
        Self { term, index }
    }

    /// Whether no log can hold both entries. A leader whose log has an entry that contradicts a committed one has lost that one.
    #[must_use]
    pub const fn contradicts(self, other: Self) -> bool {
        (self.index <= other.index && self.term > other.term)
            || (self.index >= other.index && self.term < other.term)
    }
}

/// Why a voter is in recovery, from the weakest evidence to the strongest. The numbers are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// The machine restarted while the voter ran. Nothing shows a loss, but its record may be as old as its log.
    PowerCut = 1,
    /// The end of the log failed its checksum: a torn write, or damage to an acknowledged record.
    DiscardedTail = 2,
    /// The log lacks an entry that was acknowledged.
    MissingEntries = 3,
    /// The stored vote is older than one that was given.
    OlderVote = 4,
    /// The voter's own record is unreadable.
    DamagedRecord = 5,
    /// The files are a copy, which may be of any age.
    Copied = 6,
}

impl Cause {
    pub(crate) const fn from_code(code: u32) -> Option<Self> {
        Some(match code {
            0 => return None,
            1 => Self::PowerCut,
            2 => Self::DiscardedTail,
            3 => Self::MissingEntries,
            4 => Self::OlderVote,
            6 => Self::Copied,
            _ => Self::DamagedRecord,
        })
    }

    pub(crate) fn hides_votes(self) -> bool {
        self >= Self::OlderVote
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::PowerCut => "its machine restarted while it was running",
            Self::DiscardedTail => "the last record of its log was damaged or torn",
            Self::MissingEntries => "its log lacks entries that it had acknowledged",
            Self::OlderVote => "its stored vote is older than one that it had given",
            Self::DamagedRecord => "its file voter.state is damaged",
            Self::Copied => "its files were copied, restored or changed by another program",
        })
    }
}

/// The state of a member of the group. That of a peer must have been asked for after the voter was opened.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Report {
    /// The term of its vote.
    pub term: u64,
    /// The last entry of its log, synced or not.
    pub last: Option<LogPoint>,
    /// Whether it is the elected leader of `term`.
    pub leads: bool,
    /// The voters of the newest membership in its log; of both sets while that is joint.
    pub voters: BTreeSet<u64>,
}

impl Report {
    /// From its fields. The default stands for a voter whose store is known to be gone.
    #[must_use]
    pub const fn new(
        term: u64,
        last: Option<LogPoint>,
        leads: bool,
        voters: BTreeSet<u64>,
    ) -> Self {
        Self {
            term,
            last,
            leads,
            voters,
        }
    }
}

/// What the caller of [`crate::voter::Voter::review`] must do or say.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// The voter is not in recovery.
    Done,
    /// Recovery has ended without these voters, which were absent for [`POWER_CUT_WAIT`].
    StoppedWaiting(BTreeSet<u64>),
    /// It needs a report from these voters, or a leader.
    Waiting(BTreeSet<u64>),
    /// It knows what it lacks, and waits for a leader to send that.
    CatchingUp,
    /// Raft must store a vote for nobody in this term, because the voter may have voted in it already.
    RaiseTerm(u64),
}

/// What a voter may have forgotten.
#[derive(Debug, Clone)]
pub(crate) struct Recovery {
    cause: Cause,
    /// A log that ends here or later has every committed entry that the voter acknowledged. `None` while its term is unknown.
    needed: Option<Option<LogPoint>>,
    is_compared: bool,
    /// For how long a majority has been reporting.
    waited: Duration,
}

impl Recovery {
    /// `term` is the voter's term, if that is known to be the highest in which it took part.
    pub(crate) fn new(cause: Cause, term: Option<u64>) -> Self {
        Self {
            cause,
            // The leader of a later term had all that was committed before it.
            needed: term.map(|term| Some(LogPoint::new(term.saturating_add(1), 0))),
            is_compared: false,
            waited: Duration::ZERO,
        }
    }

    pub(crate) const fn cause(&self) -> Cause {
        self.cause
    }

    pub(crate) const fn knows_term(&self) -> bool {
        self.needed.is_some()
    }

    pub(crate) fn is_complete(&self, last: Option<LogPoint>) -> bool {
        self.needed.is_some_and(|needed| last >= needed)
    }

    /// Lowers the estimate of what was forgotten. `recorded_term` is the highest term in the voter's own record.
    pub(crate) fn review(
        &mut self,
        (id, own): (u64, &Report),
        recorded_term: u64,
        peers: &BTreeMap<u64, Report>,
        elapsed: Duration,
    ) -> Step {
        let all = || peers.values().chain([own]);
        // The voter's own membership may be as old as its log.
        let newest = all().max_by_key(|report| report.last).unwrap_or(own);
        let absent = newest.voters.iter().copied();
        let absent: BTreeSet<u64> = absent
            .filter(|voter| *voter != id && !peers.contains_key(voter))
            .collect();
        if absent.is_empty() && !newest.voters.is_empty() {
            let term = all()
                .map(|report| report.term)
                .fold(recorded_term, u64::max);
            if !self.knows_term() && term > own.term {
                return Step::RaiseTerm(term);
            }
            self.lower(newest.last);
        } else if self.knows_term()
            && let Some(leader) = peers
                .values()
                .find(|peer| peer.leads && peer.term >= own.term)
        {
            self.lower(leader.last);
        }
        // Half is enough: while a voter is being replaced, both its old and its new store are listed.
        if self.cause == Cause::PowerCut && 2 * absent.len() <= newest.voters.len() {
            self.waited += elapsed;
            if self.waited >= POWER_CUT_WAIT {
                // The voters that did report may still have an entry that this one lost.
                self.lower(newest.last);
            }
        }
        if self.waited >= POWER_CUT_WAIT && !absent.is_empty() {
            Step::StoppedWaiting(absent)
        } else if self.is_compared && (absent.is_empty() || peers.values().any(|peer| peer.leads)) {
            Step::CatchingUp
        } else {
            Step::Waiting(absent)
        }
    }

    fn lower(&mut self, last: Option<LogPoint>) {
        self.needed = Some(self.needed.map_or(last, |needed| needed.min(last)));
        self.is_compared = true;
    }
}
