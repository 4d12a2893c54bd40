//! Filters of the message log.

use ferrymq_tests::command_line::assert_has;

use crate::dlq_operations::Node;

#[test]
fn the_log_is_filtered_by_cause_text_or_hash() {
    let node = Node::start();
    let causes = ["row-17-locked", "table-locked", "bad-input"];
    let ids = causes.map(|cause| {
        let id = node.run("put Q x").trim().to_owned();
        node.run(&format!("get Q --rollback --cause {cause}"));
        id
    });
    let dead_lettered = |cause: &str| -> Vec<String> {
        node.records(&format!("dlq log --cause {cause}"))
            .iter()
            .filter(|entry| entry["from"] == "Q")
            .map(|entry| entry["message_id"].as_str().expect("an id").to_owned())
            .collect()
    };
    assert_eq!(dead_lettered("LOCKED"), ids[..2]);
    // A short hexadecimal word is also a text.
    assert_eq!(dead_lettered("bad"), ids[2..]);
    assert!(dead_lettered("timeout").is_empty());
    let entries = node.records("dlq log");
    let hash = entries[0]["cause_hash"].as_str().expect("a hash");
    assert_eq!(dead_lettered(hash), ids[..1]);

    // The complete text still matches when no dead letter has that cause.
    node.run("dlq retry DLQ.Q --all");
    assert_eq!(dead_lettered("row-99-locked"), ids[..1]);
    assert_has(&node.exits("dlq log --cause locked", 0).1, "complete text");
    assert_has(&node.exits("dlq log --cause=", 2).1, "expected a text");
}
