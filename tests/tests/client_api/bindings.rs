//! The Unix socket for applications on the node's machine.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Output;

use ferrymq_proto::v1::{self, messaging_client::MessagingClient};
use ferrymq_tests::cluster::{Nodes, binary};
use ferrymq_tests::command_line::{Dev, Home, assert_has, check};
use ferrymq_tests::traffic::put_to;
use nix::unistd::{Uid, User};

use crate::client_api::support::*;

/// A node with a socket in `directory`, and its URL.
async fn node_with_socket(directory: &Path) -> (Nodes, String) {
    let mut nodes = Nodes::prepare(1, false).await;
    let socket = directory.join("mq.sock");
    nodes.configure(1, "listen", &format!("bindings = {socket:?}"));
    start(&mut nodes).await;
    for command in ["DEFINE QLOCAL(A)", "DEFINE QLOCAL(B)"] {
        nodes.define(1, command).await;
    }
    (nodes, format!("unix:{}", socket.display()))
}

#[tokio::test]
async fn the_socket_knows_its_user_is_replaced_after_a_crash_and_removed_at_a_stop() {
    let directory = tempfile::tempdir().unwrap();
    let (mut nodes, url) = node_with_socket(directory.path()).await;
    nodes.kill(1);
    start(&mut nodes).await;
    let mut stub = MessagingClient::connect(url).await.unwrap();
    let hello = stub
        .handshake(v1::HandshakeRequest::default())
        .await
        .unwrap()
        .into_inner();
    let uid = Uid::effective();
    assert_eq!(
        hello.user,
        User::from_uid(uid)
            .unwrap()
            .map_or(uid.to_string(), |user| user.name)
    );
    stub.put(put_to("A", "x")).await.unwrap();
    drop(stub);
    assert_eq!(nodes.depth(1, "A").await, 1);
    let socket = directory.path().join("mq.sock");
    assert_eq!(
        fs::metadata(&socket).unwrap().permissions().mode() & 0o777,
        0o660
    );
    tokio::task::spawn_blocking(move || nodes.terminate(1))
        .await
        .unwrap();
    assert!(!socket.exists());
}

#[tokio::test]
async fn regression_administration_over_the_socket_names_the_listener_to_use() {
    let directory = tempfile::tempdir().unwrap();
    let (_nodes, url) = node_with_socket(directory.path()).await;
    let home = Home::new();
    for (arguments, status) in [
        (&["mqsc", "QM1", "-e", "DISPLAY QMGR"][..], 20),
        (&["status"], 1),
        (&["auth", "whoami"], 1),
        (&["cluster", "members"], 1),
        (&["config", "export"], 1),
        (&["dlq", "list"], 1),
        (&["dump", "--all"], 1),
        (&["log", "audit"], 1),
        (&["replica", "status"], 1),
    ] {
        let error = check(&home.run(&[arguments, &["--url", &url]].concat()), status).1;
        for part in ["(2298)", "serves messaging only", "listen.mq"] {
            assert!(error.contains(part), "{arguments:?}: {error}");
        }
    }
}

/// Returns a function that runs the command line as a user who has no account, and keeps our group.
fn as_another_user(directory: &Path) -> impl Fn(&[&str], &str) -> Output {
    fs::set_permissions(directory, Permissions::from_mode(0o755)).unwrap();
    let program = directory.join("ferrymq");
    fs::hard_link(binary(), &program)
        .or_else(|_| fs::copy(binary(), &program).map(drop))
        .unwrap();
    // A shared RocksDB may be in a folder that the other user cannot read.
    let libraries = ferrymq_tests::amqp::run(std::process::Command::new("ldd").arg(&program));
    for (name, found) in libraries.lines().filter_map(|line| line.split_once(" => ")) {
        let (library, _) = found.rsplit_once(" (").unwrap();
        fs::copy(library, directory.join(name.trim())).unwrap();
    }
    move |arguments, url| {
        let mut command = std::process::Command::new(&program);
        command
            .uid(54_321)
            .env_clear()
            .env("LD_LIBRARY_PATH", directory)
            .env("HOME", directory)
            .current_dir(directory);
        command
            .args(arguments)
            .args(["--url", url])
            .output()
            .unwrap()
    }
}

#[test]
fn regression_without_tls_only_the_nodes_own_user_is_an_administrator() {
    if !Uid::effective().is_root() {
        return ferrymq_tests::skip::skipped("only root can start a client as another user");
    }
    let (home, directory) = (Home::new(), tempfile::tempdir().unwrap());
    let (dev, run) = (Dev::start(&home), as_another_user(directory.path()));
    let define = ["mqsc", "-e", "DEFINE QLOCAL(MINE)"];
    let (_, refusal) = check(&run(&define, &dev.url), 20);
    assert_has(&refusal, "only the node's own operating-system user");
    dev.check(&define, 0);
    check(&run(&["put", "MINE", "x"], &dev.url), 0);
}

#[tokio::test]
async fn another_user_may_do_only_what_authority_records_allow() {
    if !Uid::effective().is_root() {
        return ferrymq_tests::skip::skipped("only root can start a client as another user");
    }
    let directory = tempfile::tempdir().unwrap();
    let (nodes, url) = node_with_socket(directory.path()).await;
    nodes.expect_logged(&["AMQ8077W"]);
    let other = as_another_user(directory.path());
    let run = |arguments: &[&str]| other(arguments, &url);
    let refused = |arguments: &[&str]| {
        let output = run(arguments);
        assert!(
            String::from_utf8_lossy(&output.stderr).contains("2035"),
            "{output:?}"
        );
    };
    nodes
        .define(
            1,
            "SET AUTHREC PROFILE(A) OBJTYPE(QUEUE) PRINCIPAL('54321') AUTHADD(PUT)",
        )
        .await;
    refused(&["put", "A", "x"]);
    nodes
        .define(
            1,
            "SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('54321') AUTHADD(CONNECT)",
        )
        .await;
    check(&run(&["put", "A", "x"]), 0);
    refused(&["put", "B", "x"]);
    refused(&["get", "A"]);
    assert!(!run(&["dump", "--all"]).status.success());
    assert_eq!(
        [nodes.depth(1, "A").await, nodes.depth(1, "B").await],
        [1, 0]
    );
}
