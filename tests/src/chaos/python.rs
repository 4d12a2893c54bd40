//! Runs the Python counterparts of the `routed` applications, and records their events.

use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;

use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::Notify;
use tokio::task::JoinHandle;

use super::history::{Flow, Name, Outcome};
use super::routed::{FROM_ASYNCIO, FROM_PYTHON};
use super::workload::World;
use crate::cluster::{Nodes, PATIENCE};
use crate::skip::skipped_as;

const PROGRAM: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../clients/python/tests/chaos_client.py"
);

/// An interface of the Python client, and the messages that its producer puts.
#[derive(Clone, Copy)]
pub(super) struct Interface {
    name: &'static str,
    pub(super) flow: Flow,
    pub(super) put_queue: &'static str,
}

impl Interface {
    pub(super) const ALL: [Self; 2] = [
        Self {
            name: "threads",
            flow: Flow::PYTHON,
            put_queue: FROM_PYTHON,
        },
        Self {
            name: "asyncio",
            flow: Flow::ASYNCIO,
            put_queue: FROM_ASYNCIO,
        },
    ];
}

pub(super) struct PythonClient {
    stdin: ChildStdin,
    producer_stopped: Arc<Notify>,
    reader: JoinHandle<()>,
}

impl PythonClient {
    /// `None` if the run has to do without it.
    pub(super) fn start(
        world: &Arc<World>,
        nodes: &Nodes,
        ccdt: &Path,
        seed: u64,
        interface: Interface,
        get_queue: &str,
    ) -> Option<Self> {
        let Some(python) = std::env::var_os("FERRYMQ_PYTHON") else {
            skipped_as(
                "chaos: Python client",
                "FERRYMQ_PYTHON is not set; `cargo xtask test` sets it",
            );
            return None;
        };
        let tls = nodes.application(1).tls.expect("applications use TLS");
        let (certificate, key) = tls.certificate_and_key.expect("a client certificate");
        let mut child = Command::new(python)
            .args([
                PROGRAM,
                interface.name,
                &interface.flow.to_string(),
                interface.put_queue,
                get_queue,
                &seed.to_string(),
            ])
            .env_remove("FERRYMQ_URL")
            .env_remove("MQSERVER")
            .env("MQCCDTURL", ccdt)
            .env("FERRYMQ_CA", tls.authorities)
            .env("FERRYMQ_CERT", certificate)
            .env("FERRYMQ_KEY", key)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .expect("start FERRYMQ_PYTHON");
        let producer_stopped = Arc::new(Notify::new());
        Some(Self {
            stdin: child.stdin.take().expect("a pipe"),
            reader: tokio::spawn(record(
                Arc::clone(world),
                interface.name,
                child,
                Arc::clone(&producer_stopped),
            )),
            producer_stopped,
        })
    }

    pub(super) async fn stop_producer(&mut self) {
        // If the write fails the process has ended, which the reader reports.
        if self.stdin.write_all(b"\n").await.is_ok() {
            let stopped = tokio::time::timeout(PATIENCE, self.producer_stopped.notified());
            stopped.await.expect("the Python producer stops");
        }
    }

    pub(super) async fn stop(self) {
        drop(self.stdin);
        super::join(self.reader, "the Python client").await;
    }
}

async fn record(world: Arc<World>, name: &str, mut child: Child, producer_stopped: Arc<Notify>) {
    let mut lines = BufReader::new(child.stdout.take().expect("a pipe")).lines();
    while let Some(line) = lines.next_line().await.expect("read an event") {
        let event: Value = serde_json::from_str(&line).expect("a JSON event");
        let data = event["data"].as_str().unwrap_or_default().as_bytes();
        let outcome = match event["done"].as_bool() {
            Some(true) => Outcome::Done,
            Some(false) => Outcome::NotDone,
            None => Outcome::Unknown,
        };
        match event["event"].as_str() {
            Some("put") => world.was_put([Name::of(data).expect("a valid body")], outcome),
            Some("got") => world.was_got(data, outcome),
            Some("producer stopped") => producer_stopped.notify_one(),
            _ => world.complain(format!("Python client ({name}): {line}")),
        }
    }
    let status = child.wait().await.expect("wait for Python");
    if !status.success() {
        world.complain(format!("the Python client ({name}) ended with {status}"));
    }
}
