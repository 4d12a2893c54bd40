//! A cluster on this machine, with mutual TLS and default settings.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU16, Ordering};

use ferrymq_launcher::{Launcher, PATIENCE, retry, run, tls_config};

use super::link::Link;
use super::server::{Server, json, with_certificates};
use super::slow_disks;

/// The nodes in `cluster.peers`. Later ones join with a token.
pub(super) const FOUNDERS: usize = 3;

/// How the nodes' machines differ from this one.
pub(super) enum Machines {
    Plain,
    /// Their syncs can be [delayed](slow_disks::Delay).
    SlowDisks,
    /// The founders reach each other through this link.
    Distant(Link),
    /// They allow this many network threads. Each founder serves metrics at its address.
    ManyCores(usize, Vec<SocketAddr>),
}

/// Nodes are numbered from 0.
pub(super) struct Nodes {
    launcher: Launcher,
    machines: Machines,
    servers: Vec<Server>,
    /// The queue managers that each node created.
    qmgrs: Vec<Vec<String>>,
}

impl Nodes {
    /// Starts the founders. `qmgrs` names the queue managers of a node, and `more` is added to each configuration.
    pub(super) fn start(
        binary: &Path,
        directory: &Path,
        qmgrs: impl Fn(usize) -> Vec<String>,
        more: &str,
    ) -> Result<Self, String> {
        Self::start_on(Machines::Plain, binary, directory, qmgrs, more)
    }

    pub(super) fn start_on(
        machines: Machines,
        binary: &Path,
        directory: &Path,
        qmgrs: impl Fn(usize) -> Vec<String>,
        more: &str,
    ) -> Result<Self, String> {
        let mut nodes = Self {
            machines,
            launcher: with_certificates(binary, directory)?,
            servers: Vec::new(),
            qmgrs: (0..FOUNDERS).map(qmgrs).collect(),
        };
        let peers = (0..FOUNDERS).map(|_| free_address());
        let peers = peers.collect::<Result<Vec<_>, _>>()?;
        let mut list = String::new();
        for (node, peer) in peers.iter().enumerate() {
            let (id, name) = (node + 1, name(node));
            let peer = match &nodes.machines {
                Machines::Distant(link) => {
                    link.relay_to(*peer).map_err(|e| format!("relay: {e}"))?
                }
                _ => *peer,
            };
            write!(
                list,
                "[[cluster.peers]]\nid = {id}\nname = \"{name}\"\npeer = \"{peer}\"\n"
            )
            .map_err(|e| e.to_string())?;
        }
        for (node, peer) in peers.iter().enumerate() {
            let id = format!("id = {}\n", node + 1);
            nodes.configure(node, *peer, &id, &format!("{list}{more}"))?;
        }
        // A new node reports its address only once the others are up.
        nodes.servers = in_parallel(0..FOUNDERS, |node| nodes.start_node(node))?;
        Ok(nodes)
    }

    /// Adds a node with a token.
    pub(super) fn join(&mut self, qmgrs: Vec<String>, more: &str) -> Result<(), String> {
        let node = self.servers.len();
        self.qmgrs.push(qmgrs);
        self.configure(node, free_address()?, "", more)?;
        let (token, config) = (format!("{node}.token"), format!("{}.toml", name(node)));
        let issue = ["cluster", "token", "--out", &token];
        run(&mut self.servers[0].command(&issue), "")?;
        let join = [
            "cluster",
            "join",
            "--config",
            &config,
            "--token-file",
            &token,
        ];
        run(&mut self.launcher.command(join), "")?;
        self.servers.push(self.start_node(node)?);
        Ok(())
    }

    fn configure(&self, node: usize, peer: SocketAddr, id: &str, more: &str) -> Result<(), String> {
        let name = name(node);
        let subject = format!("CN={name},O=FerryMQ");
        let issue = ["cert", "server", &subject, "--out", &name];
        run(
            self.launcher.command(issue).args(["--san", "127.0.0.1"]),
            "",
        )?;
        let (qmgrs, client, tls) = (&self.qmgrs[node], free_address()?, tls_config(&name));
        let metrics = match &self.machines {
            Machines::ManyCores(_, addresses) => format!("metrics = \"{}\"\n", addresses[node]),
            _ => String::new(),
        };
        let config = format!(
            "[node]\nname = \"{name}\"\n{id}data_dir = \"{name}\"\nqmgrs = {qmgrs:?}\n\
             [listen]\nmq = \"{client}\"\npeer = \"{peer}\"\n{metrics}{tls}\
             [cluster]\nname = \"bench\"\n{more}"
        );
        self.launcher.write(&format!("{name}.toml"), &config)
    }

    fn start_node(&self, node: usize) -> Result<Server, String> {
        let arguments = format!("serve --config {}.toml", name(node));
        let launcher = self.launcher.clone();
        let launcher = match self.machines {
            Machines::Plain | Machines::Distant(_) => launcher,
            Machines::SlowDisks => slow_disks::preload(launcher, &self.data_directory(node))?,
            // Every release knows this variable.
            Machines::ManyCores(threads, _) => {
                launcher.with_variable("TOKIO_WORKER_THREADS", threads.to_string())
            }
        };
        let mut server = ferrymq_launcher::Server::start(&launcher, &name(node), &arguments, true)?;
        server.client = self.launcher.clone();
        Ok(server.into())
    }

    pub(super) fn restart(&mut self, node: usize) -> Result<(), String> {
        self.servers[node].process().kill();
        self.servers[node] = self.start_node(node)?;
        Ok(())
    }

    pub(super) fn launcher(&self) -> &Launcher {
        &self.launcher
    }

    pub(super) fn servers(&self) -> &[Server] {
        &self.servers
    }

    pub(super) fn server_mut(&mut self, node: usize) -> &mut Server {
        &mut self.servers[node]
    }

    pub(super) fn qmgrs(&self, node: usize) -> &[String] {
        &self.qmgrs[node]
    }

    pub(super) fn data_directory(&self, node: usize) -> PathBuf {
        self.launcher.directory().join(name(node))
    }

    /// Gives every queue manager three replicas. The queue managers of one node use different nodes, as far as there are enough.
    pub(super) fn replicate(&self) -> Result<(), String> {
        let count = self.servers.len();
        for (node, server) in self.servers.iter().enumerate() {
            let other = |n: usize| name((node + 1 + n % (count - 1)) % count);
            for (index, qmgr) in self.qmgrs[node].iter().enumerate() {
                let nodes = [name(node), other(2 * index), other(2 * index + 1)];
                let alter = format!("ALTER QMGR REPLICAS({})\n", nodes.join(","));
                server.mqsc_at(qmgr, &alter)?;
            }
            // One node at a time: all nodes share this machine's cores.
            for qmgr in &self.qmgrs[node] {
                let wait = ["replica", "status", qmgr, "--wait"];
                retry(PATIENCE, || run(&mut server.command(&wait), ""))?;
            }
        }
        self.wait_in_sync()
    }

    pub(super) fn logs(&self) -> String {
        let logs = (0..self.servers.len()).map(|node| self.launcher.log(&name(node)));
        logs.flat_map(std::fs::read_to_string).collect()
    }

    /// Prints how often each warning and error is in the nodes' logs, with one example, and returns their number.
    pub(super) fn print_warnings(&self) -> usize {
        let logs = self.logs();
        let mut by_id = BTreeMap::<&str, (usize, &str)>::new();
        for line in logs.lines() {
            if line.contains(r#""level":"warn""#) || line.contains(r#""level":"error""#) {
                let id = line.find("FMQ").and_then(|at| line.get(at..at + 8));
                by_id.entry(id.unwrap_or_default()).or_insert((0, line)).0 += 1;
            }
        }
        for (count, example) in by_id.values() {
            println!("logged {count} times: {example}");
        }
        by_id.values().map(|(count, _)| count).sum()
    }

    /// Waits until all replicas of all queue managers are in sync.
    pub(super) fn wait_in_sync(&self) -> Result<(), String> {
        let status = ["-o", "json", "replica", "status", "--wait"];
        retry(PATIENCE, || json(&mut self.servers[0].command(&status))).map(drop)
    }
}

pub(super) fn name(node: usize) -> String {
    format!("n{}", node + 1)
}

/// Names `count` queue managers for each node: `QM1` and so on.
pub(super) fn numbered(count: usize) -> impl Fn(usize) -> Vec<String> {
    move |node| Vec::from_iter((1..=count).map(|n| format!("QM{}", node * count + n)))
}

/// Runs `work` for each item, all at the same time.
pub(super) fn in_parallel<I: Send, T: Send>(
    items: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> Result<T, String> + Sync,
) -> Result<Vec<T>, String> {
    std::thread::scope(|scope| {
        let work = &work;
        let threads = items.into_iter().map(|i| scope.spawn(move || work(i)));
        Vec::from_iter(threads)
            .into_iter()
            .map(|thread| thread.join().map_err(|_| "a benchmark thread panicked")?)
            .collect()
    })
}

/// A port below the range of outgoing connections, which could take it before the node listens.
pub(super) fn free_address() -> Result<SocketAddr, String> {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    const FIRST: u16 = 10_000;
    const COUNT: u16 = 10_000;
    (0..COUNT)
        .map(|_| FIRST + NEXT.fetch_add(1, Ordering::Relaxed) % COUNT)
        .map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)))
        .find(|address| TcpListener::bind(address).is_ok())
        .ok_or_else(|| format!("no free port from {FIRST} to {}", FIRST + COUNT))
}
