//! Three nodes on this machine with one replicated queue manager and default settings.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::{ChildStdin, ChildStdout, Command};

use ferrymq_launcher::{Launcher, PATIENCE, Process, client_options, retry, run, tls_config};

use super::server::{QMGR, Server, channel, json, with_certificates};

const NODES: [&str; 3] = ["n1", "n2", "n3"];

/// Nodes are numbered from 0.
pub(super) struct Replicas {
    launcher: Launcher,
    /// The client addresses, separated by commas.
    addresses: String,
    nodes: Vec<Server>,
}

impl Replicas {
    pub(super) fn start(binary: &Path, directory: &Path) -> Result<Self, String> {
        let launcher = with_certificates(binary, directory)?;
        let addresses =
            free_addresses(2 * NODES.len()).map_err(|e| format!("find free ports: {e}"))?;
        let (clients, peers) = addresses.split_at(NODES.len());
        for (node, name) in NODES.iter().enumerate() {
            launcher.write(&format!("{name}.toml"), &config(node, clients[node], peers))?;
        }
        let clients: Vec<String> = clients.iter().map(ToString::to_string).collect();
        let mut replicas = Self {
            launcher,
            addresses: clients.join(","),
            nodes: Vec::new(),
        };
        // A new node reports its address only once the others are up.
        replicas.nodes = std::thread::scope(|scope| {
            let replicas = &replicas;
            let starts: Vec<_> = (0..NODES.len())
                .map(|node| scope.spawn(move || replicas.start_node(node)))
                .collect();
            starts
                .into_iter()
                .map(|start| start.join().map_err(|_| "a benchmark thread panicked")?)
                .collect::<Result<_, String>>()
        })?;
        replicas.node(replicas.wait_in_sync()?).mqsc(&channel())?;
        Ok(replicas)
    }

    fn start_node(&self, node: usize) -> Result<Server, String> {
        let arguments = format!("serve --config {}.toml", NODES[node]);
        ferrymq_launcher::Server::start(&self.launcher, NODES[node], &arguments, true)
            .map(Server::from)
    }

    /// Starts a standalone node with the same certificates.
    pub(super) fn start_single_copy(&self) -> Result<Server, String> {
        Server::with_tls(&self.launcher)
    }

    pub(super) fn node(&self, node: usize) -> &Server {
        &self.nodes[node]
    }

    pub(super) fn follower_of(active: usize) -> usize {
        (active + 1) % NODES.len()
    }

    pub(super) fn signal(&mut self, node: usize, signal: &str) -> Result<(), String> {
        self.nodes[node].process().signal(signal)
    }

    pub(super) fn restart(&mut self, node: usize) -> Result<(), String> {
        self.nodes[node].process().kill();
        self.nodes[node] = self.start_node(node)?;
        Ok(())
    }

    /// `arguments` are separated by spaces.
    fn command(&self, arguments: &str) -> Command {
        let options = client_options(&self.addresses, true);
        self.launcher
            .command(format!("{options} -m {QMGR} {arguments}").split(' '))
    }

    /// Waits until all replicas are in sync, and returns the active node.
    pub(super) fn wait_in_sync(&self) -> Result<usize, String> {
        let arguments = "-o json --timeout 30s replica status --wait";
        let status = retry(PATIENCE, || json(&mut self.command(arguments)))?;
        let active = NODES
            .iter()
            .position(|name| status["qmgrs"][0]["active"] == *name);
        active.ok_or_else(|| format!("no active replica in {status}"))
    }

    pub(super) fn switch(&self) -> Result<(), String> {
        run(&mut self.command("replica switch QM1"), "").map(drop)
    }

    pub(super) fn producer(&self, queue: &str) -> Result<Producer, String> {
        let mut put = self.command(&format!("put {queue} --lines --persistent"));
        let (_process, bodies, ids) = Process::piped(&mut put)?;
        Ok(Producer {
            _process,
            bodies,
            ids,
        })
    }
}

/// A `ferrymq put` that stays connected and follows the active replica.
pub(super) struct Producer {
    _process: Process,
    bodies: ChildStdin,
    ids: BufReader<ChildStdout>,
}

impl Producer {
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

fn free_addresses(count: usize) -> io::Result<Vec<SocketAddr>> {
    let listeners: io::Result<Vec<_>> = (0..count)
        .map(|_| TcpListener::bind("127.0.0.1:0"))
        .collect();
    listeners?.iter().map(TcpListener::local_addr).collect()
}

fn config(node: usize, client: SocketAddr, peers: &[SocketAddr]) -> String {
    let (id, name, peer) = (node + 1, NODES[node], peers[node]);
    let tls = tls_config(QMGR);
    let mut config = format!(
        "[node]\nname = \"{name}\"\nid = {id}\ndata_dir = \"{name}\"\nqmgrs = [\"QM1\"]\n\
         [listen]\nmq = \"{client}\"\npeer = \"{peer}\"\n{tls}\
         [replication]\nnodes = {NODES:?}\n[cluster]\nname = \"bench\"\n"
    );
    for ((id, name), peer) in (1..).zip(NODES).zip(peers) {
        config += &format!("[[cluster.peers]]\nid = {id}\nname = \"{name}\"\npeer = \"{peer}\"\n");
    }
    config
}
