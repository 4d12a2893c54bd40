//! The nodes of a run, the network between them, and the history that the invariants judge.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ferrymq_raft::sim::{Entry, Payload, Vote};
use ferrymq_raft::voter::{Cause, POWER_CUT_WAIT, Report};
use ferrymq_store::StoreError;
use ferrymq_types::Timestamp;

use super::damage::Directory;
use super::disk::{Clock, NodeDisk};
use super::node::{Node, Process, Stop};
use super::raft::{Message, Raft};
use super::{
    Counts, Damage, Event, GroupKind, NO_LOSS, ONE_HISTORY, Outcome, Planted, SAME_CONTENTS,
    SOUND_STORE,
};
use crate::invariants::{Check, Violation, violated};
use crate::sim::dice::Dice;
use crate::sim::trace::Trace;

const TICK: Duration = Duration::from_millis(100);

/// An operator needs at least this many milliseconds between taking a copy and putting it back.
const RESTORE_MILLIS: u64 = 61_000;

/// The last decimal digit of a voter's id is its node.
pub(super) const fn node_of(id: u64) -> usize {
    (id % 10) as usize
}

#[derive(Debug)]
struct Envelope {
    from: u64,
    to: u64,
    /// The run of the receiver.
    run: u64,
    vote: Vote,
    message: Message,
}

#[derive(Debug)]
pub(super) struct Group {
    kind: GroupKind,
    planted: Option<Planted>,
    pub(super) dice: Dice,
    clock: Clock,
    nodes: Vec<Node>,
    /// These nodes reach only each other.
    cut_off: BTreeSet<usize>,
    under_way: Vec<Envelope>,
    /// The answers to the last poll of each node in recovery.
    reports: BTreeMap<usize, BTreeMap<u64, Report>>,
    /// Whether an operator has declared the refused definitions lost.
    is_forced: bool,
    /// The last number that was used for a value or a new store.
    serial: u64,
    acknowledged: BTreeSet<u64>,
    applied: BTreeMap<u64, Entry>,
    leaders: BTreeMap<u64, u64>,
    /// The first time that the history forked. The run goes on, to show what becomes of the contents.
    fork: Check,
    counts: Counts,
    trace: Trace,
}

impl Group {
    pub(super) fn new(seed: u64, planted: Option<Planted>, trace: bool) -> Self {
        let (mut dice, clock) = (Dice::new(seed), Clock::default());
        let size = if dice.percent(30) { 5 } else { 3 };
        let node = |id| Node::new(Directory::new(id, NodeDisk::new(&clock)));
        Self {
            kind: GroupKind::of(seed),
            planted,
            dice,
            nodes: (10..10 + size).map(node).collect(),
            clock,
            cut_off: BTreeSet::new(),
            under_way: Vec::new(),
            reports: BTreeMap::new(),
            is_forced: false,
            serial: 1,
            acknowledged: BTreeSet::new(),
            applied: BTreeMap::new(),
            leaders: BTreeMap::new(),
            fork: Ok(()),
            counts: Counts::new(),
            trace: Trace::new(trace),
        }
    }

    /// Creates the stores, each with the first membership.
    pub(super) fn found(&mut self) -> Check {
        let voters = Payload::Voters(vec![self.present().into_iter().collect()]);
        for node in 0..self.nodes.len() {
            self.nodes[node]
                .create_store(self.kind)
                .map_err(unexpected)?;
            self.start(node)?;
            self.step(node, |raft| raft.append(voters.clone()))?;
        }
        Ok(())
    }

    pub(super) fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    fn present(&self) -> Vec<u64> {
        self.nodes.iter().map(|node| node.directory.id).collect()
    }

    pub(super) fn note(&mut self, what: impl FnOnce() -> String) {
        self.trace
            .add(Timestamp::from_millis(self.clock.millis()), what);
    }

    pub(super) fn count(&mut self, event: Event) {
        *self.counts.entry((self.kind, event)).or_default() += 1;
    }

    /// The leader with the highest term.
    pub(super) fn leader(&self) -> Option<usize> {
        let leads = |node: &usize| self.nodes[*node].raft().is_some_and(Raft::leads);
        let leaders = (0..self.nodes.len()).filter(leads);
        leaders.max_by_key(|node| self.nodes[*node].raft().map(Raft::term))
    }

    pub(super) fn set_faulty(&mut self, faulty: &[usize]) {
        self.note(|| format!("the disks of {faulty:?} may lie"));
        for (number, node) in self.nodes.iter_mut().enumerate() {
            node.is_faulty = faulty.contains(&number);
        }
    }

    pub(super) fn partition(&mut self, cut_off: &[usize]) {
        self.note(|| format!("cut off: {cut_off:?}"));
        self.cut_off = cut_off.iter().copied().collect();
    }

    fn reaches(&self, from: usize, to: usize) -> bool {
        !self.nodes[to].is_down() && self.cut_off.contains(&from) == self.cut_off.contains(&to)
    }

    pub(super) fn start(&mut self, number: usize) -> Check {
        let node = &mut self.nodes[number];
        if !node.is_down() {
            return Ok(());
        }
        node.run += 1;
        node.directory.disk.forget_writes();
        let (id, damage) = (node.directory.id, node.damage.take());
        let opened = node
            .open_store(self.kind)
            .and_then(|store| Raft::new(id, store, self.planted));
        if node.directory.disk.is_dead() {
            drop(opened);
            return self.interrupt(number);
        }
        match opened {
            Ok(raft) => {
                let (cause, report) = (raft.recovery(), raft.report());
                let forgot = damage.filter(|_| raft.log().len() < node.stored);
                node.process = Process::Running(Box::new(raft));
                self.note(|| format!("{id} starts, recovery: {cause:?}, {report:?}"));
                for event in [cause.map(Event::Recovering), forgot.map(Event::Forgot)]
                    .into_iter()
                    .flatten()
                {
                    self.count(event);
                }
            }
            Err(error) if node.is_faulty => {
                node.process = Process::Refused;
                self.note(|| format!("{id} refuses to open: {error}"));
            }
            Err(error) => return violated(SOUND_STORE, format!("{id} refuses to open: {error}")),
        }
        Ok(())
    }

    pub(super) fn stop(&mut self, node: usize, how: Stop) -> Check {
        if matches!(how, Stop::Orderly | Stop::Reboot) {
            self.step(node, |raft| raft.store().close())?;
        }
        if !self.nodes[node].is_down() || how == Stop::PowerCut {
            self.note(|| format!("node {node} stops: {how:?}"));
            self.nodes[node].stop(how, self.dice.seed());
            self.reports.remove(&node);
        } else {
            // It was down already, and must not die at its next start.
            self.nodes[node].directory.disk.end_process(None);
        }
        Ok(())
    }

    /// Lets a node stop in the middle of one of its next writes, which may be those of its start.
    pub(super) fn doom(&mut self, node: usize, how: Stop) {
        let operations = self
            .dice
            .below(if self.nodes[node].is_down() { 16 } else { 4 });
        self.nodes[node].doom = how;
        self.nodes[node].directory.disk.die_after(operations);
    }

    fn interrupt(&mut self, number: usize) -> Check {
        self.count(Event::Interrupted);
        let node = &mut self.nodes[number];
        let how = node.doom;
        node.stop(how, self.dice.seed());
        self.reports.remove(&number);
        self.note(|| format!("node {number} stops within a write: {how:?}"));
        Ok(())
    }

    pub(super) fn back_up(&mut self, node: usize) -> Check {
        self.note(|| format!("node {node} is copied"));
        self.nodes[node].directory.back_up().map_err(unexpected)
    }

    /// Damages the disk of a node, if it is faulty and down.
    pub(super) fn damage(&mut self, number: usize) -> Check {
        let node = &mut self.nodes[number];
        if !node.is_faulty || !node.is_down() {
            return Ok(());
        }
        self.clock.advance(RESTORE_MILLIS);
        let damage = self.dice.pick(&Damage::ALL);
        if let Some(what) = node
            .directory
            .damage(damage, &mut self.dice)
            .map_err(unexpected)?
        {
            node.damage = Some(damage);
            self.count(Event::Damaged(damage));
            self.note(|| format!("node {number}: {damage:?}: {what}"));
        }
        Ok(())
    }

    /// Runs one step of a running node, and takes its output.
    fn step(
        &mut self,
        number: usize,
        work: impl FnOnce(&mut Raft) -> Result<(), StoreError>,
    ) -> Check {
        let node = &mut self.nodes[number];
        let Process::Running(raft) = &mut node.process else {
            return Ok(());
        };
        let result = work(raft);
        let (from, term, output) = (node.directory.id, raft.term(), raft.take_output());
        if node.directory.disk.is_dead() {
            return self.interrupt(number);
        }
        if let Err(error) = result {
            return violated(SOUND_STORE, format!("the store of {from} fails: {error}"));
        }
        for event in output.events {
            self.count(event);
            self.note(|| format!("{from} in term {term}: {event:?}"));
            if event == Event::Diverged {
                self.nodes[number].process = Process::Refused;
                self.forks(format!("a leader contradicts what {from} has applied"));
            }
            if event == Event::Elected && self.leaders.insert(term, from).is_some() {
                self.forks(format!("term {term} has a second leader, {from}"));
            }
        }
        for entry in output.applied {
            let first = self
                .applied
                .entry(entry.id.index)
                .or_insert_with(|| entry.clone());
            if *first != entry {
                let what = format!("{from} applies {entry:?} in the place of {first:?}");
                self.forks(what);
            }
        }
        for value in output.acknowledged {
            self.acknowledged.insert(value);
            self.count(Event::Acknowledged);
            self.note(|| format!("{from} acknowledges {value}"));
        }
        for (to, vote, message) in output.messages {
            let run = self.nodes[node_of(to)].run;
            self.under_way.push(Envelope {
                from,
                to,
                run,
                vote,
                message,
            });
        }
        Ok(())
    }

    fn forks(&mut self, what: String) {
        self.note(|| what.clone());
        if self.fork.is_ok() {
            self.fork = violated(ONE_HISTORY, what);
        }
    }

    /// Offers a new value to each node that takes itself for the leader, and returns the one offered to the real leader.
    pub(super) fn put(&mut self) -> Result<Option<u64>, Violation> {
        let (leader, mut offered) = (self.leader(), None);
        for node in 0..self.nodes.len() {
            if self.nodes[node].raft().is_some_and(Raft::leads) {
                self.serial += 1;
                let value = self.serial;
                self.step(node, |raft| raft.put(value))?;
                offered = offered.or((leader == Some(node)).then_some(value));
            }
        }
        Ok(offered)
    }

    pub(super) fn is_acknowledged(&self, value: u64) -> bool {
        self.acknowledged.contains(&value)
    }

    /// Lets a store save its progress or make a checkpoint.
    pub(super) fn maintain(&mut self, node: usize) -> Check {
        if self.dice.percent(50) {
            self.step(node, |raft| raft.store().idle())
        } else {
            self.step(node, |raft| raft.store().checkpoint())
        }
    }

    /// Runs the timers of all nodes, and delivers most messages.
    pub(super) fn tick(&mut self) -> Check {
        self.pass(TICK)
    }

    /// Lets the wait after a power cut run out, unless it protects a write that was lost without a trace.
    pub(super) fn wait_long(&mut self) -> Check {
        let is_unnoticed = |node: &Node| {
            node.is_faulty && node.raft().and_then(Raft::recovery) == Some(Cause::PowerCut)
        };
        if self.nodes.iter().any(is_unnoticed) {
            return Ok(());
        }
        self.pass(POWER_CUT_WAIT)
    }

    /// With all nodes back, the definitions may still wait for a node that refuses to start. The wait after a power cut runs out.
    /// If a voter has seen damage, or two voters were being replaced, only a forced recovery helps. From then on the refused
    /// store counts as empty.
    pub(super) fn outlast_refusal(&mut self) -> Check {
        if self.kind == GroupKind::Replicas || !self.nodes.iter().any(Node::is_refused) {
            return Ok(());
        }
        let causes = Vec::from_iter(self.nodes.iter().filter_map(|node| node.raft()?.recovery()));
        self.pass(POWER_CUT_WAIT)?;
        let replaces_two = |raft: &Raft| raft.report().voters.len() > self.nodes.len() + 1;
        let is_outnumbered =
            !causes.is_empty() && self.nodes.iter().filter_map(Node::raft).any(replaces_two);
        if is_outnumbered || causes.iter().any(|cause| *cause > Cause::PowerCut) {
            self.is_forced = true;
            self.count(Event::Forced);
        }
        Ok(())
    }

    fn pass(&mut self, time: Duration) -> Check {
        self.clock
            .advance(u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
        let present = self.present();
        for node in 0..self.nodes.len() {
            if let Some(reports) = self.reports.remove(&node) {
                self.step(node, |raft| raft.review(&reports, time))?;
            }
            if self.nodes[node].raft().and_then(Raft::recovery).is_some() {
                self.reports.insert(node, self.poll(node));
            }
            let timeout = self.dice.between(1, 12);
            self.step(node, |raft| raft.tick(&present, timeout))?;
            self.replace_if_refused(node)?;
        }
        let mut late = Vec::new();
        while !self.under_way.is_empty() {
            let envelope = self
                .under_way
                .swap_remove(self.dice.index(self.under_way.len()));
            let (from, to) = (node_of(envelope.from), node_of(envelope.to));
            let is_addressee =
                (self.nodes[to].directory.id, self.nodes[to].run) == (envelope.to, envelope.run);
            if self.dice.percent(8) {
                late.push(envelope);
            } else if is_addressee && self.reaches(from, to) {
                self.step(to, |raft| {
                    raft.receive(envelope.from, envelope.vote, envelope.message)
                })?;
            }
        }
        self.under_way = late;
        Ok(())
    }

    /// Asks all nodes for their reports. A node answers for a store that it no longer has, or a replica that it cannot
    /// open, with an empty one. A node that cannot open its definitions does not run.
    fn poll(&self, from: usize) -> BTreeMap<u64, Report> {
        let reached = |node: &usize| *node != from && self.reaches(from, *node);
        let mut reports: BTreeMap<u64, Report> = (0..self.nodes.len())
            .filter(reached)
            .map(|node| &self.nodes[node])
            .filter_map(|node| Some((node.directory.id, node.raft()?.report())))
            .collect();
        let own = self.nodes[from].raft().map(Raft::report);
        let named = Vec::from_iter(
            reports
                .values()
                .chain(&own)
                .flat_map(|report| report.voters.clone()),
        );
        for id in named {
            let is_silent = self.kind == GroupKind::Definitions
                && !self.is_forced
                && self.nodes[node_of(id)].is_refused();
            if id != self.nodes[from].directory.id && self.reaches(from, node_of(id)) && !is_silent
            {
                reports.entry(id).or_default();
            }
        }
        reports
    }

    fn replace_if_refused(&mut self, number: usize) -> Check {
        let Some(leader) = self.leader().filter(|leader| self.reaches(number, *leader)) else {
            return Ok(());
        };
        let answers = |id| {
            let node = &self.nodes[node_of(id)];
            node.directory.id == id && node.raft().is_some() && self.reaches(leader, node_of(id))
        };
        if !self.nodes[number].is_refused()
            || !self.nodes[leader]
                .raft()
                .is_some_and(|raft| raft.is_quorum(answers))
        {
            return Ok(());
        }
        self.count(Event::Replaced);
        self.is_forced = false;
        self.serial += 1;
        let node = &mut self.nodes[number];
        node.stop(Stop::Kill, 0);
        node.directory.erase().map_err(unexpected)?;
        node.directory.id = self.serial * 10 + number as u64;
        node.create_store(self.kind).map_err(unexpected)?;
        self.start(number)?;
        if self.dice.percent(50) {
            self.back_up(number)?;
        }
        Ok(())
    }

    /// Whether all nodes are voters outside recovery, and have applied the whole log of the leader.
    pub(super) fn is_whole(&self) -> bool {
        let Some(leader) = self.leader().and_then(|node| self.nodes[node].raft()) else {
            return false;
        };
        let is_in_sync = |raft: &Raft| {
            raft.recovery().is_none()
                && raft.term() == leader.term()
                && raft.committed() >= leader.log().len()
        };
        leader.voters() == [BTreeSet::from_iter(self.present())]
            && self
                .nodes
                .iter()
                .all(|node| node.raft().is_some_and(is_in_sync))
    }

    /// Whether a running majority lacks an acknowledged entry that only stopped nodes hold.
    pub(super) fn are_only_copies_absent(&self) -> bool {
        let running = Vec::from_iter(self.nodes.iter().filter_map(Node::raft));
        let newest = self.applied.values().next_back();
        2 * running.len() > self.nodes.len()
            && newest.is_some_and(|entry| running.iter().all(|raft| !raft.log().contains(entry)))
    }

    /// Compares the stored contents of all nodes with each other, and with what was acknowledged.
    pub(super) fn compare(&self) -> Check {
        let running = self.nodes.iter().filter_map(Node::raft);
        let contents: Vec<_> = running
            .map(Raft::contents)
            .collect::<Result<_, _>>()
            .map_err(unexpected)?;
        if contents.iter().any(|other| *other != contents[0]) {
            return violated(
                SAME_CONTENTS,
                format!("all are in sync, and hold {contents:?}"),
            );
        }
        match self
            .acknowledged
            .iter()
            .find(|value| !contents[0].contains(value))
        {
            Some(lost) => violated(
                NO_LOSS,
                format!("{lost} was acknowledged, and all hold {:?}", contents[0]),
            ),
            None => Ok(()),
        }
    }

    pub(super) fn describe(&self) -> String {
        let state = |node: &Node| {
            let raft = node
                .raft()
                .map(|raft| (raft.recovery(), raft.committed(), raft.report()));
            format!("{}: {raft:?}", node.directory.id)
        };
        Vec::from_iter(self.nodes.iter().map(state)).join("; ")
    }

    pub(super) fn outcome(self, result: Check) -> Outcome {
        Outcome {
            violation: result.and(self.fork).err(),
            trace: self.trace.lines.unwrap_or_default(),
            counts: self.counts,
        }
    }
}

fn unexpected(error: impl ToString) -> Violation {
    Violation {
        id: SOUND_STORE,
        what: error.to_string(),
    }
}
