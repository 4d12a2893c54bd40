//! A producer and a consumer at each node, and the ledger of their messages.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use ferrymq_launcher::Result;

use super::release::{NODES, Release, eventually};
use crate::run::output;

const PAUSE: Duration = Duration::from_millis(500);

/// Messages per put command. The first of each batch is large.
const BATCH: usize = 10;

/// Undelivered messages of a route at which its producer pauses, so that a slow consumer's backlog does not grow without limit.
const BACKLOG_MAX: usize = 2 * BATCH;

/// The text of message `number`. Large ones exceed 256 KiB, and so span several frames.
pub(super) fn body(number: usize) -> String {
    let repeats = if number.is_multiple_of(BATCH) {
        40_000
    } else {
        1
    };
    format!("{number:07};").repeat(repeats)
}

/// The message texts in the output of `get -o ndjson`.
pub(super) fn bodies(output: &str) -> impl Iterator<Item = String> {
    output.lines().filter_map(|line| {
        let message: serde_json::Value = serde_json::from_str(line).ok()?;
        Some(message["body"].as_str()?.to_owned())
    })
}

#[derive(Clone, Default)]
struct Message {
    route: (usize, usize),
    acknowledged: bool,
    /// Printed by a get. If that get failed, it may have been rolled back.
    seen: bool,
    /// Printed by a get that succeeded.
    consumed: bool,
}

/// Every message, by its number.
#[derive(Default)]
struct Ledger(Vec<Message>);

impl Ledger {
    fn receive(&mut self, node: usize, text: &str, committed: bool) -> Result<()> {
        let message = (text.split(';').next())
            .and_then(|number| number.parse::<usize>().ok())
            .filter(|number| body(*number) == text)
            .and_then(|number| self.0.get_mut(number))
            .filter(|message| message.route.1 == node)
            .ok_or_else(|| {
                format!("QM{node} delivered a damaged or misrouted message: {text:.40}")
            })?;
        if message.consumed {
            return Err(format!("QM{node} delivered message {text:.7} twice"));
        }
        (message.seen, message.consumed) = (true, committed);
        Ok(())
    }

    fn backlog(&self, route: (usize, usize)) -> usize {
        let is_waiting = |m: &&Message| m.route == route && m.acknowledged && !m.seen;
        self.0.iter().filter(is_waiting).count()
    }

    fn check_nothing_lost(&self) -> Result<()> {
        match self.0.iter().position(|m| m.acknowledged && !m.seen) {
            Some(number) => Err(format!(
                "message {number} was acknowledged and never arrived"
            )),
            None => Ok(()),
        }
    }
}

#[derive(Default)]
pub(super) struct Load {
    ledger: Mutex<Ledger>,
    stop_producers: AtomicBool,
    stop_consumers: AtomicBool,
}

impl Load {
    /// Runs `work` under load from `client`, then accounts for every message.
    pub(super) fn during(client: &Release, work: impl FnOnce(&Self) -> Result<()>) -> Result<()> {
        let load = &Self::default();
        thread::scope(|scope| {
            let producers = NODES.map(|n| scope.spawn(move || load.produce(client, n)));
            let consumers = NODES.map(|n| scope.spawn(move || load.consume(client, n)));
            let join = |threads: [thread::ScopedJoinHandle<'_, Result<()>>; 3]| {
                threads
                    .into_iter()
                    .try_for_each(|t| t.join().map_err(|_| "a client thread panicked")?)
            };
            let worked = work(load);
            load.stop_producers.store(true, Ordering::Relaxed);
            let drained = join(producers)
                .and(worked)
                .and_then(|()| eventually(|| load.ledger().check_nothing_lost()));
            load.stop_consumers.store(true, Ordering::Relaxed);
            join(consumers).and(drained)
        })?;
        let acknowledged = load.ledger().0.iter().filter(|m| m.acknowledged).count();
        eprintln!(
            "xtask: {acknowledged} messages acknowledged, {} of them large; none lost, damaged or duplicated",
            acknowledged / BATCH
        );
        Ok(())
    }

    /// Waits until a large message put from now on has crossed each of the six channels.
    pub(super) fn wait_for_traffic(&self) -> Result<()> {
        let first = self.ledger().0.len();
        for (from, to) in NODES.into_iter().flat_map(routes) {
            eventually(|| {
                let ledger = self.ledger();
                let mut large = ledger.0[first..].iter().step_by(BATCH);
                let crossed = large.any(|m| m.route == (from, to) && m.acknowledged && m.consumed);
                crossed
                    .then_some(())
                    .ok_or_else(|| format!("no traffic on QM{from}.TO.QM{to}"))
            })?;
        }
        Ok(())
    }

    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().expect("no holder of the lock panics")
    }

    fn produce(&self, client: &Release, node: usize) -> Result<()> {
        let running = |_: &_| !self.stop_producers.load(Ordering::Relaxed);
        for route in routes(node).cycle().take_while(running) {
            if self.ledger().backlog(route) >= BACKLOG_MAX {
                thread::sleep(PAUSE);
                continue;
            }
            let mut ledger = self.ledger();
            let numbers = ledger.0.len()..ledger.0.len() + BATCH;
            ledger.0.resize(
                numbers.end,
                Message {
                    route,
                    ..Message::default()
                },
            );
            drop(ledger);
            let file = format!("batch{node}");
            client
                .launcher
                .write(&file, &Vec::from_iter(numbers.clone().map(body)).join("\n"))?;
            let put = format!("put ORDERS.QM{} --lines @{file}", route.1);
            let acknowledged = output(&mut client.app(node, &put))?.status.success();
            for message in &mut self.ledger().0[numbers] {
                message.acknowledged = acknowledged;
            }
            thread::sleep(PAUSE);
        }
        Ok(())
    }

    fn consume(&self, client: &Release, node: usize) -> Result<()> {
        /// The exit code of a get that ran out of messages.
        const EMPTY: i32 = 4;
        loop {
            let stopping = self.stop_consumers.load(Ordering::Relaxed);
            let got = output(&mut client.app(node, "get ORDERS --count 10 --wait 3s -o ndjson"))?;
            let committed = matches!(got.status.code(), Some(0 | EMPTY));
            for text in bodies(&String::from_utf8_lossy(&got.stdout)) {
                self.ledger().receive(node, &text, committed)?;
            }
            if stopping && !got.status.success() {
                return Ok(());
            }
            if !committed {
                thread::sleep(PAUSE);
            }
        }
    }
}

/// The pairs of `from` and each other node.
pub(super) fn routes(from: usize) -> impl Iterator<Item = (usize, usize)> + Clone {
    NODES
        .into_iter()
        .filter(move |to| *to != from)
        .map(move |to| (from, to))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ledger_finds_lost_damaged_misrouted_and_duplicate_messages() {
        let mut ledger = Ledger(vec![Message {
            route: (1, 2),
            acknowledged: true,
            ..Message::default()
        }]);
        assert!(ledger.check_nothing_lost().is_err());
        assert!(ledger.receive(2, &body(0)[..256 * 1024], true).is_err());
        assert!(ledger.receive(3, &body(0), true).is_err());
        ledger.receive(2, &body(0), false).unwrap();
        ledger.receive(2, &body(0), true).unwrap();
        ledger.check_nothing_lost().unwrap();
        assert!(ledger.receive(2, &body(0), true).is_err());
    }
}
