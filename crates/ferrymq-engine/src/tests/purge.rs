//! Clearing and deleting deep queues: bounded steps, other requests in between, and a crash at any step.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ferrymq_objects::{NonPersistentClass, Queue, TriggerType};
use ferrymq_types::{
    AttributeValue, MessageDescriptor, Position, Priority, QueueRow, ReasonCode, UnitOfWorkId,
};

use super::dynamic::{made, with_models};
use super::harness::{C1, C2, World, correlation, get, put, put_np, queue_name};
use super::random::Chance;
use super::{redistribution, triggers};
use crate::limits::PURGE_PAGE;
use crate::{
    CloseOption, Closing, Event, Get, Input, Limits, Put, PutAdmission, Readiness, Reply, Request,
    RequestId, count_work, request,
};

pub(super) const DEEP: usize = 4 * PURGE_PAGE + 7;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Removal {
    Clear,
    DeleteDefined,
    DeleteDynamic,
    ClosePermanent,
    CloseTemporary,
}

const REMOVALS: [Removal; 5] = [
    Removal::Clear,
    Removal::DeleteDefined,
    Removal::DeleteDynamic,
    Removal::ClosePermanent,
    Removal::CloseTemporary,
];

pub(super) fn clear(queue: &str) -> Request {
    request::Clear {
        queue: queue_name(queue),
        who: "operator".into(),
    }
    .into()
}

fn delete(queue: &str) -> Request {
    request::CloseQueue {
        queue: queue_name(queue),
        closing: Closing::Deletion { purge: true },
        who: "operator".into(),
    }
    .into()
}

/// A world with the queue to remove, and the request that does it.
fn prepare(removal: Removal) -> (World, &'static str, Request) {
    let mut w = World::with(with_models(), Limits::default());
    let (model, option) = match removal {
        Removal::Clear => return (w, "A", clear("A")),
        Removal::DeleteDefined => return (w, "A", delete("A")),
        Removal::DeleteDynamic => ("PERM", CloseOption::None),
        Removal::ClosePermanent => ("PERM", CloseOption::DeletePurge),
        Removal::CloseTemporary => ("TEMP", CloseOption::None),
    };
    let (handle, _) = made(&mut w, C1, model, "D");
    let close = request::Close { handle, option };
    if removal == Removal::DeleteDynamic {
        w.done(C1, close);
        return (w, "D", delete("D"));
    }
    (w, "D", close.into())
}

/// Puts in one step and one write set, because the world checks every message after each.
pub(super) fn fill(w: &mut World, count: usize, mut make: impl FnMut() -> Put) {
    let unit = UnitOfWorkId::new(u128::from(w.next_request).to_be_bytes());
    w.begin(C1, unit);
    let mut make = || Put {
        syncpoint: Some(unit),
        ..make()
    };
    let ids = (w.next_request..).take(count).map(RequestId);
    let requests = ids.map(|id| (id, Request::Put(Box::new(make())))).collect();
    w.next_request += count as u64;
    let before = w.engine.message_count();
    w.input(Input::Requests {
        connection: C1,
        requests,
    });
    w.commit(C1, unit);
    assert!(w.engine.message_count() >= before + count as u64);
}

pub(super) fn finish(w: &mut World) {
    while w.engine.is_purging() {
        assert!(w.engine.next_tick().is_some_and(|at| at <= w.now));
        w.pass(Duration::ZERO);
    }
}

fn old_message(removal: Removal, queue: &str) -> Put {
    if removal == Removal::CloseTemporary {
        put_np(queue, "old")
    } else {
        put(queue, "old")
    }
}

#[test]
fn regression_no_step_of_a_purge_grows_with_the_depth() {
    for removal in REMOVALS {
        let [shallow, deep] = [300, 3_000].map(|depth| {
            let (mut w, queue, request) = prepare(removal);
            fill(&mut w, depth, || old_message(removal, queue));
            let requests = vec![(RequestId(0), request)];
            let mut next = Some(Input::Requests {
                connection: C1,
                requests,
            });
            let mut most = 0;
            while let Some(input) = next {
                let mut effects = Vec::new();
                let ((), work) = count_work(|| w.engine.step(w.now, input, &mut effects));
                most = work.max(most);
                assert!(effects.len() < 2 * PURGE_PAGE, "{removal:?}");
                w.perform(effects);
                next = w.engine.is_purging().then_some(Input::Ticked);
            }
            assert!(w.replies[&RequestId(0)].1.is_ok());
            assert_eq!(w.engine.message_count(), 0);
            most
        });
        assert!(deep * 2 <= shallow * 3, "{removal:?}: {shallow}, {deep}");
    }
}

fn fill_with_variety(w: &mut World, chance: &mut Chance, removal: Removal, queue: &str) {
    if queue == "A" && chance.one_in(3) {
        let key = [("ORDERKEY", AttributeValue::text("*"))]
            .into_iter()
            .collect();
        w.alter_local(queue, |q| {
            match Queue::Local(q.clone()).altered(&key, q.base.altered) {
                Ok(Queue::Local(altered)) => *q = altered,
                other => panic!("{other:?}"),
            }
        });
    }
    let soon = w.until(Duration::from_secs(2));
    fill(w, DEEP, || {
        let mut put = if chance.one_in(4) {
            put_np(queue, "old")
        } else {
            old_message(removal, queue)
        };
        put.priority = Priority::new(u8::try_from(chance.below(10)).unwrap());
        put.options.deliver_at = soon.filter(|_| chance.one_in(20));
        put.descriptor.expires_at =
            soon.filter(|_| put.options.deliver_at.is_none() && chance.one_in(20));
        put
    });
}

/// Puts, gets and ticks beside a purge. Returns the new messages that remain, and the position that their answers needed.
fn use_meanwhile(w: &mut World, chance: &mut Chance, queue: &str) -> (BTreeSet<String>, Position) {
    let (mut new, mut durable) = (BTreeSet::new(), Position::ZERO);
    for number in 0..chance.below(14) {
        let (kind, text) = (chance.below(4), format!("new {number}"));
        let request = match kind {
            0 => Request::Put(Box::new(put(queue, &text))),
            1 => Request::Get(Get {
                selector: chance
                    .one_in(2)
                    .then(|| Arc::new("JMSPriority >= 0".parse().unwrap())),
                ..get(queue)
            }),
            _ => {
                w.pass(Duration::from_secs(1));
                continue;
            }
        };
        match w.answer(C2, request) {
            (after, Ok(Reply::Put(_))) => {
                new.insert(text);
                durable = after;
            }
            (after, Ok(Reply::Got(got))) => {
                let text = std::str::from_utf8(&got.message.body).unwrap();
                assert!(new.remove(text), "got {text}");
                durable = after;
            }
            _ => {}
        }
    }
    (new, durable)
}

#[test]
fn a_crash_at_any_step_keeps_later_messages_and_undoes_no_answered_purge() {
    for (seed, removal) in (1..=40_u64).zip(REMOVALS.into_iter().cycle()) {
        let mut chance = Chance(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let (mut w, queue, request) = prepare(removal);
        fill_with_variety(&mut w, &mut chance, removal, queue);
        let (id, stored) = (
            w.engine.queue_id(&queue_name(queue)).unwrap(),
            w.rows.messages.len(),
        );
        let mut durable = w.rows.position;
        let is_full = chance.one_in(4);
        if is_full {
            w.input(Input::SpaceChanged {
                puts_allowed: false,
            });
            w.engine.admit_puts(PutAdmission::None);
        }
        let asked = w.ask(C1, request);
        if queue == "D" && !is_full && chance.one_in(2) {
            made(&mut w, C2, "PERM", queue);
        }
        let (new, needed) = use_meanwhile(&mut w, &mut chance, queue);
        durable = durable.max(needed);
        let mut answer = w.replies.get(&asked).cloned();
        for _ in 0..2 {
            let unsynced = w.rows.position.get() - durable.get();
            durable = Position::new(durable.get() + chance.below(unsynced + 1));
            answer = answer.filter(|(after, _)| *after <= durable);
            w.crash_at(durable);
            assert!(!w.has_event(|it| matches!(it, Event::UnknownQueue { .. })));
            finish(&mut w);
        }

        let texts = w
            .rows
            .bodies
            .values()
            .map(|it| String::from_utf8(it.to_vec()).unwrap());
        let (old, kept): (Vec<_>, Vec<_>) = texts.partition(|text| text == "old");
        assert_eq!(BTreeSet::from_iter(kept), new, "seed {seed}");
        assert_eq!(old.len() + w.rows.account.len(), stored, "seed {seed}");
        assert!(old.is_empty() || old.len() == stored, "seed {seed}");
        if let Some((_, reply)) = answer {
            assert!(reply.is_ok() && old.is_empty(), "seed {seed}: {reply:?}");
            assert_eq!(w.rows.queues.contains_key(&id), queue == "A", "seed {seed}");
        }
        // Whatever is left is on the queue that has the name.
        let depth = w.engine.depth(&queue_name(queue)).unwrap_or(0);
        assert_eq!(depth, w.engine.message_count(), "seed {seed}");
    }
}

#[test]
fn regression_a_begun_purge_resumes_after_every_write_set() {
    for (queue, request) in [("A", clear("A")), ("A", delete("A")), ("D", clear("D"))] {
        let (mut w, ..) = prepare(Removal::DeleteDynamic);
        w.is_checked = false;
        let old = 2 * PURGE_PAGE + 7;
        fill(&mut w, old, || put(queue, "old"));
        let (before, rows) = (w.rows.position.get(), w.rows.queues.clone());
        let reopen = || request::ReopenQueue {
            queue: queue_name(queue),
        };
        w.ask(C1, request);
        let is_dynamic = |row: &QueueRow| row.definition.is_some();
        assert!(
            w.rows
                .queues
                .values()
                .map(is_dynamic)
                .eq(rows.values().map(is_dynamic))
        );
        w.done(C1, reopen());
        let mut puts = Vec::new();
        while w.engine.is_purging() {
            w.put(put(queue, "new"));
            puts.push(w.rows.position.get());
            w.pass(Duration::ZERO);
        }
        // Backwards, because a crash cuts the journal.
        for position in (before + 1..=w.rows.position.get()).rev() {
            w.crash_at(Position::new(position));
            let has_begun = w.engine.is_purging() || !w.rows.account.is_empty();
            if !has_begun {
                // A deletion first closes its queue.
                assert!(position == before + 1 && w.rows.queues.values().any(|it| it.closed));
                continue;
            }
            w.done(C1, reopen());
            w.put(put(queue, "new"));
            let new = vec!["new"; 1 + puts.iter().filter(|at| **at <= position).count()];
            assert_eq!(w.browse_texts(queue), new, "{position}");
            w.pass(Duration::ZERO);
            w.crash();
            finish(&mut w);
            assert_eq!(w.browse_texts(queue), new, "{position}");
            assert_eq!(w.rows.messages.len(), new.len());
            assert_eq!(
                w.rows
                    .account
                    .values()
                    .filter(|it| it.who == "operator")
                    .count(),
                old
            );
            assert_eq!(w.rows.queues, rows);
            w.check();
        }
    }
}

#[test]
fn purges_take_turns_and_wait_while_paused() {
    let mut w = World::new();
    fill(&mut w, DEEP, || put("A", "old"));
    fill(&mut w, PURGE_PAGE + 1, || put("B", "old"));
    w.engine.pause_purges(true);
    let (deep, shallow) = (w.ask(C1, clear("A")), w.ask(C2, clear("B")));
    w.put(put("A", "new"));
    assert_eq!(w.browse_texts("A"), ["new"]);
    let before = w.engine.message_count();
    w.pass(Duration::ZERO);
    assert_eq!(w.engine.message_count(), before);
    assert!(w.engine.next_tick().is_none_or(|at| at > w.now));
    w.engine.pause_purges(false);
    w.pass(Duration::ZERO);
    w.pass(Duration::ZERO);
    assert!(w.replies.contains_key(&shallow) && !w.replies.contains_key(&deep));
    w.disconnect(C1);
    finish(&mut w);
    assert_eq!(w.depth("A"), 1);
}

#[test]
fn u15_a_repeated_deletion_joins_the_purge_and_a_reopened_queue_is_not_reported_closed() {
    for reopens in [false, true] {
        let mut w = World::new();
        fill(&mut w, DEEP, || put("A", "old"));
        let asked = [w.ask(C1, delete("A")), w.ask(C2, delete("A"))];
        assert_eq!(w.put_refused(put("A", "new")), ReasonCode::Q_DELETED);
        if reopens {
            let queue = queue_name("A");
            w.done(C1, request::ReopenQueue { queue });
            w.put(put("A", "new"));
        }
        finish(&mut w);
        assert_eq!(asked.map(|id| w.replies[&id].1.is_err()), [reopens; 2]);
        assert_eq!(w.depth("A"), u64::from(reopens));
    }
}

#[test]
fn only_the_messages_put_during_a_clear_count_for_its_trigger() {
    for (trigger_type, puts, expected) in [
        (TriggerType::First, 0, 0),
        (TriggerType::First, 2, 1),
        (TriggerType::Every, 2, 2),
        (TriggerType::Depth, 1, 0),
        (TriggerType::Depth, 2, 1),
    ] {
        let mut w = triggers::monitored(TriggerType::First);
        fill(&mut w, DEEP, || put("T", "old"));
        w.ask(C1, clear("T"));
        triggers::alter_t(&mut w, |q| {
            (q.trigger_type, q.trigger_depth) = (trigger_type, 2)
        });
        triggers::fired(&mut w);
        fill(&mut w, puts, || put("T", "new"));
        finish(&mut w);
        assert_eq!(triggers::fired(&mut w), expected, "{trigger_type:?}");
    }
}

#[test]
fn a_cleared_message_completes_no_group() {
    let part = |number, flags| {
        let mut put = put("A", "part");
        put.descriptor.group_id = correlation(1);
        put.descriptor.message_sequence_number = number;
        put.descriptor.message_flags = flags;
        put
    };
    let mut w = World::new();
    fill(&mut w, PURGE_PAGE, || put("A", "old"));
    w.put(part(1, MessageDescriptor::FLAG_MSG_IN_GROUP));
    w.ask(C1, clear("A"));
    w.put(part(2, MessageDescriptor::FLAG_LAST_MSG_IN_GROUP));
    let whole = Get {
        all_messages_available: true,
        ..get("A")
    };
    assert_eq!(w.get_refused(whole).1, ReasonCode::NO_MSG_AVAILABLE);
    assert_eq!(w.get_text("A"), "part");
}

#[test]
fn only_later_messages_move_to_another_member_during_a_clear() {
    let mut bench = redistribution::bench();
    fill(&mut bench.w, DEEP, || put("U", "old"));
    bench.w.engine.pause_purges(true);
    bench.w.ask(C1, clear("U"));
    bench.w.put(put("U", "new"));
    redistribution::offer(&mut bench, "QM2", "U", Readiness::Waiting);
    assert_eq!(bench.waiting(), [1, 0, 0]);
}

#[test]
fn a_stop_during_a_clear_saves_only_later_non_persistent_messages() {
    let mut w = World::new();
    w.alter_local("A", |q| q.non_persistent_class = NonPersistentClass::High);
    fill(&mut w, DEEP, || put_np("A", "old"));
    w.ask(C1, clear("A"));
    w.put(put_np("A", "new"));
    assert_eq!(w.engine.kept_over_restart().count(), 1);
}

#[test]
fn a_mark_is_no_attribute_of_its_queue() {
    let (mut w, queue, _) = prepare(Removal::DeleteDynamic);
    let definition =
        |w: &World| w.engine.queue_manager().queues[&queue_name(queue)].to_attributes();
    let before = definition(&w);
    fill(&mut w, DEEP, || put(queue, "old"));
    w.ask(C1, clear(queue));
    for (keyword, value) in [
        ("PURGETO", AttributeValue::Number(1)),
        ("PURGEBY", AttributeValue::text("eve")),
        ("DESCR", AttributeValue::text("")),
    ] {
        let alter = request::AlterQueue {
            queue: queue_name(queue),
            attributes: [(keyword, value)].into_iter().collect(),
        };
        assert_eq!(w.answer(C2, alter).1.is_ok(), keyword == "DESCR");
        w.crash();
        assert!(w.engine.is_purging());
        assert!(
            definition(&w)
                .iter()
                .map(|it| it.0)
                .eq(before.iter().map(|it| it.0))
        );
    }
}
