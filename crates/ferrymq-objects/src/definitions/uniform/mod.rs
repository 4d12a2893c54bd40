//! Uniform clusters: queue managers that share their definitions, and whose queues of one name act as one queue.
//!
//! A uniform cluster is also an MQ cluster of the same name, so its members reach each other over cluster channels.
//!
//! Invariant: every member has every shared definition. No member has a definition of its own under the name of a shared one.

mod joining;
mod objects;
mod sharing;

use std::sync::Arc;

use ferrymq_types::{AttributeValue, ChannelName, ClusterName};

use super::Definitions;
use super::clusters::memberships;
use crate::channel::Channel;
use crate::command::Action;
use crate::kind::ObjectKind;
use crate::queue_manager::{QueueManager, UNICLUS};
use crate::table::uniform::UNIFORM;

/// Queue manager attributes that are never shared.
const OWN_ATTRIBUTES: [&str; 6] = [
    "CERTLABL", "DESCR", "REPLICAS", "RESUME", "SUSPEND", UNICLUS,
];

fn word(text: &str) -> AttributeValue {
    AttributeValue::Word(text.to_owned())
}

impl Definitions {
    /// The members of a uniform cluster, by name.
    pub fn uniform_members<'a>(
        &'a self,
        cluster: &'a ClusterName,
    ) -> impl Iterator<Item = &'a Arc<QueueManager>> {
        let all = self.queue_managers.values();
        all.filter(move |q| q.attributes.uniform_cluster().as_ref() == Some(cluster))
    }
}

impl QueueManager {
    /// The cluster receiver through which the other members of its uniform cluster reach it.
    #[must_use]
    pub fn uniform_receiver(&self) -> Option<&Channel> {
        let cluster = self.attributes.uniform_cluster()?;
        let mut all = memberships(self);
        all.find(|(_, of)| *of == cluster).map(|found| found.0)
    }

    /// What gives a member of a uniform cluster a receiver at `address`. `None` if it has one there, or one that an operator defined.
    #[must_use]
    pub fn receiver_update(&self, address: &str, uses_tls: bool) -> Option<Action> {
        let cluster = self.attributes.uniform_cluster()?;
        let kind = ObjectKind::ClusterReceiverChannel;
        let cipher = if uses_tls { "ANY_TLS12_OR_HIGHER" } else { "" };
        let place = [
            ("CONNAME", AttributeValue::text(address)),
            ("CLUSTER", AttributeValue::text(cluster.as_str())),
        ];
        let current = self.uniform_receiver();
        if current.is_some_and(|c| !c.base().is_automatic() || c.connection_name() == Some(address))
        {
            return None;
        }
        if let Some(automatic) = self.automatic_receiver() {
            return Some(Action::Alter {
                kind,
                name: automatic.to_string(),
                attributes: place.into_iter().collect(),
            });
        }
        let description = format!("To {}", self.attributes.name);
        let settings = [
            (UNIFORM, word("YES")),
            ("DESCR", AttributeValue::text(&description)),
            ("SSLCIPH", AttributeValue::text(cipher)),
            ("SSLPEER", AttributeValue::text("")),
            ("MCAUSER", AttributeValue::text("")),
            // The queues set the limit.
            (
                "MAXMSGL",
                AttributeValue::number(ferrymq_types::MESSAGE_LENGTH_MAX),
            ),
            // A move must not lose a message that would have been safe where it was.
            ("NPMSPEED", word("NORMAL")),
            ("DISCINT", AttributeValue::Number(60)),
            ("SHORTTMR", AttributeValue::Number(1)),
            ("SHORTRTY", AttributeValue::Number(60)),
            ("LONGTMR", AttributeValue::Number(10)),
        ];
        Some(Action::Define {
            kind,
            name: receiver_name(self.attributes.name.as_str()),
            attributes: place.into_iter().chain(settings).collect(),
            like: None,
            replace: false,
        })
    }

    fn automatic_receiver(&self) -> Option<&ChannelName> {
        let mut all = self.channels.values().map(Channel::base);
        all.find(|base| base.is_automatic()).map(|base| &base.name)
    }
}

/// `UC.` and the queue manager's name; a name that is too long for that ends in its FNV-1a hash.
fn receiver_name(queue_manager: &str) -> String {
    let name = format!("UC.{queue_manager}");
    if name.len() <= ChannelName::LENGTH_MAX {
        return name;
    }
    let hash = queue_manager.bytes().fold(0x811c_9dc5_u32, |hash, byte| {
        (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
    });
    format!("{name:.11}.{hash:08X}")
}
