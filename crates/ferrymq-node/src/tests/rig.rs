//! A node without listeners, and the smallest possible listener.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use bytes::Bytes;
use ferrymq_admin::commands::{self, CommandServer};
use ferrymq_cluster::node::Node;
use ferrymq_engine::{Context, Get, Got, InputUse, Object, ObjectName, Put, PutOptions, Source};
use ferrymq_messaging::application::{
    Answer, AnswerSource, Applications, Call, CallSink, Caller, ConsumeCall, End, Found,
    OptionNames, PutCall, ReadCall, SessionOptions, Wait,
};
use ferrymq_proto::status::CallError;
use ferrymq_runtime::connections::Connections;
use ferrymq_runtime::engine_thread::handle::QueueManagerHandle;
use ferrymq_runtime::network::Network;
use ferrymq_runtime::security::{self, Arrival};
use ferrymq_transport::PeerInfo;
use ferrymq_types::{MessageDescriptor, Persistence, QueueName, UnitOfWorkId};
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;

use crate::{dev, run};

/// Only a failing test waits this long.
pub(super) const PATIENCE: Duration = Duration::from_secs(120);

/// The channels ALICE and BOB run as these users. Both may use Q; only alice may use PRIVATE.
const OBJECTS: &str = "\
DEFINE QLOCAL(Q) BOTHRESH(2) BOQNAME(FAILED)
DEFINE QLOCAL(FAILED)
DEFINE QLOCAL(PRIVATE)
DEFINE CHANNEL(ALICE) CHLTYPE(SVRCONN) MCAUSER('alice')
DEFINE CHANNEL(BOB) CHLTYPE(SVRCONN) MCAUSER('bob') MAXMSGL(10) MAXINST(2)
DEFINE CHANNEL(EVE) CHLTYPE(SVRCONN) MCAUSER('eve')
ALTER QMGR AUTHREC(ENABLED)
SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('alice','bob') AUTHADD(CONNECT)
SET AUTHREC OBJTYPE(QUEUE) PROFILE('**') PRINCIPAL('alice') AUTHADD(PUT,GET,BROWSE)
SET AUTHREC OBJTYPE(QUEUE) PROFILE(SYSTEM.DEFAULT.MODEL.QUEUE) PRINCIPAL('bob') AUTHADD(INQ,DSP)
SET AUTHREC OBJTYPE(QUEUE) PROFILE(Q) PRINCIPAL('bob') AUTHADD(PUT,GET)";

pub(super) const MEMBERS: [&str; 3] = ["QM1", "QM2", "QM3"];

pub(super) struct Rig {
    node: Arc<Node>,
    server: Arc<CommandServer>,
    applications: Applications,
    last_port: AtomicU16,
    _directory: TempDir,
}

impl Rig {
    pub(super) async fn start() -> Self {
        Self::start_with(&[dev::QUEUE_MANAGER]).await
    }

    /// The [`MEMBERS`] of the uniform cluster G, which have run `script`.
    pub(super) async fn uniform(script: &str) -> Self {
        let rig = Self::start_with(&MEMBERS).await;
        let members = rig.node.queue_managers().all_local();
        let joins = members.iter().map(|local| (local, "ALTER QMGR UNICLUS(G)"));
        for (local, command) in joins.chain(script.lines().map(|line| (&members[0], line))) {
            let answer = Box::pin(commands::run(
                &rig.server,
                local,
                command,
                "rig",
                None,
                Some(u64::MAX),
            ))
            .await;
            assert!(answer.is_done(), "{command}: {:?}", answer.lines);
        }
        rig
    }

    async fn start_with(names: &[&str]) -> Self {
        let directory = TempDir::new().unwrap();
        let data_dir = directory.path().to_owned();
        let mut config = dev::config(&dev::DevOptions { data_dir, port: 0 });
        config.node.qmgrs = names.iter().map(ToString::to_string).collect();
        let connections = Connections::new(None, config.limits.clone());
        let network = Arc::new(Network::new(&config.cluster, connections.clone()).unwrap());
        let shutdown = CancellationToken::new();
        let assembled = run::assemble(config, None, network, connections, &shutdown);
        let (node, server) = assembled.await.unwrap();
        node.start_queue_managers().await.unwrap();
        commands::run_once(&server, OBJECTS).await.unwrap();
        Self {
            applications: Applications::new(
                server.security().clone(),
                node.replication().clone(),
                &OptionNames::PLAIN,
            ),
            node,
            server,
            last_port: AtomicU16::new(0),
            _directory: directory,
        }
    }

    pub(super) async fn stop(self) {
        self.node.stop().await;
    }

    pub(super) async fn connect(&self, channel: &str) -> Result<Caller, CallError> {
        self.connect_to("", channel).await
    }

    pub(super) async fn connect_to(&self, name: &str, channel: &str) -> Result<Caller, CallError> {
        // Each is a connection of its own.
        let port = self.last_port.fetch_add(1, Ordering::Relaxed) + 1;
        let address = ([127, 0, 0, 1], port).into();
        let mut peer = PeerInfo::new(address, None, CancellationToken::new());
        peer.is_own_user = true;
        let call = security::Call::authenticate(
            self.server.security(),
            &peer,
            security::Interface::Grpc,
            None,
        )
        .await?;
        let arrival = Arrival {
            call: &Arc::new(call),
            peer: Some(&peer),
            os_user: None,
            channel: Some(channel),
            application: "rig",
        };
        let admitted = self.applications.admit(name, arrival)?;
        self.applications.connect(admitted).await
    }

    pub(super) async fn session(&self, channel: &str, strict_commit: bool) -> Session {
        let options = SessionOptions {
            strict_commit,
            ..SessionOptions::default()
        };
        self.session_with(channel, options).await
    }

    pub(super) async fn session_with(&self, channel: &str, options: SessionOptions) -> Session {
        Self::session_of(self.connect(channel).await.unwrap(), options).await
    }

    pub(super) async fn session_on(&self, member: &str, channel: &str) -> Session {
        let caller = self.connect_to(member, channel).await.unwrap();
        Self::session_of(caller, SessionOptions::default()).await
    }

    async fn session_of(caller: Caller, options: SessionOptions) -> Session {
        let (sink, source) = caller.into_session(options).await;
        Session {
            sink,
            source,
            next_id: 1,
            answers: BTreeMap::new(),
        }
    }

    /// Removes the messages of a queue, and returns their data.
    pub(super) async fn drain(&self, queue: &str) -> Vec<Bytes> {
        let (caller, mut all) = (self.connect("ALICE").await.unwrap(), Vec::new());
        while let Some(Found::Message(shown)) = caller.get(get(queue), || false).await.unwrap() {
            all.push(shown.got.message.data());
        }
        all
    }

    /// Waits for the next message of a queue, and removes it.
    pub(super) async fn take(&self, queue: &str) -> Got {
        let mut call = get(queue);
        call.wait = Wait::For(PATIENCE);
        match self
            .connect("ALICE")
            .await
            .unwrap()
            .get(call, || false)
            .await
        {
            Ok(Some(Found::Message(shown))) => shown.got,
            other => panic!("no message on {queue}: {other:?}"),
        }
    }

    pub(super) const fn server(&self) -> &Arc<CommandServer> {
        &self.server
    }

    pub(super) fn queue_manager(&self) -> QueueManagerHandle {
        self.node.replication().queue_manager("").unwrap()
    }

    pub(super) async fn stop_sessions(&self) {
        let handle = self.queue_manager();
        for status in handle.sessions().all() {
            assert!(handle.sessions().stop(status.id).await);
        }
    }
}

pub(super) struct Session {
    sink: CallSink,
    source: AnswerSource,
    next_id: u64,
    answers: BTreeMap<u64, Vec<Answer>>,
}

impl Session {
    pub(super) fn caller(&self) -> &Caller {
        self.sink.caller()
    }

    /// Sends one frame, and returns the number of its first call.
    pub(super) async fn send(&mut self, calls: Vec<Call>) -> u64 {
        let first = self.next_id;
        self.next_id += calls.len() as u64;
        self.send_numbered((first..).zip(calls).collect()).await;
        first
    }

    pub(super) async fn send_numbered(&mut self, calls: Vec<(u64, Call)>) {
        self.sink.submit(calls.into_iter()).await.unwrap();
    }

    pub(super) async fn next(&mut self, id: u64) -> Result<Answer, End> {
        while self.answers.get(&id).is_none_or(Vec::is_empty) {
            let ready = tokio::time::timeout(PATIENCE, poll_fn(|cx| self.source.poll_ready(cx)));
            ready.await.expect("an answer")?;
            self.source.take(|_, id, answer| {
                self.answers.entry(id).or_default().push(answer);
                true
            });
        }
        Ok(self.answers.get_mut(&id).unwrap().remove(0))
    }

    /// The reason code of the next answer to a call; 0 unless it failed.
    pub(super) async fn reason(&mut self, id: u64) -> u32 {
        match self.next(id).await.unwrap() {
            Answer::Failed(error) => error.reason.get(),
            _ => 0,
        }
    }

    pub(super) async fn call(&mut self, call: Call) -> u32 {
        let id = self.send(vec![call]).await;
        self.reason(id).await
    }

    pub(super) async fn deliveries(&mut self, consumer: u64, count: usize) -> Vec<Got> {
        let mut all = Vec::new();
        while all.len() < count {
            match self.next(consumer).await {
                Ok(Answer::Deliveries(some)) => all.extend(some),
                other => panic!("no delivery: {other:?}"),
            }
        }
        assert_eq!(all.len(), count);
        all
    }
}

pub(super) fn name(queue: &str) -> ObjectName {
    ObjectName::parse(queue, "").unwrap()
}

pub(super) fn unit(number: u8) -> UnitOfWorkId {
    UnitOfWorkId::new([number; UnitOfWorkId::LENGTH])
}

pub(super) fn put(queue: &str, data: &str) -> PutCall {
    PutCall {
        put: Box::new(Put {
            object: Object::Named(name(queue)),
            descriptor: MessageDescriptor::default(),
            priority: None,
            persistence: Some(Persistence::Persistent),
            header: Bytes::new(),
            body: data.to_owned().into(),
            context: Context::Default,
            options: PutOptions::default(),
            syncpoint: None,
            logical_order: false,
            token: None,
        }),
        expiry: None,
        delay: Duration::ZERO,
        brief: false,
        is_user_id_checked: false,
        repeat_age: None,
    }
}

pub(super) fn read<R>(request: R) -> ReadCall<R> {
    ReadCall {
        request,
        selector: String::new(),
        wait: Wait::For(Duration::ZERO),
        token: Bytes::new(),
        convert: None,
        data_max: None,
    }
}

pub(super) fn get(queue: &str) -> ReadCall<Get> {
    read(Get::of(Source::Queue(QueueName::new(queue).unwrap())))
}

pub(super) fn consume(queue: &str, credit: u32) -> Call {
    Call::Consume(ConsumeCall {
        get: get(queue),
        input: InputUse::Shared,
        settles: true,
        tells_shown: true,
        fetches: false,
        is_jms: false,
        shares_keys_with: None,
        credit,
    })
}
