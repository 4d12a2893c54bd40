//! `ferrymq dev --nodes N`: creates a TLS cluster and runs each node as a child process, so that one can be killed.

use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use ferrymq_runtime::config::NodeConfig;
use futures::StreamExt as _;
use futures::future::{join_all, try_join_all};
use futures::stream::FuturesUnordered;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde::Serialize;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use crate::cli::DevArgs;
use crate::commands::init::{self, ADMIN_CHANNEL, configuration_path, shell_word, topology};
use crate::commands::serve::console::development_port;
use crate::context::{Context, DEV_CONTEXT};
use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::signals::until_told_to_stop;

/// A smaller journal than the default, because the nodes share one disk.
const STORAGE: &str = "segment = \"16MiB\"\njournal = \"128MiB\"\n";

/// Runs the cluster in `directory` until the process is told to stop.
pub(super) async fn run(
    invocation: &mut Invocation,
    directory: &Path,
    count: u8,
    args: &DevArgs,
) -> Result<(), Failure> {
    let shutdown = until_told_to_stop();
    let directory = &std::path::absolute(directory)
        .map_err(|error| Failure::Usage(format!("--dir: {error}")))?;
    prepare(directory, count, args)?;
    let nodes = (1..=count).map(|number| {
        Node::start(
            configuration_path(directory, number.into()),
            development_port(args.port, number - 1),
        )
    });
    let mut nodes = nodes.collect::<Result<Vec<_>, _>>()?;
    let addresses: Vec<String> = nodes.iter().map(|node| node.address.to_string()).collect();
    let context = Context {
        url: Some(format!("https://{}", addresses.join(","))),
        qmgr: Some("QM1".to_owned()),
        channel: Some(ADMIN_CHANNEL.to_owned()),
        ca: Some(directory.join("certs/ca.crt")),
        cert: Some(directory.join("certs/admin.crt")),
        key: Some(directory.join("certs/admin.key")),
        ..Context::default()
    };
    // Before the nodes listen: a command that already waits for them must not try plain text.
    invocation
        .environment
        .write_context(DEV_CONTEXT, &context)?;
    let result = tokio::select! {
        biased;
        () = shutdown.cancelled() => Ok(()),
        result = supervise(invocation, directory, &mut nodes) => result,
    };
    join_all(nodes.iter_mut().map(Node::stop)).await;
    result.and(invocation.environment.remove_context(DEV_CONTEXT, &context))
}

/// Creates the cluster, or checks that the existing one is the one asked for.
fn prepare(directory: &Path, count: u8, args: &DevArgs) -> Result<(), Failure> {
    let (port, replicas, uniform) = (args.port, args.replicas, args.uniform.as_ref());
    let first = configuration_path(directory, 1);
    if !first.exists() {
        let nodes = topology::plan(Some(count), &[], port, replicas)?;
        let nodes = topology::in_uniform_cluster(nodes, uniform)?;
        return init::create(directory, &nodes, init::Start::Open, STORAGE, None);
    }
    let script = std::fs::read_to_string(first.with_file_name("objects.mqsc")).unwrap_or_default();
    if let Some(name) = uniform.filter(|name| !script.contains(&format!("UNICLUS('{name}')"))) {
        return Err(Failure::Usage(format!(
            "{} holds a cluster created without --uniform={name}; use another --dir or --ephemeral",
            directory.display()
        )));
    }
    let config = NodeConfig::load(&first)?;
    let copies = config.replication.nodes.len().max(1);
    if replicas.is_some_and(|replicas| usize::from(replicas) != copies) {
        return Err(Failure::Usage(format!(
            "{} holds a cluster created with --replicas {copies}; use this value, another --dir or --ephemeral",
            directory.display()
        )));
    }
    let (nodes, first_port) = (config.cluster.peers.len(), config.listen.mq.port());
    if nodes != usize::from(count) || port.is_some_and(|port| port != 0 && port != first_port) {
        return Err(Failure::Usage(format!(
            "{} holds a cluster created with --nodes {nodes} --port {first_port}; use these values or another --dir",
            directory.display()
        )));
    }
    Ok(())
}

async fn supervise(
    invocation: &mut Invocation,
    directory: &Path,
    nodes: &mut [Node],
) -> Result<(), Failure> {
    try_join_all(nodes.iter_mut().map(Node::ready)).await?;
    let output = &mut invocation.output;
    if output.is_text() {
        for node in &*nodes {
            let (name, pid, log) = (&node.name, node.pid, node.log.display());
            let listens = format!("{} listens on {}", node.qmgr, node.address);
            output.line(&format!("{listens} (TLS, {name}, pid {pid}, log {log})"))?;
        }
        output.line(&format!("data: {}", directory.display()))?;
        output.line(&format!(
            "applications: . {}",
            shell_word(&directory.join("app.env"))
        ))?;
        output.line(&format!("context: {DEV_CONTEXT}, used when none is chosen"))?;
        for node in &*nodes {
            output.line(&format!("console: {}", node.console_url))?;
        }
    } else {
        output.document(&json!({"nodes": nodes, "data_dir": directory, "context": DEV_CONTEXT}))?;
    }
    output.flush()?;
    let mut running: FuturesUnordered<_> = nodes.iter_mut().map(Node::exited).collect();
    while let Some(notice) = running.next().await {
        output.remark(&notice);
    }
    // The user may have restarted the nodes by hand, so the context and the data stay until the user stops this command.
    core::future::pending().await
}

#[derive(Debug, Serialize)]
struct Node {
    name: String,
    qmgr: String,
    address: SocketAddr,
    pid: u32,
    config: PathBuf,
    log: PathBuf,
    /// A link that signs in; empty until the node is ready.
    console_url: String,
    #[serde(skip)]
    process: Child,
}

impl Node {
    fn start(config: PathBuf, console_port: u16) -> Result<Self, Failure> {
        let settings = NodeConfig::load(&config)?;
        let log = config.with_file_name("ferrymq.log");
        let spawn = || -> io::Result<Child> {
            Command::new(std::env::current_exe()?)
                .args(["serve", "--stop-with-parent", "-o", "ndjson", "--config"])
                .arg(&config)
                .arg(format!("--dev-console={console_port}"))
                .stdin(Stdio::null())
                .stdout(Stdio::piped())
                .stderr(File::options().create(true).append(true).open(&log)?)
                .spawn()
        };
        let process = spawn().map_err(|error| {
            Failure::System(format!("cannot start {}: {error}", settings.node.name))
        })?;
        Ok(Self {
            name: settings.node.name.to_string(),
            qmgr: settings.node.qmgrs.join(","),
            address: settings.listen.mq,
            pid: process.id().unwrap_or_default(),
            config,
            log,
            console_url: String::new(),
            process,
        })
    }

    /// Waits for the line that a node prints once it serves.
    async fn ready(&mut self) -> Result<(), Failure> {
        let stdout = self.process.stdout.as_mut().expect("stdout is piped");
        if let Ok(Some(line)) = BufReader::new(stdout).lines().next_line().await {
            let ready: serde_json::Value = line.parse().unwrap_or_default();
            self.console_url = ready["console_url"].as_str().unwrap_or_default().to_owned();
            return Ok(());
        }
        let log = std::fs::read_to_string(&self.log).unwrap_or_default();
        let last: serde_json::Value = log
            .lines()
            .last()
            .and_then(|line| line.parse().ok())
            .unwrap_or_default();
        let cause = last["error"]["message"]
            .as_str()
            .unwrap_or("its process exited");
        Err(Failure::System(format!(
            "{} did not start: {cause}; see {}",
            self.qmgr,
            self.log.display()
        )))
    }

    /// Waits until the process exits, and returns a notice for the user.
    async fn exited(&mut self) -> String {
        let status = self.process.wait().await;
        let status = status.map_or_else(|error| error.to_string(), |status| status.to_string());
        format!(
            "{} stopped ({status}); restart it with: ferrymq serve --config {}",
            self.name,
            shell_word(&self.config)
        )
    }

    async fn stop(&mut self) {
        let Some(pid) = self.process.id() else { return };
        let pid = Pid::from_raw(pid.cast_signed());
        // SIGCONT, because the user may have frozen it.
        if kill(pid, Signal::SIGTERM)
            .and(kill(pid, Signal::SIGCONT))
            .is_ok()
        {
            self.exited().await;
        }
    }
}

/// Makes this node stop when the `dev` command that started it is killed.
pub(crate) fn stop_with_parent() -> Result<(), Failure> {
    nix::sys::prctl::set_pdeathsig(Signal::SIGTERM)
        .map_err(|error| Failure::System(format!("cannot watch the parent process: {error}")))
}
