//! The engine owns the components, and dispatches each input to a component or a handler.

mod admission;
mod dispatch;
mod forwarding;
mod lifecycle;
mod recovery;
mod timers;
mod unstored;

use std::sync::Arc;

use ferrymq_objects::{
    CHANNEL_EVENT_QUEUE, QUEUE_MANAGER_EVENT_QUEUE, QueueManager, STATISTICS_QUEUE,
};
use ferrymq_types::{
    Epoch, Message, ObjectId, PCF_COMMAND_CHANNEL_EVENT, PCF_COMMAND_CHANNEL_STATISTICS, Position,
    QueueName, Sequence, Timestamp, WriteSet,
};

use crate::adoption::Adoption;
use crate::api::{DeadLetterStatistics, DumpItem, Effect, Input, Step};
use crate::bodies::Bodies;
use crate::catalog::{Catalog, ChangedQueues};
use crate::channels::Channels;
use crate::connections::Connections;
use crate::dead_letters::DeadLetters;
use crate::events::Events;
use crate::forwarding::Forwarding;
use crate::handlers::definitions::definition_handler;
use crate::handlers::delivery::delivery_handler;
use crate::handlers::events::event_handler;
use crate::handlers::messages::message_handler;
use crate::handlers::moves::move_handler;
use crate::handlers::put::Names;
use crate::handlers::queries::query_handler;
use crate::handlers::queue_admin::queue_admin_handler;
use crate::handlers::subscriptions::subscription_handler;
use crate::jobs::Jobs;
use crate::journal::Journal;
use crate::queries::Queries;
use crate::queues::{QueueState, Queues};
use crate::redistribution::Redistribution;
use crate::requests::Requests;
use crate::routes::Routes;
use crate::topics::Topics;
use crate::transactions::Transactions;

pub use recovery::EngineBuilder;
pub use unstored::UnstoredFailure;

/// A queue manager that decides. Fed with inputs by one caller, which performs the effects in their order.
///
/// A [`Effect::Fetch`] may name a message whose write set was appended a moment before: it is to be read behind that.
#[derive(Debug)]
pub struct Engine {
    catalog: Catalog,
    journal: Journal,
    bodies: Bodies,
    queues: Queues,
    routes: Routes,
    connections: Connections,
    transactions: Transactions,
    channels: Channels,
    topics: Topics,
    jobs: Jobs,
    dead_letters: DeadLetters,
    events: Events,
    requests: Requests,
    redistribution: Redistribution,
    forwarding: Forwarding,
    queries: Queries,
    adoption: Adoption,
    put_names: Names,
}

impl Engine {
    fn new(qmgr: Arc<QueueManager>) -> Self {
        Self {
            topics: Topics::new(&qmgr),
            catalog: Catalog::new(qmgr),
            journal: Journal::default(),
            bodies: Bodies::default(),
            queues: Queues::default(),
            routes: Routes::default(),
            connections: Connections::default(),
            transactions: Transactions::default(),
            channels: Channels::default(),
            jobs: Jobs::default(),
            dead_letters: DeadLetters::default(),
            events: Events::default(),
            requests: Requests::default(),
            redistribution: Redistribution::default(),
            forwarding: Forwarding::default(),
            queries: Queries::default(),
            adoption: Adoption::default(),
            put_names: Names::default(),
        }
    }

    /// Takes one input and appends what is to be done. `now` may stand still or go back: nothing is early for it.
    pub fn step(&mut self, now: Timestamp, input: Input, effects: &mut Vec<Effect>) {
        self.clamp(now);
        self.requests.begin_step();
        self.queues.renew_purge_page();
        let mut step = Step { now, effects };
        match input {
            Input::Requests {
                connection,
                requests,
            } => {
                for (id, request) in requests {
                    if self.forwarding.concerns_requests() {
                        self.ask_in_order(&mut step, id, connection, request);
                    } else {
                        self.ask(&mut step, id, connection, request);
                    }
                }
                self.put_names = Names::Always;
            }
            Input::Connected {
                connection,
                application,
            } => {
                self.connections.connect(connection, application);
            }
            Input::PublishEvent(event) => {
                let queue = match event.command {
                    PCF_COMMAND_CHANNEL_STATISTICS => STATISTICS_QUEUE,
                    PCF_COMMAND_CHANNEL_EVENT => CHANNEL_EVENT_QUEUE,
                    _ => QUEUE_MANAGER_EVENT_QUEUE,
                };
                event_handler!(self).put_event(&mut step, queue, &event, Position::ZERO);
                delivery_handler!(self).follow(&mut step);
            }
            Input::Stopping => {
                message_handler!(self).discard_non_persistent_dead(&mut step);
                self.stop(&mut step);
            }
            Input::Cancelled { id } => {
                query_handler!(self).cancel_queries(|query, _| query == id);
                delivery_handler!(self).cancel(id);
            }
            Input::Shown {
                connection,
                unit,
                messages,
            } => self.transactions.shown_in(connection, unit, messages),
            Input::Disconnected { connection } => self.disconnect(&mut step, connection),
            Input::Fetched { fetch, result } => {
                delivery_handler!(self).fetched(&mut step, fetch, result)
            }
            Input::RowsRead { fetch, rows } => {
                delivery_handler!(self).rows_read(&mut step, fetch, rows);
            }
            Input::ReadAhead { queue, messages } => {
                self.queues
                    .was_read_ahead(&mut self.bodies, queue, messages)
            }
            Input::Spilled { sequences, result } => self.bodies.spilled(&step, sequences, result),
            Input::DefinitionsChanged(qmgr) => self.adopt(&mut step, Some(&qmgr)),
            Input::Ticked => self.tick(&mut step),
            Input::Quiesced => self.quiesce(&mut step),
            Input::SpaceChanged { puts_allowed } => {
                self.set_has_room(puts_allowed);
                // A transmission queue may have found no room.
                queue_admin_handler!(self).adopt_clusters(&mut step);
                subscription_handler!(self).provide_queues(&mut step);
                definition_handler!(self).adopt_uniform_cluster(
                    now,
                    &ChangedQueues::default(),
                    false,
                );
            }
            Input::ChannelChanged { channel, health } => {
                move_handler!(self).channel_changed(&mut step, channel, health);
                self.redistribution.review_soon(now);
            }
        }
        if self.queues.has_retiring() {
            queue_admin_handler!(self).retire(&mut step);
        }
        delivery_handler!(self).serve(&mut step);
        if self.queues.has_refiled() {
            delivery_handler!(self).follow_refiling(&mut step);
        }
        delivery_handler!(self).redistribute(&mut step);
        self.forward(&mut step);
        move_handler!(self).log_dead_arrivals(&mut step);
        self.bodies.spill_over(&mut step);
    }

    /// Lets the answers to the puts of the next [`Input::Requests`] leave the resolved names empty, unless they have a warning.
    pub const fn answer_next_puts_briefly(&mut self) {
        self.put_names = Names::WithWarning;
    }

    /// Takes back a write set that has been appended, so that later puts reuse its memory. This changes no effect.
    pub fn recycle(&mut self, set: WriteSet) {
        self.journal.recycle(set);
    }

    /// Frees the memory that [`Engine::recycle`] has kept, which is at most about 1 MiB.
    pub fn free_recycled(&mut self) {
        self.journal.free_spares();
    }

    /// How many non-persistent messages each queue holds, apart from temporary queues and those with none.
    pub fn non_persistent_depths(
        &self,
    ) -> impl Iterator<Item = (&ferrymq_objects::LocalQueue, u64)> {
        self.queues.iter().filter_map(|q| {
            let (definition, depth) = (q.definition()?, q.non_persistent_depth());
            (depth > 0 && !definition.definition_type.is_temporary()).then_some((definition, depth))
        })
    }

    /// Refuses puts with 2051 from now on. Messages can still be got, moved and sent.
    pub const fn refuse_new_messages(&mut self) {
        self.catalog.drain();
    }

    /// Lets write sets have the fields of command versions above 13, up to `version`. Every node must support that version, and the
    /// store must have a format that older releases refuse.
    pub fn raise_command_version(&mut self, version: u32) {
        self.catalog.raise_command_version(version);
        if version >= ferrymq_objects::Command::VERSION_OF_BYTE_LIMITS {
            self.queues.limit_bytes();
        }
        if version >= ferrymq_objects::Command::VERSION_OF_STORE_REVISION_2 {
            self.journal.enable_revision_2();
        }
    }

    /// The names of dynamic queues that cannot be recovered from their MQ names. A change leaves clones of the `Arc` as they are.
    #[must_use]
    pub const fn long_dynamic_names(&self) -> &Arc<std::collections::BTreeSet<QueueName>> {
        self.catalog.long_names()
    }

    /// Up to 500 names that applications chose for permanent dynamic queues. A change leaves clones of the `Arc` as they are.
    #[must_use]
    pub const fn chosen_dynamic_names(&self) -> &Arc<std::collections::BTreeSet<QueueName>> {
        self.catalog.chosen_names()
    }

    /// The highest version given to [`Self::raise_command_version`], or 0.
    #[must_use]
    pub const fn command_version(&self) -> u32 {
        self.catalog.command_version()
    }

    /// The position of the last write set.
    #[must_use]
    pub const fn position(&self) -> Position {
        self.journal.position()
    }

    /// A number that each new message raises, also a copy or a report.
    #[must_use]
    pub const fn last_sequence(&self) -> u64 {
        self.journal.last_sequence()
    }

    /// The run of the queue manager.
    #[must_use]
    pub const fn epoch(&self) -> Epoch {
        self.journal.epoch()
    }

    /// The definitions in force.
    #[must_use]
    pub const fn queue_manager(&self) -> &Arc<QueueManager> {
        self.catalog.qmgr()
    }

    /// The id of a local queue by its name; `None` if no definition has it.
    #[must_use]
    pub fn queue_id(&self, name: &QueueName) -> Option<ObjectId> {
        self.catalog.local(name).ok()
    }

    /// `CURDEPTH` of a local queue; `None` if no definition has it.
    #[must_use]
    pub fn depth(&self, name: &QueueName) -> Option<u64> {
        let id = self.queue_id(name)?;
        self.queues.get(id).map(QueueState::depth)
    }

    /// Units of work that are open.
    #[must_use]
    pub fn open_units_of_work(&self) -> usize {
        self.transactions.open_count()
    }

    /// Requests that wait for a message or for the store.
    #[must_use]
    pub fn waiting_requests(&self) -> usize {
        self.requests.count()
    }

    /// Bytes of non-persistent messages in memory.
    #[must_use]
    pub const fn non_persistent_bytes(&self) -> u64 {
        self.bodies.non_persistent_bytes()
    }

    /// Bytes of persistent messages that are kept in memory beside the store.
    #[must_use]
    pub const fn cache_bytes(&self) -> u64 {
        self.bodies.cache_bytes()
    }

    /// Bytes that open units of work hold.
    #[must_use]
    pub const fn unit_of_work_bytes(&self) -> u64 {
        self.transactions.bytes()
    }

    /// Dead-letter counts and the terms of the conservation check.
    #[must_use]
    pub fn dead_letter_statistics(&self) -> DeadLetterStatistics {
        let (mut mark, mut totals) = Default::default();
        while !self.queues.dead_totals(&mut mark, &mut totals) {}
        self.journal.statistics(self.message_count(), totals)
    }

    /// The non-persistent messages that a clean stop keeps: those of `NPMCLASS(HIGH)` queues, unless a channel may have sent them.
    pub fn kept_over_restart(&self) -> impl Iterator<Item = DumpItem> {
        let branches = self.transactions.branches().units();
        let prepared = branches.flat_map(|unit| unit.puts.iter().map(|(_, at)| *at));
        self.queues
            .kept_over_restart(&self.bodies, prepared.collect())
    }

    /// Takes the data of a non-persistent message that [`crate::EngineBuilder::message`] was given, before the first step. Without
    /// this call the message is expected in a spill file.
    pub fn restore_data(&mut self, queue: ObjectId, sequence: Sequence, message: Message) {
        if self.queues.entry(queue, sequence).is_some() {
            self.bodies.keep(sequence, Arc::new(message));
            self.bodies.share_buffer(sequence);
        }
    }

    /// Bytes that are being written aside, for back pressure: beyond [`crate::Limits::spill_window_bytes`] puts are refused.
    #[must_use]
    pub const fn spill_backlog_bytes(&self) -> u64 {
        self.bodies.spill_backlog_bytes()
    }

    #[cfg(test)]
    pub(crate) const fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    #[cfg(test)]
    pub(crate) const fn bodies(&self) -> &Bodies {
        &self.bodies
    }

    #[cfg(test)]
    pub(crate) const fn queues(&self) -> &Queues {
        &self.queues
    }

    #[cfg(test)]
    pub(crate) const fn transactions(&self) -> &Transactions {
        &self.transactions
    }

    #[cfg(test)]
    pub(crate) const fn requests(&self) -> &Requests {
        &self.requests
    }

    /// Removes a message without a record, as a defect would.
    #[cfg(test)]
    pub(crate) fn lose_message(&mut self, queue: ObjectId, sequence: Sequence) {
        message_handler!(self).take_off(queue, sequence);
    }
}
