use std::fs;
use std::path::Path;

use super::chain::{FILE_BYTES, file_path};
use super::throttle::REFUSALS_PER_ADDRESS_MAX;
use super::*;

fn open(directory: &Path) -> Actor {
    let log = AuditLog::open(directory.to_owned(), 2 * FILE_BYTES, Clock::start()).unwrap();
    let origin = Origin {
        address: ([127, 0, 0, 1], 1).into(),
        interface: Interface::Grpc,
    };
    Actor::new(Arc::new(log), "alice".to_owned(), origin)
}

fn write(actor: &Actor, count: usize, detail: &str) {
    for _ in 0..count {
        actor.allowed(Action {
            name: "mqsc",
            detail,
            ..Action::default()
        });
    }
    actor.log.sync(false);
}

fn read(actor: &Actor, newest_first: bool) -> Vec<Entry> {
    let mut entries = Vec::new();
    let visit = |entry| {
        entries.push(entry);
        true
    };
    actor
        .log
        .snapshot()
        .read(&(0..u64::MAX), newest_first, visit)
        .unwrap();
    entries
}

#[test]
fn removed_and_reordered_entries_are_detected_after_a_restart_too() {
    for kept in [
        &[1_usize, 2][..],
        &[0, 2],
        &[0, 1],
        &[1, 0, 2],
        &[0, 0, 1, 2],
        &[],
    ] {
        let directory = tempfile::tempdir().unwrap();
        let actor = open(directory.path());
        write(&actor, 3, "DESCR(',\"hash\":\"x\"}\n')");
        assert_eq!(actor.log.snapshot().verify().problem, None);

        let path = file_path(directory.path(), 1);
        let text = fs::read_to_string(&path).unwrap();
        let lines: Vec<&str> = text.split_inclusive('\n').collect();
        fs::write(
            &path,
            kept.iter().map(|index| lines[*index]).collect::<String>(),
        )
        .unwrap();
        assert!(actor.log.snapshot().verify().problem.is_some(), "{kept:?}");

        let restarted = open(directory.path());
        write(&restarted, 1, "");
        assert!(
            restarted.log.snapshot().verify().problem.is_some(),
            "{kept:?}"
        );
    }
}

#[test]
fn a_torn_last_line_is_cut_off() {
    let directory = tempfile::tempdir().unwrap();
    write(&open(directory.path()), 2, "");
    let path = file_path(directory.path(), 1);
    fs::write(
        &path,
        fs::read_to_string(&path).unwrap() + "{\"sequence\":3,\0\0",
    )
    .unwrap();
    let actor = open(directory.path());
    write(&actor, 1, "");
    let verification = actor.log.snapshot().verify();
    assert_eq!((verification.entries, verification.problem), (3, None));
}

#[test]
fn pruning_keeps_the_chain_valid_and_deleting_a_file_does_not() {
    let directory = tempfile::tempdir().unwrap();
    write(&open(directory.path()), 100, &"x".repeat(DETAIL_BYTES_MAX));
    let actor = open(directory.path());
    assert_eq!(actor.log.snapshot().verify().problem, None);
    assert!(
        read(&actor, false)
            .iter()
            .map(|entry| entry.sequence)
            .eq(65..=100)
    );
    assert!(
        read(&actor, true)
            .iter()
            .map(|entry| entry.sequence)
            .eq((65..=100).rev())
    );

    fs::remove_file(file_path(directory.path(), 65)).unwrap();
    let problem = open(directory.path())
        .log
        .snapshot()
        .verify()
        .problem
        .unwrap();
    assert!(problem.ends_with("entry 65 is missing"), "{problem}");
}

#[test]
fn excess_refusals_are_counted_and_actions_are_still_recorded() {
    let directory = tempfile::tempdir().unwrap();
    let actor = open(directory.path());
    for _ in 0..REFUSALS_PER_ADDRESS_MAX + 7 {
        actor.refused(Action::default());
    }
    actor.allowed(Action::default());
    actor.log.sync(true);
    let entries = read(&actor, true);
    assert_eq!(entries.len(), REFUSALS_PER_ADDRESS_MAX as usize + 2);
    assert!(entries[0].detail.starts_with("7 entries"));
    assert_eq!(entries[1].result, "allowed");
}
