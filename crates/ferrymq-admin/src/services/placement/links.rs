//! The channel definitions that depend on where a queue manager runs: by its address, or by its node's certificate.

use std::fmt;

use ferrymq_authority::PeerPattern;
use ferrymq_channel::{Address, parse_connection_name};
use ferrymq_objects::{
    Action, AttributeValue, Channel, Definitions, KeptKind, ObjectKind, QueueManager,
};
use ferrymq_proto::storage_v1::NodePlacement;
use ferrymq_types::{DistinguishedName, DnAttribute, DnAttributeType, QueueManagerName};

/// A channel of any queue manager whose other end is the one that moves.
#[derive(Debug)]
pub(super) struct Link {
    owner: QueueManagerName,
    kind: ObjectKind,
    channel: String,
    /// `CONNAME`; empty if this end does not dial the queue manager.
    addresses: Vec<Address>,
    /// `SSLPEER`.
    peer_name: String,
}

impl fmt::Display for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} on {}", self.channel, self.owner)
    }
}

fn sends(channel: &Channel) -> bool {
    matches!(channel, Channel::Sender(_) | Channel::Server(_))
}

fn receives(channel: &Channel) -> bool {
    matches!(channel, Channel::Receiver(_) | Channel::Requester(_))
}

/// The channels that lead to or from `target`. The two ends of a message channel have the same name.
pub(super) fn to(definitions: &Definitions, target: &QueueManager) -> Vec<Link> {
    let name = &target.attributes.name;
    let mut links = Vec::new();
    for (owner, defined) in &definitions.queue_managers {
        let mut add = |kind, channel: &str, connection_name: &str, peer_name: &str| {
            links.push(Link {
                owner: owner.clone(),
                kind,
                channel: channel.to_owned(),
                addresses: parse_connection_name(connection_name).unwrap_or_default(),
                peer_name: peer_name.to_owned(),
            });
        };
        for (called, channel) in defined.channels.iter().filter(|(_, c)| !c.is_template()) {
            let is_link = if owner == name {
                // The node keeps the receiver of a uniform cluster current.
                matches!(channel, Channel::ClusterReceiver(_)) && !channel.base().is_automatic()
            } else {
                target.channels.get(called).is_some_and(|end| {
                    (sends(channel) && receives(end)) || (receives(channel) && sends(end))
                })
            };
            if is_link {
                let connection_name = channel.connection_name().unwrap_or_default();
                let peer_name = &channel.base().ssl_peer_name;
                add(channel.kind(), called.as_str(), connection_name, peer_name);
            }
        }
        for object in defined.kept.values() {
            let Some(entry) = object.client_connection() else {
                continue;
            };
            // The entry of a group leads to the queue manager that defines it, unless a uniform cluster shares it.
            let named = QueueManagerName::new(entry.queue_manager).ok();
            let named = named.filter(|named| definitions.queue_managers.contains_key(named));
            let own = defined
                .attributes
                .uniform_cluster()
                .is_none()
                .then_some(owner);
            if named.as_ref().or(own) == Some(name) {
                let kind = ObjectKind::Kept(KeptKind::ClientConnection);
                add(
                    kind,
                    object.name.as_str(),
                    entry.connection_name,
                    entry.ssl_peer_name,
                );
            }
        }
    }
    links
}

fn addresses(nodes: &[NodePlacement]) -> Vec<Address> {
    let all = nodes
        .iter()
        .map(|node| parse_connection_name(&node.client_address));
    all.flatten().flatten().collect()
}

fn subject(node: &NodePlacement) -> DistinguishedName {
    let attributes = node.subject.iter().map(|attribute| DnAttribute {
        kind: DnAttributeType::from_oid(&attribute.oid),
        value: attribute.value.clone(),
        rdn: attribute.rdn as usize,
    });
    DistinguishedName {
        attributes: attributes.collect(),
    }
}

fn connection_name<'a>(addresses: impl Iterator<Item = &'a Address>) -> String {
    Vec::from_iter(addresses.map(ToString::to_string)).join(",")
}

impl Link {
    pub(super) const fn owner(&self) -> &QueueManagerName {
        &self.owner
    }

    pub(super) fn alteration(&self, connection_name: &str) -> Action {
        let attributes = [("CONNAME", AttributeValue::text(connection_name))];
        Action::Alter {
            kind: self.kind,
            name: self.channel.clone(),
            attributes: attributes.into_iter().collect(),
        }
    }

    /// Whether `SSLPEER` accepts all the `old` nodes, but not all the `new` ones.
    pub(super) fn refuses(&self, old: &[NodePlacement], new: &[NodePlacement]) -> bool {
        let Ok(Some(pattern)) = PeerPattern::parse_attribute(&self.peer_name) else {
            return false;
        };
        let accepts = |node: &NodePlacement| pattern.matches(&subject(node), &[]).is_ok();
        old.iter().all(accepts) && !new.iter().all(accepts)
    }

    /// `CONNAME` with the addresses of the `new` nodes, if it lists all the `old` ones or one that is left. One that lists none of
    /// them, such as a proxy's, stays as it is.
    pub(super) fn with(&self, old: &[NodePlacement], new: &[NodePlacement]) -> Option<String> {
        let (old, new) = (addresses(old), addresses(new));
        let lists = |address: &Address| self.addresses.contains(address);
        let follows = old.iter().any(|a| lists(a) && !new.contains(a))
            || (!old.is_empty() && old.iter().all(lists));
        let added = Vec::from_iter(new.iter().filter(|address| !lists(address)));
        (follows && !added.is_empty()).then(|| connection_name(self.addresses.iter().chain(added)))
    }

    /// `CONNAME` without the addresses of nodes that the queue manager has `left`, if it lists one of its `current` nodes.
    pub(super) fn without(
        &self,
        left: &[NodePlacement],
        current: &[NodePlacement],
    ) -> Option<String> {
        let (left, current) = (addresses(left), addresses(current));
        let stays = |address: &&Address| current.contains(address) || !left.contains(address);
        let kept = Vec::from_iter(self.addresses.iter().filter(stays));
        let is_usable = kept.iter().any(|address| current.contains(address));
        (is_usable && kept.len() < self.addresses.len()).then(|| connection_name(kept.into_iter()))
    }

    /// Whether it has a `CONNAME` that lists none of these nodes.
    pub(super) fn misses(&self, nodes: &[NodePlacement]) -> bool {
        let nodes = addresses(nodes);
        !nodes.is_empty()
            && !self.addresses.is_empty()
            && !self.addresses.iter().any(|address| nodes.contains(address))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(hosts: &str) -> Vec<NodePlacement> {
        let node = |host| NodePlacement {
            client_address: format!("{host}(1)"),
            ..NodePlacement::default()
        };
        hosts.chars().map(node).collect()
    }

    fn link(addresses: Vec<Address>) -> Link {
        Link {
            owner: QueueManagerName::new("QM1").unwrap(),
            kind: ObjectKind::SenderChannel,
            channel: "TO".to_owned(),
            addresses,
            peer_name: String::new(),
        }
    }

    #[test]
    fn a_connection_name_follows_the_nodes_that_it_lists() {
        // Each letter is a host: CONNAME, the old nodes, the new nodes, CONNAME afterwards.
        for [listed, old, new, expected] in [
            ["a", "a", "d", "d"],
            ["abc", "abc", "abd", "abd"],
            ["a", "a", "abc", "abc"],
            ["a", "abc", "abd", "a"],
            ["c", "abc", "abd", "abd"],
            ["pa", "a", "d", "pd"],
            ["p", "a", "d", "p"],
        ] {
            let (old, new, mut found) = (nodes(old), nodes(new), link(addresses(&nodes(listed))));
            for step in [Link::with, Link::without] {
                if let Some(names) = step(&found, &old, &new) {
                    found = link(parse_connection_name(&names).unwrap());
                }
                assert_eq!(step(&found, &old, &new), None, "{listed}: repeated");
            }
            assert_eq!(found.addresses, addresses(&nodes(expected)), "{listed}");
            assert_eq!(found.misses(&new), expected == "p");
        }
    }
}
