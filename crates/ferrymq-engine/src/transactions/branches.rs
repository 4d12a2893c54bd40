//! The XA branches (ADR 29).
//!
//! Invariants:
//! - Each branch has one stored record, which is written with its puts and deleted with its commit or backout.
//! - The puts of a branch in doubt are uncommitted and its gets are locked, also after a recovery.
//! - A branch belongs to no connection and has no timer.

use std::ops::Bound::{Excluded, Unbounded};

use bytes::Bytes;
use ferrymq_types::{
    BodyId, Change, ObjectId, QueueName, QueueRow, ReasonCode, Sequence, Timestamp,
    UnitOfWorkOutcome,
};

use super::branch_record::{BRANCH_QUEUE, BranchRecord};
use super::unit::{LockedMessage, UnitOfWork};
use crate::api::{BranchCounts, BranchEnd, BranchId, BranchStatus, ConnectionId, Failure, State};
use crate::journal::Journal;
use crate::queues::{Cause, Queues};
use crate::work::{BTreeMap, BTreeSet, VecDeque};

const BRANCHES_MAX: usize = 20_000;

const FENCED_MAX: usize = 10_000;

const LISTED_MAX: usize = 128;

#[derive(Debug)]
struct Branch {
    status: BranchStatus,
    record: Sequence,
    /// `None` once its outcome was forced.
    work: Option<Box<UnitOfWork>>,
}

#[derive(Debug, Default)]
pub(crate) struct Branches {
    by_id: BTreeMap<BranchId, Branch>,
    /// Those in doubt.
    by_age: BTreeSet<(Timestamp, Sequence)>,
    /// Ids that were rolled back before their prepare arrived. They are not stored, because no open unit of work survives a restart.
    fenced: BTreeSet<BranchId>,
    fence_order: VecDeque<BranchId>,
    is_queue_stored: bool,
}

impl Branches {
    pub(crate) fn check_new(&self, id: &BranchId, unit: &UnitOfWork) -> Result<(), Failure> {
        let (reason, text) = if self.by_id.contains_key(id) {
            (
                ReasonCode::XID_IN_USE,
                "another branch has this Xid; give each transaction manager its own name",
            )
        } else if self.fenced.contains(id) {
            (
                ReasonCode::BACKED_OUT,
                "the transaction manager has already rolled back this branch",
            )
        } else if self.by_id.len() >= BRANCHES_MAX {
            (
                ReasonCode::LIMIT_EXCEEDED,
                "the queue manager has 20,000 XA branches; see `ferrymq xa list`",
            )
        } else if !unit.retains.is_empty() {
            (
                ReasonCode::FUNCTION_NOT_SUPPORTED,
                "a retained publication cannot be prepared; publish it outside XA",
            )
        } else {
            return Ok(());
        };
        Err(Failure::from(reason).explained(text))
    }

    /// Keeps a closed unit of work. The caller writes `changes`, which have its puts.
    pub(crate) fn add(
        &mut self,
        journal: &mut Journal,
        queues: &Queues,
        status: BranchStatus,
        unit: UnitOfWork,
        changes: &mut Vec<Change>,
    ) {
        let due = |at| unit.delays.get(at).map_or(0, |due| due.as_millis());
        let backouts = |queue, at| {
            queues
                .entry(queue, at)
                .map_or(0, |it| u64::from(it.backout_count))
        };
        let record = BranchRecord {
            status,
            puts: unit
                .puts
                .iter()
                .map(|(queue, at)| (*queue, *at, due(at)))
                .collect(),
            gets: unit
                .gets
                .iter()
                .map(|(at, it)| (it.queue, at, backouts(it.queue, at)))
                .collect(),
        };
        let sequence = self.store(journal, &record, changes);
        self.insert(record.status, sequence, Some(unit));
    }

    fn insert(&mut self, status: BranchStatus, record: Sequence, work: Option<UnitOfWork>) {
        if work.is_some() {
            self.by_age.insert((status.prepared, record));
        }
        self.by_id.insert(
            status.id.clone(),
            Branch {
                status,
                record,
                work: work.map(Box::new),
            },
        );
    }

    fn store(
        &mut self,
        journal: &mut Journal,
        record: &BranchRecord,
        changes: &mut Vec<Change>,
    ) -> Sequence {
        let (queue, sequence) = (BRANCH_QUEUE, journal.next_sequence());
        if !std::mem::replace(&mut self.is_queue_stored, true) {
            let name = QueueName::new("SYSTEM.XA.BRANCHES").expect("a valid name");
            let row = QueueRow {
                name,
                closed: false,
                trigger_used: None,
                faulted: None,
                purge: None,
                definition: None,
            };
            changes.push(Change::SetQueue { queue, row });
        }
        let id = BodyId::new(sequence.get());
        changes.push(Change::SetBody {
            id,
            body: Bytes::new(),
        });
        changes.push(Change::SetMessage {
            queue,
            sequence,
            row: Box::new(record.to_row(id)),
        });
        sequence
    }

    /// Returns the work of the branch, if it has any, and the changes of its record. The caller writes both in one write set.
    pub(crate) fn end(
        &mut self,
        journal: &mut Journal,
        id: &BranchId,
        end: &BranchEnd,
    ) -> Result<(Option<UnitOfWork>, Vec<Change>), ReasonCode> {
        let Some(branch) = self.by_id.get(id) else {
            if matches!(end, BranchEnd::BackOut(_)) {
                self.fence(id);
            }
            return Err(ReasonCode::XID_UNKNOWN);
        };
        match (branch.status.forced, matches!(end, BranchEnd::Forget)) {
            (None, true) => return Err(ReasonCode::XID_IN_USE),
            (Some(UnitOfWorkOutcome::Committed), false) => {
                return Err(ReasonCode::HEURISTIC_COMMIT);
            }
            (Some(UnitOfWorkOutcome::BackedOut), false) => {
                return Err(ReasonCode::HEURISTIC_BACKOUT);
            }
            (None, false) | (Some(_), true) => {}
        }
        let Branch {
            mut status,
            record,
            work,
        } = self.by_id.remove(id).ok_or(ReasonCode::XID_UNKNOWN)?;
        self.by_age.remove(&(status.prepared, record));
        let mut changes = vec![
            Change::DeleteMessage {
                queue: BRANCH_QUEUE,
                sequence: record,
            },
            Change::DeleteBody {
                id: BodyId::new(record.get()),
            },
        ];
        if let BranchEnd::Force(outcome) = end {
            status.forced = Some(*outcome);
            let record = BranchRecord {
                status,
                puts: Vec::new(),
                gets: Vec::new(),
            };
            let sequence = self.store(journal, &record, &mut changes);
            self.insert(record.status, sequence, None);
        }
        Ok((work.map(|unit| *unit), changes))
    }

    fn fence(&mut self, id: &BranchId) {
        if self.fenced.insert(id.clone()) {
            self.fence_order.push_back(id.clone());
        }
        if self.fence_order.len() > FENCED_MAX
            && let Some(oldest) = self.fence_order.pop_front()
        {
            self.fenced.remove(&oldest);
        }
    }

    /// Hides the messages of a stored branch again. Non-persistent ones may be gone.
    pub(crate) fn recover(
        &mut self,
        queues: &mut Queues,
        sequence: Sequence,
        record: BranchRecord,
    ) {
        // Whoever ends the branch lends it a connection.
        let mut unit = UnitOfWork::new(ConnectionId(0));
        for (queue, at, due) in record.puts {
            if queues.entry(queue, at).is_some() {
                queues.hide(queue, at, State::Uncommitted);
                unit.puts.push((queue, at));
                unit.delays
                    .extend((due > 0).then(|| (at, Timestamp::from_millis(due))));
            }
        }
        for (queue, at, backouts) in record.gets {
            if queues.lock_prepared(queue, at, u32::try_from(backouts).unwrap_or(u32::MAX)) {
                unit.got = unit.got.saturating_add(1);
                unit.gets.insert(
                    at,
                    LockedMessage {
                        queue,
                        taker: crate::connections::Taker::default(),
                        row: None,
                        report: None,
                        number: unit.got,
                    },
                );
            }
        }
        unit.count_in_doubt(queues);
        let work = record.status.forced.is_none().then_some(unit);
        self.insert(record.status, sequence, work);
    }

    /// The work that is in doubt.
    pub(crate) fn units(&self) -> impl Iterator<Item = &UnitOfWork> {
        self.by_id
            .values()
            .filter_map(|branch| branch.work.as_deref())
    }

    pub(crate) fn page(&self, after: &BranchId) -> Vec<BranchStatus> {
        let later = self.by_id.range((Excluded(after.clone()), Unbounded));
        later
            .take(LISTED_MAX)
            .map(|(_, branch)| branch.status.clone())
            .collect()
    }

    pub(crate) fn counts(&self) -> BranchCounts {
        BranchCounts {
            prepared: self.by_age.len() as u64,
            forced: self.by_id.len().saturating_sub(self.by_age.len()) as u64,
            oldest: self.by_age.first().map(|(time, _)| *time),
        }
    }
}

impl UnitOfWork {
    pub(crate) fn count_in_doubt(&self, queues: &mut Queues) {
        let gets = self.gets.iter().map(|(at, it)| (it.queue, at));
        for (queue, at) in gets.chain(self.puts.iter().copied()) {
            queues.set_in_doubt(queue, at, true);
        }
        // These puts may have kept a later message from being the first.
        let delayed = self
            .puts
            .iter()
            .filter(|(_, at)| self.delays.contains_key(at));
        for queue in delayed
            .map(|it| it.0)
            .chain(self.triggers.iter().map(|it| it.source))
        {
            queues.check_trigger(queue, Cause::Closed);
        }
    }

    /// A committed put triggers now, unless it has a trigger message already: its reader may have left, or a restart has lost that message.
    pub(crate) fn end_doubt(&self, queues: &mut Queues, commits: bool) {
        let triggered: BTreeSet<ObjectId> = self.triggers.iter().map(|it| it.source).collect();
        for &(queue, at) in &self.puts {
            if commits && !triggered.contains(&queue) && !self.delays.contains_key(&at) {
                queues.arrive_again(queue, at);
            }
            queues.set_in_doubt(queue, at, false);
        }
        for (at, locked) in self.gets.iter() {
            queues.set_in_doubt(locked.queue, at, false);
        }
    }

    /// Makes the reports of its deliveries ordinary puts, and drops what the store can supply later. Returns its gets.
    pub(crate) fn detach(&mut self) -> Vec<(ObjectId, Sequence)> {
        let gets: Vec<_> = self.gets.iter().map(|(at, it)| (it.queue, at)).collect();
        for (_, at) in &gets {
            if let Some(locked) = self.gets.get_mut(*at) {
                locked.row = None;
                self.puts
                    .extend(locked.report.take().map(|it| (it.queue, it.sequence)));
            }
        }
        self.moved_handles = BTreeSet::new();
        self.bytes = 0;
        gets
    }
}
