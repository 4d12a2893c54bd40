//! What happens at random while the cluster works.

use super::applications::{COLOURS, Habit, REQUESTERS, Wants};
use super::{Event, World, definitions};
use crate::sim::runtime;

impl World {
    pub(super) fn any_member(&mut self) -> usize {
        self.dice.index(self.members.len())
    }

    /// Producers favour a few members, so that those have a backlog.
    pub(super) fn produce_somewhere(&mut self) {
        let member = if self.dice.percent(50) {
            self.dice.index(3)
        } else {
            self.any_member()
        };
        if let Some(run) = self.run_of(member) {
            self.produce(run);
        }
    }

    /// Starts a consumer that will leave again. Returns its member.
    pub(super) fn start_consumer(&mut self) -> usize {
        let wants = match self.dice.below(8) {
            0 => Wants::Orders,
            1..=3 => Wants::Colour(self.dice.pick(&COLOURS)),
            4 | 5 => Wants::Batches,
            _ => Wants::Replies(self.dice.pick(&Vec::from_iter(0..REQUESTERS))),
        };
        let habit = self
            .dice
            .pick(&[Habit::Waits, Habit::Works, Habit::Polls, Habit::Hangs]);
        let (member, stay) = (self.any_member(), self.dice.between(50, 2_000));
        if let Some(consumer) = self.arrive(member, wants, habit) {
            self.schedule(stay, Event::Leave(consumer));
        }
        member
    }

    /// Lets a fault happen, often to the `busy` member, to which messages are moving.
    pub(super) fn inject_fault(&mut self, busy: usize) {
        let member = match self.dice.below(4) {
            0 => self.dice.index(3),
            1 => self.any_member(),
            _ => busy,
        };
        let duration = self.dice.between(100, 4_000);
        match self.dice.below(3) {
            0 if self.scenario.loses_power && self.run_of(member).is_some() => {
                self.crash(member);
                self.tell_others(member);
                self.after(duration, runtime::Event::Start(member));
            }
            1 if !self.members[member].is_cut_off => {
                self.set_cut_off(member, true);
                self.schedule(duration, Event::Reconnect(member));
            }
            _ => {
                for link in self.open_links() {
                    if self.dice.percent(20) {
                        self.cut(link);
                    }
                }
            }
        }
    }

    pub(super) fn set_cut_off(&mut self, member: usize, is_cut_off: bool) {
        self.members[member].is_cut_off = is_cut_off;
        if is_cut_off {
            self.cut_links_of(member);
        }
        self.tell_others(member);
        self.tell_of_others(member);
    }

    /// The members learn of it one after another.
    pub(super) fn suspend(&mut self, suspended: usize) {
        definitions::suspend(&mut self.metadata, suspended);
        for member in 0..self.members.len() {
            if let Some(run) = self.run_of(member) {
                let changed = runtime::Event::Definitions(run, self.metadata.of(member));
                let delay = self.dice.below(200);
                self.after(delay, changed);
            }
        }
    }
}
