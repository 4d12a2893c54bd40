//! What operators do with dead letters, through the command line of a real node.

mod amqp;
mod channels;
mod definitions;
mod exact_undo;
mod export;
mod log;
mod messages;
mod previews;
mod queue_names;
mod rules_tables;
mod undo;

use ferrymq_tests::command_line::{Home, Served, check, http_get, json};
use ferrymq_tests::wait::{block_until, require};
use serde_json::Value;

/// A node with a persistent queue `Q`, whose messages go to `DLQ.Q` after one failure, and `DEADQ(DEAD)`.
struct Node {
    served: Served,
    home: Home,
}

impl Node {
    fn start() -> Self {
        Self::with_storage("")
    }

    fn with_storage(lines: &str) -> Self {
        let home = Home::new();
        let config = format!(
            "[node]\nname = \"n1\"\ndata_dir = \"data\"\nqmgrs = [\"QM1\"]\n\
             [listen]\nmq = \"127.0.0.1:0\"\nmetrics = \"127.0.0.1:0\"\n\
             [log]\nlevel = \"error\"\n[storage]\nsegment = \"8MiB\"\njournal = \"64MiB\"\n{lines}"
        );
        let node = Self {
            served: Served::start(&home, &home.file("node.toml", config)),
            home,
        };
        node.mqsc("DEFINE QLOCAL(DEAD)\nALTER QMGR DEADQ(DEAD)\nDEFINE QLOCAL(Q) DEFPSIST(YES)");
        node.mqsc("DEFINE REDELIVERY('>') MAXFAIL(1) DLQMODE(INDIVIDUAL)");
        node
    }

    /// Kills the node and starts it again.
    fn restart(self) -> Self {
        let Self { served, home } = self;
        drop(served);
        let path = home.directory.path().join("node.toml");
        Self {
            served: Served::start(&home, path.to_str().expect("UTF-8")),
            home,
        }
    }

    /// The metrics, without quotes.
    fn metrics(&self) -> String {
        http_get(&self.served.metrics, "/metrics")
            .1
            .replace('"', "")
    }

    fn arguments<'a>(&'a self, command: &'a str) -> Vec<&'a str> {
        command
            .split(' ')
            .chain(["--url", &self.served.url])
            .collect()
    }

    /// Stdout and stderr of a command that must exit with `code`.
    #[track_caller]
    fn exits(&self, command: &str, code: i32) -> (String, String) {
        check(&self.home.run(&self.arguments(command)), code)
    }

    #[track_caller]
    fn pipe(&self, command: &str, input: impl AsRef<[u8]>, code: i32) -> (String, String) {
        check(
            &self
                .home
                .run_with_input(&self.arguments(command), input.as_ref()),
            code,
        )
    }

    #[track_caller]
    fn run(&self, command: &str) -> String {
        self.exits(command, 0).0
    }

    #[track_caller]
    fn mqsc(&self, script: &str) -> String {
        self.pipe("mqsc", script, 0).0
    }

    #[track_caller]
    fn records(&self, command: &str) -> Vec<Value> {
        self.run(&format!("{command} -o ndjson"))
            .lines()
            .map(json)
            .collect()
    }

    /// Runs a purge, retry or move, and returns its operation id.
    #[track_caller]
    fn operation(&self, command: &str) -> String {
        self.records(command)[0]["operation"]
            .as_str()
            .expect("an operation id")
            .to_owned()
    }

    /// Puts a message, fails its delivery once, and returns its id.
    fn fail(&self, queue: &str, body: &str) -> String {
        let id = self.run(&format!("put {queue} {body}")).trim().to_owned();
        self.run(&format!("get {queue} --rollback --cause row-locked"));
        id
    }

    fn fail_many(&self, count: u32) {
        self.run(&format!("put Q x --count {count}"));
        self.run(&format!("get Q --rollback --count {count}"));
        assert_eq!(self.depth("DLQ.Q"), count);
    }

    #[track_caller]
    fn wait_prints(&self, command: &str, part: &str) {
        block_until(|| require(self.run(command).contains(part), part));
    }

    #[track_caller]
    fn wait_depth(&self, queue: &str, depth: u32) {
        block_until(|| require(self.depth(queue) == depth, queue));
    }

    fn depth(&self, queue: &str) -> u32 {
        let shown = self.mqsc(&format!("DISPLAY QLOCAL('{queue}') CURDEPTH"));
        let value = shown
            .split_once("CURDEPTH(")
            .and_then(|(_, rest)| rest.split_once(')'));
        value.expect("a depth").0.parse().expect("a number")
    }
}
