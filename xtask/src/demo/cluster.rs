//! The demo's nodes, and the commands that it shows on them. Nodes are numbered from 1.

use std::fs;
use std::io::{BufReader, Write as _};
use std::path::Path;
use std::process::{ChildStdin, ChildStdout};

use ferrymq_launcher::{Cluster, Launcher, Layout, Node, PATIENCE, Process, Result, quote, retry};
use serde_json::Value;

#[derive(Debug)]
pub(super) struct Demo {
    pub(super) cluster: Cluster,
    /// Its directory has the contexts `adminN`, `appN` and `any`, or else `dev`.
    pub(super) launcher: Launcher,
}

/// A launcher in a new directory for the demo's files.
pub(super) fn launcher(binary: &Path) -> Result<Launcher> {
    let directory = std::env::temp_dir().join(format!("ferrymq-demo-{}", std::process::id()));
    Launcher::new(binary, &directory)
}

impl Demo {
    fn configure(binary: &Path, layout: Layout) -> Result<Self> {
        let launcher = launcher(binary)?;
        println!("The demo's files are in {}", launcher.directory().display());
        let cluster = Cluster::builder(&launcher, layout).configure()?;
        Ok(Self { cluster, launcher })
    }

    /// Starts the nodes of `ferrymq init --nodes 3`, with further options. The context `any` asks for `group`.
    pub(super) fn start(binary: &Path, options: &str, group: &str) -> Result<Self> {
        let options = format!("--nodes 3 --port 0 {options}");
        let mut demo = Self::configure(binary, Layout::Init(options.clone()))?;
        println!("$ ferrymq init . {options}");
        for node in &demo.cluster.nodes {
            println!("$ ferrymq {} &", node.arguments);
        }
        demo.cluster.start()?;
        demo.add_contexts(group)?;
        demo.show("--context admin1 cluster members")?;
        Ok(demo)
    }

    /// Starts `ferrymq dev`, and waits until it answers.
    pub(super) fn start_dev(binary: &Path) -> Result<Self> {
        let mut demo = Self::configure(binary, Layout::Separate(0))?;
        let dev = format!("dev --dir {} --port 0", demo.quoted_path("data"));
        let node = Node::new(&demo.launcher, "node1", &dev, None);
        demo.cluster.nodes.push(node);
        demo.start_node(1)?;
        Ok(demo)
    }

    fn add_contexts(&self, group: &str) -> Result<()> {
        let add = |name: &str, user: &str, route: String| {
            let [ca, cert, key] = ["ca.crt", &format!("{user}.crt"), &format!("{user}.key")]
                .map(|file| self.quoted_path(&format!("certs/{file}")));
            let files = format!("--ca {ca} --cert {cert} --key {key}");
            self.launcher
                .run(&format!("context add {name} {files} {route}"))
        };
        let ccdt = self.quoted_path("ccdt.json");
        for (n, Node { address, qmgrs, .. }) in (1..).zip(&self.cluster.nodes) {
            let qmgr = qmgrs.concat();
            let route = format!("--url https://{address} -m {qmgr} --channel ADMIN.SVRCONN");
            add(&format!("admin{n}"), "admin", route)?;
            add(
                &format!("app{n}"),
                "app",
                format!("--ccdt {ccdt} -m {qmgr}"),
            )?;
        }
        add("any", "app", format!("--ccdt {ccdt} -m {group}")).map(drop)
    }

    fn quoted_path(&self, name: &str) -> String {
        quote([self.launcher.path(name).to_string_lossy()])
    }

    pub(super) fn node(&self, number: usize) -> &Node {
        &self.cluster.nodes[number - 1]
    }

    /// Starts a node, and waits until it serves.
    pub(super) fn start_node(&mut self, number: usize) -> Result<()> {
        println!("$ ferrymq {} &", self.node(number).arguments);
        self.cluster.nodes[number - 1].start()
    }

    pub(super) fn kill_node(&mut self, number: usize) -> Result<()> {
        let process = self.cluster.nodes[number - 1].take_process();
        let mut process = process.ok_or("that node is not running")?;
        println!("$ kill -9 {}    # node{number}", process.id());
        process.kill();
        Ok(())
    }

    /// Starts a command whose input the demo writes and whose output it reads.
    pub(super) fn spawn(
        &self,
        line: &str,
    ) -> Result<(Process, ChildStdin, BufReader<ChildStdout>)> {
        println!("$ ferrymq {line} &");
        Process::piped(&mut self.launcher.line(line))
    }

    /// Runs a command and prints it with its output or error.
    pub(super) fn show(&self, line: &str) -> Result<String> {
        println!("$ ferrymq {line}");
        let output = self.launcher.run(line);
        let (Ok(printed) | Err(printed)) = &output;
        for line in printed.lines().take(40) {
            println!("  {line}");
        }
        output
    }

    /// Shows an MQSC command that is sent through `context`.
    pub(super) fn mqsc(&self, context: &str, command: &str) -> Result<String> {
        self.show(&format!(r#"--context {context} mqsc -e "{command}""#))
    }

    /// Runs a command quietly, and returns its JSON documents.
    pub(super) fn json(&self, line: &str) -> Result<Vec<Value>> {
        let output = self.launcher.run(&format!("-o ndjson {line}"))?;
        serde_json::Deserializer::from_str(&output)
            .into_iter()
            .collect::<Result<_, _>>()
            .map_err(|e| format!("{e} in {output}"))
    }

    /// Repeats `found` until it returns something.
    pub(super) fn wait<T>(&self, what: &str, mut found: impl FnMut() -> Option<T>) -> Result<T> {
        retry(PATIENCE, || found().ok_or(())).map_err(|()| {
            let directory = self.launcher.directory().display();
            format!("waited {PATIENCE:?} for {what}; the logs are in {directory}")
        })
    }

    /// An attribute that DISPLAY shows, of the first object that it finds.
    pub(super) fn attribute(&self, context: &str, display: &str, keyword: &str) -> Option<String> {
        let line = format!(r#"--context {context} mqsc -e "{display}""#);
        let output = self.launcher.run(&line).ok()?;
        let (_, value) = output.split_once(&format!(" {keyword}("))?;
        Some(value.split(')').next()?.trim().to_owned())
    }

    /// `CURDEPTH` of a queue.
    pub(super) fn depth(&self, context: &str, queue: &str) -> Option<usize> {
        let display = format!("DISPLAY QSTATUS('{queue}') CURDEPTH");
        self.attribute(context, &display, "CURDEPTH")?.parse().ok()
    }

    fn take_processes(&mut self) -> Vec<Process> {
        self.cluster
            .nodes
            .iter_mut()
            .filter_map(Node::take_process)
            .collect()
    }

    /// Leaves the nodes running and says how to talk to them.
    pub(super) fn keep(mut self) {
        let processes = self.take_processes().leak();
        let pids = Vec::from_iter(processes.iter().map(|it| it.id().to_string()));
        println!("\nThe cluster is still running. Try:\n");
        println!("  export XDG_CONFIG_HOME={}", self.quoted_path("config"));
        println!("  alias ferrymq={}", self.launcher.binary().display());
        println!("  ferrymq --context app1 put ORDERS 'hello'");
        println!("  ferrymq --context app1 get ORDERS");
        println!("  ferrymq --context admin1 mqsc");
        println!("\nTo stop it:  kill {}", pids.join(" "));
    }

    /// Stops the nodes. The files stay if something failed.
    pub(super) fn stop(mut self, failed: bool) -> Result<()> {
        Process::stop(&mut self.take_processes(), PATIENCE)?;
        if failed {
            println!("\nThe logs are in {}", self.launcher.directory().display());
            return Ok(());
        }
        fs::remove_dir_all(self.launcher.directory()).map_err(|e| e.to_string())
    }
}

/// Lines `PREFIX 00001` and on.
pub(super) fn numbered(prefix: &str, count: usize) -> Vec<String> {
    (1..=count).map(|n| format!("{prefix} {n:05}")).collect()
}

/// Writes lines to a command that [`Demo::spawn`] has started.
pub(super) fn send(input: &mut ChildStdin, lines: &[String]) -> Result<()> {
    writeln!(input, "{}", lines.join("\n")).map_err(|e| format!("write to the client: {e}"))
}

/// Fails unless the client has exited successfully, with all its puts acknowledged.
pub(super) fn check_puts(mut client: Process, acknowledged: usize, sent: usize) -> Result<()> {
    let status = client.wait()?;
    if status.success() && acknowledged == sent {
        return Ok(());
    }
    Err(format!(
        "{acknowledged} of {sent} puts were acknowledged ({status})"
    ))
}

/// Fails unless `messages` have the bodies `expected`, in that order.
pub(super) fn check_bodies(messages: &[Value], expected: &[String]) -> Result<()> {
    let mut pairs = messages.iter().map(|it| &it["body"]).zip(expected);
    if let Some((got, expected)) = pairs.find(|(got, expected)| got != expected) {
        return Err(format!("got {got}, expected {expected:?}"));
    }
    let (got, put) = (messages.len(), expected.len());
    if got != put {
        return Err(format!("{got} messages arrived, but {put} were put"));
    }
    Ok(())
}
