//! Chooses nodes for replicas and active roles. It does no I/O, and the same layout always gives the same plan.
//!
//! Each site is filled by itself, and only the active one has active roles.
//! Zones come first: the replicas of a queue manager are in as many zones as possible. Within that, nodes get equal numbers.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// A node, as the planner sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    /// Without one, the node is a zone of its own.
    pub zone: Option<String>,
    /// Whether it is reachable and not drained.
    pub accepts: bool,
}

/// Where a queue manager is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Placed {
    pub nodes: Vec<String>,
    pub active: Option<String>,
    /// Whether balancing may change it. It counts as load in any case.
    pub is_movable: bool,
}

/// The nodes and queue managers of a cluster, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Layout {
    pub nodes: BTreeMap<String, Node>,
    /// The nodes outside the active site.
    pub remote: BTreeSet<String>,
    pub queue_managers: BTreeMap<String, Placed>,
}

/// Too few nodes accept replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "it needs {needed} nodes, but only {available} are reachable and not drained; start or add a node, or use fewer replicas"
)]
pub struct Shortage {
    needed: usize,
    available: usize,
}

type Load = BTreeMap<String, usize>;

fn count<'a>(nodes: impl Iterator<Item = &'a String>) -> Load {
    let mut load = Load::new();
    for node in nodes {
        *load.entry(node.clone()).or_default() += 1;
    }
    load
}

fn on(load: &Load, node: &str) -> usize {
    load.get(node).copied().unwrap_or(0)
}

impl Layout {
    fn copies(&self) -> Load {
        count(self.queue_managers.values().flat_map(|q| &q.nodes))
    }

    fn actives(&self) -> Load {
        count(self.queue_managers.values().flat_map(|q| &q.active))
    }

    /// Whether a node takes new replicas and active roles.
    pub fn accepts(&self, node: &str) -> bool {
        self.nodes.get(node).is_some_and(|node| node.accepts)
    }

    fn may_lead(&self, node: &str) -> bool {
        self.accepts(node) && !self.remote.contains(node)
    }

    /// The free nodes of one site.
    fn candidates<'a>(
        &'a self,
        taken: &'a [String],
        is_remote: bool,
    ) -> impl Iterator<Item = &'a String> {
        let all = self
            .nodes
            .keys()
            .filter(move |node| self.remote.contains(*node) == is_remote);
        all.filter(move |node| self.accepts(node) && !taken.contains(node))
    }

    /// Those of `nodes` that are in the active site, and the others.
    pub fn by_site(&self, nodes: &[String]) -> (Vec<String>, Vec<String>) {
        nodes
            .iter()
            .cloned()
            .partition(|node| !self.remote.contains(node))
    }

    /// How many of `others` fail together with `node`.
    fn neighbours(&self, node: &str, others: &[String]) -> usize {
        let zone = |node: &str| self.nodes.get(node)?.zone.as_deref();
        let own = zone(node);
        let same = |other: &&String| own.is_some() && zone(other) == own;
        others.iter().filter(same).count()
    }

    /// Chooses `needed` nodes in the active site and, as far as it has them, as many in the other. The first of `kept` are among
    /// them. If none is kept, the first one is to be active.
    pub fn choose(&self, kept: &[String], needed: usize) -> Result<Vec<String>, Shortage> {
        let (near, far) = self.by_site(kept);
        let available = needed.min(far.len() + self.candidates(&far, true).count());
        let odd = available.saturating_sub(usize::from(available.is_multiple_of(2)));
        Ok([self.fill(near, needed, false)?, self.fill(far, odd, true)?].concat())
    }

    fn fill(
        &self,
        mut nodes: Vec<String>,
        needed: usize,
        is_remote: bool,
    ) -> Result<Vec<String>, Shortage> {
        let (copies, actives) = (self.copies(), self.actives());
        nodes.truncate(needed);
        while nodes.len() < needed {
            let is_active = nodes.is_empty();
            let cost = |node: &&String| {
                let leads = if is_active { on(&actives, node) } else { 0 };
                (self.neighbours(node, &nodes), leads, on(&copies, node))
            };
            let next = self.candidates(&nodes, is_remote).min_by_key(cost).cloned();
            let available = nodes.len();
            nodes.push(next.ok_or(Shortage { needed, available })?);
        }
        Ok(nodes)
    }

    /// The nodes of a queue manager with another in place of `node`. The layout changes, so that the next choice counts this one.
    pub fn replace(&mut self, name: &str, node: &str) -> Result<Vec<String>, Shortage> {
        let before = self.queue_managers.get(name).map(|q| q.nodes.clone());
        let (mut near, mut far) = self.by_site(&before.unwrap_or_default());
        let is_remote = self.remote.contains(node);
        let site = if is_remote { &mut far } else { &mut near };
        let kept = Vec::from_iter(site.iter().filter(|other| *other != node).cloned());
        let mut without = self.clone();
        without.nodes.remove(node);
        *site = without.fill(kept, site.len(), is_remote)?;
        let nodes = [near, far].concat();
        self.set_nodes(name, nodes.clone());
        Ok(nodes)
    }

    fn set_nodes(&mut self, name: &str, nodes: Vec<String>) {
        if let Some(placed) = self.queue_managers.get_mut(name) {
            if placed.active.as_ref().is_some_and(|a| !nodes.contains(a)) {
                placed.active = nodes
                    .iter()
                    .find(|node| !self.remote.contains(*node))
                    .cloned();
            }
            placed.nodes = nodes;
        }
    }

    /// Moves replicas until no single move spreads a queue manager over more zones, or evens out two nodes.
    pub fn balance_replicas(&mut self) {
        let names = Vec::from_iter(self.queue_managers.keys().cloned());
        let mut copies = self.copies();
        let mut has_moved = true;
        // Each move lowers the number of pairs in one zone, or keeps that and lowers the sum of the squared loads.
        while std::mem::take(&mut has_moved) {
            for name in &names {
                if let Some(nodes) = self.better_nodes(name, &copies) {
                    self.set_nodes(name, nodes);
                    (copies, has_moved) = (self.copies(), true);
                }
            }
        }
    }

    fn better_nodes(&self, name: &str, copies: &Load) -> Option<Vec<String>> {
        let placed = self.queue_managers.get(name).filter(|q| q.is_movable)?;
        let mut best = None;
        for from in &placed.nodes {
            let kept = Vec::from_iter(placed.nodes.iter().filter(|node| *node != from).cloned());
            let now = (self.neighbours(from, &kept), on(copies, from));
            for to in self.candidates(&placed.nodes, self.remote.contains(from)) {
                let then = (self.neighbours(to, &kept), on(copies, to) + 1);
                // Among equal gains a standby moves, which interrupts no application.
                let is_standby = placed.active.as_ref() != Some(from);
                let gain = (
                    now.0.saturating_sub(then.0),
                    now.1.saturating_sub(then.1),
                    is_standby,
                );
                if then < now && best.as_ref().is_none_or(|(most, _)| gain > *most) {
                    best = Some((gain, [kept.as_slice(), std::slice::from_ref(to)].concat()));
                }
            }
        }
        best.map(|(_, nodes)| nodes)
    }

    /// Switches active roles until the busiest node has as few as these replicas allow.
    pub fn balance_actives(&mut self) {
        let mut vacated = Vec::new();
        for (name, placed) in self.queue_managers.iter().filter(|(_, q)| q.is_movable) {
            if !placed.active.as_ref().is_some_and(|a| self.may_lead(a))
                && let Some(node) = placed.nodes.iter().find(|node| self.may_lead(node))
            {
                vacated.push((name.clone(), node.clone()));
            }
        }
        self.set_actives(vacated);
        loop {
            let actives = self.actives();
            let mut busiest = Vec::from_iter(actives.keys());
            busiest.sort_by_key(|node| std::cmp::Reverse(on(&actives, node)));
            match busiest.iter().find_map(|n| self.relief(n, &actives)) {
                Some(switches) => self.set_actives(switches),
                None => return,
            }
        }
    }

    fn set_actives(&mut self, switches: Vec<(String, String)>) {
        for (name, node) in switches {
            if let Some(placed) = self.queue_managers.get_mut(&name) {
                placed.active = Some(node);
            }
        }
    }

    /// The shortest chain of switches that takes one role from `busy` to a node with at least two fewer.
    fn relief(&self, busy: &str, actives: &Load) -> Option<Vec<(String, String)>> {
        let mut chains = BTreeMap::from([(busy, Vec::new())]);
        let mut pending = VecDeque::from([busy]);
        while let Some(node) = pending.pop_front() {
            let chain = chains.get(node)?.clone();
            if on(actives, node) + 2 <= on(actives, busy) {
                return Some(chain);
            }
            let leads = |q: &Placed| q.is_movable && q.active.as_deref() == Some(node);
            for (name, placed) in self.queue_managers.iter().filter(|(_, q)| leads(q)) {
                for next in placed.nodes.iter().filter(|next| self.may_lead(next)) {
                    chains.entry(next).or_insert_with(|| {
                        pending.push_back(next);
                        [chain.as_slice(), &[(name.clone(), next.clone())]].concat()
                    });
                }
            }
        }
        None
    }
}
