//! Export and import lose nothing.

use ferrymq_tests::command_line::assert_has;

use crate::dlq_operations::Node;
use crate::dlq_operations::messages::with_header;

#[test]
fn an_export_is_imported_whole_and_only_once() {
    let (from, to) = (Node::start(), Node::start());
    from.fail(
        "Q",
        "text --property n=7:int8 --property b=ff:bytes --priority 3",
    );
    from.pipe("put Q -", [0, 0xff, b'\r', b'\n'], 0);
    from.run("get Q --rollback -o json");
    from.pipe(
        "put DEAD - --format MQDEAD --persistent",
        with_header(u32::to_be_bytes, "QM1"),
        0,
    );
    let export = from.run("dlq export DLQ.Q") + &from.run("dlq export DEAD");
    assert_has(
        &to.pipe("dlq import -", &export[..export.len() - 9], 2).1,
        "line 3",
    );
    assert_has(
        &to.pipe("dlq import -", &export, 0).0,
        "Imported 3 messages",
    );
    let to = to.restart();
    // As Windows PowerShell redirects it.
    let wide: Vec<u8> = format!("\u{feff}{export}")
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    assert_has(
        &to.pipe("dlq import -", wide, 0).0,
        "Imported 0 messages (3 already on the queue).",
    );
    for queue in ["DLQ.Q", "DEAD"] {
        let [before, after] = [&from, &to].map(|node| {
            let mut messages = node.records(&format!("dlq export {queue}"));
            for message in &mut messages {
                for key in ["position", "state", "record"] {
                    message[key].take();
                }
            }
            messages
        });
        assert_eq!(before, after);
    }
    to.run("dlq retry --all --expect 3");
    assert_eq!(to.depth("Q"), 3);
}

#[test]
fn a_message_of_the_largest_size_is_imported() {
    let node = Node::start();
    let body = "x".repeat(4 << 20);
    node.pipe("put Q -", &body, 0);
    node.mqsc("DEFINE QLOCAL(COPY)");
    node.pipe("dlq import - --to COPY", node.run("dlq export Q"), 0);
    assert!(node.run("get COPY") == body, "the body differs");
}
