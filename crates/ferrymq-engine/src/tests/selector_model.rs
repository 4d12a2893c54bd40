//! Indexed selectors against plain evaluation: the same messages go to the same consumers, in the same order.

use std::time::Duration;

use bytes::Bytes;
use ferrymq_objects::DeliverySequence;
use ferrymq_selector::{QueuedFields, Selector};
use ferrymq_types::amqp::Id;
use ferrymq_types::{
    AMQP_PROPERTY, CorrelationId, Message, MessageId, Priority, Properties, Property,
    PropertyValue, Sequence,
};

use super::consuming::open;
use super::harness::{C1, C2, World, get, put, queue_name, unit};
use super::queue::Chance;
use super::redelivery::keys::order_by;
use super::selector_cost::unchecked;
use super::selectors::{selector, settle};
use crate::{
    Browse, BrowseStep, Browsed, Get, HandleId, Many, Put, Reply, Request, RequestId, Source,
};

const IDS: [&str; 16] = [
    "",
    "ab",
    "ID:6162",
    "ID:AMQP_BINARY:6162",
    "ID:AMQP_NO_PREFIX:ab",
    "ID:AMQP_STRING:ID:AMQP_x",
    "ID:aB",
    "ID:AMQP_BINARY:AB",
    "ID:xyz",
    "ID:AMQP_BINARY:xyz",
    "ID:AMQP_ULONG:0",
    "ID:AMQP_ULONG:7",
    "ID:AMQP_UUID:00112233-4455-6677-8899-aabbccddeeff",
    "ID:00112233-4455-6677-8899-aabbccddeeff:1:1:1-1",
    "ID:00112233445566778899aabbccddeeff0011223344556677",
    "ID:AMQP_BINARY:00112233445566778899AABBCCDDEEFF0011223344556677",
];

const CONDITIONS: [&str; 13] = [
    "n = 0",
    "n = 1",
    "1.0 = n",
    "n = '1'",
    "n = TRUE",
    "n <> 1",
    "(n = 0 OR n = 1)",
    "JMSXGroupID = 'a'",
    "JMSXGroupID IN ('b', 'c')",
    "JMSXGroupID NOT IN ('b')",
    "JMSCorrelationID IN ('ab', 'ID:aB', 'ID:xyz')",
    "JMSPriority = 1",
    "JMSXDeliveryCount = 2",
];

fn pick<T: Clone>(chance: &mut Chance, all: &[T]) -> T {
    all[usize::try_from(chance.below(all.len() as u64)).unwrap()].clone()
}

fn any_selector(chance: &mut Chance) -> String {
    let name = pick(chance, &["JMSMessageID", "JMSCorrelationID"]);
    let id = format!("{name} = '{}'", pick(chance, &IDS));
    let (a, b) = (pick(chance, &CONDITIONS), pick(chance, &CONDITIONS));
    pick(
        chance,
        &[
            format!("{a} AND {id}"),
            format!("{a} OR {id}"),
            format!("{a} OR {b}"),
            id,
            format!("{a} AND {b}"),
            a.to_owned(),
        ],
    )
}

/// Its JMS ids and its native ids agree, differ or are missing.
fn any_put(chance: &mut Chance) -> Put {
    use PropertyValue::{Boolean, Float64, Int8, Int64};
    let text = |it: &str| PropertyValue::String(it.to_owned());
    let [mid, cid, other] = [(); 3].map(|()| pick(chance, &IDS));
    let mut native = |stated| Id::from_text(pick(chance, &[stated, mid, other, ""])).to_native();
    let mut put = put("A", "");
    put.descriptor.message_id = MessageId::new(native(mid));
    put.descriptor.correlation_id = CorrelationId::new(native(cid));
    put.priority = Priority::new(pick(chance, &[0, 1]));
    let values = [
        Int8(0),
        Int64(1),
        Float64(-0.0),
        Float64(1.0),
        Boolean(true),
        text("1"),
    ];
    let all = [
        ("jms.Mid", text(mid)),
        ("jms.Cid", text(cid)),
        ("jms.Gid", text(pick(chance, &["a", "b", "c"]))),
        (AMQP_PROPERTY, PropertyValue::Bytes(Bytes::new())),
        ("n", pick(chance, &values)),
    ];
    let some = all.into_iter().filter(|_| chance.below(5) < 3);
    let some = some.map(|(name, value)| Property {
        name: name.to_owned(),
        value,
    });
    put.descriptor.properties = Properties::new(some.collect()).unwrap();
    put
}

fn matches(w: &World, selector: &Selector, message: &Message, backouts: u32) -> bool {
    selector.matches(&QueuedFields::new(
        &message.descriptor,
        &[],
        backouts,
        w.now,
    ))
}

#[test]
fn a_browser_finds_every_form_of_id() {
    let (mut w, mut chance) = (unchecked(true), Chance(1));
    for _ in 0..400 {
        w.put(any_put(&mut chance));
    }
    for name in ["JMSMessageID", "JMSCorrelationID"].repeat(2) {
        let all = w.browse("A");
        for id in IDS {
            let selector = selector(&format!("{name} = '{id}'"));
            let (mut step, mut found) = (BrowseStep::First(queue_name("A")), Vec::new());
            let browse = |step| {
                Request::Browse(Browse {
                    selector: selector.clone(),
                    ..Browse::of(step)
                })
            };
            while let Ok(Reply::Browsed(it)) = w.answer(C1, browse(step)).1 {
                found.push(it.cursor.sequence);
                step = BrowseStep::After(queue_name("A"), it.cursor);
            }
            let expected = all
                .iter()
                .filter(|it| matches(&w, selector.as_ref().unwrap(), &it.message, 0));
            assert_eq!(
                found,
                Vec::from_iter(expected.map(|it| it.cursor.sequence)),
                "{name} {id}"
            );
        }
        if name == "JMSCorrelationID" {
            w.crash();
        }
    }
}

struct Consumer {
    selector: Selector,
    handle: HandleId,
    waiting: Option<RequestId>,
}

impl Consumer {
    fn new(w: &mut World, chance: &mut Chance) -> Self {
        let text = any_selector(chance);
        Self {
            selector: text.parse().unwrap(),
            handle: open(w, &text),
            waiting: None,
        }
    }

    /// The message that it must get next.
    fn expected(&self, w: &World, all: &[Browsed], is_ordered: bool) -> Option<Sequence> {
        let key = |it: &Browsed| it.message.descriptor.properties.get("jms.Gid").cloned();
        let is_blocked = |it: &Browsed| {
            let mut older = all
                .iter()
                .filter(|other| other.cursor.sequence < it.cursor.sequence);
            is_ordered
                && !self.selector.requires_id()
                && key(it).is_some()
                && older.any(|other| key(other) == key(it))
        };
        let first = all.iter().find(|it| {
            matches(w, &self.selector, &it.message, it.backout_count) && !is_blocked(it)
        });
        first.map(|it| it.cursor.sequence)
    }

    fn got(&self, w: &World) -> Option<Sequence> {
        let Ok(Reply::GotMany(all)) = &w.replies.get(&self.waiting?)?.1 else {
            panic!("{} failed", self.selector);
        };
        assert!(matches(
            w,
            &self.selector,
            &all[0].message,
            all[0].backout_count
        ));
        Some(all[0].sequence)
    }
}

/// A consumer's request for one message.
pub(super) fn consume(w: &mut World, handle: HandleId) -> RequestId {
    let get = Get {
        many: Some(Many {
            messages_max: 1,
            bytes_max: u64::MAX,
        }),
        wait_until: w.until(Duration::from_secs(3600)),
        ..Get::of(Source::Handle(handle))
    };
    w.ask(C1, get)
}

#[test]
fn consumers_get_what_plain_evaluation_selects() {
    for seed in 1..=12_u64 {
        let chance = &mut Chance(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let (is_cached, is_ordered) = (seed & 1 == 0, seed & 2 == 0);
        let mut w = unchecked(is_cached);
        if is_ordered {
            order_by(&mut w, "A", "JMSXGroupID");
        }
        let mut consumers = Vec::from_iter((0..40).map(|_| Consumer::new(&mut w, chance)));
        let mut all = Vec::new();
        w.begin(C2, unit(1));
        let mut open_unit = 1;
        for _ in 0..200 {
            let syncpoint = Some(unit(open_unit));
            match chance.below(16) {
                0..=2 => {
                    let earlier =
                        Vec::from_iter(consumers.iter().filter(|it| it.waiting.is_some()));
                    w.put(any_put(chance));
                    if let Some(taker) = earlier.iter().find(|it| it.got(&w).is_some())
                        && let Ok(Reply::GotMany(got)) = &w.replies[&taker.waiting.unwrap()].1
                        && !is_ordered
                        && is_cached
                    {
                        let matching = earlier
                            .iter()
                            .filter(|it| matches(&w, &it.selector, &got[0].message, 0));
                        assert_eq!(
                            matching.filter_map(|it| it.waiting).min(),
                            taker.waiting,
                            "seed {seed}"
                        );
                    }
                }
                3 | 4 if !is_ordered => {
                    w.ask(
                        C2,
                        Get {
                            syncpoint,
                            ..get("A")
                        },
                    );
                }
                3..=6 => w.done_put(
                    C2,
                    Request::Put(
                        Put {
                            syncpoint,
                            ..any_put(chance)
                        }
                        .into(),
                    ),
                ),
                7 => {
                    pick(chance, &[World::commit, World::back_out])(&mut w, C2, unit(open_unit));
                    open_unit += 1;
                    w.begin(C2, unit(open_unit));
                }
                8 if chance.below(4) == 0 => {
                    let order = pick(
                        chance,
                        &[DeliverySequence::Fifo, DeliverySequence::Priority],
                    );
                    w.alter_local("A", |q| q.delivery_sequence = order);
                }
                _ => {
                    consumers.rotate_left(pick(chance, &[1, 7]));
                    if let Some(consumer) = consumers.iter_mut().find(|it| it.waiting.is_none()) {
                        let expected = consumer.expected(&w, &all, is_ordered);
                        consumer.waiting = Some(consume(&mut w, consumer.handle));
                        settle(&mut w);
                        assert_eq!(
                            consumer.got(&w),
                            expected,
                            "seed {seed}: {}",
                            consumer.selector
                        );
                    }
                }
            }
            settle(&mut w);
            all = w.browse("A");
            for consumer in consumers.iter_mut().filter(|it| it.waiting.is_some()) {
                if consumer.got(&w).is_some() {
                    consumer.waiting = None;
                } else {
                    assert_eq!(
                        consumer.expected(&w, &all, is_ordered),
                        None,
                        "seed {seed}: {}",
                        consumer.selector
                    );
                }
            }
        }
        w.check();
    }
}
