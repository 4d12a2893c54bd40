//! NATS JetStream: work-queue streams with a replica on each server, and push consumers.

use std::io::Write as _;
use std::time::Duration;

use ferrymq_launcher::retry;
use serde_json::{Value, json};

use super::wire::{Parsed, Protocol, Wire, decimal, refused, split_body, split_line};
use super::{Broker, Consumer, Producer, Queue};
use crate::{PATIENCE, Result};

/// A cluster without a leader does not answer at all.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, PartialEq, Eq)]
enum Frame<'a> {
    Message {
        reply: &'a [u8],
        body: &'a [u8],
    },
    /// Pings need no answer, because the servers are configured to wait for hours.
    Other,
}

struct NatsProtocol;

impl Protocol for NatsProtocol {
    type Frame<'a> = Frame<'a>;

    fn parse(input: &[u8]) -> Parsed<'_, Frame<'_>> {
        let Some((line, rest)) = split_line(input) else {
            return Ok(None);
        };
        let mut words = line.split(|byte| *byte == b' ').filter(|w| !w.is_empty());
        match words.next().unwrap_or_default() {
            b"MSG" => {
                let length = decimal(words.next_back().unwrap_or_default())?;
                // After the subject and the subscription.
                let reply = words.nth(2).unwrap_or_default();
                let message = split_body(rest, length, 2);
                Ok(message.map(|(body, rest)| (Frame::Message { reply, body }, rest)))
            }
            // Only a status, such as "no responders", has headers.
            b"-ERR" | b"HMSG" => refused(input),
            _ => Ok(Some((Frame::Other, rest))),
        }
    }
}

/// A connection that is subscribed to an inbox of its own.
struct Connection {
    wire: Wire<NatsProtocol>,
    inbox: String,
}

impl Connection {
    fn open(port: u16) -> Result<Self> {
        let mut wire = Wire::connect(port)?;
        let inbox = format!("_INBOX.{:x}", rand::random::<u64>());
        let options =
            json!({"verbose": false, "headers": true, "no_responders": true, "protocol": 1});
        write!(wire.output(), "CONNECT {options}\r\nSUB {inbox} 1\r\n")?;
        Ok(Self { wire, inbox })
    }

    fn publish(&mut self, subject: &str, body: &[u8]) -> Result<()> {
        let (inbox, length) = (&self.inbox, body.len());
        write!(self.wire.output(), "PUB {subject} {inbox} {length}\r\n")?;
        self.wire.write(&[body, b"\r\n"])
    }

    fn request(&mut self, operation: &str, request: &str) -> Result<Value> {
        self.publish(&format!("$JS.API.{operation}"), request.as_bytes())?;
        let mut answer = Value::Null;
        self.wire.wait(REQUEST_TIMEOUT, |frame| match frame {
            Frame::Message { body, .. } => {
                answer = serde_json::from_slice(body)?;
                Ok(1)
            }
            Frame::Other => Ok(0),
        })?;
        match answer.get("error") {
            Some(error) => Err(format!("{operation}: {error}").into()),
            None => Ok(answer),
        }
    }
}

/// A cluster whose servers are named by their client ports.
pub(crate) struct Nats {
    pub(crate) ports: Vec<u16>,
}

impl Nats {
    /// Clients connect to the leader of their stream, as with the other brokers.
    fn connect_to_leader(&self, queue: &Queue) -> Result<Connection> {
        if let [port] = self.ports[..] {
            return Connection::open(port);
        }
        let operation = format!("STREAM.INFO.{}", queue.name);
        retry(PATIENCE, || {
            let stream = Connection::open(self.ports[0])?.request(&operation, "")?;
            let is_leader = |port: &u16| stream["cluster"]["leader"] == format!("n{port}");
            let port = self.ports.iter().copied().find(is_leader);
            Connection::open(port.ok_or("the stream has no leader")?)
        })
    }
}

impl Broker for Nats {
    fn create(&mut self, queues: &[Queue]) -> Result<()> {
        for Queue { name, .. } in queues {
            let stream = json!({
                "name": name, "subjects": [name], "retention": "workqueue", "storage": "file", "num_replicas": self.ports.len(),
            });
            // A new cluster first elects a leader and learns of its members.
            retry(PATIENCE, || {
                let mut connection = Connection::open(self.ports[0])?;
                connection.request(&format!("STREAM.CREATE.{name}"), &stream.to_string())
            })?;
        }
        Ok(())
    }

    fn delete(&mut self, queues: &[Queue]) -> Result<()> {
        let mut connection = Connection::open(self.ports[0])?;
        for queue in queues {
            connection.request(&format!("STREAM.DELETE.{}", queue.name), "")?;
        }
        Ok(())
    }

    fn producer(&self, queue: &Queue) -> Result<Box<dyn Producer>> {
        Ok(Box::new(Publisher {
            connection: self.connect_to_leader(queue)?,
            subject: queue.name.clone(),
        }))
    }

    fn consumer(&self, queue: &Queue, prefetch: u16) -> Result<Box<dyn Consumer>> {
        let mut connection = self.connect_to_leader(queue)?;
        let deliveries = format!("{}.deliveries", connection.inbox);
        write!(connection.wire.output(), "SUB {deliveries} 2\r\n")?;
        let consumer = json!({"stream_name": queue.name, "config": {
            "durable_name": "c", "deliver_subject": deliveries, "ack_policy": "explicit",
            "ack_wait": 60_000_000_000_u64, "max_ack_pending": prefetch,
        }});
        let operation = format!("CONSUMER.CREATE.{}.c", queue.name);
        connection.request(&operation, &consumer.to_string())?;
        Ok(Box::new(Subscriber {
            wire: connection.wire,
            acknowledgements: Vec::new(),
        }))
    }
}

struct Publisher {
    connection: Connection,
    subject: String,
}

impl Producer for Publisher {
    fn put(&mut self, body: &[u8]) -> Result<()> {
        self.connection.publish(&self.subject, body)
    }

    fn put_to(&mut self, queue: &Queue, body: &[u8]) -> Result<()> {
        self.connection.publish(&queue.name, body)
    }

    fn confirmations(&mut self) -> Result<usize> {
        self.connection.wire.wait(PATIENCE, |frame| match frame {
            Frame::Message { body, .. } if body.windows(7).any(|w| w == b"\"error\"") => {
                refused(body)
            }
            Frame::Message { .. } => Ok(1),
            Frame::Other => Ok(0),
        })
    }
}

struct Subscriber {
    wire: Wire<NatsProtocol>,
    /// A work queue has no cumulative acknowledgement.
    acknowledgements: Vec<u8>,
}

impl Consumer for Subscriber {
    fn receive(&mut self, each: &mut dyn FnMut(&[u8])) -> Result<usize> {
        self.wire.poll(|frame| {
            let Frame::Message { reply, body } = frame else {
                return Ok(0);
            };
            each(body);
            for part in [b"PUB ", reply, b" 4\r\n+ACK\r\n"] {
                self.acknowledgements.extend_from_slice(part);
            }
            Ok(1)
        })
    }

    fn acknowledge(&mut self) -> Result<()> {
        self.wire.output().append(&mut self.acknowledgements);
        self.wire.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::super::wire::parse_whole;
    use super::*;

    #[test]
    fn messages_are_parsed_only_when_complete() {
        let message = |reply, body| Frame::Message { reply, body };
        let parse = parse_whole::<NatsProtocol>;
        assert_eq!(
            parse(b"MSG q 2 ack.7 2\r\n\r\n\r\n"),
            message(b"ack.7", b"\r\n")
        );
        assert_eq!(parse(b"MSG inbox 1  1\r\nx\r\n"), message(b"", b"x"));
        assert_eq!(parse(b"PING\r\n"), Frame::Other);
        assert!(NatsProtocol::parse(b"-ERR 'Slow Consumer'\r\n").is_err());
    }
}
