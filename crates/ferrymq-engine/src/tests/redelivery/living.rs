//! Messages that are on their way: rows 1 to 4 and 13 of the state table.

use super::*;
use crate::request;

fn three(change: impl FnOnce(&mut RedeliveryPolicy)) -> World {
    let mut w = world("A", change);
    for text in ["1", "2", "3"] {
        w.put(put("A", text));
    }
    w
}

#[test]
fn rows_1_2_3_what_is_got_and_committed_is_gone() {
    let mut w = three(|p| p.max_failures = times(3));
    w.begin(C1, unit(1));
    assert_eq!(&w.get_in("A", unit(1)).1.message.body[..], b"1");
    assert_eq!(w.browse_texts("A"), ["2", "3"], "nobody else has it");
    w.done(
        C1,
        request::Commit {
            id: unit(1),
            failures: None,
        },
    );
    w.crash();
    assert_eq!(w.browse_texts("A"), ["2", "3"]);
    assert!(w.rows.account.is_empty(), "nothing happened to it");
}

#[test]
fn row_4_what_fails_is_back_in_its_place_and_counted() {
    let mut w = three(|p| p.max_failures = times(3));
    w.begin(C1, unit(1));
    for _ in 0..2 {
        w.get_in("A", unit(1));
    }
    w.back_out(C1, unit(1));
    assert_eq!(w.browse_texts("A"), ["1", "2", "3"]);
    w.crash();
    let counts: Vec<u32> = w.browse("A").iter().map(|m| m.backout_count).collect();
    assert_eq!(counts, [1, 1, 0]);
}

/// What somebody has does not expire: the commit wins, and after a rollback it failed and then expired.
#[test]
fn row_13_what_somebody_has_does_not_expire() {
    for commits in [true, false] {
        let mut w = dying_after("A", 3);
        let mut short = put("A", "x");
        short.descriptor.expires_at = w.until(SECOND);
        w.put(short);
        w.begin(C1, unit(1));
        w.get_in("A", unit(1));
        w.pass(60 * SECOND);
        assert_eq!(w.depth("A"), 1);
        if commits {
            w.done(
                C1,
                request::Commit {
                    id: unit(1),
                    failures: None,
                },
            );
            assert_eq!(w.depth("A"), 0);
            assert!(w.rows.account.is_empty());
        } else {
            w.back_out(C1, unit(1));
            w.pass(60 * SECOND);
            assert_eq!(w.browse_texts("DLQ.A"), ["x"]);
            let death = record(&mut w, "DLQ.A").current.unwrap();
            assert_eq!(death.reason, ReasonCode::EXPIRED_AFTER_FAILURE);
        }
    }
}
