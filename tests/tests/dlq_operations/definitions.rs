//! What definitions and configuration mean for dead letters, and what monitoring sees of them.

use ferrymq_tests::command_line::{Home, assert_has, check, text};

use crate::dlq_operations::Node;
use crate::dlq_operations::messages::with_header;

#[test]
fn a_shorter_retention_warns_and_can_be_undone() {
    let node = Node::start();
    for _ in 0..3 {
        node.pipe(
            "put DEAD - --format MQDEAD",
            with_header(u32::to_le_bytes, "QM1"),
            0,
        );
    }
    assert_has(
        &node.mqsc("ALTER REDELIVERY('>') DLQEXPIRY(2)"),
        "FMQ8302W: 3 dead letters",
    );
    node.wait_depth("DEAD", 0);
    // They were dead-lettered years ago: the time of removal counts.
    node.run("dlq undo --since 1h");
    assert_eq!(node.run("dlq browse DEAD").matches("restored").count(), 3);
}

#[test]
fn only_get_enabled_releases_a_faulted_queue() {
    let node = Node::start();
    node.mqsc("DEFINE DLQRULE(F) DLQACT(RETRY) MAXCYCLES(0) POISONACT(FAULT)");
    node.fail("Q", "poison");
    node.wait_depth("Q", 1);
    node.run("put Q next");
    node.mqsc("ALTER QLOCAL(Q) DESCR('x')\nDEFINE QLOCAL(Q) GET(ENABLED) REPLACE");
    let node = node.restart();
    assert_has(&node.exits("get Q", 1).1, "FAULTED");
    assert_has(
        &node.mqsc("ALTER QLOCAL(Q) GET(ENABLED)"),
        "no longer faulted",
    );
    assert_eq!(node.restart().run("get Q"), "next");
}

#[test]
fn the_effective_policy_honours_bothresh_and_names_the_target() {
    let node = Node::start();
    node.mqsc("ALTER REDELIVERY('>') MAXFAIL(7) INITDELAY(1000)\nALTER QLOCAL(Q) BOTHRESH(1)");
    let shown = node.run("dlq policy test Q");
    assert_has(&shown, "MAXFAIL\t1\tBOTHRESH");
    assert_has(&shown, "TARGET\tDLQ.Q\t");
    assert!(!shown.contains("DELAYS"), "{shown}");
    assert_has(
        &node.mqsc("DISPLAY REDELIVERY('*') EFFECTIVE(PAYMENTS.EU)"),
        "TARGET(DLQ.PAYMENTS.EU)",
    );
    let long = "L".repeat(255);
    assert_has(
        &node.mqsc(&format!("DEFINE QLOCAL({long})")),
        "longer than 255",
    );
    assert_has(
        &node.run(&format!("dlq policy test {long}")),
        "TARGET\tDEAD\tDEADQ",
    );
    assert_has(
        &node.mqsc("DEFINE DLQRULE(REST) DLQACT(FORWARD) FWDQ(NOSUCH)"),
        "FMQ8301W",
    );
    assert_has(
        &node.mqsc("DEFINE DLQRULE(KEEP) ORIGQ('PAY.>')"),
        "no name can match PAY.>",
    );
    assert_has(
        &node.mqsc("DEFINE QLOCAL(FAILED) USAGE(XMITQ) DLQSVC(YES)"),
        "DLQSVC(YES) has no effect",
    );
    let answer = node.mqsc("ALTER QLOCAL(FAILED) USAGE(BACKOUT)");
    assert!(!answer.contains("FMQ8301W"), "{answer}");
    let findings = text(&node.home.run(&node.arguments("config check")).stdout);
    for part in ["FWDQ NOSUCH", "longer than 255"] {
        assert_has(&findings, part);
    }
}

#[test]
fn expiry_does_not_evict_operator_actions_and_messages_are_conserved() {
    let node = Node::with_storage("message_log_entries = 100");
    let id = node.fail("Q", "x");
    node.run("dlq purge DLQ.Q --all --yes");
    node.fail("Q", "12345");
    node.mqsc("DEFINE QLOCAL(TICKS)");
    node.run("put TICKS x --count 150 --expiry 100ms");
    node.wait_depth("TICKS", 0);
    let (log, remark) = node.exits(&format!("dlq log --id {id}"), 0);
    assert_eq!(log.lines().count(), 2, "{log}");
    assert_has(&remark, "the log is full (100 entries");

    let metrics = node.metrics().replace("node=n1,qmgr=QM1", "");
    for line in [
        "conservation_imbalance{} 0.0",
        "conservation_accounted_total{} 150.0",
        "dlq_bytes{,dlq=DLQ.Q} 5.0",
        "dlq_arrivals_total{,dlq=DLQ.Q,origin=Q,reason=2362} 2.0",
        "message_events_total{,event=expired,reason=0} 150.0",
    ] {
        assert_has(&metrics, line);
    }
}

#[test]
fn log_ids_and_dead_letter_reasons_are_explained() {
    let home = Home::new();
    for (code, part) in [
        ("FMQ9029W", "dlq alerts"),
        ("FMQ9077I", "release"),
        ("2362", "What to do"),
        ("2016", "FAULT"),
    ] {
        assert_has(&check(&home.run(&["rc", code]), 0).0, part);
    }
}

#[test]
fn no_command_or_plan_loses_the_backlog_of_a_subscription() {
    let node = Node::start();
    let exported = node.home.file("before.mqsc", node.run("config export"));
    let define = "DEFINE SUB(S) TOPICOBJ(T) DESTCLAS(MANAGED)";
    node.mqsc(&format!("DEFINE TOPIC(T) TOPICSTR('t')\n{define}"));
    for body in ["1", "2", "3"] {
        node.run(&format!("pub t {body}"));
    }
    node.mqsc("ALTER SUB(S) USERDATA('x')");
    for (command, id) in [
        ("ALTER SUB(S) DESTCLAS(PROVIDED) DEST(Q)", "FMQ8319E"),
        ("DEFINE SUB(S) TOPICOBJ(T) DEST(Q) REPLACE", "FMQ8319E"),
        ("ALTER TOPIC(T) TOPICSTR('')", "FMQ9726E"),
        ("DELETE TOPIC(T)", "FMQ9726E"),
    ] {
        let script = format!("{command}\nALTER QLOCAL(Q) DESCR('sent together')");
        assert_has(&node.pipe("mqsc", script, 10).0, id);
        let file = node.home.file("file.mqsc", command);
        assert_has(&node.exits(&format!("config apply {file} --yes"), 3).1, id);
    }
    // The subscription stays with its topic, and the rest is applied.
    let prune = format!("config apply {exported} --prune --yes");
    assert_has(&node.exits(&prune, 3).1, "1 of 3 changes applied");

    let answer = node.mqsc("DELETE SUB(S)");
    assert_has(&answer, "FMQ8304W: Discarded 3 messages");
    let undo = answer.split('`').nth(1).expect("a command");
    let undo = undo.strip_prefix("ferrymq ").expect("ours");
    let node = node.restart();
    node.mqsc(define);
    node.run(&format!("{undo} --yes"));
    let shown = node.mqsc("DISPLAY SUB(S) DEST");
    let queue = shown
        .split("DEST(")
        .last()
        .and_then(|it| it.split(')').next());
    let received = node.run(&format!("get {} --count 3 --lines", queue.expect("a DEST")));
    assert_eq!(Vec::from_iter(received.lines()), ["1", "2", "3"]);
    node.run(&prune);
}

#[test]
fn a_put_without_a_persistence_survives_a_restart_on_a_new_queue_manager() {
    let node = Node::start();
    node.mqsc(
        "DEFINE QLOCAL(PLAIN)\n\
         DEFINE QALIAS(ALIAS) TARGET(PLAIN)\n\
         DEFINE QLOCAL(FAR) USAGE(XMITQ)\n\
         DEFINE QREMOTE(REMOTE) RNAME(R) RQMNAME(FAR)\n\
         DEFINE SUB(S) TOPICSTR('t') DEST(PLAIN)",
    );
    for command in ["put PLAIN", "put ALIAS", "pub t", "put REMOTE", "put R@FAR"] {
        node.run(&format!("{command} x"));
    }
    node.run("put PLAIN x --nonpersistent");
    let node = node.restart();
    assert_has(&node.mqsc("DISPLAY QLOCAL(PLAIN) CURDEPTH"), "CURDEPTH(3)");
    assert_has(&node.mqsc("DISPLAY QLOCAL(FAR) CURDEPTH"), "CURDEPTH(2)");
}
