//! A uniform cluster in virtual time, driven by one seed: real engines, stores and channel machines.
//!
//! Producers put anywhere while consumers come and go, members are suspended and cut off, links break and, with odd seeds, power
//! fails. Then the faults end, and further phases check that a drained member is empty, that no message circles, that
//! consumers on single members, even the drained one, get all the rest, that idle workers share a backlog, and that slow pollers are served.
//! With every second pair of seeds, applications use XA while the faults last.

mod applications;
mod branches;
mod definitions;
mod faults;
mod gossip;
mod jobs;
mod ledger;
mod phases;

use std::sync::Arc;

use ferrymq_channel::{Event as ChannelEvent, SenderFrame};
use ferrymq_engine::{Limits, Presence};
use ferrymq_types::{Timestamp, UnitOfWorkId};

use super::Violation;
use super::dice::Dice;
use super::runtime::{self, Answer, Run, Scenario, member_name};
use crate::invariants::{Check, inv_h4_no_disagreement, violated};
use applications::Consumer;
use ledger::Ledger;

/// How much happened in a run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Statistics {
    /// Messages that were put.
    pub puts: u64,
    /// Messages that were consumed.
    pub consumed: u64,
    /// Messages that crossed a channel.
    pub moves: u64,
    /// Messages that came back from a transmission queue, in the last run of each member.
    pub recalls: u64,
    /// Messages that were delivered on another member after a backout.
    pub moved_after_backout: u64,
    /// Delayed messages that left a suspended member before they were due.
    pub moved_while_delayed: u64,
    /// Power failures.
    pub crashes: u64,
    /// Links that broke.
    pub cuts: u64,
    /// XA branches that were ended after a restart.
    pub recovered_branches: u64,
}

/// Runs a uniform cluster of `members` queue managers.
///
/// # Errors
/// The first invariant that did not hold.
pub fn run(seed: u64, members: usize) -> Result<Statistics, Violation> {
    simulate(seed, members, World::run_phases)
}

/// Runs scheduled jobs on several members, which must not pass a message around for ever.
///
/// # Errors
/// The first invariant that did not hold.
pub fn run_jobs(seed: u64) -> Result<Statistics, Violation> {
    simulate(seed, 4, World::run_jobs)
}

fn simulate(
    seed: u64,
    members: usize,
    course: fn(&mut World) -> Check,
) -> Result<Statistics, Violation> {
    ferrymq_engine::use_tiny_pages(seed.is_multiple_of(2));
    let mut dice = Dice::new(seed);
    let metadata = definitions::uniform_cluster(members, &mut dice);
    let scenario = Uniform {
        presences: vec![None; members],
        consumers: Vec::new(),
        jobs: Vec::new(),
        ledger: Ledger::default(),
        loses_power: seed % 2 == 1,
        uses_xa: seed % 4 < 2,
        branches: Vec::new(),
        statistics: Statistics::default(),
    };
    let mut world = World::new(scenario, metadata, dice);
    course(&mut world)?;
    Ok(Statistics {
        crashes: world.crashes,
        cuts: world.cuts,
        ..world.scenario.statistics
    })
}

type World = runtime::World<Uniform>;

/// Who made a request.
enum Client {
    /// With the messages that the request commits.
    Producer(Vec<usize>),
    Consumer(usize),
    Job(usize),
    Prepare(usize),
    Decision(usize),
    Gossip,
}

enum Event {
    /// The first member learns the present state of the second.
    Gossip(usize, usize),
    /// A consumer takes its next step.
    Consume(usize),
    Leave(usize),
    Cancel(usize, UnitOfWorkId),
    StopReading(usize),
    EndJob(usize),
    Reconnect(usize),
    /// The transaction manager ends a branch.
    Decide(usize),
}

struct Uniform {
    /// What each member has published last.
    presences: Vec<Option<Arc<Presence>>>,
    consumers: Vec<Consumer>,
    jobs: Vec<jobs::Job>,
    ledger: Ledger,
    loses_power: bool,
    uses_xa: bool,
    branches: Vec<branches::Branch>,
    statistics: Statistics,
}

impl Scenario for Uniform {
    type Event = Event;
    type Asker = Client;

    fn handle(world: &mut World, event: Event) -> Check {
        match event {
            Event::Gossip(to, from) => world.gossip(to, from),
            Event::Consume(consumer) => world.consume(consumer),
            Event::Decide(branch) => world.decide_branch(branch)?,
            Event::Leave(consumer) => world.leave(consumer),
            Event::Cancel(consumer, unit) => world.cancel(consumer, unit),
            Event::StopReading(job) => world.stop_reading(job),
            Event::EndJob(job) => world.end_job(job),
            Event::Reconnect(member) => world.set_cut_off(member, false),
        }
        Ok(())
    }

    fn answered(world: &mut World, run: Run, asker: Client, answer: Answer) -> Check {
        match asker {
            Client::Producer(messages) => world
                .scenario
                .ledger
                .put_answered(&messages, answer.is_ok()),
            Client::Consumer(consumer) => world.consumer_answered(consumer, answer)?,
            Client::Job(job) => world.job_answered(job, answer)?,
            Client::Prepare(branch) => world.prepare_answered(branch, &answer),
            Client::Decision(branch) => world.decision_answered(run, branch, answer)?,
            Client::Gossip => world.publish(run, answer),
        }
        Ok(())
    }

    /// Small, so that messages must be read before they move.
    fn limits(world: &mut World, _member: usize) -> Limits {
        Limits {
            cache_bytes_max: world.dice.pick(&[0, 8_000, 1 << 20]),
            non_persistent_bytes_max: world.dice.pick(&[2_000, 1 << 20]),
            spill_window_bytes: 1 << 20,
            ..Limits::default()
        }
    }

    fn started(world: &mut World, run: Run) {
        world.watch_presence(run, None);
        world.tell_of_others(run.member);
    }

    /// Channels may fail, but no message is refused and the ends never disagree.
    fn reported(&mut self, member: usize, event: &ChannelEvent) -> Check {
        if let ChannelEvent::DeadLettered { .. }
        | ChannelEvent::NotConsumed { .. }
        | ChannelEvent::Discarded { .. } = event
        {
            return violated("moves_are_accepted", format!("QM{member}: {event:?}"));
        }
        inv_h4_no_disagreement::reported(member_name(member).as_str(), event)
    }

    fn sent(&mut self, now: Timestamp, frame: &SenderFrame) {
        if let SenderFrame::Message(sent) = frame {
            self.statistics.moves += 1;
            let is_delayed = self.ledger.moved(&sent.routed.message, now);
            self.statistics.moved_while_delayed += u64::from(is_delayed);
        }
    }
}
