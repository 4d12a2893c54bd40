//! The requests that begin and end the units of work of applications.

use ferrymq_types::{Position, UnitOfWorkId};

use super::BackoutHandler;
use crate::api::{Answer, AttributedCause, ConnectionId, Reply, Settlement, Step, request};
use crate::handlers::commit::commit_handler;
use crate::handlers::status::status_handler;

impl BackoutHandler<'_> {
    pub(crate) fn begin_prefetch(&mut self, connection: ConnectionId, id: UnitOfWorkId) -> Answer {
        let begun = self
            .transactions
            .begin(self.catalog, self.journal, connection, id)?;
        self.transactions.note_prefetch(id);
        Ok(begun)
    }

    pub(crate) fn begin_jms_prefetch(
        &mut self,
        connection: ConnectionId,
        begin: &request::BeginJmsPrefetch,
    ) -> Answer {
        let begun = self.begin_prefetch(connection, begin.id)?;
        self.transactions
            .note_jms_consumer(begin.id, begin.is_transacted, begin.shares_keys_with);
        Ok(begun)
    }

    pub(crate) fn commit_if_complete(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        commit: &request::Commit,
    ) -> Answer {
        if let Some(failures) = commit.failures {
            self.check_complete(step, connection, commit.id, failures)?;
        }
        commit_handler!(self).commit(self.topics, step, connection, commit.id)
    }

    pub(crate) fn prepare_if_complete(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        prepare: request::Prepare,
    ) -> Answer {
        self.check_complete(step, connection, prepare.id, prepare.failures)?;
        self.prepare(step, connection, prepare.id, *prepare.branch)
    }

    pub(crate) fn merge_if_complete(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        merge: &request::Merge,
    ) -> Answer {
        self.transactions.own_unit(connection, merge.id)?;
        if merge.id != merge.into {
            self.check_complete(step, connection, merge.id, merge.failures)?;
            let handles =
                self.transactions
                    .merge(self.catalog, self.queues, merge.id, merge.into)?;
            self.connections
                .unit_ended(connection, &handles, merge.id, true);
        }
        Ok((Position::ZERO, Reply::Done))
    }

    pub(crate) fn back_out_with_results(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        back_out: request::BackOut,
    ) -> Answer {
        let cause = AttributedCause::said(back_out.cause);
        let before = status_handler!(self).before_backout(step, back_out.id, None, &cause);
        let (after, _) = self.back_out(step, connection, back_out.id, &cause)?;
        Ok((after, status_handler!(self).backout_reply(step, before)))
    }

    pub(crate) fn settle_with_results(
        &mut self,
        step: &mut Step<'_>,
        connection: ConnectionId,
        settle: request::Settle,
    ) -> Answer {
        let (of, messages) = (settle.of, &settle.messages);
        let cause = AttributedCause::said(settle.cause);
        let before = matches!(settle.settlement, Settlement::BackOut(_))
            .then(|| status_handler!(self).before_backout(step, of, Some(messages), &cause));
        let (after, done) =
            self.settle(step, connection, (of, messages), settle.settlement, &cause)?;
        let results = before.map(|before| status_handler!(self).backout_reply(step, before));
        Ok((after, results.unwrap_or(done)))
    }

    pub(crate) fn inquire_outcome(&self, id: UnitOfWorkId) -> (Position, Reply) {
        let is_open = self.transactions.is_open(id);
        let outcome = self.journal.stored_outcome(id).filter(|_| !is_open);
        let (after, row) = outcome.unzip();
        (
            after.unwrap_or(Position::ZERO),
            Reply::Outcome(row, is_open),
        )
    }
}
