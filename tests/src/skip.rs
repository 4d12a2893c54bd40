//! Tests that cannot set themselves up: a failure in CI, and a listed skip elsewhere.

use std::fmt::Display;
use std::fs::OpenOptions;
use std::io::Write as _;
use std::path::{Path, PathBuf};

/// Records that the current test is skipped, under the name of its thread.
///
/// # Panics
/// With `CI=true`.
pub fn skipped(reason: impl Display) {
    skipped_as(std::thread::current().name().unwrap_or("a test"), reason);
}

/// Appends `name: reason` to the file in `FERRYMQ_SKIPPED`, which `cargo xtask test` prints last.
///
/// # Panics
/// With `CI=true`, or if the file cannot be written.
pub fn skipped_as(name: &str, reason: impl Display) {
    let in_ci =
        std::env::var("CI").is_ok_and(|value| value == "1" || value.eq_ignore_ascii_case("true"));
    let list = std::env::var_os("FERRYMQ_SKIPPED").map(PathBuf::from);
    record(&format!("{name}: {reason}"), in_ci, list.as_deref());
}

fn record(entry: &str, in_ci: bool, list: Option<&Path>) {
    assert!(
        !in_ci,
        "set-up failed, and CI=true allows no skips: {entry}"
    );
    // One line in one write, because tests append concurrently.
    let line = format!(
        "{}\n",
        entry.split_whitespace().collect::<Vec<_>>().join(" ")
    );
    let written = match list {
        Some(path) => OpenOptions::new()
            .create(true)
            .append(true)
            .open(path)
            .and_then(|mut file| file.write_all(line.as_bytes())),
        // The test runner would hide `eprintln!` for a test that passes.
        None => std::io::stderr().write_all(format!("SKIPPED {line}").as_bytes()),
    };
    written.expect("record the skipped test");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skips_are_listed_one_per_line() {
        let directory = tempfile::tempdir().unwrap();
        let list = directory.path().join("skipped");
        record("a: mount failed:\n  not permitted\n", false, Some(&list));
        record("b: no TUN", false, Some(&list));
        let text = std::fs::read_to_string(list).unwrap();
        assert_eq!(text, "a: mount failed: not permitted\nb: no TUN\n");
    }

    #[test]
    #[should_panic(expected = "CI=true allows no skips: b: no TUN")]
    fn a_skip_fails_in_ci() {
        record("b: no TUN", true, None);
    }
}
