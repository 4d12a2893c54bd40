//! FerryMQ and the floor over gRPC sessions, without the client library.

use std::path::Path;

use bytes::Bytes;
use ferrymq_launcher::retry;
use ferrymq_proto::admin_v1::RunMqscRequest;
use ferrymq_proto::admin_v1::admin_client::AdminClient;
use ferrymq_proto::v1::session_answer::Answer;
use ferrymq_proto::v1::session_call::Call;
use ferrymq_proto::v1::{self, SessionCall, SessionRequest, SessionResponse};
use tokio_rustls::TlsConnector;

use super::grpc::{self, BATCH_MAX, Stream};
use super::queues::Sender;
use super::{Broker, Consumer, POLL, Producer, Queue, Transactions, Way};
use crate::{PATIENCE, Result};

/// A request is full at this size, as in the client library.
const FRAME_BYTES: usize = 128 * 1024;

const MESSAGE_ID_BYTES: usize = 24;

/// How to reach QM1 in a cluster of `ferrymq init`.
pub(crate) struct Replicated {
    administrator: TlsConnector,
    application: TlsConnector,
    ports: Vec<u16>,
    /// Waits until all replicas are in sync, and returns the port of the active one.
    active_port: Box<dyn Fn() -> Result<u16> + Send>,
}

impl Replicated {
    pub(crate) fn new(
        certificates: &Path,
        ports: Vec<u16>,
        active_port: impl Fn() -> Result<u16> + Send + 'static,
    ) -> Result<Self> {
        Ok(Self {
            administrator: grpc::tls(certificates, "admin")?,
            application: grpc::tls(certificates, "app")?,
            ports,
            active_port: Box::new(active_port),
        })
    }
}

pub(crate) struct FerryMq {
    pub(crate) port: u16,
    replicated: Option<Replicated>,
    /// The floor has no MQSC and no handles: the first put to a name creates its queue.
    is_floor: bool,
}

impl FerryMq {
    /// A node without TLS that has one queue manager.
    pub(crate) fn standalone(port: u16) -> Self {
        Self {
            port,
            replicated: None,
            is_floor: false,
        }
    }

    pub(crate) fn floor(port: u16) -> Self {
        Self {
            is_floor: true,
            ..Self::standalone(port)
        }
    }

    pub(crate) fn replicated(cluster: Replicated) -> Result<Self> {
        Ok(Self {
            port: (cluster.active_port)()?,
            replicated: Some(cluster),
            is_floor: false,
        })
    }

    /// Repeats the command while it fails: a node may still be starting, and a queue is in use until the node has seen its clients go.
    fn mqsc(&self, command: &str) -> Result<()> {
        if self.is_floor {
            return Ok(());
        }
        let cluster = self.replicated.as_ref();
        let request = RunMqscRequest {
            queue_manager: cluster.map_or("", |_| "QM1").to_owned(),
            command: command.to_owned(),
            ..RunMqscRequest::default()
        };
        retry(PATIENCE, || {
            let (runtime, channel) = grpc::connect(self.port, cluster.map(|c| &c.administrator))?;
            let answer = runtime.block_on(AdminClient::new(channel).run_mqsc(request.clone()))?;
            match answer.get_ref().completion_code {
                0 => Ok(()),
                _ => Err(format!("{command}: {}", answer.get_ref().lines.join(" ")).into()),
            }
        })
    }

    fn session(&self, port: u16, batch_max: usize) -> Result<Session> {
        let tls = self.replicated.as_ref().map(|c| &c.application);
        Ok(Session {
            stream: Stream::open(port, tls)?,
            last_id: 0,
            calls: Vec::new(),
            bytes: 0,
            batch_max,
        })
    }

    fn writer(&self, port: u16, queue: &Queue, batch_max: usize) -> Result<Box<Writer>> {
        let mut session = self.session(port, batch_max)?;
        if self.is_floor {
            return Ok(Box::new(Writer {
                session,
                handle: 0,
                queue: queue.name.clone(),
            }));
        }
        let open = v1::OpenCall {
            queue: queue.name.clone(),
            output: true,
            ..v1::OpenCall::default()
        };
        session.call(Call::Open(open), 0)?;
        let mut handle = 0;
        session.wait(|answer| {
            let Answer::Open(opened) = answer else {
                return 0;
            };
            handle = opened.handle;
            1
        })?;
        Ok(Box::new(Writer {
            session,
            handle,
            queue: String::new(),
        }))
    }
}

impl Broker for FerryMq {
    fn create(&mut self, queues: &[Queue]) -> Result<()> {
        if let Some(cluster) = &self.replicated {
            self.port = (cluster.active_port)()?;
        }
        queues.iter().try_for_each(|Queue { name }| {
            self.mqsc(&format!(
                "DEFINE QLOCAL({name}) MAXDEPTH(999999999) REPLACE"
            ))
        })
    }

    fn delete(&mut self, queues: &[Queue]) -> Result<()> {
        (queues.iter()).try_for_each(|q| self.mqsc(&format!("DELETE QLOCAL({}) PURGE", q.name)))
    }

    fn producer(&self, queue: &Queue) -> Result<Box<dyn Producer>> {
        Ok(self.writer(self.port, queue, BATCH_MAX)?)
    }

    fn producer_by(&self, way: Way, queue: &Queue) -> Result<Box<dyn Producer>> {
        let cluster = || self.replicated.as_ref().ok_or("this load needs replicas");
        match way {
            Way::Direct => self.producer(queue),
            Way::Standby => {
                let standby = cluster()?.ports.iter().find(|port| **port != self.port);
                Ok(self.writer(*standby.ok_or("there is no standby")?, queue, BATCH_MAX)?)
            }
            Way::Send => Ok(Box::new(Sender::connect(
                self.port,
                &cluster()?.application,
                queue,
            )?)),
        }
    }

    fn consumer(&self, queue: &Queue, prefetch: u16) -> Result<Box<dyn Consumer>> {
        let mut session = self.session(self.port, 1)?;
        let consume = v1::ConsumeCall {
            get: Some(v1::GetRequest {
                queue: queue.name.clone(),
                ..v1::GetRequest::default()
            }),
            mode: v1::ConsumeMode::Settle.into(),
            credit: prefetch.into(),
            ..v1::ConsumeCall::default()
        };
        session.call(Call::Consume(consume), 0)?;
        session.stream.pause();
        Ok(Box::new(Reader {
            consumer: session.last_id,
            session,
            deliveries: Vec::new(),
            unanswered: 0,
        }))
    }

    fn transactions(&self, queue: &Queue) -> Result<Box<dyn Transactions>> {
        Ok(self.writer(self.port, queue, usize::MAX)?)
    }
}

/// Sums `count` over the answers of a response. An answer that is an error fails the run.
fn count_answers(
    response: SessionResponse,
    mut count: impl FnMut(Answer) -> usize,
) -> Result<usize> {
    let answers = response.answers.into_iter().filter_map(|a| a.answer);
    let counts = answers.map(|answer| match answer {
        Answer::Error(error) => Err(format!("{}: {}", error.reason_name, error.message).into()),
        Answer::Chunk(_) => Err("this client cannot receive a message in chunks".into()),
        answer => Ok(count(answer)),
    });
    counts.sum()
}

struct Session {
    stream: Stream,
    last_id: u64,
    /// The calls of the next request, and the size of their bodies.
    calls: Vec<SessionCall>,
    bytes: usize,
    batch_max: usize,
}

impl Session {
    fn call(&mut self, call: Call, bytes: usize) -> Result<()> {
        self.last_id += 1;
        self.calls.push(SessionCall {
            call_id: self.last_id,
            call: Some(call),
        });
        self.bytes += bytes;
        if self.calls.len() >= self.batch_max || self.bytes >= FRAME_BYTES {
            self.send_calls()?;
        }
        Ok(())
    }

    fn send_calls(&mut self) -> Result<()> {
        if self.calls.is_empty() {
            return Ok(());
        }
        self.bytes = 0;
        let next = Vec::with_capacity(self.calls.len());
        let calls = std::mem::replace(&mut self.calls, next);
        self.stream.send(SessionRequest { calls })
    }

    fn wait(&mut self, mut count: impl FnMut(Answer) -> usize) -> Result<usize> {
        self.send_calls()?;
        (self.stream).wait(|response| count_answers(response, &mut count))
    }

    /// Puts through `handle`, or to `queue` if that is 0.
    fn put(&mut self, handle: u64, queue: String, syncpoint: Bytes, body: &[u8]) -> Result<()> {
        let message = v1::Message {
            descriptor: Some(v1::MessageDescriptor {
                persistence: v1::Persistence::Persistent.into(),
                ..v1::MessageDescriptor::default()
            }),
            data: Bytes::copy_from_slice(body),
        };
        let put = v1::PutCall {
            put: Some(v1::PutRequest {
                queue,
                message: Some(message),
                ..v1::PutRequest::default()
            }),
            syncpoint,
            brief: true,
            handle,
            ..v1::PutCall::default()
        };
        self.call(Call::Put(put), body.len())
    }
}

struct Writer {
    session: Session,
    handle: u64,
    /// Empty if there is a handle.
    queue: String,
}

impl Producer for Writer {
    fn put(&mut self, body: &[u8]) -> Result<()> {
        (self.session).put(self.handle, self.queue.clone(), Bytes::new(), body)
    }

    fn put_to(&mut self, queue: &Queue, body: &[u8]) -> Result<()> {
        self.session.put(0, queue.name.clone(), Bytes::new(), body)
    }

    fn confirmations(&mut self) -> Result<usize> {
        self.session.wait(|answer| match answer {
            Answer::Puts(puts) => puts.message_ids.len() / MESSAGE_ID_BYTES,
            Answer::Put(_) => 1,
            _ => 0,
        })
    }
}

impl Transactions for Writer {
    fn commit(&mut self, bodies: &[&[u8]]) -> Result<()> {
        let unit_of_work_id = Bytes::copy_from_slice(&rand::random::<[u8; 16]>());
        let begin = v1::BeginCall {
            unit_of_work_id: unit_of_work_id.clone(),
        };
        self.session.call(Call::Begin(begin), 0)?;
        for body in bodies {
            (self.session).put(
                self.handle,
                self.queue.clone(),
                unit_of_work_id.clone(),
                body,
            )?;
        }
        (self.session).call(Call::Commit(v1::CommitCall { unit_of_work_id }), 0)?;
        let is_commit = |answer| usize::from(matches!(answer, Answer::Done(_)));
        self.session.wait(is_commit).map(drop)
    }
}

struct Reader {
    session: Session,
    consumer: u64,
    /// The deliveries to acknowledge.
    deliveries: Vec<u64>,
    /// Acknowledgements that are not yet on disk.
    unanswered: usize,
}

impl Consumer for Reader {
    fn receive(&mut self, each: &mut dyn FnMut(&[u8])) -> Result<usize> {
        self.session.stream.poll(POLL, |response| {
            count_answers(response, |answer| match answer {
                Answer::Deliveries(v1::Deliveries { deliveries }) => {
                    for delivery in &deliveries {
                        if let Some(message) = &delivery.message {
                            each(&message.data);
                        }
                        self.deliveries.push(delivery.delivery);
                    }
                    deliveries.len()
                }
                Answer::Done(_) => {
                    self.unanswered -= 1;
                    0
                }
                _ => 0,
            })
        })
    }

    fn acknowledge(&mut self) -> Result<()> {
        if self.deliveries.is_empty() {
            return Ok(());
        }
        let settle = v1::SettleCall {
            consumer: self.consumer,
            credit: self.deliveries.len().try_into()?,
            deliveries: std::mem::take(&mut self.deliveries),
            settlement: v1::Settlement::Commit.into(),
            ..v1::SettleCall::default()
        };
        self.session.call(Call::Settle(settle), 0)?;
        self.unanswered += 1;
        self.session.stream.flush();
        Ok(())
    }

    fn finish(&mut self) -> Result<()> {
        while self.unanswered > 0 {
            let is_done = |answer| usize::from(matches!(answer, Answer::Done(_)));
            self.unanswered -= self.session.wait(is_done)?;
        }
        Ok(())
    }
}
