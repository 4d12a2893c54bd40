//! The channel, queues and limits that a seed chooses.

use ferrymq_engine::Limits;
use ferrymq_objects::{AttributeValue, CHANNEL_INITIATION_QUEUE, KeptKind, ObjectKind};
use ferrymq_types::ChannelName;

use super::{RECEIVING, SENDING};
use crate::sim::dice::Dice;
use crate::sim::runtime::{Metadata, address_of};

pub(super) const CHANNEL: &str = "TO.QM1";
/// Of all channels but a cluster's.
pub(super) const XMITQ: &str = "QM1";
pub(super) const DEAD_LETTERS: &str = "DEAD";

/// A queue that takes every message.
pub(super) const ORDERS: &str = "ORDERS";
/// A queue that is soon full.
pub(super) const SHALLOW: &str = "SHALLOW";
/// No such queue is defined.
pub(super) const MISSING: &str = "MISSING";
/// An alias of a topic, whose subscriptions all deliver to [`COPIES`].
pub(super) const NEWS: &str = "NEWS";
pub(super) const COPIES: &str = "COPIES";
pub(super) const SUBSCRIPTIONS: usize = 5;

/// The bytes that a [`Limit`] allows.
pub(super) const LIMIT_BYTES: u64 = 24_000;

pub(super) fn channel() -> ChannelName {
    ChannelName::new(CHANNEL).expect("a valid name")
}

pub(super) fn word(word: &str) -> AttributeValue {
    AttributeValue::Word(word.to_owned())
}

/// The types of the two ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Types {
    SenderReceiver,
    ServerReceiver,
    SenderRequester,
    /// The server has no `CONNAME`.
    ServerRequester,
    Cluster,
}

/// A low limit of the receiving queue manager.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Limit {
    None,
    UnitOfWorkBytes,
    WriteSetBytes,
    /// The channel's `MAXMSGL`.
    MessageLength,
    /// `MAXUMSGS`, below the number of subscriptions.
    UncommittedMessages,
}

type Numbers = Vec<(&'static str, u64)>;

/// Arrays have an entry for each member.
#[derive(Debug)]
pub(super) struct Setup {
    pub(super) types: Types,
    pub(super) limit: Limit,
    /// Bytes a second.
    pub(super) bandwidth: u64,
    /// Whether the members hear of each other's starts.
    pub(super) has_gossip: bool,
    pub(super) has_restarts: bool,
    pub(super) is_fast: bool,
    pub(super) has_dead_letter_queue: [bool; 2],
    pub(super) uses_dead_letter_queue: [bool; 2],
    pub(super) trigger_depth: u64,
    trigger_type: &'static str,
    cache_bytes: u64,
    /// Attributes that only one end has.
    own: [Numbers; 2],
    negotiated: [Numbers; 2],
}

impl Setup {
    pub(super) fn new(dice: &mut Dice) -> Self {
        let types = dice.pick(&[
            Types::SenderReceiver,
            Types::ServerReceiver,
            Types::SenderRequester,
            Types::ServerRequester,
            Types::Cluster,
        ]);
        let mut uses_dead_letter_queue = [dice.percent(70), dice.percent(70)];
        let mut trigger = dice.pick(&[
            ("FIRST", 1),
            ("FIRST", 1),
            ("EVERY", 1),
            ("DEPTH", 1),
            ("DEPTH", 3),
        ]);
        if types == Types::Cluster {
            uses_dead_letter_queue[SENDING] = uses_dead_letter_queue[RECEIVING];
            trigger = ("FIRST", 1);
        }
        let sending = vec![
            ("BATCHHB", dice.pick(&[0, 0, 2_000])),
            ("BATCHINT", dice.pick(&[0, 0, 300])),
            ("BATCHLIM", dice.pick(&[4, 5_000])),
            ("DISCINT", dice.pick(&[0, 2, 6_000])),
            ("SHORTRTY", dice.pick(&[2, 10])),
            ("SHORTTMR", dice.pick(&[1, 5, 60])),
            ("LONGRTY", dice.pick(&[0, 999_999, 999_999])),
            ("LONGTMR", dice.pick(&[30, 1_200])),
        ];
        let receiving = vec![
            ("MRRTY", dice.pick(&[0, 2])),
            ("MRTMR", dice.pick(&[100, 1_000])),
        ];
        Self {
            types,
            limit: dice.pick(&[
                Limit::None,
                Limit::UnitOfWorkBytes,
                Limit::WriteSetBytes,
                Limit::MessageLength,
                Limit::UncommittedMessages,
            ]),
            bandwidth: dice.pick(&[1_000, 16_000, 100_000_000]),
            has_gossip: types == Types::Cluster || dice.percent(30),
            has_restarts: dice.percent(50),
            is_fast: dice.percent(60),
            has_dead_letter_queue: [dice.percent(70), dice.percent(70)],
            uses_dead_letter_queue,
            trigger_depth: trigger.1,
            trigger_type: trigger.0,
            cache_bytes: dice.pick(&[0, 1 << 20]),
            own: [sending, receiving],
            negotiated: std::array::from_fn(|_| {
                vec![
                    ("BATCHSZ", dice.pick(&[1, 3, 50, 50])),
                    ("BATCHWND", dice.pick(&[1, 4, 16])),
                    ("HBINT", dice.pick(&[0, 5, 5, 300])),
                ]
            }),
        }
    }

    pub(super) fn has_requester(&self) -> bool {
        matches!(self.types, Types::SenderRequester | Types::ServerRequester)
    }

    pub(super) fn dead_letters_at(&self, member: usize) -> bool {
        self.has_dead_letter_queue[member] && self.uses_dead_letter_queue[member]
    }

    /// The member that has the definition of this end, and its kind.
    pub(super) fn definition_of(&self, end: usize) -> (usize, ObjectKind) {
        let kind = match (self.types, end) {
            (Types::Cluster, _) => return (RECEIVING, ObjectKind::ClusterReceiverChannel),
            (Types::SenderReceiver | Types::SenderRequester, SENDING) => ObjectKind::SenderChannel,
            (_, SENDING) => ObjectKind::ServerChannel,
            _ if self.has_requester() => ObjectKind::RequesterChannel,
            _ => ObjectKind::ReceiverChannel,
        };
        (end, kind)
    }

    /// Whether this end has a `CONNAME`.
    pub(super) fn connects(&self, end: usize) -> bool {
        match end {
            SENDING => self.types != Types::ServerRequester,
            _ => self.has_requester(),
        }
    }

    pub(super) fn limits(&self, member: usize) -> Limits {
        let mut limits = Limits {
            cache_bytes_max: self.cache_bytes,
            ..Limits::default()
        };
        match (member, self.limit) {
            (RECEIVING, Limit::UnitOfWorkBytes) => limits.unit_of_work_bytes_max = LIMIT_BYTES,
            (RECEIVING, Limit::WriteSetBytes) => limits.write_set_bytes_max = LIMIT_BYTES,
            _ => {}
        }
        limits
    }

    pub(super) fn definitions(&self, dice: &mut Dice) -> Metadata {
        let (text, number) = (AttributeValue::text, AttributeValue::Number);
        let mut metadata = Metadata::new(2, dice);
        for member in [SENDING, RECEIVING] {
            metadata.define(member, ObjectKind::LocalQueue, DEAD_LETTERS, &[]);
            let name = if self.has_dead_letter_queue[member] {
                DEAD_LETTERS
            } else {
                ""
            };
            metadata.alter_queue_manager(member, &[("DEADQ", text(name))]);
        }
        if self.limit == Limit::UncommittedMessages {
            metadata.alter_queue_manager(RECEIVING, &[("MAXUMSGS", number(3))]);
        }
        define_destinations(&mut metadata);
        let [mut sending, mut receiving] = [SENDING, RECEIVING].map(|end| self.attributes(end));
        if self.types == Types::Cluster {
            let cluster = ("CLUSTER", text("BOTH"));
            let back = [cluster.clone(), ("CONNAME", address_of(SENDING))];
            metadata.define(SENDING, ObjectKind::ClusterReceiverChannel, "TO.QM0", &back);
            sending.retain(|(keyword, _)| receiving.iter().all(|(other, _)| other != keyword));
            receiving.extend(sending.into_iter().chain([cluster]));
        } else {
            let queue = [
                ("USAGE", word("XMITQ")),
                ("TRIGGER", AttributeValue::Flag(true)),
                ("TRIGTYPE", word(self.trigger_type)),
                ("TRIGDPTH", number(self.trigger_depth)),
                ("TRIGDATA", text(dice.pick(&[CHANNEL, ""]))),
                ("INITQ", text(CHANNEL_INITIATION_QUEUE)),
            ];
            metadata.define(SENDING, ObjectKind::LocalQueue, XMITQ, &queue);
            sending.push(("XMITQ", text(XMITQ)));
            metadata.define(SENDING, self.definition_of(SENDING).1, CHANNEL, &sending);
        }
        metadata.define(
            RECEIVING,
            self.definition_of(RECEIVING).1,
            CHANNEL,
            &receiving,
        );
        metadata
    }

    fn attributes(&self, end: usize) -> Vec<(&'static str, AttributeValue)> {
        let numbers = self.own[end].iter().chain(&self.negotiated[end]);
        let mut all: Vec<_> = numbers
            .map(|(keyword, n)| (*keyword, AttributeValue::Number(*n)))
            .collect();
        let speed = if self.is_fast { "FAST" } else { "NORMAL" };
        let uses = if self.uses_dead_letter_queue[end] {
            "YES"
        } else {
            "NO"
        };
        all.extend([("NPMSPEED", word(speed)), ("USEDLQ", word(uses))]);
        if self.connects(end) {
            all.push(("CONNAME", address_of(1 - end)));
        }
        if (end, self.limit) == (RECEIVING, Limit::MessageLength) {
            all.push(("MAXMSGL", AttributeValue::Number(LIMIT_BYTES)));
        }
        all
    }
}

fn define_destinations(metadata: &mut Metadata) {
    let text = AttributeValue::text;
    for (queue, depth) in [(ORDERS, 5_000), (COPIES, 5_000), (SHALLOW, 1)] {
        let depth = [("MAXDEPTH", AttributeValue::Number(depth))];
        metadata.define(RECEIVING, ObjectKind::LocalQueue, queue, &depth);
    }
    let topic = ObjectKind::Kept(KeptKind::Topic);
    metadata.define(RECEIVING, topic, "TOPIC", &[("TOPICSTR", text("news"))]);
    let alias = [("TARGTYPE", word("TOPIC")), ("TARGET", text("TOPIC"))];
    metadata.define(RECEIVING, ObjectKind::AliasQueue, NEWS, &alias);
    let subscription = [("TOPICSTR", text("news")), ("DEST", text(COPIES))];
    for number in 0..SUBSCRIPTIONS {
        let kind = ObjectKind::Kept(KeptKind::Subscription);
        metadata.define(RECEIVING, kind, &format!("S{number}"), &subscription);
    }
}
