//! Runs Qpid JMS producers and consumers, which find the active replica with a `failover:` URL.

use tokio::process::Command;

use super::history::Flow;
use super::routed::FROM_JMS;
use crate::amqp::{Endpoint, Library, StockClient};
use crate::cluster::Nodes;

/// Compiles the program. `None` if the run has to do without it.
pub(super) fn command(nodes: &Nodes, seed: u64) -> Option<Command> {
    let urls = nodes.numbers().map(|node| Endpoint::of(nodes, node).url);
    let endpoint = Endpoint {
        url: format!("failover:({})", Vec::from_iter(urls).join(",")),
        ..Endpoint::of(nodes, 1)
    };
    let mut command = StockClient::find(Library::Jms)?.program(&endpoint, "Chaos");
    command.args([FROM_JMS, &seed.to_string()]);
    for (number, flow) in (1..).zip(Flow::JMS) {
        command.arg(format!("QM{number}={flow}"));
    }
    Some(command.into())
}
