//! Which nodes a node calls. Nodes form a ring in the order of their ids.

use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};

/// The neighbours that a node calls. As many call it.
pub(super) const TARGETS_MAX: usize = 4;
/// Up to this many nodes, every two are neighbours.
pub(super) const FULL_MESH_MAX: usize = 2 * TARGETS_MAX + 1;

/// The other nodes in ring order, starting after `node`.
fn after(node: u64, nodes: &BTreeSet<u64>) -> impl Iterator<Item = u64> {
    let later = nodes.range((Excluded(node), Unbounded));
    later.chain(nodes.range(..node)).copied()
}

/// The live nodes to which `node` keeps a link. The distances grow geometrically, so that a path has at most 4 hops among
/// 50 nodes, and about 11 among 1,000.
pub(super) fn targets(node: u64, live: &BTreeSet<u64>) -> BTreeSet<u64> {
    let others: Vec<u64> = after(node, live).collect();
    let count = others.len() + 1;
    if count <= FULL_MESH_MAX {
        return others.into_iter().take(count / 2).collect();
    }
    let root = count.isqrt();
    let fourth_root = root.isqrt().max(2);
    let distances: [usize; TARGETS_MAX] = [1, fourth_root, root, root * fourth_root];
    distances.map(|distance| others[distance - 1]).into()
}

/// The members between `node` and the next live one. Each member that is down is in the gap of exactly one live node, which
/// keeps calling it.
pub(super) fn gap(node: u64, members: &BTreeSet<u64>, live: &BTreeSet<u64>) -> Vec<u64> {
    after(node, members)
        .take_while(|member| !live.contains(member))
        .collect()
}
