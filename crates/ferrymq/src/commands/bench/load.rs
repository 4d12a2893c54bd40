//! The tasks of a load: each has a connection of its own.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use ferrymq_client::{
    Answer, Client, ClientError, ConsumeMode, Consumer, Delivered, Session, wire,
};
use ferrymq_launcher::float;
use ferrymq_types::{MessageId, MessageType};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::body::{self, Bodies, Ledger, Others, Run, Seen};
use super::pacer::{Pacer, collect_during};
use super::queues;
use super::report::{Latency, Report, Tally};
use crate::cli::BenchArgs;
use crate::failure::Failure;
use crate::invocation::fresh_unit_of_work_id;

/// Messages of each queue that are checked after the load.
const LEFT_MAX: u32 = 1000;

/// Settlements of a consumer whose answers are not waited for yet.
const SETTLING_MAX: usize = 64;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Workload {
    Put,
    Get,
    PutGet,
    RoundTrip,
}

/// What all tasks of a load know.
#[derive(Debug)]
pub(super) struct Load {
    args: BenchArgs,
    workload: Workload,
    queue_manager: String,
    run: Run,
    /// Messages that are to arrive; not known before all are put.
    expected: AtomicU64,
    /// Messages that were given a key.
    keyed: AtomicU64,
    ledger: Mutex<Ledger>,
    /// When a message arrived last, or the last one was put: nanoseconds since the run began.
    last_sign: AtomicU64,
    /// When a task had its last answer: nanoseconds since the run began.
    finished: AtomicU64,
    /// All have arrived, or no more come.
    over: CancellationToken,
}

/// Puts whose answers are not here yet: one, or a unit of work.
struct Under {
    since: Instant,
    begun: Option<Answer<()>>,
    puts: Vec<Answer<MessageId>>,
    commit: Option<Answer<()>>,
}

impl Under {
    async fn wait(self) -> Outcome {
        let count = self.puts.len() as u64;
        let mut first = None;
        if let Some(begun) = self.begun {
            first = begun.wait().await.err();
        }
        for put in self.puts {
            if let Err(error) = put.wait().await {
                first.get_or_insert(error);
            }
        }
        if let Some(commit) = self.commit
            && let Err(error) = commit.wait().await
        {
            first.get_or_insert(error);
        }
        Outcome(first.map_or_else(|| Ok((count, self.since.elapsed())), Err))
    }
}

/// The number of messages of an [`Under`] and their latency, or its first error.
struct Outcome(Result<(u64, Duration), ClientError>);

impl Outcome {
    fn count(self, tally: &mut Tally) -> Result<(), ClientError> {
        match self.0 {
            Ok((messages, latency)) => {
                tally.messages += messages;
                tally.took(latency);
                Ok(())
            }
            Err(error) => {
                tally.failed(&error);
                match error {
                    // Said by the queue manager of these messages; others may be taken.
                    ClientError::Refused(_) => Ok(()),
                    error => Err(error),
                }
            }
        }
    }
}

impl Load {
    /// Starts the clock.
    pub(super) fn begin(
        args: BenchArgs,
        workload: Workload,
        queue_manager: String,
    ) -> Result<Arc<Self>, Failure> {
        let expected = match workload {
            Workload::Get => args.messages.saturating_mul(u64::from(args.clients)),
            _ => u64::MAX,
        };
        Ok(Arc::new(Self {
            args,
            workload,
            queue_manager,
            run: Run::begin()?,
            expected: AtomicU64::new(expected),
            keyed: AtomicU64::new(0),
            ledger: Mutex::default(),
            last_sign: AtomicU64::new(0),
            finished: AtomicU64::new(0),
            over: CancellationToken::new(),
        }))
    }

    /// Runs a task on each connection: first the producers or requesters, then the consumers or responders.
    pub(super) async fn run(self: &Arc<Self>, clients: Vec<Client>) -> Result<Tally, Failure> {
        let (mut producers, mut consumers) = (JoinSet::new(), JoinSet::new());
        let is_round_trip = self.workload == Workload::RoundTrip;
        let mut clients = clients.into_iter();
        if self.workload != Workload::Get {
            for (index, client) in (0..self.args.clients).zip(&mut clients) {
                let load = self.clone();
                match is_round_trip {
                    true => producers.spawn(async move { load.request(client, index).await }),
                    false => producers.spawn(async move { load.produce(client, index).await }),
                };
            }
        }
        for (index, client) in (0..).zip(clients) {
            let load = self.clone();
            match is_round_trip {
                true => consumers.spawn(async move { load.respond(client, index).await }),
                false => consumers.spawn(async move { load.consume(client, index).await }),
            };
        }
        let produced = sum(producers).await?;
        if self.workload != Workload::Get {
            self.expected.store(produced.sent, Ordering::Release);
        }
        self.enter(&[]);
        if is_round_trip {
            // Every request has had its reply, or will have none.
            self.over.cancel();
        }
        let mut consumed = tokio::select! {
            consumed = sum(consumers) => consumed?,
            never = self.end_when_idle() => never,
        };
        Ok(match self.workload {
            Workload::Put | Workload::RoundTrip => produced,
            // A message counts when it has arrived.
            Workload::Get | Workload::PutGet => {
                consumed.add_errors(&produced);
                consumed
            }
        })
    }

    /// Enters the messages that are left on the queues into the ledger: duplicates, and those that were never delivered.
    pub(super) async fn check_queues(&self, client: &Client) -> Result<(), Failure> {
        let others = match self.workload {
            Workload::Put | Workload::Get => Others::MayBeThere,
            Workload::PutGet | Workload::RoundTrip => Others::AreWrong,
        };
        for queue in queues::names(&self.args, self.workload == Workload::RoundTrip) {
            for message in queues::browse(client, &self.queue_manager, &queue, LEFT_MAX).await? {
                self.ledger
                    .lock()
                    .find_left(self.read(&message.data), others);
            }
        }
        Ok(())
    }

    /// `cpu` is the time that this process spent on the load, in seconds.
    pub(super) fn report(&self, tally: Tally, cpu: f64) -> Report {
        let (args, ledger, messages) = (&self.args, self.ledger.lock(), float(tally.messages));
        let seconds = Duration::from_nanos(self.finished.load(Ordering::Acquire)).as_secs_f64();
        let expected = (self.workload != Workload::Put).then(|| self.expected());
        Report {
            workload: format!("{:?}", self.workload).to_lowercase(),
            clients: args.clients,
            queues: args.queues,
            size: args.size,
            window: args.window,
            persistent: !args.nonpersistent,
            syncpoint: args.syncpoint.unwrap_or(0),
            messages: tally.messages,
            seconds,
            rate: messages / seconds,
            megabytes_per_second: messages * float(args.size) / seconds / 1e6,
            cpu_us_per_message: cpu / messages.max(1.0) * 1e6,
            latency_us: Latency::of(&tally),
            missing: expected.unwrap_or(0).saturating_sub(ledger.arrived()),
            verified: expected.filter(|_| args.verify).map(|n| ledger.verdict(n)),
            errors: tally.errors,
            first_error: tally.first_error,
        }
    }

    fn expected(&self) -> u64 {
        self.expected.load(Ordering::Acquire)
    }

    fn finish(&self) {
        self.finished
            .fetch_max(self.run.nanoseconds(), Ordering::AcqRel);
    }

    /// Ends the load when nothing arrives any more; a message that was lost would be waited for without end.
    async fn end_when_idle(&self) -> ! {
        loop {
            let last = Duration::from_nanos(self.last_sign.load(Ordering::Acquire));
            let end = last.saturating_add(self.args.idle);
            let left = end.saturating_sub(self.run.began.elapsed());
            if left.is_zero() {
                self.over.cancel();
                std::future::pending::<!>().await
            }
            tokio::time::sleep(left).await;
        }
    }

    /// Enters the messages that arrived together, and ends the load after the last.
    fn enter(&self, arrivals: &[Option<Seen>]) {
        let mut ledger = self.ledger.lock();
        for arrival in arrivals {
            ledger.enter(*arrival);
        }
        self.last_sign
            .fetch_max(self.run.nanoseconds(), Ordering::AcqRel);
        if ledger.arrived() >= self.expected() {
            self.over.cancel();
        }
    }

    fn read(&self, body: &[u8]) -> Option<Seen> {
        body::read(body, self.run, self.args.verify)
    }

    /// Runs with different `--keys` share no key.
    fn next_key(&self) -> Option<wire::Property> {
        let keys = u64::from(self.args.keys?);
        let number = self.keyed.fetch_add(1, Ordering::Relaxed) % keys;
        Some(wire::Property {
            name: "JMSXGroupID".to_owned(),
            value: Some(wire::property::Value::String(format!("{number}/{keys}"))),
        })
    }

    fn put_of(&self, queue: &str, data: Bytes) -> wire::PutRequest {
        let persistence = if self.args.nonpersistent {
            wire::Persistence::NonPersistent
        } else {
            wire::Persistence::Persistent
        };
        let descriptor = wire::MessageDescriptor {
            persistence: persistence.into(),
            properties: self.next_key().into_iter().collect(),
            ..wire::MessageDescriptor::default()
        };
        wire::PutRequest {
            queue_manager: self.queue_manager.clone(),
            queue: queue.to_owned(),
            message: Some(wire::Message {
                descriptor: Some(descriptor),
                data,
            }),
            ..wire::PutRequest::default()
        }
    }

    fn pacer(&self, index: u32) -> Option<Pacer> {
        Pacer::for_client(&self.args, index, self.run.began)
    }

    fn is_over(&self, put: u64) -> bool {
        match self.args.duration {
            Some(duration) => self.run.began.elapsed() >= duration,
            None => put >= self.args.messages,
        }
    }

    /// Puts messages, as many under way as the window allows.
    async fn produce(&self, client: Client, index: u32) -> Result<Tally, Failure> {
        let session = client.session().await?;
        let queue = queues::name(&self.args, index);
        let mut bodies = Bodies::new(self.run, index, self.args.size);
        let mut tally = Tally::default();
        let mut under_way: VecDeque<BoxFuture<'_, Outcome>> = VecDeque::new();
        let each = self.args.syncpoint.unwrap_or(1);
        let window = (self.args.window / each).max(1) as usize;
        let mut pacer = self.pacer(index);
        let mut put: u64 = 0;
        while !self.is_over(put) {
            if under_way.len() >= window
                && let Some(oldest) = under_way.pop_front()
            {
                oldest.await.count(&mut tally)?;
            }
            let since = match &mut pacer {
                Some(pacer) => {
                    let count = |outcome: Outcome| outcome.count(&mut tally);
                    collect_during(pacer.next(each), &mut under_way, count).await?
                }
                None => Instant::now(),
            };
            let unit = self.send_unit(&session, &queue, &mut bodies, since).await?;
            put = put.saturating_add(each.into());
            under_way.push_back(Box::pin(unit.wait()));
        }
        for unit in under_way {
            unit.await.count(&mut tally)?;
        }
        self.finish();
        session.close().await?;
        tally.sent = tally.messages;
        Ok(tally)
    }

    async fn send_unit(
        &self,
        session: &Session,
        queue: &str,
        bodies: &mut Bodies,
        since: Instant,
    ) -> Result<Under, Failure> {
        let Some(count) = self.args.syncpoint else {
            let put = self.put_of(queue, bodies.next());
            return Ok(Under {
                since,
                begun: None,
                puts: vec![session.send_put_brief(put, None).await?],
                commit: None,
            });
        };
        let id = fresh_unit_of_work_id()?;
        let begun = session.send_begin(id).await?;
        let mut puts = Vec::with_capacity(count as usize);
        for _ in 0..count {
            let put = self.put_of(queue, bodies.next());
            puts.push(session.send_put_brief(put, Some(id)).await?);
        }
        Ok(Under {
            since,
            begun: Some(begun),
            puts,
            commit: Some(session.send_commit(id).await?),
        })
    }

    /// Gets messages until all have arrived or no more come, and settles what came together.
    async fn consume(&self, client: Client, index: u32) -> Result<Tally, Failure> {
        let session = client.session().await?;
        let mut consumer = self
            .consumer(&session, queues::name(&self.args, index))
            .await?;
        let mut tally = Tally::default();
        let mut settling: VecDeque<Answer<()>> = VecDeque::new();
        let mut arrivals = Vec::new();
        // Where there are producers, they set the rate.
        let mut pacer = self.pacer(index).filter(|_| self.workload == Workload::Get);
        loop {
            let first = tokio::select! {
                next = consumer.next() => next?,
                () = self.over.cancelled() => break,
            };
            if let Some(pacer) = &mut pacer {
                pacer.next(1).await;
            }
            arrivals.clear();
            arrivals.push(self.arrival(&mut tally, &first));
            let mut together = vec![first.delivery];
            while pacer.is_none()
                && let Some(next) = consumer.try_next()?
            {
                arrivals.push(self.arrival(&mut tally, &next));
                together.push(next.delivery);
            }
            settling.push_back(consumer.send_commit(together, None).await?);
            settle(&mut settling, SETTLING_MAX, &mut tally).await?;
            self.enter(&arrivals);
        }
        settle(&mut settling, 0, &mut tally).await?;
        self.finish();
        // What is on its way goes back to the queue, where it is looked at.
        consumer.stop().await?;
        Ok(tally)
    }

    async fn consumer(&self, session: &Session, queue: String) -> Result<Consumer, Failure> {
        let get = wire::GetRequest {
            queue_manager: self.queue_manager.clone(),
            queue,
            ..wire::GetRequest::default()
        };
        let mode = ConsumeMode::Settle;
        Ok(session.consume(get, mode, self.args.window).await?)
    }

    /// Reads and counts a message that arrived.
    fn arrival(&self, tally: &mut Tally, delivered: &Delivered) -> Option<Seen> {
        let read = self.read(&delivered.message.data);
        tally.messages += 1;
        if let Some(age) = read.and_then(|read| read.age) {
            tally.took(age);
        }
        read
    }

    /// Sends requests, one at a time, and waits for their replies. One that does not come ends it.
    async fn request(&self, client: Client, index: u32) -> Result<Tally, Failure> {
        let session = client.session().await?;
        let queue = queues::name(&self.args, index);
        let reply_queue = queues::reply_name(&self.args, index);
        let mut replies = self.consumer(&session, reply_queue.clone()).await?;
        let mut bodies = Bodies::new(self.run, index, self.args.size);
        let mut tally = Tally::default();
        let mut settling: VecDeque<Answer<()>> = VecDeque::new();
        let mut is_lost = false;
        let mut pacer = self.pacer(index);
        while !is_lost && !self.is_over(tally.sent) {
            if let Some(pacer) = &mut pacer {
                pacer.next(1).await;
            }
            let mut request = self.put_of(&queue, bodies.next());
            if let Some(descriptor) = request.message.as_mut().and_then(|m| m.descriptor.as_mut()) {
                descriptor.message_type = MessageType::REQUEST.get();
                descriptor.reply_to_queue.clone_from(&reply_queue);
            }
            let put = session.send_put_brief(request, None).await?;
            // A copy of an earlier reply, or a ruin, is none to this request.
            let mut is_answered = false;
            while !is_answered && !is_lost {
                let Ok(reply) = tokio::time::timeout(self.args.idle, replies.next()).await else {
                    is_lost = true;
                    continue;
                };
                let reply = reply?;
                let read = self.arrival(&mut tally, &reply);
                is_answered = read.is_some_and(|r| r.is(self.run, index, tally.sent));
                self.enter(&[read]);
                let settle = replies.send_commit(vec![reply.delivery], None);
                settling.push_back(settle.await?);
            }
            // The reply is the proof that the request was put.
            put.wait().await?;
            settle(&mut settling, SETTLING_MAX, &mut tally).await?;
            tally.sent += 1;
        }
        settle(&mut settling, 0, &mut tally).await?;
        self.finish();
        replies.stop().await?;
        Ok(tally)
    }

    /// Replies to requests, each in one unit of work with the request, until there are no more requesters.
    async fn respond(&self, client: Client, index: u32) -> Result<Tally, Failure> {
        let session = client.session().await?;
        let mut requests = self
            .consumer(&session, queues::name(&self.args, index))
            .await?;
        let mut tally = Tally::default();
        let mut under_way: VecDeque<Under> = VecDeque::new();
        let mut joining: VecDeque<Answer<()>> = VecDeque::new();
        loop {
            let request = tokio::select! {
                next = requests.next() => next?,
                () = self.over.cancelled() => break,
            };
            let descriptor = request.message.descriptor.unwrap_or_default();
            let mut reply = self.put_of(&descriptor.reply_to_queue, request.message.data);
            if let Some(to) = reply.message.as_mut().and_then(|m| m.descriptor.as_mut()) {
                to.message_type = MessageType::REPLY.get();
                to.correlation_id = descriptor.message_id;
            }
            let id = fresh_unit_of_work_id()?;
            let begun = Some(session.send_begin(id).await?);
            let puts = vec![session.send_put_brief(reply, Some(id)).await?];
            joining.push_back(requests.send_join(vec![request.delivery], id).await?);
            let commit = Some(session.send_commit(id).await?);
            under_way.push_back(Under {
                since: Instant::now(),
                begun,
                puts,
                commit,
            });
            if under_way.len() > SETTLING_MAX
                && let (Some(oldest), Some(joined)) = (under_way.pop_front(), joining.pop_front())
            {
                joined.wait().await?;
                oldest.wait().await.count(&mut tally)?;
            }
        }
        for (oldest, joined) in under_way.into_iter().zip(joining) {
            joined.wait().await?;
            oldest.wait().await.count(&mut tally)?;
        }
        requests.stop().await?;
        Ok(tally)
    }
}

/// Waits for the tasks, and adds up their tallies.
async fn sum(mut tasks: JoinSet<Result<Tally, Failure>>) -> Result<Tally, Failure> {
    let mut sum = Tally::default();
    while let Some(ended) = tasks.join_next().await {
        sum.add(&ended.map_err(|e| Failure::System(e.to_string()))??);
    }
    Ok(sum)
}

/// Waits for the oldest settlements until only `keep` are unanswered.
async fn settle(
    answers: &mut VecDeque<Answer<()>>,
    keep: usize,
    tally: &mut Tally,
) -> Result<(), Failure> {
    while answers.len() > keep
        && let Some(oldest) = answers.pop_front()
    {
        match oldest.wait().await {
            Ok(()) => {}
            Err(error @ ClientError::Refused(_)) => tally.failed(&error),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}
