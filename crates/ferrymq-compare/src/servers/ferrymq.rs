//! FerryMQ with default settings.

use std::net::SocketAddr;
use std::process::Command;
use std::sync::{Mutex, PoisonError};

use ferrymq_launcher::{Builder, Cluster, Layout, Node, PATIENCE, Process, stdout};

use super::{Site, Started};
use crate::Result;
use crate::clients::{Broker as _, FerryMq, Link, Queue, Replicated};
use crate::load::{Limit, Load};
use crate::plan::Name;

impl Site {
    fn cluster(&self, name: Name, layout: Layout) -> Result<Builder> {
        Ok(Cluster::builder(&self.ferrymq(name)?, layout))
    }

    /// Starts a node that is a cluster by itself, without TLS.
    pub(crate) fn node(&self, name: Name) -> Result<Node> {
        Ok(self
            .cluster(name, Layout::Separate(1))?
            .start()?
            .nodes
            .remove(0))
    }
}

fn port(address: &str) -> Result<u16> {
    Ok(address.parse::<SocketAddr>()?.port())
}

/// The client of a node without TLS.
pub(crate) fn client(node: &Node) -> Result<FerryMq> {
    Ok(FerryMq::standalone(port(&node.address)?))
}

fn processes(nodes: &mut [Node]) -> Vec<Process> {
    nodes.iter_mut().filter_map(Node::take_process).collect()
}

pub(super) fn single(site: &Site, name: Name) -> Result<Started> {
    let node = site.node(name)?;
    Ok((Box::new(client(&node)?), processes(&mut [node])))
}

/// The floor deletes no queue, so its backlogs are limited.
pub(super) fn floor(site: &Site) -> Result<Started> {
    let arguments = "bench floor --file journal --backlog 16MiB";
    let mut floor = Node::new(&site.ferrymq(Name::Floor)?, "floor", arguments, None);
    floor.start()?;
    let client = FerryMq::floor(port(&floor.address)?);
    Ok((Box::new(client), processes(&mut [floor])))
}

/// One node with these queues, and its AMQP port.
pub(super) fn amqp(site: &Site, name: Name, queues: &[Queue]) -> Result<(u16, Vec<Process>)> {
    let builder = site.cluster(name, Layout::Separate(1))?.listener("amqp");
    let node = builder.start()?.nodes.remove(0);
    prepare(&mut client(&node)?, queues)?;
    Ok((port(&node.listener)?, processes(&mut [node])))
}

/// Creates the queues, and grows the journal to its full size. JMS clients would take minutes for that.
fn prepare(client: &mut FerryMq, queues: &[Queue]) -> Result<()> {
    client.create(queues)?;
    let large = Load::LARGE.create_queues(client)?;
    let (time, messages) = (PATIENCE, 10_000);
    let limit = Limit { time, messages };
    Load::LARGE.run(client, &[], &large, limit).map(drop)
}

/// The cluster of [`replicas`] with these queues, and the Qpid JMS URL of an application on the active node.
pub(super) fn jms_replicas(
    site: &Site,
    name: Name,
    queues: &[Queue],
) -> Result<(String, Vec<Process>)> {
    /// In a cluster of `init`, a node's AMQP port is this far above its client port.
    const AMQP_OFFSET: u16 = 5671 - 1414;
    let (mut client, mut cluster) = init(site, name)?;
    prepare(&mut client, queues)?;
    let stores =
        "openssl pkcs12 -export -in app.crt -inkey app.key -out app.p12 -passout pass:compare
                  keytool -importcert -noprompt -file ca.crt -keystore ca.p12 -storepass compare";
    let certs = cluster.launcher().path("certs");
    stdout(Command::new("sh").args(["-ec", stores]).current_dir(&certs))?;
    let (port, certs) = (client.port + AMQP_OFFSET, certs.display());
    let url = format!(
        "amqps://127.0.0.1:{port}?amqp.vhost=QM1&transport.keyStoreLocation={certs}/app.p12&transport.keyStorePassword=compare\
         &transport.trustStoreLocation={certs}/ca.p12&transport.trustStorePassword=compare"
    );
    Ok((url, processes(&mut cluster.nodes)))
}

pub(super) fn channel(site: &Site, name: Name) -> Result<Started> {
    let mut nodes = site.cluster(name, Layout::Separate(2))?.start()?.nodes;
    let mut link = Link {
        source: client(&nodes[0])?,
        destination: client(&nodes[1])?,
    };
    link.destination.create(&[Queue::link()])?;
    nodes[1].mqsc("DEFINE CHANNEL(QM1.QM2) CHLTYPE(RCVR)")?;
    let port = port(&nodes[1].address)?;
    nodes[0].mqsc(&format!(
        "DEFINE QLOCAL(QM2) USAGE(XMITQ) MAXDEPTH(999999999)\n\
         DEFINE QREMOTE(LINK) RNAME(LINK) RQMNAME(QM2) XMITQ(QM2)\n\
         DEFINE CHANNEL(QM1.QM2) CHLTYPE(SDR) CONNAME('127.0.0.1({port})') XMITQ(QM2)\n\
         START CHANNEL(QM1.QM2)"
    ))?;
    Ok((Box::new(link), processes(&mut nodes)))
}

/// The cluster of `ferrymq init`, unchanged: it has mutual TLS and authority records. The load runs on QM1.
pub(super) fn replicas(site: &Site, name: Name) -> Result<Started> {
    let (client, mut cluster) = init(site, name)?;
    Ok((Box::new(client), processes(&mut cluster.nodes)))
}

fn init(site: &Site, name: Name) -> Result<(FerryMq, Cluster)> {
    /// `init` picks ports that are free now, so one cluster must listen before the next is written.
    static PICKING_PORTS: Mutex<()> = Mutex::new(());
    let picking = PICKING_PORTS.lock().unwrap_or_else(PoisonError::into_inner);
    let layout = Layout::Init("--nodes 3 --replicas 3 --port 0".to_owned());
    let cluster = site.cluster(name, layout)?.start()?;
    drop(picking);

    let addresses = Vec::from_iter(cluster.nodes.iter().map(|node| node.address.clone()));
    let ports: Result<_> = addresses.iter().map(|address| port(address)).collect();
    let administrator = cluster.nodes[0].client();
    let active_port = move || port(&addresses[administrator.active_node("QM1")?]);
    let replicated = Replicated::new(&cluster.launcher().path("certs"), ports?, active_port)?;
    Ok((FerryMq::replicated(replicated)?, cluster))
}
