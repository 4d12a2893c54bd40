//! RabbitMQ: one node, a cluster of three, or two nodes with a shovel.

use std::fmt::Write as _;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use ferrymq_launcher::{Launcher, Process, free_port, retry};

use super::site::{spawn, start, wait_for_listener};
use super::{Site, Started};
use crate::clients::{Broker as _, Link, Queue, RabbitMq};
use crate::plan::Name;
use crate::{PATIENCE, Result};

/// These reach also the helper nodes that RabbitMQ starts.
const ERLANG_FLAGS: &str = "-kernel inet_dist_use_interface {127,0,0,1} -start_epmd false";

/// Nodes that share a port mapper and a cookie of their own, so that they find no other Erlang node.
struct Nodes<'a> {
    site: &'a Site,
    mapper_port: u16,
    cookie: String,
    processes: Vec<Process>,
    /// The nodes that may not listen yet: their launchers, indexes in `processes` and ports.
    starting: Vec<(Launcher, usize, u16)>,
}

impl<'a> Nodes<'a> {
    fn new(site: &'a Site) -> Result<Self> {
        let mapper = site.installation(Name::RabbitMq).join("bin/epmd");
        let (launcher, port) = (site.launcher(Name::RabbitMq, &mapper)?, free_port()?);
        let mut command = launcher.command(["-address", "127.0.0.1", "-port", &port.to_string()]);
        Ok(Self {
            site,
            mapper_port: port,
            cookie: format!("{:X}", rand::random::<u128>()),
            processes: vec![start(&launcher, &mut command, port)?],
            starting: Vec::new(),
        })
    }

    /// Starts the next node, with more lines of configuration, and with a shovel if its definition is given.
    fn add(&mut self, settings: &str, shovel: Option<&str>) -> Result<RabbitMq> {
        let root = self.site.installation(Name::RabbitMq);
        let program = root.join("lib/rabbitmq/sbin/rabbitmq-server");
        let (launcher, port) = (self.site.launcher(Name::RabbitMq, &program)?, free_port()?);
        let config = format!(
            "listeners.tcp.1 = 127.0.0.1:{port}\nlog.console = true\nlog.console.level = warning\nlog.file = false\n\
             vm_memory_high_watermark.relative = 0.4\ndisk_free_limit.absolute = 1GB\nheartbeat = 0\n{settings}"
        );
        launcher.write("rabbitmq.conf", &config)?;
        let plugins = shovel.map_or("[].", |_| "[rabbitmq_shovel].");
        launcher.write("enabled_plugins", plugins)?;
        launcher.write("advanced.config", shovel.unwrap_or("[]."))?;
        launcher.write(".erlang.cookie", &self.cookie)?;
        let file = |name: &str| launcher.directory().join(name);
        fs::set_permissions(file(".erlang.cookie"), Permissions::from_mode(0o400))?;

        let path = std::env::var("PATH").unwrap_or_default();
        let number = self.processes.len();
        let mut command = launcher.command(["-noinput"]);
        command
            .env_clear()
            .env("PATH", format!("{}/bin:{path}", root.display()))
            .env("HOME", launcher.directory())
            .env("LANG", "C.UTF-8")
            .env("ERL_AFLAGS", ERLANG_FLAGS)
            .env("ERL_EPMD_PORT", self.mapper_port.to_string())
            // With this, the script becomes the server instead of its parent.
            .env("RABBITMQ_ALLOW_INPUT", "true")
            .env("RABBITMQ_NODENAME", format!("node{number}@localhost"))
            .env("RABBITMQ_DIST_PORT", free_port()?.to_string())
            .env("RABBITMQ_CONF_ENV_FILE", "/dev/null")
            .env("RABBITMQ_CONFIG_FILE", file("rabbitmq.conf"))
            .env("RABBITMQ_ADVANCED_CONFIG_FILE", file("advanced.config"))
            .env("RABBITMQ_ENABLED_PLUGINS_FILE", file("enabled_plugins"))
            .env("RABBITMQ_MNESIA_BASE", file("data"))
            .env("RABBITMQ_LOG_BASE", file("log"));
        (self.processes).push(spawn(&launcher, &mut command)?);
        self.starting.push((launcher, number, port));
        Ok(RabbitMq { port })
    }

    fn wait(&mut self) -> Result<()> {
        self.starting
            .drain(..)
            .try_for_each(|(launcher, index, port)| {
                wait_for_listener(&launcher, &mut self.processes[index], port)
            })
    }
}

pub(super) fn single(site: &Site) -> Result<Started> {
    let (client, processes) = one(site)?;
    Ok((Box::new(client), processes))
}

fn one(site: &Site) -> Result<(RabbitMq, Vec<Process>)> {
    let mut nodes = Nodes::new(site)?;
    let client = nodes.add("", None)?;
    nodes.wait()?;
    Ok((client, nodes.processes))
}

/// One node or a cluster with these queues, and the AMQP port of their leader.
pub(super) fn amqp(site: &Site, is_cluster: bool, queues: &[Queue]) -> Result<(u16, Vec<Process>)> {
    let (mut client, processes) = if is_cluster { cluster(site) } else { one(site) }?;
    client.create(queues)?;
    Ok((client.port, processes))
}

pub(super) fn replicas(site: &Site) -> Result<Started> {
    let (client, processes) = cluster(site)?;
    Ok((Box::new(client), processes))
}

fn cluster(site: &Site) -> Result<(RabbitMq, Vec<Process>)> {
    let mut members = "cluster_formation.peer_discovery_backend = classic_config\n".to_owned();
    for number in 1..=3 {
        writeln!(
            members,
            "cluster_formation.classic_config.nodes.{number} = node{number}@localhost"
        )?;
    }
    let mut nodes = Nodes::new(site)?;
    let mut client = nodes.add(&members, None)?;
    let others = [nodes.add(&members, None)?, nodes.add(&members, None)?];
    nodes.wait()?;
    // A node that failed to join would run alone, and the queues would have fewer replicas.
    let probe = Queue::new_set(1);
    client.create(&probe)?;
    for other in others {
        retry(PATIENCE, || other.find(&probe[0]))
            .map_err(|error| format!("the nodes did not form a cluster: {error}"))?;
    }
    client.delete(&probe)?;
    Ok((client, nodes.processes))
}

pub(super) fn shovel(site: &Site) -> Result<Started> {
    let mut nodes = Nodes::new(site)?;
    let mut destination = nodes.add("", None)?;
    nodes.wait()?;
    destination.create(&[Queue::link()])?;
    let shovel = include_str!("shovel.config").replace("@PORT@", &destination.port.to_string());
    let mut source = nodes.add("", Some(&shovel))?;
    nodes.wait()?;
    source.create(&[Queue::link()])?;
    let link = Link {
        source,
        destination,
    };
    Ok((Box::new(link), nodes.processes))
}
