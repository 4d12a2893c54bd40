//! Pipelined producers and consumers. They resolve every lost answer, so no doubt can hide a lost or duplicated message.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ferrymq_client::{Session, wire};
use ferrymq_types::UnitOfWorkId;
use futures::future::try_join_all;
use rand::RngExt as _;
use tokio::time::sleep;

use crate::chaos::history::{Flow, Name, Outcome};
use crate::chaos::workload::{Trouble, World, bounded};
use crate::traffic::{get_from, get_within, put_to};

/// The share of transactions that are backed out.
const BACKOUTS: f64 = 0.05;

/// A producer waits while its consumer is this many batches behind.
const BATCHES_AHEAD_MAX: u64 = 4;

/// Each put outside a transaction needs its own call to resolve it.
const SINGLE_PUTS_MAX: u64 = 64;

#[derive(Debug, Clone, Copy)]
pub(super) struct Pace {
    batch_max: u64,
    pause: Duration,
}

impl Pace {
    /// Leaves CPU time for unoptimised nodes.
    pub(super) const LIGHT: Self = Self {
        batch_max: 16,
        pause: Duration::from_millis(30),
    };
    pub(super) const FULL: Self = Self {
        batch_max: 1000,
        pause: Duration::ZERO,
    };
}

/// The id of the put or transaction that starts with this message.
pub(super) fn id_of(name: Name) -> UnitOfWorkId {
    UnitOfWorkId::new((((name.flow.to as u128) << 64) | u128::from(name.number)).to_be_bytes())
}

/// A put that takes effect once, however often it is sent.
pub(super) fn token_put(queue: &str, name: Name, length: usize) -> wire::PutRequest {
    wire::PutRequest {
        unit_of_work_id: Bytes::copy_from_slice(id_of(name).as_bytes()),
        ..put_to(queue, name.data(length))
    }
}

const fn length_of(name: Name) -> usize {
    match name.number % 500 {
        0 => 20_000,
        rest => (rest % 100) as usize,
    }
}

fn report(world: &World, what: &str, trouble: Trouble) {
    if let Trouble::Refused(why) = trouble {
        world.complain(format!("{what}: {why}"));
    }
}

/// The final outcomes of work that began at `start`.
pub(super) async fn resolve(
    world: &World,
    qmgr: usize,
    ids: &[UnitOfWorkId],
    start: Instant,
) -> Vec<Outcome> {
    let outcome = |answer: &wire::ResolveUnitOfWorkResponse| match answer.state() {
        wire::UnitOfWorkState::Committed => Outcome::Done,
        wire::UnitOfWorkState::BackedOut => Outcome::NotDone,
        state => {
            world.complain(format!("QM{qmgr} resolved recent work as {state:?}"));
            Outcome::Unknown
        }
    };
    loop {
        let connection = world.connect(qmgr).await;
        let calls = ids.iter().map(|id| {
            connection
                .client
                .resolve_unit_of_work(wire::ResolveUnitOfWorkRequest {
                    unit_of_work_id: Bytes::copy_from_slice(id.as_bytes()),
                    age_ms: start.elapsed().as_millis().try_into().unwrap_or(u64::MAX),
                    ..Default::default()
                })
        });
        match bounded(try_join_all(calls)).await {
            Ok(answers) => return answers.iter().map(outcome).collect(),
            Err(trouble) => report(world, "resolve", trouble),
        }
    }
}

/// Sends all puts, then counts their answers in `answered`.
async fn put_all(
    session: &Session,
    names: &[Name],
    transaction: Option<UnitOfWorkId>,
    answered: &mut usize,
) -> Result<(), Trouble> {
    bounded(Box::pin(async {
        let mut answers = Vec::new();
        for &name in names {
            let queue = format!("OUT.{}", name.flow.to);
            let put = match transaction {
                Some(_) => put_to(&queue, name.data(length_of(name))),
                None => token_put(&queue, name, length_of(name)),
            };
            answers.push(session.send_put_brief(put, transaction).await?);
        }
        for answer in answers {
            answer.wait().await?;
            *answered += 1;
        }
        Ok(())
    }))
    .await
}

async fn finish(session: &Session, id: UnitOfWorkId, back_out: bool) -> Result<Outcome, Trouble> {
    if back_out {
        bounded(session.back(id)).await.map(|()| Outcome::NotDone)
    } else {
        bounded(session.commit(id)).await.map(|()| Outcome::Done)
    }
}

/// Alternates between transactions and puts with tokens.
pub(super) async fn produce(world: Arc<World>, flow: Flow, pace: Pace) {
    let mut producer = Producer {
        world: &world,
        flow,
        pace,
        last_sent: 0,
        last_done: 0,
        tokens: Vec::new(),
    };
    let mut random = world.random(&format!("put {flow}"));
    while world.is_producing() {
        let connection = world.connect(flow.from).await;
        let session = &connection.session;
        let work = async {
            // These are acknowledged, so a successor that has lost their tokens duplicates them.
            put_all(session, &producer.tokens, None, &mut 0).await?;
            while producer.wait_for_consumer().await {
                let count = random.random_range(1..=pace.batch_max);
                producer
                    .put_singly(session, count.min(SINGLE_PUTS_MAX))
                    .await?;
                producer
                    .put_together(session, count, random.random_bool(BACKOUTS))
                    .await?;
            }
            Ok(())
        };
        if let Err(trouble) = Box::pin(work).await {
            report(&world, &format!("puts of {flow}"), trouble);
        }
    }
}

struct Producer<'a> {
    world: &'a World,
    flow: Flow,
    pace: Pace,
    last_sent: u64,
    last_done: u64,
    /// The latest acknowledged puts that had tokens.
    tokens: Vec<Name>,
}

impl Producer<'_> {
    /// Returns whether to go on.
    async fn wait_for_consumer(&self) -> bool {
        let last = Name {
            flow: self.flow,
            number: self.last_done,
        };
        sleep(self.pace.pause).await;
        while self.world.is_producing()
            && self.world.behind(last) > BATCHES_AHEAD_MAX * self.pace.batch_max
        {
            sleep(Duration::from_millis(10)).await;
        }
        self.world.is_producing()
    }

    fn names(&mut self, count: u64) -> Vec<Name> {
        let first = self.last_sent + 1;
        self.last_sent += count;
        (first..=self.last_sent)
            .map(|number| Name {
                flow: self.flow,
                number,
            })
            .collect()
    }

    fn record(&mut self, names: &[Name], outcome: Outcome) {
        self.world.was_put(names.iter().copied(), outcome);
        if let (Some(last), Outcome::Done) = (names.last(), outcome) {
            self.last_done = last.number;
        }
    }

    async fn put_singly(&mut self, session: &Session, count: u64) -> Result<(), Trouble> {
        let (names, start, mut answered) = (self.names(count), Instant::now(), 0);
        let result = put_all(session, &names, None, &mut answered).await;
        let (done, in_doubt) = names.split_at(answered);
        self.record(done, Outcome::Done);
        if !done.is_empty() {
            self.tokens = done.to_vec();
        }
        if !in_doubt.is_empty() {
            let ids: Vec<_> = in_doubt.iter().copied().map(id_of).collect();
            let outcomes = resolve(self.world, self.flow.from, &ids, start).await;
            for (name, outcome) in in_doubt.iter().zip(outcomes) {
                self.record(&[*name], outcome);
            }
        }
        result
    }

    async fn put_together(
        &mut self,
        session: &Session,
        count: u64,
        back_out: bool,
    ) -> Result<(), Trouble> {
        let (names, start) = (self.names(count), Instant::now());
        let id = id_of(names[0]);
        let result = Box::pin(async {
            bounded(session.begin(Some(id))).await?;
            put_all(session, &names, Some(id), &mut 0).await?;
            finish(session, id, back_out).await
        })
        .await;
        let outcome = match result {
            Ok(outcome) => outcome,
            Err(_) => resolve(self.world, self.flow.from, &[id], start).await[0],
        };
        self.record(&names, outcome);
        result.map(drop)
    }
}

/// Waits for one message, then sends `more` gets at once.
async fn get_all(
    session: &Session,
    id: UnitOfWorkId,
    more: u64,
    messages: &mut Vec<wire::Message>,
) -> Result<(), Trouble> {
    bounded(Box::pin(async {
        session.begin(Some(id)).await?;
        let first = get_within("IN", 300);
        messages.extend(session.get(first, Some(id)).await?);
        let mut answers = Vec::new();
        for _ in 0..more {
            answers.push(session.send_get(get_from("IN"), Some(id)).await?);
        }
        for answer in answers {
            messages.extend(answer.wait().await?);
        }
        Ok(())
    }))
    .await
}

pub(super) async fn consume(world: Arc<World>, qmgr: usize, pace: Pace) {
    let mut random = world.random(&format!("get {qmgr}"));
    while world.is_consuming() {
        let connection = world.connect(qmgr).await;
        let (session, number, mut more) = (&connection.session, world.next_session(), 0);
        while world.is_consuming() {
            let (id, start) = (UnitOfWorkId::new(random.random()), Instant::now());
            let mut messages = Vec::new();
            let result = Box::pin(async {
                get_all(session, id, more, &mut messages).await?;
                finish(session, id, random.random_bool(BACKOUTS)).await
            })
            .await;
            let outcome = match result {
                Ok(outcome) => outcome,
                Err(_) => resolve(&world, qmgr, &[id], start).await[0],
            };
            more = (messages.len() as u64 * 3 / 2).min(2 * pace.batch_max);
            for message in messages {
                let again = message.descriptor.is_some_and(|d| d.backout_count > 0);
                world.record_get(&message.data, outcome, number, again);
            }
            if let Err(trouble) = result {
                report(&world, &format!("gets of QM{qmgr}"), trouble);
                break;
            }
        }
    }
}
