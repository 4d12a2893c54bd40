//! Counts the allocations of a whole node, from the gRPC listener to the journal, for each pipelined put, and for administration at two sizes.
//!
//! It is a program of its own, whose tests take turns, because the count includes every thread but the client's.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering};

use ferrymq_node::dev::{self, DevOptions};
use ferrymq_proto::admin_v1::{
    ExportDefinitionsRequest, GetStatusRequest, PlanRequest, RunMqscCommandsRequest,
    admin_client::AdminClient, monitor_client::MonitorClient, plans_client::PlansClient,
};
use ferrymq_proto::v1::messaging_client::MessagingClient;
use ferrymq_proto::v1::{self, session_answer::Answer, session_call::Call};
use parking_lot::Mutex;
use tokio::runtime::Builder;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// A put of a message that is cached needs the request, the body and its reference count, up to two context strings and the cached
/// message. The rest is the share of its frame, its batch and the indexes.
const ALLOCATIONS_PER_PUT_MAX: u64 = 7;

const PUTS_PER_FRAME: u64 = 128;

/// For each queue, whose depth is limited to 5,000.
const FRAMES: u64 = 32;

static ALLOCATIONS: AtomicU64 = AtomicU64::new(0);
static NETWORK_ALLOCATIONS: AtomicU64 = AtomicU64::new(0);
static TURN: Mutex<()> = Mutex::new(());

thread_local! {
    static IS_NETWORK: Cell<bool> = const { Cell::new(false) };
    static IS_CLIENT: Cell<bool> = const { Cell::new(false) };
}

/// The system's allocator. A reallocation counts as an allocation.
struct Counting;

#[allow(unsafe_code, reason = "an allocator that passes every call on")]
// SAFETY: every call goes to the system's allocator as it came.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if IS_NETWORK.get() {
            NETWORK_ALLOCATIONS.fetch_add(1, Ordering::Relaxed);
        }
        if !IS_CLIENT.get() {
            ALLOCATIONS.fetch_add(1, Ordering::Relaxed);
        }
        // SAFETY: the caller keeps the contract of `alloc`.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        // SAFETY: the caller keeps the contract of `dealloc`.
        unsafe { System.dealloc(at, layout) }
    }
}

#[global_allocator]
static COUNTING: Counting = Counting;

struct Session {
    frames: mpsc::UnboundedSender<v1::SessionRequest>,
    answers: tonic::Streaming<v1::SessionResponse>,
    last_call: u64,
}

impl Session {
    async fn connect(address: SocketAddr) -> Self {
        let endpoint = tonic::transport::Endpoint::from_shared(format!("http://{address}"));
        let channel = endpoint.expect("a URL").connect().await.expect("connect");
        let (frames, mut sent) = mpsc::unbounded_channel();
        let requests = futures::stream::poll_fn(move |cx| sent.poll_recv(cx));
        let answers = MessagingClient::new(channel).session(requests).await;
        Self {
            frames,
            answers: answers.expect("a session").into_inner(),
            last_call: 0,
        }
    }

    fn send(&mut self, call: &Call, count: u64) {
        let calls = (1..=count).map(|number| v1::SessionCall {
            call_id: self.last_call + number,
            call: Some(call.clone()),
        });
        let calls = calls.collect();
        self.last_call += count;
        let sent = self.frames.send(v1::SessionRequest { calls });
        assert!(sent.is_ok(), "the session has ended");
    }

    async fn receive(&mut self) -> Vec<Answer> {
        let frame = self.answers.message().await.expect("no error");
        let answers = frame.expect("an answer").answers.into_iter();
        answers.filter_map(|answer| answer.answer).collect()
    }

    /// Returns the node's allocations for the puts.
    async fn fill(&mut self, queue: &str) -> u64 {
        let open = v1::OpenCall {
            queue: queue.to_owned(),
            output: true,
            ..v1::OpenCall::default()
        };
        self.send(&Call::Open(open), 1);
        let handle = match &self.receive().await[..] {
            [Answer::Open(opened)] => opened.handle,
            other => panic!("open {queue}: {other:?}"),
        };
        let message = v1::Message {
            descriptor: Some(v1::MessageDescriptor {
                persistence: v1::Persistence::Persistent.into(),
                ..v1::MessageDescriptor::default()
            }),
            data: vec![7; 1024].into(),
        };
        let put = Call::Put(v1::PutCall {
            handle,
            brief: true,
            put: Some(v1::PutRequest {
                message: Some(message),
                ..v1::PutRequest::default()
            }),
            ..v1::PutCall::default()
        });
        let before = ALLOCATIONS.load(Ordering::Relaxed);
        for _ in 0..FRAMES {
            self.send(&put, PUTS_PER_FRAME);
            let mut acknowledged = 0;
            while acknowledged < PUTS_PER_FRAME {
                for answer in self.receive().await {
                    let Answer::Puts(puts) = answer else {
                        panic!("put to {queue}: {answer:?}");
                    };
                    acknowledged += (puts.message_ids.len() / 24) as u64;
                }
            }
        }
        ALLOCATIONS.load(Ordering::Relaxed) - before
    }
}

#[test]
#[allow(clippy::print_stdout, reason = "the figure is shown with --nocapture")]
fn a_pipelined_put_makes_few_allocations() {
    IS_CLIENT.set(true);
    let _turn = TURN.lock();
    let runtime = || Builder::new_current_thread().enable_all().build().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let options = DevOptions {
        data_dir: directory.path().join("data"),
        port: 0,
    };
    let shutdown = CancellationToken::new();
    let (stop, (ready, address)) = (shutdown.clone(), std::sync::mpsc::channel());
    let node = std::thread::spawn(move || {
        let run = dev::run(&options, None, None, stop, move |node| {
            ready.send(node.mq).unwrap()
        });
        runtime().block_on(Box::pin(run)).unwrap();
    });
    let address = address.recv().expect("the node starts");
    let allocations = runtime().block_on(async {
        let mut session = Session::connect(address).await;
        // The first puts size the buffers that are reused.
        session.fill("DEV.QUEUE.1").await;
        session.fill("DEV.QUEUE.2").await + session.fill("DEV.QUEUE.3").await
    });
    shutdown.cancel();
    node.join().unwrap();
    let puts = 2 * FRAMES * PUTS_PER_FRAME;
    println!("{allocations} allocations for {puts} puts");
    assert!((puts..=ALLOCATIONS_PER_PUT_MAX * puts).contains(&allocations));
}

/// The least of several runs, because the node's periodic tasks allocate too.
fn fewest(counter: &AtomicU64, mut operation: impl FnMut()) -> u64 {
    let runs = (0..5).map(|_| {
        let before = counter.load(Ordering::Relaxed);
        operation();
        counter.load(Ordering::Relaxed) - before
    });
    runs.fold(u64::MAX, u64::min)
}

#[test]
fn more_queues_burden_neither_one_display_nor_the_network_thread_of_a_scrape() {
    IS_CLIENT.set(true);
    let _turn = TURN.lock();
    let runtime = || Builder::new_current_thread().enable_all().build().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let mut config = dev::config(&DevOptions {
        data_dir: directory.path().join("data"),
        port: 0,
    });
    config.listen.metrics = Some(config.listen.mq);
    let shutdown = CancellationToken::new();
    let (stop, (ready, addresses)) = (shutdown.clone(), std::sync::mpsc::channel());
    let node = std::thread::spawn(move || {
        IS_NETWORK.set(true);
        let run = ferrymq_node::run(config, None, stop, move |node| {
            ready.send((node.mq, node.metrics)).unwrap()
        });
        runtime().block_on(Box::pin(run)).unwrap();
    });
    let ((mq, metrics), client) = (addresses.recv().expect("the node starts"), runtime());
    let endpoint = tonic::transport::Endpoint::from_shared(format!("http://{mq}")).unwrap();
    let mut admin = AdminClient::new(client.block_on(endpoint.connect()).unwrap());
    let mut mqsc = |commands: Vec<String>| {
        let request = RunMqscCommandsRequest {
            queue_manager: String::new(),
            commands,
        };
        let response = client.block_on(admin.run_mqsc_commands(request)).unwrap();
        for answer in response.into_inner().answers {
            assert_eq!(answer.completion_code, 0, "{:?}", answer.lines);
        }
    };
    let scrape = || {
        let mut stream = TcpStream::connect(metrics.unwrap()).unwrap();
        stream
            .write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
            .unwrap();
        let mut text = String::new();
        stream.read_to_string(&mut text).unwrap();
        assert!(text.contains(r#"queue="Q0""#), "{text}");
    };
    let [few, many] = [0..25, 25..250].map(|numbers| {
        mqsc(
            numbers
                .clone()
                .map(|n| format!("DEFINE QLOCAL(Q{n})"))
                .collect(),
        );
        // Each has a dynamic queue.
        mqsc(
            numbers
                .map(|n| format!("DEFINE SUB(S{n}) TOPICSTR('t') DESTCLAS(MANAGED)"))
                .collect(),
        );
        let display = || mqsc(vec!["DISPLAY QLOCAL(Q0) CURDEPTH".to_owned()]);
        [
            fewest(&ALLOCATIONS, display),
            fewest(&NETWORK_ALLOCATIONS, scrape),
        ]
    });
    drop(client);
    shutdown.cancel();
    node.join().unwrap();
    let is_flat = |(few, many): (u64, u64)| 2 * many <= 3 * few;
    assert!(
        few.into_iter().zip(many).all(is_flat),
        "{few:?} became {many:?}"
    );
}

/// Each team has a queue, its backout queue, a generic record and a subscription.
fn teams(numbers: std::ops::Range<u64>) -> Vec<String> {
    let of_team = |n| {
        [
            format!("DEFINE QLOCAL(APP{n}.IN.BACKOUT)"),
            format!("DEFINE QLOCAL(APP{n}.IN) BOQNAME(APP{n}.IN.BACKOUT)"),
            format!(
                "SET AUTHREC PROFILE('APP{n}.**') OBJTYPE(QUEUE) GROUP('team{n}') AUTHADD(PUT,GET)"
            ),
            format!("DEFINE SUB(S{n}) TOPICSTR('t/{n}') DEST(APP{n}.IN)"),
        ]
    };
    numbers.flat_map(of_team).collect()
}

#[test]
fn planning_a_file_allocates_as_much_for_each_team_with_ten_times_the_teams() {
    let _turn = TURN.lock();
    let [few, many] = [10, 100].map(|count| {
        let script = ferrymq_scripts::read_script(&teams(0..count).join("\n"));
        let empty = ferrymq_scripts::Rehearsal::new();
        let plan = || {
            let proposal = ferrymq_scripts::propose(&empty, &script, false);
            // The first record also changes AUTHREC of the queue manager.
            assert_eq!(proposal.changes.len(), script.len() + 1);
        };
        fewest(&ALLOCATIONS, plan) / count
    });
    assert!(2 * many <= 3 * few, "{few} became {many}");
}

#[test]
fn a_command_on_one_object_allocates_as_much_among_ten_times_the_objects() {
    IS_CLIENT.set(true);
    let _turn = TURN.lock();
    let runtime = || Builder::new_current_thread().enable_all().build().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let options = DevOptions {
        data_dir: directory.path().join("data"),
        port: 0,
    };
    let shutdown = CancellationToken::new();
    let (stop, (ready, address)) = (shutdown.clone(), std::sync::mpsc::channel());
    let node = std::thread::spawn(move || {
        let run = dev::run(&options, None, None, stop, move |node| {
            ready.send(node.mq).unwrap()
        });
        runtime().block_on(Box::pin(run)).unwrap();
    });
    let (mq, client) = (address.recv().expect("the node starts"), runtime());
    let endpoint = tonic::transport::Endpoint::from_shared(format!("http://{mq}")).unwrap();
    let channel = client.block_on(endpoint.connect()).unwrap();
    let mqsc = |commands: Vec<String>| {
        let request = RunMqscCommandsRequest {
            queue_manager: String::new(),
            commands,
        };
        let response =
            client.block_on(AdminClient::new(channel.clone()).run_mqsc_commands(request));
        for answer in response.unwrap().into_inner().answers {
            assert_eq!(answer.completion_code, 0, "{:?}", answer.lines);
        }
    };
    let [few, many] = [0..50, 50..500].map(|numbers| {
        teams(numbers).chunks(100).for_each(|it| mqsc(it.to_vec()));
        let deletion = || {
            ["DEFINE QLOCAL(ONE)", "DELETE QLOCAL(ONE)"]
                .into_iter()
                .for_each(|it| mqsc(vec![it.to_owned()]))
        };
        let subscription = || {
            mqsc(vec![format!(
                "DEFINE SUB(N{}) TOPICSTR('n') DEST(APP0.IN)",
                ALLOCATIONS.load(Ordering::Relaxed)
            )])
        };
        let page = || {
            let request = GetStatusRequest {
                queue_limit: 5,
                ..GetStatusRequest::default()
            };
            let status = client.block_on(MonitorClient::new(channel.clone()).get_status(request));
            assert_eq!(status.unwrap().into_inner().queues.len(), 5);
        };
        // The calls of `config apply` for one new queue. The command's own work follows the length of the export.
        let apply = || {
            let commands = vec![format!(
                "DEFINE QLOCAL(N{}) BOQNAME(APP0.IN)",
                ALLOCATIONS.load(Ordering::Relaxed)
            )];
            let export = ExportDefinitionsRequest {
                for_commands: commands.clone(),
                ..ExportDefinitionsRequest::default()
            };
            let plan = PlanRequest {
                commands,
                total: 1,
                ..PlanRequest::default()
            };
            client.block_on(async {
                let parts = AdminClient::new(channel.clone())
                    .export_definitions(export)
                    .await;
                let mut parts = parts.unwrap().into_inner();
                while let Some(part) = parts.message().await.unwrap() {
                    assert!(!part.lines.iter().any(|it| it.contains("APP1")));
                }
                let applied = PlansClient::new(channel.clone())
                    .apply_plan(futures::stream::iter([plan]))
                    .await;
                assert_eq!(applied.unwrap().into_inner().refusals, []);
            });
        };
        [
            fewest(&ALLOCATIONS, apply),
            fewest(&ALLOCATIONS, deletion),
            fewest(&ALLOCATIONS, subscription),
            fewest(&ALLOCATIONS, page),
        ]
    });
    drop((channel, client));
    shutdown.cancel();
    node.join().unwrap();
    // A change copies a node of each tree of definitions, and those nodes are not yet full at the smaller size.
    let is_flat = |(few, many): (u64, u64)| many <= 2 * few;
    assert!(
        few.into_iter().zip(many).all(is_flat),
        "{few:?} became {many:?}"
    );
}
