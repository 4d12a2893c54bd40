//! Runs JMS producers and consumers: stock Qpid JMS with a `failover:` URL, and the Java library with a CCDT and XA.

use std::path::Path;

use tokio::process::Command;

use super::history::Flow;
use super::routed::{FROM_JAVA, FROM_JMS, set_environment};
use crate::amqp::{Endpoint, Library, StockClient, library_program};
use crate::cluster::Nodes;

/// A program that is ready to start.
pub(super) struct Client {
    pub(super) name: &'static str,
    pub(super) flows: [Flow; 2],
    pub(super) command: Command,
}

impl Client {
    fn new(
        name: &'static str,
        mut command: Command,
        queue: &str,
        flows: [Flow; 2],
        seed: u64,
    ) -> Self {
        command.args([queue, &seed.to_string()]);
        for (number, flow) in (1..).zip(flows) {
            command.arg(format!("QM{number}={flow}"));
        }
        Self {
            name,
            flows,
            command,
        }
    }

    /// Compiles the program. `None` if the run has to do without it.
    pub(super) fn stock(nodes: &Nodes, seed: u64) -> Option<Self> {
        let urls = nodes.numbers().map(|node| Endpoint::of(nodes, node).url);
        let endpoint = Endpoint {
            url: format!("failover:({})", Vec::from_iter(urls).join(",")),
            ..Endpoint::of(nodes, 1)
        };
        let command = StockClient::find(Library::Jms)?.program(&endpoint, "Chaos");
        let name = "JMS client";
        Some(Self::new(name, command.into(), FROM_JMS, Flow::JMS, seed))
    }

    /// `None` if the run has to do without it.
    pub(super) fn library(nodes: &Nodes, ccdt: &Path, seed: u64) -> Option<Self> {
        let mut command = library_program("Chaos")?.into();
        set_environment(&mut command, nodes, ccdt);
        let name = "Java library";
        Some(Self::new(name, command, FROM_JAVA, Flow::JAVA, seed))
    }
}
