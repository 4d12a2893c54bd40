use std::time::Duration;

use ferrymq_store::Pressure;

use super::*;

const MIB: u64 = 1024 * 1024;

/// A journal of 100 MiB.
fn journal(used: u64, in_units_of_work: u64) -> Room {
    let pressure = Pressure {
        used: used * MIB,
        reserved: in_units_of_work * MIB,
        limit: 100 * MIB,
    };
    Room::new(pressure, !pressure.is_full(), false)
}

fn admission(room: Room) -> Arc<Admission> {
    let admission = Admission::new(40 * MIB);
    admission.update(room, Instant::now());
    admission
}

fn producer(number: u64) -> Producer {
    Producer::Connection(ConnectionId(number))
}

#[test]
fn u19_puts_under_way_cannot_take_the_reserve_of_gets() {
    let admission = admission(journal(80, 0));
    let first = admission.reserve(producer(1), 4 * MIB).unwrap();
    let mut second = admission.reserve(producer(2), 4 * MIB).unwrap_err();
    assert_eq!(admission.short_since(), None);
    admission.update(journal(84, 0), Instant::now());
    let mut light = admission.reserve(producer(3), 1000).unwrap_err();
    drop(first);
    assert!(second.try_recv().is_err() && admission.short_since().is_some());
    assert!(light.try_recv().unwrap().has_journal_room());

    admission.update(journal(30, 0), Instant::now());
    assert!(second.try_recv().unwrap().has_journal_room());
    assert_eq!(admission.short_since(), None);
}

#[test]
fn u19_puts_wait_only_for_a_checkpoint_and_within_the_limit() {
    let admission = admission(journal(90, 0));
    let mut put = admission.reserve(producer(1), 1000).unwrap_err();
    let since = admission.short_since().unwrap();
    admission.update(journal(91, 0), since + Duration::from_secs(19));
    assert!(put.try_recv().is_err());
    admission.update(journal(91, 0), since + Duration::from_secs(20));
    assert!(!put.try_recv().unwrap().has_journal_room());

    let full_disk = Room::new(
        Pressure {
            used: 60,
            reserved: 0,
            limit: 100,
        },
        false,
        true,
    );
    for (room, fits) in [
        (journal(10, 0), true),
        (journal(40, 49), true),
        (journal(40, 50), false),
        (full_disk, false),
    ] {
        admission.update(room, since);
        let put = admission.reserve(producer(1), 2 * MIB).unwrap();
        assert_eq!(put.has_journal_room(), fits, "{room:?}");
    }
}

#[test]
fn regression_other_producers_do_not_wait_for_the_backlog_of_one() {
    let admission = admission(journal(0, 0));
    let put = |number| admission.reserve(producer(number), MIB);
    let under_way = [put(1).unwrap(), put(1).unwrap()];
    let mut backlog = [(); 60].map(|()| put(1).unwrap_err());
    let mut large = put(2).unwrap_err();
    assert!(admission.reserve(producer(3), 1000).is_ok());
    drop(under_way);
    let admitted = [
        backlog[0].try_recv(),
        large.try_recv(),
        backlog[1].try_recv(),
    ];
    assert_eq!(admitted.map(|it| it.is_ok()), [true, true, false]);
}

#[test]
fn a_message_above_the_memory_limit_goes_alone_and_commits_count_too() {
    let admission = Admission::new(MIB);
    admission.update(journal(0, 0), Instant::now());
    let commit = admission.charge(producer(1), MIB / 2);
    let mut large = admission.reserve(producer(2), 4 * MIB).unwrap_err();
    drop(commit);
    let _large = large.try_recv().unwrap();
    assert!(admission.reserve(producer(1), MIB / 2).is_err());
}

#[test]
fn callers_that_give_up_leave_nothing_behind() {
    let admission = admission(journal(90, 0));
    let [first, second, third] =
        [1, 2, 3].map(|n| admission.reserve(producer(n), MIB).unwrap_err());
    drop(second);
    admission.prune();
    assert_eq!(admission.0.lock().turns.len(), 2);
    drop(first);
    admission.update(journal(0, 0), Instant::now());
    assert_eq!(admission.0.lock().window.bytes(), MIB);
    drop(third);
    let state = admission.0.lock();
    assert!(state.reserved.is_empty() && state.waiting.is_empty() && state.turns.is_empty());
}
