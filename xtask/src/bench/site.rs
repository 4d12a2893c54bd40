//! Three replicas and a recovery site, behind a link that is distant, slow or cut.

use std::thread;
use std::time::Duration;

use ferrymq_launcher::{Cluster, Launcher, Layout, Link, Result};
use serde_json::{Value, json};

use super::load::{
    Producer, Sample, deep_queues, sample_during, seconds, wait_in_sync, wait_until_idle,
};
use super::{Bench, highest};

const ROUND_TRIP: Duration = Duration::from_millis(80);

/// Of each connection on the slow link. A put of 1 KiB takes about 1,250 bytes. At four times this rate, the relay itself takes
/// a quarter of a core from the nodes.
const BYTES_PER_SECOND: u32 = 1_000_000;
const HALF_RATE: u32 = BYTES_PER_SECOND / 2 / 1250;

/// Calls to the nodes of the recovery site pass `link`.
fn start(bench: &Bench<'_>, link: &Link) -> Result<Cluster> {
    let options = "--qmgrs QM1 --recovery-nodes 3 --port 0".to_owned();
    let mut cluster = bench.cluster("", Layout::Init(options))?.configure()?;
    let (launcher, file) = (cluster.launcher(), |name: &str| {
        format!("{name}/ferrymq.toml")
    });
    for remote in &cluster.nodes[3..] {
        let entry = format!("name = \"{}\"\npeer = \"", remote.name);
        let text = launcher.read(&file("node1"))?;
        let address = text
            .split_once(&entry)
            .and_then(|(_, rest)| rest.split('"').next());
        let address = address.ok_or("init has listed no peer")?;
        let relayed = format!("{entry}{}", link.relay_to(address)?);
        for node in &cluster.nodes {
            let text = launcher.read(&file(&node.name))?;
            launcher.write(
                &file(&node.name),
                &text.replace(&format!("{entry}{address}"), &relayed),
            )?;
        }
    }
    cluster.start()?;
    cluster.nodes[0].mqsc(&deep_queues(["LOAD"]))?;
    Ok(cluster)
}

fn put(client: &Launcher, options: &str) -> Result<Sample> {
    let report = client.json(&format!("bench put --queue LOAD {options}"))?;
    Ok(Sample::new(&report, 0.0))
}

pub(super) fn measure(bench: &Bench<'_>) -> Result<Value> {
    let link = Link::default();
    let cluster = start(bench, &link)?;
    let client = cluster.nodes[0].client().with_options("-m QM1");
    let reset = || {
        link.heal();
        link.set_round_trip(Duration::ZERO);
        link.set_bytes_per_second(None);
        cluster.nodes[0].mqsc("CLEAR QLOCAL(LOAD)")?;
        wait_in_sync(&cluster)?;
        cluster.nodes.iter().for_each(wait_until_idle);
        Ok::<_, String>(())
    };
    // Until the journals have their full size, each new segment is written on all six nodes, which share one disk.
    for _ in 0..4 {
        put(&client, "--size 1MiB --window 8 --messages 300")?;
        reset()?;
    }
    let duration = format!("--duration {}ms", 4000 / bench.plan.shorter);
    let mut results = json!({});
    for condition in ["distant", "slow", "cut"] {
        let [rate, rate_ratio, p99_ratio] = bench.medians(|| {
            reset()?;
            let near = put(&client, &duration)?;
            reset()?;
            link.set_round_trip(ROUND_TRIP);
            link.set_bytes_per_second((condition == "slow").then_some(BYTES_PER_SECOND));
            let _refusals = (condition == "cut").then(|| link.cut());
            let far = put(&client, &duration)?;
            eprintln!(
                "{condition}: {:.0} puts a second, and {:.0} without distance",
                far.rate, near.rate
            );
            Ok([far.rate, far.rate / near.rate, far.p99 / near.p99])
        })?;
        println!(
            "{condition} link: {rate:.0} puts a second; against no distance, rate {rate_ratio:.2} and p99 {p99_ratio:.2}"
        );
        results[condition] =
            json!({ "rate": rate, "rate_ratio": rate_ratio, "p99_ratio": p99_ratio });
    }

    reset()?;
    link.set_round_trip(ROUND_TRIP);
    link.set_bytes_per_second(BYTES_PER_SECOND);
    let lags = sample_during(
        || put(&client, &format!("--duration 10s --rate {HALF_RATE}")),
        || {
            thread::sleep(Duration::from_millis(200));
            let status = client.json("replica status")?;
            let replicas = status["qmgrs"][0]["replicas"]
                .as_array()
                .into_iter()
                .flatten();
            Ok(replicas
                .filter_map(|it| it["lag_seconds"].as_f64())
                .fold(0.0, f64::max))
        },
    )?;
    println!(
        "highest lag at half of the link's bandwidth: {:.2} s",
        highest(&lags)
    );
    results["lag_seconds"] = highest(&lags).into();

    reset()?;
    link.set_round_trip(ROUND_TRIP);
    let mut producer = Producer::start(&client, "put LOAD")?;
    let mut waits = Vec::new();
    for site in ["recovery", "main"] {
        let switch = || client.run(&format!("site switch {site}"));
        waits.extend(sample_during(switch, || seconds(|| producer.put()))?);
        wait_in_sync(&cluster)?;
    }
    println!(
        "slowest put in a planned switch and back: {:.2} s",
        highest(&waits)
    );
    results["switch_wait_seconds"] = highest(&waits).into();
    Ok(results)
}
