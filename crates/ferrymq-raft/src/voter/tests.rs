mod overwrites;

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_journal::OsDisk;

use crate::voter::*;

/// A real directory, with a boot id that the test sets. No file is later than its clock.
#[derive(Debug)]
struct Machine {
    files: OsHost,
    boot: u32,
}

impl Host for Machine {
    fn boot_id(&self) -> Option<String> {
        Some(self.boot.to_string())
    }

    fn now(&self) -> Duration {
        self.files.now() + Duration::from_secs(3600)
    }

    fn stamp(&self, name: &str) -> io::Result<FileStamp> {
        self.files.stamp(name)
    }
}

fn at(term: u64, index: u64) -> Option<LogPoint> {
    Some(LogPoint::new(term, index))
}

fn open(directory: &Path, boot: u32, found: Found) -> Voter<OsDisk> {
    let host = Arc::new(Machine {
        files: OsHost::new(directory),
        boot,
    });
    let has = |entry| Some(entry) <= found.last;
    Voter::open(&OsDisk::existing(directory), host, found, has).unwrap()
}

const INTACT: Found = Found::new(3, Some(LogPoint::new(3, 10)), false);

/// The directory of a voter that was killed after it had acknowledged [`INTACT`].
fn killed() -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    let voter = open(directory.path(), 1, Found::new(0, None, false));
    assert_eq!(voter.recovery(), None);
    voter.note_vote(3).unwrap();
    voter.note_last(LogPoint::new(3, 10)).unwrap();
    directory
}

fn report(term: u64, last: Option<LogPoint>) -> Report {
    Report::new(term, last, false, [1, 2, 3].into())
}

fn review(voter: &Voter<OsDisk>, own: &Report, peers: &[(u64, Report)]) -> Step {
    let peers = BTreeMap::from_iter(peers.iter().cloned());
    voter.review((1, own), &peers, POWER_CUT_WAIT / 2)
}

#[test]
fn each_kind_of_loss_has_its_cause_and_outlasts_a_restart() {
    for (boot, found, cause) in [
        (1, INTACT, None),
        (2, INTACT, Some(Cause::PowerCut)),
        (
            1,
            Found::new(3, at(3, 10), true),
            Some(Cause::DiscardedTail),
        ),
        (
            2,
            Found::new(3, at(3, 9), false),
            Some(Cause::MissingEntries),
        ),
        (1, Found::new(2, at(3, 10), false), Some(Cause::OlderVote)),
    ] {
        let directory = killed();
        let voter = open(directory.path(), boot, found);
        assert_eq!(voter.recovery(), cause);
        voter.close().unwrap();
        let voter = open(
            directory.path(),
            3,
            Found::new(found.term, found.last, false),
        );
        assert_eq!(voter.recovery(), cause);
        assert_eq!(voter.may_follow(), cause != Some(Cause::OlderVote));
    }
}

#[test]
fn a_copy_is_recognised_however_it_is_put_back() {
    for is_written_in_place in [true, false] {
        let directory = killed();
        let (file, copy) = (
            directory.path().join(FILE_NAME),
            directory.path().join("copy"),
        );
        open(directory.path(), 1, INTACT).close().unwrap();
        fs::copy(&file, &copy).unwrap();
        open(directory.path(), 1, INTACT).close().unwrap();
        if is_written_in_place {
            fs::copy(&copy, &file).unwrap();
        } else {
            fs::rename(&copy, &file).unwrap();
        }
        assert_eq!(
            open(directory.path(), 1, INTACT).recovery(),
            Some(Cause::Copied)
        );
    }
}

#[test]
fn the_record_survives_damage_to_one_of_its_copies() {
    for (bytes, cause) in [
        (&[9][..], None),
        (&[600], None),
        (&[9, 600], Some(Cause::DamagedRecord)),
    ] {
        let directory = killed();
        let file = directory.path().join(FILE_NAME);
        let mut content = fs::read(&file).unwrap();
        bytes.iter().for_each(|at| content[*at] ^= 1);
        fs::write(&file, content).unwrap();
        assert_eq!(open(directory.path(), 1, INTACT).recovery(), cause);
    }
}

#[test]
fn a_truncation_is_no_loss() {
    let directory = killed();
    open(directory.path(), 1, INTACT)
        .note_truncation(at(2, 4))
        .unwrap();
    let voter = open(directory.path(), 1, Found::new(3, at(2, 4), false));
    assert_eq!(voter.recovery(), None);
}

#[test]
fn a_voter_that_lost_an_entry_votes_only_once_all_have_reported() {
    let (directory, own) = (killed(), report(3, at(3, 9)));
    let voter = open(directory.path(), 1, Found::new(3, own.last, true));
    let lagging = (3, report(3, at(3, 9)));
    for _ in 0..3 {
        let step = review(&voter, &own, std::slice::from_ref(&lagging));
        assert_eq!(step, Step::Waiting([2].into()));
    }
    assert!(!voter.may_vote_for(at(3, 99)) && voter.may_vote_for(at(4, 11)));
    let all = [lagging, (2, report(3, at(3, 10)))];
    assert_eq!(review(&voter, &own, &all), Step::CatchingUp);
    assert!(!voter.may_vote_for(at(3, 9)) && voter.may_vote_for(at(3, 10)));
    voter.note_last(LogPoint::new(3, 10)).unwrap();
    assert_eq!(voter.recovery(), None);
}

#[test]
fn a_leader_repairs_a_voter_while_another_is_absent() {
    let (directory, own) = (killed(), report(3, at(3, 9)));
    let voter = open(directory.path(), 1, Found::new(3, own.last, true));
    let leader = |term| Report::new(term, at(term, 12), true, own.voters.clone());
    assert_eq!(
        review(&voter, &own, &[(2, leader(2))]),
        Step::Waiting([3].into())
    );
    assert_eq!(review(&voter, &own, &[(2, leader(3))]), Step::CatchingUp);
    voter.note_last(LogPoint::new(3, 11)).unwrap();
    assert!(voter.recovery().is_some());
    voter.note_last(LogPoint::new(3, 12)).unwrap();
    assert_eq!(voter.recovery(), None);
}

#[test]
fn a_voter_that_forgot_its_vote_follows_nobody_before_its_term_is_raised() {
    let (directory, own) = (killed(), report(2, at(2, 5)));
    let voter = open(directory.path(), 1, Found::new(2, own.last, false));
    let deposed = (2, Report::new(2, at(2, 6), true, own.voters.clone()));
    let step = review(&voter, &own, std::slice::from_ref(&deposed));
    assert_eq!(step, Step::Waiting([3].into()));
    let all = [deposed, (3, report(4, at(3, 10)))];
    assert_eq!(review(&voter, &own, &all), Step::RaiseTerm(4));
    assert!(!voter.may_follow() && !voter.may_vote_for(at(9, 99)));
    assert_eq!(review(&voter, &report(4, own.last), &all), Step::CatchingUp);
    assert!(voter.may_follow() && !voter.may_vote_for(at(2, 6)));
}

#[test]
fn the_newest_log_says_who_must_report() {
    let (directory, own) = (killed(), report(3, at(3, 9)));
    let voter = open(directory.path(), 1, Found::new(3, own.last, true));
    let newer = Report::new(3, at(3, 20), false, [1, 2, 4].into());
    let peers = [(2, newer), (3, report(3, at(3, 9)))];
    assert_eq!(review(&voter, &own, &peers), Step::Waiting([4].into()));
}

#[test]
fn after_a_power_cut_only_a_majority_stops_waiting() {
    let (directory, own) = (killed(), report(3, INTACT.last));
    let voter = open(directory.path(), 2, INTACT);
    for _ in 0..3 {
        assert_eq!(review(&voter, &own, &[]), Step::Waiting([2, 3].into()));
    }
    let peer = [(2, own.clone())];
    assert_eq!(review(&voter, &own, &peer), Step::Waiting([3].into()));
    assert_eq!(
        review(&voter, &own, &peer),
        Step::StoppedWaiting([3].into())
    );
    assert_eq!(voter.recovery(), None);
}

#[test]
fn the_end_of_the_wait_does_not_give_up_an_entry_that_a_running_voter_has() {
    let (directory, own) = (killed(), report(3, INTACT.last));
    let voter = open(directory.path(), 2, INTACT);
    let peer = [(2, report(3, at(3, 11)))];
    assert_eq!(review(&voter, &own, &peer), Step::Waiting([3].into()));
    assert_eq!(review(&voter, &own, &peer), Step::CatchingUp);
    assert!(!voter.may_vote_for(at(3, 10)) && voter.may_vote_for(at(3, 11)));
}

#[test]
fn the_wait_after_a_power_cut_also_ends_while_an_absent_voter_is_being_replaced() {
    let directory = killed();
    let own = Report::new(3, INTACT.last, false, [1, 2, 3, 4].into());
    let (voter, peer) = (open(directory.path(), 2, INTACT), [(2, own.clone())]);
    assert_eq!(review(&voter, &own, &peer), Step::Waiting([3, 4].into()));
    assert_eq!(
        review(&voter, &own, &peer),
        Step::StoppedWaiting([3, 4].into())
    );
}

#[test]
fn an_orderly_stop_is_trusted_after_a_reboot() {
    let directory = killed();
    open(directory.path(), 1, INTACT).close().unwrap();
    assert_eq!(open(directory.path(), 2, INTACT).recovery(), None);
}
