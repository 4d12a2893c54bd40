//! A uniform cluster in virtual time, driven by one seed: real engines, stores and channel machines.
//!
//! Producers put anywhere while consumers come and go, members are suspended and cut off, links break and, with odd seeds, power
//! fails. Then the faults end, and three phases check that a drained member is empty, that no message circles, and that
//! consumers on single members get all the rest.

mod applications;
mod channels;
mod definitions;
mod faults;
mod ledger;
mod member;
mod phases;

use std::collections::BTreeMap;
use std::time::Duration;

use ferrymq_channel::{AskId, ReceiverFrame, ReceiverTimer, SenderFrame, SenderInput, SenderTimer};
use ferrymq_engine::{Failure, Input, Reply};
use ferrymq_types::Timestamp;

use super::Violation;
use super::dice::Dice;
use crate::invariants::Check;
use applications::Consumer;
use channels::Link;
use definitions::Metadata;
use ledger::Ledger;
use member::Member;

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
}

/// Runs a uniform cluster of `members` queue managers.
///
/// # Errors
/// The first invariant that did not hold.
pub fn run(seed: u64, members: usize) -> Result<Statistics, Violation> {
    let mut dice = Dice::new(seed);
    let mut world = World {
        now: Timestamp::from_millis(1_700_000_000_000),
        metadata: Metadata::new(members, &mut dice),
        dice,
        events: BTreeMap::new(),
        last_event: 0,
        members: (0..members).map(|_| Member::default()).collect(),
        links: BTreeMap::new(),
        last_link: 0,
        consumers: Vec::new(),
        ledger: Ledger::default(),
        loses_power: seed % 2 == 1,
        statistics: Statistics::default(),
    };
    world.run_phases()?;
    Ok(world.statistics)
}

type Answer = Result<Reply, Failure>;

/// A run of a member. Events of earlier runs are ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Run {
    member: usize,
    number: u64,
}

/// Who made a request.
#[derive(Debug, Clone)]
enum Asker {
    Nobody,
    /// With the messages that the request commits.
    Producer(Vec<usize>),
    Consumer(usize),
    /// With the member that the channel leads to.
    Sender(usize, AskId),
    /// With its link.
    Receiver(u64, AskId),
    Gossip,
    Initiator,
}

#[derive(Debug)]
enum Event {
    Start(usize),
    Input(Run, Box<Input>),
    Tick(Run),
    Sync(Run),
    Answer(Run, Asker, Box<Answer>),
    /// The first member learns the present state of the second.
    Gossip(usize, usize),
    Sender(Run, usize, Box<SenderInput>),
    SenderTimer(Run, usize, SenderTimer),
    Dialed(Run, usize, u64),
    /// `None` is the end of the link.
    Forward(u64, Option<Box<SenderFrame>>),
    Backward(u64, Option<ReceiverFrame>),
    ReceiverTimer(u64, ReceiverTimer),
    /// A consumer takes its next step.
    Consume(usize),
    Leave(usize),
    Reconnect(usize),
}

#[derive(Debug)]
struct World {
    now: Timestamp,
    dice: Dice,
    events: BTreeMap<(Timestamp, u64), Event>,
    last_event: u64,
    metadata: Metadata,
    members: Vec<Member>,
    links: BTreeMap<u64, Link>,
    last_link: u64,
    consumers: Vec<Consumer>,
    ledger: Ledger,
    loses_power: bool,
    statistics: Statistics,
}

impl World {
    fn later(&self, millis: u64) -> Timestamp {
        self.now.saturating_add(Duration::from_millis(millis))
    }

    fn at(&mut self, at: Timestamp, event: Event) {
        self.last_event += 1;
        self.events
            .insert((at.max(self.now), self.last_event), event);
    }

    fn after(&mut self, millis: u64, event: Event) {
        self.at(self.later(millis), event);
    }

    fn advance(&mut self, millis: u64) -> Check {
        let until = self.later(millis);
        while let Some(next) = self.events.first_entry().filter(|e| e.key().0 <= until) {
            let ((at, _), event) = next.remove_entry();
            self.now = at;
            self.handle(event)?;
        }
        self.now = until;
        Ok(())
    }

    fn handle(&mut self, event: Event) -> Check {
        match event {
            Event::Start(member) => self.start(member)?,
            Event::Input(run, input) => self.step(run, *input),
            Event::Tick(run) => self.tick(run),
            Event::Sync(run) => self.sync(run),
            Event::Answer(run, asker, answer) => self.answered(run, asker, *answer)?,
            Event::Gossip(to, from) => self.gossip(to, from),
            Event::Sender(run, peer, input) => self.sender_input(run, peer, *input)?,
            Event::SenderTimer(run, peer, timer) => self.sender_timer(run, peer, timer)?,
            Event::Dialed(run, peer, link) => self.dialed(run, peer, link)?,
            Event::Forward(link, frame) => self.forward(link, frame)?,
            Event::Backward(link, frame) => self.backward(link, frame)?,
            Event::ReceiverTimer(link, timer) => self.receiver_timer(link, timer)?,
            Event::Consume(consumer) => self.consume(consumer),
            Event::Leave(consumer) => self.leave(consumer),
            Event::Reconnect(member) => self.set_cut_off(member, false),
        }
        Ok(())
    }

    fn answered(&mut self, run: Run, asker: Asker, answer: Answer) -> Check {
        if self.running(run).is_none() {
            return Ok(());
        }
        match asker {
            Asker::Nobody => {}
            Asker::Producer(messages) => self.ledger.put_answered(&messages, answer.is_ok()),
            Asker::Consumer(consumer) => self.consumer_answered(consumer, answer)?,
            Asker::Sender(peer, ask) => self.sender_answered(run, peer, ask, answer)?,
            Asker::Receiver(link, ask) => self.receiver_answered(link, ask, answer)?,
            Asker::Gossip => self.publish(run, answer),
            Asker::Initiator => self.start_channels(run, answer),
        }
        Ok(())
    }
}
