//! Stands in for the queue manager: takes over when its replica is elected, puts messages and asks for proofs of leadership.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use ferrymq_store::conformance::message;
use ferrymq_types::{Position, WriteSet};

use crate::ledger::Ledger;
use crate::platform::scheduler::{Process, random, random_millis};
use crate::{Event, Leadership, Replica, ReplicaStore, trace};

const IN_FLIGHT_MAX: usize = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Load {
    None,
    Light,
    /// Three puts fill a segment of the journal.
    Heavy,
}

pub struct Engine {
    pub replica: Replica,
    pub store: ReplicaStore,
    pub ledger: Arc<Mutex<Ledger>>,
    pub load: watch::Receiver<Load>,
}

impl Engine {
    pub async fn run(mut self) {
        let node = Process::current().node();
        loop {
            let leadership = self.replica.lead().await.expect("the replica runs on");
            let (epoch, position) = (leadership.epoch().get(), leadership.position().get());
            self.ledger
                .lock()
                .took_over(node, epoch, position, &self.store);
            let cause = self.serve(leadership).await;
            self.ledger.lock().stopped(node, &cause);
        }
    }

    /// Returns why the epoch has ended.
    async fn serve(&mut self, leadership: Leadership) -> String {
        let (epoch, mut last) = (leadership.epoch().get(), leadership.position().get());
        let (sender, mut events) = mpsc::unbounded_channel();
        let mut proposer = leadership.into_proposer(move |event| drop(sender.send(event)));
        let mut in_flight: VecDeque<(u64, Bytes)> = VecDeque::new();
        // The group's last epoch when each ticket was issued.
        let mut tickets = BTreeMap::new();
        let mut pause = sleep(random_millis(0..10));
        loop {
            let event = tokio::select! {
                event = events.recv() => event,
                _ = self.load.changed() => None,
                () = &mut pause => None,
            };
            match event {
                Some(Event::Committed { position, .. }) => {
                    let (expected, body) = in_flight.pop_front().unwrap();
                    assert_eq!(position.get(), expected, "commits keep their order");
                    self.ledger.lock().committed(epoch, expected, body);
                }
                Some(Event::Proved(ticket)) => {
                    trace::count("proof");
                    let last_epoch = tickets.get(&ticket);
                    assert_eq!(last_epoch, Some(&epoch), "a replaced engine got a proof");
                }
                Some(Event::Deposed(cause)) => return cause,
                None => {
                    let load = *self.load.borrow();
                    let (millis, words) = match load {
                        Load::Heavy => (0..30, 2500),
                        Load::Light | Load::None => (0..700, 8),
                    };
                    pause = sleep(random_millis(millis));
                    if load == Load::Light && random(0..2) == 0 {
                        tickets.insert(proposer.prove(), self.ledger.lock().last_epoch());
                    }
                    if load != Load::None && in_flight.len() < IN_FLIGHT_MAX && self.has_room() {
                        last += 1;
                        let body = Bytes::from(random(0..u64::MAX).to_le_bytes().repeat(words));
                        let set = WriteSet {
                            position: Position::new(last),
                            changes: message(1, last, body.clone()),
                        };
                        proposer.submit(&[set], None).unwrap();
                        in_flight.push_back((last, body));
                    }
                }
            }
        }
    }

    fn has_room(&self) -> bool {
        !self.store.pressure(0).is_full() && self.replica.space_problem().is_none()
    }
}
