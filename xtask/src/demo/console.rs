//! A three-node cluster with traffic and failures, to explore in the console until Ctrl-C.

use std::convert::Infallible;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use ferrymq_launcher::{Launcher, Process};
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

struct Demo {
    /// Its directory holds the command line's context, apart from the user's own.
    launcher: Launcher,
    processes: Vec<Process>,
}

/// Returns only if the cluster cannot be set up.
pub(super) fn run(binary: &Path) -> Result<Infallible, String> {
    let mut demo = Demo {
        launcher: super::cluster::launcher(binary)?,
        processes: Vec::new(),
    };
    println!("Starting three nodes...");
    let cluster = demo.start_cluster()?;
    demo.set_up()?;
    println!("\nOpen any of these links. Each node shows the whole cluster.");
    for node in cluster["nodes"].as_array().into_iter().flatten() {
        println!(
            "  {}  (pid {})",
            node["console_url"].as_str().unwrap_or_default(),
            node["pid"]
        );
    }
    println!(
        "\nTry: retry a dead-letter group with canary batches, start the stopped channel, or kill a node."
    );
    println!("Ctrl-C stops the cluster and removes its data.");
    let mut round = 0;
    loop {
        demo.send_traffic(round);
        round += 1;
    }
}

impl Demo {
    /// `words` are split at spaces.
    fn command(&self, words: &str) -> Command {
        let mut command = self.launcher.command(words.split(' '));
        command.envs(std::env::vars_os().filter(|(name, _)| name == "FERRYMQ_ADMIN_PASSWORD"));
        command
    }

    fn start_cluster(&mut self) -> Result<Value, String> {
        let mut dev = self.command("dev --nodes 3 --port 0 --ephemeral -o ndjson");
        let (dev, line) = Process::with_first_line(&mut dev)?;
        self.processes.push(dev);
        line.parse().map_err(|_| "`ferrymq dev` exited".to_owned())
    }

    fn set_up(&mut self) -> Result<(), String> {
        for qmgr in ["QM1", "QM2", "QM3"] {
            feed(self.command("mqsc").arg(qmgr), include_str!("console.mqsc"))?;
            let mut consumer =
                self.command(&format!("get ORDERS -m {qmgr} --count all --wait 24h"));
            consumer.stdout(Stdio::null()).stderr(Stdio::null());
            self.processes.push(Process::spawn(&mut consumer)?);
        }
        feed(&mut self.command("mqsc QM1"), "STOP CHANNEL(QM1.TO.QM3)\n")?;
        feed(
            &mut self.command("mqsc QM3"),
            "ALTER CHANNEL(QM3.TO.QM2) CHLTYPE(SDR) SSLPEER('CN=QM2,OU=Retired,O=FerryMQ')\n",
        )?;
        self.put("QM1", "ORDERS.QM3", "order", 140)?;
        self.put("QM3", "ORDERS.QM2", "order", 35)?;
        self.put("QM1", "INVOICES", "invoice", 460)?;
        FAILURES
            .iter()
            .try_for_each(|failure| self.fail(failure, failure.count))
    }

    /// Errors are ignored: the user is invited to kill nodes and inhibit queues.
    fn send_traffic(&self, round: usize) {
        for (index, (qmgr, queue)) in ROUTES.into_iter().enumerate() {
            let wave = ((round + 9 * index) % 40).abs_diff(20);
            drop(self.put(qmgr, queue, "order", 10 + wave));
            std::thread::sleep(Duration::from_millis(400));
        }
        // Retried messages succeed.
        let failure = &FAILURES[round % FAILURES.len()];
        drop(feed(
            &mut self.command(&format!(
                "get {} -m {} --count all",
                failure.queue, failure.qmgr
            )),
            "",
        ));
        if round % FAILURES.len() < 2 {
            drop(self.fail(failure, 1 + round % 4));
        }
    }

    fn put(&self, qmgr: &str, queue: &str, operation: &str, count: usize) -> Result<(), String> {
        let lines: String = (0..count)
            .map(|index| body(operation, index) + "\n")
            .collect();
        feed(&mut self.command(&format!("put {queue} -m {qmgr} --lines --property operation={operation} --property region=EU")), &lines)
    }

    fn fail(&self, failure: &Failure, count: usize) -> Result<(), String> {
        let Failure {
            qmgr,
            queue,
            operation,
            cause,
            ..
        } = failure;
        self.put(qmgr, queue, operation, count)?;
        feed(
            self.command(&format!(
                "get {queue} -m {qmgr} --count {count} --rollback --cause"
            ))
            .arg(cause),
            "",
        )
    }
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

/// Runs a command to its end with `input` on stdin.
fn feed(command: &mut Command, input: &str) -> Result<(), String> {
    ferrymq_launcher::run(command, input).map(drop)
}
