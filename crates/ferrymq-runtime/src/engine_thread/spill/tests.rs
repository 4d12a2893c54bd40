//! Writing, reading, compacting and forgetting spilled messages.

use super::*;
use ferrymq_types::MessageDescriptor;

fn message(n: u64, length: usize) -> (Sequence, Arc<Message>) {
    let byte = u8::try_from(n % 251).unwrap();
    let message = Message {
        descriptor: MessageDescriptor::default(),
        header: Bytes::from_static(b"head"),
        body: vec![byte; length].into(),
    };
    (Sequence::new(n), Arc::new(message))
}

fn files(directory: &Path) -> usize {
    std::fs::read_dir(directory).map_or(0, Iterator::count)
}

fn check(spill: &Spill, n: u64, length: usize) {
    let (row, body) = spill.read(Sequence::new(n)).unwrap().unwrap();
    assert_eq!(
        (&row.header[..], row.body_length as usize),
        (&b"head"[..], length)
    );
    assert_eq!(body, message(n, length).1.body);
}

#[test]
fn messages_come_back_until_they_are_forgotten_and_files_go_with_them() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("spill");
    let spill = Spill::open(&path, u64::MAX).unwrap();
    const LENGTH: usize = 1024 * 1024;
    for n in 0..100 {
        spill.write(&[message(n, LENGTH)]).unwrap();
    }
    assert_eq!(files(&path), 7);
    (0..100).for_each(|n| check(&spill, n, LENGTH));
    spill.forget((0..90).map(Sequence::new));
    assert!(files(&path) <= 2);
    assert!(spill.read(Sequence::new(5)).unwrap().is_none());
    (90..100).for_each(|n| check(&spill, n, LENGTH));
    spill.forget((90..100).map(Sequence::new));
    assert_eq!(files(&path), 0);
    assert_eq!(spill.state.lock().bytes, 0);
}

#[test]
fn a_file_that_is_mostly_unwanted_is_rewritten() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("spill");
    let spill = Spill::open(&path, u64::MAX).unwrap();
    const LENGTH: usize = 1024 * 1024;
    for n in 0..160 {
        spill.write(&[message(n, LENGTH)]).unwrap();
    }
    // One in sixteen stays.
    spill.forget((0..160).filter(|n| n % 16 != 0).map(Sequence::new));
    for _ in 0..20 {
        spill.rewrite().unwrap();
    }
    assert!(files(&path) <= 2, "{}", files(&path));
    (0..160)
        .filter(|n| n % 16 == 0)
        .for_each(|n| check(&spill, n, LENGTH));
}

#[test]
fn beyond_the_limit_nothing_is_written_and_u16_a_new_run_begins_empty() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("spill");
    let spill = Spill::open(&path, 10_000).unwrap();
    spill.write(&[message(1, 4_000)]).unwrap();
    let error = spill
        .write(&[message(2, 4_000), message(3, 4_000)])
        .unwrap_err();
    assert_eq!(reason(&error), ReasonCode::STORAGE_NOT_AVAILABLE);
    assert!(
        spill.read(Sequence::new(2)).unwrap().is_none(),
        "all or none"
    );
    check(&spill, 1, 4_000);
    let again = Spill::open(&path, 10_000).unwrap();
    assert!(again.read(Sequence::new(1)).unwrap().is_none());
    assert_eq!(files(&path), 0);
}

#[test]
fn regression_a_shared_body_is_written_once_and_stays_until_its_last_copy_is_forgotten() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("spill");
    const LENGTH: usize = 64 * 1024;
    let (_, publication) = message(7, LENGTH);
    let copies: Vec<_> = (1..=100)
        .map(|n| (Sequence::new(n), publication.clone()))
        .collect();
    let small = Spill::open(&path, LENGTH as u64 + 1_000).unwrap();
    small.write(&copies).unwrap_err();
    assert_eq!(files(&path), 0, "all or none");

    let spill = Spill::open(&path, u64::MAX).unwrap();
    spill.write(&copies).unwrap();
    assert!(spill.state.lock().bytes < 2 * LENGTH as u64);
    spill.write(&[message(101, 8 * LENGTH)]).unwrap();
    spill.forget((1..=101).filter(|n| *n != 7).map(Sequence::new));
    spill.state.lock().current = None;
    spill.rewrite().unwrap();
    assert!(spill.state.lock().bytes < 2 * LENGTH as u64);
    check(&spill, 7, LENGTH);
    spill.forget([Sequence::new(7)]);
    assert_eq!((files(&path), spill.state.lock().bodies.len()), (0, 0));
}

#[test]
fn u9_damage_is_named() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("spill");
    let spill = Spill::open(&path, u64::MAX).unwrap();
    spill.write(&[message(1, 4_000)]).unwrap();
    let file = path.join("00000000.spill");
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[2_000] ^= 1;
    std::fs::write(&file, bytes).unwrap();
    let error = spill.read(Sequence::new(1)).unwrap_err().to_string();
    assert!(error.contains("00000000.spill"), "{error}");
}
