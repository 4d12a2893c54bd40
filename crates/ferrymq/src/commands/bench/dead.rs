//! `ferrymq bench dead`: what messages that fail cost, beside messages that do not.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use ferrymq_client::admin_wire::{
    MoveExpiry, MoveFilter, MoveMessagesRequest, ToOrigin, move_messages_request::To,
};
use ferrymq_client::{Client, Session, wire};
use ferrymq_operations::Operations as _;
use ferrymq_types::QueueName;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde::Serialize;

use super::body::Run;
use super::load::Load;
use super::nodes::Group;
use super::report::{Latency, Tally};
use super::rows::client;
use super::{Workload, depth, run_tasks};
use crate::cli::{BenchArgs, DeadBenchArgs};
use crate::failure::Failure;
use crate::invocation::Invocation;

const COMMITTED: &str = "BENCH.COMMITTED";
const FAILED: &str = "BENCH.FAILED";
const DEAD: &str = "DLQ.BENCH.FAILED";
const DELAYED: &str = "BENCH.DELAYED";
const EXPIRING: &str = "BENCH.EXPIRING";
const OTHER: &str = "BENCH.OTHER";
const PUT_GET: &str = "BENCH.PUTGET";

/// Units of work that are under way at once.
const WINDOW: usize = 64;

/// At most so many messages wait for their next delivery.
const DELAYED_MAX: u64 = 100_000;

/// Time between two of them: 10,000 in a second.
const DELAYED_PACE: Duration = Duration::from_micros(100);

/// Calls about them that are under way at once: each waits for the disk.
const DELAYED_WINDOW: usize = 1024;

/// How long they wait: longer than it takes until all have failed.
const DELAY: Duration = Duration::from_secs(30);

/// Causes that are not alike.
const CAUSES: u64 = 500;

/// How long the quiet time is with which the time of the expiry is compared.
const QUIET: Duration = Duration::from_secs(5);

/// What it came to.
#[derive(Debug, Default, Serialize)]
struct DeadReport {
    messages: u64,
    size: usize,
    /// Microseconds of CPU of the node for each unit of work: got and committed, got and dead by its rollback.
    commit_us: f64,
    death_us: f64,
    death_to_commit: f64,
    /// How long the groups of all dead messages take.
    groups: usize,
    groups_ms: f64,
    /// Messages a second: back to where they failed, and put and got.
    redrive_rate: f64,
    put_get_rate: f64,
    redrive_to_put_get: f64,
    /// Messages that wait for their next delivery: CPU of the node while nothing is due, how fast they came, and how late.
    delayed: u64,
    waiting_cpu_percent: f64,
    due_rate: f64,
    lateness_us: Option<Latency>,
    /// Put and got one by one on another queue: quiet, and while messages expire.
    quiet_us: Option<Latency>,
    expiring_us: Option<Latency>,
}

pub(super) fn put(queue: &str, body: &Bytes, expiry: Option<Duration>) -> wire::PutRequest {
    let tenths = |time: Duration| u32::try_from(time.as_millis() / 100).unwrap_or(u32::MAX);
    wire::PutRequest {
        queue: queue.to_owned(),
        message: Some(wire::Message {
            descriptor: Some(wire::MessageDescriptor {
                persistence: wire::Persistence::Persistent.into(),
                expiry: expiry.map(tenths),
                ..wire::MessageDescriptor::default()
            }),
            data: body.clone(),
        }),
        ..wire::PutRequest::default()
    }
}

pub(super) fn get(queue: &str, wait: Duration) -> wire::GetRequest {
    wire::GetRequest {
        queue: queue.to_owned(),
        wait_ms: u32::try_from(wait.as_millis()).unwrap_or(u32::MAX),
        ..wire::GetRequest::default()
    }
}

/// Does something so many times, some of them at once.
async fn each(count: u64, one: impl AsyncFn(u64) -> Result<(), Failure>) -> Result<(), Failure> {
    each_of(count, WINDOW, one).await
}

async fn each_of(
    count: u64,
    window: usize,
    one: impl AsyncFn(u64) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let all = stream::iter(0..count)
        .map(|number| one(number))
        .buffer_unordered(window);
    all.try_collect().await
}

/// Gets a message in a unit of work and ends that; says which it was.
async fn unit(session: &Session, queue: &str, cause: Option<&str>) -> Result<Bytes, Failure> {
    let unit = session.begin(None).await?;
    let got = session.get(get(queue, Duration::ZERO), Some(unit)).await?;
    match cause {
        None => session.commit(unit).await?,
        Some(cause) => session.back_because(unit, cause, false).await?,
    }
    let descriptor = got.and_then(|message| message.descriptor);
    let id = descriptor.map(|descriptor| descriptor.message_id);
    id.ok_or_else(|| Failure::System(format!("{queue} has fewer messages than were put")))
}

/// A cause that is like no other.
fn cause(number: u64) -> String {
    let letter = |n: u64| char::from(b'a'.saturating_add(u8::try_from(n % 26).unwrap_or(0)));
    let number = number % CAUSES;
    let letters = [number, number / 26, number / 676].map(letter);
    format!("no price for {}", String::from_iter(letters))
}

#[allow(clippy::cast_precision_loss, reason = "rates and shares, not sums")]
fn per(amount: f64, count: u64) -> f64 {
    amount / count.max(1) as f64
}

fn rate(count: u64, time: Duration) -> f64 {
    1.0 / per(time.as_secs_f64(), count)
}

pub(super) async fn run(invocation: &mut Invocation, args: &DeadBenchArgs) -> Result<(), Failure> {
    let mut script = String::new();
    for queue in [COMMITTED, FAILED, DELAYED, EXPIRING, OTHER, PUT_GET] {
        script += &format!("DEFINE QLOCAL({queue}) MAXDEPTH(999999999)\n");
    }
    script += &format!("DEFINE REDELIVERY('{FAILED}') MAXFAIL(1) DLQMODE(INDIVIDUAL)\n");
    let delay = DELAY.as_millis();
    script += &format!("DEFINE REDELIVERY('{DELAYED}') MAXFAIL(9) INITDELAY({delay})\n");
    let bench = Bench {
        group: Group::start(&args.dir, 1, &script)?,
        body: Bytes::from(vec![b'x'; args.size]),
    };
    let client = client(invocation, &bench.group.nodes[0]).await?;
    let session = client.session().await?;
    let mut report = DeadReport {
        messages: args.messages,
        size: args.size,
        ..DeadReport::default()
    };
    let progress = |invocation: &Invocation, what: &str| invocation.output.remark(what);
    progress(invocation, "dead-lettering messages");
    let filling = bench.deaths(&session, &mut report).await?;
    progress(invocation, "listing dead-letter groups");
    bench.groups(&client, &mut report).await?;
    progress(invocation, "retrying dead letters");
    bench.redrive(invocation, &client, &mut report).await?;
    progress(invocation, "delaying redeliveries");
    bench.delays(&session, &mut report).await?;
    progress(invocation, "expiring messages");
    let time = filling.saturating_mul(2).saturating_add(QUIET * 3);
    bench.expiry(&client, &session, time, &mut report).await?;
    drop(bench);
    print(invocation, &report)
}

struct Bench {
    group: Group,
    body: Bytes,
}

impl Bench {
    fn cpu(&self) -> f64 {
        self.group.nodes[0].cpu_seconds()
    }

    /// Commits and deaths; says how long it took to put the messages.
    async fn deaths(
        &self,
        session: &Session,
        report: &mut DeadReport,
    ) -> Result<Duration, Failure> {
        let began = Instant::now();
        for queue in [COMMITTED, FAILED] {
            each(report.messages, async |_| {
                session.put(put(queue, &self.body, None), None).await?;
                Ok(())
            })
            .await?;
        }
        let filling = began.elapsed() / 2;
        let before = self.cpu();
        each(report.messages, async |_| {
            unit(session, COMMITTED, None).await.map(drop)
        })
        .await?;
        let between = self.cpu();
        each(report.messages, async |number| {
            unit(session, FAILED, Some(&cause(number))).await.map(drop)
        })
        .await?;
        report.commit_us = per((between - before) * 1e6, report.messages);
        report.death_us = per((self.cpu() - between) * 1e6, report.messages);
        report.death_to_commit = report.death_us / report.commit_us;
        Ok(filling)
    }

    async fn groups(&self, client: &Client, report: &mut DeadReport) -> Result<(), Failure> {
        let mut times = Vec::new();
        for _ in 0..5 {
            let began = Instant::now();
            report.groups = client.admin().groups("").await?.len();
            times.push(began.elapsed().as_secs_f64() * 1e3);
        }
        times.sort_by(f64::total_cmp);
        report.groups_ms = times.get(2).copied().unwrap_or_default();
        Ok(())
    }

    async fn redrive(
        &self,
        invocation: &mut Invocation,
        client: &Client,
        report: &mut DeadReport,
    ) -> Result<(), Failure> {
        let request = MoveMessagesRequest {
            queue_manager: String::new(),
            queue: DEAD.to_owned(),
            to: Some(To::Origin(ToOrigin {})),
            filter: Some(MoveFilter::default()),
            limit: None,
            rate: None,
            dry_run: false,
            expiry: MoveExpiry::Remaining.into(),
            ..MoveMessagesRequest::default()
        };
        let began = Instant::now();
        let mut answers = client.admin().stream(request).await?;
        let mut moved = 0;
        while let Some(answer) = answers.next().await? {
            moved = answer.moved;
        }
        report.redrive_rate = rate(moved, began.elapsed());
        let args = BenchArgs {
            queue: QueueName::new(PUT_GET).map_err(|e| Failure::System(e.to_string()))?,
            clients: 1,
            queues: 1,
            size: report.size,
            messages: report.messages,
            duration: None,
            rate: None,
            window: 64,
            persistent: true,
            nonpersistent: false,
            syncpoint: None,
            keys: None,
            idle: Duration::from_secs(10),
            verify: false,
            csv: false,
        };
        let load = Arc::new(Load::new(args, false, String::new(), Run::begin()?));
        let clients = vec![
            self::client(invocation, &self.group.nodes[0]).await?,
            self::client(invocation, &self.group.nodes[0]).await?,
        ];
        let tally = run_tasks(&load, Workload::PutGet, clients).await?;
        report.put_get_rate = rate(tally.messages, load.took());
        report.redrive_to_put_get = report.redrive_rate / report.put_get_rate;
        Ok(())
    }

    async fn delays(&self, session: &Session, report: &mut DeadReport) -> Result<(), Failure> {
        let count = report.messages.min(DELAYED_MAX);
        each(count, async |_| {
            session.put(put(DELAYED, &self.body, None), None).await?;
            Ok(())
        })
        .await?;
        let failed: Mutex<HashMap<Bytes, Instant>> = Mutex::default();
        let began = Instant::now();
        // They fail at a steady pace, and so they are due.
        each_of(count, DELAYED_WINDOW, async |number| {
            let turn = DELAYED_PACE.saturating_mul(u32::try_from(number).unwrap_or(u32::MAX));
            tokio::time::sleep_until((began + turn).into()).await;
            let id = unit(session, DELAYED, Some("later")).await?;
            let mut failed = failed.lock().unwrap_or_else(PoisonError::into_inner);
            failed.insert(id, Instant::now());
            Ok(())
        })
        .await?;
        // Nothing is due until then.
        let quiet = DELAY.saturating_sub(began.elapsed()).mul_f64(0.8);
        let before = self.cpu();
        tokio::time::sleep(quiet).await;
        if !quiet.is_zero() {
            report.waiting_cpu_percent = (self.cpu() - before) / quiet.as_secs_f64() * 100.0;
        }
        let tally = Mutex::new((Tally::default(), None, Instant::now()));
        each_of(count, DELAYED_WINDOW, async |_| {
            let got = session.get(get(DELAYED, DELAY * 2), None).await?;
            let now = Instant::now();
            let id = got.and_then(|m| m.descriptor).map(|d| d.message_id);
            let failed = failed.lock().unwrap_or_else(PoisonError::into_inner);
            let at = id.and_then(|id| failed.get(&id).copied());
            let at = at.ok_or_else(|| Failure::System("a message was not redelivered".into()))?;
            let mut tally = tally.lock().unwrap_or_else(PoisonError::into_inner);
            // The answer came a moment after its time began: one may seem to be early.
            tally
                .0
                .took(now.saturating_duration_since(at).saturating_sub(DELAY));
            tally.0.messages = tally.0.messages.saturating_add(1);
            tally.1.get_or_insert(now);
            tally.2 = now;
            Ok(())
        })
        .await?;
        let (tally, first, last) = tally.into_inner().unwrap_or_else(PoisonError::into_inner);
        report.delayed = tally.messages;
        let span = first.map_or(Duration::ZERO, |first| last.duration_since(first));
        report.due_rate = rate(tally.messages, span);
        report.lateness_us = Latency::of(&tally);
        Ok(())
    }

    /// Messages that all expire at one time, `time` from now.
    async fn expiry(
        &self,
        client: &Client,
        session: &Session,
        time: Duration,
        report: &mut DeadReport,
    ) -> Result<(), Failure> {
        let end = Instant::now() + time;
        each(report.messages, async |_| {
            let left = end.saturating_duration_since(Instant::now());
            session
                .put(put(EXPIRING, &self.body, Some(left)), None)
                .await?;
            Ok(())
        })
        .await?;
        let quiet = end
            .saturating_duration_since(Instant::now())
            .saturating_sub(QUIET);
        tokio::time::sleep(quiet).await;
        let before = self.one_by_one(session, end).await?;
        report.quiet_us = Latency::of(&before);
        let mut during = Tally::default();
        loop {
            during.add(&self.one_by_one(session, Instant::now() + QUIET / 5).await?);
            if depth(client, EXPIRING).await? == 0 || end.elapsed() > QUIET * 60 {
                break;
            }
        }
        report.expiring_us = Latency::of(&during);
        Ok(())
    }

    /// Puts and gets one message after another.
    async fn one_by_one(&self, session: &Session, end: Instant) -> Result<Tally, Failure> {
        let mut tally = Tally::default();
        while Instant::now() < end {
            let began = Instant::now();
            session.put(put(OTHER, &self.body, None), None).await?;
            session.get(get(OTHER, Duration::ZERO), None).await?;
            tally.took(began.elapsed());
            tally.messages = tally.messages.saturating_add(1);
        }
        Ok(tally)
    }
}

fn print(invocation: &mut Invocation, report: &DeadReport) -> Result<(), Failure> {
    let output = &mut invocation.output;
    if !output.is_text() {
        return output.document(report);
    }
    output.line(&format!(
        "{} messages of {} bytes",
        report.messages, report.size
    ))?;
    output.line(&format!(
        "CPU per dead-lettering rollback: {:.1} us, {:.2} times that of a commit ({:.1} us)",
        report.death_us, report.death_to_commit, report.commit_us
    ))?;
    output.line(&format!(
        "listing {} dead-letter groups: {:.1} ms",
        report.groups, report.groups_ms
    ))?;
    output.line(&format!(
        "retry to the origin queue: {:.0}/s, {:.2} times put and get ({:.0}/s)",
        report.redrive_rate, report.redrive_to_put_get, report.put_get_rate
    ))?;
    let p99 = |latency: &Option<Latency>| latency.as_ref().map_or(0.0, Latency::p99_ms);
    output.line(&format!(
        "{} delayed messages: {:.1} % of a core until due; then {:.0}/s, p99 lateness {:.1} ms",
        report.delayed,
        report.waiting_cpu_percent,
        report.due_rate,
        p99(&report.lateness_us)
    ))?;
    let (quiet, expiring) = (p99(&report.quiet_us), p99(&report.expiring_us));
    output.line(&format!(
        "put and get on another queue during mass expiry: p99 {expiring:.1} ms, {:.2} times idle ({quiet:.1} ms)",
        expiring / quiet
    ))
}
