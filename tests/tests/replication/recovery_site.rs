//! Six nodes in two sites: planned switches, the loss of a site, and its return.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::Stdio;

use ferrymq_tests::amqp::{Endpoint, Library, StockClient};
use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::{check, json};
use ferrymq_tests::wait::{block_until, require};
use ferrymq_tests::warnings::{MEMBERS_CHANGE, NODE_STOPS};

const MAIN: [usize; 3] = [1, 2, 3];
const RECOVERY: [usize; 3] = [4, 5, 6];

fn run(nodes: &Nodes, on: usize, line: &str) -> String {
    eprintln!("$ ferrymq {line}");
    check(&nodes.run_line(on, line), 0).0
}

fn refusal(nodes: &Nodes, on: usize, line: &str) -> String {
    let output = nodes.run_line(on, line);
    assert!(!output.status.success(), "{line}");
    String::from_utf8(output.stderr).unwrap()
}

/// Starts nodes, and waits until they are ready.
fn start(nodes: &mut Nodes, numbers: &[usize]) {
    let starts = |nodes: &Nodes, node| nodes.logged(node).matches("FMQ9043I").count();
    let before = Vec::from_iter(numbers.iter().map(|node| starts(nodes, *node)));
    numbers.iter().for_each(|node| nodes.start(*node));
    for (node, before) in numbers.iter().zip(before) {
        block_until(|| require(starts(nodes, *node) > before, "a node is not ready"));
    }
}

/// Waits until all six copies are in sync, and checks which site has the votes.
fn assert_active(nodes: &Nodes, site: &str) {
    let status = json(&run(nodes, 5, "replica status --wait --timeout 2m -ojson"));
    let replicas = status["qmgrs"][0]["replicas"].as_array().unwrap();
    assert_eq!(replicas.len(), 6);
    for replica in replicas {
        assert_eq!(
            replica["role"] != "recovery",
            replica["site"] == site,
            "{status}"
        );
    }
    let members = json(&run(nodes, 5, "cluster members -ojson"));
    for (member, replica) in members["members"].as_array().unwrap().iter().map(|member| {
        (
            member,
            replicas
                .iter()
                .find(|it| it["node"] == member["name"])
                .unwrap(),
        )
    }) {
        assert_eq!(member["voter"], replica["site"] == site, "{members}");
        assert_eq!(member["site"], replica["site"], "{members}");
    }
}

#[test]
fn a_java_application_follows_planned_and_forced_switches_of_sites() {
    let Some(jms) = StockClient::find(Library::Jms) else {
        return;
    };
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let options = ["--qmgrs=QM1", "--replicas=3", "--recovery-nodes=3"];
    let mut nodes = runtime.block_on(Nodes::init(&options)).with_elections();
    let of_recovery = ["FMQ9851W", "FMQ9852E", "FMQ9853W", "FMQ9856W", "FMQ9863W"];
    nodes.expect_logged(&[NODE_STOPS, MEMBERS_CHANGE, &of_recovery].concat());
    for node in nodes.numbers() {
        nodes.configure(
            node,
            "storage",
            "max_message = '1MiB'\nsegment = '2MiB'\njournal = '16MiB'",
        );
        nodes.configure(node, "replication", "election_timeout = '2s'");
    }
    start(&mut nodes, &[MAIN, RECOVERY].concat());
    assert_active(&nodes, "main");
    for queue in ["WORK", "LEDGER"] {
        runtime.block_on(nodes.define(1, &format!("DEFINE QLOCAL({queue}) MAXDEPTH(999999)")));
    }
    assert!(refusal(&nodes, 1, "site switch other").contains("main, recovery"));
    for config in ["apply node1/objects.mqsc", "export --portable"] {
        run(&nodes, 4, &format!("config {config} -m QM1"));
    }
    assert!(
        refusal(&nodes, 1, "qmgr move QM1 --to node1,node2,node4")
            .contains("2 replicas in one site")
    );

    let mut endpoint = Endpoint::of(&nodes, 1);
    endpoint.url = run(&nodes, 1, "ccdt export --jms -m QM1").trim().to_owned();
    // It exits when its input ends, also if this test fails.
    let mut java = jms.program(&endpoint, "Sites");
    let mut java = java
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = java.stdin.take().unwrap();
    let mut output = BufReader::new(java.stdout.take().unwrap()).lines();
    let mut tell = |step: &str| {
        writeln!(input, "{step}").unwrap();
        assert_eq!(output.next().transpose().unwrap().as_deref(), Some(step));
    };
    for site in ["recovery", "main"] {
        tell("advance");
        run(&nodes, 2, &format!("site switch {site}"));
        assert_active(&nodes, site);
    }
    tell("planned");

    nodes.terminate(4);
    assert!(refusal(&nodes, 1, "site switch recovery").contains("node4"));
    let recover = "cluster recover --site recovery --config node4/ferrymq.toml";
    assert!(
        refusal(&nodes, 1, &format!("{recover} --yes")).contains("no forced recovery is needed")
    );
    // The copy on node4 is now behind the others.
    tell("advance");
    MAIN.iter().for_each(|node| nodes.kill(*node));
    let preview = refusal(&nodes, 5, recover);
    for part in [
        "QM1 on node4: position",
        "QM1 on node6: position",
        "node1, node2, node3",
    ] {
        assert!(preview.contains(part), "{part}: {preview}");
    }
    run(&nodes, 5, &format!("{recover} --yes"));
    start(&mut nodes, &[4]);
    tell("forced");
    assert!(
        !nodes.logged(4).contains("FMQ9856W"),
        "a later copy continues"
    );

    // The old site returns, first without a way to the new one.
    RECOVERY.iter().for_each(|node| nodes.pause(*node));
    let activations =
        |nodes: &Nodes| MAIN.map(|node| nodes.logged(node).matches("FMQ9850I").count());
    let before = activations(&nodes);
    start(&mut nodes, &MAIN);
    block_until(|| require(nodes.logged(1).contains("FMQ9863W"), "node1 does not wait"));
    RECOVERY
        .iter()
        .for_each(|node| nodes.signal(*node, nix::sys::signal::Signal::SIGCONT));
    for node in MAIN {
        block_until(|| {
            require(
                nodes.logged(node).contains("FMQ9072E"),
                "it does not know of its exclusion",
            )
        });
        nodes.terminate(node);
    }
    assert_eq!(activations(&nodes), before);
    tell("advance");
    for node in MAIN {
        std::fs::remove_dir_all(nodes.data(node)).unwrap();
        run(
            &nodes,
            5,
            &format!("cluster token --replace node{node} --out token{node}"),
        );
        let join =
            format!("cluster join --config node{node}/ferrymq.toml --token-file token{node}");
        nodes.reconfigure(node, "site = \"main\"", "site = \"third\"");
        assert!(refusal(&nodes, 5, &join).contains("set placement.site to main"));
        nodes.reconfigure(node, "site = \"third\"", "site = \"main\"");
        run(&nodes, 5, &join);
        start(&mut nodes, &[node]);
    }
    assert_active(&nodes, "recovery");
    run(&nodes, 5, "site switch main");
    assert_active(&nodes, "main");
    tell("planned");
    drop(input);
    assert!(java.wait().unwrap().success());
}
