//! Nodes that change their peer address, as docs/reference/nodes.md describes.

use std::fs;
use std::process::Command;

use ferrymq_tests::cluster::{Nodes, private_address};
use ferrymq_tests::command_line::{check, http_get, text};
use ferrymq_tests::wait::{eventually, require};
use ferrymq_tests::warnings::MEMBERS_CHANGE;
use nix::sys::signal::Signal;

use crate::replication::support::Group;

/// Gives a node a new `listen.peer`, also in the shared `cluster.peers` if it is listed there.
fn change_address(nodes: &Nodes, number: usize) -> String {
    let read = |name: &str| fs::read_to_string(nodes.path(name)).expect("read");
    let config = read(&format!("n{number}.toml"));
    let old = config.lines().find_map(|line| line.strip_prefix("peer = "));
    let old = old.expect("a peer listener").trim_matches('"');
    let new = private_address().to_string();
    nodes.reconfigure(number, old, &new);
    fs::write(
        nodes.path("cluster.toml"),
        read("cluster.toml").replace(old, &new),
    )
    .expect("write");
    new
}

async fn wait_stored(nodes: &Nodes, on: usize, address: &str) {
    eventually(async || {
        let members = text(&nodes.run_line(on, "cluster members").stdout);
        require(members.contains(address), members)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_definitions_gossip_and_replicas_follow_a_new_peer_address() {
    let (nodes, metrics) = (Nodes::prepare(3, true).await, private_address());
    nodes.configure(1, "listen", &format!("metrics = '{metrics}'"));
    let mut group = Group::start_with(nodes, "10s", Nodes::start).await;
    // An election may take long on a busy machine.
    group.nodes.expect_logged(&["FMQ9518W"]);
    group.switch_to(1).await;
    group.terminate(3);
    group.put_all("Q", 0..2).await;
    // The other nodes keep running with the old list.
    let address = change_address(&group.nodes, 3);
    group.restart(3);
    wait_stored(&group.nodes, 3, &address).await;
    group.in_sync().await;
    eventually(async || {
        let (_, scrape) = http_get(metrics.to_string(), "/metrics?family=cluster_member_up");
        require(scrape.contains("member=\"n3\"} 1"), scrape)
    })
    .await;
    group.switch_to(3).await;
    group.mqsc_on(3, "DEFINE QLOCAL(R)").await;
    assert_eq!(group.numbers("Q").await, [0, 1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_all_nodes_change_their_peer_addresses_at_once() {
    let mut nodes = Nodes::started_for_elections(2).await;
    // An election may take long on a busy machine.
    nodes.expect_logged(&["FMQ9518W"]);
    let addresses = [1, 2].map(|number| {
        nodes.kill(number);
        change_address(&nodes, number)
    });
    nodes.start(1);
    nodes.bring_up(2).await;
    for address in addresses {
        wait_stored(&nodes, 2, &address).await;
    }
    nodes.define(2, "DEFINE QLOCAL(Q)").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_a_joined_node_is_told_how_to_change_its_peer_address() {
    let mut nodes = Nodes::started(1, true).await;
    nodes.expect_logged(MEMBERS_CHANGE);
    nodes.expect_logged(&["FMQ9518W", "FMQ9519W"]);
    nodes.add_machine();
    check(&nodes.run_line(1, "cluster token --out token"), 0);
    check(
        &nodes.run_line(
            1,
            "cluster join --learner --config n2.toml --token-file token",
        ),
        0,
    );
    nodes.bring_up(2).await;
    let address = change_address(&nodes, 2);
    nodes.kill(2);
    nodes.start(2);
    nodes
        .wait_logged(2, "in a [[cluster.peers]] entry with id = 2")
        .await;

    let list = fs::read_to_string(nodes.path("cluster.toml")).unwrap();
    let entry = format!("[[cluster.peers]]\nid = 2\nname = 'n2'\npeer = '{address}'\n");
    fs::write(nodes.path("cluster.toml"), list + &entry).unwrap();
    nodes.restart(2).await;
    wait_stored(&nodes, 2, &address).await;
    // A token must not bring back the address of the join.
    check(&nodes.run_line(2, "cluster token --out second"), 0);
    nodes.define(2, "DEFINE QLOCAL(Q)").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_peer_address_that_the_leader_does_not_reach_is_not_stored() {
    let mut nodes = Nodes::started_for_elections(2).await;
    nodes.expect_logged(&["FMQ9518W"]);
    let config = fs::read(nodes.path("n2.toml")).unwrap();
    let wrong = change_address(&nodes, 2);
    fs::write(nodes.path("n2.toml"), config).unwrap();
    nodes.restart(2).await;
    nodes
        .wait_logged(2, "the leader does not reach node 2")
        .await;
    let (members, _) = check(&nodes.run_line(1, "cluster members"), 0);
    assert!(!members.contains(&wrong), "{members}");
    nodes.define(2, "DEFINE QLOCAL(Q)").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_copy_of_a_running_node_does_not_get_its_place() {
    let mut nodes = Nodes::started(2, true).await;
    nodes.expect_logged(&["FMQ9511W", "FMQ9518W", "FMQ9519W"]);
    let copy = nodes.add_machine();
    nodes.pause(2);
    let copied = Command::new("cp")
        .arg("-a")
        .args([nodes.data(2), nodes.data(copy)])
        .output();
    check(&copied.unwrap(), 0);
    nodes.signal(2, Signal::SIGCONT);
    fs::copy(nodes.path("n2.toml"), nodes.path("n3.toml")).unwrap();
    nodes.reconfigure(copy, "data2", "data3");
    let [old, new] = [2, copy].map(|number| nodes.address(number).to_string());
    nodes.reconfigure(copy, &old, &new);
    let address = change_address(&nodes, copy);
    nodes.start(copy);
    nodes
        .wait_logged(copy, "another process still runs as node 2")
        .await;
    let (members, _) = check(&nodes.run_line(1, "cluster members"), 0);
    assert!(!members.contains(&address), "{members}");
}
