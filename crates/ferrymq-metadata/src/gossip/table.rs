//! The records of all nodes as one node has them, and which nodes are live. No I/O and no clock.
//!
//! **Invariants:** only its own node changes a record, and a copy is always a whole version of it. A node is live if a path of
//! neighbours leads to it from this node.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use bytes::Bytes;

use ferrymq_proto::gossip_v1 as pb;

use super::{Entry, NODE_BYTES_MAX};
use crate::config::MEMBERS_MAX;

/// What an entry counts towards [`NODE_BYTES_MAX`] besides its topic, key and value.
const ENTRY_OVERHEAD_BYTES: usize = 64;
/// Leaves room for the records of removed nodes, until they are forgotten.
const RECORDS_MAX: usize = 2 * MEMBERS_MAX;
/// The record of a node that is down is forgotten after this many ticks.
pub(super) const FORGET_TICKS: u32 = 60;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Version {
    incarnation: u64,
    sequence: u64,
}

impl From<pb::Version> for Version {
    fn from(version: pb::Version) -> Self {
        Self {
            incarnation: version.incarnation,
            sequence: version.sequence,
        }
    }
}

impl From<Version> for pb::Version {
    fn from(version: Version) -> Self {
        Self {
            incarnation: version.incarnation,
            sequence: version.sequence,
        }
    }
}

/// A topic and a key.
type Name = (String, String);

#[derive(Debug, Clone)]
struct Value {
    bytes: Bytes,
    sequence: u64,
    stamp: u64,
    /// Of an entry of this node: the stamp of its last publication, which is not sent if it only repeated the value.
    repeated: u64,
}

fn size((topic, key): &Name, value: &Bytes) -> usize {
    topic.len() + key.len() + value.len() + ENTRY_OVERHEAD_BYTES
}

#[derive(Debug, Default)]
struct Record {
    version: Version,
    neighbours: BTreeSet<u64>,
    entries: BTreeMap<Name, Value>,
    down_ticks: u32,
}

/// A record would exceed [`NODE_BYTES_MAX`], or there would be too many records.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct TooLarge;

/// The result of [`Table::merge`].
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Merged {
    Changed,
    AlreadyKnown,
    /// The update leaves out entries that this node does not have.
    Incomplete,
}

#[derive(Debug)]
pub(super) struct Table {
    node: u64,
    records: BTreeMap<u64, Record>,
    /// The size of this node's entries.
    own_bytes: usize,
    live: BTreeSet<u64>,
    highest_stamp: u64,
    changed_topics: BTreeSet<String>,
}

impl Table {
    pub(super) fn new(node: u64, incarnation: u64) -> Self {
        let mut own = Record::default();
        own.version.incarnation = incarnation;
        Self {
            node,
            records: [(node, own)].into(),
            own_bytes: 0,
            live: [node].into(),
            highest_stamp: 0,
            changed_topics: BTreeSet::new(),
        }
    }

    /// The live nodes, this one included.
    pub(super) fn live(&self) -> &BTreeSet<u64> {
        &self.live
    }

    /// The version of this node's record.
    pub(super) fn version(&self) -> Version {
        self.records[&self.node].version
    }

    fn own(&mut self) -> &mut Record {
        self.records.entry(self.node).or_default()
    }

    /// Sets or withdraws an entry of this node. A value that does not fit withdraws the entry, since the old value is outdated.
    pub(super) fn publish(
        &mut self,
        now_micros: u64,
        name: Name,
        value: Option<Bytes>,
    ) -> Result<(), TooLarge> {
        let stamp = now_micros.max(self.highest_stamp.saturating_add(1));
        self.highest_stamp = stamp;
        let has_latest = self.has_latest(&name);
        if let Some(old) = self.own().entries.get_mut(&name)
            && has_latest
            && value.as_ref() == Some(&old.bytes)
        {
            old.repeated = stamp;
            return Ok(());
        }
        if let Some(old) = self.own().entries.remove(&name) {
            self.own_bytes -= size(&name, &old.bytes);
            self.own().version.sequence += 1;
            self.changed_topics.insert(name.0.clone());
        }
        let Some(bytes) = value else { return Ok(()) };
        if self.own_bytes + size(&name, &bytes) > NODE_BYTES_MAX {
            return Err(TooLarge);
        }
        self.own_bytes += size(&name, &bytes);
        self.changed_topics.insert(name.0.clone());
        let own = self.own();
        own.version.sequence += 1;
        let value = Value {
            bytes,
            sequence: own.version.sequence,
            stamp,
            repeated: stamp,
        };
        own.entries.insert(name, value);
        Ok(())
    }

    /// Whether the latest publication of a key is this node's.
    fn has_latest(&self, name: &Name) -> bool {
        let records = self.records.iter();
        let stamps = records.filter_map(|(node, it)| Some((it.entries.get(name)?.stamp, *node)));
        stamps.max().is_some_and(|(_, node)| node == self.node)
    }

    /// Sends the repetition of a value after all, if another node's publication of that key came between the two.
    fn answer_publication(&mut self, name: &Name, stamp: u64) {
        let own = self.own();
        if let Some(value) = own.entries.get_mut(name)
            && (value.stamp..value.repeated).contains(&stamp)
        {
            own.version.sequence += 1;
            (value.sequence, value.stamp) = (own.version.sequence, value.repeated);
        }
    }

    pub(super) fn set_neighbours(&mut self, neighbours: BTreeSet<u64>) {
        let own = self.own();
        if own.neighbours != neighbours {
            own.neighbours = neighbours;
            own.version.sequence += 1;
            self.find_live();
        }
    }

    fn find_live(&mut self) {
        let mut live = BTreeSet::from([self.node]);
        let mut pending = vec![self.node];
        while let Some(node) = pending.pop() {
            for next in &self.records[&node].neighbours {
                if self.records.contains_key(next) && live.insert(*next) {
                    pending.push(*next);
                }
            }
        }
        for node in live.symmetric_difference(&self.live) {
            let topics = self.records[node].entries.keys().map(|name| name.0.clone());
            self.changed_topics.extend(topics);
        }
        self.live = live;
    }

    pub(super) fn digest(&self) -> pb::Digest {
        let versions = self.records.iter();
        let versions = versions.map(|(node, record)| (*node, record.version.into()));
        pb::Digest {
            versions: versions.collect(),
        }
    }

    /// The record of `node` for a neighbour that has the version `known`. `None` if that is as new.
    pub(super) fn update(&self, node: u64, known: Option<Version>) -> Option<pb::Update> {
        let record = self.records.get(&node)?;
        if known >= Some(record.version) {
            return None;
        }
        let base = known.filter(|known| known.incarnation == record.version.incarnation);
        let mut update = pb::Update {
            node,
            version: Some(record.version.into()),
            neighbours: record.neighbours.iter().copied().collect(),
            ..pb::Update::default()
        };
        for ((topic, key), value) in &record.entries {
            if base.is_some_and(|base| value.sequence <= base.sequence) {
                update.unchanged.push(value.sequence);
            } else {
                update.entries.push(pb::Entry {
                    topic: topic.clone(),
                    key: key.clone(),
                    value: value.bytes.clone(),
                    sequence: value.sequence,
                    stamp: value.stamp,
                });
            }
        }
        Some(update)
    }

    /// Takes a record from a neighbour, if it is newer than this node's copy.
    pub(super) fn merge(&mut self, update: pb::Update) -> Result<Merged, TooLarge> {
        let version = Version::from(update.version.unwrap_or_default());
        let old = self.records.get(&update.node);
        if old.is_some_and(|old| old.version >= version) {
            return Ok(Merged::AlreadyKnown);
        }
        if update.node == self.node {
            // It is from an earlier run of this node, and the clock has gone back since.
            // The step differs between runs, so that two which hear of the same earlier one do not share an incarnation.
            let own = &mut self.own().version.incarnation;
            *own = version.incarnation.saturating_add(1 + *own % 1_000_000);
            return Ok(Merged::Changed);
        }
        let unchanged: BTreeSet<u64> = update.unchanged.into_iter().collect();
        let base = old.filter(|old| old.version.incarnation == version.incarnation);
        let kept = base.into_iter().flat_map(|base| &base.entries);
        let kept = kept.filter(|(_, value)| unchanged.contains(&value.sequence));
        let (kept_count, kept_bytes) = kept.fold((0, 0), |(count, bytes), (name, value)| {
            (count + 1, bytes + size(name, &value.bytes))
        });
        if kept_count != unchanged.len() {
            return Ok(Merged::Incomplete);
        }
        let added: Vec<_> = update.entries.into_iter().map(entry_from_proto).collect();
        let added_bytes: usize = added.iter().map(|(name, it)| size(name, &it.bytes)).sum();
        if kept_bytes + added_bytes > NODE_BYTES_MAX
            || update.neighbours.len() > MEMBERS_MAX
            || (old.is_none() && self.records.len() >= RECORDS_MAX)
        {
            return Err(TooLarge);
        }
        let neighbours: BTreeSet<u64> = update.neighbours.into_iter().collect();
        let has_new_links = old.is_none_or(|old| old.neighbours != neighbours);
        for (name, value) in &added {
            self.answer_publication(name, value.stamp);
        }
        let record = self.records.entry(update.node).or_default();
        (record.version, record.neighbours) = (version, neighbours);
        record.entries.retain(|(topic, _), value| {
            let is_kept = unchanged.contains(&value.sequence);
            if !is_kept {
                self.changed_topics.insert(topic.clone());
            }
            is_kept
        });
        for (name, value) in added {
            self.highest_stamp = self.highest_stamp.max(value.stamp);
            self.changed_topics.insert(name.0.clone());
            record.entries.insert(name, value);
        }
        if has_new_links {
            self.find_live();
        }
        Ok(Merged::Changed)
    }

    /// Counts a tick for the nodes that are down. Returns whether a record was forgotten.
    pub(super) fn forget_expired(&mut self) -> bool {
        let before = self.records.len();
        self.records.retain(|node, record| {
            let is_live = self.live.contains(node);
            record.down_ticks = if is_live { 0 } else { record.down_ticks + 1 };
            record.down_ticks < FORGET_TICKS
        });
        self.records.len() < before
    }

    /// The topics whose [entries](Self::entries) may have changed since the last call.
    pub(super) fn take_changed_topics(&mut self) -> BTreeSet<String> {
        mem::take(&mut self.changed_topics)
    }

    /// For each key of a topic, the latest publication by a live node.
    pub(super) fn entries(&self, topic: &str) -> BTreeMap<String, Entry> {
        let first = (topic.to_owned(), String::new());
        let mut latest: BTreeMap<&str, (u64, &Value)> = BTreeMap::new();
        for node in &self.live {
            let entries = self.records[node].entries.range(&first..);
            for ((_, key), value) in entries.take_while(|(name, _)| name.0 == topic) {
                let best = latest.entry(key).or_insert((*node, value));
                if value.stamp >= best.1.stamp {
                    *best = (*node, value);
                }
            }
        }
        latest
            .into_iter()
            .map(|(key, (node, value))| (key.to_owned(), Entry::new(node, value.bytes.clone())))
            .collect()
    }
}

fn entry_from_proto(entry: pb::Entry) -> (Name, Value) {
    let value = Value {
        // A slice would keep the whole receive buffer alive.
        bytes: Bytes::copy_from_slice(&entry.value),
        sequence: entry.sequence,
        stamp: entry.stamp,
        repeated: entry.stamp,
    };
    ((entry.topic, entry.key), value)
}
