//! Alerts: operators are told when something is wrong with a queue, and when no more.

use ferrymq_deadletter::{Alert, GROWTH_WINDOW, UNATTENDED_MAX};
use ferrymq_objects::DeadLetterRule;
use ferrymq_types::ObjectName;

use super::moves::{GONE, page, request};
use super::*;
use crate::limits::ALERT_INTERVAL;
use crate::request;

pub(super) fn raised(w: &mut World) -> Vec<(String, Alert)> {
    match w.answer(C1, request::Alerts).1 {
        Ok(Reply::Alerts(alerts)) => {
            let alerts = alerts.into_iter();
            alerts
                .map(|raised| (raised.queue.to_string(), raised.alert))
                .collect()
        }
        other => panic!("{other:?}"),
    }
}

fn said(w: &World, wanted: Alert, on: bool) -> usize {
    let events = w.events.iter().filter(|(_, event)| {
        matches!(event, Event::Alert { alert, raised, .. } if *alert == wanted && *raised == on)
    });
    events.count()
}

fn dead() -> World {
    let mut w = dying_after("A", 1);
    w.put(put("A", "x"));
    fail_once(&mut w, "A", 1);
    w
}

#[test]
fn what_nobody_sees_to_is_told_once_and_so_is_its_end() {
    let mut w = dead();
    w.pass(Duration::ZERO);
    assert_eq!(raised(&mut w), []);
    let looks = UNATTENDED_MAX.as_secs() / ALERT_INTERVAL.as_secs();
    for _ in 0..looks {
        assert_eq!(raised(&mut w), []);
        w.pass(ALERT_INTERVAL);
    }
    let alert = ("DLQ.A".to_owned(), Alert::Unattended);
    assert_eq!(raised(&mut w), [alert]);
    w.pass(ALERT_INTERVAL);
    assert_eq!(said(&w, Alert::Unattended, true), 1);
    page(&mut w, request("DLQ.A", GONE));
    w.pass(ALERT_INTERVAL);
    assert_eq!(raised(&mut w), []);
    assert_eq!(said(&w, Alert::Unattended, false), 1);
    assert_eq!(w.engine.next_tick(), None, "there is nothing to watch");
}

#[test]
fn a_start_finds_what_lies_there() {
    let mut w = dead();
    w.crash();
    w.pass(Duration::ZERO);
    w.pass(UNATTENDED_MAX);
    assert_eq!(raised(&mut w), [("DLQ.A".to_owned(), Alert::Unattended)]);
}

#[test]
fn what_was_urgent_before_is_not_told_of_the_next_one() {
    let mut w = dead();
    let name = ObjectName::new("R").unwrap();
    w.alter(|qmgr| {
        let mut rule = DeadLetterRule::with_defaults(name.clone());
        rule.alert = true;
        qmgr.dead_letter_rules.insert(name.clone(), rule);
    });
    w.put(put("A", "y"));
    fail_once(&mut w, "A", 2);
    w.pass(ALERT_INTERVAL);
    assert_eq!(said(&w, Alert::Urgent, true), 1);
    page(&mut w, request("DLQ.A", GONE));
    w.pass(ALERT_INTERVAL);
    assert_eq!(raised(&mut w), []);
    w.alter(|qmgr| {
        qmgr.dead_letter_rules.remove(&name);
    });
    w.put(put("A", "z"));
    fail_once(&mut w, "A", 3);
    w.pass(ALERT_INTERVAL);
    assert_eq!(raised(&mut w), []);
}

#[test]
fn circles_and_queues_that_take_nothing_are_told() {
    let mut w = World::new();
    for (queue, other) in [("A", "BO"), ("BO", "A"), ("B", "FIFO")] {
        w.alter_local(queue, |q| {
            q.backout_threshold = 1;
            q.backout_requeue_name = Some(queue_name(other));
        });
    }
    w.alter_local("FIFO", |q| q.max_depth = 0);
    w.put(put("A", "x"));
    for (number, queue) in (1..).zip(["A", "BO", "A"]) {
        fail_once(&mut w, queue, number);
    }
    w.put(put("B", "y"));
    fail_once(&mut w, "B", 4);
    assert_eq!(w.browse_texts("DLQ").len(), 1);
    w.pass(ALERT_INTERVAL);
    let told = [
        ("A", Alert::Held),
        ("A", Alert::Looping),
        ("B", Alert::Refused),
    ];
    assert_eq!(raised(&mut w), told.map(|(q, alert)| (q.to_owned(), alert)));
    w.pass(GROWTH_WINDOW);
    assert_eq!(said(&w, Alert::Refused, false), 1);
    w.crash();
    w.pass(ALERT_INTERVAL);
    let told = [Alert::Held, Alert::Looping];
    assert_eq!(raised(&mut w), told.map(|alert| ("A".to_owned(), alert)));
}

#[test]
fn regression_a_message_that_waits_for_its_move_raises_no_held_alert() {
    for has_room in [true, false] {
        let mut w = World::new();
        w.alter_local("A", |q| q.backout_threshold = 1);
        w.alter_local("DLQ", |q| q.max_depth = 0);
        w.put(put("A", "x"));
        fail_once(&mut w, "A", 1);
        // The alerts are evaluated while the store reads the message.
        w.reads = false;
        w.crash();
        w.alter_local("DLQ", |q| q.max_depth = has_room.into());
        assert_eq!(raised(&mut w), []);
        w.reads = true;
        w.pass(Duration::ZERO);
        w.pass(ALERT_INTERVAL);
        assert_eq!(w.browse_texts("DLQ").len(), usize::from(has_room));
        assert_eq!(said(&w, Alert::Held, true), usize::from(!has_room));
    }
}

#[test]
fn what_is_soon_to_be_removed_is_told() {
    let mut w = dead();
    policy(&mut w, "A", |p| p.dead_letter_expiry = Some(1_000));
    w.pass(890 * SECOND);
    assert_eq!(said(&w, Alert::Lapsing, true), 0);
    w.pass(ALERT_INTERVAL);
    assert_eq!(said(&w, Alert::Lapsing, true), 1);
    w.pass(100 * SECOND);
    w.pass(ALERT_INTERVAL);
    assert_eq!((w.depth("DLQ.A"), said(&w, Alert::Lapsing, false)), (0, 1));
}

#[test]
fn a_rule_has_operators_told_at_once() {
    let mut w = dead();
    w.alter(|qmgr| {
        let name = ObjectName::new("R").unwrap();
        let mut rule = DeadLetterRule::with_defaults(name.clone());
        rule.alert = true;
        qmgr.dead_letter_rules.insert(name, rule);
    });
    w.put(put("A", "y"));
    fail_once(&mut w, "A", 2);
    w.pass(ALERT_INTERVAL);
    assert_eq!(said(&w, Alert::Urgent, true), 1);
    assert_eq!(raised(&mut w), [("DLQ.A".to_owned(), Alert::Urgent)]);
}
