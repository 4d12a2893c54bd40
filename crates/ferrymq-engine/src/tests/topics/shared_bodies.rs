//! A publication's body counts once in every limit, whatever the number of subscribers.

use ferrymq_types::Persistence;

use super::*;

const BODY: u64 = 100_000;
const SUBSCRIBERS: u64 = 20;

/// One body and the rows of its copies.
const ONCE: u64 = BODY + SUBSCRIBERS * 1_000;

fn subscribed(limits: Limits) -> World {
    let mut b = Bench::with(limits);
    for n in 0..SUBSCRIBERS {
        b.define(SUB, &format!("S{n}"), &[("TOPICSTR", "t"), ("DEST", "Q1")]);
    }
    b.world
}

fn body(digit: u8) -> String {
    digit.to_string().repeat(BODY.try_into().unwrap())
}

fn large(digit: u8, persistence: Persistence) -> Put {
    Put {
        persistence: Some(persistence),
        ..publication("t", &body(digit))
    }
}

fn in_unit(put: Put) -> Put {
    Put {
        syncpoint: Some(unit(1)),
        ..put
    }
}

#[test]
fn regression_a_body_counts_once_until_its_last_copy_is_gone() {
    for persistence in [Persistence::Persistent, Persistence::NonPersistent] {
        let mut w = subscribed(Limits {
            unit_of_work_bytes_max: ONCE,
            non_persistent_bytes_max: ONCE,
            cache_bytes_max: ONCE,
            ..Limits::default()
        });
        let held = |w: &World| w.engine.non_persistent_bytes() + w.engine.cache_bytes();
        w.begin(C1, unit(1));
        w.put(in_unit(large(1, persistence)));
        assert!((BODY..ONCE).contains(&w.engine.unit_of_work_bytes()));
        w.commit(C1, unit(1));
        w.reads = false;
        for _ in 0..SUBSCRIBERS {
            assert!((BODY..ONCE).contains(&held(&w)));
            assert_eq!(w.get_text("Q1"), body(1));
        }
        assert_eq!((held(&w), w.engine.unit_of_work_bytes()), (0, 0));
    }
}

#[test]
fn regression_each_shared_body_counts_towards_the_write_set() {
    let mut w = subscribed(Limits {
        write_set_bytes_max: 2 * ONCE,
        ..Limits::default()
    });
    let next = || in_unit(large(1, Persistence::Persistent));
    w.begin(C1, unit(1));
    w.put(next());
    w.put(next());
    assert_eq!(w.put_refused(next()), ReasonCode::SYNCPOINT_LIMIT_REACHED);
}

#[test]
fn regression_the_copies_of_a_publication_are_spilled_together() {
    let mut w = subscribed(Limits {
        non_persistent_bytes_max: 2 * BODY,
        spill_window_bytes: 2 * ONCE,
        ..Limits::default()
    });
    w.reads = false;
    for digit in 0..3 {
        w.put(large(digit, Persistence::NonPersistent));
    }
    let spilled: Vec<_> = w.spills.iter().map(|all| all.len() as u64).collect();
    assert_eq!(spilled, [SUBSCRIBERS; 2]);
    assert!((2 * BODY..2 * ONCE).contains(&w.engine.spill_backlog_bytes()));
    w.confirm_spill();
    w.confirm_spill();
    assert!(w.engine.non_persistent_bytes() < ONCE);
    w.reads = true;
    for digit in 0..3 {
        for _ in 0..SUBSCRIBERS {
            assert_eq!(w.get_text("Q1"), body(digit));
        }
    }
    assert!(w.disk.is_empty());
}

#[test]
fn copies_share_their_properties() {
    let mut w = subscribed(Limits::default());
    w.put(publication("t", "x"));
    let copies = w.browse("Q1");
    let [first, second] = [0, 1].map(|n| {
        copies[n]
            .message
            .descriptor
            .properties
            .iter()
            .next()
            .unwrap()
    });
    assert!(std::ptr::eq(first, second));
}
