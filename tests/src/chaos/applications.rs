//! Starts and stops the producers and consumers of a run.

use std::path::Path;
use std::sync::Arc;

use tokio::task::JoinHandle;

use super::history::Flow;
use super::program::Program;
use super::python::{self, Interface};
use super::workload::World;
use super::{HOSTS, jms, join, routed};
use crate::cluster::Nodes;

pub(super) struct Applications {
    world: Arc<World>,
    flows: Vec<Flow>,
    producers: Vec<JoinHandle<()>>,
    consumers: Vec<JoinHandle<()>>,
    programs: Vec<Program>,
}

impl Applications {
    pub(super) fn new(world: &Arc<World>) -> Self {
        Self {
            world: Arc::clone(world),
            flows: Vec::new(),
            producers: Vec::new(),
            consumers: Vec::new(),
            programs: Vec::new(),
        }
    }

    pub(super) fn add_producer(
        &mut self,
        flow: Flow,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        self.flows.push(flow);
        self.producers.push(tokio::spawn(task));
    }

    pub(super) fn add_consumer(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        self.consumers.push(tokio::spawn(task));
    }

    /// Starts the Rust and Python applications that use the CCDT.
    pub(super) async fn start_routed(&mut self, nodes: &Nodes, ccdt: &Path, seed: u64) {
        let mut queue = routed::FROM_RUST;
        for interface in Interface::ALL {
            let started = python::start(&self.world, nodes, ccdt, seed, interface, queue);
            let Some(client) = started else { break };
            self.programs.push(client);
            self.flows.push(interface.flow);
            queue = interface.put_queue;
        }
        for number in 1..=HOSTS {
            let connection = routed::connect(nodes, ccdt, &format!("QM{number}")).await;
            self.add_consumer(routed::consume(Arc::clone(&self.world), connection, queue));
        }
        let connection = routed::connect(nodes, ccdt, "*ANY").await;
        self.add_producer(
            Flow::RUST,
            routed::produce(Arc::clone(&self.world), connection),
        );
    }

    pub(super) fn start_jms(&mut self, mut client: jms::Client) {
        let program = Program::start(&self.world, client.name.to_owned(), &mut client.command);
        self.programs.push(program);
        self.flows.extend(client.flows);
    }

    pub(super) fn flows(&self) -> Vec<Flow> {
        self.flows.clone()
    }

    pub(super) async fn stop_producers(&mut self) {
        self.world.stop_producers();
        for producer in self.producers.drain(..) {
            join(producer, "a producer").await;
        }
        for program in &mut self.programs {
            program.stop_producer().await;
        }
    }

    pub(super) async fn stop_consumers(self) {
        self.world.stop_consumers();
        for consumer in self.consumers {
            join(consumer, "a consumer").await;
        }
        for program in self.programs {
            program.stop().await;
        }
    }
}
