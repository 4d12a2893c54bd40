//! The runtime's part in redistribution: each member's presence reaches the others late.

use std::sync::Arc;

use ferrymq_engine::{Presence, Reply, request};

use super::{Client, Event, World};
use crate::sim::runtime::{Answer, Asker, RUNTIME, Run, member_name};

impl World {
    pub(super) fn watch_presence(&mut self, run: Run, known: Option<Arc<Presence>>) {
        self.scenario.presences[run.member].clone_from(&known);
        let watch = request::WatchPresence(known);
        self.ask(run, RUNTIME, watch, Asker::Scenario(Client::Gossip));
    }

    /// The presence of a member has changed.
    pub(super) fn publish(&mut self, run: Run, answer: Answer) {
        let Ok(Reply::Presence(presence)) = answer else {
            panic!("a watch ended with {answer:?}");
        };
        self.tell_others(run.member);
        self.watch_presence(run, presence);
    }

    pub(super) fn tell_others(&mut self, member: usize) {
        for other in (0..self.members.len()).filter(|other| *other != member) {
            self.gossip_later(other, member);
        }
    }

    pub(super) fn tell_of_others(&mut self, member: usize) {
        for other in (0..self.members.len()).filter(|other| *other != member) {
            self.gossip_later(member, other);
        }
    }

    fn gossip_later(&mut self, to: usize, from: usize) {
        let longest = if self.dice.percent(2) { 900 } else { 150 };
        let delay = self.dice.between(10, longest);
        self.schedule(delay, Event::Gossip(to, from));
    }

    pub(super) fn gossip(&mut self, to: usize, from: usize) {
        let is_heard = !self.members[to].is_cut_off && !self.members[from].is_cut_off;
        let source = self.run_of(from).filter(|_| is_heard);
        let presence = source.and_then(|_| self.scenario.presences[from].clone());
        if let Some(run) = self.run_of(to) {
            let request = request::SetPresence(member_name(from), presence);
            self.ask(run, RUNTIME, request, Asker::Nobody);
        }
    }
}
