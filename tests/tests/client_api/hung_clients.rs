//! Applications that hang or freeze.

use ferrymq_proto::v1::{self, session_answer::Answer, session_call::Call};
use ferrymq_tests::cluster::{Nodes, binary};
use ferrymq_tests::traffic::{get_from, put_to};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::client_api::support::*;

#[tokio::test]
async fn a_standby_takes_over_from_an_exclusive_consumer_that_timed_out() {
    let mut nodes = Nodes::prepare(1, false).await;
    nodes.expect_logged(&["FMQ9033W"]);
    nodes.configure(1, "sessions", "unit_of_work_idle = \"6s\"");
    let mut stub = start(&mut nodes).await;
    for command in [SVRCONN, "DEFINE QLOCAL(A)"] {
        nodes.define(1, command).await;
    }
    for _ in 0..5 {
        stub.put(put_to("A", "x")).await.unwrap();
    }
    let exclusive = Call::Consume(v1::ConsumeCall {
        get: Some(get_from("A")),
        mode: v1::ConsumeMode::Settle.into(),
        input: v1::InputUse::Exclusive.into(),
        credit: 2,
        ..Default::default()
    });
    let mut hung = Session::open(&mut stub).await;
    hung.send(vec![exclusive.clone()]);
    hung.delivery().await;
    nodes.wait_logged(1, "FMQ9033W").await;

    let mut standby = Session::open(&mut stub).await;
    standby.send(vec![exclusive.clone()]);
    for _ in 0..5 {
        let delivery = standby.delivery().await.delivery;
        standby.settle(delivery, v1::Settlement::Commit).await;
    }
    assert_eq!(nodes.depth(1, "A").await, 0);
    assert!(matches!(hung.call(exclusive).await, Answer::Error(error) if error.reason == 2042));
}

#[tokio::test]
async fn the_log_names_an_application_that_is_dropped_for_silence_and_no_other() {
    let directory = tempfile::tempdir().unwrap();
    let mut nodes = Nodes::prepare(1, false).await;
    let socket = directory.path().join("mq.sock");
    nodes.configure(1, "listen", &format!("bindings = {socket:?}"));
    start(&mut nodes).await;
    nodes.define(1, "DEFINE QLOCAL(A)").await;
    let consumer = || {
        tokio::process::Command::new(binary())
            .args(["get", "A", "--wait", "10m", "--count", "9", "--url"])
            .arg(format!("unix:{}", socket.display()))
            .kill_on_drop(true)
            .spawn()
            .unwrap()
    };
    let (frozen, mut killed, _idle) = (consumer(), consumer(), consumer());
    nodes
        .wait_for(1, "DISPLAY QLOCAL(A) IPPROCS", "IPPROCS", "3")
        .await;
    let pid = i32::try_from(frozen.id().unwrap()).unwrap();
    kill(Pid::from_raw(pid), Signal::SIGSTOP).unwrap();
    nodes.wait_logged(1, "FMQ9422W").await;
    nodes
        .wait_for(1, "DISPLAY QLOCAL(A) IPPROCS", "IPPROCS", "2")
        .await;
    killed.kill().await.unwrap();
    nodes
        .wait_for(1, "DISPLAY QLOCAL(A) IPPROCS", "IPPROCS", "1")
        .await;
    let log = nodes.logged(1);
    let lines = Vec::from_iter(log.lines().filter(|line| line.contains("FMQ9422W")));
    assert!(
        matches!(lines[..], [line] if line.contains(r#""application":"ferrymq""#)),
        "{lines:?}"
    );
}
