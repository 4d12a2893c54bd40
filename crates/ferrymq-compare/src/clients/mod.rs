//! A minimal blocking client for each broker. They speak the wire protocols directly, because a full client library would cost
//! as much CPU as the server, on the same cores.

mod amqp;
mod ferrymq;
mod grpc;
mod nats;
mod queues;
mod redis;
mod stomp;
mod wire;

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use crate::Result;

pub(crate) use amqp::RabbitMq;
pub(crate) use ferrymq::{FerryMq, Replicated};
pub(crate) use nats::Nats;
pub(crate) use redis::Redis;
pub(crate) use stomp::ActiveMq;

/// How long [`Consumer::receive`] waits.
const POLL: Duration = Duration::from_millis(50);

#[derive(Debug, Clone)]
pub(crate) struct Queue {
    /// Valid for every broker.
    name: String,
}

impl Queue {
    /// Queues whose names were not used before.
    pub(crate) fn new_set(count: usize) -> Vec<Self> {
        static NEXT: AtomicU32 = AtomicU32::new(1);
        let new = |_| {
            let number = NEXT.fetch_add(1, Ordering::Relaxed);
            let name = format!("LOAD_{number}");
            Self { name }
        };
        (0..count).map(new).collect()
    }

    pub(crate) fn numbered(prefix: &str, count: usize) -> Vec<Self> {
        let names = (0..count).map(|number| format!("{prefix}{number}"));
        names.map(|name| Self { name }).collect()
    }

    /// The queue at both ends of a [`Link`].
    pub(crate) fn link() -> Self {
        Self {
            name: "LINK".to_owned(),
        }
    }
}

/// How a producer reaches FerryMQ.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    /// A session on the active node.
    Direct,
    /// A session on a standby, which relays it.
    Standby,
    /// `Send` calls on the active node, one at a time.
    Send,
}

/// Each client that it returns has a connection of its own.
pub(crate) trait Broker: Send {
    fn create(&mut self, queues: &[Queue]) -> Result<()>;

    /// Deletes the queues with their messages.
    fn delete(&mut self, queues: &[Queue]) -> Result<()>;

    fn producer(&self, queue: &Queue) -> Result<Box<dyn Producer>>;

    /// The other brokers have one way.
    fn producer_by(&self, _: Way, queue: &Queue) -> Result<Box<dyn Producer>> {
        self.producer(queue)
    }

    fn consumer(&self, queue: &Queue, prefetch: u16) -> Result<Box<dyn Consumer>>;

    fn transactions(&self, _: &Queue) -> Result<Box<dyn Transactions>> {
        Err("this client has no transactions".into())
    }
}

pub(crate) trait Producer: Send {
    /// Puts a message to the producer's queue. It may stay in a buffer until [`Self::confirmations`].
    fn put(&mut self, body: &[u8]) -> Result<()>;

    fn put_to(&mut self, queue: &Queue, body: &[u8]) -> Result<()>;

    /// Waits until at least one more put is on disk, and returns how many are.
    fn confirmations(&mut self) -> Result<usize>;
}

pub(crate) trait Consumer: Send {
    /// Passes the messages that have arrived to `each`, and returns their number. Waits up to [`POLL`] for the first.
    fn receive(&mut self, each: &mut dyn FnMut(&[u8])) -> Result<usize>;

    /// Acknowledges all received messages, without waiting for the server.
    fn acknowledge(&mut self) -> Result<()>;

    /// Waits for the answers to its acknowledgements, where closing the connection would undo them.
    fn finish(&mut self) -> Result<()> {
        Ok(())
    }
}

pub(crate) trait Transactions: Send {
    /// Sends a whole transaction, and waits only for its commit.
    fn commit(&mut self, bodies: &[&[u8]]) -> Result<()>;
}

/// Two brokers, of which the first forwards [`Queue::link`] to the second. That queue stands in for every other.
pub(crate) struct Link<B> {
    pub(crate) source: B,
    pub(crate) destination: B,
}

impl<B: Broker> Broker for Link<B> {
    fn create(&mut self, _: &[Queue]) -> Result<()> {
        Ok(())
    }

    /// Removes the messages that came back because their acknowledgement was cut off.
    fn delete(&mut self, _: &[Queue]) -> Result<()> {
        let mut consumer = self.consumer(&Queue::link(), 1000)?;
        while consumer.receive(&mut |_| {})? + consumer.receive(&mut |_| {})? > 0 {
            consumer.acknowledge()?;
        }
        consumer.finish()
    }

    fn producer(&self, _: &Queue) -> Result<Box<dyn Producer>> {
        self.source.producer(&Queue::link())
    }

    fn consumer(&self, _: &Queue, prefetch: u16) -> Result<Box<dyn Consumer>> {
        self.destination.consumer(&Queue::link(), prefetch)
    }
}
