//! Operators' commands, and faults that end by themselves.

use ferrymq_channel::{StopMode, StopStatus};
use ferrymq_engine::request;
use ferrymq_objects::{AttributeValue, CHANNEL_INITIATION_QUEUE, ObjectKind};

use super::setup::{CHANNEL, ORDERS, Types, XMITQ, channel, word};
use super::{Event, RECEIVING, SENDING, World};
use crate::invariants::Check;
use crate::sim::runtime::{self, Asker, RUNTIME, Run, address_of};

/// Milliseconds in which a command is stored.
pub(super) const COMMAND_TIME: u64 = 20;

/// A fault that lasts for a while.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Obstacle {
    Down(usize),
    Partition,
    /// The `CONNAME` of this end.
    WrongAddress(usize),
    DestinationInhibited,
    InitiationQueueInhibited,
    TransmissionQueueInhibited,
    TriggerOff,
    WrongTriggerData,
}

impl World {
    /// Returns when all faults have ended.
    pub(super) fn work_with_faults(&mut self) -> Check {
        for _ in 0..self.dice.between(3, 20) {
            match self.dice.below(10) {
                0..=3 => (0..self.dice.between(1, 6)).for_each(|_| self.put_any()),
                4 | 5 => self.give_command()?,
                6 => {
                    self.note("the connections break");
                    self.cut_links_of(SENDING);
                }
                _ => self.obstruct(),
            }
            let longest = self.dice.pick(&[10, 60, 1_000, 8_000]);
            let pause = self.dice.below(longest);
            self.advance(pause)?;
        }
        while !self.scenario.obstacles.is_empty() {
            self.advance(1_000)?;
        }
        // Both ends notice the last cut.
        self.advance(5_000)
    }

    /// The run of a member that takes requests.
    pub(super) fn serving(&self, member: usize) -> Option<Run> {
        let is_down = self.scenario.obstacles.contains(&Obstacle::Down(member));
        self.run_of(member).filter(|_| !is_down)
    }

    fn give_command(&mut self) -> Check {
        let end = self.dice.pick(&[SENDING, SENDING, RECEIVING]);
        match self.dice.below(7) {
            0 => self.operator_starts(end),
            1 => self.operator_stops(end, StopStatus::Stopped),
            2 => {
                self.operator_stops(end, StopStatus::Stopped);
                self.operator_starts(end);
            }
            3 => self.operator_resets(),
            _ => self.operator_stops(end, StopStatus::Inactive),
        }
        self.advance(COMMAND_TIME)
    }

    pub(super) fn operator_starts(&mut self, end: usize) {
        if let Some(run) = self.serving(end) {
            self.note(&format!("START CHANNEL at QM{end}"));
            self.scenario.stops[end] = None;
            self.scenario.has_exhausted_retries &= end != SENDING;
            self.start_channel(run, &channel());
        }
    }

    fn operator_stops(&mut self, end: usize, status: StopStatus) {
        if let Some(run) = self.serving(end) {
            let mode = self.dice.pick(&[StopMode::Quiesce, StopMode::Force]);
            self.note(&format!("STOP CHANNEL at QM{end}: {mode:?}, {status:?}"));
            if self.scenario.stops[end] != Some(StopStatus::Stopped) {
                self.scenario.stops[end] = Some(status);
            }
            self.stop_channel(run, &channel(), mode, status);
        }
    }

    /// At the sender this is harmless, or is refused.
    fn operator_resets(&mut self) {
        if let Some(run) = self.serving(SENDING) {
            self.note("RESET CHANNEL at the sender");
            let (channel, number) = (channel(), self.dice.pick(&[1, 500]));
            self.ask(
                run,
                RUNTIME,
                request::ResetSender { channel, number },
                Asker::Nobody,
            );
        }
    }

    fn obstruct(&mut self) {
        let (setup, end) = (&self.scenario.setup, self.dice.index(2));
        let obstacle = match self.dice.below(10) {
            0..=3 if setup.has_restarts => Obstacle::Down(end),
            4 if setup.connects(end) => Obstacle::WrongAddress(end),
            5 => Obstacle::DestinationInhibited,
            6 => Obstacle::InitiationQueueInhibited,
            7 | 8 if setup.types != Types::Cluster => self.dice.pick(&[
                Obstacle::TransmissionQueueInhibited,
                Obstacle::TriggerOff,
                Obstacle::WrongTriggerData,
            ]),
            _ => Obstacle::Partition,
        };
        if self.scenario.obstacles.contains(&obstacle) {
            return;
        }
        self.note(&format!("{obstacle:?} begins"));
        self.scenario.obstacles.push(obstacle);
        let longest = self.dice.pick(&[1_000, 10_000, 40_000]);
        let duration = self.dice.between(300, longest);
        self.schedule(duration, Event::Clear(obstacle));
        match obstacle {
            Obstacle::Down(member) if self.dice.percent(50) => self.crash(member),
            Obstacle::Down(member) => {
                self.quiesce(self.run_of(member).expect("it was not down"));
                self.schedule(200, Event::Exit(member));
            }
            Obstacle::Partition => {
                self.members[RECEIVING].is_cut_off = true;
                self.cut_links_of(RECEIVING);
            }
            _ => self.misconfigure(obstacle, true),
        }
    }

    pub(super) fn clear(&mut self, obstacle: Obstacle) -> Check {
        self.note(&format!("{obstacle:?} ends"));
        self.scenario.obstacles.retain(|other| *other != obstacle);
        match obstacle {
            Obstacle::Down(member) => self.start(member)?,
            Obstacle::Partition => {
                self.members[RECEIVING].is_cut_off = false;
                self.announce_later(SENDING);
                self.announce_later(RECEIVING);
            }
            _ => self.misconfigure(obstacle, false),
        }
        Ok(())
    }

    /// Makes or corrects the mistake in a definition.
    fn misconfigure(&mut self, obstacle: Obstacle, is_wrong: bool) {
        let enabled = word(if is_wrong { "DISABLED" } else { "ENABLED" });
        let or_wrong = |right| {
            if is_wrong {
                AttributeValue::text("NOWHERE")
            } else {
                right
            }
        };
        match obstacle {
            Obstacle::WrongAddress(end) => {
                self.alter_channel(end, "CONNAME", or_wrong(address_of(1 - end)))
            }
            Obstacle::DestinationInhibited => {
                for record in &mut self.scenario.records {
                    record.may_have_met_inhibit = true;
                }
                self.alter_queue(RECEIVING, ORDERS, "PUT", enabled);
            }
            Obstacle::InitiationQueueInhibited => {
                self.alter_queue(SENDING, CHANNEL_INITIATION_QUEUE, "GET", enabled)
            }
            Obstacle::TransmissionQueueInhibited => {
                self.alter_queue(SENDING, XMITQ, "GET", enabled)
            }
            Obstacle::TriggerOff => {
                self.alter_queue(SENDING, XMITQ, "TRIGGER", AttributeValue::Flag(!is_wrong))
            }
            Obstacle::WrongTriggerData => {
                self.alter_queue(
                    SENDING,
                    XMITQ,
                    "TRIGDATA",
                    or_wrong(AttributeValue::text(CHANNEL)),
                );
            }
            Obstacle::Down(_) | Obstacle::Partition => {}
        }
    }

    pub(super) fn alter_queue(
        &mut self,
        member: usize,
        queue: &str,
        keyword: &str,
        value: AttributeValue,
    ) {
        self.metadata
            .alter(member, ObjectKind::LocalQueue, queue, &[(keyword, value)]);
        self.serve_definitions();
    }

    pub(super) fn alter_channel(&mut self, end: usize, keyword: &str, value: AttributeValue) {
        let (member, kind) = self.scenario.setup.definition_of(end);
        self.metadata
            .alter(member, kind, CHANNEL, &[(keyword, value)]);
        self.serve_definitions();
    }

    fn serve_definitions(&mut self) {
        for member in [SENDING, RECEIVING] {
            if let Some(run) = self.run_of(member) {
                self.after(
                    0,
                    runtime::Event::Definitions(run, self.metadata.of(member)),
                );
            }
        }
    }

    pub(super) fn announce_later(&mut self, member: usize) {
        if self.scenario.setup.has_gossip {
            let delay = self.dice.between(10, 1_000);
            self.schedule(delay, Event::Announce(member));
        }
    }
}
