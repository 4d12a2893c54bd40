//! Backups of a uniform cluster, and its channels after a lost disk or a restore.

use ferrymq_tests::cluster::Nodes;
use ferrymq_tests::command_line::{assert_has, check, code, json, text};
use ferrymq_tests::small_disk::SmallDisk;
use ferrymq_tests::wait::{block_until, require};
use ferrymq_tests::warnings::{DISK_FULL, MEMBERS_CHANGE, NODE_STOPS};

/// More than one transmission queue takes, so that both other members get some.
const MESSAGES: u64 = 1600;

async fn prepare() -> Nodes {
    let nodes = Nodes::init(&["--uniform"]).await;
    nodes.expect_logged(&[NODE_STOPS, MEMBERS_CHANGE, &["FMQ9063W"]].concat());
    for node in nodes.numbers() {
        nodes.configure(
            node,
            "storage",
            "max_message = '1MiB'\nsegment = '2MiB'\njournal = '16MiB'",
        );
    }
    nodes
}

async fn start(nodes: &mut Nodes) {
    nodes.start_all().await;
    wait_for_health(nodes);
    for node in nodes.numbers() {
        block_until(|| {
            let shown = text(
                &nodes
                    .run(node, &["mqsc", "-e", "DISPLAY CLUSQMGR(*)"])
                    .stdout,
            );
            require(shown.matches("CHANNEL(UC.").count() == 3, &shown)
        });
    }
}

/// Runs a command line at node 1, and returns its output.
#[track_caller]
fn run(nodes: &Nodes, line: &str, status: i32) -> String {
    check(&nodes.run_line(1, line), status).0
}

fn wait_for_health(nodes: &Nodes) {
    block_until(|| {
        let output = nodes.run_line(1, "cluster health");
        require(code(&output) == 0, format!("{output:?}"))
    });
}

fn wait_for_problem(nodes: &Nodes, problem: &str) {
    block_until(|| {
        let output = nodes.run_line(1, "cluster health");
        require(
            code(&output) == 1 && text(&output.stdout).contains(problem),
            format!("{output:?}"),
        )
    });
}

#[tokio::test]
async fn inv_c1_a_cluster_backup_has_each_moving_message_once_and_its_channels_run() {
    let mut nodes = prepare().await;
    nodes.expect_logged(&["FMQ9852E"]);
    start(&mut nodes).await;
    nodes.define(1, "DEFINE QLOCAL(PING)").await;
    // QM2 stays a single copy, and QM3 is copied from a standby.
    for member in [1, 3] {
        nodes
            .define(member, "ALTER QMGR REPLICAS('node1','node2','node3')")
            .await;
    }
    run(&nodes, "replica status --wait", 0);
    run(&nodes, "replica switch QM3 --to node1", 0);
    for member in [1, 2] {
        let slow = format!("ALTER CHANNEL(UC.QM{member}) CHLTYPE(CLUSRCVR) BATCHSZ(4) BATCHWND(2)");
        nodes.define(member, &slow).await;
    }
    let bodies = Vec::from_iter((0..MESSAGES).map(|number| format!("{number:04}")));
    std::fs::write(nodes.path("bodies"), bodies.join("\n")).unwrap();
    run(&nodes, "put ORDERS @bodies --lines --persistent -m QM3", 0);
    nodes.define(3, "SUSPEND QMGR CLUSTER(UNIFORM)").await;
    nodes
        .wait_for(
            3,
            "DISPLAY CHSTATUS(UC.*) WHERE(CHLTYPE EQ CLUSSDR)",
            "STATUS",
            "RUNNING",
        )
        .await;
    assert_has(&run(&nodes, "backup create --cluster cut", 0), "in 3 parts");

    // The backup of one node is a cut only if the node has every member.
    assert_has(
        &run(&nodes, "backup create partial", 3),
        "this node has no copy of QM2",
    );
    assert_eq!(
        json(&run(&nodes, "backup verify partial -ojson", 3))["current"],
        false
    );
    check(&nodes.run_line(2, "backup create whole"), 0);
    assert_has(&run(&nodes, "backup verify whole", 0), "written by node2");
    assert_has(
        &check(&nodes.run_line(1, "backup create --cluster cut"), 1).1,
        "it exists",
    );
    nodes.kill(2);
    assert_has(
        &check(&nodes.run_line(1, "backup create --cluster none"), 1).1,
        "QM2 is down",
    );
    assert_has(
        &check(&nodes.run_line(1, "backup verify cut"), 0).0,
        "node node3 of cluster",
    );
    let listed = run(&nodes, "backup list .", 0);
    assert_eq!(
        listed.matches("written by node1, node2, node3").count(),
        3,
        "{listed}"
    );

    nodes.kill(1);
    nodes.kill(3);
    for node in nodes.numbers() {
        let data = nodes.data(node);
        std::fs::remove_dir_all(&data).unwrap();
        run(
            &nodes,
            &format!(
                "backup restore cut/node{node} {} --definitions",
                data.display()
            ),
            0,
        );
    }
    start(&mut nodes).await;
    for queue in [
        "ORDERS",
        "SYSTEM.CLUSTER.TRANSMIT.UC.QM1",
        "SYSTEM.CLUSTER.TRANSMIT.UC.QM2",
    ] {
        nodes.wait_depth(3, queue, 0).await;
    }
    assert_eq!(
        nodes.depth(1, "ORDERS").await + nodes.depth(2, "ORDERS").await,
        MESSAGES
    );
    let on =
        |member, line: &str| check(&nodes.run_line(member, &format!("{line} -m QM{member}")), 0).0;
    let browse = format!("browse ORDERS --lines --limit {MESSAGES}");
    let got = on(1, &browse) + &on(2, &browse);
    let mut got = Vec::from_iter(got.lines());
    got.sort_unstable();
    assert_eq!(got, bodies);
    for (from, to) in [(1, 2), (2, 1)] {
        on(from, &format!("put PING@QM{to} x --persistent"));
        on(to, "get PING --wait 60s");
    }
    assert_has(
        &run(&nodes, "cluster repair", 0),
        "0 channels out of sequence",
    );
}

/// Moves a message each way between QM1 and QM3, and leaves no batch in doubt.
async fn exchange(nodes: &Nodes, body: &str) {
    for (from, to) in [(1, 3), (3, 1)] {
        check(
            &nodes.run_line(from, &format!("put ORDERS {body} --persistent")),
            0,
        );
        assert_eq!(
            check(&nodes.run_line(to, "get ORDERS --wait 60s"), 0)
                .0
                .trim(),
            body
        );
        nodes
            .wait_depth(from, &format!("SYSTEM.CLUSTER.TRANSMIT.UC.QM{to}"), 0)
            .await;
    }
}

fn lose_third_store(nodes: &mut Nodes) {
    nodes.kill(3);
    std::fs::remove_dir_all(nodes.data(3).join("qmgrs/QM3")).unwrap();
    std::fs::remove_file(nodes.data(3).join("known-stores")).unwrap();
}

#[tokio::test]
async fn regression_health_names_stranding_members_and_their_channels_are_repaired() {
    let mut nodes = prepare().await;
    nodes.expect_logged(&[DISK_FULL, &["AMQ9526E", "AMQ9999E", "FMQ9750W"]].concat());
    let Some(disk) = SmallDisk::mount(nodes.data(2), 384) else {
        return;
    };
    // The volume hides the file with which `init` allows the first start.
    std::fs::write(nodes.data(2).join("new-node"), "").unwrap();
    start(&mut nodes).await;
    exchange(&nodes, "first").await;
    check(&nodes.run_line(3, "backup create early"), 3);

    // The second time, QM1 remembers a reset that QM3 has forgotten.
    for _ in 0..2 {
        lose_third_store(&mut nodes);
        nodes.bring_up(3).await;
        exchange(&nodes, "empty").await;
    }

    // A restored member needs an operator. Its channel stops without a message on its transmission queue.
    check(&nodes.run_line(3, "backup create late"), 3);
    exchange(&nodes, "later").await;
    for backup in ["late", "early"] {
        lose_third_store(&mut nodes);
        run(
            &nodes,
            &format!("backup restore {backup} {}", nodes.data(3).display()),
            0,
        );
        nodes.bring_up(3).await;
        nodes.define(3, "START CHANNEL(UC.QM1)").await;
        wait_for_problem(&nodes, "QM3: Channel UC.QM1 to member QM1 is");
        assert_has(&run(&nodes, "cluster repair", 2), "UC.QM1 on QM3: AMQ9526E");
        run(&nodes, "cluster repair --yes", 0);
        exchange(&nodes, "restored").await;
        wait_for_health(&nodes);
    }

    nodes.define(1, "STOP CHANNEL(UC.QM2)").await;
    wait_for_problem(&nodes, "QM1: Channel UC.QM2 to member QM2 is stopped");
    run(&nodes, "cluster health --skip-channels", 0);
    drop(disk.fill());
    wait_for_problem(&nodes, "QM2 refuses puts");
    nodes.kill(2);
}
