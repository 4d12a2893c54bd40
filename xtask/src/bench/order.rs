//! The rate of a queue with `ORDERKEY` against a plain one, and beside the backlog of a blocked key.

use std::path::Path;

use ferrymq_launcher::run;
use serde_json::{Value, json};

use super::server::Server;
use super::{Plan, middle};

const MESSAGES_PER_CLIENT: u64 = 25_000;
const PUT: &[&str] = &["put", "--clients", "8", "--keys", "1000"];
const GET: &[&str] = &["get", "--clients", "8"];
const QUEUES: [&str; 3] = ["PLAIN", "ORDERED", "BLOCKED"];
const OBJECTS: &str = "\
DEFINE QLOCAL(PLAIN) MAXDEPTH(999999999)
DEFINE QLOCAL(ORDERED) MAXDEPTH(999999999) ORDERKEY('JMSXGroupID')
DEFINE QLOCAL(BLOCKED) LIKE(ORDERED)
DEFINE REDELIVERY('BLOCKED') INITDELAY(86400000) MAXDELAY(86400000)
";

/// Returns the consumers' rate.
type Workload = fn(&Server, &str, u64) -> Result<f64, String>;

const WORKLOADS: [(&str, Workload); 2] = [("put with get", put_with_get), ("drain", drain)];

fn put_with_get(server: &Server, queue: &str, messages: u64) -> Result<f64, String> {
    std::thread::scope(|scope| {
        let producers = scope.spawn(|| server.bench(queue, messages, PUT));
        let consumed = server.bench(queue, messages, GET);
        producers
            .join()
            .map_err(|_| "the producers' thread panicked")??;
        Ok(consumed?.rate)
    })
}

fn drain(server: &Server, queue: &str, messages: u64) -> Result<f64, String> {
    server.bench(queue, messages, PUT)?;
    server.wait_until_idle();
    Ok(server.bench(queue, messages, GET)?.rate)
}

/// The queues take turns with the same messages. Prints the median ratios of the turns.
pub(super) fn measure(binary: &Path, directory: &Path, plan: &Plan) -> Result<Value, String> {
    let server = Server::plain(binary, directory)?;
    server.mqsc(OBJECTS)?;
    server.bench(
        "BLOCKED",
        plan.deep,
        &["put", "--keys", "1", "--size", "64"],
    )?;
    run(
        &mut server.command(&["-o", "json", "get", "BLOCKED", "--rollback"]),
        "",
    )?;
    let mut document = json!({});
    for (name, workload) in WORKLOADS {
        let mut turns = Vec::new();
        for _ in 0..plan.runs.max(1) {
            let mut rates = [0.0; QUEUES.len()];
            for (rate, queue) in rates.iter_mut().zip(QUEUES) {
                server.wait_until_idle();
                *rate = workload(&server, queue, MESSAGES_PER_CLIENT / plan.shorter.max(1))?;
            }
            turns.push(rates);
        }
        let median = |of: fn(&[f64; 3]) -> f64| middle(turns.iter().map(of).collect());
        let rate = median(|[_, ordered, _]| *ordered);
        let to_plain = median(|[plain, ordered, _]| ordered / plain);
        let beside_blocked = median(|[_, ordered, blocked]| blocked / ordered);
        println!(
            "{name}, 1000 keys and 8 consumers: {rate:.0}/s, {to_plain:.2} of a plain queue (target >=0.80); \
             {beside_blocked:.2} of that beside {} blocked messages",
            plan.deep
        );
        document[name] = json!({ "rate": rate, "to_plain": to_plain, "beside_blocked": beside_blocked, "runs": turns });
    }
    Ok(document)
}
