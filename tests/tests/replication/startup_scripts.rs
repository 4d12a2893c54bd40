//! A node finishes its startup scripts on whichever replica is active.

use ferrymq_tests::cluster::crash_points_binary;
use ferrymq_tests::command_line::assert_has;
use ferrymq_tests::wait::until;

use crate::replication::support::Group;

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_a_standby_finishes_the_move_that_its_crash_interrupted() {
    let mut group = Group::start_for_elections().await;
    group.put_all("Q", 1..301).await;
    // As if another node had begun the MOVE.
    group.mqsc("DEFINE QLOCAL(NEW) REPLACE").await;
    group.put_all("NEW", 0..1).await;
    group.mqsc("DEFINE QLOCAL(WORK) REPLACE").await;
    group.mqsc("DEFINE CHANNEL(IN) CHLTYPE(RCVR) REPLACE").await;
    let script = group.nodes.path("start.mqsc");
    let commands = "CLEAR QLOCAL(NEW)\nMOVE QLOCAL(Q) TOQLOCAL(NEW) TYPE(ADD)\n\
        STOP CHANNEL(IN)\nCLEAR QLOCAL(WORK)\nSTART CHANNEL(IN)\nDELETE QLOCAL(Q) PURGE\nDEFINE QALIAS(Q) TARGET(NEW)";
    std::fs::write(&script, commands).unwrap();
    group.terminate(3);
    let setting = format!("mqsc = ['{}']", script.display());
    group.nodes.configure(3, "autoconfig", &setting);
    let crash = [("FERRYMQ_CRASH_AT", "move.after_page")];
    group.nodes.start_with(3, &crash_points_binary(), &crash);
    group.declare_fault(
        1,
        &[
            "aborting as the test asked",
            "FMQ9113W",
            "FMQ9105W",
            "FMQ9109W",
        ],
    );
    until("node 3 has taken over and crashed", async || {
        // It is refused until the node is in sync, and may fail with the crash.
        drop(group.try_run(1, "replica switch QM1 --to n3"));
        !group.nodes.runs(3)
    })
    .await;
    group.nodes.wait_ended(3);
    assert_eq!(group.numbers("Q").await, Vec::from_iter(257..301));
    group.put_all("WORK", 0..1).await;

    group.restart(3);
    let log = group.nodes.wait_logged(3, "FMQ9049I").await;
    assert_has(&log, "STOP CHANNEL(IN) is skipped");
    assert_eq!(group.numbers("Q").await, Vec::from_iter(0..301));
    assert_eq!(group.numbers("WORK").await, [0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_a_replica_does_not_open_a_channel_a_stage_before_its_restriction() {
    let mut group = Group::start_for_elections().await;
    group.put_all("Q", 0..1).await;
    let script = group.nodes.path("start.mqsc");
    let commands = "DEFINE CHANNEL(SHOP) CHLTYPE(SVRCONN)\nDEFINE QLOCAL(NEW)\nMOVE QLOCAL(Q) TOQLOCAL(NEW)\nSET CHLAUTH(SHOP) TYPE(BLOCKUSER) USERLIST('eve')";
    std::fs::write(&script, commands).unwrap();
    group.terminate(3);
    group
        .nodes
        .configure(3, "autoconfig", &format!("mqsc = ['{}']", script.display()));
    group.declare_fault(1, &["FMQ9113W", "FMQ9111E", "FMQ9048W"]);
    group.restart(3);
    group.switch_to(3).await;
    assert_has(
        &group.nodes.wait_logged(3, "FMQ9048W").await,
        "channel SHOP lacks its final restrictions on QM1 during MOVE QLOCAL(Q)",
    );
    assert_eq!(group.numbers("Q").await, [0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn regression_scripts_that_waited_for_a_takeover_discard_no_messages() {
    let mut group = Group::start_for_elections().await;
    let script = group.nodes.path("start.mqsc");
    std::fs::write(
        &script,
        "CLEAR QLOCAL(Q)\nDELETE QLOCAL(Q) PURGE\nDEFINE QLOCAL(Q) MAXDEPTH(77)",
    )
    .unwrap();
    group.terminate(3);
    group
        .nodes
        .configure(3, "autoconfig", &format!("mqsc = ['{}']", script.display()));
    group.declare_fault(1, &["FMQ9113W", "FMQ9109W"]);
    group.restart(3);
    assert_has(
        &group.nodes.wait_logged(3, "FMQ9113W").await,
        "replica switch QM1 --to n3",
    );
    group.put_all("Q", 0..3).await;
    group.switch_to(3).await;
    assert_has(
        &group.nodes.wait_logged(3, "FMQ9049I").await,
        "CLEAR QLOCAL(Q) is skipped",
    );
    assert_eq!(group.numbers("Q").await, [0, 1, 2]);
    assert_has(&group.run(3, "config export"), "MAXDEPTH(77)");
    group.switch_to(1).await;
    assert_has(&group.run(3, "config autoconfig"), "3 commands, 0 failed");

    // The new channel was meant to find the queue empty.
    std::fs::write(
        &script,
        "CLEAR QLOCAL(Q)\nDEFINE CHANNEL(SHOP) CHLTYPE(SVRCONN)",
    )
    .unwrap();
    group.terminate(3);
    group.declare_fault(0, &["FMQ9113W", "FMQ9111E", "FMQ9048W"]);
    group.restart(3);
    group.in_sync().await;
    group.switch_to(3).await;
    assert_has(
        &group.nodes.wait_logged(3, "FMQ9048W").await,
        "cannot purge Q, and messages could then reach unintended readers",
    );
    assert!(!group.run(3, "config export").contains("SHOP"));
    assert_eq!(group.numbers("Q").await, [0, 1, 2]);
}
