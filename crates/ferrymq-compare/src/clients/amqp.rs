//! RabbitMQ over AMQP 0-9-1: quorum queues, publisher confirms and transactions.

use std::collections::VecDeque;

use super::wire::{Parsed, Protocol, Wire, refused, split_body};
use super::{Broker, Consumer, Producer, Queue, Transactions};
use crate::{PATIENCE, Result};

/// The class and the method, as two 16-bit numbers.
type Method = [u8; 4];

const CONNECTION_START: Method = [0, 10, 0, 10];
const CONNECTION_START_OK: Method = [0, 10, 0, 11];
const CONNECTION_TUNE: Method = [0, 10, 0, 30];
const CONNECTION_TUNE_OK: Method = [0, 10, 0, 31];
const CONNECTION_OPEN: Method = [0, 10, 0, 40];
const CONNECTION_CLOSE: Method = [0, 10, 0, 50];
const CHANNEL_OPEN: Method = [0, 20, 0, 10];
const CHANNEL_CLOSE: Method = [0, 20, 0, 40];
const QUEUE_DECLARE: Method = [0, 50, 0, 10];
const QUEUE_DELETE: Method = [0, 50, 0, 40];
const BASIC_QOS: Method = [0, 60, 0, 10];
const BASIC_CONSUME: Method = [0, 60, 0, 20];
const BASIC_PUBLISH: Method = [0, 60, 0, 40];
const BASIC_DELIVER: Method = [0, 60, 0, 60];
const BASIC_ACK: Method = [0, 60, 0, 80];
const BASIC_NACK: Method = [0, 60, 0, 120];
const CONFIRM_SELECT: Method = [0, 85, 0, 10];
const TX_SELECT: Method = [0, 90, 0, 10];
const TX_COMMIT: Method = [0, 90, 0, 20];

const METHOD_FRAME: u8 = 1;
const HEADER_FRAME: u8 = 2;
const BODY_FRAME: u8 = 3;
const FRAME_END: u8 = 0xCE;

/// RabbitMQ's default.
const FRAME_BYTES_MAX: u32 = 128 * 1024;

/// The start of the arguments of most methods.
const RESERVED: &[u8] = &[0, 0];

const EMPTY_TABLE: &[u8] = &[0; 4];

/// A string with its length. The consumer's tag is the same on every connection.
const CONSUMER_TAG: &[u8] = b"\x01c";

#[derive(Debug, PartialEq, Eq)]
enum Frame<'a> {
    Method(Method, &'a [u8]),
    Body(&'a [u8]),
    Other,
}

struct Amqp;

impl Protocol for Amqp {
    type Frame<'a> = Frame<'a>;

    fn parse(input: &[u8]) -> Parsed<'_, Frame<'_>> {
        let Some((&[kind, _, _, length @ ..], rest)) = input.split_first_chunk::<7>() else {
            return Ok(None);
        };
        let Some((payload, rest)) = split_body(rest, u32::from_be_bytes(length) as usize, 1) else {
            return Ok(None);
        };
        let frame = match (kind, payload.split_first_chunk::<4>()) {
            (METHOD_FRAME, Some((&(CONNECTION_CLOSE | CHANNEL_CLOSE), why))) => {
                return refused(why);
            }
            (METHOD_FRAME, Some((&BASIC_NACK, _))) => return refused(b"basic.nack"),
            (METHOD_FRAME, Some((method, arguments))) => Frame::Method(*method, arguments),
            (BODY_FRAME, _) => Frame::Body(payload),
            _ => Frame::Other,
        };
        Ok(Some((frame, rest)))
    }
}

/// The delivery tag with which `arguments` start, and what follows it.
fn split_tag(arguments: &[u8]) -> Result<(u64, &[u8])> {
    let (tag, rest) = arguments.split_first_chunk().ok_or("no delivery tag")?;
    Ok((u64::from_be_bytes(*tag), rest))
}

/// A connection with one channel.
struct Channel(Wire<Amqp>);

impl Channel {
    fn open(port: u16) -> Result<Self> {
        let mut this = Self(Wire::connect(port)?);
        this.0.write(&[b"AMQP\0\0\x09\x01"])?;
        this.expect(CONNECTION_START)?;
        let login: &[u8] = b"\x05PLAIN\0\0\0\x0c\0guest\0guest\x05en_US";
        this.frame(METHOD_FRAME, 0, &[&CONNECTION_START_OK, EMPTY_TABLE, login])?;
        this.expect(CONNECTION_TUNE)?;
        let (channels, heartbeat) = (1_u16.to_be_bytes(), 0_u16.to_be_bytes());
        let limits = [&channels[..], &FRAME_BYTES_MAX.to_be_bytes(), &heartbeat].concat();
        this.frame(METHOD_FRAME, 0, &[&CONNECTION_TUNE_OK, &limits])?;
        this.frame(METHOD_FRAME, 0, &[&CONNECTION_OPEN, b"\x01/", RESERVED])?;
        this.expect_answer(CONNECTION_OPEN)?;
        this.call(CHANNEL_OPEN, &[&[0]])?;
        Ok(this)
    }

    fn frame(&mut self, kind: u8, channel: u8, payload: &[&[u8]]) -> Result<()> {
        let length = u32::try_from(payload.iter().map(|part| part.len()).sum::<usize>())?;
        self.0
            .write(&[&[kind, 0, channel], &length.to_be_bytes()])?;
        self.0.write(payload)?;
        self.0.write(&[&[FRAME_END]])
    }

    fn expect(&mut self, wanted: Method) -> Result<()> {
        (self.0).expect(|frame| matches!(frame, Frame::Method(method, _) if method == wanted))
    }

    /// The answer to a method has the next number.
    fn expect_answer(&mut self, mut method: Method) -> Result<()> {
        method[3] += 1;
        self.expect(method)
    }

    fn call(&mut self, method: Method, arguments: &[&[u8]]) -> Result<()> {
        self.frame(METHOD_FRAME, 1, &[&method, &arguments.concat()])?;
        self.expect_answer(method)
    }

    fn call_on(&mut self, queue: &Queue, method: Method, arguments: &[&[u8]]) -> Result<()> {
        let (length, name) = (u8::try_from(queue.name.len())?, queue.name.as_bytes());
        self.call(method, &[RESERVED, &[length], name, &arguments.concat()])
    }

    fn publish(&mut self, queue: &str, body: &[u8]) -> Result<()> {
        const BASIC_CLASS: &[u8] = &[0, 60, 0, 0];
        /// The flag of the property delivery-mode, and its value.
        const PERSISTENT: &[u8] = &[0x10, 0, 2];
        // The default exchange has an empty name, and routes by the name of the queue.
        let lengths = [0, u8::try_from(queue.len())?];
        let publish = [&BASIC_PUBLISH, RESERVED, &lengths, queue.as_bytes(), &[0]];
        self.frame(METHOD_FRAME, 1, &publish)?;
        let length = (body.len() as u64).to_be_bytes();
        self.frame(HEADER_FRAME, 1, &[BASIC_CLASS, &length, PERSISTENT])?;
        // A frame has 8 bytes of its own.
        let mut parts = body.chunks(FRAME_BYTES_MAX as usize - 8);
        parts.try_for_each(|part| self.frame(BODY_FRAME, 1, &[part]))
    }
}

/// The leader of a new queue is on the node that declared it.
pub(crate) struct RabbitMq {
    pub(crate) port: u16,
}

impl RabbitMq {
    /// Fails unless this node knows the queue.
    pub(crate) fn find(&self, queue: &Queue) -> Result<()> {
        const PASSIVE: &[u8] = &[1];
        Channel::open(self.port)?.call_on(queue, QUEUE_DECLARE, &[PASSIVE, EMPTY_TABLE])
    }
}

impl Broker for RabbitMq {
    fn create(&mut self, queues: &[Queue]) -> Result<()> {
        const DURABLE: &[u8] = &[2];
        const QUORUM: &[u8] = b"\0\0\0\x18\x0cx-queue-typeS\0\0\0\x06quorum";
        let mut channel = Channel::open(self.port)?;
        (queues.iter()).try_for_each(|q| channel.call_on(q, QUEUE_DECLARE, &[DURABLE, QUORUM]))
    }

    fn delete(&mut self, queues: &[Queue]) -> Result<()> {
        let mut channel = Channel::open(self.port)?;
        (queues.iter()).try_for_each(|queue| channel.call_on(queue, QUEUE_DELETE, &[&[0]]))
    }

    fn producer(&self, queue: &Queue) -> Result<Box<dyn Producer>> {
        Ok(Box::new(Publisher::open(
            self.port,
            queue,
            CONFIRM_SELECT,
            &[0],
        )?))
    }

    fn consumer(&self, queue: &Queue, prefetch: u16) -> Result<Box<dyn Consumer>> {
        let mut channel = Channel::open(self.port)?;
        channel.call(BASIC_QOS, &[&[0; 4], &prefetch.to_be_bytes(), &[0]])?;
        channel.call_on(queue, BASIC_CONSUME, &[CONSUMER_TAG, &[0], EMPTY_TABLE])?;
        Ok(Box::new(Subscriber {
            channel,
            announced: 0,
            unacknowledged: None,
        }))
    }

    fn transactions(&self, queue: &Queue) -> Result<Box<dyn Transactions>> {
        Ok(Box::new(Publisher::open(self.port, queue, TX_SELECT, &[])?))
    }
}

struct Publisher {
    channel: Channel,
    queue: String,
    published: u64,
    /// Delivery tags, ascending. The puts to different queues are confirmed in any order.
    unconfirmed: VecDeque<u64>,
}

impl Publisher {
    fn open(port: u16, queue: &Queue, mode: Method, arguments: &[u8]) -> Result<Self> {
        let mut channel = Channel::open(port)?;
        channel.call(mode, &[arguments])?;
        Ok(Self {
            channel,
            queue: queue.name.clone(),
            published: 0,
            unconfirmed: VecDeque::new(),
        })
    }

    fn count_put(&mut self) {
        self.published += 1;
        self.unconfirmed.push_back(self.published);
    }
}

/// Removes the tags that a `basic.ack` confirms, and returns their number.
fn confirm(unconfirmed: &mut VecDeque<u64>, arguments: &[u8]) -> Result<usize> {
    let (tag, flags) = split_tag(arguments)?;
    let is_multiple = flags == [1];
    let start = unconfirmed.partition_point(|other| !is_multiple && *other < tag);
    let end = unconfirmed.partition_point(|other| *other <= tag);
    Ok(unconfirmed.drain(start..end).count())
}

impl Producer for Publisher {
    fn put(&mut self, body: &[u8]) -> Result<()> {
        self.count_put();
        self.channel.publish(&self.queue, body)
    }

    fn put_to(&mut self, queue: &Queue, body: &[u8]) -> Result<()> {
        self.count_put();
        self.channel.publish(&queue.name, body)
    }

    fn confirmations(&mut self) -> Result<usize> {
        self.channel.0.wait(PATIENCE, |frame| match frame {
            Frame::Method(BASIC_ACK, arguments) => confirm(&mut self.unconfirmed, arguments),
            _ => Ok(0),
        })
    }
}

impl Transactions for Publisher {
    fn commit(&mut self, bodies: &[&[u8]]) -> Result<()> {
        for body in bodies {
            self.channel.publish(&self.queue, body)?;
        }
        self.channel.call(TX_COMMIT, &[])
    }
}

struct Subscriber {
    channel: Channel,
    /// The tag of the delivery whose body comes next.
    announced: u64,
    /// The tag of the last body.
    unacknowledged: Option<u64>,
}

impl Consumer for Subscriber {
    fn receive(&mut self, each: &mut dyn FnMut(&[u8])) -> Result<usize> {
        self.channel.0.poll(|frame| match frame {
            Frame::Method(BASIC_DELIVER, arguments) => {
                let arguments = arguments.strip_prefix(CONSUMER_TAG);
                (self.announced, _) = split_tag(arguments.ok_or("an unknown consumer tag")?)?;
                Ok(0)
            }
            Frame::Body(body) => {
                each(body);
                self.unacknowledged = Some(self.announced);
                Ok(1)
            }
            _ => Ok(0),
        })
    }

    fn acknowledge(&mut self) -> Result<()> {
        const MULTIPLE: &[u8] = &[1];
        if let Some(tag) = self.unacknowledged.take() {
            (self.channel).frame(METHOD_FRAME, 1, &[&BASIC_ACK, &tag.to_be_bytes(), MULTIPLE])?;
        }
        self.channel.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::super::wire::parse_whole;
    use super::*;

    #[test]
    fn frames_are_parsed_only_when_complete() {
        let method = parse_whole::<Amqp>(b"\x01\0\x01\0\0\0\x06\0\x3c\0\x50ab\xce");
        assert_eq!(method, Frame::Method(BASIC_ACK, b"ab"));
        let body = parse_whole::<Amqp>(b"\x03\0\x01\0\0\0\x02\xce\xce\xce");
        assert_eq!(body, Frame::Body(b"\xce\xce"));
        let closed = Amqp::parse(b"\x01\0\x01\0\0\0\x08\0\x14\0\x28gone\xce");
        assert!(closed.unwrap_err().to_string().contains("gone"));
    }

    #[test]
    fn each_put_is_confirmed_once_in_any_order() {
        let mut unconfirmed = (1..=5).collect();
        for (tag, multiple, count) in [(3, 0, 1), (3, 0, 0), (4, 1, 3), (2, 1, 0)] {
            let arguments = [0, 0, 0, 0, 0, 0, 0, tag, multiple];
            assert_eq!(confirm(&mut unconfirmed, &arguments).unwrap(), count);
        }
        assert_eq!(unconfirmed, [5]);
    }
}
