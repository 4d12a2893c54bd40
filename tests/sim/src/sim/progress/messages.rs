//! Puts messages, and checks at the end where each of them is.

use bytes::Bytes;
use ferrymq_engine::{Get, ObjectName, Put, Reply, Request, Source};
use ferrymq_types::{
    DeadLetterHeader, Message, MessageDescriptor, MessageId, Persistence, ReasonCode,
};

use super::setup::{
    COPIES, DEAD_LETTERS, LIMIT_BYTES, Limit, MISSING, NEWS, ORDERS, SHALLOW, SUBSCRIPTIONS, Setup,
};
use super::{RECEIVING, SENDING, World};
use crate::invariants::{Check, violated};
use crate::sim::runtime::{Asker, RUNTIME, member_name, queue_name};

/// The longest exceeds a [`Limit`] by itself, and the one before it in a batch, or if it counted once for each subscription.
const LENGTHS: [usize; 8] = [10, 10, 10, 10, 500, 7_000, 7_000, 26_000];

#[derive(Debug)]
pub(super) struct Record {
    pub(super) id: MessageId,
    destination: &'static str,
    length: usize,
    is_persistent: bool,
    pub(super) is_acknowledged: bool,
    pub(super) may_have_met_inhibit: bool,
    /// The number of restarts before its put.
    earlier_restarts: u64,
    /// The members and queues that have it at the end.
    places: Vec<(usize, &'static str)>,
}

impl Record {
    fn exceeds_limit(&self, setup: &Setup) -> bool {
        !matches!(setup.limit, Limit::None | Limit::UncommittedMessages)
            && self.length as u64 > LIMIT_BYTES
    }

    fn may_be_undeliverable(&self, setup: &Setup) -> bool {
        self.exceeds_limit(setup)
            || match self.destination {
                ORDERS => false,
                NEWS => setup.limit == Limit::UncommittedMessages,
                _ => true,
            }
    }

    fn may_fail_with(&self, reason: ReasonCode, setup: &Setup) -> bool {
        match (reason, self.destination) {
            (ReasonCode::UNKNOWN_OBJECT_NAME, MISSING) | (ReasonCode::Q_FULL, SHALLOW) => true,
            (ReasonCode::PUT_INHIBITED, ORDERS) => self.may_have_met_inhibit,
            (ReasonCode::SYNCPOINT_LIMIT_REACHED, NEWS) => self.may_be_undeliverable(setup),
            (
                ReasonCode::SYNCPOINT_LIMIT_REACHED
                | ReasonCode::MSG_TOO_BIG_FOR_Q_MGR
                | ReasonCode::MSG_TOO_BIG_FOR_CHANNEL,
                _,
            ) => self.exceeds_limit(setup),
            _ => false,
        }
    }

    fn is_fast(&self, setup: &Setup) -> bool {
        setup.is_fast && !self.is_persistent
    }

    pub(super) fn may_block(&self, setup: &Setup) -> bool {
        let is_taken = setup.dead_letters_at(SENDING)
            || (setup.dead_letters_at(RECEIVING) && !self.exceeds_limit(setup));
        self.may_be_undeliverable(setup) && !self.is_fast(setup) && !is_taken
    }

    fn is_delivered(&self) -> bool {
        match self.destination {
            NEWS => self.places == [(RECEIVING, COPIES); SUBSCRIPTIONS],
            queue => self.places == [(RECEIVING, queue)],
        }
    }
}

/// Every byte of a body is the number of its message.
fn body_of(number: usize, length: usize) -> Bytes {
    vec![u8::try_from(number).expect("few messages"); length].into()
}

impl World {
    pub(super) fn put_any(&mut self) {
        let destination = match self.dice.below(16) {
            0 => MISSING,
            1 => SHALLOW,
            2 | 3 => NEWS,
            _ => ORDERS,
        };
        let (length, is_persistent) = (self.dice.pick(&LENGTHS), self.dice.percent(70));
        self.put(destination, length, is_persistent);
    }

    pub(super) fn put_probe(&mut self) {
        self.put(ORDERS, LENGTHS[0], true);
    }

    fn put(&mut self, destination: &'static str, length: usize, is_persistent: bool) {
        let Some(run) = self.serving(SENDING) else {
            return;
        };
        let number = self.scenario.records.len();
        let body = body_of(number, length);
        let id = MessageId::new([body[0] + 1; 24]);
        let persistence = if is_persistent {
            Persistence::Persistent
        } else {
            Persistence::NonPersistent
        };
        self.note(&format!(
            "put {id} for {destination}: {length} bytes, {persistence:?}"
        ));
        self.scenario.records.push(Record {
            id,
            destination,
            length,
            is_persistent,
            is_acknowledged: false,
            may_have_met_inhibit: false,
            earlier_restarts: self.crashes,
            places: Vec::new(),
        });
        let descriptor = MessageDescriptor {
            message_id: id,
            persistence,
            put_time: self.now,
            ..MessageDescriptor::default()
        };
        let message = Message {
            descriptor,
            header: Bytes::new(),
            body,
        };
        let name = ObjectName {
            queue: queue_name(destination),
            queue_manager: Some(member_name(RECEIVING)),
        };
        let put = Request::Put(Box::new(Put::passing_on(&message, name)));
        self.ask(run, RUNTIME, put, Asker::Scenario(number));
    }

    /// Gets all messages of a queue, and notes their place.
    fn collect(&mut self, member: usize, queue: &'static str) -> Check {
        let mut last_in_batch = 0;
        let get = || Request::Get(Get::of(Source::Queue(queue_name(queue))));
        // By the depth, because a get does not see a message that has stayed locked.
        for _ in 0..self.depth(member, &queue_name(queue)) {
            let Ok(Reply::Got(got)) = self.ask_and_wait(member, get())? else {
                return violated("progress", format!("a message on {queue} cannot be got"));
            };
            let number = usize::from(*got.message.body.last().expect("no body is empty"));
            let record = &mut self.scenario.records[number];
            record.places.push((member, queue));
            if got.message.body != body_of(number, record.length) {
                return violated("unchanged", format!("{record:?} has another body"));
            }
            if queue == DEAD_LETTERS {
                let reason = DeadLetterHeader::read(&got.message.header)
                    .map(|header| header.reason)
                    .ok();
                if !reason.is_some_and(|reason| record.may_fail_with(reason, &self.scenario.setup))
                {
                    return violated("dead_for_a_reason", format!("{record:?} has {reason:?}"));
                }
            }
            let is_ordered = queue != DEAD_LETTERS && !record.is_fast(&self.scenario.setup);
            if is_ordered && std::mem::replace(&mut last_in_batch, number) > number {
                return violated("in_order", format!("{record:?} was overtaken"));
            }
        }
        Ok(())
    }

    pub(super) fn audit(&mut self) -> Check {
        self.collect(SENDING, DEAD_LETTERS)?;
        for queue in [ORDERS, SHALLOW, COPIES, DEAD_LETTERS] {
            self.collect(RECEIVING, queue)?;
        }
        let (setup, statistics) = (&self.scenario.setup, &mut self.scenario.statistics);
        let mut lost = 0;
        for record in &self.scenario.records {
            let has_met_restart = record.earlier_restarts < self.crashes;
            match record.places[..] {
                _ if record.is_delivered() => statistics.delivered += 1,
                [(member, DEAD_LETTERS)] if setup.dead_letters_at(member) => {
                    statistics.dead_lettered += 1
                }
                [] if has_met_restart && !(record.is_acknowledged && record.is_persistent) => {}
                [] if record.is_fast(setup) => lost += 1,
                _ => return violated("exactly_once", format!("{record:?}")),
            }
        }
        statistics.lost = lost;
        // A restart loses non-persistent messages, and the counts of those under way.
        let fast = self.scenario.records.iter().filter(|it| it.is_fast(setup));
        let uncertain = fast
            .filter(|it| it.earlier_restarts < self.crashes && it.places.is_empty())
            .count() as u64;
        let counted = self.scenario.counted_losses;
        let unconfirmed = self.machine().fast_perhaps_lost();
        if self.crashes == 0 && unconfirmed > 0 {
            return violated(
                "losses_are_counted",
                format!("{unconfirmed} stayed unconfirmed without a restart"),
            );
        }
        if !(lost.saturating_sub(unconfirmed)..=lost + uncertain).contains(&counted) {
            return violated(
                "losses_are_counted",
                format!(
                    "{lost} messages are gone, {uncertain} more met a restart, and {counted} were reported"
                ),
            );
        }
        Ok(())
    }
}
