//! A generated client and a thin wrapper for its sessions.

use std::collections::VecDeque;

use bytes::Bytes;
use ferrymq_client::{CallError, ConnectOptions};
use ferrymq_proto::v1::messaging_client::MessagingClient;
use ferrymq_proto::v1::{self, session_answer::Answer, session_call::Call};
use ferrymq_tests::cluster::{Nodes, PATIENCE};
use ferrymq_tests::traffic::{get_from, put_to};
use ferrymq_tls::ClientTls;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::service::{Interceptor, interceptor::InterceptedService};
use tonic::{Request, Status, Streaming, transport::Channel};

pub(crate) const MIB: usize = 1024 * 1024;
pub(crate) const SVRCONN: &str =
    "DEFINE CHANNEL(APP.SVRCONN) CHLTYPE(SVRCONN) SSLCIPH(ANY_TLS12_OR_HIGHER)";
pub(crate) const CHANNEL: Pair = ("ferrymq-channel", "APP.SVRCONN");
pub(crate) const AGENT: Pair = ("user-agent", "generated");

type Pair = (&'static str, &'static str);
pub(crate) type Stub = MessagingClient<InterceptedService<Channel, Metadata>>;

#[derive(Clone)]
pub(crate) struct Metadata(Vec<Pair>);

impl Interceptor for Metadata {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        for (key, value) in &self.0 {
            request
                .metadata_mut()
                .insert(*key, value.parse().expect("ASCII"));
        }
        Ok(request)
    }
}

pub(crate) async fn channel(options: &ConnectOptions) -> Channel {
    let files = options.tls.as_ref().expect("TLS files");
    let tls = ClientTls::load(files, options.server_rule.clone()).expect("loaded");
    let connection =
        ferrymq_transport::connect(options.server.targets(), Some(&tls), PATIENCE).await;
    connection.expect("connected").channel()
}

pub(crate) async fn stub_with(options: &ConnectOptions, metadata: &[Pair]) -> Stub {
    MessagingClient::with_interceptor(channel(options).await, Metadata(metadata.to_vec()))
}

pub(crate) async fn stub(nodes: &Nodes) -> Stub {
    stub_with(&nodes.application(1), &[CHANNEL, AGENT]).await
}

/// A node with the queues A and B, and more definitions.
pub(crate) async fn node(commands: &[&str]) -> (Nodes, Stub) {
    let mut nodes = Nodes::prepare(1, false).await;
    let stub = start(&mut nodes).await;
    for command in [SVRCONN, "DEFINE QLOCAL(A)", "DEFINE QLOCAL(B)"]
        .iter()
        .chain(commands)
    {
        nodes.define(1, command).await;
    }
    (nodes, stub)
}

pub(crate) async fn start(nodes: &mut Nodes) -> Stub {
    nodes.bring_up(1).await;
    stub(nodes).await
}

/// The reason code of a call; 0 if it succeeded.
pub(crate) fn reason<T>(result: Result<T, Status>) -> u32 {
    result
        .err()
        .map_or(0, |status| CallError::from_status(&status).reason.get())
}

pub(crate) fn data(response: v1::GetResponse) -> Option<Bytes> {
    match response.result? {
        v1::get_response::Result::Message(message) => Some(message.data),
        v1::get_response::Result::None(_) => None,
    }
}

/// The unit-of-work id with this number; 0 is none.
pub(crate) fn id(number: u8) -> Bytes {
    vec![number; 16].into()
}

pub(crate) fn begin(unit: u8) -> Call {
    Call::Begin(v1::BeginCall {
        unit_of_work_id: id(unit),
    })
}

pub(crate) fn commit(unit: u8) -> Call {
    Call::Commit(v1::CommitCall {
        unit_of_work_id: id(unit),
    })
}

pub(crate) fn back(unit: u8) -> Call {
    Call::Back(v1::BackCall {
        unit_of_work_id: id(unit),
        ..Default::default()
    })
}

pub(crate) fn put(queue: &str, unit: u8) -> Call {
    Call::Put(v1::PutCall {
        put: Some(put_to(queue, "x")),
        syncpoint: id(unit),
        ..Default::default()
    })
}

pub(crate) fn get(queue: &str, unit: u8) -> Call {
    Call::Get(v1::GetCall {
        get: Some(get_from(queue)),
        syncpoint: id(unit),
        ..Default::default()
    })
}

pub(crate) fn consume(queue: &str, tells_shown: bool) -> Call {
    Call::Consume(v1::ConsumeCall {
        get: Some(get_from(queue)),
        mode: v1::ConsumeMode::Settle.into(),
        credit: 100,
        tells_shown,
        ..Default::default()
    })
}

/// Calls are numbered from 1.
pub(crate) struct Session {
    calls: mpsc::UnboundedSender<v1::SessionRequest>,
    frames: Streaming<v1::SessionResponse>,
    answers: Vec<v1::SessionAnswer>,
    deliveries: VecDeque<v1::Delivery>,
    last_id: u64,
}

impl Session {
    pub(crate) async fn open(stub: &mut Stub) -> Self {
        let (calls, stream) = mpsc::unbounded_channel();
        let frames = stub
            .session(UnboundedReceiverStream::new(stream))
            .await
            .expect("a session")
            .into_inner();
        Self {
            calls,
            frames,
            answers: Vec::new(),
            deliveries: VecDeque::new(),
            last_id: 0,
        }
    }

    /// Sends one frame and returns the ids of its calls.
    pub(crate) fn send(&mut self, calls: Vec<Call>) -> std::ops::RangeInclusive<u64> {
        let first = self.last_id + 1;
        self.last_id += calls.len() as u64;
        let calls = (first..).zip(calls).map(|(call_id, call)| v1::SessionCall {
            call_id,
            call: Some(call),
        });
        self.calls
            .send(v1::SessionRequest {
                calls: calls.collect(),
            })
            .expect("sent");
        first..=self.last_id
    }

    pub(crate) async fn answer(&mut self, call_id: u64) -> Answer {
        loop {
            if let Some(index) = self.answers.iter().position(|a| a.call_id == call_id) {
                return self.answers.remove(index).answer.expect("an answer");
            }
            let frame = tokio::time::timeout(PATIENCE, self.frames.message())
                .await
                .expect("in time");
            self.answers
                .extend(frame.expect("a frame").expect("not the end").answers);
        }
    }

    pub(crate) async fn call(&mut self, call: Call) -> Answer {
        self.send(vec![call]);
        self.answer(self.last_id).await
    }

    /// Sends one frame and returns the reason code of each call.
    pub(crate) async fn reasons(&mut self, calls: Vec<Call>) -> Vec<u32> {
        let mut reasons = Vec::new();
        for call_id in self.send(calls) {
            reasons.push(match self.answer(call_id).await {
                Answer::Error(error) => error.reason,
                _ => 0,
            });
        }
        reasons
    }

    /// The next delivery of the consumer that was this session's first call.
    pub(crate) async fn delivery(&mut self) -> v1::Delivery {
        if self.deliveries.is_empty() {
            match self.answer(1).await {
                Answer::Deliveries(more) => self.deliveries.extend(more.deliveries),
                other => panic!("{other:?}"),
            }
        }
        self.deliveries.pop_front().expect("a delivery")
    }

    pub(crate) async fn settle(&mut self, delivery: u64, how: v1::Settlement) -> v1::DoneAnswer {
        let settle = v1::SettleCall {
            consumer: 1,
            deliveries: vec![delivery],
            settlement: how.into(),
            credit: 1,
            ..Default::default()
        };
        match self.call(Call::Settle(settle)).await {
            Answer::Done(done) => done,
            other => panic!("{other:?}"),
        }
    }

    /// Ends the calls and reads the answers to their end.
    pub(crate) async fn close(mut self) -> Result<(), Status> {
        drop(self.calls);
        while self.frames.message().await?.is_some() {}
        Ok(())
    }
}
