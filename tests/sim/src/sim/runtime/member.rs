//! A member: its disk, and its engine while it runs.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ferrymq_channel::Initiator;
use ferrymq_engine::{
    ConnectionId, Effect, Engine, EngineBuilder, Event as EngineEvent, Fetched, Input, Reply,
    Request, RequestId, count_work, row_of,
};
use ferrymq_store::memory::{MemoryDisk, MemoryLog, MemoryOptions, MemoryRows};
use ferrymq_store::{LogSync as _, QueueManagerStore, RecoveredRow, ReplyGate, StoreOptions};
use ferrymq_types::{BodyId, ChannelName, Message, MessageRow, ObjectId, Sequence, Timestamp};

use super::requesters::Requester;
use super::senders::Sender;
use super::{Asker, Event, Run, Scenario, World, member_name};
use crate::invariants::{Check, inv_s1_store_opens};

/// The connection of the runtime itself.
pub(in crate::sim) const RUNTIME: ConnectionId = ConnectionId(0);

pub(in crate::sim) struct Member<S: Scenario> {
    disk: MemoryDisk,
    runs: u64,
    pub(in crate::sim) running: Option<Running<S>>,
    pub(in crate::sim) is_cut_off: bool,
}

impl<S: Scenario> Member<S> {
    pub(super) fn new() -> Self {
        Self {
            disk: MemoryDisk::default(),
            runs: 0,
            running: None,
            is_cut_off: false,
        }
    }
}

pub(in crate::sim) struct Running<S: Scenario> {
    pub(in crate::sim) engine: Engine,
    store: QueueManagerStore<MemoryLog, MemoryRows>,
    spilled: BTreeMap<Sequence, Arc<Message>>,
    gate: ReplyGate<Event<S>>,
    is_syncing: bool,
    tick: Option<Timestamp>,
    pub(super) asked: BTreeMap<RequestId, Asker<S>>,
    last_id: u64,
    pub(super) is_quiescing: bool,
    pub(super) initiator: Option<Initiator>,
    pub(super) senders: BTreeMap<ChannelName, Box<Sender>>,
    pub(super) requesters: BTreeMap<ChannelName, Requester>,
    /// The latest link that was bound, by channel and sending member.
    pub(super) last_links: BTreeMap<(ChannelName, usize), u64>,
}

impl<S: Scenario> Running<S> {
    pub(in crate::sim) fn connect(&mut self) -> ConnectionId {
        self.last_id += 1;
        ConnectionId(self.last_id)
    }

    fn read(&self, queue: ObjectId, sequence: Sequence) -> Option<(Box<MessageRow>, Bytes)> {
        let Some(message) = self.spilled.get(&sequence) else {
            let stored = self.store.reader().fetch(queue, sequence);
            let (row, body) = stored.expect("the store has no faults")?;
            return Some((Box::new(row), body));
        };
        let row = row_of(message, BodyId::ZERO);
        Some((Box::new(row), message.body.clone()))
    }

    /// Performs an effect. Returns the input that answers a read or a spill.
    fn perform(&mut self, run: Run, effect: Effect, due: &mut Vec<Event<S>>) -> Option<Input> {
        match effect {
            Effect::Write(set) => drop(self.store.append(&[set]).expect("room in the journal")),
            Effect::Reply { id, after, reply } => {
                let answer = Event::Answer(run, self.asked.remove(&id)?, Box::new(reply));
                due.extend(self.gate.hold(after, answer));
            }
            Effect::Report { after, event } => {
                if let EngineEvent::TransmissionQueueTriggered { queue, channel } = event {
                    let trigger = Event::Triggered(run, queue, channel);
                    due.extend(self.gate.hold(after, trigger));
                }
            }
            Effect::Fetch {
                fetch,
                queue,
                sequence,
            } => {
                let result = match self.read(queue, sequence) {
                    Some((row, body)) => Fetched::Message(row, body),
                    None => Fetched::Damaged("not in the store".to_owned()),
                };
                return Some(Input::Fetched { fetch, result });
            }
            Effect::ReadRows {
                fetch,
                queue,
                sequences,
            } => {
                let row = |sequence| Some((sequence, self.read(queue, sequence)?.0));
                let rows = sequences.into_iter().filter_map(row).collect();
                return Some(Input::RowsRead { fetch, rows });
            }
            Effect::ReadAhead { queue, sequences } => {
                let read = |s| self.read(queue, s).map(|(row, body)| (s, row, body));
                let messages = sequences.into_iter().filter_map(read).collect();
                return Some(Input::ReadAhead { queue, messages });
            }
            Effect::Spill { messages } => {
                let sequences = messages.iter().map(|(sequence, _)| *sequence).collect();
                self.spilled.extend(messages);
                let result = Ok(());
                return Some(Input::Spilled { sequences, result });
            }
            Effect::Forget { sequences } => {
                for sequence in sequences {
                    self.spilled.remove(&sequence);
                }
            }
        }
        None
    }
}

fn recover(builder: &mut EngineBuilder, row: RecoveredRow) {
    match row {
        RecoveredRow::Counters { sequence, body } => builder.counters(sequence, body),
        RecoveredRow::Queue { queue, row } => builder.queue(queue, row),
        RecoveredRow::Message {
            queue,
            sequence,
            row,
            delivery,
        } => builder.message(queue, sequence, &row, delivery),
        RecoveredRow::Sender(row) => builder.sender(*row),
        RecoveredRow::Receiver(row) => builder.receiver(*row),
        RecoveredRow::Standing(row) => builder.standing(row),
        RecoveredRow::UnitOfWork(row) => builder.unit_of_work(row),
        RecoveredRow::Account(entry) => builder.account(*entry),
        RecoveredRow::Job(row) => builder.job(*row),
        RecoveredRow::Subscription(row) => builder.subscription(*row),
    }
}

impl<S: Scenario> World<S> {
    /// The present run of a member; `None` while it is down.
    pub(in crate::sim) fn run_of(&self, member: usize) -> Option<Run> {
        let state = &self.members[member];
        let number = state.running.as_ref().map(|_| state.runs)?;
        Some(Run { member, number })
    }

    pub(in crate::sim) fn running(&mut self, run: Run) -> Option<&mut Running<S>> {
        let member = &mut self.members[run.member];
        let is_current = member.runs == run.number;
        member.running.as_mut().filter(|_| is_current)
    }

    pub(in crate::sim) fn start(&mut self, member: usize) -> Check {
        let disk = self.members[member].disk.clone();
        let mut rows = Vec::new();
        let opened = QueueManagerStore::open(
            disk.open_log(MemoryOptions::default()),
            |recovered| disk.open_rows(recovered),
            StoreOptions::DEFAULTS,
            &mut |row| {
                rows.push(row);
                Ok(())
            },
        );
        let (store, opened) = match opened {
            Ok(opened) => opened,
            Err(error) => return inv_s1_store_opens::refused(member_name(member).as_str(), &error),
        };
        let qmgr = self.metadata.of(member);
        let mut builder = EngineBuilder::new(qmgr.clone(), opened.epoch, opened.position, self.now);
        builder.limits(S::limits(self, member));
        rows.into_iter().for_each(|row| recover(&mut builder, row));
        let mut effects = Vec::new();
        let mut engine = builder.finish(&mut effects);
        engine.raise_command_version(ferrymq_objects::Command::VERSION);
        let state = &mut self.members[member];
        state.runs += 1;
        state.running = Some(Running {
            engine,
            store,
            spilled: BTreeMap::new(),
            gate: ReplyGate::new(opened.position),
            is_syncing: false,
            tick: None,
            asked: BTreeMap::new(),
            last_id: 0,
            is_quiescing: false,
            initiator: None,
            last_links: BTreeMap::new(),
            requesters: BTreeMap::new(),
            senders: BTreeMap::new(),
        });
        let number = state.runs;
        let run = Run { member, number };
        self.perform(run, effects);
        self.start_initiator(run, qmgr);
        S::started(self, run);
        Ok(())
    }

    pub(in crate::sim) fn crash(&mut self, member: usize) {
        self.members[member].running = None;
        self.members[member].disk.crash(self.dice.seed());
        self.crashes += 1;
        self.cut_links_of(member);
    }

    pub(in crate::sim) fn ask(
        &mut self,
        run: Run,
        connection: ConnectionId,
        request: impl Into<Request>,
        asker: Asker<S>,
    ) -> Option<RequestId> {
        let request = request.into();
        let running = self.running(run)?;
        running.last_id += 1;
        let id = RequestId(running.last_id);
        if !matches!(asker, Asker::Nobody) {
            running.asked.insert(id, asker);
        }
        let requests = vec![(id, request)];
        let input = Input::Requests {
            connection,
            requests,
        };
        self.step(run, input);
        Some(id)
    }

    pub(in crate::sim) fn step(&mut self, run: Run, input: Input) {
        let (now, mut effects) = (self.now, Vec::new());
        if let Some(running) = self.running(run) {
            let ((), entries) = count_work(|| running.engine.step(now, input, &mut effects));
            self.largest_step = self.largest_step.max(entries);
            self.perform(run, effects);
        }
    }

    pub(super) fn tick(&mut self, run: Run) {
        let now = self.now;
        if (self.running(run)).is_some_and(|r| r.tick.take_if(|at| *at <= now).is_some()) {
            self.step(run, Input::Ticked);
        }
    }

    fn perform(&mut self, run: Run, effects: Vec<Effect>) {
        let soonest = self.later(1);
        let Some(running) = self.running(run) else {
            return;
        };
        let mut due = Vec::new();
        let inputs: Vec<Input> = effects
            .into_iter()
            .filter_map(|effect| running.perform(run, effect, &mut due))
            .collect();
        let syncs = running.store.position() > running.gate.durable()
            && !std::mem::replace(&mut running.is_syncing, true);
        let tick = running.engine.next_tick().map(|at| at.max(soonest));
        if let Some(at) = tick.filter(|at| running.tick.is_none_or(|set| *at < set)) {
            running.tick = Some(at);
            self.at(at, Event::Tick(run));
        }
        due.into_iter().for_each(|event| self.after(0, event));
        for input in inputs {
            let delay = self.dice.below(3);
            self.after(delay, Event::Input(run, Box::new(input)));
        }
        if syncs {
            let delay = self.dice.between(1, 8) + self.disk_delay;
            self.after(delay, Event::Sync(run));
        }
    }

    pub(super) fn sync(&mut self, run: Run) {
        let Some(running) = self.running(run) else {
            return;
        };
        running.is_syncing = false;
        let durable = running.store.syncer().sync().expect("syncs do not fail");
        running.gate.committed(durable);
        let due: Vec<Event<S>> = std::iter::from_fn(|| running.gate.release()).collect();
        due.into_iter().for_each(|event| self.after(0, event));
    }

    /// Answers a request that needs no sync, outside virtual time.
    pub(in crate::sim) fn inquire(&mut self, member: usize, request: impl Into<Request>) -> Reply {
        let request = request.into();
        let (now, mut effects) = (self.now, Vec::new());
        let run = self.run_of(member).expect("the member runs");
        let running = self.running(run).expect("the member runs");
        let asked = RequestId(u64::MAX);
        let input = Input::Requests {
            connection: RUNTIME,
            requests: vec![(asked, request)],
        };
        running.engine.step(now, input, &mut effects);
        let answer = effects.iter().find_map(|effect| match effect {
            Effect::Reply { id, reply, .. } if *id == asked => reply.clone().ok(),
            _ => None,
        });
        self.perform(run, effects);
        answer.expect("the request is answered at once")
    }
}
