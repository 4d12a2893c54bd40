//! Performs what engines want done, by the rules of the runtime: write sets are gathered, appended and synced; what depends on
//! them is held until they are durable. Power may fail between any two steps of that.

use std::sync::Arc;
use std::time::Duration;

use ferrymq_engine::{
    ConnectionId, Effect, EngineBuilder, Event as EngineEvent, Input, Limits, Object, ObjectName,
    Request, RequestId, count_work, request,
};
use ferrymq_store::memory::{MemoryDisk, MemoryOptions};
use ferrymq_store::{LogSync as _, QueueManagerStore, RecoveredRow, RowVisitor as _, StoreOptions};
use ferrymq_types::{AccountEntry, Position, ReasonCode, Standing, Timestamp};

use crate::invariants::{Check, inv_f1_fenced, inv_l2_step_budget, inv_s1_store_opens, violated};
use crate::sim::clients::queue_name;
use crate::sim::node::{Answer, Asked, Asker, Held, Running};
use crate::sim::replicas::{Group, Trouble};
use crate::sim::rows::{SimRows, plan};
use crate::sim::summaries::{self, Collected};
use crate::sim::words;
use crate::sim::world::{Event, Phase, World, after};
use crate::sim::{Fault, QMGRS};

impl World {
    pub(crate) fn running(&mut self, node: usize, run: u64) -> Option<&mut Running> {
        self.nodes[node]
            .running
            .as_mut()
            .filter(|r| r.number == run)
    }

    fn is_running(&self, node: usize, run: u64) -> bool {
        self.nodes[node]
            .running
            .as_ref()
            .is_some_and(|r| r.number == run)
    }

    /// A place where power may fail. Says whether it did.
    pub(crate) fn boundary(&mut self, node: usize) -> bool {
        match &mut self.nodes[node].crash_in {
            Some(0) => {
                self.crash(node);
                true
            }
            Some(left) => {
                *left -= 1;
                false
            }
            None => false,
        }
    }

    pub(crate) fn crash(&mut self, node: usize) {
        self.nodes[node].crash_in = None;
        let Some(mut running) = self.nodes[node].running.take() else {
            return;
        };
        let (number, unsynced) = (
            running.number,
            running
                .store
                .position()
                .get()
                .saturating_sub(running.gate.durable().get()),
        );
        let gathered = running.write_sets.len();
        self.statistics.crashes += 1;
        self.statistics.unknown += running.gate.abandon().len() as u64;
        drop(running);
        let seed = self.dice.seed();
        self.nodes[node].disk.crash(seed);
        self.trace.add(self.now, || {
            format!(
                "{} CRASHES in run {number}: {gathered} write sets not appended, {unsynced} not synced",
                QMGRS[node]
            )
        });
        self.oracle.crashed(node, self.now);
        self.links_of_crashed(node);
        self.clients_of_crashed(node);
        let down = self.dice.pick(&[5, 100, 800, 4_000]);
        let at = after(self.now, 1 + self.dice.below(down));
        self.at(at, Event::Restart(node));
    }

    /// Opens the store and builds an engine from it.
    pub(crate) fn start(&mut self, node: usize) -> Check {
        if self.nodes[node].running.is_some() {
            return Ok(());
        }
        self.nodes[node].runs += 1;
        let number = self.nodes[node].runs;
        if self.nodes[node].group.is_some() {
            self.nodes[node].disk = MemoryDisk::new();
        }
        let disk = self.nodes[node].disk.clone();
        let rows_plan = Arc::clone(&self.nodes[node].rows_plan);
        let log = disk.open_log(MemoryOptions::default());
        let mut collected = Collected::new(self.metadata.of(node));
        let opened = QueueManagerStore::open_summarised(
            log,
            |recovered| {
                let inner = disk.open_rows(recovered)?;
                Ok(SimRows::new(inner, disk.clone(), rows_plan))
            },
            StoreOptions {
                // Small, so that a checkpoint has several writes.
                checkpoint_batch_bytes: 2_000,
                ..StoreOptions::DEFAULTS
            },
            // Every fourth run is that of a release without summaries.
            (self.fault.is_none() && !number.is_multiple_of(4)).then(summaries::tiny),
            &mut collected,
        );
        let (mut store, mut opened) = match opened {
            Ok(opened) => opened,
            Err(error) => return inv_s1_store_opens::refused(QMGRS[node], &error),
        };
        if let Some(epoch) = self.take_over(node, &mut store)? {
            (opened.epoch, opened.position) = (epoch, store.position());
            if let Err(error) = store.reader().dump(&mut |row| collected.row(row)) {
                return inv_s1_store_opens::refused(QMGRS[node], &error);
            }
        }
        let (rows, abridged) = match collected.checked(&store.reader()) {
            Ok(checked) => checked,
            Err(error) => return inv_s1_store_opens::refused(QMGRS[node], &error),
        };
        self.statistics.abridged += abridged;
        let qmgr = self.metadata.of(node);
        let mut builder = EngineBuilder::new(qmgr, opened.epoch, opened.position, self.now);
        builder.limits(Limits {
            cache_bytes_max: self.profile.cache_bytes,
            ..Limits::default()
        });
        let stopped = self.recover_rows(node, &mut builder, rows, opened.position)?;
        let mut effects = Vec::new();
        let mut engine = builder.finish(&mut effects);
        // The first run writes rows as the last release does, and the later ones meet both forms.
        if number > 1 {
            engine.raise_command_version(ferrymq_objects::Command::VERSION);
        }
        self.trace.add(self.now, || {
            format!("{} starts run {number} at {}", QMGRS[node], opened.position)
        });
        self.nodes[node].running = Some(Running {
            number,
            engine,
            store,
            inbox: Default::default(),
            working: false,
            write_sets: Vec::new(),
            appending: false,
            syncing: false,
            gate: self.new_gate(node, opened.position),
            asked: Default::default(),
            next_request: 0,
            next_connection: 0,
            connections: Default::default(),
            tick: None,
            job: None,
            done: None,
            sender: None,
            receivers: Default::default(),
            stopped,
            committing_batch: None,
            stash: Vec::new(),
            prepared: 0,
            last_body: None,
        });
        self.perform(node, number, effects)?;
        self.start_channel_initiator(node, number)?;
        self.watch_tick(node, number);
        Ok(())
    }

    /// Feeds the engine, and what the simulator keeps beside it. Says whether the channel is stopped.
    fn recover_rows(
        &mut self,
        node: usize,
        builder: &mut EngineBuilder,
        rows: Vec<RecoveredRow>,
        position: Position,
    ) -> Result<bool, crate::invariants::Violation> {
        let (mut stopped, mut last) = (false, 0);
        for row in rows {
            match row {
                RecoveredRow::Counters { sequence, body } => builder.counters(sequence, body),
                RecoveredRow::Queue { queue, row } => builder.queue(queue, row),
                RecoveredRow::Message {
                    queue,
                    sequence,
                    row,
                    delivery,
                } => builder.message(queue, sequence, &row, delivery),
                RecoveredRow::Sender(row) => {
                    self.statistics.in_doubt_together += u64::from(row.in_doubt.len() > 1);
                    builder.sender(*row);
                }
                RecoveredRow::Receiver(row) => {
                    last = row.last_committed;
                    builder.receiver(*row);
                }
                RecoveredRow::Standing(row) => {
                    stopped = row.standing == Standing::Stopped;
                    builder.standing(row);
                }
                RecoveredRow::UnitOfWork(row) => builder.unit_of_work(row),
                RecoveredRow::Account(entry) => builder.account(*entry),
                RecoveredRow::Job(row) => builder.job(*row),
                RecoveredRow::Subscription(row) => builder.subscription(*row),
            }
        }
        self.nodes[node].numbers.recovered(last)?;
        self.received_until(node, position);
        // What was committed and not durable is gone.
        self.nodes[node].received.clear();
        Ok(stopped)
    }

    /// Batches up to `position` are durable.
    fn received_until(&mut self, node: usize, position: Position) {
        let node = &mut self.nodes[node];
        let durable = &mut node.received_durable;
        node.received.retain(|(at, uids)| {
            if *at <= position {
                durable.extend(uids.iter().copied());
            }
            *at > position
        });
    }

    /// Hands an input to the engine, behind those before.
    pub(crate) fn hand_in(&mut self, node: usize, run: u64, input: Input) {
        let Some(running) = self.running(node, run) else {
            return;
        };
        running.inbox.push_back(input);
        if !running.working {
            running.working = true;
            self.soon(1, Event::Work(node, run));
        }
    }

    /// Asks the engine; the answer goes to `asker`.
    pub(crate) fn ask(
        &mut self,
        node: usize,
        run: u64,
        connection: ConnectionId,
        request: impl Into<Request>,
        asker: Asker,
    ) -> Option<RequestId> {
        let mut request = request.into();
        let fault = self.fault;
        let running = self.running(node, run)?;
        let mut early = fault == Some(Fault::AnswerBeforeDurable);
        if let Request::PrepareBatch(request::PrepareBatch { last_number, .. }) = &request {
            running.prepared = running.prepared.max(*last_number);
            early |= fault == Some(Fault::PrepareNotAwaited);
        }
        if let (
            Some(Fault::SettleWithoutComparing),
            Request::SettleSender(request::SettleSender { last_committed, .. }),
        ) = (fault, &mut request)
        {
            *last_committed = (*last_committed).max(running.prepared);
        }
        match (fault, &mut request) {
            (Some(Fault::GroupsInPhysicalOrder), Request::Get(get)) => get.logical_order = false,
            (Some(Fault::IncompleteGroups), Request::Get(get)) => {
                get.all_messages_available = false;
            }
            (Some(Fault::GroupsNotNumbered), Request::Put(put)) => put.logical_order = false,
            (Some(Fault::PutsOutsideUnit), Request::Put(put)) => put.syncpoint = None,
            (Some(Fault::ExpiryIgnored), Request::Put(put)) => put.descriptor.expires_at = None,
            (Some(Fault::PutsGoAstray), Request::Put(put)) => {
                if matches!(&put.object, Object::Named(name) if name.queue.as_str() == "IN.Q") {
                    put.object = Object::Named(ObjectName::local(queue_name("FULL.Q")));
                }
            }
            (Some(Fault::BackOutsCommit), Request::BackOut(request::BackOut { id, .. })) => {
                request = Request::from(request::Commit {
                    id: *id,
                    failures: None,
                });
            }
            _ => {}
        }
        let let_go = match &request {
            Request::Get(get) if fault == Some(Fault::HeldMessagesLetGo) => get.syncpoint,
            _ => None,
        };
        running.next_request += 1;
        let id = RequestId(running.next_request);
        running.asked.insert(id, Asked { asker, early });
        self.hand_in(
            node,
            run,
            Input::Requests {
                connection,
                requests: vec![(id, request)],
            },
        );
        if let Some(id) = let_go {
            let request = request::BackOut { id, cause: None };
            self.ask(node, run, connection, request, Asker::Operator);
        }
        Some(id)
    }

    /// The engine takes what has arrived.
    pub(crate) fn work(&mut self, node: usize, run: u64) -> Check {
        if let Some(running) = self.running(node, run) {
            running.working = false;
        }
        while let Some(input) = self.running(node, run).and_then(|r| r.inbox.pop_front()) {
            self.step(node, run, input)?;
        }
        Ok(())
    }

    pub(crate) fn step(&mut self, node: usize, run: u64, input: Input) -> Check {
        if self.boundary(node) {
            return Ok(());
        }
        let now = self.now;
        self.trace.add(now, || {
            format!("{} <- {}", QMGRS[node], words::input(&input))
        });
        if let Input::Disconnected { connection } = &input {
            let owner = self
                .running(node, run)
                .and_then(|r| r.connections.get(connection).copied());
            if let Some(owner) = owner {
                self.oracle.disconnected(owner);
            }
        }
        let early = self.fault == Some(Fault::DelaysCutShort) && matches!(input, Input::Ticked);
        let now = now.saturating_add(Duration::from_millis(if early { 300 } else { 0 }));
        let Some(running) = self.running(node, run) else {
            return Ok(());
        };
        let cancelled = match &input {
            Input::Cancelled { id } => Some(*id),
            _ => None,
        };
        running.committing_batch = match &input {
            Input::Requests { requests, .. } => {
                requests.iter().find_map(|(_, request)| match request {
                    Request::CommitReceived(request::CommitReceived { first_number, .. }) => {
                        Some(*first_number)
                    }
                    _ => None,
                })
            }
            _ => None,
        };
        let mut effects = Vec::new();
        let ((), entries) = count_work(|| running.engine.step(now, input, &mut effects));
        inv_l2_step_budget::check(entries)?;
        self.perform(node, run, effects)?;
        // A request that still waited comes to nothing.
        let waits = |r: &mut Running| cancelled.filter(|id| r.asked.contains_key(id));
        if let Some(id) = self.running(node, run).and_then(waits) {
            let none = ReasonCode::NO_MSG_AVAILABLE.into();
            self.reply(node, run, id, Position::ZERO, Err(none))?;
        }
        self.watch_tick(node, run);
        Ok(())
    }

    fn watch_tick(&mut self, node: usize, run: u64) {
        let now = self.now;
        let Some(running) = self.running(node, run) else {
            return;
        };
        let Some(at) = running.engine.next_tick() else {
            return;
        };
        // One that is due already comes a moment later, so that time goes on.
        let at = at.max(after(now, 1));
        if running.tick.is_none_or(|tick| tick <= now || at < tick) {
            running.tick = Some(at);
            self.at(at, Event::Tick(node, run, at));
        }
    }

    pub(crate) fn tick(&mut self, node: usize, run: u64, at: Timestamp) -> Check {
        match self.running(node, run) {
            Some(running) if running.tick == Some(at) => {
                running.tick = None;
                self.step(node, run, Input::Ticked)
            }
            Some(_) | None => Ok(()),
        }
    }

    fn perform(&mut self, node: usize, run: u64, effects: Vec<Effect>) -> Check {
        for effect in effects {
            if self.boundary(node) || !self.is_running(node, run) {
                return Ok(());
            }
            match effect {
                Effect::Write(set) => {
                    let set = self.spoil(node, set);
                    self.trace.add(self.now, || {
                        format!(
                            "{} writes {}: {}",
                            QMGRS[node],
                            set.position,
                            words::changes(&set)
                        )
                    });
                    self.written(node, &set)?;
                    let Some(running) = self.running(node, run) else {
                        return Ok(());
                    };
                    running.write_sets.push(set);
                    self.append_later(node, run);
                }
                Effect::Reply { id, after, reply } => self.reply(node, run, id, after, reply)?,
                Effect::Report { after, event } => {
                    self.hold(node, run, after, Held::Event(event))?;
                }
                Effect::Fetch {
                    fetch,
                    queue,
                    sequence,
                } => {
                    self.fetching(node, queue, sequence)?;
                    self.statistics.fetches += 1;
                    self.soon(20, Event::Fetch(node, run, fetch, queue, sequence));
                }
                Effect::ReadRows {
                    fetch,
                    queue,
                    sequences,
                } => self.soon(20, Event::ReadRows(node, run, fetch, queue, sequences)),
                Effect::ReadAhead { queue, sequences } => {
                    self.statistics.read_aheads += 1;
                    self.soon(20, Event::ReadAhead(node, run, queue, sequences));
                }
                Effect::Spill { .. } | Effect::Forget { .. } => {
                    unreachable!("its limits write nothing aside")
                }
            }
        }
        Ok(())
    }

    fn reply(
        &mut self,
        node: usize,
        run: u64,
        id: RequestId,
        after: Position,
        reply: Answer,
    ) -> Check {
        self.trace.add(self.now, || {
            format!(
                "{} answers {id:?} after {after}: {}",
                QMGRS[node],
                words::answer(&reply)
            )
        });
        let Some(asked) = self.running(node, run).and_then(|r| r.asked.remove(&id)) else {
            return violated(
                "inv_l1_drains",
                format!(
                    "{} answers {id:?}, which nobody waits for: {reply:?}",
                    QMGRS[node]
                ),
            );
        };
        let got = self.answered(node, &asked.asker, &reply)?;
        let after = if asked.early { Position::ZERO } else { after };
        let held = Held::Answer {
            asker: asked.asker,
            answer: Box::new(reply),
            got,
        };
        self.hold(node, run, after, held)
    }

    fn hold(&mut self, node: usize, run: u64, after: Position, held: Held) -> Check {
        let is_stale = self.trouble(node) == Some(Trouble::Superseded);
        self.statistics.stale_replies += u64::from(is_stale);
        let Some(running) = self.running(node, run) else {
            return Ok(());
        };
        if let Some(held) = running.gate.hold(after, (held, is_stale)) {
            return self.leave(node, run, held);
        }
        self.append_later(node, run);
        Ok(())
    }

    /// It leaves the engine's thread.
    fn leave(&mut self, node: usize, run: u64, (held, is_stale): (Held, bool)) -> Check {
        inv_f1_fenced::leaves(QMGRS[node], &held, is_stale)?;
        match held {
            Held::Answer { asker, answer, got } => {
                self.left(&asker, &answer, got)?;
                let delay = if matches!(asker, Asker::Client { .. }) {
                    3
                } else {
                    1
                };
                self.soon(delay, Event::Answer(node, run, asker, answer));
                Ok(())
            }
            Held::Event(event) => self.reported(node, run, &event),
        }
    }

    /// A planted fault: nobody hears of the end of a non-persistent message.
    pub(crate) fn is_kept_secret(&self, entry: &AccountEntry) -> bool {
        let uid = self.oracle.by_message_id.get(&entry.message_id);
        self.fault == Some(Fault::LossesNotTold)
            && entry.to.is_none()
            && uid.is_some_and(|uid| !self.oracle.put(*uid).is_persistent())
    }

    fn reported(&mut self, node: usize, run: u64, event: &EngineEvent) -> Check {
        self.trace
            .add(self.now, || format!("{} reports {event:?}", QMGRS[node]));
        match event {
            EngineEvent::Accounted(entry) if self.is_kept_secret(entry) => Ok(()),
            EngineEvent::Accounted(entry) => {
                if entry.to.is_some() {
                    self.statistics.undelivered += 1;
                }
                self.oracle.account(entry)
            }
            EngineEvent::TransmissionQueueTriggered { .. } => {
                self.soon(2, Event::Triggered(node, run));
                Ok(())
            }
            EngineEvent::Damaged { .. } | EngineEvent::UnknownQueue { .. } => violated(
                "inv_s1_store_opens",
                format!("{} reports {event:?}, and nothing was damaged", QMGRS[node]),
            ),
            EngineEvent::QueueFull { .. }
            | EngineEvent::LongSelection { .. }
            | EngineEvent::MessageHeld { .. }
            | EngineEvent::UnitTimedOut { .. }
            | EngineEvent::RuleObserved { .. }
            | EngineEvent::JobStopped { .. }
            | EngineEvent::Alert { .. }
            | EngineEvent::EventDropped { .. }
            | EngineEvent::EventsDropped { .. }
            | EngineEvent::TriggerNotDelivered { .. } => Ok(()),
        }
    }

    fn append_later(&mut self, node: usize, run: u64) {
        if let Some(running) = self.running(node, run)
            && !running.appending
            && (!running.write_sets.is_empty() || running.gate.wants_proof())
        {
            running.appending = true;
            self.soon(2, Event::Append(node, run));
        }
    }

    pub(crate) fn append(&mut self, node: usize, run: u64) -> Check {
        if self.boundary(node) {
            return Ok(());
        }
        let Some(running) = self.running(node, run) else {
            return Ok(());
        };
        running.appending = false;
        let sets = std::mem::take(&mut running.write_sets);
        if let Err(error) = running.store.append(&sets) {
            return violated(
                "inv_s1_store_opens",
                format!("{} cannot append: {error}", QMGRS[node]),
            );
        }
        self.propose(node, sets);
        self.sync_later(node, run);
        Ok(())
    }

    fn sync_later(&mut self, node: usize, run: u64) {
        let is_proving = self.nodes[node]
            .group
            .as_ref()
            .is_some_and(Group::is_proving);
        let Some(running) = self.running(node, run) else {
            return;
        };
        if running.syncing || (!is_proving && running.store.position() <= running.gate.durable()) {
            return;
        }
        running.syncing = true;
        let sync = self.profile.sync;
        self.soon(sync, Event::Sync(node, run));
    }

    /// The disk has what was appended; nobody was told yet.
    pub(crate) fn sync(&mut self, node: usize, run: u64) -> Check {
        if self.boundary(node) {
            return Ok(());
        }
        let Some(running) = self.running(node, run) else {
            return Ok(());
        };
        match running.store.syncer().sync() {
            Ok(mut position) => {
                if let Some(group) = &mut self.nodes[node].group {
                    group.replicate(&mut self.dice);
                    position = group.progress().committed;
                }
                self.received_until(node, position);
                self.soon(2, Event::Synced(node, run));
                Ok(())
            }
            Err(error) => violated(
                "inv_s1_store_opens",
                format!("{} cannot sync: {error}", QMGRS[node]),
            ),
        }
    }

    /// What waited for the sync leaves, one after another.
    pub(crate) fn synced(&mut self, node: usize, run: u64) -> Check {
        if self.boundary(node) {
            return Ok(());
        }
        let progress = self.nodes[node].group.as_ref().map(Group::progress);
        let Some(running) = self.running(node, run) else {
            return Ok(());
        };
        running.syncing = false;
        let durable = progress.map_or(running.store.syncer().durable(), |p| p.committed);
        running.gate.committed(durable);
        running.gate.proved(progress.map_or(0, |p| p.proved));
        self.trace.add(self.now, || {
            format!("{} is durable up to {durable}", QMGRS[node])
        });
        while let Some(held) = self.running(node, run).and_then(|r| r.gate.release()) {
            self.leave(node, run, held)?;
            if self.boundary(node) {
                return Ok(());
            }
        }
        self.append_later(node, run);
        self.sync_later(node, run);
        Ok(())
    }

    /// A checkpoint begins, if none is under way.
    pub(crate) fn checkpoint(&mut self, node: usize) -> Check {
        if self.phase == Phase::Working {
            let next = after(self.now, 20 + self.dice.below(1_500));
            self.at(next, Event::Checkpoint(node));
        }
        if self.boundary(node) {
            return Ok(());
        }
        let Some(running) = &mut self.nodes[node].running else {
            return Ok(());
        };
        let run = running.number;
        match running.store.begin_checkpoint() {
            Ok(Some(job)) => {
                let position = job.position();
                running.job = Some(job);
                self.trace.add(self.now, || {
                    format!("{} begins a checkpoint at {position}", QMGRS[node])
                });
                self.soon(60, Event::CheckpointRuns(node, run));
                Ok(())
            }
            Ok(None) => Ok(()),
            Err(error) => violated("inv_s1_store_opens", format!("checkpoint: {error}")),
        }
    }

    pub(crate) fn checkpoint_runs(&mut self, node: usize, run: u64) -> Check {
        if self.boundary(node) {
            return Ok(());
        }
        let (in_the_middle, writes) = (self.nodes[node].crash_in.is_some(), self.dice.below(5));
        let seed = self.dice.seed();
        let Some(job) = self.running(node, run).and_then(|r| r.job.take()) else {
            return Ok(());
        };
        let rows_plan = Arc::clone(&self.nodes[node].rows_plan);
        if in_the_middle {
            plan(&rows_plan).crash_in = Some((writes, seed));
        }
        let done = job.run(&mut |_| {});
        let crashed = {
            let mut plan = plan(&rows_plan);
            plan.crash_in = None;
            std::mem::take(&mut plan.crashed)
        };
        if crashed {
            self.trace.add(self.now, || {
                format!("{} loses power in its checkpoint", QMGRS[node])
            });
            self.crash(node);
            return Ok(());
        }
        // It synced the journal if that was behind.
        let durable = self.running(node, run).map(|r| r.store.syncer().durable());
        if self.nodes[node].group.is_none() {
            self.received_until(node, durable.unwrap_or_default());
        }
        if let Some(running) = self.running(node, run) {
            running.done = Some(done);
        }
        self.soon(60, Event::CheckpointEnds(node, run));
        Ok(())
    }

    pub(crate) fn checkpoint_ends(&mut self, node: usize, run: u64) -> Check {
        if self.boundary(node) {
            return Ok(());
        }
        let Some(running) = self.running(node, run) else {
            return Ok(());
        };
        let Some(done) = running.done.take() else {
            return Ok(());
        };
        let finished = running.store.finish_checkpoint(done);
        if let Err(error) = finished.and_then(|()| running.store.reader().summarise()) {
            return violated("inv_s1_store_opens", format!("checkpoint: {error}"));
        }
        self.statistics.checkpoints += 1;
        self.trace
            .add(self.now, || format!("{} ends a checkpoint", QMGRS[node]));
        Ok(())
    }

    /// The node has new definitions.
    pub(crate) fn definitions_changed(&mut self, node: usize) {
        let qmgr = self.metadata.of(node);
        if let Some(run) = self.nodes[node].running.as_ref().map(|r| r.number) {
            self.hand_in(node, run, Input::DefinitionsChanged(qmgr));
        }
    }
}
