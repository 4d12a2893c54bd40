//! One channel in virtual time, checked for progress as well as safety.
//!
//! A seed chooses the channel's types and attributes, the receiver's limits and the bandwidth. Messages are put while operators
//! give commands and faults happen. Then the faults end, and the transmission queue must become empty without help, unless the
//! channel shows one of the [`Hold`]s. The documented remedy for that hold must work at the first attempt. At last every message
//! must be where its channel's attributes say.

mod faults;
mod holds;
mod messages;
mod setup;

use ferrymq_channel::{Event as ChannelEvent, InitiatorEffect, StopStatus};
use ferrymq_engine::Limits;
use ferrymq_types::{MessageId, ReasonCode};

use super::Violation;
use super::dice::Dice;
use super::runtime::{self, Answer, Asker, Run, Scenario, member_name};
use crate::invariants::{Check, inv_h4_no_disagreement};
use faults::Obstacle;
pub use holds::Hold;
use messages::Record;
use setup::Setup;

/// The member with the transmission queue.
const SENDING: usize = 0;
const RECEIVING: usize = 1;

/// A defect of release 0.2.0 that a run can bring back, to show that the checks find it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Defect {
    /// A receiver blames its queue manager for a message that exceeds a unit of work.
    LimitBlocksChannel,
    /// The trigger is not checked again when a sender becomes inactive.
    TriggerFiresOnce,
    /// A requester does not call again after a conversation.
    RequesterCallsOnce,
}

/// What happened in a run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Statistics {
    /// Messages that reached their destination.
    pub delivered: u64,
    /// Messages on a dead-letter queue.
    pub dead_lettered: u64,
    /// Fast messages that were lost or discarded, and not by a restart.
    pub lost: u64,
    /// The holds that an operator released after the faults had ended.
    pub holds: Vec<Hold>,
}

/// Runs one seed.
///
/// # Errors
/// The first invariant that did not hold, with the setup and the log of the run.
pub fn run(seed: u64, defect: Option<Defect>) -> Result<Statistics, Violation> {
    ferrymq_engine::use_tiny_pages(seed.is_multiple_of(2));
    let mut dice = Dice::new(seed);
    let setup = Setup::new(&mut dice);
    let metadata = setup.definitions(&mut dice);
    let scenario = Progress {
        setup,
        defect,
        records: Vec::new(),
        obstacles: Vec::new(),
        stops: [None; 2],
        has_exhausted_retries: false,
        last_refused: None,
        counted_losses: 0,
        log: Vec::new(),
        statistics: Statistics::default(),
    };
    let mut world = World::new(scenario, metadata, dice);
    world.bandwidth = world.scenario.setup.bandwidth;
    let checked = world.run_phases();
    let Progress {
        setup,
        log,
        statistics,
        ..
    } = world.scenario;
    checked
        .map(|()| statistics)
        .map_err(|Violation { id, what }| {
            let what = format!("{what}\n{setup:?}\n{}", log.join("\n"));
            Violation { id, what }
        })
}

type World = runtime::World<Progress>;

enum Event {
    /// A member that was shutting down is gone.
    Exit(usize),
    Clear(Obstacle),
    /// The partner hears of this member.
    Announce(usize),
}

struct Progress {
    setup: Setup,
    defect: Option<Defect>,
    /// By the number in the message's body.
    records: Vec<Record>,
    obstacles: Vec<Obstacle>,
    /// The stop at each end that no start has followed.
    stops: [Option<StopStatus>; 2],
    /// Since the sender was started last.
    has_exhausted_retries: bool,
    /// The message that the sender last reported as staying on the transmission queue.
    last_refused: Option<MessageId>,
    /// Messages that either end reported as lost or discarded.
    counted_losses: u64,
    log: Vec<String>,
    statistics: Statistics,
}

impl World {
    fn run_phases(&mut self) -> Check {
        self.start(SENDING)?;
        self.start(RECEIVING)?;
        if self.scenario.setup.has_requester() {
            self.operator_starts(RECEIVING);
        }
        self.advance(faults::COMMAND_TIME)?;
        self.work_with_faults()?;
        self.note("the faults have ended");
        self.drain()?;
        // Whatever state the channel has ended in, it takes the next message too.
        self.put_probe();
        self.drain()?;
        // A receiver that was superseded may still be retrying fast messages.
        self.advance(60_000)?;
        self.audit()
    }

    fn note(&mut self, text: &str) {
        let millis = self.now.as_millis() % 100_000_000;
        self.scenario.log.push(format!("{millis} ms: {text}"));
    }
}

impl Scenario for Progress {
    type Event = Event;
    /// The number of a message that is put.
    type Asker = usize;

    fn handle(world: &mut World, event: Event) -> Check {
        match event {
            Event::Exit(member) => world.crash(member),
            Event::Clear(obstacle) => world.clear(obstacle)?,
            Event::Announce(member) => world.announce(1 - member, member),
        }
        Ok(())
    }

    fn answered(world: &mut World, _run: Run, number: usize, answer: Answer) -> Check {
        assert!(answer.is_ok(), "put {number}: {answer:?}");
        world.scenario.records[number].is_acknowledged = true;
        Ok(())
    }

    fn limits(world: &mut World, member: usize) -> Limits {
        world.scenario.setup.limits(member)
    }

    fn started(world: &mut World, run: Run) {
        world.announce_later(run.member);
    }

    fn reported(&mut self, member: usize, event: &ChannelEvent) -> Check {
        match event {
            ChannelEvent::RetriesUsedUp => self.has_exhausted_retries = true,
            ChannelEvent::NotConsumed { message_id, .. } if member == SENDING => {
                self.last_refused = Some(*message_id);
            }
            ChannelEvent::FastLost { count } => self.counted_losses += count,
            ChannelEvent::Discarded { .. } => self.counted_losses += 1,
            _ => {}
        }
        self.log
            .push(format!("    QM{member} {}: {event}", event.id()));
        inv_h4_no_disagreement::reported(member_name(member).as_str(), event)
    }

    fn intercept(&self, mut event: runtime::Event<Self>) -> Option<runtime::Event<Self>> {
        use runtime::Event::{Answer, Initiated};
        let is_dropped = match (self.defect, &mut event) {
            (Some(Defect::TriggerFiresOnce), Initiated(_, effect)) => {
                matches!(**effect, InitiatorEffect::Tell(_))
            }
            (Some(Defect::RequesterCallsOnce), Initiated(_, effect)) => {
                matches!(**effect, InitiatorEffect::CallAgain(_))
            }
            (Some(Defect::LimitBlocksChannel), Answer(_, Asker::Receiver(..), answer)) => {
                if let Err(failure) = &mut **answer
                    && failure.reason == ReasonCode::SYNCPOINT_LIMIT_REACHED
                {
                    failure.reason = ReasonCode::BACKED_OUT;
                }
                false
            }
            _ => false,
        };
        (!is_dropped).then_some(event)
    }
}
