//! Temporary nodes on this machine, with mutual TLS and one queue manager each, and the calls that benchmarks make on them.

use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use ferrymq_client::{Client, ConnectionOptions, Connector, Session, wire};
use ferrymq_launcher::{CHANNEL, Cluster, Launcher, Layout, Node};
use ferrymq_operations::Operations as _;

use crate::cli::GlobalOptions;
use crate::commands::sugar::attribute;
use crate::context::{Environment, resolve};
use crate::failure::Failure;

/// Admits the longest message.
pub(super) const ANY_LENGTH: &str = "MAXMSGL(104857600)";

pub(super) fn system(what: &str, error: impl std::fmt::Display) -> Failure {
    Failure::System(format!("cannot {what}: {error}"))
}

/// A directory that is removed with its contents when this is dropped.
#[derive(Debug)]
struct Directory(PathBuf);

impl Drop for Directory {
    fn drop(&mut self) {
        // What is left is in a directory of its own, to be removed by hand.
        drop(std::fs::remove_dir_all(&self.0));
    }
}

/// Independent nodes with `QM1`, `QM2` and so on. They end before their directory is removed.
#[derive(Debug)]
pub(super) struct Nodes {
    pub(super) cluster: Cluster,
    _directory: Directory,
}

impl std::ops::Index<usize> for Nodes {
    type Output = Node;

    fn index(&self, index: usize) -> &Node {
        &self.cluster.nodes[index]
    }
}

impl Nodes {
    /// Starts them in a new directory below `parent`, and runs `script` on each.
    pub(super) fn start(parent: &Path, count: usize, script: &str) -> Result<Self, Failure> {
        let program = std::env::current_exe().map_err(|e| system("find this program", e))?;
        let path = parent.join(format!("ferrymq-bench-{}", std::process::id()));
        let created = std::fs::create_dir(&path);
        created.map_err(|e| system(&format!("create {}", path.display()), e))?;
        let directory = Directory(path);
        let cluster = Launcher::new(&program, &directory.0)
            .and_then(|launcher| {
                Cluster::builder(&launcher, Layout::Separate(count))
                    .tls()
                    .start()
            })
            .map_err(|e| system("start a node", e))?;
        let script = format!(
            "ALTER QMGR {ANY_LENGTH}\nALTER CHANNEL({CHANNEL}) CHLTYPE(SVRCONN) {ANY_LENGTH}\n{script}"
        );
        (cluster.nodes.iter()).try_for_each(|node| mqsc(node, &script))?;
        Ok(Self {
            cluster,
            _directory: directory,
        })
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.cluster.launcher().path(name)
    }

    /// The command line's default options for a node. The user's contexts and variables do not apply.
    pub(super) fn options(&self, index: usize) -> Result<ConnectionOptions, Failure> {
        let flags = GlobalOptions {
            url: Some(format!("https://{}", self[index].address)),
            ca: Some(self.path("certs/ca.crt")),
            cert: Some(self.path("certs/admin.crt")),
            key: Some(self.path("certs/admin.key")),
            channel: CHANNEL.parse().ok(),
            ..GlobalOptions::default()
        };
        Ok(resolve(&flags, &Environment::of(|_| None))?.options)
    }

    pub(super) async fn client(&self, index: usize) -> Result<Client, Failure> {
        let connector = Connector::new(self.options(index)?);
        Ok(Box::pin(connector.client()).await?.with_timeout(None))
    }

    pub(super) async fn session(&self, index: usize) -> Result<Session, Failure> {
        Ok(self.client(index).await?.session().await?)
    }
}

pub(super) fn mqsc(node: &Node, script: &str) -> Result<(), Failure> {
    node.mqsc(script)
        .map_err(|e| system("define the objects", e))
}

/// A persistent put.
pub(super) fn put(queue: &str, body: &Bytes, expiry: Option<Duration>) -> wire::PutRequest {
    let tenths = |time: Duration| u32::try_from(time.as_millis() / 100).unwrap_or(u32::MAX);
    wire::PutRequest {
        queue: queue.to_owned(),
        message: Some(wire::Message {
            descriptor: Some(wire::MessageDescriptor {
                persistence: wire::Persistence::Persistent.into(),
                expiry: expiry.map(tenths),
                ..wire::MessageDescriptor::default()
            }),
            data: body.clone(),
        }),
        ..wire::PutRequest::default()
    }
}

pub(super) fn get(queue: &str, wait: Duration) -> wire::GetRequest {
    wire::GetRequest {
        queue: queue.to_owned(),
        wait_ms: u32::try_from(wait.as_millis()).unwrap_or(u32::MAX),
        ..wire::GetRequest::default()
    }
}

/// CURDEPTH of a queue of the client's queue manager.
pub(super) async fn depth(client: &Client, queue: &str) -> Result<u64, Failure> {
    let display = format!("DISPLAY QSTATUS({queue}) CURDEPTH");
    let name = client.queue_manager().unwrap_or_default();
    let answer = client.admin().run_mqsc(name, &display).await?;
    let depth = answer
        .objects
        .first()
        .and_then(|queue| attribute(queue, "CURDEPTH")?.parse().ok());
    depth.ok_or_else(|| Failure::System(format!("{display}: {}", answer.lines.join(" "))))
}
