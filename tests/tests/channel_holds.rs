//! A held channel explains itself, and the command that it advises works as printed.

use std::process::Command;

use ferrymq_operations::Operations as _;
use ferrymq_tests::cluster::{Nodes, binary};
use ferrymq_tests::command_line::{assert_has, check, json, text};
use ferrymq_tests::small_disk::SmallDisk;
use ferrymq_tests::traffic::{self, get_from, put_to};
use ferrymq_tests::wait::{eventually, require, until};
use serde_json::Value;

const STATUS: &str = "DISPLAY CHSTATUS(QM1.TO.QM2) ALL";
const SENDER: &str = "ALTER CHANNEL(QM1.TO.QM2) CHLTYPE(SDR)";

async fn put(nodes: &Nodes, queue: &str, text: &'static str) {
    nodes
        .client(1)
        .await
        .put(put_to(queue, text))
        .await
        .expect("put");
}

/// Runs a line in a shell, as an administrator of node `on`.
fn shell(nodes: &Nodes, on: usize, line: &str) -> String {
    let mut shell = Command::new("sh");
    shell
        .arg("-c")
        .arg(format!("ferrymq() {{ \"$0\" \"$@\"; }}; {line}"))
        .arg(binary());
    check(
        &shell
            .envs(nodes.admin_environment(on))
            .output()
            .expect("sh"),
        0,
    )
    .0
}

fn field<'a>(hold: &'a Value, name: &str) -> &'a str {
    hold[name].as_str().expect(name)
}

/// Waits until `cluster health` finds no problem but `holds` held queues. It also reports a node that is a few seconds late.
async fn health(nodes: &Nodes, on: usize, options: &str, holds: usize) -> Value {
    eventually(async || {
        let output = nodes.run_line(on, &format!("cluster health -o json{options}"));
        let health: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        let counts = ["held", "problems"].map(|list| health[list].as_array().map(Vec::len));
        require(counts == [Some(holds); 2], format!("{output:?}"))?;
        check(&output, i32::from(holds > 0));
        Ok(health)
    })
    .await
}

/// Waits for a hold, and returns it as `cluster health` reports it.
async fn held(nodes: &Nodes, cause: &str) -> Value {
    nodes.wait_for(1, STATUS, "HOLD", cause).await;
    let health = health(nodes, 1, "", 1).await;
    let hold = health["held"][0].clone();
    assert_eq!(
        [field(&hold, "cause"), field(&hold, "queue")],
        [cause, "QM2"]
    );
    let status = nodes.define(1, STATUS).await;
    let (_, listed) = check(&nodes.run_line(1, "channel list -m QM1"), 0);
    for shown in [
        &status,
        &listed,
        health["problems"][0].as_str().expect("a problem"),
    ] {
        assert_has(shown, field(&hold, "text"));
        assert_has(shown, field(&hold, "command"));
    }
    hold
}

/// Runs the advised command once, and expects exactly these messages at the partner. Returns its output.
async fn follow(nodes: &Nodes, hold: &Value, expected: &[&str]) -> String {
    let output = shell(nodes, 1, field(hold, "command"));
    nodes.wait_depth(1, "QM2", 0).await;
    let (client, mut arrived) = (nodes.client(2).await, Vec::new());
    while let Some(message) = client.get(get_from("IN")).await.expect("get") {
        arrived.push(text(&message.data));
    }
    assert_eq!(arrived, expected);
    assert_eq!(nodes.attribute(1, STATUS, "HOLD").await, None);
    output
}

/// Kills the sender's node, and expects the same hold after its restart.
async fn survives_a_crash(nodes: &mut Nodes, hold: &Value) {
    nodes.wait_depth(1, "SYSTEM.CHANNEL.SYNCQ", 1).await;
    nodes.kill(1);
    nodes.bring_up(1).await;
    assert_eq!(held(nodes, field(hold, "cause")).await, *hold);
}

async fn stop(nodes: &Nodes) {
    nodes.define(1, "STOP CHANNEL(QM1.TO.QM2)").await;
    nodes.wait_for(1, STATUS, "STATUS", "STOPPED").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_health_names_a_backlog_that_no_channel_is_sending() {
    let nodes = Nodes::started(2, true).await;
    nodes.link(1, 2).await;
    nodes
        .define(1, "ALTER QLOCAL(QM2) NOTRIGGER GET(DISABLED)")
        .await;
    put(&nodes, "OUT.2", "inactive").await;
    let inhibited = held(&nodes, "INHIBITED").await;
    follow(&nodes, &inhibited, &["inactive"]).await;

    nodes
        .define(1, "STOP CHANNEL(QM1.TO.QM2) STATUS(INACTIVE) MODE(FORCE)")
        .await;
    until("the sender has ended", async || {
        let status = nodes.attribute(1, STATUS, "STATUS").await;
        status.is_none_or(|status| status == "INACTIVE")
    })
    .await;
    put(&nodes, "OUT.2", "untriggered").await;
    follow(&nodes, &held(&nodes, "NOTSTARTED").await, &["untriggered"]).await;

    stop(&nodes).await;
    health(&nodes, 2, "", 0).await;
    put(&nodes, "OUT.2", "stopped").await;
    health(&nodes, 2, " --skip-channels", 0).await;
    // Any node reports it, and takes the command.
    let report = eventually(async || {
        let report = text(&nodes.run_line(2, "cluster health").stdout);
        require(report.contains(". Run: "), &report).map(|()| report)
    })
    .await;
    let (problem, command) = report
        .lines()
        .find_map(|line| line.split_once(". Run: "))
        .expect("advice");
    assert_eq!(
        problem,
        "critical: QM1: Channel QM1.TO.QM2 is stopped: transmission queue QM2 has 1 unsent message. Channel QM1.TO.QM2 was stopped by an operator"
    );
    shell(&nodes, 2, command);
    nodes.wait_depth(1, "QM2", 0).await;

    stop(&nodes).await;
    nodes.define(1, "DELETE CHANNEL(QM1.TO.QM2)").await;
    put(&nodes, "OUT.2", "orphaned").await;
    nodes
        .wait_for(
            1,
            "DISPLAY QSTATUS(*) WHERE(HOLD LK '*')",
            "HOLD",
            "NOCHANNEL",
        )
        .await;
    assert_has(
        &health(&nodes, 2, "", 1).await["problems"].to_string(),
        "No usable channel has XMITQ(QM2)",
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exhausted_retries_keep_their_error_and_a_running_channel_is_not_held() {
    let mut nodes = Nodes::pair().await;
    nodes.expect_logged(&["AMQ9558W", "AMQ9202W", "FMQ9806E"]);
    nodes.define(2, "STOP CHANNEL(QM1.TO.QM2)").await;
    nodes.define(1, &format!("{SENDER} SHORTTMR(9999)")).await;
    put(&nodes, "OUT.2", "late").await;
    assert_has(field(&held(&nodes, "ERROR").await, "text"), "AMQ9558");
    nodes
        .define(1, &format!("{SENDER} SHORTRTY(0) LONGRTY(0)"))
        .await;
    nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;
    let hold = held(&nodes, "EXHAUSTED").await;
    assert_has(field(&hold, "text"), "AMQ9558");
    assert_has(&nodes.define(1, STATUS).await, "LASTERR(FMQ9806");
    survives_a_crash(&mut nodes, &hold).await;
    nodes.define(2, "START CHANNEL(QM1.TO.QM2)").await;
    follow(&nodes, &hold, &["late"]).await;
    nodes.wait_depth(1, "SYSTEM.CHANNEL.SYNCQ", 0).await;

    nodes.pause(2);
    put(&nodes, "OUT.2", "under way").await;
    nodes.wait_for(1, STATUS, "INDOUBT", "YES").await;
    health(&nodes, 1, "", 0).await;
    // Outdated advice does not wait for the locks of other messages.
    let outdated = nodes.run_line(
        1,
        "move QM2 SYSTEM.DEAD.LETTER.QUEUE --id 01 --wait 1s -o json",
    );
    assert_eq!(json(&text(&outdated.stdout))["skipped"], 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_a_blocking_message_is_named_and_set_aside_with_its_route() {
    let mut nodes = Nodes::pair().await;
    nodes.expect_logged(&["AMQ9535W", "FMQ9802W", "FMQ9803E"]);
    nodes
        .define(
            2,
            "ALTER CHANNEL(QM1.TO.QM2) CHLTYPE(RCVR) USEDLQ(NO) MRRTY(1) MRTMR(1500)",
        )
        .await;
    nodes
        .define(1, &format!("{SENDER} USEDLQ(NO) SHORTTMR(9999)"))
        .await;
    nodes
        .define(1, "DEFINE QREMOTE(BAD) RNAME(LATER) RQMNAME(QM2)")
        .await;
    put(&nodes, "BAD", "first").await;
    put(&nodes, "OUT.2", "behind").await;
    nodes.wait_for(1, STATUS, "STATUS", "RETRYING").await;
    stop(&nodes).await;
    let hold = held(&nodes, "MESSAGE").await;
    assert_eq!(hold["mqrc"], 2085);
    assert_has(&nodes.logged(2), field(&hold, "message_id"));
    survives_a_crash(&mut nodes, &hold).await;
    let moved = follow(&nodes, &hold, &["behind"]).await;

    // With a DEADQ, and during a retry that has the message locked.
    nodes.define(1, "DEFINE QLOCAL(DEAD)").await;
    nodes.define(1, "ALTER QMGR DEADQ(DEAD)").await;
    nodes.define(2, "DEFINE QLOCAL(LATER) PUT(DISABLED)").await;
    put(&nodes, "BAD", "second").await;
    put(&nodes, "OUT.2", "behind").await;
    let hold = held(&nodes, "MESSAGE").await;
    nodes.define(1, "START CHANNEL(QM1.TO.QM2)").await;
    until("the second attempt", async || {
        nodes.logged(2).matches("FMQ9802W").count() > 1
    })
    .await;
    assert_has(&nodes.define(1, STATUS).await, "HOLD(MESSAGE)");
    follow(&nodes, &hold, &["behind"]).await;

    nodes.define(2, "ALTER QLOCAL(LATER) PUT(ENABLED)").await;
    let undo = moved
        .lines()
        .find_map(|line| line.strip_prefix("To undo: "));
    shell(&nodes, 1, undo.expect("an undo command"));
    shell(&nodes, 1, "ferrymq dlq retry DEAD --all");
    assert_eq!(
        traffic::consume(nodes.application(2), "LATER".into(), 2).await,
        ["first", "second"]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refusal_holds_the_channel_until_a_batch_is_confirmed() {
    const RECEIVER: &str = "ALTER CHANNEL(QM1.TO.QM2) CHLTYPE(RCVR) MRRTY(1) MRTMR(1000)";
    let mut nodes = Nodes::prepare(2, false).await;
    let Some(disk) = SmallDisk::mount(nodes.data(2), 120) else {
        return;
    };
    nodes.expect_logged(&["FMQ9014E", "FMQ9508E", "FMQ9802W", "AMQ9506W", "AMQ9509E"]);
    nodes.start_all().await;
    nodes.link(1, 2).await;
    nodes.define(2, RECEIVER).await;
    nodes.kill(2);
    let filler = disk.fill();
    nodes.bring_up(2).await;
    put(&nodes, "OUT.2", "refused").await;
    nodes.wait_logged(1, "AMQ9506W").await;
    until("a hold during the next attempt", async || {
        let status = nodes.define(1, STATUS).await;
        ["STATUS(RUNNING)", "HOLD(ERROR)", "HOLDRC(2192)"]
            .iter()
            .all(|part| status.contains(part))
    })
    .await;
    std::fs::remove_file(filler).expect("remove");
    nodes.wait_depth(1, "QM2", 0).await;
    nodes.pause(2);
    put(&nodes, "OUT.2", "under way").await;
    nodes.wait_for(1, STATUS, "INDOUBT", "YES").await;
    assert_eq!(nodes.attribute(1, STATUS, "HOLD").await, None);
    nodes.kill(2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn regression_a_sequence_mismatch_is_repaired_with_and_without_a_batch_in_doubt() {
    let mut nodes = Nodes::pair().await;
    nodes.expect_logged(&["AMQ9526E"]);
    put(&nodes, "OUT.2", "saved").await;
    nodes.wait_depth(1, "QM2", 0).await;
    let backup = nodes.path("backup").display().to_string();
    nodes
        .admin_client(2)
        .await
        .admin()
        .create_backup(&backup)
        .await
        .expect("a backup");
    put(&nodes, "OUT.2", "lost with the disk").await;
    nodes.wait_depth(1, "QM2", 0).await;
    nodes.pause(2);
    put(&nodes, "OUT.2", "in doubt").await;
    nodes.wait_for(1, STATUS, "INDOUBT", "YES").await;
    nodes.kill(2);
    nodes.lose_disk(2);
    let data = nodes.data(2).display().to_string();
    check(&nodes.run(2, &["backup", "restore", &backup, &data]), 0);
    nodes.bring_up(2).await;
    nodes.wait_for(1, STATUS, "STATUS", "STOPPED").await;
    let hold = held(&nodes, "SEQUENCE").await;
    assert_has(field(&hold, "text"), "2 here, 1 at the partner");
    survives_a_crash(&mut nodes, &hold).await;
    follow(&nodes, &hold, &["saved", "in doubt"]).await;

    stop(&nodes).await;
    nodes.define(1, "DELETE CHANNEL(QM1.TO.QM2)").await;
    nodes.link(1, 2).await;
    put(&nodes, "OUT.2", "redefined").await;
    // The advice changes when the channel has stopped.
    nodes.wait_for(1, STATUS, "HOLD", "SEQUENCE").await;
    nodes.wait_for(1, STATUS, "STATUS", "STOPPED").await;
    let hold = held(&nodes, "SEQUENCE").await;
    assert!(!field(&hold, "command").contains("RESOLVE"));
    follow(&nodes, &hold, &["redefined"]).await;
}
