//! The dead-letter service and the poison service: rows 15 to 27 of the state table.

use ferrymq_deadletter::{DeadLetterAction, PoisonAction, QuarantineAction};
use ferrymq_objects::DeadLetterRule;
use ferrymq_types::{MessageRow, ObjectName, Sequence, Timestamp};

use super::moves::{page, request};
use super::*;
use crate::{MoveTo, REMOVED_QUEUE, request};

const DELAY: Duration = Duration::from_secs(1_800);

/// A world where messages of `A` die at once on `DLQ.A`, with a rule.
fn world(change: impl FnOnce(&mut DeadLetterRule)) -> World {
    let mut w = dying_after("A", 1);
    rule(&mut w, "R", change);
    w
}

pub(super) fn rule(w: &mut World, name: &str, change: impl FnOnce(&mut DeadLetterRule)) {
    w.alter(|qmgr| {
        let name = ObjectName::new(name).unwrap();
        let new = DeadLetterRule::with_defaults(name.clone());
        change(qmgr.dead_letter_rules.entry(name).or_insert(new));
    });
}

/// Ticks as long as something is due.
fn settle(w: &mut World) {
    for _ in 0..100 {
        if w.engine.next_tick().is_none_or(|at| at > w.now) {
            w.check();
            return;
        }
        w.pass(Duration::ZERO);
    }
    panic!("it never rests");
}

pub(super) fn wait(w: &mut World, time: Duration) {
    w.pass(time);
    settle(w);
}

/// Puts a message to `A` and lets it die.
fn die(w: &mut World, text: &str) {
    w.put(put("A", text));
    fail(w);
}

fn fail(w: &mut World) {
    fail_once(w, "A", 200);
    settle(w);
}

fn last_reason(w: &World) -> AccountReason {
    w.rows.account.values().last().unwrap().reason
}

fn row(w: &World, queue: &str) -> MessageRow {
    let id = w.engine.queue_id(&queue_name(queue)).unwrap();
    let mut rows = w.rows.messages.range((id, Sequence::ZERO)..);
    let ((of, _), row) = rows.next().unwrap();
    assert_eq!(*of, id);
    row.clone()
}

fn retry(r: &mut DeadLetterRule) {
    r.terms.action = DeadLetterAction::Retry;
}

/// Acceptance check 14, with one failure a cycle: (2 + 1) cycles, then each of the four outcomes.
#[test]
fn rows_15_16_18_22_cycles_send_it_back_until_it_is_poison() {
    let mut w = world(retry);
    die(&mut w, "poison");
    for cycle in 1..=2 {
        assert_eq!((w.depth("A"), w.depth("DLQ.A")), (0, 1));
        assert_eq!(last_reason(&w), AccountReason::Waiting);
        wait(&mut w, DELAY - SECOND);
        assert_eq!(w.depth("DLQ.A"), 1, "not before its time");
        // A restart does not forget it, nor begin to count anew.
        w.crash();
        settle(&mut w);
        wait(&mut w, SECOND);
        assert_eq!((w.depth("A"), w.depth("DLQ.A")), (1, 0));
        assert_eq!(last_reason(&w), AccountReason::Retried);
        let found = record(&mut w, "A");
        assert_eq!((found.cycles, found.current), (cycle, None));
        fail(&mut w);
    }
    assert_eq!((w.depth("A"), w.depth("DLQ.A")), (0, 0));
    assert_eq!(w.browse_texts("A;POISON"), ["poison"]);
    assert_eq!(last_reason(&w), AccountReason::Quarantined);
    let found = record(&mut w, "A;POISON");
    assert_eq!(
        (found.total_failed, found.current.unwrap().queue),
        (3, queue_name("A"))
    );
    // It is for operators: nobody gets it.
    let (_, refused) = w.get_refused(get("A;POISON"));
    assert_eq!(refused, ReasonCode::GET_INHIBITED);
    w.crash();
    settle(&mut w);
    assert_eq!(w.browse_texts("A;POISON"), ["poison"]);
}

#[test]
fn rows_23_31_poison_is_dropped_and_can_be_brought_back_for_a_while() {
    let drop = |r: &mut DeadLetterRule| {
        retry(r);
        r.terms.cycles_max = 0;
        r.terms.poison_action = PoisonAction::Drop;
    };
    let mut w = world(drop);
    die(&mut w, "poison");
    assert_eq!((w.depth("DLQ.A"), w.depth(REMOVED_QUEUE)), (0, 1));
    assert_eq!(last_reason(&w), AccountReason::Removed);
    w.crash();
    settle(&mut w);
    // Row 31.
    let before = row(&w, REMOVED_QUEUE);
    let moved = page(&mut w, request(REMOVED_QUEUE, MoveTo::Back));
    settle(&mut w);
    assert_eq!(
        (moved.moved, w.browse_texts("DLQ.A")),
        (1, vec!["poison".to_owned()])
    );
    assert_eq!(last_reason(&w), AccountReason::Restored);
    let after = record(&mut w, "DLQ.A");
    assert_eq!(after.removed, None);
    assert_eq!(after.current, before.descriptor.failure.unwrap().current);
    // Rules leave it alone until it has failed again; then it is kept until its time is over.
    rule(&mut w, "R", drop);
    settle(&mut w);
    assert_eq!(page(&mut w, request("DLQ.A", MoveTo::Origin)).moved, 1);
    fail_once(&mut w, "A", 201);
    settle(&mut w);
    assert_eq!(w.depth(REMOVED_QUEUE), 1);
    wait(&mut w, Duration::from_secs(86_400) - SECOND);
    assert_eq!(w.depth(REMOVED_QUEUE), 1);
    wait(&mut w, SECOND);
    assert_eq!(w.depth(REMOVED_QUEUE), 0);
    assert_eq!(last_reason(&w), AccountReason::Lapsed);
}

#[test]
fn row_24_poison_that_was_put_here_is_rejected_to_the_dead_letter_queue_of_this_queue_manager() {
    let mut w = world(|r| {
        retry(r);
        r.terms.cycles_max = 0;
        r.terms.poison_action = PoisonAction::Reject;
    });
    die(&mut w, "poison");
    assert_eq!((w.depth("DLQ.A"), w.depth("DLQ")), (0, 1));
    let there = row(&w, "DLQ");
    let header = DeadLetterHeader::read(&there.header).unwrap();
    assert_eq!(
        (header.destination_queue.as_str(), header.reason),
        ("A", ReasonCode::new(2362))
    );
    // It stays there.
    wait(&mut w, DELAY);
    assert_eq!(w.depth("DLQ"), 1);
}

#[test]
fn row_24_poison_of_another_queue_manager_goes_back_there() {
    let mut w = world(|r| r.terms.action = DeadLetterAction::Reject);
    w.alter(|qmgr| {
        let mut queue = crate::tests::harness::local(900, "QM2");
        queue.usage = Usage::Transmission;
        qmgr.queues
            .insert(queue_name("QM2"), ferrymq_objects::Queue::Local(queue));
    });
    let mut from_there = put("A", "poison");
    from_there.descriptor.put_queue_manager = Some(super::super::harness::qmgr_name("QM2"));
    w.put(from_there);
    fail(&mut w);
    assert_eq!((w.depth("DLQ.A"), w.depth("QM2")), (0, 1));
    let there = row(&w, "QM2");
    let (header, _) = ferrymq_types::TransmissionHeader::read(&there.header, w.now).unwrap();
    assert_eq!(header.remote_queue, "SYSTEM.DEAD.LETTER.QUEUE");
    assert_eq!(header.remote_queue_manager, "QM2");
    assert_eq!(
        header.descriptor.format,
        ferrymq_types::MessageDescriptor::FORMAT_DEAD_LETTER_HEADER
    );
}

#[test]
fn row_25_poison_stops_its_queue_until_an_operator_saw_to_it() {
    let mut w = world(|r| {
        retry(r);
        r.terms.cycles_max = 0;
        r.terms.poison_action = PoisonAction::Fault;
    });
    w.put(put("A", "poison"));
    w.put(put("A", "good"));
    fail(&mut w);
    for _ in 0..2 {
        assert_eq!((w.depth("A"), w.depth("DLQ.A")), (2, 0));
        let (_, refused) = w.get_refused(get("A"));
        assert_eq!(refused, ReasonCode::GET_INHIBITED);
        // Nothing moves it by itself, and a restart changes nothing.
        wait(&mut w, DELAY);
        w.crash();
        settle(&mut w);
    }
    w.alter_local("A", |q| q.base.altered = Timestamp::from_millis(5));
    assert_eq!(w.get_refused(get("A")).1, ReasonCode::GET_INHIBITED);
    let raised = |w: &mut World| Vec::from_iter(alerts::raised(w).iter().map(|(_, a)| a.word()));
    assert_eq!(raised(&mut w), ["faulted"]);
    let release = request::ReleaseFault(queue_name("A"));
    w.ask(C1, release);
    assert_eq!(raised(&mut w), ["held"]);
    assert_eq!(w.get_text("A"), "good");
    assert!(w.is_empty("A"));
    // Row 28.
    let moved = page(&mut w, request("A", MoveTo::Origin));
    assert_eq!(moved.moved, 1);
    assert_eq!(w.get_text("A"), "poison");
    w.check();
}

#[test]
fn row_17_a_cycle_waits_while_the_queue_cannot_be_used_and_is_given_up_after_three_times() {
    let mut w = world(retry);
    die(&mut w, "dead");
    w.alter_local("A", |q| q.base.put = ferrymq_objects::Enabled::No);
    settle(&mut w);
    for attempt in 1..=3 {
        wait(&mut w, DELAY);
        let is_last = attempt == 3;
        let held = AccountReason::Held(ReasonCode::PUT_INHIBITED);
        assert_eq!(last_reason(&w) == held, is_last, "attempt {attempt}");
    }
    wait(&mut w, DELAY * 3);
    assert_eq!(w.depth("DLQ.A"), 1);
    // A change of the rules takes it up again.
    w.alter_local("A", |q| q.base.put = ferrymq_objects::Enabled::Yes);
    rule(&mut w, "R", |r| r.terms.cycles_max = 5);
    settle(&mut w);
    assert_eq!((w.depth("A"), w.depth("DLQ.A")), (1, 0));
}

#[test]
fn row_19_20_21_a_rule_removes_forwards_holds_or_ignores() {
    for (action, dlq, b, removed) in [
        (DeadLetterAction::Kill, 0, 0, 1),
        (DeadLetterAction::Forward, 0, 1, 0),
        (DeadLetterAction::Hold, 1, 0, 0),
        (DeadLetterAction::Ignore, 1, 0, 0),
    ] {
        let mut w = world(|r| {
            r.terms.action = action;
            r.forward_queue = Some(queue_name("B"));
        });
        die(&mut w, "dead");
        let depth = |name: &str| w.engine.depth(&queue_name(name)).unwrap_or(0);
        assert_eq!(
            (depth("DLQ.A"), depth("B"), depth(REMOVED_QUEUE)),
            (dlq, b, removed),
            "{action:?}"
        );
        let Reply::Queues(queues) = w
            .answer(
                C1,
                request::QueueStatistics {
                    beginning: String::new(),
                },
            )
            .1
            .unwrap()
        else {
            panic!();
        };
        let of_dlq = queues.get(&queue_name("DLQ.A")).unwrap();
        let unattended = u64::from(action == DeadLetterAction::Ignore);
        assert_eq!(of_dlq.unattended, unattended, "{action:?}");
        if action == DeadLetterAction::Forward {
            let there = row(&w, "B");
            let header = DeadLetterHeader::read(&there.header).unwrap();
            assert_eq!(header.destination_queue, "A");
        }
    }
}

#[test]
fn row_26_27_the_poison_service_lets_it_begin_anew_so_many_times() {
    let mut w = world(|r| {
        retry(r);
        r.terms.cycles_max = 1;
        r.terms.quarantine_action = QuarantineAction::Reprocess;
    });
    die(&mut w, "poison");
    let mut deliveries = 1;
    for _ in 0..10 {
        wait(&mut w, DELAY);
        if w.depth("A") == 1 {
            deliveries += 1;
            fail(&mut w);
        }
    }
    // N x (MAXCYCLES + 1) x (MAXPOISONCYCLES + 1).
    assert_eq!(deliveries, 4);
    assert_eq!(w.browse_texts("A;POISON"), ["poison"]);
    let found = record(&mut w, "A;POISON");
    assert_eq!(
        (found.cycles, found.poison_cycles, found.total_failed),
        (1, 1, 4)
    );
}

#[test]
fn the_first_rule_that_fits_decides_and_observers_only_say_so() {
    let mut w = world(|r| {
        r.sequence = 5;
        r.terms.action = DeadLetterAction::Kill;
        r.observe = true;
    });
    rule(&mut w, "Z", |r| {
        r.sequence = 1;
        r.terms.action = DeadLetterAction::Kill;
        r.selector = "colour = 'red'".to_owned();
    });
    rule(&mut w, "A", |r| {
        r.sequence = 9;
        r.terms.action = DeadLetterAction::Forward;
        r.forward_queue = Some(queue_name("B"));
        r.header = false;
        r.conditions.operation = Some("A:*".to_owned());
    });
    die(&mut w, "dead");
    assert_eq!(
        (w.depth("DLQ.A"), w.browse_texts("B")),
        (0, vec!["dead".to_owned()])
    );
    let observed =
        |event: &Event| matches!(event, Event::RuleObserved { rule, .. } if rule.as_str() == "R");
    assert!(w.has_event(observed));
}

/// Row 32, G3: what is kept too long is removed, and can be restored.
#[test]
fn row_32_dead_messages_lapse() {
    let mut w = super::world("A", |p| {
        p.max_failures = times(1);
        p.dead_letter_mode = Some(DeadLetterMode::Individual);
        p.dead_letter_expiry = Some(60);
    });
    die(&mut w, "dead");
    wait(&mut w, Duration::from_secs(59));
    assert_eq!(w.depth("DLQ.A"), 1);
    w.crash();
    settle(&mut w);
    wait(&mut w, SECOND);
    assert_eq!(w.depth("DLQ.A"), 0);
    assert_eq!(last_reason(&w), AccountReason::Lapsed);
}

/// Rules that lead into each other end.
#[test]
fn g5_rules_in_a_circle_end_with_the_last_hop() {
    let forward = |to: &'static str| {
        move |r: &mut DeadLetterRule| {
            r.terms.action = DeadLetterAction::Forward;
            r.forward_queue = Some(queue_name(to));
            r.header = true;
        }
    };
    let mut w = world(forward("D1"));
    w.alter(|qmgr| {
        for (name, id) in [("D1", 901), ("D2", 902)] {
            let mut queue = crate::tests::harness::local(id, name);
            queue.usage = Usage::DeadLetter;
            qmgr.queues
                .insert(queue_name(name), ferrymq_objects::Queue::Local(queue));
        }
    });
    die(&mut w, "dead");
    assert_eq!(w.depth("D1"), 1);
    // The same rule finds it there, and cannot send it to where it is. Another sends it to and fro, as long as it may go.
    for (n, to) in (0..20).zip(["D2", "D1"].into_iter().cycle()) {
        rule(&mut w, "R", forward(to));
        settle(&mut w);
        assert_eq!(w.depth("D1") + w.depth("D2"), 1);
        if w.depth(to) == 0 {
            // One hop was its death, one the first rule's.
            assert_eq!(n + 2, ferrymq_types::HOPS_MAX);
            return;
        }
    }
    panic!("it never ends");
}

/// Non-persistent messages take the same way.
#[test]
fn non_persistent_messages_are_seen_to_as_well() {
    let mut w = world(retry);
    w.put(put_np("A", "np"));
    fail(&mut w);
    assert_eq!(w.depth("DLQ.A"), 1);
    wait(&mut w, DELAY);
    assert_eq!(w.browse_texts("A"), ["np"]);
}

/// A message that somebody has in hand when its time comes is seen to when it comes back.
#[test]
fn what_somebody_has_in_hand_waits() {
    let mut w = world(retry);
    die(&mut w, "dead");
    w.begin(C2, unit(9));
    let got = Get {
        syncpoint: Some(unit(9)),
        ..get("DLQ.A")
    };
    assert!(w.answer(C2, got).1.is_ok());
    wait(&mut w, DELAY);
    assert_eq!((w.depth("A"), w.depth("DLQ.A")), (0, 1));
    w.back_out(C2, unit(9));
    settle(&mut w);
    assert_eq!((w.depth("A"), w.depth("DLQ.A")), (1, 0));
}
