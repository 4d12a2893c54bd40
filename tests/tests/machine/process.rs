//! Descriptors, the log, the clock, memory and a clean stop.

use std::fs;
use std::io::Write as _;
use std::net::TcpStream;
use std::process::Command;

use ferrymq_client::wire;
use ferrymq_tests::cluster::wall_clock;
use ferrymq_tests::traffic::{described, drain, get_from, get_within, put_to};
use ferrymq_tests::wait::until;
use tonic_health::pb::{
    HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient,
};

use crate::machine::support::{Node, body, http, put_all};

fn put_with(
    queue: &str,
    number: u32,
    change: impl FnOnce(&mut wire::MessageDescriptor),
) -> wire::PutRequest {
    described(put_to(queue, body(number, 2000)), change)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn idle_connections_leave_the_store_its_descriptors() {
    let mut node = Node::new();
    assert!(node.start_after("ulimit -Sn 64 && ulimit -Hn 256", node.log_file()));
    node.mqsc("DEFINE QLOCAL(Q)");
    let client = node.client().await;
    let connect = |_| {
        let mut stream = TcpStream::connect(&node.address).unwrap();
        // Those beyond the limit are closed.
        drop(stream.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0"));
        stream
    };
    let idle: Vec<TcpStream> = (0..300).map(connect).collect();
    node.wait_problem("connections", Some(503)).await;
    put_all(&client, "Q", 0..55, 100_000).await;
    assert_eq!(drain(&client, "Q").await, Vec::from_iter(0..55));
    assert!(!node.log().contains("FMQ9014E"), "the store ran short");
    drop(idle);
    node.wait_problem("connections", None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_store_without_descriptors_waits_for_them() {
    let node = Node::started();
    let limit = |soft: u32| {
        let arguments = [format!("--pid={}", node.pid()), format!("--nofile={soft}:")];
        assert!(
            Command::new("prlimit")
                .args(arguments)
                .status()
                .unwrap()
                .success()
        );
    };
    let client = node.client().await;
    put_all(&client, "Q", 0..1, 10).await;
    limit(3);
    // A checkpoint that finds no descriptor makes the queue manager refuse puts.
    let puts = async {
        for number in 1..50 {
            until("puts are accepted again", async || {
                match client.put(put_to("Q", body(number, 100_000))).await {
                    Ok(_) => true,
                    Err(error) if error.reason().get() == 2192 => false,
                    Err(error) => panic!("put {number}: {error}"),
                }
            })
            .await;
        }
    };
    let relief = async {
        until("it says so", async || node.log().contains("FMQ9014E")).await;
        limit(1024);
    };
    tokio::join!(puts, relief);
    assert_eq!(drain(&client, "Q").await, Vec::from_iter(0..50));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_blocked_or_closed_log_stops_nothing() {
    let mut node = Node::new();
    let (reader, writer) = std::io::pipe().unwrap();
    let mut clog = writer.try_clone().unwrap();
    std::thread::spawn(move || while clog.write_all(&[b'\n'; 4096]).is_ok() {});
    assert!(node.start_after("true", writer.into()));
    until("the log blocks", async || {
        node.mqsc("DEFINE QLOCAL(Q) REPLACE");
        node.problem("log") == Some(200)
    })
    .await;
    put_all(&node.client().await, "Q", 0..3, 10).await;
    drop(reader);
    node.mqsc("ALTER QLOCAL(Q) MAXDEPTH(9)");
    until("lines are counted", async || {
        let (_, text) = http(&node.monitoring, "/metrics?family=log_dropped");
        text.lines()
            .any(|line| line.starts_with("ferrymq_") && !line.ends_with(" 0.0"))
    })
    .await;
    node.stop();
}

async fn step_clock(node: &Node, seconds: i32) {
    let steps = || node.log().matches("FMQ9506W").count();
    let before = steps();
    fs::write(node.path("clock.new"), seconds.to_string()).expect("write");
    fs::rename(node.path("clock.new"), node.path("clock")).expect("rename");
    until("the clock steps", async || steps() > before).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn timestamps_follow_a_clock_step_and_nothing_expires_early() {
    let mut node = Node::new();
    fs::write(node.path("clock"), "-3600").unwrap();
    node.start();
    node.mqsc("DEFINE QLOCAL(Q)");
    node.mqsc("DEFINE QLOCAL(EMPTY)");
    let client = node.client().await;
    let put = |n| client.put(put_with("Q", n, |d| d.expiry = Some(18_000)));
    put(0).await.unwrap();
    put(1).await.unwrap();
    let waiting = client.get(get_within("EMPTY", 50_000));
    let (woken, ()) = tokio::join!(waiting, async {
        step_clock(&node, 0).await;
        put_all(&client, "EMPTY", 0..1, 10).await;
    });
    assert!(woken.unwrap().is_some(), "the step ended the wait");
    assert_eq!(node.problem("clock"), Some(200));
    let after_step = wall_clock().as_millis() - 1000;
    put(2).await.unwrap();
    for n in 0..3 {
        let got = node
            .client()
            .await
            .get(get_from("Q"))
            .await
            .unwrap()
            .expect("it has not expired");
        let descriptor = got.descriptor.unwrap();
        assert_eq!(got.data, body(n, 2000));
        assert!((12_000..=18_010).contains(&descriptor.expiry.unwrap()));
        assert_eq!(descriptor.put_time_ms >= after_step, n == 2);
        node.kill();
        node.start();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_step_back_prolongs_neither_waits_nor_lifetimes() {
    let node = Node::started();
    node.mqsc("DEFINE QLOCAL(EMPTY)");
    let client = node.client().await;
    client
        .put(put_with("Q", 0, |d| d.expiry = Some(15)))
        .await
        .unwrap();
    let waiting = client.get(get_within("EMPTY", 1600));
    let (ended, ()) = tokio::join!(waiting, step_clock(&node, -3600));
    assert!(ended.unwrap().is_none());
    assert!(drain(&client, "Q").await.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn u16_npmclass_high_keeps_messages_over_a_clean_stop_only() {
    for storage in ["non_persistent_memory = '8KiB'", "spill = '0B'"] {
        let mut node = Node::new();
        node.configure("[storage]", &format!("[storage]\n{storage}"));
        node.start();
        node.mqsc("DEFINE QLOCAL(HIGH) NPMCLASS(HIGH)");
        node.mqsc("DEFINE QLOCAL(NORMAL)");
        let client = node.client().await;
        for queue in ["HIGH", "NORMAL"] {
            for n in 0..10 {
                let persistence = if n == 5 {
                    wire::Persistence::Persistent
                } else {
                    wire::Persistence::NonPersistent
                };
                client
                    .put(put_with(queue, n, |d| d.set_persistence(persistence)))
                    .await
                    .unwrap();
            }
        }
        for _ in 0..2 {
            node.stop();
            node.start();
        }
        let client = node.client().await;
        assert_eq!(drain(&client, "NORMAL").await, [5]);
        assert_eq!(drain(&client, "HIGH").await, Vec::from_iter(0..10));
        node.kill();
        node.start();
        assert!(drain(&node.client().await, "HIGH").await.is_empty());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn memory_and_disk_space_return_after_a_drain() {
    let mut node = Node::new();
    node.configure(
        "segment = '1MiB'\njournal = '8MiB'",
        "segment = '8MiB'\njournal = '256MiB'",
    );
    node.start();
    node.mqsc("DEFINE QLOCAL(Q)");
    let mebibytes = || {
        let status = fs::read_to_string(format!("/proc/{}/status", node.pid())).unwrap();
        let mut words = status
            .split_whitespace()
            .skip_while(|word| *word != "RssAnon:");
        words.nth(1).unwrap().parse::<u64>().unwrap() / 1024
    };
    let (client, before) = (node.client().await, mebibytes());
    // A checkpoint may release memory before the last put.
    let mut peak = 0;
    for first in (0..1500).step_by(50) {
        put_all(&client, "Q", first..first + 50, 100_000).await;
        peak = peak.max(mebibytes());
    }
    assert!(peak > before + 100, "{before} MiB grew to {peak} MiB");
    until("a checkpoint", async || node.table_bytes() > 100_000_000).await;
    // All at once: no later allocation prompts the allocator to return the memory.
    node.mqsc("CLEAR QLOCAL(Q)");
    until("disk space returns", async || {
        node.table_bytes() < 2_000_000
    })
    .await;
    until("memory returns", async || mebibytes() < before + 80).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn every_health_name_reports_a_stop_and_ends_its_stream() {
    let mut node = Node::started();
    let endpoint = tonic::transport::Endpoint::new(format!("http://{}", node.address)).unwrap();
    let mut health = HealthClient::new(endpoint.connect().await.unwrap());
    let mut streams = Vec::new();
    for service in ["", "ferrymq.v1.Messaging", "qmgr/QM1"] {
        let request = HealthCheckRequest {
            service: service.to_owned(),
        };
        let mut stream = health.watch(request).await.unwrap().into_inner();
        assert_eq!(
            stream.message().await.unwrap().unwrap().status(),
            ServingStatus::Serving
        );
        streams.push(stream);
    }
    node.stop();
    for mut stream in streams {
        assert_eq!(
            stream.message().await.unwrap().unwrap().status(),
            ServingStatus::NotServing
        );
        assert!(stream.message().await.unwrap().is_none());
    }
}

#[test]
fn each_directory_that_gains_a_store_is_synced() {
    let node = Node::new();
    node.configure("'data'", "'new/data'");
    // The node starts, fails to print its address, and stops.
    let traced = Command::new("strace")
        .args([
            "-f",
            "--seccomp-bpf",
            "-y",
            "-e",
            "trace=fsync",
            "-o",
            "trace",
        ])
        .arg(ferrymq_tests::cluster::binary())
        .args(["serve", "--config", "node.toml"])
        .current_dir(node.path(""))
        .stdout(fs::File::options().write(true).open("/dev/full").unwrap())
        .output();
    if let Err(error) = traced {
        return ferrymq_tests::skip::skipped(format!("cannot run strace: {error}"));
    }
    let trace = fs::read_to_string(node.path("trace")).unwrap();
    for directory in [
        "",
        "new",
        "new/data",
        "new/data/qmgrs",
        "new/data/qmgrs/QM1",
    ] {
        let path = node.path(directory).canonicalize().unwrap();
        assert!(
            trace.contains(&format!("<{}>", path.display())),
            "{directory:?}"
        );
    }
}
