//! `dlq run` touches only the messages that its table means.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use ferrymq_tests::command_line::{assert_has, check};

use crate::dlq_operations::Node;

fn write_table(node: &Node, text: &str) -> String {
    let path = node.home.directory.path().join("table.rul");
    std::fs::write(&path, text).expect("written");
    format!("dlq run DLQ.Q -f {}", path.display())
}

#[test]
fn only_an_argument_overrides_inputqm() {
    let node = Node::start();
    node.fail("Q", "x");
    let run = write_table(&node, "INPUTQM(QM.TEST) WAIT(NO)\nACTION(DISCARD)\n");
    let output = node
        .home
        .command(&node.arguments(&run))
        .env("FERRYMQ_QMGR", "QM1")
        .output();
    assert_has(&check(&output.expect("run"), 1).1, "2058");
    assert_eq!(node.depth("DLQ.Q"), 1);
    node.run(&format!("{run} -m QM1"));
    assert_eq!(node.depth("DLQ.Q"), 0);
}

#[test]
fn a_table_is_read_as_meant_or_refused_before_any_message_moves() {
    let node = Node::start();
    node.fail("Q", "x");
    for table in [
        "WAIT(NO)\nDESTQ(\"Q\") ACTION(IGNORE)\nACTION(DISCARD)\n",
        "WAIT(NO)\nACTION(DISCARD) +\n",
    ] {
        assert_has(&node.exits(&write_table(&node, table), 2).1, "line 2");
    }
    node.run(&write_table(
        &node,
        "\u{feff}* comment\r\nWAIT(NO)\r\nACTION(IGNORE)\r\n",
    ));
    assert_eq!(node.depth("DLQ.Q"), 1);
}

#[test]
fn a_dry_run_follows_the_rules_past_a_full_queue() {
    let node = Node::start();
    node.fail_many(3);
    node.mqsc("ALTER QLOCAL(Q) MAXDEPTH(1)");
    let (said, _) = node.pipe(
        "dlq run DLQ.Q -f - --dry-run",
        "ACTION(RETRY) RETRY(5)\nACTION(DISCARD)",
        0,
    );
    assert_eq!(
        ["would RETRY", "would DISCARD"].map(|action| said.matches(action).count()),
        [1, 2]
    );
    assert_eq!(node.depth("DLQ.Q"), 3);
}

#[test]
fn new_messages_do_not_use_up_the_attempts_of_a_waiting_one() {
    let node = Node::start();
    node.fail("Q", "x");
    node.mqsc(
        "ALTER QLOCAL(Q) PUT(DISABLED)\nDEFINE QLOCAL(POST) BOQNAME(DLQ.Q)\nDEFINE QLOCAL(PARKED)",
    );
    let run = write_table(
        &node,
        "RETRYINT(3600) WAIT(NO)\nDESTQ(Q) ACTION(RETRY) RETRY(2)\nDESTQ(Q) ACTION(DISCARD)\nACTION(FWD) FWDQ(PARKED)\n",
    );
    let mut handler = node
        .home
        .command(&node.arguments(&run))
        .stdout(Stdio::piped())
        .spawn()
        .expect("started");
    let mut lines = BufReader::new(handler.stdout.take().expect("piped"))
        .lines()
        .map_while(Result::ok);
    let mut actions = vec![lines.next()];
    for _ in 0..2 {
        node.fail("POST", "y");
        actions.push(lines.next());
    }
    handler.kill().expect("killed");
    handler.wait().expect("ended");
    for (line, action) in actions.into_iter().zip(["RETRY is refused", "FWD", "FWD"]) {
        assert_has(&line.expect("a line"), action);
    }
    assert_eq!(node.depth("DLQ.Q"), 1);
}
