//! `ferrymq bench dead`: what messages that fail cost, beside messages that do not.

use std::collections::HashMap;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ferrymq_client::admin_wire::{
    MoveExpiry, MoveFilter, MoveMessagesRequest, ToOrigin, move_messages_request::To,
};
use ferrymq_client::{Client, Session};
use ferrymq_launcher::{float, median};
use ferrymq_operations::Operations as _;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;
use serde::Serialize;

use super::load::{Load, Workload};
use super::nodes::{Nodes, depth, get, put};
use super::report::{Latency, Tally};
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

/// Calls `one` with each number below `count`, up to `window` calls at once.
async fn each(
    count: u64,
    window: usize,
    one: impl AsyncFn(u64) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let all = stream::iter(0..count).map(|number| one(number));
    all.buffer_unordered(window).try_collect().await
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

pub(super) async fn run(invocation: &mut Invocation, args: &DeadBenchArgs) -> Result<(), Failure> {
    let mut script = String::new();
    for queue in [COMMITTED, FAILED, DELAYED, EXPIRING, OTHER, PUT_GET] {
        script += &format!("DEFINE QLOCAL({queue}) MAXDEPTH(999999999)\n");
    }
    script += &format!("DEFINE REDELIVERY('{FAILED}') MAXFAIL(1) DLQMODE(INDIVIDUAL)\n");
    let delay = DELAY.as_millis();
    script += &format!("DEFINE REDELIVERY('{DELAYED}') MAXFAIL(9) INITDELAY({delay})\n");
    let nodes = Nodes::start(&args.dir, 1, &script)?;
    let client = nodes.client(0).await?;
    let bench = Bench {
        session: client.session().await?,
        client,
        nodes,
        body: Bytes::from(vec![b'x'; args.size]),
    };
    let mut report = DeadReport {
        messages: args.messages,
        size: args.size,
        ..DeadReport::default()
    };
    invocation.output.remark("dead-lettering messages");
    let filling = bench.deaths(&mut report).await?;
    invocation.output.remark("listing dead-letter groups");
    bench.groups(&mut report).await?;
    invocation.output.remark("retrying dead letters");
    bench.redrive(&mut report).await?;
    invocation.output.remark("delaying redeliveries");
    bench.delays(&mut report).await?;
    invocation.output.remark("expiring messages");
    bench.expiry(filling * 2 + QUIET * 3, &mut report).await?;
    drop(bench);
    print(invocation, &report)
}

struct Bench {
    session: Session,
    client: Client,
    nodes: Nodes,
    body: Bytes,
}

impl Bench {
    fn cpu(&self) -> f64 {
        self.nodes[0].cpu_seconds()
    }

    async fn fill(&self, queue: &str, count: u64, expires: Option<Instant>) -> Result<(), Failure> {
        each(count, WINDOW, async |_| {
            let expiry = expires.map(|at| at.saturating_duration_since(Instant::now()));
            self.session
                .put(put(queue, &self.body, expiry), None)
                .await?;
            Ok(())
        })
        .await
    }

    /// Commits and dead-letters messages. Returns how long it took to fill a queue.
    async fn deaths(&self, report: &mut DeadReport) -> Result<Duration, Failure> {
        let (began, count, session) = (Instant::now(), report.messages, &self.session);
        self.fill(COMMITTED, count, None).await?;
        self.fill(FAILED, count, None).await?;
        let filling = began.elapsed() / 2;
        let commit = async |_| unit(session, COMMITTED, None).await.map(drop);
        let fail = async |number| unit(session, FAILED, Some(&cause(number))).await.map(drop);
        let before = self.cpu();
        each(count, WINDOW, commit).await?;
        let between = self.cpu();
        each(count, WINDOW, fail).await?;
        report.commit_us = (between - before) * 1e6 / float(count);
        report.death_us = (self.cpu() - between) * 1e6 / float(count);
        report.death_to_commit = report.death_us / report.commit_us;
        Ok(filling)
    }

    async fn groups(&self, report: &mut DeadReport) -> Result<(), Failure> {
        let mut times = Vec::new();
        for _ in 0..5 {
            let began = Instant::now();
            report.groups = self.client.admin().groups("").await?.len();
            times.push(began.elapsed().as_secs_f64() * 1e3);
        }
        report.groups_ms = median(times);
        Ok(())
    }

    async fn redrive(&self, report: &mut DeadReport) -> Result<(), Failure> {
        let request = MoveMessagesRequest {
            queue: DEAD.to_owned(),
            to: Some(To::Origin(ToOrigin {})),
            filter: Some(MoveFilter::default()),
            expiry: MoveExpiry::Remaining.into(),
            ..MoveMessagesRequest::default()
        };
        let began = Instant::now();
        let mut answers = self.client.admin().stream(request).await?;
        let mut moved = 0;
        while let Some(answer) = answers.next().await? {
            moved = answer.moved;
        }
        report.redrive_rate = float(moved) / began.elapsed().as_secs_f64();
        let clients = vec![self.nodes.client(0).await?, self.nodes.client(0).await?];
        let args = BenchArgs::of(PUT_GET, report.size, report.messages);
        let load = Load::begin(args, Workload::PutGet, String::new())?;
        report.put_get_rate = load.report(load.run(clients).await?, 0.0).rate;
        report.redrive_to_put_get = report.redrive_rate / report.put_get_rate;
        Ok(())
    }

    async fn delays(&self, report: &mut DeadReport) -> Result<(), Failure> {
        let count = report.messages.min(DELAYED_MAX);
        self.fill(DELAYED, count, None).await?;
        let failed: Mutex<HashMap<Bytes, Instant>> = Mutex::default();
        let began = Instant::now();
        // They fail at a steady pace, and so they are due.
        each(count, DELAYED_WINDOW, async |number| {
            tokio::time::sleep_until((began + DELAYED_PACE.mul_f64(float(number))).into()).await;
            let id = unit(&self.session, DELAYED, Some("later")).await?;
            failed.lock().insert(id, Instant::now());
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
        let (tally, first) = (Mutex::new(Tally::default()), OnceLock::new());
        each(count, DELAYED_WINDOW, async |_| {
            let got = self.session.get(get(DELAYED, DELAY * 2), None).await?;
            first.get_or_init(Instant::now);
            let id = got.and_then(|m| m.descriptor).map(|d| d.message_id);
            let at = id.and_then(|id| failed.lock().get(&id).copied());
            let at = at.ok_or_else(|| Failure::System("a message was not redelivered".into()))?;
            // The delay began a moment before the rollback was answered, so a message may seem early.
            tally.lock().took(at.elapsed().saturating_sub(DELAY));
            Ok(())
        })
        .await?;
        report.delayed = count;
        report.due_rate = float(count) / first.get_or_init(Instant::now).elapsed().as_secs_f64();
        report.lateness_us = Latency::of(&tally.lock());
        Ok(())
    }

    /// Messages that all expire at one time, `time` from now.
    async fn expiry(&self, time: Duration, report: &mut DeadReport) -> Result<(), Failure> {
        let end = Instant::now() + time;
        self.fill(EXPIRING, report.messages, Some(end)).await?;
        tokio::time::sleep_until((end - QUIET).into()).await;
        let (mut before, mut during) = (Tally::default(), Tally::default());
        self.one_by_one(end, &mut before).await?;
        loop {
            self.one_by_one(Instant::now() + QUIET / 5, &mut during)
                .await?;
            if depth(&self.client, EXPIRING).await? == 0 || end.elapsed() > QUIET * 60 {
                break;
            }
        }
        report.quiet_us = Latency::of(&before);
        report.expiring_us = Latency::of(&during);
        Ok(())
    }

    /// Puts and gets one message after another.
    async fn one_by_one(&self, end: Instant, tally: &mut Tally) -> Result<(), Failure> {
        while Instant::now() < end {
            let began = Instant::now();
            self.session.put(put(OTHER, &self.body, None), None).await?;
            self.session.get(get(OTHER, Duration::ZERO), None).await?;
            tally.took(began.elapsed());
        }
        Ok(())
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
