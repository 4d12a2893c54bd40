//! A uniform cluster of three members, against three queue managers that are not in one.

use std::process::Stdio;
use std::thread::sleep;
use std::time::{Duration, Instant};

use ferrymq_launcher::{
    Cluster, FOUNDERS, Layout, Node, PATIENCE, Process, Result, float, in_parallel, median, retry,
};
use serde_json::{Value, json};

use super::load::{consumers, deep_queues, displays, finish, load, seconds, wait_until_idle};
use super::{Bench, highest};

const BACKLOG: u64 = 200_000;

/// Messages that each member puts and gets in the comparison of CPU.
const LOCAL_MESSAGES: u64 = 100_000;

/// The other members know within this time that a consumer has come or gone.
const ANNOUNCEMENT: Duration = Duration::from_secs(4);

/// Workers of the pool, and the requests that they share.
const WORKERS: usize = 6;
const REQUESTS: u64 = 600;

const PUBLICATIONS: u64 = 100_000;

/// Members of the larger cluster in the comparison of publications.
const MANY_MEMBERS: usize = 10;

const JOIN: &str = "ALTER QMGR UNICLUS(BENCH)";
const TLS: &str = "SSLCIPH(ANY_TLS12_OR_HIGHER) SSLPEER('O=FerryMQ')";
const PUT: &str = "put SINGLE hello --persistent";
const GET: &str = "get SINGLE --wait 30s";

pub(super) fn measure(bench: &Bench<'_>) -> Result<Value> {
    let (mut uniform, plain) = (start(bench, "uniform", JOIN)?, start(bench, "plain", "")?);
    let (members, singles) = (&uniform.nodes, &plain.nodes);
    Ok(json!({
        "consumer_waits": delay(bench, "to a consumer that waits", 1, || to_waiting_consumer(members))?,
        "message_waits": delay(bench, "to a consumer that comes later", 1, || to_new_consumer(members))?,
        "backlog": backlog(bench, members, singles)?,
        "cpu": cpu(bench, members, singles)?,
        "worker_pool": worker_pool(bench, members, singles)?,
        "backup": super::cluster_backup::measure(bench, &uniform)?,
        "member_returns": delay(bench, "to a member that returns", 2, || to_returning_member(&mut uniform.nodes))?,
        // Last, because it adds members.
        "publication": publication(bench, &mut uniform)?,
    }))
}

fn start(bench: &Bench<'_>, folder: &str, more: &str) -> Result<Cluster> {
    let cluster = bench.cluster(folder, Layout::Joined(1))?.start()?;
    let script = deep_queues(["SINGLE", "BACKLOG", "LOCAL", "WORK", "DONE"]) + more;
    (cluster.nodes.iter()).try_for_each(|node| node.mqsc(&script))?;
    Ok(cluster)
}

/// The times include the start of a command and its TLS handshake, and the first also the start of the channel.
fn delay(
    bench: &Bench<'_>,
    name: &str,
    wanted_seconds: u32,
    once: impl FnMut() -> Result<f64>,
) -> Result<Value> {
    let seconds = bench.repeat(once)?;
    let (worst, median) = (highest(&seconds), median(seconds));
    println!(
        "a message from another member {name}: median {median:.3} s, worst {worst:.3} s (wanted <={wanted_seconds})"
    );
    Ok(json!({ "median_seconds": median, "worst_seconds": worst }))
}

fn to_waiting_consumer(nodes: &[Node]) -> Result<f64> {
    let consumer = nodes[1].client().spawn(GET)?;
    sleep(ANNOUNCEMENT);
    seconds(|| nodes[0].client().run(PUT).and_then(|_| finish(consumer)))
}

fn to_new_consumer(nodes: &[Node]) -> Result<f64> {
    sleep(ANNOUNCEMENT);
    nodes[0].client().run(PUT)?;
    seconds(|| nodes[1].client().run(GET))
}

/// From the moment at which the restarted node listens. The cluster sender is retrying by then.
fn to_returning_member(nodes: &mut [Node]) -> Result<f64> {
    nodes[1].kill();
    nodes[0].client().run("put SINGLE@QM2 hello --persistent")?;
    sleep(ANNOUNCEMENT);
    nodes[1].start()?;
    seconds(|| nodes[1].client().run(GET))
}

/// A consumer at `QM2` gets the messages at `QM1`: from the queue itself, or from the transmission queue of a stopped channel.
fn backlog(bench: &Bench<'_>, members: &[Node], singles: &[Node]) -> Result<Value> {
    let (sender, address) = (&singles[0], singles[1].address.replace(':', "("));
    singles[1].mqsc(&format!(
        "DEFINE CHANNEL(PLAIN) CHLTYPE(RCVR) REPLACE {TLS}"
    ))?;
    sender.mqsc(&format!(
        "DEFINE QLOCAL(QM2) USAGE(XMITQ) REPLACE MAXDEPTH(999999999)\n\
         DEFINE QREMOTE(REMOTE) REPLACE RNAME(BACKLOG) RQMNAME(QM2)\n\
         DEFINE CHANNEL(PLAIN) CHLTYPE(SDR) REPLACE XMITQ(QM2) CONNAME('{address})') {TLS}\n\
         START CHANNEL(PLAIN)\n"
    ))?;
    let messages = bench.messages(BACKLOG);
    let rate = |nodes: &[Node], queue: &str, release: &dyn Fn() -> Result<()>| -> Result<f64> {
        sleep(ANNOUNCEMENT);
        load(&nodes[0], queue, messages, "put --window 1024")?;
        wait_until_idle(&nodes[0]);
        let start = Instant::now();
        release()?;
        load(&nodes[1], "BACKLOG", messages, "get --verify --window 1000")?;
        Ok(float(messages) / start.elapsed().as_secs_f64())
    };
    let [moved, sent] = bench.medians(|| {
        let moved = rate(members, "BACKLOG", &|| Ok(()))?;
        sender.mqsc("STOP CHANNEL(PLAIN)")?;
        let sent = rate(singles, "REMOTE", &|| sender.mqsc("START CHANNEL(PLAIN)"))?;
        Ok([moved, sent])
    })?;
    let ratio = moved / sent;
    println!(
        "a backlog of {messages} moves at {moved:.0}/s, over a plain channel at {sent:.0}/s: {ratio:.2} (wanted >=0.50)"
    );
    Ok(json!({ "messages": messages, "rate": moved, "channel_rate": sent, "ratio": ratio }))
}

/// Runs `work` for all nodes at the same time.
fn on_all<T: Send>(nodes: &[Node], work: impl Fn(&Node) -> Result<T> + Sync) -> Result<Vec<T>> {
    in_parallel(nodes, work).into_iter().collect()
}

fn cpu_seconds(nodes: &[Node]) -> f64 {
    nodes.iter().map(Node::cpu_seconds).sum()
}

/// Every queue manager has a producer and a consumer.
fn cpu(bench: &Bench<'_>, members: &[Node], singles: &[Node]) -> Result<Value> {
    let messages = bench.messages(LOCAL_MESSAGES);
    let server_us = |nodes: &[Node]| -> Result<f64> {
        // The consumers come first, so that few messages move. Those make their shares unequal, so none ends by itself.
        let _consumers = on_all(nodes, |node| consumers(node, "LOCAL", 1, messages * 4))?;
        nodes.iter().for_each(wait_until_idle);
        let before = cpu_seconds(nodes);
        on_all(nodes, |node| load(node, "LOCAL", messages, "put"))?;
        on_all(nodes, wait_until_consumed)?;
        Ok((cpu_seconds(nodes) - before) * 1e6 / float(messages) / float(FOUNDERS))
    };
    let [member, single] = bench.medians(|| Ok([server_us(members)?, server_us(singles)?]))?;
    let ratio = member / single;
    println!(
        "server CPU a message with consumers on every member: {member:.1} us, outside a uniform cluster {single:.1} us: {ratio:.2} (wanted <=1.10)"
    );
    Ok(json!({ "server_us": member, "single_server_us": single, "ratio": ratio }))
}

fn wait_until_consumed(node: &Node) -> Result<()> {
    retry(PATIENCE, || {
        wait_until_idle(node);
        displays(node, "DISPLAY QLOCAL(LOCAL) CURDEPTH", "CURDEPTH(0)")
    })
}

/// One producer on `QM1`, and workers that take 0.3 s a request: two on each member, or all on one queue manager.
fn worker_pool(bench: &Bench<'_>, members: &[Node], singles: &[Node]) -> Result<Value> {
    let rate = |nodes| pool_rate(nodes, bench.messages(REQUESTS).max(60));
    let [rate, single] = bench.medians(|| Ok([rate(members)?, rate(&singles[..1])?]))?;
    let ratio = rate / single;
    println!(
        "{WORKERS} workers that take 0.3 s a message: {rate:.1}/s, on one queue manager {single:.1}/s: {ratio:.2} (wanted >=0.90)"
    );
    Ok(json!({ "rate": rate, "single_rate": single, "ratio": ratio }))
}

/// Requests a second, from the first put until the producer has the last reply.
fn pool_rate(nodes: &[Node], requests: u64) -> Result<f64> {
    let mut workers = Vec::new();
    for node in nodes.iter().cycle().take(WORKERS) {
        let mut work = node.client().line("reply WORK --exec 'cat; sleep 0.3'");
        workers.push(Process::spawn(
            work.stdout(Stdio::null()).stderr(Stdio::null()),
        )?);
    }
    sleep(ANNOUNCEMENT);
    let (client, start) = (nodes[0].client(), Instant::now());
    client.run(&format!(
        "put WORK job --reply-to DONE --persistent --count {requests}"
    ))?;
    let replies = client.run(&format!("get DONE --lines --wait 30s --count {requests}"))?;
    let replies = replies.lines().count();
    if u64::try_from(replies) != Ok(requests) {
        return Err(format!("{requests} requests got {replies} replies"));
    }
    Ok(float(replies) / start.elapsed().as_secs_f64())
}

/// A publisher on `QM1` and its only subscriber on `QM2`, before and after the cluster has grown.
fn publication(bench: &Bench<'_>, cluster: &mut Cluster) -> Result<Value> {
    cluster.nodes[0].mqsc("ALTER TOPIC(SYSTEM.BASE.TOPIC) CLUSTER(BENCH)")?;
    let count = bench.messages(PUBLICATIONS);
    let few = median(bench.repeat(|| publication_us(&cluster.nodes, count))?);
    for _ in FOUNDERS..MANY_MEMBERS {
        cluster.join()?.mqsc(JOIN)?;
    }
    let many = median(bench.repeat(|| publication_us(&cluster.nodes, count))?);
    let ratio = many / few;
    println!(
        "server CPU a publication with one subscriber: {many:.1} us with {MANY_MEMBERS} members, {few:.1} us with {FOUNDERS}: {ratio:.2} (wanted <=1.20)"
    );
    Ok(json!({ "server_us": many, "three_members_server_us": few, "ratio": ratio }))
}

/// The CPU of all nodes, until those without a subscriber are idle too.
fn publication_us(nodes: &[Node], count: u64) -> Result<f64> {
    let [from, to] = [nodes[0].client(), nodes[1].client()];
    let subscribe = format!("sub prices --durable BENCH --remove --count {count} --wait 2m");
    let subscriber = to.spawn(&subscribe)?;
    retry(PATIENCE, || to.run("mqsc -e 'DISPLAY SBSTATUS(BENCH)'"))?;
    sleep(ANNOUNCEMENT);
    let cpu_when_idle = || {
        in_parallel(nodes, wait_until_idle);
        cpu_seconds(nodes)
    };
    let (before, body) = (cpu_when_idle(), "x".repeat(1024));
    from.run(&format!("pub prices {body} --persistent --count {count}"))?;
    finish(subscriber)?;
    Ok((cpu_when_idle() - before) * 1e6 / float(count))
}
