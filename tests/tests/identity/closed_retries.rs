//! Retries to names that have been closed since the put.

use ferrymq_tests::command_line::{assert_has, text};

use super::installation::Installation;

const DEAD: &str = "DEAD.LETTER.QUEUE";

fn close(queue: &str) -> String {
    format!("SET AUTHREC PROFILE({queue}) OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(NONE)")
}

fn retry(at: &Installation, queue: &str, member: &str) -> String {
    let output = at.run_as("admin", &["dlq", "retry", queue, "--all", "-m", member]);
    text(&output.stdout)
}

#[test]
fn regression_a_retry_does_not_reach_a_cluster_queue_that_was_closed_and_created_again() {
    let mut ours = Installation::create("ferrymq init ours --uniform", 2);
    ours.start();
    let define = "DEFINE QLOCAL(PAY) UNIFORM(NO) CLUSTER(UNIFORM) BOTHRESH(1)";
    ours.mqsc(1, define);
    ours.app("put PAY forged --persistent -m QM1");
    ours.app("get PAY --rollback -m QM1");
    ours.wait_depth(1, DEAD, 1);
    let close = close("PAY");
    ours.mqsc(1, &format!("DELETE QLOCAL(PAY)\n{close}\n{define}"));
    assert_has(
        &retry(&ours, DEAD, "QM1"),
        "refused with MQRC_NOT_AUTHORIZED",
    );
    ours.wait_depth(1, DEAD, 1);
}

#[test]
fn a_publication_for_a_defined_subscription_is_retried_to_its_closed_destination() {
    let mut ours = Installation::create("ferrymq init ours", 1);
    ours.start();
    ours.mqsc(
        1,
        "SET AUTHREC PROFILE(FEED) OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(NONE)
         DEFINE QLOCAL(COPIES)
         DEFINE QALIAS(FEED) TARGET(COPIES) PUT(DISABLED)
         DEFINE SUB(FEED) TOPICSTR('news') DEST(FEED)",
    );
    ours.app("pub news hello --persistent");
    ours.wait_depth(1, DEAD, 1);
    ours.mqsc(1, "ALTER QALIAS(FEED) PUT(ENABLED)");
    ours.admin(&format!("dlq retry {DEAD} --all"));
    assert_eq!(ours.admin("get COPIES"), "hello");
}

#[test]
fn regression_a_defined_subscription_opens_its_destination_only_to_its_publishers() {
    let mut ours = Installation::create("ferrymq init ours", 1);
    ours.start();
    ours.mqsc(1, "DEFINE QLOCAL(FEED) BOTHRESH(1)");
    ours.app("put FEED forged --persistent");
    ours.app("get FEED --rollback");
    ours.wait_depth(1, DEAD, 1);
    let close = close("FEED");
    ours.mqsc(
        1,
        &format!(
            "DELETE QLOCAL(FEED)
             {close}
             DEFINE QLOCAL(FEED)
             DEFINE TOPIC(EU) TOPICSTR('news/eu')
             DEFINE TOPIC(SPORT) TOPICSTR('sport')
             DEFINE TOPIC(OWN) TOPICSTR('news/own') WILDCARD(BLOCK)
             DEFINE SUB(ASKED) TOPICSTR('sport') DEST(FEED) REQONLY(YES)
             DEFINE SUB(FEED) TOPICSTR('news/+') DEST(FEED)
             SET AUTHREC PROFILE(SYSTEM.BASE.TOPIC) OBJTYPE(TOPIC) GROUP('Applications') AUTHRMV(PUB)"
        ),
    );
    for (topic, moved) in [("SPORT", 0), ("OWN", 0), ("EU", 1)] {
        let grant = format!(
            "SET AUTHREC PROFILE({topic}) OBJTYPE(TOPIC) GROUP('Applications') AUTHADD(PUB)"
        );
        ours.mqsc(1, &grant);
        assert_has(&retry(&ours, DEAD, "QM1"), &format!("Moved {moved} of 1"));
    }
}

#[test]
fn a_retry_from_another_member_reaches_a_queue_only_while_it_is_open() {
    let mut ours = Installation::create("ferrymq init ours --uniform", 2);
    ours.expect_logged(&["AMQ9527W", "AMQ9544W"]);
    ours.start();
    ours.mqsc(2, "DEFINE QLOCAL(CENTRAL) UNIFORM(NO) USAGE(DLQ)");
    ours.mqsc(
        1,
        "DEFINE QREMOTE(CENTRAL) UNIFORM(NO) RNAME(CENTRAL) RQMNAME(QM2)",
    );
    let replacements = [
        ("KEPT", ""),
        ("LATER", ""),
        ("SHARED", "DEFINE QLOCAL(SHARED)"),
        ("OWN", "DEFINE QLOCAL(OWN) UNIFORM(NO)"),
        ("OTHER", "DEFINE QALIAS(OTHER) TARGET(KEPT)"),
    ];
    for (count, (queue, replacement)) in (1..).zip(replacements) {
        let shared = if queue == "LATER" { "NO" } else { "YES" };
        let define =
            format!("DEFINE QLOCAL({queue}) UNIFORM({shared}) BOTHRESH(1) BOQNAME(CENTRAL)");
        ours.mqsc(1, &define);
        ours.app(&format!("put {queue} {queue} --persistent -m QM1"));
        ours.app(&format!("get {queue} --rollback -m QM1"));
        ours.wait_depth(2, "CENTRAL", count);
        if !replacement.is_empty() {
            ours.mqsc(1, &format!("DELETE QLOCAL({queue})\n{replacement}"));
            ours.mqsc(1, &close(queue));
        }
    }
    ours.mqsc(1, "ALTER QLOCAL(LATER) UNIFORM(YES)");
    // QM2 has applied the commands above once its own is done.
    ours.mqsc(2, "ALTER QLOCAL(CENTRAL) DESCR('All failures')");
    assert_has(&retry(&ours, "CENTRAL", "QM2"), "Moved 5 of 5");
    ours.wait_depth(1, DEAD, 3);
    for queue in ["KEPT", "LATER"] {
        let got = ours.admin(&format!("get {queue} --wait 60s -m QM1"));
        assert_eq!(got, queue);
    }

    // The manual's way for an administrator.
    ours.admin(&format!("dlq move {DEAD} OWN --origin OWN -m QM1"));
    ours.wait_depth(1, "OWN", 1);
}

#[test]
fn regression_a_member_that_joined_after_the_failure_retries_to_a_closed_queue() {
    let mut ours = Installation::create("ferrymq init ours --uniform", 2);
    // The channels of a deleted member are closed.
    ours.expect_logged(&["FMQ9410W"]);
    ours.start();
    ours.mqsc(
        1,
        "DEFINE QLOCAL(PAY.BACKOUT)\nDEFINE QLOCAL(PAY) BOTHRESH(1) BOQNAME(PAY.BACKOUT)",
    );
    ours.app("put PAY payment --persistent -m QM2");
    ours.app("get PAY --rollback -m QM2");
    ours.wait_depth(2, "PAY.BACKOUT", 1);
    ours.mqsc(1, &close("PAY"));
    ours.admin("qmgr create QM3 -m QM1");
    ours.admin("qmgr delete QM2 --hand-over -m QM1");
    ours.admin("qmgr delete QM1 --hand-over -m QM3");
    assert_has(&retry(&ours, "PAY.BACKOUT", "QM3"), "Moved 1 of 1");
}

#[test]
fn regression_a_member_that_rejoins_with_the_former_queue_knows_that_it_was_replaced() {
    let mut ours = Installation::create("ferrymq init ours --uniform", 2);
    ours.expect_logged(&["FMQ9410W"]);
    ours.start();
    let define = "DEFINE QLOCAL(PAY) BOTHRESH(1)";
    ours.mqsc(1, define);
    ours.app("put PAY forged --persistent -m QM2");
    ours.app("get PAY --rollback -m QM2");
    ours.wait_depth(2, DEAD, 1);
    ours.mqsc(2, "ALTER QMGR UNICLUS('')");
    let close = close("PAY");
    ours.mqsc(1, &format!("DELETE QLOCAL(PAY)\n{define}\n{close}"));
    ours.mqsc(2, "ALTER QMGR UNICLUS(UNIFORM)");
    assert_has(
        &retry(&ours, DEAD, "QM2"),
        "refused with MQRC_NOT_AUTHORIZED",
    );
    ours.wait_depth(2, DEAD, 1);
}
