//! What `ferrymq bench channel` measures: each row by itself, in turn with what it is compared with.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::ValueEnum as _;
use ferrymq_client::Client;
use ferrymq_operations::Operations as _;
use ferrymq_types::QueueName;

use super::body::Run;
use super::dead::{get, put};
use super::load::Load;
use super::nodes::{NEAR_QUEUE, Node, Nodes, PUT_QUEUE, Route, channel, queue, transmission_queue};
use super::relay::Relay;
use super::report::Report;
use super::{Workload, connect, depth, judge, look_at_rest, report_of, run_tasks};
use crate::cli::{BenchArgs, ChannelBenchArgs, ChannelRow};
use crate::failure::Failure;
use crate::invocation::Invocation;

/// Messages that go first, so that a channel runs when the clock starts.
const WARM_UP: u64 = 200;

/// A put that waits for the last one is so much slower that this share of the messages is enough.
const ONE_BY_ONE_SHARE: u64 = 20;

/// The long link, and how many loads are one there: what the first message takes is to be little beside the whole.
const ROUND_TRIP: Duration = Duration::from_millis(200);
const DISTANCE_LOADS: u64 = 4;

/// Room for 16,000 messages on their way: 64,000 a second, if batches take as long at the ends as the link does.
const DISTANCE_BATCHES: &str = "BATCHSZ(1000) BATCHWND(16)";

/// The link of a channel with default attributes between two regions.
const WAN_ROUND_TRIP: Duration = Duration::from_millis(50);

/// The slow link, 128 kbit/s, and its message.
const SLOW_BYTES_PER_SECOND: u32 = 16_000;
const SLOW_MESSAGE_BYTES: u32 = 1_000_000;

/// Channels that have little to do, and for how many seconds.
const QUIET_CHANNELS: u32 = 100;
const QUIET_SECONDS: u64 = 10;

/// SHORTTMR of the channel whose link is cut.
pub(super) const RETRY_SECONDS: f64 = 2.0;
const RETRY: &str = "SHORTTMR(2)";

/// How long a message may take to come over a link that is healed, and a transmission queue to become empty.
const PATIENCE: Duration = Duration::from_secs(120);

/// How often is looked whether a transmission queue is empty.
const LOOK: Duration = Duration::from_millis(50);

/// One measurement.
#[derive(Debug)]
pub(super) struct Sample {
    pub(super) reached: f64,
    /// What it comes from.
    pub(super) of: Vec<(&'static str, f64)>,
}

/// A load that was run, and the CPU of both nodes meanwhile, in seconds.
struct Measured {
    report: Report,
    cpu: [f64; 2],
}

impl Sample {
    /// The rate of a load beside that of another.
    fn ratio(ours: &Measured, other: &Measured) -> Self {
        let (rate, beside) = (ours.report.rate, other.report.rate);
        Self {
            reached: rate / beside,
            of: vec![("rate", rate), ("beside", beside)],
        }
    }
}

/// As what it is typed and shown.
pub(super) fn name(row: ChannelRow) -> String {
    let value = row.to_possible_value();
    value.map_or_else(String::new, |value| value.get_name().to_owned())
}

/// What its objects are called.
fn objects(row: ChannelRow) -> String {
    name(row).to_uppercase()
}

/// Its channels, which find the second node at `address`.
fn routes(row: ChannelRow, address: &str) -> Vec<Route> {
    let (batches, retry) = match row {
        ChannelRow::Persistent
        | ChannelRow::Cpu
        | ChannelRow::Fast
        | ChannelRow::Quiet
        | ChannelRow::Wan
        | ChannelRow::Slow => ("", ""),
        ChannelRow::Distance => (DISTANCE_BATCHES, ""),
        ChannelRow::Reconnect => ("", RETRY),
        ChannelRow::Single => ("BATCHSZ(1) BATCHWND(1)", ""),
    };
    let route = |name| Route {
        name,
        address: address.to_owned(),
        batches,
        retry,
    };
    let name = objects(row);
    if row == ChannelRow::Quiet {
        let number = |n| route(format!("{name}.{n}"));
        (1..=QUIET_CHANNELS).map(number).collect()
    } else {
        vec![route(name)]
    }
}

/// A connection to a node of the bench.
pub(super) async fn client(invocation: &mut Invocation, node: &Node) -> Result<Client, Failure> {
    let format = invocation.options.output;
    let options = std::mem::replace(&mut invocation.options, node.options.clone());
    invocation.options.output = format;
    let connected = connect(invocation).await;
    invocation.options = options;
    Ok(connected?.0)
}

async fn command(client: &Client, command: &str) -> Result<(), Failure> {
    let name = client.queue_manager().unwrap_or_default();
    let answer = client.admin().run_mqsc(name, command).await?;
    if answer.completion_code == 0 {
        return Ok(());
    }
    let lines = answer.lines.join(" ");
    Err(Failure::System(format!("{command}: {lines}")))
}

/// Two nodes, and channels between them.
#[derive(Debug)]
pub(super) struct Bench<'a> {
    args: &'a ChannelBenchArgs,
    nodes: Nodes,
    /// Below the channels of rows that are about the link.
    relays: BTreeMap<ChannelRow, Relay>,
}

impl<'a> Bench<'a> {
    /// Starts the nodes and the channels of these rows.
    pub(super) async fn start(
        invocation: &mut Invocation,
        args: &'a ChannelBenchArgs,
        rows: &[ChannelRow],
    ) -> Result<Self, Failure> {
        let nodes = Nodes::start(&args.dir)?;
        let mut relays = BTreeMap::new();
        for row in [
            ChannelRow::Distance,
            ChannelRow::Reconnect,
            ChannelRow::Wan,
            ChannelRow::Slow,
        ] {
            let relay = Relay::start(nodes.far.server.address.clone()).await;
            let relay = relay.map_err(|e| Failure::System(format!("start a relay: {e}")))?;
            relays.insert(row, relay);
        }
        let address = |row| {
            relays
                .get(row)
                .map_or(&nodes.far.server.address, |r| &r.address)
        };
        let all: Vec<Route> = rows.iter().flat_map(|r| routes(*r, address(r))).collect();
        nodes.connect(&all)?;
        let bench = Self {
            args,
            nodes,
            relays,
        };
        for row in rows {
            let load = if *row == ChannelRow::Quiet {
                bench.quiet_load(1)?
            } else {
                bench.load(&queue(&objects(*row)), WARM_UP)?
            };
            bench.run(invocation, load, Workload::PutGet).await?;
        }
        Ok(bench)
    }

    pub(super) async fn measure(
        &self,
        invocation: &mut Invocation,
        row: ChannelRow,
    ) -> Result<Sample, Failure> {
        let queue = queue(&objects(row));
        match row {
            ChannelRow::Persistent => self.persistent(invocation, &queue).await,
            ChannelRow::Cpu => self.cpu(invocation, &queue).await,
            ChannelRow::Distance => self.distance(invocation, row, ROUND_TRIP).await,
            ChannelRow::Wan => self.distance(invocation, row, WAN_ROUND_TRIP).await,
            ChannelRow::Slow => self.slow(invocation, &queue).await,
            ChannelRow::Fast => self.fast(invocation, &queue).await,
            ChannelRow::Quiet => self.quiet(invocation).await,
            ChannelRow::Reconnect => self.reconnect(invocation, &queue).await,
            ChannelRow::Single => self.single(invocation, &queue).await,
        }
    }

    async fn persistent(
        &self,
        invocation: &mut Invocation,
        queue: &str,
    ) -> Result<Sample, Failure> {
        let far = self.load(queue, self.args.messages)?;
        let far = self.run(invocation, far, Workload::PutGet).await?;
        let near = self.load(NEAR_QUEUE, self.args.messages)?;
        let near = self.run(invocation, near, Workload::PutGet).await?;
        Ok(Sample::ratio(&far, &near))
    }

    async fn fast(&self, invocation: &mut Invocation, queue: &str) -> Result<Sample, Failure> {
        let persistent = self.load(queue, self.args.messages)?;
        let fast = BenchArgs {
            nonpersistent: true,
            ..persistent.clone()
        };
        let fast = self.run(invocation, fast, Workload::PutGet).await?;
        let persistent = self.run(invocation, persistent, Workload::PutGet).await?;
        Ok(Sample::ratio(&fast, &persistent))
    }

    async fn single(&self, invocation: &mut Invocation, queue: &str) -> Result<Sample, Failure> {
        let messages = (self.args.messages / ONE_BY_ONE_SHARE).max(1);
        let channel = self.load(queue, messages)?;
        let channel = self.run(invocation, channel, Workload::PutGet).await?;
        let put = BenchArgs {
            window: 1,
            ..self.load(PUT_QUEUE, messages)?
        };
        let put = self.run(invocation, put, Workload::Put).await?;
        Ok(Sample::ratio(&channel, &put))
    }

    async fn distance(
        &self,
        invocation: &mut Invocation,
        row: ChannelRow,
        round_trip: Duration,
    ) -> Result<Sample, Failure> {
        let relay = self.relay(row)?;
        let messages = self.args.messages.saturating_mul(DISTANCE_LOADS);
        let load = self.load(&queue(&objects(row)), messages)?;
        relay.set_round_trip(round_trip);
        let long = self.run(invocation, load.clone(), Workload::PutGet).await?;
        relay.set_round_trip(Duration::ZERO);
        let short = self.run(invocation, load, Workload::PutGet).await?;
        Ok(Sample::ratio(&long, &short))
    }

    async fn quiet(&self, invocation: &mut Invocation) -> Result<Sample, Failure> {
        let load = self.quiet_load(QUIET_SECONDS)?;
        let measured = self.run(invocation, load, Workload::PutGet).await?;
        let percent = |cpu: f64| cpu / measured.report.seconds * 100.0;
        let [sender, receiver] = measured.cpu.map(percent);
        Ok(Sample {
            reached: sender + receiver,
            of: vec![("sender", sender), ("receiver", receiver)],
        })
    }

    /// The messages are there before the channel starts, and are got when it has ended.
    async fn cpu(&self, invocation: &mut Invocation, queue: &str) -> Result<Sample, Failure> {
        let objects = objects(ChannelRow::Cpu);
        let (channel, transmission_queue) = (channel(&objects), transmission_queue(&objects));
        let near = client(invocation, &self.nodes.near).await?;
        command(&near, &format!("STOP CHANNEL({channel})")).await?;
        let load = self.load(queue, self.args.messages)?;
        self.run(invocation, load.clone(), Workload::Put).await?;
        let (before, began) = (self.nodes.cpu(), Instant::now());
        command(&near, &format!("START CHANNEL({channel})")).await?;
        while depth(&near, &transmission_queue).await? > 0 {
            if began.elapsed() > PATIENCE {
                let text = format!("transmission queue {transmission_queue} did not drain");
                return Err(Failure::System(text));
            }
            tokio::time::sleep(LOOK).await;
        }
        let (after, seconds) = (self.nodes.cpu(), began.elapsed().as_secs_f64());
        self.run(invocation, load, Workload::Get).await?;
        #[allow(clippy::cast_precision_loss, reason = "a share, not a sum")]
        let messages = self.args.messages as f64;
        let each = |seconds: f64| seconds / messages * 1e6;
        let [sender, receiver] = [0, 1].map(|n: usize| each(after[n].runtime_since(&before[n])));
        let [near, far] = [0, 1].map(|n: usize| each(after[n].since(&before[n])));
        Ok(Sample {
            reached: sender + receiver,
            of: vec![
                ("sender", sender),
                ("receiver", receiver),
                ("both nodes", near + far),
                ("rate", messages / seconds),
            ],
        })
    }

    async fn reconnect(&self, invocation: &mut Invocation, queue: &str) -> Result<Sample, Failure> {
        let near = client(invocation, &self.nodes.near).await?;
        let far = client(invocation, &self.nodes.far).await?;
        let (near, far) = (near.session().await?, far.session().await?);
        let relay = self.relay(ChannelRow::Reconnect)?;
        relay.cut().await;
        let body = Bytes::from(vec![b'x'; self.args.size]);
        near.put(put(queue, &body, None), None).await?;
        relay.heal();
        let healed = Instant::now();
        if far.get(get(queue, PATIENCE), None).await?.is_none() {
            return Err(Failure::System("the channel did not restart".to_owned()));
        }
        Ok(Sample {
            reached: healed.elapsed().as_secs_f64(),
            of: Vec::new(),
        })
    }

    async fn slow(&self, invocation: &mut Invocation, queue: &str) -> Result<Sample, Failure> {
        let near = client(invocation, &self.nodes.near).await?;
        let far = client(invocation, &self.nodes.far).await?;
        let (near, far) = (near.session().await?, far.session().await?);
        let relay = self.relay(ChannelRow::Slow)?;
        relay.set_bytes_per_second(SLOW_BYTES_PER_SECOND);
        let body = Bytes::from(vec![b'x'; SLOW_MESSAGE_BYTES as usize]);
        let began = Instant::now();
        near.put(put(queue, &body, None), None).await?;
        if far.get(get(queue, PATIENCE), None).await?.is_none() {
            let text = "the message did not cross the slow link";
            return Err(Failure::System(text.to_owned()));
        }
        let seconds = began.elapsed().as_secs_f64();
        let link = f64::from(SLOW_MESSAGE_BYTES) / f64::from(SLOW_BYTES_PER_SECOND);
        Ok(Sample {
            reached: seconds / link,
            of: vec![("seconds", seconds), ("link", link)],
        })
    }

    fn relay(&self, row: ChannelRow) -> Result<&Relay, Failure> {
        let relay = self.relays.get(&row);
        relay.ok_or_else(|| Failure::System("no relay was started".to_owned()))
    }

    fn load(&self, queue: &str, messages: u64) -> Result<BenchArgs, Failure> {
        Ok(BenchArgs {
            queue: QueueName::new(queue).map_err(|e| Failure::System(e.to_string()))?,
            clients: 1,
            queues: 1,
            size: self.args.size,
            messages,
            duration: None,
            rate: None,
            window: self.args.window,
            persistent: true,
            nonpersistent: false,
            syncpoint: None,
            keys: None,
            idle: self.args.idle,
            verify: true,
            csv: false,
        })
    }

    /// One message a second through each of the quiet channels.
    fn quiet_load(&self, seconds: u64) -> Result<BenchArgs, Failure> {
        Ok(BenchArgs {
            clients: QUIET_CHANNELS,
            queues: QUIET_CHANNELS,
            rate: Some(QUIET_CHANNELS),
            ..self.load(&queue(&objects(ChannelRow::Quiet)), seconds)?
        })
    }

    /// Puts on the first node, and gets where the messages go.
    async fn run(
        &self,
        invocation: &mut Invocation,
        load: BenchArgs,
        workload: Workload,
    ) -> Result<Measured, Failure> {
        let Nodes { near, far, .. } = &self.nodes;
        let target = if load.queue.as_str() == NEAR_QUEUE {
            near
        } else {
            far
        };
        let nodes: &[&Node] = match workload {
            Workload::Put => &[near],
            Workload::Get => &[target],
            Workload::PutGet | Workload::RoundTrip => &[near, target],
        };
        let mut clients = Vec::new();
        for node in nodes {
            for _ in 0..load.clients {
                clients.push(client(invocation, node).await?);
            }
        }
        // Each node has one queue manager: no name is that one.
        let gets_only = workload == Workload::Get;
        let load = Load::new(load, gets_only, String::new(), Run::begin()?);
        let load = Arc::new(load);
        let before = self.nodes.cpu();
        let tally = run_tasks(&load, workload, clients).await?;
        let after = self.nodes.cpu();
        if workload != Workload::Put {
            let client = client(invocation, target).await?;
            look_at_rest(&client, &load, workload, "").await?;
        }
        let report = report_of(&load, workload, tally, 0.0);
        judge(&report)?;
        Ok(Measured {
            report,
            cpu: [0, 1].map(|n: usize| after[n].since(&before[n])),
        })
    }
}
