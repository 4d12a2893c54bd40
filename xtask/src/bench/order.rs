//! The rate of a queue with `ORDERKEY` against a plain one, and beside the backlog of a blocked key.

use ferrymq_launcher::{Layout, Node, Result, median};
use serde_json::{Value, json};

use super::Bench;
use super::load::{load, together, wait_until_idle};

const MESSAGES_PER_CLIENT: u64 = 25_000;
const PUT: &str = "put --clients 8 --keys 1000";
const GET: &str = "get --clients 8";
const OBJECTS: &str = "\
DEFINE QLOCAL(PLAIN) MAXDEPTH(999999999)
DEFINE QLOCAL(ORDERED) MAXDEPTH(999999999) ORDERKEY('JMSXGroupID')
DEFINE QLOCAL(BLOCKED) LIKE(ORDERED)
DEFINE REDELIVERY('BLOCKED') INITDELAY(86400000) MAXDELAY(86400000)
";

/// Returns the consumers' rate.
type Workload = fn(&Node, &str, u64) -> Result<f64>;

const WORKLOADS: [(&str, Workload); 2] = [("put with get", put_with_get), ("drain", drain)];

fn put_with_get(node: &Node, queue: &str, messages: u64) -> Result<f64> {
    let run = |workload| load(node, queue, messages, workload);
    let (_, got) = together(|| run(PUT), || run(GET))?;
    Ok(got.rate)
}

fn drain(node: &Node, queue: &str, messages: u64) -> Result<f64> {
    load(node, queue, messages, PUT)?;
    wait_until_idle(node);
    Ok(load(node, queue, messages, GET)?.rate)
}

/// The queues take turns with the same messages. Prints the median ratios of the turns.
pub(super) fn measure(bench: &Bench<'_>) -> Result<Value> {
    let cluster = bench.cluster("", Layout::Separate(1))?.start()?;
    let (node, blocked) = (&cluster.nodes[0], bench.plan.deep);
    node.mqsc(OBJECTS)?;
    load(node, "BLOCKED", blocked, "put --keys 1 --size 64")?;
    node.client().run("-o json get BLOCKED --rollback")?;
    let mut document = json!({});
    for (name, workload) in WORKLOADS {
        let rate = |queue| {
            wait_until_idle(node);
            workload(node, queue, bench.messages(MESSAGES_PER_CLIENT))
        };
        let turns = bench.repeat(|| Ok([rate("PLAIN")?, rate("ORDERED")?, rate("BLOCKED")?]))?;
        let median = |of: fn(&[f64; 3]) -> f64| median(turns.iter().map(of));
        let rate = median(|[_, ordered, _]| *ordered);
        let to_plain = median(|[plain, ordered, _]| ordered / plain);
        let beside_blocked = median(|[_, ordered, blocked]| blocked / ordered);
        println!(
            "{name}, 1000 keys and 8 consumers: {rate:.0}/s, {to_plain:.2} of a plain queue (target >=0.80); \
             {beside_blocked:.2} of that beside {blocked} blocked messages"
        );
        document[name] = json!({ "rate": rate, "to_plain": to_plain, "beside_blocked": beside_blocked, "runs": turns });
    }
    Ok(document)
}
