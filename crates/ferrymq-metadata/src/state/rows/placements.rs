//! Applies changes of the placements. Their keys are `p`, then `k`, or `n` and a node's id, or `q` and a queue manager's id.
//!
//! Every change is safe to repeat, so none needs a remembered request.

use std::sync::Arc;

use prost::Message as _;

use ferrymq_objects::{Action, AuthorityChecks, Command, DefinitionKey};
use ferrymq_proto::storage::FormatError;
use ferrymq_proto::storage_v1 as pb;
use ferrymq_proto::storage_v1::placement_proposal::Change;
use ferrymq_types::{QueueManagerId, QueueManagerName, Timestamp};

use super::homes::HOME;
use super::{Applicable, Changes, PLACEMENT, Rows, row_key};
use crate::placements::{CHANGED, Placements, UNCHANGED};

const NODE: u8 = b'n';
const QUEUE_MANAGER: u8 = b'q';
const KEYS: u8 = b'k';

fn keys_row(keys: &pb::KeyUse) -> (Vec<u8>, Vec<u8>) {
    (vec![PLACEMENT, KEYS], keys.encode_to_vec())
}

fn node_row(node: &pb::NodePlacement) -> (Vec<u8>, Vec<u8>) {
    (node_key(node.id), node.encode_to_vec())
}

fn node_key(id: u64) -> Vec<u8> {
    [&[PLACEMENT, NODE][..], &id.to_be_bytes()].concat()
}

fn queue_manager_row(record: &pb::QueueManagerPlacement) -> (Vec<u8>, Vec<u8>) {
    let key = [&[PLACEMENT, QUEUE_MANAGER][..], &record.id].concat();
    (key, record.encode_to_vec())
}

fn queue_manager_id(bytes: &[u8]) -> Option<QueueManagerId> {
    QueueManagerId::from_slice(bytes).filter(|_| bytes.len() == QueueManagerId::LENGTH)
}

impl Placements {
    pub(super) fn row_count(&self) -> u64 {
        let homes: usize = self.homes.values().map(|table| table.len()).sum();
        let keys = usize::from(!self.keys.ids.is_empty());
        (homes + keys + self.nodes.len() + self.queue_managers.len()) as u64
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
        let nodes = self.nodes.values().map(node_row);
        self.home_rows()
            .chain((!self.keys.ids.is_empty()).then(|| keys_row(&self.keys)))
            .chain(nodes)
            .chain(self.queue_managers.values().map(queue_manager_row))
    }

    pub(super) fn load(&mut self, key: &[u8], value: &[u8]) -> Result<(), FormatError> {
        match key.get(1).copied() {
            Some(HOME) => self.load_home(value)?,
            Some(KEYS) => self.keys = pb::KeyUse::decode(value)?,
            Some(NODE) => {
                let node = pb::NodePlacement::decode(value)?;
                self.nodes.insert(node.id, node);
            }
            Some(QUEUE_MANAGER) => {
                let record = pb::QueueManagerPlacement::decode(value)?;
                let id = queue_manager_id(&record.id).ok_or(FormatError::Missing("id"))?;
                self.queue_managers.insert(id, record);
            }
            Some(_) | None => return Err(FormatError::Missing("kind of placement")),
        }
        Ok(())
    }
}

impl Applicable {
    /// Applies a change and notes what rows change.
    pub(in crate::state) fn place(
        &mut self,
        index: u64,
        proposal: &pb::PlacementProposal,
        changes: &mut Changes,
    ) -> pb::DefinitionOutcome {
        let done = match &proposal.change {
            Some(Change::DescribeNode(node)) => {
                let draining = self.placements.is_draining(node.id);
                let node = node.clone();
                self.set_node(pb::NodePlacement { draining, ..node }, changes)
            }
            Some(Change::DrainNode(id)) => self.set_draining(*id, true, changes),
            Some(Change::ReleaseNode(id)) => self.set_draining(*id, false, changes),
            Some(Change::UseKey(id)) => self.set_key(id, true, changes),
            Some(Change::RetireKey(id)) => self.set_key(id, false, changes),
            Some(change) => self.change_queue_manager(index, proposal, change, changes),
            None => None,
        };
        pb::DefinitionOutcome {
            index,
            words: vec![done.map_or(UNCHANGED, |()| CHANGED).to_owned()],
        }
    }

    /// Uses or retires a key. The one in use cannot be retired.
    fn set_key(&mut self, id: &String, uses: bool, changes: &mut Changes) -> Option<()> {
        if !uses && self.placements.keys().last().is_none_or(|last| last == id) {
            return None;
        }
        let keys = &mut Arc::make_mut(&mut self.placements).keys;
        keys.ids.retain(|other| other != id);
        keys.ids.extend(uses.then(|| id.clone()));
        let (key, value) = keys_row(keys);
        changes.put(key, value);
        Some(())
    }

    fn set_draining(&mut self, id: u64, draining: bool, changes: &mut Changes) -> Option<()> {
        let node = self.placements.node(id).cloned().unwrap_or_default();
        let node = pb::NodePlacement {
            id,
            draining,
            ..node
        };
        self.set_node(node, changes)
    }

    /// Stores the row of a member.
    fn set_node(&mut self, mut node: pb::NodePlacement, changes: &mut Changes) -> Option<()> {
        let member = self.membership.membership().get_node(&node.id)?;
        node.name.clone_from(&member.name);
        let (key, value) = node_row(&node);
        changes.put(key, value);
        Arc::make_mut(&mut self.placements)
            .nodes
            .insert(node.id, node);
        Some(())
    }

    /// Drops the rows of nodes that have left. A drained one has left for good, so a later node of its name is a new one.
    pub(in crate::state) fn forget_departed(&mut self, changes: &mut Changes) {
        let members = self.membership.membership();
        let nodes = self.placements.nodes.values();
        let departed = Vec::from_iter(nodes.filter(|n| members.get_node(&n.id).is_none()).cloned());
        for node in departed {
            let placements = Arc::make_mut(&mut self.placements);
            placements.nodes.remove(&node.id);
            changes.delete(node_key(node.id));
            for record in placements.queue_managers.values_mut() {
                if node.draining && record.barred_nodes.contains(&node.name) {
                    record.barred_nodes.retain(|name| *name != node.name);
                    let (key, value) = queue_manager_row(record);
                    changes.put(key, value);
                }
            }
        }
    }

    fn change_queue_manager(
        &mut self,
        index: u64,
        proposal: &pb::PlacementProposal,
        change: &Change,
        changes: &mut Changes,
    ) -> Option<()> {
        let name = QueueManagerName::new(&proposal.queue_manager).ok()?;
        let id = queue_manager_id(&proposal.queue_manager_id)?;
        let known = self.placements.queue_managers.get(&id).cloned();
        let is_defined = (self.definitions.queue_managers.get(&name))
            .is_some_and(|defined| defined.attributes.id == id);
        let mut record = known.clone().unwrap_or_else(|| pb::QueueManagerPlacement {
            name: name.to_string(),
            id: proposal.queue_manager_id.clone(),
            ..pb::QueueManagerPlacement::default()
        });
        match change {
            Change::Create(_) if known.is_some() => return is_defined.then_some(()),
            Change::Create(plan) => {
                let (node, time) = (plan.node, Timestamp::from_millis(proposal.time_ms));
                let request = proposal.request_id.as_ref().try_into().ok()?;
                let action = Action::CreateQueueManager { id, node };
                let command = Command::new(name, time, request, None, action);
                self.create(index, &command, plan, changes)?;
                record.created_by_command = true;
                record.unfinished = Some(plan.clone());
            }
            Change::Delete(_) if record.deleted => return Some(()),
            _ if !is_defined => return None,
            Change::Finish(_) => record.unfinished = None,
            Change::Close(token) if [0, *token].contains(&record.closed) => record.closed = *token,
            Change::Reopen(token) if record.closed == *token => record.closed = 0,
            Change::Delete(token) if [0, record.closed].contains(token) => {
                let definitions = Arc::make_mut(&mut self.definitions);
                let deleted = definitions.queue_managers.remove(&name)?;
                for (key, _) in Rows(&name, &deleted).all() {
                    changes.delete(key);
                }
                self.review_homes(index, changes);
                (record.deleted, record.closed, record.unfinished) = (true, 0, None);
                let members = self.membership.nodes();
                record.barred_nodes = members.map(|(_, node)| node.name.clone()).collect();
            }
            Change::Close(_)
            | Change::Reopen(_)
            | Change::Delete(_)
            | Change::DescribeNode(_)
            | Change::DrainNode(_)
            | Change::UseKey(_)
            | Change::RetireKey(_)
            | Change::ReleaseNode(_) => return None,
        }
        let (key, value) = queue_manager_row(&record);
        changes.put(key, value);
        let placements = Arc::make_mut(&mut self.placements);
        placements.queue_managers.insert(id, record);
        Some(())
    }

    /// A future member of a uniform cluster checks authority and has no records, so it admits only administrators until it joins.
    fn create(
        &mut self,
        index: u64,
        command: &Command,
        plan: &pb::PlannedCreation,
        changes: &mut Changes,
    ) -> Option<()> {
        let name = &command.queue_manager;
        if self.definitions.queue_managers.contains_key(name) {
            return None;
        }
        self.apply(index, command, changes).ok()?;
        let definitions = Arc::make_mut(&mut self.definitions);
        let created = Arc::make_mut(definitions.queue_managers.get_mut(name)?);
        if !plan.uniform_cluster.is_empty() {
            created.attributes.authority_checks = AuthorityChecks::Enabled;
            let own = DefinitionKey::QueueManager;
            changes.put(row_key(name, &own), Rows(name, created).value(&own)?);
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bytes::Bytes;

    use super::super::Loader;
    use super::*;

    /// The state, and its rows as a store would have them.
    #[derive(Default)]
    struct Stored {
        state: Applicable,
        rows: BTreeMap<Vec<u8>, Vec<u8>>,
        index: u64,
    }

    impl Stored {
        /// Applies a change to queue manager `Q` with this id, and checks that the rows give the same state.
        fn change(&mut self, id: u8, change: Change) -> bool {
            self.index += 1;
            let proposal = pb::PlacementProposal {
                request_id: Bytes::from(vec![id; 16]),
                queue_manager: "Q".to_owned(),
                queue_manager_id: Bytes::from(vec![id; QueueManagerId::LENGTH]),
                change: Some(change),
                ..pb::PlacementProposal::default()
            };
            let mut changes = Changes::default();
            let outcome = self.state.place(self.index, &proposal, &mut changes);
            self.state.note_state(&mut changes);
            let batch = changes.into_batch();
            self.rows.retain(|key, _| !batch.deletes.contains(key));
            self.rows.extend(batch.puts);
            let mut loader = Loader::default();
            for (key, value) in &self.rows {
                loader.take(key, value).unwrap();
            }
            let loaded = loader.finish().unwrap().unwrap();
            assert_eq!(loaded.definitions, self.state.definitions);
            assert_eq!(loaded.placements, self.state.placements);
            assert_eq!(loaded.rows().count() + 1, self.rows.len());
            outcome.words == [CHANGED]
        }
    }

    fn create() -> Change {
        Change::Create(pb::PlannedCreation {
            node: 1,
            nodes: vec!["a".to_owned()],
            uniform_cluster: "G".to_owned(),
        })
    }

    #[test]
    fn a_late_or_repeated_change_neither_revives_a_queue_manager_nor_reaches_its_successor() {
        let mut stored = Stored::default();
        assert!(stored.change(1, create()) && stored.change(1, create()));
        assert!(!stored.change(2, create()), "the name is taken");
        assert!(stored.change(1, Change::Delete(0)));
        assert!(!stored.change(1, create()));
        assert!(stored.state.definitions.queue_managers.is_empty());
        assert!(stored.change(2, create()));
        assert!(stored.change(1, Change::Delete(0)) && !stored.change(1, Change::Close(7)));
        let defined = stored.state.definitions.queue_managers.values().next();
        let checks = defined.unwrap().attributes.authority_checks;
        assert_eq!(checks, AuthorityChecks::Enabled);
    }

    #[test]
    fn a_key_is_needed_from_its_use_until_it_is_retired() {
        let mut stored = Stored::default();
        assert!(stored.change(1, create()));
        assert!(!stored.change(1, Change::RetireKey("a".into())));
        for id in ["a", "b", "c", "b"] {
            assert!(stored.change(1, Change::UseKey(id.into())));
        }
        assert!(!stored.change(1, Change::RetireKey("b".into())));
        assert!(stored.change(1, Change::RetireKey("a".into())));
        assert_eq!(stored.state.placements.keys(), ["c", "b"]);
    }

    #[test]
    fn a_checked_deletion_needs_the_queue_manager_closed_throughout() {
        let mut stored = Stored::default();
        assert!(stored.change(1, create()));
        assert!(!stored.change(1, Change::Delete(7)));
        assert!(stored.change(1, Change::Close(7)) && !stored.change(1, Change::Close(8)));
        assert!(!stored.change(1, Change::Reopen(8)) && stored.change(1, Change::Reopen(7)));
        assert!(stored.change(1, Change::Close(8)) && !stored.change(1, Change::Delete(7)));
        assert!(stored.change(1, Change::Delete(8)));
    }
}
