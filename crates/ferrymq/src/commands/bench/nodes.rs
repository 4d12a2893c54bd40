//! Nodes on this machine with a queue manager each, and channels from the first to the second over mutual TLS.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

pub(super) use ferrymq_launcher::CHANNEL as CONNECTIONS;
use ferrymq_launcher::{Launcher, Server};
use ferrymq_types::ChannelName;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::cli::GlobalOptions;
use crate::failure::Failure;

/// A queue on the first node, for comparison.
pub(super) const NEAR_QUEUE: &str = "HERE";

/// One that is only put to.
pub(super) const PUT_QUEUE: &str = "HERE.PUT";

/// What is TLS for the channels.
const SECURE: &str = "SSLCIPH(ANY_TLS12_OR_HIGHER)";

pub(super) fn system(what: &str, error: &dyn std::fmt::Display) -> Failure {
    Failure::System(format!("cannot {what}: {error}"))
}

/// A directory that goes with everything in it.
#[derive(Debug)]
struct Directory(Launcher);

impl Drop for Directory {
    fn drop(&mut self) {
        // What is left is in a directory of its own, to be removed by hand.
        drop(std::fs::remove_dir_all(self.0.directory()));
    }
}

impl Directory {
    /// Creates it, with certificates for four queue managers.
    fn create(parent: &Path) -> Result<Self, Failure> {
        let program = std::env::current_exe().map_err(|e| system("find this program", &e))?;
        let path = parent.join(format!("ferrymq-bench-{}", std::process::id()));
        let create = format!("create {}", path.display());
        std::fs::create_dir(&path).map_err(|e| system(&create, &e))?;
        let directory = Self(Launcher::new(&program, &path).map_err(|e| system(&create, &e))?);
        let issued = directory
            .0
            .issue_certificates(&["QM1", "QM2", "QM3", "QM4"]);
        issued.map_err(|e| system("issue a certificate", &e))?;
        Ok(directory)
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.directory().join(name)
    }
}

/// A node with one queue manager.
#[derive(Debug)]
pub(super) struct Node {
    name: String,
    pub(super) server: Server,
    /// How the command line reaches it.
    pub(super) options: GlobalOptions,
}

/// Both nodes. They end before their directory goes.
#[derive(Debug)]
pub(super) struct Nodes {
    pub(super) near: Node,
    pub(super) far: Node,
    _directory: Directory,
}

impl Node {
    fn start(directory: &Directory, name: &str) -> Result<Self, Failure> {
        let server = Server::standalone(&directory.0, name, true);
        let server = server.map_err(|e| system("start a node", &e))?;
        let channel = ChannelName::new(CONNECTIONS).expect("a constant that is a name");
        let options = GlobalOptions {
            url: Some(format!("https://{}", server.address)),
            ca: Some(directory.file("ca.crt")),
            cert: Some(directory.file("admin.crt")),
            key: Some(directory.file("admin.key")),
            channel: Some(channel),
            ..GlobalOptions::default()
        };
        Ok(Self {
            name: name.to_owned(),
            server,
            options,
        })
    }

    /// Runs commands as soon as the node obeys.
    fn mqsc(&self, script: &str) -> Result<(), Failure> {
        let result = self.server.mqsc(&self.name, script);
        result.map_err(|e| system("define the objects", &e))
    }

    pub(super) fn signal(&self, signal: Signal) -> Result<(), Failure> {
        kill(
            Pid::from_raw(self.server.process.id().cast_signed()),
            signal,
        )
        .map_err(|e| system("signal a node", &e))
    }

    /// Its resident memory now.
    pub(super) fn resident_mib(&self) -> Result<f64, Failure> {
        let bytes = self.server.process.resident_bytes();
        Ok(bytes.map_err(|e| system("read the node's memory", &e))? / (1024.0 * 1024.0))
    }

    /// User and system time so far.
    pub(super) fn cpu_seconds(&self) -> f64 {
        self.server.process.cpu_seconds()
    }

    /// The part of it that the threads of its runtime took, by their ids: whoever talks to the network does so there.
    fn runtime_seconds(&self) -> BTreeMap<u32, f64> {
        let threads = PathBuf::from(format!("/proc/{}/task", self.server.process.id()));
        let entries = std::fs::read_dir(&threads).into_iter().flatten().flatten();
        let seconds = |thread: &Path| {
            let name = std::fs::read_to_string(thread.join("comm")).ok()?;
            let times = std::fs::read_to_string(thread.join("schedstat")).ok()?;
            let nanoseconds: f64 = times.split_whitespace().next()?.parse().ok()?;
            name.starts_with("tokio-").then_some(nanoseconds / 1e9)
        };
        let thread = |entry: std::fs::DirEntry| {
            let id = entry.file_name().to_str()?.parse().ok()?;
            Some((id, seconds(&entry.path())?))
        };
        entries.filter_map(thread).collect()
    }
}

/// CPU of a node so far, in seconds.
#[derive(Debug)]
pub(super) struct Cpu {
    all: f64,
    runtime: BTreeMap<u32, f64>,
}

impl Cpu {
    pub(super) fn since(&self, before: &Self) -> f64 {
        self.all - before.all
    }

    /// Of the threads that talk to the network. One that has ended counts for nothing.
    pub(super) fn runtime_since(&self, before: &Self) -> f64 {
        let of = |(id, now): (&u32, &f64)| now - before.runtime.get(id).unwrap_or(&0.0);
        self.runtime.iter().map(of).sum()
    }
}

/// Up to four independent nodes with the same definitions.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) nodes: Vec<Node>,
    directory: Directory,
}

impl Group {
    pub(super) fn start(parent: &Path, count: usize, script: &str) -> Result<Self, Failure> {
        let directory = Directory::create(parent)?;
        let mut nodes = Vec::new();
        for number in 1..=count {
            let node = Node::start(&directory, &format!("QM{number}"))?;
            node.mqsc(&(applications() + script))?;
            nodes.push(node);
        }
        Ok(Self { nodes, directory })
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.directory.file(name)
    }
}

/// What applications need.
fn applications() -> String {
    let length = "MAXMSGL(104857600)";
    format!(
        "ALTER QMGR {length}\n\
         DEFINE CHANNEL({CONNECTIONS}) CHLTYPE(SVRCONN) {SECURE} {length} SSLPEER('CN=admin,O=FerryMQ')\n"
    )
}

/// What was put on this queue of the first node arrives on the same of the second: the queue of the channel `name`.
pub(super) fn queue(name: &str) -> String {
    format!("BENCH.{name}")
}

pub(super) fn channel(name: &str) -> String {
    format!("QM1.{name}")
}

pub(super) fn transmission_queue(name: &str) -> String {
    format!("XMIT.{name}")
}

/// A channel from the first node to the second.
#[derive(Debug)]
pub(super) struct Route {
    /// Of which the names of its objects are made.
    pub(super) name: String,
    /// Where the second node is for it.
    pub(super) address: String,
    /// BATCHSZ and BATCHWND of both ends, if they are not the default.
    pub(super) batches: &'static str,
    /// SHORTTMR, if it is not the default.
    pub(super) retry: &'static str,
}

/// For queues that nothing is to stop.
const ROOM: &str = "MAXDEPTH(999999999) MAXMSGL(104857600)";

impl Route {
    fn far_objects(&self) -> String {
        let (channel, queue, batches) = (channel(&self.name), queue(&self.name), self.batches);
        format!(
            "DEFINE QLOCAL({queue}) {ROOM}\n\
             DEFINE CHANNEL({channel}) CHLTYPE(RCVR) {SECURE} MAXMSGL(104857600) {batches} SSLPEER('CN=QM1,O=FerryMQ')\n"
        )
    }

    fn near_objects(&self) -> String {
        let (channel, queue) = (channel(&self.name), queue(&self.name));
        let transmission_queue = transmission_queue(&self.name);
        let (batches, retry) = (self.batches, self.retry);
        let address = self.address.replace(':', "(");
        format!(
            "DEFINE QLOCAL({transmission_queue}) USAGE(XMITQ) {ROOM}\n\
             DEFINE QREMOTE({queue}) RNAME({queue}) RQMNAME(QM2) XMITQ({transmission_queue})\n\
             DEFINE CHANNEL({channel}) CHLTYPE(SDR) {SECURE} MAXMSGL(104857600) {batches} {retry} SSLPEER('CN=QM2,O=FerryMQ') +\n\
             CONNAME('{address})') XMITQ({transmission_queue})\n\
             START CHANNEL({channel})\n"
        )
    }
}

impl Nodes {
    /// Starts both. The first has two queues of its own.
    pub(super) fn start(parent: &Path) -> Result<Self, Failure> {
        let directory = Directory::create(parent)?;
        let far = Node::start(&directory, "QM2")?;
        let near = Node::start(&directory, "QM1")?;
        far.mqsc(&applications())?;
        near.mqsc(&format!(
            "{}DEFINE QLOCAL({NEAR_QUEUE}) {ROOM}\nDEFINE QLOCAL({PUT_QUEUE}) {ROOM}\n",
            applications()
        ))?;
        Ok(Self {
            near,
            far,
            _directory: directory,
        })
    }

    /// Defines channels and starts them.
    pub(super) fn connect(&self, routes: &[Route]) -> Result<(), Failure> {
        let far: String = routes.iter().map(Route::far_objects).collect();
        self.far.mqsc(&far)?;
        let near: String = routes.iter().map(Route::near_objects).collect();
        self.near.mqsc(&near)
    }

    /// Of both, so far.
    pub(super) fn cpu(&self) -> [Cpu; 2] {
        [&self.near, &self.far].map(|node| Cpu {
            all: node.cpu_seconds(),
            runtime: node.runtime_seconds(),
        })
    }
}
