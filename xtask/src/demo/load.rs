//! Applications that put and get numbered orders for as long as the demo runs, and the comparison of what they saw.

use std::collections::BTreeSet;
use std::io::{BufRead as _, Write as _};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use ferrymq_launcher::{Process, Result};

use super::Shown;
use super::cluster::Demo;

const PRODUCERS: usize = 2;

/// Enough for each of five members to get some, although the producers count as instances of the same application.
const CONSUMERS: usize = 13;

/// The pause of a producer between two orders.
const PACE: Duration = Duration::from_millis(10);

/// The most messages that `ferrymq get` prints before it commits.
const BATCH: usize = 64;

/// What `ferrymq get` says when a batch that it has printed was rolled back.
const ROLLBACK: &str = "may be delivered again";

type Lines = Arc<Mutex<Vec<String>>>;

fn lock(lines: &Lines) -> MutexGuard<'_, Vec<String>> {
    lines.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Processes of the command line, which are never restarted.
pub(super) struct Load {
    producers: Vec<(Process, JoinHandle<Result<()>>)>,
    /// They are killed when this is dropped.
    _consumers: Vec<Process>,
    stop: Arc<AtomicBool>,
    acknowledged: Lines,
    received: Lines,
}

impl Load {
    pub(super) fn start(demo: &Demo) -> Result<Self> {
        let get = "--context any get ORDERS --lines --count all --wait 1h";
        let put = "--context any put ORDERS --lines";
        let spawn = |line| {
            let log = demo.launcher.open_log("applications")?;
            Process::piped(demo.launcher.line(line).stderr(log))
        };
        let stop = Arc::<AtomicBool>::default();
        let (acknowledged, received) = (Lines::default(), Lines::default());
        let mut consumers = Vec::new();
        for _ in 0..CONSUMERS {
            let (process, _, output) = spawn(get)?;
            let received = received.clone();
            thread::spawn(move || {
                for line in output.lines().map_while(Result::ok) {
                    lock(&received).push(line);
                }
            });
            consumers.push(process);
        }
        let mut producers = Vec::new();
        for producer in 0..PRODUCERS {
            let (process, mut input, output) = spawn(put)?;
            let (stop, acknowledged) = (stop.clone(), acknowledged.clone());
            let feed = move || {
                let mut ids = output.lines();
                for number in (1..).take_while(|_| !stop.load(Ordering::Relaxed)) {
                    let order = format!("order {producer}.{number}");
                    writeln!(input, "{order}").map_err(|e| format!("put {order}: {e}"))?;
                    if !matches!(ids.next(), Some(Ok(_))) {
                        return Err(format!("{order} was not acknowledged"));
                    }
                    lock(&acknowledged).push(order);
                    thread::sleep(PACE);
                }
                Ok(())
            };
            producers.push((process, thread::spawn(feed)));
        }
        println!("$ ferrymq {get} &    # {CONSUMERS} times");
        println!("$ ferrymq {put} &    # {PRODUCERS} times");
        Ok(Self {
            producers,
            _consumers: consumers,
            stop,
            acknowledged,
            received,
        })
    }

    /// Waits for another hundred orders, and prints the totals.
    pub(super) fn advance(&self, demo: &Demo) -> Result<()> {
        let goal = lock(&self.acknowledged).len() + 100;
        let received = demo.wait("another hundred orders", || {
            Some(lock(&self.received).len()).filter(|received| *received >= goal)
        })?;
        let put = lock(&self.acknowledged).len();
        println!("  {put} orders put, {received} received");
        Ok(())
    }

    /// Stops the producers, and checks that the consumers get exactly what was put.
    pub(super) fn finish(self, demo: &Demo) -> Shown {
        self.stop.store(true, Ordering::Relaxed);
        for (mut process, feed) in self.producers {
            feed.join().map_err(|_| "a producer's thread panicked")??;
            let status = process.wait()?;
            if !status.success() {
                return Err(format!("a producer ended with {status}"));
            }
        }
        let put = BTreeSet::from_iter(lock(&self.acknowledged).clone());
        let got = || BTreeSet::from_iter(lock(&self.received).clone());
        let arrived = demo.wait("all orders", || (got() == put).then_some(()));
        let missing = put.difference(&got()).count();
        arrived.map_err(|why| format!("{missing} orders are missing: {why}"))?;
        let repeated = lock(&self.received).len() - put.len();
        let log = demo.launcher.read("applications.log")?;
        let rollbacks = log.matches(ROLLBACK).count();
        if repeated > rollbacks * BATCH {
            return Err(format!(
                "{repeated} orders arrived twice, after only {rollbacks} rollbacks"
            ));
        }
        Ok(format!(
            "all {} orders arrived; {repeated} were delivered again after a rollback; no application was restarted",
            put.len()
        ))
    }
}
