//! A node stays inside its memory limit, and can be drained when it has reached it.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;

use bytes::Bytes;
use ferrymq_client::{Client, ClientError, Session, wire};
use ferrymq_tests::cgroup::MemoryGroup;
use ferrymq_tests::cluster::{APPLICATION_CHANNEL, Nodes, private_address};
use ferrymq_tests::command_line::{assert_has, check, text};
use ferrymq_tests::skip::skipped;
use ferrymq_tests::traffic::{get_from, non_persistent, put_to};
use ferrymq_tests::wait::until;
use futures::future::join_all;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

const MIB: u32 = 1024 * 1024;

fn curl(arguments: &[&str]) -> String {
    let mut curl = Command::new("curl");
    curl.args(["-sk", "--noproxy", "*"]).args(arguments);
    text(&curl.output().unwrap().stdout)
}

fn metric(address: SocketAddr, name: &str) -> f64 {
    let scrape = curl(&[&format!("http://{address}/metrics?family=memory")]);
    let line = scrape
        .lines()
        .find(|line| line.starts_with(&format!("ferrymq_{name}{{")));
    let value = line.and_then(|line| line.rsplit_once(' ')?.1.parse().ok());
    value.unwrap_or_else(|| panic!("no {name} in {scrape}"))
}

fn data(length: u32) -> Bytes {
    let mut random = StdRng::seed_from_u64(length.into());
    (0..length).map(|_| random.random::<u8>()).collect()
}

async fn connect(nodes: &Nodes, number: usize, queue_manager: &str) -> Client {
    let client = nodes.client(number).await;
    client.with_queue_manager(queue_manager)
}

fn reason<T>(result: Result<T, ClientError>) -> Option<u32> {
    result.err().map(|error| error.reason().get())
}

/// Puts `at_once` messages in each round, and counts those that are acknowledged.
async fn flood(session: Session, put: wire::PutRequest, rounds: usize, at_once: usize) -> usize {
    let mut acknowledged = 0;
    for _ in 0..rounds {
        for result in join_all((0..at_once).map(|_| session.put(put.clone(), None))).await {
            match reason(result) {
                None => acknowledged += 1,
                // The memory, or the journal until its next checkpoint.
                Some(reason) => assert!([2071, 2192].contains(&reason), "{reason}"),
            }
        }
    }
    acknowledged
}

/// Empties a queue with many gets at once, and counts the messages.
async fn drain(session: &Session, queue: &str, expected: &Bytes) -> usize {
    let mut count = 0;
    loop {
        let mut answers = Vec::new();
        for _ in 0..128 {
            answers.push(session.send_get(get_from(queue), None).await.unwrap());
        }
        let before = count;
        for answer in answers {
            if let Some(message) = answer.wait().await.unwrap() {
                assert!(message.data == expected);
                count += 1;
            }
        }
        if count == before {
            return count;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_three_replicas_survives_a_flood_in_512_mib_and_is_drained() {
    let groups = ["1", "2", "3"].map(|name| MemoryGroup::create(name, u64::from(512 * MIB)));
    if let Some(error) = groups.iter().find_map(|group| group.as_ref().err()) {
        return skipped(format!("cannot create a memory control group: {error}"));
    }
    let (mut nodes, metrics) = (Nodes::prepare(3, true).await, private_address());
    nodes.configure(1, "listen", &format!("metrics = '{metrics}'"));
    for number in 1..=3 {
        // All three are active on node 1, and a busy machine causes no election.
        let replication = "[replication]\nnodes = ['n1', 'n2', 'n3']\nelection_timeout = '10s'";
        let storage = "segment = '8MiB'\njournal = '256MiB'";
        nodes.set_storage(number, &format!("{storage}\n{replication}"));
        let own = format!("[\"QM{number}\"]");
        nodes.reconfigure(number, &own, "['QM1', 'QM2', 'QM3']");
    }
    // The node with the load. More threads keep more memory.
    nodes.set_network_threads(1, 4);
    let enter = |number: usize| groups[number - 1].as_ref().unwrap().enter_command();
    nodes
        .start_each(|nodes, number| nodes.start_after(number, &enter(number)))
        .await;
    for number in 1..=3 {
        for command in [
            APPLICATION_CHANNEL,
            "DEFINE QLOCAL(SMALL) REPLACE",
            "DEFINE QLOCAL(LARGE) REPLACE",
        ] {
            let define = async || nodes.mqsc(1, number, command).await.is_ok();
            until(command, define).await;
        }
    }
    let in_sync = async || {
        nodes
            .run(1, &["replica", "status", "--wait"])
            .status
            .success()
    };
    until("the replicas are in sync", in_sync).await;

    let (small, large) = (data(MIB / 8), data(4 * MIB));
    let mut floods = Vec::new();
    for name in ["QM1", "QM2", "QM3"] {
        for (put, rounds, at_once) in [
            (non_persistent("SMALL", small.clone()), 2, 500),
            (non_persistent("LARGE", large.clone()), 20, 2),
            (put_to("LARGE", large.clone()), 12, 1),
            (put_to("LARGE", large.clone()), 12, 1),
        ] {
            let session = connect(&nodes, 1, name).await.session().await.unwrap();
            floods.push(flood(session, put, rounds, at_once));
        }
    }
    let acknowledged = join_all(floods).await;
    let refused = metric(metrics, "memory_refused_puts_total");
    eprintln!("acknowledged {acknowledged:?}, refused for memory {refused}");
    assert!((metric(metrics, "memory_limit_bytes") - f64::from(512 * MIB)).abs() < 1.0);

    for (name, puts) in ["QM1", "QM2", "QM3"]
        .into_iter()
        .zip(acknowledged.chunks(4))
    {
        let session = connect(&nodes, 1, name).await.session().await.unwrap();
        let large_puts: usize = puts[1..].iter().sum();
        assert!(puts[0] > 0 && large_puts > 0, "{name}");
        assert_eq!(drain(&session, "SMALL", &small).await, puts[0]);
        assert_eq!(drain(&session, "LARGE", &large).await, large_puts);
    }
    let client = connect(&nodes, 1, "QM1").await;
    let put = async || client.put(put_to("LARGE", large.clone())).await.is_ok();
    until("puts resume", put).await;
    assert!((1..=3).all(|number| nodes.runs(number)));
}

/// `QM2` has 256 MiB and cannot spill. `QM1` sends to its queue `IN`.
async fn start_small_node(metrics: SocketAddr, https: SocketAddr) -> Nodes {
    let mut nodes = Nodes::prepare(2, false).await;
    let listeners = format!("metrics = '{metrics}'\nhttps = '{https}'");
    nodes.configure(2, "listen", &listeners);
    // The flood covers the other runtime.
    nodes.set_network_threads(2, 1);
    let storage = "segment = '8MiB'\njournal = '64MiB'\nspill = '0'";
    nodes.set_storage(2, &format!("{storage}\n[limits]\nmemory = '256MiB'"));
    for number in [1, 2] {
        nodes.bring_up(number).await;
    }
    nodes.link(1, 2).await;
    for queue in ["FILL", "WORK"] {
        nodes.define(2, &format!("DEFINE QLOCAL({queue})")).await;
    }
    fs::write(nodes.data(2).with_file_name("password"), "a long password").unwrap();
    let add = "auth user add rest --role administrator --new-password-file password";
    check(&nodes.run_line(2, add), 0);
    nodes
}

#[tokio::test(flavor = "multi_thread")]
async fn at_its_limit_a_node_refuses_applications_and_holds_channels_back() {
    let (metrics, https) = (private_address(), private_address());
    let nodes = start_small_node(metrics, https).await;
    let client = connect(&nodes, 2, "QM2").await;
    let session = client.session().await.unwrap();
    let with_token = wire::PutRequest {
        unit_of_work_id: Bytes::from_static(b"0123456789abcdef"),
        ..put_to("WORK", "order")
    };
    let first = client.put(with_token.clone()).await.unwrap();
    let exported = check(&nodes.run(2, &["dlq", "export", "WORK"]), 0).0;
    fs::write(nodes.data(2).with_file_name("export"), exported).unwrap();

    let (body, mut filled) = (data(MIB), 0);
    while client
        .put(non_persistent("FILL", body.clone()))
        .await
        .is_ok()
    {
        filled += 1;
    }
    // Applications stop at 70% of the limit. The channel goes on to 77%, and then leaves the rest with its sender.
    let (sender, sent) = (connect(&nodes, 1, "QM1").await, 100);
    for _ in 0..sent {
        let put = non_persistent("OUT.2", body.clone());
        sender.put(put).await.unwrap();
    }
    let percent = || metric(metrics, "memory_used_bytes") / f64::from(256 * MIB) * 100.0;
    until("the channel fills the node", async || percent() > 75.0).await;

    let alter = "ALTER QLOCAL(FILL) ORDERKEY('k')";
    let refused = nodes.run(2, &["mqsc", "-e", alter]);
    assert!(text(&refused.stdout).contains("FMQ9770E"), "{refused:?}");

    // A repeated put, administration, and an application that forwards its messages still work.
    let repeated = client.put(with_token).await.unwrap();
    assert_eq!(repeated.message_id, first.message_id);
    nodes.define(2, "DEFINE QLOCAL(DONE)").await;
    let unit = session.begin(None).await.unwrap();
    let order = session.get(get_from("WORK"), Some(unit)).await.unwrap();
    let reply = put_to("DONE", order.unwrap().data);
    session.put(reply, Some(unit)).await.unwrap();
    session.commit(unit).await.unwrap();

    assert_eq!(reason(client.put(put_to("WORK", "x")).await), Some(2071));
    assert_eq!(
        reason(session.put(put_to("WORK", "x"), None).await),
        Some(2071)
    );
    let publication = wire::PutRequest {
        topic_string: "prices".to_owned(),
        ..put_to("", "x")
    };
    assert_eq!(reason(client.put(publication).await), Some(2071));
    let url = format!("https://{https}/api/v1/queues/WORK/messages");
    let rest = curl(&["-u", "rest:a long password", "-d", r#"{"body":"x"}"#, &url]);
    assert!(rest.contains(r#""mqrc":2071"#), "{rest}");
    let import = nodes.run(2, &["dlq", "import", "export", "--to", "DLQ"]);
    let said = text(&import.stdout) + &text(&import.stderr);
    assert!(said.contains("2071"), "{said}");
    assert!(metric(metrics, "memory_refused_puts_total") >= 5.0);
    let ready = curl(&["-f", &format!("http://{metrics}/readyz")]);
    assert_has(&ready, r#""memory","ok":true,"degraded":true"#);
    assert_ne!(nodes.depth(1, "QM2").await, 0);

    assert_eq!(drain(&session, "FILL", &body).await, filled);
    let mut arrived = 0;
    until("the channel delivers every message", async || {
        arrived += drain(&session, "IN", &body).await;
        arrived == sent
    })
    .await;
    assert_eq!(drain(&session, "DLQ", &body).await, 0);
    nodes.wait_logged(2, "FMQ9522I").await;
    client.put(put_to("WORK", body)).await.unwrap();
}
