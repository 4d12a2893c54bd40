//! Configures and starts nodes with default settings. Their files have the names that `ferrymq init` gives them.

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::sync::atomic::{AtomicU32, Ordering};

use crate::{Launcher, Link, Node, Result};

/// The nodes in `cluster.peers`. Later ones join.
pub const FOUNDERS: usize = 3;

/// The administrator's channel on a node with TLS, unless `ferrymq init` has configured it.
pub const CHANNEL: &str = "BENCH.SVRCONN";

/// The nodes of a cluster and their queue managers, which are named `QM1`, `QM2` and so on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Layout {
    /// This many nodes that do not know each other, with one queue manager each. They have TLS only [on request](Builder::tls).
    Separate(usize),
    /// The founders of one cluster, each with this many single-copy queue managers.
    Joined(usize),
    /// The founders of one cluster, each with a replica of `QM1`.
    Replicated,
    /// The cluster that `ferrymq init` writes with these options. It ignores the builder's other settings.
    Init(String),
}

/// The settings of a cluster.
#[derive(Debug)]
#[must_use]
pub struct Builder {
    launcher: Launcher,
    layout: Layout,
    has_tls: bool,
    listener: Option<&'static str>,
    sections: String,
    link: Option<Link>,
}

impl Builder {
    /// Gives separate nodes mutual TLS.
    pub fn tls(mut self) -> Self {
        self.has_tls = true;
        self
    }

    /// Gives each node a further listener: `amqp` or `metrics`.
    pub fn listener(mut self, key: &'static str) -> Self {
        self.listener = Some(key);
        self
    }

    /// Adds sections to each node's configuration.
    pub fn config(mut self, sections: &str) -> Self {
        self.sections += sections;
        self
    }

    /// Makes the founders reach each other through `link`.
    pub fn link(mut self, link: &Link) -> Self {
        self.link = Some(link.clone());
        self
    }

    /// Writes the certificates and configuration, and starts nothing.
    pub fn configure(self) -> Result<Cluster> {
        let nodes = match self.layout {
            Layout::Separate(count) => self.write_separate(count),
            Layout::Joined(_) | Layout::Replicated => self.write_founders(),
            Layout::Init(ref options) => self.init(options),
        }?;
        let settings = self;
        Ok(Cluster { nodes, settings })
    }

    /// Configures and [starts](Cluster::start) it.
    pub fn start(self) -> Result<Cluster> {
        let mut cluster = self.configure()?;
        cluster.start()?;
        Ok(cluster)
    }

    fn init(&self, options: &str) -> Result<Vec<Node>> {
        let written = self.launcher.json(&format!("init . {options}"))?;
        let listed = written["nodes"].as_array().ok_or("init lists no nodes")?;
        let nodes = listed.iter().enumerate().map(|(index, listed)| {
            let mut node = self.node(index);
            node.address = listed["address"].as_str().unwrap_or_default().to_owned();
            node.qmgrs
                .extend(listed["qmgr"].as_str().map(str::to_owned));
            node
        });
        Ok(nodes.collect())
    }

    fn write_separate(&self, count: usize) -> Result<Vec<Node>> {
        self.write_authority()?;
        let any = "127.0.0.1:0";
        let write = |index| {
            let cluster = format!("[cluster]\nname = 'bench-{index}'\n");
            self.write_node(index, Some(1), [any, any], &cluster)
        };
        (0..count).map(write).collect()
    }

    fn write_founders(&self) -> Result<Vec<Node>> {
        self.write_authority()?;
        let (mut peers, mut sections) = (Vec::new(), String::new());
        for id in 1..=FOUNDERS {
            let own = free_address()?;
            let peer = match &self.link {
                Some(link) => link.relay_to(&own)?,
                None => own.clone(),
            };
            sections +=
                &format!("[[cluster.peers]]\nid = {id}\nname = 'node{id}'\npeer = '{peer}'\n");
            peers.push(own);
        }
        if self.layout == Layout::Replicated {
            sections += "[replication]\nnodes = ['node1', 'node2', 'node3']\n";
        }
        let write = |index| {
            self.write_node(
                index,
                Some(index + 1),
                [&free_address()?, &peers[index]],
                &sections,
            )
        };
        (0..FOUNDERS).map(write).collect()
    }

    fn write_authority(&self) -> Result<()> {
        if self.has_tls {
            let launcher = &self.launcher;
            fs::create_dir_all(launcher.path("certs")).map_err(|e| format!("create certs: {e}"))?;
            launcher.run("cert ca 'CN=Bench authority,O=FerryMQ' --dir certs")?;
            launcher.run(
                "cert client CN=admin,OU=Administrators,O=FerryMQ --dir certs --out certs/admin",
            )?;
        }
        Ok(())
    }

    fn node(&self, index: usize) -> Node {
        let name = format!("node{}", index + 1);
        let channel = match self.layout {
            Layout::Init(_) => Some("ADMIN.SVRCONN"),
            _ => self.has_tls.then_some(CHANNEL),
        };
        let arguments = format!("serve --config {name}/ferrymq.toml");
        Node::new(&self.launcher, &name, &arguments, channel)
    }

    /// A node that joins has no `id`.
    fn write_node(
        &self,
        index: usize,
        id: Option<usize>,
        [mq, peer]: [&str; 2],
        sections: &str,
    ) -> Result<Node> {
        let mut node = self.node(index);
        let numbers = match self.layout {
            Layout::Separate(_) => index..index + 1,
            Layout::Joined(count) => index * count..(index + 1) * count,
            Layout::Replicated => 0..1,
            Layout::Init(_) => 0..0,
        };
        node.qmgrs = numbers.map(|n| format!("QM{}", n + 1)).collect();
        let (name, qmgrs) = (&node.name, &node.qmgrs);
        fs::create_dir_all(self.launcher.path(name)).map_err(|e| format!("create {name}: {e}"))?;

        let id = id.map_or_else(String::new, |id| format!("id = {id}\n"));
        let mut config = format!(
            "[node]\nname = '{name}'\n{id}data_dir = 'data'\nqmgrs = {qmgrs:?}\n[listen]\nmq = '{mq}'\n"
        );
        if let Some(key) = self.listener {
            node.listener = free_address()?;
            config += &format!("{key} = '{}'\n", node.listener);
        }
        if self.has_tls {
            self.launcher.run(&format!(
                "cert server CN={name},OU=Nodes,O=FerryMQ --san 127.0.0.1 --dir certs --out {name}/node"
            ))?;
            config += &format!(
                "peer = '{peer}'\n[tls]\ncert = 'node.crt'\nkey = 'node.key'\nca = '../certs/ca.crt'\n\
                 [auth]\nadmin_peers = ['OU=Administrators,O=FerryMQ']\n"
            );
        }
        let config = config + sections + &self.sections;
        self.launcher
            .write(&format!("{name}/ferrymq.toml"), &config)?;
        Ok(node)
    }
}

/// Some nodes in one directory.
#[derive(Debug)]
pub struct Cluster {
    /// `node1`, `node2` and so on.
    pub nodes: Vec<Node>,
    settings: Builder,
}

impl Cluster {
    /// A cluster in the launcher's directory.
    pub fn builder(launcher: &Launcher, layout: Layout) -> Builder {
        Builder {
            launcher: launcher.clone(),
            has_tls: !matches!(layout, Layout::Separate(_)),
            layout,
            listener: None,
            sections: String::new(),
            link: None,
        }
    }

    /// Runs commands in its directory, without a connection.
    pub fn launcher(&self) -> &Launcher {
        &self.settings.launcher
    }

    /// Starts all nodes, and waits until their queue managers answer and have the administrator's channel.
    pub fn start(&mut self) -> Result<()> {
        // A founder serves only once the others are up.
        self.nodes.iter_mut().try_for_each(Node::spawn)?;
        self.nodes.iter_mut().try_for_each(Node::wait)?;
        self.nodes.iter().try_for_each(|node| self.open(node, ""))
    }

    /// Waits until the node's queue managers answer, defines the administrator's channel on them, and runs `script`.
    pub fn open(&self, node: &Node, script: &str) -> Result<()> {
        let first = match self.settings.layout {
            // The node defines its channels by itself.
            Layout::Init(_) => "DISPLAY CHANNEL(APP.SVRCONN)".to_owned(),
            _ if self.settings.has_tls => format!(
                "DEFINE CHANNEL({CHANNEL}) CHLTYPE(SVRCONN) REPLACE SSLCIPH(ANY_TLS12_OR_HIGHER) SSLPEER('OU=Administrators,O=FerryMQ')"
            ),
            _ => "PING QMGR".to_owned(),
        };
        node.mqsc(&format!("{first}\n{script}"))
    }

    /// Writes the certificate and configuration of a further node, which has yet to join.
    pub fn add_node(&mut self) -> Result<()> {
        let [mq, peer] = [free_address()?, free_address()?];
        let node = self
            .settings
            .write_node(self.nodes.len(), None, [&mq, &peer], "")?;
        self.nodes.push(node);
        Ok(())
    }

    /// Adds a node, joins it with a token and starts it.
    pub fn join(&mut self) -> Result<&Node> {
        let index = self.nodes.len();
        self.add_node()?;
        let name = &self.nodes[index].name;
        self.nodes[0]
            .client()
            .run(&format!("cluster token --out {name}/token"))?;
        self.launcher().run(&format!(
            "cluster join --config {name}/ferrymq.toml --token-file {name}/token"
        ))?;
        self.nodes[index].start()?;
        Ok(&self.nodes[index])
    }

    /// The addresses of all nodes, separated by commas.
    pub fn addresses(&self) -> String {
        Vec::from_iter(self.nodes.iter().map(|node| node.address.as_str())).join(",")
    }

    /// The logs of all nodes, one after the other.
    pub fn logs(&self) -> String {
        (self.nodes.iter().map(Node::log))
            .flat_map(fs::read_to_string)
            .collect()
    }
}

fn free_address() -> Result<String> {
    Ok(format!("127.0.0.1:{}", free_port()?))
}

/// A port of 127.0.0.1 above those of `ferrymq init --port 0`, and below those of outgoing connections, which could take it first.
pub fn free_port() -> Result<u16> {
    const FIRST: u32 = 21_000;
    const COUNT: u32 = 11_000;
    static NEXT: AtomicU32 = AtomicU32::new(0);
    // Processes that run side by side start at different ports.
    let start = std::process::id() % COUNT * 101;
    (0..COUNT)
        .map(|_| FIRST + (start + NEXT.fetch_add(1, Ordering::Relaxed)) % COUNT)
        .filter_map(|port| u16::try_from(port).ok())
        .find(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok())
        .ok_or_else(|| format!("no port from {FIRST} to {} is free", FIRST + COUNT))
}
