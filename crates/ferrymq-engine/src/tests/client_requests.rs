//! Final outcomes, restored messages and delivery delays.

use std::time::Duration;

use ferrymq_objects::{DeliveryOrder, RedeliveryPattern, RedeliveryPolicy, TriggerType};
use ferrymq_types::{ReasonCode, UnitOfWorkOutcome};

use super::harness::{C1, C2, World, definitions, get, put, queue_name, unit};
use super::triggers::monitored;
use crate::{Limits, Put, Reply, request};

const MINUTE: Duration = Duration::from_secs(60);

fn resolve(w: &mut World, number: u8, age: Duration) -> Option<UnitOfWorkOutcome> {
    let request = request::ResolveOutcome {
        id: unit(number),
        age,
    };
    let Ok(Reply::UnitOfWork(row)) = w.answer(C2, request).1 else {
        panic!("no outcome")
    };
    row.map(|row| row.outcome)
}

fn delayed(w: &World, queue: &str) -> Put {
    let mut put = put(queue, "delayed");
    put.options.deliver_at = w.until(MINUTE);
    put
}

#[test]
fn a_commit_that_was_forgotten_early_is_never_called_backed_out() {
    let mut w = World::with(
        definitions(),
        Limits {
            outcomes_max: 1,
            ..Limits::default()
        },
    );
    for number in 1..=3 {
        w.pass(MINUTE);
        w.put(Put {
            token: Some(unit(number)),
            ..put("A", "x")
        });
    }
    assert_eq!(resolve(&mut w, 1, 2 * MINUTE), None);
    w.crash();
    assert_eq!(resolve(&mut w, 1, 2 * MINUTE), None);
    assert_eq!(
        resolve(&mut w, 4, Duration::ZERO),
        Some(UnitOfWorkOutcome::BackedOut)
    );
}

#[test]
fn a_resolved_token_is_still_refused_after_a_restart() {
    let mut w = World::new();
    let request = request::ResolveOutcome {
        id: unit(1),
        age: Duration::ZERO,
    };
    let (after, _) = w.answer(C2, request);
    w.crash_at(after);
    let late = Put {
        token: Some(unit(1)),
        ..put("A", "x")
    };
    assert_eq!(w.put_refused(late), ReasonCode::UOW_NOT_AVAILABLE);
    assert_eq!(w.depth("A"), 0);
}

#[test]
fn a_clock_jump_does_not_turn_a_commit_into_a_backout() {
    let mut w = World::new();
    w.put(Put {
        token: Some(unit(1)),
        ..put("A", "x")
    });
    w.pass(60 * MINUTE);
    assert_eq!(resolve(&mut w, 1, Duration::ZERO), None);
}

#[test]
fn a_restored_message_is_durable_and_keeps_its_backout_count() {
    let mut w = World::new();
    w.put(put("A", "x"));
    w.begin(C1, unit(1));
    w.get_in("A", unit(1));
    w.back_out(C1, unit(1));
    let (_, got) = w.get(get("A"));
    let message = got.message.clone();
    w.alter_local("A", |q| q.max_depth = 0);
    w.done(
        C2,
        request::Restore {
            queue: queue_name("A"),
            got,
        },
    );
    w.crash();
    let (_, again) = w.get(get("A"));
    assert_eq!((again.message, again.backout_count), (message, 1));
}

#[test]
fn a_delayed_put_holds_up_nothing_even_in_strict_order() {
    let mut w = World::new();
    w.alter(|qmgr| {
        let pattern = RedeliveryPattern::new("A").unwrap();
        let mut policy = RedeliveryPolicy::empty(pattern.clone());
        policy.order = Some(DeliveryOrder::Strict);
        qmgr.redelivery.insert(pattern, policy);
    });
    w.begin(C1, unit(1));
    w.put(Put {
        syncpoint: Some(unit(1)),
        ..delayed(&w, "A")
    });
    w.commit(C1, unit(1));
    w.put(put("A", "prompt"));
    w.crash();
    w.pass(MINUTE / 2);
    assert_eq!(w.browse_texts("A"), ["prompt"]);
    w.pass(MINUTE / 2);
    assert_eq!(w.browse_texts("A"), ["delayed", "prompt"]);
}

#[test]
fn a_delayed_put_triggers_when_it_is_due() {
    for (trigger_type, expected) in [(TriggerType::First, 1), (TriggerType::Every, 2)] {
        let mut w = monitored(trigger_type);
        w.put(delayed(&w, "T"));
        w.put(delayed(&w, "T"));
        assert_eq!(w.depth("IQ"), 0);
        w.pass(MINUTE);
        assert_eq!(w.depth("IQ"), expected, "{trigger_type:?}");
    }
}
