//! A cluster that is too large for every two nodes to be connected.

use std::collections::BTreeMap;
use std::fs;
use std::net::{SocketAddr, SocketAddrV4};
use std::process::Command;

use ferrymq_tests::cluster::{Nodes, private_address};
use ferrymq_tests::command_line::check;
use ferrymq_tests::wait::eventually;
use ferrymq_tests::warnings::NODE_STOPS;
use nix::sys::signal::Signal;

const COUNT: usize = 11;
/// Four gossip neighbours call a node, and the leader of the definitions: once for entries and once for heartbeats.
const CALLERS_MAX: usize = 6;
const PASSWORD: &str = "a password for the console";

fn curl(nodes: &Nodes, url: &str, arguments: &[&str]) -> String {
    let output = Command::new("curl")
        .current_dir(nodes.log(1).with_file_name(""))
        .args(["-sS", "--noproxy", "*", "--max-time", "60"])
        .args(["--cacert", "ca.crt", "-b", "cookies", "-c", "cookies"])
        .args(arguments)
        .arg(url)
        .output()
        .expect("run curl");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// The number of open connections to the peer listener of each node, according to the kernel.
fn callers(nodes: &Nodes) -> BTreeMap<usize, usize> {
    let sockets = fs::read_to_string("/proc/net/tcp").expect("the table of sockets");
    let count = |number: usize| {
        let config = fs::read_to_string(nodes.log(number).with_extension("toml")).unwrap();
        let peer = config.lines().find_map(|it| it.strip_prefix("peer = "));
        let peer: SocketAddrV4 = peer.unwrap().trim_matches('"').parse().unwrap();
        let ip = u32::from_ne_bytes(peer.ip().octets());
        let local = format!("{ip:08X}:{:04X}", peer.port());
        let is_established = |row: &&str| {
            let columns: Vec<&str> = row.split_whitespace().collect();
            columns[1] == local && columns[3] == "01"
        };
        (number, sockets.lines().filter(is_established).count())
    };
    nodes.numbers().map(count).collect()
}

/// Waits until the node with this metrics listener takes exactly the members `down` to be down.
async fn wait_down(nodes: &Nodes, metrics: SocketAddr, down: &[usize]) {
    eventually(async || {
        let url = format!("http://{metrics}/metrics?family=cluster_member_up");
        let text = curl(nodes, &url, &[]);
        let is_right = |number| {
            let is_up = u8::from(!down.contains(&number));
            text.contains(&format!("member=\"n{number}\"}} {is_up}"))
        };
        nodes.numbers().all(is_right).then_some(()).ok_or(text)
    })
    .await;
}

/// Waits until the last node, which has no replica of `QM1`, shows these rows for it.
async fn wait_replicas(nodes: &Nodes, rows: [&str; 3]) {
    eventually(async || {
        let output = nodes.run(COUNT, &["replica", "status"]);
        let text = String::from_utf8_lossy(&output.stdout).replace('\t', " ");
        let is_right = rows.iter().all(|row| text.contains(row));
        is_right.then_some(()).ok_or(text)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn nodes_with_few_connections_know_the_state_of_all_nodes_and_replicas() {
    let mut nodes = Nodes::prepare(COUNT, true).await;
    let (console, metrics) = (private_address(), SocketAddr::from(([127, 0, 0, 1], 0)));
    let listeners = format!("https = '{console}'\nmetrics = '{metrics}'");
    nodes.configure(COUNT, "listen", &listeners);
    for number in nodes.numbers() {
        nodes.configure(number, "replication", "election_timeout = '10s'");
    }
    nodes.start_all().await;
    let line = nodes.wait_logged(COUNT, "metrics are on ").await;
    let metrics = line
        .lines()
        .find_map(|it| it.strip_prefix("metrics are on "));
    let metrics = metrics.unwrap().parse().unwrap();
    wait_down(&nodes, metrics, &[]).await;

    nodes.declare_fault(NODE_STOPS);
    nodes.define(1, "ALTER QMGR REPLICAS(n1,n2,n3)").await;
    let rows = [
        "n1 active yes yes",
        "n2 replica yes yes",
        "n3 replica yes yes",
    ];
    wait_replicas(&nodes, rows).await;
    check(
        &nodes.run(1, &["replica", "switch", "QM1", "--to", "n2"]),
        0,
    );
    let rows = [
        "n1 replica yes yes",
        "n2 active yes yes",
        "n3 replica yes yes",
    ];
    wait_replicas(&nodes, rows).await;

    // The calls of the start, and those of the idle console, leave no connection behind.
    eventually(async || {
        let callers = callers(&nodes);
        let mut without_replica = callers.range(4..).map(|(_, count)| count);
        let is_bounded = without_replica.all(|count| (1..=CALLERS_MAX).contains(count));
        is_bounded.then_some(()).ok_or(format!("{callers:?}"))
    })
    .await;

    fs::write(nodes.log(1).with_file_name("password"), PASSWORD).unwrap();
    let add = "auth user add alice --role read-only --new-password-file password";
    check(&nodes.run_line(COUNT, add), 0);
    nodes.define(7, "DEFINE QLOCAL(FAR.AWAY)").await;
    let password = format!("password={PASSWORD}");
    let form = ["-d", "user=alice", "--data-urlencode", &password];
    curl(&nodes, &format!("https://{console}/console/sign-in"), &form);
    eventually(async || {
        let page = curl(&nodes, &format!("https://{console}/console/queues"), &[]);
        page.contains("FAR.AWAY").then_some(()).ok_or(page)
    })
    .await;

    // Nodes 4 and 7 are no neighbours of the last one. A paused node closes no connection.
    nodes.kill(4);
    nodes.signal(7, Signal::SIGSTOP);
    wait_down(&nodes, metrics, &[4, 7]).await;
    nodes.start(4);
    nodes.signal(7, Signal::SIGCONT);
    wait_down(&nodes, metrics, &[]).await;
}
