//! A failed message outlives its temporary queue, and becomes a stored dead letter.

use ferrymq_deadletter::{Alert, UNATTENDED_MAX};

use super::alerts::raised;
use super::moves::{page, request};
use super::subscribers::{TOPIC, publication, subscribe};
use super::*;
use crate::tests::harness::definitions;
use crate::tests::private_queues::connect;
use crate::{FALLBACK_QUEUE, Limits, MoveTo, Put};

#[derive(Debug, Clone, Copy)]
enum Action {
    Fail,
    Close,
    Read,
    FillQueues,
    FillJournal,
}

fn permutations(actions: &[Action]) -> Vec<Vec<Action>> {
    let Some((first, rest)) = actions.split_first() else {
        return vec![Vec::new()];
    };
    let mut all = Vec::new();
    for shorter in permutations(rest) {
        for index in 0..=shorter.len() {
            let mut order = shorter.clone();
            order.insert(index, *first);
            all.push(order);
        }
    }
    all
}

/// `C1` has the subscription, and `C2` its spilled message on the last attempt. The second value is the managed queue.
fn last_attempt(backout_queue: &str) -> (World, String) {
    let limits = Limits {
        non_persistent_bytes_max: 1_000,
        spill_window_bytes: 10_000,
        cache_bytes_max: 0,
        dynamic_queues_max: 0,
        ..Limits::default()
    };
    let mut qmgr = definitions();
    let mut model = ferrymq_objects::ModelQueue::for_subscriptions(false);
    model.template.base.name = queue_name("SYSTEM.JMS.MODEL.QUEUE");
    model.template.backout_threshold = 1;
    model.template.backout_requeue_name = Some(queue_name(backout_queue));
    qmgr.queues.insert(
        model.template.base.name.clone(),
        ferrymq_objects::Queue::Model(model),
    );
    let mut w = World::with(qmgr, limits);
    let queue = subscribe(&mut w, TOPIC, false);
    w.put(Put {
        persistence: Some(Persistence::Persistent),
        ..publication(&"x".repeat(2_000))
    });
    w.begin(C2, unit(1));
    let get = Get {
        syncpoint: Some(unit(1)),
        ..get(&queue)
    };
    w.answer(C2, get).1.unwrap();
    assert_eq!(w.disk.len(), 1);
    w.reads = false;
    (w, queue)
}

fn perform(w: &mut World, action: Action) {
    match action {
        Action::Fail => {
            w.back_out(C2, unit(1));
        }
        Action::Close => w.disconnect(C1),
        Action::Read => {
            w.reads = true;
            w.input(Input::Ticked);
        }
        Action::FillQueues => {
            for name in ["DLQ", "BO", "XQ"] {
                w.alter_local(name, |q| q.max_depth = 0);
            }
        }
        Action::FillJournal => w.input(Input::SpaceChanged {
            puts_allowed: false,
        }),
    }
}

#[test]
fn the_dead_letter_is_stored_in_every_order_of_events() {
    use Action::{Close, Fail, FillJournal, FillQueues, Read};
    let obstacles: [&[Action]; 4] = [
        &[],
        &[FillQueues],
        &[FillJournal],
        &[FillQueues, FillJournal],
    ];
    for (backout_queue, target) in [("BO", "BO"), ("R", "XQ")] {
        for order in obstacles
            .iter()
            .flat_map(|it| permutations(&[*it, &[Fail, Close, Read][..]].concat()))
        {
            let (mut w, queue) = last_attempt(backout_queue);
            let mut expected = target;
            for action in &order {
                if matches!(action, FillQueues) && w.depth(target) == 0 {
                    expected = FALLBACK_QUEUE;
                }
                perform(&mut w, *action);
                assert!(
                    w.depth(target) <= w.rows.bodies.len() as u64,
                    "not stored: {order:?}"
                );
            }
            assert_eq!(w.rows.bodies.len(), 1, "{order:?}");
            w.pass(SECOND);
            assert!(
                w.engine.queues().iter().all(|q| q.name().as_str() != queue),
                "{order:?}"
            );
            assert_eq!(w.engine.extra_reserve(), 0, "{order:?}");
            w.crash();
            assert_eq!(w.rows.messages.len(), 1, "{target}: {order:?}");
            assert_eq!(w.depth(expected), 1, "{target}: {order:?}");
        }
    }
}

#[test]
fn a_stop_stores_a_failed_message_that_is_being_read() {
    use Action::{Close, Fail, FillJournal, FillQueues};
    let cases: [(&[Action], &str); 5] = [
        (&[Fail], "BO"),
        (&[Fail, Close], "BO"),
        (&[FillJournal, Fail], "BO"),
        (&[FillJournal, Fail, Close], "BO"),
        (&[FillJournal, FillQueues, Fail], FALLBACK_QUEUE),
    ];
    for (actions, target) in cases {
        let (mut w, _) = last_attempt("BO");
        for action in actions {
            perform(&mut w, *action);
        }
        w.input(Input::Stopping);
        assert!(w.rows.messages.is_empty(), "{actions:?}");
        let mut effects = Vec::new();
        for failure in w.engine.unstored_failures() {
            let read = |_, sequence| {
                w.disk
                    .get(&sequence)
                    .map(|it| ferrymq_types::Message::clone(it))
            };
            assert!(w.engine.store_failure(w.now, failure, read, &mut effects));
        }
        w.perform(effects);
        w.reads = true;
        w.crash();
        assert_eq!(w.browse_texts(target), ["x".repeat(2_000)], "{actions:?}");
    }
}

#[test]
fn the_fallback_queue_is_for_operators_only() {
    let (mut w, _) = last_attempt("BO");
    for action in [Action::FillQueues, Action::Fail, Action::Read] {
        perform(&mut w, action);
    }
    connect(&mut w, C2, "shop");
    assert_eq!(
        w.refusal(C2, get(FALLBACK_QUEUE)),
        ReasonCode::NOT_AUTHORIZED
    );
    assert_eq!(
        w.put_refused(put(FALLBACK_QUEUE, "y")),
        ReasonCode::PUT_INHIBITED
    );
    raised(&mut w);
    w.pass(UNATTENDED_MAX + SECOND);
    assert!(raised(&mut w).contains(&(FALLBACK_QUEUE.to_owned(), Alert::Unattended)));
    let to = MoveTo::Queue(queue_name("A"));
    assert_eq!(page(&mut w, request(FALLBACK_QUEUE, to)).moved, 1);
}

#[test]
fn a_held_message_survives_a_crash_at_the_end_of_its_durable_subscription() {
    let mut w = world("SYSTEM.TOPIC.>", |p| p.max_failures = times(1));
    let queue = subscribe(&mut w, TOPIC, true);
    perform(&mut w, Action::FillQueues);
    w.put(publication("x"));
    fail_once(&mut w, &queue, 1);
    w.crash();
    // Another topic replaces the subscription.
    subscribe(&mut w, "other", true);
    assert_eq!(w.engine.depth(&queue_name(FALLBACK_QUEUE)), None);
    w.crash();
    assert_eq!(w.browse_texts(FALLBACK_QUEUE), ["x"]);
}

#[test]
fn a_persistent_publication_is_refused_if_its_dead_letter_could_not_be_stored() {
    let limits = Limits {
        write_set_bytes_max: 4_000,
        ..Limits::default()
    };
    let mut w = World::with(definitions(), limits);
    let queue = subscribe(&mut w, TOPIC, false);
    let large = |persistence| Put {
        persistence: Some(persistence),
        ..publication(&"x".repeat(4_000))
    };
    assert_eq!(
        w.put_refused(large(Persistence::Persistent)),
        ReasonCode::MSG_TOO_BIG_FOR_Q_MGR
    );
    w.put(large(Persistence::NonPersistent));
    assert_eq!(w.depth(&queue), 1);
}

#[test]
fn regression_a_full_disk_limits_the_persistent_messages_of_temporary_queues() {
    let mut w = World::with(definitions(), Limits::default());
    let queue = subscribe(&mut w, TOPIC, false);
    let large = || Put {
        persistence: Some(Persistence::Persistent),
        ..publication(&"x".repeat(600_000))
    };
    perform(&mut w, Action::FillJournal);
    w.put(large());
    assert!(w.engine.extra_reserve() > 600_000);
    assert_eq!(w.put_refused(large()), ReasonCode::STORAGE_MEDIUM_FULL);
    w.get_text(&queue);
    w.put(large());
    w.disconnect(C1);
    assert_eq!(w.engine.extra_reserve(), 0);
}

#[test]
fn failures_on_a_full_disk_count_against_the_limit_until_there_is_room() {
    let mut w = world(">", |p| p.max_failures = times(1));
    let queue = subscribe(&mut w, TOPIC, false);
    let large = || Put {
        persistence: Some(Persistence::Persistent),
        ..publication(&"x".repeat(600_000))
    };
    for round in 1..=2 {
        perform(&mut w, Action::FillJournal);
        w.put(large());
        fail_once(&mut w, &queue, round);
        assert_eq!(w.depth(&queue), 0);
        assert_eq!(w.put_refused(large()), ReasonCode::STORAGE_MEDIUM_FULL);
        w.input(Input::SpaceChanged { puts_allowed: true });
    }
}

#[test]
fn gets_pause_once_failures_on_a_full_disk_have_used_the_reserve() {
    let mut w = world(">", |p| p.max_failures = times(1));
    let queue = subscribe(&mut w, TOPIC, false);
    let large = publication(&"x".repeat(3_000_000));
    for _ in 0..100 {
        w.put(Put {
            persistence: Some(Persistence::Persistent),
            ..large.clone()
        });
    }
    assert_eq!(w.engine.extra_reserve(), 256 << 20);
    perform(&mut w, Action::FillJournal);
    for number in 1..=90 {
        fail_once(&mut w, &queue, number);
    }
    assert_eq!(w.rows.bodies.len(), 90);
    let refusal = w.refusal(C1, get(&queue));
    assert_eq!(refusal, ReasonCode::GET_INHIBITED);
    w.input(Input::SpaceChanged { puts_allowed: true });
    assert_eq!(w.get_text(&queue).len(), 3_000_000);
}
