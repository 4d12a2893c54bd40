//! A power cut on ext4 before each sync, link and removal of a checkpoint that ingests a file, those inside RocksDB included.

use std::fs::{self, File};
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::Command;

use ferrymq_store_rocksdb::RocksRows;
use ferrymq_tests::file_faults;
use ferrymq_tests::power::PoweredDisk;
use ferrymq_tests::skip::skipped;
use nix::sys::signal::Signal;

use super::{CHILD, ROCKS, checkpoint, compare, copy, filled, open, temporary};

/// Kills a working store before step `number`, and returns the steps up to that one.
fn run_until_step(directory: &Path, library: &Path, number: usize, has_links: bool) -> String {
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "crash_child", "--nocapture"])
        .env(CHILD, directory)
        .env("LD_PRELOAD", library)
        .env("KILL_AT_STEP", number.to_string())
        .envs((!has_links).then_some(("NO_HARD_LINKS", "1")))
        .output()
        .unwrap();
    assert_eq!(
        output.status.signal(),
        Some(Signal::SIGKILL as i32),
        "{output:?}"
    );
    String::from_utf8(output.stderr).unwrap()
}

/// The store has every acknowledged message, also after it has repeated the checkpoint.
fn assert_whole(directory: &Path, acknowledged: u64) {
    let findings = || RocksRows::check(&directory.join("rows"), None, ROCKS).unwrap();
    assert_eq!(findings(), []);
    let (mut store, rows, position) = open(directory).unwrap();
    assert!(position.get() >= acknowledged);
    assert!(!directory.join("rows/ingest.tmp").exists());
    compare(&store, &rows, position).unwrap();
    checkpoint(&mut store);
    compare(&store, &rows, position).unwrap();
    drop(store);
    assert_eq!(findings(), []);
}

/// With `keeps_names`, the file system has just committed its journal: unsynced names survive, and unsynced data does not.
fn cut_at_each_step(has_links: bool, keeps_names: bool) {
    let outside = temporary();
    let at = |name| outside.path().join(name);
    let disk = match PoweredDisk::make(at("image"), &at("disk"), 32) {
        Ok(disk) => disk,
        Err(error) => return skipped(error),
    };
    let (library, (original, _)) = (file_faults::build(outside.path()), filled());
    let directory = disk.directory().join("store");
    for number in 1.. {
        for part in ["journal", "rows"] {
            copy(&original.path().join(part), &directory.join(part));
        }
        nix::unistd::syncfs(File::open(&directory).unwrap()).unwrap();
        let steps = run_until_step(&directory, &library, number, has_links);
        eprintln!(
            "cut before step {number}: {}",
            steps.lines().last().unwrap()
        );
        let acknowledged = fs::read_to_string(directory.join("acknowledged")).unwrap();
        if keeps_names {
            let other = File::create(directory.join("other")).unwrap();
            other.sync_all().unwrap();
        }
        disk.cut().unwrap();
        disk.restore().unwrap();
        assert_whole(&directory, acknowledged.parse().unwrap());
        fs::remove_dir_all(&directory).unwrap();

        // The checkpoint ends in the journal's guard.
        let (_, ingestion) = steps.split_once("link ingest.tmp").unwrap_or_default();
        if ingestion.contains("sync guard.bin") {
            for step in [".sst", "sync rows", "sync MANIFEST", "remove ingest.tmp"] {
                assert!(ingestion.contains(step), "no {step} in {steps}");
            }
            return;
        }
    }
}

#[test]
fn u13_a_power_cut_at_each_step_of_an_ingestion_loses_nothing() {
    cut_at_each_step(true, false);
}

#[test]
fn u13_a_power_cut_that_keeps_the_unsynced_names_of_an_ingestion_loses_nothing() {
    cut_at_each_step(true, true);
}

#[test]
fn u13_a_power_cut_in_an_ingestion_without_hard_links_loses_nothing() {
    cut_at_each_step(false, true);
}
