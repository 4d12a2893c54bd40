//! The measurements of `ferrymq bench channel`, on channels from `QM1` to `QM2` over mutual TLS.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::ValueEnum as _;
use ferrymq_client::{Client, Session};
use ferrymq_launcher::{Link, Node, PATIENCE, float};
use ferrymq_operations::Operations as _;

use super::load::{Load, Workload};
use super::nodes::{ANY_LENGTH, Nodes, depth, get, mqsc, put, system};
use super::report::Report;
use crate::cli::{BenchArgs, ChannelBenchArgs, ChannelRow};
use crate::failure::Failure;

/// The nodes of the senders and of the receivers.
const NEAR: usize = 0;
const FAR: usize = 1;

/// Local queues of the first node, for comparison: one for put and get, and one that is only put to.
const NEAR_QUEUE: &str = "HERE";
const PUT_QUEUE: &str = "HERE.PUT";

/// Messages that go first, so that a channel runs when the clock starts.
const WARM_UP: u64 = 200;

/// A put that waits for the last one is so much slower that this share of the messages is enough.
const ONE_BY_ONE_SHARE: u64 = 20;

/// The round trips of a long link, and of one between two regions.
const ROUND_TRIP: Duration = Duration::from_millis(200);
const WAN_ROUND_TRIP: Duration = Duration::from_millis(50);

/// Their loads are this many times as long, so that the first round trip is a small part of the time.
const DISTANCE_LOADS: u64 = 4;

/// Room for 16,000 messages on their way: 64,000 a second, if batches take as long at the ends as the link does.
const DISTANCE_BATCHES: &str = "BATCHSZ(1000) BATCHWND(16)";

/// The slow link, 128 kbit/s, and its message.
const SLOW_BYTES_PER_SECOND: u32 = 16_000;
const SLOW_MESSAGE_BYTES: usize = 1_000_000;

/// Channels that have little to do, and for how many seconds.
const QUIET_CHANNELS: u32 = 100;
const QUIET_SECONDS: u64 = 10;

/// SHORTTMR of the channel whose link is cut.
pub(super) const RETRY_SECONDS: f64 = 2.0;

/// The pause between two checks of a transmission queue's depth.
const DEPTH_POLL: Duration = Duration::from_millis(50);

/// One measurement.
#[derive(Debug)]
pub(super) struct Sample {
    pub(super) reached: f64,
    /// The figures from which it is computed.
    pub(super) of: Vec<(&'static str, f64)>,
}

impl Sample {
    /// The rate of a load relative to that of another.
    fn ratio(ours: &Measured, other: &Measured) -> Self {
        let (rate, beside) = (ours.report.rate, other.report.rate);
        Self {
            reached: rate / beside,
            of: vec![("rate", rate), ("beside", beside)],
        }
    }
}

/// A load that was run, and the CPU seconds of both nodes meanwhile.
struct Measured {
    report: Report,
    cpu: [f64; 2],
}

/// The name of a row on the command line.
pub(super) fn name(row: ChannelRow) -> String {
    let value = row.to_possible_value();
    value.map_or_else(String::new, |value| value.get_name().to_owned())
}

/// The queue of a row on both nodes. Its channel and transmission queue have this name with a prefix.
fn queue(row: ChannelRow) -> String {
    name(row).to_uppercase()
}

/// The definitions of a row's channels on each node. The senders connect to `address`.
fn channels(row: ChannelRow, address: &str) -> [String; 2] {
    let (batches, retry) = match row {
        ChannelRow::Distance => (DISTANCE_BATCHES, String::new()),
        ChannelRow::Single => ("BATCHSZ(1) BATCHWND(1)", String::new()),
        ChannelRow::Reconnect => ("", format!("SHORTTMR({RETRY_SECONDS})")),
        _ => ("", String::new()),
    };
    let queues = match row {
        ChannelRow::Quiet => Vec::from_iter((1..=QUIET_CHANNELS).map(|n| format!("QUIET.{n}"))),
        _ => vec![queue(row)],
    };
    let both = format!("SSLCIPH(ANY_TLS12_OR_HIGHER) {ANY_LENGTH} {batches}");
    let address = address.replace(':', "(");
    let [mut near, mut far] = [String::new(), String::new()];
    for queue in queues {
        far += &local_queue(&queue, "");
        far += &format!("DEFINE CHANNEL(QM1.{queue}) CHLTYPE(RCVR) {both} SSLPEER('CN=node1')\n");
        near += &local_queue(&format!("XMIT.{queue}"), "USAGE(XMITQ)");
        near += &format!(
            "DEFINE QREMOTE({queue}) RNAME({queue}) RQMNAME(QM2) XMITQ(XMIT.{queue})\n\
             DEFINE CHANNEL(QM1.{queue}) CHLTYPE(SDR) {both} {retry} SSLPEER('CN=node2') +\n\
             CONNAME('{address})') XMITQ(XMIT.{queue})\n\
             START CHANNEL(QM1.{queue})\n"
        );
    }
    [near, far]
}

fn local_queue(name: &str, attributes: &str) -> String {
    format!("DEFINE QLOCAL({name}) MAXDEPTH(999999999) {ANY_LENGTH} {attributes}\n")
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

/// The CPU seconds of each of a node's network threads so far, by thread id.
fn network_seconds(node: &Node) -> BTreeMap<String, f64> {
    let threads = std::fs::read_dir(format!("/proc/{}/task", node.process().id()));
    let seconds = |thread: &Path| {
        let name = std::fs::read_to_string(thread.join("comm")).ok()?;
        let times = std::fs::read_to_string(thread.join("schedstat")).ok()?;
        let nanoseconds: f64 = times.split_whitespace().next()?.parse().ok()?;
        name.starts_with("tokio-").then_some(nanoseconds / 1e9)
    };
    let threads = threads.into_iter().flatten().flatten();
    let threads =
        threads.filter_map(|it| Some((it.file_name().into_string().ok()?, seconds(&it.path())?)));
    threads.collect()
}

/// Two nodes, and the channels between them.
#[derive(Debug)]
pub(super) struct Bench<'a> {
    args: &'a ChannelBenchArgs,
    nodes: Nodes,
    /// For the rows whose channel goes through a relay.
    links: BTreeMap<ChannelRow, Link>,
}

impl<'a> Bench<'a> {
    /// Starts the nodes and the channels of these rows.
    pub(super) async fn start(
        args: &'a ChannelBenchArgs,
        rows: &[ChannelRow],
    ) -> Result<Self, Failure> {
        use ChannelRow::{Distance, Reconnect, Slow, Wan};
        let nodes = Nodes::start(&args.dir, 2, "")?;
        let links =
            BTreeMap::from([Distance, Reconnect, Wan, Slow].map(|row| (row, Link::default())));
        mqsc(
            &nodes[NEAR],
            &(local_queue(NEAR_QUEUE, "") + &local_queue(PUT_QUEUE, "")),
        )?;
        for row in rows {
            let address = match links.get(row) {
                Some(link) => link
                    .relay_to(&nodes[FAR].address)
                    .map_err(Failure::System)?,
                None => nodes[FAR].address.clone(),
            };
            let [near, far] = channels(*row, &address);
            mqsc(&nodes[FAR], &far)?;
            mqsc(&nodes[NEAR], &near)?;
        }
        let bench = Self { args, nodes, links };
        for row in rows {
            let load = match row {
                ChannelRow::Quiet => bench.quiet_load(1),
                _ => bench.load(&queue(*row), WARM_UP),
            };
            bench.put_and_get(load).await?;
        }
        Ok(bench)
    }

    pub(super) async fn measure(&self, row: ChannelRow) -> Result<Sample, Failure> {
        let (queue, messages) = (queue(row), self.args.messages);
        let load = self.load(&queue, messages);
        match row {
            ChannelRow::Persistent => {
                let far = self.put_and_get(load).await?;
                let near = self.put_and_get(self.load(NEAR_QUEUE, messages)).await?;
                Ok(Sample::ratio(&far, &near))
            }
            ChannelRow::Fast => {
                let mut fast = load.clone();
                fast.nonpersistent = true;
                let fast = self.put_and_get(fast).await?;
                Ok(Sample::ratio(&fast, &self.put_and_get(load).await?))
            }
            ChannelRow::Cpu => self.cpu(load).await,
            ChannelRow::Distance => self.distance(row, ROUND_TRIP).await,
            ChannelRow::Wan => self.distance(row, WAN_ROUND_TRIP).await,
            ChannelRow::Slow => self.slow(&queue).await,
            ChannelRow::Quiet => self.quiet().await,
            ChannelRow::Reconnect => self.reconnect(&queue).await,
            ChannelRow::Single => self.single(&queue).await,
        }
    }

    async fn single(&self, queue: &str) -> Result<Sample, Failure> {
        let messages = (self.args.messages / ONE_BY_ONE_SHARE).max(1);
        let channel = self.put_and_get(self.load(queue, messages)).await?;
        let mut put = self.load(PUT_QUEUE, messages);
        put.window = 1;
        Ok(Sample::ratio(
            &channel,
            &self.run(put, Workload::Put).await?,
        ))
    }

    async fn distance(&self, row: ChannelRow, round_trip: Duration) -> Result<Sample, Failure> {
        let load = self.load(
            &queue(row),
            self.args.messages.saturating_mul(DISTANCE_LOADS),
        );
        self.links[&row].set_round_trip(round_trip);
        let long = self.put_and_get(load.clone()).await?;
        self.links[&row].set_round_trip(Duration::ZERO);
        Ok(Sample::ratio(&long, &self.put_and_get(load).await?))
    }

    async fn quiet(&self) -> Result<Sample, Failure> {
        let Measured { report, cpu } = self.put_and_get(self.quiet_load(QUIET_SECONDS)).await?;
        let [sender, receiver] = cpu.map(|cpu| cpu / report.seconds * 100.0);
        Ok(Sample {
            reached: sender + receiver,
            of: vec![("sender", sender), ("receiver", receiver)],
        })
    }

    /// The messages are put before the channel starts, and are got when it has moved them all.
    async fn cpu(&self, load: BenchArgs) -> Result<Sample, Failure> {
        let (queue, near) = (load.queue.to_string(), self.nodes.client(NEAR).await?);
        command(&near, &format!("STOP CHANNEL(QM1.{queue})")).await?;
        self.run(load.clone(), Workload::Put).await?;
        let threads = [NEAR, FAR].map(|node| network_seconds(&self.nodes[node]));
        let (before, began) = (self.cpu_seconds(), Instant::now());
        command(&near, &format!("START CHANNEL(QM1.{queue})")).await?;
        while depth(&near, &format!("XMIT.{queue}")).await? > 0 {
            if began.elapsed() > PATIENCE {
                let text = format!("transmission queue XMIT.{queue} did not drain");
                return Err(Failure::System(text));
            }
            tokio::time::sleep(DEPTH_POLL).await;
        }
        let (after, seconds) = (self.cpu_seconds(), began.elapsed().as_secs_f64());
        let each = |seconds: f64| seconds / float(self.args.messages) * 1e6;
        // A thread that has ended is not counted.
        let [sender, receiver] = [NEAR, FAR].map(|node| {
            let now = network_seconds(&self.nodes[node]).into_iter();
            each(
                now.map(|(id, now)| now - threads[node].get(&id).unwrap_or(&0.0))
                    .sum(),
            )
        });
        let both = each(after[NEAR] - before[NEAR] + after[FAR] - before[FAR]);
        self.run(load, Workload::Get).await?;
        Ok(Sample {
            reached: sender + receiver,
            of: vec![
                ("sender", sender),
                ("receiver", receiver),
                ("both nodes", both),
                ("rate", float(self.args.messages) / seconds),
            ],
        })
    }

    async fn sessions(&self) -> Result<[Session; 2], Failure> {
        Ok([
            self.nodes.session(NEAR).await?,
            self.nodes.session(FAR).await?,
        ])
    }

    async fn reconnect(&self, queue: &str) -> Result<Sample, Failure> {
        let ([near, far], link) = (self.sessions().await?, &self.links[&ChannelRow::Reconnect]);
        // The link heals just after a retry has failed.
        let refused = link.cut().recv_timeout(PATIENCE);
        refused.map_err(|e| system("see the channel retry", e))?;
        let body = Bytes::from(vec![b'x'; self.args.size]);
        near.put(put(queue, &body, None), None).await?;
        link.heal();
        let healed = Instant::now();
        if far.get(get(queue, PATIENCE), None).await?.is_none() {
            return Err(Failure::System("the channel did not restart".to_owned()));
        }
        Ok(Sample {
            reached: healed.elapsed().as_secs_f64(),
            of: Vec::new(),
        })
    }

    async fn slow(&self, queue: &str) -> Result<Sample, Failure> {
        let [near, far] = self.sessions().await?;
        self.links[&ChannelRow::Slow].set_bytes_per_second(SLOW_BYTES_PER_SECOND);
        let (body, began) = (Bytes::from(vec![b'x'; SLOW_MESSAGE_BYTES]), Instant::now());
        near.put(put(queue, &body, None), None).await?;
        if far.get(get(queue, PATIENCE), None).await?.is_none() {
            let text = "the message did not cross the slow link";
            return Err(Failure::System(text.to_owned()));
        }
        let seconds = began.elapsed().as_secs_f64();
        let link = float(SLOW_MESSAGE_BYTES) / float(SLOW_BYTES_PER_SECOND);
        Ok(Sample {
            reached: seconds / link,
            of: vec![("seconds", seconds), ("link", link)],
        })
    }

    fn load(&self, queue: &str, messages: u64) -> BenchArgs {
        BenchArgs {
            window: self.args.window,
            idle: self.args.idle,
            verify: true,
            ..BenchArgs::of(queue, self.args.size, messages)
        }
    }

    /// One message a second through each of the quiet channels.
    fn quiet_load(&self, seconds: u64) -> BenchArgs {
        BenchArgs {
            clients: QUIET_CHANNELS,
            queues: QUIET_CHANNELS,
            rate: Some(QUIET_CHANNELS),
            ..self.load(&queue(ChannelRow::Quiet), seconds)
        }
    }

    fn cpu_seconds(&self) -> [f64; 2] {
        [NEAR, FAR].map(|node| self.nodes[node].cpu_seconds())
    }

    async fn put_and_get(&self, load: BenchArgs) -> Result<Measured, Failure> {
        self.run(load, Workload::PutGet).await
    }

    /// Puts on the first node, and gets where the messages arrive.
    async fn run(&self, args: BenchArgs, workload: Workload) -> Result<Measured, Failure> {
        let is_local = args.queue.as_str() == NEAR_QUEUE;
        let target = if is_local { NEAR } else { FAR };
        let nodes: &[usize] = match workload {
            Workload::Put => &[NEAR],
            Workload::Get => &[target],
            Workload::PutGet | Workload::RoundTrip => &[NEAR, target],
        };
        let mut clients = Vec::new();
        for node in nodes {
            for _ in 0..args.clients {
                clients.push(self.nodes.client(*node).await?);
            }
        }
        // Each node has one queue manager, which the empty name selects.
        let load = Load::begin(args, workload, String::new())?;
        let before = self.cpu_seconds();
        let tally = load.run(clients).await?;
        let after = self.cpu_seconds();
        if workload != Workload::Put {
            load.check_queues(&self.nodes.client(target).await?).await?;
        }
        let report = load.report(tally, 0.0);
        report.check()?;
        let cpu = [NEAR, FAR].map(|node| after[node] - before[node]);
        Ok(Measured { report, cpu })
    }
}
