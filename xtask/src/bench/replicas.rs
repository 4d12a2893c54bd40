//! Three nodes on this machine with one replicated queue manager and default settings.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;

use super::server::{PATIENCE, Server, TLS_CONFIG, Tls, channel};

const NODES: [&str; 3] = ["n1", "n2", "n3"];

/// Nodes are numbered from 0.
pub(super) struct Replicas {
    binary: PathBuf,
    directory: PathBuf,
    tls: Tls,
    /// The client addresses, separated by commas.
    addresses: String,
    nodes: Vec<Server>,
}

impl Replicas {
    pub(super) fn start(binary: &Path, directory: &Path) -> Result<Self, String> {
        let tls = Tls::prepare(binary, directory)?;
        let addresses =
            free_addresses(2 * NODES.len()).map_err(|e| format!("find free ports: {e}"))?;
        let (clients, peers) = addresses.split_at(NODES.len());
        for (node, name) in NODES.iter().enumerate() {
            let path = tls.path(&format!("{name}.toml"));
            std::fs::write(&path, config(node, clients[node], peers))
                .map_err(|e| format!("{path}: {e}"))?;
        }
        let clients: Vec<String> = clients.iter().map(ToString::to_string).collect();
        let mut replicas = Self {
            binary: binary.to_owned(),
            directory: directory.to_owned(),
            tls,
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
        self.serve(&self.tls.path(&format!("{}.toml", NODES[node])))
    }

    fn serve(&self, config: &str) -> Result<Server, String> {
        Server::start(
            &self.binary,
            &self.directory,
            &["serve", "--config", config],
            Some(&self.tls),
        )
    }

    /// Starts a standalone node with the same certificates.
    pub(super) fn start_single_copy(&self) -> Result<Server, String> {
        let server = self.serve(&self.tls.config())?;
        server.mqsc(&channel())?;
        Ok(server)
    }

    pub(super) fn node(&self, node: usize) -> &Server {
        &self.nodes[node]
    }

    pub(super) fn follower_of(active: usize) -> usize {
        (active + 1) % NODES.len()
    }

    pub(super) fn signal(&self, node: usize, signal: &str) -> Result<(), String> {
        output(Command::new("kill").args([signal, &self.nodes[node].pid().to_string()])).map(drop)
    }

    pub(super) fn restart(&mut self, node: usize) -> Result<(), String> {
        self.nodes[node].kill();
        self.nodes[node] = self.start_node(node)?;
        Ok(())
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.binary);
        command
            .args(self.tls.reach(&self.addresses))
            .args(["-m", "QM1"])
            .args(arguments);
        command
    }

    /// Waits until all replicas are in sync, and returns the active node.
    pub(super) fn wait_in_sync(&self) -> Result<usize, String> {
        let started = Instant::now();
        let status = loop {
            match output(&mut self.command(&[
                "-o",
                "json",
                "--timeout",
                "30s",
                "replica",
                "status",
                "--wait",
            ])) {
                Err(_) if started.elapsed() < PATIENCE => {
                    std::thread::sleep(Duration::from_millis(100))
                }
                result => break result?,
            }
        };
        let status: Value =
            serde_json::from_slice(&status).map_err(|e| format!("replica status: {e}"))?;
        let active = NODES
            .iter()
            .position(|name| status["qmgrs"][0]["active"] == *name);
        active.ok_or_else(|| format!("no active replica in {status}"))
    }

    pub(super) fn switch(&self) -> Result<(), String> {
        output(&mut self.command(&["replica", "switch", "QM1"])).map(drop)
    }

    pub(super) fn producer(&self, queue: &str) -> Result<Producer, String> {
        let mut child = self
            .command(&["put", queue, "--lines", "--persistent"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .map_err(|e| format!("start the producer: {e}"))?;
        Ok(Producer {
            bodies: child.stdin.take().ok_or("no stdin")?,
            ids: BufReader::new(child.stdout.take().ok_or("no stdout")?),
            child,
        })
    }
}

/// A `ferrymq put` that stays connected and follows the active replica.
pub(super) struct Producer {
    child: Child,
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

impl Drop for Producer {
    fn drop(&mut self) {
        // A failure means that it has ended already.
        drop(self.child.kill());
        drop(self.child.wait());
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
    let mut config = format!(
        "[node]\nname = \"{name}\"\nid = {id}\ndata_dir = \"{name}\"\nqmgrs = [\"QM1\"]\n\
         [listen]\nmq = \"{client}\"\npeer = \"{peer}\"\n{TLS_CONFIG}\
         [replication]\nnodes = {NODES:?}\n[cluster]\nname = \"bench\"\n"
    );
    for ((id, name), peer) in (1..).zip(NODES).zip(peers) {
        config += &format!("[[cluster.peers]]\nid = {id}\nname = \"{name}\"\npeer = \"{peer}\"\n");
    }
    config
}

fn output(command: &mut Command) -> Result<Vec<u8>, String> {
    let output = command.output().map_err(|e| format!("{command:?}: {e}"))?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    Err(format!(
        "{command:?}: {}",
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
    ))
}
