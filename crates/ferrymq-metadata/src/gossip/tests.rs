//! Whole clusters of meshes over a seeded network.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use prost::Message as _;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use ferrymq_proto::gossip_v1 as pb;

use super::mesh::{INCOMING_MAX, LinkId, Mesh, OUTGOING_MAX, SILENT_TICKS};
use super::ring::{FULL_MESH_MAX, TARGETS_MAX};
use super::table::{FORGET_TICKS, TooLarge};
use super::{Entry, NODE_BYTES_MAX};

const TOPIC: &str = "topic";

/// One end of a link, and the frames on their way to it.
struct End {
    node: u64,
    id: LinkId,
    arriving: VecDeque<pb::Frame>,
}

#[derive(Default)]
struct Cluster {
    members: BTreeSet<u64>,
    running: BTreeMap<u64, Mesh>,
    links: Vec<[End; 2]>,
    /// These nodes reach only each other. Frames across the cut wait, as in a socket.
    cut_off: BTreeSet<u64>,
    /// What each node has published in its current run, and when.
    published: BTreeMap<u64, BTreeMap<String, (u64, Bytes)>>,
    /// What a watcher on each node sees.
    shown: BTreeMap<u64, BTreeMap<String, Entry>>,
    now: u64,
    bytes_sent: usize,
}

impl Cluster {
    fn new(count: u64) -> Self {
        let mut cluster = Self {
            members: (1..=count).collect(),
            ..Self::default()
        };
        for node in 1..=count {
            cluster.start(node, 1000);
        }
        cluster
    }

    fn start(&mut self, node: u64, incarnation: u64) {
        self.kill(node);
        let mesh = Mesh::new(node, incarnation, self.members.clone());
        self.running.insert(node, mesh);
    }

    /// Its neighbours are not told.
    fn kill(&mut self, node: u64) {
        self.running.remove(&node);
        self.published.remove(&node);
        self.shown.remove(&node);
        self.links
            .retain(|it| it.iter().all(|end| end.node != node));
    }

    fn publish(&mut self, node: u64, key: &str, value: Option<Bytes>) {
        self.now += 1_000;
        let Some(mesh) = self.running.get_mut(&node) else {
            return;
        };
        mesh.publish(self.now, (TOPIC, key), value.clone()).unwrap();
        let published = self.published.entry(node).or_default();
        match value {
            Some(value) => published.insert(key.to_owned(), (self.now, value)),
            None => published.remove(key),
        };
    }

    fn tick(&mut self) {
        for mesh in self.running.values_mut() {
            mesh.tick(self.members.clone());
        }
    }

    fn reaches(&self, from: u64, to: u64) -> bool {
        self.running.contains_key(&to) && self.cut_off.contains(&from) == self.cut_off.contains(&to)
    }

    fn mesh(&mut self, node: u64) -> &mut Mesh {
        self.running.get_mut(&node).unwrap()
    }

    fn make_calls(&mut self) {
        for node in self.running.keys().copied().collect::<Vec<_>>() {
            for (id, target) in self.mesh(node).calls() {
                if !self.reaches(node, target) {
                    // Half of the failures are silent.
                    if target % 2 == 0 {
                        self.mesh(node).close(id);
                    }
                } else if let Some(accepted) = self.mesh(target).accept(node) {
                    let end = |(node, id)| End {
                        node,
                        id,
                        arriving: VecDeque::new(),
                    };
                    self.links.push([(node, id), (target, accepted)].map(end));
                } else {
                    self.mesh(node).close(id);
                }
            }
        }
    }

    /// Moves frames one hop, over the links that `is_slow` does not hold up. Returns whether anything happened.
    fn step(&mut self, mut is_slow: impl FnMut() -> bool) -> bool {
        let revisions = |it: &Self| it.running.values().map(Mesh::revision).sum::<u64>();
        let before = (revisions(self), self.bytes_sent);
        self.make_calls();
        let mut links = std::mem::take(&mut self.links);
        links.retain(|ends| {
            let is_open = ends.iter().all(|it| self.running[&it.node].is_open(it.id));
            let is_closing = !is_open && self.reaches(ends[0].node, ends[1].node);
            for end in ends.iter().filter(|_| is_closing) {
                self.mesh(end.node).close(end.id);
            }
            !is_closing
        });
        for ends in &mut links {
            for (from, to) in [(0, 1), (1, 0)] {
                if let Some(frame) = self.mesh(ends[from].node).next_frame(ends[from].id) {
                    self.bytes_sent += frame.encoded_len() + 1;
                    ends[to].arriving.push_back(frame);
                }
            }
        }
        for ends in &mut links {
            if self.reaches(ends[0].node, ends[1].node) {
                for end in ends.iter_mut().filter(|_| !is_slow()) {
                    for frame in end.arriving.drain(..) {
                        self.mesh(end.node).receive(end.id, frame).unwrap();
                    }
                }
            }
        }
        self.links = links;
        for (node, mesh) in &mut self.running {
            if mesh.take_changed_topics().contains(TOPIC) {
                self.shown.insert(*node, mesh.entries(TOPIC));
            }
            let open = |side: usize| {
                let ends = self.links.iter().map(move |ends| &ends[side]);
                ends.filter(|end| end.node == *node && mesh.is_open(end.id))
            };
            assert!(open(0).count() <= OUTGOING_MAX && open(1).count() <= INCOMING_MAX);
        }
        before != (revisions(self), self.bytes_sent)
    }

    fn run(&mut self, ticks: u32) {
        for _ in 0..ticks {
            self.tick();
            while self.step(|| false) {}
        }
    }

    /// What differs from the latest publications and the state of the nodes that each node can reach.
    fn difference(&self) -> Option<String> {
        self.running.iter().find_map(|(node, mesh)| {
            let nodes = self.running.keys().copied();
            let up: BTreeSet<u64> = nodes.filter(|it| self.reaches(*node, *it)).collect();
            let mut all = Vec::new();
            for (from, entries) in self.published.iter().filter(|it| up.contains(it.0)) {
                all.extend(entries.iter().map(|(key, it)| (it.0, key, *from, &it.1)));
            }
            all.sort();
            let expected: BTreeMap<String, Entry> = all
                .into_iter()
                .map(|(_, key, from, value)| (key.clone(), Entry::new(from, value.clone())))
                .collect();
            let shown = self.shown.get(node).cloned().unwrap_or_default();
            let (found, expected) = ((mesh.up(), shown), (up, expected));
            (found != expected).then(|| format!("node {node} has {found:?}, not {expected:?}"))
        })
    }

    fn links_per_node_max(&self) -> usize {
        let count = |node: &u64| {
            let ends = self.links.iter().flatten();
            ends.filter(|end| end.node == *node && self.running[node].is_open(end.id))
                .count()
        };
        self.running.keys().map(count).max().unwrap_or(0)
    }
}

fn text(value: &'static str) -> Option<Bytes> {
    Some(Bytes::from_static(value.as_bytes()))
}

#[test]
fn after_any_faults_each_node_shows_the_latest_entries_of_the_nodes_that_it_can_reach() {
    for seed in 0..10 {
        let mut drawn = 0_u64;
        let mut below = |limit: u64| {
            drawn += 1;
            xxh3_64_with_seed(&drawn.to_le_bytes(), seed) % limit
        };
        let count = 1 + below(20);
        let mut cluster = Cluster::new(count);
        for _ in 0..3 {
            for _ in 0..40 {
                let (node, key) = (1 + below(count), below(6).to_string());
                match below(20) {
                    0 => cluster.kill(node),
                    // The clock may have gone back.
                    1 | 2 => cluster.start(node, below(1 << 40)),
                    3 => cluster.cut_off = (1..=count).filter(|_| below(3) == 0).collect(),
                    4 => cluster.cut_off.clear(),
                    5..=8 => cluster.tick(),
                    9 if below(20) == 0 => cluster.run(FORGET_TICKS + 2),
                    9..=11 => cluster.publish(node, &key, None),
                    _ => cluster.publish(node, &key, Some(below(3).to_string().into())),
                }
                for _ in 0..below(3) {
                    cluster.step(|| below(3) == 0);
                }
            }
            cluster.run(50);
            assert_eq!(cluster.difference(), None, "seed {seed}");
            assert!(
                cluster.links_per_node_max() <= 2 * TARGETS_MAX,
                "seed {seed}"
            );
        }
    }
}

#[test]
fn among_fifty_nodes_an_update_takes_four_hops_and_an_idle_link_carries_empty_frames() {
    let mut cluster = Cluster::new(50);
    cluster.run(6);
    assert_eq!(cluster.links_per_node_max(), 2 * TARGETS_MAX);
    cluster.publish(17, "key", text("value"));
    for _ in 0..4 {
        assert!(cluster.difference().is_some());
        cluster.step(|| false);
    }
    assert_eq!(cluster.difference(), None);
    cluster.run(1);
    cluster.bytes_sent = 0;
    cluster.run(1);
    assert_eq!(cluster.bytes_sent, 50 * 2 * TARGETS_MAX);
}

#[test]
fn the_entries_of_a_silent_node_vanish_and_no_other_node_seems_down() {
    for count in [2, 3, FULL_MESH_MAX as u64, 30] {
        let mut cluster = Cluster::new(count);
        cluster.publish(2, "key", text("value"));
        cluster.run(6);
        assert_eq!(cluster.difference(), None);
        cluster.kill(2);
        cluster.run(SILENT_TICKS);
        for _ in 0..10 {
            assert_eq!(cluster.difference(), None, "{count} nodes");
            cluster.run(1);
        }
    }
}

#[test]
fn a_former_member_loses_its_links() {
    let mut cluster = Cluster::new(3);
    cluster.run(2);
    cluster.mesh(1).tick([1, 2].into());
    assert_eq!(cluster.mesh(1).up(), [1, 2].into());
}

#[test]
fn the_later_publication_wins_although_its_node_has_an_earlier_clock() {
    let mut cluster = Cluster::new(2);
    cluster.now = 1_000_000;
    cluster.publish(2, "key", text("old"));
    cluster.run(2);
    cluster.now = 0;
    cluster.publish(1, "key", text("new"));
    cluster.run(1);
    assert_eq!(cluster.shown[&2]["key"], Entry::new(1, "new".into()));
}

#[test]
fn an_update_leaves_out_the_values_that_have_not_changed() {
    let mut cluster = Cluster::new(2);
    cluster.publish(1, "large", Some(vec![0; 100_000].into()));
    cluster.run(6);
    cluster.bytes_sent = 0;
    cluster.publish(1, "small", text("value"));
    cluster.run(1);
    assert_eq!(cluster.difference(), None);
    assert!(cluster.bytes_sent < 200, "{}", cluster.bytes_sent);
}

#[test]
fn a_value_beyond_the_limit_withdraws_its_entry_and_keeps_the_others() {
    let mut mesh = Mesh::new(1, 1, [1].into());
    let half = Some(Bytes::from(vec![0; NODE_BYTES_MAX / 2]));
    mesh.publish(1, (TOPIC, "a"), half.clone()).unwrap();
    mesh.publish(2, (TOPIC, "b"), text("small")).unwrap();
    assert_eq!(mesh.publish(3, (TOPIC, "b"), half.clone()), Err(TooLarge));
    assert_eq!(mesh.entries(TOPIC).into_keys().collect::<Vec<_>>(), ["a"]);
    mesh.publish(4, (TOPIC, "a"), None).unwrap();
    assert_eq!(mesh.publish(5, (TOPIC, "b"), half), Ok(()));
}

#[test]
fn a_record_beyond_the_limit_is_refused() {
    let mut mesh = Mesh::new(1, 1, [1, 2].into());
    let link = mesh.accept(2).unwrap();
    let update = pb::Update {
        node: 2,
        entries: vec![pb::Entry {
            value: vec![0; NODE_BYTES_MAX].into(),
            ..pb::Entry::default()
        }],
        ..pb::Update::default()
    };
    let frame = pb::Frame {
        digest: None,
        updates: vec![update],
    };
    assert_eq!(mesh.receive(link, frame), Err(TooLarge));
}
