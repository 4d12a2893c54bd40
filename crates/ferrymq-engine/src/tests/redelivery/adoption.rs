//! A policy reaches many queues in several steps.

use ferrymq_objects::Queue;
use ferrymq_types::UnitOfWorkId;

use super::service::wait;
use super::*;
use crate::request;
use crate::tests::harness::local;

/// `A` is on the first page, and `Z` on the fourth.
fn crowded() -> World {
    let mut w = dying_after(">", 1);
    w.is_checked = false;
    w.alter(|qmgr| {
        let names = (0..600).map(|n| format!("N{n}")).chain(["Z".to_owned()]);
        for (id, name) in (200..).zip(names) {
            qmgr.queues
                .insert(queue_name(&name), Queue::Local(local(id, &name)));
        }
    });
    w
}

#[test]
fn a_change_during_a_pass_loses_nothing_of_either() {
    let mut w = crowded();
    policy(&mut w, "Z", |p| p.max_failures = times(3));
    assert!(w.engine.is_adopting_definitions());
    policy(&mut w, "A", |p| p.max_failures = times(2));
    w.alter(|qmgr| qmgr.attributes.max_handles += 1);
    wait(&mut w, Duration::ZERO);
    w.put(put("Z", "x"));
    assert_eq!(deliveries(&mut w, "Z"), 3);
    w.put(put("A", "x"));
    for number in [201, 202] {
        fail_once(&mut w, "A", number);
    }
    assert_eq!(w.depth("DLQ.A"), 1);
}

#[test]
fn no_dead_letter_expires_by_a_policy_that_has_been_replaced() {
    let mut w = crowded();
    policy(&mut w, "Z", |p| p.dead_letter_expiry = Some(10));
    w.put(put("Z", "x"));
    fail_once(&mut w, "Z", 1);
    wait(&mut w, SECOND);
    policy(&mut w, "Z", |p| p.dead_letter_expiry = Some(100));
    wait(&mut w, 20 * SECOND);
    assert_eq!(w.depth("DLQ.Z"), 1);
    wait(&mut w, 100 * SECOND);
    assert_eq!(w.depth("DLQ.Z"), 0);
}

#[test]
fn overdue_dead_letters_are_counted_across_pages() {
    let mut w = crowded();
    let mut number = 0_u128;
    for (queue, count) in [("A", 150), ("Z", 300), ("Z", 7)] {
        wait(&mut w, 20 * SECOND);
        for _ in 0..count {
            number += 1;
            let id = UnitOfWorkId::new(number.to_le_bytes());
            w.put(put(queue, "x"));
            w.begin(C1, id);
            w.get_in(queue, id);
            w.back_out(C1, id);
        }
    }
    policy(&mut w, ">", |p| p.dead_letter_expiry = Some(10));
    wait(&mut w, Duration::ZERO);
    let overdue = w.query(request::TakeOverdue);
    assert!(matches!(overdue, Ok(Reply::Overdue(450))), "{overdue:?}");
    assert_eq!((w.depth("DLQ.A"), w.depth("DLQ.Z")), (0, 7));
}
