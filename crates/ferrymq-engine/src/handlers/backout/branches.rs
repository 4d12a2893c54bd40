//! The two phases of an XA branch, each in one write set.

use ferrymq_types::{ReasonCode, UnitOfWorkId, UnitOfWorkOutcome};

use super::BackoutHandler;
use crate::api::{
    Answer, AttributedCause, BranchEnd, BranchId, BranchStatus, ConnectionId, Failure, Reply, Step,
};
use crate::handlers::commit::{CommitRecord, commit_handler};

impl BackoutHandler<'_> {
    /// Stores the puts on their queues, where they stay uncommitted. So the commit needs neither depth nor space.
    pub(crate) fn prepare(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        id: UnitOfWorkId,
        branch: BranchId,
    ) -> Answer {
        self.transactions.own_unit(connection, id)?;
        let open = self
            .transactions
            .get(id)
            .ok_or(ReasonCode::UOW_NOT_AVAILABLE)?;
        if let Err(why) = self.transactions.branches().check_new(&branch, open) {
            let cause = AttributedCause {
                // The limit refuses every branch, and must not turn a whole queue into dead letters.
                released: why.reason == ReasonCode::LIMIT_EXCEEDED,
                ..AttributedCause::call_failed(Some(&why))
            };
            self.back_out_unit(step, id, &cause);
            return Err(why);
        }
        let mut unit = self
            .transactions
            .close_unit(self.queues, id)
            .ok_or(ReasonCode::UOW_NOT_AVAILABLE)?;
        self.connections
            .unit_ended(connection, &unit.moved_handles, id, true);
        commit_handler!(self).share_report_bodies(&unit);
        for (queue, sequence) in unit.detach() {
            self.queues.prepare_key(queue, sequence);
        }
        unit.count_in_doubt(self.queues);
        let status = BranchStatus {
            id: branch,
            application: self
                .connections
                .application(connection)
                .unwrap_or_default()
                .to_owned(),
            prepared: step.now,
            puts: unit.puts.len() as u64,
            gets: unit.gets.len() as u64,
            forced: None,
        };
        let (puts, mut changes) = (unit.puts.clone(), Vec::new());
        commit_handler!(self).store_puts(&unit, &mut changes);
        self.transactions
            .branches_mut()
            .add(self.journal, self.queues, status, unit, &mut changes);
        let position = self.journal.write(step, changes);
        for (queue, sequence) in puts {
            self.queues.written(queue, sequence, position);
            self.bodies
                .committed(sequence, self.queues.backlog(queue, sequence));
        }
        Ok((position, Reply::Done))
    }

    /// The answer must wait for the last write set, also if it is a failure: a crash could bring back a branch that is unknown now.
    pub(crate) fn end_branch(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        branch: &BranchId,
        end: BranchEnd,
    ) -> Result<Reply, Failure> {
        let ended = self
            .transactions
            .branches_mut()
            .end(self.journal, branch, &end);
        let (work, record) = ended.map_err(|reason| Failure::of(reason, &branch.xid))?;
        let Some(mut unit) = work else {
            self.journal.write(step, record);
            return Ok(Reply::Done);
        };
        let backout = match end {
            BranchEnd::Commit | BranchEnd::Force(UnitOfWorkOutcome::Committed) => None,
            BranchEnd::BackOut(cause) => Some(AttributedCause::said(cause)),
            BranchEnd::Force(UnitOfWorkOutcome::BackedOut) | BranchEnd::Forget => {
                Some(AttributedCause::backed_out())
            }
        };
        unit.end_doubt(self.queues, backout.is_none());
        (unit.connection, unit.branch_end) = (connection, Some(record));
        let id = self.transactions.reopen(unit);
        match backout {
            Some(cause) => self.back_out_quietly(step, id, &cause),
            None => commit_handler!(self).commit_unit(step, id, CommitRecord::Nothing),
        };
        Ok(Reply::Done)
    }
}
