//! Queues that keep what failed: what operators bring there, what policies say of them, and circles of them.

use super::moves::{dead, page, request};
use super::*;
use crate::{Browsed, Move, MoveTo, request};

fn to(queue: &str) -> MoveTo {
    MoveTo::Queue(queue_name(queue))
}

/// Reason and origin of each message of a queue that is dead, and whether it has a dead-letter header.
fn deaths(w: &mut World, queue: &str) -> Vec<(u32, String, bool)> {
    let of = |found: &Browsed| {
        let descriptor = &found.message.descriptor;
        let death = descriptor.failure.as_ref()?.current.as_ref()?;
        let header = DeadLetterHeader::read(&found.message.header).ok();
        if let Some(header) = &header {
            assert_eq!(header.reason, death.reason);
            assert_eq!(header.destination_queue, death.queue.as_str());
        }
        Some((
            death.reason.get(),
            death.queue.to_string(),
            header.is_some(),
        ))
    };
    w.browse(queue).iter().filter_map(of).collect()
}

/// Each queue that ships is `USAGE(NORMAL)`, those that `DEADQ` and `BOQNAME` name as well.
#[test]
fn regression_dead_messages_keep_their_origin_on_every_queue_that_keeps_what_failed() {
    let mut w = dead(true);
    let died = |header| vec![(2362, "A".to_owned(), header); 3];
    assert_eq!(page(&mut w, request("DLQ.A", to("DLQ"))).moved, 3);
    let mut on_dead_letter_queue = vec![(2362, "B".to_owned(), true)];
    on_dead_letter_queue.extend(died(true));
    assert_eq!(deaths(&mut w, "DLQ"), on_dead_letter_queue);
    // The backout queue of B, where messages come without a header.
    let mut of_a = request("DLQ", to("BO"));
    of_a.filter.origin = Some(queue_name("A"));
    w.alter_local("B", |q| q.backout_requeue_name = Some(queue_name("BO")));
    assert_eq!(page(&mut w, of_a).moved, 3);
    assert_eq!(deaths(&mut w, "BO"), died(false));
    let found = w.browse("BO");
    assert_eq!(
        found[0].message.descriptor.backouts(found[0].backout_count),
        1,
        "the count goes with it"
    );
    // From there they find back.
    assert_eq!(page(&mut w, request("BO", MoveTo::Origin)).moved, 3);
    assert_eq!(w.browse_texts("A"), ["a 1", "a 2", "a 3"]);
    assert!(deaths(&mut w, "A").is_empty());
    w.check();
}

/// A message that lives and is moved to where dead ones are kept is dead by the operator's word.
#[test]
fn a_live_message_on_a_dead_letter_queue_says_who_brought_it_and_finds_back() {
    for (target, header) in [("DLQ", true), ("BO", false)] {
        let mut w = World::new();
        let mut live = put("A", "x");
        live.descriptor.format = "MQSTR".into();
        w.put(live);
        assert_eq!(page(&mut w, request("A", to(target))).moved, 1);
        assert_eq!(deaths(&mut w, target), [(9011, "A".to_owned(), header)]);
        let death = record(&mut w, target).current.unwrap();
        assert_eq!(
            (death.by.as_str(), death.cause.as_str()),
            ("ann", "moved by an operator")
        );
        w.crash();
        assert_eq!(page(&mut w, request(target, MoveTo::Origin)).moved, 1);
        let back = &w.browse("A")[0].message;
        assert!(back.header.is_empty());
        assert_eq!(back.descriptor.format, "MQSTR");
    }
}

/// A header takes room: a queue that has none left for it refuses the message.
#[test]
fn a_message_that_does_not_fit_with_its_header_stays() {
    let mut w = World::new();
    w.alter_local("DLQ", |q| q.max_message_length = 172);
    w.put(put("A", "x"));
    let moved = page(&mut w, request("A", to("DLQ")));
    assert_eq!(moved.refused[0].1, ReasonCode::MSG_TOO_BIG_FOR_Q);
    w.alter_local("DLQ", |q| q.max_message_length = 173);
    assert_eq!(page(&mut w, request("A", to("DLQ"))).moved, 1);
}

/// What failed on a backout queue is tried there anew when it is sent back.
#[test]
fn a_message_that_failed_on_a_backout_queue_begins_a_new_cycle_there() {
    let mut w = World::new();
    w.alter_local("BO", |q| q.backout_threshold = 1);
    w.put(put("B", "x"));
    fail_once(&mut w, "B", 1);
    fail_once(&mut w, "B", 2);
    fail_once(&mut w, "BO", 3);
    assert_eq!(deaths(&mut w, "DLQ"), [(2362, "BO".to_owned(), true)]);
    assert_eq!(page(&mut w, request("DLQ", MoveTo::Origin)).moved, 1);
    let found = w.browse("BO");
    let descriptor = &found[0].message.descriptor;
    assert_eq!(descriptor.backouts(found[0].backout_count), 0);
    assert!(found[0].message.header.is_empty());
}

/// A message that another queue manager put there has its header alone to say where it came from.
#[test]
fn what_is_known_by_its_header_alone_keeps_it_and_has_no_cause() {
    let mut w = dead(true);
    w.alter_local("B", |q| q.backout_requeue_name = Some(queue_name("BO")));
    let mut foreign = put("DLQ", "far");
    foreign.header = DeadLetterHeader::wrap(
        &mut foreign.descriptor,
        &bytes::Bytes::new(),
        ReasonCode::Q_FULL,
        "ORDERS",
        "QM2",
        "sender",
        w.now,
    );
    w.put(foreign);
    w.put(put("DLQ", "alive"));
    let by_cause = |dry_run| {
        let mut request = request("DLQ", to("BO"));
        request.filter.cause_hash = Some(0);
        Move { dry_run, ..request }
    };
    // 0 is "no cause known", not "any".
    assert_eq!(page(&mut w, by_cause(true)).matched, 1);
    assert_eq!(page(&mut w, by_cause(false)).moved, 1);
    let found = w.browse("BO");
    let header = DeadLetterHeader::read(&found[0].message.header).unwrap();
    assert_eq!(
        (header.destination_queue.as_str(), header.reason),
        ("ORDERS", ReasonCode::Q_FULL)
    );
    let back = page(&mut w, request("BO", MoveTo::Origin));
    assert_eq!(back.refused[0].1, ReasonCode::UNKNOWN_REMOTE_Q_MGR);
}

/// G4: a queue that `DEADQ` names is a dead-letter queue while it is named.
#[test]
fn g4_policies_for_all_queues_are_not_for_the_one_that_deadq_names() {
    let mut w = world(">", |p| {
        p.max_failures = times(1);
        p.initial_delay = Some(60_000);
    });
    w.put(put("A", "x"));
    fail_once(&mut w, "A", 1);
    fail_once(&mut w, "DLQ", 2);
    w.pass(SECOND);
    assert_eq!(w.browse_texts("DLQ"), ["x"], "it has the default delay");
    w.alter(|qmgr| qmgr.attributes.dead_letter_queue_name = None);
    assert!(
        w.engine.queues().threshold(
            w.engine.catalog(),
            w.engine.queue_id(&queue_name("DLQ")).unwrap()
        ) == Some(1)
    );
}

/// Page 9010: what stands still in a circle goes on when that is open, wherever it was opened.
#[test]
fn g2_a_message_leaves_its_circle_once_a_backout_queue_leads_elsewhere() {
    for (altered, next, expected) in [
        ("A", Some("FIFO"), "FIFO"),
        ("A", None, "DLQ"),
        ("BO", None, "BO"),
    ] {
        let mut w = circle();
        fail_once(&mut w, "A", 1);
        fail_once(&mut w, "BO", 2);
        fail_once(&mut w, "A", 3);
        w.pass(3600 * SECOND);
        assert_eq!((w.depth("A"), w.browse_texts("A").len()), (1, 0), "held");
        w.alter_local(altered, |q| q.backout_requeue_name = next.map(queue_name));
        assert_eq!(w.browse_texts(expected), ["x"], "{altered} {next:?}");
        assert_eq!(w.depth("A"), 0);
    }
}

/// It only has the name: it can be made the dead-letter queue that policies want, or be deleted.
#[test]
fn regression_a_queue_with_the_name_of_a_dead_letter_queue_is_changed_and_deleted() {
    let mut w = dying_after("A", 1);
    let name = queue_name("DLQ.A");
    w.alter(|qmgr| {
        let queue = super::super::harness::local(60, "DLQ.A");
        let queue = ferrymq_objects::Queue::Local(queue);
        qmgr.queues.insert(name.clone(), queue);
    });
    let close = |closing| request::CloseQueue {
        queue: name.clone(),
        closing,
        who: "operator".to_owned(),
    };
    let reopen = || request::ReopenQueue {
        queue: name.clone(),
    };
    let delete = || close(Closing::Deletion { purge: false });
    for closing in [delete(), close(Closing::Change)] {
        w.done(C2, closing);
        w.done(C2, reopen());
    }
    w.alter_local("DLQ.A", |q| q.usage = Usage::DeadLetter);
    assert_eq!(w.refusal(C2, delete()), ReasonCode::OBJECT_IN_USE);
    w.done(C2, close(Closing::Change));
    w.done(C2, reopen());
    w.put(put("A", "x"));
    fail_once(&mut w, "A", 1);
    assert_eq!(w.browse_texts("DLQ.A"), ["x"]);
}
