//! An undo, a move and an import keep the position and the due time of a message.

use ferrymq_tests::command_line::assert_has;

use crate::dlq_operations::Node;

#[test]
fn undoing_a_purge_keeps_scheduled_and_delayed_messages_waiting() {
    let node = Node::start();
    node.mqsc("ALTER REDELIVERY('>') MAXFAIL(2) INITDELAY(3600000) MAXDELAY(3600000)");
    node.fail("Q", "failed");
    let id = node.run("put Q tomorrow --delay 24h");
    let before = node.records("dlq browse Q");
    let purge = node.operation("dlq purge Q --all --yes");
    let node = node.restart();
    node.run(&format!("dlq undo {purge}"));
    node.exits("get Q", 4);
    let node = node.restart();
    assert_eq!(node.records("dlq browse Q"), before);
    // A search for its text does not name it.
    node.exits("dlq retry Q --contains tomorrow --yes", 3);
    node.exits("get Q", 4);
    node.run(&format!("dlq retry Q --id {}", id.trim()));
    assert_eq!(node.run("get Q"), "tomorrow");
}

#[test]
fn undoing_a_retry_keeps_the_order_and_a_restart_counts_no_arrivals() {
    let node = Node::start();
    node.pipe("put Q --lines", "1\n2\n3\n4\n", 0);
    node.run("get Q --rollback --count 4");
    let retry = node.operation("dlq retry DLQ.Q --first 2");
    node.run(&format!("dlq undo {retry}"));
    let node = node.restart();

    let metrics = node.metrics().replace("node=n1,qmgr=QM1,", "");
    for line in [
        "dlq_depth{dlq=DLQ.Q,usage=dlq} 4.0",
        "dead_lettered_total{dlq=DLQ.Q,usage=dlq} 0.0",
        "dlq_arrivals_total{dlq=DLQ.Q,origin=Q,reason=2362} 0.0",
    ] {
        assert_has(&metrics, line);
    }

    node.run("dlq retry DLQ.Q --all");
    let got = node.run("get Q --count all");
    assert_eq!(got.split_whitespace().collect::<String>(), "1234");
}

#[test]
fn a_move_an_export_and_an_import_keep_the_due_time() {
    let node = Node::start();
    node.mqsc("DEFINE QLOCAL(MOVED)\nDEFINE QLOCAL(COPY)\nDEFINE QLOCAL(RESCUED)");
    node.run("put Q tomorrow --delay 24h");
    let due =
        |node: &Node, queue: &str| node.records(&format!("dlq browse {queue}"))[0]["due"].clone();
    let before = due(&node, "Q");
    assert!(before.is_string(), "{before}");
    node.run("dlq move Q MOVED --all");
    assert_eq!(due(&node, "MOVED"), before);
    node.pipe("dlq import - --to COPY", node.run("dlq export MOVED"), 0);
    node.run("dlq purge MOVED --all --yes");
    let removed = node.run("dlq export SYSTEM.REMOVED.MESSAGES");
    node.pipe("dlq import - --to RESCUED", removed, 0);
    let node = node.restart();
    for queue in ["COPY", "RESCUED"] {
        assert_eq!(due(&node, queue), before);
        node.exits(&format!("get {queue}"), 4);
    }
}
