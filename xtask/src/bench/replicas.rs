//! Three nodes on this machine with one replicated queue manager and default settings.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{ChildStdin, ChildStdout, Command};

use ferrymq_launcher::{PATIENCE, Process, client_options, retry, run};

use super::nodes::{FOUNDERS, Machines, Nodes, name};
use super::server::{QMGR, Server, channel, json};

/// Nodes are numbered from 0.
pub(super) struct Replicas {
    nodes: Nodes,
}

impl Replicas {
    pub(super) fn start(binary: &Path, directory: &Path) -> Result<Self, String> {
        Self::start_on(Machines::Plain, binary, directory, "")
    }

    /// `more` is added to each configuration.
    pub(super) fn start_on(
        machines: Machines,
        binary: &Path,
        directory: &Path,
        more: &str,
    ) -> Result<Self, String> {
        let names = Vec::from_iter((0..FOUNDERS).map(name));
        let replication = format!("[replication]\nnodes = {names:?}\n{more}");
        let qmgrs = |_| vec![QMGR.to_owned()];
        let nodes = Nodes::start_on(machines, binary, directory, qmgrs, &replication)?;
        let replicas = Self { nodes };
        replicas.node(replicas.wait_in_sync()?).mqsc(&channel())?;
        Ok(replicas)
    }

    pub(super) fn nodes(&self) -> &Nodes {
        &self.nodes
    }

    pub(super) fn node(&self, node: usize) -> &Server {
        &self.nodes.servers()[node]
    }

    pub(super) fn follower_of(active: usize) -> usize {
        (active + 1) % FOUNDERS
    }

    pub(super) fn signal(&mut self, node: usize, signal: &str) -> Result<(), String> {
        self.nodes.server_mut(node).process().signal(signal)
    }

    pub(super) fn restart(&mut self, node: usize) -> Result<(), String> {
        self.nodes.restart(node)
    }

    /// `arguments` are separated by spaces.
    pub(super) fn command(&self, arguments: &str) -> Command {
        let addresses = Vec::from_iter(self.nodes.servers().iter().map(Server::address));
        let options = client_options(&addresses.join(","), true);
        self.nodes
            .launcher()
            .command(format!("{options} -m {QMGR} {arguments}").split(' '))
    }

    /// Waits until all replicas are in sync, and returns the active node.
    pub(super) fn wait_in_sync(&self) -> Result<usize, String> {
        let arguments = "-o json --timeout 30s replica status --wait";
        let status = retry(PATIENCE, || json(&mut self.command(arguments)))?;
        let active = (0..FOUNDERS).find(|node| status["qmgrs"][0]["active"] == name(*node));
        active.ok_or_else(|| format!("no active replica in {status}"))
    }

    pub(super) fn switch(&self) -> Result<(), String> {
        run(&mut self.command("replica switch QM1"), "").map(drop)
    }

    pub(super) fn producer(&self, queue: &str) -> Result<Producer, String> {
        Producer::start(self.command(&format!("put {queue}")))
    }
}

/// A `ferrymq put` that stays connected and follows the active replica.
pub(super) struct Producer {
    _process: Process,
    bodies: ChildStdin,
    ids: BufReader<ChildStdout>,
}

impl Producer {
    /// `put` is a `ferrymq put` or `ferrymq pub` without a body.
    pub(super) fn start(mut put: Command) -> Result<Self, String> {
        let (_process, bodies, ids) = Process::piped(put.args(["--lines", "--persistent"]))?;
        Ok(Self {
            _process,
            bodies,
            ids,
        })
    }

    /// Puts 1 KiB and waits for the acknowledgement.
    pub(super) fn put(&mut self) -> Result<(), String> {
        let sent = writeln!(self.bodies, "{}", "x".repeat(1024));
        match sent.and_then(|()| self.ids.read_line(&mut String::new())) {
            Ok(0) => Err("the producer has exited".to_owned()),
            Ok(_) => Ok(()),
            Err(error) => Err(format!("the producer has failed: {error}")),
        }
    }
}
