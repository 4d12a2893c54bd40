//! Three nodes as processes, as `ferrymq init` configures them.

use std::collections::BTreeMap;
use std::fs;
use std::io::BufReader;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Stdio};
use std::time::Duration;

use ferrymq_launcher::{Launcher, Process, quote, retry, run};
use serde_json::Value;

/// How long a state may take to come, on a slow machine.
const PATIENCE: Duration = Duration::from_secs(60);

/// The nodes and how to talk to them.
#[derive(Debug)]
pub(crate) struct Cluster {
    launcher: Launcher,
    /// The running nodes by their numbers.
    nodes: BTreeMap<usize, Process>,
}

/// A launcher in a new directory for the demo's files.
pub(super) fn launcher(binary: &Path) -> Result<Launcher, String> {
    let directory = std::env::temp_dir().join(format!("ferrymq-demo-{}", std::process::id()));
    Launcher::new(binary, &directory)
}

impl Cluster {
    fn new(binary: &Path) -> Result<Self, String> {
        let (launcher, nodes) = (launcher(binary)?, BTreeMap::new());
        println!("The demo's files are in {}", launcher.directory().display());
        Ok(Self { launcher, nodes })
    }

    /// Makes certificates and configuration in a new directory, starts the nodes and waits until they are a cluster.
    pub(crate) fn start(binary: &Path) -> Result<Self, String> {
        Self::start_three(binary, &[], "*ANY")
    }

    /// As [`Self::start`], with a uniform cluster of replicated queue managers.
    pub(crate) fn start_uniform(binary: &Path) -> Result<Self, String> {
        Self::start_three(binary, &["--replicas", "3", "--uniform"], "*UNIFORM")
    }

    fn start_three(binary: &Path, options: &[&str], group: &str) -> Result<Self, String> {
        let mut cluster = Self::new(binary)?;
        cluster.configuration(options, group)?;
        for number in 1..=3 {
            cluster.start_node(number)?;
        }
        cluster.wait("three nodes with a leader", || {
            let members = cluster
                .json(&["--context", "admin1", "cluster", "members"])
                .ok()?;
            let members = members.first()?;
            let up = members["members"].as_array()?.iter();
            let all = up
                .filter(|m| m["role"] != "unreachable" && has_queue_manager(m))
                .count()
                == 3;
            (all && members["quorum"] == true).then_some(())
        })?;
        // A queue manager is defined before it runs: each of them has to answer.
        for number in 1..=3 {
            cluster.wait_node(number)?;
        }
        cluster.show(&["--context", "admin1", "cluster", "members"])?;
        Ok(cluster)
    }

    /// Starts one node to try things out with, and waits until it answers.
    pub(crate) fn start_one(binary: &Path) -> Result<Self, String> {
        let mut cluster = Self::new(binary)?;
        let data = text(&cluster.path("data"));
        cluster.start_process(1, &["dev", "--dir", &data, "--port", "0"])?;
        cluster.wait("QM1 answers", || {
            let answer = cluster.run(&["mqsc", "-e", "PING QMGR"], None);
            answer.is_ok().then_some(())
        })?;
        Ok(cluster)
    }

    /// Runs `ferrymq init`, and adds a context for each way to connect. The context `any` asks for `group`.
    fn configuration(&self, options: &[&str], group: &str) -> Result<(), String> {
        let directory = text(self.launcher.directory());
        let init = [
            &["init", &directory, "--nodes", "3", "--port", "0"],
            options,
        ]
        .concat();
        println!("$ ferrymq {}", quote(&init));
        let written = self.json(&init)?.pop().unwrap_or_default();
        let add = |name: &str, user: &str, how: &[&str]| {
            let [ca, cert, key] = ["ca.crt", &format!("{user}.crt"), &format!("{user}.key")]
                .map(|file| text(&self.path("certs").join(file)));
            self.run(
                &[
                    &[
                        "context", "add", name, "--ca", &ca, "--cert", &cert, "--key", &key,
                    ],
                    how,
                ]
                .concat(),
                None,
            )
        };
        let ccdt = text(&self.path("ccdt.json"));
        for number in 1..=3 {
            let address = written["nodes"][number - 1]["address"].as_str();
            let url = format!("https://{}", address.ok_or("init printed no address")?);
            let name = format!("QM{number}");
            add(
                &format!("admin{number}"),
                "admin",
                &["--url", &url, "-m", &name, "--channel", "ADMIN.SVRCONN"],
            )?;
            add(
                &format!("app{number}"),
                "app",
                &["--ccdt", &ccdt, "-m", &name],
            )?;
        }
        add("any", "app", &["--ccdt", &ccdt, "-m", group]).map(drop)
    }

    /// Starts node `number` and goes on; it is up when it answers.
    pub(crate) fn start_node(&mut self, number: usize) -> Result<(), String> {
        let config = text(&self.path(&format!("node{number}/ferrymq.toml")));
        self.start_process(number, &["serve", "--config", &config])
    }

    fn start_process(&mut self, number: usize, arguments: &[&str]) -> Result<(), String> {
        println!("$ ferrymq {} &", quote(arguments));
        let mut command = self.launcher.command(arguments);
        let node = self
            .launcher
            .start(&format!("node{number}"), &mut command)?;
        self.nodes.insert(number, node);
        Ok(())
    }

    /// Kills node `number` with signal 9.
    pub(crate) fn kill_node(&mut self, number: usize) -> Result<(), String> {
        let mut node = self
            .nodes
            .remove(&number)
            .ok_or("that node is not running")?;
        println!("$ kill -9 {}    # node{number}", node.id());
        node.kill();
        Ok(())
    }

    /// Waits until the queue manager of node `number` answers.
    pub(crate) fn wait_node(&self, number: usize) -> Result<(), String> {
        let context = format!("admin{number}");
        self.wait(&format!("QM{number} answers"), || {
            let answer = self.run(&["--context", &context, "mqsc", "-e", "PING QMGR"], None);
            answer.is_ok().then_some(())
        })
    }

    /// Where node `number` logs.
    pub(crate) fn log_file(&self, number: usize) -> PathBuf {
        self.launcher.log(&format!("node{number}"))
    }

    /// A file of the demo.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.launcher.directory().join(name)
    }

    /// Starts a command that reads `input` and goes on beside the demo.
    pub(crate) fn spawn(&self, arguments: &[&str], input: &Path) -> Result<Child, String> {
        println!("$ ferrymq {} < {} &", quote(arguments), input.display());
        let input = fs::File::open(input).map_err(|e| e.to_string())?;
        self.launcher
            .command(arguments)
            .stdin(input)
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|e| e.to_string())
    }

    /// Starts a command whose input the demo writes and whose output it reads.
    pub(crate) fn spawn_piped(
        &self,
        arguments: &[&str],
    ) -> Result<(Process, ChildStdin, BufReader<ChildStdout>), String> {
        println!("$ ferrymq {} &", quote(arguments));
        Process::piped(&mut self.launcher.command(arguments))
    }

    /// As [`Self::spawn_piped`], quietly, with its remarks appended to `NAME.log`.
    pub(crate) fn spawn_logged(
        &self,
        name: &str,
        arguments: &[&str],
    ) -> Result<(Process, ChildStdin, BufReader<ChildStdout>), String> {
        let log = self.launcher.open_log(name)?;
        Process::piped(self.launcher.command(arguments).stderr(log))
    }

    /// Runs a command quietly; its output, or what went wrong.
    pub(crate) fn run(&self, arguments: &[&str], input: Option<&str>) -> Result<String, String> {
        run(
            &mut self.launcher.command(arguments),
            input.unwrap_or_default(),
        )
    }

    /// Runs a command and prints it with what came back.
    pub(crate) fn show(&self, arguments: &[&str]) -> Result<String, String> {
        println!("$ ferrymq {}", quote(arguments));
        let output = self.run(arguments, None);
        let printed = output.as_ref().map_or_else(Clone::clone, Clone::clone);
        for line in printed.lines().take(40) {
            println!("  {line}");
        }
        output
    }

    /// Shows MQSC commands that are sent through `context`.
    pub(crate) fn mqsc(&self, context: &str, commands: &[&str]) -> Result<String, String> {
        let mut arguments = vec!["--context", context, "mqsc"];
        arguments.extend(commands.iter().flat_map(|command| ["-e", command]));
        self.show(&arguments)
    }

    /// Runs a command with JSON output, a document per line or one in all.
    pub(crate) fn json(&self, arguments: &[&str]) -> Result<Vec<Value>, String> {
        let arguments = [&["-o", "ndjson"], arguments].concat();
        let output = self.run(&arguments, None)?;
        serde_json::Deserializer::from_str(&output)
            .into_iter()
            .collect::<Result<_, _>>()
            .map_err(|e| format!("{e} in {output}"))
    }

    /// Looks until `found` gives something.
    pub(crate) fn wait<T>(
        &self,
        what: &str,
        mut found: impl FnMut() -> Option<T>,
    ) -> Result<T, String> {
        retry(PATIENCE, || found().ok_or(())).map_err(|()| {
            let directory = self.launcher.directory().display();
            format!("waited {PATIENCE:?} for {what}; the logs are in {directory}")
        })
    }

    /// An attribute that DISPLAY shows, of the first object that it finds.
    pub(crate) fn attribute(&self, context: &str, display: &str, keyword: &str) -> Option<String> {
        let output = self.run(&["--context", context, "mqsc", "-e", display], None);
        // What is not found, and a node that does not answer, have no attributes.
        let output = output.unwrap_or_default();
        let start = output.find(&format!(" {keyword}("))?;
        let value = output.get(start..)?.split_once('(')?.1;
        Some(value.split(')').next()?.trim().to_owned())
    }

    /// `CURDEPTH` of a queue.
    pub(crate) fn depth(&self, context: &str, queue: &str) -> Option<usize> {
        let display = format!("DISPLAY QSTATUS('{queue}') CURDEPTH");
        self.attribute(context, &display, "CURDEPTH")?.parse().ok()
    }

    /// Leaves the nodes running and says how to talk to them.
    pub(crate) fn keep(&mut self) {
        let pids: Vec<String> = self.nodes.values().map(|n| n.id().to_string()).collect();
        std::mem::forget(std::mem::take(&mut self.nodes));
        println!("\nThe cluster is still running. Try:\n");
        println!("  export XDG_CONFIG_HOME={}", self.path("config").display());
        println!("  alias ferrymq={}", self.launcher.binary().display());
        println!("  ferrymq --context app1 put ORDERS.QM2 'hello'");
        println!("  ferrymq --context app2 get ORDERS");
        println!("  ferrymq --context admin1 mqsc");
        println!("\nTo stop it:  kill {}", pids.join(" "));
    }

    /// Ends the nodes in good order. The files stay if something failed.
    pub(crate) fn stop(&mut self, failed: bool) -> Result<(), String> {
        let mut nodes = Vec::from_iter(std::mem::take(&mut self.nodes).into_values());
        Process::stop(&mut nodes, PATIENCE)?;
        if failed {
            println!("\nThe logs are in {}", self.launcher.directory().display());
            return Ok(());
        }
        fs::remove_dir_all(self.launcher.directory()).map_err(|e| e.to_string())
    }
}

fn has_queue_manager(member: &Value) -> bool {
    member["qmgrs"]
        .as_array()
        .is_some_and(|names| !names.is_empty())
}

fn text(path: &Path) -> String {
    path.display().to_string()
}
