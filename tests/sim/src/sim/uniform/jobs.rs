//! Scheduled jobs that stop reading before a move may have ended. On one queue manager, the first run of any of them would get the message.

use ferrymq_engine::{
    ConnectionId, Get, HandleId, Input, Many, Reply, Request, RequestId, Source, request,
};
use ferrymq_types::UnitOfWorkId;

use super::applications::{Habit, Wants, open_for_input};
use super::definitions::ORDERS;
use super::ledger::number_of;
use super::{Client, Event, World};
use crate::invariants::{Check, violated};
use crate::sim::runtime::{Answer, Asker, Run};

/// Runs of each job after which the message counts as stranded.
const ROUNDS_MAX: u64 = 20;

/// What a job does when it has stopped reading.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ending {
    /// It cancels its get, and disconnects after this many milliseconds.
    Idles(u64),
    /// The same, but its library keeps prefetching.
    Prefetches(u64),
    /// It cancels its get, and keeps the queue open for its next run.
    Stays,
}

#[derive(Debug, Clone, Copy)]
struct Program {
    /// Milliseconds after which it stops reading.
    patience: u64,
    waits: bool,
    selects: bool,
    ending: Ending,
    /// Otherwise its connection drops, and nobody knows which messages it has seen.
    closes: bool,
}

/// One run of a program.
#[derive(Debug)]
pub(super) struct Job {
    program: Program,
    run: Run,
    connection: ConnectionId,
    handle: Option<HandleId>,
    unit: UnitOfWorkId,
    get: Option<RequestId>,
    is_reading: bool,
}

impl World {
    /// Up to three members, some of them suspended, run a job in turn until one of them has got a message from the fourth.
    pub(super) fn run_jobs(&mut self) -> Check {
        for member in 0..self.members.len() {
            self.start(member)?;
        }
        self.advance(1_000)?;
        self.produce_order(self.run_of(0).expect("all members run"));
        let members = self.dice.pick(&[1, 2, 2, 3, 3]);
        let share = self.dice.pick(&[0, 0, 50, 100]);
        let suspended = Vec::from_iter((1..=members).filter(|_| self.dice.percent(share)));
        for member in &suspended {
            self.suspend(*member);
            self.advance(200)?;
        }
        let has_bystanders = self.dice.percent(25);
        for member in (1..=members).filter(|_| has_bystanders) {
            self.arrive(member, Wants::Colour("none"), Habit::Waits);
        }
        self.advance(1_000)?;

        self.disk_delay = self.dice.pick(&[0, 0, 300, 800, 2_000]);
        let pause = self.dice.pick(&[700, 2_000, 5_000, 30_000]) + 4 * self.disk_delay;
        let mut programs = Vec::from_iter((0..members).map(|_| self.any_program(pause)));
        if self.dice.percent(70) {
            programs = vec![programs[0]; programs.len()];
        }
        for _ in 0..ROUNDS_MAX {
            for (member, program) in (1..).zip(&programs) {
                self.start_job(member, *program);
                // The prefetch of a run must not overlap the next run on its member: that hides a message on one queue manager too.
                self.advance(if members == 1 { 2 * pause } else { pause })?;
                if self.scenario.statistics.consumed > 0 {
                    return self.scenario.ledger.check_consumed(true, false);
                }
            }
        }
        let (disk, moves) = (self.disk_delay, self.scenario.statistics.moves);
        let what = format!(
            "{moves} moves; pause {pause}, disk {disk}, suspended {suspended:?}, bystanders {has_bystanders}, {programs:?}"
        );
        violated("nothing_lost_or_stranded", what)
    }

    fn any_program(&mut self, pause: u64) -> Program {
        let rest = self.dice.below(pause);
        let ending = self.dice.pick(&[
            Ending::Idles(0),
            Ending::Idles(rest),
            Ending::Prefetches(rest),
            Ending::Stays,
        ]);
        Program {
            // Enough for a message that is there already.
            patience: self.dice.pick(&[30, 60, 120])
                + self.dice.between(2, 8) * self.disk_delay / 2,
            waits: self.dice.percent(50) || matches!(ending, Ending::Prefetches(_)),
            selects: self.dice.percent(30),
            ending,
            closes: self.dice.percent(50),
        }
    }

    fn start_job(&mut self, member: usize, program: Program) {
        let run = self.run_of(member).expect("all members run");
        let index = self.scenario.jobs.len();
        let earlier = self
            .scenario
            .jobs
            .iter()
            .rfind(|it| it.run.member == member);
        let kept = earlier
            .filter(|_| program.ending == Ending::Stays)
            .map(|it| (it.connection, it.handle));
        let (connection, handle) = kept.unwrap_or_else(|| (self.connect_consumer(run), None));
        let unit = UnitOfWorkId::new(self.dice.bytes16());
        self.scenario.jobs.push(Job {
            program,
            run,
            connection,
            handle,
            unit,
            get: None,
            is_reading: true,
        });
        if let Some(handle) = handle {
            return self.read(index, handle);
        }
        let selector = program.selects.then_some("colour <> 'none'");
        self.ask(
            run,
            connection,
            open_for_input(ORDERS, selector),
            Asker::Scenario(Client::Job(index)),
        );
    }

    fn read(&mut self, index: usize, handle: HandleId) {
        let Job {
            program,
            run,
            connection,
            unit,
            ..
        } = self.scenario.jobs[index];
        let get = Get {
            syncpoint: Some(unit),
            wait_until: program.waits.then(|| self.later(600_000)),
            many: matches!(program.ending, Ending::Prefetches(_)).then_some(Many {
                messages_max: 10,
                bytes_max: 1 << 20,
            }),
            ..Get::of(Source::Handle(handle))
        };
        self.ask(run, connection, request::Begin { id: unit }, Asker::Nobody);
        let get = self.ask(
            run,
            connection,
            Request::Get(get),
            Asker::Scenario(Client::Job(index)),
        );
        let job = &mut self.scenario.jobs[index];
        (job.handle, job.get) = (Some(handle), get);
        self.schedule(program.patience, Event::StopReading(index));
    }

    pub(super) fn job_answered(&mut self, index: usize, answer: Answer) -> Check {
        let Job {
            run,
            connection,
            unit,
            is_reading,
            ..
        } = self.scenario.jobs[index];
        let got = match answer {
            Ok(Reply::Opened(opened)) => {
                self.read(index, opened.handle);
                return Ok(());
            }
            Ok(Reply::Got(got)) if is_reading => got,
            Ok(Reply::GotMany(mut all)) if is_reading => all.remove(0),
            _ => return Ok(()),
        };
        self.scenario.ledger.delivered(&got, run.member, self.now)?;
        self.scenario.ledger.committing(&[number_of(&got.message)]);
        self.scenario.statistics.consumed += 1;
        self.ask(
            run,
            connection,
            request::Commit {
                id: unit,
                failures: None,
            },
            Asker::Nobody,
        );
        Ok(())
    }

    pub(super) fn stop_reading(&mut self, index: usize) {
        self.scenario.jobs[index].is_reading = false;
        let Job {
            program, run, get, ..
        } = self.scenario.jobs[index];
        if let (Ending::Idles(_) | Ending::Stays, Some(id)) = (program.ending, get) {
            self.step(run, Input::Cancelled { id });
            self.back_out_job(index);
        }
        if let Ending::Idles(rest) | Ending::Prefetches(rest) = program.ending {
            self.schedule(rest, Event::EndJob(index));
        }
    }

    fn back_out_job(&mut self, index: usize) {
        let job = &self.scenario.jobs[index];
        let request = request::BackOut {
            id: job.unit,
            cause: None,
        };
        self.ask(job.run, job.connection, request, Asker::Nobody);
    }

    /// A library that closes first returns the messages that the application has not seen.
    pub(super) fn end_job(&mut self, index: usize) {
        let Job {
            program,
            run,
            connection,
            unit,
            ..
        } = self.scenario.jobs[index];
        if program.closes {
            let none_shown = Input::Shown {
                connection,
                unit,
                messages: 0,
            };
            self.step(run, none_shown);
            self.back_out_job(index);
        }
        self.step(run, Input::Disconnected { connection });
    }
}
