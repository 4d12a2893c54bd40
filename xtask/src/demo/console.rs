//! A three-node cluster with traffic and failures, to explore in the console until Ctrl-C.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use ferrymq_launcher::{Launcher, Process, Result};
use serde_json::{Value, json};

/// A kind of message that an application fails on.
struct Failure {
    qmgr: &'static str,
    queue: &'static str,
    operation: &'static str,
    cause: &'static str,
    count: usize,
}

/// The first two keep recurring.
const FAILURES: [Failure; 5] = [
    Failure {
        qmgr: "QM1",
        queue: "PAYMENTS.SEPA",
        operation: "transfer",
        cause: "Ledger database timed out after 30 s",
        count: 212,
    },
    Failure {
        qmgr: "QM2",
        queue: "PAYMENTS.CARDS",
        operation: "capture",
        cause: "Acquirer returned 503 Service Unavailable",
        count: 64,
    },
    Failure {
        qmgr: "QM1",
        queue: "PAYMENTS.SEPA",
        operation: "transfer",
        cause: "Creditor IBAN has an invalid checksum",
        count: 17,
    },
    Failure {
        qmgr: "QM3",
        queue: "PAYMENTS.SEPA",
        operation: "refund",
        cause: "Original payment not found",
        count: 6,
    },
    Failure {
        qmgr: "QM2",
        queue: "SHIPPING",
        operation: "dispatch",
        cause: "Required element <postcode> is missing",
        count: 9,
    },
];

/// The traffic: from a queue manager to a queue.
const ROUTES: [(&str, &str); 4] = [
    ("QM1", "ORDERS.QM2"),
    ("QM2", "ORDERS.QM1"),
    ("QM2", "ORDERS.QM3"),
    ("QM3", "ORDERS.QM1"),
];

/// Returns only if the cluster cannot be set up.
pub(super) fn run(binary: &Path) -> Result<!> {
    // Its directory holds the command line's context, apart from the user's own.
    let mut launcher = super::cluster::launcher(binary)?;
    if let Some(password) = std::env::var_os("FERRYMQ_ADMIN_PASSWORD") {
        launcher = launcher.with_variable("FERRYMQ_ADMIN_PASSWORD", password);
    }
    println!("Starting three nodes...");
    let mut dev = launcher.line("dev --nodes 3 --port 0 --ephemeral -o ndjson");
    let (_dev, line) = Process::with_first_line(&mut dev)?;
    let cluster: Value = line.parse().map_err(|_| "`ferrymq dev` exited")?;
    let _consumers = set_up(&launcher)?;
    println!("\nOpen any of these links. Each node shows the whole cluster.");
    for node in cluster["nodes"].as_array().into_iter().flatten() {
        let url = node["console_url"].as_str().unwrap_or_default();
        println!("  {url}  (pid {})", node["pid"]);
    }
    println!(
        "\nTry: retry a dead-letter group with canary batches, start the stopped channel, or kill a node."
    );
    println!("Ctrl-C stops the cluster and removes its data.");
    let mut round = 0;
    loop {
        send_traffic(&launcher, round);
        round += 1;
    }
}

/// Defines the objects, causes the first failures, and returns a consumer of each queue manager.
fn set_up(launcher: &Launcher) -> Result<Vec<Process>> {
    let mqsc = |qmgr, script| ferrymq_launcher::run(&mut launcher.command(["mqsc", qmgr]), script);
    let mut consumers = Vec::new();
    for qmgr in ["QM1", "QM2", "QM3"] {
        mqsc(qmgr, include_str!("console.mqsc"))?;
        let mut get = launcher.line(&format!("get ORDERS -m {qmgr} --count all --wait 24h"));
        consumers.push(Process::spawn(
            get.stdout(Stdio::null()).stderr(Stdio::null()),
        )?);
    }
    mqsc("QM1", "STOP CHANNEL(QM1.TO.QM3)\n")?;
    let retire = "ALTER CHANNEL(QM3.TO.QM2) CHLTYPE(SDR) SSLPEER('CN=QM2,OU=Retired,O=FerryMQ')\n";
    mqsc("QM3", retire)?;
    put(launcher, "QM1", "ORDERS.QM3", "order", 140)?;
    put(launcher, "QM3", "ORDERS.QM2", "order", 35)?;
    put(launcher, "QM1", "INVOICES", "invoice", 460)?;
    for failure in &FAILURES {
        fail(launcher, failure, failure.count)?;
    }
    Ok(consumers)
}

/// Errors are ignored: the user is invited to kill nodes and inhibit queues.
fn send_traffic(launcher: &Launcher, round: usize) {
    for (index, (qmgr, queue)) in ROUTES.into_iter().enumerate() {
        let wave = ((round + 9 * index) % 40).abs_diff(20);
        drop(put(launcher, qmgr, queue, "order", 10 + wave));
        std::thread::sleep(Duration::from_millis(400));
    }
    // Retried messages succeed.
    let failure @ Failure { qmgr, queue, .. } = &FAILURES[round % FAILURES.len()];
    drop(launcher.run(&format!("get {queue} -m {qmgr} --count all")));
    if round % FAILURES.len() < 2 {
        drop(fail(launcher, failure, 1 + round % 4));
    }
}

fn put(launcher: &Launcher, qmgr: &str, queue: &str, operation: &str, count: usize) -> Result<()> {
    let lines = String::from_iter((0..count).map(|index| body(operation, index) + "\n"));
    let properties = format!("--property operation={operation} --property region=EU");
    let mut put = launcher.line(&format!("put {queue} -m {qmgr} --lines {properties}"));
    ferrymq_launcher::run(&mut put, &lines).map(drop)
}

fn fail(launcher: &Launcher, failure: &Failure, count: usize) -> Result<()> {
    let (qmgr, queue, cause) = (failure.qmgr, failure.queue, failure.cause);
    put(launcher, qmgr, queue, failure.operation, count)?;
    let get = format!("get {queue} -m {qmgr} --count {count} --rollback --cause '{cause}'");
    launcher.run(&get).map(drop)
}

fn body(operation: &str, index: usize) -> String {
    let (id, cents) = (48_100 + index, 1250 + index * 7919 % 90_000);
    if operation == "dispatch" {
        return format!(
            "<dispatch order=\"{id}\"><address><street>Harbour Road 4</street><city>Dover</city></address></dispatch>"
        );
    }
    let amount = format!("{}.{:02}", cents / 100, cents % 100);
    json!({"id": id, "amount": amount, "currency": "EUR", "creditor": {"name": "Example GmbH", "iban": "DE00370400440532013000"}}).to_string()
}
