//! Dead letters of applications and subscriptions, and messages that wait for redelivery.

use ferrymq_tests::command_line::assert_has;

use crate::dlq_operations::Node;

/// `hello` behind an MQDLH as an application writes it: reason 2053, for queue `Q`, in the year 2020.
pub(crate) fn with_header(integer: fn(u32) -> [u8; 4], queue_manager: &str) -> Vec<u8> {
    let names = format!("{:48}{queue_manager:48}", "Q");
    let parts: [&[u8]; 10] = [
        b"DLH ",
        &integer(1),
        &integer(2053),
        names.as_bytes(),
        &integer(546),
        &integer(1208),
        b"MQSTR   ",
        &integer(6),
        &[b' '; 28],
        b"2020010100000000hello",
    ];
    parts.concat()
}

#[test]
fn a_header_written_by_an_application_is_handled_like_any_other() {
    let node = Node::start();
    let put = "put DEAD - --format MQDEAD --persistent";
    node.pipe(put, with_header(u32::to_le_bytes, "QM1"), 0);
    node.pipe(put, with_header(u32::to_be_bytes, ""), 0);
    node.run("put DEAD bare --persistent");
    let node = node.restart();
    let status = node.mqsc("DISPLAY QSTATUS(DEAD) ALL");
    for part in ["DEAD(3)", "UNATTEND(3)"] {
        assert_has(&status, part);
    }
    assert_has(&node.run("dlq groups"), "no dead-letter header");
    assert_eq!(node.records("dlq log").len(), 2);
    node.run("dlq retry DEAD --reason 2053 --expect 2");
    node.pipe(put, with_header(u32::to_le_bytes, "QM1"), 0);
    node.pipe(
        "dlq run -f -",
        "WAIT(NO)\nACTION(FWD) FWDQ(&DESTQ) HEADER(NO)",
        0,
    );
    node.pipe(put, with_header(u32::to_le_bytes, "QM1"), 0);
    node.mqsc("DEFINE DLQRULE(ALL) DLQACT(FORWARD) FWDQ(Q) HEADER(NO)");
    node.wait_depth("Q", 4);
    for got in node.records("get Q --count 4") {
        assert_eq!((&got["size"], &got["format"]), (&5.into(), &"MQSTR".into()));
    }
    assert_eq!(node.run("get DEAD"), "bare");
}

#[test]
fn a_delayed_message_shows_its_cause_and_can_be_made_due() {
    let node = Node::start();
    node.mqsc("ALTER REDELIVERY('>') MAXFAIL(2) INITDELAY(3600000) MAXDELAY(3600000)");
    let id = node.fail("Q", "x");
    let node = node.restart();
    for command in ["browse Q", "browse Q -o json"] {
        let (_, error) = node.exits(command, 4);
        assert_has(&error, "2033");
        assert_has(&error, "`ferrymq dlq browse Q`");
    }
    assert_has(&node.run("dlq browse Q"), "row-locked\tdelayed\t1\t2");
    assert_has(&node.run(&format!("dlq show {id}")), "Next delivery: ");
    node.run(&format!("dlq retry Q --id {id}"));
    let node = node.restart();
    node.run("get Q --rollback");
    assert_has(&node.run("dlq groups"), "row-locked");
}

#[test]
fn a_subscription_has_the_policy_of_its_topic_and_a_queue_of_its_name() {
    let node = Node::start();
    node.mqsc("DEFINE REDELIVERY('SYSTEM.TOPIC.prices.>') DLQPREFIX('BAD.')");
    node.mqsc("DEFINE SUB(BILLING) TOPICSTR('prices/eu') DESTCLAS(MANAGED)");
    let node = node.restart();
    node.run("pub prices/eu x");
    let shown = node.mqsc("DISPLAY SUB(BILLING) DEST");
    let queue = shown
        .split(['(', ')'])
        .find(|word| word.starts_with("SYSTEM.MANAGED."))
        .expect("a queue");
    node.run(&format!("get {queue} --rollback"));
    assert_has(
        &node.metrics(),
        "dlq=BAD.SUB.BILLING,topic=prices/eu,subscription=BILLING,reason=2362} 1.0",
    );
    let retried = node.run("dlq retry BAD.SUB.BILLING --all");
    let log = node.run("dlq log");
    assert_has(&log, "topic prices/eu, subscription BILLING");
    for text in [retried, log] {
        assert!(!text.contains("SYSTEM.MANAGED."), "{text}");
    }
    assert_eq!(node.depth(queue), 1);
    node.mqsc("ALTER QMGR SUBDLQ(TOPIC)");
    node.run(&format!("get {queue} --rollback"));
    node.run("dlq retry BAD.prices/eu --all");
}
