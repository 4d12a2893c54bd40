//! Reads from the store: messages for gets, and rows for selectors.

use ferrymq_engine::{FetchId, Fetched, Input};
use ferrymq_types::{ObjectId, Sequence};

use crate::invariants::Check;
use crate::sim::Fault;
use crate::sim::world::World;

impl World {
    pub(crate) fn fetch(
        &mut self,
        node: usize,
        run: u64,
        fetch: FetchId,
        queue: ObjectId,
        sequence: Sequence,
    ) -> Check {
        // It is read behind the write sets that came before it.
        if self.running(node, run).is_some_and(|r| r.appending) {
            self.append(node, run)?;
        }
        let mixed = self.fault == Some(Fault::BodiesMixedUp) && self.dice.percent(30);
        let Some(running) = self.running(node, run) else {
            return Ok(());
        };
        let result = match running.store.reader().fetch(queue, sequence) {
            Ok(Some((row, body))) => {
                let other = running.last_body.replace(body.clone());
                let body = other.filter(|_| mixed).unwrap_or(body);
                Fetched::Message(Box::new(row), body)
            }
            Ok(None) => Fetched::Damaged(format!(
                "message {sequence} of queue {queue} is not in the store"
            )),
            Err(error) => Fetched::Damaged(error.to_string()),
        };
        self.hand_in(node, run, Input::Fetched { fetch, result });
        Ok(())
    }

    pub(crate) fn read_ahead(
        &mut self,
        node: usize,
        run: u64,
        queue: ObjectId,
        sequences: Vec<Sequence>,
    ) -> Check {
        if self.running(node, run).is_some_and(|r| r.appending) {
            self.append(node, run)?;
        }
        let Some(running) = self.running(node, run) else {
            return Ok(());
        };
        let reader = running.store.reader();
        let messages = sequences
            .into_iter()
            .filter_map(|sequence| match reader.fetch(queue, sequence) {
                Ok(Some((row, body))) => Some((sequence, Box::new(row), body)),
                Ok(None) | Err(_) => None,
            })
            .collect();
        self.hand_in(node, run, Input::ReadAhead { queue, messages });
        Ok(())
    }

    pub(crate) fn read_rows(
        &mut self,
        node: usize,
        run: u64,
        fetch: FetchId,
        queue: ObjectId,
        sequences: Vec<Sequence>,
    ) -> Check {
        if self.running(node, run).is_some_and(|r| r.appending) {
            self.append(node, run)?;
        }
        let Some(running) = self.running(node, run) else {
            return Ok(());
        };
        let reader = running.store.reader();
        let rows = sequences
            .into_iter()
            .filter_map(|sequence| match reader.fetch_row(queue, sequence) {
                Ok(Some(row)) => Some((sequence, Box::new(row))),
                Ok(None) | Err(_) => None,
            })
            .collect();
        self.hand_in(node, run, Input::RowsRead { fetch, rows });
        Ok(())
    }
}
