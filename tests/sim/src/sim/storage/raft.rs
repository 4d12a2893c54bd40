//! A small model of openraft over one store, with the gates that the product puts in front of it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ferrymq_raft::sim::{Entry, Payload, Store, Vote, count};
use ferrymq_raft::voter::{Cause, LogPoint, Report, Step};
use ferrymq_store::StoreError;

use super::disk::NodeDisk;
use super::{Event, Planted};

/// Entries in one message, at most.
const ENTRIES_MAX: usize = 8;

type Done<T = ()> = Result<T, StoreError>;

#[derive(Debug, Clone)]
pub(super) enum Message {
    Stand {
        last: Option<LogPoint>,
    },
    Granted,
    Append {
        previous: Option<LogPoint>,
        entries: Vec<Entry>,
        committed: Option<LogPoint>,
    },
    Matched(usize),
    /// The follower's log differs from this index on, or ends before it.
    Conflict(usize),
    /// The sender's vote is not below that of the request.
    Rejected,
}

/// What a step of one voter produced.
#[derive(Debug, Default)]
pub(super) struct Output {
    /// Each with its receiver and the sender's vote.
    pub(super) messages: Vec<(u64, Vote, Message)>,
    pub(super) applied: Vec<Entry>,
    pub(super) acknowledged: Vec<u64>,
    pub(super) events: Vec<Event>,
}

#[derive(Debug, Clone, Copy)]
struct Progress {
    next: usize,
    matched: usize,
}

#[derive(Debug)]
enum Role {
    Follower,
    Candidate(BTreeSet<u64>),
    Leader(BTreeMap<u64, Progress>),
}

#[derive(Debug)]
pub(super) struct Raft {
    id: u64,
    planted: Option<Planted>,
    store: Box<dyn Store<NodeDisk>>,
    vote: Vote,
    log: Vec<Entry>,
    /// The number of entries that are known to be committed. All of them are applied.
    committed: usize,
    role: Role,
    /// Ticks since it heard from a leader, voted or stood.
    silence: u64,
    output: Output,
}

impl Raft {
    pub(super) fn new(
        id: u64,
        store: Box<dyn Store<NodeDisk>>,
        planted: Option<Planted>,
    ) -> Done<Self> {
        Ok(Self {
            id,
            planted,
            vote: store.vote(),
            log: store.entries()?,
            committed: usize::try_from(store.applied()).unwrap_or(usize::MAX),
            store,
            role: Role::Follower,
            silence: 0,
            output: Output::default(),
        })
    }

    pub(super) fn log(&self) -> &[Entry] {
        &self.log
    }

    pub(super) const fn committed(&self) -> usize {
        self.committed
    }

    pub(super) const fn term(&self) -> u64 {
        self.vote.term
    }

    pub(super) const fn leads(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    pub(super) fn store(&mut self) -> &mut dyn Store<NodeDisk> {
        &mut *self.store
    }

    pub(super) fn contents(&self) -> Done<Vec<u64>> {
        self.store.contents()
    }

    pub(super) fn take_output(&mut self) -> Output {
        std::mem::take(&mut self.output)
    }

    pub(super) fn recovery(&self) -> Option<Cause> {
        self.store
            .voter()
            .recovery()
            .filter(|_| self.planted.is_none())
    }

    pub(super) fn report(&self) -> Report {
        let voters = self.voters().iter().flatten().copied().collect();
        Report::new(self.vote.term, self.last(), self.leads(), voters)
    }

    fn last(&self) -> Option<LogPoint> {
        self.log.last().map(|entry| entry.id)
    }

    /// The newest membership in the log, and the length of the log up to it.
    fn membership(&self) -> (&[BTreeSet<u64>], usize) {
        for (index, entry) in self.log.iter().enumerate().rev() {
            if let Payload::Voters(sets) = &entry.payload {
                return (sets, index + 1);
            }
        }
        (&[], 0)
    }

    pub(super) fn voters(&self) -> &[BTreeSet<u64>] {
        self.membership().0
    }

    pub(super) fn is_quorum(&self, counts: impl Fn(u64) -> bool) -> bool {
        let has_majority =
            |set: &BTreeSet<u64>| 2 * set.iter().filter(|id| counts(**id)).count() > set.len();
        self.voters().iter().all(has_majority)
    }

    fn send(&mut self, to: u64, message: Message) {
        self.output.messages.push((to, self.vote, message));
    }

    fn save_vote(&mut self, vote: Vote) -> Done {
        if vote != self.vote {
            self.store.save_vote(vote)?;
            (self.vote, self.role) = (vote, Role::Follower);
        }
        Ok(())
    }

    /// Adds an entry in the current term.
    pub(super) fn append(&mut self, payload: Payload) -> Done {
        let id = LogPoint::new(self.vote.term, self.log.len() as u64);
        let entry = [Entry { id, payload }];
        self.store.append(&entry)?;
        self.log.extend(entry);
        Ok(())
    }

    pub(super) fn put(&mut self, value: u64) -> Done {
        self.append(Payload::Put {
            epoch: count(&self.log, |payload| *payload == Payload::Takeover),
            after: count(&self.log, |payload| matches!(payload, Payload::Put { .. })),
            value,
        })
    }

    /// Advances a recovery with the reports of the peers.
    pub(super) fn review(&mut self, peers: &BTreeMap<u64, Report>, elapsed: Duration) -> Done {
        match self
            .store
            .voter()
            .review((self.id, &self.report()), peers, elapsed)
        {
            Step::RaiseTerm(term) => {
                self.output.events.push(Event::RaisedTerm);
                self.save_vote(Vote {
                    term,
                    ..Vote::default()
                })?;
            }
            Step::StoppedWaiting(_) => self.output.events.push(Event::StoppedWaiting),
            _ => {}
        }
        Ok(())
    }

    /// `present` has the id of the store on each node. A follower stands after more than `timeout` ticks of silence.
    pub(super) fn tick(&mut self, present: &[u64], timeout: u64) -> Done {
        if self.leads() {
            self.change_voters(present)?;
            for &peer in present {
                self.replicate(peer);
            }
            return Ok(());
        }
        self.silence += 1;
        let mut voters = self.report().voters;
        if self.silence > timeout && voters.remove(&self.id) && self.recovery().is_none() {
            self.save_vote(Vote {
                term: self.vote.term + 1,
                node: self.id,
                committed: false,
            })?;
            (self.role, self.silence) = (Role::Candidate([self.id].into()), 0);
            for voter in voters {
                self.send(voter, Message::Stand { last: self.last() });
            }
        }
        Ok(())
    }

    /// A new store that has caught up takes the place of the old one on its node, by joint consensus.
    fn change_voters(&mut self, present: &[u64]) -> Done {
        let (Role::Leader(progress), (sets, end)) = (&self.role, self.membership()) else {
            return Ok(());
        };
        if end > self.committed || self.log[self.committed - 1].id.term != self.vote.term {
            return Ok(());
        }
        let successor = |id: &u64| {
            let new = present[super::group::node_of(*id)];
            let has_caught_up = progress
                .get(&new)
                .is_some_and(|p| p.matched >= self.committed);
            if has_caught_up || new == self.id {
                new
            } else {
                *id
            }
        };
        let next = match sets {
            [_, new] => vec![new.clone()],
            [old] if old.iter().any(|id| successor(id) != *id) => {
                vec![old.clone(), old.iter().map(successor).collect()]
            }
            _ => return Ok(()),
        };
        self.append(Payload::Voters(next))
    }

    fn replicate(&mut self, peer: u64) {
        let Role::Leader(progress) = &mut self.role else {
            return;
        };
        if peer == self.id {
            return;
        }
        let start = Progress {
            next: self.log.len() - 1,
            matched: 0,
        };
        let next = progress.entry(peer).or_insert(start).next;
        let message = Message::Append {
            previous: self.log[..next].last().map(|entry| entry.id),
            entries: self.log[next..].iter().take(ENTRIES_MAX).cloned().collect(),
            committed: self.last_committed(),
        };
        self.send(peer, message);
    }

    pub(super) fn receive(&mut self, from: u64, vote: Vote, message: Message) -> Done {
        // In one term an elected leader is above any candidate, and two candidates cannot be compared.
        let is_acceptable = vote == self.vote
            || (vote.term, vote.committed) > (self.vote.term, self.vote.committed);
        let (voter, is_open) = (self.store.voter(), self.planted.is_some());
        match message {
            Message::Stand { last } if !is_open && !voter.may_vote_for(last) => {}
            // It comes first: a voter that forgot its term cannot tell a deposed leader from the current one.
            Message::Append { .. } if !is_open && !voter.may_follow() => {}
            Message::Append {
                previous,
                ref entries,
                committed,
            } if self.is_contradicted(
                vote,
                entries
                    .iter()
                    .map(|entry| entry.id)
                    .chain(previous)
                    .chain(committed),
            ) =>
            {
                self.output.events.push(Event::Diverged);
            }
            Message::Stand { last } if is_acceptable && last >= self.last() => {
                self.save_vote(vote)?;
                self.silence = 0;
                self.send(from, Message::Granted);
            }
            Message::Append {
                previous,
                entries,
                committed,
            } if is_acceptable => {
                self.save_vote(vote)?;
                self.silence = 0;
                let answer = self.follow(
                    previous,
                    &entries,
                    committed.map_or(0, |id| index_of(id) + 1),
                )?;
                self.send(from, answer);
            }
            Message::Stand { .. } | Message::Append { .. } => self.send(from, Message::Rejected),
            Message::Rejected if vote.term > self.vote.term => {
                self.save_vote(Vote {
                    committed: false,
                    ..vote
                })?;
            }
            Message::Granted if vote == self.vote => self.count_vote(from)?,
            Message::Matched(end) if vote == self.vote => self.note_progress(from, end, true)?,
            Message::Conflict(end) if vote == self.vote => self.note_progress(from, end, false)?,
            Message::Rejected | Message::Granted | Message::Matched(_) | Message::Conflict(_) => {}
        }
        Ok(())
    }

    fn last_committed(&self) -> Option<LogPoint> {
        self.log[..self.committed].last().map(|entry| entry.id)
    }

    /// Whether a leader names entries that cannot be in one log with the applied ones.
    fn is_contradicted(&self, leader: Vote, mut named: impl Iterator<Item = LogPoint>) -> bool {
        self.planted != Some(Planted::NoVoterRecoveryOrLeaderCheck)
            && leader.term >= self.vote.term
            && self
                .last_committed()
                .is_some_and(|own| named.any(|id| id.contradicts(own)))
    }

    fn count_vote(&mut self, from: u64) -> Done {
        let Role::Candidate(granted) = &mut self.role else {
            return Ok(());
        };
        granted.insert(from);
        let granted = granted.clone();
        if self.is_quorum(|id| granted.contains(&id)) {
            self.save_vote(Vote {
                committed: true,
                ..self.vote
            })?;
            self.role = Role::Leader(BTreeMap::new());
            self.output.events.push(Event::Elected);
            self.append(Payload::Takeover)?;
        }
        Ok(())
    }

    /// Like openraft, it takes every index below the commit index as matching.
    fn has(&self, id: LogPoint) -> bool {
        let index = index_of(id);
        index < self.committed || self.log.get(index).is_some_and(|entry| entry.id == id)
    }

    fn follow(
        &mut self,
        previous: Option<LogPoint>,
        entries: &[Entry],
        committed: usize,
    ) -> Done<Message> {
        if let Some(previous) = previous.filter(|id| !self.has(*id)) {
            self.truncate(index_of(previous))?;
            return Ok(Message::Conflict(self.log.len()));
        }
        if let Some(new) = entries.iter().position(|entry| !self.has(entry.id)) {
            self.truncate(index_of(entries[new].id))?;
            self.store.append(&entries[new..])?;
            self.log.extend_from_slice(&entries[new..]);
        }
        let matched = previous.map_or(0, |id| index_of(id) + 1) + entries.len();
        self.commit(committed.min(matched))?;
        Ok(Message::Matched(matched))
    }

    fn truncate(&mut self, from: usize) -> Done {
        if from < self.log.len() {
            self.log.truncate(from);
            self.output.events.push(Event::Truncated);
            self.store.truncate(self.last())?;
        }
        Ok(())
    }

    fn note_progress(&mut self, peer: u64, end: usize, is_match: bool) -> Done {
        let Role::Leader(progress) = &mut self.role else {
            return Ok(());
        };
        let matched = progress.get(&peer).map_or(0, |p| p.matched);
        let matched = if is_match {
            matched.max(end)
        } else {
            matched.min(end)
        };
        progress.insert(peer, Progress { next: end, matched });
        if !is_match {
            self.replicate(peer);
            return Ok(());
        }
        let progress = progress.clone();
        let has = |id| id == self.id || progress.get(&id).is_some_and(|p| p.matched >= end);
        if end > self.committed
            && self.log[end - 1].id.term == self.vote.term
            && self.is_quorum(has)
        {
            for entry in &self.log[self.committed..end] {
                if let Payload::Put { value, .. } = entry.payload {
                    self.output.acknowledged.push(value);
                }
            }
            self.commit(end)?;
        }
        Ok(())
    }

    fn commit(&mut self, end: usize) -> Done {
        if end > self.committed {
            let entries = &self.log[self.committed..end];
            self.output.applied.extend_from_slice(entries);
            self.store.apply(entries)?;
            self.committed = end;
        }
        Ok(())
    }
}

fn index_of(id: LogPoint) -> usize {
    usize::try_from(id.index).unwrap_or(usize::MAX)
}
