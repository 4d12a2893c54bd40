//! Installs and starts the servers, on free ports of 127.0.0.1.

mod ferrymq;
mod install;
mod jms;
mod others;
mod rabbitmq;
mod site;

use ferrymq_launcher::Process;

use crate::Result;
use crate::clients::Broker;
use crate::plan::{Name, Part};

pub(crate) use ferrymq::client;
pub(crate) use jms::JmsServer;
pub(crate) use site::Site;

/// A client, and the processes that it talks to.
type Started = (Box<dyn Broker>, Vec<Process>);

/// A broker with all its nodes, which are killed when this is dropped.
pub(crate) struct Server {
    pub(crate) name: Name,
    pub(crate) broker: Box<dyn Broker>,
    processes: Vec<Process>,
}

impl Server {
    pub(crate) fn start(site: &Site, part: Part, name: Name) -> Result<Self> {
        let (broker, processes) = match (name, part) {
            (Name::FerryMq | Name::Baseline, Part::Replicas) => ferrymq::replicas(site, name),
            (Name::FerryMq | Name::Baseline, Part::Channel) => ferrymq::channel(site, name),
            (Name::FerryMq | Name::Baseline, _) => ferrymq::single(site, name),
            (Name::RabbitMq, Part::Replicas) => rabbitmq::replicas(site),
            (Name::RabbitMq, Part::Channel) => rabbitmq::shovel(site),
            (Name::RabbitMq, _) => rabbitmq::single(site),
            (Name::Redis, _) => others::redis(site),
            (Name::ActiveMq, _) => others::activemq(site),
            (Name::Nats, Part::Replicas) => others::nats(site, 3),
            (Name::Nats, _) => others::nats(site, 1),
            (Name::Floor, _) => ferrymq::floor(site),
            (Name::Artemis, _) => Err("it has only JMS workloads".into()),
        }?;
        Ok(Self {
            name,
            broker,
            processes,
        })
    }

    pub(crate) fn processes(&self) -> Vec<u32> {
        self.processes.iter().map(Process::id).collect()
    }
}
