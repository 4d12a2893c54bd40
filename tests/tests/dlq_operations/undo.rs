//! Operations are undone one by one.

use ferrymq_tests::command_line::assert_has;

use crate::dlq_operations::Node;

#[test]
fn undoing_a_purge_restores_neither_other_purges_nor_edited_originals() {
    let node = Node::start();
    assert_has(&node.exits("dlq undo --all", 4).1, "no messages match");
    let edited = node.fail("Q", "pay-100");
    node.run(&format!("dlq edit {edited} --body pay-10"));
    assert_eq!(node.run("get Q"), "pay-10");
    assert_has(
        &node.exits(&format!("dlq edit {edited} --body again"), 2).1,
        "already edited",
    );
    node.fail("Q", "first");
    node.run("dlq purge DLQ.Q --all --yes");
    node.fail("Q", "second");
    let purge = node.operation("dlq purge DLQ.Q --all --yes");
    let node = node.restart();
    // Removed messages are listed only on request, and their origin is a filter as it is printed.
    assert_has(&node.exits("dlq list", 4).1, "no dead letters");
    assert_has(&node.exits("dlq groups", 4).1, "no dead letters");
    let groups = node.run("dlq groups SYSTEM.REMOVED.MESSAGES");
    let origin = groups.split_whitespace().find(|it| it.starts_with("Q@"));
    let browse = "dlq browse SYSTEM.REMOVED.MESSAGES --origin";
    assert_has(&node.run(&format!("{browse} {}", origin.unwrap())), &edited);
    node.exits(&format!("{browse} Q@OTHER"), 4);
    node.run(&format!("dlq undo {purge}"));
    assert_eq!(
        (node.depth("DLQ.Q"), node.run("get DLQ.Q").as_str()),
        (1, "second")
    );
    assert_has(
        &node.exits("dlq undo --origin Q", 0).1,
        "skipped 1 originals",
    );
    node.exits("dlq retry SYSTEM.REMOVED.MESSAGES --all", 4);
    assert_eq!(node.depth("DLQ.Q"), 1);
    assert_has(
        &node.exits(&format!("dlq undo --id {edited}"), 0).1,
        "processed twice",
    );
    assert_eq!(node.depth("DLQ.Q"), 2);
}

#[test]
fn an_edit_is_previewed_logged_and_shown_as_a_difference() {
    let node = Node::start();
    let id = node.fail("Q", "a");
    assert_has(
        &node.run(&format!("dlq edit {id} --body b --dry-run")),
        "-a\n+b\n",
    );
    assert_eq!(node.depth("Q"), 0);
    node.run(&format!("dlq edit {id} --body b"));
    let node = node.restart();
    let entry = node
        .records(&format!("dlq log --id {id}"))
        .pop()
        .expect("an entry");
    assert_eq!(
        (&entry["to"], &entry["who"]),
        (&"Q".into(), &"local".into())
    );
    // The SHA-256 of "a" and of "b".
    for part in ["edited: body SHA-256 ca978112", "-> 3e23e816"] {
        assert_has(&entry["detail"].to_string(), part);
    }
    assert_has(&node.run(&format!("dlq show {id}")), "-a\n+b\n");
}

#[test]
fn regression_a_restored_message_can_be_edited() {
    let node = Node::start();
    let id = node.fail("Q", "a");
    let purge = node.operation("dlq purge DLQ.Q --all --yes");
    node.run(&format!("dlq undo {purge}"));
    node.run(&format!("dlq edit {id} --body b"));
    assert_eq!((node.depth("DLQ.Q"), node.depth("Q")), (0, 1));
}

#[test]
fn undoing_a_retry_takes_back_what_was_not_consumed() {
    let node = Node::start();
    node.mqsc("DEFINE QLOCAL(P)");
    for queue in ["Q", "Q", "P"] {
        node.fail(queue, "x");
    }
    let before = node.records("dlq browse DLQ.P");
    let retry = node.operation("dlq retry --reason 2362 --cause LOCKED --rate 50/s");
    node.run("get Q");
    node.run("put Q new");
    node.run(&format!("dlq undo {retry}"));
    assert_eq!(
        ["Q", "P", "DLQ.Q", "DLQ.P"].map(|queue| node.depth(queue)),
        [1, 0, 1, 1]
    );
    assert_eq!(
        node.records("dlq browse DLQ.P")[0]["dead_letter"],
        before[0]["dead_letter"]
    );
}

#[test]
fn a_restored_message_is_not_killed_again_and_removed_ones_raise_no_alert() {
    let node = Node::start();
    node.run("dlq alerts --check");
    node.run("dlq rules set K ORIGQ('Q') DLQACT(KILL) ALERT(YES)");
    let id = node.fail("Q", "x");
    node.wait_depth("DLQ.Q", 0);
    assert!(!node.run("dlq alerts -o json").contains("SYSTEM.REMOVED"));
    node.run(&format!("dlq undo --id {id}"));
    let node = node.restart();
    // Once the rule has removed a later message, it has had its turn with this one.
    let later = node.fail("Q", "y");
    let show = format!("dlq show {later}");
    node.wait_prints(&show, "State: removed");
    assert_has(
        &node.run(&format!("dlq show {id}")),
        "State: restored, on DLQ.Q",
    );
    node.wait_prints("dlq alerts -o json", "urgent");
    assert_has(&node.exits("dlq alerts --check", 1).0, "urgent");
}

#[test]
fn an_undo_does_not_duplicate_imported_messages() {
    let node = Node::start();
    node.fail_many(3);
    let export = node.run("dlq export DLQ.Q");
    node.run("dlq purge DLQ.Q --all --yes");
    node.pipe("dlq import -", export, 0);
    let node = node.restart();
    assert_has(
        &node.exits("dlq undo --origin Q", 3).0,
        "an import has already",
    );
    assert_eq!(node.depth("DLQ.Q"), 3);
}

#[test]
fn the_printed_undo_names_the_queue_manager_and_restores_the_group() {
    let node = Node::start();
    for body in ["older", "newer"] {
        node.fail("Q", body);
    }
    let groups = node.records("dlq groups");
    let said = node.run("dlq purge DLQ.Q --first 1 --yes -m QM1");
    let (_, undo) = said.trim().split_once("To undo: ferrymq ").expect("a hint");
    assert_has(undo, " -m QM1");
    node.run(undo);
    assert_eq!(node.records("dlq groups"), groups);
    assert_has(&node.exits(undo, 4).1, "no messages match on QM1");
}
