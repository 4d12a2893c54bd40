//! Nodes on this machine with a queue manager each, and channels from the first to the second over mutual TLS.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use ferrymq_types::ChannelName;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::cpu_seconds;
use crate::cli::GlobalOptions;
use crate::failure::Failure;

/// How long a node may take until it obeys.
const START_MAX: Duration = Duration::from_secs(60);

/// A queue on the first node, for comparison.
pub(super) const NEAR_QUEUE: &str = "HERE";

/// One that is only put to.
pub(super) const PUT_QUEUE: &str = "HERE.PUT";

/// By which the load comes in.
pub(super) const CONNECTIONS: &str = "BENCH.SVRCONN";

/// What is TLS for the channels.
const SECURE: &str = "SSLCIPH(ANY_TLS12_OR_HIGHER)";

pub(super) fn system(what: &str, error: &dyn std::fmt::Display) -> Failure {
    Failure::System(format!("cannot {what}: {error}"))
}

/// A directory that goes with everything in it.
#[derive(Debug)]
struct Directory(PathBuf);

impl Drop for Directory {
    fn drop(&mut self) {
        // What is left is in a directory of its own, to be removed by hand.
        drop(std::fs::remove_dir_all(&self.0));
    }
}

impl Directory {
    fn create(parent: &Path) -> Result<Self, Failure> {
        let path = parent.join(format!("ferrymq-bench-{}", std::process::id()));
        let wrong = |error| system(&format!("create {}", path.display()), &error);
        std::fs::create_dir(&path).map_err(wrong)?;
        // Configurations name files by whole paths.
        let path = path.canonicalize().map_err(wrong)?;
        Ok(Self(path))
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }
}

/// A process that ends with this.
#[derive(Debug)]
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        // A failure means that it has ended already.
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// A node with one queue manager.
#[derive(Debug)]
pub(super) struct Node {
    process: Process,
    pub(super) address: String,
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

fn ferrymq() -> Result<Command, Failure> {
    let program = std::env::current_exe().map_err(|e| system("find this program", &e))?;
    let mut command = Command::new(program);
    // What the user has set is for other queue managers.
    for (_, variable) in crate::context::KEYS {
        command.env_remove(variable);
    }
    command.env_remove("FERRYMQ_CONTEXT");
    command.stdin(Stdio::null());
    Ok(command)
}

fn succeeded(what: &str, output: std::io::Result<Output>) -> Result<(), Failure> {
    let output = output.map_err(|e| system(what, &e))?;
    if output.status.success() {
        return Ok(());
    }
    let (said, complained) = (
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
    );
    Err(system(what, &format!("{said}{complained}")))
}

fn certificates(directory: &Directory) -> Result<(), Failure> {
    let dir = directory.0.as_os_str();
    let issue = |arguments: &[&str], name: Option<&str>| {
        let mut command = ferrymq()?;
        command.arg("cert").args(arguments).arg("--dir").arg(dir);
        if let Some(name) = name {
            command.arg("--out").arg(directory.file(name));
        }
        succeeded("issue a certificate", command.output())
    };
    issue(&["ca", "CN=Bench authority,O=FerryMQ"], None)?;
    for name in ["QM1", "QM2", "QM3", "QM4"] {
        let subject = format!("CN={name},O=FerryMQ");
        issue(&["server", &subject, "--san", "127.0.0.1"], Some(name))?;
    }
    issue(&["client", "CN=admin,O=FerryMQ"], Some("admin"))
}

impl Node {
    fn start(directory: &Directory, name: &str) -> Result<Self, Failure> {
        let config = directory.file(&format!("{name}.toml"));
        let data = directory.file(&format!("{name}.data"));
        let text = format!(
            "[cluster]\nname = \"bench-{name}\"\n\
             [node]\nname = \"{name}\"\nid = 1\ndata_dir = {data:?}\nqmgrs = [\"{name}\"]\n\
             [listen]\nmq = \"127.0.0.1:0\"\npeer = \"127.0.0.1:0\"\n\
             [tls]\ncert = \"{name}.crt\"\nkey = \"{name}.key\"\nca = \"ca.crt\"\n\
             [auth]\nadmin_peers = [\"CN=admin,O=FerryMQ\"]\n"
        );
        std::fs::write(&config, text).map_err(|e| system("write a configuration", &e))?;
        let log = std::fs::File::create(directory.file(&format!("{name}.log")))
            .map_err(|e| system("write a log", &e))?;
        let child = ferrymq()?
            .args(["serve", "--config"])
            .arg(&config)
            .stdout(Stdio::piped())
            .stderr(log)
            .spawn()
            .map_err(|e| system("start a node", &e))?;
        let mut process = Process(child);
        let stdout = process.0.stdout.take();
        let mut lines = BufReader::new(stdout.ok_or_else(|| system("start a node", &"no output"))?);
        let mut first = String::new();
        lines
            .read_line(&mut first)
            .map_err(|e| system("read the node's address", &e))?;
        // The rest is read so that it never waits for a reader.
        std::thread::spawn(move || std::io::copy(&mut lines, &mut std::io::sink()));
        let address = first.split_whitespace().last().unwrap_or_default();
        if !address.contains(':') {
            let log = std::fs::read_to_string(directory.file(&format!("{name}.log")));
            return Err(system("start a node", &log.unwrap_or_default()));
        }
        let channel = ChannelName::new(CONNECTIONS).expect("a constant that is a name");
        let options = GlobalOptions {
            url: Some(format!("https://{address}")),
            ca: Some(directory.file("ca.crt")),
            cert: Some(directory.file("admin.crt")),
            key: Some(directory.file("admin.key")),
            channel: Some(channel),
            ..GlobalOptions::default()
        };
        Ok(Self {
            process,
            address: address.to_owned(),
            options,
        })
    }

    /// Runs commands as soon as the node obeys.
    fn mqsc(&self, script: &str) -> Result<(), Failure> {
        let end = Instant::now() + START_MAX;
        loop {
            let result = self.try_mqsc(script);
            if result.is_ok() || Instant::now() > end {
                return result;
            }
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    fn try_mqsc(&self, script: &str) -> Result<(), Failure> {
        let files = [
            ("--ca", &self.options.ca),
            ("--cert", &self.options.cert),
            ("--key", &self.options.key),
        ];
        let mut command = ferrymq()?;
        command.args(self.options.url.iter().flat_map(|url| ["--url", url]));
        for (option, file) in files {
            command.args(file.iter().flat_map(|f| [option.as_ref(), f.as_os_str()]));
        }
        let wrong = |error| system("define the objects", &error);
        let mut child = command
            .arg("mqsc")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(wrong)?;
        if let Some(mut stdin) = child.stdin.take() {
            stdin.write_all(script.as_bytes()).map_err(wrong)?;
        }
        succeeded("define the objects", child.wait_with_output())
    }

    pub(super) fn signal(&self, signal: Signal) -> Result<(), Failure> {
        kill(Pid::from_raw(self.process.0.id().cast_signed()), signal)
            .map_err(|e| system("signal a node", &e))
    }

    /// Its resident memory now.
    pub(super) fn resident_mib(&self) -> Result<f64, Failure> {
        let path = format!("/proc/{}/status", self.process.0.id());
        let status = std::fs::read_to_string(&path)
            .map_err(|error| system(&format!("read {path}"), &error))?;
        let kib = status
            .split_whitespace()
            .skip_while(|word| *word != "VmRSS:")
            .nth(1);
        let kib: f64 = kib
            .unwrap_or_default()
            .parse()
            .map_err(|error| system(&format!("read {path}"), &error))?;
        Ok(kib / 1024.0)
    }

    /// User and system time so far.
    pub(super) fn cpu_seconds(&self) -> f64 {
        cpu_seconds(&self.process.0.id().to_string())
    }

    /// The part of it that the threads of its runtime took, by their ids: whoever talks to the network does so there.
    fn runtime_seconds(&self) -> BTreeMap<u32, f64> {
        let threads = PathBuf::from(format!("/proc/{}/task", self.process.0.id()));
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

/// One node alone.
#[derive(Debug)]
pub(super) struct Alone {
    pub(super) node: Node,
    _directory: Directory,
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
        certificates(&directory)?;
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

impl Alone {
    /// Starts it, and runs a script.
    pub(super) fn start(parent: &Path, script: &str) -> Result<Self, Failure> {
        let directory = Directory::create(parent)?;
        certificates(&directory)?;
        let node = Node::start(&directory, "QM1")?;
        node.mqsc(&(applications() + script))?;
        Ok(Self {
            node,
            _directory: directory,
        })
    }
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
        certificates(&directory)?;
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
