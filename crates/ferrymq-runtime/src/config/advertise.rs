//! `[advertise]`: the addresses at which clients outside the cluster's network reach a node.

use ferrymq_transport::Target;
use serde::Deserialize;

/// `[advertise]`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AdvertiseSection {
    /// The `host:port` of `listen.mq` that clients and channels are given, as in a standby's redirect. Default: the address of
    /// `listen.mq`, or for a wildcard the node's host in the cluster.
    address: Option<String>,
    /// The `host:port` of `listen.amqp` that Qpid JMS is given in a redirect. If it is set, a standby redirects Qpid JMS instead of
    /// relaying it, and the client gets the addresses of all replicas, so set it on every node. Default: as for `address`, or none if this table has another key.
    amqp: Option<String>,
    /// Each `host:port` that leads to several nodes, as clients write it. Optional: `serve --check` compares the hosts with the
    /// certificates, and a client that dials one is relayed without first trying the active node.
    load_balancers: Vec<String>,
}

impl AdvertiseSection {
    fn entries(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let own = self.address.iter().map(|text| ("advertise.address", text));
        let shared = self.load_balancers.iter();
        let amqp = self.amqp.iter().map(|text| ("advertise.amqp", text));
        own.chain(amqp)
            .chain(shared.map(|text| ("advertise.load_balancers", text)))
    }

    pub(super) fn validate(&self) -> Result<(), String> {
        for (key, text) in self.entries() {
            if !text.parse::<Target>().is_ok_and(|target| target.port > 0) {
                return Err(format!(
                    "{key}: {text:?} must be a host and a port, such as \"mq.example.com:1414\""
                ));
            }
        }
        Ok(())
    }

    /// All addresses, each with its key.
    pub fn targets(&self) -> impl Iterator<Item = (&'static str, Target)> {
        self.entries()
            .filter_map(|(key, text)| Some((key, text.parse().ok()?)))
    }

    pub fn address(&self) -> Option<Target> {
        self.address.as_ref()?.parse().ok()
    }

    pub fn amqp(&self) -> Option<Target> {
        self.amqp.as_ref()?.parse().ok()
    }

    pub fn load_balancers(&self) -> Vec<Target> {
        let texts = self.load_balancers.iter();
        texts.filter_map(|text| text.parse().ok()).collect()
    }
}
