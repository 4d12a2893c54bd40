//! Nodes join, are replaced, leave and die while an administrator defines queues.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ferrymq_client::{Client, ConnectOptions};
use ferrymq_operations::Operations as _;
use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::{check, json};
use ferrymq_tests::wait::{eventually, require, until};
use ferrymq_tests::warnings::MEMBERS_CHANGE;
use ferrymq_tls::authority::{Authority, CertificatePaths, Validity, parse_subject};
use ferrymq_types::Timestamp;
use tokio::task::JoinHandle;

/// What an administrator was told about queues that he defined, each once.
#[derive(Debug, Default)]
struct Told {
    /// Defined.
    done: Vec<u32>,
    /// Perhaps defined, or not at all: no majority, no answer, no connection.
    open: Vec<u32>,
}

/// Defines one queue after another on `QM1`, each with one command that may not take effect twice.
fn define_queues(options: ConnectOptions, end: Arc<AtomicBool>) -> JoinHandle<Told> {
    tokio::spawn(async move {
        let mut told = Told::default();
        let mut client = None;
        for number in 1.. {
            if end.load(Ordering::Relaxed) {
                break;
            }
            if client.is_none() {
                client = Client::connect(&options).await.ok();
            }
            let Some(connected) = &client else {
                tokio::time::sleep(Duration::from_millis(20)).await;
                continue;
            };
            let command = format!("DEFINE QLOCAL(D.{number}) DESCR('{number}')");
            match connected.admin().run_mqsc("QM1", &command).await {
                Ok(answer) if answer.completion_code == 0 => told.done.push(number),
                Ok(answer) => {
                    let report = answer.lines.join(" ");
                    // That it exists would mean that the command took effect, and then came a second time.
                    let is_open = report.contains("9001") || report.contains("9002");
                    assert!(is_open, "{command}: {report}");
                    told.open.push(number);
                }
                Err(_) => {
                    told.open.push(number);
                    client = None;
                }
            }
        }
        told
    })
}

/// Waits until each of these nodes has everything, votes, and nothing is wrong.
async fn healthy(nodes: &Nodes, on: usize, count: usize) {
    eventually(async || {
        let health = nodes.run(on, &["cluster", "health", "-o", "json"]);
        let voters = || json(&String::from_utf8_lossy(&health.stdout))["voters"] == count;
        require(health.status.success() && voters(), format!("{health:?}"))
    })
    .await;
}

/// Has a machine join with a token of node `at`.
fn join(nodes: &Nodes, machine: usize, at: usize, replace: Option<&str>) -> u64 {
    let file = format!("token{machine}-{at}");
    let mut token = vec!["cluster", "token", "--out", &file];
    token.extend(replace.iter().flat_map(|node| ["--replace", *node]));
    let (out, _) = check(&nodes.run(at, &token), 0);
    assert!(!out.contains("ferrymq-join"), "{out}");
    let config = format!("n{machine}.toml");
    let arguments = [
        "cluster",
        "join",
        "--config",
        &config,
        "--token-file",
        &file,
        "-o",
        "json",
    ];
    let (out, _) = check(&nodes.run(at, &arguments), 0);
    json(&out)["node_id"].as_u64().expect("a number")
}

fn leader(nodes: &Nodes, on: usize) -> Option<usize> {
    let members = nodes.run(on, &["cluster", "members", "-o", "json"]);
    let members = json(&String::from_utf8_lossy(&members.stdout));
    let members = members["members"].as_array()?.iter();
    let mut leaders = members.filter(|m| m["role"] == "leader");
    let name = leaders.next()?["name"].as_str()?.to_owned();
    name.strip_prefix('n')?.parse().ok()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn inv_r6_nodes_join_are_replaced_leave_and_die_and_no_definition_is_lost_or_made_twice() {
    let mut nodes = Nodes::prepare(3, true).await.with_elections();
    nodes.expect_logged(MEMBERS_CHANGE);
    nodes.start_all().await;
    let end = Arc::new(AtomicBool::new(false));
    let defining = define_queues(nodes.administrator(1), Arc::clone(&end));

    // A fourth joins, and QM4 with it.
    let fourth = nodes.add_machine();
    assert_eq!(join(&nodes, fourth, 2, None), 4);
    nodes.bring_up(fourth).await;
    healthy(&nodes, 1, 4).await;

    // The disk of the third is lost; the machine comes back under its name, and its queue manager too.
    nodes.kill(3);
    nodes.lose_disk(3);
    assert_eq!(join(&nodes, 3, 1, Some("n3")), 5);
    nodes.bring_up(3).await;
    healthy(&nodes, 1, 4).await;

    // The leader dies. It may be the node that is asked for the definitions.
    let leading = eventually(async || leader(&nodes, 1).ok_or("no leader".into())).await;
    nodes.kill(leading);
    let other = if leading == 1 { 2 } else { 1 };
    let has_changed = async || leader(&nodes, other).is_some_and(|l| l != leading);
    until("another node leads", has_changed).await;
    nodes.bring_up(leading).await;
    healthy(&nodes, 1, 4).await;

    // The fourth leaves, and the others go on.
    check(&nodes.run(1, &["cluster", "leave", "n4", "--yes"]), 0);
    nodes.terminate(fourth);
    healthy(&nodes, 1, 3).await;

    end.store(true, Ordering::Relaxed);
    let told = defining.await.expect("no definition was made twice");
    println!("{} defined, {} open", told.done.len(), told.open.len());
    assert!(told.done.len() > 20, "{told:?}");
    let report = nodes.define(1, "DISPLAY QLOCAL(D.*) DESCR").await;
    for number in &told.done {
        let queue = format!("QUEUE(D.{number})");
        assert!(
            report.contains(&queue),
            "{queue} was acknowledged and is lost"
        );
    }
    let shown = report.matches("QUEUE(D.").count();
    assert!(shown <= told.done.len() + told.open.len());
}

/// Runs `ferrymq cluster init` for a machine.
fn init(nodes: &Nodes, machine: usize, code: i32) -> (String, String) {
    let config = format!("n{machine}.toml");
    let arguments = ["cluster", "init", "--config", &config, "-o", "json"];
    check(&nodes.run(machine, &arguments), code)
}

/// A machine with a certificate of another authority, or one that trusts another, does not become a node of the cluster.
fn strangers_do_not_join(nodes: &Nodes, machine: usize, at: usize) {
    let data = nodes.data(machine);
    let directory = data.parent().expect("it is in the directory of the test");
    let validity = Validity::days(Timestamp::from_millis(1_700_000_000_000), 20_000);
    let name = parse_subject("CN=Elsewhere,O=FerryMQ").expect("a subject");
    let elsewhere = Authority::create(&name, validity).expect("an authority");
    let authority = CertificatePaths::in_directory(directory, "elsewhere");
    elsewhere.write(&authority).expect("written");
    let authority = Authority::load(&authority).expect("read");
    let issued = authority.issue_server(&name, &["127.0.0.1".to_owned()], validity);
    let issued = issued.expect("a certificate");
    let own = CertificatePaths::in_directory(directory, "stranger");
    issued.write(&own).expect("written");

    let config = directory.join(format!("n{machine}.toml"));
    let right = std::fs::read_to_string(&config).expect("read");
    let trusts_another = right.replace("ca = \"ca.crt\"", "ca = \"elsewhere.crt\"");
    let is_of_another = right.replace(&format!("QM{machine}.crt"), "stranger.crt");
    let is_of_another = is_of_another.replace(&format!("QM{machine}.key"), "stranger.key");
    for (wrong, why) in [
        (trusts_another, "has none of the authorities that cluster"),
        (is_of_another, "UnknownCA"),
    ] {
        std::fs::write(&config, wrong).expect("written");
        let file = "strangers.token";
        check(&nodes.run(at, &["cluster", "token", "--out", file]), 0);
        let config = format!("n{machine}.toml");
        let join = ["cluster", "join", "--config", &config, "--token-file", file];
        let output = nodes.run(at, &join);
        let told = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && told.contains(why), "{told}");
        std::fs::remove_file(directory.join(file)).expect("removed");
    }
    std::fs::write(&config, right).expect("written");
    let members = json(&check(&nodes.run(at, &["cluster", "members", "-o", "json"]), 0).0);
    assert_eq!(members["members"].as_array().map(Vec::len), Some(1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_machine_begins_a_cluster_and_another_joins_it() {
    let mut nodes = Nodes::prepare(0, false).await.with_elections();
    nodes.expect_logged(&["FMQ9420W"]);
    nodes.expect_logged(MEMBERS_CHANGE);
    let (first, second) = (nodes.add_machine(), nodes.add_machine());
    let (out, _) = init(&nodes, first, 0);
    assert_eq!(json(&out)["node_id"], 1);
    // It is a node already, and so is who joined.
    let (_, err) = init(&nodes, first, 2);
    assert!(err.contains("belongs to a node already"), "{err}");
    nodes.bring_up(first).await;
    strangers_do_not_join(&nodes, second, first);
    assert_eq!(join(&nodes, second, first, None), 2);
    nodes.bring_up(second).await;
    healthy(&nodes, first, 2).await;

    // Two administrators, each at a node of their own, change the same queue.
    let ann = nodes.admin_client(first).await;
    let bob = nodes.admin_client(second).await;
    let define = "DEFINE QLOCAL(Q) MAXDEPTH(1)";
    let defined = ann.admin().run_mqsc("QM1", define).await.unwrap();
    let shown = ann.admin().run_mqsc("QM1", "DISPLAY QLOCAL(Q)").await;
    let shown = shown.unwrap();
    assert!(shown.seen >= defined.seen && defined.seen > 0);
    let alter = "ALTER QLOCAL(Q) MAXDEPTH(2)";
    let altered = bob.admin().run_mqsc("QM1", alter).await;
    assert_eq!(altered.unwrap().reason, 0);
    let admin = ann.admin();
    let late = "ALTER QLOCAL(Q) MAXDEPTH(3)";
    let refused = admin.run_mqsc_having_seen("QM1", late, Some(shown.seen));
    let refused = refused.await.unwrap();
    assert_eq!(refused.reason, 9014, "{:?}", refused.lines);
    let by = "FMQ8051E: QUEUE(Q) was changed by CN=admin,O=FerryMQ on ";
    assert!(refused.lines[0].starts_with(by), "{:?}", refused.lines);
    // Told of it, she may.
    let repeated = admin.run_mqsc_having_seen("QM1", late, Some(refused.seen));
    assert_eq!(repeated.await.unwrap().reason, 0);

    // Of many who alter it at the same moment, those that are told that it is done have not undone each other.
    let all = (10..30).map(|depth| {
        let (client, node) = if depth % 2 == 0 { (&ann, 1) } else { (&bob, 2) };
        async move {
            let alter = format!("ALTER QLOCAL(Q) MAXDEPTH({depth}) DESCR('{node}')");
            let answer = client.admin().run_mqsc("QM1", &alter).await;
            answer.unwrap().reason
        }
    });
    let reasons = futures::future::join_all(all).await;
    assert!(reasons.contains(&0), "{reasons:?}");
    assert!(reasons.iter().all(|r| [0, 9014].contains(r)), "{reasons:?}");
}
