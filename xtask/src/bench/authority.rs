//! The server CPU that authority records add to a put.

use ferrymq_launcher::{CHANNEL, Layout, Result, median};
use serde_json::{Value, json};

use super::Bench;
use super::load::{deep_queues, load};

const MESSAGES: u64 = 400_000;
const RECORDS: usize = 1_000;
const QUEUE: &str = "BENCH.AUTHORITY";
/// Non-persistent puts are the cheapest, so they show the check most clearly.
const LOAD: &str = "put --nonpersistent --size 64";

/// Runs the same load with `AUTHREC(DISABLED)` and `AUTHREC(ENABLED)` in turn, and prints the median ratio of the pairs.
pub(super) fn measure(bench: &Bench<'_>) -> Result<Value> {
    let cluster = bench.cluster("", Layout::Separate(1))?.tls().start()?;
    let node = &cluster.nodes[0];
    node.mqsc(&objects())?;
    let cpu_us = |setting: &str| -> Result<f64> {
        node.mqsc(&format!(
            "CLEAR QLOCAL({QUEUE})\nALTER QMGR AUTHREC({setting})"
        ))?;
        Ok(load(node, QUEUE, bench.messages(MESSAGES), LOAD)?.server_us)
    };
    // Warms the server up.
    cpu_us("ENABLED")?;
    let mut ratios = bench.repeat(|| {
        // This order cancels a steady drift of the machine's speed.
        let before = cpu_us("DISABLED")?;
        let enabled = cpu_us("ENABLED")? + cpu_us("ENABLED")?;
        Ok(enabled / (before + cpu_us("DISABLED")?))
    })?;
    ratios.sort_by(f64::total_cmp);
    let median = median(ratios.clone());
    println!(
        "server CPU per put with {RECORDS} authority records, against none: {median:.3} (target <=1.010; runs {ratios:.3?})"
    );
    Ok(json!({ "cpu_ratio": median, "runs": ratios }))
}

fn objects() -> String {
    let grant = |profile: &str| {
        format!(
            "SET AUTHREC PROFILE('{profile}.**') OBJTYPE(QUEUE) PRINCIPAL('load') AUTHADD(PUT,INQ)\n"
        )
    };
    let mut script = format!(
        "ALTER CHANNEL({CHANNEL}) CHLTYPE(SVRCONN) MCAUSER('load')\n\
         SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('load') AUTHADD(CONNECT,INQ)\n"
    );
    script.extend((1..RECORDS).map(|number| grant(&format!("OTHER{number}"))));
    script + &grant("BENCH") + &deep_queues([QUEUE])
}
