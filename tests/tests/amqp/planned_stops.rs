//! A planned stop is only a pause: every client and way to consume, through every kind of stop, on every kind of cluster.
//!
//! A *cell*, such as `STOCK.LISTENER`, is one connection with a consumer and a producer of the queue or topic of that name. All cells
//! are connected at once. After each stop they get a line of text, send it, and must report it as consumed, once: a program takes
//! its cells as arguments, reads the lines from its input, and prints `CELL TEXT`, or `CELL ERROR`.
//! From the line `stopping` until the next one, the `BUSY` cells keep sending and consuming.

mod cells;

use ferrymq_store::memory::Random;
use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::{check, json};
use ferrymq_tests::wait::{block_until, require};
use ferrymq_tests::warnings::{MEMBERS_CHANGE, NODE_STOPS};

use cells::{Cells, Programs};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Layout {
    Single,
    Replicas,
    Uniform,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stop {
    /// SIGTERM and a start, of each node that serves the clients.
    Restart,
    /// The same for all nodes, and then the confirmation.
    Upgrade,
    /// The drain of each member.
    Suspend,
    /// The drain of each node that serves the clients.
    Drain,
    /// A single copy first gets replicas.
    Switch,
    HandOver,
}

impl Layout {
    /// In an order in which one cluster can go through them all.
    const fn stops(self) -> &'static [Stop] {
        use Stop::{Drain, HandOver, Restart, Suspend, Switch, Upgrade};
        match self {
            Self::Single | Self::Replicas => &[Restart, Upgrade, Drain, Switch],
            Self::Uniform => &[Restart, Upgrade, Suspend, Drain, Switch, HandOver],
        }
    }

    /// The stops that `FERRYMQ_PLANNED_STOPS` selects. Every sample has the restart of a single copy, which is the most common.
    fn selected_stops(self, selection: &str) -> Vec<Stop> {
        let mut stops = self.stops().to_vec();
        if let Ok(seed) = selection.parse::<u64>() {
            let index = Random::new(seed + self as u64).below(stops.len() as u64);
            let drawn = stops[usize::try_from(index).unwrap()];
            stops.retain(|it| *it == drawn || (self, *it) == (Self::Single, Stop::Restart));
        } else if selection != "all" {
            let is_named = |name: String| selection.split(',').any(|it| name.contains(it));
            stops.retain(|it| is_named(format!("{self:?}/{it:?}")));
        }
        stops
    }
}

struct Site {
    cells: Cells,
    nodes: Nodes,
    /// The queue managers that the cells use.
    members: Vec<String>,
}

impl Site {
    async fn start(layout: Layout, stops: &[Stop], programs: &Programs) -> Self {
        let (options, target, members): (&[&str], _, &[&str]) = match layout {
            Layout::Single => (&["--replicas=1"], "QM1", &["QM1"]),
            Layout::Replicas => (&["--replicas=3"], "QM1", &["QM1"]),
            Layout::Uniform => (
                &["--replicas=1", "--uniform"],
                "*UNIFORM",
                &["QM1", "QM2", "QM3"],
            ),
        };
        let mut nodes = Nodes::init(options).await.with_elections();
        nodes.expect_logged(&[NODE_STOPS, MEMBERS_CHANGE].concat());
        nodes.numbers().for_each(|node| configure(&nodes, node));
        if layout == Layout::Single {
            widen_peer_names(&nodes);
        }
        nodes.start_each(Nodes::start).await;
        let mut site = Self {
            cells: Cells::new(),
            nodes,
            members: members.iter().map(ToString::to_string).collect(),
        };
        site.nodes.numbers().for_each(|it| site.wait_ready(it, 1));
        if layout == Layout::Replicas && stops.contains(&Stop::Drain) {
            let node = site.nodes.add_machine();
            configure(&site.nodes, node);
            site.nodes.listen_amqp(node);
            site.run("cluster join --unattended --config node4/ferrymq.toml");
            site.nodes.start(node);
            site.wait_ready(node, 1);
        }
        site.wait_healthy();
        let mut mqsc = site.nodes.command(1, &["mqsc", "QM1"]);
        for cell in cells::names() {
            mqsc.args(["-e", &format!("DEFINE QLOCAL({cell})")]);
        }
        check(&mqsc.output().unwrap(), 0);
        let url = site.run(&format!("ccdt export --jms -m {target}"));
        site.cells
            .connect(programs, &site.nodes, target, url.trim())
            .await;
        site.exchange("the start").await;
        site
    }

    fn run(&self, line: &str) -> String {
        eprintln!("$ ferrymq {line}");
        check(&self.nodes.run_line(1, line), 0).0
    }

    fn mqsc(&self, member: &str, command: &str) -> String {
        check(&self.nodes.run(1, &["mqsc", member, "-e", command]), 0).0
    }

    /// Waits until the answer to a command has none of these texts.
    fn wait_without(&self, member: &str, command: &str, texts: &[&str]) {
        block_until(|| {
            let output = self.nodes.run(1, &["mqsc", member, "-e", command]);
            let shown = format!("{output:?}");
            let is_answered = output.status.success() || shown.contains("not found");
            require(
                is_answered && !texts.iter().any(|it| shown.contains(it)),
                shown,
            )
        });
    }

    fn starts(&self, node: usize) -> usize {
        self.nodes.logged(node).matches("FMQ9043I").count()
    }

    fn wait_ready(&self, node: usize, starts: usize) {
        block_until(|| require(self.starts(node) >= starts, "a node is not ready"));
    }

    fn wait_healthy(&self) {
        block_until(|| {
            let output = self.nodes.run_line(1, "cluster health --skip-channels");
            require(output.status.success(), format!("{output:?}"))
        });
    }

    /// The node on which a queue manager is active, and the nodes of its standbys.
    fn placement(&self, member: &str) -> (String, Vec<String>) {
        block_until(|| {
            let list = json(&self.run("qmgr list -ojson"));
            let mut all = list["qmgrs"].as_array().unwrap().iter();
            let entry = all.find(|it| it["qmgr"] == member).unwrap();
            let active = entry["active"].as_str().ok_or_else(|| entry.to_string())?;
            let mut others: Vec<String> = serde_json::from_value(entry["nodes"].clone()).unwrap();
            others.retain(|it| it != active);
            Ok((active.to_owned(), others))
        })
    }

    /// Has each cell send and consume a message, and waits until its removal has reached the queue manager.
    async fn exchange(&mut self, after: &str) {
        self.cells.exchange(after).await;
        let held = [
            "RUST.",
            "PYTHON.",
            "LIBRARY.",
            "STOCK.",
            "PROTON.",
            "SYSTEM.MANAGED.",
        ];
        for member in &self.members {
            self.wait_without(member, "DISPLAY QLOCAL(*) WHERE(CURDEPTH GT 0)", &held);
        }
    }

    async fn restart(&mut self, node: usize) {
        self.cells.tell(cells::STOPPING).await;
        let starts = self.starts(node);
        self.nodes.terminate(node);
        self.nodes.start(node);
        self.wait_ready(node, starts + 1);
        self.wait_healthy();
        self.exchange(&format!("the restart of node{node}")).await;
    }

    async fn run_and_exchange(&mut self, line: &str) {
        self.cells.tell(cells::STOPPING).await;
        self.run(line);
        self.wait_healthy();
        self.exchange(line).await;
    }

    async fn stop(&mut self, stop: Stop) {
        if stop == Stop::Upgrade {
            for node in self.nodes.numbers() {
                self.restart(node).await;
            }
            return self.run_and_exchange("cluster upgrade --confirm").await;
        }
        if stop == Stop::HandOver {
            // A hand-over waits for the clients that name its member.
            self.cells.end_those_that_name_a_member().await;
            self.run("qmgr create QM4 --replicas 1");
        }
        for member in self.members.clone() {
            self.stop_member(stop, &member).await;
        }
    }

    async fn stop_member(&mut self, stop: Stop, member: &str) {
        let (active, standbys) = self.placement(member);
        match stop {
            Stop::Restart | Stop::Upgrade => {
                self.restart(active.trim_start_matches("node").parse().unwrap())
                    .await;
            }
            Stop::Suspend => {
                self.cells.tell(cells::STOPPING).await;
                self.mqsc(member, "SUSPEND QMGR CLUSTER(UNIFORM)");
                let movable = ["RUST.GET", "RUST.CONSUMER", "PYTHON.GET", "PYTHON.CONSUMER"];
                self.wait_without(member, "DISPLAY APSTATUS('*') TYPE(LOCAL)", &movable);
                self.exchange(&format!("the suspension of {member}")).await;
                self.mqsc(member, "RESUME QMGR CLUSTER(UNIFORM)");
            }
            Stop::Drain => {
                self.run_and_exchange(&format!("cluster drain {active}"))
                    .await;
                self.run(&format!("cluster drain {active} --cancel"));
            }
            Stop::Switch => {
                if standbys.is_empty() {
                    self.run_and_exchange(&format!("qmgr move {member} --replicas 3"))
                        .await;
                }
                self.run("replica status --wait");
                let to = self.placement(member).1.remove(0);
                self.run_and_exchange(&format!("replica switch {member} --to {to}"))
                    .await;
            }
            Stop::HandOver => {
                self.members.retain(|it| it != member && it != "QM4");
                self.members.push("QM4".to_owned());
                self.run_and_exchange(&format!("qmgr delete {member} --hand-over"))
                    .await;
            }
        }
    }
}

/// `init` ties a single copy to the certificate of its node, so that a drain would be refused.
fn widen_peer_names(nodes: &Nodes) {
    let scripts = nodes.numbers().map(|it| format!("node{it}/objects.mqsc"));
    for file in scripts.chain(["ccdt.json".to_owned()]) {
        let mut text = std::fs::read_to_string(nodes.path(&file)).unwrap();
        for node in nodes.numbers() {
            text = text.replace(&format!("CN=QM{node},OU=Nodes"), "OU=Nodes");
        }
        std::fs::write(nodes.path(&file), text).unwrap();
    }
}

fn configure(nodes: &Nodes, node: usize) {
    let storage = "max_message = '1MiB'\nsegment = '2MiB'\njournal = '16MiB'";
    nodes.configure(node, "storage", storage);
    // No step waits for a failover.
    nodes.configure(node, "replication", "election_timeout = '4s'");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_consumer_gets_the_next_message_once_after_a_planned_stop() {
    let Some(programs) = Programs::find() else {
        return;
    };
    let selection = std::env::var("FERRYMQ_PLANNED_STOPS").unwrap_or_else(|_| "11".to_owned());
    let plans = [Layout::Single, Layout::Replicas, Layout::Uniform]
        .map(|layout| (layout, layout.selected_stops(&selection)));
    let plans = Vec::from_iter(plans.into_iter().filter(|(_, stops)| !stops.is_empty()));
    assert!(!plans.is_empty(), "{selection} selects no stop");
    for (layout, stops) in plans {
        let mut site = Site::start(layout, &stops, &programs).await;
        for stop in stops {
            eprintln!("FERRYMQ_PLANNED_STOPS={layout:?}/{stop:?}");
            site.stop(stop).await;
        }
        // A duplicate would arrive ahead of this one.
        site.exchange("the last stop").await;
        site.cells.end().await;
    }
}
