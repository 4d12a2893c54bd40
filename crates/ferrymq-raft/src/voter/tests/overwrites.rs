//! Changes by other programs to the files of a voter that did not stop in order.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, UNIX_EPOCH};

use ferrymq_journal::OsDisk;

use super::{INTACT, open};
use crate::voter::{Cause, FILE_NAME, FileStamp, Host, LogPoint, OsHost, Voter};

type Files = BTreeMap<PathBuf, Vec<u8>>;

/// A machine whose clock is in 1970, so that every real change time is much later than the record.
#[derive(Debug)]
struct Past {
    directory: tempfile::TempDir,
    millis: AtomicU64,
    has_birth_times: bool,
    /// Whether the voter already sees the real times, as from a file server with its own clock.
    is_remote: bool,
}

impl Host for Past {
    fn boot_id(&self) -> Option<String> {
        Some("1".to_owned())
    }

    fn now(&self) -> Duration {
        Duration::from_millis(self.millis.load(Relaxed))
    }

    fn stamp(&self, name: &str) -> io::Result<FileStamp> {
        let real = OsHost::new(self.directory.path()).stamp(name)?;
        Ok(FileStamp {
            // The margin is for a test that stalls.
            changed: if self.is_remote {
                real.changed + Duration::from_secs(60)
            } else {
                self.now()
            },
            has_birth_time: self.has_birth_times,
            ..real
        })
    }
}

impl Past {
    fn start() -> (Arc<Self>, Voter<OsDisk>) {
        Self::start_on(true, false)
    }

    fn start_on(has_birth_times: bool, is_remote: bool) -> (Arc<Self>, Voter<OsDisk>) {
        let host = Arc::new(Self {
            has_birth_times,
            is_remote,
            directory: tempfile::tempdir().unwrap(),
            millis: 100_000.into(),
        });
        let disk = OsDisk::existing(host.directory.path());
        let voter = Voter::open(&disk, host.clone(), INTACT, |_| true).unwrap();
        (host, voter)
    }

    fn files(&self) -> Files {
        let entries = fs::read_dir(&self.directory).unwrap();
        let paths = entries.map(|entry| entry.unwrap().path());
        paths
            .map(|path| (path.clone(), fs::read(path).unwrap()))
            .collect()
    }

    /// As `cp -p` does.
    fn overwrite(&self, copy: &Files) {
        for (path, bytes) in copy {
            fs::write(path, bytes).unwrap();
        }
        let file = File::open(self.directory.path().join(FILE_NAME)).unwrap();
        file.set_modified(UNIX_EPOCH + self.now()).unwrap();
    }

    fn recovery(&self, boot: u32) -> Option<Cause> {
        open(self.directory.path(), boot, INTACT).recovery()
    }
}

fn acknowledge(voter: &Voter<OsDisk>, index: u64) {
    voter.note_last(LogPoint::new(3, index)).unwrap();
}

#[test]
fn regression_a_change_of_owner_mode_or_link_count_is_no_copy() {
    for writes in [0, 1, 10, 100] {
        let (host, voter) = Past::start();
        (0..writes).for_each(|write| acknowledge(&voter, write / 10));
        if writes == 100 {
            voter.sync().unwrap();
        }
        let links = tempfile::tempdir().unwrap();
        for path in host.files().keys() {
            chown(path, None, None).unwrap();
            fs::set_permissions(path, Permissions::from_mode(0o660)).unwrap();
            fs::hard_link(path, links.path().join(path.file_name().unwrap())).unwrap();
        }
        assert_eq!(host.recovery(1), None, "{writes} writes");
    }
}

#[test]
fn regression_a_file_server_whose_clock_is_ahead_starts_no_recovery() {
    assert_eq!(Past::start_on(false, true).0.recovery(1), None);
}

#[test]
fn without_birth_times_every_later_change_counts_as_a_copy() {
    let (host, _) = Past::start_on(false, false);
    assert_eq!(host.recovery(1), Some(Cause::Copied));
}

#[test]
fn an_older_copy_that_keeps_its_modification_time_is_recognised() {
    for boot in [1, 2] {
        for (has_marker, deletes_others) in
            [(true, false), (true, true), (false, false), (false, true)]
        {
            let (host, voter) = Past::start();
            let mut copy = host.files();
            copy.retain(|path, _| has_marker || path.ends_with(FILE_NAME));
            voter.note_vote(4).unwrap();
            host.overwrite(&copy);
            for path in host.files().keys() {
                if deletes_others && !copy.contains_key(path) {
                    fs::remove_file(path).unwrap();
                }
            }
            let case = (boot, has_marker, deletes_others);
            assert_eq!(host.recovery(boot), Some(Cause::Copied), "{case:?}");
        }
    }
}

#[test]
fn a_copy_that_lacks_one_unsynced_entry_is_recognised() {
    // Under light and sustained load: at once, later, and after the clock was set back.
    let times = |writes| [100_000, 100_100, 50_000].map(|millis| (writes, millis));
    for (writes, millis) in (0..25).flat_map(times) {
        let (host, voter) = Past::start();
        (0..writes).for_each(|write| acknowledge(&voter, write / 10));
        let mut copy = host.files();
        copy.retain(|path, _| path.ends_with(FILE_NAME));
        host.millis.store(millis, Relaxed);
        acknowledge(&voter, 11);
        host.overwrite(&copy);
        assert_eq!(host.recovery(1), Some(Cause::Copied), "{writes} {millis}");
    }
}

#[test]
fn after_a_reboot_the_marker_confirms_nothing() {
    assert_eq!(Past::start().0.recovery(2), Some(Cause::Copied));
}

#[test]
fn an_idle_voter_answers_a_change_of_owner_before_the_next_power_cut() {
    for has_birth_times in [true, false] {
        let (host, voter) = Past::start_on(has_birth_times, false);
        let before = host.files();
        voter.sync().unwrap();
        assert_eq!(host.files(), before);
        // The voter sees a change at this time, which is later than every real one.
        host.millis.store(1 << 45, Relaxed);
        voter.sync().unwrap();
        assert_eq!(host.recovery(2), Some(Cause::PowerCut));
    }
}

#[test]
fn sustained_load_does_not_rename_the_marker_for_each_entry() {
    let (host, voter) = Past::start();
    (11..100).for_each(|index| acknowledge(&voter, index));
    let before = host.files();
    acknowledge(&voter, 100);
    assert!(host.files().keys().eq(before.keys()));
}

#[test]
fn a_voter_works_without_its_marker_and_then_distrusts_every_change() {
    let (host, voter) = Past::start();
    for path in host
        .files()
        .keys()
        .filter(|path| !path.ends_with(FILE_NAME))
    {
        fs::remove_file(path).unwrap();
    }
    acknowledge(&voter, 9);
    voter.sync().unwrap();
    assert_eq!(host.recovery(1), Some(Cause::Copied));
}
