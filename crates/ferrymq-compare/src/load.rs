//! The loads. Every producer and consumer has its own thread and connection, and every message is persistent.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::sync::{Barrier, LazyLock};
use std::thread;
use std::time::{Duration, Instant};

use ferrymq_launcher::{float, in_parallel};

use crate::clients::{Broker, Consumer, Producer, Queue, Way};
use crate::results::{Figure, Figures};
use crate::system::CpuTimes;
use crate::{PATIENCE, Result};

pub(crate) const MESSAGE_BYTES: usize = 1024;

/// What the clients do.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Load {
    /// Producers fill one queue, each with `window` unconfirmed puts.
    Put {
        producers: usize,
        window: usize,
        way: Way,
        bytes: usize,
    },
    /// Pairs of a producer and a consumer, each on its own queue, which holds four windows at most.
    PutWithGet {
        pairs: usize,
        window: usize,
        bytes: usize,
    },
    /// One producer waits for each commit.
    Commit { puts: usize },
    /// Each client waits for its reply. One responder answers all waiting requests together.
    RequestReply { clients: usize },
}

/// The clients stop starting new work at whichever limit comes first.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limit {
    pub(crate) time: Duration,
    pub(crate) messages: usize,
}

impl Load {
    pub(crate) const LARGE: Self = Self::PutWithGet {
        pairs: 1,
        window: 16,
        bytes: 64 * 1024,
    };

    pub(crate) const fn put(producers: usize, window: usize) -> Self {
        Self::put_by(Way::Direct, producers, window)
    }

    pub(crate) const fn put_by(way: Way, producers: usize, window: usize) -> Self {
        Self::Put {
            producers,
            window,
            way,
            bytes: MESSAGE_BYTES,
        }
    }

    pub(crate) const fn put_with_get(pairs: usize, window: usize) -> Self {
        Self::PutWithGet {
            pairs,
            window,
            bytes: MESSAGE_BYTES,
        }
    }

    /// How many KiB it adds to a backlog for each round trip to the server.
    pub(crate) fn backlog_step(self) -> usize {
        match self {
            Self::Put {
                producers,
                window,
                bytes,
                ..
            } => producers * window * (bytes / MESSAGE_BYTES),
            Self::Commit { puts } => puts,
            Self::PutWithGet { .. } | Self::RequestReply { .. } => 0,
        }
    }

    /// Creates new queues for one run.
    pub(crate) fn create_queues(self, broker: &mut dyn Broker) -> Result<Vec<Queue>> {
        let queues = Queue::new_set(match self {
            Self::Put { .. } | Self::Commit { .. } => 1,
            Self::PutWithGet { pairs, .. } => pairs,
            Self::RequestReply { clients } => clients + 1,
        });
        broker.create(&queues)?;
        Ok(queues)
    }

    /// Connects the clients and runs them. `processes` are those of the server.
    pub(crate) fn run(
        self,
        broker: &dyn Broker,
        processes: &[u32],
        queues: &[Queue],
        limit: Limit,
    ) -> Result<Figures> {
        let flows: Vec<Flow> = queues.iter().map(|_| Flow::default()).collect();
        let clients_done = AtomicUsize::new(0);
        let mut tasks: Vec<Task<'_>> = Vec::new();
        match self {
            Self::Put {
                producers,
                window,
                way,
                bytes,
            } => {
                for number in 0..producers {
                    let mut producer = broker.producer_by(way, &queues[0])?;
                    let share = (limit.messages / (bytes / MESSAGE_BYTES) + number) / producers;
                    tasks.push(Box::new(move |run| {
                        put(run, &mut *producer, window, share, bytes)
                    }));
                }
            }
            Self::PutWithGet { window, bytes, .. } => {
                for (queue, flow) in queues.iter().zip(&flows) {
                    let mut consumer = broker.consumer(queue, 512)?;
                    let mut producer = broker.producer(queue)?;
                    tasks.push(Box::new(move |run| flow.consume(run, &mut *consumer)));
                    tasks.push(Box::new(move |run| {
                        flow.produce(run, &mut *producer, window, bytes)
                    }));
                }
            }
            Self::Commit { puts } => {
                let mut transactions = broker.transactions(&queues[0])?;
                tasks.push(Box::new(move |run| {
                    let mut bodies = bodies(MESSAGE_BYTES);
                    let mut committed = 0;
                    while run.continues(committed) {
                        transactions.commit(&bodies.by_ref().take(puts).collect::<Vec<_>>())?;
                        committed += puts;
                    }
                    Ok(Done::now(committed))
                }));
            }
            Self::RequestReply { clients } => {
                let (requests, replies, done) = (&queues[0], &queues[1..], &clients_done);
                let mut consumer = broker.consumer(requests, 256)?;
                let mut producer = broker.producer(requests)?;
                tasks.push(Box::new(move |run| {
                    while done.load(SeqCst) < clients && !run.has_failed() {
                        respond(&mut *consumer, &mut *producer, replies)?;
                    }
                    consumer.finish().map(|()| None)
                }));
                for (number, queue) in replies.iter().enumerate() {
                    let mut consumer = broker.consumer(queue, 16)?;
                    let mut producer = broker.producer(requests)?;
                    tasks.push(Box::new(move |run| {
                        let outcome = request(run, &mut *producer, &mut *consumer, number);
                        done.fetch_add(1, SeqCst);
                        outcome
                    }));
                }
            }
        }
        run_together(processes, limit, tasks)
    }
}

/// Random bodies that differ from their neighbours, so that no store can compress them.
fn bodies(bytes: usize) -> impl Iterator<Item = &'static [u8]> {
    const COUNT: usize = 256;
    POOL.chunks_exact(bytes).take(COUNT).cycle()
}

static POOL: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let mut pool = vec![0; 4 << 20];
    rand::fill(pool.as_mut_slice());
    pool
});

/// A client's thread. It returns `None` if others count its messages.
type Task<'a> = Box<dyn FnOnce(&Run) -> Result<Option<Done>> + Send + 'a>;

/// The messages of one client, and when the last of them was complete.
struct Done {
    messages: usize,
    at: Instant,
}

impl Done {
    fn now(messages: usize) -> Option<Self> {
        let at = Instant::now();
        (messages > 0).then_some(Self { messages, at })
    }
}

/// What the tasks of a run share.
struct Run {
    start: Instant,
    limit: Limit,
    failed: AtomicBool,
}

impl Run {
    fn has_failed(&self) -> bool {
        self.failed.load(SeqCst)
    }

    fn continues(&self, messages: usize) -> bool {
        messages < self.limit.messages
            && self.start.elapsed() < self.limit.time
            && !self.has_failed()
    }
}

fn run_together(processes: &[u32], limit: Limit, tasks: Vec<Task<'_>>) -> Result<Figures> {
    LazyLock::force(&POOL);
    let before = CpuTimes::now(processes, std::process::id())?;
    let barrier = Barrier::new(tasks.len());
    let run = &Run {
        start: Instant::now(),
        limit,
        failed: AtomicBool::new(false),
    };
    let outcomes = in_parallel(tasks, |task| {
        barrier.wait();
        task(run).inspect_err(|_| run.failed.store(true, SeqCst))
    });
    let (mut messages, mut end) = (0, run.start);
    for outcome in outcomes {
        if let Some(done) = outcome? {
            messages += done.messages;
            end = end.max(done.at);
        }
    }
    if messages == 0 {
        return Err("no message passed; raise --seconds".into());
    }
    let after = CpuTimes::now(processes, std::process::id())?;
    let mut figures = after.figures(before, float(messages), run.start.elapsed().as_secs_f64());
    // The rate ends with the last message, before the clients have finished.
    figures.insert(
        Figure::Rate,
        float(messages) / (end - run.start).as_secs_f64(),
    );
    Ok(figures)
}

fn put(
    run: &Run,
    producer: &mut dyn Producer,
    window: usize,
    messages: usize,
    bytes: usize,
) -> Result<Option<Done>> {
    let mut bodies = bodies(bytes);
    let (mut sent, mut confirmed) = (0, 0);
    loop {
        if run.continues(sent) {
            let room = (window + confirmed).min(messages) - sent;
            (bodies.by_ref().take(room)).try_for_each(|body| producer.put(body))?;
            sent += room;
        }
        if confirmed == sent {
            return Ok(Done::now(confirmed));
        }
        confirmed += producer.confirmations()?;
    }
}

/// The messages between one producer and one consumer.
#[derive(Default)]
struct Flow {
    sent: AtomicUsize,
    received: AtomicUsize,
    is_complete: AtomicBool,
}

impl Flow {
    fn produce(
        &self,
        run: &Run,
        producer: &mut dyn Producer,
        window: usize,
        bytes: usize,
    ) -> Result<Option<Done>> {
        let mut bodies = bodies(bytes);
        let (mut sent, mut confirmed) = (0, 0);
        while run.continues(sent) {
            let room = (confirmed + window).min(self.received.load(SeqCst) + 4 * window) - sent;
            sent += room;
            self.sent.store(sent, SeqCst);
            (bodies.by_ref().take(room)).try_for_each(|body| producer.put(body))?;
            if confirmed < sent {
                confirmed += producer.confirmations()?;
            } else {
                thread::sleep(Duration::from_micros(50));
            }
        }
        self.is_complete.store(true, SeqCst);
        while confirmed < sent {
            confirmed += producer.confirmations()?;
        }
        Ok(None)
    }

    fn consume(&self, run: &Run, consumer: &mut dyn Consumer) -> Result<Option<Done>> {
        let (mut messages, mut at) = (0, Instant::now());
        while !run.has_failed() {
            let is_complete = self.is_complete.load(SeqCst);
            let sent = self.sent.load(SeqCst);
            if messages > sent || at.elapsed() > PATIENCE {
                return Err(format!("{sent} messages were put, but {messages} arrived").into());
            }
            if is_complete && messages == sent {
                break;
            }
            let count = consumer.receive(&mut |_| {})?;
            if count > 0 {
                consumer.acknowledge()?;
                (messages, at) = (messages + count, Instant::now());
                self.received.store(messages, SeqCst);
            }
        }
        consumer.finish()?;
        Ok(Some(Done { messages, at }))
    }
}

/// Waits for at least one message, and returns how many came.
pub(crate) fn receive(consumer: &mut dyn Consumer) -> Result<usize> {
    let start = Instant::now();
    while start.elapsed() < PATIENCE {
        if let count @ 1.. = consumer.receive(&mut |_| {})? {
            return Ok(count);
        }
    }
    Err(format!("no message arrived for {} s", PATIENCE.as_secs()).into())
}

/// The first byte of a request is the number of its client.
fn request(
    run: &Run,
    producer: &mut dyn Producer,
    consumer: &mut dyn Consumer,
    client: usize,
) -> Result<Option<Done>> {
    let mut body = POOL[client * MESSAGE_BYTES..][..MESSAGE_BYTES].to_vec();
    body[0] = client.try_into()?;
    let mut round_trips = 0;
    while run.continues(round_trips) {
        producer.put(&body)?;
        producer.confirmations()?;
        if receive(consumer)? > 1 {
            return Err("a request had several replies".into());
        }
        consumer.acknowledge()?;
        round_trips += 1;
    }
    let done = Done::now(round_trips);
    consumer.finish().map(|()| done)
}

/// Answers the requests that have arrived, and acknowledges them when the replies are on disk.
fn respond(
    consumer: &mut dyn Consumer,
    producer: &mut dyn Producer,
    replies: &[Queue],
) -> Result<()> {
    let mut requests = Vec::new();
    consumer.receive(&mut |body| requests.push(body.to_vec()))?;
    for body in &requests {
        let queue = body.first().and_then(|c| replies.get(usize::from(*c)));
        producer.put_to(queue.ok_or("a request names no client")?, body)?;
    }
    let mut confirmed = 0;
    while confirmed < requests.len() {
        confirmed += producer.confirmations()?;
    }
    consumer.acknowledge()
}
