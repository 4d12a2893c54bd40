//! Producers, and consumers that get under syncpoint through a handle.

use std::sync::Arc;

use ferrymq_engine::{
    ConnectionId, Get, HandleId, Input, InputUse, ObjectName, OpenOptions, Put, Reply, Request,
    Source, request,
};
use ferrymq_types::{
    CorrelationId, Message, MessageDescriptor, MessageId, MessageType, Persistence, Priority,
    Properties, Property, PropertyValue, ReasonCode, UnitOfWorkId,
};

use super::definitions::{BATCHES, ORDERS, REPLIES};
use super::ledger::number_of;
use super::{Client, Event, World};
use crate::invariants::{Check, violated};
use crate::sim::runtime::{Answer, Asker, RUNTIME, Run, member_name, queue_name};

pub(super) const COLOURS: [&str; 3] = ["red", "green", "blue"];
/// Each has its own correlation id.
pub(super) const REQUESTERS: u8 = 4;
pub(super) const WORK_MS: u64 = 300;
const GROUP_SIZE: u32 = 3;

/// What a consumer gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wants {
    Orders,
    Colour(&'static str),
    /// Complete groups, each in one unit of work.
    Batches,
    Replies(u8),
}

/// How a consumer behaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Habit {
    Waits,
    /// It waits, and takes [`WORK_MS`] for each message.
    Works,
    /// Its gets do not wait, and it backs out some messages.
    Polls,
    /// It backs out its first message and then only keeps the queue open.
    Hangs,
    /// Its gets wait this many milliseconds, and it leaves when one finds nothing.
    Visits(u64),
    /// It disconnects when a get has had no answer for this many milliseconds.
    Cancels(u64),
}

#[derive(Debug)]
pub(super) struct Consumer {
    run: Run,
    connection: ConnectionId,
    wants: Wants,
    habit: Habit,
    handle: Option<HandleId>,
    unit: UnitOfWorkId,
    held: Vec<usize>,
    /// Whether the unit of work is being committed or backed out.
    ending: Option<bool>,
    has_left: bool,
}

fn correlation_id(requester: u8) -> CorrelationId {
    CorrelationId::new([requester + 1; 24])
}

pub(super) fn open_for_input(queue: &str, selector: Option<&str>) -> Request {
    request::Open {
        name: ObjectName::local(queue_name(queue)),
        options: OpenOptions {
            input: Some(InputUse::Shared),
            ..OpenOptions::default()
        },
        dynamic_name: None,
        selector: selector.map(|text| Arc::new(text.parse().expect("a valid selector"))),
    }
    .into()
}

impl World {
    /// A message that a channel would put, so that its whole descriptor is known.
    fn message(&mut self, queue: &str, more: MessageDescriptor) -> Put {
        let mut id = [0; 24];
        id[..16].copy_from_slice(&self.dice.bytes16());
        let colour = Property {
            name: "colour".to_owned(),
            value: PropertyValue::String(self.dice.pick(&COLOURS).to_owned()),
        };
        let descriptor = MessageDescriptor {
            message_id: MessageId::new(id),
            priority: Priority::new(self.dice.pick(&[0, 0, 4, 9])).expect("a priority"),
            put_time: self.now,
            properties: Properties::new(vec![colour]).expect("a valid property"),
            ..more
        };
        let message = Message {
            descriptor,
            header: bytes::Bytes::new(),
            body: bytes::Bytes::new(),
        };
        Put::passing_on(&message, ObjectName::local(queue_name(queue)))
    }

    /// Puts an order, a reply or a group.
    pub(super) fn produce(&mut self, run: Run) {
        let persistence = if self.dice.percent(75) {
            Persistence::Persistent
        } else {
            Persistence::NonPersistent
        };
        let plain = MessageDescriptor {
            persistence,
            ..MessageDescriptor::default()
        };
        let here = |queue| {
            ferrymq_engine::Object::Named(ObjectName {
                queue: queue_name(queue),
                queue_manager: Some(member_name(run.member)),
            })
        };
        let (put, bound_to) = match self.dice.below(20) {
            0 | 1 => return self.produce_group(run),
            2 | 3 => {
                let requester = u8::try_from(self.dice.below(REQUESTERS.into())).expect("small");
                let reply = MessageDescriptor {
                    message_type: self.dice.pick(&[MessageType::REPLY, MessageType::DATAGRAM]),
                    correlation_id: correlation_id(requester),
                    ..plain
                };
                let (put, object) = (self.message(REPLIES, reply), here(REPLIES));
                (Put { object, ..put }, None)
            }
            4 => {
                let (put, object) = (self.message(ORDERS, plain), here(ORDERS));
                (Put { object, ..put }, Some(run.member))
            }
            5 | 6 => {
                let (mut put, delay) = (self.message(ORDERS, plain), self.dice.below(20_000));
                put.options.deliver_at = Some(self.later(delay));
                (put, None)
            }
            _ => (self.message(ORDERS, plain), None),
        };
        self.put_one(run, put, bound_to);
    }

    /// Puts an order that can be consumed anywhere and at once.
    pub(super) fn produce_order(&mut self, run: Run) {
        let persistent = MessageDescriptor {
            persistence: Persistence::Persistent,
            ..MessageDescriptor::default()
        };
        let put = self.message(ORDERS, persistent);
        self.put_one(run, put, None);
    }

    fn put_one(&mut self, run: Run, put: Put, bound_to: Option<usize>) {
        let due = put.options.deliver_at;
        let (number, body) = self
            .scenario
            .ledger
            .add(put.descriptor.clone(), due, bound_to);
        let request = Request::Put(Box::new(Put { body, ..put }));
        self.scenario.statistics.puts += 1;
        self.ask(
            run,
            RUNTIME,
            request,
            Asker::Scenario(Client::Producer(vec![number])),
        );
    }

    fn produce_group(&mut self, run: Run) {
        let id = UnitOfWorkId::new(self.dice.bytes16());
        let mut group = [0; 24];
        group[8..].copy_from_slice(&self.dice.bytes16());
        self.ask(run, RUNTIME, request::Begin { id }, Asker::Nobody);
        let mut numbers = Vec::new();
        for message_sequence_number in 1..=GROUP_SIZE {
            let last = MessageDescriptor::FLAG_LAST_MSG_IN_GROUP;
            let last = if message_sequence_number == GROUP_SIZE {
                last
            } else {
                0
            };
            let member = MessageDescriptor {
                persistence: Persistence::Persistent,
                group_id: CorrelationId::new(group),
                message_sequence_number,
                message_flags: MessageDescriptor::FLAG_MSG_IN_GROUP | last,
                ..MessageDescriptor::default()
            };
            let mut put = self.message(BATCHES, member);
            let (number, body) = self.scenario.ledger.add(put.descriptor.clone(), None, None);
            (put.body, put.syncpoint) = (body, Some(id));
            numbers.push(number);
            self.scenario.statistics.puts += 1;
            self.ask(run, RUNTIME, Request::Put(Box::new(put)), Asker::Nobody);
        }
        if self.wants_xa() {
            return self.prepare(run, (RUNTIME, id), numbers, Vec::new());
        }
        self.ask(
            run,
            RUNTIME,
            request::Commit { id, failures: None },
            Asker::Scenario(Client::Producer(numbers)),
        );
    }

    pub(super) fn connect_consumer(&mut self, run: Run) -> ConnectionId {
        let connection = self.running(run).expect("the member runs").connect();
        let application = "consumer".into();
        self.step(
            run,
            Input::Connected {
                connection,
                application,
            },
        );
        connection
    }

    /// Connects a consumer, unless the member is down.
    pub(super) fn arrive(&mut self, member: usize, wants: Wants, habit: Habit) -> Option<usize> {
        let run = self.run_of(member)?;
        let connection = self.connect_consumer(run);
        self.scenario.consumers.push(Consumer {
            run,
            connection,
            wants,
            habit,
            handle: None,
            unit: UnitOfWorkId::NONE,
            held: Vec::new(),
            ending: None,
            has_left: false,
        });
        let (queue, selector) = match wants {
            Wants::Orders => (ORDERS, None),
            Wants::Colour(colour) => (ORDERS, Some(format!("colour = '{colour}'"))),
            Wants::Batches => (BATCHES, None),
            Wants::Replies(_) => (REPLIES, None),
        };
        let open = open_for_input(queue, selector.as_deref());
        let index = self.scenario.consumers.len() - 1;
        self.ask(
            run,
            connection,
            open,
            Asker::Scenario(Client::Consumer(index)),
        );
        Some(index)
    }

    pub(super) fn leave(&mut self, index: usize) {
        let consumer = &mut self.scenario.consumers[index];
        if !std::mem::replace(&mut consumer.has_left, true) {
            let (run, connection) = (consumer.run, consumer.connection);
            self.step(run, Input::Disconnected { connection });
        }
    }

    /// Disconnects a consumer if this unit of work still has no message.
    pub(super) fn cancel(&mut self, index: usize, unit: UnitOfWorkId) {
        let consumer = &self.scenario.consumers[index];
        if consumer.unit == unit && consumer.held.is_empty() {
            self.leave(index);
        }
    }

    /// Makes the next get.
    pub(super) fn consume(&mut self, index: usize) {
        let fresh = UnitOfWorkId::new(self.dice.bytes16());
        let wait_until = match self.scenario.consumers[index].habit {
            Habit::Waits | Habit::Works | Habit::Cancels(_) => Some(self.later(60_000)),
            Habit::Visits(millis) => Some(self.later(millis)),
            Habit::Polls | Habit::Hangs => None,
        };
        let consumer = &mut self.scenario.consumers[index];
        let Some(handle) = consumer.handle.filter(|_| !consumer.has_left) else {
            return;
        };
        let begins = consumer.unit.is_none();
        if begins {
            consumer.unit = fresh;
        }
        let mut get = Get {
            syncpoint: Some(consumer.unit),
            wait_until,
            logical_order: consumer.wants == Wants::Batches,
            all_messages_available: consumer.wants == Wants::Batches,
            ..Get::of(Source::Handle(handle))
        };
        if let Wants::Replies(requester) = consumer.wants {
            get.matching.correlation_id = Some(correlation_id(requester));
        }
        let (run, connection) = (consumer.run, consumer.connection);
        if let Habit::Cancels(millis) = consumer.habit {
            self.schedule(millis, Event::Cancel(index, fresh));
        }
        if begins {
            self.ask(run, connection, request::Begin { id: fresh }, Asker::Nobody);
        }
        self.ask(
            run,
            connection,
            Request::Get(get),
            Asker::Scenario(Client::Consumer(index)),
        );
    }

    pub(super) fn consumer_answered(&mut self, index: usize, answer: Answer) -> Check {
        let (fails, prepares) = (self.dice.percent(30), self.wants_xa());
        let consumer = &mut self.scenario.consumers[index];
        let (run, connection, id) = (consumer.run, consumer.connection, consumer.unit);
        if consumer.has_left {
            return Ok(());
        }
        let is_empty = match &answer {
            Ok(reply) => matches!(reply, Reply::NothingSelected { .. }),
            Err(failure) => failure.reason == ReasonCode::NO_MSG_AVAILABLE,
        };
        let hangs = consumer.habit == Habit::Hangs;
        match (answer, consumer.ending.take()) {
            (_, None) if is_empty && !consumer.held.is_empty() => {
                let what = format!("QM{} has only {:?} of a group", run.member, consumer.held);
                return violated("groups_move_whole", what);
            }
            (_, None) if is_empty && hangs => {}
            (_, None) if is_empty && matches!(consumer.habit, Habit::Visits(_)) => {
                self.leave(index)
            }
            (_, None) if is_empty => self.schedule(300, Event::Consume(index)),
            (Ok(Reply::Opened(opened)), None) => {
                consumer.handle = Some(opened.handle);
                self.consume(index);
            }
            (Ok(Reply::Got(got)), None) => {
                let has_moved = self.scenario.ledger.delivered(&got, run.member, self.now)?;
                self.scenario.statistics.moved_after_backout += u64::from(has_moved);
                consumer.held.push(number_of(&got.message));
                let descriptor = &got.message.descriptor;
                if descriptor.is_in_group() && !descriptor.is_last_in_group() {
                    self.consume(index);
                    return Ok(());
                }
                let commits = !(hangs || (fails && consumer.habit == Habit::Polls));
                if commits && prepares {
                    consumer.unit = UnitOfWorkId::NONE;
                    let held = std::mem::take(&mut consumer.held);
                    self.prepare(run, (connection, id), Vec::new(), held);
                    self.schedule(10, Event::Consume(index));
                    return Ok(());
                }
                consumer.ending = Some(commits);
                let request = if commits {
                    self.scenario.ledger.committing(&consumer.held);
                    Request::from(request::Commit { id, failures: None })
                } else {
                    Request::from(request::BackOut { id, cause: None })
                };
                self.ask(
                    run,
                    connection,
                    request,
                    Asker::Scenario(Client::Consumer(index)),
                );
            }
            (Ok(_), Some(has_committed)) => {
                let held = std::mem::take(&mut consumer.held);
                consumer.unit = UnitOfWorkId::NONE;
                let pause = match consumer.habit {
                    Habit::Polls => 200,
                    Habit::Works => WORK_MS,
                    Habit::Waits | Habit::Hangs | Habit::Visits(_) | Habit::Cancels(_) => 0,
                };
                if has_committed {
                    self.scenario.statistics.consumed += held.len() as u64;
                    self.scenario.ledger.committed(&held)?;
                } else {
                    self.scenario.ledger.backed_out(&held);
                }
                if !hangs {
                    self.schedule(pause, Event::Consume(index));
                }
            }
            (other, _) => panic!("a consumer on QM{} got {other:?}", run.member),
        }
        Ok(())
    }
}
