//! A transaction manager. It decides some time after a prepare, and repeats its decision until the member has answered.

use ferrymq_engine::{BranchEnd, BranchId, ConnectionId, FailedCalls, Xid, request};
use ferrymq_types::{ReasonCode, UnitOfWorkId};

use super::{Client, Event, World};
use crate::invariants::{Check, violated};
use crate::sim::runtime::{Answer, Asker, RUNTIME, Run};

const RETRY_MS: u64 = 200;

#[derive(Debug)]
pub(super) struct Branch {
    run: Run,
    puts: Vec<usize>,
    gets: Vec<usize>,
    is_prepared: bool,
    commits: Option<bool>,
    /// How often the decision was sent.
    attempts: u32,
    has_ended: bool,
}

fn id_of(index: usize) -> Box<BranchId> {
    Box::new(BranchId::new(
        "app",
        Xid::new(1, &index.to_be_bytes(), &[]).expect("an Xid"),
    ))
}

impl World {
    pub(super) fn wants_xa(&mut self) -> bool {
        self.scenario.uses_xa && self.dice.percent(50)
    }

    pub(super) fn prepare(
        &mut self,
        run: Run,
        (connection, id): (ConnectionId, UnitOfWorkId),
        puts: Vec<usize>,
        gets: Vec<usize>,
    ) {
        let (index, delay) = (self.scenario.branches.len(), self.dice.between(1, 1_500));
        self.scenario.ledger.set_in_doubt(&puts, true);
        self.scenario.branches.push(Branch {
            run,
            puts,
            gets,
            is_prepared: false,
            commits: None,
            attempts: 0,
            has_ended: false,
        });
        let prepare = request::Prepare {
            id,
            failures: FailedCalls::default(),
            branch: id_of(index),
        };
        self.ask(
            run,
            connection,
            prepare,
            Asker::Scenario(Client::Prepare(index)),
        );
        self.schedule(delay, Event::Decide(index));
    }

    pub(super) fn prepare_answered(&mut self, index: usize, answer: &Answer) {
        let branch = &mut self.scenario.branches[index];
        assert!(answer.is_ok(), "{branch:?}: {answer:?}");
        if branch.commits.is_none() {
            branch.is_prepared = true;
            self.scenario.ledger.set_in_doubt(&branch.gets, true);
        }
    }

    pub(super) fn decide_branch(&mut self, index: usize) -> Check {
        let run = self.run_of(self.scenario.branches[index].run.member);
        let (branch, ledger) = (
            &mut self.scenario.branches[index],
            &mut self.scenario.ledger,
        );
        if branch.has_ended {
            return Ok(());
        }
        if branch.commits.is_none() {
            let commits = *branch
                .commits
                .insert(branch.is_prepared && self.dice.percent(75));
            ledger.set_in_doubt(&branch.puts, false);
            ledger.put_answered(&branch.puts, commits);
            if branch.is_prepared {
                ledger.set_in_doubt(&branch.gets, false);
            }
            if commits {
                self.scenario.statistics.consumed += branch.gets.len() as u64;
                ledger.committing(&branch.gets);
                ledger.committed(&branch.gets)?;
            }
        }
        if let Some(run) = run {
            branch.attempts += 1;
            let end = if branch.commits == Some(true) {
                BranchEnd::Commit
            } else {
                BranchEnd::BackOut(None)
            };
            let request = request::EndBranch(id_of(index), end);
            self.ask(
                run,
                RUNTIME,
                request,
                Asker::Scenario(Client::Decision(index)),
            );
        }
        self.schedule(RETRY_MS, Event::Decide(index));
        Ok(())
    }

    pub(super) fn decision_answered(&mut self, run: Run, index: usize, answer: Answer) -> Check {
        let branch = &mut self.scenario.branches[index];
        branch.has_ended = true;
        match answer {
            Ok(_) => self.scenario.statistics.recovered_branches += u64::from(run != branch.run),
            Err(why)
                if why.reason == ReasonCode::XID_UNKNOWN
                    && (!branch.is_prepared || branch.attempts > 1) => {}
            Err(why) => return violated("prepared_work_survives", format!("{branch:?}: {why:?}")),
        }
        Ok(())
    }
}
