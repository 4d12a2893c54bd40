//! Seeded runs of an ordered queue with every kind of consumer. After each step, a plain search of the queue checks that no delivery
//! has overtaken, and that no consumer waits for a message that it may have.

use std::ops::Bound::Unbounded;

use ferrymq_objects::DeliverySequence;
use ferrymq_selector::Selector;
use ferrymq_types::{ObjectId, Priority, Sequence, UnitOfWorkId};

use super::exact_undo::{PURGE, operate, undo};
use super::keys::{keyed, order_by};
use super::moves::request;
use super::*;
use crate::api::State;
use crate::entry::Entry;
use crate::queues::{QueueState, Style};
use crate::tests::random::Chance;
use crate::{Many, RequestId, Settlement, request};

const SEEDS: u64 = 30;
const STEPS: u64 = 200;
const STYLES: [Style; 4] = [
    Style::Pulls,
    Style::Prefetches,
    Style::JmsTransacted,
    Style::JmsAcknowledged,
];

/// The length of a message tells its key.
const TEXTS: [&str; 4] = ["-", "aa", "bbb", "cccc"];
const NO_KEY: u32 = 1;

struct Consumer {
    connection: ConnectionId,
    unit: UnitOfWorkId,
    style: Style,
    /// It wants only priority 0.
    selects: bool,
    asking: Option<RequestId>,
    /// In the order of delivery.
    unsettled: Vec<Sequence>,
    transaction: Option<UnitOfWorkId>,
    joined: Vec<Sequence>,
    last_key: Option<u32>,
}

impl Consumer {
    fn holds(&self, sequence: Sequence) -> bool {
        self.unsettled.contains(&sequence) || self.joined.contains(&sequence)
    }
}

struct Run {
    w: World,
    seed: u64,
    chance: Chance,
    consumers: Vec<Consumer>,
    producer: Option<UnitOfWorkId>,
    purge: Option<u64>,
    ids: u64,
    deliveries: u64,
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut w = World::caching(seed.is_multiple_of(2));
        order_by(&mut w, "A", "JMSXGroupID");
        if seed.is_multiple_of(3) {
            policy(&mut w, "A", |p| p.initial_delay = Some(500));
        }
        w.reads = false;
        let chance = Chance(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        Self {
            w,
            seed,
            chance,
            consumers: Vec::new(),
            producer: None,
            purge: None,
            ids: 100,
            deliveries: 0,
        }
    }

    fn queue(&self) -> &QueueState {
        self.w.engine.queues().get(ObjectId::new(1)).unwrap()
    }

    fn index_below(&mut self, length: usize) -> usize {
        usize::try_from(self.chance.below(length as u64)).unwrap()
    }

    fn new_unit(&mut self) -> UnitOfWorkId {
        self.ids += 1;
        UnitOfWorkId::new(u128::from(self.ids).to_le_bytes())
    }

    /// The messages that count for the order of a key, oldest first.
    fn messages_of(&self, key: u32) -> Vec<(Sequence, Entry)> {
        let counts = |e: &Entry| {
            e.state != State::Uncommitted && (e.state != State::Delayed || e.backout_count > 0)
        };
        self.queue()
            .entries(Unbounded)
            .filter(|(_, e)| e.length == key && counts(e))
            .collect()
    }

    fn check_deliveries(&mut self) {
        for at in 0..self.consumers.len() {
            let asking = self.consumers[at].asking;
            let all = match asking.and_then(|id| self.w.replies.remove(&id)) {
                None => continue,
                Some((_, Ok(Reply::Got(got)))) => vec![got],
                Some((_, Ok(Reply::GotMany(all)))) => all,
                Some(_) => Vec::new(),
            };
            self.consumers[at].asking = None;
            for got in all {
                self.check_delivery(&self.consumers[at], got.sequence);
                self.consumers[at].unsettled.push(got.sequence);
                self.deliveries += 1;
            }
        }
    }

    fn check_delivery(&self, consumer: &Consumer, sequence: Sequence) {
        let (seed, key) = (self.seed, self.queue().entry(sequence).unwrap().length);
        if key == NO_KEY {
            return;
        }
        for (other, _) in self.messages_of(key) {
            let is_held = self.consumers.iter().any(|c| c.holds(other));
            let may_precede = match consumer.style {
                Style::Prefetches => false,
                Style::JmsTransacted => consumer.joined.contains(&other),
                Style::Pulls | Style::JmsAcknowledged => consumer.holds(other),
            };
            assert!(
                may_precede || (other >= sequence && !is_held),
                "seed {seed}: {sequence} passed {other}"
            );
        }
    }

    fn check_waits(&self) {
        for key in NO_KEY..=4 {
            let messages = self.messages_of(key);
            let is_locked = messages.iter().any(|(_, e)| e.state == State::Locked);
            let Some((sequence, first)) = messages
                .first()
                .filter(|(_, e)| e.state == State::Available && !is_locked)
            else {
                continue;
            };
            for c in self.consumers.iter().filter(|c| c.asking.is_some()) {
                let is_kept = self
                    .consumers
                    .iter()
                    .any(|other| other.unit != c.unit && other.last_key == Some(key));
                let may_stop = matches!(c.style, Style::JmsTransacted | Style::JmsAcknowledged)
                    && !c.unsettled.is_empty();
                let refuses = c.selects && first.priority.get() != 0;
                assert!(
                    is_kept || may_stop || refuses,
                    "seed {}: {:?} waits for {sequence}",
                    self.seed,
                    c.style
                );
            }
        }
    }

    /// Answers the reads and runs the timers that are due.
    fn rest(&mut self) {
        loop {
            self.check_deliveries();
            if !self.w.fetches.is_empty() {
                self.w.read();
            } else if !self.w.row_reads.is_empty() {
                self.w.read_rows();
            } else if self.w.engine.next_tick().is_some_and(|at| at <= self.w.now) {
                self.w.pass(Duration::ZERO);
            } else {
                return self.check_waits();
            }
        }
    }

    fn put(&mut self) {
        let mut message = keyed("A", TEXTS[self.index_below(TEXTS.len())]);
        message.priority = Priority::new(self.chance.one_in(4).into());
        message.syncpoint = self.producer.filter(|_| self.chance.one_in(2));
        match self.chance.below(8) {
            0 => message.options.deliver_at = self.w.until(SECOND),
            1 => message.descriptor.expires_at = self.w.until(SECOND),
            2 => message.persistence = Some(Persistence::NonPersistent),
            _ => {}
        }
        self.w.put(message);
    }

    fn end(&mut self, connection: ConnectionId, id: UnitOfWorkId) {
        if self.chance.one_in(3) {
            self.w.back_out(connection, id);
        } else {
            self.w.commit(connection, id);
        }
    }

    fn connect(&mut self) {
        let (id, style) = (self.new_unit(), STYLES[self.index_below(STYLES.len())]);
        let begin = match style {
            Style::Pulls | Style::Prefetches => Request::from(request::Begin { id }),
            Style::JmsTransacted | Style::JmsAcknowledged => {
                Request::from(request::BeginJmsPrefetch {
                    id,
                    is_transacted: style == Style::JmsTransacted,
                    shares_keys_with: None,
                })
            }
        };
        let (connection, selects) = (ConnectionId(self.ids), self.chance.one_in(4));
        self.w.done(connection, begin);
        self.consumers.push(Consumer {
            connection,
            unit: id,
            style,
            selects,
            asking: None,
            unsettled: Vec::new(),
            transaction: None,
            joined: Vec::new(),
            last_key: None,
        });
    }

    fn ask(&mut self, at: usize) {
        let c = &mut self.consumers[at];
        let get = Get {
            many: (c.style != Style::Pulls).then_some(Many {
                messages_max: 3,
                bytes_max: u64::MAX,
            }),
            selector: c
                .selects
                .then(|| Selector::parse("JMSPriority = 0").unwrap().into()),
            wait_until: self
                .w
                .until(3600 * SECOND)
                .filter(|_| !self.chance.one_in(5)),
            syncpoint: Some(c.unit),
            ..get("A")
        };
        if c.asking.is_none() {
            c.asking = Some(self.w.ask(c.connection, get));
        }
    }

    fn settle(&mut self, at: usize) {
        let mut c = self.consumers.swap_remove(at);
        if c.style == Style::Pulls && c.asking.is_none() {
            return self.end(c.connection, c.unit);
        }
        if let Some(id) = c.transaction.take_if(|_| self.chance.one_in(2)) {
            c.joined.clear();
            self.end(c.connection, id);
        } else if c.style != Style::Pulls && !c.unsettled.is_empty() {
            let message = c.unsettled.remove(0);
            let key = self.queue().entry(message).unwrap().length;
            let settlement = if self.chance.one_in(4) {
                Settlement::BackOut(None)
            } else if c.style == Style::JmsTransacted {
                c.joined.push(message);
                let id = c.transaction.unwrap_or_else(|| self.begin(c.connection));
                Settlement::Join(*c.transaction.insert(id))
            } else {
                if c.style == Style::JmsAcknowledged && key != NO_KEY {
                    c.last_key = Some(key);
                }
                Settlement::Commit(None)
            };
            let settle = request::Settle {
                of: c.unit,
                messages: vec![message],
                settlement,
                cause: None,
            };
            self.w.answer(c.connection, settle).1.unwrap();
        }
        self.consumers.push(c);
    }

    fn begin(&mut self, connection: ConnectionId) -> UnitOfWorkId {
        let id = self.new_unit();
        self.w.begin(connection, id);
        id
    }

    fn purge_or_undo(&mut self) {
        self.rest();
        self.w.reads = true;
        if let Some(id) = self.purge.take() {
            undo(&mut self.w, id);
        } else {
            self.ids += 1;
            let mut page = request("A", PURGE);
            page.moved_max = 2;
            self.purge = (operate(&mut self.w, page, self.ids, None) > 0).then_some(self.ids);
        }
        self.w.reads = false;
    }

    fn step(&mut self) {
        while self.consumers.len() < 4 {
            self.connect();
        }
        let at = self.index_below(self.consumers.len());
        match self.chance.below(100) {
            0..20 => self.put(),
            20..45 => self.ask(at),
            45..75 => self.settle(at),
            75..85 => self.rest(),
            85..90 => self.w.pass(Duration::from_millis(400)),
            90..94 => match self.producer.take() {
                Some(id) => self.end(C1, id),
                None => self.producer = Some(self.begin(C1)),
            },
            94..96 => self.purge_or_undo(),
            96 => self.w.disconnect(self.consumers.swap_remove(at).connection),
            97 => self
                .w
                .alter_local("A", |q| q.delivery_sequence = DeliverySequence::Fifo),
            98 => {
                order_by(&mut self.w, "A", "other");
                order_by(&mut self.w, "A", "JMSXGroupID");
            }
            _ => {
                self.w.crash();
                self.consumers.clear();
                self.producer = None;
            }
        }
        self.check_deliveries();
    }

    fn drain(&mut self) {
        for consumer in std::mem::take(&mut self.consumers) {
            self.w.disconnect(consumer.connection);
        }
        self.w.disconnect(C1);
        self.w.pass(3600 * SECOND);
        self.rest();
        self.w.reads = true;
        while self.w.answer(C2, get("A")).1.is_ok() {}
        assert_eq!(
            (self.w.depth("A"), self.queue().has_keys()),
            (0, false),
            "seed {}",
            self.seed
        );
    }
}

#[test]
fn inv_o7_no_message_overtakes_or_is_stranded_and_every_key_is_forgotten() {
    let mut deliveries = 0;
    for seed in 1..=SEEDS {
        let mut run = Run::new(seed);
        for _ in 0..STEPS {
            run.step();
        }
        run.drain();
        deliveries += run.deliveries;
    }
    assert!(
        deliveries > SEEDS * STEPS / 20,
        "only {deliveries} deliveries"
    );
}
