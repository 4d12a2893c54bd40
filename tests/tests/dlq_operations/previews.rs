//! Previews give the answers of the real run, and refusals say what to do.

use ferrymq_tests::command_line::assert_has;

use crate::dlq_operations::Node;

#[test]
fn a_dry_run_fills_its_target_as_the_real_run_does() {
    let node = Node::start();
    // More than one page.
    node.fail_many(300);
    node.mqsc("DEFINE QLOCAL(SMALL) MAXDEPTH(3)");
    for (option, verb) in [(" --dry-run", "Would move"), ("", "Moved")] {
        let (said, _) = node.exits(&format!("dlq move DLQ.Q SMALL --all{option}"), 3);
        assert_has(
            &said,
            &format!("{verb} 3 of 300 matching messages to SMALL"),
        );
        assert_has(&said, "297 refused with MQRC_Q_FULL (2053)");
    }
    assert_has(
        &node.run("dlq purge DLQ.Q --dry-run"),
        "Would remove 297 of 297",
    );
}

#[test]
fn a_bulk_retry_after_a_failed_canary_warns() {
    let node = Node::start();
    node.fail_many(110);
    node.run("dlq jobs plan DLQ.Q --canary 1 --cause backed");
    node.run("dlq jobs start 1");
    node.run("get Q --rollback --wait 60s");
    node.wait_prints("dlq jobs show 1", "stopped");
    let (_, warnings) = node.exits("dlq retry DLQ.Q --all", 0);
    assert_has(&warnings, "job 1 on DLQ.Q ended with 9013");
    assert_has(&warnings, "more than 100 messages at once");
    node.run("dlq jobs undo 1");
    node.wait_prints("dlq jobs show 1", "undone");
    assert_has(&node.exits("dlq jobs start 1", 1).1, "job 1 is undone");
}

#[test]
fn refusals_name_the_queue_and_the_next_step() {
    let node = Node::start();
    node.fail("Q", "x");
    assert_has(
        &node.exits("dlq move DLQ.Q NOPE --all", 3).0,
        "queue NOPE does not exist; define it",
    );
    assert_has(
        &node.exits("dlq retry NOPE --all", 1).1,
        "queue NOPE does not exist",
    );
    assert_has(
        &node.exits("dlq browse DLQ.Q --cause timeout", 4).1,
        "no messages match",
    );
    node.mqsc("DELETE QLOCAL(Q)");
    assert_has(
        &node.exits("dlq retry DLQ.Q --all", 3).0,
        "queue Q does not exist",
    );
    assert_has(&node.exits("poison log Q", 0).1, "the log begins at");
}
