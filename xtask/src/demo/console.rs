//! A three-node cluster with traffic and failures, to explore in the console until Ctrl-C.

use std::convert::Infallible;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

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

struct Demo<'a> {
    binary: &'a Path,
    /// Holds the command line's context, apart from the user's own.
    directory: PathBuf,
    processes: Vec<Child>,
}

impl Drop for Demo<'_> {
    fn drop(&mut self) {
        for process in self.processes.iter_mut().rev() {
            // An error means that it has already exited.
            drop(process.kill());
            drop(process.wait());
        }
    }
}

/// Returns only if the cluster cannot be set up.
pub(super) fn run(binary: &Path) -> io::Result<Infallible> {
    let directory = std::env::temp_dir().join(format!("ferrymq-demo-{}", std::process::id()));
    let mut demo = Demo {
        binary,
        directory,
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

impl Demo<'_> {
    /// `words` are split at spaces.
    fn command(&self, words: &str) -> Command {
        let mut command = Command::new(self.binary);
        command
            .args(words.split(' '))
            .env_clear()
            .env("HOME", &self.directory)
            .stdout(Stdio::null());
        command.envs(
            std::env::vars_os()
                .filter(|(name, _)| name == "FERRYMQ_ADMIN_PASSWORD" || name == "LD_LIBRARY_PATH"),
        );
        command
    }

    fn start_cluster(&mut self) -> io::Result<Value> {
        let mut dev = self
            .command("dev --nodes 3 --port 0 --ephemeral -o ndjson")
            .stdout(Stdio::piped())
            .spawn()?;
        let line = dev
            .stdout
            .as_mut()
            .and_then(|stdout| BufReader::new(stdout).lines().next());
        self.processes.push(dev);
        Ok(line
            .ok_or_else(|| io::Error::other("`ferrymq dev` exited"))??
            .parse()?)
    }

    fn set_up(&mut self) -> io::Result<()> {
        for qmgr in ["QM1", "QM2", "QM3"] {
            feed(self.command("mqsc").arg(qmgr), include_str!("console.mqsc"))?;
            let consumer = self
                .command(&format!("get ORDERS -m {qmgr} --count all --wait 24h"))
                .stderr(Stdio::null())
                .spawn()?;
            self.processes.push(consumer);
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

    fn put(&self, qmgr: &str, queue: &str, operation: &str, count: usize) -> io::Result<()> {
        let lines: String = (0..count)
            .map(|index| body(operation, index) + "\n")
            .collect();
        feed(&mut self.command(&format!("put {queue} -m {qmgr} --lines --property operation={operation} --property region=EU")), &lines)
    }

    fn fail(&self, failure: &Failure, count: usize) -> io::Result<()> {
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
fn feed(command: &mut Command, input: &str) -> io::Result<()> {
    let mut child = command
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let written = child
        .stdin
        .take()
        .map_or(Ok(()), |mut stdin| stdin.write_all(input.as_bytes()));
    let output = child.wait_with_output()?;
    if output.status.success() {
        return written;
    }
    let arguments: Vec<_> = command.get_args().collect();
    Err(io::Error::other(format!(
        "ferrymq {arguments:?}: {}. {}",
        output.status,
        String::from_utf8_lossy(&output.stderr)
    )))
}
