//! Runs a queue manager on a [`Group`](super::replicas::Group).
//!
//! The node's store is then only the engine's working copy. Each takeover rebuilds it from what the group has applied.

use ferrymq_store::{LogSync as _, ReplyGate};
use ferrymq_types::{Epoch, Position, WriteSet};

use crate::invariants::{Violation, violated};
use crate::sim::node::Store;
use crate::sim::replicas::{Group, Trouble};
use crate::sim::world::{Event, Phase, World};
use crate::sim::{Fault, QMGRS};

impl World {
    /// Lets a replica take over, and fills the empty `store`. Returns the new epoch, or `None` for a single copy.
    pub(crate) fn take_over(
        &mut self,
        node: usize,
        store: &mut Store,
    ) -> Result<Option<Epoch>, Violation> {
        let Some(group) = &mut self.nodes[node].group else {
            return Ok(None);
        };
        let has_moved = group.take_over(&mut self.dice);
        self.statistics.failovers +=
            u64::from(has_moved && self.phase == Phase::Working && group.epoch().get() > 1);
        self.statistics.skipped_batches += group.take_skipped();
        match store
            .append(group.history())
            .and_then(|_| store.syncer().sync())
        {
            Ok(_) => Ok(Some(group.epoch())),
            Err(error) => violated(
                "inv_s1_store_opens",
                format!("{} cannot apply its log: {error}", QMGRS[node]),
            ),
        }
    }

    pub(crate) fn new_gate<T>(&self, node: usize, durable: Position) -> ReplyGate<T> {
        let mut gate = ReplyGate::new(durable);
        if self.nodes[node].group.is_some() && self.fault != Some(Fault::RepliesNotFenced) {
            gate.fence();
        }
        gate
    }

    /// Proposes write sets or, for replies that no batch will confirm, begins a leadership proof.
    pub(crate) fn propose(&mut self, node: usize, sets: Vec<WriteSet>) {
        let node = &mut self.nodes[node];
        let (Some(group), Some(running)) = (&mut node.group, &mut node.running) else {
            return;
        };
        if let Some(last) = sets.last().map(|set| set.position) {
            let after = Position::new(last.get() - sets.len() as u64);
            group.propose(sets, after, &mut self.dice);
            running.gate.submitted(last);
        } else if running.gate.wants_proof() {
            running.gate.proving(group.prove());
        }
    }

    pub(crate) fn trouble(&self, node: usize) -> Option<Trouble> {
        self.nodes[node].group.as_ref().and_then(Group::trouble)
    }

    /// The active replica gets into trouble. Its engine runs on for a while before it is deposed.
    pub(crate) fn begin_trouble(&mut self, node: usize) {
        if self.phase != Phase::Working || self.trouble(node).is_some() {
            return;
        }
        let run = self.nodes[node]
            .running
            .as_ref()
            .map(|running| running.number);
        let (Some(group), Some(run)) = (&mut self.nodes[node].group, run) else {
            return;
        };
        let trouble = self.dice.pick(&[
            Trouble::Superseded,
            Trouble::Superseded,
            Trouble::Refusing,
            Trouble::Delayed,
        ]);
        group.begin_trouble(trouble);
        self.trace.add(self.now, || {
            format!("the active replica of {} is {trouble:?}", QMGRS[node])
        });
        self.soon(1_500, Event::Deposed(node, run));
    }
}
