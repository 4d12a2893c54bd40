//! FerryMQ with default settings.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use ferrymq_launcher::{Launcher, PATIENCE, Process, run};
use serde_json::Value;

use super::site::{Group, free_port, wait_for_listener};
use super::{Site, Started};
use crate::Result;
use crate::clients::{Broker as _, FerryMq, Link, Queue, Replicated};
use crate::load::{Limit, Load};
use crate::plan::Name;
use crate::system::retry;

const SERVE: [&str; 3] = ["serve", "--config", "ferrymq.toml"];

/// A node that is a cluster by itself, without TLS.
pub(crate) struct Node {
    launcher: Launcher,
    group: Group,
    port: u16,
    process: Process,
}

impl Node {
    pub(crate) fn start(site: &Site, name: Name, qmgr: &str) -> Result<Self> {
        Self::with_listeners(site, name, qmgr, "")
    }

    /// `listeners` has further lines of `[listen]`.
    fn with_listeners(site: &Site, name: Name, qmgr: &str, listeners: &str) -> Result<Self> {
        let (launcher, group, port) = (site.ferrymq(name)?, site.group(), free_port()?);
        let config = format!(
            "[cluster]\nname = \"{qmgr}\"\n\
             [node]\nname = \"n1\"\nid = 1\ndata_dir = \"data\"\nqmgrs = [\"{qmgr}\"]\n\
             [listen]\nmq = \"127.0.0.1:{port}\"\n{listeners}"
        );
        launcher.write("ferrymq.toml", &config)?;
        Ok(Self {
            process: group.start(&launcher, &mut launcher.command(SERVE), port)?,
            launcher,
            group,
            port,
        })
    }

    pub(crate) fn client(&self) -> FerryMq {
        FerryMq::standalone(self.port)
    }

    pub(crate) fn process(&self) -> &Process {
        &self.process
    }

    /// The space that its data takes.
    pub(crate) fn disk_bytes(&self) -> Result<f64> {
        let data = self.launcher.directory().join("data");
        let listed = run(Command::new("du").arg("-sk").arg(data), "")?;
        let kib = listed.split_whitespace().next().unwrap_or_default();
        Ok(kib.parse::<f64>()? * 1024.0)
    }

    /// Returns when the new process was started.
    pub(crate) fn kill_and_restart(&mut self) -> Result<Instant> {
        self.process.kill();
        let (start, mut command) = (Instant::now(), self.launcher.command(SERVE));
        self.process = self.group.start(&self.launcher, &mut command, self.port)?;
        Ok(start)
    }

    /// Kills it and deletes its data.
    pub(crate) fn delete(mut self) -> Result<()> {
        self.process.kill();
        Ok(fs::remove_dir_all(self.launcher.directory())?)
    }
}

pub(super) fn single(site: &Site, name: Name) -> Result<Started> {
    let node = Node::start(site, name, "QM1")?;
    Ok((Box::new(node.client()), vec![node.process]))
}

/// One node with these queues, and its AMQP port.
pub(super) fn amqp(site: &Site, name: Name, queues: &[Queue]) -> Result<(u16, Vec<Process>)> {
    let port = free_port()?;
    let listener = format!("amqp = \"127.0.0.1:{port}\"\n");
    let node = Node::with_listeners(site, name, "QM1", &listener)?;
    wait_for_listener(&node.launcher, &node.process, port)?;
    let mut client = node.client();
    client.create(queues)?;
    // Grows the journal to its full size. JMS clients would take minutes for that.
    let large = Load::LARGE.create_queues(&mut client)?;
    let (time, messages) = (PATIENCE, 10_000);
    Load::LARGE.run(
        &client,
        &[node.process.id()],
        &large,
        Limit { time, messages },
    )?;
    Ok((port, vec![node.process]))
}

pub(super) fn channel(site: &Site, name: Name) -> Result<Started> {
    let [first, second] = [
        Node::start(site, name, "QM1")?,
        Node::start(site, name, "QM2")?,
    ];
    let (source, mut destination, port) = (first.client(), second.client(), second.port);
    destination.create(&[Queue::link()])?;
    destination.mqsc("DEFINE CHANNEL(QM1.QM2) CHLTYPE(RCVR)")?;
    for command in [
        "DEFINE QLOCAL(QM2) USAGE(XMITQ) MAXDEPTH(999999999)",
        "DEFINE QREMOTE(LINK) RNAME(LINK) RQMNAME(QM2) XMITQ(QM2)",
        &format!("DEFINE CHANNEL(QM1.QM2) CHLTYPE(SDR) CONNAME('127.0.0.1({port})') XMITQ(QM2)"),
        "START CHANNEL(QM1.QM2)",
    ] {
        source.mqsc(command)?;
    }
    let link = Link {
        source,
        destination,
    };
    Ok((Box::new(link), vec![first.process, second.process]))
}

/// The cluster of `ferrymq init`, unchanged: it has mutual TLS and authority records. The load runs on QM1.
pub(super) fn replicas(site: &Site, name: Name) -> Result<Started> {
    /// `init` picks ports that are free now, so one cluster must listen before the next is written.
    static PICKING_PORTS: Mutex<()> = Mutex::new(());
    let picking = PICKING_PORTS.lock().unwrap_or_else(PoisonError::into_inner);
    let launcher = site.ferrymq(name)?;
    let written = json(&launcher, "init cluster --nodes 3 --replicas 3 --port 0")?;
    let (mut ports, mut processes) = (Vec::new(), Vec::new());
    for index in 0..3 {
        let address = written["nodes"][index]["address"].as_str();
        ports.push(address.unwrap_or_default().parse::<SocketAddr>()?.port());
        let config = format!("cluster/node{}/ferrymq.toml", index + 1);
        let mut serve = launcher.command(["serve", "--config", &config]);
        processes.push(site.group().spawn(&launcher, &mut serve)?);
    }
    for (process, port) in processes.iter().zip(&ports) {
        wait_for_listener(&launcher, process, *port)?;
    }
    drop(picking);

    let certificates = launcher.directory().join("cluster/certs");
    let status = format!(
        "--url https://127.0.0.1:{} --ca cluster/certs/ca.crt --cert cluster/certs/admin.crt \
         --key cluster/certs/admin.key replica status QM1 --wait",
        ports[0]
    );
    let active_port = move || {
        retry(PATIENCE, || {
            let status = json(&launcher, &status)?;
            let active = &status["qmgrs"][0]["active"];
            let mut nodes = (1..).zip(&ports);
            let node = nodes.find(|(number, _)| *active == format!("node{number}"));
            Ok(*node.ok_or("QM1 has no active replica")?.1)
        })
    };
    let client = FerryMq::replicated(Replicated::new(&certificates, active_port)?)?;
    Ok((Box::new(client), processes))
}

/// Runs a command whose arguments are separated by spaces.
fn json(launcher: &Launcher, arguments: &str) -> Result<Value> {
    let mut command = launcher.command(["-o", "json"]);
    Ok(run(command.args(arguments.split(' ')), "")?.parse()?)
}
