//! A node's links to its neighbours: which to open and close, and what to send on each. No I/O and no clock.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use prost::Message as _;

use ferrymq_proto::gossip_v1 as pb;

use super::Entry;
use super::ring::{self, FULL_MESH_MAX, TARGETS_MAX};
use super::table::{Merged, Table, TooLarge, Version};

/// A link is closed at this many ticks without a frame. Ticks are counted, so that a pause of this node closes nothing.
pub(super) const SILENT_TICKS: u32 = 4;
/// The same for a link that is still connecting.
const CONNECT_TICKS: u32 = 7;
/// A link that is no longer needed stays this long, until all nodes know the links that replace it.
const LINGER_TICKS: u32 = 3;
/// Calls in progress to members that are down, and new ones in a tick.
const PROBES_MAX: usize = 4;
/// Links that this node has opened: to its targets, to former targets, and to members that are down.
pub(super) const OUTGOING_MAX: usize = 2 * TARGETS_MAX + PROBES_MAX;
/// Links that other nodes have opened.
pub(super) const INCOMING_MAX: usize = 32;
/// A frame takes no further record once it has this many bytes.
const FRAME_BYTES: usize = 1024 * 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LinkId(u64);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Direction {
    Outgoing,
    Incoming,
}

/// What a link sends next, even if no record has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Due {
    Nothing,
    Frame,
    Digest,
}

#[derive(Debug)]
struct Link {
    node: u64,
    direction: Direction,
    /// The versions that the neighbour has at least; `None` before its digest.
    known: Option<BTreeMap<u64, Version>>,
    /// Whether the neighbour has answered this node's digest. Its own record is current from then on.
    is_up: bool,
    due: Due,
    silent_ticks: u32,
    unneeded_ticks: u32,
}

#[derive(Debug)]
pub(super) struct Mesh {
    node: u64,
    table: Table,
    members: BTreeSet<u64>,
    links: BTreeMap<LinkId, Link>,
    next_link: u64,
    /// The nodes that were called in this tick.
    called: BTreeSet<u64>,
    /// The place in the gap of the next member to call.
    next_probe: usize,
    revision: u64,
}

impl Mesh {
    /// `incarnation` should be above that of the node's earlier runs. If it is not, the node raises it when it hears of them.
    pub(super) fn new(node: u64, incarnation: u64, members: BTreeSet<u64>) -> Self {
        Self {
            node,
            table: Table::new(node, incarnation),
            members,
            links: BTreeMap::new(),
            next_link: 0,
            called: BTreeSet::new(),
            next_probe: 0,
            revision: 0,
        }
    }

    /// Rises whenever there may be something new to send, to call or to show.
    pub(super) fn revision(&self) -> u64 {
        self.revision
    }

    pub(super) fn member_count(&self) -> usize {
        self.members.len()
    }

    pub(super) fn publish(
        &mut self,
        now_micros: u64,
        (topic, key): (&str, &str),
        value: Option<Bytes>,
    ) -> Result<(), TooLarge> {
        let before = self.table.version();
        let name = (topic.to_owned(), key.to_owned());
        let result = self.table.publish(now_micros, name, value);
        self.revision += u64::from(self.table.version() != before);
        result
    }

    pub(super) fn entries(&self, topic: &str) -> BTreeMap<String, Entry> {
        self.table.entries(topic)
    }

    pub(super) fn take_changed_topics(&mut self) -> BTreeSet<String> {
        self.table.take_changed_topics()
    }

    /// The nodes that are up, this one included. In a full mesh, that requires a working link to the node.
    pub(super) fn up(&self) -> BTreeSet<u64> {
        if self.members.len() > FULL_MESH_MAX {
            return self.table.live().clone();
        }
        let mut up = self.neighbours();
        up.insert(self.node);
        up
    }

    fn neighbours(&self) -> BTreeSet<u64> {
        let working = self.links.values().filter(|link| link.is_up);
        working.map(|link| link.node).collect()
    }

    fn links_changed(&mut self) {
        self.table.set_neighbours(self.neighbours());
        self.revision += 1;
    }

    fn links(&self, direction: Direction) -> impl Iterator<Item = (&LinkId, &Link)> {
        let links = self.links.iter();
        links.filter(move |(_, link)| link.direction == direction)
    }

    fn targets(&self) -> BTreeSet<u64> {
        ring::targets(self.node, &(self.table.live() & &self.members))
    }

    /// Closes the links that are silent, unneeded or to former members, and makes the others send a frame.
    pub(super) fn tick(&mut self, members: BTreeSet<u64>) {
        self.members = members;
        self.called.clear();
        let targets = self.targets();
        // While a target cannot be reached, another link may be the only path to a part of the cluster.
        let has_all_targets = targets.is_subset(&self.neighbours());
        let due = if self.table.forget_expired() {
            Due::Digest
        } else {
            Due::Frame
        };
        self.links.retain(|_, link| {
            link.due = link.due.max(due);
            link.silent_ticks += 1;
            let is_unneeded = link.direction == Direction::Outgoing
                && link.is_up
                && has_all_targets
                && !targets.contains(&link.node);
            link.unneeded_ticks = (link.unneeded_ticks + 1) * u32::from(is_unneeded);
            let patience = if link.is_up {
                SILENT_TICKS
            } else {
                CONNECT_TICKS
            };
            link.silent_ticks < patience
                && link.unneeded_ticks < LINGER_TICKS
                && self.members.contains(&link.node)
        });
        self.links_changed();
    }

    /// The links to open now, with their nodes. A node is called at most once in a tick.
    pub(super) fn calls(&mut self) -> Vec<(LinkId, u64)> {
        let targets = self.targets();
        let gap = ring::gap(self.node, &self.members, self.table.live());
        let mut calls = Vec::new();
        for node in &targets {
            calls.extend(self.call(*node, &targets));
        }
        for _ in 0..gap.len().min(PROBES_MAX) {
            let outgoing = self.links(Direction::Outgoing).map(|(_, link)| &link.node);
            let probed = outgoing.chain(&self.called);
            let probed = probed.filter(|node| !self.table.live().contains(node));
            if probed.collect::<BTreeSet<_>>().len() >= PROBES_MAX {
                break;
            }
            calls.extend(self.call(gap[self.next_probe % gap.len()], &targets));
            self.next_probe = (self.next_probe + 1) % gap.len();
        }
        calls
    }

    fn call(&mut self, node: u64, targets: &BTreeSet<u64>) -> Option<(LinkId, u64)> {
        let outgoing = || self.links(Direction::Outgoing);
        if self.called.contains(&node) || outgoing().any(|(_, link)| link.node == node) {
            return None;
        }
        if outgoing().count() >= OUTGOING_MAX {
            let spare = outgoing().filter(|(_, link)| !targets.contains(&link.node));
            let (id, _) = spare.min_by_key(|(_, link)| !link.is_up)?;
            self.close(*id);
        }
        self.called.insert(node);
        Some((self.add(node, Direction::Outgoing), node))
    }

    /// Takes a link that a member has opened. `None` at the limit.
    pub(super) fn accept(&mut self, node: u64) -> Option<LinkId> {
        self.members.insert(node);
        (self.links(Direction::Incoming).count() < INCOMING_MAX)
            .then(|| self.add(node, Direction::Incoming))
    }

    fn add(&mut self, node: u64, direction: Direction) -> LinkId {
        self.next_link += 1;
        let link = Link {
            node,
            direction,
            known: None,
            is_up: false,
            due: Due::Digest,
            silent_ticks: 0,
            unneeded_ticks: 0,
        };
        self.links.insert(LinkId(self.next_link), link);
        LinkId(self.next_link)
    }

    pub(super) fn is_open(&self, id: LinkId) -> bool {
        self.links.contains_key(&id)
    }

    pub(super) fn close(&mut self, id: LinkId) {
        if self.links.remove(&id).is_some() {
            self.links_changed();
        }
    }

    /// The next frame for a link, if there is anything to send. Nothing queues for a slow neighbour: it gets the latest versions.
    pub(super) fn next_frame(&mut self, id: LinkId) -> Option<pb::Frame> {
        let link = self.links.get_mut(&id)?;
        let mut frame = pb::Frame::default();
        if link.due == Due::Digest {
            frame.digest = Some(self.table.digest());
            link.due = Due::Frame;
            self.revision += 1;
            return Some(frame);
        }
        let known = link.known.as_mut()?;
        let mut bytes = 0;
        for node in [&self.node].into_iter().chain(self.table.live()) {
            if bytes >= FRAME_BYTES {
                self.revision += 1;
                break;
            }
            if let Some(update) = self.table.update(*node, known.get(node).copied()) {
                known.insert(*node, update.version.unwrap_or_default().into());
                bytes += update.encoded_len();
                frame.updates.push(update);
            }
        }
        let is_due = link.due == Due::Frame || !frame.updates.is_empty();
        link.due = Due::Nothing;
        is_due.then_some(frame)
    }

    /// Takes a frame from a link. After an error, the caller closes the link.
    pub(super) fn receive(&mut self, id: LinkId, frame: pb::Frame) -> Result<(), TooLarge> {
        let Some(link) = self.links.get_mut(&id) else {
            return Ok(());
        };
        link.silent_ticks = 0;
        if let Some(digest) = frame.digest {
            let versions = digest.versions.into_iter();
            link.known = Some(versions.map(|(node, it)| (node, it.into())).collect());
            self.revision += 1;
            return Ok(());
        }
        for update in frame.updates {
            let (node, version) = (update.node, update.version.unwrap_or_default().into());
            match self.table.merge(update)? {
                Merged::Changed => self.revision += 1,
                Merged::AlreadyKnown => {}
                Merged::Incomplete => {
                    link.due = Due::Digest;
                    self.revision += 1;
                }
            }
            if let Some(known) = &mut link.known {
                let known = known.entry(node).or_default();
                *known = (*known).max(version);
            }
        }
        if !link.is_up {
            link.is_up = true;
            self.links_changed();
        }
        Ok(())
    }
}
