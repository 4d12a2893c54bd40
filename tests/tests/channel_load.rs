//! `ferrymq bench channel`: loads through channels between two nodes of its own, over mutual TLS. Each load fails unless every message
//! arrives once and whole.

use ferrymq_tests::command_line::{Home, check, json};

/// The rows, as they come.
const ROWS: [&str; 9] = [
    "persistent",
    "cpu",
    "distance",
    "fast",
    "quiet",
    "reconnect",
    "single",
    "wan",
    "slow",
];

#[test]
fn every_row_is_measured_and_nothing_is_lost() {
    let home = Home::new();
    let dir = tempfile::tempdir().expect("a directory");
    let here = dir.path().to_string_lossy();
    let run = |options: &[&str]| {
        let words = [
            "bench", "channel", "--runs", "1", "-o", "json", "--dir", &here,
        ];
        json(&check(&home.run(&[&words[..], options].concat()), 0).0)
    };
    let report = run(&["--messages", "1000"]);
    let rows = report["rows"].as_array().expect("rows");
    let names: Vec<&str> = rows.iter().filter_map(|row| row["row"].as_str()).collect();
    assert_eq!(names, ROWS);
    for row in rows {
        let reached = row["reached"].as_f64().expect("a number");
        assert!(reached > 0.0 && reached.is_finite(), "{row}");
    }
    // Longer than a frame.
    let long = ["persistent", "fast", "--messages", "20", "--size", "700KiB"];
    let report = run(&long);
    assert_eq!(report["rows"].as_array().map(Vec::len), Some(2), "{report}");
    let left = std::fs::read_dir(dir.path()).expect("read it").count();
    assert_eq!(left, 0, "it takes its directory with it");
}
