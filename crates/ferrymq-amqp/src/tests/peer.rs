//! The peer's side of a connection. It writes performatives as lists of fields, in the standard's order.

use bytes::Buf;
use serde_amqp::described::Described;
use serde_amqp::descriptor::Descriptor;
use serde_amqp::primitives::{Array, Binary};

use super::*;
use crate::wire::Item;

pub(super) const NOW: Timestamp = Timestamp::ZERO;
pub(super) const AMQP: &[u8] = b"AMQP\x00\x01\x00\x00";
pub(super) const SASL: &[u8] = b"AMQP\x03\x01\x00\x00";
pub(super) const NULL: Value = Value::Null;
pub(super) const YES: Value = Value::Bool(true);
pub(super) const NO: Value = Value::Bool(false);
pub(super) const MESSAGE_SIZE_MAX: u32 = 100_000;

pub(crate) fn described(code: u64, value: Value) -> Value {
    let descriptor = Descriptor::Code(code);
    Value::Described(Box::new(Described { descriptor, value }))
}

pub(crate) fn encode(value: &Value) -> Vec<u8> {
    serde_amqp::to_vec(value).unwrap()
}

pub(super) fn list<const N: usize>(code: u64, fields: [Value; N]) -> Value {
    described(code, Value::List(fields.into()))
}

pub(super) fn uint(n: u32) -> Value {
    Value::Uint(n)
}

pub(super) fn symbol(name: &str) -> Value {
    Value::Symbol(name.into())
}

pub(super) fn symbols(names: &[&str]) -> Value {
    Value::Array(Array(names.iter().map(|name| symbol(name)).collect()))
}

pub(super) fn binary(bytes: &[u8]) -> Value {
    Value::Binary(Binary::from(bytes))
}

pub(super) fn frame(frame_type: u8, body: &[u8]) -> Vec<u8> {
    let size = u32::try_from(body.len() + 8).unwrap();
    [&size.to_be_bytes(), &[2, frame_type, 0, 0][..], body].concat()
}

/// A performative or terminus with one field replaced.
pub(super) fn with(value: Value, position: usize, field: Value) -> Value {
    let Value::Described(mut described) = value else {
        panic!()
    };
    let Value::List(fields) = &mut described.value else {
        panic!()
    };
    fields.resize(fields.len().max(position + 1), NULL);
    fields[position] = field;
    Value::Described(described)
}

/// A producer whose source lists these outcomes.
pub(super) fn attach_listing(handle: u32, target: Value, outcomes: &[&str]) -> Value {
    with(
        attach_producer(handle, target),
        5,
        with(source(), 9, symbols(outcomes)),
    )
}

pub(super) fn open(frame_size: u32) -> Value {
    list(0x10, ["client".into(), NULL, uint(frame_size)])
}

pub(super) fn begin(window: u32) -> Value {
    list(0x11, [NULL, uint(0), uint(window), uint(window)])
}

pub(super) fn attach_producer(handle: u32, target: Value) -> Value {
    list(
        0x12,
        [
            "p".into(),
            uint(handle),
            NO,
            NULL,
            NULL,
            list(0x28, []),
            target,
        ],
    )
}

pub(super) fn attach_consumer(handle: u32, source: Value) -> Value {
    list(
        0x12,
        [
            "c".into(),
            uint(handle),
            YES,
            NULL,
            NULL,
            source,
            list(0x29, []),
        ],
    )
}

pub(super) fn target() -> Value {
    list(0x29, ["Q".into()])
}

pub(super) fn source() -> Value {
    list(0x28, ["Q".into()])
}

/// Credit from a peer that has seen no frame, and has this window.
pub(super) fn flow(window: u32, handle: u32, credit: u32, drain: bool) -> Value {
    let (window, zero) = (uint(window), || uint(0));
    list(
        0x13,
        [
            zero(),
            window,
            zero(),
            uint(9),
            uint(handle),
            zero(),
            uint(credit),
            NULL,
            drain.into(),
        ],
    )
}

pub(super) fn transfer(handle: u32, id: u32, more: bool, state: Value) -> Value {
    list(
        0x14,
        [
            uint(handle),
            uint(id),
            binary(b"t"),
            uint(0),
            NO,
            more.into(),
            NULL,
            state,
        ],
    )
}

pub(super) fn disposition(first: u32, last: u32, settled: bool, state: Value) -> Value {
    list(0x15, [YES, uint(first), uint(last), settled.into(), state])
}

pub(super) fn accepted() -> Value {
    list(0x24, [])
}

pub(super) fn detach(handle: u32, closed: bool) -> Value {
    list(0x16, [uint(handle), closed.into()])
}

pub(super) fn open_command() -> Command {
    Command::Open {
        container_id: "QM1".to_owned(),
        failover: Vec::new(),
    }
}

pub(super) fn send_command(link: LinkId, tag: u64, size: usize) -> Command {
    Command::Send {
        link,
        tag,
        payload: Bytes::from(vec![7; size]).into(),
    }
}

pub(super) fn condition(error: Option<fe2o3_amqp_types::definitions::Error>) -> String {
    Error::from_wire(error.unwrap()).condition().to_owned()
}

/// Takes the only event or frame apart, or fails.
macro_rules! only {
    ($all:expr, $pattern:pat) => {
        let mut all = $all;
        assert_eq!(all.len(), 1, "{all:?}");
        let $pattern = all.remove(0) else {
            panic!("not {}", stringify!($pattern));
        };
    };
}
pub(super) use only;

pub(super) struct Peer {
    pub(super) connection: Connection,
}

impl Peer {
    pub(super) fn new(limits: Limits) -> Self {
        let mechanisms = [
            Mechanism::Plain,
            Mechanism::XOauth2,
            Mechanism::Anonymous,
            Mechanism::External,
        ];
        Self {
            connection: Connection::new(limits, &mechanisms, NOW),
        }
    }

    /// Up to the owner's answer to this open.
    pub(super) fn opening(limits: Limits, open: &Value) -> Self {
        let mut peer = Self::new(limits);
        peer.bytes(AMQP);
        peer.command(Command::Authenticate(Verdict::Accepted));
        assert_eq!(peer.output(), AMQP);
        only!(peer.send(open), Event::OpenRequested(_));
        peer
    }

    /// With a session on channel 0.
    pub(super) fn with(limits: Limits, open: &Value) -> Self {
        let mut peer = Self::opening(limits, open);
        peer.command(open_command());
        peer.send(&begin(1000));
        peer.output();
        peer
    }

    pub(super) fn open() -> Self {
        Self::with(Limits::default(), &open(65536))
    }

    /// Attaches a link, which the owner accepts as it is. Leaves the answer in the output.
    pub(super) fn request(&mut self, attach: &Value) -> AttachRequest {
        only!(self.send(attach), Event::AttachRequested(request));
        self.accept(request.link, request.terminus.clone());
        *request
    }

    pub(super) fn accept(&mut self, link: LinkId, terminus: Terminus) {
        self.command(Command::Attach {
            link,
            terminus,
            message_size_max: MESSAGE_SIZE_MAX,
        });
    }

    pub(super) fn attach(&mut self, attach: &Value) -> LinkId {
        let link = self.request(attach).link;
        self.output();
        link
    }

    /// A consumer with handle 1 that has been sent so many messages, with tags from 100.
    pub(super) fn consumer_with(&mut self, messages: u32) -> LinkId {
        let link = self.attach(&attach_consumer(1, source()));
        self.send(&flow(1000, 1, 10, false));
        for n in 0..messages {
            self.command(send_command(link, u64::from(n) + 100, 1));
        }
        self.output();
        link
    }

    pub(super) fn command(&mut self, command: Command) {
        self.connection.command(command).unwrap();
    }

    pub(super) fn settle(&mut self, receipt: Receipt, outcome: Outcome) {
        self.command(Command::Settle { receipt, outcome });
    }

    pub(super) fn events(&mut self) -> Vec<Event> {
        std::iter::from_fn(|| self.connection.poll_event()).collect()
    }

    pub(super) fn bytes(&mut self, bytes: &[u8]) -> Vec<Event> {
        self.connection.receive(NOW, bytes);
        self.events()
    }

    pub(super) fn send(&mut self, performative: &Value) -> Vec<Event> {
        self.send_with(performative, &[])
    }

    pub(super) fn send_on(&mut self, channel: u16, performative: &Value) -> Vec<Event> {
        let mut bytes = frame(0, &encode(performative));
        bytes[6..8].copy_from_slice(&channel.to_be_bytes());
        self.bytes(&bytes)
    }

    /// The condition in the only frame of the output, a detach.
    pub(super) fn detach_condition(&mut self) -> String {
        only!(self.frames(), Performative::Detach(detach));
        condition(detach.error)
    }

    /// The condition in the only frame of the output, a rejection.
    pub(super) fn rejection(&mut self) -> String {
        let DeliveryState::Rejected(rejected) = self.answer() else {
            panic!()
        };
        condition(rejected.error)
    }

    pub(super) fn send_with(&mut self, performative: &Value, payload: &[u8]) -> Vec<Event> {
        self.bytes(&frame(0, &[&encode(performative), payload].concat()))
    }

    pub(super) fn output(&mut self) -> Vec<u8> {
        let pieces: Vec<_> = std::iter::from_fn(|| self.connection.poll_output(NOW)).collect();
        pieces.concat()
    }

    /// The frames of the output: performative, payload and size.
    pub(super) fn whole_frames(&mut self) -> Vec<(Performative, Vec<u8>, usize)> {
        let output = self.output();
        let (mut rest, mut frames) = (&output[..], Vec::new());
        while !rest.is_empty() {
            let size = (&rest[..4]).get_u32() as usize;
            let mut body = &rest.split_off(..size).unwrap()[8..];
            let performative = serde_amqp::from_slice(Item::read(&mut body).unwrap().raw());
            frames.push((performative.unwrap(), body.to_vec(), size));
        }
        frames
    }

    pub(super) fn frames(&mut self) -> Vec<Performative> {
        self.whole_frames().into_iter().map(|it| it.0).collect()
    }

    /// The state in the only frame of the output, a disposition.
    pub(super) fn answer(&mut self) -> DeliveryState {
        only!(self.frames(), Performative::Disposition(disposition));
        assert!(disposition.settled);
        disposition.state.unwrap()
    }
}
