//! The server CPU that authority records and teams add to a put, and to a message over a channel.

use ferrymq_launcher::{Cluster, Layout, Node, PATIENCE, Result, float, median, retry};
use serde_json::{Value, json};

use super::Bench;
use super::load::{deep_queues, displays, load};

const MESSAGES: u64 = 200_000;
const RECORDS: usize = 1_000;
const TEAMS: usize = 10;
const QUEUE: &str = "BENCH.AUTHORITY";
const REMOTE_QUEUE: &str = "BENCH.THERE";
/// Non-persistent puts are the cheapest, so they show the checks most clearly.
const LOAD: &str = "put --nonpersistent --size 64";

/// Runs the same loads on a cluster with records and teams and on one without, in turn, and prints the median ratios of the pairs.
pub(super) fn measure(bench: &Bench<'_>) -> Result<Value> {
    let (plain, guarded) = (
        start(bench, "plain", false)?,
        start(bench, "guarded", true)?,
    );
    let mut results = json!({});
    for (key, what, queue, destination) in [
        ("put", "put", QUEUE, 0),
        ("channel", "message over a channel", REMOTE_QUEUE, 1),
    ] {
        let cpu = |cluster| cpu_per_message(cluster, queue, destination, bench.messages(MESSAGES));
        // Warms the servers up.
        cpu(&plain).and(cpu(&guarded))?;
        let mut ratios = bench.repeat(|| {
            // This order cancels a steady drift of the machine's speed.
            let before = cpu(&plain)?;
            let with_records = cpu(&guarded)? + cpu(&guarded)?;
            Ok(with_records / (before + cpu(&plain)?))
        })?;
        ratios.sort_by(f64::total_cmp);
        let median = median(ratios.clone());
        println!(
            "server CPU per {what} with {RECORDS} authority records and {TEAMS} teams, against none: {median:.3} (target <=1.05; runs {ratios:.3?})"
        );
        results[key] = json!({ "cpu_ratio": median, "runs": ratios });
    }
    Ok(results)
}

/// The seconds of both nodes, until all messages are on the queue of the node with the index `destination`.
fn cpu_per_message(
    cluster: &Cluster,
    queue: &str,
    destination: usize,
    messages: u64,
) -> Result<f64> {
    let cpu = || cluster.nodes.iter().map(Node::cpu_seconds).sum::<f64>();
    let (there, before) = (&cluster.nodes[destination], cpu());
    load(&cluster.nodes[0], queue, messages, LOAD)?;
    let display = format!("DISPLAY QLOCAL({QUEUE}) CURDEPTH");
    retry(PATIENCE, || {
        displays(there, &display, &format!("CURDEPTH({messages})"))
    })?;
    let seconds = cpu() - before;
    there.mqsc(&format!("CLEAR QLOCAL({QUEUE})"))?;
    Ok(seconds / float(messages))
}

/// Two linked queue managers. Puts run as the user `load`.
fn start(bench: &Bench<'_>, folder: &str, is_guarded: bool) -> Result<Cluster> {
    let layout = Layout::Init("--nodes 2 --port 0 --closed".to_owned());
    let cluster = bench.cluster(folder, layout)?.start()?;
    let grant = |profile: &str| {
        format!(
            "SET AUTHREC PROFILE('{profile}.**') OBJTYPE(QUEUE) PRINCIPAL('load') AUTHADD(PUT,INQ)\n"
        )
    };
    let mut script = deep_queues([QUEUE]);
    script += "ALTER CHANNEL(ADMIN.SVRCONN) CHLTYPE(SVRCONN) MCAUSER('load')\n";
    if is_guarded {
        let others = (1..TEAMS).map(|number| format!("team{number}"));
        for team in others.chain(["bench".to_owned()]) {
            cluster.nodes[0].client().run(&format!("team add {team}"))?;
        }
        script += "SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('load') AUTHADD(CONNECT,INQ)\n";
        script.extend((1..RECORDS).map(|number| grant(&format!("OTHER{number}"))));
        script += &grant("BENCH");
    } else {
        script += "ALTER QMGR AUTHREC(DISABLED)\n";
    }
    cluster.nodes.iter().try_for_each(|it| it.mqsc(&script))?;
    cluster.nodes[0].mqsc(&format!(
        "DEFINE QREMOTE({REMOTE_QUEUE}) RNAME({QUEUE}) RQMNAME(QM2)\nALTER QLOCAL(QM2) MAXDEPTH(999999999)"
    ))?;
    Ok(cluster)
}
