//! Starts and stops the producers and consumers of a run.

use std::sync::Arc;

use tokio::task::JoinHandle;

use super::history::Flow;
use super::python::PythonClient;
use super::workload::{self, World};
use super::{HOSTS, flows, join, routed};
use crate::cluster::Nodes;

pub(super) struct Applications {
    world: Arc<World>,
    producers: Vec<JoinHandle<()>>,
    consumers: Vec<JoinHandle<()>>,
    python: Option<PythonClient>,
}

impl Applications {
    pub(super) async fn start(world: &Arc<World>, nodes: &Nodes, seed: u64) -> Self {
        let ccdt = routed::prepare(nodes).await;
        let python = PythonClient::start(world, nodes, &ccdt, seed);
        let queue = if python.is_some() {
            routed::FROM_PYTHON
        } else {
            routed::FROM_RUST
        };
        let mut consumers = Vec::new();
        for number in 1..=HOSTS {
            let connection = routed::connect(nodes, &ccdt, &format!("QM{number}")).await;
            consumers.push(tokio::spawn(routed::consume(
                Arc::clone(world),
                connection,
                queue,
            )));
            consumers.push(tokio::spawn(workload::consume(Arc::clone(world), number)));
        }
        let connection = routed::connect(nodes, &ccdt, "*ANY").await;
        let mut producers = vec![tokio::spawn(routed::produce(Arc::clone(world), connection))];
        producers
            .extend(flows().map(|flow| tokio::spawn(workload::produce(Arc::clone(world), flow))));
        Self {
            world: Arc::clone(world),
            producers,
            consumers,
            python,
        }
    }

    pub(super) fn flows(&self) -> Vec<Flow> {
        let python = self.python.as_ref().map(|_| Flow::PYTHON);
        flows().chain([Flow::RUST]).chain(python).collect()
    }

    pub(super) async fn stop_producers(&mut self) {
        self.world.stop_producers();
        for producer in self.producers.drain(..) {
            join(producer, "a producer").await;
        }
        if let Some(python) = &mut self.python {
            python.stop_producer().await;
        }
    }

    pub(super) async fn stop_consumers(self) {
        self.world.stop_consumers();
        for consumer in self.consumers {
            join(consumer, "a consumer").await;
        }
        if let Some(python) = self.python {
            python.stop().await;
        }
    }
}
