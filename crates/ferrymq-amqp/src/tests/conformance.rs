//! The table of the standard's requirements names only tests that exist.

const TABLE: &str = include_str!("../../CONFORMANCE.md");

const SOURCES: [&str; 13] = [
    include_str!("consumers.rs"),
    include_str!("handshake.rs"),
    include_str!("input.rs"),
    include_str!("links.rs"),
    include_str!("producers.rs"),
    include_str!("sessions.rs"),
    include_str!("transactions.rs"),
    include_str!("../message/tests.rs"),
    include_str!("../../../../tests/amqp-clients/jms/src/Transactions.java"),
    include_str!("../../../../tests/amqp-clients/proton/test_links.py"),
    include_str!("../../../../tests/amqp-clients/proton/test_outcomes.py"),
    include_str!("../../../../tests/amqp-clients/proton/test_protocol.py"),
    include_str!("../../../../tests/tests/replication/amqp.rs"),
];

#[test]
fn each_requirement_has_an_existing_test_or_a_reason() {
    let rows = TABLE
        .lines()
        .filter(|line| line.starts_with("| ") && !line.starts_with("| Section"));
    let rows: Vec<Vec<_>> = rows
        .map(|row| row.split('|').map(str::trim).collect())
        .collect();
    assert!(!rows.is_empty());
    for row in rows {
        let ["", _, rule, tests, reason, ""] = row[..] else {
            panic!("{row:?}")
        };
        assert!(!tests.is_empty() || !reason.is_empty(), "{rule}");
        for name in tests.split_terminator(", ") {
            let definition = format!(" {}(", name.trim_matches('`'));
            assert!(
                SOURCES.iter().any(|source| source.contains(&definition)),
                "{name}"
            );
        }
    }
}
