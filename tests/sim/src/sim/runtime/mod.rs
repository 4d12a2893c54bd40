//! Queue managers and their channels in virtual time: real engines, stores, initiators and channel machines.
//!
//! This module performs their effects as the node does, and decides nothing. A [`Scenario`] adds definitions, applications, faults
//! and checks.

mod initiator;
mod links;
mod member;
mod metadata;
mod requesters;
mod senders;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_channel::{
    AskId, Event as ChannelEvent, InitiatorEffect, ReceiverFrame, ReceiverInput, ReceiverTimer,
    SenderFrame, SenderTimer,
};
use ferrymq_engine::{Failure, Input, Limits, Reply, Request};
use ferrymq_objects::QueueManager;
use ferrymq_types::{ChannelName, QueueName, Timestamp};

use super::dice::Dice;
use crate::invariants::{Check, Violation, inv_l2_step_budget};
use links::Link;
use member::Member;
pub(super) use member::RUNTIME;
pub(super) use metadata::{Metadata, address_of, member_name, queue_name};

pub(super) type Answer = Result<Reply, Failure>;

pub(super) trait Scenario: Sized {
    type Event;
    type Asker;

    fn handle(world: &mut World<Self>, event: Self::Event) -> Check;

    fn answered(world: &mut World<Self>, run: Run, asker: Self::Asker, answer: Answer) -> Check;

    /// The limits of a member that starts.
    fn limits(world: &mut World<Self>, member: usize) -> Limits;

    fn started(world: &mut World<Self>, run: Run);

    /// A channel of `member` has logged this.
    fn reported(&mut self, member: usize, event: &ChannelEvent) -> Check;

    fn sent(&mut self, _now: Timestamp, _frame: &SenderFrame) {}

    /// May change or drop an event, to plant a fault.
    fn intercept(&self, event: Event<Self>) -> Option<Event<Self>> {
        Some(event)
    }
}

/// A run of a member. Events of earlier runs are ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Run {
    pub(super) member: usize,
    number: u64,
}

/// A sender or requester.
#[derive(Debug, Clone)]
pub(super) struct End {
    run: Run,
    channel: ChannelName,
}

/// Who made a request.
pub(super) enum Asker<S: Scenario> {
    Nobody,
    /// [`World::ask_and_wait`].
    Waiter,
    Sender(End, AskId),
    /// With its link.
    Receiver(u64, AskId),
    Scenario(S::Asker),
}

pub(super) enum Event<S: Scenario> {
    Start(usize),
    Input(Run, Box<Input>),
    Definitions(Run, Arc<QueueManager>),
    Tick(Run),
    Sync(Run),
    Answer(Run, Asker<S>, Box<Answer>),
    Triggered(Run, QueueName, Option<ChannelName>),
    Initiated(End, Box<InitiatorEffect>),
    SenderTimer(End, SenderTimer),
    RequesterTimer(End),
    /// With the link, and the member at the address if there is one.
    Dialed(End, u64, Option<usize>),
    /// As `Dialed`, by a requester.
    Called(End, u64, Option<usize>),
    CallTaken(End, u64),
    CallTimedOut(End, u64),
    /// `None` is the end of the link.
    Forward(u64, Option<Box<SenderFrame>>),
    Backward(u64, Option<Box<(ReceiverFrame, Option<u64>)>>),
    Receiver(u64, Box<ReceiverInput>),
    ReceiverTimer(u64, ReceiverTimer),
    Scenario(S::Event),
}

pub(super) struct World<S: Scenario> {
    pub(super) now: Timestamp,
    pub(super) dice: Dice,
    pub(super) metadata: Metadata,
    pub(super) members: Vec<Member<S>>,
    pub(super) scenario: S,
    /// Bytes a second that a link carries towards its receiver.
    pub(super) bandwidth: u64,
    /// Milliseconds that are added to every sync.
    pub(super) disk_delay: u64,
    pub(super) crashes: u64,
    pub(super) cuts: u64,
    events: BTreeMap<(Timestamp, u64), Event<S>>,
    /// The most entries that a step of an engine has touched.
    largest_step: usize,
    last_event: u64,
    links: BTreeMap<u64, Link>,
    last_link: u64,
    awaited: Option<Answer>,
}

impl<S: Scenario> World<S> {
    /// No member runs yet.
    pub(super) fn new(scenario: S, metadata: Metadata, dice: Dice) -> Self {
        Self {
            now: Timestamp::from_millis(1_700_000_000_000),
            dice,
            members: (0..metadata.members()).map(|_| Member::new()).collect(),
            metadata,
            scenario,
            bandwidth: u64::MAX,
            disk_delay: 0,
            crashes: 0,
            cuts: 0,
            events: BTreeMap::new(),
            largest_step: 0,
            last_event: 0,
            links: BTreeMap::new(),
            last_link: 0,
            awaited: None,
        }
    }

    pub(super) fn later(&self, millis: u64) -> Timestamp {
        self.now.saturating_add(Duration::from_millis(millis))
    }

    fn at(&mut self, at: Timestamp, event: Event<S>) {
        if let Some(event) = self.scenario.intercept(event) {
            self.last_event += 1;
            self.events
                .insert((at.max(self.now), self.last_event), event);
        }
    }

    pub(super) fn after(&mut self, millis: u64, event: Event<S>) {
        self.at(self.later(millis), event);
    }

    pub(super) fn schedule(&mut self, millis: u64, event: S::Event) {
        self.after(millis, Event::Scenario(event));
    }

    pub(super) fn advance(&mut self, millis: u64) -> Check {
        let until = self.later(millis);
        while let Some(next) = self.events.first_entry().filter(|e| e.key().0 <= until) {
            let ((at, _), event) = next.remove_entry();
            self.now = at;
            self.handle(event)?;
            inv_l2_step_budget::check(self.largest_step)?;
        }
        self.now = until;
        Ok(())
    }

    /// Lets time pass until a member that keeps running has answered.
    pub(super) fn ask_and_wait(
        &mut self,
        member: usize,
        request: Request,
    ) -> Result<Answer, Violation> {
        let run = self.run_of(member).expect("the member runs");
        self.ask(run, RUNTIME, request, Asker::Waiter);
        // Longer than a read and a sync.
        self.advance(50)?;
        Ok(self.awaited.take().expect("the request is answered"))
    }

    fn handle(&mut self, event: Event<S>) -> Check {
        match event {
            Event::Start(member) => self.start(member)?,
            Event::Input(run, input) => self.step(run, *input),
            Event::Definitions(run, objects) => self.set_definitions(run, objects),
            Event::Tick(run) => self.tick(run),
            Event::Sync(run) => self.sync(run),
            Event::Answer(run, asker, answer) => self.answered(run, asker, *answer)?,
            Event::Triggered(run, queue, channel) => {
                self.decide(run, |it, effects| it.triggered(&queue, channel, effects));
            }
            Event::Initiated(end, effect) => self.initiated(&end, *effect)?,
            Event::SenderTimer(end, timer) => self.sender_timer(&end, timer)?,
            Event::RequesterTimer(end) => self.requester_timer(&end)?,
            Event::Dialed(end, link, peer) => self.dialed(&end, link, peer)?,
            Event::Called(end, link, peer) => self.called(&end, link, peer)?,
            Event::CallTaken(end, link) => self.connected(&end, link)?,
            Event::CallTimedOut(end, link) => self.call_ended(&end, link, None)?,
            Event::Forward(link, frame) => self.forward(link, frame.map(|frame| *frame))?,
            Event::Backward(link, frame) => self.backward(link, frame.map(|frame| *frame))?,
            Event::Receiver(link, input) => self.receive(link, Some(*input))?,
            Event::ReceiverTimer(link, timer) => self.receiver_timer(link, timer)?,
            Event::Scenario(event) => S::handle(self, event)?,
        }
        Ok(())
    }

    fn answered(&mut self, run: Run, asker: Asker<S>, result: Answer) -> Check {
        if self.running(run).is_none() {
            return Ok(());
        }
        match asker {
            Asker::Nobody => Ok(()),
            Asker::Waiter => {
                self.awaited = Some(result);
                Ok(())
            }
            Asker::Sender(end, ask) => self.sender_answered(&end, ask, result),
            Asker::Receiver(link, ask) => {
                self.receive(link, Some(ReceiverInput::Answered { ask, result }))
            }
            Asker::Scenario(asker) => S::answered(self, run, asker, result),
        }
    }
}
