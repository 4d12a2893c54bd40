//! Runs producers and consumers in another language as a process, and records their events.
//!
//! The process prints one JSON event a line. A line on its input stops its producers, and the end of its input stops it.

use std::process::Stdio;
use std::sync::Arc;

use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::Notify;
use tokio::task::JoinHandle;

use super::history::{Name, Outcome};
use super::workload::World;
use crate::cluster::PATIENCE;

pub(super) struct Program {
    name: String,
    stdin: ChildStdin,
    producer_stopped: Arc<Notify>,
    reader: JoinHandle<()>,
}

impl Program {
    pub(super) fn start(world: &Arc<World>, name: String, command: &mut Command) -> Self {
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let started = command.kill_on_drop(true).spawn();
        let mut child = started.unwrap_or_else(|error| panic!("start the {name}: {error}"));
        let producer_stopped = Arc::new(Notify::new());
        Self {
            stdin: child.stdin.take().expect("a pipe"),
            reader: tokio::spawn(record(
                Arc::clone(world),
                name.clone(),
                child,
                Arc::clone(&producer_stopped),
            )),
            name,
            producer_stopped,
        }
    }

    pub(super) async fn stop_producer(&mut self) {
        // If the write fails the process has ended, which the reader reports.
        if self.stdin.write_all(b"\n").await.is_ok() {
            let stopped = tokio::time::timeout(PATIENCE, self.producer_stopped.notified()).await;
            assert!(stopped.is_ok(), "the {} keeps producing", self.name);
        }
    }

    pub(super) async fn stop(self) {
        drop(self.stdin);
        super::join(self.reader, &self.name).await;
    }
}

async fn record(world: Arc<World>, name: String, mut child: Child, producer_stopped: Arc<Notify>) {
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
            _ => world.complain(format!("{name}: {line}")),
        }
    }
    let status = child.wait().await.expect("wait for the process");
    if !status.success() {
        world.complain(format!("the {name} ended with {status}"));
    }
}
